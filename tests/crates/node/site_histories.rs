//! What tentative expiries keep in memory, and what happens when that fills `site-log-max-size`, or a backup is restored.

use squall_clock::Nanos;
use squall_node::LOST_VALUES_FILE;

use crate::mesh::{A, B, C, Mesh, seconds};
use crate::site_limits::{figure, limited, reconcile, repeat};
use crate::site_losses::lost_values;
use crate::sites::{assert_at_rest, assert_says, say, sites, start};

#[test]
fn a_key_that_keeps_expiring_has_a_short_history() {
    let mesh = &mut sites(2);
    for at in [A, B].repeat(500) {
        say(mesh, at, "INCR k; PEXPIRE k 15 NX");
        mesh.run(Nanos::from_millis(10));
    }
    let bytes = figure(mesh, A, "site_version_bytes");
    assert!((1..30_000).contains(&bytes), "{bytes}");
}

/// `A` prolongs two keys. `B` deletes one of them for its memory and begins the other anew, until that fills its limit.
fn expire_beyond_the_limit() -> Mesh {
    let mut whole = limited(2);
    let mesh = &mut whole;
    say(mesh, A, "SET k 5 EX 3; SET gone v EX 3");
    mesh.run(seconds(1));
    mesh.isolate(A);
    say(mesh, A, "PERSIST k; PERSIST gone");
    mesh.run(seconds(5));
    say(mesh, B, "INCR k; CONFIG SET maxmemory 1; SET other 1; CONFIG SET maxmemory 0");
    repeat(mesh, B, 12_000, "'INCR', 'k'");
    whole
}

#[test]
fn beyond_the_limit_a_prolonged_key_is_counted_and_kept() {
    let mesh = &mut expire_beyond_the_limit();
    reconcile(mesh);
    assert_at_rest(mesh, &[A, B]);
    assert_eq!(figure(mesh, B, "site_reconciled_keys"), 2);
    let mut lost = lost_values(mesh, A, |_| "GET @");
    lost.sort();
    assert_eq!(lost, ["here:gone v", "here:k 5"]);
}

#[test]
fn a_prolonged_key_is_counted_after_two_other_sites_have_compared_keys() {
    for renewing in [B, C] {
        let mesh = &mut limited(3);
        say(mesh, A, "SET k 5 EX 3");
        mesh.run(seconds(1));
        [A, B].into_iter().for_each(|at| mesh.isolate(at));
        say(mesh, A, "PERSIST k");
        mesh.run(seconds(5));
        say(mesh, renewing, "INCR k");
        [B, C].into_iter().for_each(|at| repeat(mesh, at, 2_000, "'SET', 'filler', string.rep('x', 1000)"));
        mesh.servers[B].isolated = false;
        mesh.run(seconds(15));
        reconcile(mesh);
        assert_eq!(lost_values(mesh, A, |_| "GET @"), ["here:k 5"], "{renewing}");
    }
}

#[test]
fn a_value_that_leaves_the_file_leaves_its_name() {
    let mesh = &mut expire_beyond_the_limit();
    let old = format!("*3\r\n$5\r\nRPUSH\r\n$3\r\nold\r\n$1048540\r\n{}\r\n", "x".repeat(1_048_540));
    mesh.servers[A].disk.files.insert(LOST_VALUES_FILE.to_owned(), old.repeat(32).into());
    reconcile(mesh);
    let file = &mesh.servers[A].disk.files[LOST_VALUES_FILE];
    assert!(file.len() < 32 << 20 && file.starts_with(b"*2\r\n$4\r\nECHO\r\n$3\r\nold\r\n*3"));
}

#[test]
fn a_site_that_refuses_writes_does_so_before_an_expiry_becomes_final() {
    let mesh = &mut limited(2);
    say(mesh, B, "CONFIG SET site-refuse-writes-at-risk yes; SET k 5 EX 2");
    mesh.run(seconds(1));
    mesh.isolate(A);
    say(mesh, A, "EXPIRE k 600");
    mesh.run(seconds(5));
    let taken = (1..20_000).take_while(|count| say(mesh, B, "INCR k") == count.to_string()).count();
    assert_says(mesh, B, "INCR k", "MASTERDOWN This site has used three quarters");
    mesh.run(seconds(5));
    reconcile(mesh);
    assert_eq!(
        [say(mesh, A, "GET k"), mesh.info(A, "site_reconciled_keys")],
        [&(5 + taken).to_string(), "0"]
    );
}

/// `B` returns to a backup from after `before`, and is cut off.
fn restored(backlog: &str, before: &str) -> Mesh {
    let mut whole = sites(2);
    let mesh = &mut whole;
    say(mesh, A, &format!("CONFIG SET site-backlog-size {backlog}; {before}; EXPIRE k 5"));
    mesh.run(seconds(1));
    let backup = mesh.servers[B].disk.clone();
    say(mesh, A, "SET after-the-backup 1");
    mesh.run(seconds(1));
    mesh.isolate(A);
    mesh.servers[B].disk = backup;
    start(mesh, B, 2);
    whole
}

#[test]
fn the_expired_elements_of_a_restored_site_stay_gone() {
    let mesh = &mut restored("1mb", "SADD k old");
    say(mesh, B, "SADD k expired");
    mesh.run(seconds(5));
    say(mesh, A, "SADD k new");
    reconcile(mesh);
    assert_eq!(say(mesh, A, "SMEMBERS k"), "new");
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn a_rebase_keeps_the_items_from_before_and_after_an_expiry() {
    let mesh = &mut restored("0", "PFADD k old");
    say(mesh, A, "PFADD k other; EXPIRE k 900");
    say(mesh, B, "PFADD k early");
    mesh.run(seconds(5));
    say(mesh, B, "PFADD k late");
    reconcile(mesh);
    assert_eq!(say(mesh, A, "PFCOUNT k"), "4");
    assert_at_rest(mesh, &[A, B]);
}
