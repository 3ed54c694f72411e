//! Running servers that become a group, a group that hands over to a server outside, and one that loses its majority.

use squall_group::{Envelope, Invitation, MemberId, Membership, Message, Term};
use squall_resp::Value;

use crate::groups::{group, logs, millis};
use crate::mesh::{A, B, C, Mesh, assert_in_step, seconds};

/// The replica that stays outside the group.
const Z: usize = 3;
const CREATE: [&str; 6] = ["GROUP", "CREATE", "h:7000", "h:7001", "h:7002", "FORCE"];
const HAND_OVER: [&str; 4] = ["GROUP", "END", "10.0.0.3", "7003"];

/// A primary with three replicas.
fn replica_set(settings: &[&str]) -> Mesh {
    let mut mesh = Mesh::of(4, settings);
    for at in [B, C, Z] {
        mesh.replica_of(at, A);
    }
    assert_eq!(mesh.text(A, &["SET", "before", "1"]), "OK");
    mesh.run(seconds(2));
    mesh
}

/// A group of A, B and C that was made out of running servers, with Z outside.
fn created_group() -> Mesh {
    let mut mesh = replica_set(&["--appendonly", "yes"]);
    assert_eq!(await_reply(&mut mesh, A, &CREATE), "OK", "{}", logs(&mesh));
    mesh
}

/// Sends a command whose reply may take a few seconds.
pub fn await_reply(mesh: &mut Mesh, at: usize, words: &[&str]) -> String {
    mesh.send(at, words);
    for _ in 0..1_000 {
        mesh.run(millis(10));
        match mesh.reply(at) {
            Some(Value::Simple(text) | Value::Error(text)) => return text,
            Some(Value::Bulk(bytes)) => return String::from_utf8_lossy(&bytes).into_owned(),
            Some(other) => return format!("{other:?}"),
            None => {}
        }
    }
    panic!("no reply to {words:?}\n{}", logs(mesh))
}

fn leader(mesh: &mut Mesh, among: &[usize]) -> usize {
    let leaders = Vec::from_iter(among.iter().copied().filter(|at| mesh.info(*at, "role") == "master"));
    assert_eq!(leaders.len(), 1, "{}", logs(mesh));
    leaders[0]
}

#[test]
fn running_servers_become_a_group_without_a_full_sync_and_stay_one_through_restarts() {
    let mut mesh = replica_set(&[]);
    let full_syncs = mesh.info(A, "sync_full");
    mesh.send(A, &["BLPOP", "jobs", "0"]);
    let blocked = mesh.client(A);
    mesh.another_client(A);
    assert_eq!(await_reply(&mut mesh, A, &CREATE), "OK", "{}", logs(&mesh));
    assert_eq!(mesh.info(A, "group_members_online"), "3");
    assert_eq!(mesh.info(A, "sync_full"), full_syncs);
    assert!(!mesh.servers[A].closed.contains(&blocked), "a blocked client stays");
    assert_eq!(mesh.info(B, "aof_enabled"), "1", "a member keeps a log");
    assert_eq!(mesh.text(A, &["SET", "after", "2"]), "OK");

    for at in [A, B, C] {
        mesh.restart(at, if at == A { &[] } else { &["--replicaof", "primary", "7000"] });
    }
    mesh.run(seconds(3));
    let primary = leader(&mut mesh, &[A, B, C]);
    assert_eq!(mesh.info(primary, "group_members_online"), "3");
    assert_eq!(mesh.text(primary, &["EXISTS", "before", "after"]), "2");
}

#[test]
fn a_group_is_created_only_if_every_server_fits_and_otherwise_nothing_changes() {
    let mut mesh = replica_set(&[]);
    let refusal =
        |mesh: &mut Mesh, at, members: &[&str]| await_reply(mesh, at, &[&CREATE[..2], members].concat());
    let expect = |reply: String, cause: &str| {
        assert!(reply.starts_with("ERR No group was created") && reply.contains(cause), "{reply}");
    };
    expect(refusal(&mut mesh, A, &["h:7000", "h:7001"]), "three, five or seven");
    expect(refusal(&mut mesh, B, &CREATE[2..]), "is a replica");
    expect(
        refusal(&mut mesh, A, &["h:7001", "h:7002", "h:7003"]),
        "none of the addresses leads to this server",
    );
    expect(refusal(&mut mesh, A, &["h:7000", "h:7001", "other:7001"]), "lead to the same server");
    assert_eq!(await_reply(&mut mesh, Z, &["REPLICAOF", "NO", "ONE"]), "OK");
    expect(refusal(&mut mesh, A, &["h:7000", "h:7001", "h:7003"]), "h:7003 does not have this server's data");
    mesh.servers[C].deaf = true;
    expect(refusal(&mut mesh, A, &CREATE[2..]), "h:7002");
    mesh.servers[C].deaf = false;
    mesh.call(B, &["SUBSCRIBE", "__sentinel__:hello"]);
    expect(refusal(&mut mesh, A, &CREATE[2..]), "h:7001 cannot be a member: it is watched by sentinels");
    assert!(mesh.text(A, &["GROUP", "MEMBERS"]).contains("belongs to no group"));
    assert_eq!(mesh.info(A, "aof_enabled"), "0");
}

/// Nothing in their configuration says that they are members.
#[test]
fn members_that_have_lost_their_directories_return_to_the_group() {
    for lost in [&[A][..], &[B], &[A, B]] {
        let mut mesh = created_group();
        for &at in lost {
            mesh.servers[at].disk = Default::default();
            mesh.restart(at, if at == A { &[] } else { &["--replicaof", "primary", "7000"] });
        }
        mesh.run(seconds(5));
        for &at in lost {
            assert_eq!(mesh.info(at, "group_members_online"), "3", "{lost:?}\n{}", logs(&mesh));
            assert_eq!(await_reply(&mut mesh, at, &["GET", "before"]), "1");
            mesh.restart(at, &[]);
            mesh.run(seconds(3));
            assert_eq!(mesh.info(at, "group_members_online"), "3", "{lost:?}\n{}", logs(&mesh));
        }
    }
}

#[test]
fn a_client_that_is_blocked_at_the_proxy_of_a_replica_stays_while_the_group_is_created() {
    let mut mesh = replica_set(&["--proxy-port", "6380", "--hz", "100"]);
    mesh.proxy_client(B);
    mesh.send(B, &["BLPOP", "jobs", "0"]);
    // The replicas follow the primary under this name.
    assert_eq!(
        await_reply(&mut mesh, A, &["GROUP", "CREATE", "primary:7000", "h:7001", "h:7002", "FORCE"]),
        "OK"
    );
    mesh.run(seconds(2));
    assert_eq!(await_reply(&mut mesh, A, &["RPUSH", "jobs", "1"]), "Integer(1)");
    mesh.run(millis(200));
    assert!(matches!(mesh.reply(B), Some(Value::Array(_))), "{}", logs(&mesh));
}

#[test]
fn no_proxy_gives_a_write_to_a_founder_that_has_lost_its_directory() {
    for at in [A, B] {
        let mut mesh = replica_set(&["--appendonly", "yes", "--proxy-port", "6380"]);
        assert_eq!(await_reply(&mut mesh, A, &CREATE), "OK");
        mesh.servers[A].disk = Default::default();
        mesh.restart(A, &[]);
        mesh.proxy_client(at);
        assert_eq!(await_reply(&mut mesh, at, &["INCR", "before"]), "Integer(2)", "{}", logs(&mesh));
    }
}

#[test]
fn the_proxy_of_a_replica_outside_finds_the_primary_through_its_member() {
    let mut mesh = replica_set(&["--appendonly", "yes", "--proxy-port", "6380"]);
    assert_eq!(await_reply(&mut mesh, A, &CREATE), "OK");
    assert_eq!(mesh.text(A, &["FAILOVER", "TO", "h", "7001"]), "OK");
    mesh.run(seconds(3));
    mesh.proxy_client(Z);
    assert_eq!(await_reply(&mut mesh, Z, &["INCR", "before"]), "Integer(2)", "{}", logs(&mesh));
}

#[test]
fn a_server_with_files_of_its_own_is_left_alone_at_the_address_of_a_member() {
    let mut mesh = created_group();
    mesh.servers[C].disk.files.remove("group.conf");
    mesh.restart(C, &[]);
    mesh.run(seconds(3));
    assert!(mesh.text(C, &["GROUP", "MEMBERS"]).contains("belongs to no group"));
}

#[test]
fn a_running_replica_joins_with_group_add() {
    let mut mesh = created_group();
    assert_eq!(mesh.text(A, &["GROUP", "ADD", "h:7003"]), "OK");
    mesh.run(seconds(1));
    assert_eq!(mesh.info(A, "group_members_online"), "4", "{}", logs(&mesh));
}

#[test]
fn a_replica_outside_gets_only_committed_writes_and_outlives_its_member() {
    let mut mesh = created_group();
    mesh.run(seconds(1));
    mesh.isolate(B);
    mesh.isolate(C);
    mesh.send(A, &["SET", "uncommitted", "1"]);
    mesh.run(millis(200));
    assert_eq!(mesh.text(Z, &["EXISTS", "uncommitted"]), "0");

    mesh.isolate(A);
    mesh.servers[B].isolated = false;
    mesh.servers[C].isolated = false;
    // The replica remembers the members through a restart too.
    mesh.restart(Z, &[]);
    mesh.run(seconds(5));
    let primary = leader(&mut mesh, &[B, C]);
    assert_eq!(mesh.text(primary, &["SET", "later", "1"]), "OK");
    mesh.run(millis(200));
    assert_eq!(mesh.text(Z, &["GET", "later"]), "1", "{}", logs(&mesh));
    assert!(["7001", "7002"].contains(&mesh.info(Z, "master_port").as_str()));
}

#[test]
fn a_replica_outside_continues_at_its_member_after_a_failover() {
    let mut mesh = created_group();
    assert_eq!(mesh.text(A, &["FAILOVER", "TO", "h", "7001"]), "OK");
    mesh.run(seconds(2));
    assert_eq!(mesh.text(B, &["SET", "later", "1"]), "OK");
    mesh.run(millis(200));
    assert_eq!(mesh.text(Z, &["GET", "later"]), "1");
    assert_eq!(mesh.info(Z, "master_port"), "7000");
    mesh.another_client(A);
    assert_eq!(mesh.info(A, "sync_full"), "3", "only the first syncs were full ones");
}

#[test]
fn a_group_hands_over_to_a_replica_outside_and_does_not_return() {
    let mut mesh = created_group();
    assert_eq!(mesh.text(A, &["SET", "last", "1"]), "OK");
    assert_eq!(await_reply(&mut mesh, A, &HAND_OVER), "OK", "{}", logs(&mesh));
    assert_eq!(mesh.text(Z, &["GET", "last"]), "1");
    assert_eq!(mesh.text(Z, &["SET", "outside", "1"]), "OK");
    mesh.run(seconds(3));
    assert_in_step(&mut mesh, &[A, B, C, Z]);

    for at in [A, B, C] {
        mesh.restart(at, &["--group-members", "h:7000 h:7001 h:7002"]);
    }
    mesh.run(seconds(3));
    assert_eq!(leader(&mut mesh, &[A, B, C, Z]), Z);
    assert_in_step(&mut mesh, &[A, B, C, Z]);
}

/// A member invites the primary if it is told, while that records the end, that it is outside the group.
#[test]
fn a_late_invitation_does_not_bring_a_server_back_into_its_ended_group() {
    let mut mesh = created_group();
    let tell_a = |mesh: &mut Mesh, group, message| {
        let words =
            Envelope { group, from: MemberId(2), address: None, seat: None, is_short: false, message }
                .to_words();
        let words = ["REPLCONF", "GROUP"].into_iter().chain(words.iter().map(String::as_str));
        let reply = mesh.text(A, &Vec::from_iter(words));
        mesh.another_client(A);
        reply
    };
    let reply = tell_a(&mut mesh, None, Message::Outdated { term: Term(0) });
    let known: Membership = reply.trim_start_matches("OK ").parse().expect("a member names its list");
    assert_eq!(await_reply(&mut mesh, A, &HAND_OVER), "OK");

    let group = Some(known.record.group);
    let to = "h:7000".parse().expect("an address");
    let records = vec![(known.record, known.begin, known.begin + 1)];
    let reply = tell_a(&mut mesh, group, Message::Invite(Invitation { to, records, joining: Vec::new() }));
    assert!(reply.starts_with("ENDED"), "{reply}");
    assert_eq!(mesh.text(Z, &["SET", "outside", "1"]), "OK");
    mesh.run(seconds(3));
    assert_in_step(&mut mesh, &[A, B, C, Z]);
}

/// The removed member has the record, and so the longer log, but cannot stand for election itself.
#[test]
fn the_last_member_leads_again_when_it_has_lost_the_removal_of_the_other() {
    let mut mesh = group(&[]);
    assert_eq!(await_reply(&mut mesh, A, &["GROUP", "REMOVE", "h:7002"]), "OK");
    assert_eq!(mesh.text(A, &["SET", "k", "1"]), "OK");
    mesh.run(seconds(1));
    let synced = mesh.servers[A].disk.clone();
    mesh.servers[A].hold_syncs = true;
    mesh.send(A, &["GROUP", "REMOVE", "h:7001"]);
    mesh.run(millis(50));
    assert!(mesh.has_logged(B, "h:7001 is no member"), "{}", logs(&mesh));

    mesh.isolate(A);
    mesh.servers[A].disk = synced;
    mesh.restart(A, &[]);
    mesh.run(seconds(3));
    assert_eq!(await_reply(&mut mesh, A, &["INCR", "k"]), "Integer(2)", "{}", logs(&mesh));
}

#[test]
fn a_member_that_has_missed_the_end_of_its_group_follows_when_it_returns() {
    let mut mesh = created_group();
    mesh.isolate(C);
    mesh.run(seconds(1));
    assert_eq!(await_reply(&mut mesh, A, &HAND_OVER), "OK", "{}", logs(&mesh));
    assert_eq!(mesh.text(Z, &["SET", "outside", "1"]), "OK");
    mesh.run(seconds(2));
    mesh.restart(A, &[]);
    mesh.restart(B, &[]);
    mesh.servers[C].isolated = false;
    mesh.run(seconds(5));
    assert_eq!(mesh.text(C, &["GET", "outside"]), "1", "{}", logs(&mesh));
}

#[test]
fn a_handover_that_fails_leaves_the_whole_group() {
    let mut mesh = created_group();
    assert!(mesh.text(A, &["GROUP", "END", "h", "7009"]).contains("is no replica in sync"));
    assert!(mesh.text(A, &["GROUP", "END", "h", "7001"]).contains("belongs to the group"));
    assert!(mesh.text(A, &["FAILOVER", "TO", "10.0.0.3", "7003"]).contains("GROUP END"));
    mesh.servers[Z].deaf = true;
    assert!(await_reply(&mut mesh, A, &HAND_OVER).starts_with("ERR The group goes on"));
    mesh.servers[Z].deaf = false;

    // The primary crashes when it has removed the first member.
    mesh.send(A, &HAND_OVER);
    while !mesh.has_logged(A, "is no member of the group any more") {
        mesh.step(64);
    }
    mesh.restart(A, &[]);
    mesh.run(seconds(5));
    let primary = leader(&mut mesh, &[A, B, C, Z]);
    assert_eq!(mesh.info(primary, "group_members_online"), "3", "{}", logs(&mesh));
}

#[test]
fn a_survivor_is_named_and_goes_on_alone_and_members_that_were_off_cannot_depose_it() {
    let mut mesh = group(&[]);
    assert!(mesh.text(C, &["GROUP", "RECOVER"]).contains("the group has a primary"));
    mesh.run(millis(100));
    mesh.divide(Some(C));
    mesh.run(seconds(3));
    assert_eq!(mesh.info(C, "group_best_survivor"), "h:7002");
    assert_eq!(mesh.text(A, &["SET", "only-there", "1"]), "OK");
    mesh.run(seconds(2));
    assert_eq!(await_reply(&mut mesh, C, &["GROUP", "RECOVER"]), "OK");
    assert_eq!(await_reply(&mut mesh, C, &["SET", "recovered", "1"]), "OK");

    mesh.run(seconds(1));
    mesh.restart(A, &[]);
    mesh.restart(B, &[]);
    mesh.divide(None);
    mesh.run(seconds(5));
    assert_eq!(leader(&mut mesh, &[A, B, C]), C);
    for member in ["h:7000", "h:7001"] {
        assert_eq!(mesh.text(C, &["GROUP", "ADD", member]), "OK");
    }
    mesh.run(seconds(5));
    assert_eq!(mesh.info(C, "group_members_online"), "3", "{}", logs(&mesh));
    assert_eq!(mesh.text(A, &["GET", "recovered"]), "1");
    assert!(mesh.servers[A].disk.files.keys().any(|name| name.starts_with("discarded-")), "{}", logs(&mesh));
}

#[test]
fn the_survivor_with_the_newest_data_recovers_the_group_and_takes_the_others_in() {
    let mut mesh = Mesh::of(5, &["--group-members", "h:7000 h:7001 h:7002 h:7003 h:7004"]);
    mesh.run(seconds(2));
    mesh.isolate(3);
    assert_eq!(mesh.text(A, &["SET", "newest", "1"]), "OK");
    [A, B, C].into_iter().for_each(|at| mesh.isolate(at));
    mesh.servers[3].isolated = false;
    mesh.run(seconds(3));
    assert_eq!(mesh.info(3, "group_best_survivor"), "h:7004");
    assert!(mesh.text(3, &["GROUP", "RECOVER"]).contains("h:7004 has newer data"));
    assert_eq!(await_reply(&mut mesh, 4, &["GROUP", "RECOVER"]), "OK");
    mesh.run(seconds(2));
    assert_eq!(mesh.info(4, "group_members_online"), "2", "{}", logs(&mesh));
    assert_eq!(mesh.text(3, &["GET", "newest"]), "1");
}

#[test]
fn a_recovery_that_has_reached_only_the_log_goes_on_after_a_crash() {
    let mut mesh = group(&[]);
    mesh.run(millis(100));
    mesh.divide(Some(C));
    mesh.run(seconds(3));
    let before = mesh.servers[C].disk.clone();
    assert_eq!(await_reply(&mut mesh, C, &["GROUP", "RECOVER"]), "OK");
    mesh.servers[C].disk.files.insert("group.conf".into(), before.files["group.conf"].clone());
    mesh.servers[C].disk.inodes.insert("group.conf".into(), before.inodes["group.conf"]);
    mesh.restart(C, &[]);
    mesh.run(seconds(3));
    assert_eq!(await_reply(&mut mesh, C, &["SET", "recovered", "1"]), "OK", "{}", logs(&mesh));
}

/// Writes wait during a handover, and the member could not get its vote back meanwhile.
#[test]
fn the_role_is_not_handed_to_a_member_without_a_vote() {
    let mut mesh = group(&[]);
    mesh.servers[A].hold_disk = true;
    mesh.servers[C].hold_disk = true;
    mesh.servers[B].disk = Default::default();
    mesh.restart(B, &[]);
    mesh.run(millis(300));
    assert!(mesh.has_logged(B, "has no vote yet"), "{}", logs(&mesh));
    assert!(mesh.text(A, &["FAILOVER", "TO", "h", "7001"]).contains("has a vote"));
}
