//! Faults for a set-up of the user's: `--random-faults`, and a hunt of a file that has none.

use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{Fault, FaultPlan, FaultStep, RandomPlanOptions, Span};
use toml::Spanned;

use crate::format::file::Scenario;

/// Of a file that gives none, or a shorter one.
const DURATION: Span = Span::from_secs(30);
/// Sentinels may need twice their `failover-timeout`.
const RECOVERY_OF_SENTINELS: Span = Span::from_secs(180);

/// Adds one plain outage, and up to three faults of any kind. They hit nodes, sentinels and services, and leave the last
/// quarter of the time for the recovery.
pub(crate) fn invent_faults(scenario: &mut Scenario, seed: u64) {
    let rng = &mut seeded_rng(seed, "faults for a set-up", 0);
    scenario.fault_phase.duration = scenario.fault_phase.duration.max(DURATION);
    if !scenario.sentinels.is_empty() {
        scenario.recovery.within = scenario.recovery.within.max(RECOVERY_OF_SENTINELS);
    }
    let within = scenario.fault_phase.duration.0.as_millis() * 3 / 4;
    let nodes = targets(scenario);
    let node = match scenario.nodes.is_empty() || chance(rng, 0.5) {
        true => nodes[below(rng, nodes.len() as u64) as usize].clone(),
        false => scenario.first_primary().name.clone(),
    };
    let fault = match below(rng, 7) {
        0 | 1 => Fault::Crash { node },
        2 => Fault::PowerLoss { node, empty_disk: false },
        3 | 4 => Fault::Isolate { nodes: vec![node] },
        5 => Fault::Pause { node },
        _ => Fault::Reset { from: vec!["*".to_owned()], to: vec![node] },
    };
    // A program that ends has to meet it. A service first has to show how it normally works.
    let has_test =
        scenario.program_machines().any(|(name, spec)| !spec.background && !scenario.is_setup(&name));
    let at = Span::from_millis(if has_test { below(rng, 1_000) } else { 2_000 + below(rng, 3_000) });
    let first = FaultStep { at, lasting: Some(Span::from_millis(200 + below(rng, within * 2 / 3))), fault };
    let options = RandomPlanOptions {
        nodes,
        within: Span::from_millis(within - at.0.as_millis()),
        steps: below(rng, 4) as usize,
    };
    let more = FaultPlan::random_where(seed, &options, |fault| {
        is_survivable(fault) && scenario.misapplied(fault).is_none()
    });
    let more = more.steps.into_iter().map(|step| FaultStep { at: Span(step.at.0 + at.0), ..step });
    scenario.faults.extend([first].into_iter().chain(more).map(|step| Spanned::new(0..0, step)));
}

fn targets(scenario: &Scenario) -> Vec<String> {
    let nodes = scenario.nodes.iter().map(|node| node.get_ref().name.clone());
    let sentinels = scenario.sentinels.iter().flat_map(|group| group.get_ref().machine_names());
    let services = scenario.program_machines().filter(|(_, spec)| spec.background).map(|(name, _)| name);
    let all: Vec<String> = nodes.chain(sentinels).chain(services).collect();
    if all.is_empty() { scenario.program_machines().map(|(name, _)| name).collect() } else { all }
}

/// Whether any set-up should recover from it without a person. A fault between a machine and itself is none.
fn is_survivable(fault: &Fault) -> bool {
    let (left, right) = fault.sides();
    match fault {
        Fault::ChangeAddress { .. } => false,
        Fault::Disk { state, .. } => state.capacity.is_none(),
        Fault::Isolate { nodes } => nodes.first() != nodes.last(),
        _ => left != right,
    }
}
