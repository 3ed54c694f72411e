//! The report as one page that works offline. It has no script, and all text of the user's is escaped.

use std::fmt::Write;

use squall_sim::page::escaped;

use super::{Report, counted, remedies, shell_line};
use crate::finding::{Example, Finding, Step};
use crate::outcome::Status;

const HEAD: &str = r#"<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="generator" content="squall">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'; img-src data:">
<link rel="icon" href="data:,">
"#;
const STYLE: &str = include_str!("page.css");

impl Report<'_> {
    pub fn to_page(&self) -> String {
        let verdict = escaped(&self.verdict());
        let class = match self.outcome.status() {
            Status::Passed => "passed",
            Status::Failed => "failed",
            Status::Inconclusive => "inconclusive",
        };
        let mut findings: Vec<&Finding> = self.outcome.findings.iter().collect();
        findings.sort_by_key(|finding| finding.is_accepted);
        let mut page = format!(
            "{HEAD}<title>squall test: {verdict}</title>\n<style>{STYLE}</style>\n</head>\n<body>\n<header>\n\
             <p class=\"soft\"><code>squall test -- {}</code> · seed {} · {:.1} s</p>\n\
             <h1 class=\"{class}\">{verdict}</h1>\n</header>\n<main>\n",
            escaped(&shell_line(self.command)),
            self.seed,
            self.seconds,
        );
        if findings.len() > 1 {
            page += &contents(&findings);
        }
        for (number, finding) in findings.iter().enumerate() {
            page += &self.card(number, finding);
        }
        page += "<section id=\"summary\">\n<h2>What was judged</h2>\n<dl>\n";
        for (label, row) in self.summary() {
            let _ = writeln!(page, "<dt>{label}</dt><dd>{}</dd>", escaped(&row));
        }
        let _ = write!(
            page,
            "</dl>\n</section>\n</main>\n<footer class=\"soft\">Squall {}</footer>\n",
            escaped(self.version)
        );
        page + "</body>\n</html>\n"
    }

    fn card(&self, number: usize, finding: &Finding) -> String {
        let class = if finding.is_accepted { "finding accepted" } else { "finding" };
        let mut card = format!(
            "<article class=\"{class}\" id=\"finding-{number}\">\n<h2>{} <code>{}</code>: {}</h2>\n",
            badges(finding),
            escaped(&finding.cause.function),
            escaped(finding.gravest().title),
        );
        for (position, location) in finding.locations.iter().enumerate() {
            if let Some(function) = &location.affected {
                let _ = writeln!(card, "<h3>In <code>{}</code></h3>", escaped(function));
            } else if position > 0 {
                let _ = writeln!(card, "<h3>At another line: {}</h3>", escaped(location.title));
            }
            card += &self.example_part(&location.example);
        }
        let _ = writeln!(card, "<dl>\n<dt>severity</dt><dd>{}</dd>", finding.severity().name());
        for title in finding.locations.iter().flat_map(|location| &location.other_titles) {
            let _ = writeln!(card, "<dt>also</dt><dd>{}</dd>", escaped(title));
        }
        for remedy in remedies(finding) {
            let _ = writeln!(card, "<dt>remedy</dt><dd>{}</dd>", with_code_spans(remedy));
        }
        for test in finding.tests() {
            let _ = writeln!(card, "<dt>seen in</dt><dd><code>{}</code></dd>", escaped(test));
        }
        let replay = escaped(&self.replay_command(finding));
        let _ = writeln!(
            card,
            "<dt>replay</dt><dd><code class=\"replay\">{replay}</code></dd>\n</dl>\n</article>"
        );
        card
    }

    /// The steps, and the data that is wrong.
    fn example_part(&self, example: &Example) -> String {
        let mut part = String::from("<ol class=\"steps\">\n");
        for step in &example.steps {
            part += &self.step_item(step);
        }
        part += "</ol>\n";
        if !example.wrong.is_empty() {
            part += "<table class=\"wrong\">\n<tr><th>What</th><th>Is</th><th>Should be</th></tr>\n";
            for wrong in &example.wrong {
                let _ = writeln!(
                    part,
                    "<tr><td><code>{}</code></td><td class=\"failed\"><code>{}</code></td>\
                     <td><code class=\"passed\">{}</code> <span class=\"soft\">{}</span></td></tr>",
                    escaped(&wrong.mismatch.place),
                    escaped(&wrong.mismatch.found),
                    escaped(&wrong.mismatch.expected),
                    wrong.reference.to_lowercase(),
                );
            }
            part += "</table>\n";
        }
        part
    }

    fn step_item(&self, step: &Step) -> String {
        match step {
            Step::Event(text) => format!("<li class=\"event\">{}</li>\n", escaped(text)),
            Step::Request { source, text } => {
                let place = source.as_ref().map(|source| {
                    let code = self.code_at(source).unwrap_or_default();
                    format!(
                        "<div class=\"source\"><b>{}</b> <code>{}</code></div>",
                        escaped(&source.to_string()),
                        escaped(&code)
                    )
                });
                format!(
                    "<li><code class=\"command\">{}</code>{}</li>\n",
                    escaped(text),
                    place.unwrap_or_default()
                )
            }
        }
    }
}

fn contents(findings: &[&Finding]) -> String {
    let mut table = String::from("<nav><table>\n");
    for (number, finding) in findings.iter().enumerate() {
        let _ = writeln!(
            table,
            "<tr><td>{}</td><td><a href=\"#finding-{number}\"><code>{}</code></a></td><td class=\"soft\">{}</td>\
             <td class=\"soft\">{}</td></tr>",
            badges(finding),
            escaped(&finding.cause.function),
            escaped(&finding.cause.file),
            counted(finding.alarms, "fault"),
        );
    }
    table + "</table></nav>\n"
}

fn badges(finding: &Finding) -> String {
    let rule = finding.cause.rule.name();
    if finding.is_accepted {
        format!("<span class=\"badge tolerated\">{rule}, accepted</span>")
    } else {
        format!("<span class=\"badge\">{rule}</span>")
    }
}

/// Turns what stands between backticks into code.
fn with_code_spans(text: &str) -> String {
    let part = |(position, part): (usize, &str)| {
        if position % 2 == 1 { format!("<code>{}</code>", escaped(part)) } else { escaped(part) }
    };
    text.split('`').enumerate().map(part).collect()
}
