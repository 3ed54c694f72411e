//! MIGRATE, whose keys are on their way while other clients are served.

use std::io::IoSlice;

use bytes::BytesMut;
use squall_clock::Nanos;
use squall_node::ClientId;
use squall_resp::Value;

use crate::common::{World, bulk};

/// What the other server replies to AUTH, SELECT and RESTORE.
const OK: &[u8] = b"+OK\r\n+OK\r\n+OK\r\n";

/// A node that has sent `key` to another server and waits for its reply.
fn migrating() -> World {
    migrating_after(&["SET key old"])
}

fn migrating_after(requests: &[&str]) -> World {
    let mut world = World::new(&["--save", ""]);
    let client = world.connect();
    requests.iter().for_each(|request| drop(say(&mut world, client, request)));
    assert_eq!(world.try_call(client, &["MIGRATE", "there", "6379", "key", "0", "5000"]), None);
    let link = world.links[0];
    world.node.link_opened(link, "here:1".to_owned(), world.now);
    world
}

fn say(world: &mut World, client: ClientId, request: &str) -> Option<Value> {
    world.try_call(client, &request.split(' ').collect::<Vec<_>>())
}

fn confirm(world: &mut World) {
    let link = world.links[0];
    world.node.link_data(link, &mut BytesMut::from(OK), world.now);
    world.settle();
}

#[test]
fn a_script_writes_after_its_key_has_left() {
    let mut world = migrating();
    let client = world.connect();
    let script = ["EVAL", "return redis.call('set', KEYS[1], 'new')", "1", "key"];
    assert_eq!(world.try_call(client, &script), None, "the key is on its way");
    confirm(&mut world);
    assert_eq!(world.received(client), b"+OK\r\n");
    let value = world.try_call(client, &["GET", "key"]);
    assert_eq!(value, Some(Value::Bulk("new".into())), "the write came after the key had left");
}

#[test]
fn a_write_that_waits_for_a_hanging_migrate_shows_in_the_health() {
    let mut world = migrating();
    let writer = world.connect();
    let monitor = world.connect();
    world.advance(Nanos::from_secs(4));
    assert_eq!(world.info(monitor, "squall_health"), "ok", "nobody waits");
    assert_eq!(say(&mut world, writer, "SET key new"), None);
    assert_eq!(world.info(monitor, "squall_health"), "limited");
    assert!(world.info(monitor, "squall_health_cause").contains("MIGRATE"));
    confirm(&mut world);
    assert_eq!(world.info(monitor, "squall_health"), "ok");
}

#[test]
fn databases_are_swapped_after_the_key_has_left() {
    let mut world = migrating();
    let client = world.connect();
    world.try_call(client, &["SELECT", "1"]);
    world.try_call(client, &["SET", "key", "another"]);
    assert_eq!(world.try_call(client, &["SWAPDB", "0", "1"]), None, "the key is on its way");
    confirm(&mut world);
    assert_eq!(world.received(client), b"+OK\r\n");
    world.try_call(client, &["SELECT", "0"]);
    assert_eq!(world.try_call(client, &["GET", "key"]), Some(Value::Bulk("another".into())));
}

#[test]
fn only_a_confirmed_key_is_deleted() {
    for (replies, error, left) in [
        ("+OK\r\n+OK\r\n-BUSYKEY\r\n", "ERR Target instance replied with error: BUSYKEY", 1),
        (
            "+OK\r\nHTTP/1.1 400\r\n",
            "ERR Target instance replied with error: it is no server of this kind",
            2,
        ),
        ("+OK\r\n+OK\r\n+O", "IOERR error or timeout reading to target instance", 1),
    ] {
        let mut world = World::new(&["--save", ""]);
        let client = world.connect();
        world.call(client, &["MSET", "a", "1", "b", "2"]);
        // The first reply is that to SELECT.
        world.try_call(client, &["MIGRATE", "there", "6379", "", "1", "50", "KEYS", "a", "b"]);
        world.node.link_opened(world.links[0], "here:1".to_owned(), world.now);
        world.node.link_data(world.links[0], &mut replies.into(), world.now);
        world.advance(Nanos::from_millis(50));
        assert_eq!(world.reply(client), Some(Value::Error(error.to_owned())));
        assert_eq!(world.call(client, &["DBSIZE"]), Value::Integer(left));
        assert_eq!(world.call(client, &["EXISTS", "b"]), Value::Integer(1));
    }
}

/// A node that has just moved `key` with these further arguments, and still has the key `next`.
fn after_a_migrate(arguments: &str, replies: &str) -> (World, ClientId) {
    let mut world = World::new(&["--save", ""]);
    let client = world.connect();
    world.call(client, &["MSET", "key", "1", "next", "2"]);
    assert_eq!(say(&mut world, client, &format!("MIGRATE there 6379 key {arguments}")), None);
    world.node.link_opened(world.links[0], "here:1".to_owned(), world.now);
    world.node.link_data(world.links[0], &mut replies.into(), world.now);
    world.settle();
    assert_eq!(world.received(client), b"+OK\r\n");
    (world, client)
}

#[test]
fn the_next_migrate_uses_the_same_connection() {
    let (mut world, client) = after_a_migrate("0 50", "+OK\r\n");
    let link = world.links[0];
    assert_eq!(world.info(client, "migrate_cached_sockets"), "1");
    assert_eq!(say(&mut world, client, "MIGRATE there 6379 next 0 50"), None);
    world.node.link_data(link, &mut "+OK\r\n".into(), world.now);
    world.settle();
    assert_eq!(world.received(client), b"+OK\r\n");
    assert_eq!(world.call(client, &["DBSIZE"]), Value::Integer(0));
    world.advance(Nanos::from_millis(500));
    assert_eq!(world.info(client, "migrate_cached_sockets"), "0");
}

#[test]
fn a_connection_is_not_used_again_with_another_login_or_after_stray_replies() {
    for (first, replies, stray) in [
        ("0 50 AUTH secret", "+OK\r\n+OK\r\n", ""),
        ("1 50", "+OK\r\n+OK\r\n", ""),
        ("0 50", "+OK\r\n+OK\r\n", ""),
        ("0 50", "+OK\r\n", "+OK\r\n"),
    ] {
        let (mut world, client) = after_a_migrate(first, replies);
        let link = world.links[0];
        if !stray.is_empty() {
            world.node.link_data(link, &mut stray.into(), world.now);
        }
        assert_eq!(say(&mut world, client, "MIGRATE there 6379 next 0 50"), None);
        assert_ne!(world.links.last(), Some(&link), "{first}, {replies:?}, {stray:?}");
    }
}

#[test]
fn writes_from_another_database_wait_for_the_key() {
    for (before, write) in [
        (&["SET key new"][..], "COPY key key DB 0 REPLACE"),
        (&["SET key new"], "COPY key key DB 2 DB 0 REPLACE"),
        (&["SET key new"], "MOVE key 0"),
        (&["MULTI", "SELECT 0", "SET key new"], "EXEC"),
    ] {
        let mut world = migrating();
        let (writer, reader) = (world.connect(), world.connect());
        for request in ["SELECT 1"].iter().chain(before) {
            assert!(say(&mut world, writer, request).is_some(), "{request} need not wait");
        }
        assert_eq!(say(&mut world, writer, write), None, "{write}");
        confirm(&mut world);
        assert_eq!(say(&mut world, reader, "GET key"), Some(bulk("new")), "{write}");
    }
}

#[test]
fn a_sample_waits_for_the_target_of_its_compaction() {
    let rule = "TS.CREATERULE raw key AGGREGATION sum 10";
    let mut world = migrating_after(&["TS.CREATE key", "TS.ADD raw 1 1", rule]);
    let client = world.connect();
    assert_eq!(say(&mut world, client, "TS.ADD other 20 1"), Some(Value::Integer(20)));
    assert_eq!(say(&mut world, client, "TS.ADD raw 20 1"), None);
    confirm(&mut world);
    assert_eq!(world.reply(client), Some(Value::Integer(20)));
}

#[test]
fn a_blocked_client_writes_after_its_destination_has_left() {
    for is_paused in [false, true] {
        let mut world = World::new(&["--save", ""]);
        let (mover, migrator, other) = (world.connect(), world.connect(), world.connect());
        say(&mut world, other, "RPUSH key old");
        say(&mut world, mover, "BLMOVE queue key LEFT LEFT 0");
        say(&mut world, migrator, "MIGRATE there 6379 key 0 5000");
        world.node.link_opened(world.links[0], "here:1".to_owned(), world.now);
        assert_eq!(say(&mut world, other, "RPUSH queue job"), Some(Value::Integer(1)));
        assert_eq!(world.reply(mover), None, "the destination is in transit");
        if is_paused {
            say(&mut world, other, "CLIENT PAUSE 1000 WRITE");
        }
        confirm(&mut world);
        if is_paused {
            assert_eq!(world.reply(mover), None);
            world.advance(Nanos::from_secs(2));
        }
        assert_eq!(world.reply(mover), Some(bulk("job")));
        assert_eq!(say(&mut world, other, "LRANGE key 0 -1"), Some(Value::Array(vec![bulk("job")])));
    }
}

#[test]
fn no_key_is_sent_unless_auth_and_select_succeed() {
    let has_sent_key = |world: &World| {
        let mut slices = [IoSlice::new(&[]); 4];
        let count = world.node.link_output_slices(world.links[0], &mut slices);
        slices[..count].iter().any(|slice| String::from_utf8_lossy(slice).contains("RESTORE"))
    };
    for (replies, left) in [("-ERR no\r\n+OK\r\n", 1), ("+OK\r\n-ERR no\r\n", 1), ("+OK\r\n+OK\r\n", 0)] {
        let mut world = World::new(&["--save", ""]);
        let client = world.connect();
        say(&mut world, client, "SET key old");
        say(&mut world, client, "MIGRATE there 6379 key 99 5000 AUTH secret");
        world.node.link_opened(world.links[0], "here:1".to_owned(), world.now);
        assert!(!has_sent_key(&world));
        world.node.link_data(world.links[0], &mut replies.into(), world.now);
        assert_eq!(has_sent_key(&world), left == 0);
        confirm(&mut world);
        assert_eq!(matches!(world.reply(client), Some(Value::Error(_))), left == 1);
        assert_eq!(say(&mut world, client, "EXISTS key"), Some(Value::Integer(left)));
    }
}
