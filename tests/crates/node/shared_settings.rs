//! Users, parameters, functions and scripts that are set at `proxy-port` reach every server.

use squall_clock::Nanos;
use squall_resp::Value;

use crate::mesh::{A, B, C, Mesh, pair, port, seconds};

const D: usize = 3;
const FILE: &str = "shared-settings.dat";
const LIBRARY: &str = "#!lua name=lib\nredis.register_function('one', function() return 1 end)";
const DIGEST: &str = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";

/// A and B are primaries, C replicates B, and D has not joined.
fn cluster() -> Mesh {
    let mut mesh = Mesh::of(4, &["--cluster-enabled", "yes", "--proxy-port", "6380"]);
    mesh.call(A, &["CLUSTER", "ADDSLOTSRANGE", "0", "8000"]);
    mesh.call(B, &["CLUSTER", "ADDSLOTSRANGE", "8001", "16383"]);
    [B, C].into_iter().for_each(|at| join(&mut mesh, at));
    let b = ask(&mut mesh, B, "CLUSTER MYID");
    mesh.call(C, &["CLUSTER", "REPLICATE", &b]);
    mesh.run(seconds(3));
    mesh
}

fn join(mesh: &mut Mesh, at: usize) {
    mesh.call(A, &["CLUSTER", "MEET", "10.0.0.1", &port(at)]);
    mesh.run(seconds(3));
}

fn ask(mesh: &mut Mesh, at: usize, request: &str) -> String {
    mesh.text(at, &request.split(' ').collect::<Vec<_>>())
}

/// Sends a command to `proxy-port`. Returns when the reply has come.
fn share_words(mesh: &mut Mesh, at: usize, words: &[&str]) -> Value {
    mesh.proxy_client(at);
    let mut reply = mesh.try_call(at, words);
    for _ in 0..1_100 {
        if let Some(reply) = reply {
            mesh.another_client(at);
            return reply;
        }
        mesh.run(Nanos::from_millis(1));
        reply = mesh.reply(at);
    }
    panic!("no reply to {words:?}")
}

fn share(mesh: &mut Mesh, at: usize, request: &str) -> String {
    format!("{:?}", share_words(mesh, at, &request.split(' ').collect::<Vec<_>>()))
}

fn set_all(mesh: &mut Mesh, at: usize) {
    assert!(share(mesh, at, "ACL SETUSER app on >secret ~app:* +get (%R~other +strlen)").contains("OK"));
    assert!(share(mesh, at, "CONFIG SET maxmemory 100mb").contains("OK"));
    share_words(mesh, at, &["FUNCTION", "LOAD", LIBRARY]);
    share_words(mesh, at, &["SCRIPT", "LOAD", "return 1"]);
}

/// Whether a server has the user, the parameter, the library and the script.
fn has(mesh: &mut Mesh, at: usize) -> [bool; 4] {
    [
        ask(mesh, at, "ACL DRYRUN app STRLEN other") == "OK",
        mesh.info(at, "maxmemory") == "104857600",
        ask(mesh, at, "FUNCTION LIST").contains("one"),
        ask(mesh, at, &format!("SCRIPT EXISTS {DIGEST}")).contains("Integer(1)"),
    ]
}

#[test]
fn a_shared_user_keeps_its_bytes() {
    let mesh = &mut cluster();
    mesh.proxy_client(A);
    mesh.send_raw(A, b"ACL SETUSER \xe9 on >\xe9 ~\xac\xed* &\xff +select|\xe9\r\n");
    mesh.run(seconds(1));
    let [here, there] = [A, C].map(|at| {
        mesh.another_client(at);
        mesh.call(at, &["ACL", "LIST"])
    });
    assert_eq!(here, there);
    let Value::Array(users) = there else { panic!("{there:?}") };
    let rules = b" ~\xac\xed* resetchannels &\xff -@all +select|\xe9";
    assert!(
        matches!(&users[1], Value::Bulk(line) if line.starts_with(b"user \xe9 ") && line.ends_with(rules))
    );
}

#[test]
fn all_nodes_have_a_change_when_it_is_answered() {
    let mesh = &mut cluster();
    let before = mesh.now.mono;
    set_all(mesh, A);
    assert!(mesh.now.mono.since(before) < Nanos::from_millis(50));
    assert_eq!([A, B, C].map(|at| has(mesh, at)), [[true; 4]; 3]);
    assert_eq!(ask(mesh, C, "ACL LIST"), ask(mesh, A, "ACL LIST"));
    for server in &mesh.servers[..D] {
        assert!(!server.disk.files[FILE].windows(6).any(|word| word == b"secret"));
    }
    for request in ["ACL DELUSER app", "CONFIG SET maxmemory 0", "FUNCTION FLUSH", "SCRIPT FLUSH"] {
        share(mesh, B, request);
    }
    assert_eq!([A, B, C].map(|at| has(mesh, at)), [[false; 4]; 3]);
}

#[test]
fn nodes_that_were_away_or_join_later_catch_up() {
    let mesh = &mut cluster();
    share(mesh, A, "ACL SETUSER former on nopass");
    mesh.isolate(B);
    set_all(mesh, A);
    share(mesh, A, "ACL DELUSER former");
    assert_eq!(has(mesh, B), [false; 4]);
    mesh.servers[B].isolated = false;
    join(mesh, D);
    for at in [A, B, C, D] {
        assert_eq!(has(mesh, at), [true; 4], "at {at}");
        assert!(!ask(mesh, at, "ACL USERS").contains("former"), "at {at}");
        assert_eq!(ask(mesh, at, "SHARED DIGEST"), ask(mesh, A, "SHARED DIGEST"));
    }
}

#[test]
fn a_silent_node_delays_the_reply_by_a_second() {
    let mesh = &mut cluster();
    mesh.call(C, &["CLIENT", "PAUSE", "4000", "ALL"]);
    let before = mesh.now.mono;
    assert!(share(mesh, A, "CONFIG SET maxmemory 100mb").contains("OK"));
    assert_eq!(mesh.now.mono.since(before).as_secs(), 1);
}

#[test]
fn settings_survive_a_restart_and_a_damaged_file_prevents_it() {
    let mesh = &mut Mesh::of(1, &["--proxy-port", "6380"]);
    set_all(mesh, A);
    mesh.restart(A, &["--maxmemory", "5mb"]);
    assert_eq!(has(mesh, A), [true, true, false, true], "libraries are saved with the keys");
    share(mesh, A, "SHARED FORGET PARAMETER maxmemory");
    mesh.restart(A, &["--maxmemory", "5mb"]);
    assert_eq!(mesh.info(A, "maxmemory"), "5242880");
    *mesh.servers[A].disk.files.get_mut(FILE).and_then(|file| file.last_mut()).expect("a file") ^= 1;
    mesh.restart(A, &[]);
    assert!(mesh.has_logged(A, "it is damaged") && mesh.has_logged(A, "exit 1"));
}

#[test]
fn shared_users_win_over_the_file_of_users() {
    let mesh = &mut Mesh::of(1, &["--proxy-port", "6380"]);
    set_all(mesh, A);
    share(mesh, A, "ACL DELUSER former");
    mesh.servers[A]
        .disk
        .files
        .insert("users.acl".into(), b"user app off\nuser former on\nuser own on\n".into());
    mesh.restart(A, &["--aclfile", "users.acl"]);
    for _ in 0..2 {
        let users = ask(mesh, A, "ACL USERS");
        assert!(has(mesh, A)[0] && users.contains("own") && !users.contains("former"), "{users}");
        assert_eq!(ask(mesh, A, "ACL LOAD"), "OK");
    }
}

#[test]
fn the_later_change_wins_after_a_partition() {
    let mesh = &mut cluster();
    mesh.isolate(A);
    share(mesh, B, "CONFIG SET maxmemory 50mb timeout 77");
    share(mesh, A, "CONFIG SET maxmemory 100mb");
    mesh.servers[A].isolated = false;
    mesh.run(seconds(3));
    for at in [A, B, C] {
        assert!(has(mesh, at)[1] && ask(mesh, at, "CONFIG GET timeout").contains("77"), "at {at}");
    }
}

#[test]
fn a_deleted_user_stays_deleted_when_its_tombstone_is_gone() {
    let mesh = &mut cluster();
    share(mesh, A, "ACL SETUSER former on nopass");
    share(mesh, A, "ACL SETUSER kept on nopass");
    mesh.isolate(C);
    share(mesh, A, "ACL DELUSER former");
    let others: Vec<String> = (0..1_000).map(|number| format!("user{number}")).collect();
    share(mesh, A, &format!("ACL DELUSER {}", others.join(" ")));
    assert!(!ask(mesh, A, "SHARED LIST").contains("former"));
    mesh.servers[C].isolated = false;
    mesh.run(seconds(3));
    for users in [A, B, C].map(|at| ask(mesh, at, "ACL USERS")) {
        assert!(users.contains("kept") && !users.contains("former"), "{users}");
    }
}

#[test]
fn groups_and_replicas_share_settings() {
    let group = &mut Mesh::of(3, &["--group-members", "h:7000 h:7001 h:7002", "--proxy-port", "6380"]);
    let replicas = &mut Mesh::of(3, &[]);
    replicas.restart(A, &["--proxy-port", "6380"]);
    replicas.restart(C, &["--proxy-port", "6380"]);
    share(replicas, C, "ACL SETUSER stranger on nopass");
    [B, C].into_iter().for_each(|at| replicas.replica_of(at, A));
    for mesh in [group, &mut *replicas] {
        mesh.run(seconds(3));
        mesh.isolate(C);
        set_all(mesh, A);
        assert_eq!(has(mesh, B), [true; 4]);
        mesh.servers[C].isolated = false;
        mesh.run(seconds(4));
        assert_eq!(has(mesh, C), [true; 4]);
    }
    assert!(!ask(replicas, A, "ACL USERS").contains("stranger"), "a replica gives its primary nothing");
}

/// As a primary it has compared its settings with the replica's, and was not allowed to take them.
#[test]
fn a_primary_that_returns_empty_gets_the_settings_from_its_successor() {
    let mesh = &mut pair(&["--proxy-port", "6380", "--replica-keep-dataset", "no"]);
    set_all(mesh, A);
    mesh.servers[A].disk.files.clear();
    mesh.restart(A, &[]);
    // Between two comparisons of the successor, which would bring the settings, too.
    mesh.run(Nanos::from_millis(10_400));
    let replica = mesh.info(A, "slave0");
    let host = replica.split(['=', ',']).nth(1).expect("INFO names the replica");
    mesh.send(B, &["REPLICAOF", "NO", "ONE"]);
    assert_eq!(ask(mesh, A, &format!("REPLICAOF {host} {}", port(B))), "OK");
    let is_ready = (0..2_000).any(|_| {
        mesh.run(Nanos::from_millis(1));
        ask(mesh, A, "READY") == "OK"
    });
    assert!(is_ready && ask(mesh, A, "ACL USERS").contains("app"));
}

/// B has restarted with the settings in its file, and cannot reach its primary A, which has got another user since.
fn replica_with_outdated_settings() -> Mesh {
    let mut mesh = pair(&["--proxy-port", "6380"]);
    share(&mut mesh, A, "ACL SETUSER earlier on nopass");
    mesh.run(seconds(3));
    mesh.isolate(A);
    share(&mut mesh, A, "ACL SETUSER later on nopass");
    mesh.restart(B, &["--replicaof", "primary", &port(A)]);
    mesh.run(seconds(3));
    let known = ask(&mut mesh, B, "SHARED LIST");
    assert!(known.contains("earlier") && !known.contains("later"), "{known}");
    mesh
}

#[test]
fn a_replica_vouches_for_its_settings_only_after_it_has_asked_its_primary() {
    let mesh = &mut replica_with_outdated_settings();
    assert!(ask(mesh, B, "SHARED FETCH 0").starts_with("LOADING"));
    mesh.servers[A].isolated = false;
    mesh.run(seconds(4));
    assert!(ask(mesh, B, "SHARED FETCH 0").contains("later"));
}

#[test]
fn a_promotion_ends_the_wait_for_the_settings_of_a_lost_primary() {
    let mesh = &mut replica_with_outdated_settings();
    assert_eq!(ask(mesh, B, "REPLICAOF NO ONE"), "OK");
    assert!(ask(mesh, B, "SHARED FETCH 0").contains("earlier"));
}

/// Waits until the servers are ready. None may be before it has the user `app`.
fn assert_ready_only_with_user(mesh: &mut Mesh, servers: &[usize]) {
    let mut waiting = servers.to_vec();
    let are_ready = (0..10_000).any(|_| {
        mesh.run(Nanos::from_millis(1));
        waiting.retain(|at| {
            let is_ready = ask(mesh, *at, "READY") == "OK";
            assert!(!is_ready || ask(mesh, *at, "ACL USERS").contains("app"), "{at} denies the user");
            !is_ready
        });
        waiting.is_empty()
    });
    assert!(are_ready, "{waiting:?} are not ready");
}

/// B has asked C, which was as empty as itself, while the group had no primary. A returns at various points of the
/// periodic comparisons, which would bring the settings too.
#[test]
fn a_member_without_its_disk_is_ready_only_with_the_settings_of_the_primary() {
    for absence_ms in (5_000..7_000).step_by(250) {
        let mesh = &mut Mesh::of(3, &["--group-members", "h:7000 h:7001 h:7002", "--proxy-port", "6380"]);
        mesh.run(seconds(3));
        set_all(mesh, A);
        [A, B, C].into_iter().for_each(|at| mesh.isolate(at));
        for at in [B, C] {
            mesh.servers[at].disk = Default::default();
            mesh.restart(at, &[]);
        }
        mesh.run(Nanos::from_millis(absence_ms));
        assert!(ask(mesh, B, "READY").starts_with("NOTREADY"));
        mesh.servers[A].isolated = false;
        assert_ready_only_with_user(mesh, &[B, C]);
    }
}

/// Only one member still has the file of settings, and any member may be elected.
#[test]
fn the_primary_of_a_restarted_group_asks_all_members_for_the_settings() {
    for keeper in [A, B, C] {
        let mesh = &mut Mesh::of(3, &["--group-members", "h:7000 h:7001 h:7002", "--proxy-port", "6380"]);
        mesh.run(seconds(3));
        set_all(mesh, A);
        [A, B, C].into_iter().for_each(|at| mesh.isolate(at));
        for at in [A, B, C].into_iter().filter(|at| *at != keeper) {
            mesh.servers[at].disk.files.remove(FILE);
        }
        [A, B, C].into_iter().for_each(|at| mesh.restart(at, &[]));
        assert_ready_only_with_user(mesh, &[A, B, C]);
    }
}

#[test]
fn the_ordinary_port_changes_one_server_unless_a_user_is_shared() {
    let mesh = &mut cluster();
    for request in ["ACL SETUSER own on", "CONFIG SET maxmemory 100mb"] {
        ask(mesh, A, request);
    }
    mesh.run(seconds(3));
    assert!(!mesh.servers[A].disk.files.contains_key(FILE) && !has(mesh, B)[1]);
    set_all(mesh, A);
    mesh.try_call(A, &["ACL", "DELUSER", "app"]);
    mesh.run(seconds(1));
    assert!(!has(mesh, B)[0] && !ask(mesh, B, "ACL USERS").contains("own"));
}

#[test]
fn what_must_not_be_shared_is_refused() {
    let mesh = &mut cluster();
    for name in ["port", "dir", "masterauth", "cluster-announce-ip", "tls-cert-file", "appendonly"] {
        assert!(share(mesh, A, &format!("CONFIG SET timeout 5 {name} 1")).contains("belongs to one server"));
    }
    assert!(share(mesh, A, "CONFIG SET cluster-whole-databases 1").contains("and restart"));
    assert!(share(mesh, A, "CONFIG SET requirepass secret").contains("ACL SETUSER default"));
    assert!(share(mesh, A, "CONFIG SET timeout never").contains("Error"));
    assert_eq!(ask(mesh, A, "SHARED LIST"), "Array([])");
    assert!(ask(mesh, A, "SHARED MERGE nonsense").starts_with("ERR These are no settings"));
    ask(mesh, A, "ACL SETUSER operator on nopass +@all -acl");
    ask(mesh, A, "AUTH operator any");
    for request in ["SHARED MERGE nonsense", "SHARED FETCH 0"] {
        assert!(ask(mesh, A, request).starts_with("NOPERM"));
    }
}

#[test]
fn a_change_is_answered_as_soon_as_all_servers_have_saved_it() {
    let mesh = &mut cluster();
    mesh.proxy_client(A);
    mesh.send(A, &["CONFIG", "SET", "maxmemory-samples", "9"]);
    assert_eq!(mesh.reply(A), None);
    mesh.run(Nanos::ZERO);
    assert_eq!(mesh.reply(A), Some(Value::Simple("OK".to_owned())));
    assert!(ask(mesh, C, "SHARED LIST").contains("maxmemory-samples"));
}

#[test]
fn a_change_is_not_acknowledged_before_a_slow_disk_has_it() {
    let mesh = &mut Mesh::of(1, &["--proxy-port", "6380"]);
    mesh.proxy_client(A);
    mesh.servers[A].hold_disk = true;
    mesh.send(A, &["CONFIG", "SET", "maxmemory-samples", "9"]);
    mesh.run(seconds(3));
    assert_eq!(mesh.reply(A), None);
    mesh.servers[A].hold_disk = false;
    mesh.run(Nanos::from_millis(10));
    assert_eq!(mesh.reply(A), Some(Value::Simple("OK".to_owned())));
    assert!(mesh.servers[A].disk.files.contains_key(FILE));
}

#[test]
fn a_full_disk_fails_a_change_but_a_read_only_directory_does_not() {
    let mesh = &mut Mesh::of(1, &["--proxy-port", "6380"]);
    mesh.run(seconds(1));
    mesh.servers[A].disk.is_full = true;
    assert!(matches!(share_words(mesh, A, &["SCRIPT", "LOAD", "return 1"]), Value::Bulk(_)));
    mesh.proxy_client(A);
    mesh.send(A, &["CONFIG", "SET", "maxmemory-samples", "9"]);
    mesh.run(seconds(6));
    assert!(matches!(mesh.reply(A), Some(Value::Error(error)) if error.starts_with("MISCONF")));
    mesh.servers[A].disk.is_read_only = true;
    assert!(share(mesh, A, "CONFIG SET maxmemory-samples 8").contains("OK"));
}

/// Which of the passwords `first`, `second` and `third` a user has at a server.
fn passwords(mesh: &mut Mesh, at: usize, user: &str) -> Vec<&'static str> {
    mesh.another_client(at);
    let is_valid = |password: &&str| ask(mesh, at, &format!("AUTH {user} {password}")) == "OK";
    ["first", "second", "third"].into_iter().filter(is_valid).collect()
}

/// Logs in at `proxy-port`, and changes a user there.
fn change_user(mesh: &mut Mesh, at: usize, password: &str, change: &str) {
    mesh.proxy_client(at);
    ask(mesh, at, &format!("AUTH default {password}"));
    mesh.send(at, &["ACL", "SETUSER"].into_iter().chain(change.split(' ')).collect::<Vec<_>>());
    mesh.run(seconds(2));
    assert_eq!(mesh.reply(at), Some(Value::Simple("OK".to_owned())));
}

#[test]
fn a_shared_user_follows_a_new_password_in_the_configuration() {
    let app = |password| ["--user", "app", "on", password, "+@all"];
    for (user, before, after) in [
        ("default", &["--requirepass", "first"][..], &["--requirepass", "second"][..]),
        ("default", &[], &["--requirepass", "second"]),
        ("app", &app(">first"), &app(">second")),
    ] {
        let mesh = &mut Mesh::of(1, &["--proxy-port", "6380"]);
        mesh.restart(A, before);
        change_user(mesh, A, "first", &format!("{user} -flushall"));
        mesh.restart(A, after);
        assert_eq!(passwords(mesh, A, user), ["second"], "{before:?}");
        assert!(ask(mesh, A, "FLUSHALL").starts_with("NOPERM"));
    }
}

#[test]
fn a_password_that_was_set_at_the_proxy_stays_until_requirepass_contradicts_it() {
    let mesh = &mut Mesh::of(1, &["--proxy-port", "6380", "--requirepass", "first"]);
    change_user(mesh, A, "first", "default resetpass >second");
    mesh.restart(A, &[]);
    assert_eq!(passwords(mesh, A, "default"), ["second"]);
    // A change at a server that has the new password in its configuration revives the old one at no other server.
    mesh.restart(A, &["--requirepass", "second"]);
    change_user(mesh, A, "second", "default -flushall");
    mesh.restart(A, &[]);
    assert_eq!(passwords(mesh, A, "default"), ["second"]);
    mesh.restart(A, &["--requirepass", "third"]);
    assert!(mesh.has_logged(A, "SHARED FORGET USER default") && mesh.has_logged(A, "exit 1"));
}

#[test]
fn a_revoked_password_stays_revoked_at_a_node_without_a_proxy_port() {
    let mesh = &mut cluster();
    assert!(share(mesh, A, "ACL SETUSER app on resetpass >new +@all").contains("OK"));
    mesh.isolate(B);
    mesh.restart(B, &["--proxy-port", "0", "--user", "app", "on", ">old", "+@all"]);
    assert!(ask(mesh, B, "AUTH app old").starts_with("WRONGPASS"));
    assert_eq!(ask(mesh, B, "AUTH app new"), "OK");
}
