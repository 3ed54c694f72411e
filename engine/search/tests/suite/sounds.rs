//! PHONETIC, with what RediSearch finds.

use squall_search::execute::Scorer;
use squall_search::query::Parameters;
use squall_search::text::Sound;

use crate::store::Store;

fn store() -> Store {
    let mut store = Store::new();
    store.create("FT.CREATE i SCHEMA n TEXT PHONETIC dm:en t TEXT");
    for name in ["jon", "john", "joan", "jo", "ja", "smyth john", "schmidt", "miller"] {
        store.set_hash(&format!("n:{name}"), &[("n", name.as_bytes())]);
        store.set_hash(&format!("t:{name}"), &[("t", name.as_bytes())]);
    }
    store
}

#[test]
fn a_word_finds_those_that_sound_alike() {
    let mut store = store();
    for (query, keys) in [
        ("jon", "n:joan,n:john,n:jon,n:smyth john,t:jon"),
        ("@t:jon", "t:jon"),
        ("\"jon\"", "n:jon,t:jon"),
        ("@n:jon=>{$phonetic: false}", "n:jon"),
        ("@n:(jon -john)", "n:joan,n:jon"),
        ("(smith jon)=>{$slop: 0; $inorder: true}", "n:smyth john"),
        ("(jon smith)=>{$slop: 0; $inorder: true}", ""),
        ("jo", "n:jo,t:jo"),
        ("müller", "n:miller"),
    ] {
        assert_eq!(store.found("i", query, 2).expect("the query is valid").join(","), keys, "{query}");
    }
    let error = store.found("i", "@t:jon=>{$phonetic: true}", 2).expect_err("the field has no sounds");
    assert_eq!(error.to_string(), "field does not support phonetics");
    let found =
        store.search("i", "@n:jon", 2, &Parameters::new(), Scorer::Bm25Std).expect("the query is valid");
    assert_eq!(store.index("i").documents.key(found.hits[0].found.document), b"n:jon");
    assert!(found.hits[0].found.score > found.hits[1].found.score && found.hits[1].found.score > 0.0);
}

#[test]
fn a_word_that_goes_takes_its_sound_along() {
    let mut store = store();
    store.catch_up();
    ["n:joan", "t:joan"].into_iter().for_each(|key| store.delete(key));
    // The next word gets the number that has become free.
    store.set_hash("n:other", &[("n", b"phil")]);
    assert_eq!(
        store.found("i", "@n:jon", 2).expect("the query is valid"),
        ["n:john", "n:jon", "n:smyth john"]
    );
    assert_eq!(store.found("i", "fill", 2).expect("the query is valid"), ["n:other"]);
}

/// All words of up to `len` of these letters.
fn words(letters: &[&str], len: usize) -> Vec<String> {
    let longer = |words: &Vec<String>| {
        Some(
            words
                .iter()
                .flat_map(|word| letters.iter().map(move |letter| format!("{word}{letter}")))
                .collect(),
        )
    };
    std::iter::successors(Some(vec![String::new()]), longer).take(len + 1).flatten().collect()
}

#[test]
fn any_word_has_a_sound_or_none() {
    let letters = ["a", "c", "g", "h", "i", "j", "l", "s", "t", "w", "x", "z", "ü", "語", " "];
    for word in words(&letters, 4) {
        let is_code = |sound: Sound| sound.code().trim().bytes().all(|letter| letter.is_ascii_alphanumeric());
        assert!(Sound::of(word.as_bytes()).is_none_or(is_code), "{word}");
    }
    assert_eq!(Sound::of(b"international").map(Sound::code).as_deref(), Some("ANTR"));
    assert_eq!(Sound::of(b"123"), None);
}
