//! Filters, sketches, top-k and t-digests.

use crate::measured::Measured;

fn items(count: usize, behind: &str) -> String {
    (0..count).map(|n| format!(" {n}{behind}")).collect()
}

/// The commands that make a value whose pages are all written to, by its key and a size.
const TYPES: [fn(&str, usize) -> [String; 2]; 5] = [
    |key, size| {
        [format!("BF.RESERVE {key} 0.01 {size}"), format!("BF.MADD {key}{}", items(size / 300 + 1, ""))]
    },
    |key, size| {
        [format!("CF.RESERVE {key} {size}"), format!("CF.INSERT {key} ITEMS{}", items(size / 300 + 1, ""))]
    },
    |key, size| {
        [
            format!("CMS.INITBYDIM {key} {} 2", size / 8),
            format!("CMS.INCRBY {key}{}", items(size / 300 + 1, " 1")),
        ]
    },
    |key, size| {
        [
            format!("TOPK.RESERVE {key} 10 {} 2 0.9", size / 16),
            format!("TOPK.ADD {key}{}", items(size / 300 + 5, "")),
        ]
    },
    |key, size| [format!("TDIGEST.CREATE {key}"), format!("TDIGEST.ADD {key}{}", items(size / 100 + 20, ""))],
];

#[test]
fn small_values_are_counted_and_come_back() {
    for make in TYPES {
        let (mut server, what) = (Measured::start(), &make("key", 100)[0]);
        server.run((0..6_000).flat_map(|n| make(&format!("key:{n}"), 300 + n % 700)));
        server.assert_counted(what);
        server.run((0..6_000).filter(|n| n % 5 != 0).map(|n| format!("DEL key:{n}")));
        server.assert_comes_back(what);
    }
}

#[test]
fn large_values_are_counted() {
    for make in TYPES {
        let mut server = Measured::start();
        server.run((0..40).flat_map(|n| make(&format!("key:{n}"), 100_000 + 1_000 * n)));
        server.assert_counted(&make("key", 100)[0]);
    }
}

#[test]
fn what_is_reserved_counts_at_once() {
    let mut server = Measured::start();
    server.run(["BF.RESERVE b 0.001 200000000".to_owned()]);
    assert!(server.world.engine.counted_bytes() > 390_000_000);
    assert!(server.ask("DUMP b").starts_with("-ERR the request needs more memory"));
}

#[test]
fn a_filter_does_not_grow_far_beyond_maxmemory() {
    let mut server = Measured::start();
    let setup = ["BF.RESERVE b 0.01 100 EXPANSION 1000000", "CF.RESERVE c 1024 EXPANSION 32768"];
    server.run(setup.into_iter().chain(["CONFIG SET maxmemory 2mb"]).map(String::from));
    server.run([format!("BF.MADD b{}", items(100, "")), format!("BF.MADD b{}", items(100, ""))]);
    assert!(server.ask(&format!("BF.MADD b{}", items(200, ""))).starts_with("-OOM"));
    assert_eq!(server.ask("BF.EXISTS b 150"), ":0\r\n");

    server.world.engine.data.propagation.feeds_replicas = true;
    let reply = server.world.ask(server.client, &format!("CF.INSERT c ITEMS{}", items(2_000, "")));
    let propagated = server.world.propagated();
    let replicated = propagated.lines().last().expect("a command").split(' ').count() - 3;
    assert_eq!(replicated, reply.matches(":1\r\n").count(), "replicas get the items that were taken");
    assert!(reply.contains(":-1\r\n") && server.world.engine.counted_bytes() < 1 << 20);
}
