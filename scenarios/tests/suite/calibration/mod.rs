//! Every measure is calibrated: in a scenario whose true value is known by construction, it reports that value.
//! [`unjudged`] has the other side, a run in which the measure has no value. [`excuses`] tests each excuse from both sides.
//!
//! Links take exactly 1 ms, and most clients send a request every 100 ms. So a second holds exactly ten requests of a
//! client, wherever in the first 100 ms it begins. Where that beginning matters, the truth is a range. A correct server
//! violates no invariant, so the operator tampers with the data, or the test with the record of the run.

mod clients;
mod clusters;
mod excuses;
mod liveness;
mod managed_clusters;
mod programs;
mod servers;
mod unjudged;

use std::fmt::Write;
use std::ops::RangeInclusive;

use squall_runner::measures::unmet_expectations;
use squall_runner::run::run_record::RunRecord;
use squall_runner::run::simulation::record;
use squall_scenarios::{Amount, MEASURES, Measures, RunOptions, Scenario, SquallRules};
use squall_sim::Run;
use squall_testkit::in_parallel;

/// A scenario, and the true values of some measures in it.
struct Calibration {
    /// The entries of each list of the scenario file, and its other lines.
    lists: Vec<(&'static str, String)>,
    lines: String,
    options: fn() -> RunOptions,
    tamper: Box<dyn Fn(&mut RunRecord) + Send>,
    truths: Vec<(&'static str, Truth)>,
}

/// Counts, bytes, nanoseconds or billionths.
type Truth = Box<dyn Fn(&RunRecord) -> RangeInclusive<u64> + Send>;

/// Faults and orders happen for this long. Clients go on until a write after that has been acknowledged.
fn lasting(seconds: u64) -> Calibration {
    let lines = format!(
        "links.latency = '1ms'\nserver.save = ''\nserver.repl-diskless-sync-delay = 0\nfaults.duration = '{seconds}s'\nrecovery.within = '30s'\n"
    );
    let options = || RunOptions { seed: 1, ..RunOptions::default() };
    Calibration { lists: Vec::new(), lines, options, tamper: Box::new(|_| {}), truths: Vec::new() }
}

fn read(text: &str) -> Scenario {
    Scenario::read("calibration", text, &SquallRules).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn millis(range: RangeInclusive<u64>) -> RangeInclusive<u64> {
    range.start() * 1_000_000..=range.end() * 1_000_000
}

/// A range of shares, from percentages.
fn percent(range: RangeInclusive<f64>) -> RangeInclusive<u64> {
    (range.start() * 1e7) as u64..=(range.end() * 1e7) as u64
}

impl Calibration {
    fn line(mut self, line: &str) -> Calibration {
        let _ = writeln!(self.lines, "{line}");
        self
    }

    fn entry(mut self, list: &'static str, fields: &str) -> Calibration {
        self.lists.push((list, format!("{{ {fields} }}")));
        self
    }

    /// The node `a`.
    fn alone(self) -> Calibration {
        self.entry("node", "name = 'a'")
    }

    /// `a`, and its replica `b`.
    fn with_replica(self) -> Calibration {
        self.alone().entry("node", "name = 'b', replica_of = 'a'")
    }

    /// The sites `fra` and `nyc`, with the nodes `a` and `b`.
    fn with_sites(self) -> Calibration {
        self.entry("site", "name = 'fra', nodes = ['a']").entry("site", "name = 'nyc', nodes = ['b']")
    }

    /// The latency of all links.
    fn with_latency(self, latency: &str) -> Calibration {
        let lines = self.lines.replace("links.latency = '1ms'", &format!("links.latency = '{latency}'"));
        Calibration { lines, ..self }
    }

    /// The latency between `a` and `b`.
    fn apart(self, latency: &str) -> Calibration {
        self.entry("zone", "name = 'near', machines = ['a']")
            .entry("zone", "name = 'far', machines = ['b']")
            .entry("route", &format!("between = ['near', 'far'], link.latency = '{latency}'"))
    }

    fn client(self, name: &str, work: &str) -> Calibration {
        self.entry("clients", &format!("name = '{name}', work = {{ {work} }}"))
    }

    /// The client `w1`, which appends ten times a second. It also lets the run end at once after its time.
    fn writer(self) -> Calibration {
        self.client("w", "kind = 'appends', rate = 10, timeout = '300ms'")
    }

    fn fault(self, at_ms: u64, lasting_ms: u64, kind: &str, fields: &str) -> Calibration {
        self.entry("fault", &format!("at = '{at_ms}ms', for = '{lasting_ms}ms', fault = '{kind}', {fields}"))
    }

    fn order(self, at_ms: u64, kind: &str, fields: &str) -> Calibration {
        self.entry("operator", &format!("at = '{at_ms}ms', do = '{kind}', {fields}"))
    }

    fn send(self, at_ms: u64, node: &str, command: &str) -> Calibration {
        let arguments: Vec<&str> = command.split(' ').collect();
        self.order(at_ms, "send", &format!("node = '{node}', words = {arguments:?}"))
    }

    fn script(self, at_ms: u64, node: &str, script: &str) -> Calibration {
        self.order(at_ms, "send", &format!("node = '{node}', words = ['EVAL', {script:?}, '0']"))
    }

    fn tampered(self, tamper: impl Fn(&mut RunRecord) + Send + 'static) -> Calibration {
        Calibration { tamper: Box::new(tamper), ..self }
    }

    fn with_options(self, options: fn() -> RunOptions) -> Calibration {
        Calibration { options, ..self }
    }

    /// Lets the run fail unless the measure is zero.
    fn forbidding(self, measure: &str) -> Calibration {
        self.entry("expect", &format!("measure = '{measure}', at_most = 0"))
    }

    fn exactly(self, measure: &'static str, truth: u64) -> Calibration {
        self.within(measure, truth..=truth)
    }

    fn within(mut self, measure: &'static str, truth: RangeInclusive<u64>) -> Calibration {
        self.truths.push((measure, Box::new(move |_| truth.clone())));
        self
    }

    /// For a truth that depends on which requests a client has drawn.
    fn equal_to_count(mut self, measure: &'static str, count: fn(&RunRecord) -> u64) -> Calibration {
        self.truths.push((measure, Box::new(move |record| count(record)..=count(record))));
        self
    }

    fn text(&self) -> String {
        let mut text = self.lines.clone();
        for list in
            ["node", "site", "zone", "route", "clients", "program", "fault", "operator", "backup", "expect"]
        {
            let entries =
                self.lists.iter().filter(|(name, _)| *name == list).map(|(_, entry)| entry.as_str());
            let _ = writeln!(text, "{list} = [{}]", entries.collect::<Vec<_>>().join(", "));
        }
        text
    }

    /// Plays the scenario, and tampers with its record.
    fn play(&self) -> (Scenario, Run<RunRecord>) {
        let text = self.text();
        let scenario = read(&text);
        let mut run =
            record(&scenario, (self.options)()).unwrap_or_else(|failure| panic!("{failure}\n{text}"));
        (self.tamper)(&mut run.outcome);
        (scenario, run)
    }

    /// The measures that report something else than the truth.
    fn errors(&self) -> Vec<String> {
        let text = self.text();
        let (scenario, Run { outcome: record, .. }) = self.play();
        let measures = Measures::compute(&scenario, &record, |_| true);
        let errors = self.truths.iter().filter_map(|(measure, truth)| {
            let (reported, truth) = (measures.get(measure), truth(&record));
            assert!(*truth.start() > 0, "a measure that is always zero would pass as {measure}");
            let is_right = reported.number().is_some_and(|number| truth.contains(&number));
            (!is_right).then(|| format!("{measure} is {reported:?}, but the truth is {truth:?}"))
        });
        let unnamed =
            programs::HARMS.iter().filter(|harm| self.truths.iter().all(|(measure, _)| measure != *harm));
        // A measure may lack a value only in a calibration that has traffic which is not judged.
        let has_doubt = ["unjudged-traffic", "possibly-doubled-writes"]
            .iter()
            .any(|name| measures.get(name).is_suspect());
        let is_quiet = |amount| amount == Amount::Count(0) || has_doubt && amount == Amount::NotJudged;
        let alarms = unnamed.filter(|harm| !scenario.programs.is_empty() && !is_quiet(measures.get(harm)));
        let alarms = alarms.map(|harm| format!("{harm} is {:?}, but the truth is 0", measures.get(harm)));
        errors.chain(alarms).map(|error| format!("{error}, in\n{text}")).collect()
    }
}

fn all() -> Vec<Calibration> {
    let parts = [
        clients::of_requests(),
        clients::of_reads(),
        clients::of_transactions(),
        clients::of_queues_and_channels(),
        clients::of_locks_and_limits(),
        liveness::all(),
        servers::of_replication(),
        servers::of_memory(),
        servers::of_sites(),
        clusters::of_members(),
        clusters::of_invariants(),
    ];
    parts.into_iter().flatten().collect()
}

#[test]
fn every_measure_has_a_calibration() {
    let calibrated: Vec<&str> = all()
        .iter()
        .chain(&programs::all())
        .flat_map(|one| &one.truths)
        .map(|(measure, _)| *measure)
        .collect();
    let missing: Vec<&str> =
        MEASURES.iter().map(|one| one.name).filter(|name| !calibrated.contains(name)).collect();
    assert!(missing.is_empty(), "without a calibration: {missing:?}");
}

#[test]
fn every_measure_reports_the_truth() {
    let errors = in_parallel(all(), |calibration| calibration.errors()).concat();
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}

#[test]
fn an_expectation_bounds_the_lag_of_one_replica() {
    let bound = |replica| format!("measure = 'lag-p50', replica = '{replica}', at_most = '5ms'");
    let calibration = lasting(2).with_replica().apart("20ms").entry("node", "name = 'c', replica_of = 'a'");
    let (scenario, run) =
        calibration.writer().entry("expect", &bound("b")).entry("expect", &bound("c")).play();
    let measures = Measures::compute(&scenario, &run.outcome, |_| true);
    assert_eq!(measures.of_replica("c", "lag-p50").amount.number(), Some(1_000_000));
    let unmet = Vec::from_iter(unmet_expectations(&scenario, &measures).into_iter().map(|(text, _)| text));
    assert_eq!(unmet, ["lag-p50 of b is 20.000 ms; at most 5.000 ms expected"]);
}

#[test]
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
#[ignore = "slow, and needs ptrace and Python"]
fn every_measure_reports_the_truth_about_programs() {
    crate::guests::require("python3 -V");
    let errors =
        in_parallel(squall_testkit::sample(8, programs::all()), |calibration| calibration.errors()).concat();
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}
