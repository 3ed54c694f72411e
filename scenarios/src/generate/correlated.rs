//! Correlated failures: a power cut takes several machines at once. They return in any order, some with empty disks.
//! Each shard keeps a copy, so no more may be lost than the last moments of asynchronous replication.

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{Bound, ClusterSpec, Expectation, Scenario, Setting};
use squall_sim::random::{below, chance};
use squall_sim::{Fault, FaultStep, Span};

use super::faults::steps::{crash, lost_disk, power_loss, step};
use super::lasting::{set, start_afresh};
use super::swarm::{at_most, expect_zero, pick, unspanned};

/// The longest period whose writes a cut may lose. Replicas lag by milliseconds, or by a retransmission. Clients have
/// written for several seconds before the cut, so a shard that is emptied exceeds this limit.
pub(super) const LOST_WINDOW_MAX: &str = "2s";
const DOWNTIME_MAX_MS: u64 = 3_000;
/// How much later some machines return. It is twice the longest ordinary downtime, so the empty machines run without
/// them for at least three seconds, in which they must not take over.
const LATE_MS: u64 = 6_000;

/// The machines of `wiped` lose their disks, and some of `others` their power. Roles are resolved before that.
pub(super) fn power_cut(
    rng: &mut ChaCha8Rng,
    at_ms: u64,
    wiped: &[String],
    others: &[String],
) -> Vec<FaultStep> {
    let share = *pick(rng, &[0.3, 0.7, 1.0]);
    let restarted: Vec<&String> =
        others.iter().filter(|node| !wiped.contains(node) && chance(rng, share)).collect();
    // The wiped machines fail a millisecond earlier, while the others still run and can tell who has which role.
    let first = wiped.iter().map(|node| (at_ms, lost_disk(node)));
    let hit = first.chain(restarted.into_iter().map(|node| (at_ms + 1, power_loss(node))));
    hit.map(|(at, fault)| step(at, 2 + below(rng, DOWNTIME_MAX_MS), fault)).collect()
}

/// In some runs the machines that keep their disks return much later. Returns by how much.
pub(super) fn delay_returns(rng: &mut ChaCha8Rng, steps: &mut [FaultStep]) -> u64 {
    if !chance(rng, 0.3) {
        return 0;
    }
    for step in steps {
        if !matches!(step.fault, Fault::PowerLoss { empty_disk: true, .. }) && chance(rng, 0.5) {
            step.lasting = step.lasting.map(|span| Span::from_millis(span.0.as_millis() + LATE_MS));
        }
    }
    LATE_MS
}

/// What a cluster with `appendfsync always` may lose in such a cut.
pub(super) fn loss_limit(spec: ClusterSpec) -> Expectation {
    match spec.groups {
        true => expect_zero("lost-writes"),
        false => lost_window_limit(LOST_WINDOW_MAX),
    }
}

pub(super) fn lost_window_limit(span: &str) -> Expectation {
    at_most("lost-window", Bound::Text(span.to_owned()))
}

/// Replaces the faults of a cluster without a manager by a power cut in which some primaries lose their disks.
pub(super) fn in_cluster(rng: &mut ChaCha8Rng, scenario: &mut Scenario, spec: ClusterSpec) {
    start_afresh(scenario, 1_000);
    set(scenario, "appendfsync", Setting::Text("always".to_owned()));
    let nodes = spec.member_names();
    // A group elects its primary by itself. A plain replica needs the votes of a majority of the primaries, and a wiped
    // primary has no vote, so fewer than half of them are wiped. The primaries come first in `nodes`.
    let most = if spec.groups { spec.primaries } else { (spec.primaries - 1) / 2 };
    let wiped = &nodes[..1 + below(rng, most.into()) as usize];
    // By then the clients have written for three times `LOST_WINDOW_MAX`.
    let at = 6_000 + below(rng, 1_000);
    let mut steps = power_cut(rng, at, wiped, &nodes);
    let delay = delay_returns(rng, &mut steps);
    scenario.faults.extend(steps.into_iter().map(unspanned));
    // The run goes on after the last return for longer than the highest `cluster-node-timeout` of 4 s. Before that, the
    // nodes could agree only because they have not noticed the loss yet.
    scenario.fault_phase.duration = Span::from_millis(at + DOWNTIME_MAX_MS + delay + 6_000);
    scenario.expectations.push(unspanned(loss_limit(spec)));
}

/// The primary returns empty. Either replicas and sentinels restart with it, or the first failover has found no replica.
/// Sometimes it fails again before the replicas with the data are back.
pub(super) fn with_sentinels(rng: &mut ChaCha8Rng, scenario: &mut Scenario) {
    // The two clients of `start_afresh` make 4 writes a second together, so the limit stands for 25 s of writes. An
    // empty primary rightly loses what it accepts until it is replaced. That takes up to 15 s, for which the replicas
    // with the data are away below, and then a failover. The limit lies under the losses of two bugs:
    // - If the replicas copy an empty server, the 200 writes of the 50 s before the cut are lost.
    // - If the sentinels try again only after twice a `failover-timeout` of 60 s, up to 480 writes are lost.
    const LOST_WRITES_MAX: u64 = 100;
    start_afresh(scenario, 1_000);
    let servers: Vec<String> = scenario.nodes.iter().map(|node| node.get_ref().name.clone()).collect();
    let group = scenario.sentinels[0].get_mut();
    group.config.insert("failover-timeout".to_owned(), Setting::Number(*pick(rng, &[5_000, 60_000])));
    let sentinels: Vec<String> = group.machine_names().collect();
    let at = 50_000 + below(rng, 1_000);
    // The primary is always wiped, and the last replica never.
    let wiped = &servers[..1 + below(rng, servers.len() as u64 - 1) as usize];
    let mut faults = match chance(rng, 0.7) {
        true => power_cut(rng, at, wiped, &[servers.clone(), sentinels].concat()),
        false => {
            // The sentinels reach no server for at least twice the highest `down-after-milliseconds`.
            let lasting = 6_000 + below(rng, 6_000);
            [lost_disk(&servers[0]), Fault::Isolate { nodes: sentinels }]
                .map(|fault| step(at, lasting, fault))
                .to_vec()
        }
    };
    // The longest of the faults above ends after 12 s, and the sentinels need up to 3 s to notice a change.
    let mut end = at + 15_000;
    let fails_again = wiped.len() > 1 && chance(rng, 0.7);
    if fails_again {
        // The first primary crashes again after all wiped machines are back, and while the intact replicas are still
        // down. The sentinels then have only empty replicas to choose from.
        let second_crash_at = at + DOWNTIME_MAX_MS + 1_000 + below(rng, 3_000);
        // The second crash comes at most 7 s after the cut, so the intact replicas stay away for another 5 s. That is
        // longer than the sentinels need to declare the primary down.
        let downtime_ms = 12_000 + below(rng, 3_000);
        let intact = &servers[wiped.len()..];
        faults = power_cut(rng, at, wiped, &group.machine_names().collect::<Vec<_>>());
        faults.extend(intact.iter().map(|node| step(at, downtime_ms, crash(node))));
        faults.push(step(second_crash_at, downtime_ms, crash(&servers[0])));
        end = second_crash_at + downtime_ms + 1_000;
    }
    scenario.faults.extend(faults.into_iter().map(unspanned));
    scenario.fault_phase.duration = Span::from_millis(end);
    // The sentinels may promote a replica that has copied the empty primary. The intact replicas then keep their data in
    // a file, which the rule about a write's last copy checks.
    if !fails_again {
        scenario.expectations.push(unspanned(at_most("lost-writes", Bound::Count(LOST_WRITES_MAX))));
    }
}
