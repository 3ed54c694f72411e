//! What operators do to a group, rightly or by mistake: stale lines, moves, clones, recoveries, passwords and removals.

use squall_resp::Value;

use crate::group_moves::await_reply;
use crate::groups::{group, logs, millis, primary};
use crate::mesh::{A, B, C, CONFIG_FILE, Mesh, seconds};

const FIRST_LINE: &str = "h:7000 h:7001 h:7002";
const NEW_LINE: &str = "h:7003 h:7004 h:7005";

/// A group of A, B and C with the key `begun`, and three servers that are out of reach.
pub fn group_with_spares() -> Mesh {
    let mut mesh = Mesh::of(6, &["--group-members", FIRST_LINE]);
    (3..6).for_each(|at| mesh.isolate(at));
    mesh.run(seconds(2));
    assert_eq!(mesh.text(A, &["SET", "begun", "1"]), "OK", "{}", logs(&mesh));
    mesh
}

/// Starts the server `at` with a snapshot of the volume of `original`.
pub fn start_copy(mesh: &mut Mesh, original: usize, at: usize, line: &str) {
    mesh.servers[at].disk = mesh.servers[original].disk.clone();
    mesh.restart(at, &["--group-members", line]);
}

pub fn start_empty(mesh: &mut Mesh, at: usize, line: &str) {
    mesh.servers[at].disk = Default::default();
    mesh.restart(at, &["--group-members", line]);
}

fn assert_whole(mesh: &mut Mesh, members: &[usize], key: &str) {
    for &at in members {
        mesh.another_client(at);
        assert_eq!(mesh.info(at, "group_members"), members.len().to_string(), "{}", logs(mesh));
        assert_eq!(mesh.info(at, "group_members_online"), members.len().to_string(), "{}", logs(mesh));
        assert_eq!(await_reply(mesh, at, &["GET", key]), "1", "{}", logs(mesh));
    }
}

/// The lines of INFO about replication and the group.
fn info(mesh: &mut Mesh, at: usize) -> String {
    mesh.another_client(at);
    mesh.text(at, &["INFO", "replication"])
}

#[test]
fn emptied_founders_return_to_the_group_that_has_outgrown_their_line() {
    let mut mesh = group_with_spares();
    for at in [3, 4] {
        start_empty(&mut mesh, at, &format!("h:7000 h:700{at}"));
        assert_eq!(mesh.text(A, &["GROUP", "ADD", &format!("h:700{at}")]), "OK");
        mesh.run(seconds(1));
    }
    assert_eq!(mesh.info(A, "group_line_needed"), "h:7000 h:7001 h:7002 h:7003 h:7004");
    [A, B, C].into_iter().for_each(|at| mesh.isolate(at));
    mesh.run(seconds(2));
    [A, B, C].into_iter().for_each(|at| start_empty(&mut mesh, at, FIRST_LINE));
    mesh.run(seconds(5));
    assert_whole(&mut mesh, &[A, B, C, 3, 4], "begun");
}

#[test]
fn an_emptied_member_returns_although_its_line_names_no_member() {
    let mut mesh = group(&[]);
    start_empty(&mut mesh, C, "h:7002 h:7009");
    mesh.run(seconds(2));
    assert_whole(&mut mesh, &[A, B, C], "begun");
}

#[test]
fn no_group_is_founded_without_a_log_and_no_member_turns_it_off() {
    let mesh = Mesh::of(1, &["--group-members", FIRST_LINE, "--appendonly", "no"]);
    assert!(
        mesh.has_logged(A, "'appendonly no' in a group") && mesh.has_logged(A, "exit 1"),
        "{}",
        logs(&mesh)
    );

    let mut mesh = group(&[]);
    assert!(mesh.text(B, &["CONFIG", "SET", "appendonly", "no"]).contains("needs the append-only file"));
    mesh.restart(B, &["--appendonly", "no"]);
    mesh.run(seconds(2));
    assert_whole(&mut mesh, &[A, B, C], "begun");
}

#[test]
fn group_create_writes_its_line_into_each_configuration_file() {
    const CREATE: [&str; 5] = ["GROUP", "CREATE", "h:7000", "h:7001", "h:7002"];
    let mut mesh = Mesh::of(3, &[]);
    let start = |mesh: &mut Mesh, at: usize, text: &str| {
        mesh.servers[at].disk.files.insert(CONFIG_FILE.into(), text.into());
        mesh.restart(at, if at == A { &[] } else { &["--replicaof", "h", "7000"] });
        mesh.run(seconds(2));
    };
    start(&mut mesh, A, "# ours\nhz 10");
    start(&mut mesh, B, "replicaof h 7000\nappendonly no\n");
    mesh.replica_of(C, A);
    mesh.run(seconds(2));
    let refusal = await_reply(&mut mesh, A, &CREATE);
    assert!(
        refusal.contains("h:7002 cannot write") && refusal.contains("'group-members h:7000 h:7001 h:7002'"),
        "{refusal}"
    );
    assert_eq!(mesh.servers[A].disk.files[CONFIG_FILE], b"# ours\nhz 10");

    start(&mut mesh, C, "");
    assert_eq!(mesh.text(C, &["CONFIG", "SET", "appendonly", "no"]), "OK");
    assert!(await_reply(&mut mesh, A, &CREATE).contains("has 'appendonly no'"));
    assert_eq!(mesh.text(C, &["CONFIG", "SET", "appendonly", "yes"]), "OK");
    assert_eq!(await_reply(&mut mesh, A, &CREATE), "OK", "{}", logs(&mesh));
    for (at, before) in [(A, "# ours\nhz 10\n"), (B, "appendonly yes\n"), (C, "")] {
        let text = String::from_utf8_lossy(&mesh.servers[at].disk.files[CONFIG_FILE]).into_owned();
        assert_eq!(text, format!("{before}group-members {FIRST_LINE}\n"));
        assert!(!info(&mut mesh, at).contains("group_line_needed"));
    }
}

#[test]
fn a_member_that_has_moved_gets_its_seat_back_with_group_add_and_a_partial_sync() {
    let mut mesh = group_with_spares();
    let full_syncs = mesh.info(A, "sync_full");
    mesh.isolate(C);
    start_copy(&mut mesh, C, 3, "h:7000 h:7001 h:7003");
    mesh.run(seconds(1));
    assert_eq!(mesh.info(3, "group_moved"), "from=h:7002,to=h:7003");
    // The move outlasts a restart.
    mesh.restart(3, &["--group-members", "h:7000 h:7001 h:7003"]);
    assert_eq!(mesh.text(A, &["GROUP", "ADD", "h:7003"]), "OK");
    mesh.run(seconds(1));
    assert_whole(&mut mesh, &[A, B, 3], "begun");
    assert_eq!(mesh.info(A, "sync_full"), full_syncs);
    assert!(!String::from_utf8_lossy(&mesh.servers[3].disk.files["group.conf"]).contains("moved-to"));
}

#[test]
fn a_group_goes_on_when_all_members_have_moved_or_swapped_addresses() {
    for (targets, line) in [([3, 4, 5], NEW_LINE), ([B, A, C], FIRST_LINE)] {
        let mut mesh = group_with_spares();
        let disks = [A, B, C].map(|at| mesh.servers[at].disk.clone());
        [A, B, C].into_iter().for_each(|at| mesh.isolate(at));
        for (disk, at) in disks.into_iter().zip(targets) {
            mesh.servers[at].disk = disk;
            mesh.restart(at, &["--group-members", line]);
        }
        mesh.run(seconds(4));
        assert_whole(&mut mesh, &targets, "begun");
    }
}

#[test]
fn a_claim_beats_an_empty_server_at_the_former_address() {
    let mut mesh = group_with_spares();
    mesh.isolate(C);
    assert_eq!(mesh.text(A, &["SET", "late", "1"]), "OK");
    let line = "h:7001 h:7002 h:7003";
    mesh.isolate(A);
    mesh.isolate(B);
    start_copy(&mut mesh, A, 3, line);
    mesh.restart(C, &["--group-members", line]);
    start_empty(&mut mesh, A, FIRST_LINE);
    mesh.run(seconds(2));
    start_empty(&mut mesh, B, line);
    mesh.run(seconds(4));
    assert_whole(&mut mesh, &[B, C, 3], "late");
}

#[test]
fn a_clone_stands_in_for_no_member_that_a_line_still_names() {
    let mut mesh = group_with_spares();
    let old = mesh.servers[B].disk.clone();
    mesh.isolate(C);
    assert_eq!(mesh.text(A, &["SET", "late", "1"]), "OK");
    mesh.isolate(B);
    mesh.servers[3].disk = old;
    mesh.restart(3, &["--group-members", "h:7000 h:7002 h:7003"]);
    let line = "h:7000 h:7001 h:7002 h:7003";
    start_empty(&mut mesh, A, line);
    mesh.restart(C, &["--group-members", line]);
    mesh.run(seconds(4));
    assert_eq!(mesh.info(C, "group_state"), "no-primary", "{}", logs(&mesh));
    mesh.restart(B, &[]);
    mesh.run(seconds(3));
    assert_whole(&mut mesh, &[A, B, C], "late");
}

#[test]
fn a_clone_that_is_added_does_not_replace_its_running_original() {
    let mut mesh = group_with_spares();
    start_copy(&mut mesh, C, 3, "h:7000 h:7001 h:7003");
    assert_eq!(mesh.text(A, &["GROUP", "ADD", "h:7003"]), "OK");
    mesh.run(seconds(2));
    assert_whole(&mut mesh, &[A, B, C, 3], "begun");
}

#[test]
fn a_copy_whose_line_lacks_its_address_does_not_speak_for_its_original() {
    let mut mesh = group_with_spares();
    mesh.servers[3].disk = mesh.servers[C].disk.clone();
    mesh.servers[3].disk.inodes.clear();
    mesh.restart(3, &[]);
    for _ in 0..200 {
        mesh.run(millis(10));
        assert_eq!(mesh.info_now(A, "group_members_online"), "3", "{}", logs(&mesh));
    }
    assert!(mesh.has_logged(3, "Another process answers at this member's address"), "{}", logs(&mesh));
}

/// C is cut off, has been told to recover, and has taken a write.
fn recovered_beside_the_majority() -> Mesh {
    let mut mesh = group(&[]);
    mesh.run(millis(100));
    mesh.divide(Some(C));
    mesh.run(seconds(3));
    assert_eq!(await_reply(&mut mesh, C, &["GROUP", "RECOVER"]), "OK");
    assert_eq!(await_reply(&mut mesh, C, &["SET", "recovered", "1"]), "OK");
    assert_eq!(mesh.text(A, &["SET", "majority", "1"]), "OK");
    mesh.run(seconds(1));
    mesh
}

#[test]
fn a_live_majority_overrules_a_recovery_also_if_a_replica_has_restarted() {
    let mut mesh = recovered_beside_the_majority();
    mesh.restart(B, &[]);
    mesh.run(seconds(1));
    mesh.divide(None);
    mesh.run(seconds(2));
    assert_eq!(await_reply(&mut mesh, A, &["INCR", "majority"]), "Integer(2)", "{}", logs(&mesh));
    for at in [C, B, A] {
        mesh.restart(at, &[]);
        mesh.run(seconds(2));
    }
    assert_eq!(await_reply(&mut mesh, B, &["GET", "majority"]), "2", "{}", logs(&mesh));
    assert_eq!(mesh.info(C, "group_state"), "overruled");
    assert_eq!(mesh.info(C, "conflict0"), "kind=overruled,with=h:7000");
    assert!(mesh.text(C, &["GET", "recovered"]).starts_with("MASTERDOWN"));
    assert!(mesh.info(C, "db0").starts_with("keys=2,"), "the overruled member keeps its data");

    start_empty(&mut mesh, C, FIRST_LINE);
    mesh.run(seconds(2));
    assert_whole(&mut mesh, &[A, B, C], "begun");
}

#[test]
fn a_recovery_is_overruled_by_a_majority_that_has_removed_the_member() {
    let mut mesh = recovered_beside_the_majority();
    assert_eq!(await_reply(&mut mesh, A, &["GROUP", "REMOVE", "h:7002"]), "OK");
    mesh.run(seconds(1));
    mesh.divide(None);
    mesh.run(seconds(3));
    mesh.another_client(C);
    assert_eq!(mesh.info(C, "group_state"), "overruled", "{}", logs(&mesh));
}

#[test]
fn a_lone_straggler_does_not_stop_a_recovery_and_joins_when_it_is_added() {
    let mut mesh = recovered_beside_the_majority();
    mesh.isolate(B);
    mesh.run(seconds(2));
    mesh.divide(None);
    mesh.run(seconds(2));
    assert_eq!(await_reply(&mut mesh, C, &["GROUP", "ADD", "h:7000"]), "OK");
    mesh.run(seconds(3));
    assert_whole(&mut mesh, &[A, C], "recovered");
}

#[test]
fn a_member_with_a_wrong_password_needs_force_to_recover_and_returns_with_the_right_one() {
    let mut mesh =
        group(&["--user", "member on >old +@all", "--masteruser", "member", "--masterauth", "old"]);
    assert_eq!(await_reply(&mut mesh, A, &["ACL", "SETUSER", "default", "-replconf"]), "OK");
    assert_eq!(mesh.text(C, &["CONFIG", "SET", "masterauth", "wrong"]), "OK");
    // The open connections go on working, and only the spare one shows the trouble.
    mesh.run(seconds(11));
    assert_eq!(mesh.info(C, "group_members_online"), "3");
    assert!(mesh.info(C, "group_refused_login0").contains("does not know the masteruser and masterauth"));
    assert_eq!(mesh.info(C, "squall_health"), "limited");
    assert_eq!(mesh.info(A, "squall_health"), "ok");

    mesh.divide(Some(C));
    mesh.run(seconds(1));
    mesh.divide(None);
    mesh.wires_of(C).into_iter().for_each(|wire| mesh.cut(wire));
    mesh.servers[C].deaf = true;
    mesh.run(seconds(3));
    let refusal = mesh.text(C, &["GROUP", "RECOVER"]);
    assert!(refusal.contains("h:7000 is running, but") && refusal.contains("FORCE"), "{refusal}");

    mesh.servers[C].deaf = false;
    assert_eq!(mesh.text(C, &["CONFIG", "SET", "masterauth", "old"]), "OK");
    mesh.run(seconds(3));
    assert_eq!(mesh.info(C, "squall_health"), "ok", "{}", logs(&mesh));
}

#[test]
fn a_live_member_is_not_removed_while_another_is_down_even_for_a_moment() {
    for downtime in [0, 2] {
        let mut mesh = group(&[]);
        mesh.isolate(C);
        mesh.run(seconds(downtime));
        assert!(await_reply(&mut mesh, A, &["GROUP", "REMOVE", "h:7001"]).contains("no majority"));
        assert_eq!(await_reply(&mut mesh, A, &["INCR", "begun"]), "Integer(2)");
        assert_eq!(await_reply(&mut mesh, A, &["GROUP", "REMOVE", "h:7002"]), "OK");
    }
}

#[test]
fn a_lease_ends_by_the_wall_clock_and_a_mere_jump_deposes_nobody() {
    let mut mesh = group(&[]);
    mesh.run(millis(10));
    mesh.now.unix_us += 3_600_000_000;
    assert_eq!(mesh.try_call(A, &["GET", "begun"]), None, "the read waits for a new lease");
    mesh.run(millis(100));
    assert_eq!(mesh.reply(A), Some(Value::Bulk("1".into())));
    assert_eq!((primary(&mut mesh), mesh.info(A, "group_term")), (A, "1".to_owned()));
}

#[test]
fn two_groups_that_meet_report_a_conflict() {
    let mut mesh = group_with_spares();
    mesh.divide(Some(C));
    [C, 3, 4].into_iter().for_each(|at| start_empty(&mut mesh, at, "h:7002 h:7003 h:7004"));
    mesh.run(seconds(2));
    mesh.divide(None);
    mesh.run(seconds(1));
    assert_eq!(mesh.info(A, "conflict0"), "kind=second-group,with=h:7002");
    assert_eq!(mesh.info(C, "conflict0"), "kind=second-group,with=h:7000");
}
