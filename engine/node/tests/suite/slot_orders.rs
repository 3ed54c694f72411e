//! CLUSTER SETSLOT at a primary whose replicas come and go: they know of the slot before the operator gets a reply.

use squall_clock::Nanos;
use squall_resp::Value;

use crate::common::{World, ok};

const ORDER: [&str; 4] = ["CLUSTER", "SETSLOT", "7", "STABLE"];

/// A primary that was replaced, and does not know it, has lost its replicas. They follow the new primary.
#[test]
fn an_order_is_not_carried_out_when_all_who_were_to_hear_it_have_left() {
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

    assert_eq!(world.try_call(operator, &ORDER), None, "it waits for the replica");
    world.node.client_closed(replica, world.now);
    world.advance(Nanos::from_millis(100));
    assert_eq!(world.reply(operator), None, "nobody has heard of it");
    world.advance(Nanos::from_secs(2));
    let refused = Value::Error("NOREPLICAS Not enough good replicas to write.".into());
    assert_eq!(world.reply(operator), Some(refused));
}
