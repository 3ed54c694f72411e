//! Collects the recordings and verdicts of a campaign into its outcome. The order in which they arrive does not matter.

use std::collections::{BTreeMap, BTreeSet};

use crate::finding::{Cause, Finding, Selector};
use crate::outcome::{Coverage, FailedTest, Omission, Outcome, TEST_TOO_LARGE};
use crate::plan::Candidate;
use crate::recording::{Recording, Request, TestStatus};
use crate::rules::Verdict;

/// What an omission counts.
pub(super) const TESTS: &str = "test";
pub(super) const FAULTS: &str = "fault";
const OPERATIONS: &str = "operation";
const COMMANDS: &str = "command";

#[derive(Default)]
pub(super) struct Tally {
    pub(super) outcome: Outcome,
    /// What the command does after its runner, if that could hide a failure.
    pub(super) sequel: Option<String>,
    /// Each with the position of the target that its steps come from.
    findings: BTreeMap<Cause, (usize, Finding)>,
    /// By unit and reason: the count, and the places.
    omissions: BTreeMap<(&'static str, String), (usize, BTreeSet<String>)>,
    lines: BTreeSet<String>,
    lines_with_faults: BTreeSet<String>,
    operations_with_faults: BTreeSet<(usize, String)>,
    /// By test and request: the number of its commands.
    requests_with_faults: BTreeMap<(usize, usize), usize>,
    /// The functions and client libraries that have sent a request.
    functions: BTreeSet<String>,
    commands_sent: usize,
}

/// The source line of a request. Without a plugin, its commands and keys have to stand for that.
pub(super) fn place_of(request: &Request) -> String {
    match request.origin.frames.last() {
        Some(frame) => format!("{}:{}", frame.file, frame.line),
        None => request.label.signature.to_string(),
    }
}

impl Tally {
    pub(super) fn omit(&mut self, count: usize, unit: &'static str, reason: &str, place: Option<String>) {
        if count > 0 {
            let (total, places) = self.omissions.entry((unit, reason.to_owned())).or_default();
            *total += count;
            places.extend(place);
        }
    }

    pub(super) fn add_failure(&mut self, test: &str, message: &str) {
        self.outcome.failed_tests.push(FailedTest { test: test.to_owned(), message: message.to_owned() });
    }

    /// Returns whether its test has passed.
    pub(super) fn add_recording(&mut self, recording: &Recording) -> bool {
        let test = &recording.test.id;
        match &recording.status {
            TestStatus::Passed => self.count_requests(recording),
            TestStatus::Skipped => self.omit(1, TESTS, "the runner skips them", Some(test.clone())),
            TestStatus::Failed(message) => self.add_failure(test, message),
            TestStatus::Unfinished => self.add_failure(test, "it does not end"),
        }
        recording.status == TestStatus::Passed
    }

    fn count_requests(&mut self, recording: &Recording) {
        let coverage = &mut self.outcome.coverage;
        coverage.tests_recorded += 1;
        let all: usize = recording.requests.iter().map(|request| request.data_commands().count()).sum();
        self.commands_sent += all;
        let own: Vec<&Request> = if recording.has_plugin {
            recording.operations.iter().flat_map(|operation| recording.requests_of(operation)).collect()
        } else {
            recording.requests.iter().collect()
        };
        let of_operations: usize = own.iter().map(|request| request.data_commands().count()).sum();
        coverage.commands += of_operations;
        self.lines.extend(own.iter().filter(|it| it.data_commands().next().is_some()).map(|it| place_of(it)));
        for operation in &recording.operations {
            let Some(first) = recording.requests_of(operation).next() else { continue };
            self.outcome.coverage.operations += 1;
            if let Some(obstacle) = recording.obstacle(operation) {
                self.omit(1, OPERATIONS, obstacle, Some(place_of(first)));
            }
        }
        for request in &recording.requests {
            self.functions.extend(request.origin.frames.iter().map(|frame| frame.function.clone()));
            self.functions.insert(request.origin.client.clone());
        }
        self.omit(
            all - of_operations,
            COMMANDS,
            "fixtures, the tests themselves or background work send them",
            None,
        );
        let test = Some(recording.test.id.clone()).filter(|id| !id.is_empty());
        self.omit(recording.commands_left_out, COMMANDS, TEST_TOO_LARGE, test);
    }

    pub(super) fn add_verdict(&mut self, position: usize, candidate: &Candidate, verdict: Verdict) {
        let subject = candidate.subject();
        match verdict {
            Verdict::NotJudged(reason) => return self.omit(1, FAULTS, reason, Some(place_of(subject))),
            Verdict::Passed => {}
            Verdict::Remark(text) => {
                self.outcome.notes.insert(text);
            }
            Verdict::Alarm(finding) => self.add_alarm(position, *finding),
        }
        let coverage = &mut self.outcome.coverage;
        *coverage.faults.entry(candidate.point.kind.fault_name()).or_default() += 1;
        coverage.rules.extend(candidate.point.kind.rules());
        self.lines.insert(place_of(subject));
        self.lines_with_faults.insert(place_of(subject));
        self.operations_with_faults.extend(subject.label.operation.clone().map(|id| (candidate.test, id)));
        // The commands of background work are not in the total either.
        if subject.label.operation.is_some() || !candidate.recording.has_plugin {
            let commands = subject.data_commands().count();
            self.requests_with_faults.insert((candidate.test, candidate.point.request), commands);
        }
    }

    fn add_alarm(&mut self, position: usize, mut finding: Finding) {
        let mut first = position;
        if let Some((known_position, mut known)) = self.findings.remove(&finding.cause) {
            if known_position < position {
                std::mem::swap(&mut known, &mut finding);
                first = known_position;
            }
            finding.alarms += known.alarms;
            finding.functions.extend(known.functions);
        }
        self.findings.insert(finding.cause.clone(), (first, finding));
    }

    pub(super) fn finish(mut self, only: &[Selector]) -> Outcome {
        self.outcome.failed_tests.sort_by(|one, other| one.test.cmp(&other.test));
        self.outcome.coverage = Coverage {
            lines: self.lines.len(),
            lines_with_faults: self.lines_with_faults.len(),
            operations_with_faults: self.operations_with_faults.len(),
            commands_with_faults: self.requests_with_faults.values().sum(),
            ..std::mem::take(&mut self.outcome.coverage)
        };
        if self.outcome.inconclusive.is_none() {
            self.outcome.inconclusive = self.doubt(only);
        }
        let findings = self.findings.into_values().map(|(_, finding)| finding);
        let is_selected =
            |finding: &Finding| only.is_empty() || only.iter().any(|it| it.matches(&finding.cause));
        let omissions = self.omissions.into_iter().map(|((unit, reason), (count, places))| Omission {
            count,
            unit,
            reason,
            places: places.into_iter().collect(),
        });
        Outcome {
            findings: findings.filter(is_selected).collect(),
            omissions: omissions.collect(),
            ..self.outcome
        }
    }

    /// Why the absence of findings would prove nothing.
    fn doubt(&self, only: &[Selector]) -> Option<String> {
        let Outcome { coverage, runner, failed_tests, .. } = &self.outcome;
        let has_omitted_faults = self.omissions.keys().any(|(unit, _)| *unit == FAULTS);
        let mut named = only.iter().filter_map(|selector| selector.function.as_ref());
        let unknown = named.find(|function| runner.is_some() && !self.functions.contains(*function));
        let reason = if !failed_tests.is_empty() {
            "the suite fails without faults".to_owned()
        } else if let Some(sequel) = &self.sequel {
            sequel.clone()
        } else if coverage.tests_recorded == 0 {
            "no test has run".to_owned()
        } else if coverage.faults.is_empty() && self.omissions.keys().any(|(_, it)| it == TEST_TOO_LARGE) {
            TEST_TOO_LARGE.to_owned()
        } else if self.commands_sent == 0 {
            "the suite has sent no command to Redis. It has to use REDIS_URL or localhost:6379, and no mock"
                .to_owned()
        } else if coverage.commands == 0 && coverage.faults.is_empty() {
            "no test has called project code that sends a command. Commands of fixtures and of the tests themselves \
             get no faults. If the project is installed among other packages, name its folder with --source"
                .to_owned()
        } else if let Some(function) = unknown {
            format!("--only names `{function}`, but no such function has sent a command")
        } else if runner.is_none() && only.iter().any(|selector| selector.rule.needs_plugin()) {
            "--only names a rule that needs the plugin for pytest or jest".to_owned()
        } else if coverage.faults.is_empty() && (only.is_empty() || has_omitted_faults) {
            // With --only, a fix may have removed all points of the rule.
            "no fault could be judged".to_owned()
        } else {
            return None;
        };
        Some(reason)
    }
}
