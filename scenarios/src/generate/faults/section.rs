//! Draws what `[random_faults]` asks for.

use std::borrow::Cow;

use serde::Serialize;
use squall_runner::run::rehearsal::Rehearsal;
use squall_scenario_format::file::{OperatorStep, RecoveryPhase, Scenario};
use squall_scenario_format::random_faults::RandomFaults;
use squall_sim::{FaultPlan, FaultStep, Span};

use super::mix::Mix;
use super::plan::Plan;
use crate::generate::swarm::unspanned;

/// What a seed has drawn, under the names that a scenario file has for it.
#[derive(Serialize)]
struct Drawn {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fault: Vec<FaultStep>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    operator: Vec<OperatorStep>,
    #[serde(skip)]
    recovers_within: Span,
}

/// Returns the scenario with the random faults and orders of this seed among its own. Its `[random_faults]` then has no
/// steps left, so a second call changes nothing.
pub fn with_random_faults(scenario: &Scenario, seed: u64) -> Cow<'_, Scenario> {
    let Some(drawn) = draw(scenario, seed) else { return Cow::Borrowed(scenario) };
    let mut whole = scenario.clone();
    whole.random_faults = Some(RandomFaults { steps: Some(0), ..RandomFaults::default() });
    whole.faults.extend(drawn.fault.into_iter().map(unspanned));
    for step in drawn.operator {
        // The file's own orders keep their sequence, which need not be that of their times.
        let later = whole.operator.iter().position(|other| other.get_ref().at > step.at);
        whole.operator.insert(later.unwrap_or(whole.operator.len()), unspanned(step));
    }
    // A bound that the file has chosen stays.
    if whole.recovery.within == RecoveryPhase::default().within {
        whole.recovery.within = whole.recovery.within.max(drawn.recovers_within);
    }
    Cow::Owned(whole)
}

/// Returns the random faults and orders of this seed as tables of a scenario file, if the scenario asks for any.
pub fn random_faults_as_toml(scenario: &Scenario, seed: u64) -> Option<String> {
    let tables = toml::to_string(&draw(scenario, seed)?).expect("faults and orders can be written down");
    Some(format!(
        "\n# The random faults of seed {seed}. To change them, put these in place of [random_faults].\n{tables}"
    ))
}

fn draw(scenario: &Scenario, seed: u64) -> Option<Drawn> {
    let section = scenario.random_faults.as_ref().filter(|section| section.steps != Some(0))?;
    let sets = scenario.judged_replica_sets();
    let rehearsal = Rehearsal::default();
    let mut plan = Plan::amid_faults(scenario, &rehearsal, &sets, seed);
    let mix = Mix::of(section, &plan);
    let interval = section.interval_ms(scenario);
    let duration = scenario.fault_phase.duration.0.as_millis();
    for number in 0..section.count(scenario) {
        let asked = section.lengths_ms().map(|[shortest, longest]| plan.between(shortest, longest));
        let [at, lasting] = match (interval, asked) {
            (Some(interval), _) => {
                let lasting = asked.unwrap_or_else(|| plan.between(interval / 10, interval * 3 / 4)).max(1);
                // At least half of the remaining time comes after the fault, for the recovery from it.
                let spare = interval.saturating_sub(lasting);
                [number * interval + plan.between(spare / 4, spare / 2), lasting]
            }
            (None, Some(lasting)) => [plan.between(0, duration - lasting), lasting],
            (None, None) => FaultPlan::random_times(&mut plan.rng, duration),
        };
        plan.now = at;
        mix.add_episode(&mut plan, lasting.min(duration - at));
    }
    let recovers_within = plan.recovery_time();
    let (fault, operator) = plan.into_steps();
    Some(Drawn { fault, operator, recovers_within })
}
