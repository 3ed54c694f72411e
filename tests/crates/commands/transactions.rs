//! MULTI, EXEC, DISCARD and WATCH: commands of a transaction are executed and propagated together, or not at
//! all.

use proptest::prelude::*;
use squall_commands::session::Peer;

use crate::world::World;

#[test]
fn exec_executes_and_propagates_a_transaction_as_a_unit() {
    let mut world = World::start();
    world.engine.data.propagation.feeds_replicas = true;
    let client = world.connect();
    assert_eq!(world.ask(client, "MULTI"), "+OK\r\n");
    assert_eq!(world.ask(client, "SET a 1"), "+QUEUED\r\n");
    assert_eq!(world.ask(client, "INCR a"), "+QUEUED\r\n");
    assert_eq!(world.ask(client, "GET a"), "+QUEUED\r\n");
    assert_eq!(world.propagated(), "", "queued commands have no effect yet");
    assert_eq!(world.ask(client, "EXEC"), "*3\r\n+OK\r\n:2\r\n$1\r\n2\r\n");
    assert_eq!(world.propagated(), "SELECT 0\nMULTI\nSET a 1\nINCR a\nEXEC");
    world.ask(client, "MULTI");
    world.ask(client, "GET a");
    world.ask(client, "SET b 1");
    world.ask(client, "EXEC");
    assert_eq!(world.propagated(), "SET b 1", "a single effect needs no MULTI");
    assert_eq!(world.ask(client, "EXEC"), "-ERR EXEC without MULTI\r\n");
    assert_eq!(world.ask(client, "DISCARD"), "-ERR DISCARD without MULTI\r\n");
}

#[test]
fn an_error_in_exec_does_not_affect_other_commands() {
    let mut world = World::start();
    let client = world.connect();
    world.ask(client, "SET a word");
    world.ask(client, "MULTI");
    world.ask(client, "INCR a");
    world.ask(client, "SET b 1");
    assert_eq!(world.ask(client, "EXEC"), "*2\r\n-ERR value is not an integer or out of range\r\n+OK\r\n");
    assert_eq!(world.ask(client, "GET b"), "$1\r\n1\r\n");
}

#[test]
fn an_error_while_queueing_aborts_the_transaction() {
    let mut world = World::start();
    let client = world.connect();
    for refused in ["NOSUCH a", "GET", "CLIENT NOSUCH", "SAVE"] {
        world.ask(client, "MULTI");
        world.ask(client, "SET a 1");
        assert!(world.ask(client, refused).starts_with("-ERR"), "{refused}");
        assert_eq!(
            world.ask(client, "EXEC"),
            "-EXECABORT Transaction discarded because of previous errors.\r\n"
        );
        assert_eq!(world.ask(client, "GET a"), "$-1\r\n");
    }
    world.ask(client, "MULTI");
    assert_eq!(world.ask(client, "MULTI"), "-ERR MULTI calls can not be nested\r\n");
    assert_eq!(world.ask(client, "WATCH a"), "-ERR WATCH inside MULTI is not allowed\r\n");
    assert_eq!(world.ask(client, "EXEC"), "*0\r\n");
}

#[test]
fn transactions_are_limited_by_the_query_buffer_limit() {
    let mut world = World::start();
    world.engine.configure(|config| config.client_query_buffer_bytes_max = 1 << 20);
    let client = world.connect();
    world.ask(client, "MULTI");
    let line = format!("SET k {}", "x".repeat(100_000));
    let queued = (0..20).take_while(|_| world.ask(client, &line) == "+QUEUED\r\n").count();
    assert_eq!(queued, 10);
    assert!(world.session(client).close_after_reply);
    assert!(world.ask(client, "EXEC").starts_with("-EXECABORT"));
}

#[test]
fn changing_a_watched_key_makes_exec_fail() {
    for (change, breaks) in [
        ("SET k other", true),
        ("APPEND k x", true),
        ("DEL k", true),
        ("EXPIRE k 100", true),
        ("FLUSHALL", true),
        ("FLUSHDB", true),
        ("SWAPDB 0 1", true),
        ("RENAME k j", true),
        ("RENAME other k", true),
        ("GET k", false),
        ("SET other x", false),
        ("DEL nosuch", false),
        ("SETNX k x", false),
        ("SWAPDB 2 3", false),
        ("SELECT 1", false),
    ] {
        let mut world = World::start();
        let (client, other_client) = (world.connect(), world.connect());
        world.ask(client, "MSET k v other w");
        world.ask(client, "WATCH k");
        world.ask(other_client, change);
        world.ask(client, "MULTI");
        world.ask(client, "SET result 1");
        let expected = if breaks { "*-1\r\n" } else { "*1\r\n+OK\r\n" };
        assert_eq!(world.ask(client, "EXEC"), expected, "{change}");
        assert_eq!(world.engine.data.watches.counts(), (0, 0), "EXEC ends the watch");
    }
}

#[test]
fn expiry_of_a_watched_key_makes_exec_fail_unless_it_had_expired_before() {
    let mut world = World::start();
    let client = world.connect();
    world.ask(client, "SET k v PX 100");
    world.ask(client, "WATCH k");
    world.advance_ms(200);
    world.ask(client, "MULTI");
    world.ask(client, "PING");
    assert_eq!(world.ask(client, "EXEC"), "*-1\r\n");

    world.engine.data.active_expire = false;
    world.ask(client, "SET k v PX 100");
    world.advance_ms(200);
    world.ask(client, "WATCH k");
    world.ask(client, "MULTI");
    world.ask(client, "PING");
    assert_eq!(world.ask(client, "EXEC"), "*1\r\n+PONG\r\n", "it had expired when WATCH was called");
}

/// A key that has expired counts as absent when it is watched. Deleting it is no change, creating it is one.
#[test]
fn only_creation_changes_a_key_that_was_absent() {
    for (change, breaks) in [
        ("GET k", false),
        ("DEL k", false),
        ("UNLINK k", false),
        ("FLUSHDB", false),
        ("FLUSHALL", false),
        ("SWAPDB 0 1", false),
        ("SWAPDB 0 2", true),
        ("SET k x", true),
    ] {
        let mut world = World::start();
        world.engine.data.active_expire = false;
        let (client, other_client) = (world.connect(), world.connect());
        world.ask(other_client, "SELECT 2");
        world.ask(other_client, "SET k there");
        world.ask(other_client, "SELECT 0");
        world.ask(client, "SET k v PX 5");
        world.advance_ms(10);
        world.ask(client, "WATCH k");
        world.ask(other_client, change);
        world.ask(client, "MULTI");
        world.ask(client, "PING");
        let expected = if breaks { "*-1\r\n" } else { "*1\r\n+PONG\r\n" };
        assert_eq!(world.ask(client, "EXEC"), expected, "{change}");
    }
}

#[test]
fn creating_a_watched_key_by_any_command_makes_exec_fail() {
    for create in [
        "SET k 1",
        "SETNX k 1",
        "SETEX k 10 1",
        "GETSET k 1",
        "MSET k 1",
        "MSETNX k 1",
        "APPEND k 1",
        "INCR k",
        "INCRBYFLOAT k 1.5",
        "SETRANGE k 2 x",
        "SETBIT k 7 1",
        "BITFIELD k SET u8 0 1",
        "BITOP NOT k string",
        "PFADD k x",
        "PFMERGE k hll",
        "LPUSH k x",
        "RPUSH k x",
        "LMOVE list k LEFT LEFT",
        "RPOPLPUSH list k",
        "SADD k x",
        "SMOVE set k a",
        "SUNIONSTORE k set",
        "ZADD k 1 x",
        "ZINCRBY k 1 x",
        "ZUNIONSTORE k 1 zset",
        "ZRANGESTORE k zset 0 -1",
        "GEOADD k 1 1 x",
        "HSET k f v",
        "HSETNX k f v",
        "HINCRBY k f 1",
        "XADD k * f v",
        "XGROUP CREATE k g $ MKSTREAM",
        "SORT list ALPHA STORE k",
        "COPY string k",
        "RENAME string k",
        "RENAMENX string k",
        "EVAL \"redis.call('SET', 'k', '1')\" 0",
    ] {
        let mut world = World::start();
        let (client, other_client) = (world.connect(), world.connect());
        for line in ["SET string s", "RPUSH list a", "SADD set a", "ZADD zset 1 a", "PFADD hll a"] {
            world.ask(other_client, line);
        }
        world.ask(client, "WATCH k");
        let reply = world.ask(other_client, create);
        assert!(!reply.starts_with('-'), "{create}: {reply}");
        world.ask(client, "MULTI");
        world.ask(client, "PING");
        assert_eq!(world.ask(client, "EXEC"), "*-1\r\n", "{create}");
    }
}

#[test]
fn ending_a_transaction_unwatches_all_keys() {
    for end in ["UNWATCH", "DISCARD", "RESET"] {
        let mut world = World::start();
        let (client, other_client) = (world.connect(), world.connect());
        world.ask(client, "WATCH k");
        world.ask(other_client, "SET k v");
        if end == "DISCARD" {
            world.ask(client, "MULTI");
        }
        world.ask(client, end);
        world.ask(client, "MULTI");
        world.ask(client, "PING");
        assert_eq!(world.ask(client, "EXEC"), "*1\r\n+PONG\r\n", "{end}");
    }
    let mut world = World::start();
    let client = world.connect();
    world.ask(client, "WATCH k");
    world.engine.forget_client(client);
    assert!(world.engine.data.watches.is_empty());
}

#[test]
fn deletion_of_an_expired_key_is_propagated_before_its_replacement() {
    let mut world = World::start();
    world.engine.data.propagation.feeds_replicas = true;
    let client = world.connect();
    world.ask(client, "SET k v PX 100");
    world.advance_ms(200);
    world.propagated();
    world.ask(client, "APPEND k x");
    assert_eq!(world.propagated(), "MULTI\nDEL k\nAPPEND k x\nEXEC");
    world.ask(client, "SET k v PX 100");
    world.ask(client, "SELECT 3");
    world.ask(client, "SET j v");
    world.advance_ms(200);
    world.propagated();
    assert_eq!(world.ask(client, "GET j"), "$1\r\nv\r\n");
    assert_eq!(world.propagated(), "");
    while !world.engine.active_expire_step(100) {}
    assert_eq!(world.propagated(), "SELECT 0\nDEL k");
}

#[test]
fn monitor_shows_a_script_before_its_commands() {
    let mut world = World::start();
    let (client, monitor) = (world.connect(), world.connect());
    world.ask(monitor, "MONITOR");
    world.ask(client, "EVAL \"return redis.call('SET', 'k', 'v')\" 0");
    let seen = world.received(monitor);
    let script = seen.find("\"EVAL\"").expect("the script is shown");
    assert!(seen.find("lua] \"SET\" \"k\" \"v\"").is_some_and(|call| call > script), "{seen}");
}

#[test]
fn monitor_shows_select_with_the_new_database() {
    let mut world = World::start();
    let (client, monitor) = (world.connect(), world.connect());
    world.ask(monitor, "MONITOR");
    world.ask(client, "SELECT 3");
    assert!(world.received(monitor).contains(" [3 127.0.0.1:50001] \"SELECT\" \"3\""));
}

#[test]
fn monitor_shows_queued_commands_when_executed_and_no_passwords() {
    let mut world = World::start();
    let (client, monitor) = (world.connect(), world.connect());
    assert_eq!(world.ask(monitor, "MONITOR"), "+OK\r\n");
    for line in ["AUTH secret", "HELLO 2 AUTH default secret SETNAME me", "CONFIG GET port"] {
        world.ask(client, line);
    }
    for line in ["MULTI", "SET k \"a\\x00\\n\"", "EXEC"] {
        world.ask(client, line);
    }
    let seen = world.received(monitor);
    assert_eq!(
        seen,
        "+1893456000.000000 [0 127.0.0.1:50001] \"AUTH\" \"(redacted)\"\r\n\
         +1893456000.000000 [0 127.0.0.1:50001] \"HELLO\" \"2\" \"AUTH\" \"(redacted)\" \"(redacted)\" \"SETNAME\" \"me\"\r\n\
         +1893456000.000000 [0 127.0.0.1:50001] \"MULTI\"\r\n\
         +1893456000.000000 [0 127.0.0.1:50001] \"SET\" \"k\" \"a\\x00\\n\"\r\n\
         +1893456000.000000 [0 127.0.0.1:50001] \"EXEC\"\r\n"
    );
    assert_eq!(world.engine.clients.take_unflushed(), [monitor]);
}

/// Neither MONITOR nor the command log shows a password, whichever command carries it.
#[test]
fn passwords_are_shown_nowhere() {
    let mut world = World::start();
    let (client, monitor) = (world.connect(), world.connect());
    world.ask(client, "CONFIG SET commandlog-request-larger-than 0");
    world.ask(monitor, "MONITOR");
    for line in [
        "AUTH pass-word",
        "HELLO 3 AUTH default pass-word",
        "ACL SETUSER u on >pass-word",
        "CONFIG SET save \"\" MASTERAUTH pass-word requirepass pass-word",
        "CONFIG SET tls-key-file-pass pass-word",
        "MIGRATE 127.0.0.1 6379 key 0 10 AUTH pass-word",
        "MIGRATE 127.0.0.1 6379 \"\" 0 10 COPY auth2 pass-word pass-word KEYS auth keyword",
        "EVAL \"return redis.pcall('MIGRATE', '127.0.0.1', '6379', 'key', '0', '10', 'AUTH', 'pass-word')\" 0",
    ] {
        world.ask(client, line);
    }
    let shown = world.received(monitor) + &world.ask(client, "COMMANDLOG GET -1 large-request");
    let script = "'AUTH', 'pass-word')";
    assert!(!shown.replace(script, "").contains("pass-word"), "{shown}");
    assert!(
        shown.contains("\"COPY\" \"auth2\" \"(redacted)\" \"(redacted)\" \"KEYS\" \"auth\" \"keyword\""),
        "{shown}"
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    /// Executing the propagated stream yields the same dataset for any requests of two clients.
    #[test]
    fn the_stream_gives_the_same_data(
        steps in prop::collection::vec((0..2usize, 0..24usize, 0..4u8), 1..60)
    ) {
        let mut world = World::start();
        world.engine.data.propagation.feeds_replicas = true;
        let clients = [world.connect(), world.connect()];
        let mut stream = String::new();
        for (who, what, key) in steps {
            let line = match what {
                0 => "MULTI".to_string(),
                1 | 2 => "EXEC".to_string(),
                3 => "DISCARD".to_string(),
                4 => format!("WATCH k{key}"),
                5 => format!("SELECT {key}"),
                6 => format!("SET k{key} v PX 50"),
                7 => format!("DEL k{key} k0"),
                8 => format!("APPEND k{key} x"),
                9 => format!("SWAPDB 0 {key}"),
                10 => "FLUSHDB".to_string(),
                11 => format!("RENAME k{key} k1"),
                12 => format!("GET k{key}"),
                13 => format!("MSET k{key} a k2 b"),
                14 => format!("COPY k{key} k3 DB 1"),
                15 => format!("GETDEL k{key}"),
                16 => format!("EXPIRE k{key} 100"),
                17 => format!("MOVE k{key} 2"),
                18 => "NOSUCH a".to_string(),
                19 => format!("SET k{key} {who} NX"),
                20 => {
                    world.advance_ms(30);
                    world.engine.active_expire_step(1000);
                    "PING".to_string()
                }
                _ => format!("INCR k{key}"),
            };
            world.ask(clients[who], &line);
            let part = world.propagated();
            if !part.is_empty() {
                stream.push_str(&part);
                stream.push('\n');
            }
        }
        let mut replica = World::start();
        replica.engine.data.role = squall_commands::Role::Replica;
        let link = replica.connect();
        replica.session(link).peer = Peer::Primary;
        for line in stream.lines() {
            replica.ask(link, line);
        }
        prop_assert_eq!(
            replica.engine.data.keyspace.digest(), world.engine.data.keyspace.digest(),
            "after\n{}", stream
        );
    }
}

#[test]
fn a_later_watch_of_a_changed_key_is_broken_by_the_next_change() {
    let mut world = World::start();
    let (early, late, writer) = (world.connect(), world.connect(), world.connect());
    for watcher in [early, late] {
        world.ask(watcher, "WATCH stock");
        world.ask(writer, "INCR stock");
    }
    for watcher in [early, late] {
        world.ask(watcher, "MULTI");
        assert!(world.ask(watcher, "EXEC").starts_with("*-1"));
    }
}
