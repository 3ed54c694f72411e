//! With default settings, a site accepts no write that the other sites might be unable to merge.

use squall_clock::Nanos;

use crate::mesh::{A, B, C, Mesh, port, seconds};
use crate::site_limits::{late_reply, reconcile};
use crate::sites::{assert_at_rest, assert_says, flat, heal, say, sites_with, start, start_as};

const SMALL_LIMIT: [&str; 2] = ["--site-log-max-size", "1mb"];
const DOUBT: &str = "has not heard from another site whether its dataset is current";

/// Two sites, of which nyc has lacked an increment of `n` that no backlog has. Returns with `B` cut off, after `go_back` has
/// given it the older state.
fn outdated(go_back: impl FnOnce(&mut Mesh)) -> Mesh {
    let mut mesh = sites_with(2, &["--site-backlog-size", "0"]);
    say(&mut mesh, A, "SET n 1");
    heal(&mut mesh);
    say(&mut mesh, B, "SAVE");
    let backup = mesh.servers[B].disk.clone();
    say(&mut mesh, A, "INCR n");
    heal(&mut mesh);
    mesh.isolate(A);
    mesh.servers[B].disk = backup;
    go_back(&mut mesh);
    start(&mut mesh, B, 2);
    mesh
}

#[test]
fn sites_refuse_writes_in_place_of_losing_them() {
    let mesh = &mut sites_with(2, &SMALL_LIMIT);
    mesh.isolate(A);
    mesh.run(seconds(4));
    let write = format!("SET filler {}; INCR n", "x".repeat(2_000));
    let counts =
        [A, B].map(|at| (0..1_000).take_while(|_| say(mesh, at, &write).parse::<u64>().is_ok()).count());
    assert!(counts.iter().all(|count| (300..400).contains(count)), "{counts:?}");
    assert_says(mesh, A, "INCR n", "MASTERDOWN This site has used three quarters of site-log-max-size");
    assert_eq!(say(mesh, A, "GET n"), counts[0].to_string());
    mesh.run(seconds(1));
    assert!(mesh.has_logged(A, "Writes are refused"));
    reconcile(mesh);
    assert_eq!(say(mesh, A, "INCR n"), (counts[0] + counts[1] + 1).to_string());
}

#[test]
fn connected_sites_let_writes_wait_for_room() {
    let mesh = &mut sites_with(2, &SMALL_LIMIT);
    say(mesh, A, &format!("SET filler {}", "x".repeat(900_000)));
    assert_eq!(mesh.ask(A, &["INCR", "n"]), None);
    assert_eq!(late_reply(mesh, A), "1");
}

#[test]
fn a_site_that_restarts_from_its_own_log_works_alone() {
    let mesh = &mut sites_with(2, &[]);
    say(mesh, A, "SET n 1");
    heal(mesh);
    mesh.isolate(A);
    say(mesh, A, "INCR n");
    start(mesh, B, 2);
    assert_eq!(mesh.ask(B, &["INCR", "n"]), None, "the other site gets time to answer");
    assert_eq!(late_reply(mesh, B), "2");
    reconcile(mesh);
    assert_eq!(say(mesh, A, "GET n"), "3");
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn a_first_site_works_before_it_has_met_another() {
    let mesh = &mut sites_with(0, &[]);
    say(mesh, A, "SET n 1");
    start(mesh, A, 2);
    assert_eq!(say(mesh, A, "INCR n"), "2");
    start_as(mesh, C, "sgp", &[C]);
    mesh.run(Nanos::from_millis(200));
    assert_eq!(say(mesh, C, "INCR n"), "1");
}

#[test]
fn a_site_that_starts_from_a_snapshot_or_a_restore_takes_no_writes_alone() {
    let from_snapshot: fn(&mut Mesh) =
        |mesh| mesh.servers[B].disk.files.retain(|name, _| !name.contains("appendonly"));
    let from_restore: fn(&mut Mesh) = |mesh| {
        let history = mesh.info(B, "master_replid");
        let note = format!(r#"{{"id": "r", "began": 4000000000, "inherited_ids": ["{history}"]}}"#);
        mesh.servers[B].disk.files.insert("restored-from".to_owned(), note.into());
    };
    for go_back in [from_snapshot, from_restore] {
        let mesh = &mut outdated(go_back);
        mesh.run(seconds(4));
        assert_says(mesh, B, "INCR n", DOUBT);
        reconcile(mesh);
        assert_eq!([say(mesh, B, "INCR n"), mesh.info(B, "site_reconciled_keys")], ["3", "0"]);
    }
}

#[test]
fn a_copied_log_takes_no_writes_alone_however_often_it_is_started() {
    let copy: fn(&mut Mesh) =
        |mesh| mesh.servers[B].disk.inodes.values_mut().for_each(|inode| *inode += 1_000);
    let without_note: fn(&mut Mesh) =
        |mesh| mesh.servers[B].disk.files.retain(|name, _| !name.ends_with(".site"));
    for go_back in [copy, without_note] {
        let mesh = &mut outdated(go_back);
        for _ in 0..2 {
            mesh.run(seconds(4));
            assert_says(mesh, B, "SET n 7", DOUBT);
            start(mesh, B, 2);
        }
        reconcile(mesh);
        assert_eq!([say(mesh, B, "INCR n"), mesh.info(B, "site_reconciled_keys")], ["3", "0"]);
        mesh.isolate(A);
        start(mesh, B, 2);
        mesh.run(seconds(4));
        assert_eq!(say(mesh, B, "INCR n"), "4", "the log has become the site's own");
    }
}

#[test]
fn the_log_of_a_replica_takes_no_writes_alone() {
    let mesh = &mut sites_with(2, &[]);
    start_as(mesh, C, "nyc", &[A]);
    say(mesh, C, &format!("REPLICAOF host {}", port(B)));
    mesh.run(seconds(8));
    [A, B].into_iter().for_each(|at| mesh.isolate(at));
    say(mesh, C, "REPLICAOF NO ONE");
    start_as(mesh, C, "nyc", &[A]);
    mesh.run(seconds(14));
    assert_says(mesh, C, "INCR n", DOUBT);
}

#[test]
fn a_snapshot_of_the_volume_takes_no_write_before_the_other_site_has_answered() {
    let mesh = &mut outdated(|_| {});
    assert_eq!(mesh.ask(B, &["SET", "n", "7"]), None);
    reconcile(mesh);
    assert_eq!(mesh.info(B, "site_reconciled_keys"), "0");
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn a_promoted_replica_needs_another_site_or_an_operator() {
    let mesh = &mut sites_with(2, &[]);
    start_as(mesh, C, "nyc", &[A]);
    say(mesh, C, &format!("REPLICAOF host {}", port(B)));
    mesh.run(seconds(8));
    [A, B].into_iter().for_each(|at| mesh.isolate(at));
    say(mesh, C, "REPLICAOF NO ONE");
    mesh.run(seconds(4));
    assert_says(mesh, C, "INCR n", DOUBT);
    assert_eq!(mesh.ask(C, &["SITES", "REMOVE", "fra"]).as_ref().map(flat).as_deref(), Some("OK"));
    assert_eq!(mesh.ask(C, &["INCR", "n"]).as_ref().map(flat).as_deref(), Some("1"));
}

#[test]
fn two_sites_that_have_started_from_snapshots_do_not_vouch_for_each_other() {
    let mesh = &mut sites_with(3, &[]);
    mesh.isolate(C);
    for (restarted, reply) in [(&[A][..], "OK"), (&[B], "OK"), (&[A, B], DOUBT)] {
        mesh.divide(Some(B));
        for &at in restarted {
            say(mesh, at, "SAVE");
            mesh.servers[at].disk.files.retain(|name, _| !name.contains("appendonly"));
            start(mesh, at, 3);
        }
        mesh.divide(None);
        mesh.run(seconds(4));
        assert_says(mesh, restarted[0], "SET k v", reply);
    }
    heal(mesh);
    assert_eq!(say(mesh, A, "SET k v"), "OK");
}
