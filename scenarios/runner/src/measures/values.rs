//! The values of the measures in one run.

use std::collections::BTreeMap;

use squall_analysis::anomalies::{self, Anomaly, Findings, Question};
use squall_analysis::outage::Outage;
use squall_clock::{Mono, Nanos};
use squall_scenario_format::amount::Amount;
use squall_scenario_format::file::{Bound, Expectation, Scenario};
use squall_sim::checkers::{Divergence, ImpossibleOffset, StaleReads, TransactionReport};
use squall_sim::{Action, Answer, OpId, Outcome};

use super::basis::{Basis, Reading};
use super::definition::machines_called;
use super::samples::{Series, series_of};
use super::{LAG_MEASURES, MEASURES, Measure, SILENT_CONSUMERS, allowances, measure_by_name};
use crate::excuses::{Excuse, Excuses};
use crate::measures::checked_run::CheckedRun;
use crate::measures::cluster_checks::ClusterChecks;
use crate::measures::lag::Lag;
use crate::run::run_record::RunRecord;

/// The values of all measures, and details for the summary.
#[derive(Clone, Debug)]
pub struct Measures {
    /// Of the nodes and the simulated clients.
    readings: BTreeMap<&'static str, Reading>,
    /// The measures of the lag for each replica alone.
    readings_of_replicas: BTreeMap<String, BTreeMap<&'static str, Reading>>,
    /// What the programs' part of each measure is taken from.
    bases_of_programs: BTreeMap<&'static str, Vec<Basis>>,
    proofs: BTreeMap<&'static str, Vec<OpId>>,
    /// The measures whose subject the scenario has.
    applicable: Vec<&'static str>,
    /// When the first and the last lost write were acknowledged, since the beginning.
    pub lost_between: Option<(Nanos, Nanos)>,
    pub outage: Option<Outage>,
    pub lag: Lag,
    /// The samples behind the measures that were computed.
    pub samples: Vec<Series>,
    /// The clients whose replies were not judged, each with the reason.
    pub unjudged_clients: Vec<String>,
    /// Where the servers' health contradicted what their clients got.
    pub health_findings: Vec<String>,
    /// `None` unless a measure has needed the checker of transactions.
    pub transactions: Option<TransactionReport>,
    /// For each read of a register: the time since the last acknowledged write, and whether the read was stale.
    pub reads_after_writes: Vec<(Nanos, bool)>,
    pub divergences: Vec<Divergence>,
    pub impossible_offsets: Vec<ImpossibleOffset>,
    pub cluster: ClusterChecks,
    pub findings: Findings,
    /// The violations that any checker has let pass. They are counted whichever measures are wanted.
    pub excuses: Excuses,
    pub begin: Mono,
}

impl Measures {
    /// Computes the invariants, and the measures for which `is_wanted` is true.
    pub fn compute(scenario: &Scenario, record: &RunRecord, is_wanted: impl Fn(&str) -> bool) -> Measures {
        let run = CheckedRun::new(scenario, record);
        let is_wanted = |measure: &&Measure| {
            // A run that never began has observed nothing, so its counts must not pass for zeros.
            let is_known =
                !record.never_began() && (!measure.needs_final_state || record.final_data.is_some());
            let is_of_programs = measure.covers_programs && !record.programs.is_empty();
            let is_always_judged = measure.must_be_zero.is_some() || measure.is_finding;
            is_known && (is_always_judged || is_of_programs || is_wanted(measure.name))
        };
        // Nor has anybody been harmed in such a run. Its verdict must not say that an unknown number of writes was lost.
        let applicable = MEASURES.iter().filter(|it| it.subject.is_in(scenario) && !record.never_began());
        let wanted = || MEASURES.iter().filter(is_wanted);
        let read = |run: &CheckedRun<'_>, measure: &Measure| {
            let has_subject = measure.subject.is_in(scenario)
                || measure.is_only_for_programs() && !record.programs.is_empty();
            let basis = match measure.needs_simulator && record.is_in_real_time {
                true => has_subject.then(Basis::outside_simulator),
                false => measure.basis.filter(|_| has_subject).map(|basis| basis(run, measure.subject)),
            };
            Reading::new(scenario.in_real_units(measure.name, (measure.compute)(run)), basis)
        };
        let readings = wanted().map(|measure| (measure.name, read(&run, measure))).collect();
        let replicas = run.results.lag.get().into_iter().flat_map(|lag| &lag.replicas);
        let readings_of_replicas = replicas
            .map(|(replica, lag)| {
                let alone = run.with_lag(lag.clone());
                let of_lag = wanted().filter(|measure| LAG_MEASURES.contains(&measure.name));
                (replica.clone(), of_lag.map(|measure| (measure.name, read(&alone, measure))).collect())
            })
            .collect();
        let proofs = wanted().map(|measure| (measure.name, (measure.proof)(&run))).collect();
        let since = |at: Mono| at.since(record.begin);
        let findings = anomalies::find(scenario, &record.observed());
        let bases_of_programs = wanted()
            .filter(|measure| measure.covers_programs)
            .map(|measure| (measure.name, bases_of_programs(scenario, measure, &findings)))
            .collect();
        let mut excuses = allowances::excuses_of(&run);
        for granted in [&record.excuses, &run.cluster().excuses] {
            excuses.join(granted);
        }
        excuses.grant(Excuse::StandbyConsumer, findings.standby_consumers);
        let liveness = run.liveness().clone().unwrap_or_default();
        excuses.grant(Excuse::EarlyTimeout, liveness.early_timeouts);
        excuses.grant(Excuse::Backpressure, liveness.held_writes);
        excuses.grant(Excuse::StalledNode, liveness.elections_after_stalls);
        Measures {
            unjudged_clients: liveness.unjudged_clients,
            health_findings: liveness.signals.map(|signals| signals.findings).unwrap_or_default(),
            readings,
            readings_of_replicas,
            bases_of_programs,
            proofs,
            findings,
            excuses,
            applicable: applicable.map(|measure| measure.name).collect(),
            lost_between: run
                .results
                .lost
                .get()
                .and_then(|lost| lost.window)
                .map(|(first, last)| (since(first), since(last))),
            divergences: run.divergences().clone(),
            impossible_offsets: run.impossible_offsets().clone(),
            cluster: run.cluster().clone(),
            begin: record.begin,
            // These are in the summary only, for which all measures are computed.
            reads_after_writes: run
                .results
                .reads
                .get()
                .map_or(Vec::new(), |reads| reads_after_writes(record, reads)),
            samples: series_of(&run.results),
            outage: run.results.outages.into_inner().and_then(|outages| outages.longest),
            transactions: run.results.transactions.into_inner(),
            lag: run.results.lag.into_inner().unwrap_or_default(),
        }
    }

    /// The value of a measure; `Unknown` if it was not computed.
    pub fn get(&self, name: &str) -> Amount {
        self.reading(name).amount
    }

    /// The value of a measure, with the cases from which it was taken.
    pub fn reading(&self, name: &str) -> Reading {
        let Some(of_programs) = self.of_programs(name, |_| true) else { return self.of_clients(name) };
        let amount = self.without_programs(name).together(of_programs.amount);
        Reading { amount, basis: self.bases(name).cloned().reduce(Basis::together) }
    }

    /// The same for the nodes and the simulated clients alone.
    pub fn of_clients(&self, name: &str) -> Reading {
        self.readings.get(name).cloned().unwrap_or(Reading { amount: Amount::Unknown, basis: None })
    }

    /// A measure of the lag for one replica. It is `Never` for a node that has followed no primary.
    pub fn of_replica(&self, replica: &str, name: &str) -> Reading {
        let reading = self.readings_of_replicas.get(replica).and_then(|readings| readings.get(name));
        reading.cloned().unwrap_or(Reading { amount: Amount::Never, basis: None })
    }

    /// All that a measure was taken from, beginning with the nodes and the simulated clients.
    pub(super) fn bases(&self, name: &str) -> impl Iterator<Item = &Basis> + use<'_> {
        let of_clients = self.readings.get(name).and_then(|reading| reading.basis.as_ref());
        of_clients.into_iter().chain(self.bases_of_programs.get(name).into_iter().flatten())
    }

    /// `None` if the measure is not about programs, or there are none.
    fn of_programs(&self, name: &str, is_chosen: impl Fn(&str) -> bool) -> Option<Reading> {
        self.findings.programs.first()?;
        let measure = measure_by_name(name).filter(|measure| measure.covers_programs)?;
        // With programs, such a measure is left uncomputed only if the run has not given what it needs, such as the final
        // data. Then it is unknown for the programs too. Otherwise the absence of findings means zero.
        let found = match self.without_programs(name) {
            Amount::Unknown => Amount::Unknown,
            _ => self.findings.amount(name, is_chosen).unwrap_or(measure.unit.amount(0)),
        };
        let bases =
            self.bases(name).filter(|basis| basis.question.is_some() || measure.is_only_for_programs());
        Some(Reading::new(found, bases.cloned().reduce(Basis::together)))
    }

    /// The value that an expectation bounds, and its proof. A bound above zero that was chosen for simulated clients
    /// says nothing about a program beside them.
    pub(super) fn bounded_by(&self, scenario: &Scenario, expectation: &Expectation) -> (Reading, Vec<OpId>) {
        let name = &expectation.measure;
        if let Some(replica) = &expectation.replica {
            return (self.of_replica(replica, name), Vec::new());
        }
        if let Some(program) = &expectation.program {
            let machines = machines_called(scenario, program);
            let is_chosen = |machine: &str| machines.iter().any(|it| it == machine);
            let unknown = Reading { amount: Amount::Unknown, basis: None };
            return (
                self.of_programs(name, is_chosen).unwrap_or(unknown),
                self.findings.proof(name, is_chosen),
            );
        }
        // So programs count only for a limit of zero, however it is written, or if they alone can change the measure.
        let is_zero =
            |bound: &Bound| measure_by_name(name).is_some_and(|it| bound.number_in(it.unit) == Ok(0));
        match self.applies_without_programs(name) && !expectation.at_most.as_ref().is_some_and(is_zero) {
            true => (self.of_clients(name), self.proof(name).to_vec()),
            false => (self.reading(name), self.proof_with_programs(name)),
        }
    }

    /// The silent consumers that no expectation allows for.
    pub fn unexpected_silence(&self, scenario: &Scenario) -> Vec<&Anomaly> {
        let bounds = || {
            scenario
                .expectations
                .iter()
                .map(toml::Spanned::get_ref)
                .filter(|it| it.measure == SILENT_CONSUMERS)
        };
        let is_bounded = |machine| {
            bounds().any(|it| {
                it.program.as_ref().is_none_or(|name| machines_called(scenario, name).contains(machine))
            })
        };
        let silent = self.findings.anomalies.iter().filter(|anomaly| anomaly.measure == SILENT_CONSUMERS);
        silent.filter(|anomaly| !is_bounded(&self.findings.programs[anomaly.program].machine)).collect()
    }

    pub fn proof_with_programs(&self, name: &str) -> Vec<OpId> {
        [self.proof(name), &self.findings.proof(name, |_| true)].concat()
    }

    pub fn without_programs(&self, name: &str) -> Amount {
        self.readings.get(name).map_or(Amount::Unknown, |reading| reading.amount)
    }

    /// Whether anything in the scenario can change the measure.
    pub fn applies(&self, name: &str) -> bool {
        let is_known = |reading: Reading| reading.amount != Amount::Unknown;
        self.applies_without_programs(name) || self.of_programs(name, |_| true).is_some_and(is_known)
    }

    pub fn applies_without_programs(&self, name: &str) -> bool {
        self.applicable.contains(&name)
    }

    /// The harm that applications have suffered, or may have: `640 writes lost`.
    pub fn harms(&self) -> Vec<String> {
        let applicable = MEASURES.iter().filter(|measure| self.applies(measure.name));
        let amounts = applicable.filter_map(|measure| Some((self.get(measure.name), measure.harm?)));
        amounts.filter(|(amount, _)| amount.is_suspect()).map(|(amount, what)| amount.of(what)).collect()
    }

    /// The operations that prove the value.
    pub fn proof(&self, name: &str) -> &[OpId] {
        self.proofs.get(name).map(Vec::as_slice).unwrap_or_default()
    }
}

/// The bases of a measure in the traffic of programs: the cases of its own question, and the connections, on which all
/// answers depend. A question without cases leaves no doubt.
fn bases_of_programs(scenario: &Scenario, measure: &Measure, findings: &Findings) -> Vec<Basis> {
    let basis = |question| {
        Basis::of_question(question, findings.tallies.get(question), scenario.min_judged_percent())
    };
    let questions = measure.question.into_iter().chain([Question::Connections]);
    questions.map(basis).filter(|basis| basis.tally.total() > 0).collect()
}

fn reads_after_writes(record: &RunRecord, reads: &StaleReads) -> Vec<(Nanos, bool)> {
    let mut acknowledged: BTreeMap<&str, Vec<Mono>> = BTreeMap::new();
    for write in
        record.history.iter().filter(|write| write.action == Action::Write && write.is_acknowledged())
    {
        acknowledged.entry(&write.key).or_default().extend(write.completed);
    }
    acknowledged.values_mut().for_each(|times| times.sort_unstable());
    let answered =
        record.history.iter().filter(|read| matches!(read.outcome, Outcome::Done(Answer::Value(_))));
    let delays = answered.filter_map(|read| {
        let times = acknowledged.get(read.key.as_str())?;
        let last = times[..times.partition_point(|at| *at < read.invoked)].last()?;
        Some((read.invoked.since(*last), reads.stale.binary_search_by_key(&read.id, |(id, _)| *id).is_ok()))
    });
    delays.collect()
}
