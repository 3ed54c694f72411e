//! Templates in which slots change their owner while clients use them.

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::clients::slots_of_shard;
use squall_sim::random::below;
use squall_sim::{Fault, LinkChange, Rate, Size, Span, Workload, WorkloadKind};

use super::super::{client_group, coin_flip};
use super::{ClusterDraft, appending, command, fail_over_to};
use crate::generate::faults::steps::send_once;
use crate::generate::swarm::{expect_zero, pick};

/// Slots with much data are migrated atomically over a slow link, with writes and perhaps a failover meanwhile. Every
/// acknowledged write is present exactly once.
pub(super) fn slot_migrations(family: &mut ChaCha8Rng, variant: &mut ChaCha8Rng) -> ClusterDraft {
    let mut draft = ClusterDraft::new(family, 3, 1);
    let [from, to] = draft.shards(variant, 2)[..] else { unreachable!("as many as were asked for") };
    let (first, _) = slots_of_shard(3, from);
    // One slot has most of the data, so that copying takes long enough for other events.
    let full = [first, first];
    let all = [first, first + 99];
    let rate = *pick(family, &[10.0, 50.0]);
    let value = Size(*pick(family, &[0, 200]));
    let counting = Workload { rate, keys: 40, ..Workload::on_nodes(WorkloadKind::Counters, Vec::new(), 500) };
    let filling = Workload {
        rate: 300.0,
        keys: 3_000,
        value: Size(900),
        ..Workload::on_nodes(WorkloadKind::Registers, Vec::new(), 500)
    };
    draft.clients = vec![
        client_group("w", 4, Workload { value, slots: Some(full), ..appending(rate) }),
        client_group("c", 4, Workload { slots: Some(full), ..counting }),
        client_group("f", 4, Workload { slots: Some(full), ..filling }),
        client_group("l", 2, Workload { slots: Some(all), ..appending(rate) }),
    ];
    let migration_at = 3_000 + below(variant, 1_000);
    let source = format!("a{from}");
    let target = format!("a{to}");
    let bandwidth = Some(Rate::from_kilobits(*pick(variant, &[10_000, 30_000])));
    let narrow = LinkChange { bandwidth, ..Default::default() };
    let path = Fault::Link { from: vec![source.clone()], to: vec![target.clone()], change: narrow };
    // The link is narrow from before the migration, which stretches it over the times of the failovers below.
    draft.add_fault(migration_at - 500, 6_000, path);
    let [low, high] = all.map(|slot| slot.to_string());
    let target = format!("{{id {target}}}");
    let words = ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", &low, &high, "NODE", &target];
    draft.operator.push(send_once(migration_at, &source, &words));
    for shard in [from, to] {
        if below(variant, 3) == 0 {
            draft.add_order(migration_at + below(variant, 2_000), fail_over_to(&format!("b{shard}")));
        }
    }
    draft.lasting = Span::from_millis(migration_at + 6_000);
    draft.expectations.extend(["lost-writes", "resurrected-writes"].map(expect_zero));
    draft
}

/// Subscribers of sharded channels receive all messages, while the slots move or a replica changes its shard.
pub(super) fn subscribers(family: &mut ChaCha8Rng, variant: &mut ChaCha8Rng) -> ClusterDraft {
    let mut draft = ClusterDraft::new(family, 3, 2);
    let [from, to] = draft.shards(variant, 2)[..] else { unreachable!("as many as were asked for") };
    let (first, last) = slots_of_shard(3, from);
    let leaving = format!("b{from}");
    let listening = Workload {
        keys: 4,
        slots: Some([first, last]),
        read_from: vec![leaving.clone(), format!("c{from}")],
        ..Workload::on_nodes(WorkloadKind::ShardChannels, Vec::new(), 500)
    };
    draft.clients = vec![client_group("p", 4, listening)];
    let at = 2_000 + below(variant, 2_000);
    draft.add_order(at, command(&leaving, &["CLUSTER", "REPLICATE", &format!("{{id a{to}}}")]));
    draft.lasting = Span::from_millis(at + 4_000);
    draft.expectations.push(expect_zero("missed-messages"));
    draft.expect_at_most("longest-subscription-gap", 1_500);
    draft
}

/// An operator assigns a slot to a node that did not import it, with an epoch that may be lower than its owner's. All
/// nodes soon agree.
pub(super) fn forced_slot_claims(family: &mut ChaCha8Rng, variant: &mut ChaCha8Rng) -> ClusterDraft {
    let replicas = u16::from(coin_flip(family));
    let mut draft = ClusterDraft::new(family, 3, replicas);
    let [from, to] = draft.shards(variant, 2)[..] else { unreachable!("as many as were asked for") };
    let (first, last) = slots_of_shard(3, from);
    // The slot that moves holds no keys.
    draft.clients =
        vec![client_group("w", 4, Workload { slots: Some([first, last - 100]), ..appending(20.0) })];
    let at = 1_000 + below(variant, 2_000);
    let heir = format!("a{to}");
    let slot = last.to_string();
    draft.add_order(at, command(&heir, &["CLUSTER", "SETSLOT", &slot, "NODE", &format!("{{id {heir}}}")]));
    draft.lasting = Span::from_millis(at + 3 * draft.timeout());
    draft.expect_exactly("moved-slots", 1);
    draft.expectations.push(expect_zero("lost-writes"));
    draft
}
