//! Groups whose members run and answer heartbeats, while their disks hang, are full or have lost data.

use std::collections::BTreeMap;

use squall_clock::Nanos;
use squall_node::DiskQueue;
use squall_resp::Value;

use crate::common::MemoryDisk;
use crate::groups::{group, logs, members, millis, primary};
use crate::mesh::{A, B, C, Mesh, assert_in_step, seconds};

fn logging_group(fsync: &str) -> Mesh {
    group(&["--appendonly", "yes", "--appendfsync", fsync])
}

/// Sends a request over a new connection, and returns the reply.
fn ask_anew(mesh: &mut Mesh, at: usize, words: &[&str]) -> String {
    mesh.another_client(at);
    mesh.text(at, words)
}

/// Sends a write, and asserts that its connection is closed without a reply after `group-busy-timeout`, and no sooner.
#[track_caller]
fn assert_write_is_given_up(mesh: &mut Mesh) {
    mesh.send(A, &["SET", "unknown", "1"]);
    let client = mesh.client(A);
    mesh.run(seconds(5));
    assert!(!mesh.servers[A].closed.contains(&client), "{}", logs(mesh));
    mesh.run(seconds(6));
    assert!(mesh.servers[A].closed.contains(&client), "{}", logs(mesh));
    assert_eq!(mesh.reply(A), None);
}

#[test]
fn a_primary_whose_syncs_hang_is_replaced_and_says_why() {
    for fsync in ["everysec", "always"] {
        let mut mesh = logging_group(fsync);
        mesh.servers[A].hold_syncs = true;
        for _ in 0..2 {
            assert_eq!(mesh.text(A, &["SET", "early", "1"]), "OK", "the replicas are a majority");
            mesh.run(seconds(4));
        }
        assert_eq!(primary(&mut mesh), A);
        assert_eq!(mesh.text(A, &["READY"]), "OK", "it still serves");
        assert_eq!(mesh.info(A, "squall_health_cause"), "the disk of the append-only file hangs");
        mesh.run(seconds(6));
        assert_eq!(ask_anew(&mut mesh, A, &["READY"]), "NOTREADY the disk of the append-only file hangs");
        let next = primary(&mut mesh);
        assert_ne!(next, A, "{}", logs(&mesh));
        assert_eq!(mesh.text(next, &["INCR", "begun"]), "2");
        mesh.run(seconds(11));
        assert!(members(&mut mesh, next)[A].contains("stalled"), "{}", logs(&mesh));

        mesh.servers[A].hold_syncs = false;
        mesh.run(seconds(2));
        assert_eq!(mesh.text(A, &["READY"]), "OK");
        assert_eq!(mesh.info(next, "group_members_online"), "3");
        assert_in_step(&mut mesh, &[A, B, C]);
    }
}

#[test]
fn only_waitaof_waits_for_the_disk_of_a_primary_whose_replicas_have_the_write() {
    let mut mesh = logging_group("always");
    mesh.servers[A].hold_syncs = true;
    assert_eq!(mesh.text(A, &["INCR", "begun"]), "2");
    assert_eq!(mesh.text(A, &["GET", "begun"]), "2");
    let local_copies = |reply| match reply {
        Some(Value::Array(counts)) => counts.into_iter().next(),
        _ => None,
    };
    assert_eq!(local_copies(mesh.try_call(A, &["WAITAOF", "0", "0", "0"])), Some(Value::Integer(0)));
    assert_eq!(mesh.try_call(A, &["WAITAOF", "1", "0", "0"]), None);
    mesh.servers[A].hold_syncs = false;
    mesh.run(millis(1));
    assert_eq!(local_copies(mesh.reply(A)), Some(Value::Integer(1)));
}

#[test]
fn the_copy_of_a_primary_counts_only_when_it_is_synced() {
    let mut mesh = logging_group("always");
    mesh.isolate(C);
    mesh.servers[A].hold_syncs = true;
    assert_eq!(mesh.try_call(A, &["INCR", "begun"]), None);
    mesh.servers[A].hold_syncs = false;
    mesh.run(millis(1));
    assert_eq!(mesh.reply(A), Some(Value::Integer(2)));
}

#[test]
fn writers_wait_while_the_log_of_their_primary_is_far_behind() {
    let mut mesh = logging_group("always");
    mesh.servers[A].hold_syncs = true;
    let value = "v".repeat(200_000);
    let answered = (0..60).take_while(|_| mesh.try_call(A, &["SET", "k", &value]).is_some()).count();
    assert!((40..45).contains(&answered), "{answered}");
    mesh.servers[A].hold_syncs = false;
    mesh.run(millis(200));
    assert_eq!(mesh.reply(A), Some(Value::Simple("OK".into())));
}

#[track_caller]
fn assert_nobody_has_exited(mesh: &Mesh) {
    assert!([A, B, C].iter().all(|at| !mesh.has_logged(*at, "exit 1")), "{}", logs(mesh));
}

#[test]
fn a_primary_whose_disk_is_full_hands_its_role_over_and_stays() {
    let mut mesh = logging_group("always");
    mesh.servers[A].disk.is_full = true;
    assert_eq!(mesh.text(A, &["INCR", "begun"]), "2");
    mesh.run(seconds(5));
    mesh.another_client(A);
    let next = primary(&mut mesh);
    assert_ne!(next, A, "{}", logs(&mesh));
    assert_eq!(mesh.text(next, &["INCR", "begun"]), "3");
    mesh.servers[A].disk.is_full = false;
    mesh.run(seconds(10));
    assert_nobody_has_exited(&mesh);
    assert_in_step(&mut mesh, &[A, B, C]);
}

#[test]
fn a_member_whose_disk_is_full_exits_at_a_signal_and_claims_no_orderly_end() {
    // Without a write, the log is sound and only `group.conf` fails.
    for has_write in [false, true] {
        let mut mesh = logging_group("always");
        mesh.servers[C].disk.is_full = true;
        if has_write {
            assert_eq!(mesh.text(A, &["INCR", "begun"]), "2");
        }
        mesh.servers[C].node.terminate(mesh.now);
        mesh.settle();
        mesh.run(seconds(2));
        assert!(mesh.has_logged(C, "exit 0"), "{}", logs(&mesh));
        let file = String::from_utf8_lossy(&mesh.servers[C].disk.files["group.conf"]).into_owned();
        assert!(!file.contains("stopped"), "{file}");
        mesh.servers[C].disk.is_full = false;
        mesh.restart(C, &[]);
        mesh.run(seconds(5));
        assert_in_step(&mut mesh, &[A, B, C]);
    }
}

#[test]
fn members_outlast_full_disks_also_at_their_start() {
    let mut mesh = logging_group("always");
    mesh.servers.iter_mut().for_each(|server| server.disk.is_full = true);
    assert_eq!(mesh.try_call(A, &["SET", "k", "v"]), None);
    mesh.run(seconds(3));
    assert_nobody_has_exited(&mesh);
    // C cannot even write the first base of its log.
    mesh.servers[C].disk = MemoryDisk::default();
    mesh.servers[C].disk.is_full = true;
    for at in [A, B, C] {
        mesh.restart(at, &[]);
    }
    mesh.run(seconds(3));
    mesh.servers.iter_mut().for_each(|server| server.disk.is_full = false);
    mesh.run(seconds(15));
    assert_nobody_has_exited(&mesh);
    [A, B, C].into_iter().for_each(|at| mesh.another_client(at));
    let next = primary(&mut mesh);
    assert_eq!(mesh.text(next, &["INCR", "begun"]), "2", "{}", logs(&mesh));
    assert_eq!(mesh.info(next, "group_members_online"), "3");
}

#[test]
fn after_a_failed_sync_a_member_acknowledges_nothing_until_it_has_a_new_base() {
    let mut mesh = logging_group("always");
    mesh.isolate(C);
    mesh.servers[B].hold_syncs = true;
    assert_eq!(mesh.try_call(A, &["INCR", "begun"]), None);
    mesh.servers[B].hold_disk = true;
    let failed_at = mesh.servers[B].disk.log.len();
    mesh.servers[B].disk.fail_at = Some(failed_at);
    for _ in 0..25 {
        mesh.perform_first(B, |request| matches!(request.queue, DiskQueue::Log | DiskQueue::LogSync));
        mesh.run(millis(100));
    }
    assert!(mesh.has_logged(B, "Syncing the append-only file"), "{}", logs(&mesh));
    assert!(mesh.servers[B].disk.log[failed_at + 1..].contains(&"Sync".to_owned()));
    assert_eq!(mesh.reply(A), None, "the later sync proves nothing");
    mesh.servers[B].hold_syncs = false;
    mesh.servers[B].hold_disk = false;
    mesh.run(seconds(2));
    assert_eq!(mesh.reply(A), Some(Value::Integer(2)), "{}", logs(&mesh));
    assert_nobody_has_exited(&mesh);
}

#[test]
fn a_member_whose_syncs_hang_does_not_stand_for_election() {
    for (hanging, healthy) in [(B, C), (C, B)] {
        let mut mesh = logging_group("always");
        mesh.servers[hanging].hold_syncs = true;
        assert_eq!(mesh.text(A, &["SET", "k", "v"]), "OK");
        mesh.run(seconds(11));
        mesh.isolate(A);
        mesh.run(seconds(2));
        assert_eq!(primary(&mut mesh), healthy, "{}", logs(&mesh));
    }
}

#[test]
fn a_primary_refuses_requests_while_no_majority_stores_writes() {
    for is_full in [true, false] {
        let mut mesh = logging_group("everysec");
        let term = mesh.info(A, "group_term");
        let set_broken = |mesh: &mut Mesh, at: usize, is_broken: bool| {
            mesh.servers[at].disk.is_full = is_broken && is_full;
            mesh.servers[at].hold_disk = is_broken && !is_full;
        };
        set_broken(&mut mesh, B, true);
        set_broken(&mut mesh, C, true);
        assert_write_is_given_up(&mut mesh);
        for request in [&["SET", "refused", "1"][..], &["GET", "begun"]] {
            let reply = ask_anew(&mut mesh, A, request);
            assert!(reply.starts_with("MASTERDOWN The group cannot commit writes"), "{reply}");
        }
        assert!(mesh.text(A, &["READY"]).starts_with("NOTREADY no majority of the group stores writes"));
        assert!(mesh.text(A, &["SENTINEL", "CKQUORUM", "mymaster"]).starts_with("NOQUORUM 1 usable"));
        for at in [A, B] {
            assert_eq!(mesh.info(at, "group_state"), "stalled");
            assert_eq!(mesh.info(at, "group_members_online"), "1");
        }
        assert!(mesh.has_logged(A, "The member h:7001 answers, but stores no writes"));

        set_broken(&mut mesh, C, false);
        mesh.run(seconds(3));
        assert_eq!(mesh.text(A, &["INCR", "begun"]), "2", "{}", logs(&mesh));
        assert_eq!(mesh.text(A, &["EXISTS", "refused"]), "0");
        assert_eq!(mesh.text(A, &["READY"]), "OK");
        assert!(mesh.text(B, &["READY"]).starts_with("NOTREADY"));
        assert_eq!(mesh.info(A, "group_term"), term, "an election would have changed nothing");
    }
}

#[test]
fn reads_get_an_error_when_all_disks_are_full() {
    let mut mesh = logging_group("everysec");
    for at in [A, B, C] {
        mesh.servers[at].disk.is_full = true;
    }
    mesh.send(A, &["SET", "k", "v"]);
    mesh.run(seconds(12));
    let reply = ask_anew(&mut mesh, A, &["GET", "begun"]);
    assert!(reply.starts_with("MASTERDOWN"), "{reply}");
}

#[test]
fn slow_disks_that_make_progress_cause_neither_a_failover_nor_an_error() {
    let mut mesh = logging_group("always");
    let term = mesh.info(A, "group_term");
    let hold_syncs = |mesh: &mut Mesh, holds: bool| {
        mesh.servers.iter_mut().for_each(|server| server.hold_syncs = holds);
    };
    for count in 1..5 {
        hold_syncs(&mut mesh, true);
        mesh.send(A, &["INCR", "count"]);
        mesh.run(seconds(8));
        hold_syncs(&mut mesh, false);
        mesh.run(millis(1));
        assert_eq!(mesh.reply(A), Some(Value::Integer(count)), "{}", logs(&mesh));
    }
    assert_eq!(mesh.info(A, "group_term"), term);
}

#[test]
fn a_plain_primary_says_that_its_disk_hangs() {
    let mut mesh = Mesh::of(1, &["--appendonly", "yes"]);
    mesh.servers[A].hold_syncs = true;
    assert_eq!(mesh.text(A, &["SET", "k", "v"]), "OK");
    mesh.run(seconds(2));
    assert_eq!(mesh.text(A, &["READY"]), "OK");
    mesh.run(seconds(4));
    assert_eq!(mesh.text(A, &["READY"]), "NOTREADY the disk of the append-only file hangs");
    assert_ne!(mesh.info(A, "aof_disk_hang_seconds"), "0");
    assert!(mesh.has_logged(A, "The disk of the append-only file hangs"));
    mesh.servers[A].hold_syncs = false;
    mesh.run(seconds(1));
    assert_eq!(mesh.text(A, &["READY"]), "OK");
    assert!(mesh.has_logged(A, "answers again"));
}

const INCREMENT: &str = "appendonlydir/appendonly.aof.1.incr.aof";

/// A and B commit a write without C, and `time_to_crash` later they fail. `damage` gets B's files, and the length that
/// its log had before the write. Asserts that B does not elect C, so that the write survives.
#[track_caller]
fn assert_damaged_member_has_no_vote(
    time_to_crash: Nanos,
    settings: &[&str],
    damage: impl FnOnce(&mut BTreeMap<String, Vec<u8>>, usize),
) {
    let mut mesh = logging_group("always");
    assert_eq!(mesh.text(B, &["SAVE"]), "OK");
    mesh.isolate(C);
    let length = mesh.servers[B].disk.files[INCREMENT].len();
    assert_eq!(mesh.text(A, &["SET", "acknowledged", "1"]), "OK");
    mesh.run(time_to_crash);
    mesh.isolate(A);
    damage(&mut mesh.servers[B].disk.files, length);
    mesh.restart(B, settings);
    mesh.servers[C].isolated = false;
    mesh.run(seconds(3));
    assert_eq!(mesh.info(C, "group_state"), "no-primary", "{}", logs(&mesh));

    mesh.servers[A].isolated = false;
    mesh.run(seconds(3));
    assert_eq!(ask_anew(&mut mesh, A, &["GET", "acknowledged"]), "1", "{}", logs(&mesh));
    assert_eq!(mesh.text(B, &["READY"]), "OK");
}

#[test]
fn a_member_whose_log_was_cut_has_no_vote() {
    assert_damaged_member_has_no_vote(Nanos::ZERO, &[], |files, length| {
        files.get_mut(INCREMENT).unwrap().truncate(length);
    });
    // A power loss may take the file that is never synced.
    assert_damaged_member_has_no_vote(millis(1200), &[], |files, length| {
        files.get_mut(INCREMENT).unwrap().truncate(length);
        files.remove("group.position").unwrap();
    });
}

#[test]
fn a_member_with_a_damaged_log_says_how_to_restore_it() {
    let mut mesh = logging_group("always");
    for key in ["damaged", "later", "last"] {
        assert_eq!(mesh.text(A, &["SET", key, "1"]), "OK");
    }
    let log = mesh.servers[B].disk.files.get_mut(INCREMENT).unwrap();
    let at = log.windows(7).position(|part| part == b"damaged").unwrap();
    log[at] = b'D';
    mesh.restart(B, &[]);
    assert!(mesh.has_logged(B, "move all files out of its directory"), "{}", logs(&mesh));
    assert!(!mesh.has_logged(B, "--fix"));
}

#[test]
fn a_member_whose_log_has_lost_its_base_gets_a_full_sync() {
    let mut mesh = logging_group("everysec");
    assert_eq!(mesh.text(A, &["SET", "in the base", "1"]), "OK");
    mesh.call(B, &["BGREWRITEAOF"]);
    mesh.run(seconds(2));
    let manifest = mesh.servers[B].disk.files.get_mut("appendonlydir/appendonly.aof.manifest").unwrap();
    let lines = manifest.split_inclusive(|byte| *byte == b'\n').filter(|line| !line.ends_with(b"type b\n"));
    *manifest = lines.flatten().copied().collect();
    mesh.restart(B, &[]);
    mesh.run(seconds(10));
    assert!(mesh.has_logged(B, "has lost data before its end"), "{}", logs(&mesh));
    assert_in_step(&mut mesh, &[A, B, C]);
}

#[test]
fn a_member_that_loads_a_snapshot_in_place_of_its_log_has_no_vote() {
    assert_damaged_member_has_no_vote(Nanos::ZERO, &[], |files, _| {
        files.retain(|name, _| !name.starts_with("appendonlydir"));
    });
    assert_damaged_member_has_no_vote(Nanos::ZERO, &["--appendonly", "no"], |_, _| {});
}

#[test]
fn a_member_with_its_whole_log_keeps_its_vote_through_a_crash() {
    let mut mesh = logging_group("always");
    assert_eq!(mesh.text(A, &["SET", "k", "v"]), "OK");
    mesh.run(seconds(2));
    mesh.isolate(A);
    mesh.restart(B, &[]);
    mesh.restart(C, &[]);
    mesh.run(seconds(2));
    let next = primary(&mut mesh);
    assert_eq!(mesh.text(next, &["GET", "k"]), "v");
}

/// B's disk is saved, and A and B then commit a write without C. A is cut off, and B starts from what `restore` makes of
/// the saved disk.
fn restart_from_an_older_disk(restore: impl FnOnce(&mut MemoryDisk)) -> Mesh {
    let mut mesh = logging_group("always");
    mesh.run(seconds(2));
    let mut older = mesh.servers[B].disk.clone();
    mesh.isolate(C);
    assert_eq!(mesh.text(A, &["SET", "acknowledged", "1"]), "OK");
    mesh.run(seconds(2));
    mesh.isolate(A);
    restore(&mut older);
    mesh.servers[B].disk = older;
    mesh.restart(B, &[]);
    mesh.servers[C].isolated = false;
    mesh.run(seconds(3));
    mesh
}

fn give_new_inodes(disk: &mut MemoryDisk) {
    disk.inodes.values_mut().for_each(|inode| *inode += 1_000);
}

fn discarded_writes(mesh: &Mesh, at: usize) -> Option<&Vec<u8>> {
    let mut files = mesh.servers[at].disk.files.iter();
    files.find(|(name, _)| name.starts_with("discarded-writes-")).map(|(_, content)| content)
}

#[test]
fn a_member_that_starts_from_a_copy_of_its_directory_has_no_vote() {
    let mut mesh = restart_from_an_older_disk(give_new_inodes);
    assert_eq!(mesh.info(C, "group_state"), "no-primary", "{}", logs(&mesh));
    mesh.servers[A].isolated = false;
    mesh.run(seconds(3));
    assert_eq!(ask_anew(&mut mesh, A, &["GET", "acknowledged"]), "1", "{}", logs(&mesh));
    assert!(mesh.has_logged(B, "has all data again"), "{}", logs(&mesh));
    assert_eq!([A, B, C].map(|at| discarded_writes(&mesh, at)), [None; 3]);
}

#[test]
fn a_group_goes_on_after_all_directories_have_moved() {
    let mut mesh = logging_group("always");
    mesh.isolate(C);
    assert_eq!(mesh.text(A, &["SET", "acknowledged", "1"]), "OK");
    for at in [A, B, C] {
        give_new_inodes(&mut mesh.servers[at].disk);
        mesh.restart(at, &[]);
    }
    mesh.run(seconds(5));
    let next = primary(&mut mesh);
    assert_eq!(mesh.text(next, &["GET", "acknowledged"]), "1", "{}", logs(&mesh));
    assert_in_step(&mut mesh, &[A, B, C]);
}

/// A snapshot of a volume keeps the inodes, so B does elect a primary that lacks the write.
#[test]
fn a_member_sets_committed_writes_aside_before_it_discards_them() {
    for restarts in [0, 2] {
        let mut mesh = restart_from_an_older_disk(|_| {});
        for _ in 0..restarts {
            mesh.restart(A, &[]);
            mesh.isolate(A);
            mesh.run(seconds(1));
        }
        mesh.servers[A].isolated = false;
        mesh.run(seconds(5));
        // A has disconnected its clients when it ceased to be the primary.
        mesh.another_client(A);
        assert_in_step(&mut mesh, &[A, B, C]);
        let saved = discarded_writes(&mesh, A).unwrap_or_else(|| panic!("{}", logs(&mesh)));
        assert!(saved.windows(12).any(|part| part == b"acknowledged"));
        assert_eq!(mesh.info(A, "discarded_copies"), "1");
    }
}

#[test]
fn a_former_primary_sets_no_uncommitted_writes_aside() {
    let mut mesh = logging_group("always");
    mesh.run(seconds(2));
    mesh.isolate(A);
    mesh.send(A, &["SET", "uncommitted", "1"]);
    mesh.run(seconds(3));
    mesh.restart(A, &[]);
    mesh.run(seconds(3));
    assert_in_step(&mut mesh, &[A, B, C]);
    assert_eq!(discarded_writes(&mesh, A), None);
}
