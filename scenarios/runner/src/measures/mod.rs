//! The measures of a run, one row each. `squall measures`, the summary and the expectations of a scenario use this
//! table.

mod allowances;
mod availability;
pub mod basis;
pub(crate) mod checked_run;
pub mod cluster_checks;
mod definition;
mod expectations;
pub(crate) mod failover;
pub mod harm;
pub mod judged_share;
pub mod lag;
pub(crate) mod latency;
mod liveness;
pub(crate) mod longest_loss;
pub(crate) mod losses;
mod managed_checks;
pub(crate) mod run_cost;
pub mod samples;
pub mod statistics;
pub mod subject;
mod unsent;
mod values;

use squall_analysis::anomalies::Question;
use squall_analysis::outage::{Outage, Outages};
use squall_clock::Nanos;
use squall_scenario_format::amount::Amount;
use squall_scenario_format::file::Scenario;
use squall_scenario_format::measure_table::MeasureRules;
use squall_sim::checkers::{Linearizability, TransactionAnomaly};
use squall_sim::{Action, BROKEN_PROMISE, OpId, Operation, Outcome, WRONG_RESULT};

use self::availability::availability;
use self::definition::{measure, of_programs};
use self::latency::Latencies;
use self::subject::Subject;
use crate::excuses::Excuse;

pub use definition::Measure;
pub use expectations::{lack_of_program, unmet_expectations};
pub use values::Measures;

/// The measures that need the exact times of replication offsets.
pub const LAG_MEASURES: [&str; 4] = ["lag-p50", "lag-p99", "peak-lag", "peak-lag-bytes"];

/// Unlike other harm, a silent consumer fails even a run with `strict = false`, unless the scenario bounds this measure.
pub(crate) const SILENT_CONSUMERS: &str = "silent-consumers";

/// All measures. Each needs a run with its true value, and one without any, in `tests/suite/calibration`.
///
/// A value fails a run if it breaks an `[[expect]]`. Without one, a value above zero does so if its row says
/// `must_be_zero`, or if it says `finding` and `strict` lets it. `harm` and `anomaly` only decide what reports
/// and hunts mention. The fields of [`Measure`] explain the other methods, and `Report::new` has the further causes of
/// a failure. A checker that can be left without cases names them with `taken_from`, or with `asking` for programs; see
/// [`basis`].
pub const MEASURES: &[Measure] = &[
    measure("acknowledged-writes", "writes that a node acknowledged", |run| {
        run.operations(|operation| operation.is_write() && operation.is_acknowledged())
    })
    .of(Subject::CLIENTS)
    .and_of_programs(),
    measure("refused-operations", "operations that no node served", |run| run.operations(is_refused))
        .with_proof(|run| run.ids(is_refused))
        .counted("a lock that another client holds is an answer")
        .of(Subject::CLIENTS),
    measure(
        "unknown-operations",
        "operations without a reply, which may or may not have been applied",
        |run| run.operations(|operation| matches!(operation.outcome, Outcome::Unknown(_))),
    )
    .with_proof(|run| run.ids(|operation| matches!(operation.outcome, Outcome::Unknown(_))))
    .of(Subject::CLIENTS),
    measure(
        "unsent-operations",
        "operations that were due, but still waited in their client at the end",
        |run| count(run.unsent().count()),
    )
    .of(Subject::OpenLoops),
    measure("lost-writes", "acknowledged appends and increments that are missing at the end", |run| {
        count(run.lost().count)
    })
    .with_proof(|run| run.lost().operations.clone())
    .of(Subject::KEPT_WRITES)
    .and_of_programs()
    .at_the_end()
    .harm("writes lost")
    .out_of("acknowledged-writes")
    .taken_from(basis::kept_writes)
    .asking(Question::Writes),
    measure(
        "lost-window",
        "the time between the acknowledgements of the first and the last lost write",
        |run| Amount::Time(run.lost().window.map_or(Nanos::ZERO, |(first, last)| last.since(first))),
    )
    .in_time()
    .with_proof(|run| {
        run.lost().operations.first().into_iter().chain(run.lost().operations.last()).copied().collect()
    })
    .of(Subject::KEPT_WRITES)
    .and_of_programs()
    .at_the_end()
    .taken_from(basis::kept_writes)
    .asking(Question::Writes),
    measure(
        "oldest-lost-write",
        "the longest time for which a lost write had been acknowledged before anything went wrong",
        |run| Amount::Time(run.lost().oldest.map_or(Nanos::ZERO, |(age, _)| age)),
    )
    .in_time()
    .counted("from the acknowledgement to the next fault or forced change of the primary")
    .with_proof(|run| run.lost().oldest.iter().map(|(_, write)| *write).collect())
    .of(Subject::KEPT_WRITES)
    .at_the_end()
    .taken_from(basis::kept_writes),
    measure(
        "resurrected-writes",
        "writes that are present although they were refused, or more often than sent",
        |run| {
            let given = run.deliveries().resurrected.len() + run.pubsub().resurrected.len();
            let written = run.losses().resurrected.len() + run.losses().duplicated.len();
            count((given + written) as u64 + run.losses().increments_excess)
        },
    )
    .with_proof(|run| {
        let written = run.losses().resurrected.iter().chain(&run.losses().duplicated);
        written.chain(&run.deliveries().resurrected).chain(&run.pubsub().resurrected).copied().collect()
    })
    .must_be_zero("writes are present although they were refused, or more often than sent")
    .taken_from(basis::final_state),
    measure("reads", "reads of registers that were answered", |run| count(run.reads().reads))
        .of(Subject::REGISTER_READS)
        .and_of_programs(),
    measure(
        "stale-reads",
        "reads whose value an acknowledged write had overwritten before the read began",
        |run| count(run.reads().stale.len() as u64),
    )
    .with_proof(|run| run.reads().stale.iter().map(|(id, _)| *id).collect())
    .of(Subject::REGISTER_READS)
    .and_of_programs()
    .harm("stale reads")
    .out_of("reads")
    .taken_from(basis::reads)
    .asking(Question::Reads),
    measure("stale-read-share", "the share of the reads of registers that were stale", |run| {
        Amount::share(run.reads().stale.len() as u64, run.reads().reads)
    })
    .in_percent()
    .with_proof(|run| run.reads().stale.iter().map(|(id, _)| *id).collect())
    .of(Subject::REGISTER_READS)
    .taken_from(basis::reads),
    measure("stalest-read", "the age of the stalest read: the time since its value was overwritten", |run| {
        Amount::Time(run.reads().oldest())
    })
    .in_time()
    .with_proof(|run| {
        let mut stale = run.reads().stale.clone();
        stale.sort_by_key(|(_, age)| std::cmp::Reverse(*age));
        stale.into_iter().map(|(id, _)| id).collect()
    })
    .of(Subject::REGISTER_READS)
    .and_of_programs()
    .taken_from(basis::reads)
    .asking(Question::Reads),
    measure(
        "withdrawn-reads",
        "reads of counters, and keyspace events, that showed writes which were taken back later",
        |run| count(run.withdrawn_reads().len() as u64),
    )
    .with_proof(|run| run.withdrawn_reads().clone())
    .anomaly()
    .of(Subject::COUNTER_READS)
    .taken_from(basis::reads),
    measure(
        "non-monotonic-reads",
        "reads that returned an older value than an earlier read of the same client",
        |run| count(run.sessions().non_monotonic.len() as u64),
    )
    .with_proof(|run| run.sessions().non_monotonic.clone())
    .anomaly()
    .of(Subject::REGISTER_READS)
    .taken_from(basis::reads),
    measure(
        "read-your-writes-violations",
        "reads that returned an older value than the same client had written",
        |run| count(run.sessions().missing_own_write.len() as u64),
    )
    .with_proof(|run| run.sessions().missing_own_write.clone())
    .anomaly()
    .of(Subject::REGISTER_READS)
    .taken_from(basis::reads),
    measure(
        "atomicity-violations",
        "half-applied transactions or scripts, seen by a read or left at the end",
        |run| count(run.atomicity().count()),
    )
    .with_proof(|run| run.atomicity().observed.clone())
    .must_be_zero("transactions or scripts were seen half applied")
    .of(Subject::PAIRS)
    .taken_from(|run, subject| basis::with_final_state(run, basis::operations(run, subject))),
    measure(
        "dependency-cycles",
        "groups of transactions that depend on each other in a circle, so that no serial order explains them",
        |run| count(run.transactions().cycles.len() as u64),
    )
    .with_proof(|run| transactions_of(&run.transactions().cycles))
    .of(Subject::LIST_TRANSACTIONS)
    .harm("dependency cycles")
    .finding()
    .taken_from(basis::operations),
    measure(
        "transaction-anomalies",
        "aborted, intermediate, inconsistent and incompatible reads of lists, and doubled or lost appends",
        |run| count(run.transactions().anomalies.len() as u64),
    )
    .with_proof(|run| transactions_of(&run.transactions().anomalies))
    .of(Subject::LIST_TRANSACTIONS)
    .at_the_end()
    .harm("violations of isolation or durability")
    .finding()
    .taken_from(basis::operations),
    measure("acknowledged-jobs", "elements that queues and streams accepted", |run| {
        run.operations(|operation| is_job(operation) && operation.is_acknowledged())
    })
    .of(Subject::QUEUES)
    .and_of_programs(),
    measure("deliveries", "elements of queues and streams that were delivered to a client", |run| {
        count(run.deliveries().delivered)
    })
    .of(Subject::QUEUES)
    .and_of_programs(),
    measure(
        "missing-deliveries",
        "acknowledged elements that were neither delivered nor are still queued",
        |run| count(run.deliveries().missing.len() as u64),
    )
    .with_proof(|run| run.deliveries().missing.clone())
    .of(Subject::QUEUES)
    .and_of_programs()
    .at_the_end()
    .harm("jobs lost")
    .finding()
    .out_of("acknowledged-jobs")
    .taken_from(basis::jobs)
    .asking(Question::Jobs),
    measure("repeated-deliveries", "elements that were popped more often than they were put", |run| {
        count(run.deliveries().repeated.len() as u64)
    })
    .with_proof(|run| run.deliveries().repeated.clone())
    .of(Subject::POPS)
    .and_of_programs()
    .harm("jobs popped twice")
    .taken_from(basis::requests_for_jobs),
    measure(
        "repeated-claims",
        "elements that were claimed again after another client had claimed them",
        |run| count(run.deliveries().claimed_again.len() as u64),
    )
    .with_proof(|run| run.deliveries().claimed_again.clone())
    .of(Subject::CLAIMS)
    .and_of_programs()
    .harm("jobs claimed twice")
    .taken_from(basis::requests_for_jobs),
    measure("received-messages", "messages that subscribers received", |run| count(run.pubsub().received))
        .of(Subject::CHANNELS),
    measure("repeated-messages", "messages that a subscriber received twice over one connection", |run| {
        count(run.pubsub().repeated.len() as u64)
    })
    .with_proof(|run| run.pubsub().repeated.clone())
    .must_be_zero("messages were received twice over one connection")
    .of(Subject::CHANNELS)
    .taken_from(basis::messages),
    measure(
        "reordered-messages",
        "messages received after one that was published later at the same node",
        |run| count(run.pubsub().reordered.len() as u64),
    )
    .with_proof(|run| run.pubsub().reordered.clone())
    .must_be_zero("messages were received after later ones of the same node")
    .of(Subject::CHANNELS)
    .taken_from(basis::messages),
    measure(
        "missed-messages",
        "messages that a subscriber did not receive in spite of its subscription",
        |run| count(run.pubsub().missed.len() as u64),
    )
    .with_proof(|run| run.pubsub().missed.clone())
    .of(Subject::CHANNELS)
    .harm("messages missed")
    .taken_from(basis::messages),
    measure(
        "missed-after-recovery",
        "those of them that were published when the nodes had recovered",
        |run| count(run.missed_after_recovery().len() as u64),
    )
    .with_proof(|run| run.missed_after_recovery())
    .of(Subject::CHANNELS)
    .taken_from(|run, subject| basis::with_recovery(run, basis::messages(run, subject))),
    measure("denied-operations", "operations that got NOPERM or WRONGPASS", |run| {
        count(run.denied().len() as u64)
    })
    .with_proof(|run| run.denied())
    .of(Subject::Users),
    measure(
        "longest-subscription-gap",
        "the longest time that a subscriber had no subscription, between two of them",
        |run| Amount::Time(run.pubsub().longest_gap),
    )
    .in_time()
    .of(Subject::CHANNELS)
    .taken_from(basis::messages),
    measure("acquired-locks", "times that a client acquired a lock", |run| {
        count(run.record.lock_holds.len() as u64)
    })
    .of(Subject::LOCKS)
    .and_of_programs(),
    measure(
        "mutual-exclusion-violations",
        "times that a client acquired a lock while another client held it",
        |run| count(run.lock_overlaps().len() as u64),
    )
    .of(Subject::LOCKS)
    .and_of_programs()
    .harm("locks held twice")
    .finding()
    .taken_from(basis::acquisitions)
    .asking(Question::Locks),
    measure("longest-lock-overlap", "the longest time that two clients held one lock", |run| {
        Amount::Time(run.lock_overlaps().iter().map(|shared| shared.length).max().unwrap_or_default())
    })
    .in_time()
    .of(Subject::LOCKS)
    .and_of_programs()
    .taken_from(basis::acquisitions)
    .asking(Question::Locks),
    measure("fenced-writes", "writes of a lock's holder that the resource refused for their token", |run| {
        count(run.fencing().fenced.len() as u64)
    })
    .with_proof(|run| run.fencing().fenced.clone())
    .of(Subject::TOKENS),
    measure(
        "fencing-violations",
        "holders of a lock between whose writes the resource accepted another holder's",
        |run| count(run.fencing().violations.len() as u64),
    )
    .with_proof(|run| run.fencing().violations.clone())
    .of(Subject::TOKENS)
    .harm("holders not fenced")
    .taken_from(basis::acquisitions),
    measure("admitted-requests", "requests that a rate limiter admitted", |run| {
        count(run.rate_limits().admitted)
    })
    .of(Subject::LIMITS),
    measure("rate-limit-violations", "requests that a rate limiter admitted beyond its limit", |run| {
        count(run.rate_limits().excess.len() as u64)
    })
    .with_proof(|run| run.rate_limits().excess.clone())
    .of(Subject::LIMITS)
    .harm("requests over the limit")
    .taken_from(basis::acquisitions),
    measure("non-linearizable-keys", "registers and counters whose history is not linearizable", |run| {
        match run.keys(|verdict| matches!(verdict, Linearizability::Violated { .. })) {
            // An undecided key may hide a violation, so it must not pass for none.
            Amount::Count(0) if run.keys(is_undecided) != count(0) => Amount::Unknown,
            violated => violated,
        }
    })
    .with_proof(|run| run.linearizability().values().filter_map(first_unexplained).collect())
    .anomaly()
    .of(Subject::VALUES)
    .taken_from(basis::operations),
    measure("undecided-keys", "registers and counters whose history took too long to check", |run| {
        run.keys(is_undecided)
    })
    .of(Subject::VALUES),
    measure("availability", "the share of the operations that were served", availability)
        .in_percent()
        .counted("those that a waiting client has skipped count as not served")
        .with_proof(|run| run.ids(|operation| !operation.is_served()))
        .of(Subject::CLIENTS),
    measure(
        "longest-outage",
        "the longest time that a client waited to be served by a shard, from its first request in vain",
        |run| longest(run.outages()),
    )
    .in_time()
    .counted("from the first request that was not served")
    .with_proof(|run| operations_of_longest(run.outages()))
    .taken_from(|run, _| basis::outage(run.outages()))
    .of(Subject::CLIENTS)
    .and_of_programs(),
    measure(
        "longest-write-outage",
        "the same for writes alone: a read that is served does not end it",
        |run| longest(run.write_outages()),
    )
    .in_time()
    .counted("from the first write that was not served")
    .with_proof(|run| operations_of_longest(run.write_outages()))
    .taken_from(|run, _| basis::outage(run.write_outages()))
    .of(Subject::CLIENTS)
    .and_of_programs(),
    measure(
        "reordered-requests",
        "requests that took effect before an earlier one of their connection and key",
        |run| count(run.reordered_requests().len() as u64),
    )
    .with_proof(|run| run.reordered_requests().clone())
    .anomaly()
    .of(Subject::Pipelines)
    .taken_from(|run, subject| basis::with_final_state(run, basis::operations(run, subject))),
    measure(
        "overtaken-writes",
        "appends that a client of the proxy gave up, and that took effect after its later ones",
        |run| run.of_liveness(|found| count(found.overtaken_writes.len() as u64)),
    )
    .with_proof(|run| run.liveness().iter().flat_map(|found| found.overtaken_writes.clone()).collect())
    .anomaly()
    .of(Subject::AppendsAtProxy)
    .taken_from(|run, _| {
        basis::with_final_state(run, run.basis_of_liveness(|found| &found.bases.abandoned_writes))
    }),
    measure(
        "late-replies",
        "operations whose reply came late or never, although no fault was active",
        |run| run.of_liveness(|found| count(found.late_replies.len() as u64)),
    )
    .counted("time in which a node was computing does not count")
    .with_proof(|run| run.liveness().iter().flat_map(|found| found.late_replies.clone()).collect())
    .of(Subject::CLIENTS)
    .harm("replies late or missing")
    .taken_from(|run, _| run.basis_of_liveness(|found| &found.bases.replies)),
    measure("unjudged-replies", "operations that had no bound for their reply, as during a fault", |run| {
        run.of_liveness(|found| count(found.unjudged_replies))
    })
    .of(Subject::CLIENTS),
    measure(
        "hidden-outages",
        "times that clients failed for 5 s at a server that said it was healthy",
        |run| run.of_liveness(|found| found.of_signals(|signals| signals.hidden_outages.len() as u64)),
    )
    .with_proof(|run| {
        let signals = run.liveness().iter().filter_map(|found| found.signals.as_ref());
        signals.flat_map(|signals| signals.hidden_outages.clone()).collect()
    })
    .of(Subject::CLIENTS)
    .taken_from(|run, _| run.basis_of_liveness(|found| &found.bases.health)),
    measure("unjudged-outages", "the same where the network or slowness may have been the cause", |run| {
        run.of_liveness(|found| found.of_signals(|signals| signals.unjudged_outages))
    })
    .of(Subject::CLIENTS)
    .taken_from(|run, _| run.basis_of_liveness(|found| &found.bases.health)),
    measure(
        "false-alarms",
        "times that a server reported trouble for 5 s, although its clients were served",
        |run| run.of_liveness(|found| found.of_signals(|signals| signals.false_alarms)),
    )
    .of(Subject::CLIENTS)
    .taken_from(|run, _| run.basis_of_liveness(|found| &found.bases.health)),
    measure("needless-elections", "replicas that became primaries without a fault or an order", |run| {
        run.of_liveness(|found| count(found.needless_elections))
    })
    .harm("needless elections")
    .taken_from(|run, _| run.basis_of_liveness(|found| &found.bases.roles)),
    measure(
        "overload-after-trigger",
        "how long the nodes stayed overloaded after the last fault or spike",
        |run| run.of_liveness(|found| Amount::Time(found.overload_after_trigger)),
    )
    .in_time()
    .taken_from(|run, _| run.basis_of_liveness(|found| &found.bases.overload)),
    measure(
        "metastable-failures",
        "1 if that overload never ended, under a load that the nodes had carried before",
        |run| run.of_liveness(|found| count(found.is_metastable.into())),
    )
    .of(Subject::CLIENTS)
    .harm("metastable failures")
    .finding()
    .taken_from(|run, _| run.basis_of_liveness(|found| &found.bases.overload)),
    of_programs("possibly-lost-writes", "acknowledged writes of programs whose fate could not be followed")
        .harm("writes possibly lost"),
    of_programs("doubled-writes", "writes of programs that a retry applied a second time")
        .harm("writes doubled")
        .finding()
        .asking(Question::Retries),
    of_programs(
        "possibly-doubled-writes",
        "the same where the traffic leaves a doubt, as with a stream of equal INCRs",
    ),
    of_programs(
        SILENT_CONSUMERS,
        "programs that stopped listening to their queues, or to their channels, after a fault",
    )
    .harm("consumers silent")
    .asking(Question::Consumers)
    .only_in_simulator(),
    of_programs(
        "stopped-loops",
        "programs whose other periodic work ended at a fault, and goes on without faults",
    )
    .harm("loops stopped")
    .finding()
    .only_in_simulator(),
    of_programs("stranded-jobs", "jobs that programs claimed, but neither finished nor got again")
        .harm("jobs stranded")
        .finding(),
    of_programs("skipped-entries", "entries of streams that programs missed by reading from `$` again")
        .harm("entries skipped")
        .finding(),
    of_programs("lost-updates", "writes of programs that overwrote an update which they had not read")
        .harm("updates lost")
        .asking(Question::Updates),
    of_programs(
        "unended-outages",
        "programs whose last attempts still failed, seconds after all faults and failovers",
    )
    .harm("programs not served at the end")
    .finding(),
    of_programs("failed-connections", "attempts of programs to connect that were refused or given up")
        .only_in_simulator(),
    of_programs(
        "unjudged-traffic",
        "connections, commands, queues and locks of programs that could not be judged",
    ),
    measure(
        "failover",
        "the time from the fault, stall or order that ended a primary's service to its successor's first acknowledged write",
        |run| time_or_never(run.failovers().first().copied()),
    )
    .in_time()
    .counted("in the first failover; a planned hand-over does not count")
    .of(Subject::CLIENTS),
    measure("longest-failover", "the longest such time among all failovers of the run", |run| {
        time_or_never(run.failovers().iter().max().copied())
    })
    .in_time()
    .counted("a planned hand-over does not count")
    .of(Subject::CLIENTS),
    measure(
        "recovery",
        "the time from the end of the last fault until all nodes agree, have caught up, and serve writes",
        |run| time_or_never(run.record.recovery()),
    )
    .in_time()
    .counted("from the end of the last fault"),
    measure("promotions", "replicas that became primaries", |run| count(run.changes().promotions))
        .taken_from(basis::samples),
    measure("restarts", "processes that were started again", |run| count(run.record.restarts)),
    measure("full-resyncs", "full resynchronisations, apart from the initial ones", |run| {
        count(run.changes().full)
    })
    .taken_from(basis::samples),
    measure("partial-resyncs", "successful partial resynchronisations", |run| count(run.changes().partial))
        .taken_from(basis::samples),
    measure("refused-partial-resyncs", "partial resynchronisations that were refused", |run| {
        count(run.changes().refused)
    })
    .taken_from(basis::samples),
    measure("interrupted-full-resyncs", "snapshots that a replica did not receive completely", |run| {
        count(run.changes().interrupted)
    })
    .taken_from(basis::samples),
    measure("lag-p50", "the median time from a write at a primary until a replica has applied it", |run| {
        run.lag_quantile(0.5)
    })
    .in_time()
    .taken_from(|run, _| basis::lag(run, |lag| (0, lag.peak_at_most.map(|time| time.0)))),
    measure("lag-p99", "the 99th percentile of that time", |run| run.lag_quantile(0.99))
        .in_time()
        .taken_from(|run, _| basis::lag(run, |lag| (0, lag.peak_at_most.map(|time| time.0)))),
    measure("peak-lag", "the longest time that a replica lacked a write of its primary", |run| {
        run.exact_lag(|lag| Amount::Time(lag.peak))
    })
    .in_time()
    .counted("PINGs of an idle primary do not count")
    .taken_from(|run, _| basis::lag(run, |lag| (lag.peak.0, lag.peak_at_most.map(|time| time.0)))),
    measure("peak-lag-bytes", "the most bytes that a replica was behind its primary", |run| {
        run.exact_lag(|lag| Amount::Bytes(lag.peak_bytes))
    })
    .in_bytes()
    .taken_from(|run, _| basis::lag(run, |lag| (lag.peak_bytes, None))),
    measure("latency-p50-before", "the median latency of operations before the first fault", |run| {
        latency(&run.latencies().before, 0.5)
    })
    .in_time()
    .taken_from(|run, _| run.latencies().before.basis(0.5)),
    measure("latency-p99-before", "the 99th percentile of latency before the first fault", |run| {
        latency(&run.latencies().before, 0.99)
    })
    .in_time()
    .taken_from(|run, _| run.latencies().before.basis(0.99)),
    measure("latency-p50-during", "the median latency until the last fault ended", |run| {
        latency(&run.latencies().during, 0.5)
    })
    .in_time()
    .taken_from(|run, _| run.latencies().during.basis(0.5)),
    measure("latency-p99-during", "the 99th percentile of latency until the last fault ended", |run| {
        latency(&run.latencies().during, 0.99)
    })
    .in_time()
    .taken_from(|run, _| run.latencies().during.basis(0.99)),
    measure("latency-p50-after", "the median latency after the last fault", |run| {
        latency(&run.latencies().after, 0.5)
    })
    .in_time()
    .taken_from(|run, _| run.latencies().after.basis(0.5)),
    measure("latency-p99-after", "the 99th percentile of latency after the last fault", |run| {
        latency(&run.latencies().after, 0.99)
    })
    .in_time()
    .taken_from(|run, _| run.latencies().after.basis(0.99)),
    measure("unfinished-orders", "orders that no node accepted, and those behind them", |run| {
        count(run.record.unfinished_orders.len() as u64)
    }),
    measure("impossible-offsets", "offsets that decreased, or replicas ahead of their primary", |run| {
        count(run.impossible_offsets().len() as u64)
    })
    .taken_from(basis::samples),
    measure("peak-dataset", "the most memory of a node's dataset in any sample", |run| {
        Amount::Bytes(run.memory().peak_dataset)
    })
    .in_bytes()
    .taken_from(basis::samples_of_memory),
    measure("peak-backlog", "the longest replication backlog in any sample", |run| {
        Amount::Bytes(run.memory().peak_backlog)
    })
    .in_bytes()
    .taken_from(basis::samples_of_memory),
    measure(
        "peak-buffers",
        "the most memory of a node's buffers for replicas and clients in any sample",
        |run| match run.changes().full {
            0 => Amount::Bytes(run.memory().peak_buffers),
            _ => Amount::Bytes(run.scenario.buffers_in_full_sync(run.memory().peak_buffers)),
        },
    )
    .in_bytes()
    .taken_from(basis::samples_of_memory),
    measure("peak-bus-link", "the largest output buffer of a cluster bus link in any sample", |run| {
        Amount::Bytes(run.memory().peak_bus_link)
    })
    .in_bytes()
    .of(Subject::Cluster)
    .taken_from(basis::samples_of_memory),
    measure(
        "memory-limit-violations",
        "times that a node used more memory than its configuration allows",
        |run| count(run.memory().violations.len() as u64),
    )
    .taken_from(basis::samples_of_memory),
    measure("votes", "votes for replicas in elections of a cluster", |run| count(run.cluster().votes))
        .of(Subject::Cluster)
        .only_in_simulator(),
    measure("epoch", "the current epoch of the cluster at the end", |run| {
        run.cluster().final_membership.as_ref().map_or(Amount::Never, |rest| count(rest.epoch))
    })
    .of(Subject::Cluster)
    .at_the_end(),
    measure("moved-slots", "slots that belong to another shard than at the beginning", |run| {
        count(run.cluster().moved_slots)
    })
    .of(Subject::Cluster)
    .at_the_end(),
    measure("owner-conflicts", "pairs of nodes that name different owners of a slot at the end", |run| {
        count(run.cluster().owner_conflicts.len() as u64)
    })
    .of(Subject::Cluster)
    .at_the_end(),
    measure(
        "epoch-conflicts",
        "pairs of nodes that claimed a slot under the same configuration epoch",
        |run| count(run.cluster().epoch_conflicts.len() as u64),
    )
    .of(Subject::Cluster)
    .taken_from(basis::samples),
    measure("double-votes", "voters that voted for two candidates in one epoch", |run| {
        count(run.cluster().double_votes.len() as u64)
    })
    .of(Subject::Cluster)
    .only_in_simulator(),
    measure(
        "replication-cycles",
        "nodes that saw a cycle of replicas, or replicas of replicas at the end",
        |run| count(run.cluster().cycles.len() as u64),
    )
    .of(Subject::Cluster)
    .taken_from(|run, subject| basis::with_final_state(run, basis::samples(run, subject))),
    measure("false-suspicions", "nodes that were suspected after the cluster had recovered", |run| {
        count(run.cluster().false_suspicions.len() as u64)
    })
    .of(Subject::Cluster)
    .taken_from(|run, subject| basis::with_recovery(run, basis::samples(run, subject))),
    measure(
        "unexpected-members",
        "members of the cluster at the end with an ID that no node had at the beginning",
        |run| count(run.cluster().unexpected_members),
    )
    .of(Subject::Cluster)
    .at_the_end(),
    measure("members", "nodes of the cluster at the end", |run| count(run.cluster().members))
        .of(Subject::Cluster)
        .at_the_end(),
    measure("idle-primaries", "primaries without slots at the end", |run| {
        count(run.cluster().idle_primaries)
    })
    .of(Subject::Cluster)
    .at_the_end(),
    measure("stray-keys", "keys at a primary in slots that it does not own, at the end", |run| {
        count(run.record.stray_keys)
    })
    .of(Subject::Cluster)
    .at_the_end(),
    measure(
        "broken-promises",
        "operations that saw an effect before its cause, or data return or vanish",
        |run| run.operations(has_found_broken_promise),
    )
    .of(Subject::PROMISES)
    .must_be_zero("clients saw a state that no merging of their writes explains")
    .with_proof(|run| run.ids(has_found_broken_promise))
    .taken_from(basis::operations),
    measure("unexpected-errors", "transactions across slots that a server refused for their keys", |run| {
        run.operations(has_unexpected_error)
    })
    .of(Subject::SeveralSlots)
    .must_be_zero("operations got an error that their workload rules out")
    .with_proof(|run| run.ids(has_unexpected_error)),
    measure(
        "wrong-query-results",
        "queries whose result lacked an acknowledged write, or had a key twice",
        |run| run.operations(has_wrong_result),
    )
    .of(Subject::QUERIES)
    .harm("query results wrong")
    .with_proof(|run| run.ids(has_wrong_result))
    .taken_from(basis::operations),
    measure("conflicts", "the most writes at one node that met another site's write", |run| {
        count(run.most_of_sites(|site| site.conflicts))
    })
    .of(Subject::Sites)
    .taken_from(basis::samples),
    measure("reconciled-keys", "keys of which a site has recorded that a write may be lost", |run| {
        count(run.record.reconciled_keys)
    })
    .of(Subject::Sites),
    measure("excused", "lost writes, split pairs and broken promises of such keys", |run| {
        count(run.record.excuses.count(Excuse::ReconciledKey))
    })
    .of(Subject::Sites)
    .taken_from(basis::final_state),
    measure("site-copies", "the most datasets of other sites that replaced one node's", |run| {
        count(run.most_of_sites(|site| site.copies))
    })
    .of(Subject::Sites)
    .taken_from(basis::samples),
    measure(
        "site-lag",
        "the greatest age of a write that another site had not confirmed, of all samples",
        |run| Amount::Time(Nanos::from_millis(run.most_of_sites(|site| site.lag_ms))),
    )
    .of(Subject::Sites)
    .in_time()
    .taken_from(basis::samples),
    measure("site-log", "the largest log that a node kept for other sites in any sample", |run| {
        Amount::Bytes(run.most_of_sites(|site| site.log_bytes))
    })
    .of(Subject::Sites)
    .in_bytes()
    .taken_from(basis::samples),
    measure("site-memory", "the most that the log and the versions of a node took together", |run| {
        Amount::Bytes(run.most_of_sites(|site| site.log_bytes + site.version_bytes))
    })
    .of(Subject::Sites)
    .in_bytes()
    .taken_from(basis::samples),
    measure(
        "diverging-nodes",
        "pairs of nodes with different data at one offset of one replication ID",
        |run| count(run.diverging_nodes()),
    )
    .taken_from(basis::final_state),
];

/// The measures of the harm that the scenario's clients can suffer.
fn harms_in(scenario: &Scenario) -> impl Iterator<Item = &'static Measure> {
    MEASURES.iter().filter(|measure| measure.harm.is_some() && measure.is_in(scenario))
}

/// The measures that answer most questions about a failover of this scenario.
pub fn key_measures(scenario: &Scenario) -> impl Iterator<Item = &'static Measure> {
    let times = ["failover", "longest-outage", "recovery"].into_iter().filter_map(measure_by_name);
    harms_in(scenario).chain(times.filter(|measure| measure.is_in(scenario)))
}

pub fn measure_by_name(name: &str) -> Option<&'static Measure> {
    MEASURES.iter().find(|measure| measure.name == name)
}

fn transactions_of(anomalies: &[TransactionAnomaly]) -> Vec<OpId> {
    anomalies.iter().flat_map(|anomaly| anomaly.transactions.clone()).collect()
}

fn is_job(operation: &Operation) -> bool {
    operation.action == Action::Put
        || operation.action == Action::Append && operation.key.starts_with("stream:")
}

fn is_refused(operation: &Operation) -> bool {
    matches!(operation.outcome, Outcome::Refused(_)) && !operation.is_served()
}

/// `Never` if that phase had no operation, or only refused ones.
fn latency(phase: &Latencies, q: f64) -> Amount {
    time_or_never(phase.quantile(q))
}

fn longest(outages: &Outages) -> Amount {
    time_or_never(outages.longest.as_ref().map(Outage::length))
}

fn operations_of_longest(outages: &Outages) -> Vec<OpId> {
    outages.longest.as_ref().map(|longest| longest.operations.clone()).unwrap_or_default()
}

fn is_undecided(verdict: &Linearizability) -> bool {
    matches!(verdict, Linearizability::Undecided { .. })
}

fn first_unexplained(verdict: &Linearizability) -> Option<OpId> {
    match verdict {
        Linearizability::Violated { first_unexplained: stuck } => Some(*stuck),
        _ => None,
    }
}

fn count(number: u64) -> Amount {
    Amount::Count(number)
}

fn time_or_never(time: Option<Nanos>) -> Amount {
    time.map_or(Amount::Never, Amount::Time)
}

fn has_found_broken_promise(operation: &Operation) -> bool {
    matches!(&operation.outcome, Outcome::Refused(reason) if reason.starts_with(BROKEN_PROMISE))
}

fn has_unexpected_error(operation: &Operation) -> bool {
    operation.unexpected_error().is_some()
}

fn has_wrong_result(operation: &Operation) -> bool {
    matches!(&operation.outcome, Outcome::Refused(reason) if reason.starts_with(WRONG_RESULT))
}
