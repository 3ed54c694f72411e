//! The page of a study, suitable for printing: the question, the method, and each figure with its numbers.

use maud::{Html, html};
use squall_sim::page::Page;

use super::StudyResults;

const FAILED_RUNS_SHOWN_MAX: usize = 50;

/// The layout that studies share with searches and sizings.
pub(crate) fn layout(title: &str, kind: &str, lead: &str, content: &Html) -> String {
    let content = html! { p.lead { (lead) } (content) };
    Page { title, context: html! { "Squall · " (kind) }, heading: html! { (title) }, content }.render()
}

/// A link to a file that is written beside the page.
pub(crate) fn link_to(file: &str) -> Html {
    html! { a href=(file) { code { (file) } } }
}

/// Renders the page; `figures` are (sweep, outcome, SVG).
pub(super) fn render(results: &StudyResults, figures: &[(usize, usize, String)]) -> String {
    let study = &results.plan;
    let verdict = results.why_inconclusive().map(|reason| ("inconclusive", reason));
    let content = html! {
        p {
            "Each point is the mean over " (results.seeds) " seeds; its bar is the 95 % confidence interval "
            "(Student's distribution). Simulated time and seeded chance: "
            code { (study.command) " --seeds " (results.seeds) } " gives these numbers again, on any machine. "
            "The data is in" @for (name, _) in results.csv_files() { " " (link_to(name)) } "."
        }
        @for (label, gap) in verdict.into_iter().chain(results.gaps()) {
            p { b { (capitalised(label)) } " " (gap) }
        }
        @for (number, (sweep, outcome, svg)) in figures.iter().enumerate() {
            figure.plot {
                div.wide { (Html::from_already_escaped(svg.clone())) }
                figcaption {
                    b { "Figure " (number + 1) "." } " " (capitalised(&study.outcomes[*outcome].axis))
                    ", for each value of: " (study.sweeps[*sweep].axis) "."
                }
                details { summary { "Numbers" } div.wide { (table(results, *sweep, *outcome)) } }
            }
        }
        @if !results.failed_runs.is_empty() {
            h2 { "Runs that did not go as they should" }
            ul { @for line in results.failed_runs.iter().take(FAILED_RUNS_SHOWN_MAX) { li { (line) } } }
        }
    };
    layout(&study.title, &format!("study {}", study.name), &study.method, &content)
}

fn table(results: &StudyResults, sweep: usize, outcome: usize) -> Html {
    let parameter = &results.plan.sweeps[sweep];
    let rounded = |value| results.rounded(outcome, value);
    html! {
        table {
            caption { (capitalised(&results.plan.outcomes[outcome].axis)) }
            tr {
                th { (parameter.axis) }
                @for column in ["mean", "95 % interval", "least", "most"] { th.number { (column) } }
            }
            @for (number, point) in parameter.points.iter().enumerate() {
                @if let Some(estimate) = results.estimate(sweep, number, outcome) {
                    tr {
                        td { (parameter.value_at(point.x)) @if !point.series.is_empty() { " (" (point.series) ")" } }
                        td.number { (rounded(estimate.mean)) (results.runs_without_value(sweep, number, outcome)) }
                        td.number { (results.interval(outcome, estimate).as_deref().unwrap_or("unknown")) }
                        td.number { (rounded(estimate.least)) }
                        td.number { (rounded(estimate.most)) }
                    }
                }
            }
        }
    }
}

fn capitalised(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or_else(String::new, |first| first.to_uppercase().chain(letters).collect())
}
