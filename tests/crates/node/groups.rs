//! Groups: servers that elect their primary among themselves, and lose no acknowledged write.

use bytes::BytesMut;
use squall_clock::Nanos;
use squall_resp::{Value, encode_command};

use crate::common::MemoryDisk;
use crate::mesh::{A, B, C, Mesh, Server, assert_in_step, seconds};

const MEMBERS: &str = "h:7000 h:7001 h:7002";

pub fn group(settings: &[&str]) -> Mesh {
    let mut mesh = Mesh::of(3, &[&["--group-members", MEMBERS], settings].concat());
    mesh.run(seconds(2));
    assert_eq!(mesh.text(A, &["SET", "begun", "1"]), "OK", "{}", logs(&mesh));
    mesh
}

pub fn logs(mesh: &Mesh) -> String {
    let lines = |(at, server): (usize, &Server)| format!("{at}:\n  {}\n", server.logs.join("\n  "));
    mesh.servers.iter().enumerate().map(lines).collect()
}

pub fn millis(count: u64) -> Nanos {
    Nanos::from_millis(count)
}

/// The one member that takes writes.
pub fn primary(mesh: &mut Mesh) -> usize {
    let leads = |mesh: &mut Mesh, at: usize| mesh.text(at, &["ROLE"]).contains("master");
    let leaders: Vec<usize> =
        [A, B, C].into_iter().filter(|at| !mesh.servers[*at].isolated && leads(mesh, *at)).collect();
    assert_eq!(leaders.len(), 1, "{}", logs(mesh));
    leaders[0]
}

/// A read at a replica. The reply waits until the primary has said how much is committed.
fn read(mesh: &mut Mesh, at: usize, key: &str) -> Option<Value> {
    assert_eq!(mesh.text(at, &["READONLY"]), "OK");
    mesh.send(at, &["GET", key]);
    mesh.run(millis(100));
    mesh.reply(at)
}

#[test]
fn a_group_founds_itself_and_every_member_knows_the_primary() {
    let mut mesh = group(&[]);
    assert_eq!(primary(&mut mesh), A);
    assert_eq!(mesh.text(A, &["SET", "k", "v"]), "OK");
    mesh.run(seconds(1));
    assert_in_step(&mut mesh, &[A, B, C]);
    for at in [A, B, C] {
        let address = mesh.call(at, &["SENTINEL", "get-master-addr-by-name", "mymaster"]);
        assert_eq!(format!("{address:?}"), r#"Array([Bulk(b"h"), Bulk(b"7000")])"#);
    }
    assert_eq!(mesh.text(B, &["GET", "k"]), "v");
    assert_eq!(mesh.text(B, &["READONLY"]), "OK");
    assert_eq!(mesh.text(B, &["GET", "k"]), "v");
    assert!(mesh.text(B, &["SET", "k", "w"]).starts_with("READONLY"));
}

#[test]
fn a_write_is_acknowledged_when_a_majority_has_it() {
    let mut mesh = group(&[]);
    for number in mesh.wires_of(A) {
        mesh.wires.get_mut(&number).unwrap().stalled = true;
    }
    mesh.send(A, &["SET", "k", "v"]);
    mesh.run(millis(100));
    assert_eq!(mesh.reply(A), None, "no other member has the write");
    for number in mesh.wires_of(A) {
        mesh.wires.get_mut(&number).unwrap().stalled = false;
    }
    mesh.run(millis(100));
    assert_eq!(mesh.reply(A), Some(Value::Simple("OK".into())));
}

#[test]
fn a_committed_write_is_acknowledged_while_later_ones_of_its_client_are_not() {
    let mut mesh = group(&["--appendonly", "yes", "--appendfsync", "no"]);
    mesh.servers[B].hold_disk = true;
    mesh.servers[C].hold_disk = true;
    mesh.send_raw(A, b"INCR n\r\n");
    mesh.run(millis(1));
    for count in 1..10 {
        mesh.send_raw(A, b"INCR n\r\n");
        mesh.run(millis(1));
        assert_eq!(mesh.reply(A), None, "no other member has logged write {count}");
        mesh.perform_first(B, |request| request.queue == squall_node::DiskQueue::Log);
        mesh.run(millis(1));
        assert_eq!(mesh.reply(A), Some(Value::Integer(count)));
    }
}

#[test]
fn a_lost_primary_is_replaced_within_a_second_and_takes_its_tail_back() {
    let mut mesh = group(&[]);
    assert_eq!(mesh.text(A, &["SET", "kept", "1"]), "OK");
    mesh.isolate(A);
    mesh.send(A, &["SET", "lost", "1"]);
    mesh.run(seconds(1));
    let next = primary(&mut mesh);
    assert_eq!(mesh.text(next, &["GET", "kept"]), "1");
    assert_eq!(mesh.text(next, &["SET", "k", "v"]), "OK");
    mesh.another_client(A);
    assert!(mesh.text(A, &["GET", "kept"]).starts_with("MASTERDOWN"), "a minority does not answer reads");
    assert!(mesh.text(A, &["SET", "kept", "2"]).starts_with("MASTERDOWN"));

    mesh.servers[A].isolated = false;
    mesh.run(seconds(2));
    assert_eq!(primary(&mut mesh), next);
    assert_in_step(&mut mesh, &[A, B, C]);
    assert_eq!(mesh.text(next, &["EXISTS", "lost"]), "0");
}

#[test]
fn a_member_without_its_disk_votes_again_when_it_has_the_data() {
    let mut mesh = group(&["--appendonly", "yes", "--appendfsync", "always"]);
    assert_eq!(mesh.text(A, &["SET", "k", "v"]), "OK");
    mesh.servers[B].disk = MemoryDisk::default();
    mesh.restart(B, &[]);
    mesh.run(seconds(2));
    assert!(mesh.has_logged(B, "comes back to the group"));
    assert!(mesh.has_logged(B, "votes as number 4"));
    // A and C have no majority without it.
    mesh.isolate(A);
    mesh.run(seconds(1));
    let next = primary(&mut mesh);
    assert_eq!(mesh.text(next, &["GET", "k"]), "v");
}

#[test]
fn all_members_can_restart_at_once() {
    for settings in [&["--appendonly", "yes"][..], &["--appendonly", "yes", "--appendfsync", "always"]] {
        let mut mesh = group(settings);
        assert_eq!(mesh.text(A, &["SET", "k", "v"]), "OK");
        mesh.run(seconds(2));
        for at in [A, B, C] {
            mesh.restart(at, &[]);
        }
        mesh.run(seconds(3));
        let next = primary(&mut mesh);
        assert_eq!(mesh.text(next, &["GET", "k"]), "v", "{settings:?}");
        assert_eq!(mesh.text(next, &["SET", "k", "w"]), "OK");
        mesh.run(seconds(1));
        assert_in_step(&mut mesh, &[A, B, C]);
    }
}

#[test]
fn failover_by_order_loses_nothing() {
    let mut mesh = group(&[]);
    assert_eq!(mesh.text(A, &["SET", "k", "v"]), "OK");
    assert_eq!(mesh.text(A, &["FAILOVER", "TO", "h", "7002"]), "OK");
    mesh.run(millis(100));
    // Client libraries look for the new primary when their connections end.
    assert_eq!(mesh.try_call(A, &["PING"]), None, "the connection is closed");
    mesh.another_client(A);
    assert_eq!(primary(&mut mesh), C);
    assert_eq!(mesh.text(C, &["GET", "k"]), "v");
    assert_eq!(mesh.text(C, &["SET", "k", "w"]), "OK");
    assert_eq!(mesh.info(A, "sync_full"), "0");
    assert!(mesh.text(A, &["REPLICAOF", "NO", "ONE"]).starts_with("ERR"));
}

/// A request that waits while the primary hands over has not been executed, and the client is told so.
#[test]
fn requests_during_a_hand_over_are_refused_without_being_executed() {
    let mut mesh = group(&[]);
    let mut requests = BytesMut::new();
    encode_command(&mut requests, [&b"FAILOVER"[..]].into_iter());
    encode_command(&mut requests, [&b"SET"[..], b"late", b"1"].into_iter());
    mesh.send_raw(A, &requests);
    mesh.run(millis(100));
    assert_eq!(mesh.reply(A), Some(Value::Simple("OK".into())));
    let Some(Value::Error(refusal)) = mesh.reply(A) else { panic!("the request is answered") };
    assert!(refusal.starts_with("READONLY"), "{refusal}");
    mesh.another_client(A);
    let next = primary(&mut mesh);
    assert_eq!(mesh.text(next, &["EXISTS", "late"]), "0");
}

#[test]
fn clients_that_know_replicas_keep_their_connections() {
    let mut mesh = group(&[]);
    assert_eq!(mesh.text(A, &["READONLY"]), "OK");
    assert_eq!(mesh.text(A, &["FAILOVER"]), "OK");
    mesh.run(millis(500));
    assert_eq!(read(&mut mesh, A, "begun"), Some(Value::Bulk("1".into())));
}

#[test]
fn members_that_say_different_lists_do_not_begin() {
    let mut mesh = Mesh::of(3, &["--group-members", MEMBERS]);
    mesh.restart(B, &["--group-members", "h:7000 h:7001 i:7002"]);
    mesh.restart(A, &[]);
    mesh.restart(C, &[]);
    mesh.run(seconds(2));
    assert!(mesh.has_logged(A, "The group cannot begin"), "{:?}", mesh.servers[A].logs);
    assert!(mesh.text(A, &["SET", "k", "v"]).starts_with("MASTERDOWN"));
}

/// Libraries that use a server as a Sentinel only if it says so get a port of their own.
#[test]
fn an_even_number_of_servers_founds_no_group() {
    let mut mesh = Mesh::of(4, &["--group-members", "h:7000 h:7001 h:7002 h:7003"]);
    mesh.run(seconds(3));
    assert!(mesh.has_logged(A, "Name three, five or seven"), "{}", logs(&mesh));
    assert_eq!(mesh.info(A, "group_state"), "no-primary");
}

#[test]
fn a_member_says_that_it_is_a_sentinel_on_the_port_for_that() {
    let mut mesh = group(&["--group-sentinel-port", "2"]);
    assert!(mesh.text(A, &["ROLE"]).contains("sentinel"));
    assert_eq!(mesh.info(A, "redis_mode"), "sentinel");
    assert!(mesh.text(A, &["HELLO"]).contains(r#"Bulk(b"mode"), Bulk(b"sentinel")"#));
    let mut other = group(&["--group-sentinel-port", "3"]);
    assert_eq!(other.info(A, "redis_mode"), "standalone");
}

// --- Rights ---

/// A member's message can depose the primary. Who may only replicate may not send one.
#[test]
fn messages_of_members_need_a_right_of_their_own() {
    let user = |name: &str, more: &str| format!("user {name} on nopass +psync +replconf +ping {more}");
    let (replica, member) = (user("replica", ""), user("member", ""));
    let changer = user("changer", "+group");
    let settings: Vec<&str> =
        ["--user", &replica[5..], "--user", &member[5..], "--user", &changer[5..]].to_vec();
    let mut mesh = group(&[&settings[..], &["--masteruser", "member", "--masterauth", "any"]].concat());
    let outdated = ["REPLCONF", "GROUP", &"0".repeat(32), "2", "-", "OUTDATED", "9"];
    for (name, may_send) in [("replica", false), ("member", true), ("changer", true), ("default", true)] {
        mesh.another_client(A);
        assert_eq!(mesh.text(A, &["AUTH", name, "any"]), "OK");
        let reply = mesh.text(A, &outdated);
        assert_eq!(reply.starts_with("OK"), may_send, "{name}: {reply}");
        assert!(may_send || reply.starts_with("NOPERM"), "{name}: {reply}");
    }
    assert_eq!(primary(&mut mesh), A);
}

#[test]
fn a_member_that_asks_for_a_password_is_named_once() {
    let mut mesh = Mesh::of(3, &["--group-members", MEMBERS]);
    mesh.restart(B, &["--requirepass", "secret"]);
    mesh.run(seconds(3));
    let about = |line: &&String| line.contains("asks for a password: set masterauth");
    assert_eq!(mesh.servers[A].logs.iter().filter(about).count(), 1, "{}", logs(&mesh));
    assert!(mesh.has_logged(A, "waits for h:7001"), "{}", logs(&mesh));
}

/// The mesh has no TLS: the other end is played by a server whose answers are changed on the way.
#[test]
fn a_member_at_a_port_with_tls_is_named_once() {
    let mut mesh = Mesh::of(3, &["--group-members", MEMBERS]);
    for _ in 0..3 {
        let to_b = |mesh: &Mesh| {
            let mut wires = mesh.wires.iter().filter(|(_, wire)| (wire.replica, wire.primary) == (A, B));
            wires.next().map(|(number, _)| *number)
        };
        mesh.wait(millis(100));
        let number = to_b(&mesh).expect("A says hello to B");
        mesh.deliver_up(number, usize::MAX);
        mesh.deliver_down_changed(number, usize::MAX, |bytes| *bytes = vec![0x15, 3, 3, 0, 2, 2, 10]);
    }
    let about = |line: &&String| line.contains("speaks TLS at this port");
    assert_eq!(mesh.servers[A].logs.iter().filter(about).count(), 1, "{}", logs(&mesh));
}

// --- Members ---

/// The fields of `GROUP MEMBERS`, a line for each member.
pub fn members(mesh: &mut Mesh, at: usize) -> Vec<String> {
    let text = |value: &Value| match value {
        Value::Bulk(text) => String::from_utf8_lossy(text).into_owned(),
        Value::Integer(number) => number.to_string(),
        other => format!("{other:?}"),
    };
    let Value::Array(members) = mesh.call(at, &["GROUP", "MEMBERS"]) else { panic!("it is a list") };
    let line = |member: &Value| match member {
        Value::Array(fields) => fields.iter().skip(1).step_by(2).map(text).collect::<Vec<_>>().join(" "),
        other => format!("{other:?}"),
    };
    members.iter().map(line).collect()
}

#[test]
fn every_member_says_who_is_silent() {
    let mut mesh = group(&[]);
    mesh.run(seconds(1));
    for at in [A, B] {
        let own = |member: usize| i32::from(member == at);
        let expected = [
            format!("1 h:7000 primary {} online 0", own(A)),
            format!("2 h:7001 replica {} online 0", own(B)),
            format!("3 h:7002 replica {} online 0", own(C)),
        ];
        assert_eq!(members(&mut mesh, at), expected);
    }
    mesh.isolate(C);
    mesh.run(seconds(2));
    for at in [A, B] {
        assert_eq!(members(&mut mesh, at)[2], "3 h:7002 replica 0 silent -1");
        assert!(mesh.text(at, &["SENTINEL", "CKQUORUM", "mymaster"]).starts_with("OK 2 usable"));
        assert_eq!(mesh.info(at, "group_members_online"), "2");
    }
    assert!(mesh.has_logged(A, "The member h:7002 does not answer"));
    mesh.isolate(B);
    mesh.run(seconds(2));
    mesh.another_client(A);
    assert!(mesh.text(A, &["SENTINEL", "CKQUORUM", "mymaster"]).starts_with("NOQUORUM"));
    assert!(mesh.has_logged(A, "waits for h:7001 and h:7002"), "{}", logs(&mesh));
    assert_eq!(mesh.info(A, "group_state"), "no-primary");
    assert_eq!(mesh.info(A, "group_awaited"), "h:7001,h:7002");
}

/// `GROUP ADD` names a server that does not run yet, and the primary changes meanwhile.
#[test]
fn a_server_is_taken_in_when_it_comes_also_by_the_next_primary() {
    let mut mesh = Mesh::of(4, &[]);
    for at in [A, B, C] {
        mesh.restart(at, &["--group-members", MEMBERS]);
    }
    mesh.servers[3].deaf = true;
    mesh.run(seconds(2));
    assert_eq!(mesh.text(A, &["SET", "k", "v"]), "OK");
    assert_eq!(mesh.text(A, &["GROUP", "ADD", "h:7003"]), "OK");
    mesh.run(millis(200));
    assert_eq!(members(&mut mesh, B)[3], "0 h:7003 joining 0 awaited -1");
    assert_eq!(mesh.text(A, &["FAILOVER", "TO", "h", "7001"]), "OK");
    mesh.run(millis(500));
    mesh.restart(3, &["--group-members", "h:7003 h:7002"]);
    mesh.run(seconds(3));
    assert_eq!(members(&mut mesh, B)[3], "4 h:7003 replica 0 online 0", "{}", logs(&mesh));
    assert_eq!(read(&mut mesh, 3, "k"), Some(Value::Bulk("v".into())));
    assert!(mesh.has_logged(B, "h:7003 is a member of the group now"));
}

#[test]
fn a_server_can_be_added_while_a_member_is_lost() {
    let mut mesh = Mesh::of(4, &[]);
    for at in [A, B, C] {
        mesh.restart(at, &["--group-members", MEMBERS]);
    }
    mesh.servers[3].deaf = true;
    mesh.run(seconds(2));
    mesh.isolate(C);
    mesh.run(seconds(2));
    assert_eq!(mesh.text(A, &["GROUP", "ADD", "h:7003"]), "OK");
    mesh.restart(3, &["--group-members", "h:7003 h:7000"]);
    mesh.run(seconds(5));
    assert_eq!(members(&mut mesh, A)[3], "4 h:7003 replica 0 online 0", "{}", logs(&mesh));
    assert_eq!(mesh.text(A, &["SET", "k", "v"]), "OK");
}

#[test]
fn a_restart_of_all_members_keeps_the_awaited_servers() {
    let mut mesh = Mesh::of(5, &["--appendonly", "yes", "--appendfsync", "always"]);
    for at in [A, B, C] {
        mesh.restart(at, &["--group-members", MEMBERS]);
    }
    mesh.servers[3].deaf = true;
    mesh.servers[4].deaf = true;
    mesh.run(seconds(2));
    assert_eq!(mesh.text(A, &["GROUP", "ADD", "h:7003"]), "OK");
    assert_eq!(mesh.text(A, &["GROUP", "ADD", "h:7004"]), "OK");
    mesh.run(millis(500));
    assert_eq!(mesh.text(A, &["GROUP", "REMOVE", "h:7004"]), "OK");
    mesh.run(millis(500));
    for at in [A, B, C] {
        mesh.restart(at, &["--group-members", MEMBERS]);
    }
    mesh.run(seconds(3));
    let next = primary(&mut mesh);
    assert_eq!(members(&mut mesh, next)[3..], ["0 h:7003 joining 0 awaited -1"]);
}

#[test]
fn a_removed_server_says_so_and_serves_nobody() {
    let mut mesh = group(&[]);
    assert_eq!(mesh.text(A, &["GROUP", "REMOVE", "h:7002"]), "OK");
    mesh.run(seconds(2));
    assert!(mesh.has_logged(A, "h:7002 is no member of the group any more"));
    assert!(mesh.has_logged(C, "This server is no member of its group any more"), "{}", logs(&mesh));
    assert_eq!(mesh.text(C, &["READONLY"]), "OK");
    let refusal = mesh.text(C, &["GET", "begun"]);
    assert!(refusal.starts_with("MASTERDOWN This server is no member"), "{refusal}");
    assert_eq!(mesh.info(C, "group_state"), "removed");
    // It does not forget that by a restart, and it can come back.
    mesh.restart(C, &[]);
    mesh.run(seconds(2));
    assert_eq!(mesh.info(C, "group_state"), "removed");
    assert_eq!(mesh.text(A, &["GROUP", "ADD", "h:7002"]), "OK");
    mesh.run(seconds(3));
    assert_eq!(members(&mut mesh, A)[2], "4 h:7002 replica 0 online 0", "{}", logs(&mesh));
    assert_eq!(mesh.info(C, "group_state"), "ok");
}

// --- Data and disks ---

/// The founder's only file is older than the group. Its data is that of the group all the same.
#[test]
fn a_founder_that_lost_the_groups_records_takes_the_groups_data() {
    let mut mesh = Mesh::of(3, &[]);
    assert_eq!(mesh.text(A, &["SET", "old", "1"]), "OK");
    assert_eq!(mesh.text(A, &["SAVE"]), "OK");
    let members = ["--group-members", MEMBERS];
    for at in [A, B, C] {
        mesh.restart(at, &members);
    }
    mesh.run(seconds(3));
    assert_eq!(mesh.text(A, &["SET", "begun", "1"]), "OK", "{}", logs(&mesh));
    mesh.run(seconds(1));
    assert_in_step(&mut mesh, &[A, B, C]);
    mesh.isolate(A);
    mesh.run(seconds(2));
    mesh.servers[A].disk.files.retain(|name, _| !name.starts_with("appendonlydir"));
    mesh.restart(A, &members);
    mesh.run(seconds(3));
    assert_in_step(&mut mesh, &[A, B, C]);
}

#[test]
fn members_acknowledge_writes_right_after_a_full_sync() {
    let mut mesh = Mesh::of(3, &["--appendonly", "yes", "--hz", "1"]);
    assert_eq!(mesh.text(A, &["SET", "old", "1"]), "OK");
    for at in [A, B, C] {
        mesh.restart(at, &["--group-members", MEMBERS]);
    }
    for _ in 0..300 {
        mesh.run(millis(10));
        if mesh.has_logged(B, "dataset is in place") {
            break;
        }
    }
    mesh.send(A, &["INCR", "old"]);
    mesh.run(millis(60));
    assert_eq!(mesh.reply(A), Some(Value::Integer(2)), "{}", logs(&mesh));
}

/// A crash can leave the data ahead of `group.conf`. B writes the records, C gets them in the stream, and A in a rewind.
#[test]
fn records_that_group_conf_lacks_after_a_crash_come_from_the_data() {
    let records = |mesh: &Mesh, at: usize| -> Vec<String> {
        let text = String::from_utf8_lossy(&mesh.servers[at].disk.files["group.conf"]);
        text.lines().filter(|line| line.starts_with("record ")).map(str::to_owned).collect()
    };
    for rewrites in [false, true] {
        let mut mesh = group(&["--appendonly", "yes", "--appendfsync", "always"]);
        let old_files = [A, B, C].map(|at| mesh.servers[at].disk.files["group.conf"].clone());
        let old_inodes = [A, B, C].map(|at| mesh.servers[at].disk.inodes["group.conf"]);
        assert_eq!(mesh.text(C, &["CLIENT", "PAUSE", "1000"]), "OK");
        mesh.isolate(A);
        mesh.send(A, &["SET", "lost", "1"]);
        mesh.run(seconds(2));
        mesh.servers[A].isolated = false;
        mesh.run(seconds(2));
        assert_eq!(mesh.text(B, &["GROUP", "REMOVE", "h:7002"]), "OK");
        for (at, old_file) in old_files.into_iter().enumerate() {
            mesh.isolate(at);
            if rewrites {
                mesh.another_client(at);
                mesh.send(at, &["BGREWRITEAOF"]);
            }
            mesh.run(millis(200));
            let expected = records(&mesh, at);
            mesh.servers[at].disk.files.insert("group.conf".into(), old_file);
            mesh.servers[at].disk.inodes.insert("group.conf".into(), old_inodes[at]);
            assert_ne!(records(&mesh, at), expected);
            mesh.restart(at, &[]);
            mesh.isolate(at);
            mesh.run(millis(10));
            assert_eq!(records(&mesh, at), expected, "member {at}, rewrites: {rewrites}");
        }
    }
}

/// Data that is not the group's may be the only copy.
#[test]
fn a_server_with_data_of_its_own_does_not_lose_it_to_a_group() {
    let mut mesh = Mesh::of(4, &[]);
    assert_eq!(mesh.text(3, &["SET", "own", "1"]), "OK");
    assert_eq!(mesh.text(3, &["SAVE"]), "OK");
    for at in [A, B, C] {
        mesh.restart(at, &["--group-members", MEMBERS]);
    }
    mesh.run(seconds(2));
    assert_eq!(mesh.text(A, &["GROUP", "ADD", "h:7003"]), "OK");
    for _ in 0..2 {
        mesh.restart(3, &["--group-members", "h:7000 h:7003"]);
        mesh.run(seconds(3));
        assert!(mesh.text(3, &["DEBUG", "OBJECT", "own"]).starts_with("Value at"));
        assert!(mesh.has_logged(3, "empty its directory"), "{}", logs(&mesh));
    }
}

/// With `always` the process ends, and the others elect another primary.
#[test]
fn a_primary_with_a_full_disk_gives_its_place_away() {
    let mut mesh = group(&["--appendonly", "yes", "--appendfsync", "everysec"]);
    mesh.run(seconds(6));
    mesh.servers[A].disk.is_full = true;
    mesh.send(A, &["SET", "k", "v"]);
    mesh.run(seconds(2));
    mesh.another_client(A);
    let next = primary(&mut mesh);
    assert_ne!(next, A, "{}", logs(&mesh));
    assert_eq!(mesh.text(next, &["SET", "k", "w"]), "OK");
    mesh.run(seconds(5));
    let complaints = mesh.servers[A].logs.iter().filter(|line| line.contains("Can't write group.conf"));
    assert!(complaints.count() <= 1, "{}", logs(&mesh));
}

/// The primary's next ping is due while its heir asks for votes.
#[test]
fn a_ping_does_not_put_a_primary_ahead_of_its_heir() {
    for wait in (0..1000).step_by(20) {
        let mut mesh = group(&["--repl-ping-replica-period", "1"]);
        mesh.run(millis(wait));
        // The heir's disk takes a while.
        mesh.servers[B].hold_disk = true;
        assert_eq!(mesh.text(A, &["FAILOVER", "TO", "h", "7001"]), "OK");
        mesh.run(millis(40));
        mesh.servers[B].hold_disk = false;
        mesh.run(millis(60));
        mesh.another_client(A);
        assert_eq!(primary(&mut mesh), B, "after {wait} ms: {}", logs(&mesh));
    }
}

#[test]
fn a_member_that_could_not_shut_down_follows_its_primary_again() {
    let mut mesh = group(&[]);
    mesh.run(seconds(2));
    mesh.servers[B].disk.is_read_only = true;
    assert!(mesh.text(B, &["SHUTDOWN", "SAVE"]).starts_with("ERR Errors trying to SHUTDOWN"));
    mesh.servers[B].disk.is_read_only = false;
    assert_eq!(mesh.text(A, &["SET", "k", "v"]), "OK");
    mesh.run(seconds(2));
    assert_in_step(&mut mesh, &[A, B, C]);
}

/// By that name a backup target recognises any member of a restored group.
#[test]
fn the_files_of_all_members_name_the_dataset_that_the_group_was_founded_with() {
    let mut earlier = group(&[]);
    earlier.send(A, &["SAVE"]);
    earlier.run(seconds(1));
    let dataset = earlier.info(A, "dataset_id");
    let mut mesh = Mesh::of(3, &[]);
    mesh.servers[B].disk.files.insert("dump.rdb".into(), earlier.servers[A].disk.files["dump.rdb"].clone());
    [A, B, C].into_iter().for_each(|at| mesh.restart(at, &["--group-members", MEMBERS]));
    mesh.run(seconds(5));
    assert_eq!(mesh.text(B, &["FAILOVER"]), "OK");
    mesh.run(seconds(2));
    for at in [A, B, C] {
        mesh.send(at, &["SAVE"]);
        mesh.run(seconds(1));
        assert!(String::from_utf8_lossy(&mesh.servers[at].disk.files["dump.rdb"]).contains(&dataset));
    }
}

#[test]
fn members_that_have_not_synced_yet_do_not_replace_the_data_of_the_founder() {
    let settings = ["--group-members", MEMBERS];
    for crashes in [false, true] {
        let mut mesh = Mesh::of(3, &[]);
        mesh.call(B, &["SET", "k", "restored"]);
        mesh.call(B, &["SAVE"]);
        [A, C].into_iter().for_each(|at| mesh.restart(at, &settings));
        mesh.run(seconds(1));
        mesh.restart(B, &settings);
        for _ in 0..2_000 {
            if [A, C].into_iter().all(|at| mesh.has_logged(at, "belongs to the new group")) {
                break;
            }
            mesh.step(usize::MAX);
        }
        mesh.isolate(B);
        mesh.run(seconds(3));
        assert!(
            [A, C]
                .into_iter()
                .all(|at| mesh.has_logged(at, "belongs to") && !mesh.has_logged(at, "in place"))
        );
        mesh.servers[B].isolated = false;
        if crashes {
            mesh.restart(B, &settings);
        }
        mesh.run(seconds(5));
        // The founder has closed its clients when it lost its majority.
        mesh.another_client(B);
        assert_eq!(mesh.text(B, &["SET", "later", "1"]), "OK", "{}", logs(&mesh));
        assert_eq!(mesh.text(B, &["GET", "k"]), "restored", "{}", logs(&mesh));
    }
}

#[test]
fn a_member_refuses_to_change_its_replication_id() {
    let mut mesh = group(&[]);
    for at in [A, B, C] {
        let reply = mesh.text(at, &["DEBUG", "CHANGE-REPL-ID"]);
        assert!(reply.starts_with("ERR The replication id of a group's member"), "{reply}");
    }
    assert_eq!(mesh.text(A, &["SET", "k", "v"]), "OK");
    assert_in_step(&mut mesh, &[A, B, C]);
}

#[test]
fn group_timeout_can_be_changed_by_a_rolling_restart() {
    for timeout in ["3000", "100"] {
        let mut mesh = group(&["--appendonly", "yes", "--appendfsync", "always"]);
        for at in [B, C, A] {
            mesh.restart(at, &["--group-timeout", timeout]);
            mesh.run(seconds(5));
            let leader = primary(&mut mesh);
            assert_eq!(mesh.text(leader, &["SET", "k", "v"]), "OK", "{}", logs(&mesh));
        }
        assert_eq!(mesh.info(A, "group_term"), "2", "only the primary's restart causes an election");
    }
}

/// The primary serves reads for as long as its own `group-timeout` says.
#[test]
fn a_member_keeps_a_promise_for_the_longer_timeout_of_its_primary_even_through_restarts() {
    let mut mesh = Mesh::of(3, &["--group-members", MEMBERS, "--group-timeout", "3000"]);
    mesh.run(seconds(12));
    assert_eq!(mesh.text(A, &["SET", "begun", "1"]), "OK", "{}", logs(&mesh));
    let restart_replicas = |mesh: &mut Mesh| {
        mesh.restart(B, &["--group-timeout", "100"]);
        mesh.restart(C, &["--group-timeout", "100"]);
    };
    restart_replicas(&mut mesh);
    mesh.run(seconds(5));
    mesh.isolate(A);
    mesh.run(seconds(1));
    restart_replicas(&mut mesh);
    restart_replicas(&mut mesh);
    mesh.run(seconds(1));
    assert_eq!(mesh.text(A, &["GET", "begun"]), "1");
    assert_eq!(mesh.info(B, "group_term"), "1", "{}", logs(&mesh));
    mesh.run(seconds(3));
    assert_ne!(primary(&mut mesh), A);
}

#[test]
fn a_removal_is_confirmed_only_when_it_is_committed() {
    let mut mesh = group(&[]);
    mesh.isolate(A);
    assert_eq!(mesh.try_call(A, &["GROUP", "REMOVE", "h:7002"]), None);
    mesh.run(seconds(2));
    assert!(matches!(mesh.reply(A), Some(Value::Error(_))));
    assert_eq!(members(&mut mesh, B).len(), 3);

    // The other member answers, and then cannot store the new list.
    let mut mesh = group(&[]);
    mesh.run(millis(10));
    mesh.servers[B].hold_disk = true;
    assert_eq!(mesh.try_call(A, &["GROUP", "REMOVE", "h:7002"]), None);
    mesh.run(millis(100));
    assert!(mesh.has_logged(A, "h:7002 is no member"), "{}", logs(&mesh));
    mesh.isolate(A);
    mesh.run(seconds(2));
    assert!(
        matches!(mesh.reply(A), Some(Value::Error(error)) if error.contains("may or may not take effect"))
    );
}

#[test]
fn a_member_with_priority_zero_lets_the_others_stand_first() {
    for (small, other) in [(B, C), (C, B)] {
        let mut mesh = group(&[]);
        assert_eq!(mesh.text(small, &["CONFIG", "SET", "replica-priority", "0"]), "OK");
        mesh.isolate(A);
        mesh.run(seconds(2));
        assert_eq!(primary(&mut mesh), other);
    }
}

#[test]
fn a_member_with_priority_zero_is_elected_if_only_it_has_all_writes() {
    let mut mesh = group(&[]);
    assert_eq!(mesh.text(B, &["CONFIG", "SET", "replica-priority", "0"]), "OK");
    mesh.isolate(C);
    assert_eq!(mesh.text(A, &["SET", "k", "v"]), "OK");
    mesh.isolate(A);
    mesh.servers[C].isolated = false;
    mesh.run(seconds(2));
    assert_eq!(mesh.text(B, &["GET", "k"]), "v");
    assert!(mesh.has_logged(B, "in spite of replica-priority 0"));
}
