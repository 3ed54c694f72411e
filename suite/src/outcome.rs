//! The result of testing a suite: its findings, and how much was and was not judged.

use std::collections::{BTreeMap, BTreeSet};

use squall_guest::HaltKind;

use crate::finding::{Finding, Rule};

/// The reasons for which whole parts of a suite are left out.
pub(crate) const OUT_OF_TIME: &str = "the run was stopped before them";
pub(crate) const TEST_TOO_LARGE: &str =
    "a test is beyond the limits of a recording, 20,000 requests or 64 MB of data";

#[derive(Clone, PartialEq, Debug, Default)]
pub struct Outcome {
    /// The test runner whose plugin was loaded.
    pub runner: Option<String>,
    /// By file and function.
    pub findings: Vec<Finding>,
    pub coverage: Coverage,
    pub omissions: Vec<Omission>,
    pub failed_tests: Vec<FailedTest>,
    /// What breaks no rule, but is worth knowing.
    pub notes: BTreeSet<String>,
    /// Why the absence of findings would prove nothing.
    pub inconclusive: Option<String>,
    /// The simulator could not run the command at all.
    pub halt: Option<HaltKind>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Coverage {
    pub tests: usize,
    /// Those that passed without faults.
    pub tests_recorded: usize,
    pub operations: usize,
    /// The commands of those operations. Without a plugin, all commands.
    pub commands: usize,
    /// The source lines that have sent them.
    pub lines: usize,
    pub operations_with_faults: usize,
    pub commands_with_faults: usize,
    pub lines_with_faults: usize,
    /// The faults that were judged, by kind.
    pub faults: BTreeMap<&'static str, usize>,
    /// The rules that those faults could have broken.
    pub rules: BTreeSet<Rule>,
}

/// Things of one kind that were not judged, for one reason.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Omission {
    pub count: usize,
    /// `test`, `operation`, `command` or `fault`.
    pub unit: &'static str,
    pub reason: String,
    /// Source lines, or tests.
    pub places: Vec<String>,
}

/// A test that fails without faults, or a file that cannot be loaded.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FailedTest {
    pub test: String,
    pub message: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Status {
    Passed,
    Failed,
    Inconclusive,
}

impl Outcome {
    pub fn new_findings(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(|finding| !finding.is_accepted)
    }

    /// Whether a time budget or the limits of a recording have left something out.
    pub fn is_partial(&self) -> bool {
        self.omissions
            .iter()
            .any(|omission| [OUT_OF_TIME, TEST_TOO_LARGE].contains(&omission.reason.as_str()))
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
