//! Files of the first release open whole. `first-release/` has what its server wrote for `commands.txt`, and
//! `answers.txt` is what it replied to `questions.txt`; redis-cli asked it, as it asks here.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use squall_resp::Value;
use tempfile::TempDir;

use crate::harness::{Program, Server, eventually, require, words};

fn kept(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interop/first-release").join(name)
}

fn text(name: &str) -> String {
    fs::read_to_string(kept(name)).expect(name)
}

/// Starts a server on copies of these files.
fn open(names: &[&str], options: &[&str]) -> Server {
    let directory: TempDir = tempfile::tempdir().expect("a directory");
    for name in names {
        let copy = directory.path().join(name);
        fs::create_dir_all(copy.parent().expect("a folder")).expect("a folder");
        fs::copy(kept(name), copy).expect(name);
    }
    Server::start_in(&Arc::new(directory), Program::Squall, options)
}

fn answers(server: &Server) -> String {
    words("redis-cli", &["-p", &server.port().to_string(), "--no-raw"], text("questions.txt").as_bytes())
}

#[test]
#[ignore = "needs redis-cli"]
fn a_snapshot_opens() {
    require("redis-cli");
    assert_eq!(answers(&open(&["dump.rdb"], &[])), text("answers.txt"));
}

#[test]
#[ignore = "needs redis-cli"]
fn an_append_only_file_opens() {
    const FILES: &[&str] = &[
        "appendonlydir/appendonly.aof.manifest",
        "appendonlydir/appendonly.aof.2.base.rdb",
        "appendonlydir/appendonly.aof.2.incr.aof",
    ];
    require("redis-cli");
    assert_eq!(answers(&open(FILES, &["--appendonly", "yes"])), text("answers.txt"));
}

#[test]
fn a_node_keeps_its_place_in_the_cluster() {
    let node = open(&["nodes.conf"], &["--cluster-enabled", "yes"]);
    let mut client = node.client();
    let nodes = text("nodes.conf");
    let myself = nodes.lines().find(|line| line.contains("myself")).expect("a line of this node");
    // Clients can connect before the file is read.
    eventually("the file is read", || !matches!(client.ask(&["CLUSTER", "MYID"]), Value::Error(_)));
    let id = client.text(&["CLUSTER", "MYID"]).expect("an id");
    assert!(myself.starts_with(&id), "{id} is not that of: {myself}");
    let info = client.text(&["CLUSTER", "INFO"]).expect("facts");
    for fact in
        ["cluster_slots_assigned:16384", "cluster_known_nodes:3", "cluster_size:3", "cluster_my_epoch:2"]
    {
        assert!(info.contains(fact), "{fact} is missing in {info}");
    }
}

#[test]
fn users_keep_their_rights() {
    let server = open(&["users.acl"], &["--aclfile", "users.acl"]);
    let mut client = server.client();
    client.done(&["AUTH", "ann", "first secret"]);
    client.done(&["SET", "ann:1", "value"]);
    let reply = client.ask(&["SET", "bob:1", "value"]);
    assert!(matches!(&reply, Value::Error(text) if text.starts_with("NOPERM")), "{reply:?}");
}
