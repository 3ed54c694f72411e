//! redis-py, the usual client of Python, with the requests of `redis_py.py`, and with `redis_py_messages.py` where
//! several clients interact.

use std::process::Command;

use crate::harness::{Server, words};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/interop/redis_py.py");
const MESSAGES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/interop/redis_py_messages.py");

#[test]
#[ignore = "needs Python"]
fn redis_py_works_as_its_users_expect() {
    let python = python_with_redis();
    let server = Server::squall(&[]);
    let said = words(python, &[SCRIPT, &server.port().to_string()], b"");
    assert!(said.ends_with("all is well\n"), "{said}");
}

#[test]
#[ignore = "needs Python"]
fn messages_queues_and_streams_connect_clients() {
    let python = python_with_redis();
    let server = Server::squall(&[]);
    let said = words(python, &[MESSAGES, &server.port().to_string()], b"");
    assert!(said.ends_with("all is well\n"), "{said}");
}

/// The first Python in PATH may lack the package that the system's Python has.
pub fn python_with_redis() -> &'static str {
    let has_redis = |python: &&str| {
        let output = Command::new(python).args(["-c", "import redis"]).output();
        output.is_ok_and(|output| output.status.success())
    };
    ["python3", "/usr/bin/python3"].into_iter().find(has_redis).expect("a python3 has the package redis")
}
