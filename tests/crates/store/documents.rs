//! JSON documents compared with trees of serde_json that are changed in the same way; that clones keep what they had; and
//! that documents survive being written and read.

use std::ops::Range;

use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::RngSeed;
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;
use serde_json::{Value, json};
use squall_store::document::path::Path;
use squall_store::document::{Document, JsonValue, Layout, Number, Precision, View, print};
use squall_store::rdb::{dump, restore};
use squall_store::{Collection, EncodingLimits, Keyspace, ModuleValue, Partitioning};

/// A step of a path that the model also understands.
#[derive(Clone, Debug)]
enum Step {
    Name(char),
    Index(i8),
    All,
    /// `..` and a name.
    Deep(char),
}

#[derive(Clone, Debug)]
enum Op {
    Replace(Vec<Step>, Value),
    Remove(Vec<Step>),
    Append(Vec<Step>, Value),
    /// At the start of arrays.
    Insert(Vec<Step>, Value),
    AddMember(Vec<Step>, char, Value),
    Reload,
    Clone,
}

fn name() -> impl Strategy<Value = char> {
    prop_oneof![Just('a'), Just('b'), Just('c')]
}

fn value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        (-70..300i64).prop_map(Value::from),
        any::<u64>().prop_map(Value::from),
        (-1000..1000i32).prop_map(|number| json!(f64::from(number) / 8.0)),
        "[a-d\"\\\\é\n\u{1}]{0,6}".prop_map(Value::from),
        // Documents with some of these are too large for one run of bytes.
        (100..9000usize).prop_map(|len| Value::from("x".repeat(len))),
        Just(Value::from("long".repeat(5000))),
        (1..4000i64).prop_map(|len| (0..len).collect()),
    ];
    leaf.prop_recursive(4, 24, 4, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            prop::collection::vec((name(), inner), 0..4).prop_map(|members| members
                .into_iter()
                .map(|(key, value)| (key.to_string(), value))
                .collect()),
        ]
    })
}

fn path() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        4 => name().prop_map(Step::Name),
        2 => (-3..3i8).prop_map(Step::Index),
        1 => Just(Step::All),
        1 => name().prop_map(Step::Deep),
    ];
    prop::collection::vec(step, 0..4)
}

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![
        4 => (path(), value()).prop_map(|(path, value)| Op::Replace(path, value)),
        3 => path().prop_map(Op::Remove),
        3 => (path(), value()).prop_map(|(path, value)| Op::Append(path, value)),
        2 => (path(), value()).prop_map(|(path, value)| Op::Insert(path, value)),
        3 => (path(), name(), value()).prop_map(|(path, name, value)| Op::AddMember(path, name, value)),
        1 => Just(Op::Reload),
        1 => Just(Op::Clone),
    ]
}

fn text_of_path(steps: &[Step]) -> String {
    let text = |step: &Step| match step {
        Step::Name(name) => format!(".{name}"),
        Step::Index(index) => format!("[{index}]"),
        Step::All => "[*]".to_owned(),
        Step::Deep(name) => format!("..{name}"),
    };
    format!("${}", steps.iter().map(text).collect::<String>())
}

/// The places that a path means, as JSON pointers.
fn pointers(value: &Value, steps: &[Step], at: &str, found: &mut Vec<String>) {
    let Some((step, rest)) = steps.split_first() else { return found.push(at.to_owned()) };
    let child = |key: &str| format!("{at}/{key}");
    let children: Vec<(String, &Value)> = match value {
        Value::Array(elements) => {
            elements.iter().enumerate().map(|(index, element)| (index.to_string(), element)).collect()
        }
        Value::Object(members) => members.iter().map(|(key, value)| (key.clone(), value)).collect(),
        _ => Vec::new(),
    };
    match (step, value) {
        (Step::Name(name) | Step::Deep(name), Value::Object(members)) => {
            if let Some(member) = members.get(&name.to_string()) {
                pointers(member, rest, &child(&name.to_string()), found);
            }
        }
        (Step::Index(index), Value::Array(elements)) => {
            let number =
                if *index < 0 { elements.len() as i64 + i64::from(*index) } else { i64::from(*index) };
            if let Some(element) = usize::try_from(number).ok().and_then(|number| elements.get(number)) {
                pointers(element, rest, &child(&number.to_string()), found);
            }
        }
        (Step::All, _) => {
            children.iter().for_each(|(key, value)| pointers(value, rest, &child(key), found));
        }
        _ => {}
    }
    if let Step::Deep(_) = step {
        children.iter().for_each(|(key, value)| pointers(value, steps, &child(key), found));
    }
}

fn text(value: JsonValue<'_>) -> String {
    let mut text = Vec::new();
    print(value, &Layout::default(), 0, &mut text);
    String::from_utf8(text).expect("documents are UTF-8")
}

fn model_of(value: JsonValue<'_>) -> Value {
    serde_json::from_str(&text(value)).expect("what is printed is JSON")
}

fn document(value: &Value) -> Document {
    Document::parse_whole(&value.to_string()).expect("it is JSON")
}

fn heap_bytes(document: &Document) -> usize {
    ModuleValue::heap_bytes(document)
}

fn reloaded(document: &Document) -> Document {
    let mut keyspace = Keyspace::new(1, 1, Partitioning::ByHash);
    keyspace.db_mut(0).insert(b"key", document.clone().into_value(), None);
    let payload = dump(keyspace.db(0).lookup(b"key").expect("it was just stored"));
    let mut value = restore(&payload, &EncodingLimits::seeded(2)).expect("the payload is valid");
    std::mem::take(Document::downcast_mut(&mut value).expect("it is a document"))
}

/// Makes the same change in both. Only matches that are in no other match are changed.
fn apply(document: &mut Document, model: &mut Value, op: &Op) {
    let (Op::Replace(steps, _)
    | Op::Remove(steps)
    | Op::Append(steps, _)
    | Op::Insert(steps, _)
    | Op::AddMember(steps, ..)) = op
    else {
        return *document = reloaded(document);
    };
    let path = Path::parse(&text_of_path(steps)).expect("the path is valid");
    let locations = path.locations(document.value());
    let mut expected = Vec::new();
    pointers(model, steps, "", &mut expected);
    assert_eq!(locations.len(), expected.len(), "{}", text_of_path(steps));

    let mut places: Vec<Vec<u32>> = locations.iter().map(<[u32]>::to_vec).collect();
    places.sort();
    places.dedup_by(|later, earlier| later.starts_with(earlier));
    expected.sort();
    let expected: Vec<&String> = expected
        .iter()
        .filter(|at| !expected.iter().any(|other| at.starts_with(&format!("{other}/"))))
        .collect();
    assert_eq!(places.len(), expected.len());
    for place in places.iter().rev() {
        let value = document.value().at(place).expect("the place exists");
        let len = value.children().len();
        match (op, value.view()) {
            (Op::Replace(_, new), _) => document.replace(place, self::document(new)),
            (Op::Remove(_), _) => {
                if let Some((number, parent)) = place.split_last() {
                    document.splice(parent, *number as usize..*number as usize + 1, vec![]);
                }
            }
            (Op::Append(_, new), View::Array(_)) => {
                document.splice(place, len..len, vec![(b"", self::document(new))]);
            }
            (Op::Insert(_, new), View::Array(_)) => {
                document.splice(place, 0..0, vec![(b"", self::document(new))]);
            }
            (Op::AddMember(_, name, new), View::Object(members)) => {
                let name = name.to_string();
                if !members.into_iter().any(|(key, _)| key == name.as_bytes()) {
                    document.splice(place, len..len, vec![(name.as_bytes(), self::document(new))]);
                }
            }
            _ => {}
        }
    }
    // Indexes have one digit, or the array is not removed from.
    let mut expected = expected;
    expected.sort_by_key(|at| {
        std::cmp::Reverse(at.split('/').map(|key| (key.len(), key.to_owned())).collect::<Vec<_>>())
    });
    for at in expected {
        match op {
            Op::Replace(_, new) => *model.pointer_mut(at).expect("it exists") = new.clone(),
            Op::Remove(_) => {
                let Some((parent, key)) = at.rsplit_once('/') else { continue };
                match model.pointer_mut(parent).expect("it exists") {
                    Value::Array(elements) => drop(elements.remove(key.parse().expect("an index"))),
                    Value::Object(members) => drop(members.remove(key)),
                    _ => unreachable!("it has children"),
                }
            }
            Op::Append(_, new) => {
                if let Some(Value::Array(elements)) = model.pointer_mut(at) {
                    elements.push(new.clone());
                }
            }
            Op::Insert(_, new) => {
                if let Some(Value::Array(elements)) = model.pointer_mut(at) {
                    elements.insert(0, new.clone());
                }
            }
            Op::AddMember(_, name, new) => {
                if let Some(Value::Object(members)) = model.pointer_mut(at) {
                    members.entry(name.to_string()).or_insert_with(|| new.clone());
                }
            }
            Op::Reload | Op::Clone => {}
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn changes_do_what_they_do_to_a_plain_tree(start in value(), ops in prop::collection::vec(op(), 1..16)) {
        let (mut document, mut model) = (document(&start), start);
        let mut clones = Vec::new();
        for op in &ops {
            if matches!(op, Op::Clone) {
                clones.push((document.clone(), model.clone()));
                continue;
            }
            apply(&mut document, &mut model, op);
            prop_assert_eq!(&model_of(document.value()), &model);
        }
        prop_assert!(heap_bytes(&self::document(&model_of(document.value()))) > 0);
        prop_assert!(reloaded(&document) == document, "a reload changes nothing");
        for (clone, model) in clones {
            prop_assert_eq!(model_of(clone.value()), model, "a clone does not see later changes");
        }
        while document.free_part() {}
    }
}

/// Memory that is added and subtracted with each change equals the memory of a copy.
#[test]
fn the_memory_of_a_large_document_follows_its_changes() {
    let mut document = document(&(0..50_000).collect());
    let before = heap_bytes(&document);
    assert!((100_000..400_000).contains(&before), "{before}");
    for number in 0..2000u32 {
        document.splice(&[], 50_000..50_000, vec![(b"", Document::string(&[b'x'; 100]))]);
        document.replace(&[number * 7], Document::number(Number::Float(0.5)));
    }
    document.splice(&[], 50_000..52_000, vec![]);
    let after = heap_bytes(&document);
    let fresh = heap_bytes(&self::document(&model_of(document.value())));
    assert!(after.abs_diff(fresh) < fresh / 3, "{after} after changes, {fresh} anew");
    document.splice(&[], 1..50_000, vec![]);
    assert!(heap_bytes(&document) < 100, "a document that became small is one run again");
}

#[test]
fn a_clone_of_a_large_document_shares_it() {
    let document = document(&(0..200).map(|number| format!("{number}{}", "x".repeat(9000))).collect());
    let mut clones: Vec<Document> = (0..1000).map(|_| document.clone()).collect();
    // A gigabyte, if they did not share.
    clones.iter_mut().for_each(|clone| clone.replace(&[7], Document::bool(true)));
    assert!(clones[0] != document && clones[0] == clones[999]);
}

#[test]
fn of_equal_keys_the_last_value_stays_at_the_first_place() {
    let parse = |text: &str| self::text(Document::parse_whole(text).expect("it is JSON").value());
    assert_eq!(parse(r#"{"a":1,"b":{"c":1,"c":2},"a":[3]}"#), r#"{"a":[3],"b":{"c":2}}"#);
    let many = |last: &str| (0..3000).map(|key| format!("\"k{key}\":{key},")).collect::<String>() + last;
    let text = parse(&format!("{{{}}}", many("\"k5\":true")));
    assert_eq!(text, format!("{{{}}}", many("").trim_end_matches(',').replace(":5,", ":true,")));
}

#[test]
fn members_of_large_objects_are_found() {
    let members = (0..20_000).map(|key| (format!("key {key}"), json!(key))).collect();
    let document = document(&Value::Object(members));
    for key in (0..20_000).step_by(37) {
        let path = Path::parse(&format!("$['key {key}']")).expect("the path is valid");
        assert_eq!(path.first(document.value()).map(text), Some(key.to_string()));
    }
    assert!(Path::parse("$.key").expect("the path is valid").first(document.value()).is_none());
}

/// A child whose size depends on the number. Half of them are arrays.
fn child(number: usize) -> Value {
    let text = "x".repeat(number % 23);
    if number.is_multiple_of(2) { json!([number, text]) } else { json!(text) }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn children_of_a_large_container_are_found_after_each_change(
        is_object: bool,
        changes in prop::collection::vec((0..4u8, any::<Index>(), 0..40usize, 0..40usize), 1..40),
    ) {
        let mut made = (0..).map(|number| (if is_object { format!("k{number}") } else { String::new() }, child(number)));
        let (mut found, mut model) = (Document::empty(is_object), Vec::new());
        let mut splice = |found: &mut Document, model: &mut Vec<_>, replaced: Range<usize>, len: usize| {
            let added: Vec<(String, Value)> = made.by_ref().take(len).collect();
            let children = added.iter().map(|(key, value)| (key.as_bytes(), document(value)));
            found.splice(&[], replaced.clone(), children.collect());
            model.splice(replaced, added).collect::<Vec<_>>()
        };
        splice(&mut found, &mut model, 0..0, 2000);
        for (kind, at, removed, added) in changes {
            let (at, len) = (at.index(model.len()), model.len());
            let mut gone = Vec::new();
            match (kind, &mut model[at].1) {
                (0, Value::Array(elements)) => {
                    found.splice(&[at as u32], 0..0, vec![(b"", document(&child(added)))]);
                    elements.insert(0, child(added));
                }
                (0 | 1, value) => {
                    found.replace(&[at as u32], document(&child(added)));
                    *value = child(added);
                }
                (2, _) => gone = splice(&mut found, &mut model, at..at + removed % 2, added % 2),
                _ => gone = splice(&mut found, &mut model, at..len.min(at + removed), added),
            }
            prop_assert_eq!(found.value().children().len(), model.len());
            let member = |key: &str| found.value().member(key.as_bytes()).map(|(number, value)| (number, text(value)));
            prop_assert!(gone.iter().all(|(key, _)| member(key).is_none()));
            for (number, (key, value)) in model.iter().enumerate().filter(|(n, _)| n.abs_diff(at) < 60 || n % 41 == 0) {
                prop_assert_eq!(found.value().at(&[number as u32]).map(text), Some(value.to_string()));
                prop_assert_eq!(member(key), is_object.then(|| (number, value.to_string())));
            }
        }
    }
}

/// RedisJSON and earlier releases print with that library, and snapshots and digests have the text.
#[test]
fn floats_have_the_text_of_ryu() {
    let mut random = ChaCha8Rng::seed_from_u64(1);
    let powers = (-320..309).map(|exponent| format!("1e{exponent}").parse::<f64>().expect("it is a number"));
    let edges = powers.chain((-1074..1024).map(|exponent| libm::scalbn(1.0, exponent))).chain([0.0]);
    let edges = edges.flat_map(|edge| [edge.next_down(), edge, edge.next_up(), -edge]);
    // Numbers with few bits may lie halfway between two texts.
    let drawn = (0..20_000).map(|_| random.next_u64()).flat_map(|bits| {
        [f64::from_bits(bits), f32::from_bits(bits as u32).into(), (bits >> (11 + bits % 40)) as f64 / 1024.0]
    });
    for number in edges.chain(drawn).filter(|number| number.is_finite()) {
        let float = |number| Document::number(Number::Float(number));
        assert_eq!(text(float(number).value()), ryu::Buffer::new().format(number));
        if (number as f32).is_finite() {
            let single: f64 = ryu::Buffer::new().format(number as f32).parse().expect("it is a number");
            assert_eq!(
                document(&json!([number])).with_precision(Precision::Fp32),
                Some(document(&json!([single])))
            );
        }
    }
}
