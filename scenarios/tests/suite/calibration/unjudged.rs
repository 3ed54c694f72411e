//! For every measure, a run that cannot tell its value. The measure must not report one, and must not meet a bound.

use squall_clock::Mono;
use squall_runner::measures::judged_share::why_inconclusive;
use squall_runner::measures::unmet_expectations;
use squall_runner::run::run_record::RunRecord;
use squall_scenarios::{Detail, MEASURES, Measures, Report, RunOptions};
use squall_sim::Outcome;
use squall_testkit::in_parallel;

use super::clusters::cluster;
use super::liveness::{STREAM, overload};
use super::programs::{deaf, restart};
use super::{Calibration, lasting, read};

/// A run, and the names of the measures that it cannot judge, with spaces between them.
struct BlindRun {
    run: Calibration,
    measures: &'static str,
}

impl Calibration {
    fn cannot_judge(self, measures: &'static str) -> BlindRun {
        BlindRun { run: self, measures }
    }
}

impl BlindRun {
    /// The measures that claim to know their value.
    fn errors(&self) -> Vec<String> {
        let text = self.run.text();
        let (scenario, run) = self.run.play();
        let report = Report::new("calibration", &scenario, 1, &run, Detail::Full);
        let json = report.to_json(None);
        let mut errors = Vec::new();
        for measure in self.measures.split_whitespace() {
            let reading = report.measures.reading(measure);
            let has_doubt = json["taken_from"][measure]["doubt"].is_string();
            if !(json["measures"][measure].is_null() || has_doubt && reading.is_lower_bound()) {
                errors.push(format!("{measure} is {reading:?}, in\n{text}"));
            }
            let bounded = read(
                &text.replace("expect = []", &format!("expect = [{{ measure = '{measure}', at_most = 0 }}]")),
            );
            let measures = Measures::compute(&bounded, &run.outcome, |name| name == measure);
            if unmet_expectations(&bounded, &measures).is_empty()
                && why_inconclusive(&bounded, &measures).is_none()
            {
                errors.push(format!("{measure} meets a bound, in\n{text}"));
            }
        }
        errors
    }
}

/// The client `x1` has this work, and never reaches the node. Another client is served, so that the run recovers.
fn cut_off(work: &str) -> Calibration {
    lasting(1)
        .line("faults.permanent = true")
        .alone()
        .client("x", &format!("timeout = '100ms', {work}"))
        .writer()
        .entry("fault", "at = '0s', fault = 'partition', left = ['x1'], right = ['a']")
}

fn of_clients_that_are_never_served() -> Vec<BlindRun> {
    vec![
        cut_off("kind = 'appends'")
            .cannot_judge("lost-writes lost-window oldest-lost-write longest-outage longest-write-outage failover \
                 longest-failover"),
        cut_off("kind = 'registers', reads = 0.5").cannot_judge(
            "stale-reads stale-read-share stalest-read non-monotonic-reads read-your-writes-violations non-linearizable-keys",
        ),
        cut_off("kind = 'counters', reads = 0.5, in_flight = 2").cannot_judge("withdrawn-reads reordered-requests"),
        cut_off("kind = 'transactions'").cannot_judge("atomicity-violations"),
        cut_off("kind = 'list-append'").cannot_judge("dependency-cycles transaction-anomalies"),
        cut_off("kind = 'queues', reads = 0.5").cannot_judge("missing-deliveries repeated-deliveries"),
        cut_off("kind = 'reliable-queues', reads = 0.5").cannot_judge("repeated-claims"),
        cut_off("kind = 'channels'").cannot_judge(
            "missed-messages missed-after-recovery repeated-messages reordered-messages longest-subscription-gap",
        ),
        cut_off("kind = 'fenced-locks'")
            .cannot_judge("mutual-exclusion-violations longest-lock-overlap fencing-violations"),
        cut_off("kind = 'rate-limits'").cannot_judge("rate-limit-violations"),
        cut_off("kind = 'queries'").cannot_judge("wrong-query-results"),
        cut_off("kind = 'promises'").cannot_judge("broken-promises"),
        lasting(2)
            .alone()
            .writer()
            .fault(500, 500, "pause", "node = 'observer'")
            .tampered(|record| {
                record.history.iter_mut().for_each(|it| it.outcome = Outcome::Unknown("timeout".to_owned()));
            })
            .cannot_judge(
                "latency-p50-before latency-p99-before latency-p50-during latency-p99-during latency-p50-after \
                 latency-p99-after",
            ),
    ]
}

fn of_liveness() -> Vec<BlindRun> {
    vec![
        // A link that loses segments may delay any reply, and any heartbeat.
        lasting(1)
            .with_replica()
            .line("sentinel = [{}]\nlinks.loss = 0.001\ncpu_speed = 1.0")
            .client("w", "kind = 'appends', proxy = true")
            .cannot_judge("late-replies needless-elections overtaken-writes"),
        // The load ends three seconds after the pause, and the overload might have ended soon after that.
        lasting(5)
            .alone()
            .client("w", STREAM)
            .fault(1_900, 100, "pause", "node = 'a'")
            .tampered(|record| overload(record, 20..usize::MAX))
            .cannot_judge("metastable-failures overload-after-trigger"),
    ]
}

/// The clients are served, but the nodes do not agree again. So nobody reads their data at the end.
fn of_runs_that_do_not_recover() -> Vec<BlindRun> {
    let split = |work: &str| {
        lasting(1).with_replica().client("w", &format!("rate = 5, {work}")).order(
            500,
            "promote",
            "node = 'b'",
        )
    };
    vec![
        split("kind = 'transactions'")
            .cannot_judge("recovery lost-writes resurrected-writes atomicity-violations diverging-nodes"),
        split(&STREAM.replace("rate = 10, ", "")).cannot_judge("reordered-requests"),
        split("kind = 'appends', proxy = true").line("cpu_speed = 1.0").cannot_judge("overtaken-writes"),
        split("kind = 'channels', write_to = ['a'], read_from = ['b']").cannot_judge("missed-after-recovery"),
        lasting(1).line("cluster.primaries = 2").send(500, "a1", "CLUSTER DELSLOTS 0").cannot_judge(
            "epoch moved-slots owner-conflicts replication-cycles false-suspicions unexpected-members members \
             idle-primaries stray-keys",
        ),
        lasting(1).with_sites().tampered(|record| record.final_data = None).cannot_judge("excused"),
    ]
}

fn of_runs_without_samples() -> Vec<BlindRun> {
    vec![
        lasting(1).with_replica().writer().tampered(|record| record.samples.clear()).cannot_judge(
            "promotions full-resyncs partial-resyncs refused-partial-resyncs interrupted-full-resyncs \
             impossible-offsets",
        ),
        lasting(1)
            .with_sites()
            .tampered(|record| record.samples.clear())
            .cannot_judge("conflicts site-copies site-lag site-log site-memory"),
        cluster().tampered(|record| record.samples.clear()).cannot_judge("epoch-conflicts"),
        cluster()
            .line("observe.digest_every = '1h'")
            .cannot_judge("peak-dataset peak-backlog peak-buffers peak-bus-link memory-limit-violations"),
    ]
}

/// The record of a run in the simulator stands in for one of `squall real`.
fn with_real_processes(run: Calibration) -> Calibration {
    // A run that is played only for its verdict does not record the exact times of offsets either.
    run.with_options(|| RunOptions::verdict(1)).tampered(|record| record.is_in_real_time = true)
}

fn of_real_processes() -> Vec<BlindRun> {
    vec![
        with_real_processes(lasting(1).with_replica().client("w", STREAM)).cannot_judge(
            "lag-p50 lag-p99 peak-lag peak-lag-bytes hidden-outages unjudged-outages false-alarms",
        ),
        with_real_processes(cluster()).cannot_judge("votes double-votes"),
    ]
}

/// These measures merely count what the testbed itself has done or received. Only a run that never began lacks them.
fn of_runs_that_never_begin() -> Vec<BlindRun> {
    let abort = |record: &mut RunRecord| {
        record.abort_reason = Some("the nodes did not start".to_owned());
        record.phase_end = Mono(0);
    };
    vec![
        lasting(1)
            .with_replica()
            .line("server.masterauth = 'wrong'")
            .client("r", "kind = 'registers', reads = 0.5, in_flight = 2")
            .client("q", "kind = 'queues', reads = 0.5")
            .client("c", "kind = 'channels'")
            .client("f", "kind = 'fenced-locks'")
            .client("l", "kind = 'rate-limits'")
            .client("u", "kind = 'appends', proxy = true, own_user = true")
            .client("x", "kind = 'cross-slot-transactions', proxy = true")
            .cannot_judge(
                "acknowledged-writes refused-operations unknown-operations unsent-operations denied-operations reads \
                 acknowledged-jobs deliveries received-messages acquired-locks fenced-writes admitted-requests \
                 availability unexpected-errors undecided-keys unjudged-replies restarts unfinished-orders",
            ),
        lasting(1).with_sites().tampered(abort).cannot_judge("reconciled-keys"),
    ]
}

fn of_programs() -> Vec<BlindRun> {
    vec![
        // No checker can read a connection that carries the output of MONITOR.
        lasting(1).alone().program("100 a MONITOR").cannot_judge(
            "possibly-lost-writes possibly-doubled-writes stranded-jobs skipped-entries lost-updates unended-outages \
             unjudged-traffic acknowledged-writes",
        ),
        deaf().program("150+100*10 a INCR n; 1500 a close; 1600+100*5 a INCR n").cannot_judge("doubled-writes"),
        restart("crash")
            .tampered(|record| record.final_datasets.clear())
            .program("50+100*5 a SET k# v")
            .cannot_judge("lost-writes lost-window"),
        lasting(1)
            .with_replica()
            .apart("200ms")
            .program("500 a SADD s x; 600 b SMEMBERS s")
            .cannot_judge("stale-reads stalest-read"),
        // The lock is taken by a script of an unknown form.
        lasting(1)
            .alone()
            .program("100 a EVAL return~redis.call('set',KEYS[1],1,'NX') 1 order; 200 a DEL order")
            .cannot_judge("mutual-exclusion-violations longest-lock-overlap"),
        deaf()
            .program("100 a RPUSH q x; 1100 a LRANGE q 0 9; 1100 a LTRIM q 10 -1; 1300 a close")
            .cannot_judge("missing-deliveries"),
        // The program ends too soon to tell whether it would have subscribed again.
        restart("crash").program("100 a SUBSCRIBE news; 5000 a PING").cannot_judge("silent-consumers"),
        with_real_processes(lasting(1).alone().program("100 a SET k v"))
            .cannot_judge("silent-consumers stopped-loops failed-connections"),
    ]
}

fn all() -> Vec<BlindRun> {
    let parts = [
        of_clients_that_are_never_served(),
        of_liveness(),
        of_runs_that_do_not_recover(),
        of_runs_without_samples(),
        of_real_processes(),
        of_runs_that_never_begin(),
    ];
    parts.into_iter().flatten().collect()
}

#[test]
fn every_measure_has_a_run_that_cannot_judge_it() {
    let runs = all().into_iter().chain(of_programs());
    let tested: Vec<&str> = runs.flat_map(|run| run.measures.split_whitespace()).collect();
    let missing: Vec<&str> =
        MEASURES.iter().map(|one| one.name).filter(|name| !tested.contains(name)).collect();
    assert!(missing.is_empty(), "no run leaves these unjudged: {missing:?}");
}

#[test]
#[ignore = "slow"]
fn no_measure_has_a_value_that_its_run_cannot_tell() {
    let errors = in_parallel(all(), |run| run.errors()).concat();
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}

#[test]
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
#[ignore = "slow, and needs ptrace and Python"]
fn no_measure_has_a_value_that_the_traffic_of_programs_cannot_tell() {
    crate::guests::require("python3 -V");
    let errors = in_parallel(of_programs(), |run| run.errors()).concat();
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}

/// The replica is cut off for two seconds, and samples are 100 ms apart. So the peak lies between 1.7 s and 4.2 s.
#[test]
fn samples_of_the_lag_decide_only_a_limit_beyond_their_bounds() {
    let pair =
        lasting(4).with_replica().writer().fault(500, 2_000, "partition", "left = ['a'], right = ['b']");
    let pair = with_real_processes(pair.line("observe.every = '100ms'"));
    let (_, run) = pair.play();
    let lag = squall_runner::measures::lag::Lag::of(&run.outcome);
    let between = lag.peak.as_millis() + 1;
    for (measure, limit, verdict) in [
        ("peak-lag", "at_most = '1s'", "FAILED"),
        ("peak-lag", "at_least = '5s'", "FAILED"),
        ("peak-lag", "at_least = '1s', at_most = '5s'", "passed"),
        ("peak-lag", &format!("at_most = '{between}ms'"), "INCONCLUSIVE"),
        ("peak-lag", &format!("at_least = '{between}ms'"), "INCONCLUSIVE"),
        ("lag-p99", "at_most = '5s'", "passed"),
        ("lag-p99", "at_most = '1s'", "INCONCLUSIVE"),
        ("peak-lag-bytes", "at_most = '100b'", "FAILED"),
        ("peak-lag-bytes", "at_most = '1mb'", "INCONCLUSIVE"),
    ] {
        let bound = format!("expect = [{{ measure = '{measure}', {limit} }}]");
        let scenario = read(&pair.text().replace("expect = []", &bound));
        let report = Report::new("calibration", &scenario, 1, &run, Detail::Full);
        assert!(report.verdict().starts_with(verdict), "{bound}: {report}");
    }
}

/// Any of the five writes may be lost. That fits into a count of five, but says nothing about a time.
#[test]
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
#[ignore = "needs ptrace and Python"]
fn only_a_count_has_room_for_the_unjudged_cases_of_programs() {
    crate::guests::require("python3 -V");
    let untraced =
        restart("crash").tampered(|record| record.final_datasets.clear()).program("50+100*5 a SET k# v");
    let (_, run) = untraced.play();
    for (measure, limit, passes) in
        [("lost-writes", "5", true), ("lost-writes", "4", false), ("lost-window", "'1ms'", false)]
    {
        let bound = format!("expect = [{{ measure = '{measure}', at_most = {limit} }}]");
        let scenario = read(&untraced.text().replace("expect = []", &bound));
        let report = Report::new("calibration", &scenario, 1, &run, Detail::Full);
        assert_eq!((report.passed(), report.is_inconclusive()), (passes, !passes), "{bound}: {report}");
    }
}
