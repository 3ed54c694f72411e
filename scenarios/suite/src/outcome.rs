//! The result of testing a suite: its findings, and how much was and was not judged.

use std::collections::{BTreeMap, BTreeSet};

use squall_guest::HaltKind;

use crate::finding::{Finding, Rule};
use crate::mask::one_line;

/// The unit of the omissions that count faults without a verdict.
pub(crate) const FAULTS: &str = "fault";

/// The reasons for which whole parts of a suite are left out.
pub(crate) const OUT_OF_TIME: &str = "the run was stopped before them";
pub(crate) const TOO_MANY_REQUESTS: &str = "a test is beyond the limits of a recording: it sends more than 20,000 \
    requests. Shorten its loops, or make its subtests tests of their own";
pub(crate) const TOO_MUCH_DATA: &str = "a test is beyond the limits of a recording: the copies of its data after each \
    write exceed 64 MB. Give it less data, or make its subtests tests of their own";

#[derive(Clone, PartialEq, Debug, Default)]
pub struct Outcome {
    /// The test runner whose plugin was loaded.
    pub runner: Option<String>,
    /// The gravest come first. Those of one severity are by file and function.
    pub findings: Vec<Finding>,
    pub coverage: Coverage,
    pub omissions: Vec<Omission>,
    /// The lines that are not judged, and that more time would not change, by file and function.
    pub gaps: Vec<Gap>,
    pub failed_tests: Vec<FailedTest>,
    /// What breaks no rule, but is worth knowing.
    pub notes: BTreeSet<String>,
    /// Why the absence of findings would prove nothing.
    pub inconclusive: Option<String>,
    /// The percentage that has to be judged. It is missing if the run is inconclusive for another reason.
    pub floor: Option<u8>,
    /// The simulator could not run the command at all.
    pub halt: Option<HaltKind>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Coverage {
    pub tests: usize,
    /// Those that passed without faults.
    pub tests_recorded: usize,
    /// Those of them in which the project's code has sent a command.
    pub tests_with_operations: usize,
    /// The tests for which the time has not sufficed, which need the simulator, or in which the plugin has failed.
    pub tests_left_out: usize,
    pub operations: usize,
    /// The commands of those operations. Without a plugin, all commands.
    pub commands: usize,
    /// The source lines that have sent commands, apart from those of tests and fixtures.
    pub lines: usize,
    pub operations_with_faults: usize,
    pub commands_with_faults: usize,
    pub lines_with_faults: usize,
    /// Those of them at which each fault has led to a verdict.
    pub lines_judged: usize,
    /// The lines that are not judged, and that the file of accepted findings lists. They do not count against the floor.
    pub lines_accepted: usize,
    /// The faults that were judged, by kind.
    pub faults: BTreeMap<&'static str, usize>,
    /// How many of them were judged by repeating a call, and not its whole test.
    pub faults_in_place: usize,
    /// Those of them that have passed, by the reason.
    pub passes: BTreeMap<&'static str, usize>,
    /// The rules that those faults could have broken.
    pub rules: BTreeSet<Rule>,
}

/// Things of one kind that were not judged, for one reason.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Omission {
    pub count: usize,
    /// `test`, `file`, `operation`, `command` or `fault`.
    pub unit: &'static str,
    pub reason: String,
    /// Source lines, or tests.
    pub places: Vec<String>,
}

/// The lines of one function that are not judged. Like a finding, it is known by its name, so that it outlasts edits.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Gap {
    /// It is empty for commands without a source line.
    pub file: String,
    /// It is empty if only the file is known. Without a file, it has the commands and keys, or a test.
    pub function: String,
    pub lines: usize,
    pub reasons: BTreeSet<String>,
    /// The file of accepted findings lists it, with at least as many lines.
    pub is_accepted: bool,
}

/// A test that fails before any fault, or a file that cannot be loaded. Without Squall, it may well pass.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FailedTest {
    pub test: String,
    pub message: String,
    /// The last lines that the command has printed meanwhile, and then the traceback.
    pub output: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Status {
    Passed,
    Failed,
    Inconclusive,
}

impl Coverage {
    /// Why too little has been judged, or `None` if enough has. The share of the tests is checked too, because the
    /// source lines of a test that never ran are unknown, and so are missing from the share of the lines.
    pub(crate) fn shortfall(&self, min_percent: u8) -> Option<String> {
        // Accepting every line must not turn a run that has judged nothing into a pass.
        let accepted = if self.lines_judged > 0 { self.lines_accepted } else { 0 };
        let lines = if accepted > 0 {
            "source lines beside the accepted ones were judged"
        } else {
            "source lines were judged"
        };
        let shares = [
            (self.tests - self.tests_left_out, self.tests, "tests were run"),
            (self.lines_judged, self.lines - accepted, lines),
        ];
        let (part, all, what) =
            shares.into_iter().find(|(part, all, _)| 100 * part < usize::from(min_percent) * all)?;
        let percent = 100 * part / all;
        let mut reason =
            format!("only {part} of {all} {what}, which is {percent} % and less than {min_percent} %");
        // Without any floor, a pass would mean nothing.
        if percent > 0 {
            reason += &format!(". To let a run pass with that, give --min-judged {percent}");
        }
        Some(reason)
    }
}

/// Advice for a suite that has found nobody listening at these local ports.
pub(crate) fn port_hint(refused_ports: &BTreeSet<u16>) -> Option<String> {
    let port = refused_ports.first()?;
    Some(format!(
        "nobody listens at port {port}. If the tests expect Redis there, give --port {port}. Other services go into a \
         file for --scenario."
    ))
}

/// Lines of a command's output, to be appended to a sentence.
pub(crate) fn quoted(lines: &[String]) -> String {
    lines.iter().map(|line| format!("\n  | {}", one_line(line, 200))).collect()
}

impl Outcome {
    pub fn new_findings(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(|finding| !finding.is_accepted)
    }

    /// The new findings, with those of the same source lines together. Each keeps its own name, because files of
    /// accepted findings know it by that, and because a team may tolerate it in one caller and not in another.
    pub(crate) fn merged_findings(&self) -> Vec<Vec<&Finding>> {
        let mut groups: Vec<Vec<&Finding>> = Vec::new();
        for finding in self.new_findings() {
            let is_alike =
                |first: &Finding| first.severity() == finding.severity() && first.shares_lines_with(finding);
            match groups.iter_mut().find(|group| is_alike(group[0])) {
                Some(group) => group.push(finding),
                None => groups.push(vec![finding]),
            }
        }
        groups
    }

    /// Decides whether enough has been judged, unless the run is inconclusive for another reason.
    pub(crate) fn apply_floor(&mut self) {
        if let Some(percent) = self.floor {
            self.inconclusive = self.coverage.shortfall(percent);
        }
    }

    /// Whether some of the project's code, or some fault in it, has not been judged.
    pub fn is_partial(&self) -> bool {
        self.coverage.shortfall(100).is_some()
            || self.coverage.lines_accepted > 0
            || self.omissions.iter().any(|it| it.unit == FAULTS)
    }

    /// A finding stands even if other tests could not be judged.
    pub fn status(&self) -> Status {
        if self.new_findings().next().is_some() {
            Status::Failed
        } else if self.inconclusive.is_some() {
            Status::Inconclusive
        } else {
            Status::Passed
        }
    }
}
