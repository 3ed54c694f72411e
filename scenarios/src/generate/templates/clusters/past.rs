//! A template that gives the nodes a past. One node is down while its shard goes on taking writes. Then the rest of the
//! shard or of the cluster is restarted, and the outdated node starts first. No disk is lost, so no write may be lost
//! either, whenever it was made.

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{Order, Setting};
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{Fault, Span};

use super::super::{client_group, coin_flip};
use super::{ClusterDraft, NODE_TIMEOUT, appending, fail_over_to};
use crate::generate::faults::steps::{crash, power_loss};
use crate::generate::swarm::{expect_zero, family_of, pick};

/// The share of families that have a past.
const SHARE: f64 = 0.15;
/// The time in which nodes that have started find each other and sync, apart from the node timeouts.
const SETTLING_MS: u64 = 5_000;

/// How the processes end.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ending {
    Shutdown,
    Crash,
    PowerLoss,
}

/// The draft for this seed, if its family has a past. With `runs_itself`, the nodes have `cluster-seeds`.
pub(in super::super::super) fn draw(seed: u64, runs_itself: bool) -> Option<ClusterDraft> {
    let family = &mut seeded_rng(family_of(seed), "cluster past", u64::from(runs_itself));
    let variant = &mut seeded_rng(seed, "cluster past's course", u64::from(runs_itself));
    if !chance(family, SHARE) {
        return None;
    }
    let ending = *pick(family, &[Ending::Shutdown, Ending::Shutdown, Ending::Crash, Ending::PowerLoss]);
    let mut draft = set_up(family, ending, runs_itself);
    let mut at = 2_000 + below(variant, 1_000);
    for _ in 0..=below(variant, 2) {
        at = absence_and_restart(variant, &mut draft, ending, at);
    }
    draft.lasting = Span::from_millis(at);
    draft.expectations.push(expect_zero("lost-writes"));
    Some(draft)
}

/// A cluster whose persistence survives the `ending`.
fn set_up(family: &mut ChaCha8Rng, ending: Ending, runs_itself: bool) -> ClusterDraft {
    let replicas = *pick(family, &[1, 1, 2]);
    let mut draft = ClusterDraft::new(family, 3, replicas);
    draft.clients = vec![client_group("w", 8, appending(3.0))];
    let mut settings = vec![("repl-ping-replica-period", "1".to_owned())];
    if ending == Ending::Shutdown && coin_flip(family) {
        settings.push(("save", "3600 1".to_owned()));
    } else {
        draft.enable_append_log();
    }
    if ending == Ending::PowerLoss {
        settings.push(("appendfsync", "always".to_owned()));
    }
    if coin_flip(family) {
        settings.push(("cluster-require-full-coverage", "no".to_owned()));
    }
    if runs_itself {
        settings.push(("cluster-seeds", "a1:6379 a2:6379".to_owned()));
        settings.push(("cluster-replicas", replicas.to_string()));
    }
    draft.server.extend(settings.into_iter().map(|(name, value)| (name.to_owned(), Setting::Text(value))));
    draft.server.insert(NODE_TIMEOUT.to_owned(), Setting::Number(*pick(family, &[1_000, 2_000])));
    // Many absences then outlast this time, which must not let an outdated copy take over.
    if runs_itself && coin_flip(family) {
        draft.server.insert("cluster-replace-after".to_owned(), Setting::Text("2s".to_owned()));
    }
    draft
}

/// Adds one absence and the restart that ends it, from the time `at`. Returns when the cluster has settled again.
fn absence_and_restart(rng: &mut ChaCha8Rng, draft: &mut ClusterDraft, ending: Ending, mut at: u64) -> u64 {
    let timeout = draft.timeout();
    let shard = draft.shards(rng, 1)[0].to_string();
    let is_of_shard = |name: &str| name[1..] == shard;
    let members: Vec<String> = draft.names().into_iter().filter(|name| is_of_shard(name)).collect();
    // An operator's orders run in turn, and this one would be repeated for ever at a node that already leads.
    if draft.operator.is_empty() && draft.faults.is_empty() && chance(rng, 0.3) {
        draft.add_order(at, fail_over_to(&members[1]));
        at += 2_000;
    }
    // The absence is long enough for a failover. The longest exceeds `cluster-replica-validity-factor`.
    let absentee = pick(rng, &members).clone();
    let restart_at = at + *pick(rng, &[3, 5, 13]) * timeout + 2_000;
    let returns_at = restart_at + 2_000 + below(rng, 1_000);
    add_downtime(draft, ending, &absentee, at, returns_at);
    if chance(rng, 0.2) {
        let by_ms = *pick(rng, &[-3_600_000, 3_600_000]);
        draft.add_fault(restart_at, 0, Fault::ClockJump { node: absentee.clone(), by_ms });
    }
    let restarts_all = coin_flip(rng);
    let mut last_start = returns_at;
    for node in draft.names().iter().filter(|node| **node != absentee) {
        // The nodes with the later writes mostly leave the absentee enough time to be elected.
        let start = match is_of_shard(node) {
            true => returns_at + below(rng, 4 * timeout + 4_000),
            false if restarts_all => returns_at - 500 + below(rng, 2_000),
            false => continue,
        };
        add_downtime(draft, ending, node, restart_at + below(rng, 100), start);
        last_start = last_start.max(start);
    }
    last_start + 2 * timeout + SETTLING_MS
}

fn add_downtime(draft: &mut ClusterDraft, ending: Ending, node: &str, from_ms: u64, until_ms: u64) {
    match ending {
        Ending::Shutdown => {
            draft.add_order(from_ms, Order::Stop { node: node.to_owned(), failover: false });
            draft.add_order(until_ms, Order::Start { node: node.to_owned(), empty: false, config: None });
        }
        Ending::Crash => draft.add_fault(from_ms, until_ms - from_ms, crash(node)),
        Ending::PowerLoss => draft.add_fault(from_ms, until_ms - from_ms, power_loss(node)),
    }
}
