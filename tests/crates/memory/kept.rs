//! What clients make the server keep beside keys: cursors, prepared fields, scripts, functions and users.

use crate::measured::{Measured, allocated_by_thread};

/// A query in a transaction ends at once.
fn open_cursor(server: &mut Measured) -> String {
    server.run(["MULTI", "FT.AGGREGATE i * LOAD * WITHCURSOR COUNT 1 MAXIDLE 1000"].map(String::from));
    server.ask("EXEC")
}

#[test]
fn cursors_are_counted_and_refused_and_expire() {
    let mut server = Measured::start();
    server.run(["FT.CREATE i SCHEMA t TAG".to_owned()]);
    server.run((0..1_000).map(|n| format!("HSET h{n} a {n} b {}", "x".repeat(1 + n))));
    open_cursor(&mut server);
    server.world.advance_ms(2_000);
    server.world.engine.active_expire_step(1);
    let empty = server.world.engine.counted_bytes();
    server.begin_measurement();
    (0..5).for_each(|_| drop(open_cursor(&mut server)));
    server.assert_counted("cursors");
    server.run(["CONFIG SET maxmemory 2mb".to_owned()]);
    assert!((0..5).any(|_| open_cursor(&mut server).contains("-OOM")));
    server.world.advance_ms(2_000);
    server.world.engine.active_expire_step(1);
    assert_eq!(server.world.engine.counted_bytes(), empty);
}

#[test]
fn prepared_fields_are_memory_of_their_client() {
    let mut server = Measured::start();
    let held = |server: &Measured| server.world.engine.clients.approximate_memory_bytes();
    server.ask("PING");
    let before = held(&server);
    server.run((0..200).map(|n| format!("HIMPORT PREPARE {} a {}", n % 100, "x".repeat(10_000))));
    assert!((1_000_000..1_100_000).contains(&(held(&server) - before)));
    server.run(["CONFIG SET maxmemory 500kb".to_owned()]);
    assert!(server.ask(&format!("HIMPORT PREPARE more {}", "x".repeat(4_000_000))).starts_with("-OOM"));
    server.run((0..100).map(|n| format!("HIMPORT DISCARD {n}")));
    assert_eq!(held(&server), before);
}

fn body(n: usize) -> String {
    let line = |line| format!("if redis.call('GET', 'key:{n}:{line}') == 'a' then sum = sum + {line} end ");
    format!("local sum = {n} {} return sum", (0..1 + n % 20).map(line).collect::<String>())
}

#[test]
fn scripts_are_counted_and_refused() {
    let mut server = Measured::start();
    let collect = || "EVAL collectgarbage() 0".to_owned();
    server.run([collect()]);
    server.begin_measurement();
    server.run((0..2_000).map(|n| format!("SCRIPT LOAD \"{}\"", body(n))).chain([collect()]));
    server.assert_counted("scripts");
    server.run(["CONFIG SET maxmemory 1mb".to_owned()]);
    assert!(
        (0..20).any(|n| server.ask(&format!("SCRIPT LOAD --{n}{}", "x".repeat(100_000))).starts_with("-OOM"))
    );
    server.run(["SCRIPT FLUSH".to_owned()]);
    assert_eq!(server.world.engine.scripts.heap_bytes(), 0);
}

#[test]
fn functions_are_counted() {
    let mut server = Measured::start();
    let library = |name: String, body: String| {
        format!(
            "FUNCTION LOAD REPLACE \"#!lua name={name}\\nredis.register_function('{name}', function() {body} end)\""
        )
    };
    let collect = || "FCALL collect 0".to_owned();
    server.run([library("collect".into(), "collectgarbage()".into()), collect()]);
    let before = server.world.engine.counted_bytes();
    server.begin_measurement();
    server.run((0..600).map(|n| library(format!("f{}", n % 500), body(n))).chain([collect()]));
    server.assert_counted("functions");
    server.run((0..500).map(|n| format!("FUNCTION DELETE f{n}")));
    assert_eq!(server.world.engine.counted_bytes(), before);
}

#[test]
fn users_and_their_log_are_counted() {
    let mut server = Measured::start();
    server.run(["CONFIG SET acllog-max-len 1000".to_owned()]);
    let before = server.world.engine.counted_bytes();
    server.begin_measurement();
    server.run(
        (0..3_000).map(|n| format!("ACL SETUSER u{} on >p{n} ~app:{n}:* +get (+set ~x{n})", n * 7 % 2_000)),
    );
    server.assert_counted("users");
    server.begin_measurement();
    (0..1_500).for_each(|n| drop(server.ask(&format!("AUTH nobody{n} wrong"))));
    server.assert_counted("the log");
    server.run((0..2_000).map(|n| format!("ACL DELUSER u{n}")).chain(["ACL LOG RESET".to_owned()]));
    assert_eq!(server.world.engine.counted_bytes(), before);
}

#[test]
fn a_change_of_one_user_does_not_go_through_the_others() {
    let mut server = Measured::start();
    server.run((0..2_000).map(|n| format!("ACL SETUSER u{n} on >password ~* +get")));
    let before = allocated_by_thread();
    server.run(["ACL SETUSER u8 off", "ACL DELUSER u9"].map(String::from));
    assert!(allocated_by_thread() - before < 20_000);
}
