//! Large values in slot migrations, the replication stream and the append-only file: a turn handles a slice of them, and
//! long strings are not copied.

use std::io::IoSlice;

use bytes::BytesMut;
use squall_resp::{Value, encode_command};

use crate::mesh::{A, B, C, Mesh, assert_in_step, pair, port, seconds};

/// The slot of the key `b`.
const SLOT: &str = "3300";
/// A slice of the source, and the part that crosses its end.
const TURN_BYTES_MAX: usize = 140 << 10;
const LONG_BYTES: usize = 3 << 20;

/// A has all slots but one, and C follows B.
fn cluster() -> Mesh {
    let mut mesh = Mesh::of(3, &["--cluster-enabled", "yes", "--appendonly", "yes"]);
    mesh.call(A, &["CLUSTER", "ADDSLOTSRANGE", "1", "16383"]);
    mesh.call(B, &["CLUSTER", "ADDSLOTS", "0"]);
    for other in [B, C] {
        mesh.call(A, &["CLUSTER", "MEET", "10.0.0.1", &port(other)]);
    }
    mesh.run(seconds(5));
    let b = mesh.text(B, &["CLUSTER", "MYID"]);
    assert_eq!(mesh.text(C, &["CLUSTER", "REPLICATE", &b]), "OK");
    mesh.run(seconds(2));
    mesh
}

/// Runs a script at A, in which `c` calls a command on the key `b`, and `pad` makes an element of a number.
fn fill(mesh: &mut Mesh, script: &str) {
    let head = "local function c(name, ...) return redis.call(name, KEYS[1], ...) end
                local function pad(n) return n .. string.rep('x', 200) end";
    let reply = mesh.try_call(A, &["EVAL", &format!("{head} {script} return 1"), "1", "b"]);
    mesh.run(seconds(1));
    assert_eq!(reply.or_else(|| mesh.reply(A)), Some(Value::Integer(1)), "{script}");
}

fn begin_migration(mesh: &mut Mesh) {
    let b = mesh.text(B, &["CLUSTER", "MYID"]);
    let order = ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOT, SLOT, "NODE", &b];
    mesh.ask(A, &order);
}

/// Migrates the slot of `b`. Returns the most that the source has sent after one turn.
fn migrate(mesh: &mut Mesh) -> usize {
    let digest = mesh.digest(A);
    begin_migration(mesh);
    let most = (0..100).map(|_| mesh.step(usize::MAX)).max().unwrap();
    mesh.run(seconds(2));
    assert_eq!(mesh.text(A, &["DBSIZE"]), "0", "{:?}", mesh.servers[B].logs.last());
    mesh.restart(B, &[]);
    mesh.run(seconds(2));
    assert_eq!([B, C].map(|at| mesh.digest(at)), [digest.clone(), digest]);
    most
}

const LIST: &str = "for n = 1, 3000 do c('RPUSH', pad(n)) end";

#[test]
fn a_large_key_of_each_type_moves_in_slices() {
    let scripts = [
        LIST,
        "for n = 1, 3000 do c('APPEND', pad(n)) end c('PEXPIRE', 900000)",
        "for n = 1, 3000 do c('SADD', pad(n)) end c('SEXPIRE', 900, 'MEMBERS', 1, pad(7))",
        "for n = 1, 3000 do c('HSET', n, pad(n)) end c('HEXPIRE', 900, 'FIELDS', 2, 7, 2999)",
        "for n = 1, 3000 do c('ZADD', n / 7, pad(n)) end c('ZADD', '-inf', 'low')",
        "for n = 1, 3000 do c('ARSET', n * n, pad(n)) end c('ARINSERT', 'first')",
        "for n = 1, 3000 do c('XADD', n, 'f', pad(n)) end c('XDEL', 3000, 2)
         redis.call('XGROUP', 'CREATE', KEYS[1], 'g', 0)
         redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'COUNT', 5, 'STREAMS', KEYS[1], '>')",
        "c('TS.CREATE', 'ENCODING', 'UNCOMPRESSED', 'LABELS', 'a', 'b') for n = 0, 12000 do c('TS.ADD', n, n / 7) end",
        r#"c('JSON.SET', '$', '{"a":[1.0,{"b.c":[],"d":{}},null],"z":-0.0}')
           for n = 1, 1500 do
             c('JSON.ARRAPPEND', '$.a[1]["b.c"]', '["' .. pad(n) .. '"]')
             c('JSON.SET', '$.a[1].d.m' .. n, '"' .. pad(n) .. '"')
           end"#,
    ];
    for script in scripts {
        let mut mesh = cluster();
        fill(&mut mesh, script);
        let facts = |mesh: &mut Mesh, at| {
            let requests: [&[&str]; 6] = [
                &["PEXPIRETIME", "b"],
                &["BLESS", "GET", "b"],
                &["HPEXPIRETIME", "b", "FIELDS", "2", "7", "8"],
                &["ARNEXT", "b"],
                &["XINFO", "GROUPS", "b"],
                &["XADD", "b", "3000", "f", "v"],
            ];
            requests.map(|request| mesh.call(at, request))
        };
        let before = facts(&mut mesh, A);
        let most = migrate(&mut mesh);
        assert!(most <= TURN_BYTES_MAX, "{most} bytes: {script}");
        assert!(mesh.servers[B].disk.files.values().any(|file| file.len() > 2 * TURN_BYTES_MAX), "{script}");
        let has = |file: &Vec<u8>, word: &[u8]| file.windows(word.len()).any(|part| part == word);
        assert!(!mesh.servers[B].disk.files.values().any(|file| has(file, b"RENAME")));
        mesh.run(seconds(5));
        let owner = if mesh.info(B, "role") == "master" { B } else { C };
        assert_eq!(facts(&mut mesh, owner), before, "{script}");
    }
}

#[test]
fn many_keys_of_medium_size_move_in_slices() {
    let mut mesh = cluster();
    fill(&mut mesh, "for n = 1, 40 do redis.call('SETRANGE', '{b}' .. n, 30000, n) end");
    assert!(migrate(&mut mesh) <= TURN_BYTES_MAX);
}

#[test]
fn a_value_that_commands_cannot_rebuild_moves_whole() {
    let mut mesh = cluster();
    let script = r#"c('JSON.SET', '$', '{}')
        for n = 1, 1000 do c('JSON.SET', '$.m' .. n, '"' .. pad(n) .. '"') end
        c('JSON.MERGE', '$', '{"quote\\"":1}')"#;
    fill(&mut mesh, script);
    migrate(&mut mesh);
}

#[test]
fn a_large_key_that_keeps_changing_is_sent_once() {
    let mut mesh = cluster();
    fill(&mut mesh, LIST);
    begin_migration(&mut mesh);
    let (mut sent, mut writes) = (0, 0);
    // Its replies wait for the final pause, and then redirect.
    while let Some(Value::Bulk(_)) = mesh.ask(A, &["LMOVE", "b", "b", "LEFT", "RIGHT"]) {
        sent += mesh.step(usize::MAX);
        writes += 1;
        assert!(writes < 500, "the migration does not end");
    }
    mesh.run(seconds(2));
    assert!(writes > 8 && sent < 3000 * 250, "{writes} writes, {sent} bytes");
    assert_eq!(mesh.text(B, &["LLEN", "b"]), "3000");
    assert!(mesh.text(B, &["LINDEX", "b", "0"]).starts_with(&format!("{}x", writes + 1)));
}

#[test]
fn half_a_key_is_not_served_and_does_not_outlast_a_crash() {
    for crashed in [A, B] {
        let mut mesh = cluster();
        fill(&mut mesh, LIST);
        begin_migration(&mut mesh);
        while !mesh.servers[C].disk.files.values().any(|file| file.len() > TURN_BYTES_MAX) {
            mesh.step(usize::MAX);
        }
        assert!(matches!(mesh.ask(B, &["LLEN", "b"]), Some(Value::Error(line)) if line.starts_with("MOVED")));
        mesh.ask(A, &["CLUSTER", "CANCELSLOTMIGRATIONS"]);
        mesh.restart(crashed, &[]);
        mesh.run(seconds(90));
        assert_eq!(mesh.text(A, &["LLEN", "b"]), "3000");
        let count = ["CLUSTER", "COUNTKEYSINSLOT", SLOT];
        assert_eq!([B, C].map(|at| mesh.text(at, &count)), ["0", "0"]);
    }
}

#[test]
fn a_cancelled_migration_does_not_hold_up_the_next() {
    let mut mesh = cluster();
    fill(&mut mesh, LIST);
    begin_migration(&mut mesh);
    while mesh.ask(B, &["DBSIZE"]) == Some(Value::Integer(0)) {
        mesh.step(usize::MAX);
    }
    mesh.ask(A, &["CLUSTER", "CANCELSLOTMIGRATIONS"]);
    begin_migration(&mut mesh);
    mesh.run(seconds(5));
    assert_eq!(mesh.text(B, &["LLEN", "b"]), "3000");
}

#[test]
fn a_migration_fails_if_the_target_evicts_half_a_key() {
    let mut mesh = cluster();
    fill(&mut mesh, LIST);
    mesh.call(B, &["CONFIG", "SET", "maxmemory", "300kb", "maxmemory-policy", "allkeys-lru"]);
    begin_migration(&mut mesh);
    mesh.run(seconds(5));
    assert!(mesh.text(A, &["CLUSTER", "GETSLOTMIGRATIONS"]).contains("OOM"));
    assert_eq!([mesh.text(A, &["LLEN", "b"]), mesh.text(B, &["DBSIZE"])], ["3000", "0"]);
}

/// Executes a request that lies in a buffer of the test's. Returns where that was.
fn send_own(mesh: &mut Mesh, words: &[&[u8]]) -> std::ops::Range<*const u8> {
    let mut input = BytesMut::new();
    encode_command(&mut input, words.iter().copied());
    let (place, node) = (input.as_ptr_range(), &mut mesh.servers[A].node);
    let client = node.client_opened("127.0.0.1:1".to_owned(), "127.0.0.1:2".to_owned(), mesh.now);
    node.client_data(client, &mut input, mesh.now);
    assert!(input.is_empty());
    place
}

/// Where the bytes of the key `long` are, as its reply shows.
fn place_of_value(mesh: &mut Mesh) -> *const u8 {
    let node = &mut mesh.servers[A].node;
    let client = node.client_opened("127.0.0.1:1".to_owned(), "127.0.0.1:2".to_owned(), mesh.now);
    node.client_data(client, &mut BytesMut::from("GET long\r\n"), mesh.now);
    let mut slices = [IoSlice::new(&[]); 3];
    assert_eq!(node.output_slices(client, &mut slices), 3);
    let place = slices[1].as_ptr();
    node.client_closed(client, mesh.now);
    place
}

#[test]
fn a_long_string_stays_in_the_buffer_of_its_request() {
    let mut mesh = Mesh::of(1, &[]);
    let request = send_own(&mut mesh, &[b"SET", b"long", &vec![b'x'; LONG_BYTES], b"EX", b"900"]);
    let place = place_of_value(&mut mesh);
    assert!(request.contains(&place));
    assert_eq!(mesh.text(A, &["SETBIT", "long", "7", "1"]), "0");
    assert_eq!(place_of_value(&mut mesh), place);
    mesh.call(A, &["COPY", "long", "copy"]);
    mesh.call(A, &["SETRANGE", "long", "1", "z"]);
    assert_eq!(["long", "copy"].map(|key| mesh.text(A, &["GETRANGE", key, "0", "2"])), ["yzx", "yxx"]);
}

#[test]
fn a_long_string_reaches_the_replica_and_both_logs() {
    let mut mesh = pair(&["--appendonly", "yes", "--appendfsync", "always"]);
    let value: Vec<u8> = (0..LONG_BYTES).map(|at| (at % 251) as u8).collect();
    mesh.servers[A].hold_disk = true;
    send_own(&mut mesh, &[b"SET", b"before", b"1"]);
    send_own(&mut mesh, &[b"SET", b"also-before", b"1"]);
    send_own(&mut mesh, &[b"SET", b"long", &value, b"EX", b"900"]);
    send_own(&mut mesh, &[b"PUBLISH", b"not-logged", &value]);
    assert_eq!(mesh.ask(A, &["SET", "after", "1"]), None);
    let size = |mesh: &Mesh| mesh.servers[A].disk.files.values().map(Vec::len).sum::<usize>();
    let mut torn = None;
    for _ in 0..50 {
        assert!(!mesh.has_output(A) || size(&mesh) > LONG_BYTES, "a reply has overtaken the log");
        let before = size(&mesh);
        mesh.settle();
        mesh.perform_one(A);
        assert!(size(&mesh) - before <= 1 << 20);
        if (1 << 20..LONG_BYTES).contains(&size(&mesh)) {
            torn = Some(mesh.servers[A].disk.clone());
        }
    }
    assert!(mesh.has_output(A) && size(&mesh) < LONG_BYTES + 2_000);
    mesh.servers[A].hold_disk = false;
    while mesh.step(100_000) > 0 {}
    mesh.run(seconds(1));
    assert_in_step(&mut mesh, &[A, B]);
    let digest = mesh.digest(A);
    mesh.isolate(A);
    for at in [A, B] {
        mesh.restart(at, &["--catch-up-timeout", "0"]);
        assert_eq!(mesh.digest(at), digest);
    }
    mesh.servers[A].disk = torn.expect("the value takes several appends");
    mesh.restart(A, &["--catch-up-timeout", "0"]);
    assert_eq!(mesh.text(A, &["EXISTS", "before", "long", "after"]), "1");
}
