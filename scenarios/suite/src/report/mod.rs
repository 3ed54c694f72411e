//! Presents an outcome: as text for the terminal, as JSON, as a JUnit file, and as a page.

mod json;
mod junit;
mod page;
mod text;

use std::collections::BTreeSet;
use std::path::PathBuf;

use squall_base::text::decode;

use crate::finding::{Finding, Rule, SourceLine};
use crate::mask::one_line;
use crate::outcome::{Outcome, Status, quoted};

/// In a larger suite, the command that replays a finding names its tests, which spares recording all others.
const SMALL_SUITE_TESTS_MAX: usize = 10;
const PLACES_SHOWN_MAX: usize = 3;
const FAILED_TESTS_SHOWN_MAX: usize = 5;

/// An outcome, and how it was asked for.
pub struct Report<'a> {
    pub outcome: &'a Outcome,
    /// The test command.
    pub command: &'a [String],
    /// The options of `squall test` that a replay needs too.
    pub options: &'a [String],
    pub seed: u64,
    pub seconds: f64,
    pub version: &'a str,
    /// The folder from which the paths of source files lead.
    pub project: PathBuf,
}

impl Report<'_> {
    /// The command that shows this finding again.
    pub fn replay_command(&self, finding: &Finding) -> String {
        let mut words =
            vec!["squall".to_owned(), "test".to_owned(), "--only".to_owned(), finding.cause.to_string()];
        // One test may not show that a function is a wrapper, and the finding would then have another name.
        if self.outcome.coverage.tests > SMALL_SUITE_TESTS_MAX && !finding.is_behind_wrapper {
            words.extend(finding.tests().into_iter().flat_map(|test| ["--test", test]).map(str::to_owned));
        }
        words.extend(self.options.iter().cloned());
        words.push("--".to_owned());
        words.extend(self.command.iter().cloned());
        shell_line(&words)
    }

    /// The result in one line.
    fn verdict(&self) -> String {
        let fresh = self.outcome.new_findings().count();
        let accepted = self.outcome.findings.len() - fresh;
        let causes = self.outcome.merged_findings().len();
        let result = match self.outcome.status() {
            Status::Failed if causes < fresh => format!("{fresh} findings with {}", counted(causes, "cause")),
            Status::Failed => counted(fresh, "finding"),
            Status::Inconclusive => "inconclusive".to_owned(),
            // A run passes with the share of `--min-judged`, so the line must not claim more than was judged.
            Status::Passed if self.outcome.is_partial() => {
                "no new findings in the part that was judged".to_owned()
            }
            Status::Passed if accepted > 0 => "no new findings".to_owned(),
            Status::Passed => "no findings".to_owned(),
        };
        if accepted > 0 { format!("{result}, {accepted} accepted") } else { result }
    }

    /// The rows of the summary, each with its label.
    fn summary(&self) -> Vec<(&'static str, String)> {
        let Outcome { omissions, failed_tests, notes, inconclusive, findings, .. } = self.outcome;
        let mut rows = Vec::new();
        if self.outcome.coverage.tests_recorded > 0 {
            rows.extend(self.coverage_rows());
        }
        for omission in omissions {
            let places = some_of(&omission.places);
            let places = if places.is_empty() { places } else { format!(" ({places})") };
            rows.push((
                "not judged",
                format!("{}: {}{places}", counted(omission.count, omission.unit), omission.reason),
            ));
        }
        for failed in failed_tests.iter().take(FAILED_TESTS_SHOWN_MAX) {
            let name = if failed.test.is_empty() { "the command" } else { &failed.test };
            let headline = one_line(&format!("{name}: {}", failed.message), 300);
            rows.push(("failing", headline + &quoted(&failed.output)));
        }
        if failed_tests.len() > FAILED_TESTS_SHOWN_MAX {
            rows.push(("failing", format!("and {} more", failed_tests.len() - FAILED_TESTS_SHOWN_MAX)));
        }
        let accepted = findings.iter().filter(|finding| finding.is_accepted);
        rows.extend(accepted.map(|finding| ("accepted", finding.headline())));
        rows.extend(notes.iter().map(|note| ("note", note.clone())));
        rows.extend(inconclusive.iter().map(|reason| ("inconclusive", reason.clone())));
        rows
    }

    fn coverage_rows(&self) -> Vec<(&'static str, String)> {
        let coverage = &self.outcome.coverage;
        let kinds: Vec<String> = coverage.faults.iter().map(|(kind, count)| counted(*count, kind)).collect();
        let total: usize = coverage.faults.values().sum();
        let faults = if total == 0 { "none".to_owned() } else { format!("{total}: {}", kinds.join(", ")) };
        let commands =
            format!("{} of {}", coverage.commands_with_faults, counted(coverage.commands, "command"));
        let Some(runner) = &self.outcome.runner else {
            let rules: Vec<&str> =
                Rule::ALL.iter().filter(|it| !it.needs_plugin()).map(|it| it.name()).collect();
            let limits = format!(
                "no test runner has loaded its plugin, so only 3 of the 7 rules apply ({}), and findings have no \
                 source lines",
                rules.join(", ")
            );
            return vec![("no plugin", limits), ("faults", faults), ("got faults", commands)];
        };
        let mut tests =
            format!("{} of {} with {runner}", coverage.tests_recorded, counted(coverage.tests, "test"));
        let idle = coverage.tests_recorded - coverage.tests_with_operations;
        if idle > 0 {
            tests += &format!("; in {idle} of them, the project sends no command to the server");
        }
        let reach = format!(
            "{} of {}, in {} of {} and {commands}",
            coverage.lines_with_faults,
            counted(coverage.lines, "source line"),
            coverage.operations_with_faults,
            counted(coverage.operations, "operation"),
        );
        let mut judged = format!("{} of {}", coverage.lines_judged, counted(coverage.lines, "source line"));
        if coverage.lines_accepted > 0 {
            judged += &format!(", and {} accepted as not judged", coverage.lines_accepted);
        }
        vec![("recorded", tests), ("faults", faults), ("got faults", reach), ("judged", judged)]
    }

    /// The code at a source line, as it is on disk now.
    #[allow(clippy::disallowed_methods, reason = "reports are written outside of any world")]
    fn code_at(&self, source: &SourceLine) -> Option<String> {
        let file = std::fs::read(self.project.join(&source.file)).ok()?;
        let bytes = decode(&file);
        let line = bytes.split(|byte| *byte == b'\n').nth(source.line.checked_sub(1)? as usize)?;
        Some(one_line(String::from_utf8_lossy(line).trim(), 160))
    }
}

/// The words as a line that a shell splits into the same words.
pub fn shell_line(words: &[String]) -> String {
    // A function's name comes from a plugin and may have any character, which must not cost the report.
    let quoter = shlex::Quoter::new().allow_nul(true);
    quoter.join(words.iter().map(String::as_str)).expect("only a NUL could be refused")
}

/// The remedies for the locations of a finding, each once.
fn remedies(finding: &Finding) -> Vec<&'static str> {
    let mut remedies: Vec<&str> = finding.locations.iter().map(|location| location.remedy).collect();
    let mut seen = BTreeSet::new();
    remedies.retain(|remedy| seen.insert(*remedy));
    remedies
}

fn counted(count: usize, noun: &str) -> String {
    if count == 1 {
        format!("1 {noun}")
    } else if let Some(stem) = noun.strip_suffix('y') {
        format!("{count} {stem}ies")
    } else if noun.ends_with("sh") {
        format!("{count} {noun}es")
    } else {
        format!("{count} {noun}s")
    }
}

/// The first few names of a list.
fn some_of(names: &[String]) -> String {
    let mut shown: Vec<String> = names.iter().take(PLACES_SHOWN_MAX).map(|name| one_line(name, 80)).collect();
    if names.len() > PLACES_SHOWN_MAX {
        shown.push(format!("and {} more", names.len() - PLACES_SHOWN_MAX));
    }
    shown.join(", ")
}
