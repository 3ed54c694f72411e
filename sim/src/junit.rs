//! JUnit files, which CI systems read.

use std::time::Duration;

use quick_junit::{NonSuccessKind, Report, TestCase, TestCaseStatus, TestSuite};

/// A test case, such as the run of one seed.
#[derive(Clone, Debug)]
pub struct Case {
    /// The suite that it belongs to.
    pub suite: String,
    /// Its name within the suite.
    pub name: String,
    /// How long it took.
    pub seconds: f64,
    /// How it has ended.
    pub status: Status,
    /// One line about a case that has not passed.
    pub message: String,
    /// All that is known about such a case.
    pub details: String,
}

/// How a test case has ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Status {
    /// It has passed.
    Passed,
    /// It has found a fault.
    Failed,
    /// It has reached no verdict, though it should have.
    Error,
    /// It was not judged, or its failure is tolerated.
    Skipped,
}

impl Case {
    /// A case without a duration, a message or details.
    pub fn new(suite: &str, name: &str, status: Status) -> Case {
        Case {
            suite: suite.to_owned(),
            name: name.to_owned(),
            seconds: 0.0,
            status,
            message: String::new(),
            details: String::new(),
        }
    }

    fn to_test_case(&self) -> TestCase {
        let mut status = match self.status {
            Status::Passed => TestCaseStatus::success(),
            Status::Failed => TestCaseStatus::non_success(NonSuccessKind::Failure),
            Status::Error => TestCaseStatus::non_success(NonSuccessKind::Error),
            Status::Skipped => TestCaseStatus::skipped(),
        };
        status.set_message(&self.message).set_description(&self.details);
        let mut case = TestCase::new(&self.name, status);
        case.set_classname(&self.suite).set_time(Duration::from_secs_f64(self.seconds));
        case
    }
}

/// The file's text, which has no timestamp and no UUID, so that it depends only on the cases. The cases of one suite have
/// to be adjacent.
pub fn render(cases: &[Case]) -> String {
    let mut report = Report::new("squall");
    for of_suite in cases.chunk_by(|one, next| one.suite == next.suite) {
        let mut suite = TestSuite::new(&of_suite[0].suite);
        suite.set_time(Duration::from_secs_f64(of_suite.iter().map(|case| case.seconds).sum()));
        suite.add_test_cases(of_suite.iter().map(Case::to_test_case));
        report.add_test_suite(suite);
    }
    let text = report.to_string().expect("writing to memory does not fail");
    // Besides control characters, which the library removes, XML forbids only these two in Rust's strings.
    text.replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}")
}
