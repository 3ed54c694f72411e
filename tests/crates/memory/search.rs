//! Indexes with each type of field, what lies beside them, and vector sets.

use crate::measured::Measured;

/// A number that looks random.
fn mixed(number: usize) -> usize {
    (number as u64 + 1)
        .wrapping_mul(0x9e37_79b9_7f4a_7c15)
        .rotate_left(29)
        .wrapping_mul(0x9e37_79b9_7f4a_7c15) as usize
        >> 32
}

fn text(number: usize) -> String {
    (0..12).map(|at| format!("w{}ing ", mixed(number * 12 + at) % (3 << at))).collect()
}

fn numbers(number: usize, dimension: usize, separator: &str) -> String {
    (0..dimension)
        .map(|at| (mixed(number * dimension + at) % 100).to_string())
        .collect::<Vec<_>>()
        .join(separator)
}

fn finish_indexing(server: &mut Measured) {
    server.world.engine.data.catch_up_indexes();
    while server.world.engine.data.has_index_work() {
        server.world.engine.data.index_slice();
    }
}

/// The index is counted, and shrinks when four documents in five lose their field. Keys are outside of the measurement.
fn check_index(schema: &str, documents: usize, value: impl Fn(usize) -> String) {
    let mut server = Measured::start();
    server.run((0..documents).map(|n| format!("JSON.SET d:{n} $ '{{\"f\":{}}}'", value(n))));
    server.begin_measurement();
    server.run([format!("FT.CREATE i ON JSON SCHEMA $.f AS f {schema}")]);
    finish_indexing(&mut server);
    server.assert_counted(schema);
    let full = server.world.engine.data.indexes.heap_bytes();
    // The keys stay, so only the index changes.
    for n in (0..documents).filter(|n| n % 5 != 0) {
        let name = format!("d:{n}");
        let held = server.world.engine.data.indexes.use_index(b"i").expect("the index exists");
        held.index_mut().remove(name.as_bytes());
    }
    let left = server.world.engine.data.indexes.heap_bytes();
    assert!(left < full * 3 / 4, "{schema}: {left} of {full} bytes are left");
    server.assert_counted(schema);
}

#[test]
fn texts_and_tags_are_counted() {
    check_index("TEXT PHONETIC dm:en SORTABLE", 5_000, |n| format!("\"{}\"", text(n)));
    check_index("TAG SORTABLE INDEXMISSING", 6_000, |n| format!("[\"t{n}\",\"c{}\"]", mixed(n) % 40));
}

#[test]
fn numbers_and_places_are_counted() {
    check_index("NUMERIC", 8_000, |n| format!("[{}]", numbers(n, 1 + n % 5, ",")));
    check_index("GEO SORTABLE", 6_000, |n| format!("\"{}.5,{}.25\"", mixed(n) % 170, n % 80));
    for kind in ["GEOSHAPE FLAT", "GEOSHAPE SPHERICAL"] {
        check_index(kind, 4_000, |n| format!("\"POLYGON((0 0, 0 {0}, {0} {0}, 3 0, 0 0))\"", 4 + n % 20));
    }
}

#[test]
fn vectors_are_counted() {
    check_index("VECTOR FLAT 6 TYPE FLOAT64 DIM 50 DISTANCE_METRIC L2", 3_000, |n| {
        format!("[{}]", numbers(n, 50, ","))
    });
    let graph = "VECTOR HNSW 10 TYPE FLOAT32 DIM 96 DISTANCE_METRIC L2 M 4 EF_CONSTRUCTION 6";
    check_index(graph, 1_800, |n| format!("[{}]", numbers(n, 96, ",")));
}

#[test]
fn what_lies_beside_documents_is_counted() {
    let lines: [fn(usize) -> String; 5] = [
        |n| format!("FT.DICTADD d{} {}", n % 7, text(n).replace('w', &format!("w{n}"))),
        |n| format!("FT.SYNUPDATE i g{n} {}", text(n)),
        |n| format!("FT.ALIASADD {}{} i", mixed(n), "a".repeat(100)),
        |n| format!("FT.CREATE i{n} PREFIX 1 p{n}: STOPWORDS 2 a b SCHEMA t TEXT g TAG SORTABLE n NUMERIC"),
        |n| format!("PEXPIRE d:{n}{} {}", "k".repeat(60), 1_000_000 + mixed(n) % 1000),
    ];
    for line in lines {
        let mut server = Measured::start();
        if !line(0).starts_with("FT.DICTADD") {
            server.run(["FT.CREATE i SCHEMA t TEXT".to_owned()]);
        }
        let count = if line(0).starts_with("FT.CREATE") { 300 } else { 2_000 };
        server.run((0..count).map(|n| format!("HSET d:{n}{} t x", "k".repeat(60))));
        server.begin_measurement();
        server.run((0..count).map(line));
        server.assert_counted(&line(0));
    }
}

#[test]
fn what_adds_to_indexes_is_refused_without_memory() {
    let mut server = Measured::start();
    server.run([format!("FT.DICTADD d {}", "x".repeat(2_000_000)), "FT.CREATE i SCHEMA t TEXT".to_owned()]);
    server.run(["CONFIG SET maxmemory 1500000".to_owned()]);
    for line in [
        "FT.DICTADD d w",
        "FT.SYNUPDATE i g w",
        "FT.ALIASADD a i",
        "FT.ALIASUPDATE a i",
        "FT.CREATE j SCHEMA t TEXT",
    ] {
        assert!(server.ask(line).starts_with("-OOM"), "{line}");
    }
    server.run(["FT.DROPINDEX i".to_owned()]);
    assert!(server.ask("SET k v").starts_with("-OOM"), "a dictionary counts without an index");
    server.run([format!("FT.DICTDEL d {}", "x".repeat(2_000_000)), "SET k v".to_owned()]);
}

#[test]
fn the_memory_of_an_index_comes_back() {
    let mut server = Measured::start();
    server.run(["FT.CREATE i SCHEMA t TEXT SORTABLE g TAG n NUMERIC s GEOSHAPE".to_owned()]);
    server.run(
        (0..6_000)
            .map(|n| format!("HSET d:{n} t 'u{n} {}' g t{n},all n {} s 'POINT(1 2)'", text(n), mixed(n))),
    );
    server.run((0..6_000).filter(|n| n % 5 != 0).map(|n| format!("DEL d:{n}")));
    server.assert_comes_back("an index");
    assert_eq!(server.world.engine.data.index_difference(), None);
}

#[test]
fn vector_sets_are_counted_and_come_back() {
    let mut server = Measured::start();
    let name = |n: usize| format!("e{n}{}", "x".repeat(n % 40));
    let add = |n| {
        format!(
            "VADD s VALUES 8 {} {} M 4 EF 4 SETATTR '{{\"a\":\"{}\"}}'",
            numbers(n, 8, " "),
            name(n),
            "y".repeat(500)
        )
    };
    server.run((0..5_000).map(add));
    server.assert_counted("a vector set");
    server.run((0..5_000).filter(|n| n % 5 != 0).map(|n| format!("VREM s {}", name(n))));
    server.assert_counted("a fifth of it");
    server.assert_comes_back("a vector set");
    server.begin_measurement();
    server.run((0..1_000).map(|n| format!("VADD small:{} VALUES 8 {} e{n}", n / 4, numbers(n, 8, " "))));
    server.assert_counted("small vector sets");
}
