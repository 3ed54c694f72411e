//! Clients whose input ends while their requests or replies wait.

use squall_clock::Nanos;
use squall_node::{ClientId, DiskQueue, Lingering};
use squall_resp::Value;

use crate::common::World;

/// A server whose log hangs, and a client that has sent these requests and then closed its sending side.
fn after_the_end_of(requests: &str) -> (World, ClientId) {
    let mut world = World::new(&["--appendonly", "yes"]);
    world.held = vec![DiskQueue::Log];
    let client = world.connect();
    world.send(client, requests.as_bytes());
    assert_eq!(world.node.lingering(client), Lingering::Yes, "{requests}");
    world.node.client_input_ended(client, world.now);
    world.advance(Nanos::from_millis(100));
    (world, client)
}

#[test]
fn a_blocked_client_gets_its_earlier_replies_but_takes_no_element() {
    // After the script, the client blocks only when its input has ended already.
    for first in ["INCR n", "EVAL \"for i = 1, 500000 do end return redis.call('INCR', 'n')\" 0"] {
        let (mut world, client) = after_the_end_of(&format!("{first}\r\nBLPOP list 0\r\nDEL list\r\n"));
        let producer = world.connect();
        world.send(producer, b"RPUSH list job\r\n");
        world.held.clear();
        world.settle();
        assert_eq!(world.received(client), b":1\r\n");
        assert_eq!(world.closed, [client]);
        let observer = world.connect();
        assert_eq!(world.call(observer, &["LLEN", "list"]), Value::Integer(1));
    }
}

#[test]
fn a_client_does_not_linger_for_ever_behind_a_hanging_disk() {
    let (mut world, client) = after_the_end_of("INCR n\r\n");
    let patient = world.connect();
    world.send(patient, b"INCR n\r\n");
    world.advance(Nanos::from_secs(29));
    assert_eq!(world.closed, []);
    world.advance(Nanos::from_secs(2));
    assert_eq!(world.closed, [client]);
    assert_eq!(world.received(client), b"");
}

#[test]
fn a_pause_that_begins_after_the_end_of_the_input_drops_no_request() {
    // The long reply waits for the log, and the last request waits behind it.
    let mut world = World::new(&["--appendonly", "yes"]);
    world.held = vec![DiskQueue::Log];
    let client = world.connect();
    world.send(client, b"SETRANGE long 100000 x\r\nGET long\r\n");
    world.send(client, b"INCR n\r\n");
    world.node.client_input_ended(client, world.now);
    let operator = world.connect();
    world.call(operator, &["CLIENT", "PAUSE", "100", "WRITE"]);
    world.held.clear();
    world.settle();
    assert_eq!(world.call(operator, &["EXISTS", "n"]), Value::Integer(0));
    world.advance(Nanos::from_millis(200));
    assert_eq!(world.call(operator, &["EXISTS", "n"]), Value::Integer(1));
}
