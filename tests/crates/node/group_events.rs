//! What the members of a group tell Sentinel clients: the events, and the replies with which those agree.

use std::collections::BTreeMap;

use squall_resp::Value;

use crate::groups::{group, logs, millis, primary};
use crate::mesh::{A, B, C, Mesh, port, seconds};

fn text(value: &Value) -> String {
    let Value::Bulk(bytes) = value else { panic!("{value:?} is no string") };
    String::from_utf8_lossy(bytes).into_owned()
}

/// Subscribes to all channels. With RESP3 the same connection can still ask questions.
fn listen(mesh: &mut Mesh, at: usize) {
    mesh.run(seconds(2));
    mesh.call(at, &["HELLO", "3"]);
    mesh.call(at, &["PSUBSCRIBE", "*"]);
}

/// The channel and the message of each event that has arrived since the last call.
fn events(mesh: &mut Mesh, at: usize) -> Vec<String> {
    let line = |event: Value| {
        let Value::Push(parts) = event else { panic!("{event:?} is no message") };
        format!("{} {}", text(&parts[2]), text(&parts[3]))
    };
    std::iter::from_fn(|| mesh.reply(at)).map(line).collect()
}

/// Lets time pass until events arrive.
fn next_events(mesh: &mut Mesh, at: usize) -> Vec<String> {
    for _ in 0..500 {
        mesh.run(millis(10));
        if mesh.has_output(at) {
            return events(mesh, at);
        }
    }
    panic!("no event has arrived\n{}", logs(mesh));
}

/// The fields of each instance that a subcommand of SENTINEL lists, by its port.
fn instances(mesh: &mut Mesh, at: usize, subcommand: &str) -> BTreeMap<String, BTreeMap<String, String>> {
    let Value::Array(listed) = mesh.call(at, &["SENTINEL", subcommand, "mymaster"]) else { panic!("a list") };
    let by_port = |instance: &Value| {
        let Value::Map(pairs) = instance else { panic!("{instance:?} is no map") };
        let fields = BTreeMap::from_iter(pairs.iter().map(|(name, value)| (text(name), text(value))));
        (fields["port"].clone(), fields)
    };
    listed.iter().map(by_port).collect()
}

fn about_replica(channel: &str, replica: usize, primary: usize) -> String {
    let (replica, primary) = (port(replica), port(primary));
    format!("{channel} slave h:{replica} h {replica} @ mymaster h {primary}")
}

#[test]
fn a_healthy_group_publishes_nothing() {
    let mut mesh = group(&[]);
    for at in [A, B] {
        listen(&mut mesh, at);
    }
    mesh.run(seconds(5));
    assert!(!mesh.has_output(A) && !mesh.has_output(B));
}

/// A library asks for the primary when it hears any of these events, and may not ask again.
#[test]
fn the_loss_of_the_primary_is_announced_together_with_its_successor() {
    for at in [B, C] {
        let mut mesh = group(&[]);
        listen(&mut mesh, at);
        mesh.isolate(A);
        let heard = next_events(&mut mesh, at);
        let named = mesh.text(at, &["SENTINEL", "get-master-addr-by-name", "mymaster"]);
        mesh.run(millis(100));
        let next = primary(&mut mesh);
        assert!(named.contains(&port(next)), "{named}");
        let expected = [
            "+sdown master mymaster h 7000".to_owned(),
            "+odown master mymaster h 7000 #quorum 2/2".to_owned(),
            format!("+switch-master mymaster h 7000 h {}", port(next)),
            about_replica("+slave", A, next),
            about_replica("+slave", if next == B { C } else { B }, next),
            about_replica("+sdown", A, next),
        ];
        assert_eq!(heard, expected, "{}", logs(&mesh));
    }
}

/// The new primary needs some time to notice that its predecessor is silent.
#[test]
fn a_dead_primary_is_never_offered_as_a_replica() {
    for at in [B, C] {
        let mut mesh = group(&[]);
        listen(&mut mesh, at);
        mesh.isolate(A);
        next_events(&mut mesh, at);
        for _ in 0..60 {
            let flags = &instances(&mut mesh, at, "REPLICAS")["7000"]["flags"];
            assert!(flags.starts_with("s_down,slave"), "{flags}");
            mesh.run(millis(50));
        }
        let next = primary(&mut mesh);
        mesh.servers[A].isolated = false;
        assert_eq!(next_events(&mut mesh, at), [about_replica("-sdown", A, next)]);
    }
}

#[test]
fn a_silent_replica_is_passed_over_until_it_returns() {
    for at in [A, B] {
        let mut mesh = group(&[]);
        listen(&mut mesh, at);
        mesh.isolate(C);
        assert_eq!(next_events(&mut mesh, at), [about_replica("+sdown", C, A)]);
        mesh.run(seconds(2));
        assert!(!mesh.has_output(at), "an event is published once");
        let replicas = instances(&mut mesh, at, "REPLICAS");
        assert_eq!(replicas["7001"]["flags"], "slave");
        assert_eq!(replicas["7002"]["flags"], "s_down,slave,disconnected");
        let down_ms: u64 = replicas["7002"]["s-down-time"].parse().expect("a number");
        assert!((2_000..=2_010).contains(&down_ms), "{down_ms}");

        mesh.servers[C].isolated = false;
        assert_eq!(next_events(&mut mesh, at), [about_replica("-sdown", C, A)]);
        let replicas = instances(&mut mesh, at, "REPLICAS");
        assert_eq!(replicas["7002"]["flags"], "slave");
        assert!(!replicas["7002"].contains_key("s-down-time"));
    }
}

/// Its subscribers would otherwise never learn of a failover on the other side.
#[test]
fn a_member_that_is_cut_off_sends_its_clients_to_the_others() {
    let mut mesh = group(&[]);
    listen(&mut mesh, C);
    mesh.isolate(C);
    let lost = ["+sdown master mymaster h 7000", "+odown master mymaster h 7000 #quorum 2/2"];
    assert_eq!(next_events(&mut mesh, C), lost);
    assert_eq!(mesh.text(C, &["SENTINEL", "MASTER", "mymaster"]), "ERR No primary is known");
    mesh.servers[C].isolated = false;
    let back = ["-sdown master mymaster h 7000", "-odown master mymaster h 7000"];
    assert_eq!(next_events(&mut mesh, C)[..2], back);
}

#[test]
fn the_former_primary_serves_reads_soon_after_a_planned_failover() {
    let mut mesh = group(&[]);
    listen(&mut mesh, B);
    assert_eq!(mesh.text(A, &["FAILOVER", "TO", "h", "7002"]), "OK");
    mesh.run(seconds(2));
    let heard = events(&mut mesh, B);
    assert!(heard.contains(&"+switch-master mymaster h 7000 h 7002".to_owned()), "{heard:?}");
    assert!(heard.contains(&about_replica("-sdown", A, C)), "{heard:?}");
    assert!(instances(&mut mesh, B, "REPLICAS").values().all(|fields| fields["flags"] == "slave"));
}

#[test]
fn clients_hear_of_a_member_that_leaves_and_joins_again() {
    let mut mesh = group(&[]);
    listen(&mut mesh, B);
    mesh.send(A, &["GROUP", "REMOVE", "h:7002"]);
    mesh.run(seconds(2));
    assert_eq!(events(&mut mesh, B), [about_replica("+sdown", C, A)]);
    mesh.send(A, &["GROUP", "ADD", "h:7002"]);
    mesh.run(seconds(5));
    assert_eq!(events(&mut mesh, B).first(), Some(&about_replica("+slave", C, A)), "{}", logs(&mesh));
    assert_eq!(instances(&mut mesh, B, "REPLICAS")["7002"]["flags"], "slave");
}

/// The clients of the mesh come to port 2.
#[test]
fn the_other_members_are_named_with_the_kind_of_port_at_which_the_client_asks() {
    for (sentinel_port, expected) in [("2", ["1", "3"]), ("27001", ["7000", "7002"])] {
        let mut mesh = group(&["--group-sentinel-port", sentinel_port]);
        mesh.call(B, &["HELLO", "3"]);
        let sentinels = instances(&mut mesh, B, "SENTINELS");
        assert_eq!(Vec::from_iter(sentinels.keys().map(String::as_str)), expected);
        assert!(sentinels.values().all(|fields| fields["flags"] == "sentinel"), "{sentinels:?}");
    }
}
