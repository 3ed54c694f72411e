//! Collects the recordings and verdicts of a campaign into its outcome. The order in which they arrive does not matter.
//!
//! An *alarm* is one fault that has broken a rule. All alarms with the same rule and function, their *cause*, make
//! one *finding*, which has a *location* for each of their lines. The `ledger` counts which source lines were judged.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Options;
use super::ledger::{Ledger, Place, TESTS};
use crate::finding::{Cause, Finding, Location, Rule, Selector};
use crate::outcome::{Coverage, FAULTS, FailedTest, Outcome, TOO_MANY_REQUESTS, TOO_MUCH_DATA, port_hint};
use crate::plan::{Candidate, Sites};
use crate::recording::{Recording, TestStatus};
use crate::rules::Verdict;

const NO_PLUGIN: &str = "no test runner has loaded its plugin, so races, doubled writes, silent failures and partial \
                         operations were not looked for. There are plugins for pytest, unittest, Django, jest from \
                         version 24, vitest from 1.6, mocha from 6 and node:test, which load through PYTHONPATH and \
                         NODE_OPTIONS. For any other command, \
                         ask for the remaining rules: --only missing-ttl --only foreign-unlock --only stall";
/// The tests have not been run without Squall, so nothing here can tell whose fault their failure is.
const TESTS_FAIL: &str = "a test fails without faults under Squall. If it passes without Squall, the cause lies in \
                          Squall or in the surroundings that it gives the test, and not in your suite";
/// How Node.js and Python report a socket that the simulator has refused.
const NO_IPV6_ERRORS: [&str; 2] = ["EAFNOSUPPORT", "Address family not supported"];
const NO_IPV6: &str = "a failing test seems to need IPv6, which the simulator lacks. Let its server listen at 127.0.0.1 \
                       in place of `::`, or give --mode direct.";

#[derive(Default)]
pub(super) struct Tally {
    pub(super) outcome: Outcome,
    pub(super) ledger: Ledger,
    /// What the command does after its runner, if that could hide a failure.
    pub(super) sequel: Option<String>,
    /// By their cause: the alarms, each with the position of its target in the plan.
    alarms: BTreeMap<Cause, Vec<(usize, Finding)>>,
    /// The signatures of the requests before which a race has done harm.
    raced: BTreeSet<Arc<str>>,
    operations_with_faults: BTreeSet<(usize, String)>,
    /// By test and request: the number of its commands.
    requests_with_faults: BTreeMap<(usize, usize), usize>,
    /// The functions and client libraries that have sent a request.
    functions: BTreeSet<String>,
    commands_sent: usize,
    /// The tests for which the time has not sufficed, which need the simulator, or in which the plugin has failed.
    tests_left_out: usize,
    /// The local ports at which failed tests have found nobody listening.
    refused_ports: BTreeSet<u16>,
}

impl Tally {
    /// The first line of `error` is its message, and any further ones are its traceback.
    pub(super) fn add_failure(&mut self, test: &str, error: &str, printed: &[String]) {
        let mut lines = error.lines().map(str::to_owned);
        let message = lines.next().unwrap_or_default();
        let output: Vec<String> = printed.iter().cloned().chain(lines).collect();
        let lacks_ipv6 = |line: &String| NO_IPV6_ERRORS.iter().any(|words| line.contains(words));
        if lacks_ipv6(&message) || output.iter().any(lacks_ipv6) {
            self.outcome.notes.insert(NO_IPV6.to_owned());
        }
        self.outcome.failed_tests.push(FailedTest { test: test.to_owned(), message, output });
    }

    pub(super) fn leave_out(&mut self, test: &str, reason: &str) {
        self.tests_left_out += 1;
        self.ledger.omit(1, TESTS, reason, Some(Place::Named(test.to_owned())));
    }

    /// Returns whether its test has passed.
    pub(super) fn add_recording(&mut self, recording: &Recording) -> bool {
        let test = &recording.test.id;
        match &recording.status {
            TestStatus::Passed => self.count_requests(recording),
            TestStatus::Skipped => {
                self.ledger.omit(1, TESTS, "the runner skips them", Some(Place::Named(test.clone())));
            }
            TestStatus::NeedsSimulator => {
                let reason = "they need servers of their own, which only the simulator lets them reach";
                self.leave_out(test, reason);
            }
            TestStatus::PluginFailed(reason) => self.leave_out(test, reason),
            TestStatus::Failed(error) => self.add_failure(test, error, &recording.output),
            TestStatus::Unfinished => self.add_failure(test, "it does not end", &recording.output),
        }
        // A suite may also skip its tests if it finds no server.
        if recording.status != TestStatus::Passed {
            self.refused_ports.extend(&recording.refused_ports);
        }
        recording.status == TestStatus::Passed
    }

    fn count_requests(&mut self, recording: &Recording) {
        self.ledger.add_recording(recording);
        let coverage = &mut self.outcome.coverage;
        coverage.tests_recorded += 1;
        let all: usize = recording.requests.iter().map(|request| request.data_commands().count()).sum();
        self.commands_sent += all;
        let operations = recording.operations.iter().filter(|operation| !operation.requests.is_empty());
        let own = operations.clone().flat_map(|operation| recording.requests_of(operation));
        let of_operations: usize = own.map(|request| request.data_commands().count()).sum();
        coverage.operations += operations.count();
        coverage.commands += if recording.has_plugin { of_operations } else { all };
        coverage.tests_with_operations += usize::from(of_operations > 0);
        for request in &recording.requests {
            self.functions.extend(request.origin.frames.iter().map(|frame| frame.function.clone()));
            self.functions.insert(request.origin.client.clone());
        }
    }

    pub(super) fn add_verdict(&mut self, position: usize, candidate: &Candidate, verdict: Verdict) {
        let subject = candidate.subject();
        match verdict {
            // A missing verdict takes its lines out of the judged share. An unsuitable second client does not,
            // since it was only an additional partner for a race.
            Verdict::NotJudged(reason) => return self.add_missing_verdict(candidate, reason),
            Verdict::Unsuitable(reason) => return self.omit_faults(1, candidate, reason),
            Verdict::Passed(reason) => *self.outcome.coverage.passes.entry(reason.id()).or_default() += 1,
            Verdict::Remark(text) => {
                self.outcome.notes.insert(text);
            }
            Verdict::Alarm(finding) => {
                if finding.cause.rule == Rule::Race {
                    self.raced.insert(Arc::clone(&subject.label.signature));
                }
                self.alarms.entry(finding.cause.clone()).or_default().push((position, *finding));
            }
        }
        let coverage = &mut self.outcome.coverage;
        *coverage.faults.entry(candidate.point.kind.fault_name()).or_default() += 1;
        coverage.rules.extend(candidate.point.kind.rules());
        self.ledger.add_verdict(subject);
        self.operations_with_faults.extend(subject.label.operation.clone().map(|id| (candidate.test, id)));
        // The commands outside of operations are not in the total either.
        if subject.label.operation.is_some() || !candidate.recording.has_plugin {
            let commands = subject.data_commands().count();
            self.requests_with_faults.insert((candidate.test, candidate.point.request), commands);
        }
    }

    pub(super) fn knows(&self, finding: &Finding) -> bool {
        self.alarms.contains_key(&finding.cause)
    }

    pub(super) fn has_race_at(&self, candidate: &Candidate) -> bool {
        self.raced.contains(&candidate.subject().label.signature)
    }

    /// Counts faults without a verdict that cast no doubt on their line, which has had the same kind of fault otherwise.
    pub(super) fn omit_faults(&mut self, count: usize, candidate: &Candidate, reason: &str) {
        let place = self.ledger.place_of(candidate.subject());
        self.ledger.omit(count, FAULTS, reason, Some(place));
    }

    pub(super) fn add_missing_verdict(&mut self, candidate: &Candidate, reason: &str) {
        self.ledger.add_missing_verdict([candidate.subject(), candidate.neighbour()], reason);
    }

    pub(super) fn finish(mut self, options: &Options, sites: &Sites) -> Outcome {
        let only = &options.only;
        self.outcome.failed_tests.sort_by(|one, other| one.test.cmp(&other.test));
        if self.outcome.inconclusive.is_none() {
            self.outcome.inconclusive = self.doubt(only);
        }
        if self.outcome.inconclusive.is_some() {
            self.outcome.notes.extend(port_hint(&self.refused_ports));
        }
        let balance = self.ledger.balance(sites, only);
        let mut outcome = self.outcome;
        outcome.omissions = balance.omissions;
        outcome.coverage = Coverage {
            lines: balance.lines,
            lines_with_faults: balance.lines_with_faults,
            lines_judged: balance.lines_judged,
            tests_left_out: self.tests_left_out,
            operations_with_faults: self.operations_with_faults.len(),
            commands_with_faults: self.requests_with_faults.values().sum(),
            ..outcome.coverage
        };
        outcome.gaps = balance.gaps;
        outcome.floor = outcome.inconclusive.is_none().then_some(options.min_judged_percent);
        outcome.apply_floor();
        let is_selected = |finding: &Finding| finding.is_selected_by(only);
        outcome.findings = self.alarms.into_values().map(merged).filter(is_selected).collect();
        outcome.findings.sort_by_key(Finding::severity);
        outcome
    }

    /// Why the absence of findings would prove nothing, whatever share of the lines has been judged.
    fn doubt(&self, only: &[Selector]) -> Option<String> {
        let Outcome { coverage, runner, failed_tests, .. } = &self.outcome;
        let has_omitted_faults = self.ledger.has_omission(|unit, _| unit == FAULTS);
        let mut named = only.iter().filter_map(|selector| selector.function.as_ref());
        // A mistyped name would select no fault, and pass. Without a runner's plugin, no names of functions are
        // known.
        let unknown = named.find(|function| runner.is_some() && !self.functions.contains(*function));
        let needs_plugin = only.is_empty() || only.iter().any(|selector| selector.rule.needs_plugin());
        let exceeded_limit = [TOO_MANY_REQUESTS, TOO_MUCH_DATA]
            .into_iter()
            .find(|limit| self.ledger.has_omission(|_, reason| reason == *limit));
        let reason = if !failed_tests.is_empty() {
            TESTS_FAIL.to_owned()
        } else if let Some(sequel) = &self.sequel {
            sequel.clone()
        } else if coverage.tests_recorded == 0 {
            "no test has run".to_owned()
        } else if runner.is_none() && needs_plugin {
            NO_PLUGIN.to_owned()
        } else if let Some(limit) = exceeded_limit.filter(|_| coverage.faults.is_empty()) {
            limit.to_owned()
        } else if self.commands_sent == 0 && self.ledger.is_empty() {
            "the suite has sent no command to Redis. It has to use a real client, fakeredis or ioredis-mock"
                .to_owned()
        } else if self.ledger.is_empty() {
            "no test has called project code that sends a command. Commands of fixtures and of the tests themselves \
             get no faults. If the project is installed among other packages, name its folder with --source"
                .to_owned()
        } else if let Some(function) = unknown {
            format!("--only names `{function}`, but no such function has sent a command")
        } else if coverage.faults.is_empty()
            && (only.is_empty() || has_omitted_faults || coverage.commands == 0)
        {
            // With --only, a run without any fault may pass, because a fix can remove all points of the rule. That
            // holds only if commands were recorded, and no fault was left out.
            "no fault could be judged".to_owned()
        } else {
            return None;
        };
        Some(reason)
    }
}

/// The finding for the alarms of one cause. Each line shows its gravest alarm, and of those the first in the plan.
fn merged(mut alarms: Vec<(usize, Finding)>) -> Finding {
    // `Severity` sorts the gravest first.
    alarms.sort_by_key(|(position, alarm)| (alarm.severity(), alarm.gravest().affected.clone(), *position));
    let mut finding = Finding { locations: Vec::new(), alarms: alarms.len(), ..alarms[0].1.clone() };
    for (_, alarm) in alarms {
        for location in alarm.locations {
            let is_same =
                |it: &&mut Location| it.affected == location.affected && it.source == location.source;
            match finding.locations.iter_mut().find(is_same) {
                Some(known) => {
                    known.other_titles.extend(Some(location.title).filter(|it| *it != known.title))
                }
                None => finding.locations.push(location),
            }
        }
    }
    finding
}
