//! The values of the measures in one run.

use std::collections::BTreeMap;

use squall_clock::{Mono, Nanos};
use squall_sim::checkers::{Divergence, ImpossibleOffset, StaleReads};
use squall_sim::{Action, Answer, OpId, Outcome};

use super::{MEASURES, Measure};
use crate::format::file::Scenario;
use crate::measures::amount::Amount;
use crate::measures::checked_run::{CheckedRun, Outage};
use crate::measures::cluster_checks::ClusterChecks;
use crate::measures::lag::Lag;
use crate::run::run_record::RunRecord;

/// The values of all measures, and details for the summary.
#[derive(Clone, Debug)]
pub struct Measures {
    amounts: BTreeMap<&'static str, Amount>,
    proofs: BTreeMap<&'static str, Vec<OpId>>,
    /// The measures whose subject the scenario has.
    applicable: Vec<&'static str>,
    /// When the first and the last lost write were acknowledged, since the beginning.
    pub(crate) lost_between: Option<(Nanos, Nanos)>,
    pub(crate) outage: Option<Outage>,
    pub(crate) lag: Lag,
    /// For each read of a register: the time since the last acknowledged write, and whether the read was stale.
    pub(crate) reads_after_writes: Vec<(Nanos, bool)>,
    pub(crate) divergences: Vec<Divergence>,
    pub(crate) impossible_offsets: Vec<ImpossibleOffset>,
    pub(crate) cluster: ClusterChecks,
    pub(crate) begin: Mono,
}

impl Measures {
    /// Computes the invariants, and the measures for which `is_wanted` is true.
    pub fn compute(scenario: &Scenario, record: &RunRecord, is_wanted: impl Fn(&str) -> bool) -> Measures {
        let run = CheckedRun::new(record);
        let is_wanted = |measure: &&Measure| {
            let is_known = !measure.needs_final_state || record.final_data.is_some();
            is_known && (measure.must_be_zero.is_some() || is_wanted(measure.name))
        };
        let applicable = MEASURES.iter().filter(|measure| measure.subject.is_in(scenario));
        let wanted = || MEASURES.iter().filter(is_wanted);
        let amounts = wanted().map(|measure| (measure.name, (measure.compute)(&run))).collect();
        let proofs = wanted().map(|measure| (measure.name, (measure.proof)(&run))).collect();
        let since = |at: Mono| at.since(record.begin);
        Measures {
            amounts,
            proofs,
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
            outage: run.results.outage.into_inner().flatten(),
            lag: run.results.lag.into_inner().unwrap_or_default(),
        }
    }

    /// The value of a measure; `Unknown` if it was not computed.
    pub fn get(&self, name: &str) -> Amount {
        self.amounts.get(name).copied().unwrap_or(Amount::Unknown)
    }

    /// Whether anything in the scenario can change the measure.
    pub fn applies(&self, name: &str) -> bool {
        self.applicable.contains(&name)
    }

    /// The harm that applications have suffered, or may have: `640 writes lost`.
    pub(crate) fn harms(&self) -> Vec<String> {
        let applicable = MEASURES.iter().filter(|measure| self.applies(measure.name));
        let told = applicable.filter_map(|measure| match (self.get(measure.name), measure.harm?) {
            (Amount::Count(0), _) => None,
            (Amount::Count(1), what) => {
                Some(format!("1 {}", format!("{what} ").replacen("s ", " ", 1).trim_end()))
            }
            (Amount::Count(count), what) => Some(format!("{count} {what}")),
            (_, what) => Some(format!("an unknown number of {what}")),
        });
        told.collect()
    }

    /// The operations that prove the value.
    pub fn proof(&self, name: &str) -> &[OpId] {
        self.proofs.get(name).map(Vec::as_slice).unwrap_or_default()
    }

    /// All values by name, and again by the old name of renamed measures.
    pub fn all(&self) -> impl Iterator<Item = (&'static str, Amount)> + '_ {
        MEASURES.iter().flat_map(|measure| {
            [Some(measure.name), measure.old_name]
                .into_iter()
                .flatten()
                .map(|name| (name, self.get(measure.name)))
        })
    }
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
