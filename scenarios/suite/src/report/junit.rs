//! The report for CI systems: a case for each finding, and one for each rule that has none.

use squall_sim::junit::{Case, Status, render};

use super::Report;
use crate::finding::Rule;

const SUITE: &str = "squall test";

impl Report<'_> {
    pub fn to_junit(&self) -> String {
        let mut cases = vec![self.case_of_suite()];
        for rule in Rule::ALL {
            let findings: Vec<_> = self.outcome.findings.iter().filter(|it| it.cause.rule == rule).collect();
            for finding in &findings {
                let status = if finding.is_accepted { Status::Skipped } else { Status::Failed };
                let mut case = Case::new(SUITE, &finding.cause.to_string(), status);
                case.message = finding.headline();
                case.details = self.details(finding);
                cases.push(case);
            }
            if findings.is_empty() {
                // A reset is counted for all three rules that it can break, but without a runner's plugin only the
                // stall is looked for. The other two must not show as passed.
                let was_applied = self.outcome.coverage.rules.contains(&rule)
                    && (self.outcome.runner.is_some() || !rule.needs_plugin());
                let mut case =
                    Case::new(SUITE, &rule.id(), if was_applied { Status::Passed } else { Status::Skipped });
                case.message = "no fault was injected that could break this rule".to_owned();
                cases.push(case);
            }
        }
        render(&cases)
    }

    /// It is an error if the suite was inconclusive, so that CI does not show only passed and skipped cases.
    fn case_of_suite(&self) -> Case {
        let status = if self.outcome.inconclusive.is_some() { Status::Error } else { Status::Passed };
        let mut case = Case::new(SUITE, "the suite can be judged", status);
        case.seconds = self.seconds;
        case.message = self.outcome.inconclusive.iter().flat_map(|reason| reason.lines().next()).collect();
        case.details = self.summary().iter().map(|(label, row)| format!("{label}: {row}\n")).collect();
        case
    }
}
