//! The files of a default server: what they may take of the disk, and how much a start has to replay.

use std::sync::atomic::{AtomicU64, Ordering};

use squall_clock::{Mono, Nanos};
use squall_node::{ClientId, DiskQueue};
use squall_resp::Value;

use crate::common::{MemoryDisk, START, STOPWATCH, World, bulk, ok};
use crate::copies::copies;
use crate::lineage::{LOG, configured_pair};
use crate::mesh::{A, B, Mesh, assert_in_step, port, seconds};

const KEYS: usize = 100;
const VALUE_BYTES: usize = 10_000;
const DATA_BYTES: usize = KEYS * VALUE_BYTES;

fn server(settings: &[&str], capacity: Option<usize>) -> (World, ClientId) {
    let mut disk = MemoryDisk::default();
    disk.capacity = capacity;
    let mut world = World::on(&[&["--rdbcompression", "no"], settings].concat(), disk, START);
    world.advance(seconds(1));
    let client = world.connect();
    (world, client)
}

fn set(world: &mut World, client: ClientId, number: usize) -> Option<Value> {
    world.try_call(client, &["SET", &format!("key:{}", number % KEYS), &format!("{number:x>VALUE_BYTES$}")])
}

fn overwrite(world: &mut World, client: ClientId, passes: usize) {
    for number in 0..passes * KEYS {
        assert_eq!(set(world, client, number), Some(ok()), "write {number}");
    }
}

fn has_logged_commands(disk: &MemoryDisk) -> bool {
    disk.files
        .iter()
        .any(|(name, bytes)| name.ends_with(".incr.aof") && bytes.windows(3).any(|it| it == b"\r\n$"))
}

fn shut_down(mut world: World, client: ClientId) -> MemoryDisk {
    world.try_call(client, &["SHUTDOWN"]);
    world.advance(seconds(1));
    assert_eq!(world.exit, Some(0), "{:?}", world.logs);
    world.disk
}

#[test]
fn three_times_the_data_is_enough_although_no_timer_runs() {
    let (mut world, client) = server(&[], Some(3 * DATA_BYTES));
    overwrite(&mut world, client, 10);
    assert_eq!(world.info(client, "aof_rewrites_consecutive_failures"), "0");
}

#[test]
fn increments_that_are_kept_for_backups_make_way() {
    let (mut world, client) = server(&["--aof-history-max-size", "100mb"], Some(4 * DATA_BYTES));
    overwrite(&mut world, client, 10);
    assert!(world.logs.iter().any(|line| line.contains("kept for backups are removed")));
}

#[test]
fn room_is_kept_for_a_write_that_is_a_large_part_of_the_data() {
    let (mut world, client) = server(&[], Some(3 * DATA_BYTES));
    let value = "x".repeat(DATA_BYTES / 2);
    for number in 0..20 {
        // Each rewrite lasts until a write has to wait.
        world.held = vec![DiskQueue::Snapshot];
        let reply = world.try_call(client, &["SET", &format!("key:{}", number % 2), &value]).or_else(|| {
            world.held.clear();
            world.settle();
            world.reply(client)
        });
        assert_eq!(reply, Some(ok()), "write {number}");
    }
}

#[test]
fn writes_wait_for_a_slow_rewrite_instead_of_taking_its_room() {
    let (mut world, client) = server(&[], Some(3 * DATA_BYTES));
    let reader = world.connect();
    overwrite(&mut world, client, 2);
    world.held = vec![DiskQueue::Snapshot];
    let waiting =
        (0..3 * KEYS).find(|number| set(&mut world, client, *number).is_none()).expect("a write waits");
    assert!(world.disk.free_bytes() > DATA_BYTES, "after {waiting} writes");
    assert_eq!(world.call(reader, &["STRLEN", "key:0"]), Value::Integer(VALUE_BYTES as i64));
    assert_eq!(world.info(reader, "squall_health"), "limited");

    world.held.clear();
    world.settle();
    assert_eq!(world.reply(client), Some(ok()));
    assert_eq!(world.info(reader, "squall_health"), "ok");
}

#[test]
fn a_snapshot_that_would_take_the_room_of_the_log_is_refused_and_stops_no_write() {
    // Without a base of the data, the snapshot's size is not known in advance.
    for (times, has_base, fits) in [(3, true, false), (3, false, false), (4, true, true), (4, false, true)] {
        let (mut world, client) = server(&["--save", "3600", "1"], Some(times * DATA_BYTES));
        overwrite(&mut world, client, 1);
        if has_base {
            world.call(client, &["BGREWRITEAOF"]);
        }
        let reply = world.call(client, &["SAVE"]);
        assert_eq!(reply == ok(), fits, "{reply:?}");
        assert_eq!(world.disk.files.contains_key("dump.rdb"), fits);
        overwrite(&mut world, client, 5);
        shut_down(world, client);
    }
}

#[test]
fn no_write_is_acknowledged_while_the_log_cannot_get_its_first_base() {
    let (mut world, client) = server(&["--save", ""], Some(DATA_BYTES / 2));
    overwrite(&mut world, client, 1);
    world.try_call(client, &["CONFIG", "SET", "appendonly", "yes"]);
    world.advance(seconds(12));
    let client = world.connect();
    assert!(matches!(set(&mut world, client, 0), Some(Value::Error(error)) if error.starts_with("MISCONF")));
    assert_eq!(world.info(client, "squall_health"), "outage");
    assert!(
        !world.disk.files.keys().any(|name| name.ends_with(".incr.aof")),
        "{:?}",
        world.disk.files.keys()
    );

    world.disk.capacity = None;
    world.advance(seconds(6));
    assert_eq!(set(&mut world, client, 0), Some(ok()));
}

#[test]
fn a_start_removes_the_base_of_a_rewrite_that_was_killed_before_its_manifest() {
    let (mut world, client) = server(&[], None);
    world.call(client, &["SET", "k", "1"]);
    let bases = |disk: &MemoryDisk| disk.files.keys().filter(|name| name.ends_with(".base.rdb")).count();
    world.held = vec![DiskQueue::Snapshot];
    world.call(client, &["BGREWRITEAOF"]);
    while bases(&world.disk) < 2 {
        assert!(world.perform_one(DiskQueue::Snapshot));
    }
    let mut world = World::on(&[], world.disk.clone(), world.now);
    let client = world.connect();
    assert_eq!((bases(&world.disk), world.call(client, &["GET", "k"])), (1, bulk("1")));
}

#[test]
fn a_shutdown_leaves_a_base_and_no_second_copy() {
    let (mut world, client) = server(&[], None);
    world.call(client, &["SET", "k", "1"]);
    assert!(has_logged_commands(&world.disk));
    let disk = shut_down(world, client);
    assert!(!has_logged_commands(&disk) && !disk.files.contains_key("dump.rdb"), "{:?}", disk.files.keys());
    let mut world = World::on(&[], disk, START);
    let client = world.connect();
    assert_eq!(world.call(client, &["GET", "k"]), bulk("1"));
}

#[test]
fn a_snapshot_that_is_put_back_after_a_shutdown_is_a_restore() {
    let (mut world, client) = server(&[], None);
    world.call(client, &["SET", "k", "saved"]);
    world.call(client, &["SAVE"]);
    let saved = world.disk.files["dump.rdb"].clone();
    world.call(client, &["SET", "k", "later"]);
    let mut disk = shut_down(world, client);
    disk.files.insert("dump.rdb".to_owned(), saved);
    let mut world = World::on(&[], disk, START);
    world.advance(seconds(1));
    let client = world.connect();
    assert_eq!(world.call(client, &["GET", "k"]), bulk("saved"));
}

#[test]
fn only_save_points_that_are_named_give_a_snapshot() {
    for named in [&[][..], &["--save", "300", "100", "--appendonly", "yes"]] {
        let (mut world, client) = server(&[&["--hz", "1"], named].concat(), None);
        (0..100).for_each(|_| _ = world.call(client, &["INCR", "count"]));
        world.advance(seconds(290));
        assert!(has_logged_commands(&world.disk));
        world.advance(seconds(20));
        assert_eq!(world.disk.files.contains_key("dump.rdb"), !named.is_empty());
        assert_eq!(has_logged_commands(&world.disk), !named.is_empty());
    }
}

#[test]
fn neither_a_save_point_nor_a_shutdown_takes_a_flush_out_of_the_log() {
    let (mut world, client) = server(&["--hz", "1"], None);
    (0..100).for_each(|number| _ = world.call(client, &["SET", &number.to_string(), "1"]));
    world.call(client, &["FLUSHDB"]);
    world.advance(seconds(310));
    let mut world = World::on(&[], shut_down(world, client), START);
    let client = world.connect();
    world.call(client, &["SET", "later", "1"]);
    let disk = shut_down(world, client);
    assert!(disk.files.values().any(|bytes| bytes.windows(7).any(|it| it == b"FLUSHDB")));
}

#[test]
fn a_few_slow_commands_cause_a_rewrite_also_across_a_crash() {
    static READING: AtomicU64 = AtomicU64::new(0);
    // Each command takes 100 ms.
    STOPWATCH.set(Some(|| Mono(READING.fetch_add(Nanos::from_millis(100).0, Ordering::Relaxed))));
    let send = |world: &mut World, count: usize, words: &[&str]| {
        let client = world.connect();
        (0..count).for_each(|_| _ = world.call(client, words));
        world.advance(seconds(1));
    };
    let (mut world, _) = server(&[], None);
    send(&mut world, 3, &["INCR", "count"]);
    send(&mut world, 20, &["GET", "count"]);
    assert!(has_logged_commands(&world.disk), "reads are not replayed");
    let mut world = World::on(&[], world.disk.clone(), world.now);
    STOPWATCH.set(None);
    send(&mut world, 3, &["INCR", "count"]);
    assert!(!has_logged_commands(&world.disk));
}

/// A restarts with a write that B lacks, and follows B. Then B hands the lead back.
fn discard_a_dataset(mesh: &mut Mesh) {
    mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
    mesh.call(A, &["INCR", "stray"]);
    mesh.restart(A, &["--replicaof", "successor", &port(B)]);
    mesh.run(seconds(3));
    assert_in_step(mesh, &[A, B]);
    mesh.call(A, &["REPLICAOF", "NO", "ONE"]);
    mesh.replica_of(B, A);
    mesh.run(seconds(3));
}

#[test]
fn the_oldest_copy_of_a_dataset_goes_when_the_log_needs_its_room() {
    let mut mesh = configured_pair(2, LOG);
    // Random bytes do not compress.
    let noise = |seed: usize| {
        (0..400)
            .map(|at| format!("{:x}", squall_base::fnv::digest(format!("{seed} {at}").as_bytes())))
            .collect::<String>()
    };
    for number in 0..20 {
        mesh.call(A, &["SET", &format!("key:{number}"), &noise(number)]);
    }
    mesh.run(seconds(1));
    discard_a_dataset(&mut mesh);
    mesh.call(A, &["BGREWRITEAOF"]);
    let [first] = &copies(&mesh, A)[..] else { panic!("there is one copy") };
    let copy_bytes = mesh.servers[A].disk.files[first].len();
    mesh.servers[A].disk.capacity = Some(copy_bytes * 9 / 2);
    mesh.run(seconds(10));
    assert_eq!(copies(&mesh, A), std::slice::from_ref(first), "it stays while there is room");

    mesh.servers[A].disk.capacity = Some(copy_bytes * 7 / 2);
    mesh.run(seconds(10));
    assert_eq!(copies(&mesh, A), [""; 0]);
    assert_eq!(mesh.info(A, "discarded_copies"), "0");
}
