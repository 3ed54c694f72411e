//! The protocol's slots in the engine's terms, and the addresses under which clients reach nodes.

use std::collections::BTreeMap;

use squall_cluster::wire::Ports;
use squall_cluster::{Announced, Cluster, Member, NodeId};
use squall_commands::cluster::{EndpointKind, Routing, SlotOwner};
use squall_commands::config::{Config, PreferredEndpoint};

/// Builds the engine's routing table from the protocol's current view.
pub(crate) fn routing(cluster: &Cluster, config: &Config) -> Routing {
    let mut routing = Routing::default();
    routing.cluster_is_up = cluster.is_ok();
    let mut numbers: BTreeMap<NodeId, u16> = BTreeMap::new();
    for node in cluster.members() {
        let address = |approach| {
            let host = endpoint(node, config, approach).unwrap_or_default();
            [host, ":", itoa::Buffer::new().format(port(node, config, approach))].concat()
        };
        numbers.insert(node.id, routing.add_endpoint(address));
        routing.addresses.push((node.host.clone(), node.ports.client));
    }
    let me = cluster.myself();
    for node in cluster.members() {
        let owner =
            if node.id == me.id { SlotOwner::ThisNode } else { SlotOwner::OtherNode(numbers[&node.id]) };
        let has_slots = !node.slots.is_empty();
        // A change of a search index goes to these primaries. It must fail without an owner of slots, whose keys
        // would be missing from the index. A failed primary without slots has none, and catches up later.
        if node.id != me.id && (has_slots || node.is_primary() && node.has_joined() && !node.is_failed()) {
            routing.other_primaries.push(((node.host.clone(), node.ports.client), has_slots));
        }
        if node.id != me.id && node.has_joined() && !node.is_failed() {
            routing.other_nodes.push((node.host.clone(), node.ports.client));
        }
        if node.id != me.id
            && node.has_joined()
            && node.is_healthy()
            && let Some(primary) = node.primary.and_then(|primary| numbers.get(&primary))
        {
            routing.other_replicas.push((numbers[&node.id], *primary));
        }
        for (first, last) in node.slots.ranges() {
            routing.set_owner_of_range(*first, *last, owner);
        }
    }
    routing.my_primary = me.primary.and_then(|primary| numbers.get(&primary).copied());
    let (migrating, importing) = cluster.open_slots();
    let known = |(slot, to): (&squall_cluster::Slot, &NodeId)| Some((*slot, *numbers.get(to)?));
    routing.migrating = migrating.iter().filter_map(known).collect();
    routing.paused_slots = cluster.migrations().paused_slots().iter().collect();
    routing.importing = importing.keys().copied().collect();
    routing
}

/// The address that clients are told for a node. `None` means the address at which the client reached this
/// node.
pub(crate) fn endpoint<'a>(node: &'a Member, config: &Config, approach: EndpointKind) -> Option<&'a str> {
    let hostname = &node.announced.hostname;
    match config.cluster_preferred_endpoint_type {
        PreferredEndpoint::Ip => Some(host(node, approach)),
        PreferredEndpoint::Hostname if hostname.is_empty() => Some("?"),
        PreferredEndpoint::Hostname => Some(hostname),
        PreferredEndpoint::Unknown => None,
    }
}

/// The address that the node has announced for this kind of client, or the one that nodes use.
pub(crate) fn host(node: &Member, approach: EndpointKind) -> &str {
    let Announced { client_ipv4, client_ipv6, .. } = &*node.announced;
    let announced = if approach.uses_ipv6 { client_ipv6 } else { client_ipv4 };
    if announced.is_empty() { &node.host } else { announced }
}

/// The port of a node for this kind of client. `Ports::client` uses TLS exactly if the cluster does, and
/// `Ports::other_client` is the port of the other kind.
pub(crate) fn port(node: &Member, config: &Config, approach: EndpointKind) -> u16 {
    let Announced { client_port, client_tls_port, .. } = *node.announced;
    let announced = if approach.uses_tls { client_tls_port } else { client_port };
    let Ports { client, other_client: other, .. } = node.ports;
    if announced != 0 {
        announced
    } else if approach.uses_tls != config.tls_cluster && other != 0 {
        other
    } else {
        // This is also the fallback for a node without a port of the client's kind: it is better than none.
        client
    }
}
