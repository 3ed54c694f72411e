//! What a connection can make the server keep, beside its buffers.

use crate::measured::Measured;

/// `command` is sent with many names, and `end` frees them all.
#[track_caller]
fn check(begin: &str, command: &str, end: &str) {
    let mut server = Measured::start();
    server.ask(begin);
    let before = server.world.engine.counted_bytes();
    server.run((0..20_000_u64).map(|n| format!("{command} name:{}", n * 7919 % 20_011)));
    server.assert_counted(command);
    server.ask(end);
    assert_eq!(server.world.engine.counted_bytes(), before, "{end}");
}

#[test]
fn watched_keys() {
    check("PING", "WATCH", "UNWATCH");
}

#[test]
fn subscriptions() {
    check("PING", "SUBSCRIBE", "RESET");
    check("PING", "PSUBSCRIBE", "RESET");
}

#[test]
fn tracked_keys() {
    check("CLIENT TRACKING ON", "GET", "CLIENT TRACKING OFF");
}

#[test]
fn none_of_them_grows_far_beyond_maxmemory() {
    for (begin, command) in [("PING", "WATCH"), ("PING", "PSUBSCRIBE"), ("CLIENT TRACKING ON", "GET")] {
        let mut server = Measured::start();
        server.run(["CONFIG SET maxmemory 5mb".to_owned(), begin.to_owned()]);
        (0..1_000).for_each(|n| drop(server.ask(&format!("{command} {n}{}", "x".repeat(10_000)))));
        assert!(server.world.engine.counted_bytes() < 6 << 20, "{command}");
    }
}
