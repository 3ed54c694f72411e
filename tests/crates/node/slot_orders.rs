//! CLUSTER SETSLOT at a primary whose replicas come and go: they know of the slot before the operator gets a reply.

use squall_clock::Nanos;
use squall_node::ClientId;
use squall_resp::Value;

use crate::common::{World, ok};

const ORDER: [&str; 4] = ["CLUSTER", "SETSLOT", "7", "STABLE"];

/// The owner of the slot 7, with the connections of an operator and of a replica that acknowledges nothing by itself.
fn primary_with_replica() -> (World, ClientId, ClientId) {
    let settings = ["--cluster-enabled", "yes", "--cluster-node-timeout", "1000"];
    let mut world = World::new(&settings);
    let (operator, replica) = (world.connect(), world.connect());
    assert_eq!(world.call(operator, &["CLUSTER", "ADDSLOTS", "7"]), ok());
    assert_eq!(world.call(operator, &ORDER), ok(), "there is nobody to be told");
    world.call(replica, &["REPLCONF", "capa", "eof", "capa", "psync2"]);
    world.try_call(replica, &["PSYNC", "?", "-1"]);
    world.advance(Nanos::from_secs(6));
    world.received(replica);
    world.try_call(replica, &["REPLCONF", "ACK", "0"]);
    assert_eq!(world.info(operator, "connected_slaves"), "1");
    (world, operator, replica)
}

/// A primary that was replaced, and does not know it, has lost its replicas. They follow the new primary.
#[test]
fn an_order_is_not_carried_out_when_all_who_were_to_hear_it_have_left() {
    let (mut world, operator, replica) = primary_with_replica();
    assert_eq!(world.try_call(operator, &ORDER), None, "it waits for the replica");
    world.node.client_closed(replica, world.now);
    world.advance(Nanos::from_millis(100));
    assert_eq!(world.reply(operator), None, "nobody has heard of it");
    world.advance(Nanos::from_secs(2));
    let refused = Value::Error("NOREPLICAS Not enough good replicas to write.".into());
    assert_eq!(world.reply(operator), Some(refused));
}

#[test]
fn replicas_hear_a_waiting_order_after_the_refusal_of_an_earlier_one() {
    let (mut world, first, replica) = primary_with_replica();
    let second = world.connect();
    let own_id = world.node.cluster().expect("it is in a cluster").myself().id.to_string();
    assert_eq!(world.try_call(first, &["CLUSTER", "SETSLOT", "7", "STABLE", "TIMEOUT", "100"]), None);
    assert_eq!(world.try_call(second, &["CLUSTER", "SETSLOT", "7", "NODE", &own_id]), None);
    world.advance(Nanos::from_millis(200));
    assert!(matches!(world.reply(first), Some(Value::Error(_))));
    assert_eq!(world.reply(second), None);
    let stream = String::from_utf8_lossy(&world.received(replica)).into_owned();
    let last_order = stream.rsplit("SETSLOT").next().expect("there is a last part");
    assert!(last_order.contains(&own_id), "{stream}");
}
