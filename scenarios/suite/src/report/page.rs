//! The report as one page that works offline, and has no script.

use maud::{Html, html};
use squall_sim::page::{Page, with_code_spans};

use super::{Report, counted, remedies, shell_line};
use crate::finding::{Example, Finding, Step};
use crate::outcome::Status;

impl Report<'_> {
    pub fn to_page(&self) -> String {
        let verdict = self.verdict();
        let status = match self.outcome.status() {
            Status::Passed => "passed",
            Status::Failed => "failed",
            Status::Inconclusive => "inconclusive",
        };
        let mut findings: Vec<&Finding> = self.outcome.findings.iter().collect();
        findings.sort_by_key(|finding| finding.is_accepted);
        let context = html! {
            code { "squall test -- " (shell_line(self.command)) }
            (format!(" · seed {} · {:.1} s", self.seed, self.seconds))
        };
        let content = html! {
            @if findings.len() > 1 { (contents(&findings)) }
            @for (number, finding) in findings.iter().enumerate() { (self.card(number, finding)) }
            section.card id="summary" {
                h2 { "What was judged" }
                dl { @for (label, row) in self.summary() { dt { (label) } dd { (row) } } }
            }
            footer { "Squall " (self.version) }
        };
        let heading = html! { span class=(status) { (verdict) } };
        Page { title: &format!("squall test: {verdict}"), context, heading, content }.render()
    }

    fn card(&self, number: usize, finding: &Finding) -> Html {
        let other_titles = finding.locations.iter().flat_map(|location| &location.other_titles);
        html! {
            article.card.finding.accepted[finding.is_accepted] id={ "finding-" (number) } {
                h2 { (badge(finding)) " " code { (finding.cause.function) } ": " (finding.gravest().title) }
                @for (position, location) in finding.locations.iter().enumerate() {
                    @if let Some(function) = &location.affected {
                        h3 { "In " code { (function) } }
                    } @else if position > 0 {
                        h3 { "At another line: " (location.title) }
                    }
                    (self.example_part(&location.example))
                }
                dl {
                    dt { "severity" } dd { (finding.severity().name()) }
                    @for title in other_titles { dt { "also" } dd { (title) } }
                    @for remedy in remedies(finding) { dt { "remedy" } dd { (with_code_spans(remedy)) } }
                    @for test in finding.tests() { dt { "seen in" } dd { code { (test) } } }
                    dt { "replay" } dd { code.replay { (self.replay_command(finding)) } }
                }
            }
        }
    }

    /// The steps, and the data that is wrong.
    fn example_part(&self, example: &Example) -> Html {
        html! {
            ol.steps { @for step in &example.steps { (self.step_item(step)) } }
            @if !example.wrong.is_empty() {
                table.wrong {
                    tr { th { "What" } th { "Is" } th { "Should be" } }
                    @for wrong in &example.wrong {
                        tr {
                            td { code { (wrong.mismatch.place) } }
                            td.failed { code { (wrong.mismatch.found) } }
                            td {
                                code.passed { (wrong.mismatch.expected) } " "
                                span.soft { (wrong.reference.to_lowercase()) }
                            }
                        }
                    }
                }
            }
        }
    }

    fn step_item(&self, step: &Step) -> Html {
        match step {
            Step::Event(text) => html! { li.event { (text) } },
            Step::Request { source, text } => html! {
                li {
                    code.command { (text) }
                    @if let Some(source) = source {
                        div.source { b { (source) } " " code { (self.code_at(source).unwrap_or_default()) } }
                    }
                }
            },
        }
    }
}

fn contents(findings: &[&Finding]) -> Html {
    html! {
        nav.card.wide {
            table {
                @for (number, finding) in findings.iter().enumerate() {
                    tr {
                        td { (badge(finding)) }
                        td { a href={ "#finding-" (number) } { code { (finding.cause.function) } } }
                        td.soft { (finding.cause.file) }
                        td.soft { (counted(finding.alarms, "fault")) }
                    }
                }
            }
        }
    }
}

fn badge(finding: &Finding) -> Html {
    html! {
        span.badge.failed.tolerated[finding.is_accepted] {
            (finding.cause.rule.name())
            @if finding.is_accepted { ", accepted" }
        }
    }
}
