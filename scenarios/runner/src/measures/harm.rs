//! The harm of a run: damage to an application that is a finding although no `[[expect]]` asks about it.
//!
//! A measure counts as such if its row in [`MEASURES`] says `.finding()`. A hunt reports, saves and shrinks each kind,
//! and `strict` says whether a run fails on it. An expectation of the measure replaces this rule with its own bound.

use squall_scenario_format::file::Scenario;
use squall_sim::OpId;

use super::definition::machines_called;
use super::{MEASURES, Measure, Measures};

/// All cases of one kind of harm, in one program or in the simulated clients.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Harm {
    /// The name of the measure that counts it.
    pub measure: &'static str,
    /// The machine of the program that suffered it; `None` for the simulated clients.
    pub program: Option<String>,
    /// What happened, in one line.
    pub text: String,
    /// The operations that prove it.
    pub proof: Vec<OpId>,
}

/// Lists the harm that the scenario's expectations leave unbounded, in the order of [`MEASURES`].
pub fn list_harm(scenario: &Scenario, measures: &Measures) -> Vec<Harm> {
    let mut harm = Vec::new();
    for measure in MEASURES.iter().filter(|measure| measure.is_finding) {
        harm.extend(harm_of_clients(scenario, measures, measure));
        for program in 0..measures.findings.programs.len() {
            harm.extend(harm_of_program(scenario, measures, measure, program));
        }
    }
    harm
}

fn harm_of_clients(scenario: &Scenario, measures: &Measures, measure: &Measure) -> Option<Harm> {
    // Clients with fencing tokens are built to survive a second holder of their lock.
    let is_tolerated = measure.name == "mutual-exclusion-violations"
        && measures.applies_without_programs("fencing-violations");
    if is_tolerated || is_bounded(scenario, measure, None) {
        return None;
    }
    let amount = measures.without_programs(measure.name);
    if amount.number()? == 0 {
        return None;
    }
    Some(Harm {
        measure: measure.name,
        program: None,
        text: format!("the simulated clients had {}", amount.of(measure.harm?)),
        proof: measures.proof(measure.name).to_vec(),
    })
}

fn harm_of_program(
    scenario: &Scenario,
    measures: &Measures,
    measure: &Measure,
    program: usize,
) -> Option<Harm> {
    let findings = &measures.findings;
    let machine = &findings.programs[program].machine;
    let amount = findings.programs[program].figures.get(measure.name)?;
    if amount.number()? == 0 || is_bounded(scenario, measure, Some(machine)) {
        return None;
    }
    let anomaly = findings.anomalies.iter().find(|it| it.measure == measure.name && it.program == program);
    let text = match anomaly {
        Some(anomaly) => anomaly.title.clone(),
        None => format!("{machine} had {}", amount.of(measure.harm?)),
    };
    Some(Harm {
        measure: measure.name,
        program: Some(machine.clone()),
        text,
        proof: findings.proof(measure.name, |other| other == machine),
    })
}

/// Whether an expectation covers the measure for this machine of a program, or with `None` for the simulated clients.
fn is_bounded(scenario: &Scenario, measure: &Measure, machine: Option<&String>) -> bool {
    let expectations = scenario.expectations.iter().map(toml::Spanned::get_ref);
    let mut of_measure = expectations.filter(|expectation| expectation.measure == measure.name);
    of_measure.any(|expectation| match &expectation.program {
        None => true,
        Some(name) => machine.is_some_and(|machine| machines_called(scenario, name).contains(machine)),
    })
}
