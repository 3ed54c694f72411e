//! A node that returns empty is never taken for its predecessor, and a node that joins or leaves a cluster takes no
//! clients that it cannot serve.

use squall_clock::Nanos;

use crate::mesh::{A, B, C, Mesh, port, seconds};

const D: usize = 3;

fn ask(mesh: &mut Mesh, at: usize, request: &str) -> String {
    mesh.text(at, &request.split(' ').collect::<Vec<_>>())
}

/// A has the slot of `b`, and B that of `a`. C replicates B, and has a snapshot with `a`.
fn cluster_by_hand() -> Mesh {
    let mut mesh = Mesh::of(3, &["--cluster-enabled", "yes", "--proxy-port", "6380"]);
    ask(&mut mesh, A, "CLUSTER ADDSLOTSRANGE 0 8000");
    ask(&mut mesh, B, "CLUSTER ADDSLOTSRANGE 8001 16383");
    for at in [B, C] {
        ask(&mut mesh, A, &format!("CLUSTER MEET 10.0.0.1 {}", port(at)));
    }
    mesh.run(seconds(3));
    replicate(&mut mesh, B);
    assert_eq!([ask(&mut mesh, A, "SET b 1"), ask(&mut mesh, B, "SET a 1")], ["OK", "OK"]);
    ask(&mut mesh, C, "SAVE");
    mesh
}

fn replicate(mesh: &mut Mesh, primary: usize) {
    let id = ask(mesh, primary, "CLUSTER MYID");
    assert_eq!(ask(mesh, C, &format!("CLUSTER REPLICATE {id}")), "OK");
    mesh.run(seconds(3));
}

fn keys(mesh: &mut Mesh, at: usize) -> String {
    ask(mesh, at, "KEYS *")
}

#[test]
fn a_link_that_expects_another_node_is_refused_before_its_requests() {
    let mut mesh = cluster_by_hand();
    let (a, b) = (ask(&mut mesh, A, "CLUSTER MYID"), ask(&mut mesh, B, "CLUSTER MYID"));
    assert_eq!(ask(&mut mesh, A, &format!("REPLCONF expect-node {a}")), "OK");
    mesh.send_raw(A, format!("REPLCONF expect-node {b}\r\nSET b 2\r\n").as_bytes());
    assert!(format!("{:?}", mesh.reply(A)).contains("WRONGNODE"));
    assert_eq!(mesh.reply(A), None);
    mesh.another_client(A);
    assert_eq!(ask(&mut mesh, A, "GET b"), "1");
}

/// The stranger has slots and keys, and its dataset is as good as any. Only its id tells that it is the wrong one.
#[test]
fn a_stranger_at_the_primarys_address_gets_no_replica_no_request_and_no_settings() {
    let mut mesh = cluster_by_hand();
    mesh.proxy_client(A);
    mesh.servers[B].disk.files.clear();
    mesh.restart(B, &[]);
    mesh.isolate(B);
    ask(&mut mesh, B, "CLUSTER ADDSLOTSRANGE 0 16383");
    mesh.run(seconds(3));
    assert_eq!(ask(&mut mesh, B, "SET stranger 1"), "OK");
    // No time passes, so the bus has not shown yet who answers there.
    mesh.servers[B].isolated = false;
    assert_eq!(mesh.try_call(A, &["SET", "a", "2"]), None, "the request waits for the owner");
    mesh.proxy_client(A);
    mesh.try_call(A, &["ACL", "SETUSER", "app", "on", "nopass"]);
    mesh.restart(C, &[]);
    mesh.run(seconds(5));
    assert!(mesh.has_logged(C, "another node answers at its address"));
    assert!(keys(&mut mesh, C).contains("\"a\"") && !keys(&mut mesh, B).contains("\"a\""));
    assert!(!ask(&mut mesh, B, "ACL USERS").contains("app"));
}

#[test]
fn a_node_without_a_cluster_or_data_serves_no_sync() {
    let mut mesh = Mesh::of(1, &["--cluster-enabled", "yes"]);
    assert!(ask(&mut mesh, A, "PSYNC ? -1").starts_with("NOMASTERLINK"));
}

#[test]
fn a_restarted_replica_keeps_its_keys_beside_a_primary_that_has_lost_them() {
    let mut mesh = cluster_by_hand();
    mesh.isolate(C);
    mesh.restart(B, &[]);
    mesh.run(seconds(30));
    assert_eq!(ask(&mut mesh, B, "SET {a}new 1"), "OK", "it has waited for its replica in vain");
    mesh.restart(C, &[]);
    mesh.run(seconds(5));
    assert_eq!(mesh.info(C, "master_dataset_refused"), "1");
    assert!(keys(&mut mesh, C).contains("\"a\""));
    let remedy = format!("send_to=self,command=CLUSTER REPLICATE {}", ask(&mut mesh, B, "CLUSTER MYID"));
    assert!(mesh.info(C, "conflict0").ends_with(&remedy));
    replicate(&mut mesh, B);
    assert!(keys(&mut mesh, C).contains("{a}new"), "an operator has named the primary again");
}

#[test]
fn a_restarted_replica_with_the_file_of_its_former_shard_syncs() {
    let mut mesh = cluster_by_hand();
    replicate(&mut mesh, A);
    mesh.restart(C, &[]);
    mesh.run(seconds(3));
    assert_eq!(keys(&mut mesh, C), keys(&mut mesh, A));
}

#[test]
fn a_replica_with_the_file_of_its_former_shard_is_no_candidate() {
    let mut mesh = cluster_by_hand();
    replicate(&mut mesh, A);
    mesh.isolate(A);
    mesh.restart(C, &[]);
    mesh.run(seconds(3));
    let id = ask(&mut mesh, C, "CLUSTER MYID");
    assert!(
        !ask(&mut mesh, B, "CLUSTER SLOTS").contains(&id),
        "it tells the offset of a replica without data"
    );
}

#[test]
fn a_primary_that_has_lost_its_log_waits_for_a_replica_that_is_late() {
    let (mut mesh, primary, replica) = shard_with_late_replica(|name| name == "nodes.conf");
    assert_eq!(ask(&mut mesh, primary, "GET a"), "CLUSTERDOWN The cluster is down");
    mesh.restart(replica, &[]);
    mesh.run(seconds(15));
    assert!([primary, replica].iter().all(|at| keys(&mut mesh, *at).contains("\"a\"")));
}

#[test]
fn only_an_operator_ends_the_wait_for_the_last_copy() {
    for forgets in [false, true] {
        let (mut mesh, primary, replica) = shard_with_late_replica(|name| name == "nodes.conf");
        for at in (0..6).filter(|at| *at != replica) {
            assert_eq!(ask(&mut mesh, at, "CONFIG SET cluster-replace-after 2s"), "OK");
        }
        mesh.run(seconds(15));
        assert_eq!(ask(&mut mesh, primary, "GET a"), "CLUSTERDOWN The cluster is down");
        let order = match forgets {
            true => format!("CLUSTER FORGET {}", ask(&mut mesh, replica, "CLUSTER MYID")),
            false => "CONFIG SET cluster-discard-lost-slots yes".to_owned(),
        };
        assert_eq!(ask(&mut mesh, primary, &order), "OK");
        mesh.run(seconds(5));
        assert_eq!(ask(&mut mesh, primary, "SET a 2"), "OK", "{order}");
    }
}

#[test]
fn a_primary_without_a_snapshot_yet_waits_for_a_replica_that_is_late() {
    let (mut mesh, primary, _) = shard_with_late_replica(|name| name == "nodes.conf");
    mesh.servers[primary].disk.files.retain(|name, _| name == "nodes.conf");
    mesh.restart(primary, &["--appendonly", "no", "--save", "3600 1"]);
    mesh.run(seconds(30));
    assert_eq!(ask(&mut mesh, primary, "GET a"), "CLUSTERDOWN The cluster is down");
}

#[test]
fn a_primary_that_has_lost_its_log_waits_while_its_replica_loads() {
    let (mut mesh, primary, replica) = shard_with_late_replica(|name| name == "nodes.conf");
    mesh.restart(replica, &["--appendonly", "no", "--key-load-delay", "15000000"]);
    mesh.run(seconds(12));
    assert_eq!(ask(&mut mesh, primary, "GET a"), "CLUSTERDOWN The cluster is down");
    mesh.run(seconds(15));
    assert_eq!(ask(&mut mesh, replica, "GET a"), "1");
}

#[test]
fn a_replica_that_is_late_takes_over_from_a_primary_that_has_returned_empty() {
    let (mut mesh, _, replica) = shard_with_late_replica(|_| false);
    mesh.restart(replica, &[]);
    mesh.run(seconds(10));
    assert_eq!(ask(&mut mesh, replica, "GET a"), "1");
}

/// The primary with the key `a` has restarted half a minute ago with these of its files. Its replica is still away.
fn shard_with_late_replica(is_kept: fn(&str) -> bool) -> (Mesh, usize, usize) {
    let seeds = format!("10.0.0.1:{}", port(A));
    let options = ["--cluster-enabled", "yes", "--cluster-seeds", &seeds, "--cluster-expect", "6"];
    let more = ["--appendonly", "yes", "--cluster-groups", "no", "--cluster-node-timeout", "2000"];
    let mut mesh = Mesh::of(6, &[&options[..], &more].concat());
    mesh.run(seconds(15));
    let primary = (0..6).find(|at| ask(&mut mesh, *at, "SET a 1") == "OK").expect("the slot has an owner");
    mesh.run(seconds(2));
    let has_copy = |at: &usize| *at != primary && ask(&mut mesh, *at, "DBSIZE").contains('1');
    let replica = (0..6).find(has_copy).expect("the shard has a replica");
    ask(&mut mesh, replica, "SAVE");
    mesh.isolate(replica);
    mesh.servers[primary].disk.files.retain(|name, _| is_kept(name));
    mesh.restart(primary, &[]);
    mesh.run(seconds(30));
    (mesh, primary, replica)
}

/// Four shards of one node each. D stays out at first.
fn managed_cluster() -> Mesh {
    let seeds = format!("10.0.0.1:{}", port(A));
    let options = ["--cluster-enabled", "yes", "--cluster-seeds", &seeds, "--cluster-expect", "3"];
    let more = ["--cluster-replicas", "0", "--proxy-port", "6380", "--appendonly", "yes"];
    let mut mesh = Mesh::of(4, &[&options[..], &more].concat());
    mesh.isolate(D);
    mesh.run(seconds(10));
    assert_eq!(ask(&mut mesh, A, "READY"), "OK");
    mesh
}

fn join(mesh: &mut Mesh) {
    mesh.servers[D].isolated = false;
    let is_ready = (0..2_000).any(|_| {
        mesh.run(Nanos::from_millis(5));
        ask(mesh, D, "READY") == "OK"
    });
    assert!(is_ready);
}

#[test]
fn a_new_node_is_ready_when_it_has_the_users_and_all_nodes_know_it() {
    let mut mesh = managed_cluster();
    mesh.proxy_client(A);
    mesh.send(A, &["ACL", "SETUSER", "app", "on", ">secret", "+@all"]);
    mesh.run(seconds(2));
    mesh.another_client(A);
    join(&mut mesh);
    assert_eq!(ask(&mut mesh, D, "AUTH app secret"), "OK");
    let id = ask(&mut mesh, D, "CLUSTER MYID");
    for at in [A, B, C] {
        assert!(ask(&mut mesh, at, "CLUSTER NODES").contains(&id));
    }
}

#[test]
fn a_drained_node_closes_and_refuses_the_clients_of_its_proxy_port() {
    let mut mesh = managed_cluster();
    mesh.proxy_client(C);
    mesh.call(C, &["SUBSCRIBE", "news"]);
    mesh.another_client(C);
    ask(&mut mesh, C, "CLUSTER DRAIN");
    mesh.run(seconds(10));
    assert_eq!(ask(&mut mesh, C, "READY"), "NOTREADY this node is drained");
    assert!(!ask(&mut mesh, C, "CLIENT LIST").contains("sub=1"));
    mesh.proxy_client(C);
    mesh.run(Nanos::ZERO);
    assert!(format!("{:?}", mesh.reply(C)).contains("This node is drained"));
}

#[test]
fn a_drained_node_leaves_its_indexes_behind() {
    let mut mesh = managed_cluster();
    assert_eq!(ask(&mut mesh, A, "FT.CREATE old SCHEMA t TAG"), "OK");
    ask(&mut mesh, C, "CLUSTER DRAIN");
    mesh.run(seconds(10));
    assert!(
        ask(&mut mesh, C, "FT._LOCAL FT.CREATE old SCHEMA t TAG").starts_with("CLUSTERDOWN"),
        "a late offer"
    );
    assert_eq!(ask(&mut mesh, A, "FT.DROPINDEX old"), "OK");
    mesh.restart(C, &[]);
    ask(&mut mesh, C, "CLUSTER DRAIN CANCEL");
    mesh.run(seconds(10));
    assert!(ask(&mut mesh, C, "CLUSTER PLAN").contains("settled: 3 shards"));
    for at in [A, B, C] {
        assert!(!ask(&mut mesh, at, "FT._LIST").contains("old"));
    }
}

/// Each further link would make B drop or repeat the messages that A publishes meanwhile.
#[test]
fn a_hostname_is_not_dialled_for_a_node_whose_replacement_is_connected_there() {
    let mut mesh = Mesh::of(2, &["--cluster-enabled", "yes", "--cluster-announce-hostname", "host"]);
    let meet = format!("CLUSTER MEET 10.0.0.1 {}", port(B));
    ask(&mut mesh, A, &meet);
    mesh.run(seconds(3));
    mesh.servers[B].disk = Default::default();
    mesh.restart(B, &[]);
    mesh.run(seconds(3));
    ask(&mut mesh, A, &meet);
    mesh.run(seconds(3));
    assert_eq!(ask(&mut mesh, A, "CLUSTER NODES").matches(",host").count(), 3);
    let opened = mesh.opened;
    mesh.run(seconds(3));
    assert_eq!(mesh.opened, opened);
}
