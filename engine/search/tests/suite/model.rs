//! After any writes, a query finds what a scan over all documents finds, and an index equals one that is made afresh.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_clock::UnixMs;

use crate::store::Store;

/// Words with their stems. `the` is not indexed.
const WORDS: [(&str, &str); 12] = [
    ("run", "run"),
    ("running", "run"),
    ("runs", "run"),
    ("fox", "fox"),
    ("foxes", "fox"),
    ("red", "red"),
    ("reds", "red"),
    ("shoe", "shoe"),
    ("shoes", "shoe"),
    ("hello", "hello"),
    ("help", "help"),
    ("the", ""),
];
const TAGS: [&str; 4] = ["new", "Old", "on sale", "sold"];

#[derive(Clone, Default, Debug)]
struct Model {
    title: Vec<usize>,
    body: Vec<usize>,
    tags: Vec<usize>,
    price: Option<u64>,
    expire_at: Option<u64>,
}

#[derive(Debug)]
enum Condition {
    All,
    Word(usize),
    InTitle(usize),
    Phrase(usize, usize),
    Prefix(&'static str),
    Tag(usize),
    Price(u64, u64),
    And(Box<Condition>, Box<Condition>),
    Or(Box<Condition>, Box<Condition>),
    Not(Box<Condition>),
}

fn below(rng: &mut ChaCha8Rng, end: usize) -> usize {
    rng.next_u32() as usize % end
}

fn stem(word: usize) -> &'static str {
    WORDS[word].1
}

impl Condition {
    fn draw(rng: &mut ChaCha8Rng, depth: usize) -> Condition {
        let inner = |rng: &mut ChaCha8Rng| Box::new(Condition::draw(rng, depth - 1));
        // The last word is not indexed.
        let word = |rng: &mut ChaCha8Rng| below(rng, WORDS.len() - 1);
        match below(rng, if depth == 0 { 7 } else { 11 }) {
            0 => Condition::All,
            1 => Condition::Word(word(rng)),
            2 => Condition::InTitle(word(rng)),
            3 => Condition::Phrase(word(rng), word(rng)),
            4 => Condition::Prefix(["ru", "hel", "s", "fox", "re"][below(rng, 5)]),
            5 => Condition::Tag(below(rng, TAGS.len())),
            6 => {
                let from = below(rng, 10) as u64;
                Condition::Price(from, from + below(rng, 5) as u64)
            }
            7 | 8 => Condition::And(inner(rng), inner(rng)),
            9 => Condition::Or(inner(rng), inner(rng)),
            _ => Condition::Not(inner(rng)),
        }
    }

    fn text(&self) -> String {
        match self {
            Condition::All => "*".to_owned(),
            Condition::Word(word) => WORDS[*word].0.to_owned(),
            Condition::InTitle(word) => format!("@title:{}", WORDS[*word].0),
            Condition::Phrase(one, other) => format!("\"{} {}\"", WORDS[*one].0, WORDS[*other].0),
            Condition::Prefix(prefix) => format!("{prefix}*"),
            Condition::Tag(tag) => format!("@tag:{{{}}}", TAGS[*tag]),
            Condition::Price(from, to) => format!("@price:[{from} {to}]"),
            Condition::And(one, other) => format!("({}) ({})", one.text(), other.text()),
            Condition::Or(one, other) => format!("({})|({})", one.text(), other.text()),
            Condition::Not(inner) => format!("-({})", inner.text()),
        }
    }

    /// `is_exact`: no other forms of words, as within a negation.
    fn accepts(&self, model: &Model, is_exact: bool) -> bool {
        let has = |words: &[usize], word: usize| {
            words.iter().any(|other| *other == word || !is_exact && stem(*other) == stem(word))
        };
        // Words that are not indexed take no place.
        let all: Vec<usize> =
            model.title.iter().chain(&model.body).copied().filter(|word| !stem(*word).is_empty()).collect();
        match self {
            Condition::All => true,
            Condition::Word(word) => has(&all, *word),
            Condition::InTitle(word) => has(&model.title, *word),
            Condition::Phrase(one, other) => all.windows(2).any(|pair| pair == [*one, *other]),
            Condition::Prefix(prefix) => {
                prefix.len() >= 2 && all.iter().any(|word| WORDS[*word].0.starts_with(prefix))
            }
            Condition::Tag(tag) => model.tags.contains(tag),
            Condition::Price(from, to) => model.price.is_some_and(|price| (*from..=*to).contains(&price)),
            Condition::And(one, other) => one.accepts(model, is_exact) && other.accepts(model, is_exact),
            Condition::Or(one, other) => one.accepts(model, is_exact) || other.accepts(model, is_exact),
            Condition::Not(inner) => !inner.accepts(model, true),
        }
    }
}

impl Model {
    fn draw(rng: &mut ChaCha8Rng) -> Model {
        let words = |rng: &mut ChaCha8Rng, most: usize| {
            (0..below(rng, most)).map(|_| below(rng, WORDS.len())).collect::<Vec<_>>()
        };
        let (title, body) = (words(rng, 4), words(rng, 9));
        let tags = (0..TAGS.len()).filter(|_| below(rng, 3) == 0).collect();
        let price = (below(rng, 4) > 0).then(|| below(rng, 12) as u64);
        Model { title, body, tags, price, expire_at: None }
    }

    fn write(&self, store: &mut Store, key: &str, is_json: bool) {
        let text = |words: &[usize]| words.iter().map(|word| WORDS[*word].0).collect::<Vec<_>>().join(" ");
        let tags: Vec<&str> = self.tags.iter().map(|tag| TAGS[*tag]).collect();
        let (title, body) = (text(&self.title), text(&self.body));
        if is_json {
            let price = self.price.map_or("null".to_owned(), |price| price.to_string());
            let json = format!(r#"{{"title":"{title}","body":"{body}","tag":{tags:?},"price":{price}}}"#);
            return store.set_json(key, &json);
        }
        let (tags, price) = (tags.join(","), self.price.unwrap_or(0).to_string());
        let mut fields: Vec<(&str, &[u8])> =
            vec![("title", title.as_bytes()), ("body", body.as_bytes()), ("tag", tags.as_bytes())];
        if self.price.is_some() {
            fields.push(("price", price.as_bytes()));
        }
        store.set_hash(key, &fields);
    }
}

fn definition(name: &str, is_json: bool) -> String {
    match is_json {
        false => format!(
            "FT.CREATE {name} PREFIX 1 d SCHEMA title TEXT WEIGHT 3 SORTABLE body TEXT tag TAG price NUMERIC SORTABLE"
        ),
        true => format!(
            "FT.CREATE {name} ON JSON PREFIX 1 d SCHEMA $.title AS title TEXT WEIGHT 3 SORTABLE $.body AS body TEXT \
             $.tag AS tag TAG $.price AS price NUMERIC SORTABLE"
        ),
    }
}

/// One write, to the store and to the model.
fn write(store: &mut Store, models: &mut BTreeMap<String, Model>, rng: &mut ChaCha8Rng, is_json: bool) {
    let key = format!("d{}", below(rng, 20));
    match below(rng, 8) {
        0 => {
            store.delete(&key);
            models.remove(&key);
        }
        1 => {
            let at = store.now.0 + below(rng, 50) as u64 + 1;
            store.expire(&key, Some(UnixMs(at)));
            if let Some(model) = models.get_mut(&key) {
                model.expire_at = Some(at);
            }
        }
        2 => {
            store.now.0 += below(rng, 20) as u64;
            models.retain(|_, model| model.expire_at.is_none_or(|at| at > store.now.0));
        }
        3 => {
            // A key of another type takes the place of a document.
            store.keys.db_mut(0).set_string(key.as_bytes(), b"text", None);
            store.indexes.note(key.as_bytes());
            models.remove(&key);
        }
        _ => {
            let model = Model::draw(rng);
            model.write(store, &key, is_json);
            models.insert(key, model);
        }
    }
}

#[test]
fn a_query_finds_what_a_scan_finds_and_an_index_equals_a_fresh_one() {
    for seed in 0..40 {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let is_json = seed % 2 == 1;
        let (mut store, mut models) = (Store::new(), BTreeMap::new());
        (0..10).for_each(|_| write(&mut store, &mut models, rng, is_json));
        store.create(&definition("followed", is_json));
        for _ in 0..60 {
            let clone = store.index("followed").clone();
            let contents = clone.contents();
            (0..below(rng, 6)).for_each(|_| write(&mut store, &mut models, rng, is_json));
            let condition = Condition::draw(rng, 3);
            let expected = models.iter().filter(|(_, model)| condition.accepts(model, false));
            let expected: Vec<&String> = expected.map(|(key, _)| key).collect();
            let found = store.found("followed", &condition.text(), 2).expect("the query is valid");
            assert_eq!(found.iter().collect::<Vec<_>>(), expected, "seed {seed}: {}", condition.text());
            assert_eq!(clone.contents(), contents, "seed {seed}: writes do not reach the clone of a query");
        }
        store.catch_up();
        store.create(&definition("fresh", is_json));
        assert_eq!(store.index("followed").contents(), store.index("fresh").contents(), "seed {seed}");
    }
}

/// Lists of many blocks, some of them split or thinned out.
#[test]
fn a_query_over_thousands_of_documents_finds_what_a_scan_finds() {
    let rng = &mut ChaCha8Rng::seed_from_u64(1);
    let (mut store, mut models) = (Store::new(), BTreeMap::new());
    store.create(&definition("i", false));
    for round in 0..6000 {
        let key = format!("d{}", below(rng, 3000));
        if round % 7 == 0 {
            store.delete(&key);
            models.remove(&key);
        } else {
            let model = Model::draw(rng);
            model.write(&mut store, &key, false);
            models.insert(key, model);
        }
        store.catch_up();
    }
    for _ in 0..300 {
        let condition = Condition::draw(rng, 3);
        let expected = models.iter().filter(|(_, model)| condition.accepts(model, false)).map(|(key, _)| key);
        let found = store.found("i", &condition.text(), 2).expect("the query is valid");
        assert!(found.iter().eq(expected), "{}", condition.text());
    }
}
