//! A server starts from its newest data or says why it cannot, replaces no file that it has neither loaded nor written,
//! and notices a log that was removed.

use squall_clock::Nanos;
use squall_node::DiskQueue;
use squall_resp::Value;

use crate::common::{MemoryDisk, START, World, bulk, ok};

const LOG: &[&str] = &["--appendonly", "yes", "--save", "3600", "1"];
const SNAPSHOTS: &[&str] = &["--appendonly", "no", "--save", "3600", "1"];
const MANIFEST: &str = "appendonlydir/appendonly.aof.manifest";

/// Runs commands that must not fail, and lets the work that they start finish.
fn run(world: &mut World, commands: &[&str]) {
    let client = world.connect();
    for command in commands {
        let reply = world.call(client, &Vec::from_iter(command.split(' ')));
        assert!(!matches!(reply, Value::Error(_)), "{command}: {reply:?}");
        world.advance(Nanos::from_millis(200));
    }
}

/// The next process after a crash.
fn restart(world: &World, settings: &[&str]) -> World {
    let mut next = World::on(settings, world.disk.clone(), world.now);
    next.advance(Nanos::from_millis(200));
    next
}

fn value(world: &mut World) -> Value {
    assert_eq!(world.exit, None, "{:?}", world.logs);
    let client = world.connect();
    world.call(client, &["GET", "k"])
}

fn assert_refused(world: &World) {
    for settings in [LOG, SNAPSHOTS] {
        let next = restart(world, settings);
        assert_eq!(next.exit, Some(1), "{:?}", next.logs);
        assert!(next.logs.iter().any(|line| line.contains("move 'appendonlydir' away")), "{:?}", next.logs);
        assert_eq!(next.disk.files, world.disk.files);
    }
}

fn set_aside(world: &World) -> Vec<&String> {
    world.disk.files.keys().filter(|name| name.contains("not-loaded-")).collect()
}

fn snapshot_of_another_server(settings: &[&str]) -> Vec<u8> {
    let mut now = START;
    now.unix_us -= 60_000_000;
    let mut other = World::on(settings, MemoryDisk::default(), now);
    run(&mut other, &["SET k other", "SAVE"]);
    other.disk.files["dump.rdb"].clone()
}

/// A snapshot as Redis writes it, without a checksum. Its only key is `k`.
fn snapshot_of_redis(second: u64, value: &str) -> Vec<u8> {
    let header = b"REDIS0010\xfa\x05ctime\x0a";
    let key = [&b"\xfe\x00\x00\x01k"[..], &[value.len() as u8][..], value.as_bytes()].concat();
    [&header[..], second.to_string().as_bytes(), &key, b"\xff\0\0\0\0\0\0\0\0"].concat()
}

/// Plays each sequence of four steps, with a write before each, and then crashes.
#[test]
#[ignore = "slow"]
fn a_start_finds_the_last_stored_write_whatever_the_options_were() {
    const STEPS: [&str; 5] = ["SAVE", "BGREWRITEAOF", "switch", "restart with log", "restart without"];
    for (sequence, preamble) in (0..STEPS.len().pow(4)).zip(["yes", "no"].into_iter().cycle()) {
        let start = |disk: &MemoryDisk, now, has_log| {
            let settings =
                [if has_log { LOG } else { SNAPSHOTS }, &["--aof-use-rdb-preamble", preamble]].concat();
            let mut world = World::on(&settings, disk.clone(), now);
            world.advance(Nanos::from_millis(200));
            world
        };
        let mut has_log = false;
        let mut world = start(&MemoryDisk::default(), START, has_log);
        let mut stored = Value::Null;
        let steps =
            Vec::from_iter((0..4).map(|place| STEPS[sequence / STEPS.len().pow(place) % STEPS.len()]));
        for (place, step) in steps.iter().enumerate() {
            run(&mut world, &[&format!("SET k {place}")]);
            if has_log || !step.starts_with("restart") {
                stored = bulk(&place.to_string());
            }
            match *step {
                "SAVE" | "BGREWRITEAOF" => run(&mut world, &[step]),
                "switch" => {
                    has_log = !has_log;
                    run(
                        &mut world,
                        &[&format!("CONFIG SET appendonly {}", if has_log { "yes" } else { "no" })],
                    );
                }
                _ => {
                    has_log = *step == "restart with log";
                    world = start(&world.disk, world.now, has_log);
                    assert_eq!(value(&mut world), stored, "{steps:?} at {place}");
                }
            }
        }
        for has_log in [false, true] {
            assert_eq!(value(&mut start(&world.disk, world.now, has_log)), stored, "{steps:?}");
        }
        assert!(set_aside(&world).iter().all(|name| !name.ends_with(".rdb")), "{steps:?}");
    }
}

#[test]
fn a_snapshot_that_begins_before_the_first_manifest_does_not_outdate_the_log() {
    let mut world = World::new(SNAPSHOTS);
    let client = world.connect();
    world.held = vec![DiskQueue::Snapshot];
    assert_eq!(world.call(client, &["CONFIG", "SET", "appendonly", "yes"]), ok());
    world.held = vec![DiskQueue::Meta];
    world.settle();
    assert_eq!(world.call(client, &["SAVE"]), ok());
    assert!(!world.disk.files.contains_key(MANIFEST));
    world.held.clear();
    run(&mut world, &["SET k logged"]);
    assert_eq!(value(&mut restart(&world, SNAPSHOTS)), bulk("logged"));
}

#[test]
fn a_log_that_is_loaded_without_appendonly_stays_as_it_is() {
    let mut world = World::new(LOG);
    run(&mut world, &["SET k whole", "SET k torn"]);
    let increment =
        world.disk.files.get_mut("appendonlydir/appendonly.aof.1.incr.aof").expect("an increment");
    increment.truncate(increment.len() - 5);
    let mut next = restart(&world, SNAPSHOTS);
    assert_eq!(value(&mut next), bulk("whole"));
    assert!(world.disk.files.iter().all(|(name, content)| next.disk.files[name] == *content));
}

#[test]
fn a_server_that_keeps_nothing_neither_loads_nor_changes_a_log() {
    let mut world = World::new(LOG);
    run(&mut world, &["SET k logged"]);
    for settings in [&["--save", ""][..], &["--appendonly", "no", "--save", ""]] {
        let mut cache = restart(&world, settings);
        assert_eq!(value(&mut cache), Value::Null);
        assert!(cache.logs.iter().any(|line| line.contains("keeps nothing")), "{:?}", cache.logs);
        run(&mut cache, &["SET k cached", "FLUSHALL"]);
        assert_eq!(cache.disk.files, world.disk.files);
    }
}

#[test]
fn the_files_that_a_cache_is_told_to_write_leave_those_of_an_earlier_log() {
    for order in ["SAVE", "BGREWRITEAOF", "CONFIG SET appendonly yes"] {
        let mut world = World::new(LOG);
        run(&mut world, &["SET k logged"]);
        let mut cache = restart(&world, &["--save", ""]);
        run(&mut cache, &["SET k cached", order]);
        let mut next = restart(&cache, LOG);
        assert_eq!(value(&mut next), bulk("cached"), "{order}");
        let kept = next.disk.files[set_aside(&next)[0]].clone();
        next.disk.files.insert(MANIFEST.to_owned(), kept);
        next.disk.files.remove("dump.rdb");
        assert_eq!(value(&mut restart(&next, LOG)), bulk("logged"), "{order}");
    }
}

#[test]
fn save_points_leave_the_log_on() {
    let mut world = World::new(&["--save", "60", "1"]);
    run(&mut world, &["SET k v"]);
    assert_eq!(value(&mut restart(&world, &["--save", "60", "1"])), bulk("v"));
}

#[test]
fn a_copied_snapshot_beside_a_log_stops_the_start() {
    let later = START.unix_seconds() + 60;
    let copies = [
        snapshot_of_another_server(LOG),
        snapshot_of_another_server(SNAPSHOTS),
        snapshot_of_redis(later, "redis"),
    ];
    for copy in copies {
        let mut world = World::new(LOG);
        world.disk.files.insert("dump.rdb".to_owned(), copy);
        assert_refused(&world);
    }
}

#[test]
fn an_older_snapshot_of_the_same_server_beside_its_log_stops_the_start() {
    let mut world = World::new(LOG);
    run(&mut world, &["SET k old", "SAVE"]);
    let copy = world.disk.files["dump.rdb"].clone();
    run(&mut world, &["DEL k", "SAVE"]);
    world.disk.files.insert("dump.rdb".to_owned(), copy);
    assert_refused(&world);
}

#[test]
fn an_older_snapshot_after_a_requested_stop_is_a_restore() {
    let mut world = World::new(LOG);
    run(&mut world, &["SET k old", "SAVE"]);
    let copy = world.disk.files["dump.rdb"].clone();
    run(&mut world, &["SET k later"]);
    let client = world.connect();
    world.try_call(client, &["SHUTDOWN", "SAVE"]);
    world.advance(Nanos::from_millis(200));
    world.disk.files.insert("dump.rdb".to_owned(), copy);
    let mut world = restart(&world, LOG);
    assert_eq!(value(&mut world), bulk("old"));
    assert_eq!(set_aside(&world).len(), 1, "the former log is kept");
    run(&mut world, &["SET k newest"]);
    assert_eq!(value(&mut restart(&world, LOG)), bulk("newest"));
}

#[test]
fn the_snapshot_from_which_a_log_began_is_no_obstacle() {
    let mut disk = MemoryDisk::default();
    disk.files.insert("dump.rdb".to_owned(), snapshot_of_redis(START.unix_seconds() + 60, "redis"));
    let mut world = World::on(LOG, disk, START);
    assert_eq!(value(&mut world), bulk("redis"));
    run(&mut world, &["SET k logged"]);
    let mut world = restart(&world, LOG);
    run(&mut world, &["BGREWRITEAOF"]);
    let mut world = restart(&world, LOG);
    assert_eq!(value(&mut world), bulk("logged"));
    run(&mut world, &["SAVE"]);
    assert!(set_aside(&world).is_empty());
}

#[test]
fn a_log_of_redis_beside_its_later_snapshot_is_loaded_only_if_it_is_asked_for() {
    let mut disk = MemoryDisk::default();
    disk.files.insert(MANIFEST.to_owned(), b"file appendonly.aof.1.base.rdb seq 1 type b\n".to_vec());
    disk.files.insert(
        "appendonlydir/appendonly.aof.1.base.rdb".to_owned(),
        snapshot_of_redis(1_600_000_000, "log"),
    );
    disk.files.insert("dump.rdb".to_owned(), snapshot_of_redis(1_650_000_000, "snapshot"));
    for settings in [&[][..], SNAPSHOTS] {
        assert_eq!(World::on(settings, disk.clone(), START).exit, Some(1));
    }
    let mut world = World::on(LOG, disk.clone(), START);
    assert_eq!(value(&mut world), bulk("log"));
    run(&mut world, &["SET k later", "SAVE"]);
    assert_eq!(world.disk.files[set_aside(&world)[0]], disk.files["dump.rdb"]);
    assert_eq!(value(&mut restart(&world, SNAPSHOTS)), bulk("later"));
}

#[test]
fn a_save_sets_aside_a_snapshot_that_was_copied_into_place() {
    let copy = snapshot_of_another_server(SNAPSHOTS);
    let mut world = World::new(SNAPSHOTS);
    run(&mut world, &["SET k own", "SAVE"]);
    world.disk.files.insert("dump.rdb".to_owned(), copy.clone());
    run(&mut world, &["SAVE", "SAVE"]);
    let [name] = set_aside(&world)[..] else { panic!("{:?}", world.disk.files.keys()) };
    assert_eq!(world.disk.files[name], copy);
    let mut next = restart(&world, SNAPSHOTS);
    let client = next.connect();
    assert_eq!(&next.info(client, "squall_not_loaded_file"), name);
}

#[test]
fn a_new_log_keeps_the_files_of_one_that_was_not_loaded() {
    let mut other = World::new(LOG);
    run(&mut other, &["SET k other"]);
    let mut world = World::new(SNAPSHOTS);
    world.disk.files.extend(other.disk.files);
    run(&mut world, &["SET k own", "CONFIG SET appendonly yes", "BGREWRITEAOF"]);
    assert_eq!(value(&mut restart(&world, LOG)), bulk("own"));
    let kept = world.disk.files[set_aside(&world)[0]].clone();
    world.disk.files.insert(MANIFEST.to_owned(), kept);
    assert_eq!(value(&mut restart(&world, LOG)), bulk("other"));
}

#[test]
fn a_removed_log_stops_writes_until_it_is_written_again() {
    for removed in ["appendonlydir", ".manifest", ".base.rdb", ".incr.aof"] {
        let mut world = World::new(LOG);
        run(&mut world, &["SET k before"]);
        world.disk.files.retain(|name, _| !name.contains(removed));
        world.held = vec![DiskQueue::Snapshot];
        world.advance(Nanos::from_millis(1_200));
        let client = world.connect();
        assert!(matches!(world.call(client, &["SET", "k", "refused"]), Value::Error(_)), "{removed}");
        world.held.clear();
        world.advance(Nanos::from_millis(500));
        assert_eq!(value(&mut restart(&world, LOG)), bulk("before"), "{removed}");
        run(&mut world, &["SET k after"]);
        assert_eq!(value(&mut restart(&world, LOG)), bulk("after"), "{removed}");
    }
}

#[test]
fn a_shutdown_writes_a_log_again_that_has_just_been_removed() {
    let mut world = World::new(&["--appendonly", "yes", "--save", ""]);
    run(&mut world, &["SET k value"]);
    world.disk.files.clear();
    let client = world.connect();
    assert_eq!(world.try_call(client, &["SHUTDOWN"]), None);
    world.advance(Nanos::from_millis(500));
    assert_eq!(world.exit, Some(0));
    assert_eq!(value(&mut restart(&world, LOG)), bulk("value"));
}

#[test]
fn what_is_cut_off_a_log_is_kept() {
    const INCREMENT: &str = "appendonlydir/appendonly.aof.1.incr.aof";
    let mut world = World::new(LOG);
    run(&mut world, &["SET k whole", "SET k torn"]);
    let increment = world.disk.files.get_mut(INCREMENT).expect("an increment");
    increment.truncate(increment.len() - 5);
    let next = restart(&world, LOG);
    let (name, kept) = next.disk.files.iter().find(|(name, _)| name.contains(".cut-at-")).expect("a copy");
    let offset: usize = name.rsplit('-').next().and_then(|digits| digits.parse().ok()).expect("an offset");
    assert_eq!(kept[..], world.disk.files[INCREMENT][offset..]);
    assert!(String::from_utf8_lossy(kept).contains("torn"));
}

#[test]
fn flushall_is_answered_when_the_snapshot_is_replaced() {
    for commands in [&["FLUSHALL"][..], &["EVAL", "return redis.call('FLUSHALL')", "0"]] {
        let mut world = World::new(SNAPSHOTS);
        run(&mut world, &["SET k flushed", "SAVE"]);
        let client = world.connect();
        world.hold_disk = true;
        assert_eq!(world.try_call(client, commands), None);
        world.hold_disk = false;
        world.settle();
        assert_eq!(world.reply(client), Some(ok()));
        assert_eq!(value(&mut restart(&world, SNAPSHOTS)), Value::Null);
    }
}

#[test]
fn a_snapshot_is_kept_if_the_log_is_shorter_than_it_was() {
    let mut world = World::new(LOG);
    run(&mut world, &["SET k old"]);
    let older_log = world.disk.files.clone();
    run(&mut world, &["SET k new", "SAVE"]);
    let snapshot = world.disk.files["dump.rdb"].clone();
    world.disk.files.extend(older_log);
    let mut next = restart(&world, LOG);
    assert_eq!(value(&mut next), bulk("old"));
    run(&mut next, &["SAVE"]);
    assert_eq!(next.disk.files[set_aside(&next)[0]], snapshot);
}

#[test]
fn a_log_that_is_emptied_under_its_server_is_written_again() {
    let mut world = World::new(LOG);
    run(&mut world, &["SET k v"]);
    world.disk.files.get_mut("appendonlydir/appendonly.aof.1.incr.aof").expect("the increment").clear();
    world.advance(Nanos::from_secs(3));
    assert_eq!(value(&mut restart(&world, LOG)), bulk("v"));
}

#[test]
fn a_log_without_its_manifest_is_loaded() {
    for settings in [LOG, SNAPSHOTS] {
        let mut world = World::new(LOG);
        run(&mut world, &["SET k a", "SAVE", "APPEND k b", "BGREWRITEAOF", "APPEND k c"]);
        world.disk.files.remove(MANIFEST);
        let mut next = restart(&world, settings);
        assert_eq!(value(&mut next), bulk("abc"));
        assert_eq!(value(&mut restart(&next, settings)), bulk("abc"));
    }
}

#[test]
fn a_log_whose_parts_only_the_missing_manifest_could_order_stops_the_start() {
    let mut world = World::new(&["--appendonly", "yes", "--aof-history-max-size", "1mb"]);
    run(&mut world, &["APPEND k a", "BGREWRITEAOF", "APPEND k b"]);
    world.disk.files.remove(MANIFEST);
    let refused = restart(&world, LOG);
    assert_eq!(refused.exit, Some(1));
    assert!(refused.logs.iter().any(|line| line.contains("seq NUMBER type b")), "{:?}", refused.logs);
    assert_eq!(refused.disk.files, world.disk.files);
    let lines = "file appendonly.aof.2.base.rdb seq 2 type b\nfile appendonly.aof.2.incr.aof seq 2 type i\n";
    world.disk.files.insert(MANIFEST.to_owned(), lines.into());
    assert_eq!(value(&mut restart(&world, LOG)), bulk("ab"));
}

#[test]
fn a_save_keeps_the_snapshot_of_another_user_that_was_loaded() {
    let snapshot = snapshot_of_redis(1_650_000_000, "redis");
    let mut disk = MemoryDisk::default();
    disk.files.insert("dump.rdb".to_owned(), snapshot.clone());
    disk.of_another_user = Some(snapshot.clone());
    let mut world = World::on(SNAPSHOTS, disk, START);
    assert_eq!(value(&mut world), bulk("redis"));
    run(&mut world, &["SET k own", "SAVE", "SAVE"]);
    let [name] = set_aside(&world)[..] else { panic!("{:?}", world.disk.files.keys()) };
    assert_eq!(world.disk.files[name], snapshot);
}
