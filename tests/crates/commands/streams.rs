//! What streams do over time and for replicas: repeated messages, entries that are given back, and idle ones that others
//! claim. Replies that depend on neither are in `facts/streams-redis-8.10.txt`.

use squall_commands::Role;
use squall_commands::config::Config;
use squall_commands::session::Peer;

use crate::world::World;

fn world_with(lines: &[&str]) -> (World, squall_commands::ClientId) {
    let mut world = World::start();
    let client = world.connect();
    world.engine.data.propagation.feeds_replicas = true;
    for line in lines {
        let reply = world.ask(client, line);
        assert!(!reply.starts_with('-'), "{line}: {reply}");
    }
    world.propagated();
    (world, client)
}

#[test]
fn a_message_that_is_sent_again_is_not_added_again() {
    let (mut world, client) = world_with(&[]);
    let first = world.ask(client, "XADD s IDMP p m * f v");
    world.advance_ms(99_999);
    assert_eq!(world.ask(client, "XADD s IDMP p m * f other"), first);
    assert_ne!(world.ask(client, "XADD s IDMP q m * f v"), first);
    // The fields make the name, in any order.
    let second = world.ask(client, "XADD s IDMPAUTO p * a 1 b 2");
    assert_eq!(world.ask(client, "XADD s IDMPAUTO p MAXLEN 1 * b 2 a 1"), second);
    assert_eq!(world.ask(client, "XLEN s"), ":3\r\n");
    world.advance_ms(1);
    assert_ne!(world.ask(client, "XADD s IDMP p m * f v"), first);
    assert_eq!(world.ask(client, "XLEN s"), ":4\r\n");
}

/// A replica must not decide by its own clock, so it is told the entry, or `*` for a repeated message.
#[test]
fn replicas_follow_the_decision_about_a_message() {
    let (mut world, client) = world_with(&[]);
    let reply = world.ask(client, "XADD s IDMP p m * f v");
    let id = reply.lines().nth(1).unwrap().to_owned();
    world.ask(client, "XADD s IDMP p m * f v");
    let stream = world.propagated();
    let commands: Vec<&str> = stream.lines().filter(|line| line.starts_with("XADD")).collect();
    assert_eq!(commands, [format!("XADD s IDMP p m {id} f v"), "XADD s IDMP p m * f v".to_owned()]);

    let (mut replica, link) = world_with(&[]);
    replica.engine.data.role = Role::Replica;
    replica.session(link).peer = Peer::Primary;
    replica.advance_ms(1_000_000_000);
    for command in commands {
        replica.ask(link, command);
    }
    let reader = replica.connect();
    assert_eq!(replica.ask(reader, "XLEN s"), ":1\r\n");
    let info = replica.ask(reader, "XINFO STREAM s");
    assert!(info.contains("iids-added\r\n:1\r\n$15\r\niids-duplicates\r\n:1\r\n"), "{info}");
}

#[test]
fn a_new_stream_gets_the_limits_of_the_server() {
    let mut world = World::with(Config { stream_idmp_seconds: 5, ..Config::default() });
    let client = world.connect();
    world.ask(client, "XADD s 1-1 a b");
    world.ask(client, "XGROUP CREATE t g 0 MKSTREAM");
    for key in ["s", "t"] {
        let info = world.ask(client, &format!("XINFO STREAM {key}"));
        assert!(info.contains("idmp-duration\r\n:5\r\n$12\r\nidmp-maxsize\r\n:100\r\n"), "{info}");
    }
}

#[test]
fn idle_entries_are_claimed_before_new_ones() {
    let (mut world, client) = world_with(&[
        "XADD s 1-0 f v",
        "XADD s 2-0 f v",
        "XADD s 3-0 f v",
        "XGROUP CREATE s g 0",
        "XREADGROUP GROUP g a COUNT 1 STREAMS s >",
    ]);
    world.advance_ms(50);
    world.ask(client, "XREADGROUP GROUP g a COUNT 1 STREAMS s >");
    world.advance_ms(50);
    world.propagated();
    let entry = |id: u64, idle: u64, deliveries: u64| {
        format!("*4\r\n$3\r\n{id}-0\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n:{idle}\r\n:{deliveries}\r\n")
    };
    let reply = world.ask(client, "XREADGROUP GROUP g b CLAIM 100 STREAMS s >");
    assert_eq!(reply, format!("*1\r\n*2\r\n$1\r\ns\r\n*2\r\n{}{}", entry(1, 100, 1), entry(3, 0, 0)));
    let stream = world.propagated();
    assert!(stream.contains("XCLAIM s g b 0 1-0 TIME") && stream.contains("RETRYCOUNT 2 FORCE"), "{stream}");
    assert!(stream.contains("XGROUP SETID s g 3-0"), "{stream}");
    // What was given back comes first, whatever its time.
    world.ask(client, "XNACK s g FAIL IDS 1 3-0");
    assert!(world.propagated().contains("XNACK s g FAIL IDS 1 3-0"));
    let reply = world.ask(client, "XREADGROUP GROUP g c CLAIM 50 STREAMS s >");
    let ids: Vec<&str> = reply.lines().filter(|line| line.ends_with("-0")).collect();
    assert_eq!(ids, ["3-0", "2-0"]);
}

/// No change of the key wakes such a client.
#[test]
fn a_blocked_client_gets_entries_when_they_have_been_idle_for_long_enough() {
    let (mut world, client) = world_with(&[
        "XADD s 1-0 f v",
        "XGROUP CREATE s g 0",
        "XREADGROUP GROUP g a STREAMS s >",
        "XADD s 2-0 f v",
        "XREADGROUP GROUP g a STREAMS s >",
        "XDEL s 1-0",
    ]);
    let reader = world.connect();
    assert_eq!(world.ask(reader, "XREADGROUP GROUP g b BLOCK 0 CLAIM 70 STREAMS s >"), "");
    let due = world.engine.data.blocked_clients.next_deadline().expect("the entry will be idle");
    assert_eq!(due.since(world.engine.data.now.mono).as_millis(), 70);
    for (wait_ms, is_served) in [(69, false), (1, true)] {
        world.advance_ms(wait_ms);
        world.engine.time_out_blocked_clients();
        world.engine.serve_blocked_clients(&mut world.node);
        let reply = world.received(reader);
        assert_eq!(reply.contains("2-0") && reply.ends_with(":70\r\n:1\r\n"), is_served, "{reply}");
    }
    assert_eq!(world.engine.data.blocked_clients.next_deadline(), None);
    assert_eq!(world.ask(client, "XPENDING s g 2-0 2-0 1 b").matches("2-0").count(), 1);
}
