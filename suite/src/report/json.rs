//! The report for programs.

use serde_json::{Value, json};

use super::Report;
use crate::finding::{Finding, Step};
use crate::outcome::{Outcome, Status};

impl Report<'_> {
    pub fn to_json(&self) -> Value {
        let Outcome { runner, findings, coverage, omissions, failed_tests, notes, inconclusive, .. } =
            self.outcome;
        let status = match self.outcome.status() {
            Status::Passed => "passed",
            Status::Failed => "failed",
            Status::Inconclusive => "inconclusive",
        };
        let not_judged = omissions.iter().map(
            |it| json!({ "count": it.count, "unit": it.unit, "reason": it.reason, "places": it.places }),
        );
        let failed_tests = failed_tests.iter().map(|it| json!({ "test": it.test, "message": it.message }));
        json!({
            "version": self.version,
            "command": self.command,
            "seed": self.seed,
            "seconds": self.seconds,
            "status": status,
            "passed": self.outcome.status() == Status::Passed,
            "inconclusive": inconclusive,
            "runner": runner,
            "findings": findings.iter().map(|finding| self.finding_json(finding)).collect::<Value>(),
            "coverage": {
                "tests": coverage.tests,
                "tests_recorded": coverage.tests_recorded,
                "operations": coverage.operations,
                "operations_with_faults": coverage.operations_with_faults,
                "commands": coverage.commands,
                "commands_with_faults": coverage.commands_with_faults,
                "lines": coverage.lines,
                "lines_with_faults": coverage.lines_with_faults,
                "faults": coverage.faults,
            },
            "not_judged": not_judged.collect::<Value>(),
            "failed_tests": failed_tests.collect::<Value>(),
            "notes": notes,
        })
    }

    fn finding_json(&self, finding: &Finding) -> Value {
        let step = |step: &Step| match step {
            Step::Request { source, text } => json!({
                "command": text,
                "file": source.as_ref().map(|source| &source.file),
                "line": source.as_ref().map(|source| source.line),
                "code": source.as_ref().and_then(|source| self.code_at(source)),
            }),
            Step::Event(text) => json!({ "event": text }),
        };
        let wrong = finding.wrong.iter().map(|wrong| {
            let mismatch = &wrong.mismatch;
            json!({
                "place": mismatch.place,
                "found": mismatch.found,
                "expected": mismatch.expected,
                "reference": wrong.reference,
            })
        });
        json!({
            "id": finding.cause.to_string(),
            "rule": finding.cause.rule.id(),
            "function": finding.cause.function,
            "file": Some(&finding.cause.file).filter(|file| !file.is_empty()),
            "title": finding.title,
            "steps": finding.steps.iter().map(step).collect::<Value>(),
            "wrong": wrong.collect::<Value>(),
            "affects": finding.functions,
            "test": Some(&finding.test).filter(|test| !test.is_empty()),
            "remedy": finding.remedy,
            "replay": self.replay_command(finding),
            "alarms": finding.alarms,
            "accepted": finding.is_accepted,
        })
    }
}
