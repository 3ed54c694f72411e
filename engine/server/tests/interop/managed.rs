//! A cluster that runs itself, as processes.

use squall_resp::Value;

use crate::cluster::{check_fill, fill};
use crate::harness::{Server, eventually, free_port, is_listening, path_text, require, run};

/// A port whose bus port is free, too.
fn port() -> u16 {
    std::iter::repeat_with(free_port).find(|port| !is_listening(port + 10_000)).expect("it never ends")
}

fn await_plan(node: &Server, first_words: &str) {
    eventually(format!("the plan says `{first_words}`"), || match node.client().ask(&["CLUSTER", "PLAN"]) {
        Value::Array(lines) => {
            matches!(&lines[0], Value::Bulk(line) if line.starts_with(first_words.as_bytes()))
        }
        _ => false,
    });
}

#[test]
#[ignore = "needs redis-cli"]
fn equal_nodes_form_a_cluster_that_grows_shrinks_and_takes_a_forgotten_node_back() {
    require("redis-cli");
    let first = port();
    let seeds = format!("localhost:{first}");
    let options = ["--cluster-enabled", "yes", "--cluster-seeds", &seeds, "--cluster-expect", "6"];
    let start = |port: u16| Server::start_at(port, &[&options[..], &["--cluster-groups", "no"]].concat());
    let mut nodes: Vec<Server> = [first].into_iter().chain((1..6).map(|_| port())).map(start).collect();
    await_plan(&nodes[5], "settled: 3 shards on 6 nodes");
    let is_ready = |node: &Server| !matches!(node.client().ask(&["READY"]), Value::Error(_));
    eventually("all are ready", || nodes.iter().all(is_ready));
    fill(&first.to_string());

    nodes.extend([start(port()), start(port())]);
    await_plan(&nodes[0], "settled: 4 shards on 8 nodes");
    for node in &nodes[1..3] {
        node.client().done(&["CLUSTER", "DRAIN"]);
    }
    nodes.drain(1..3).for_each(|node| await_plan(&node, "drained"));
    await_plan(&nodes[0], "settled: 3 shards on 6 nodes");
    check_fill(&first.to_string());

    let replica = nodes[1..].iter().find(|node| node.info("role") == "slave").expect("half are replicas");
    let id = replica.client().text(&["CLUSTER", "MYID"]).expect("it has an id");
    nodes
        .iter()
        .find(|node| node.info("role") == "master")
        .expect("there are three")
        .client()
        .done(&["CLUSTER", "FORGET", &id]);
    eventually("it has another id", || replica.client().text(&["CLUSTER", "MYID"]).as_ref() != Some(&id));
    assert!(replica.file(&format!("forgotten-{id}.rdb")).exists());
    await_plan(replica, "settled: 3 shards on 6 nodes");
}

#[test]
fn a_failover_and_a_new_shard_are_no_loss_to_a_backup() {
    let first = port();
    let seeds = format!("127.0.0.1:{first}");
    let options = ["--cluster-enabled", "yes", "--cluster-seeds", &seeds, "--cluster-expect", "3"];
    let start = |port: u16| Server::start_at(port, &[&options[..], &["--appendonly", "yes"]].concat());
    let mut nodes = Vec::from([first, port(), port()].map(start));
    await_plan(&nodes[0], "settled: 1 shards on 3 nodes");
    let folder = tempfile::tempdir().expect("a directory");
    let back_up = || {
        let arguments = ["--backup", path_text(folder.path()), "--cluster", &seeds];
        let output = run(env!("CARGO_BIN_EXE_squall-server"), &arguments, b"");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    };
    back_up();

    let member = nodes.iter().find(|node| node.info("role") == "slave").expect("two are not the primary");
    member.client().done(&["CLUSTER", "FAILOVER"]);
    eventually("it is the primary", || member.info("role") == "master");
    nodes.extend([port(), port(), port()].map(start));
    await_plan(&nodes[0], "settled: 2 shards on 6 nodes");
    back_up();
}
