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
