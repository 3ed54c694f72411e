//! A recorded role counts only while it holds, and servers report the conflicts that they cannot end.

use crate::mesh::{A, B, C, Mesh, assert_in_step, pair, port, seconds};

pub const LOG: &[&str] = &["--appendonly", "yes"];
pub const LOG_OF_COMMANDS: &[&str] = &["--appendonly", "yes", "--aof-use-rdb-preamble", "no"];
pub const SNAPSHOTS: &[&str] = &["--appendonly", "no", "--save", "3600 1"];
pub const OF_A: &[&str] = &["--replicaof", "primary", "7000"];

/// B follows A because its command line says so.
pub fn configured_pair(count: usize, settings: &[&str]) -> Mesh {
    let mut mesh = Mesh::of(count, settings);
    mesh.call(A, &["SET", "first", "1"]);
    mesh.restart(B, OF_A);
    mesh.run(seconds(2));
    mesh
}

/// A has handed its role to B, while both are still configured as before.
fn handed_over_pair(settings: &[&str]) -> Mesh {
    let mut mesh = configured_pair(2, settings);
    mesh.call(A, &["FAILOVER"]);
    mesh.run(seconds(2));
    mesh
}

pub fn conflict(mesh: &mut Mesh, at: usize) -> Option<String> {
    let info = mesh.text(at, &["INFO", "replication"]);
    info.lines().find_map(|line| line.strip_prefix("conflict0:")).map(str::to_owned)
}

#[test]
fn no_key_expires_during_the_final_snapshot() {
    let mut mesh = pair(SNAPSHOTS);
    mesh.call(A, &["SET", "volatile", "1", "PX", "1500"]);
    mesh.servers[A].hold_disk = true;
    mesh.send(A, &["SHUTDOWN"]);
    mesh.run(seconds(3));
    assert!(mesh.has_logged(A, "Saving the final RDB snapshot"));
    assert_eq!(mesh.text(B, &["DBSIZE"]), "2", "the replica has no write that the snapshot lacks");
}

#[test]
fn a_replica_tells_of_sentinels_that_take_it_for_the_primary() {
    let mut mesh = Mesh::of(2, &["--replica-announce-ip", "replica"]);
    mesh.replica_of(B, A);
    mesh.call(B, &["SUBSCRIBE", "__sentinel__:hello"]);
    mesh.another_client(B);
    let own_port = mesh.info(B, "tcp_port");
    for (host, is_conflict) in [("replica", true), ("other", false)] {
        mesh.call(B, &["PUBLISH", "__sentinel__:hello", &format!("s,1,id,0,main,{host},{own_port},0")]);
        mesh.run(seconds(12));
        assert_eq!(
            conflict(&mut mesh, B).is_some_and(|text| text.contains("FAILOVER TO replica")),
            is_conflict
        );
    }
}

#[test]
fn a_recorded_promotion_yields_to_the_configured_primary_that_has_succeeded_it() {
    for persistence in [SNAPSHOTS, LOG] {
        let mut mesh = handed_over_pair(persistence);
        mesh.call(B, &["SAVE"]);
        mesh.isolate(B);
        mesh.call(A, &["REPLICAOF", "NO", "ONE"]);
        mesh.call(A, &["SET", "newer", "1"]);
        mesh.restart(B, OF_A);
        assert!(mesh.text(B, &["SET", "stray", "1"]).starts_with("READONLY"));
        mesh.run(seconds(2));
        assert_in_step(&mut mesh, &[A, B]);
    }
}

#[test]
fn a_recorded_promotion_yields_to_a_configured_primary_that_leads_again_only_if_that_has_all_writes() {
    for has_missed_write in [false, true] {
        let mut mesh = configured_pair(2, LOG);
        mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
        mesh.call(B, &["SET", "later", "1"]);
        mesh.restart(A, &["--replicaof", "successor", &port(B)]);
        mesh.run(seconds(2));
        mesh.servers[A].disk.files.retain(|name, _| !name.contains("decisions"));
        mesh.restart(A, &[]);
        if has_missed_write {
            mesh.call(B, &["SET", "missed", "1"]);
        }
        mesh.restart(B, OF_A);
        mesh.run(seconds(12));
        if has_missed_write {
            assert_eq!(mesh.text(B, &["GET", "missed"]), "1");
            assert!(
                conflict(&mut mesh, A).is_some_and(|conflict| conflict.starts_with("kind=second-primary"))
            );
        } else {
            assert_in_step(&mut mesh, &[A, B]);
            assert_eq!(mesh.text(B, &["GET", "later"]), "1");
            assert!(!mesh.has_logged(A, "To end this"));
        }
    }
}

#[test]
fn a_frozen_copy_does_not_rejoin_the_original_that_has_all_its_writes() {
    let mut mesh = configured_pair(2, LOG);
    mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
    mesh.call(A, &["FLUSHALL"]);
    mesh.restart(B, OF_A);
    mesh.run(seconds(3));
    assert_eq!(mesh.text(B, &["GET", "first"]), "1");
}

#[test]
fn a_copy_that_was_split_off_stays_a_primary_and_both_say_so() {
    let mut mesh = configured_pair(2, LOG);
    mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
    mesh.call(B, &["SET", "own", "1"]);
    mesh.call(A, &["SET", "other", "1"]);
    mesh.run(seconds(2));
    mesh.restart(B, OF_A);
    mesh.run(seconds(3));
    assert_eq!(mesh.text(B, &["SET", "more", "1"]), "OK");
    for at in [A, B] {
        assert!(conflict(&mut mesh, at).is_some_and(|conflict| conflict.starts_with("kind=second-primary")));
    }
    mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
    mesh.run(seconds(7));
    assert_eq!([conflict(&mut mesh, A), conflict(&mut mesh, B)], [None, None]);
}

#[test]
fn a_recorded_replica_leads_if_its_successor_has_lost_its_disk() {
    for stale_reads in ["yes", "no"] {
        let mut mesh = handed_over_pair(&["--appendonly", "yes", "--replica-serve-stale-data", stale_reads]);
        mesh.call(B, &["SET", "later", "1"]);
        mesh.servers[B].disk.files.clear();
        mesh.restart(B, OF_A);
        mesh.restart(A, &[]);
        mesh.run(seconds(15));
        assert_eq!(mesh.info(A, "role"), "master");
        assert_eq!(mesh.text(B, &["GET", "later"]), "1");
    }
}

#[test]
fn a_successor_that_has_crashed_back_to_a_snapshot_catches_up_from_the_former_primary() {
    let mut mesh = handed_over_pair(SNAPSHOTS);
    mesh.call(B, &["SAVE"]);
    mesh.call(B, &["SET", "later", "1"]);
    mesh.run(seconds(1));
    mesh.call(A, &["SAVE"]);
    mesh.restart(A, &[]);
    mesh.restart(B, OF_A);
    mesh.run(seconds(8));
    assert_eq!(mesh.info(B, "role"), "master");
    assert_eq!(mesh.text(B, &["GET", "later"]), "1");
    assert_eq!([conflict(&mut mesh, A), conflict(&mut mesh, B)], [None, None]);
}

#[test]
fn a_recorded_role_ends_when_redis_writes_the_data() {
    for (seconds_after_decision, role) in [(60, "slave"), (-60, "master")] {
        let mut mesh = configured_pair(2, SNAPSHOTS);
        mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
        let written = (mesh.now.unix_seconds().saturating_add_signed(seconds_after_decision)).to_string();
        // An empty snapshot without a checksum, whose only field is the time.
        let parts: [&[u8]; 4] =
            [b"REDIS0010\xfa\x05ctime", &[written.len() as u8], written.as_bytes(), b"\xff\0\0\0\0\0\0\0\0"];
        mesh.servers[B].disk.files.insert("dump.rdb".to_owned(), parts.concat());
        mesh.isolate(A);
        mesh.restart(B, OF_A);
        mesh.run(seconds(1));
        assert_eq!(mesh.info(B, "role"), role);
    }
}

#[test]
fn a_former_primary_that_loses_its_record_is_reported_as_a_second_primary() {
    let mut mesh = handed_over_pair(LOG);
    mesh.restart(B, OF_A);
    mesh.run(seconds(10));
    assert_in_step(&mut mesh, &[B, A]);
    assert_eq!([conflict(&mut mesh, A), conflict(&mut mesh, B)], [None, None]);
    mesh.servers[A].disk.files.retain(|name, _| !name.contains("decisions"));
    mesh.restart(A, &[]);
    assert_eq!(mesh.text(B, &["SET", "later", "1"]), "OK");
    for _ in 0..3 {
        mesh.run(seconds(7));
        for at in [A, B] {
            let conflict = conflict(&mut mesh, at).expect("both report it");
            assert!(conflict.starts_with("kind=second-primary"), "{conflict}");
            assert!(conflict.ends_with(&format!(" {}", port(B))), "B has the later write: {conflict}");
        }
    }
    mesh.replica_of(A, B);
    mesh.run(seconds(7));
    assert_eq!(mesh.text(A, &["GET", "later"]), "1");
    assert_eq!([conflict(&mut mesh, A), conflict(&mut mesh, B)], [None, None]);
}

#[test]
fn replicas_of_each_other_name_the_one_with_all_writes() {
    let mut mesh = configured_pair(2, LOG);
    mesh.isolate(B);
    mesh.call(A, &["SET", "later", "1"]);
    mesh.replica_of(A, B);
    mesh.restart(B, OF_A);
    mesh.run(seconds(15));
    let reported = [A, B].map(|at| conflict(&mut mesh, at).expect("both wait for each other"));
    assert_eq!(reported[0], "kind=circle,with=primary:7001,send_to=self,command=REPLICAOF NO ONE");
    assert_eq!(reported[1], "kind=circle,with=primary:7000,send_to=primary:7000,command=REPLICAOF NO ONE");
    mesh.call(A, &["REPLICAOF", "NO", "ONE"]);
    mesh.run(seconds(3));
    assert_eq!(mesh.text(B, &["GET", "later"]), "1");
    assert_eq!([conflict(&mut mesh, A), conflict(&mut mesh, B)], [None, None]);
}

#[test]
fn a_recorded_replica_reports_that_its_successor_is_gone() {
    let mut mesh = handed_over_pair(LOG);
    mesh.isolate(B);
    mesh.restart(A, &[]);
    mesh.run(seconds(5));
    assert_eq!(conflict(&mut mesh, A), None);
    mesh.run(seconds(6));
    let reported = conflict(&mut mesh, A).expect("the successor has been away for long enough");
    assert!(reported.starts_with("kind=absent-successor") && reported.ends_with("command=REPLICAOF NO ONE"));
    mesh.call(A, &["REPLICAOF", "NO", "ONE"]);
    assert_eq!(mesh.text(A, &["SET", "later", "1"]), "OK");
    assert_eq!(conflict(&mut mesh, A), None);
}

#[test]
fn a_replica_whose_recorded_primary_is_gone_returns_to_the_configured_one_once_that_is_promoted() {
    let mut mesh = configured_pair(3, LOG);
    mesh.call(A, &["FAILOVER"]);
    mesh.run(seconds(2));
    mesh.restart(C, OF_A);
    mesh.replica_of(C, B);
    mesh.run(seconds(2));
    mesh.isolate(B);
    mesh.restart(A, &[]);
    mesh.restart(C, OF_A);
    mesh.run(seconds(12));
    assert_eq!(mesh.info(C, "master_port"), port(B));
    mesh.call(A, &["REPLICAOF", "NO", "ONE"]);
    mesh.run(seconds(4));
    assert_in_step(&mut mesh, &[A, C]);
}

#[test]
fn an_empty_replica_is_a_candidate_only_if_it_keeps_no_dataset() {
    for (keeps_dataset, priority) in [("yes", "0"), ("no", "100")] {
        let mut mesh = Mesh::of(2, &["--replica-keep-dataset", keeps_dataset]);
        mesh.isolate(A);
        mesh.restart(B, OF_A);
        assert_eq!(mesh.info(B, "slave_priority"), priority);
        assert_eq!(mesh.info(B, "replica_lacks_data"), "1");
    }
}

#[test]
fn a_sync_is_complete_only_when_it_is_saved() {
    let slow_saves = ["--appendonly", "no", "--save", "3600 1", "--rdb-key-save-delay", "5000000"];
    let mut mesh = Mesh::of(2, SNAPSHOTS);
    for key in ["one", "two", "three"] {
        mesh.call(A, &["SET", key, "1"]);
    }
    mesh.restart(B, &slow_saves);
    mesh.replica_of(B, A);
    mesh.run(seconds(2));
    assert_eq!(mesh.info(B, "master_link_status"), "up");
    assert_eq!(mesh.info(B, "slave_priority"), "0");
    assert!(mesh.text(B, &["READY"]).contains("has not saved"));

    mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
    mesh.restart(B, &[]);
    assert!(
        mesh.text(B, &["SET", "k", "v"]).starts_with("READONLY"),
        "it does not lead with an empty directory"
    );
    assert!(conflict(&mut mesh, B).is_some_and(|conflict| conflict.starts_with("kind=outdated-files")));

    mesh.replica_of(B, A);
    mesh.run(seconds(2));
    assert_eq!(mesh.text(B, &["READY"]), "OK");
    assert_eq!(mesh.info(B, "slave_priority"), "100");
}

#[test]
fn two_replicas_of_each_other_do_not_seem_healthy() {
    let mut mesh = pair(&[]);
    mesh.replica_of(A, B);
    mesh.run(seconds(3));
    assert_eq!(mesh.info(A, "master_link_status"), "down");
    assert_eq!(mesh.info(A, "master_in_circle"), "1");
    assert_ne!(mesh.info(A, "squall_health"), "ok");
    mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
    mesh.run(seconds(2));
    assert_in_step(&mut mesh, &[A, B]);
}

#[test]
fn a_recorded_primary_that_returns_empty_leaves_the_lead_to_the_configured_one() {
    let mut mesh = handed_over_pair(SNAPSHOTS);
    mesh.call(A, &["SAVE"]);
    mesh.isolate(B);
    mesh.restart(A, &[]);
    mesh.servers[B].disk.files.retain(|name, _| name.contains("decisions"));
    mesh.restart(B, OF_A);
    mesh.run(seconds(4));
    assert_eq!(mesh.info(A, "role"), "master");
    assert_eq!(mesh.text(B, &["GET", "first"]), "1");
}

#[test]
fn a_failover_to_a_server_that_already_leads_is_a_decision() {
    let mut mesh = pair(&[]);
    let before = mesh.info(A, "master_replid");
    mesh.call(A, &["REPLICAOF", "NO", "ONE"]);
    assert_eq!(mesh.info(A, "lineage_epoch"), "0", "an operator's script may repeat the command");
    mesh.call(A, &["CLIENT", "SETNAME", "sentinel-00000000-cmd"]);
    mesh.call(A, &["REPLICAOF", "NO", "ONE"]);
    mesh.call(A, &["SET", "later", "1"]);
    mesh.run(seconds(2));
    assert_ne!(mesh.info(A, "lineage_epoch"), "0");
    assert_eq!(mesh.info(A, "master_replid2"), before);
    assert_in_step(&mut mesh, &[A, B]);
    assert_eq!(mesh.info(A, "sync_full"), "1");
}

#[test]
fn the_messages_of_sentinels_are_no_writes_at_a_primary_at_its_replica_or_in_its_log() {
    let mut mesh = pair(LOG);
    mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
    mesh.replica_of(A, B);
    mesh.run(seconds(2));
    let count_ids_with_writes = |mesh: &mut Mesh, at| {
        let report = mesh.text(at, &["REPLCONF", "lineage", "standing=waits"]);
        let lineage = report.split(' ').find(|word| word.starts_with("lineage=")).expect("it has data");
        lineage.split(',').filter(|entry| entry.split(':').nth(2) != Some("-")).count()
    };
    let counts = |mesh: &mut Mesh| [A, B].map(|at| count_ids_with_writes(mesh, at));
    let before = counts(&mut mesh);
    mesh.call(B, &["PUBLISH", "__sentinel__:hello", "message"]);
    mesh.run(seconds(2));
    assert_eq!(counts(&mut mesh), before);
    mesh.restart(B, &[]);
    assert_eq!(counts(&mut mesh), before);
    mesh.call(B, &["SET", "key", "1"]);
    mesh.run(seconds(3));
    assert_eq!(counts(&mut mesh), before.map(|count| count + 1));
}
