//! A key that moves to another shard is on the disks there before its source deletes it. `power-cut-swarm` cuts the power at
//! any moment; these tests show each step and each file.

use squall_resp::Value;

use crate::mesh::{A, B, C, Mesh, port, seconds};

/// The slot of the key `b`.
const SLOT: &str = "3300";
const SNAPSHOTS: &[&str] = &["--appendonly", "no", "--save", "3600 1"];
const LOG: &[&str] = &["--appendonly", "yes"];

/// A has the key `b` and all slots but one. B has that slot, and C replicates B. All have saved. Also returns the ids of A
/// and B.
fn cluster(persistence: &[&str]) -> (Mesh, [String; 2]) {
    let mut mesh = Mesh::of(3, &[&["--cluster-enabled", "yes"], persistence].concat());
    mesh.call(A, &["CLUSTER", "ADDSLOTSRANGE", "1", "16383"]);
    mesh.call(B, &["CLUSTER", "ADDSLOTS", "0"]);
    [B, C].into_iter().for_each(|at| drop(mesh.call(A, &["CLUSTER", "MEET", "10.0.0.1", &port(at)])));
    mesh.run(seconds(5));
    let ids = [A, B].map(|at| mesh.text(at, &["CLUSTER", "MYID"]));
    mesh.call(C, &["CLUSTER", "REPLICATE", &ids[B]]);
    mesh.run(seconds(3));
    mesh.call(A, &["SET", "b", "saved"]);
    [A, B, C].into_iter().for_each(|at| assert_eq!(mesh.text(at, &["SAVE"]), "OK"));
    (mesh, ids)
}

fn move_slot(mesh: &mut Mesh, to: &str) {
    assert_eq!(mesh.text(A, &["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOT, SLOT, "NODE", to]), "OK");
    mesh.run(seconds(1));
}

fn open_slot(mesh: &mut Mesh, [a, b]: &[String; 2]) {
    assert_eq!(mesh.text(B, &["CLUSTER", "SETSLOT", SLOT, "IMPORTING", a]), "OK");
    assert_eq!(mesh.text(A, &["CLUSTER", "SETSLOT", SLOT, "MIGRATING", b]), "OK");
}

fn files(mesh: &Mesh, at: usize, part: &str) -> Vec<String> {
    mesh.servers[at].disk.files.keys().filter(|name| name.contains(part)).cloned().collect()
}

/// What a server that starts with a copy of these files has under the key `b`.
fn value_in(mesh: &Mesh, at: usize, snapshot: &str) -> Value {
    let mut reader = Mesh::of(1, &[SNAPSHOTS, &["--dbfilename", snapshot]].concat());
    reader.servers[A].disk.files.clone_from(&mesh.servers[at].disk.files);
    reader.restart(A, &[]);
    reader.call(A, &["GET", "b"])
}

#[test]
fn a_target_with_snapshots_logs_what_it_imports_and_later_saves_it() {
    for persistence in [SNAPSHOTS, &["--save", ""]] {
        let (mut mesh, [_, b]) = cluster(persistence);
        move_slot(&mut mesh, &b);
        assert_eq!(mesh.text(A, &["DBSIZE"]), "0");
        for at in [B, C] {
            assert_eq!(files(&mesh, at, ".import-").len(), 1);
            assert_eq!(value_in(&mesh, at, "dump.rdb"), Value::Bulk("saved".into()));
        }
        // A snapshot in the meantime continues the log in another file.
        assert_eq!(mesh.text(B, &["SAVE"]), "OK");
        mesh.call(B, &["SET", "b", "later"]);
        assert!(matches!(&files(&mesh, B, ".import-")[..], [file] if file.ends_with("-2.aof")));
        assert_eq!(value_in(&mesh, B, "dump.rdb"), Value::Bulk("later".into()));
        mesh.run(seconds(15));
        for at in [B, C] {
            assert_eq!(files(&mesh, at, ".import-"), [""; 0]);
            assert_eq!(value_in(&mesh, at, "dump.rdb"), Value::Bulk("later".into()));
        }
    }
}

#[test]
fn a_node_without_persistence_writes_no_file_for_a_move() {
    let mut mesh = Mesh::of(2, &["--cluster-enabled", "yes"]);
    mesh.call(A, &["CLUSTER", "ADDSLOTSRANGE", "1", "16383"]);
    mesh.call(B, &["CLUSTER", "ADDSLOTS", "0"]);
    mesh.call(A, &["CLUSTER", "MEET", "10.0.0.1", &port(B)]);
    mesh.run(seconds(5));
    mesh.call(A, &["SET", "b", "1"]);
    let b = mesh.text(B, &["CLUSTER", "MYID"]);
    move_slot(&mut mesh, &b);
    assert_eq!(mesh.text(B, &["GET", "b"]), "1");
    assert_eq!(files(&mesh, B, "dump"), [""; 0]);
}

#[test]
fn the_source_keeps_a_slot_until_the_disks_of_the_target_and_of_its_replica_have_it() {
    for (persistence, slow) in [(SNAPSHOTS, B), (SNAPSHOTS, C), (LOG, B), (LOG, C)] {
        let (mut mesh, [_, b]) = cluster(persistence);
        mesh.servers[slow].hold_disk = true;
        move_slot(&mut mesh, &b);
        assert_eq!(mesh.text(A, &["GET", "b"]), "saved", "and requests are not paused meanwhile");
        mesh.servers[slow].hold_disk = false;
        mesh.run(seconds(2));
        assert_eq!(mesh.text(B, &["GET", "b"]), "saved");
    }
}

#[test]
fn migrate_keeps_a_key_until_the_disks_of_the_target_and_of_its_replica_have_it() {
    for (persistence, slow) in [(SNAPSHOTS, B), (SNAPSHOTS, C), (LOG, B), (LOG, C)] {
        let (mut mesh, ids) = cluster(persistence);
        open_slot(&mut mesh, &ids);
        mesh.servers[slow].hold_disk = true;
        assert_eq!(mesh.try_call(A, &["MIGRATE", "10.0.0.1", &port(B), "b", "0", "5000"]), None);
        mesh.run(seconds(1));
        assert_eq!(mesh.reply(A), None);
        mesh.servers[slow].hold_disk = false;
        mesh.run(seconds(1));
        assert_eq!(mesh.reply(A), Some(Value::Simple("OK".into())));
    }
}

#[test]
fn keys_stay_at_the_source_while_the_disk_of_the_target_is_full() {
    let (mut mesh, ids) = cluster(SNAPSHOTS);
    mesh.call(B, &["CONFIG", "SET", "stop-writes-on-bgsave-error", "no"]);
    mesh.servers[B].disk.is_full = true;
    move_slot(&mut mesh, &ids[B]);
    let status = mesh.text(A, &["CLUSTER", "GETSLOTMIGRATIONS"]);
    assert!(status.contains("cannot write the keys to its disk: No space left"), "{status}");
    mesh.call(A, &["CLUSTER", "CANCELSLOTMIGRATIONS"]);
    mesh.run(seconds(1));
    assert!(mesh.text(B, &["CLUSTER", "SETSLOT", SLOT, "IMPORTING", &ids[A]]).starts_with("MISCONF"));
    assert_eq!(mesh.text(A, &["CLUSTER", "SETSLOT", SLOT, "MIGRATING", &ids[B]]), "OK");
    assert!(mesh.text(A, &["MIGRATE", "10.0.0.1", &port(B), "b", "0", "5000"]).starts_with("IOERR"));
    assert_eq!(mesh.text(A, &["GET", "b"]), "saved");
}

#[test]
fn a_replica_with_a_full_disk_does_not_stop_a_move() {
    let (mut mesh, [_, b]) = cluster(SNAPSHOTS);
    mesh.servers[C].disk.is_full = true;
    move_slot(&mut mesh, &b);
    assert_eq!(mesh.text(B, &["GET", "b"]), "saved");
}

#[test]
fn loaded_keys_of_other_nodes_stay_while_they_cannot_be_set_aside() {
    let (mut mesh, [_, b]) = cluster(SNAPSHOTS);
    move_slot(&mut mesh, &b);
    // A's snapshot is older than the move, and its disk is full when it returns.
    mesh.servers[A].disk.is_full = true;
    mesh.restart(A, &["--cluster-config-save-behavior", "best-effort"]);
    mesh.run(seconds(3));
    assert_eq!(mesh.text(A, &["DBSIZE"]), "1");
    assert!(mesh.has_logged(A, "The keys cannot be set aside, and stay"));
}

#[test]
fn loaded_keys_of_other_nodes_are_set_aside_once_before_they_are_deleted() {
    let (mut mesh, [_, b]) = cluster(SNAPSHOTS);
    move_slot(&mut mesh, &b);
    for _ in 0..2 {
        mesh.restart(A, &[]);
        mesh.run(seconds(3));
        assert_eq!(mesh.text(A, &["DBSIZE"]), "0");
    }
    let [file] = &files(&mesh, A, "foreign-keys-")[..] else { panic!("the second start finds no such keys") };
    assert_eq!(value_in(&mesh, A, file), Value::Bulk("saved".into()));
}

/// All nodes restart after each step of a move in turn, and the source has not saved its last write.
#[test]
fn a_target_that_restarts_sets_its_copy_aside_if_the_source_keeps_the_slot() {
    let mut failed_moves = 0;
    for steps in 1..30 {
        let (mut mesh, [_, b]) = cluster(SNAPSHOTS);
        mesh.call(A, &["SET", "b", "later"]);
        mesh.send(A, &["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOT, SLOT, "NODE", &b]);
        (0..steps).for_each(|_| _ = mesh.step(usize::MAX));
        let was_copied = value_in(&mesh, B, "dump.rdb") == Value::Bulk("later".into());
        let disks = [A, B, C].map(|at| (at, mesh.servers[at].disk.clone()));
        [A, B, C].into_iter().for_each(|at| mesh.isolate(at));
        for (at, disk) in disks {
            mesh.servers[at].disk = disk;
            mesh.restart(at, &[]);
        }
        mesh.run(seconds(5));
        if mesh.text(B, &["GET", "b"]) == "later" {
            break;
        }
        assert_eq!([A, B].map(|at| mesh.text(at, &["DBSIZE"])), ["1", "0"], "after {steps} steps");
        let kept = Vec::from_iter(files(&mesh, B, "foreign-keys-").iter().map(|it| value_in(&mesh, B, it)));
        assert_eq!(
            kept,
            Vec::from_iter(was_copied.then(|| Value::Bulk("later".into()))),
            "after {steps} steps"
        );
        failed_moves += usize::from(was_copied);
    }
    assert!(failed_moves > 0);
}

#[test]
fn moved_keys_survive_a_restart_that_forgets_config_set_appendonly() {
    let (mut mesh, [_, b]) = cluster(SNAPSHOTS);
    assert_eq!(mesh.text(B, &["CONFIG", "SET", "appendonly", "yes"]), "OK");
    move_slot(&mut mesh, &b);
    assert_eq!(value_in(&mesh, B, "dump.rdb"), Value::Bulk("saved".into()));
}

#[test]
fn a_replica_remembers_an_open_slot_through_a_restart() {
    let (mut mesh, [a, _]) = cluster(LOG);
    assert_eq!(mesh.text(B, &["CLUSTER", "SETSLOT", "0", "MIGRATING", &a]), "OK");
    mesh.isolate(B);
    mesh.restart(C, &[]);
    assert!(mesh.text(C, &["CLUSTER", "NODES"]).contains(&format!("[0->-{a}]")));
}

#[test]
fn a_replica_that_is_promoted_with_an_old_snapshot_deletes_the_keys_that_have_moved_on() {
    let (mut mesh, [a, b]) = cluster(SNAPSHOTS);
    move_slot(&mut mesh, &b);
    // The import log has ended with a snapshot that has the key.
    mesh.run(seconds(15));
    assert_eq!(mesh.text(B, &["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOT, SLOT, "NODE", &a]), "OK");
    mesh.run(seconds(3));
    mesh.isolate(B);
    mesh.restart(C, &[]);
    assert_eq!(mesh.text(C, &["DBSIZE"]), "1");
    assert_eq!(mesh.text(C, &["CLUSTER", "FAILOVER", "TAKEOVER"]), "OK");
    mesh.run(seconds(10));
    assert_eq!(mesh.text(C, &["DBSIZE"]), "0");
    assert_eq!(files(&mesh, C, "foreign-keys-").len(), 1);
}

#[test]
fn a_target_with_a_full_disk_says_so_when_a_slot_is_opened() {
    for persistence in [SNAPSHOTS, LOG] {
        let (mut mesh, [a, _]) = cluster(persistence);
        mesh.servers[B].disk.is_full = true;
        for _ in 0..2 {
            mesh.send(B, &["CLUSTER", "SETSLOT", SLOT, "IMPORTING", &a]);
            mesh.run(seconds(10));
            let reply = format!("{:?}", mesh.reply(B));
            assert!(reply.contains("MISCONF") && reply.contains("No space left"), "{persistence:?}: {reply}");
        }
    }
}
