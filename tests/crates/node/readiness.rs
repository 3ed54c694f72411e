//! READY, and what else tells an operator how a server is: INFO, and the log of a start with keys in the wrong slots.

use squall_clock::Nanos;
use squall_node::DiskQueue;
use squall_resp::Value;

use crate::common::{MemoryDisk, START, World, ok};
use crate::mesh::{A, B, Mesh, assert_in_step, pair, port, seconds};

fn ready(mesh: &mut Mesh, at: usize) -> String {
    mesh.text(at, &["READY"])
}

#[test]
fn a_server_with_a_password_tells_anybody_that_it_is_loading() {
    let mut world =
        World::holding(&[DiskQueue::Load], &["--requirepass", "secret"], Default::default(), START);
    let client = world.connect();
    assert_eq!(world.call(client, &["READY"]), Value::Error("NOTREADY the dataset is being loaded".into()));
    world.held.clear();
    world.settle();
    assert_eq!(world.call(client, &["READY"]), ok());
}

#[test]
fn a_start_ends_when_nodes_conf_is_read() {
    let mut world =
        World::holding(&[DiskQueue::Meta], &["--cluster-enabled", "yes"], Default::default(), START);
    assert!(world.perform_one(DiskQueue::Meta), "the shared settings are looked for first");
    let told = |world: &World| world.logs.iter().filter(|line| line.contains("Ready to accept")).count();
    let client = world.connect();
    // Scripts that create a cluster wait for PONG, and then send CLUSTER commands.
    assert!(matches!(world.call(client, &["PING"]), Value::Error(error) if error.starts_with("LOADING")));
    assert_eq!((world.node.is_ready(), told(&world)), (false, 0));
    world.held.clear();
    world.settle();
    assert_eq!(world.call(client, &["PING"]), Value::Simple("PONG".into()));
    assert_eq!(world.call(client, &["CLUSTER", "ADDSLOTS", "0"]), ok());
    assert_eq!((world.node.is_ready(), told(&world)), (true, 1));
}

#[test]
fn an_empty_nodes_conf_is_that_of_a_new_node() {
    let mut disk = MemoryDisk::default();
    disk.files.insert("nodes.conf".to_owned(), Default::default());
    assert!(World::on(&["--cluster-enabled", "yes"], disk, START).node.is_ready());
}

#[test]
fn a_replica_is_ready_when_it_could_take_over() {
    let mut mesh = Mesh::of(2, &["--repl-diskless-sync-delay", "5"]);
    mesh.call(A, &["SET", "k", "1"]);
    mesh.replica_of(B, A);
    mesh.run(seconds(1));
    assert_eq!(ready(&mut mesh, B), "NOTREADY this replica has not finished its sync with the primary");
    mesh.run(seconds(6));
    assert_eq!(ready(&mut mesh, B), "OK");
    mesh.take_away(A);
    mesh.run(seconds(2));
    assert_eq!(ready(&mut mesh, B), "OK", "it has the only data that clients can reach");
    mesh.call(B, &["SAVE"]);
    mesh.restart(B, &["--replicaof", &format!("primary {}", port(A))]);
    mesh.run(seconds(2));
    assert!(ready(&mut mesh, B).starts_with("NOTREADY"), "its file may be of any age");
}

#[test]
fn a_new_primary_behind_the_proxy_is_ready_when_no_former_replica_has_come() {
    let mut mesh = Mesh::of(2, &["--proxy-port", "6380"]);
    mesh.replica_of(B, A);
    mesh.run(seconds(4));
    assert!([A, B].iter().all(|at| ready(&mut mesh, *at).starts_with("NOTREADY")));
    mesh.run(seconds(2));
    assert_eq!([A, B].map(|at| ready(&mut mesh, at)), ["OK", "OK"]);
}

#[test]
fn a_new_setting_does_not_end_the_wait_of_a_primary_that_has_lost_the_shared_users() {
    let mut mesh = pair(&["--proxy-port", "6380"]);
    mesh.proxy_client(A);
    mesh.send(A, &["ACL", "SETUSER", "app", "on", ">secret", "+@all"]);
    mesh.run(seconds(2));
    mesh.servers[A].disk.files.clear();
    mesh.isolate(B);
    mesh.restart(A, &[]);
    mesh.proxy_client(A);
    mesh.send(A, &["CONFIG", "SET", "slowlog-max-len", "1000"]);
    mesh.run(seconds(3));
    mesh.another_client(A);
    assert!(ready(&mut mesh, A).starts_with("NOTREADY this primary has no shared settings"));
}

#[test]
fn a_primary_that_has_lost_the_shared_users_is_ready_when_its_replica_has_brought_them_back() {
    let mut mesh = pair(&["--proxy-port", "6380"]);
    mesh.proxy_client(A);
    mesh.send(A, &["ACL", "SETUSER", "app", "on", ">secret", "+@all"]);
    mesh.run(seconds(2));
    mesh.servers[A].disk.files.clear();
    mesh.isolate(B);
    mesh.restart(A, &[]);
    assert!(ready(&mut mesh, A).starts_with("NOTREADY this primary has no shared settings"));
    mesh.servers[B].isolated = false;
    mesh.run(seconds(12));
    assert_eq!(ready(&mut mesh, A), "OK");
    assert_eq!(mesh.text(A, &["AUTH", "app", "secret"]), "OK");
}

#[test]
fn an_empty_primary_waits_a_minute_for_the_replicas_that_its_sentinels_know() {
    for (known_replicas, expected) in [(1, "OK"), (2, "NOTREADY this primary has no shared settings")] {
        let mut mesh = pair(&["--proxy-port", "6380"]);
        mesh.call(A, &["CLIENT", "SETNAME", &format!("sentinel-one-cmd-primary-3-3000-{known_replicas}")]);
        mesh.another_client(A);
        mesh.isolate(B);
        mesh.run(seconds(30));
        let reply = ready(&mut mesh, A);
        assert!(reply.starts_with(expected), "{reply}");
        mesh.run(seconds(30));
        assert_eq!(ready(&mut mesh, A), "OK");
    }
}

#[test]
fn a_primary_that_has_lost_the_shared_users_waits_after_another_restart_too() {
    let mut mesh = Mesh::of(1, &["--proxy-port", "6380", "--appendonly", "yes"]);
    mesh.call(A, &["SET", "since", "the loss"]);
    mesh.run(seconds(2));
    mesh.restart(A, &[]);
    mesh.run(seconds(4));
    assert!(ready(&mut mesh, A).starts_with("NOTREADY this primary has no shared settings"));
    mesh.run(seconds(2));
    assert_eq!(ready(&mut mesh, A), "OK");
}

#[test]
fn a_replica_whose_disk_hangs_stops_taking_the_stream() {
    let mut mesh = pair(&["--appendonly", "yes"]);
    mesh.servers[B].hold_disk = true;
    mesh.call(A, &["SET", "k", "1"]);
    mesh.run(seconds(3));
    let value = "v".repeat(1 << 20);
    (0..100).for_each(|_| _ = mesh.call(A, &["SET", "k", &value]));
    let waiting: usize = mesh.info(B, "aof_buffer_length").parse().expect("a number");
    assert!((60 << 20..70 << 20).contains(&waiting), "{waiting}");
    mesh.servers[B].hold_disk = false;
    mesh.run(seconds(5));
    assert_in_step(&mut mesh, &[A, B]);
}

#[test]
fn a_node_is_ready_when_its_cluster_is_up() {
    let mut mesh = Mesh::of(2, &["--cluster-enabled", "yes"]);
    assert_eq!(ready(&mut mesh, A), "NOTREADY this node has not joined a cluster");
    mesh.call(A, &["CLUSTER", "MEET", "10.0.0.1", &port(B)]);
    mesh.run(seconds(3));
    assert_eq!(ready(&mut mesh, A), "NOTREADY the cluster is down, as this node sees it");
    mesh.call(A, &["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]);
    mesh.run(seconds(3));
    assert_eq!([A, B].map(|at| ready(&mut mesh, at)), ["OK", "OK"]);
}

#[test]
fn info_tells_why_writes_fail_or_wait() {
    let mut world = World::new(&["--maxmemory", "2mb", "--maxmemory-policy", "volatile-lru"]);
    let client = world.connect();
    assert_eq!(world.info(client, "squall_write_refusal"), "none");
    world.call(client, &["SETRANGE", "large", "3000000", "x"]);
    assert_eq!(world.info(client, "squall_write_refusal"), "OOM");
    world.call(client, &["CONFIG", "SET", "min-replicas-to-write", "1"]);
    assert_eq!(world.info(client, "squall_write_refusal"), "NOREPLICAS");
    world.call(client, &["CLIENT", "PAUSE", "5000", "WRITE"]);
    world.advance(Nanos::from_secs(1));
    let fields = ["paused_reason", "paused_actions", "paused_timeout_milliseconds"];
    assert_eq!(fields.map(|field| world.info(client, field)), ["client_pause", "write", "4000"]);
}

/// `b` is in slot 3300, and `a` in 15495.
#[test]
fn a_node_takes_the_unowned_slots_of_its_keys_and_says_which_keys_it_deletes() {
    let mut old = World::new(&[]);
    let client = old.connect();
    old.call(client, &["MSET", "a", "1", "b", "2"]);
    old.call(client, &["SAVE"]);
    let mut mesh = Mesh::of(2, &["--cluster-enabled", "yes", "--cluster-require-full-coverage", "no"]);
    mesh.call(B, &["CLUSTER", "ADDSLOTS", "15495"]);
    mesh.call(A, &["CLUSTER", "MEET", "10.0.0.1", &port(B)]);
    mesh.run(seconds(3));
    mesh.servers[A].disk.files.insert("dump.rdb".into(), old.disk.files["dump.rdb"].clone());
    mesh.restart(A, &[]);
    mesh.run(seconds(10));
    assert_eq!((mesh.text(A, &["GET", "b"]), mesh.text(A, &["DBSIZE"])), ("2".into(), "1".into()));
    assert!(mesh.has_logged(A, "Deleting 1 loaded keys in 1 slots (15495)"), "{:?}", mesh.servers[A].logs);
}

#[test]
fn functions_move_with_slots() {
    let mut mesh = Mesh::of(2, &["--cluster-enabled", "yes"]);
    mesh.call(A, &["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]);
    mesh.call(A, &["CLUSTER", "MEET", "10.0.0.1", &port(B)]);
    mesh.run(seconds(3));
    let library =
        "#!lua name=shop\nredis.register_function('count', function(k) return redis.call('INCR', k[1]) end)";
    mesh.call(A, &["FUNCTION", "LOAD", library]);
    assert_eq!(mesh.text(A, &["FCALL", "count", "1", "b"]), "1");
    mesh.call(B, &["CLUSTER", "MIGRATION", "IMPORT", "0", "8000"]);
    mesh.run(seconds(3));
    assert_eq!(mesh.text(B, &["FCALL", "count", "1", "b"]), "2");
}

#[test]
fn the_log_tells_of_indexes_that_are_restored_after_a_restart_and_a_full_sync() {
    let mut mesh = Mesh::of(2, &["--repl-diskless-sync-delay", "0"]);
    mesh.call(A, &["FT.CREATE", "i", "SCHEMA", "t", "TAG"]);
    for number in 0..40 {
        mesh.call(A, &["HSET", &format!("d:{number}"), "t", &"x".repeat(10_000)]);
    }
    mesh.call(A, &["SAVE"]);
    mesh.restart(A, &[]);
    mesh.replica_of(B, A);
    mesh.run(seconds(3));
    for server in [A, B] {
        assert!(mesh.has_logged(server, "restoring 1 of the indexes"));
        assert!(mesh.has_logged(server, "all indexes are restored"));
        assert_eq!(ready(&mut mesh, server), "OK");
    }
}

#[test]
fn a_server_that_serves_only_reads_stays_ready_and_says_what_limits_it() {
    let mut mesh = Mesh::of(1, &[]);
    assert_eq!(mesh.info(A, "squall_health"), "ok");
    let limits = [
        (["CONFIG", "SET", "min-replicas-to-write", "1"], "min-replicas-to-write"),
        (["CLIENT", "PAUSE", "1000", "WRITE"], "CLIENT PAUSE"),
    ];
    for (command, cause) in limits {
        mesh.call(A, &command);
        assert_eq!(ready(&mut mesh, A), "OK");
        assert_eq!(mesh.info(A, "squall_health"), "limited");
        assert!(mesh.info(A, "squall_health_cause").contains(cause), "{cause}");
    }
}
