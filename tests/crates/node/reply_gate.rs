//! Replies that wait for the disk leave as soon as their own data is safe, whatever follows them.

use squall_clock::Nanos;
use squall_node::{ClientId, DiskQueue};

use crate::common::World;

/// Servers whose syncs finish only when the test says so: one as with a single thread, and one as with workers.
fn servers() -> [World; 2] {
    [false, true].map(|exchanges| {
        let mut world = World::new(&["--appendonly", "yes", "--appendfsync", "always"]);
        world.exchanges = exchanges;
        world.held = vec![DiskQueue::LogSync];
        world
    })
}

/// Finishes the running sync, and returns what the client gets for that.
fn after_a_sync(world: &mut World, client: ClientId) -> String {
    assert_eq!(world.received(client), b"", "nothing leaves before its sync");
    assert!(world.perform_one(DiskQueue::LogSync));
    String::from_utf8_lossy(&world.received(client)).into_owned()
}

#[test]
fn a_client_that_keeps_writing_gets_each_reply_after_its_own_sync() {
    for world in &mut servers() {
        let client = world.connect();
        world.send(client, b"INCR n\r\n");
        for count in 1..20 {
            assert!(world.node.wants_input(client));
            world.send(client, b"INCR n\r\n");
            assert_eq!(after_a_sync(world, client), format!(":{count}\r\n"));
        }
    }
}

#[test]
fn a_subscriber_gets_each_message_while_others_keep_writing() {
    for world in &mut servers() {
        let subscriber = world.connect();
        let writer = world.connect();
        world.call(subscriber, &["SUBSCRIBE", "c"]);
        world.send(writer, b"INCR n\r\nPUBLISH c 0\r\n");
        for number in 0..9 {
            world.send(writer, format!("INCR n\r\nPUBLISH c {}\r\n", number + 1).as_bytes());
            let message = format!("*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\n{number}\r\n");
            assert_eq!(after_a_sync(world, subscriber), message);
        }
    }
}

/// There are more batches here than an output has segments.
#[test]
fn a_thousand_batches_behind_one_sync_wait_for_the_next() {
    for world in &mut servers() {
        let client = world.connect();
        for _ in 0..1_000 {
            world.send(client, b"SET k v\r\n");
        }
        assert_eq!(after_a_sync(world, client), "+OK\r\n");
        world.send(client, b"INCR n\r\n");
        let mut replies = after_a_sync(world, client);
        assert!(replies.ends_with("+OK\r\n"), "the INCR is not synced yet");
        replies += &after_a_sync(world, client);
        assert_eq!(replies, "+OK\r\n".repeat(999) + ":1\r\n");
    }
}

#[test]
fn a_hanging_disk_stops_a_client_before_much_has_piled_up() {
    let value = "v".repeat(20_000);
    let write = ["SET", "k", &value];
    for request in [&write[..], &["GET", "k"]] {
        for world in &mut servers() {
            let client = world.connect();
            assert_eq!(world.try_call(client, &write), None);
            for _ in 0..30 {
                assert_eq!(world.try_call(client, request), None);
            }
            assert!(!world.node.wants_input(client), "{}", request[0]);
            world.held.clear();
            world.settle();
            assert_eq!(std::iter::from_fn(|| world.reply(client)).count(), 31);
        }
    }
}

#[test]
fn a_client_is_woken_after_the_policy_has_become_stricter() {
    let mut world = World::new(&["--appendonly", "yes", "--appendfsync", "no"]);
    world.held = vec![DiskQueue::LogSync];
    let client = world.connect();
    let operator = world.connect();
    world.call(client, &["INCR", "n"]);
    world.try_call(operator, &["CONFIG", "SET", "appendfsync", "always"]);
    world.advance(Nanos::from_millis(200));
    world.send(client, b"EXISTS n\r\n");
    assert_eq!(after_a_sync(&mut world, client), ":1\r\n");
}
