//! How queries are read: trees as FT.EXPLAIN prints them, in each dialect, and errors that name a place.

use squall_search::query::{Parameters, Query, ReadOptions};
use squall_search::text::Language;

use crate::store::Store;

fn store() -> Store {
    let mut store = Store::new();
    store.create("FT.CREATE i SCHEMA t TEXT u TEXT n NUMERIC g TAG l GEO");
    store
}

/// The tree on one line, or the error.
fn read(store: &Store, text: &str, dialect: u8) -> String {
    let parameters = Parameters::from([(b"p".to_vec(), b"Foo".to_vec())]);
    let index = store.index("i");
    match Query::parse(index, text.as_bytes(), &parameters, dialect, ReadOptions::default()) {
        Ok(query) => {
            let lines = query.explain(index, Language::ENGLISH);
            lines.split_whitespace().collect::<Vec<_>>().join(" ")
        }
        Err(error) => error.to_string(),
    }
}

#[test]
fn dialects_bind_differently() {
    let store = store();
    let expected = [
        (
            "@t:a1 b1",
            1,
            "@t:INTERSECT { @t:UNION { @t:a1 @t:+a1(expanded) } @t:UNION { @t:b1 @t:+b1(expanded) } }",
        ),
        ("@t:a1 b1", 2, "INTERSECT { @t:UNION { @t:a1 @t:+a1(expanded) } UNION { b1 +b1(expanded) } }"),
        ("-a1 b1", 1, "NOT{ INTERSECT { a1 b1 } }"),
        ("-a1 -b1", 1, "INTERSECT { NOT{ a1 } NOT{ b1 } }"),
        ("-a1 \"b1 c1\"", 1, "INTERSECT { NOT{ a1 } EXACT { b1 c1 } }"),
        ("~a1 -b1 ~c1", 1, "INTERSECT { OPTIONAL{ INTERSECT { a1 NOT{ b1 } } } OPTIONAL{ c1 } }"),
        ("@t:a1*|b1*", 1, "@t:UNION { @t:PREFIX{a1*} @t:PREFIX{b1*} }"),
        ("@t:a1*|@g:{b1}", 1, "UNION { @t:PREFIX{a1*} TAG:@g { b1 } }"),
        ("-a1 b1", 2, "INTERSECT { NOT{ a1 } UNION { b1 +b1(expanded) } }"),
        (
            "a1|\"b1 c1\" d1",
            1,
            "INTERSECT { UNION { UNION { a1 +a1(expanded) } EXACT { b1 c1 } } UNION { d1 +d1(expanded) } }",
        ),
        (
            "a1|\"b1 c1\" d1",
            2,
            "UNION { UNION { a1 +a1(expanded) } INTERSECT { EXACT { b1 c1 } UNION { d1 +d1(expanded) } } }",
        ),
        ("running", 2, "UNION { running +run(expanded) run(expanded) }"),
        ("a1 the* %b1%", 2, "INTERSECT { UNION { a1 +a1(expanded) } PREFIX{the*} FUZZY{b1} }"),
        ("@g:{a b|\"c-d\"|e*}", 2, "TAG:@g { INTERSECT { a b } c-d PREFIX{e*} }"),
        (
            "@n:[(1 5] @n>3",
            2,
            "INTERSECT { NUMERIC {1.000000 < @n <= 5.000000} NUMERIC {3.000000 < @n <= inf} }",
        ),
        ("@l:[1 2 3 km]", 2, "GEO l:{1.000000,2.000000 --> 3.000000 km}"),
        ("$p", 2, "UNION { foo +foo(expanded) }"),
        ("the", 2, "<empty>"),
    ];
    for (text, dialect, tree) in expected {
        assert_eq!(read(&store, text, dialect), tree, "{text} in dialect {dialect}");
    }
}

#[test]
fn errors_name_the_place() {
    let store = store();
    let expected = [
        ("@n:[a b]", "Syntax error at offset 4 near a"),
        ("((", "Syntax error at offset 1 near "),
        ("a b)", "Syntax error at offset 3 near b"),
        ("\"abc", "Syntax error at offset 1 near abc"),
        ("@t:(a1 @u:b1)", "Syntax error at offset 7 near u"),
        ("@t:$none", "No such parameter `none`"),
        ("@n:[1 2 3]", "Syntax error at offset 9 near 3"),
        ("@l:[0 51 100 yd]", "Invalid GeoFilter unit"),
        ("foo=>{$weight:x}", "Invalid value (x) for `weight`"),
        ("ismissing(@t)", "'ismissing' requires field 't' to be defined with 'INDEXMISSING'"),
    ];
    for (text, error) in expected {
        assert_eq!(read(&store, text, 2), error, "{text}");
    }
}

/// A hundred thousand parentheses, and the start of anything.
#[test]
fn no_text_is_too_much() {
    let store = store();
    let deep = "(".repeat(100_000);
    assert!(read(&store, &deep, 2).starts_with("Syntax error"));
    assert!(read(&store, &"-".repeat(100_000), 2).starts_with("Syntax error"));
    let text =
        r#"@t|u:(a* "b c" | -%d%)=>{$weight: 2} @n:[(1 inf] @g:{a\ b|w'c*'} ~*e* =>[KNN 3 @v $p AS x]"#;
    for dialect in 1..=4 {
        for end in 0..=text.len() {
            read(&store, &text[..end], dialect);
            read(&store, &text[end..], dialect);
        }
    }
}
