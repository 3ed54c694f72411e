//! The report for programs.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::Report;
use crate::finding::{Example, Finding, Location, Step};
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
        let failed_tests = failed_tests
            .iter()
            .map(|it| json!({ "test": it.test, "message": it.message, "output": it.output }));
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
                "tests_with_operations": coverage.tests_with_operations,
                "operations": coverage.operations,
                "operations_with_faults": coverage.operations_with_faults,
                "commands": coverage.commands,
                "commands_with_faults": coverage.commands_with_faults,
                "lines": coverage.lines,
                "lines_with_faults": coverage.lines_with_faults,
                "lines_judged": coverage.lines_judged,
                "lines_accepted": coverage.lines_accepted,
                "faults": coverage.faults,
                "faults_in_place": coverage.faults_in_place,
                "passes": coverage.passes,
            },
            "not_judged": not_judged.collect::<Value>(),
            "failed_tests": failed_tests.collect::<Value>(),
            "notes": notes,
        })
    }

    fn finding_json(&self, finding: &Finding) -> Value {
        let gravest = finding.gravest();
        let example = self.example_json(&gravest.example);
        // Of several locations in one function, the first has to be inserted last.
        let of_functions = finding.locations.iter().rev();
        let examples =
            of_functions.filter_map(|it| Some((it.affected.clone()?, self.example_json(&it.example))));
        let titles = finding.locations.iter().flat_map(|it| it.other_titles.iter().chain([&it.title]));
        let other_titles: BTreeSet<_> = titles.filter(|title| **title != gravest.title).collect();
        json!({
            "id": finding.cause.to_string(),
            "rule": finding.cause.rule.id(),
            "function": finding.cause.function,
            "file": Some(&finding.cause.file).filter(|file| !file.is_empty()),
            "title": gravest.title,
            "other_titles": other_titles,
            "severity": finding.severity().name(),
            "steps": example["steps"],
            "wrong": example["wrong"],
            "test": example["test"],
            "affects": finding.affected(),
            "examples": examples.collect::<Value>(),
            "locations": finding.locations.iter().map(|it| self.location_json(it)).collect::<Value>(),
            "remedy": gravest.remedy,
            "replay": self.replay_command(finding),
            "alarms": finding.alarms,
            "accepted": finding.is_accepted,
        })
    }

    fn location_json(&self, location: &Location) -> Value {
        let mut json = self.example_json(&location.example);
        json["request"] = json!(location.request);
        json["title"] = json!(location.title);
        json["severity"] = json!(location.severity.name());
        json["remedy"] = json!(location.remedy);
        json
    }

    fn example_json(&self, example: &Example) -> Value {
        let step = |step: &Step| match step {
            Step::Request { source, text } => json!({
                "command": text,
                "file": source.as_ref().map(|source| &source.file),
                "line": source.as_ref().map(|source| source.line),
                "code": source.as_ref().and_then(|source| self.code_at(source)),
            }),
            Step::Event(text) => json!({ "event": text }),
        };
        let wrong = example.wrong.iter().map(|wrong| {
            let mismatch = &wrong.mismatch;
            json!({
                "place": mismatch.place,
                "found": mismatch.found,
                "expected": mismatch.expected,
                "reference": wrong.reference,
            })
        });
        json!({
            "steps": example.steps.iter().map(step).collect::<Value>(),
            "wrong": wrong.collect::<Value>(),
            "test": Some(&example.test).filter(|test| !test.is_empty()),
        })
    }
}
