//! Replies of CLUSTER INFO, NODES, SLOTS, SHARDS and LINKS.

use squall_cluster::wire::MessageKind;
use squall_cluster::{BusLink, Cluster, Direction, Member};
use squall_commands::administration::info::InfoFields;
use squall_commands::cluster::EndpointKind;
use squall_commands::config::{Config, PreferredEndpoint};
use squall_resp::Reply;

use super::routes;

pub(crate) fn info(cluster: &Cluster, limit_exceeded: u64) -> String {
    let info = cluster.info();
    let mut text = String::with_capacity(1024);
    let mut fields = InfoFields(&mut text);
    fields.add("cluster_state", if info.ok { "ok" } else { "fail" });
    fields.add("cluster_slots_assigned", info.slots_assigned);
    fields.add("cluster_slots_ok", info.slots_ok);
    fields.add("cluster_slots_pfail", info.slots_pfail);
    fields.add("cluster_slots_fail", info.slots_fail);
    let failed = cluster.members().filter(|member| member.is_failed()).count();
    fields
        .add("cluster_nodes_pfail", cluster.members().filter(|member| !member.is_healthy()).count() - failed);
    fields.add("cluster_nodes_fail", failed);
    fields.add("cluster_known_nodes", info.known_nodes);
    fields.add("cluster_size", info.size);
    fields.add("cluster_current_epoch", info.current_epoch.0);
    fields.add("cluster_my_epoch", info.my_epoch.0);
    for (counts, what) in [(&info.sent, "sent"), (&info.received, "received")] {
        for kind in MessageKind::ALL {
            if let Some(count) = counts.get(&kind) {
                fields.add(&["cluster_stats_messages_", kind.name(), "_", what].concat(), *count);
            }
        }
        fields.add(&format!("cluster_stats_messages_{what}"), counts.values().sum::<u64>());
    }
    fields.add("total_cluster_links_buffer_limit_exceeded", limit_exceeded);
    text
}

pub(crate) fn nodes(cluster: &Cluster, config: &Config, approach: EndpointKind) -> String {
    cluster.members().map(|node| node_line(cluster, node, config, approach) + "\n").collect()
}

pub(crate) fn node_line(cluster: &Cluster, node: &Member, config: &Config, approach: EndpointKind) -> String {
    cluster.cluster_nodes_line(node, (routes::host(node, approach), routes::port(node, config, approach)))
}

/// CLUSTER SLOTS: each range of slots with the nodes that serve it, the primary first.
pub(crate) fn slots(cluster: &Cluster, config: &Config, approach: EndpointKind, reply: &mut Reply<'_>) {
    let mut ranges: Vec<_> = cluster
        .members()
        .flat_map(|node| node.slots.ranges().iter().map(move |range| (*range, node)))
        .collect();
    ranges.sort_by_key(|((first, _), _)| *first);
    reply.array(ranges.len());
    for ((first, last), primary) in ranges {
        let replicas =
            cluster.table().replicas_of(primary.id).filter(|node| !node.is_failed() && has_data(node));
        let replicas: Vec<&Member> = replicas.collect();
        reply.array(3 + replicas.len());
        reply.integer(i64::from(first.number()));
        reply.integer(i64::from(last.number()));
        for node in std::iter::once(primary).chain(replicas) {
            slot_node(node, config, approach, reply);
        }
    }
}

/// Whether a node has the data of its shard. A replica reports offset zero until it does.
fn has_data(node: &Member) -> bool {
    node.is_primary() || node.repl_offset > 0
}

fn slot_node(node: &Member, config: &Config, approach: EndpointKind, reply: &mut Reply<'_>) {
    reply.array(4);
    match routes::endpoint(node, config, approach) {
        Some(endpoint) => reply.bulk_str(endpoint),
        None => reply.null(),
    }
    reply.integer(i64::from(routes::port(node, config, approach)));
    reply.bulk(&node.id.text());
    // The node's other addresses, beside the preferred one.
    let prefers_ip = config.cluster_preferred_endpoint_type == PreferredEndpoint::Ip;
    let prefers_name = config.cluster_preferred_endpoint_type == PreferredEndpoint::Hostname;
    let hostname = node.announced.hostname.as_str();
    let ip = (!prefers_ip).then(|| ("ip", routes::host(node, approach)));
    let name = (!prefers_name && !hostname.is_empty()).then_some(("hostname", hostname));
    let more: Vec<(&str, &str)> = ip.into_iter().chain(name).collect();
    reply.map(more.len());
    for (what, text) in more {
        reply.bulk_str(what);
        reply.bulk_str(text);
    }
}

pub(crate) fn shards(
    cluster: &Cluster,
    config: &Config,
    approach: EndpointKind,
    loading: bool,
    reply: &mut Reply<'_>,
) {
    let shards = cluster.table().shards();
    reply.array(shards.len());
    for (_, nodes) in shards {
        reply.map(2);
        reply.bulk_str("slots");
        let ranges: Vec<_> = nodes.iter().flat_map(|node| node.slots.ranges()).copied().collect();
        reply.array(ranges.len() * 2);
        for (first, last) in ranges {
            reply.integer(i64::from(first.number()));
            reply.integer(i64::from(last.number()));
        }
        reply.bulk_str("nodes");
        reply.array(nodes.len());
        for node in nodes {
            let is_loading = loading && node.id == cluster.myself().id;
            shard_node(node, config, approach, is_loading, reply);
        }
    }
}

fn shard_node(node: &Member, config: &Config, approach: EndpointKind, loading: bool, reply: &mut Reply<'_>) {
    let has_name = !node.announced.hostname.is_empty();
    reply.map(7 + usize::from(has_name));
    reply.bulk_str("id");
    reply.bulk(&node.id.text());
    reply.bulk_str("port");
    reply.integer(i64::from(routes::port(node, config, approach)));
    reply.bulk_str("ip");
    reply.bulk_str(routes::host(node, approach));
    reply.bulk_str("endpoint");
    match routes::endpoint(node, config, approach) {
        Some(endpoint) => reply.bulk_str(endpoint),
        None => reply.null(),
    }
    if has_name {
        reply.bulk_str("hostname");
        reply.bulk_str(&node.announced.hostname);
    }
    reply.bulk_str("role");
    reply.bulk_str(if node.is_primary() { "master" } else { "replica" });
    reply.bulk_str("replication-offset");
    reply.integer(node.repl_offset as i64);
    reply.bulk_str("health");
    reply.bulk_str(match (node.is_failed(), loading || !has_data(node)) {
        (true, _) => "fail",
        (false, true) => "loading",
        (false, false) => "online",
    });
}

pub(crate) fn links(cluster: &Cluster, pending: impl Fn(BusLink) -> u64, reply: &mut Reply<'_>) {
    let mut known: Vec<_> = cluster.links().filter_map(|(id, link)| Some((id, link, link.node?))).collect();
    known.sort_by_key(|(_, link, node)| (*node, link.direction == Direction::Inbound));
    reply.array(known.len());
    for (id, link, node) in known {
        reply.map(6);
        reply.bulk_str("direction");
        reply.bulk_str(if link.direction == Direction::Outbound { "to" } else { "from" });
        reply.bulk_str("node");
        reply.bulk(&node.text());
        reply.bulk_str("create-time");
        reply.integer(link.created.unix_ms().0 as i64);
        reply.bulk_str("events");
        reply.bulk_str(if pending(id) > 0 { "rw" } else { "r" });
        reply.bulk_str("send-buffer-allocated");
        reply.integer(pending(id) as i64);
        reply.bulk_str("send-buffer-used");
        reply.integer(pending(id) as i64);
    }
}
