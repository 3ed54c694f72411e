//! The report for the terminal.

use std::fmt::Write;

use anstyle::{AnsiColor, Style};
use textwrap::WordSplitter;

use super::{Report, remedies};
use crate::finding::{Example, Finding, Step};
use crate::mask::one_line;
use crate::outcome::Status;

/// Sentences are wrapped at this column. Commands never are, so that they can be copied.
const WIDTH: usize = 110;
const LABEL_WIDTH: usize = 14;
const RED: Style = AnsiColor::Red.on_default().bold();
const GREEN: Style = AnsiColor::Green.on_default().bold();
const YELLOW: Style = AnsiColor::Yellow.on_default().bold();

impl Report<'_> {
    /// The new findings under their severities, and then the summary.
    pub fn to_text(&self, has_colours: bool) -> String {
        let painted = |colour: Style, text: String| {
            if has_colours { format!("{colour}{text}{colour:#}") } else { text }
        };
        let mut text = String::new();
        let mut last_severity = None;
        for group in self.outcome.merged_findings() {
            let finding = group[0];
            let severity = finding.severity();
            if last_severity.replace(severity) != Some(severity) {
                let _ = writeln!(text, "== {} severity: {}\n", severity.name(), severity.meaning());
            }
            let _ = write!(text, "{}\n{}", painted(RED, finding.headline()), self.details(finding));
            for other in &group[1..] {
                let _ = writeln!(text, "  the same lines: {}", other.headline());
            }
            text.push('\n');
        }
        let colour = match self.outcome.status() {
            Status::Passed => GREEN,
            Status::Failed => RED,
            Status::Inconclusive => YELLOW,
        };
        let _ =
            writeln!(text, "{} (seed {}, {:.1} s)", painted(colour, self.verdict()), self.seed, self.seconds);
        let mut last_label = "";
        for (label, row) in self.summary() {
            let shown = if label == last_label { "" } else { label };
            text += &wrapped(&format!("  {shown:LABEL_WIDTH$}"), &row);
            last_label = label;
        }
        if self.outcome.status() == Status::Failed {
            text +=
                "To tolerate these findings, run again with --accept, and commit the file that it writes.\n";
        }
        text
    }

    /// All lines of a finding below its headline.
    pub(super) fn details(&self, finding: &Finding) -> String {
        let mut text = String::new();
        for (position, location) in finding.locations.iter().enumerate() {
            let heading = match &location.affected {
                Some(function) => format!("  in {}:\n", one_line(function, 200)),
                None if position > 0 => format!("  at another line: {}\n", location.title),
                None => String::new(),
            };
            let indent = if heading.is_empty() { "  " } else { "    " };
            text += &heading;
            text += &example_lines(&location.example, indent);
            for title in &location.other_titles {
                let _ = writeln!(text, "{indent}also: {title}");
            }
        }
        for remedy in remedies(finding) {
            text += &wrapped("  remedy: ", remedy);
        }
        let _ = writeln!(text, "  replay: {}", self.replay_command(finding));
        text
    }
}

fn example_lines(example: &Example, indent: &str) -> String {
    let source_of = |step: &Step| match step {
        Step::Request { source: Some(source), .. } => one_line(&source.to_string(), 200) + "  ",
        _ => String::new(),
    };
    let width = example.steps.iter().map(|step| source_of(step).chars().count()).max().unwrap_or(0);
    let mut text = String::new();
    for step in &example.steps {
        let (Step::Request { text: what, .. } | Step::Event(what)) = step;
        let _ = writeln!(text, "{indent}{:width$}{what}", source_of(step));
    }
    for wrong in &example.wrong {
        let _ = writeln!(text, "{indent}{wrong}");
    }
    if !example.test.is_empty() {
        let _ = writeln!(text, "{indent}seen in {}", one_line(&example.test, 300));
    }
    text
}

/// The text behind a prefix, with further lines indented as far. Only its first line is wrapped: the others quote output.
fn wrapped(prefix: &str, text: &str) -> String {
    let (sentence, quoted) = text.split_once('\n').unwrap_or((text, ""));
    let indent = " ".repeat(prefix.len());
    // Paths and options stay whole, so that they can be copied.
    let options = textwrap::Options::new(WIDTH)
        .initial_indent(prefix)
        .subsequent_indent(&indent)
        .break_words(false)
        .word_splitter(WordSplitter::NoHyphenation);
    let result = textwrap::fill(sentence, options) + "\n";
    quoted.lines().fold(result, |result, line| result + line + "\n")
}
