//! Groups as the shards of a cluster that runs itself: when a cluster has them, how it gets them later, and how their members
//! change their addresses and their password.

use squall_resp::Value;

use crate::group_moves::await_reply;
use crate::groups::logs;
use crate::mesh::{A, B, C, Mesh, port, seconds};

const WARNING: &str = "a failover can lose acknowledged writes";
const GROUPS: [&str; 4] = ["--cluster-groups", "yes", "--cluster-replicas", "2"];

/// The first `founders` of the nodes have founded a cluster. The others are cut off.
fn cluster(nodes: usize, founders: usize, more: &[&str]) -> Mesh {
    let (seeds, count) = (format!("10.0.0.1:{}", port(A)), founders.to_string());
    let options = ["--cluster-enabled", "yes", "--cluster-seeds", &seeds, "--cluster-expect", &count];
    let times = ["--appendonly", "yes", "--cluster-node-timeout", "2000", "--proxy-port", "6380"];
    let mut mesh = Mesh::of(nodes, &[&options[..], &times, more].concat());
    (founders..nodes).for_each(|at| mesh.isolate(at));
    mesh.run(seconds(12));
    mesh
}

fn plan(mesh: &mut Mesh, at: usize) -> String {
    await_reply(mesh, at, &["CLUSTER", "PLAN"])
}

fn assert_plan(mesh: &mut Mesh, at: usize, part: &str) {
    let plan = plan(mesh, at);
    assert!(plan.contains(part), "{plan}\n{}", logs(mesh));
}

fn is_member(mesh: &mut Mesh, at: usize) -> bool {
    await_reply(mesh, at, &["GROUP", "MEMBERS"]).matches("online").count() == 3
}

/// Increments twenty counters all over the slots through the proxy of a node, and checks their new value.
fn count(mesh: &mut Mesh, at: usize, expected: i64) {
    mesh.proxy_client(at);
    for number in 0..20 {
        let reply = await_reply(mesh, at, &["INCR", &format!("counter:{number}")]);
        assert_eq!(reply, format!("{:?}", Value::Integer(expected)), "{}", logs(mesh));
    }
    mesh.another_client(at);
}

#[test]
fn three_nodes_become_a_group_and_those_that_join_later_learn_that() {
    let mut mesh = cluster(6, 3, &[]);
    assert_plan(&mut mesh, A, "settled: 1 shards on 3 nodes");
    count(&mut mesh, A, 1);
    for at in 3..6 {
        mesh.servers[at].isolated = false;
        // Such a node could found no cluster, and so has no choice of its own.
        mesh.restart(at, &["--cluster-expect", "0"]);
    }
    mesh.run(seconds(12));
    assert_plan(&mut mesh, A, "settled: 2 shards on 6 nodes");
    assert!(!plan(&mut mesh, A).contains(WARNING));
    (0..6).for_each(|at| mesh.restart(at, &[]));
    mesh.run(seconds(10));
    for at in 0..6 {
        assert!(is_member(&mut mesh, at), "{}", logs(&mesh));
        assert!(await_reply(&mut mesh, at, &["CONFIG", "GET", "appendfsync"]).contains("always"));
    }
    count(&mut mesh, 5, 2);
}

#[test]
fn founders_with_a_long_group_timeout_have_the_time_to_listen() {
    let mut mesh = cluster(3, 3, &["--group-timeout", "2000"]);
    assert_plan(&mut mesh, A, "settled: 1 shards on 3 nodes");
}

#[test]
fn a_line_or_too_few_nodes_rule_groups_out() {
    let cases: [(usize, &[&str], &str, bool); 5] = [
        (4, &["--cluster-groups", "no"], "settled: 2 shards", false),
        (4, &["--appendonly", "no"], "settled: 2 shards", false),
        (3, &["--cluster-replicas", "0"], "settled: 3 shards", false),
        (4, &["--cluster-replicas", "1"], "settled: 2 shards", true),
        (2, &[], "settled: 1 shards", true),
    ];
    for (nodes, settings, shape, warns) in cases {
        let mut mesh = cluster(nodes, nodes, settings);
        assert_plan(&mut mesh, A, shape);
        assert_eq!(plan(&mut mesh, A).contains(WARNING), warns, "{settings:?}");
        assert!(!is_member(&mut mesh, A), "{settings:?}");
    }
}

/// Its nodes.conf is that of a release which did not store the choice.
#[test]
fn an_asynchronous_cluster_stays_one_without_its_line_and_tells_new_nodes_so() {
    let mut mesh = cluster(6, 4, &["--cluster-groups", "no"]);
    count(&mut mesh, A, 1);
    for at in 0..6 {
        mesh.forget_setting(at, "--cluster-groups");
        mesh.servers[at].isolated = false;
        mesh.restart(at, &[]);
        mesh.run(seconds(3));
    }
    mesh.run(seconds(12));
    assert_plan(&mut mesh, 5, "settled: 3 shards on 6 nodes");
    assert_plan(&mut mesh, 5, WARNING);
    assert!((0..6).all(|at| !is_member(&mut mesh, at)));
    count(&mut mesh, 5, 2);
}

#[test]
fn a_node_that_rules_groups_out_gets_no_work_in_a_cluster_of_groups() {
    let mut mesh = cluster(6, 3, &[]);
    for at in 3..6 {
        mesh.servers[at].isolated = false;
        mesh.restart(at, if at == 5 { &["--cluster-replicas", "1"] } else { &[] });
    }
    mesh.run(seconds(8));
    assert_plan(&mut mesh, A, "settled: 1 shards on 6 nodes");
    assert_plan(&mut mesh, A, "7005 gets no work until it is restarted with cluster-groups yes");
}

#[test]
#[ignore = "slow"]
fn an_asynchronous_cluster_is_converted_while_it_serves() {
    let mut mesh = cluster(12, 6, &["--cluster-replicas", "1"]);
    count(&mut mesh, A, 1);
    let restart = |mesh: &mut Mesh, nodes: std::ops::Range<usize>| {
        for at in nodes {
            mesh.servers[at].isolated = false;
            mesh.restart(at, &GROUPS);
            mesh.run(seconds(3));
        }
    };
    restart(&mut mesh, 0..6);
    assert_plan(&mut mesh, A, "3 shards are no groups yet");
    count(&mut mesh, A, 2);
    // One group can replace one shard. If it replaced a second one, the third could not fail over.
    restart(&mut mesh, 6..9);
    mesh.run(seconds(10));
    assert_plan(&mut mesh, A, "2 shards are no groups yet");
    count(&mut mesh, A, 3);
    restart(&mut mesh, 9..12);
    mesh.run(seconds(30));
    assert_plan(&mut mesh, A, "settled: 4 shards on 12 nodes");
    assert!((0..12).all(|at| is_member(&mut mesh, at)), "{}", logs(&mesh));
    count(&mut mesh, A, 4);
}

/// The replica's former primary is by then a member of a group, or its primary.
#[test]
#[ignore = "slow"]
fn a_replica_that_has_missed_the_conversion_becomes_free() {
    (0..3).for_each(convert_without_replica);
}

fn convert_without_replica(number: usize) {
    let mut mesh = cluster(13, 6, &["--cluster-replicas", "1"]);
    count(&mut mesh, A, 1);
    for at in 0..6 {
        mesh.restart(at, &GROUPS);
        mesh.run(seconds(3));
    }
    let absent =
        (0..6).filter(|at| mesh.info(*at, "role") == "slave").nth(number).expect("each shard has a replica");
    mesh.isolate(absent);
    for at in 6..13 {
        mesh.servers[at].isolated = false;
        mesh.restart(at, &GROUPS);
    }
    mesh.run(seconds(60));
    mesh.servers[absent].isolated = false;
    mesh.restart(absent, &GROUPS);
    mesh.run(seconds(30));
    assert_plan(&mut mesh, A, "settled: 4 shards on 13 nodes");
    assert_eq!(mesh.info(absent, "role"), "master");
    count(&mut mesh, A, 2);
}

/// A node moves with its disk. In each case the addresses from `A` on get these disks, and the last address is a new one.
#[test]
fn members_come_back_at_new_addresses_and_at_each_others() {
    const NEW: usize = 3;
    for owners in [[A, B, NEW, C], [B, C, A, NEW], [NEW, A, C, B]] {
        let seeds = [A, B, C, NEW].map(|at| format!("10.0.0.1:{}", port(at)));
        let mut mesh = cluster(4, 3, &[]);
        count(&mut mesh, A, 1);
        let disks = owners.map(|owner| mesh.servers[owner].disk.clone());
        (0..4).for_each(|at| mesh.isolate(at));
        for (at, disk) in disks.into_iter().enumerate() {
            mesh.servers[at].disk = disk;
            mesh.restart(at, &["--cluster-seeds", &seeds[0], &seeds[1], &seeds[2], &seeds[3]]);
            mesh.isolate(at);
        }
        let members = Vec::from_iter((0..4).filter(|at| owners[*at] != NEW));
        members.iter().for_each(|at| mesh.servers[*at].isolated = false);
        mesh.run(seconds(15));
        assert!(members.iter().all(|at| is_member(&mut mesh, *at)), "{owners:?}\n{}", logs(&mesh));
        assert_plan(&mut mesh, members[0], "settled: 1 shards on 3 nodes");
        count(&mut mesh, members[0], 2);
    }
}

#[test]
fn requests_wait_until_a_node_with_a_new_password_has_a_pass() {
    let login = |password| ["--requirepass", password, "--masterauth", password];
    let mut mesh = cluster(6, 6, &login("first"));
    mesh.restart(A, &login("second"));
    mesh.proxy_client(A);
    assert_eq!(await_reply(&mut mesh, A, &["AUTH", "second"]), "OK");
    for number in 0..20 {
        let reply = await_reply(&mut mesh, A, &["SET", &format!("key:{number}"), "1"]);
        assert_eq!(reply, "OK", "{}", logs(&mesh));
    }
}

/// With one member down, the other two are a majority only if they accept each other's logins.
#[test]
fn groups_and_proxies_keep_working_while_restarts_change_the_password() {
    let login = |password| ["--requirepass", password, "--masterauth", password];
    let mut mesh = cluster(3, 3, &login("first"));
    let mut passwords = ["first"; 3];
    for (round, at) in (1..).zip([A, B, C]) {
        mesh.isolate(at);
        mesh.run(seconds(6));
        let other = (at + 1) % 3;
        mesh.proxy_client(other);
        assert_eq!(await_reply(&mut mesh, other, &["AUTH", passwords[other]]), "OK");
        let reply = await_reply(&mut mesh, other, &["INCR", "counter"]);
        assert_eq!(reply, format!("{:?}", Value::Integer(round)), "{}", logs(&mesh));
        passwords[at] = "second";
        mesh.servers[at].isolated = false;
        mesh.restart(at, &login("second"));
        mesh.run(seconds(5));
        assert!(await_reply(&mut mesh, at, &["AUTH", "first"]).starts_with("WRONGPASS"));
        assert_eq!(await_reply(&mut mesh, at, &["AUTH", "second"]), "OK");
        assert_eq!(await_reply(&mut mesh, at, &["READY"]), "OK", "{}", logs(&mesh));
    }
    assert!(mesh.servers.iter().all(|server| server.node.config().passes.accepted.is_empty()));
}
