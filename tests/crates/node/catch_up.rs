//! A restarted primary fetches what its replicas have before it leads.

use squall_clock::Nanos;

use crate::copies::copies;
use crate::lineage::{LOG, LOG_OF_COMMANDS, OF_A, SNAPSHOTS, configured_pair, conflict};
use crate::mesh::{A, B, C, Mesh, assert_in_step, pair, seconds};

/// Lets A write the key `later`, and then takes that write out of its files.
fn lose_a_write(mesh: &mut Mesh, value: &str) {
    mesh.call(A, &["SAVE"]);
    let files = mesh.servers[A].disk.files.clone();
    mesh.call(A, &["SELECT", "2"]);
    mesh.call(A, &["SET", "later", value]);
    mesh.run(seconds(1));
    mesh.servers[A].disk.files = files;
}

fn has_later_write(mesh: &mut Mesh, at: usize) -> bool {
    assert_eq!(mesh.text(at, &["SELECT", "2"]), "OK");
    mesh.text(at, &["EXISTS", "later"]) == "1"
}

#[test]
fn a_restarted_primary_gets_back_what_its_replica_has() {
    for persistence in [SNAPSHOTS, LOG, LOG_OF_COMMANDS] {
        for exceeds_backlog in [false, true] {
            let mut mesh = configured_pair(2, persistence);
            lose_a_write(&mut mesh, &"x".repeat(if exceeds_backlog { 3 << 20 } else { 1 }));
            mesh.restart(A, &[]);
            mesh.run(seconds(3));
            assert_eq!(mesh.info(A, "role"), "master");
            assert!(has_later_write(&mut mesh, A), "{persistence:?}");
            assert_in_step(&mut mesh, &[A, B]);
            assert_eq!(mesh.info(A, "sync_full"), "0", "the replica continues where it was");
            assert_eq!(mesh.info(A, "lineage_epoch"), "0", "this is no promotion");
            assert_eq!(copies(&mesh, A).len(), usize::from(exceeds_backlog), "replaced files are kept");
            assert!(copies(&mesh, B).is_empty());
            if persistence != SNAPSHOTS || exceeds_backlog {
                mesh.isolate(B);
                mesh.restart(A, &["--catch-up-timeout", "0"]);
                assert!(has_later_write(&mut mesh, A), "its own files have the write now");
            }
        }
    }
}

#[test]
fn a_primary_waits_for_all_replicas_and_takes_the_best() {
    let mut mesh = configured_pair(3, SNAPSHOTS);
    mesh.replica_of(C, A);
    mesh.run(seconds(2));
    mesh.isolate(B);
    lose_a_write(&mut mesh, "1");
    mesh.servers[B].isolated = false;
    mesh.run(seconds(0));
    mesh.isolate(C);
    mesh.restart(A, &[]);
    mesh.run(seconds(5));
    for words in [&["GET", "first"][..], &["SET", "first", "2"], &["PING"]] {
        assert!(mesh.text(A, words).starts_with("LOADING"), "{words:?}");
    }
    assert_eq!([mesh.info(A, "role"), mesh.info(A, "loading")], ["master", "1"]);
    mesh.servers[C].isolated = false;
    mesh.run(seconds(3));
    assert!(has_later_write(&mut mesh, A));
    assert_in_step(&mut mesh, &[A, B, C]);
}

#[test]
fn an_absent_replica_is_awaited_once_and_keeps_its_writes_in_a_copy() {
    let mut mesh = configured_pair(2, SNAPSHOTS);
    lose_a_write(&mut mesh, "1");
    mesh.isolate(B);
    mesh.restart(A, &[]);
    mesh.run(seconds(9));
    assert!(mesh.text(A, &["GET", "first"]).starts_with("LOADING"));
    mesh.run(seconds(2));
    assert_eq!(mesh.text(A, &["GET", "first"]), "1");
    mesh.restart(A, &[]);
    assert_eq!(mesh.text(A, &["SET", "other", "1"]), "OK");
    mesh.servers[B].isolated = false;
    mesh.run(seconds(3));
    assert_in_step(&mut mesh, &[A, B]);
    assert_eq!(copies(&mesh, B).len(), 1);
}

#[test]
fn a_primary_that_has_lost_its_files_gets_its_dataset_back() {
    for persistence in [&[][..], LOG] {
        let mut mesh = configured_pair(2, persistence);
        mesh.isolate(B);
        mesh.servers[A].disk.files.clear();
        mesh.restart(A, &[]);
        assert_eq!(mesh.text(A, &["SET", "interim", "1"]), "OK");
        mesh.servers[B].isolated = false;
        mesh.run(seconds(4));
        assert!(mesh.text(A, &["GET", "first"]).starts_with("LOADING"));
        assert_eq!(mesh.info(A, "needs_failover"), "1");
        mesh.run(seconds(10));
        assert_eq!(mesh.text(A, &["MGET", "first"]), mesh.text(B, &["MGET", "first"]));
        assert_eq!([mesh.text(A, &["GET", "first"]), mesh.text(A, &["EXISTS", "interim"])], ["1", "0"]);
        assert_in_step(&mut mesh, &[A, B]);
        assert_eq!(copies(&mesh, A).len(), usize::from(persistence == LOG));
    }
}

#[test]
fn a_primary_waits_for_the_replica_that_has_offered_its_lost_dataset_until_that_is_given_up() {
    for is_ordered in [true, false] {
        let mut mesh = configured_pair(2, LOG);
        mesh.servers[A].disk.files.clear();
        mesh.restart(A, &[]);
        mesh.run(seconds(2));
        mesh.isolate(B);
        mesh.run(seconds(30));
        assert!(mesh.text(A, &["GET", "first"]).starts_with("LOADING"));
        let reported = conflict(&mut mesh, A).expect("only an operator can end the wait");
        assert!(reported.starts_with("kind=absent-replica,") && reported.ends_with("=REPLICAOF NO ONE"));
        if is_ordered {
            mesh.call(A, &["REPLICAOF", "NO", "ONE"]);
        } else {
            mesh.servers[B].isolated = false;
            mesh.servers[B].disk.files.clear();
            mesh.restart(B, OF_A);
        }
        mesh.run(seconds(3));
        assert_eq!(mesh.text(A, &["EXISTS", "first"]), "0");
        assert_eq!(conflict(&mut mesh, A), None);
    }
}

#[test]
fn a_restart_does_not_take_back_the_order_to_go_on_without_a_lost_dataset() {
    let mut mesh = configured_pair(2, LOG);
    mesh.isolate(B);
    mesh.servers[A].disk.files.clear();
    mesh.restart(A, &[]);
    mesh.call(A, &["REPLICAOF", "NO", "ONE"]);
    assert_eq!(mesh.text(A, &["SET", "new", "1"]), "OK");
    mesh.run(seconds(2));
    mesh.restart(A, &[]);
    mesh.servers[B].isolated = false;
    mesh.run(seconds(15));
    assert_eq!([mesh.text(A, &["GET", "new"]), mesh.text(A, &["EXISTS", "first"])], ["1", "0"]);
    assert_eq!(copies(&mesh, B).len(), 1);
}

#[test]
fn a_primary_that_waits_for_its_lost_dataset_follows_the_bringer_that_restarts_as_a_primary() {
    let mut mesh = configured_pair(2, LOG);
    mesh.servers[A].disk.files.clear();
    mesh.restart(A, &[]);
    mesh.run(seconds(2));
    mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
    mesh.run(seconds(20));
    assert!(mesh.text(A, &["GET", "first"]).starts_with("LOADING"));
    mesh.restart(B, OF_A);
    mesh.run(seconds(15));
    assert_eq!([mesh.info(A, "role"), mesh.text(A, &["GET", "first"])], ["slave", "1"]);
}

#[test]
fn a_promotion_that_only_ends_the_wait_lets_a_late_bringer_give_the_dataset() {
    let mut mesh = configured_pair(2, LOG);
    mesh.servers[A].disk.files.clear();
    mesh.restart(A, &[]);
    mesh.run(seconds(2));
    mesh.isolate(B);
    mesh.call(A, &["REPLICAOF", "NO", "ONE"]);
    mesh.run(seconds(30));
    mesh.servers[B].isolated = false;
    mesh.run(seconds(15));
    assert_eq!(mesh.text(A, &["GET", "first"]), "1");
}

#[test]
fn a_primary_takes_no_write_before_its_files_have_the_fetched_dataset() {
    let mut mesh = configured_pair(2, SNAPSHOTS);
    lose_a_write(&mut mesh, &"x".repeat(3 << 20));
    mesh.restart(A, &["--rdb-key-save-delay", "1000000"]);
    for _ in 0..200 {
        mesh.run(Nanos::from_millis(100));
        let is_catching_up = mesh.info(A, "loading") == "1";
        assert_eq!(mesh.text(A, &["SET", "key", "1"]).starts_with("LOADING"), is_catching_up);
    }
    assert_in_step(&mut mesh, &[A, B]);
}

#[test]
fn a_promotion_ends_the_wait_and_keeps_what_was_offered() {
    let mut mesh = configured_pair(2, LOG);
    mesh.servers[A].disk.files.clear();
    mesh.restart(A, &[]);
    mesh.run(seconds(2));
    assert_eq!(mesh.info(A, "catching_up"), "1");
    assert_eq!(mesh.text(A, &["REPLICAOF", "NO", "ONE"]), "OK");
    mesh.run(seconds(2));
    assert_eq!(mesh.text(A, &["GET", "first"]), "1");
    assert_eq!(mesh.text(A, &["SET", "later", "1"]), "OK");
}

#[test]
fn a_demoted_server_gives_nothing_back() {
    let mut mesh = configured_pair(2, LOG);
    mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
    mesh.call(B, &["FLUSHALL"]);
    mesh.isolate(A);
    mesh.replica_of(B, A);
    mesh.restart(B, OF_A);
    mesh.restart(A, &[]);
    mesh.run(seconds(3));
    assert_eq!(mesh.text(B, &["GET", "first"]), "1");
}

/// The first base of the log is written after the snapshot is loaded, and before the server has its role.
#[test]
fn a_message_during_the_start_does_not_move_the_offset() {
    let mut mesh = configured_pair(2, SNAPSHOTS);
    mesh.call(B, &["SAVE"]);
    mesh.isolate(B);
    let offset = mesh.info(B, "master_repl_offset");
    mesh.restart(B, &[OF_A, LOG, &["--rdb-key-save-delay", "5000000"]].concat());
    mesh.run(seconds(1));
    assert_eq!(mesh.info(B, "loading"), "1");
    mesh.call(B, &["PUBLISH", "news", "1"]);
    assert_eq!(mesh.info(B, "master_repl_offset"), offset);
}

#[test]
fn a_replica_without_keys_may_be_the_one_that_is_furthest_ahead() {
    let mut mesh = configured_pair(3, LOG);
    mesh.replica_of(C, A);
    mesh.run(seconds(2));
    mesh.isolate(C);
    mesh.call(A, &["DEL", "first"]);
    mesh.servers[A].disk.files.clear();
    mesh.restart(A, &[]);
    mesh.servers[C].isolated = false;
    mesh.run(seconds(14));
    assert_eq!(mesh.text(A, &["DBSIZE"]), "0");
    assert_in_step(&mut mesh, &[A, B, C]);
}

#[test]
fn a_new_primary_takes_no_dataset_from_a_stranger() {
    let mut mesh = Mesh::of(2, LOG);
    mesh.call(B, &["SET", "other", "1"]);
    mesh.restart(B, OF_A);
    mesh.run(seconds(3));
    assert_eq!(mesh.text(A, &["EXISTS", "other"]), "0");
    assert_in_step(&mut mesh, &[A, B]);
    assert_eq!(copies(&mesh, B).len(), 1);
}

#[test]
fn a_user_that_may_not_run_replicaof_gives_nothing() {
    let mut mesh = configured_pair(2, SNAPSHOTS);
    lose_a_write(&mut mesh, "1");
    mesh.restart(A, &["--user", "default on nopass ~* &* +@all -replicaof -slaveof"]);
    mesh.run(seconds(3));
    assert!(!has_later_write(&mut mesh, A));
    assert!(mesh.has_logged(A, "may not run REPLICAOF"));
    assert_eq!(copies(&mesh, B).len(), 1);
}

#[test]
fn a_piece_that_nobody_has_asked_for_is_refused() {
    let mut mesh = pair(&[]);
    assert!(mesh.text(A, &["REPLCONF", "catch-up", "1", "+CONTINUE\r\n"]).starts_with("ERR"));
}

#[test]
fn older_files_after_a_requested_stop_are_a_restore() {
    let mut mesh = configured_pair(2, SNAPSHOTS);
    mesh.call(A, &["SAVE"]);
    let snapshot = mesh.servers[A].disk.files["dump.rdb"].clone();
    mesh.call(A, &["FLUSHALL"]);
    mesh.send(A, &["SHUTDOWN"]);
    mesh.run(seconds(1));
    mesh.servers[A].disk.files.insert("dump.rdb".to_owned(), snapshot);
    for _ in 0..2 {
        mesh.restart(A, &[]);
        mesh.run(seconds(3));
        assert_eq!(mesh.text(B, &["GET", "first"]), "1");
        assert_eq!(mesh.info(A, "lineage_epoch"), "1");
    }
}

#[test]
fn an_edit_that_removes_replicaof_is_a_promotion() {
    let mut mesh = configured_pair(2, LOG);
    mesh.restart(B, &[]);
    assert_eq!(mesh.text(B, &["SET", "own", "1"]), "OK");
    assert_ne!(mesh.info(B, "lineage_epoch"), "0");
}

#[test]
fn a_waiting_primary_follows_the_replica_that_has_replaced_it() {
    let mut mesh = configured_pair(2, LOG);
    mesh.isolate(A);
    mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
    mesh.call(B, &["SET", "newer", "1"]);
    mesh.restart(A, &[]);
    mesh.restart(B, OF_A);
    mesh.run(seconds(5));
    assert_eq!(mesh.text(A, &["GET", "newer"]), "1");
    assert_eq!([mesh.info(A, "role"), mesh.info(A, "master_is_successor")], ["slave", "1"]);
    assert_eq!([conflict(&mut mesh, A), conflict(&mut mesh, B)], [None, None]);
}
