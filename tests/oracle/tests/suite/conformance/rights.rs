//! ACLs and databases hold for each key that a request touches. Which keys these are is learned from the dataset.

use squall_commands::table::{Flag, Group, KeyFlag};
use squall_oracle::show::format_request;
use squall_resp::Value;
use squall_testkit::Request;

use super::corpus::{args_of, for_sample, row_of};
use super::state::{Keys, SETTINGS, bytes_of, call, differences, done, items, keys, send};
use crate::mesh::{A, B, Mesh};

/// As in Redis, the rules for keys do not apply to these: they list or delete the keys of a whole database.
const OF_A_DATABASE: &[&str] =
    &["keys", "scan", "randomkey", "dbsize", "flushdb", "flushall", "swapdb", "bless|scan", "mc.flush"];
/// They show what belongs to the server, and to no key.
const OF_THE_SERVER: &[&str] = &["ft._list", "ft.dictadd", "ft.dictdel", "ft.dictdump"];

/// Redis asks only for the right to read, although they change a cached count or a consumer group.
const WRITE_AS_READERS: &[&str] = &["pfcount", "xreadgroup"];

fn uses_data(request: &&Request) -> bool {
    let row = row_of(request).filter(|row| row.command.group != Group::Scripting);
    row.is_some_and(|row| row.command.flags.has(Flag::Write) || row.command.flags.has(Flag::ReadOnly))
}

fn name_of(request: &Request) -> &'static str {
    row_of(request).map_or("", |row| row.full_name.as_str())
}

/// Two users try each request before the administrator sends it: one may use no key, the other one only database 1. Neither
/// changes a key of database 0, and both get an error or what an empty server would answer.
#[test]
fn a_user_neither_changes_nor_sees_keys_without_the_right() {
    for_sample(5, |case, _| {
        let mut mesh = Mesh::of(2, SETTINGS);
        for at in [A, B] {
            done(&mut mesh, at, "ACL SETUSER keyless on nopass +@all");
            done(&mut mesh, at, "ACL SETUSER elsewhere on nopass +@all ~* db=1");
        }
        let mut before = Keys::new();
        for request in case
            .requests
            .iter()
            .filter(uses_data)
            .filter(|request| !OF_THE_SERVER.contains(&name_of(request)))
        {
            for (user, db) in [("keyless", 0), ("elsewhere", 1)] {
                if user == "keyless" && OF_A_DATABASE.contains(&name_of(request)) {
                    continue;
                }
                let [reply, of_empty] = [A, B].map(|at| send_as(&mut mesh, at, user, db, request));
                let is_random =
                    row_of(request).is_some_and(|row| row.command.tips.contains(&"nondeterministic_output"));
                let is_refused = matches!(reply, Some(Value::Error(_)));
                assert!(
                    is_refused || is_random || reply == of_empty,
                    "{user} gets {reply:?} for {}",
                    format_request(request)
                );
            }
            let tried = keys(&mut mesh, A);
            assert_eq!(
                changes(&before, &tried).len(),
                0,
                "a user has changed keys by {}",
                format_request(request)
            );
            if !matches!(name_of(request), "move" | "swapdb")
                && !request.iter().any(|word| word.eq_ignore_ascii_case(b"DB"))
            {
                send(&mut mesh, A, request);
                mesh.another_client(A);
                done(&mut mesh, A, "CLIENT KILL ADDR 127.0.0.1:3 SKIPME yes");
                before = keys(&mut mesh, A);
                assert_declared(&mut mesh, request, &tried, &before);
            }
        }
    });
}

/// Database 1 is empty again afterwards.
fn send_as(mesh: &mut Mesh, at: usize, user: &str, db: usize, request: &Request) -> Option<Value> {
    mesh.another_client(at);
    done(mesh, at, &format!("SELECT {db}"));
    done(mesh, at, &format!("AUTH {user} any"));
    let reply = send(mesh, at, request);
    mesh.another_client(at);
    done(mesh, at, "CLIENT KILL ADDR 127.0.0.1:3 SKIPME yes");
    done(mesh, at, "SELECT 1");
    for key in items(call(mesh, at, "KEYS *", &[])) {
        call(mesh, at, "DEL", &[&bytes_of(&key)]);
    }
    reply
}

/// Each changed key is one that the command table names as written, which is what ACLs check. The exception is a time series
/// that a rule links to such a key: whoever created the rule had the right to both.
fn assert_declared(mesh: &mut Mesh, request: &Request, before: &Keys, after: &Keys) {
    let row =
        row_of(request).filter(|row| !row.command.writes_beyond_keys() && row.command.accepts(request.len()));
    let Some(found) = row.and_then(|row| row.command.find_keys(args_of(request).as_args())) else { return };
    let written = found
        .iter()
        .filter(|key| !key.flags.has(KeyFlag::Ro) || WRITE_AS_READERS.contains(&name_of(request)));
    let written: Vec<&Vec<u8>> = written.map(|key| &request[key.index]).collect();
    for (_, key) in changes(before, after) {
        let is_series =
            call(mesh, A, "TYPE", &[key]) == Value::Simple("TSDB-TYPE".into()) && !written.is_empty();
        assert!(
            written.contains(&key) || is_series,
            "{} has changed {}",
            format_request(request),
            key.escape_ascii()
        );
    }
}

/// The differences, but for keys that may have expired.
fn changes<'k>(before: &'k Keys, after: &'k Keys) -> Vec<&'k (usize, Vec<u8>)> {
    let mut places = differences(before, after);
    places.retain(|place| after.contains_key(*place) || before[*place][1] == Value::Integer(-1));
    places
}
