//! When the append-only file is synced and rewritten, and when it is not trusted: `appendfsync`,
//! `no-appendfsync-on-rewrite` and `auto-aof-rewrite-*` on a disk that is slow or fails.

use squall_clock::Nanos;
use squall_node::DiskQueue;
use squall_resp::Value;

use crate::common::{MemoryDisk, START, World, bulk, ok};
use crate::mesh::A;
use crate::sites::sites;

fn millis(count: u64) -> Nanos {
    Nanos::from_millis(count)
}

/// A node with an append-only file, and a client.
fn logged(settings: &[&str]) -> (World, squall_node::ClientId) {
    let mut world = World::new(&[&["--save", "", "--appendonly", "yes"], settings].concat());
    world.advance(millis(1_500));
    let client = world.connect();
    (world, client)
}

fn manifest(disk: &MemoryDisk) -> String {
    String::from_utf8_lossy(&disk.files["appendonlydir/appendonly.aof.manifest"]).into_owned()
}

/// With `everysec`, replies do not wait for a sync. Writes after a sync that takes longer than two seconds do, so that
/// a loss of power costs no more than that.
#[test]
fn a_sync_that_takes_too_long_holds_up_what_follows() {
    let (mut world, client) = logged(&["--appendfsync", "everysec"]);
    world.held = vec![DiskQueue::LogSync];
    assert_eq!(world.call(client, &["SET", "k", "1"]), ok());
    world.advance(millis(1_900));
    assert_eq!(world.try_call(client, &["SET", "k", "2"]), Some(ok()), "a slow sync alone holds nobody up");
    assert_eq!(world.info(client, "aof_pending_bio_fsync"), "1");
    assert_eq!(world.info(client, "aof_delayed_fsync"), "0");
    world.advance(millis(1_200));
    assert_eq!(world.try_call(client, &["SET", "k", "3"]), None);
    world.advance(Nanos::from_secs(20));
    assert_eq!(world.reply(client), None, "however long it takes");
    world.held.clear();
    world.settle();
    assert_eq!(world.reply(client), Some(ok()));
    assert_eq!(world.info(client, "aof_delayed_fsync"), "1");
    assert_eq!(world.call(client, &["SET", "k", "4"]), ok());
}

/// With `appendfsync no` the kernel decides when to sync.
#[test]
fn without_syncs_nothing_is_held_up() {
    let (mut world, client) = logged(&["--appendfsync", "no"]);
    world.held = vec![DiskQueue::LogSync];
    for _ in 0..5 {
        world.advance(Nanos::from_secs(2));
        assert_eq!(world.call(client, &["SET", "k", "1"]), ok());
    }
    assert_eq!(world.info(client, "aof_pending_bio_fsync"), "0");
}

/// A start loads the log, so a snapshot must not be ahead of what a loss of power leaves of it.
#[test]
fn a_snapshot_takes_its_name_when_the_log_has_its_writes() {
    for policy in ["no", "everysec"] {
        let (mut world, client) = logged(&["--appendfsync", policy]);
        world.held = vec![DiskQueue::LogSync];
        world.call(client, &["SET", "k", "1"]);
        assert_eq!(world.try_call(client, &["SAVE"]), None);
        assert!(!world.disk.files.contains_key("dump.rdb"));
        world.held.clear();
        world.settle();
        assert_eq!(world.reply(client), Some(ok()));
        assert!(world.disk.files.contains_key("dump.rdb"));
    }
}

/// While a snapshot is written, `no-appendfsync-on-rewrite` postpones the syncs of the log, and replies wait only for
/// the write.
#[test]
fn a_snapshot_suspends_syncs_where_that_is_wished() {
    for suspends in ["yes", "no"] {
        let (mut world, client) =
            logged(&["--appendfsync", "always", "--no-appendfsync-on-rewrite", suspends]);
        world.call(client, &["SET", "k", "0"]);
        world.held = vec![DiskQueue::Snapshot, DiskQueue::LogSync];
        let answer = world.call(client, &["BGSAVE"]);
        assert_eq!(answer, Value::Simple("Background saving started".into()));
        let answer = world.try_call(client, &["SET", "k", "1"]);
        assert_eq!(answer, (suspends == "yes").then(ok), "{suspends}");
        // After the snapshot, `always` is in force again.
        world.held = vec![DiskQueue::LogSync];
        world.advance(millis(200));
        world.held.clear();
        world.settle();
        world.received(client);
        world.held = vec![DiskQueue::LogSync];
        assert_eq!(world.try_call(client, &["SET", "k", "2"]), None, "{suspends}");
    }
}

/// `auto-aof-rewrite-percentage` and `auto-aof-rewrite-min-size`: a rewrite starts when the log has grown enough and is
/// large enough.
#[test]
fn a_log_that_has_outgrown_its_base_is_rewritten() {
    let (mut world, client) =
        logged(&["--auto-aof-rewrite-percentage", "100", "--auto-aof-rewrite-min-size", "10kb"]);
    let write = |world: &mut World, kilobytes: usize| {
        for _ in 0..kilobytes {
            world.call(client, &["SET", "k", &"x".repeat(1_000)]);
        }
        world.advance(Nanos::from_secs(3));
        world.info(client, "aof_rewrites").parse::<u64>().expect("a number")
    };
    let begun = write(&mut world, 0);
    assert_eq!(write(&mut world, 8), begun, "it is still small");
    assert_eq!(write(&mut world, 4), begun + 1);
    let base: u64 = world.info(client, "aof_base_size").parse().expect("a number");
    assert!(base < 4_000, "one key is left in it: {base}");
    assert_eq!(write(&mut world, 5), begun + 1, "it has grown by more than its base, and is small");
    assert_eq!(write(&mut world, 7), begun + 2);
    assert_eq!(world.call(client, &["CONFIG", "SET", "auto-aof-rewrite-percentage", "0"]), ok());
    assert_eq!(write(&mut world, 100), begun + 2, "a percentage of zero means never");
    assert_eq!(world.call(client, &["CONFIG", "SET", "auto-aof-rewrite-percentage", "100"]), ok());
    assert_eq!(write(&mut world, 0), begun + 3);
}

/// With `always`, the reply waits for the sync in any case, so it must not say that there is no local copy.
#[test]
fn waitaof_counts_the_local_copy_that_its_reply_has_waited_for() {
    let (mut world, client) = logged(&["--appendfsync", "always"]);
    world.held = vec![DiskQueue::LogSync];
    world.send(client, b"SET k 1\r\nWAITAOF 0 0 0\r\n");
    world.held.clear();
    world.settle();
    assert_eq!(world.received(client), b"+OK\r\n*2\r\n:1\r\n:0\r\n");
}

/// The data of a failed sync may be lost, and a later sync would not report it. Writes are refused until the dataset is
/// in a new base.
#[test]
fn a_failed_sync_is_healed_by_another_base() {
    let (mut world, client) = logged(&["--appendfsync", "everysec"]);
    world.held = vec![DiskQueue::LogSync, DiskQueue::Meta, DiskQueue::Snapshot];
    assert_eq!(world.call(client, &["SET", "k", "1"]), ok());
    world.disk.fail_at = Some(world.disk.log.len());
    assert!(world.perform_one(DiskQueue::LogSync));
    assert!(world.logs.iter().any(|line| line.contains("Syncing the append-only file appendonlydir/")));
    let answer = world.call(client, &["SET", "k", "2"]);
    assert!(is_refused(&answer), "{answer:?}");
    assert_eq!(world.info(client, "aof_last_write_status"), "err");
    assert_eq!(world.call(client, &["GET", "k"]), bulk("1"), "reads go on");

    world.held.clear();
    world.advance(Nanos::from_secs(2));
    assert_eq!(world.info(client, "aof_last_write_status"), "ok");
    assert_eq!(world.call(client, &["SET", "k", "3"]), ok());
    assert!(manifest(&world.disk).contains("base.rdb seq 2"), "{}", manifest(&world.disk));
    world.advance(Nanos::from_secs(2));
    let mut again = World::on(&["--save", "", "--appendonly", "yes"], world.disk, world.now);
    let client = again.connect();
    assert_eq!(again.call(client, &["GET", "k"]), bulk("3"));
}

/// A new base ends the problem with the old file. A later problem is independent of it.
#[test]
fn a_failed_append_is_forgotten_with_its_file() {
    let (mut world, client) = logged(&["--appendfsync", "everysec"]);
    let fail_to_write = |world: &mut World, value| {
        world.disk.fail_at = Some(world.disk.log.len());
        assert_eq!(world.try_call(client, &["SET", "k", value]), None);
        assert!(world.logs.last().is_some_and(|line| line.contains("Error writing to the append-only file")));
    };
    // The rewrite waits only for the sync of the first write, so a problem with the second one does not delay it.
    world.held = vec![DiskQueue::LogSync];
    assert_eq!(world.call(client, &["SET", "k", "1"]), ok());
    world.call(client, &["BGREWRITEAOF"]);
    fail_to_write(&mut world, "2");
    world.held.clear();
    world.advance(millis(500));
    assert_eq!(world.reply(client), Some(ok()), "the base has it");
    world.advance(Nanos::from_secs(5));

    fail_to_write(&mut world, "3");
    world.advance(millis(500));
    assert_eq!(world.closed, [], "it may still be logged");
}

#[test]
fn no_read_shows_a_write_that_the_disk_has_refused() {
    // A long value is appended in slices.
    for value in ["new".to_owned(), "v".repeat(3 << 20)] {
        let (mut world, reader) = logged(&[]);
        assert_eq!(world.call(reader, &["MSET", "first", "old", "second", "old", "other", "old"]), ok());
        world.held = vec![DiskQueue::Log];
        for key in ["first", "second"] {
            let writer = world.connect();
            assert_eq!(world.try_call(writer, &["SET", key, &value]), None);
        }
        world.disk.is_full = true;
        world.held.clear();
        world.advance(millis(2_500));
        for read in [
            &["GET", "first"][..],
            &["MGET", "other", "second"],
            &["EVAL", "return redis.call('strlen', 'first')", "0"],
            &["SORT_RO", "list", "GET", "*"],
        ] {
            assert!(is_refused(&world.call(reader, read)), "{read:?}");
        }
        assert_eq!(world.call(reader, &["KEYS", "f*"]), Value::Array(vec![bulk("first")]));
        assert_eq!(world.call(reader, &["GET", "other"]), bulk("old"));
        assert_eq!(world.call(reader, &["EVAL_RO", "return redis.call('get', 'other')", "0"]), bulk("old"));

        world.disk.is_full = false;
        world.advance(millis(1_500));
        assert_eq!(world.call(reader, &["STRLEN", "second"]), Value::Integer(value.len() as i64));
    }
}

#[test]
fn no_read_shows_a_flush_that_the_disk_has_refused() {
    let (mut world, reader) = logged(&[]);
    assert_eq!(world.call(reader, &["SET", "k", "1"]), ok());
    world.disk.is_full = true;
    let writer = world.connect();
    assert_eq!(world.try_call(writer, &["FLUSHDB"]), None);
    assert!(is_refused(&world.call(reader, &["GET", "k"])));
}

#[test]
fn a_log_that_lacks_a_write_is_not_reloaded() {
    let (mut world, writer) = logged(&["--enable-debug-command", "yes"]);
    world.disk.is_full = true;
    assert_eq!(world.try_call(writer, &["SET", "k", "1"]), None);
    world.disk.is_full = false;
    let operator = world.connect();
    world.send(operator, b"DEBUG LOADAOF\r\n");
    world.advance(millis(1_500));
    assert!(matches!(world.reply(operator), Some(Value::Error(_))));
    assert_eq!(world.reply(writer), Some(ok()));
    assert_eq!(world.call(writer, &["GET", "k"]), bulk("1"));
}

#[test]
fn no_read_shows_a_write_that_the_disk_of_a_site_has_refused() {
    let mut mesh = sites(2);
    assert_eq!(mesh.call(A, &["SET", "other", "old"]), ok());
    mesh.servers[A].disk.is_full = true;
    assert_eq!(mesh.try_call(A, &["SET", "k", "new"]), None);
    mesh.another_client(A);
    assert!(is_refused(&mesh.call(A, &["GET", "k"])));
    assert_eq!(mesh.call(A, &["GET", "other"]), bulk("old"));
}

const NOTE: &str = "appendonlydir/appendonly.aof.unsynced";

fn is_refused(answer: &Value) -> bool {
    matches!(answer, Value::Error(line) if line.starts_with("MISCONF "))
}

/// The next process can read what the kernel could not write, and its sync succeeds.
#[test]
fn a_failed_sync_is_not_forgotten_with_the_process() {
    for policy in ["always", "everysec"] {
        let settings = ["--save", "", "--appendonly", "yes", "--appendfsync", policy];
        let (mut world, client) = logged(&["--appendfsync", policy]);
        world.held = vec![DiskQueue::LogSync, DiskQueue::Snapshot];
        world.try_call(client, &["SET", "k", "1"]);
        world.disk.fail_at = Some(world.disk.log.len());
        assert!(world.perform_one(DiskQueue::LogSync));
        assert_eq!(world.exit, (policy == "always").then_some(1));

        let mut again = World::holding(&[DiskQueue::Snapshot], &settings, world.disk, world.now);
        let client = again.connect();
        assert_eq!(again.call(client, &["GET", "k"]), bulk("1"), "{policy}");
        assert!(is_refused(&again.call(client, &["SET", "k", "2"])), "{policy}");
        assert!(manifest(&again.disk).contains("base.rdb seq 1"), "{}", manifest(&again.disk));
        again.held.clear();
        again.advance(millis(200));
        assert!(manifest(&again.disk).contains("base.rdb seq 2"), "{}", manifest(&again.disk));
        assert_eq!(again.call(client, &["SET", "k", "3"]), ok(), "{policy}");
        assert!(!again.disk.files.contains_key(NOTE), "{:?}", again.disk.files.keys());

        let mut third = World::holding(&[DiskQueue::Snapshot], &settings, again.disk, again.now);
        let client = third.connect();
        assert_eq!(third.call(client, &["INCR", "k"]), Value::Integer(4), "{policy}");
    }
}

/// Data that the previous process left in the kernel's memory may fail to reach the disk.
#[test]
fn a_sync_that_fails_at_the_start_is_a_failed_sync() {
    let settings = ["--save", "", "--appendonly", "yes"];
    let (mut world, client) = logged(&[]);
    world.call(client, &["SET", "k", "1"]);
    let begun = world.disk.log.len();
    let started = World::on(&settings, world.disk.clone(), world.now);
    let sync = started.disk.log[begun..].iter().position(|op| op == "Sync").expect("the log is synced");
    world.disk.fail_at = Some(begun + sync);
    let mut second = World::holding(&[DiskQueue::Snapshot], &settings, world.disk, world.now);
    assert!(second.disk.files.contains_key(NOTE), "{:?}", second.disk.files.keys());
    let mut third = World::holding(&[DiskQueue::Snapshot], &settings, second.disk.clone(), second.now);
    for world in [&mut second, &mut third] {
        let client = world.connect();
        assert!(is_refused(&world.call(client, &["SET", "k", "2"])));
        world.held.clear();
        world.advance(millis(200));
        assert_eq!(world.call(client, &["SET", "k", "2"]), ok());
    }
}

/// Expired keys are still logged. Until there is a new base, no sync of that counts, and after a loss of power the log
/// can be read up to the hole.
#[test]
fn what_follows_a_failed_sync_promises_nothing() {
    let (mut world, client) = logged(&["--appendfsync", "everysec"]);
    world.call(client, &["SET", "a", "1"]);
    world.call(client, &["SET", "early", "1", "PX", "4500"]);
    world.call(client, &["SET", "late", "1", "PX", "7500"]);
    world.advance(Nanos::from_secs(3));
    let increment = |world: &World, number: usize| {
        world.disk.files[&format!("appendonlydir/appendonly.aof.{number}.incr.aof")].len()
    };
    let hole = increment(&world, 1);
    world.held = vec![DiskQueue::LogSync, DiskQueue::Meta, DiskQueue::Snapshot];
    assert_eq!(world.call(client, &["SET", "k", "1"]), ok());
    let hole = hole..increment(&world, 1);
    world.disk.fail_at = Some(world.disk.log.len());
    assert!(world.perform_one(DiskQueue::LogSync));

    world.held = vec![DiskQueue::Meta, DiskQueue::Snapshot];
    world.advance(Nanos::from_secs(2));
    assert!(increment(&world, 1) > hole.end, "a key has expired");
    world.try_call(client, &["WAITAOF", "1", "0", "100"]);
    world.advance(Nanos::from_secs(1));
    let none = Value::Array(vec![Value::Integer(0), Value::Integer(0)]);
    assert_eq!(world.reply(client), Some(none), "a later sync says nothing about it");
    world.held = vec![DiskQueue::Snapshot];
    world.advance(Nanos::from_secs(3));
    assert!(increment(&world, 2) > 0, "another key has expired");

    let mut disk = world.disk.clone();
    disk.files.get_mut("appendonlydir/appendonly.aof.1.incr.aof").expect("the log")[hole].fill(0);
    disk.files.remove(NOTE);
    let mut again = World::on(&["--save", "", "--appendonly", "yes"], disk, world.now);
    assert_eq!(again.exit, None, "{:?}", again.logs);
    let other = again.connect();
    assert_eq!(again.call(other, &["GET", "a"]), bulk("1"));
    assert_eq!(again.call(other, &["GET", "k"]), Value::Null);

    world.held.clear();
    world.settle();
    let one = Value::Array(vec![Value::Integer(1), Value::Integer(0)]);
    assert_eq!(world.call(client, &["WAITAOF", "1", "0", "100"]), one, "the base has it");
}

/// With `always` a failed sync ends the process, so no broken promise is made.
#[test]
fn a_failed_sync_ends_a_server_that_promised_each_one() {
    let (mut world, client) = logged(&["--appendfsync", "always"]);
    world.held = vec![DiskQueue::LogSync];
    assert_eq!(world.try_call(client, &["SET", "k", "1"]), None);
    world.disk.fail_at = Some(world.disk.log.len());
    assert!(world.perform_one(DiskQueue::LogSync));
    assert_eq!(world.exit, Some(1));
    assert_eq!(world.reply(client), None);
}

/// `aof-timestamp-enabled`: a line before the first command of each second. Loading ignores it.
#[test]
fn timestamps_are_noted_once_a_second() {
    let settings = ["--save", "", "--appendonly", "yes", "--appendfsync", "always"];
    let stamped = [&settings[..], &["--aof-timestamp-enabled", "yes"]].concat();
    let mut world = World::on(&stamped, MemoryDisk::default(), START);
    let client = world.connect();
    for value in ["1", "2"] {
        world.call(client, &["SET", "k", value]);
    }
    world.advance(Nanos::from_secs(1));
    world.call(client, &["SET", "k", "3"]);
    let log = &world.disk.files["appendonlydir/appendonly.aof.1.incr.aof"];
    let log = String::from_utf8_lossy(log).into_owned();
    let stamps: Vec<&str> = log.lines().filter(|line| line.starts_with("#TS:")).collect();
    assert_eq!(stamps, ["#TS:1700000000", "#TS:1700000001"]);
    let mut again = World::on(&settings, world.disk, world.now);
    let client = again.connect();
    assert_eq!(again.call(client, &["GET", "k"]), bulk("3"));
}

#[test]
fn a_wait_for_the_log_ends_with_the_log() {
    let mut world = World::new(&["--appendonly", "yes", "--appendfsync", "no"]);
    let (writer, operator) = (world.connect(), world.connect());
    world.held = vec![DiskQueue::LogSync];
    world.call(writer, &["SET", "k", "1"]);
    assert_eq!(world.try_call(writer, &["WAITAOF", "1", "0", "0"]), None);
    world.call(operator, &["CONFIG", "SET", "appendonly", "no"]);
    world.advance(Nanos::from_millis(200));
    assert!(
        matches!(world.reply(writer), Some(Value::Error(error)) if error.contains("appendonly is disabled"))
    );
}

#[test]
fn a_shutdown_waits_for_a_running_append_and_its_sync() {
    let (mut world, client) = logged(&[]);
    let operator = world.connect();
    world.held = vec![DiskQueue::Log, DiskQueue::LogSync];
    assert_eq!(world.try_call(client, &["SET", "k", "1"]), None);
    world.try_call(operator, &["SHUTDOWN"]);
    for next in [DiskQueue::Log, DiskQueue::LogSync] {
        assert_eq!(world.exit, None, "before {next:?}");
        world.held.retain(|queue| *queue != next);
        world.settle();
    }
    assert_eq!(world.exit, Some(0));
}

#[test]
fn a_log_that_is_switched_off_after_a_failed_append_has_no_gap() {
    let (mut world, first) = logged(&[]);
    let second = world.connect();
    let operator = world.connect();
    world.held = vec![DiskQueue::Log];
    world.try_call(first, &["SET", "first", "1"]);
    world.try_call(second, &["SET", "second", "1"]);
    world.disk.fail_at = Some(world.disk.log.len());
    world.held.clear();
    world.settle();
    assert_eq!(world.call(operator, &["CONFIG", "SET", "appendonly", "no"]), ok());
    let is_logged = |key| world.disk.files.values().any(|file| String::from_utf8_lossy(file).contains(key));
    assert_eq!(is_logged("first"), is_logged("second"));
}

#[test]
fn a_start_ends_if_the_log_is_switched_off_before_its_first_base() {
    let settings = ["--save", "", "--appendonly", "yes"];
    let mut world = World::holding(&[DiskQueue::Snapshot], &settings, MemoryDisk::default(), START);
    let client = world.connect();
    assert!(matches!(world.call(client, &["GET", "a"]), Value::Error(_)), "the start waits for the base");
    assert_eq!(world.call(client, &["CONFIG", "SET", "appendonly", "no"]), ok());
    world.held.clear();
    world.advance(millis(500));
    assert_eq!(world.call(client, &["SET", "a", "1"]), ok());
}
