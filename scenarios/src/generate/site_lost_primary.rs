//! The primary of a site that never returns, in the swarm of sites. Its address stays in `site-peers`, so the other
//! sites have to find its successor by themselves. The seed keeps its other faults and all its expectations.

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{Order, Scenario, SiteSpec};
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{Fault, FaultStep, Span};

use super::faults::steps::{ends_process, partition, power_loss};
use super::site_swarm::configure;
use super::swarm::{family_of, unspanned};

/// The share of the families that lose a primary, among those that can do without one.
const SHARE: f64 = 0.3;

/// With `has_failover`, the scenario's operator promotes a replica and then restarts the old primary.
pub(super) fn add(seed: u64, scenario: &mut Scenario, has_failover: bool) {
    if !chance(&mut seeded_rng(family_of(seed), "site swarm lost primary", 0), SHARE) {
        return;
    }
    if has_failover {
        lose_replaced_primary(scenario);
    } else if scenario.operator.is_empty() {
        // The operator would wait for ever with an order for the lost node.
        lose_primary_of_group(&mut seeded_rng(seed, "site swarm lost primary's course", 0), scenario);
    }
}

/// The old primary loses power at the time at which it would have been restarted as a replica.
fn lose_replaced_primary(scenario: &mut Scenario) {
    let step = scenario.operator.pop().expect("a failover has orders").into_inner();
    let Order::Restart { node, .. } = step.order else { unreachable!("a failover ends with a restart") };
    let fault = power_loss(&node);
    lose(scenario, node, step.at, fault);
}

/// The first member of a group loses power, or is cut off from the other members only.
fn lose_primary_of_group(rng: &mut ChaCha8Rng, scenario: &mut Scenario) {
    let can_lose_primary = |site: &&SiteSpec| site.group && !is_restarted(scenario, &site.nodes[0]);
    let Some(site) = scenario.sites.iter().find(can_lose_primary) else { return };
    let node = site.nodes[0].clone();
    let fault =
        if chance(rng, 0.5) { power_loss(&node) } else { partition(&site.nodes[..1], &site.nodes[1..]) };
    // If the lost member and one that forgets unsynced writes were the only ones with a committed write, no election
    // would be safe. So a group in which another member loses power syncs each write, as it does by default.
    let members = site.nodes.clone();
    let loses_power =
        |fault: &Fault| matches!(fault, Fault::PowerLoss { node, .. } if members.contains(node));
    if scenario.faults.iter().any(|step| loses_power(&step.get_ref().fault)) {
        configure(scenario, &members, &[("appendfsync", "always")]);
    }
    lose(scenario, node, Span::from_millis(1_500 + below(rng, 3_000)), fault);
}

/// Whether the end of another fault would bring the node back.
fn is_restarted(scenario: &Scenario, name: &str) -> bool {
    let mut faults = scenario.faults.iter().map(|step| &step.get_ref().fault);
    faults.any(|fault| ends_process(fault) && fault.machine() == Some(name))
}

fn lose(scenario: &mut Scenario, node: String, at: Span, fault: Fault) {
    scenario.fault_phase.permanent = true;
    scenario.recovery.without.push(node);
    scenario.faults.push(unspanned(FaultStep { at, lasting: None, fault }));
    scenario.faults.sort_by_key(|step| step.get_ref().at);
}
