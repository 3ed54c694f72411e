//! A run with the results of its checkers. Each checker runs when its result is first needed, because a hunt needs only
//! a few of them.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use squall_analysis::outage::Outages;
use squall_clock::{Mono, Nanos};
use squall_scenario_format::amount::Amount;
use squall_scenario_format::file::Scenario;
use squall_sim::checkers::{
    AtomicityViolations, DeliveryReport, Divergence, FencingReport, ImpossibleOffset, Linearizability,
    LockOverlap, LostWrites, MemoryReport, MessageOrder, OffsetSample, PubSubReport, RateLimitReport,
    SessionViolations, StaleReads, TransactionReport, backdate_reads, check_atomicity, check_deliveries,
    check_fencing, check_memory, check_pubsub, check_rate_limits, check_sessions, check_transactions,
    find_divergences, impossible_offsets, linearizable_keys, lock_overlaps, lost_writes, reordered_requests,
    stale_reads, withdrawn_events, withdrawn_reads,
};
use squall_sim::{Action, FinalData, OpId, Operation, Outcome, is_denial};

use crate::measures::availability::outages_among;
use crate::measures::basis::Basis;
use crate::measures::cluster_checks::ClusterChecks;
use crate::measures::failover::failovers;
use crate::measures::lag::Lag;
use crate::measures::latency::PhaseLatencies;
use crate::measures::liveness::Liveness;
use crate::measures::losses::Losses;
use crate::measures::statistics::quantile;
use crate::measures::unsent::Unsent;
use crate::nodes::sampler::StateSample;
use crate::nodes::site_state::SiteState;
use crate::run::run_record::RunRecord;

/// The nodes may agree before the last of their connections has come back.
pub(crate) const LINKS_RECOVER_WITHIN: Nanos = Nanos::from_secs(2);

pub(crate) struct CheckedRun<'a> {
    pub(super) scenario: &'a Scenario,
    pub(crate) record: &'a RunRecord,
    /// The final data; empty if it could not be read.
    pub(super) final_data: FinalData,
    /// The history by session, if it differs from the run's history.
    split_history: OnceCell<Option<Vec<Operation>>>,
    pub(crate) results: Results,
}

/// Defines a method for each checker, and the cell that keeps its result.
macro_rules! results {
    ($($name:ident($run:ident): $result:ty = $check:expr;)*) => {
        #[derive(Default)]
        pub(crate) struct Results {
            $(pub(crate) $name: OnceCell<$result>,)*
        }

        impl CheckedRun<'_> {
            $(pub(crate) fn $name(&self) -> &$result {
                let $run = self;
                self.results.$name.get_or_init(|| $check)
            })*
        }
    };
}

results! {
    withdrawn_reads(run): Vec<OpId> = {
        let events = run.record.final_events.iter();
        let unfounded = events.flat_map(|surviving| withdrawn_events(&run.record.received_messages, surviving));
        withdrawn_reads(&run.record.history).into_iter().chain(unfounded).collect()
    };
    losses(run): LostWrites = lost_writes(&run.record.history, &run.final_data);
    lost(run): Losses = Losses::of(run.record, &run.final_data, run.losses(), &run.transactions().lost);
    transactions(run): TransactionReport =
        check_transactions(run.history_by_session(), &run.record.transactions, &run.record.final_lists);
    fencing(run): FencingReport = check_fencing(&run.record.history);
    rate_limits(run): RateLimitReport = check_rate_limits(&run.record.history);
    reads(run): StaleReads = stale_reads(&run.record.history);
    linearizability(run): BTreeMap<String, Linearizability> =
        linearizable_keys(&backdate_reads(&run.record.history, &replica_readers_at_proxy(run.scenario)));
    sessions(run): SessionViolations = check_sessions(run.history_by_session());
    reordered_requests(run): Vec<OpId> =
        reordered_requests(&run.record.history, &run.record.dispatches, &run.final_data);
    liveness(run): Option<Liveness> = Liveness::check(run.scenario, run.record);
    lock_overlaps(run): Vec<LockOverlap> = lock_overlaps(&run.record.lock_holds);
    atomicity(run): AtomicityViolations = check_atomicity(&run.record.history, &run.final_data);
    deliveries(run): DeliveryReport = check_deliveries(&run.record.history, &run.final_data);
    pubsub(run): PubSubReport = check_pubsub(
        run.message_order(),
        &run.record.history,
        &run.record.received_messages,
        &run.record.subscriptions,
    );
    outages(run): Outages = outages_among(run, |_| true);
    write_outages(run): Outages = outages_among(run, |operation| operation.action != Action::Read);
    failovers(run): Vec<Nanos> = failovers(run.scenario, run.record);
    lag(run): Lag = Lag::of(run.record);
    latencies(run): PhaseLatencies = PhaseLatencies::of(run.record, run.unsent());
    unsent(run): Unsent = Unsent::of(run.scenario, run.record);
    changes(run): SampleChanges = SampleChanges::between_samples(&run.record.samples, run.record.begin);
    impossible_offsets(run): Vec<ImpossibleOffset> = impossible_offsets(&positions(&run.record.samples));
    memory(run): MemoryReport = check_memory(&run.record.memory);
    // Inspectors and requests may return digests of different kinds, so the two sets are compared separately.
    divergences(run): Vec<Divergence> =
        [find_divergences(&run.record.digests), find_divergences(&run.record.final_datasets)].concat();
    cluster(run): ClusterChecks = ClusterChecks::check(run.record);
}

/// The names of the clients that send READONLY at `proxy-port`.
fn replica_readers_at_proxy(scenario: &Scenario) -> BTreeSet<String> {
    let groups = scenario.clients.iter().map(|group| group.get_ref());
    let readers = groups.filter(|group| group.work.proxy && group.work.replica_reads);
    readers.flat_map(|group| group.machine_names()).collect()
}

impl<'a> CheckedRun<'a> {
    pub(crate) fn new(scenario: &'a Scenario, record: &'a RunRecord) -> CheckedRun<'a> {
        let final_data = record.final_data.clone().unwrap_or_default();
        CheckedRun {
            scenario,
            record,
            final_data,
            split_history: OnceCell::new(),
            results: Results::default(),
        }
    }

    /// The same run with the lag of only one replica. It serves for the measures of the lag, and for no others.
    pub(super) fn with_lag(&self, lag: Lag) -> CheckedRun<'a> {
        CheckedRun {
            final_data: FinalData::default(),
            split_history: OnceCell::new(),
            results: Results { lag: lag.into(), ..Results::default() },
            ..*self
        }
    }

    /// [`RunRecord::history_by_session`], computed once for all checkers.
    pub(super) fn history_by_session(&self) -> &[Operation] {
        let split = self.split_history.get_or_init(|| match self.record.history_by_session() {
            Cow::Owned(history) => Some(history),
            Cow::Borrowed(_) => None,
        });
        split.as_ref().unwrap_or(&self.record.history)
    }

    pub(crate) fn operations(&self, which: fn(&Operation) -> bool) -> Amount {
        Amount::Count(self.record.history.iter().filter(|operation| which(operation)).count() as u64)
    }

    pub(crate) fn ids(&self, which: fn(&Operation) -> bool) -> Vec<OpId> {
        self.record
            .history
            .iter()
            .filter(|operation| which(operation))
            .map(|operation| operation.id)
            .collect()
    }

    /// A figure of liveness, which is unknown in a scenario whose liveness is not judged.
    pub(crate) fn of_liveness(&self, figure: fn(&Liveness) -> Amount) -> Amount {
        self.liveness().as_ref().map_or(Amount::Unknown, figure)
    }

    pub(super) fn basis_of_liveness(&self, basis: fn(&Liveness) -> &Basis) -> Basis {
        self.liveness().as_ref().map(basis).cloned().unwrap_or_default()
    }

    pub(crate) fn denied(&self) -> Vec<OpId> {
        self.ids(|operation| {
            matches!(&operation.outcome, Outcome::Refused(error) | Outcome::Unknown(error) if is_denial(error))
        })
    }

    pub(crate) fn missed_after_recovery(&self) -> Vec<OpId> {
        let is_late = |id: &OpId| {
            let published = self.record.history[id.0 as usize - 1].invoked;
            self.record.recovered.is_some_and(|recovered| published >= recovered + LINKS_RECOVER_WITHIN)
        };
        self.pubsub().missed.iter().copied().filter(is_late).collect()
    }

    /// With `shards`, one server is several nodes, which the history cannot tell apart.
    pub(super) fn message_order(&self) -> MessageOrder {
        if self.scenario.has_shards() { MessageOrder::WithinChannel } else { MessageOrder::AcrossChannels }
    }

    pub(crate) fn keys(&self, which: fn(&Linearizability) -> bool) -> Amount {
        Amount::Count(self.linearizability().values().filter(|verdict| which(verdict)).count() as u64)
    }

    /// The highest value of a figure of sites, in all samples.
    pub(crate) fn most_of_sites(&self, figure: fn(&SiteState) -> u64) -> u64 {
        self.record
            .samples
            .iter()
            .filter_map(|sample| sample.state.site.as_deref())
            .map(figure)
            .max()
            .unwrap_or(0)
    }

    /// Whether there are replicas, and the exact times of their offsets are not known.
    pub(super) fn has_only_samples_of_lag(&self) -> bool {
        self.lag().is_sampled() && self.record.samples.iter().any(|sample| !sample.state.is_primary)
    }

    /// A figure of the lag. Samples give only bounds of it, which must not pass for a measurement.
    pub(crate) fn exact_lag(&self, figure: impl FnOnce(&Lag) -> Amount) -> Amount {
        if self.has_only_samples_of_lag() { Amount::NotJudged } else { figure(self.lag()) }
    }

    pub(crate) fn lag_quantile(&self, q: f64) -> Amount {
        self.exact_lag(|lag| quantile(&lag.of_writes, q).map_or(Amount::Never, Amount::Time))
    }

    /// The divergences of digests, and the replicas that only the comparison of their keys has told from their primary.
    pub(crate) fn diverging_nodes(&self) -> u64 {
        let has_other_digest = |node: &String| {
            self.divergences()
                .iter()
                .any(|Divergence { one, other }| one.node == *node || other.node == *node)
        };
        let others = self.record.replica_differences.iter().filter(|found| !has_other_digest(&found.replica));
        (self.divergences().len() + others.count()) as u64
    }
}

/// Changes between consecutive samples since the beginning.
#[derive(Default)]
pub(crate) struct SampleChanges {
    pub(crate) promotions: u64,
    pub(crate) full: u64,
    pub(crate) partial: u64,
    pub(crate) refused: u64,
    pub(crate) interrupted: u64,
}

impl SampleChanges {
    fn between_samples(samples: &[StateSample], begin: Mono) -> SampleChanges {
        let mut changes = SampleChanges::default();
        let mut last: BTreeMap<&str, &StateSample> = BTreeMap::new();
        for sample in samples {
            let before = last.insert(&sample.node, sample);
            let Some(before) = before.filter(|_| sample.at > begin) else { continue };
            let (was, is) = (&before.state, &sample.state);
            changes.promotions += u64::from(is.is_primary && !was.is_primary);
            // A restarted process counts from zero.
            let anew = before.start != sample.start;
            let gained = |was, is| if anew { is } else { gained(was, is) };
            changes.full += gained(was.full_syncs, is.full_syncs);
            changes.partial += gained(was.partial_syncs, is.partial_syncs);
            changes.refused += gained(was.refused_partial_syncs, is.refused_partial_syncs);
            // A transfer was interrupted if the process restarted, or if it is neither syncing nor linked any more.
            let lost = anew || !is.syncing && !is.link_up;
            changes.interrupted += u64::from(was.syncing && lost);
        }
        changes
    }
}

/// The growth of a counter within one process. A smaller value means that the counter was reset in between.
fn gained(was: u64, is: u64) -> u64 {
    if is >= was { is - was } else { is }
}

/// The offset in each sample, sorted by the time of the request.
fn positions(samples: &[StateSample]) -> Vec<OffsetSample> {
    let mut positions: Vec<OffsetSample> = samples
        .iter()
        .map(|StateSample { at, answered, node, start, state }| OffsetSample {
            at: *at,
            answered: *answered,
            node: node.clone(),
            start: *start,
            is_primary: state.is_primary,
            replid: state.replid.clone(),
            offset: state.offset,
        })
        .collect();
    positions.sort_by_key(|position| position.at);
    positions
}
