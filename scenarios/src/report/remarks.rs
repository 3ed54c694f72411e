//! What the summary of a run tells beside its failures, in the form in which a hunt adds it up over its seeds.

use std::collections::BTreeMap;

use squall_runner::measures::MEASURES;
use squall_scenario_format::amount::Amount;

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
            if amount != Amount::Count(0) {
                let what = measure.harm.map_or_else(|| measure.name.replace('-', " "), str::to_owned);
                told.insert(measure.name, format!("the simulated clients had {}", amount.of(&what)));
            }
        }
        told
    }

    /// Each row `not judged` of the summary, with the program that it is about.
    pub(crate) fn not_judged(&self) -> Vec<String> {
        self.unjudged_traffic().chain(self.unjudged_expectations()).collect()
    }

    fn unjudged_traffic(&self) -> impl Iterator<Item = String> + '_ {
        let programs = self.measures.findings.programs.iter();
        programs
            .flat_map(|program| program.not_judged.iter().map(|text| format!("{}: {text}", program.machine)))
    }

    /// What the scenario demands, but this run cannot show.
    pub(super) fn unjudged_expectations(&self) -> Vec<String> {
        let mut parts = self.measures.unjudged_liveness.clone();
        if !self.unjudged_probes.is_empty() {
            let probes = self.unjudged_probes.join(", ");
            parts.push(format!("whether a node reached {probes}, which real processes do not report"));
        }
        if self.has_open_lag_expectations {
            parts.push("expectations about lag, unless the bounds of the samples refute them".to_owned());
        }
        parts
    }
}
