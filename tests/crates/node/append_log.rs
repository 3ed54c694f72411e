//! The append-only file of one node: its content, when replies leave, and what a restart loads.

use squall_clock::Nanos;
use squall_node::DiskQueue;
use squall_resp::Value;

use crate::common::{MemoryDisk, START, World, bulk, ok};
use crate::mesh::{self, A, B};

const ON: &[&str] = &["--save", "", "--appendonly", "yes", "--appendfsync", "always"];
const DIRECTORY: &str = "appendonlydir";

fn file<'a>(disk: &'a MemoryDisk, name: &str) -> &'a [u8] {
    disk.files
        .get(&format!("{DIRECTORY}/{name}"))
        .unwrap_or_else(|| panic!("no {name}: {:?}", disk.files.keys()))
}

fn text(disk: &MemoryDisk, name: &str) -> String {
    String::from_utf8_lossy(file(disk, name)).into_owned()
}

#[test]
fn what_was_logged_comes_back() {
    let mut world = World::new(ON);
    let client = world.connect();
    assert_eq!(world.call(client, &["SET", "k", "value"]), ok());
    assert_eq!(world.call(client, &["SELECT", "3"]), ok());
    world.send(client, b"MULTI\r\nINCR n\r\nINCR n\r\nEXEC\r\n");
    world.received(client);
    let manifest = text(&world.disk, "appendonly.aof.manifest");
    assert_eq!(
        manifest,
        "file appendonly.aof.1.base.rdb seq 1 type b\nfile appendonly.aof.1.incr.aof seq 1 type i\n"
    );

    let mut again = World::on(ON, world.disk, world.now);
    let client = again.connect();
    assert_eq!(again.call(client, &["GET", "k"]), bulk("value"));
    assert_eq!(again.call(client, &["SELECT", "3"]), ok());
    assert_eq!(again.call(client, &["INCR", "n"]), Value::Integer(3));

    let mut third = World::on(ON, again.disk, again.now);
    let client = third.connect();
    assert_eq!(third.call(client, &["SELECT", "3"]), ok());
    assert_eq!(third.call(client, &["GET", "n"]), bulk("3"));
    assert_eq!(third.call(client, &["DBSIZE"]), Value::Integer(1));
}

/// RedisTimeSeries sends its replicas such increments.
#[test]
fn an_increment_without_a_time_loses_no_later_one_and_leaves_the_log() {
    let mut world = World::new(ON);
    let mut log = bytes::BytesMut::new();
    for command in ["TS.INCRBY c 1", "TS.INCRBY c 1 TIMESTAMP 5"] {
        squall_resp::encode_command(
            &mut log,
            command.split(' ').map(str::as_bytes).collect::<Vec<_>>().into_iter(),
        );
    }
    world.disk.files.insert(format!("{DIRECTORY}/appendonly.aof.1.incr.aof"), log.to_vec());

    let mut again = World::on(ON, world.disk, world.now);
    let client = again.connect();
    let last = again.call(client, &["TS.GET", "c"]);
    assert!(matches!(&last, Value::Array(sample) if sample[1] == Value::Simple("2".into())), "{last:?}");
    again.advance(Nanos::from_millis(1_000));

    let mut third = World::on(ON, again.disk, again.now);
    let client = third.connect();
    assert_eq!(third.call(client, &["TS.GET", "c"]), last, "the time stays");
}

#[test]
fn replies_wait_for_the_disk() {
    let mut world = World::new(ON);
    let (writer, reader) = (world.connect(), world.connect());
    world.hold_disk = true;
    assert_eq!(world.try_call(writer, &["SET", "k", "1"]), None);
    assert_eq!(world.try_call(reader, &["GET", "k"]), None, "it would show what may be lost");
    world.hold_disk = false;
    world.settle();
    assert_eq!(world.reply(writer), Some(ok()));
    assert_eq!(world.reply(reader), Some(bulk("1")));
    let ops: Vec<&str> = world.disk.log.iter().rev().take(2).map(String::as_str).collect();
    assert_eq!(ops, ["Sync", "Append"]);
}

#[test]
fn a_read_waits_for_the_append_of_its_key_and_for_no_other() {
    let mut world = World::new(&["--save", "", "--appendonly", "yes", "--appendfsync", "everysec"]);
    let writer = world.connect();
    let bystander = world.connect();
    world.call(writer, &["SET", "other", "0"]);
    world.hold_disk = true;
    assert_eq!(world.try_call(writer, &["SET", "k", "1"]), None);
    let reads: [(&[&str], Value); 3] = [
        (&["GET", "k"], bulk("1")),
        (&["SETNX", "k", "2"], Value::Integer(0)),
        (&["EVAL", "return redis.call('GET', 'k')", "0"], bulk("1")),
    ];
    let readers = reads.map(|(words, expected)| {
        let reader = world.connect();
        assert_eq!(world.try_call(reader, words), None, "{words:?} shows what a crash would take back");
        (reader, expected)
    });
    assert_eq!(world.try_call(bystander, &["GET", "other"]), Some(bulk("0")));
    assert_eq!(world.try_call(bystander, &["READY"]), Some(ok()));
    world.hold_disk = false;
    world.settle();
    for (reader, expected) in readers {
        assert_eq!(world.reply(reader), Some(expected));
    }
}

#[test]
fn a_read_waits_for_the_append_of_a_flush() {
    let mut world = World::new(&["--save", "", "--appendonly", "yes", "--appendfsync", "everysec"]);
    let writer = world.connect();
    let reader = world.connect();
    world.call(writer, &["SET", "k", "1"]);
    world.hold_disk = true;
    assert_eq!(world.try_call(writer, &["FLUSHDB"]), None);
    assert_eq!(world.try_call(reader, &["EXISTS", "k"]), None);
    world.hold_disk = false;
    world.settle();
    assert_eq!(world.reply(reader), Some(Value::Integer(0)));
}

#[test]
fn the_last_second_is_synced_without_traffic() {
    let settings = ["--save", "", "--appendonly", "yes"];
    let mut world = World::new(&settings);
    let client = world.connect();
    world.advance(Nanos::from_secs(3));
    world.call(client, &["SET", "k", "1"]);
    world.call(client, &["SET", "k", "2"]);
    let syncs = |world: &World| world.disk.log.iter().filter(|op| *op == "Sync").count();
    let before = syncs(&world);
    world.advance(Nanos::from_secs(2));
    assert_eq!(syncs(&world), before + 1);
    world.advance(Nanos::from_secs(10));
    assert_eq!(syncs(&world), before + 1, "there is nothing more to sync");
}

#[test]
fn a_rewrite_leaves_one_base_and_one_increment() {
    let mut world = World::new(ON);
    let client = world.connect();
    for value in ["1", "2", "3"] {
        world.call(client, &["SET", "k", value]);
    }
    let answer = world.call(client, &["BGREWRITEAOF"]);
    assert_eq!(answer, Value::Simple("Background append only file rewriting started".into()));
    world.call(client, &["SET", "k", "4"]);
    world.advance(Nanos::from_secs(1));
    let names: Vec<&String> = world.disk.files.keys().collect();
    assert_eq!(
        names,
        [
            "appendonlydir/appendonly.aof.2.base.rdb",
            "appendonlydir/appendonly.aof.2.incr.aof",
            "appendonlydir/appendonly.aof.manifest"
        ]
    );
    let mut again = World::on(ON, world.disk, world.now);
    let client = again.connect();
    assert_eq!(again.call(client, &["GET", "k"]), bulk("4"));
}

#[test]
fn a_rewrite_is_in_progress_until_the_next_one_can_start() {
    let mut world = World::new(ON);
    let client = world.connect();
    world.held = vec![DiskQueue::Meta];
    for _ in 0..2 {
        let answer = world.call(client, &["BGREWRITEAOF"]);
        assert_eq!(answer, Value::Simple("Background append only file rewriting started".into()));
        assert!((0..100).any(|_| {
            world.advance(Nanos::from_millis(10));
            world.perform_one(DiskQueue::Meta);
            world.info(client, "aof_rewrite_in_progress") == "0"
        }));
    }
}

#[test]
fn a_base_can_be_commands() {
    let settings = [ON, &["--aof-use-rdb-preamble", "no"]].concat();
    let mut world = World::new(&settings);
    let client = world.connect();
    world.call(client, &["SET", "k", "v"]);
    world.call(client, &["SET", "t", "5", "PXAT", "4000000000000"]);
    world.call(client, &["BGREWRITEAOF"]);
    world.advance(Nanos::from_secs(1));
    let base = text(&world.disk, "appendonly.aof.2.base.aof");
    assert!(base.starts_with("#LINEAGE:"), "{base}");
    assert!(base.contains("\r\n*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n*"), "{base}");
    assert!(base.contains("PXAT\r\n$13\r\n4000000000000"), "{base}");
    let mut again = World::on(&settings, world.disk, world.now);
    let client = again.connect();
    assert_eq!(again.call(client, &["GET", "k"]), bulk("v"));
    assert_eq!(again.call(client, &["PEXPIRETIME", "t"]), Value::Integer(4_000_000_000_000));
}

/// PUBLISH and the like go to the replicas' subscribers. They change no data, so they are not logged.
#[test]
fn the_log_holds_no_messages() {
    let mut mesh = mesh::pair(ON);
    mesh.call(A, &["PUBLISH", "news", "alone"]);
    mesh.run(mesh::seconds(1));
    mesh.call(A, &["MULTI"]);
    mesh.call(A, &["SET", "k", "in between"]);
    mesh.call(A, &["PUBLISH", "news", "among others"]);
    mesh.call(A, &["INCR", "count"]);
    mesh.call(A, &["EXEC"]);
    mesh.call(A, &["EVAL", "redis.call('PUBLISH', 'news', 'by a script') redis.call('INCR', 'count')", "0"]);
    mesh.run(mesh::seconds(2));
    mesh::assert_in_step(&mut mesh, &[A, B]);
    for at in [A, B] {
        let files = &mesh.servers[at].disk.files;
        let written = files.iter().filter(|(name, _)| name.ends_with(".incr.aof"));
        let log: String = written.map(|(_, content)| String::from_utf8_lossy(content)).collect();
        assert!(log.contains("in between") && log.contains("EXEC"), "{log}");
        assert!(!log.contains("PUBLISH") && !log.contains("PING"), "{log}");
        assert_eq!(log.matches("INCR").count(), 2, "{log}");
    }
}

#[test]
fn the_log_can_be_read_again_while_the_server_lives() {
    let settings = [ON, &["--enable-debug-command", "yes"]].concat();
    let mut world = World::new(&settings);
    let (client, other) = (world.connect(), world.connect());
    world.call(
        client,
        &["FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() return 1 end)"],
    );
    world.call(client, &["RPUSH", "l", "a", "b"]);
    world.call(client, &["BGREWRITEAOF"]);
    world.advance(Nanos::from_secs(1));
    world.call(client, &["SELECT", "1"]);
    world.call(client, &["SET", "k", "v"]);
    let digest = world.call(client, &["DEBUG", "DIGEST"]);
    // A key that is not in the log is gone afterwards, which proves that the log was read.
    world.call(client, &["DEBUG", "POPULATE", "5"]);
    assert_ne!(world.call(client, &["DEBUG", "DIGEST"]), digest);
    world.send(client, b"DEBUG LOADAOF\r\n");
    world.advance(Nanos::from_secs(1));
    assert_eq!(world.reply(client), Some(ok()));
    assert_eq!(world.call(client, &["DEBUG", "DIGEST"]), digest);
    assert_eq!(world.call(other, &["FCALL", "f", "0"]), Value::Integer(1));
    assert_eq!(world.call(other, &["APPEND", "later", "1"]), Value::Integer(1));
    let digest = world.call(client, &["DEBUG", "DIGEST"]);
    world.advance(Nanos::from_secs(2));
    let mut again = World::on(&settings, world.disk, world.now);
    let client = again.connect();
    assert_eq!(again.call(client, &["DEBUG", "DIGEST"]), digest);
    let mut none = World::new(&["--save", "", "--enable-debug-command", "yes"]);
    let client = none.connect();
    assert!(matches!(none.call(client, &["DEBUG", "LOADAOF"]), Value::Error(_)), "there is no log");
}

#[test]
fn a_client_that_waits_gets_no_job_of_the_past_from_a_reload() {
    let mut world = World::new(&["--appendonly", "yes", "--enable-debug-command", "yes"]);
    let (client, worker) = (world.connect(), world.connect());
    world.call(client, &["RPUSH", "jobs", "done"]);
    world.call(client, &["LPOP", "jobs"]);
    assert_eq!(world.try_call(worker, &["BLPOP", "jobs", "0"]), None);
    world.send(client, b"DEBUG LOADAOF\r\n");
    world.advance(Nanos::from_secs(1));
    assert_eq!((world.reply(client), world.reply(worker)), (Some(ok()), None));
    world.call(client, &["RPUSH", "jobs", "new"]);
    assert_eq!(world.received(worker), b"*2\r\n$4\r\njobs\r\n$3\r\nnew\r\n");
}

#[test]
fn a_reload_raises_no_events() {
    let mut world = World::new(&[
        "--appendonly",
        "yes",
        "--enable-debug-command",
        "yes",
        "--notify-keyspace-events",
        "KA",
    ]);
    let (client, listener) = (world.connect(), world.connect());
    world.call(client, &["SET", "k", "v"]);
    world.call(listener, &["PSUBSCRIBE", "*"]);
    world.send(client, b"DEBUG LOADAOF\r\n");
    world.advance(Nanos::from_secs(1));
    assert_eq!((world.reply(client), world.reply(listener)), (Some(ok()), None));
}

/// The replicas would keep the newer dataset, at the same offset.
#[test]
fn an_older_file_is_not_read_beside_replicas() {
    let mut mesh = mesh::pair(&["--save", ""]);
    mesh.call(A, &["BGREWRITEAOF"]);
    mesh.run(mesh::seconds(1));
    mesh.call(A, &["SET", "k", "newer"]);
    assert!(matches!(mesh.call(A, &["DEBUG", "LOADAOF"]), Value::Error(_)));
    assert_eq!(mesh.text(A, &["GET", "k"]), "newer");
}

/// BGREWRITEAOF also writes the files with `appendonly no`. DEBUG LOADAOF reads them at once, and nothing is logged
/// afterwards. A replica may do the same while it has no connection to its primary.
#[test]
fn files_of_a_server_without_a_log_can_be_read() {
    let mut world = World::new(&["--save", "", "--enable-debug-command", "yes"]);
    let client = world.connect();
    world.call(client, &["SET", "k", "v"]);
    world.call(client, &["BGREWRITEAOF"]);
    world.advance(Nanos::from_secs(1));
    world.call(client, &["SET", "later", "v"]);
    world.send(client, b"DEBUG LOADAOF\r\n");
    world.advance(Nanos::from_secs(1));
    assert_eq!(world.reply(client), Some(ok()));
    assert_eq!(world.call(client, &["EXISTS", "k", "later"]), Value::Integer(1));
    world.call(client, &["SET", "unlogged", "v"]);
    assert_eq!(world.info(client, "aof_enabled"), "0");
    assert_eq!(world.call(client, &["REPLICAOF", "127.0.0.1", "7"]), ok());
    world.send(client, b"DEBUG LOADAOF\r\n");
    world.advance(Nanos::from_secs(1));
    assert_eq!(world.reply(client), Some(ok()));
    assert_eq!(world.call(client, &["REPLICAOF", "NO", "ONE"]), ok());
    assert_eq!(world.call(client, &["EXISTS", "k", "unlogged"]), Value::Integer(1));
}

#[test]
fn the_log_can_be_switched_on_and_off() {
    let mut world = World::new(&["--save", ""]);
    let client = world.connect();
    world.call(client, &["SET", "before", "1"]);
    assert_eq!(world.call(client, &["CONFIG", "SET", "appendonly", "yes"]), ok());
    world.call(client, &["SET", "during", "1"]);
    world.advance(Nanos::from_secs(2));
    world.call(client, &["SET", "after", "1"]);
    world.advance(Nanos::from_secs(2));
    let disk = world.disk.clone();
    assert_eq!(world.call(client, &["CONFIG", "SET", "appendonly", "no"]), ok());
    world.call(client, &["SET", "unlogged", "1"]);
    world.settle();

    let mut again = World::on(&["--save", "", "--appendonly", "yes"], disk, START);
    let other = again.connect();
    let found = again.call(other, &["EXISTS", "before", "during", "after"]);
    assert_eq!(found, Value::Integer(3));
    // After another restart the file numbers continue.
    assert_eq!(world.call(client, &["CONFIG", "SET", "appendonly", "yes"]), ok());
    world.advance(Nanos::from_secs(2));
    let manifest = text(&world.disk, "appendonly.aof.manifest");
    assert_eq!(
        manifest,
        "file appendonly.aof.2.base.rdb seq 2 type b\nfile appendonly.aof.2.incr.aof seq 2 type i\n"
    );
}

#[test]
fn a_snapshot_without_a_log_is_not_forgotten() {
    let mut world = World::new(&["--save", ""]);
    let client = world.connect();
    world.call(client, &["SET", "balance", "100"]);
    world.call(client, &["SAVE"]);
    let mut again = World::on(ON, world.disk, world.now);
    let client = again.connect();
    assert_eq!(again.call(client, &["GET", "balance"]), bulk("100"));
    let mut third = World::on(ON, again.disk, again.now);
    let client = third.connect();
    assert_eq!(third.call(client, &["GET", "balance"]), bulk("100"));
}

/// A reply to WAIT says nothing about disks, and an earlier sync says nothing about this write.
#[test]
fn waitaof_waits_for_the_sync_of_the_write_itself() {
    let settings = ["--save", "", "--appendonly", "yes"];
    let mut world = World::new(&settings);
    let client = world.connect();
    world.call(client, &["SET", "k", "1"]);
    world.advance(Nanos::from_secs(5));
    let both = |local, replicas| Value::Array(vec![Value::Integer(local), Value::Integer(replicas)]);
    assert_eq!(world.call(client, &["WAITAOF", "1", "0", "0"]), both(1, 0));
    // The first write is synced at once, because the last sync is a second old. The second write waits for its turn.
    world.call(client, &["SET", "k", "2"]);
    world.call(client, &["SET", "k", "3"]);
    world.hold_disk = true;
    assert_eq!(world.try_call(client, &["WAITAOF", "1", "0", "0"]), None);
    world.advance(Nanos::from_secs(3));
    assert_eq!(world.reply(client), None, "the disk has not answered");
    world.hold_disk = false;
    world.advance(Nanos::from_secs(3));
    assert_eq!(world.reply(client), Some(both(1, 0)));
    world.call(client, &["SET", "k", "4"]);
    world.call(client, &["SET", "k", "5"]);
    assert_eq!(world.try_call(client, &["WAITAOF", "0", "1", "100"]), None);
    world.advance(Nanos::from_millis(200));
    assert_eq!(world.reply(client), Some(both(0, 0)), "its time was over");
    let refused = |reply: Value| matches!(reply, Value::Error(_));
    assert!(refused(world.call(client, &["WAITAOF", "2", "0", "0"])));
    let mut unlogged = World::new(&["--save", ""]);
    let client = unlogged.connect();
    assert!(refused(unlogged.call(client, &["WAITAOF", "1", "0", "0"])));
}

/// Its disk has more of another history than there is of this one.
#[test]
fn a_replica_does_not_take_its_old_log_for_that_of_a_new_dataset() {
    let mut mesh = mesh::Mesh::of(3, &[ON, &["--replica-keep-dataset", "no"]].concat());
    mesh.call(mesh::C, &["SET", "long", &"x".repeat(5_000)]);
    mesh.replica_of(B, mesh::C);
    mesh.run(mesh::seconds(5));
    mesh.call(A, &["SET", "k", "1"]);
    mesh.send(B, &["REPLICAOF", "primary", &mesh::port(A)]);
    mesh.servers[B].hold_disk = true;
    mesh.run(mesh::seconds(3));
    assert_eq!(mesh.info(A, "connected_slaves"), "1");
    let both = |local, replicas| Value::Array(vec![Value::Integer(local), Value::Integer(replicas)]);
    mesh.try_call(A, &["WAITAOF", "0", "1", "100"]);
    mesh.run(mesh::seconds(1));
    assert_eq!(mesh.reply(A), Some(both(1, 0)), "nothing of it is on the replica's disk");
    mesh.servers[B].hold_disk = false;
    mesh.run(mesh::seconds(5));
    assert_eq!(mesh.call(A, &["WAITAOF", "0", "1", "100"]), both(1, 1));
}

/// The writes of a script are not in the log before the script has ended, so another client's sync does not cover them.
#[test]
fn waitaof_within_a_unit_counts_nothing() {
    let mut world = World::new(ON);
    let client = world.connect();
    assert_eq!(world.call(client, &["SET", "k", "1"]), ok());
    let zeros = Value::Array(vec![Value::Integer(0), Value::Integer(0)]);
    let script = "redis.call('SET', 'k', 2) return redis.call('WAITAOF', 1, 0, 0)";
    assert_eq!(world.call(client, &["EVAL", script, "0"]), zeros);
    world.send(client, b"MULTI\r\nSET k 3\r\nWAITAOF 1 0 0\r\nEXEC\r\n");
    for _ in 0..3 {
        world.reply(client);
    }
    assert_eq!(world.reply(client), Some(Value::Array(vec![ok(), zeros])));
    let read = "return redis.call('WAITAOF', 1, 0, 0)";
    let there = Value::Array(vec![Value::Integer(1), Value::Integer(0)]);
    assert_eq!(world.call(client, &["EVAL", read, "0"]), there, "what was written before is there");
}

#[test]
fn a_followed_increment_outlasts_a_slow_sync_and_a_restart() {
    let settings = ["--save", "", "--appendonly", "yes"];
    let has_old_increment = |world: &World| world.disk.files.keys().any(|name| name.ends_with(".1.incr.aof"));
    let mut world = World::new(&settings);
    world.node.report_followed_until(Some(START.unix_seconds()));
    let client = world.connect();
    world.call(client, &["SET", "early", "1"]);
    // The rewrite switches files after this sync, which does not cover the next write.
    world.held.push(DiskQueue::LogSync);
    world.call(client, &["BGREWRITEAOF"]);
    world.call(client, &["SET", "late", "1"]);
    assert!(world.perform_one(DiskQueue::LogSync));
    world.advance(Nanos::from_millis(500));
    assert!(text(&world.disk, "appendonly.aof.2.base.rdb").contains("late"));
    assert_eq!(world.info(client, "aof_rewrite_in_progress"), "1");
    world.held.clear();
    world.advance(Nanos::from_millis(500));
    assert!(text(&world.disk, "appendonly.aof.manifest").contains("seq 1 type h kept"));

    for followed_until in [None, Some(START.unix_seconds())] {
        let mut again = World::holding(&[DiskQueue::Meta], &settings, world.disk.clone(), world.now);
        again.node.report_followed_until(followed_until);
        again.held.clear();
        again.advance(Nanos::from_secs(3));
        assert_eq!(has_old_increment(&again), followed_until.is_some());
        again.node.report_followed_until(Some(again.now.unix_seconds()));
        again.advance(Nanos::from_secs(1));
        assert!(!has_old_increment(&again));
    }
}
