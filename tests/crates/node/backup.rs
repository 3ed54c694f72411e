//! BACKUP, and `preload-file`, which restores its files.

use squall_clock::Nanos;
use squall_commands::ClientId;
use squall_node::DiskQueue;
use squall_resp::Value;

use crate::common::{MemoryDisk, START, World, bulk, ok};

const PRELOAD: [&str; 2] = ["--preload-file", "aof:/backupdir/appendonly.aof.manifest"];

fn state(world: &mut World, client: ClientId) -> Value {
    world.advance(Nanos::from_millis(200));
    let Value::Array(status) = world.call(client, &["BACKUP", "STATUS"]) else { panic!("a map") };
    status[1].clone()
}

/// A disk on which the files have absolute paths.
fn copy_of(disk: &MemoryDisk) -> MemoryDisk {
    let mut copy = MemoryDisk::default();
    copy.files = disk.files.iter().map(|(name, content)| (format!("/{name}"), content.clone())).collect();
    copy
}

/// A server with a sealed backup, in which `n` of the database 2 is 3 and blessed.
fn sealed() -> (World, ClientId) {
    let mut world = World::new(&["--save", "", "--rdb-key-save-delay", "1000"]);
    let client = world.connect();
    world.send(client, b"SELECT 2\r\nINCR n\r\nBLESS SET n NO-EVICT\r\nBACKUP START\r\n");
    world.received(client);
    world.held = vec![DiskQueue::Snapshot];
    assert_eq!(state(&mut world, client), bulk("snapshotting"));
    world.call(client, &["INCR", "n"]);
    world.held.clear();
    assert_eq!(state(&mut world, client), bulk("incrementing"));
    world.send(client, b"INCR n\r\nBACKUP SEAL\r\nINCR n\r\n");
    assert_eq!(world.received(client), b":3\r\n+OK\r\n:4\r\n");
    (world, client)
}

#[test]
fn a_backup_has_the_writes_up_to_its_seal_and_replaces_an_older_log() {
    let log = ["--appendonly", "yes"];
    let mut world = World::on(&log, copy_of(&sealed().0.disk), START);
    let client = world.connect();
    world.call(client, &["SET", "older", "1"]);
    for settings in [&[log, PRELOAD].concat()[..], &log] {
        world = World::on(settings, world.disk, world.now);
        world.advance(Nanos::from_millis(200));
        let client = world.connect();
        world.send(client, b"DBSIZE\r\nSELECT 2\r\nGET n\r\nBLESS SET n NO-EVICT\r\n");
        assert_eq!(world.received(client), b":0\r\n+OK\r\n$1\r\n3\r\n:0\r\n");
    }
}

#[test]
fn a_backup_that_is_missing_or_cut_is_refused_and_left_alone() {
    let mut cut = copy_of(&sealed().0.disk);
    cut.files.get_mut("/backupdir/appendonly.aof.1.incr.aof").unwrap().pop();
    for disk in [cut, MemoryDisk::default()] {
        let world = World::on(&PRELOAD, disk.clone(), START);
        assert_eq!((world.exit, world.disk.files), (Some(1), disk.files));
    }
}

#[test]
fn a_sealed_backup_stays_until_it_is_removed() {
    let (mut world, client) = sealed();
    let mut restarted = World::on(&["--save", ""], world.disk.clone(), world.now);
    let other = restarted.connect();
    assert!(
        matches!(restarted.call(other, &["BACKUP", "START"]), Value::Error(line) if line.contains("not empty"))
    );
    assert_eq!(restarted.disk.files.len(), 3);
    assert_eq!(restarted.call(other, &["BACKUP", "CLEANUP"]), ok());
    world.call(client, &["CONFIG", "SET", "backup-sealed-ttl", "2"]);
    assert_eq!(state(&mut world, client), bulk("sealed"));
    world.advance(Nanos::from_secs(2));
    assert!(world.disk.files.is_empty() && restarted.disk.files.is_empty());
}

#[test]
fn whichever_operation_fails_a_backup_is_whole_or_gone() {
    let mut failures = 0;
    for failing in 0..30 {
        let mut world = World::new(&["--save", ""]);
        let client = world.connect();
        world.disk.fail_at = Some(world.disk.log.len() + failing);
        world.call(client, &["BACKUP", "START"]);
        state(&mut world, client);
        assert_eq!(world.call(client, &["SET", "k", "v"]), ok());
        if world.call(client, &["BACKUP", "SEAL"]) == ok() {
            let mut restored = World::on(&PRELOAD, copy_of(&world.disk), START);
            restored.advance(Nanos::from_secs(1));
            let client = restored.connect();
            assert_eq!(restored.call(client, &["GET", "k"]), bulk("v"));
        } else {
            assert_eq!((state(&mut world, client), world.disk.files.len()), (bulk("failed"), 0), "{failing}");
            failures += 1;
        }
    }
    assert!((10..30).contains(&failures), "{failures}");
}
