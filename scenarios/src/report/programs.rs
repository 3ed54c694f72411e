//! What a report says about the programs' traffic: rows of the summary, and data for JSON and the page.

use std::fmt;

use serde_json::{Value, json};
use squall_analysis::anomalies::Anomaly;
use squall_clock::Mono;
use squall_runner::run::program::ProgramEnd;
use squall_scenario_format::programs::last_line;

use super::Report;

/// The figures of a program: the measure, its words, and whether it is harm.
const FIGURES: [(&str, &str, bool); 19] = [
    ("acknowledged-writes", "writes acknowledged", false),
    ("lost-writes", "lost", true),
    ("doubled-writes", "doubled", true),
    ("possibly-doubled-writes", "possibly doubled", false),
    ("lost-updates", "updates lost", true),
    ("reads", "reads", false),
    ("stale-reads", "stale", true),
    ("acknowledged-jobs", "jobs queued", false),
    ("deliveries", "jobs taken", false),
    ("missing-deliveries", "jobs lost", true),
    ("repeated-deliveries", "popped twice", true),
    ("repeated-claims", "claimed twice", true),
    ("stranded-jobs", "jobs stranded", true),
    ("skipped-entries", "entries skipped", true),
    ("acquired-locks", "locks taken", false),
    ("mutual-exclusion-violations", "held twice", true),
    ("failed-connections", "failed connections", false),
    ("silent-consumers", "consumers silent", true),
    ("stopped-loops", "loops stopped", true),
];
/// The summary tells the steps of this many anomalies, each of another kind.
const EXPLAINED_MAX: usize = 3;

pub(super) fn is_outage(anomaly: &Anomaly) -> bool {
    anomaly.measure.ends_with("outage")
}

fn label(anomaly: &Anomaly) -> &'static str {
    match anomaly.measure {
        _ if is_outage(anomaly) => "outage",
        "possibly-doubled-writes" => "unclear",
        _ => "anomaly",
    }
}

impl Report {
    fn seconds(&self, at: Mono) -> f64 {
        (at.0 as f64 - self.measures.begin.0 as f64) / 1e9
    }

    fn figures_of(&self, program: usize) -> impl Iterator<Item = (String, bool)> {
        let figures = &self.measures.findings.programs[program].figures;
        FIGURES.iter().filter_map(|(name, words, is_harm)| Some((figures.get(name)?.of(words), *is_harm)))
    }

    pub(super) fn program_rows(&self) -> Vec<(&'static str, String)> {
        let (findings, mut rows) = (&self.measures.findings, Vec::new());
        for (number, program) in self.programs.iter().enumerate() {
            rows.push(("program", program.to_string()));
            let figures: Vec<String> = self.figures_of(number).map(|(text, _)| text).collect();
            rows.extend((!figures.is_empty()).then(|| ("", figures.join(", "))));
            let outages = findings.anomalies.iter().filter(|it| it.program == number && is_outage(it));
            rows.extend(outages.map(|outage| ("outage", outage.title.clone())));
            rows.extend(findings.programs[number].not_judged.iter().map(|text| ("not judged", text.clone())));
            // A row `not tested` has that doubt.
            let note = program.hint.filter(|hint| *hint != super::untested::OFFLINE);
            rows.extend(note.map(|hint| ("note", hint.to_owned())));
        }
        rows
    }

    pub(super) fn write_anomalies(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut explained = Vec::new();
        for anomaly in self.measures.findings.anomalies.iter().filter(|it| !is_outage(it)) {
            writeln!(f, "\n  {:<10} {}", label(anomaly), anomaly.title)?;
            if explained.len() == EXPLAINED_MAX || explained.contains(&anomaly.measure) {
                continue;
            }
            explained.push(anomaly.measure);
            for step in &anomaly.steps {
                writeln!(f, "  {:>17.3} s  {}: {}", self.seconds(step.at), step.who, step.text)?;
            }
            writeln!(f, "             {}", self.measures.findings.conclusion(anomaly))?;
        }
        Ok(())
    }

    pub(super) fn anomalies_json(&self) -> Value {
        let anomalies = self.measures.findings.anomalies.iter().map(|anomaly| {
            let steps = anomaly.steps.iter().map(|step| {
                let (seconds, operation) = (self.seconds(step.at), step.operation.map(|id| id.0));
                json!({ "seconds": seconds, "who": step.who, "text": step.text, "operation": operation })
            });
            json!({
                "kind": label(anomaly),
                "measure": anomaly.measure,
                "program": self.programs[anomaly.program].machine,
                "title": anomaly.title,
                "steps": steps.collect::<Value>(),
                "conclusion": self.measures.findings.conclusion(anomaly),
                "needs_no_fault": self.measures.findings.needs_no_fault.contains_key(anomaly.measure),
            })
        });
        anomalies.collect()
    }

    pub(super) fn programs_json(&self) -> Vec<Value> {
        let programs = self.programs.iter().zip(&self.measures.findings.programs).map(|(program, found)| {
            let mut json = program.to_json();
            json["measures"] = found.figures.iter().map(|(name, amount)| (*name, amount.to_json())).collect();
            json["not_judged"] = json!(found.not_judged);
            json
        });
        programs.collect()
    }

    pub(super) fn programs_of_page(&self) -> Value {
        let programs = self.programs.iter().zip(&self.measures.findings.programs).enumerate();
        let programs = programs.map(|(number, (program, found))| {
            let outage = ["longest-outage", "longest-write-outage"]
                .iter()
                .filter_map(|name| found.figures.get(name)?.as_f64());
            let output = program.output.iter().map(|(at, line)| json!([self.seconds(*at), line]));
            let told = program.to_string();
            json!({
                "name": program.machine,
                "command": program.command.as_deref().map(last_line),
                "failed": program.end != ProgramEnd::Passed,
                "end": told.strip_prefix(&format!("on {} ", program.machine)).unwrap_or(&told),
                "figures": self.figures_of(number).collect::<Vec<_>>(),
                "outage": outage.fold(0.0, f64::max),
                "not_judged": found.not_judged,
                "note": program.hint,
                "output": output.collect::<Value>(),
                "omitted": program.lines_omitted,
            })
        });
        programs.collect()
    }
}
