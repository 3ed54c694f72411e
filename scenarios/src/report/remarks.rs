//! What the summary of a run tells beside its failures, in the form in which a hunt adds it up over its seeds.

use std::collections::BTreeMap;

use squall_runner::measures::{MEASURES, Measures};
use squall_runner::run::run_record::RunRecord;
use squall_scenario_format::amount::Amount;
use squall_scenario_format::file::Scenario;

use super::Report;
use super::programs::is_outage;

impl Report {
    /// The anomalies of programs that are not among the failures: each measure, with one case of it in words.
    pub(crate) fn anomalies_of_programs(&self) -> BTreeMap<&'static str, String> {
        let findings = &self.measures.findings;
        let mut told = BTreeMap::new();
        // Some measures have figures but no example, such as the writes that may be lost.
        for measure in MEASURES {
            let mut figures =
                findings.programs.iter().filter_map(|it| Some((it, it.figures.get(measure.name)?)));
            if let Some(((program, amount), what)) = figures.next().zip(measure.harm) {
                told.insert(measure.name, format!("{} had {}", program.machine, amount.of(what)));
            }
        }
        for anomaly in findings.anomalies.iter().rev().filter(|anomaly| !is_outage(anomaly)) {
            told.insert(anomaly.measure, anomaly.title.clone());
        }
        told.retain(|_, text| self.failures.iter().all(|failure| failure.text != *text));
        let unjudged = self.unjudged_traffic().next();
        told.extend(unjudged.map(|text| ("unjudged-traffic", format!("not judged of {text}"))));
        told
    }

    /// The same for the simulated clients. The report needs at least [`Detail::Anomalies`](super::Detail).
    pub(crate) fn anomalies_of_clients(&self) -> BTreeMap<&'static str, String> {
        let mut told = BTreeMap::new();
        for measure in
            MEASURES.iter().filter(|it| it.is_anomaly && self.measures.applies_without_programs(it.name))
        {
            let amount = self.measures.without_programs(measure.name);
            if amount.is_suspect() {
                let what = measure.harm.map_or_else(|| measure.name.replace('-', " "), str::to_owned);
                told.insert(measure.name, format!("the simulated clients had {}", amount.of(&what)));
            }
        }
        told
    }

    /// Each row `not judged` of the summary, with the program that it is about.
    pub(crate) fn not_judged(&self) -> Vec<String> {
        let unsent =
            (self.unsent_orders > 0).then(|| format!("{} orders, whose turn never came", self.unsent_orders));
        self.unjudged_traffic().chain(self.unjudged_expectations()).chain(unsent).collect()
    }

    fn unjudged_traffic(&self) -> impl Iterator<Item = String> + '_ {
        let programs = self.measures.findings.programs.iter();
        programs
            .flat_map(|program| program.not_judged.iter().map(|text| format!("{}: {text}", program.machine)))
    }

    /// The acknowledged writes that `lost-writes` says nothing about, if it counts others.
    pub(crate) fn unfollowed_writes(&self) -> Option<String> {
        let tally = self.measures.of_clients("lost-writes").basis?.tally;
        (tally.unjudged > 0).then(|| {
            format!(
                "{} of {} acknowledged writes: `lost-writes` follows only appends and increments",
                tally.unjudged,
                tally.total()
            )
        })
    }

    /// What the scenario demands, but this run cannot show.
    pub(super) fn unjudged_expectations(&self) -> Vec<String> {
        let mut parts = [&self.doubts[..], &self.measures.unjudged_clients].concat();
        parts.extend(self.unfollowed_writes());
        if !self.unjudged_probes.is_empty() {
            let probes = self.unjudged_probes.join(", ");
            parts.push(format!("whether a node reached {probes}, which real processes do not report"));
        }
        parts
    }
}

/// The measures without a value, and the expected ones that have only a lower bound. Those with one reason share a row.
pub(super) fn doubts(scenario: &Scenario, record: &RunRecord, measures: &Measures) -> Vec<String> {
    if record.guests.crash.is_some() {
        return vec!["what would have followed the crash".to_owned()];
    }
    if scenario.recovery.only_alive {
        return vec!["roles and data, because the servers only have to stay alive".to_owned()];
    }
    let mut names_by_reason: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for measure in MEASURES {
        let reading = measures.reading(measure.name);
        let is_named = reading.amount == Amount::NotJudged || scenario.expects(measure.name);
        if let Some(reason) = reading.doubt().filter(|_| is_named) {
            names_by_reason.entry(reason.to_owned()).or_default().push(measure.name);
        }
    }
    names_by_reason.iter().map(|(reason, names)| format!("{}, because {reason}", names.join(", "))).collect()
}
