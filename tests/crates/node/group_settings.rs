//! The members of a group have the same users and parameters, also if those are set at the ordinary port.

use squall_node::LinkId;
use squall_resp::Value;

use crate::group_moves::await_reply;
use crate::group_operators::{group_with_spares, start_copy, start_empty};
use crate::groups::{group, logs, millis};
use crate::mesh::{A, B, C, Mesh, seconds};

const APP: [&str; 6] = ["--user", "app", "on", ">secret", "~*", "+@all"];
const MEMBER: [&str; 6] = ["--user", "member on >own +@all", "--masteruser", "member", "--masterauth", "own"];

fn ask(mesh: &mut Mesh, at: usize, request: &str) -> String {
    await_reply(mesh, at, &request.split(' ').collect::<Vec<_>>())
}

/// Whether a new connection can log in with these words.
fn logs_in(mesh: &mut Mesh, at: usize, credentials: &str) -> bool {
    mesh.another_client(at);
    let is_valid = ask(mesh, at, &format!("AUTH {credentials}")) == "OK";
    mesh.another_client(at);
    is_valid
}

fn parameter(mesh: &mut Mesh, at: usize, name: &str) -> String {
    let Value::Array(pair) = mesh.call(at, &["CONFIG", "GET", name]) else {
        panic!("CONFIG GET gives an array")
    };
    let [_, Value::Bulk(value)] = &pair[..] else { panic!("{name} is {pair:?}") };
    String::from_utf8_lossy(value).into_owned()
}

#[test]
fn a_change_at_any_member_reaches_all_and_outlasts_a_restart() {
    let mesh = &mut group(&[]);
    assert_eq!(ask(mesh, B, "ACL SETUSER app on >secret ~* +@all"), "OK");
    assert_eq!(ask(mesh, A, "CONFIG SET maxmemory-samples 9"), "OK");
    mesh.restart(C, &[]);
    mesh.run(seconds(2));
    for at in [A, B, C] {
        assert!(logs_in(mesh, at, "app secret"), "at {at}");
        assert_eq!(parameter(mesh, at, "maxmemory-samples"), "9", "at {at}");
    }
    assert_eq!(ask(mesh, C, "ACL DELUSER app"), "Integer(1)");
    assert_eq!([A, B, C].map(|at| logs_in(mesh, at, "app secret")), [false; 3]);
}

#[test]
fn a_transaction_shares_its_changes() {
    let mesh = &mut group(&[]);
    for request in ["MULTI", "ACL SETUSER app on >secret", "CONFIG SET maxmemory-samples 9", "EXEC"] {
        ask(mesh, A, request);
    }
    mesh.run(millis(100));
    assert!(logs_in(mesh, B, "app secret"));
    assert_eq!(parameter(mesh, B, "maxmemory-samples"), "9");
}

#[test]
fn the_parameters_of_one_server_stay_there() {
    let mesh = &mut group(&[]);
    assert_eq!(ask(mesh, B, "CONFIG SET replica-priority 7 maxmemory-samples 9"), "OK");
    assert_eq!([A, B].map(|at| parameter(mesh, at, "replica-priority")), ["100", "7"]);
    assert_eq!([A, B].map(|at| parameter(mesh, at, "maxmemory-samples")), ["9", "9"]);
    let refusal = ask(mesh, B, "CONFIG SET maxmemory-samples 8 port 7009");
    assert!(refusal.contains("'port'") && refusal.contains("by itself"), "{refusal}");
    assert_eq!(parameter(mesh, B, "maxmemory-samples"), "9");
}

#[test]
fn requirepass_changes_the_password_of_all_members() {
    let members =
        ["--user", "member", "on", ">own", "+@all", "--masteruser", "member", "--masterauth", "own"];
    let mesh = &mut group(&members);
    for at in [A, B, C] {
        mesh.restart(at, &["--requirepass", "first"]);
    }
    mesh.run(seconds(3));
    // The second command names the value that the parameter still has at that member.
    for (at, old, new) in [(A, "first", "second"), (B, "second", "first"), (A, "first", "third")] {
        assert_eq!(ask(mesh, at, &format!("AUTH {old}")), "OK");
        assert_eq!(ask(mesh, at, &format!("CONFIG SET requirepass {new}")), "OK");
        for at in [A, B, C] {
            assert!(logs_in(mesh, at, new) && !logs_in(mesh, at, old), "{new} at {at}");
        }
    }
    mesh.restart(C, &["--requirepass", "first"]);
    assert!(logs_in(mesh, C, "third") && !logs_in(mesh, C, "first"), "{}", logs(mesh));
}

#[test]
fn a_member_that_has_missed_a_deletion_does_not_serve_the_user_as_primary() {
    let mesh = &mut group(&APP);
    // C keeps the connections of the protocol and the stream, and gets no settings.
    mesh.servers[C].deaf = true;
    let for_settings =
        mesh.wires.iter().filter(|(_, it)| it.primary == C && matches!(it.link, LinkId::Shard(_)));
    for number in for_settings.map(|(number, _)| *number).collect::<Vec<_>>() {
        mesh.cut(number);
    }
    assert_eq!(ask(mesh, A, "ACL DELUSER app"), "Integer(1)");
    assert_eq!(ask(mesh, C, "AUTH app secret"), "OK");
    mesh.servers[C].deaf = false;
    mesh.send(A, &["FAILOVER", "TO", "h", "7002"]);
    let app = mesh.client(C);
    let has_ended = |mesh: &mut Mesh| {
        mesh.step(usize::MAX);
        mesh.servers[C].closed.contains(&app) || mesh.info_now(C, "role") == "master"
    };
    assert!((0..2_000).any(|_| has_ended(mesh)), "{}", logs(mesh));
    mesh.send(C, &["SET", "forbidden", "1"]);
    mesh.run(seconds(1));
    assert!(mesh.servers[C].closed.contains(&app));
    mesh.another_client(C);
    assert_eq!(mesh.info(C, "role"), "master");
    assert_eq!(ask(mesh, C, "EXISTS forbidden"), "Integer(0)");
}

#[test]
fn a_group_whose_user_may_not_share_works_and_says_what_is_missing() {
    let user = ["--user", "member", "on", ">own", "+psync", "+replconf", "+ping"];
    let mesh = &mut group(&[&user[..], &["--masteruser", "member", "--masterauth", "own"]].concat());
    assert!(mesh.has_logged(A, "+shared"), "{}", logs(mesh));
    assert_eq!(mesh.info(A, "squall_health"), "ok");
    assert_eq!(ask(mesh, A, "CONFIG SET maxmemory-samples 9"), "OK");
    mesh.run(seconds(3));
    assert_eq!(ask(mesh, A, "READY"), "OK");
    assert_eq!(mesh.info(A, "squall_health"), "limited");
    for at in [A, B, C] {
        assert_eq!(ask(mesh, at, "ACL SETUSER member +shared"), "OK");
    }
    mesh.run(seconds(5));
    assert_eq!([A, B, C].map(|at| mesh.info(at, "squall_health")), ["ok"; 3]);
    assert_eq!(parameter(mesh, C, "maxmemory-samples"), "9");
}

#[test]
fn a_new_group_gets_what_commands_have_changed_at_its_founder() {
    let mesh = &mut Mesh::of(3, &[&APP[..], &["--appendonly", "yes"]].concat());
    [B, C].into_iter().for_each(|at| mesh.replica_of(at, A));
    mesh.run(seconds(2));
    for request in [
        "ACL DELUSER app",
        "ACL SETUSER later on >secret",
        "ACL SETUSER passing on >secret",
        "ACL DELUSER passing",
        "CONFIG SET maxmemory-samples 9 replica-priority 7",
    ] {
        ask(mesh, A, request);
    }
    assert!(logs_in(mesh, B, "app secret"), "a plain primary shares nothing");
    assert_eq!(ask(mesh, A, "GROUP CREATE h:7000 h:7001 h:7002 FORCE"), "OK", "{}", logs(mesh));
    for at in [B, C] {
        assert!(logs_in(mesh, at, "later secret") && !logs_in(mesh, at, "app secret"));
        assert_eq!(["maxmemory-samples", "replica-priority"].map(|it| parameter(mesh, at, it)), ["9", "100"]);
    }
    assert!(!ask(mesh, A, "SHARED LIST").contains("passing"));
}

#[test]
fn a_clone_changes_nothing_in_the_group() {
    let mesh = &mut group_with_spares();
    assert_eq!(ask(mesh, A, "ACL SETUSER app on >secret"), "OK");
    start_copy(mesh, C, 3, "h:7000 h:7001 h:7003");
    mesh.run(seconds(2));
    assert!(ask(mesh, 3, "ACL SETUSER app nopass").starts_with("MASTERDOWN"));
    assert_eq!(ask(mesh, 3, "ACL SETUSER default -get"), "OK");
    assert_eq!(ask(mesh, 3, "CONFIG SET maxmemory-samples 9"), "OK");
    mesh.run(seconds(4));
    assert!(!logs_in(mesh, A, "app anything"));
    assert_eq!(ask(mesh, A, "GET begun"), "1");
    assert_eq!([A, 3].map(|at| parameter(mesh, at, "maxmemory-samples")), ["5", "9"]);
}

#[test]
fn a_member_that_returns_does_not_bring_back_a_revoked_password() {
    let mesh = &mut group(&APP);
    mesh.isolate(C);
    assert_eq!(ask(mesh, A, "ACL SETUSER app >new <secret"), "OK");
    mesh.restart(C, &[]);
    // The change is refused until C has the new password.
    let is_accepted = |mesh: &mut Mesh| ask(mesh, C, "ACL SETUSER app -flushall") == "OK";
    assert!((0..500).any(|_| is_accepted(mesh)), "{}", logs(mesh));
    mesh.run(seconds(3));
    for at in [A, B, C] {
        assert!(logs_in(mesh, at, "app new") && !logs_in(mesh, at, "app secret"), "at {at}");
    }
}

#[test]
fn a_server_that_is_added_takes_the_settings_of_the_group() {
    let mesh = &mut group_with_spares();
    assert_eq!(ask(mesh, A, "ACL SETUSER app on >secret"), "OK");
    assert_eq!(ask(mesh, A, "CONFIG SET maxmemory-samples 9"), "OK");
    start_empty(mesh, 3, "h:7000 h:7003");
    mesh.run(seconds(1));
    assert!(ask(mesh, 3, "ACL SETUSER app -flushall").starts_with("MASTERDOWN"));
    assert_eq!(ask(mesh, 3, "CONFIG SET maxmemory-samples 7"), "OK");
    assert_eq!(ask(mesh, A, "GROUP ADD h:7003"), "OK");
    mesh.run(seconds(3));
    for at in [A, 3] {
        assert!(logs_in(mesh, at, "app secret"), "at {at}");
        assert_eq!(parameter(mesh, at, "maxmemory-samples"), "9", "at {at}");
    }
}

#[test]
fn a_member_without_a_primary_answers_and_later_takes_the_shared_values_again() {
    let mesh = &mut group(&MEMBER);
    assert_eq!(ask(mesh, A, "CONFIG SET maxmemory-samples 9"), "OK");
    assert_eq!(ask(mesh, A, "ACL SETUSER member >second"), "OK");
    mesh.restart(C, &[]);
    mesh.isolate(C);
    mesh.run(seconds(3));
    assert!(ask(mesh, C, "ACL SETUSER app on >secret").starts_with("MASTERDOWN"));
    assert_eq!(ask(mesh, C, "CONFIG SET maxmemory-samples 7"), "OK");
    assert_eq!(ask(mesh, C, "ACL SETUSER member >interim"), "OK");
    assert!(logs_in(mesh, C, "member interim") && mesh.has_logged(C, "only at this server"));
    mesh.servers[C].isolated = false;
    mesh.run(seconds(4));
    for at in [A, C] {
        assert!(!logs_in(mesh, at, "member interim"), "at {at}");
        assert_eq!(parameter(mesh, at, "maxmemory-samples"), "9", "at {at}");
    }
}

#[test]
fn a_change_that_would_lock_the_members_out_is_refused() {
    let mesh = &mut group(&MEMBER);
    let changes =
        ["off", "<own", "-psync", "-replconf", "reset"].map(|rule| format!("ACL SETUSER member {rule}"));
    for request in changes.iter().map(String::as_str).chain(["ACL DELUSER member"]) {
        assert!(ask(mesh, B, request).contains("locked out"), "{request}");
    }
    assert_eq!(ask(mesh, B, "ACL SETUSER member >new"), "OK");
    for at in [A, B, C] {
        assert_eq!(ask(mesh, at, "CONFIG SET masterauth new"), "OK");
    }
    assert_eq!(ask(mesh, B, "ACL SETUSER member <own"), "OK");
    assert_eq!(ask(mesh, A, "SET k v"), "OK");
}

#[test]
fn a_group_gets_its_first_password_after_the_members_have_a_user() {
    let mesh = &mut group(&[]);
    assert!(ask(mesh, A, "CONFIG SET requirepass first").contains("locked out"));
    assert_eq!(ask(mesh, A, "ACL SETUSER member on >own +psync +replconf +ping +proxy +shared"), "OK");
    for at in [A, B, C] {
        assert_eq!(ask(mesh, at, "CONFIG SET masteruser member masterauth own"), "OK");
    }
    assert_eq!(ask(mesh, A, "CONFIG SET requirepass first"), "OK");
    mesh.wires_of(C).into_iter().for_each(|wire| mesh.cut(wire));
    mesh.run(seconds(3));
    assert!(!logs_in(mesh, C, "wrong"));
    assert_eq!(ask(mesh, C, "AUTH first"), "OK");
    assert_eq!(mesh.info(C, "group_members_online"), "3", "{}", logs(mesh));
}

#[test]
fn a_member_that_was_away_gives_no_data_for_a_revoked_password() {
    for is_emptied in [false, true] {
        let mesh = &mut group(&[&APP[..], &["--proxy-port", "6380"]].concat());
        mesh.isolate(C);
        assert_eq!(ask(mesh, A, "ACL SETUSER app resetpass >new"), "OK");
        if is_emptied {
            mesh.servers[C].disk = Default::default();
        }
        mesh.divide(Some(C));
        mesh.restart(C, &[]);
        mesh.proxy_client(C);
        assert_eq!(ask(mesh, C, "AUTH app secret"), "OK");
        mesh.send(C, &["SET", "intruder", "1"]);
        mesh.divide(None);
        mesh.run(seconds(2));
        assert!(mesh.servers[C].closed.contains(&mesh.client(C)), "{}", logs(mesh));
        assert_eq!(ask(mesh, A, "EXISTS intruder"), "Integer(0)");
        mesh.proxy_client(C);
        assert_eq!([ask(mesh, C, "AUTH app new"), ask(mesh, C, "GET begun")], ["OK", "1"]);
    }
}

#[test]
fn a_member_that_was_away_applies_the_users_without_waiting_for_its_periodic_round() {
    let mesh = &mut group(&[&APP[..], &["--hz", "1"]].concat());
    mesh.isolate(C);
    assert_eq!(ask(mesh, A, "ACL SETUSER app resetpass >new"), "OK");
    mesh.restart(C, &[]);
    mesh.run(millis(300));
    assert!(logs_in(mesh, C, "app new"), "{}", logs(mesh));
}

#[test]
fn restored_users_from_before_a_change_of_the_members_password_do_not_keep_a_group_from_beginning() {
    let mesh = &mut group(&MEMBER);
    assert_eq!(ask(mesh, A, "ACL SETUSER member >second"), "OK");
    assert_eq!(ask(mesh, A, "ACL SETUSER default -replconf"), "OK");
    let settings = mesh.servers[A].node.config().shared_settings_file.clone();
    let backup = mesh.servers[A].disk.files[&settings].clone();
    [A, B, C].into_iter().for_each(|at| mesh.isolate(at));
    for at in [A, B, C] {
        mesh.servers[at].disk = Default::default();
        mesh.servers[at].disk.files.extend((at == A).then(|| (settings.clone(), backup.clone())));
        mesh.forget_setting(at, "--user");
        mesh.restart(at, &["--user", "member on >third +@all", "--masterauth", "third"]);
    }
    mesh.run(seconds(4));
    mesh.another_client(A);
    assert_eq!(mesh.info(A, "group_members_online"), "3", "{}", logs(mesh));
    for at in [A, B, C] {
        assert_eq!([logs_in(mesh, at, "member third"), logs_in(mesh, at, "member second")], [true, false]);
    }
}

#[test]
fn a_member_that_is_left_with_a_removed_password_reports_that_within_a_second() {
    let mesh = &mut group(&[&MEMBER[..], &["--proxy-port", "6380"]].concat());
    assert!(ask(mesh, A, "ACL SETUSER member -proxy").contains("would be locked out"));
    for request in [
        "ACL SETUSER default -replconf",
        "ACL SETUSER member >new",
        "CONFIG SET masterauth new",
        "ACL SETUSER member <own",
    ] {
        assert_eq!(ask(mesh, A, request), "OK");
    }
    mesh.run(millis(1_100));
    assert_eq!(mesh.info(B, "squall_health"), "limited", "{}", logs(mesh));
}
