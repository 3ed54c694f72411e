//! What defines a measure.

use squall_analysis::anomalies::Question;
use squall_scenario_format::amount::{Amount, Unit};
use squall_scenario_format::file::Scenario;
use squall_scenario_format::measure_table::MeasureRules;
use squall_scenario_format::programs::PROGRAM;
use squall_sim::OpId;

use super::basis::Basis;
use super::checked_run::CheckedRun;
use super::subject::Subject;
use super::{LAG_MEASURES, harms_in};

/// A measure: its name in `[[expect]]`, its description, and the function that computes it.
#[derive(Clone, Copy)]
pub struct Measure {
    pub name: &'static str,
    pub meaning: &'static str,
    pub unit: Unit,
    pub(crate) subject: Subject,
    /// The traffic of programs counts, too.
    pub covers_programs: bool,
    /// The question about that traffic from whose cases the value is taken.
    pub(super) question: Option<Question>,
    /// Real processes do not show what the measure counts.
    pub(super) needs_simulator: bool,
    /// What the measure counts, if each of them is harm to an application: "writes lost". Reports lead with these.
    pub harm: Option<&'static str>,
    /// A value above zero shows that a client has met something that one server without faults would not do. A hunt
    /// names each such measure.
    pub is_anomaly: bool,
    /// That harm is a finding without any expectation; see [`super::harm`].
    pub(crate) is_finding: bool,
    /// The measure that counts all operations which could have suffered that harm.
    pub total: Option<&'static str>,
    /// The value is unknown unless the nodes could be read at the end.
    pub(super) needs_final_state: bool,
    /// How the value is counted, for the message of an expectation that is not met.
    pub rule: Option<&'static str>,
    /// For invariants, which are zero in every correct run: the message for a violation.
    pub must_be_zero: Option<&'static str>,
    pub(super) compute: fn(&CheckedRun<'_>) -> Amount,
    /// The cases of the simulated clients from which the value is taken. It gets the measure's subject.
    pub(super) basis: Option<fn(&CheckedRun<'_>, Subject) -> Basis>,
    /// The operations that prove the value, the most important first.
    pub(super) proof: fn(&CheckedRun<'_>) -> Vec<OpId>,
}

pub(super) const fn measure(
    name: &'static str,
    meaning: &'static str,
    compute: fn(&CheckedRun<'_>) -> Amount,
) -> Measure {
    Measure {
        name,
        meaning,
        unit: Unit::Count,
        rule: None,
        subject: Subject::Anything,
        covers_programs: false,
        question: None,
        needs_simulator: false,
        harm: None,
        is_anomaly: false,
        is_finding: false,
        total: None,
        needs_final_state: false,
        must_be_zero: None,
        compute,
        basis: None,
        proof: |_| Vec::new(),
    }
}

/// A count to which simulated clients add nothing.
pub(super) const fn of_programs(name: &'static str, meaning: &'static str) -> Measure {
    measure(name, meaning, |_| Amount::Count(0)).of(Subject::Programs).and_of_programs()
}

impl Measure {
    pub(super) const fn and_of_programs(self) -> Measure {
        Measure { covers_programs: true, ..self }
    }

    pub(super) const fn asking(self, question: Question) -> Measure {
        Measure { question: Some(question), ..self }
    }

    pub(super) const fn only_in_simulator(self) -> Measure {
        Measure { needs_simulator: true, ..self }
    }

    pub(super) const fn must_be_zero(self, violation: &'static str) -> Measure {
        Measure { must_be_zero: Some(violation), ..self }
    }

    pub(super) const fn of(self, subject: Subject) -> Measure {
        Measure { subject, ..self }
    }

    pub(super) const fn harm(self, what: &'static str) -> Measure {
        Measure { harm: Some(what), ..self.anomaly() }
    }

    pub(super) const fn anomaly(self) -> Measure {
        Measure { is_anomaly: true, ..self }
    }

    pub(super) const fn finding(self) -> Measure {
        Measure { is_finding: true, ..self }
    }

    pub(super) const fn out_of(self, total: &'static str) -> Measure {
        Measure { total: Some(total), ..self }
    }

    pub(super) const fn at_the_end(self) -> Measure {
        Measure { needs_final_state: true, ..self }
    }

    pub fn is_only_for_programs(&self) -> bool {
        matches!(self.subject, Subject::Programs)
    }

    /// Whether a bound can only be meant for the program that `--exec` will add.
    pub(crate) fn awaits_program(&self, scenario: &Scenario, program: Option<&str>) -> bool {
        let is_for_nobody_else =
            self.is_only_for_programs() || scenario.clients.is_empty() && !self.is_in(scenario);
        self.covers_programs
            && scenario.programs.is_empty()
            && program.map_or(is_for_nobody_else, |name| name == PROGRAM)
    }

    pub(super) const fn in_time(self) -> Measure {
        Measure { unit: Unit::Time, ..self }
    }

    pub(super) const fn in_bytes(self) -> Measure {
        Measure { unit: Unit::Bytes, ..self }
    }

    pub(super) const fn in_percent(self) -> Measure {
        Measure { unit: Unit::Share, ..self }
    }

    pub(super) const fn counted(self, rule: &'static str) -> Measure {
        Measure { rule: Some(rule), ..self }
    }

    pub(super) const fn taken_from(self, basis: fn(&CheckedRun<'_>, Subject) -> Basis) -> Measure {
        Measure { basis: Some(basis), ..self }
    }

    pub(super) const fn with_proof(self, proof: fn(&CheckedRun<'_>) -> Vec<OpId>) -> Measure {
        Measure { proof, ..self }
    }
}

impl MeasureRules for Measure {
    fn unit(&self) -> Unit {
        self.unit
    }

    fn is_in(&self, scenario: &Scenario) -> bool {
        self.subject.is_in(scenario) || self.covers_programs && !scenario.programs.is_empty()
    }

    fn is_of_each_replica(&self) -> bool {
        LAG_MEASURES.contains(&self.name)
    }

    /// Fails if nothing in the scenario can change the measure, and names the measures that fit it.
    fn check_subject(&self, scenario: &Scenario, program: Option<&str>) -> Result<(), String> {
        match program {
            _ if self.awaits_program(scenario, program) => return Ok(()),
            Some(_) if !self.covers_programs => {
                return Err(format!("`{}` is not measured for programs; leave out `program`", self.name));
            }
            Some(name) if machines_called(scenario, name).is_empty() => {
                return Err(format!("there is no program called `{name}`"));
            }
            _ => {}
        }
        if self.is_in(scenario) {
            return Ok(());
        }
        let fitting = harms_in(scenario)
            .map(|measure| format!("`{}` ({})", measure.name, measure.harm.unwrap_or_default()));
        let advice = match fitting.collect::<Vec<_>>().join(", ") {
            names if names.is_empty() => names,
            names => format!(". For these clients there is {names}"),
        };
        Err(format!(
            "nothing in this scenario can change `{}`: it needs {}{advice}",
            self.name,
            self.subject.requirement()
        ))
    }
}

/// The machines that `program` of an expectation stands for.
pub(super) fn machines_called(scenario: &Scenario, name: &str) -> Vec<String> {
    let fits =
        |machine: &str| name.strip_suffix('*').map_or(machine == name, |start| machine.starts_with(start));
    let called = scenario.program_machines().filter(|(machine, spec)| spec.name == name || fits(machine));
    called.map(|(machine, _)| machine).collect()
}
