//! Changes of role, and restarts: which server may continue from its offset, and under which id. Several tests repeat a
//! failure of another server and describe it first.

use squall_clock::Nanos;
use squall_resp::Value;

use crate::mesh::{A, B, C, Mesh, assert_in_step, pair, port, seconds};

#[test]
fn after_a_promotion_everybody_goes_on_from_where_they_were() {
    let mut mesh = Mesh::of(3, &[]);
    mesh.call(A, &["SET", "k", "1"]);
    mesh.replica_of(B, A);
    mesh.run(seconds(1));
    mesh.replica_of(C, B);
    mesh.run(seconds(2));
    mesh.call(A, &["SELECT", "9"]);
    mesh.call(A, &["SET", "k", "2"]);
    mesh.run(seconds(1));
    assert_in_step(&mut mesh, &[A, B, C]);

    mesh.take_away(A);
    assert_eq!(mesh.text(B, &["REPLICAOF", "NO", "ONE"]), "OK");
    assert_eq!(mesh.info(B, "master_replid2"), mesh.info(A, "master_replid"));
    mesh.call(B, &["SELECT", "9"]);
    mesh.call(B, &["SET", "k", "3"]);
    mesh.run(seconds(3));
    assert_in_step(&mut mesh, &[B, C]);
    mesh.replica_of(A, B);
    mesh.run(seconds(3));
    assert_in_step(&mut mesh, &[A, B, C]);
    let full: u64 = (0..3).map(|at| mesh.info(at, "sync_full").parse::<u64>().expect("a count")).sum();
    assert_eq!(full, 2, "nobody but the two at the beginning needed a dataset");
}

/// A replica had half a command in its own backlog when its primary failed. Its replicas joined that half with the next
/// command.
#[test]
fn half_a_command_never_reaches_a_replicas_replica() {
    let mut mesh = Mesh::of(3, &[]);
    mesh.replica_of(B, A);
    mesh.run(seconds(1));
    mesh.replica_of(C, B);
    mesh.run(seconds(2));
    let from_a = mesh.wires_of(A)[0];
    let long = "x".repeat(100_000);
    for words in [
        vec!["SET", "k", long.as_str()],
        vec!["MULTI"],
        vec!["INCR", "n"],
        vec!["SET", "m", &long],
        vec!["EXEC"],
    ] {
        mesh.send(A, &words);
    }
    // All of the first command, and half of the transaction.
    let mut left = 150_000;
    while left > 0 {
        left -= mesh.deliver_down(from_a, left.min(777));
    }
    for number in mesh.wires_of(C) {
        while mesh.deliver_down(number, usize::MAX) > 0 {}
    }
    mesh.wires.get_mut(&from_a).expect("it is open").stalled = true;
    assert_in_step(&mut mesh, &[B, C]);
    assert_eq!(mesh.text(B, &["STRLEN", "k"]), "100000");
    assert_eq!(mesh.call(B, &["GET", "n"]), Value::Null, "half a transaction is none");
    mesh.take_away(A);
    assert_eq!(mesh.text(B, &["REPLICAOF", "NO", "ONE"]), "OK");
    mesh.call(B, &["SET", "after", "1"]);
    mesh.run(seconds(3));
    assert_in_step(&mut mesh, &[B, C]);
    assert_eq!(mesh.text(C, &["GET", "after"]), "1");
}

/// A transaction with REPLICAOF put MULTI into the backlog, and never EXEC.
#[test]
fn a_transaction_that_changes_the_role_is_history_as_a_whole() {
    let mut mesh = Mesh::of(3, &[]);
    mesh.replica_of(C, A);
    mesh.run(seconds(1));
    mesh.servers[B].deaf = true;
    mesh.call(A, &["MULTI"]);
    mesh.call(A, &["SET", "k", "1"]);
    mesh.call(A, &["REPLICAOF", "primary", &port(B)]);
    mesh.call(A, &["SET", "k", "2"]);
    let Value::Array(replies) = mesh.call(A, &["EXEC"]) else { panic!("EXEC answers") };
    assert_eq!(replies.len(), 3);
    assert_eq!(mesh.info(A, "role"), "slave");
    assert_eq!(mesh.text(C, &["GET", "k"]), "2");
    assert_eq!(mesh.text(A, &["REPLICAOF", "NO", "ONE"]), "OK");
    mesh.run(seconds(3));
    mesh.call(A, &["SET", "after", "1"]);
    mesh.run(seconds(1));
    assert_eq!(mesh.text(C, &["GET", "after"]), "1");
    assert_in_step(&mut mesh, &[A, C]);
}

/// A replica that restarted from its file knew its offset but not the selected database. The next command went to
/// database 0.
#[test]
fn a_restarted_replica_goes_on_in_the_right_database() {
    let mut mesh = pair(&[]);
    mesh.call(A, &["SELECT", "9"]);
    mesh.call(A, &["SET", "k", "1"]);
    mesh.run(seconds(1));
    assert_eq!(mesh.text(B, &["BGSAVE"]), "Background saving started");
    mesh.run(seconds(1));
    mesh.call(A, &["SET", "k", "2"]);
    mesh.restart(B, &["--replicaof", &format!("primary {}", port(A))]);
    mesh.run(seconds(3));
    assert_eq!(mesh.info(A, "sync_partial_ok"), "1");
    assert_in_step(&mut mesh, &[A, B]);
    mesh.call(B, &["SELECT", "9"]);
    assert_eq!(mesh.text(B, &["GET", "k"]), "2");
}

/// Nothing follows the base, which has to tell the offset itself.
#[test]
fn a_base_of_commands_tells_its_offset() {
    let mut mesh = pair(&["--appendonly", "yes", "--aof-use-rdb-preamble", "no"]);
    mesh.call(A, &["SET", "k", "1"]);
    mesh.run(seconds(1));
    mesh.call(B, &["BGREWRITEAOF"]);
    mesh.run(Nanos::from_millis(200));
    mesh.restart(B, &["--replicaof", &format!("primary {}", port(A))]);
    mesh.run(seconds(3));
    assert_eq!(mesh.info(A, "sync_partial_ok"), "1");
    assert_in_step(&mut mesh, &[A, B]);
}

/// The commands of a base select one database after the other; the stream has its own selection.
#[test]
fn a_base_of_commands_tells_the_database_of_the_stream() {
    let mut mesh = pair(&["--appendonly", "yes", "--aof-use-rdb-preamble", "no"]);
    for db in ["12", "9"] {
        mesh.call(A, &["SELECT", db]);
        mesh.call(A, &["SET", "k", "1"]);
    }
    mesh.run(seconds(1));
    mesh.call(B, &["BGREWRITEAOF"]);
    // The primary sends PINGs in the meantime: the log states the offset, and contains no command.
    mesh.run(seconds(15));
    mesh.take_away(A);
    mesh.call(A, &["SET", "k", "2"]);
    mesh.restart(B, &["--replicaof", &format!("primary {}", port(A))]);
    mesh.servers[A].deaf = false;
    mesh.run(seconds(3));
    assert_eq!(mesh.info(A, "sync_partial_ok"), "1");
    assert_in_step(&mut mesh, &[A, B]);
}

/// A former replica restarted as a primary and continued the old id with its own writes: one id with two histories.
#[test]
fn a_restarted_primary_has_a_history_of_its_own() {
    let mut mesh = pair(&["--remember-role", "no"]);
    mesh.call(B, &["BGSAVE"]);
    mesh.run(seconds(1));
    let (id, offset) = mesh.position(B);
    mesh.restart(B, &["--catch-up-timeout", "0"]);
    assert_eq!(mesh.info(B, "role"), "master");
    assert_ne!(mesh.info(B, "master_replid"), id);
    assert_eq!(mesh.info(B, "master_replid2"), id);
    assert_eq!(mesh.info(B, "master_repl_offset"), offset);
    // A replica with exactly that offset can continue.
    mesh.call(B, &["SET", "own", "1"]);
    mesh.call(A, &["BGSAVE"]);
    mesh.replica_of(A, B);
    mesh.run(seconds(2));
    assert_in_step(&mut mesh, &[A, B]);
}

#[test]
fn a_role_change_tells_those_who_wait() {
    let mut mesh = pair(&[]);
    mesh.wires.values_mut().for_each(|wire| wire.stalled = true);
    mesh.call(A, &["SET", "k", "1"]);
    assert_eq!(mesh.try_call(A, &["WAIT", "1", "0"]), None);
    // Another client makes this server a replica.
    let other = mesh.servers[A].node.client_opened("127.0.0.1:9".into(), "127.0.0.1:8".into(), mesh.now);
    let mut request = bytes::BytesMut::from(&b"REPLICAOF primary 7001\r\n"[..]);
    mesh.servers[A].node.client_data(other, &mut request, mesh.now);
    mesh.settle();
    let reply = mesh.reply(A);
    assert!(matches!(&reply, Some(Value::Error(line)) if line.starts_with("UNBLOCKED")), "{reply:?}");
}

/// A file that is written in the middle of a transaction has no offset. A replica that continued from it would apply
/// the first half twice.
#[test]
fn a_save_within_a_transaction_claims_no_position() {
    let mut mesh = pair(&[]);
    mesh.call(A, &["MULTI"]);
    mesh.call(A, &["INCR", "n"]);
    mesh.call(A, &["BGSAVE"]);
    mesh.call(A, &["INCR", "n"]);
    mesh.call(A, &["EXEC"]);
    mesh.run(seconds(1));
    mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
    mesh.restart(A, &["--replicaof", &format!("primary {}", port(B))]);
    mesh.run(seconds(3));
    assert_eq!(mesh.text(A, &["GET", "n"]), "2");
    assert_in_step(&mut mesh, &[B, A]);
}

/// Commands of one batch enter the stream together. A file written before that contains them already.
#[test]
fn a_save_counts_what_was_done_before_it_in_the_same_batch() {
    let mut mesh = pair(&[]);
    mesh.send_raw(A, b"INCR n\r\nBGSAVE\r\nINCR n\r\n");
    mesh.run(seconds(1));
    mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
    mesh.restart(A, &["--replicaof", &format!("primary {}", port(B))]);
    mesh.run(seconds(3));
    assert_eq!(mesh.info(B, "sync_partial_ok"), "1");
    assert_eq!(mesh.text(A, &["GET", "n"]), "2");
    assert_in_step(&mut mesh, &[B, A]);
}

/// A former primary remembers the database that its stream had selected.
#[test]
fn a_promoted_server_says_which_database_it_writes_to() {
    let mut mesh = Mesh::of(3, &[]);
    mesh.replica_of(B, A);
    mesh.replica_of(C, A);
    mesh.run(seconds(1));
    mesh.call(A, &["SET", "k", "1"]);
    mesh.run(seconds(1));
    mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
    mesh.replica_of(A, B);
    mesh.run(seconds(3));
    mesh.call(B, &["SELECT", "5"]);
    mesh.call(B, &["SET", "k", "2"]);
    mesh.run(seconds(3));
    mesh.call(A, &["REPLICAOF", "NO", "ONE"]);
    mesh.call(A, &["SET", "k", "3"]);
    mesh.run(seconds(3));
    assert_eq!(mesh.text(C, &["GET", "k"]), "3");
    assert_in_step(&mut mesh, &[A, C]);
}

/// If the primary dropped expired keys while it loads, a replica that continues would keep them for ever.
#[test]
fn a_restarted_primary_sends_the_deletions_of_keys_that_expired_while_it_was_down() {
    let mut mesh = pair(&["--maxmemory", "0"]);
    mesh.call(A, &["SET", "k", "1", "PX", "1500"]);
    mesh.call(A, &["BGSAVE"]);
    mesh.run(Nanos::from_millis(100));
    // The primary is down while the key expires, so its deletion is not sent.
    mesh.take_away(A);
    mesh.call(A, &["DEBUG", "SET-ACTIVE-EXPIRE", "0"]);
    mesh.run(seconds(2));
    mesh.restart(A, &[]);
    mesh.run(seconds(3));
    assert_eq!(mesh.info(B, "master_link_status"), "up");
    assert_eq!([mesh.info(A, "sync_partial_ok"), mesh.info(A, "sync_full")], ["1", "0"]);
    assert_eq!(mesh.info(A, "rdb_last_load_keys_expired"), "1");
    assert_eq!(mesh.info(A, "expired_keys"), "1");
    assert_in_step(&mut mesh, &[A, B]);
}

/// By an order, a server that followed itself would be read-only for ever. In the configuration it means that the
/// primary has not been chosen yet.
#[test]
fn nobody_is_the_replica_of_itself() {
    let mut mesh = pair(&[]);
    let before = mesh.info(A, "master_replid");
    mesh.replica_of(A, A);
    mesh.run(seconds(2));
    assert!(mesh.has_logged(A, "names this server itself: it goes on as a primary"));
    assert_eq!(mesh.info(A, "master_replid"), before, "nothing has happened to its history");
    assert_eq!(mesh.info(A, "role"), "master");
    assert_eq!(mesh.text(A, &["SET", "second", "2"]), "OK");
    mesh.run(seconds(2));
    assert_in_step(&mut mesh, &[A, B]);
    assert_eq!(mesh.info(A, "sync_full"), "1", "its replica goes on where it was");

    mesh.restart(A, &["--replicaof", "primary", &port(A)]);
    mesh.run(seconds(20));
    let warnings = mesh.servers[A].logs.iter().filter(|line| line.contains("names this server itself"));
    assert_eq!(warnings.count(), 1);
    assert_eq!((mesh.info(A, "role"), mesh.info(A, "master_link_status")), ("slave".into(), "down".into()));
    assert!(mesh.text(A, &["SET", "third", "3"]).starts_with("READONLY"));
    assert_eq!(mesh.text(B, &["REPLICAOF", "NO", "ONE"]), "OK");
    mesh.replica_of(A, B);
    mesh.run(seconds(2));
    assert_in_step(&mut mesh, &[A, B]);
}

#[test]
fn a_changed_ping_period_applies_at_once() {
    let mut mesh = pair(&["--repl-ping-replica-period", "1"]);
    for (period, sends_pings) in [("3600", false), ("1", true)] {
        let before = mesh.position(A);
        mesh.call(A, &["CONFIG", "SET", "repl-ping-replica-period", period]);
        mesh.run(seconds(3));
        assert_eq!(mesh.position(A) != before, sends_pings);
    }
}

#[test]
fn a_replica_that_is_ahead_only_by_pings_reports_no_loss() {
    let mut mesh = pair(&["--repl-ping-replica-period", "1"]);
    mesh.call(A, &["SAVE"]);
    mesh.run(seconds(2));
    mesh.restart(A, &[]);
    mesh.run(seconds(2));
    assert_in_step(&mut mesh, &[A, B]);
    assert!(!mesh.has_logged(B, "parted") && !mesh.has_logged(B, "never got"));
}

#[test]
fn a_signal_just_after_a_full_sync_ends_the_replica_when_its_log_has_the_data() {
    let mut mesh = Mesh::of(2, &["--appendonly", "yes"]);
    mesh.call(A, &["SET", "k", "v"]);
    mesh.send(B, &["REPLICAOF", "primary", &port(A)]);
    mesh.servers[B].hold_disk = true;
    mesh.run(seconds(2));
    mesh.servers[B].node.terminate(mesh.now);
    mesh.run(seconds(1));
    assert!(mesh.has_logged(B, "waits for the first base") && !mesh.has_logged(B, "exit 0"));
    mesh.servers[B].hold_disk = false;
    mesh.run(seconds(1));
    assert!(mesh.has_logged(B, "exit 0"));
    mesh.isolate(A);
    mesh.restart(B, &[]);
    assert_eq!(mesh.text(B, &["GET", "k"]), "v");
}
