//! Generates from each seed an installation whose operator follows the procedures of the manual, while servers restart
//! during and after them. The family of the seed decides the installation (`setup`), and the variant the procedures
//! (`runbook`). Some families move into a group and out of it instead (`group_moves`), half of them while the network fails.
//!
//! No restart may take a decision back. So every seed expects that no write is lost unless the operator has given it
//! up, and that all orders finish, among them those that wait for the chosen primary. The other swarms cannot expect
//! that: their faults lose writes by design, and the operator of `swarm` sets all roles again at the end.

mod group_moves;
mod runbook;
mod setup;

use squall_scenario_format::file::{ConfigFile, OperatorStep, Scenario};
use squall_sim::random::{chance, seeded_rng};
use squall_sim::{FaultKind, Span};

use super::faults::scatter::{Tolerance, scatter};
use super::swarm::{expect_zero, family_of, scenario_of_course, unspanned};
use runbook::Runbook;
use setup::{Setup, Topology};

/// The clients write for this time before the first order. Each later order follows the one before it.
const FIRST_ORDER_AT: Span = Span::from_secs(1);
/// The network fails only during this time, which covers the first procedures.
const NETWORK_FAULTS_WITHIN: Span = Span::from_secs(8);
/// All procedures together have to be done within this time.
const PROCEDURES_TIME_MAX: Span = Span::from_secs(180);

/// Generates the scenario of a seed.
pub fn draw(seed: u64) -> Scenario {
    let mut family = seeded_rng(family_of(seed), "procedure swarm shape", 0);
    let is_through_group = chance(&mut seeded_rng(family_of(seed), "procedure swarm group", 0), 0.3);
    let setup =
        if is_through_group { Setup::draw_through_group(&mut family) } else { Setup::draw(&mut family) };
    let runbook = Runbook::draw(seeded_rng(seed, "procedure swarm course", 0), &setup);
    let steps = runbook.orders.into_iter().map(|order| OperatorStep { at: FIRST_ORDER_AT, order }).collect();
    let mut scenario =
        scenario_of_course(seed, setup.clients(), Vec::new(), steps, FIRST_ORDER_AT, PROCEDURES_TIME_MAX);
    scenario.about = format!("The operator's procedures: {}.", runbook.titles.join(", "));
    scenario.expectations = ["lost-writes", "unfinished-orders"].map(expect_zero).map(unspanned).to_vec();
    setup.install(&mut family, &mut scenario);
    if setup.topology == (Topology::ThroughGroup { has_network_faults: true }) {
        add_network_faults(seed, &mut scenario);
    }
    if runbook.is_self_run {
        scenario.config_file = Some(ConfigFile::Writable);
    }
    scenario
}

fn add_network_faults(seed: u64, scenario: &mut Scenario) {
    let kinds = FaultKind::NAMED.into_iter().map(|(kind, _)| kind);
    let without = Vec::from_iter(kinds.filter(|kind| !kind.is_of_network()));
    let tolerance = Tolerance { count: 4, without: &without, ..Tolerance::default() };
    let servers = Scenario { nodes: scenario.nodes.clone(), ..Scenario::default() };
    let (mut faults, _) = scatter(seed, servers, NETWORK_FAULTS_WITHIN, &tolerance);
    faults.sort_by_key(|step| step.at);
    scenario.faults = faults.into_iter().map(unspanned).collect();
    scenario.fault_phase.duration = NETWORK_FAULTS_WITHIN;
}
