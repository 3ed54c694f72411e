//! What counts as a difference between the data of two runs, and what does not.

use std::sync::Arc;

use bytes::Bytes;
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
        ["cart:<varies>[total]: 10, not 5"]
    );
}
