//! The JUnit cases for what a hunt says about all its seeds together. They follow the cases of the single seeds.

use squall_sim::junit::{Case, Status};

use super::{HuntSummary, Occurrences};

impl HuntSummary {
    /// A skipped case for each anomaly that fails no seed and for each gap, and an error if the hunt is inconclusive. A
    /// file with only passed cases would hide these.
    pub fn junit_cases(&self) -> Vec<Case> {
        let case = |name: &str, status: Status, message: &str| {
            let mut case = Case::new(&self.subject.name, name, status);
            message.clone_into(&mut case.message);
            case
        };
        let in_seeds = |name: &str, Occurrences { count, seed, text }: &Occurrences| {
            let mut case = case(name, Status::Skipped, text);
            case.details = format!("{count} seeds; {}", self.subject.replay_command(*seed));
            case
        };
        let mut cases: Vec<Case> =
            self.seen().map(|(measure, seeds)| in_seeds(&format!("seen: {measure}"), seeds)).collect();
        for (number, seeds) in (1..).zip(self.not_judged.values()) {
            cases.push(in_seeds(&format!("not judged {number}"), seeds));
        }
        for (number, seeds) in (1..).zip(self.known.values()) {
            cases.push(in_seeds(&format!("known {number}"), seeds));
        }
        for (number, part) in (1..).zip(self.not_tested()) {
            cases.push(case(&format!("not tested {number}"), Status::Skipped, &part));
        }
        cases.extend(self.comparisons.failed_case(&self.subject.name));
        // A shard whose part of the range is empty has nothing to be inconclusive about.
        let reason = self.why_inconclusive().filter(|_| self.seeds > 0);
        cases.extend(reason.map(|reason| case("inconclusive", Status::Error, &reason)));
        cases
    }
}
