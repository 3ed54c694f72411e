//! Groups as processes: a primary that is killed or stopped, and client libraries that find the next one.

use squall_resp::Value;

use crate::harness::{Server, eventually, words};
use crate::ioredis::ioredis_path;
use crate::redis_py::python_with_redis;

const REDIS_PY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/interop/group_redis_py.py");
const IOREDIS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/interop/group_ioredis.js");
const NODE_REDIS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/interop/group_node_redis.js");

fn group(options: &[&str]) -> Vec<Server> {
    let members = Server::start_group(3, options);
    eventually("the group has begun", || primary(&members).is_some());
    members
}

/// The member that takes writes.
fn primary(members: &[Server]) -> Option<usize> {
    let takes_writes = |server: &Server| {
        let mut client = server.client();
        // A primary that steps down meanwhile closes the connection.
        client.try_ask(&["SET", "probe", "1"]) == Some(Value::Simple("OK".into()))
    };
    members.iter().position(|server| server.is_running() && takes_writes(server))
}

fn ports(members: &[Server]) -> Vec<String> {
    members.iter().map(|server| server.port().to_string()).collect()
}

#[test]
#[ignore = "needs Python"]
fn redis_py_loses_nothing_when_the_primary_of_a_group_crashes() {
    let python = python_with_redis();
    let members = group(&[]);
    let ports = ports(&members);
    let said = words(
        python,
        &[&[REDIS_PY], &ports.iter().map(String::as_str).collect::<Vec<_>>()[..]].concat(),
        b"",
    );
    assert!(said.ends_with("all is well\n"), "{said}");
}

#[test]
#[ignore = "needs Node.js"]
fn ioredis_loses_nothing_when_the_primary_of_a_group_crashes() {
    let path = ioredis_path();
    let members = group(&["--appendonly", "yes"]);
    let ports = ports(&members);
    let command =
        [&[path.as_str(), "node", IOREDIS], &ports.iter().map(String::as_str).collect::<Vec<_>>()[..]];
    let said = words("env", &command.concat(), b"");
    assert!(said.ends_with("all is well\n"), "{said}");
}

/// The library does not hear `+switch-master`, and a subscriber sends no request that could fail.
#[test]
#[ignore = "needs Node.js"]
fn a_subscriber_of_node_redis_follows_the_primary_of_a_group() {
    let path = ioredis_path();
    let mut members = group(&[]);
    // The library listens to the first member. If that one crashed, the closed connection would make it ask again.
    let first = primary(&members).expect("the group has begun");
    members.swap(first, 2);
    let command = [vec![path, "node".to_owned(), NODE_REDIS.to_owned()], ports(&members)];
    let said = words("env", &command.concat(), b"");
    assert!(said.ends_with("all is well\n"), "{said}");
}

#[test]
fn a_primary_that_is_told_to_end_hands_its_place_over() {
    let mut members = group(&["--appendonly", "yes", "--appendfsync", "always"]);
    let first = primary(&members).expect("the group has begun");
    members[first].client().done(&["SET", "kept", "1"]);
    members[first].signal("TERM");
    assert!(members[first].await_exit().success());
    // A primary that steps down at once closes the connection without a reply.
    let kept = |next: usize| members[next].client().try_ask(&["GET", "kept"]);
    let one = Some(Value::Bulk("1".into()));
    eventually("another member has the data", || primary(&members).is_some_and(|next| kept(next) == one));
}
