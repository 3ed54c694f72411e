//! XREAD at a site delivers every entry of every site, or says that it cannot.

use squall_clock::{Nanos, Now};
use squall_site::{Connection, Exchange, Ledger, Message, Options, Protocol, Status, Writer};

use crate::mesh::{A, B, C, Mesh, port, seconds};
use crate::site_generations::overflow_log;
use crate::site_limits::{late_reply, reconcile};
use crate::sites::{assert_says, flat, heal, say, sites, sites_with, start, start_as};

const LATE: &str = "ERR Entries of another site have arrived before the ID 30-0. Read again from 19-";

fn ask(mesh: &mut Mesh, at: usize, command: &str) -> String {
    flat(&mesh.ask(at, &command.split(' ').collect::<Vec<_>>()).expect("a reply"))
}

/// nyc adds the entry 20 during a partition, in which a client of fra reads up to 30.
fn read_past_an_absent_site(mesh: &mut Mesh) {
    say(mesh, A, "XADD s 10 f a");
    heal(mesh);
    mesh.isolate(B);
    mesh.run(seconds(4));
    say(mesh, B, "XADD s 20 f b");
    assert_eq!(say(mesh, A, "XADD s 30 f c; XREAD STREAMS s 0"), "s 10-0 f a 30-0 f c");
}

#[test]
fn an_entry_is_held_back_while_one_with_a_smaller_id_may_be_on_its_way() {
    let mesh = &mut sites_with(2, &[]);
    assert_eq!([ask(mesh, A, "XADD s 2 f a"), ask(mesh, A, "XREAD STREAMS s 0")], ["2-0", "nil"]);
    let script = "redis.call('XADD', 't', 1, 'f', 'a') return redis.call('XREAD', 'STREAMS', 't', 0)";
    assert_eq!(flat(&mesh.call(A, &["EVAL", script, "0"])), "nil");
    mesh.run(Nanos::from_millis(200));
    assert_eq!(say(mesh, A, "XREAD STREAMS s 0"), "s 2-0 f a");
    mesh.isolate(B);
    say(mesh, B, "XADD s 3 f b");
    assert_eq!(say(mesh, A, "XADD s 4 f c; XREAD STREAMS s 2"), "nil");
    assert_eq!(say(mesh, A, "XREAD STREAMS s +"), "s 2-0 f a");
    heal(mesh);
    assert_eq!(say(mesh, A, "XREAD STREAMS s 2"), "s 3-0 f b 4-0 f c");
}

#[test]
fn a_blocked_reader_gets_an_entry_when_the_other_site_counts_as_away() {
    let mesh = &mut sites_with(2, &[]);
    mesh.isolate(B);
    say(mesh, A, "XADD s 1 f a");
    assert_eq!(mesh.ask(A, &["XREAD", "BLOCK", "0", "STREAMS", "s", "0"]), None);
    assert_eq!(late_reply(mesh, A), "s 1-0 f a");
}

#[test]
fn a_reader_that_has_passed_a_late_entry_is_told_where_to_read_again() {
    let mesh = &mut sites_with(2, &[]);
    read_past_an_absent_site(mesh);
    assert_eq!(mesh.ask(A, &["XREAD", "BLOCK", "0", "STREAMS", "s", "30"]), None);
    heal(mesh);
    assert!(late_reply(mesh, A).starts_with(LATE));
    assert_eq!(say(mesh, A, "XREAD COUNT 1 STREAMS s 10"), "s 20-0 f b");
    assert_eq!(say(mesh, A, "XREAD COUNT 1 STREAMS s 20"), "s 30-0 f c");
    assert_eq!(say(mesh, A, "XREAD STREAMS s 30"), "nil");
    mesh.another_client(A);
    assert_says(mesh, A, "XREAD STREAMS s 30", LATE);
}

#[test]
fn a_late_entry_is_noticed_after_a_restart_and_in_a_full_sync() {
    let restart: fn(&mut Mesh) = |mesh| start(mesh, A, 2);
    let overflow: fn(&mut Mesh) = |mesh| {
        say(mesh, B, "CONFIG SET site-log-max-size 1mb");
        overflow_log(mesh, B);
    };
    for (disturbances, copies) in [(&[restart][..], "0"), (&[overflow], "1"), (&[restart, overflow], "1")] {
        let mesh = &mut sites(2);
        read_past_an_absent_site(mesh);
        disturbances.iter().for_each(|disturb| disturb(mesh));
        reconcile(mesh);
        assert_eq!(mesh.info(A, "site_copies"), copies);
        assert_says(mesh, A, "XREAD STREAMS s 30", LATE);
    }
}

#[test]
fn a_late_entry_is_remembered_through_a_restart() {
    for before_restart in ["PING", "BGREWRITEAOF"] {
        let mesh = &mut sites_with(2, &[]);
        read_past_an_absent_site(mesh);
        heal(mesh);
        say(mesh, A, before_restart);
        mesh.run(seconds(1));
        start(mesh, A, 2);
        assert_says(mesh, A, "XREAD STREAMS s 30", LATE);
        assert_eq!(say(mesh, A, "XREAD STREAMS s 10"), "s 20-0 f b 30-0 f c");
        assert_eq!(say(mesh, A, "XREAD STREAMS s 30"), "nil");
    }
}

#[test]
fn a_replica_knows_the_late_entries_of_its_primary() {
    let mesh = &mut sites_with(2, &[]);
    start_as(mesh, C, "fra", &[B]);
    say(mesh, C, &format!("REPLICAOF host {}", port(A)));
    mesh.run(seconds(8));
    read_past_an_absent_site(mesh);
    heal(mesh);
    say(mesh, C, "REPLICAOF NO ONE");
    assert_says(mesh, C, "XREAD STREAMS s 30", LATE);
}

#[test]
fn an_entry_is_held_back_for_a_new_primary_that_has_only_one_connection_yet() {
    let options = Options { site: "fra".into(), peers: vec!["nyc".into()], ..Options::default() };
    let mut exchange = Exchange::new(options, Writer(1), None);
    let status =
        Status { site: "nyc".into(), writer: Writer(2), protocol: Protocol::NEWEST, ..Status::default() };
    exchange.receive(Connection::Accepted(1), Message::Status(Box::new(status)), None, Now::default());
    assert_eq!(exchange.settled(&Ledger::default()).len(), 1, "the entries have to wait for nyc");
}

#[test]
fn a_replica_shows_an_entry_once_it_is_stable() {
    let mesh = &mut sites_with(2, &[]);
    start_as(mesh, C, "fra", &[B]);
    say(mesh, C, &format!("REPLICAOF host {}", port(A)));
    mesh.run(seconds(8));
    mesh.isolate(B);
    say(mesh, B, "XADD s 1 f a");
    say(mesh, A, "XADD s 2 f b");
    assert_eq!([say(mesh, C, "XLEN s"), say(mesh, C, "XREAD STREAMS s 0")], ["1", "nil"]);
    heal(mesh);
    assert_eq!(say(mesh, C, "XREAD STREAMS s 0"), "s 1-0 f a 2-0 f b");
}
