//! Templates in which shards lose their primary. They check which replica takes over, how soon, and with which data.

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::Bound;
use squall_sim::random::below;
use squall_sim::{BusMessage, Fault, LinkChange, Rate, Size, Span, Workload, WorkloadKind};

use super::super::client_group;
use super::{ClusterDraft, appending, bus_delay};
use crate::generate::faults::steps::power_loss;
use crate::generate::swarm::{at_most, expect_zero, pick};

/// The longest outage by a failover with delayed messages. A primary is suspected after up to one and a half node
/// timeouts, and the rest of four timeouts is for the delayed reports and the election. After a lost election, a
/// candidate also waits for up to 1.5 s, whatever the node timeout.
fn failover_outage_max_ms(node_timeout_ms: u64) -> u64 {
    4 * node_timeout_ms + 1_500
}

/// Less than half of the primaries lose power at once, and some bus messages are delayed. Each shard soon has one new
/// primary with all acknowledged writes, because a primary sends each write to its replicas before its reply.
pub(super) fn primaries_lose_power(family: &mut ChaCha8Rng, variant: &mut ChaCha8Rng) -> ClusterDraft {
    let primaries = *pick(family, &[3, 3, 4, 5, 7, 11]);
    let replicas = *pick(family, &[1, 1, 2]);
    let mut draft = ClusterDraft::new(family, primaries, replicas);
    let timeout = draft.timeout();
    let count = 1 + below(variant, u64::from(primaries - 1) / 2) as u16;
    let dead = draft.shards(variant, count);
    let at = 2_000 + below(variant, 1_000);
    for shard in &dead {
        draft.add_fault(at, 5 * timeout, power_loss(&format!("a{shard}")));
    }
    let everybody = vec!["*".to_owned()];
    let beats = [BusMessage::Ping, BusMessage::Pong];
    let alive = (1..=primaries).filter(|shard| !dead.contains(shard));
    let voters: Vec<_> = alive.map(|shard| format!("a{shard}")).collect();
    match below(variant, 4) {
        // The candidates' heartbeats are late throughout the election, but not so late that they seem to have failed.
        0 => {
            let heirs: Vec<_> = dead.iter().map(|shard| format!("b{shard}")).collect();
            draft.add_fault(at, 3 * timeout, bus_delay(&heirs, &everybody, &beats, Some(timeout * 45 / 100)));
        }
        // The voters miss the announcement of the failure, and hear late from each other. So a candidate may ask for
        // their votes before they know of the failure.
        1 => {
            draft.add_fault(at, 3 * timeout / 2, bus_delay(&everybody, &voters, &[BusMessage::Fail], None));
            // Two voters cannot declare each other failed, however late their messages are.
            let delay = timeout * if voters.len() == 2 { 80 } else { 40 } / 100;
            for voter in &voters {
                let others: Vec<_> = voters.iter().filter(|other| *other != voter).cloned().collect();
                let slow = bus_delay(std::slice::from_ref(voter), &others, &beats, Some(delay));
                draft.add_fault(at - 1_000, 5 * timeout, slow);
            }
            // The cluster starts with one epoch for each primary. Voters send their epoch to a candidate, which then
            // wins its second election at the latest, so each failed shard uses two more. Each but the first may need a
            // third, if another shard's candidate has used up the votes of that epoch.
            let epoch = Bound::Count(u64::from(primaries + 2 * count + count - 1));
            draft.expectations.push(at_most("epoch", epoch));
        }
        _ => {}
    }
    draft.lasting = Span::from_millis(at + 6 * timeout);
    draft.expect_exactly("promotions", u64::from(count));
    draft.expect_at_most("longest-outage", failover_outage_max_ms(timeout));
    draft.expectations.push(expect_zero("lost-writes"));
    draft
}

/// Two replicas of a failed primary get each other's messages late, as do the voters. Exactly one of them takes over.
pub(super) fn competing_replicas(family: &mut ChaCha8Rng, variant: &mut ChaCha8Rng) -> ClusterDraft {
    let mut draft = ClusterDraft::new(family, 3, 2);
    let shard = draft.shards(variant, 1)[0];
    let timeout = draft.timeout();
    let at = 2_000 + below(variant, 1_000);
    draft.add_fault(at, 5 * timeout, power_loss(&format!("a{shard}")));
    let everybody = ["*".to_owned()];
    let beats = [BusMessage::Ping, BusMessage::Pong];
    // With a longer delay, the replicas would be declared failed themselves.
    let delay = timeout * (30 + below(variant, 15)) / 100;
    let candidates = ["b", "c"].map(|replica| format!("{replica}{shard}"));
    draft.add_fault(at + timeout / 4, 4 * timeout, bus_delay(&candidates, &everybody, &beats, Some(delay)));
    draft.lasting = Span::from_millis(at + 6 * timeout);
    draft.expect_exactly("promotions", 1);
    draft.expect_at_most("longest-outage", failover_outage_max_ms(timeout));
    draft.expectations.push(expect_zero("lost-writes"));
    draft
}

/// An even number of primaries is split into halves. Neither half can continue, so no write is lost.
pub(super) fn even_split(family: &mut ChaCha8Rng, variant: &mut ChaCha8Rng) -> ClusterDraft {
    let primaries = *pick(family, &[2, 4, 4, 6]);
    let mut draft = ClusterDraft::new(family, primaries, 1);
    draft.clients = vec![client_group("w", 4, appending(20.0)), client_group("v", 4, appending(20.0))];
    let near = draft.shards(variant, primaries / 2);
    // Each half has the replicas of the other half's primaries.
    let is_near = |name: &String| {
        let shard = name[1..].parse().expect("names end in their shard's number");
        near.contains(&shard) == name.starts_with('a')
    };
    let (mut left, mut right): (Vec<_>, Vec<_>) = draft.names().into_iter().partition(is_near);
    for number in 1..=4 {
        left.push(format!("w{number}"));
        right.push(format!("v{number}"));
    }
    let at = 2_000 + below(variant, 1_000);
    let lasting = (2 + below(variant, 3)) * draft.timeout();
    draft.add_fault(at, lasting, Fault::Partition { left, right });
    draft.lasting = Span::from_millis(at + lasting + 2_000);
    draft.expect_exactly("promotions", 0);
    draft.expectations.push(expect_zero("lost-writes"));
    draft
}

/// A primary is paused while its only replica, which has lost its data, receives the dataset. No replica may take
/// over.
pub(super) fn empty_candidates(family: &mut ChaCha8Rng, variant: &mut ChaCha8Rng) -> ClusterDraft {
    let mut draft = ClusterDraft::new(family, 3, 1);
    let shard = draft.shards(variant, 1)[0];
    let primary = format!("a{shard}");
    let replica = format!("b{shard}");
    let writing = Workload {
        rate: 60.0,
        keys: 300,
        value: Size(2_000),
        ..Workload::on_nodes(WorkloadKind::Registers, Vec::new(), 500)
    };
    draft.clients = vec![client_group("w", 6, writing)];
    let narrow_from = 4_000;
    let pause_ms = (1 + below(variant, 3)) * draft.timeout() + 1_000;
    // A failed node can be replaced for two node timeouts, even if it has returned.
    let narrow_ms = (pause_ms + 2_000).max(4 * draft.timeout() + 2_000);
    let narrow = LinkChange { bandwidth: Some(Rate::from_kilobits(64)), ..Default::default() };
    let link = Fault::Link { from: vec![primary.clone()], to: vec![replica.clone()], change: narrow };
    // The replica is back, empty, before its primary stands still. The narrow link keeps its full sync from finishing
    // for as long as it could be elected.
    draft.add_fault(narrow_from, narrow_ms, link);
    draft.add_fault(narrow_from + 100, 300 + below(variant, 500), power_loss(&replica));
    draft.add_fault(narrow_from + 1_000, pause_ms, Fault::Pause { node: primary });
    draft.lasting = Span::from_millis(narrow_from + narrow_ms + 1_000);
    draft.expect_exactly("promotions", 0);
    draft.expectations.push(expect_zero("non-linearizable-keys"));
    draft
}

/// A shard loses its replicas for good, and its primary later. By then another shard has given it one of its own
/// replicas.
pub(super) fn primary_without_replicas(family: &mut ChaCha8Rng, variant: &mut ChaCha8Rng) -> ClusterDraft {
    let mut draft = ClusterDraft::new(family, 3, 2);
    let shard = draft.shards(variant, 1)[0];
    let replicas_fail_at = 2_000 + below(variant, 1_000);
    // The cluster gets the time to notice the failures, and then to move a replica and let it sync.
    let primary_fails_at = replicas_fail_at + 2 * draft.timeout() + 12_000;
    let end = primary_fails_at + 4 * draft.timeout();
    for replica in ["b", "c"] {
        draft.add_fault(replicas_fail_at, end - replicas_fail_at, power_loss(&format!("{replica}{shard}")));
    }
    draft.add_fault(primary_fails_at, end - primary_fails_at, power_loss(&format!("a{shard}")));
    draft.lasting = Span::from_millis(end + 1_000);
    draft.expect_exactly("promotions", 1);
    // The moved replica is in sync by then, so only writes that were on their way to it may be lost.
    draft.expect_at_most("lost-window", 100);
    draft
}
