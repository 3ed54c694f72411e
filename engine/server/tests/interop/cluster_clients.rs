//! redis-py's RedisCluster and ioredis's Cluster write while a primary is killed.

use crate::cluster::Nodes;
use crate::harness::{Program, require, words};
use crate::ioredis::ioredis_path;
use crate::redis_py::python_with_redis;

const PYTHON: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/interop/cluster_redis_py.py");
const JAVASCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/interop/cluster_ioredis.js");

#[test]
#[ignore = "needs redis-cli and Python"]
fn redis_py_writes_on_while_a_primary_is_killed() {
    require("redis-cli");
    let python = python_with_redis();
    writes_on(&[python, PYTHON]);
}

#[test]
#[ignore = "needs redis-cli and Node.js"]
fn ioredis_writes_on_while_a_primary_is_killed() {
    require("redis-cli");
    let path = ioredis_path();
    writes_on(&["env", &path, "node", JAVASCRIPT]);
}

/// The script gets a port of the cluster, and the process that it should kill.
fn writes_on(script: &[&str]) {
    let nodes = Nodes::create([Program::Squall; 6]);
    let (port, victim) = (nodes.servers[1].port().to_string(), nodes.servers[0].process_id().to_string());
    let said = words(script[0], &[&script[1..], &[&port, &victim]].concat(), b"");
    println!("{said}");
    assert!(said.ends_with("all is well\n"), "{said}");
}
