//! Drains and other steps of a cluster that runs itself, with failing disks, and what they mean for the clients of nodes that stay.

use squall_resp::Value;

use crate::groups::logs;
use crate::mesh::{A, Mesh, port, seconds};

/// A member of a group may answer only after its next heartbeat.
fn ask(mesh: &mut Mesh, at: usize, request: &str) -> String {
    let reply = mesh.try_call(at, &request.split(' ').collect::<Vec<_>>()).or_else(|| {
        mesh.run(seconds(1));
        mesh.reply(at)
    });
    match reply.unwrap_or_else(|| panic!("no reply to {request}")) {
        Value::Simple(text) => text,
        Value::Integer(number) => number.to_string(),
        other => format!("{other:?}"),
    }
}

/// A cluster whose shards are no groups, unless `more` says so. Also returns the nodes of the shard with the key `a`, its
/// primary first.
fn cluster(nodes: usize, more: &[&str]) -> (Mesh, Vec<usize>) {
    let (seeds, count) = (format!("10.0.0.1:{}", port(A)), nodes.to_string());
    let options = ["--cluster-enabled", "yes", "--cluster-seeds", &seeds, "--cluster-expect", &count];
    let times = ["--appendonly", "yes", "--cluster-groups", "no", "--cluster-node-timeout", "2000"];
    let mut mesh = Mesh::of(nodes, &[&options[..], &times, more].concat());
    mesh.run(seconds(15));
    let primary =
        (0..nodes).find(|at| ask(&mut mesh, *at, "SET a 1") == "OK").expect("the slot has an owner");
    mesh.run(seconds(2));
    let replicas = (0..nodes).filter(|at| *at != primary && ask(&mut mesh, *at, "DBSIZE") == "1");
    let shard = [primary].into_iter().chain(replicas).collect();
    (mesh, shard)
}

/// Its client has last waited for an offset of the former group, which the new group is far from.
#[test]
fn a_primary_that_moves_to_another_group_goes_on_answering_its_clients() {
    let (mut mesh, shard) = cluster(6, &["--cluster-groups", "yes", "--cluster-replicas", "2"]);
    ask(&mut mesh, shard[0], &format!("SET a {}", "v".repeat(1 << 20)));
    ask(&mut mesh, shard[0], "DEL a");
    let other = (1..6).find(|at| !shard.contains(at)).expect("there is another shard");
    for at in [shard[1], shard[2], other] {
        assert_eq!(ask(&mut mesh, at, "CLUSTER DRAIN"), "OK");
    }
    mesh.run(seconds(30));
    assert!(ask(&mut mesh, shard[0], "CLUSTER PLAN").contains("settled: 1 shards on 3 nodes"));
}

/// The replica still has the record of the migration, which its primary would have removed with the keys.
#[test]
fn a_replica_is_drained_when_its_primary_has_died_behind_its_last_slots() {
    let (mut mesh, shard) = cluster(4, &[]);
    let sets: String = (0..10_000).map(|number| format!("SET {{a}}{number} 1\r\n")).collect();
    mesh.send_raw(shard[0], sets.as_bytes());
    mesh.run(seconds(1));
    mesh.another_client(shard[0]);
    mesh.servers[shard[0]].logs.clear();
    shard.iter().for_each(|at| mesh.send(*at, &["CLUSTER", "DRAIN"]));
    let has_given_slots = (0..20_000).any(|_| {
        mesh.step(usize::MAX);
        mesh.has_logged(shard[0], ": success")
    });
    assert!(has_given_slots);
    mesh.servers[shard[0]].disk.files.clear();
    mesh.restart(shard[0], &[]);
    mesh.run(seconds(30));
    assert!(ask(&mut mesh, shard[1], "CLUSTER PLAN").contains("drained: "));
}

#[test]
fn a_draining_primary_with_a_full_disk_hands_over_to_its_replica() {
    let (mut mesh, shard) = cluster(6, &[]);
    mesh.servers[shard[0]].disk.is_full = true;
    mesh.send(shard[0], &["CLUSTER", "DRAIN"]);
    mesh.run(seconds(5));
    assert!(mesh.has_logged(shard[1], "Failover election won"));
    assert_eq!(ask(&mut mesh, shard[1], "INCR a"), "2");
}

#[test]
fn an_outdated_replica_replaces_an_absent_primary_only_in_a_cache() {
    for (discards, role) in [("no", "slave"), ("yes", "master")] {
        let (mut mesh, shard) =
            cluster(6, &["--cluster-replace-after", "3s", "--cluster-discard-lost-slots", discards]);
        mesh.isolate(shard[1]);
        assert_eq!(ask(&mut mesh, shard[0], "SET a 2"), "OK");
        mesh.isolate(shard[0]);
        mesh.restart(shard[1], &[]);
        mesh.run(seconds(15));
        assert_eq!(mesh.info(shard[1], "role"), role);
        mesh.servers[shard[0]].isolated = false;
        mesh.run(seconds(10));
        assert_eq!(mesh.text(shard[0], &["GET", "a"]) == "2", discards == "no");
    }
}

/// A full cache is uneven again and again, for a moment.
#[test]
fn the_plan_stays_settled_while_the_sizes_swing_and_slots_move_when_they_stay_uneven() {
    let (mut mesh, shard) = cluster(2, &["--cluster-replicas", "0"]);
    let mut plan_after = |request: &str, duration| {
        ask(&mut mesh, shard[0], request);
        mesh.run(seconds(duration));
        (ask(&mut mesh, shard[0], "CLUSTER PLAN"), ask(&mut mesh, shard[0], "CLUSTER SLOTS"))
    };
    let (plan, slots) = plan_after("SETRANGE a 400000 x", 3);
    assert!(plan.contains("slots will move if that lasts"), "{plan}");
    for request in ["DEL a", "SETRANGE a 400000 x", "DEL a", "SETRANGE a 400000 x"] {
        let (plan, slots_now) = plan_after(request, 3);
        assert!(plan.contains("settled") && slots_now == slots, "after {request}: {plan}");
    }
    let (plan, slots_now) = plan_after("PING", 15);
    assert!(plan.contains("settled") && slots_now != slots, "{plan}");
}

#[test]
fn a_shard_that_has_lost_most_of_its_group_serves_again_after_the_command_that_the_plan_names() {
    let (mut mesh, shard) =
        cluster(9, &["--cluster-groups", "yes", "--cluster-replicas", "2", "--cluster-replace-after", "2s"]);
    let survivor = shard[2];
    shard[..2].iter().for_each(|at| mesh.isolate(*at));
    mesh.run(seconds(10));
    let plan = ask(&mut mesh, survivor, "CLUSTER PLAN");
    assert!(plan.contains("GROUP RECOVER") && !plan.contains("TAKEOVER"), "{plan}");
    assert_eq!(ask(&mut mesh, survivor, "GROUP RECOVER"), "OK");
    mesh.run(seconds(2));
    // Without spare nodes, the manager moves the survivor's slots to the complete groups.
    let mut alive = (0..9).filter(|at| !shard[..2].contains(at));
    assert!(alive.any(|at| ask(&mut mesh, at, "INCR a") == "2"), "{}", logs(&mesh));
}
