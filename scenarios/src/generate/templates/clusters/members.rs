//! Templates about membership: nodes are restarted in turn, change their address, are removed, or appear in corrupted
//! gossip.

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::Setting;
use squall_sim::random::below;
use squall_sim::{BusMessage, DiskFault, Fault, Size, Span, Workload, WorkloadKind};

use super::super::{client_group, coin_flip};
use super::{ClusterDraft, NODE_TIMEOUT, bus_delay, command, fail_over_to};
use crate::generate::faults::steps::{crash, disk, power_loss};
use crate::generate::swarm::expect_zero;

/// The longest outage by a manual failover. It leaves room for a client's timeout and a retry, but not for a failover
/// that hangs, which pauses the writes for 5 s.
const HANDOVER_OUTAGE_MAX_MS: u64 = 1_500;

/// Nodes are restarted in turn, as for an upgrade; a primary hands over first. Clients hardly notice.
pub(super) fn rolling_restarts(family: &mut ChaCha8Rng, variant: &mut ChaCha8Rng) -> ClusterDraft {
    let mut draft = ClusterDraft::new(family, 3, 1);
    draft.enable_append_log();
    let count = 1 + below(variant, 3) as u16;
    let mut at = 1_000 + below(variant, 500);
    for shard in draft.shards(variant, count) {
        let primary = format!("a{shard}");
        let replica = format!("b{shard}");
        if coin_flip(variant) {
            draft.add_fault(at, 100 + below(variant, 500), crash(&replica));
            // The replica has to be in sync again before it takes over.
            at += 3_000;
        }
        draft.add_order(at, fail_over_to(&replica));
        at += 1_000 + below(variant, 1_000);
        draft.add_fault(at, 100 + below(variant, 500), crash(&primary));
        at += 1_000 + below(variant, 1_000);
    }
    draft.lasting = Span::from_millis(at + 1_000);
    draft.expect_exactly("promotions", u64::from(count));
    draft.expectations.push(expect_zero("lost-writes"));
    draft.expect_at_most("longest-outage", HANDOVER_OUTAGE_MAX_MS);
    draft
}

/// A node's disk fails for a while, during which nodes.conf changes. The node grants no votes, and keeps running.
pub(super) fn unwritable_disks(family: &mut ChaCha8Rng, variant: &mut ChaCha8Rng) -> ClusterDraft {
    let mut draft = ClusterDraft::new(family, 3, 1);
    let [stuck, changing] = draft.shards(variant, 2)[..] else { unreachable!("as many as were asked for") };
    let node = format!("{}{stuck}", if coin_flip(variant) { "a" } else { "b" });
    let at = 1_000 + below(variant, 1_000);
    let read_only = DiskFault { read_only: true, ..DiskFault::default() };
    draft.add_fault(at, 4_000, disk(&node, read_only));
    // The failover of another shard falls into the time of the disk fault, and changes every nodes.conf.
    draft.add_order(at + 500 + below(variant, 1_000), fail_over_to(&format!("b{changing}")));
    draft.lasting = Span::from_millis(at + 6_000);
    draft.expect_exactly("restarts", 0);
    draft.expect_exactly("promotions", 1);
    draft.expect_at_most("longest-outage", HANDOVER_OUTAGE_MAX_MS);
    draft.expectations.push(expect_zero("lost-writes"));
    draft
}

/// Nodes return with new addresses, and an operator joins them again.
pub(super) fn new_addresses(family: &mut ChaCha8Rng, variant: &mut ChaCha8Rng) -> ClusterDraft {
    let mut draft = ClusterDraft::new(family, 3, 1);
    draft.enable_append_log();
    let at = 2_000 + below(variant, 1_000);
    let names = draft.names();
    let all = coin_flip(variant);
    for name in &names {
        if all || coin_flip(variant) {
            draft.add_fault(
                at + below(variant, 300),
                100 + below(variant, 500),
                Fault::ChangeAddress { node: name.clone() },
            );
        }
    }
    // The operator comes only after the nodes have given up the old addresses.
    let met = at + 2_000 + 2 * draft.timeout();
    for name in &names[1..] {
        draft.add_order(met, command(&names[0], &["CLUSTER", "MEET", &format!("{{ip {name}}}"), "6379"]));
    }
    draft.lasting = Span::from_millis(met + 6 * draft.timeout());
    draft.expect_exactly("members", names.len() as u64);
    // Lost writes have no limit. Until the operator comes, a primary that has moved may be replaced by nodes that
    // cannot find it, while clients still reach it.
    draft.expectations.push(expect_zero("unexpected-members"));
    draft
}

/// All nodes return at once with new addresses, and find each other by the host names that they have announced.
pub(super) fn all_new_addresses(family: &mut ChaCha8Rng, variant: &mut ChaCha8Rng) -> ClusterDraft {
    let mut draft = ClusterDraft::new(family, 3, 1);
    draft.enable_append_log();
    draft.server.insert("cluster-announce-hostname".to_owned(), Setting::Text("{node}".to_owned()));
    let at = 2_000 + below(variant, 1_000);
    let names = draft.names();
    for name in &names {
        // No node is back before the last one has left its address.
        let away = 400 + below(variant, 400);
        draft.add_fault(at + below(variant, 300), away, Fault::ChangeAddress { node: name.clone() });
    }
    draft.lasting = Span::from_millis(at + 6 * draft.timeout());
    draft.expect_exactly("members", names.len() as u64);
    draft.expectations.extend(["unexpected-members", "lost-writes"].map(expect_zero));
    draft
}

/// A node fails for good, and an operator removes it from all others, before or after its replacement.
pub(super) fn forgotten_nodes(family: &mut ChaCha8Rng, variant: &mut ChaCha8Rng) -> ClusterDraft {
    let mut draft = ClusterDraft::new(family, 3, 1);
    let shard = draft.shards(variant, 1)[0];
    let gone = format!("a{shard}");
    let at = 2_000 + below(variant, 1_000);
    // This outlasts the time of faults, so the node returns only when all others have forgotten it.
    draft.add_fault(at, 60_000, power_loss(&gone));
    let patience = [50, 4 * draft.timeout()][usize::from(coin_flip(variant))];
    for name in draft.names().into_iter().filter(|name| *name != gone) {
        let when = at + patience + below(variant, 100);
        draft.add_order(when, command(&name, &["CLUSTER", "FORGET", &format!("{{id {gone}}}")]));
    }
    draft.lasting = Span::from_millis(at + patience + 5 * draft.timeout());
    draft.without = vec![gone];
    draft.expect_exactly("promotions", 1);
    // Detecting the failure takes up to one and a half node timeouts. The rest is for one election and the clients'
    // retries, which an early FORGET must not delay.
    draft.expect_at_most("longest-outage", 4 * draft.timeout());
    draft
}

/// A node's gossip is corrupted while one of the described nodes is down. No node may add members that do not exist.
pub(super) fn corrupt_gossip(family: &mut ChaCha8Rng, variant: &mut ChaCha8Rng) -> ClusterDraft {
    let mut draft = ClusterDraft::new(family, 3, 1);
    let [sender, away] = draft.shards(variant, 2)[..] else { unreachable!("as many as were asked for") };
    let at = 1_000 + below(variant, 1_000);
    let timeout = draft.timeout();
    draft.add_fault(at, 6 * timeout, crash(&format!("b{away}")));
    let sender = [format!("a{sender}")];
    let garbled = match bus_delay(&sender, &["*".to_owned()], &[BusMessage::Ping, BusMessage::Pong], None) {
        Fault::Bus { from, to, messages, delay, .. } => {
            Fault::Bus { from, to, messages, delay, garbled: true }
        }
        other => other,
    };
    // The gossip is garbled both while it describes the failed node and after that node's return.
    draft.add_fault(at + 1_000, 7 * timeout, garbled);
    draft.lasting = Span::from_millis(at + 9 * timeout);
    draft.expect_exactly("members", 6);
    draft.expect_exactly("promotions", 0);
    draft.expectations.extend(["unexpected-members", "lost-writes"].map(expect_zero));
    draft
}

/// Connections of some nodes pass proxies, so these nodes seem to have their peers' addresses.
pub(super) fn source_nat(family: &mut ChaCha8Rng, variant: &mut ChaCha8Rng) -> ClusterDraft {
    let mut draft = ClusterDraft::new(family, 3, 1);
    let shard = draft.shards(variant, 1)[0];
    let from = vec![format!("b{shard}")];
    let to = vec!["*".to_owned()];
    let lasting = 5 * draft.timeout();
    draft.add_fault(1_000, lasting, Fault::SourceNat { from: from.clone(), to: to.clone() });
    // The node has to open all connections again.
    draft.add_fault(1_100, 0, Fault::Reset { from: from.clone(), to });
    draft.add_order(1_200 + below(variant, lasting), fail_over_to(&from[0]));
    draft.lasting = Span::from_millis(lasting + 3_000);
    draft.expect_exactly("promotions", 1);
    draft.expectations.push(expect_zero("lost-writes"));
    draft.expect_at_most("longest-outage", HANDOVER_OUTAGE_MAX_MS);
    draft
}

/// Data from one primary to another is silently dropped while large messages are published. The output buffer for
/// that peer stays bounded.
pub(super) fn unresponsive_peers(family: &mut ChaCha8Rng, variant: &mut ChaCha8Rng) -> ClusterDraft {
    let mut draft = ClusterDraft::new(family, 3, 1);
    let [sender, deaf] = draft.shards(variant, 2)[..] else { unreachable!("as many as were asked for") };
    let sender = format!("a{sender}");
    let deaf = format!("a{deaf}");
    let bounded = [
        // Long enough for the buffer to grow.
        (NODE_TIMEOUT, Setting::Number(15_000)),
        ("cluster-link-sendbuf-limit", Setting::Text("1mb".to_owned())),
        ("maxmemory", Setting::Text("24mb".to_owned())),
    ];
    draft.server.extend(bounded.map(|(name, value)| (name.to_owned(), value)));
    let publishing = Workload {
        rate: 40.0,
        keys: 1,
        value: Size(50_000),
        cluster: Some(false),
        ..Workload::on_nodes(WorkloadKind::Channels, vec![sender.clone()], 500)
    };
    draft.clients.push(client_group("p", 3, publishing));
    let at = 1_000 + below(variant, 1_000);
    let lasting = 5_000 + below(variant, 2_000);
    draft.add_fault(at, lasting, Fault::Cut { from: vec![sender], to: vec![deaf] });
    draft.lasting = Span::from_millis(at + lasting + 1_000);
    draft.expect_exactly("promotions", 0);
    draft
        .expectations
        .extend(["memory-limit-violations", "refused-operations", "lost-writes"].map(expect_zero));
    draft
}
