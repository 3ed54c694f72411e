//! What counts as a difference between the data of two runs, and what does not.

use std::sync::Arc;

use bytes::Bytes;
use proptest::prelude::*;
use squall_clock::Mono;
use squall_suite::compare::Noise;
use squall_suite::data::{Data, Entry, Key, Shape};
use squall_suite::mask::{masked, shown};

fn entry(shape: Shape, elements: &[(&str, &str)]) -> Entry {
    let bytes = |text: &str| Bytes::copy_from_slice(text.as_bytes());
    let elements = elements.iter().map(|(field, value)| (bytes(field), bytes(value))).collect();
    Entry { shape, elements, expires: None }
}

fn list(members: &[&str]) -> Entry {
    entry(Shape::Members, &members.iter().map(|member| ("", *member)).collect::<Vec<_>>())
}

fn data(key: &str, entry: Entry) -> Data {
    let key = Key { database: 0, name: Bytes::copy_from_slice(key.as_bytes()) };
    Arc::new([(key, Arc::new(entry))].into())
}

fn mismatches(noise: &Noise, found: &Data, expected: &Data) -> Vec<String> {
    let all = noise.compare(found, expected, |_, _| false).mismatches();
    all.iter().map(|it| format!("{}: {}, not {}", it.place, it.found, it.expected)).collect()
}

#[test]
fn identifiers_and_times_are_masked_and_amounts_are_not() {
    for (text, expected) in [
        ("job:0b9f6c1e-55aa-4c0d-9d3e-7f2a1b3c4d5e:log", "job:<id>:log"),
        ("1767225600abcdef0123", "<id>"),
        ("0.30000000000000004", "0.30000000000000004"),
        ("at 2026-01-01T01:00:05.123456Z", "at <time>Z"),
        ("1767229205.25 1767229205250-7 1767229205250123", "<time> <time> <time>"),
        (
            "balance 1000000000, order 917672292050, deadbeef",
            "balance 1000000000, order 917672292050, deadbeef",
        ),
    ] {
        assert_eq!(String::from_utf8_lossy(&masked(text.as_bytes())), expected);
    }
}

#[test]
fn values_cannot_steer_a_terminal() {
    assert_eq!(shown(b"a\x1b[2Jb\n"), "a\\u{1b}[2Jb\\n");
    assert_eq!(shown(b"\xff\xfe"), "<2 bytes>");
}

#[test]
fn the_order_of_elements_is_ignored_but_not_their_number() {
    let expected = data("jobs", list(&["a", "b"]));
    assert!(mismatches(&Noise::default(), &data("jobs", list(&["b", "a"])), &expected).is_empty());
    assert_eq!(
        mismatches(&Noise::default(), &data("jobs", list(&["a", "a", "b"])), &expected),
        ["a in jobs: there twice, not there once"]
    );
}

#[test]
fn only_the_presence_of_a_ttl_counts() {
    let expiring = |at| data("session", Entry { expires: Some(Mono(at)), ..list(&["a"]) });
    assert!(mismatches(&Noise::default(), &expiring(1), &expiring(2)).is_empty());
    assert_eq!(
        mismatches(&Noise::default(), &data("session", list(&["a"])), &expiring(2)),
        ["session: without a TTL, not set to expire"]
    );
}

#[test]
fn what_differs_without_faults_is_noise_and_the_rest_still_counts() {
    let cart = |id: &str, nonce, total| {
        data(&format!("cart:{id}"), entry(Shape::Fields, &[("nonce", nonce), ("total", total)]))
    };
    let mut noise = Noise::default();
    noise.learn(&cart("Xq3", "k", "5"), &cart("9fk", "z", "5"));
    assert!(mismatches(&noise, &cart("mmm", "w", "5"), &cart("Xq3", "k", "5")).is_empty());
    assert_eq!(
        mismatches(&noise, &cart("mmm", "w", "10"), &cart("Xq3", "k", "5")),
        ["cart:mmm[total]: 10, not 5"]
    );
}

fn string(value: impl AsRef<[u8]>) -> Data {
    let elements = vec![(Bytes::new(), Bytes::copy_from_slice(value.as_ref()))];
    data("key", Entry { shape: Shape::Text, elements, expires: None })
}

/// The noise of two runs without faults that have left these values.
fn noise_of(one: impl AsRef<[u8]>, other: impl AsRef<[u8]>) -> Noise {
    let mut noise = Noise::default();
    noise.learn(&string(one), &string(other));
    noise
}

#[test]
fn only_the_part_of_a_value_that_varies_is_masked() {
    let cart = |items: &str, tag: &str| format!(r#"{{"items": [{items}], "tag": "{tag}"}}"#);
    let noise = noise_of(cart("1", "Xq3"), cart("1", "9-fk"));
    assert!(mismatches(&noise, &string(cart("1, 2", "a_b")), &string(cart("2, 1", "zz"))).is_empty());
    assert_eq!(
        mismatches(&noise, &string(cart("1", "a_b")), &string(cart("1, 1", "zz"))),
        ["key[items]: [1], not [1, 1]"]
    );

    let noise = noise_of("5 by Xq3", "5 by 9fk");
    assert!(mismatches(&noise, &string("7 by a"), &string("7 by b")).is_empty());
    assert_eq!(mismatches(&noise, &string("7 by a"), &string("9 by b")), ["key: 7 by a, not 9 by b"]);
}

#[test]
fn a_number_is_a_time_only_where_it_varies() {
    let (found, expected) = (string("1800000005"), string("1800000010"));
    assert!(mismatches(&noise_of("1800000000", "1800000003"), &found, &expected).is_empty());
    assert_eq!(
        mismatches(&noise_of("1800000000", "1800000000"), &found, &expected),
        ["key: 1800000005, not 1800000010"]
    );
}

#[test]
fn documents_are_compared_by_their_content_in_any_encoding() {
    let json = string(r#"{"n": 5.0, "a": ["x"]}"#);
    let encodings: [&[u8]; 4] = [
        br#"{"a":["x"],"n":5}"#,
        // The same in base 64, in MessagePack, and as a pickle of protocol 4.
        b"eyJhIjpbIngiXSwibiI6NX0=",
        b"\x82\xa1a\x91\xa1x\xa1n\x05",
        b"\x80\x04\x95\x16\0\0\0\0\0\0\0}\x94(\x8c\x01a\x94]\x94\x8c\x01x\x94a\x8c\x01n\x94K\x05u.",
    ];
    for encoded in encodings {
        assert!(mismatches(&Noise::default(), &string(encoded), &json).is_empty());
        let other = string(r#"{"n": 6, "a": ["x"]}"#);
        assert_eq!(mismatches(&Noise::default(), &string(encoded), &other), ["key[n]: 5, not 6"]);
    }
}

#[test]
fn long_values_are_shown_where_they_differ() {
    let long = |middle: &str| string(format!("{} {middle} {}", "begin ".repeat(50), "end ".repeat(50)));
    let shown = mismatches(&Noise::default(), &long("found"), &long("wanted")).concat();
    assert!(
        shown.starts_with("key: …") && shown.contains(" found ") && shown.contains(" wanted "),
        "{shown}"
    );
}

#[test]
fn a_time_that_has_shifted_is_shown_after_the_data_that_is_wrong() {
    let fields =
        |created, reads| data("key", entry(Shape::Fields, &[("created", created), ("reads", reads)]));
    let document = |created, reads| string(format!(r#"{{"created": {created}, "reads": {reads}}}"#));
    let shown_first = |found: Data, expected: Data| {
        let mut noise = Noise::default();
        noise.learn(&expected, &expected);
        mismatches(&noise, &found, &expected).remove(0)
    };
    let (time, shifted) = ("1767229205250", "1767229205251");
    assert_eq!(shown_first(fields(shifted, "1"), fields(time, "2")), "key[reads]: 1, not 2");
    assert_eq!(shown_first(document(shifted, "1"), document(time, "2")), "key[reads]: 1, not 2");
}

proptest! {
    /// Values are the user's, and may begin like any format.
    #[test]
    fn no_value_makes_a_comparison_panic_or_differ_from_its_copy(
        beginning in prop::sample::select(vec![&b"\x80\x04"[..], b"\x80\x02}(", b"\x92", b"\x78\x9c", b"[", b""]),
        rest in prop::collection::vec(prop::sample::select(&b"(]}).aesubhqKNRt1-\x00\x01\x85\x86\x8c\x93\x94\xff"[..]), 0..40),
    ) {
        let value = [beginning, &rest].concat();
        let noise = noise_of(&value, &rest);
        mismatches(&noise, &string(&value), &string("other"));
        prop_assert!(mismatches(&noise, &string(&value), &string(&value)).is_empty());
    }
}
