//! The page of a study, suitable for printing: the question, the method, and each figure with its numbers.

use std::fmt::Write;

use squall_sim::page::escaped;

use super::{Estimate, StudyResults};

const STYLE: &str = include_str!("page.css");

/// A page up to its first paragraph.
pub(crate) fn page_head(title: &str, kind: &str, lead: &str) -> String {
    let [title, kind, lead] = [title, kind, lead].map(escaped);
    format!(
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\"><meta name=\"viewport\" \
         content=\"width=device-width, initial-scale=1\"><link rel=\"icon\" href=\"data:,\"><title>{title}</title>\n\
         <style>{STYLE}</style></head>\n<body><main>\n<p class=\"eyebrow\">Squall · {kind}</p>\n\
         <h1>{title}</h1>\n<p class=\"lead\">{lead}</p>\n"
    )
}

/// Renders the page; `figures` are (sweep, outcome, SVG).
pub(super) fn render(results: &StudyResults, figures: &[(usize, usize, String)]) -> String {
    let study = &results.plan;
    let mut text = page_head(&study.title, &format!("study {}", study.name), &study.method);
    let _ = writeln!(
        text,
        "<p>Each point is the mean over {0} seeds; its bar is the 95 % confidence interval (Student's distribution). \
         Simulated time and seeded chance: <code>{1} --seeds {0}</code> gives these numbers again, on any \
         machine. The tables are in <code>points.csv</code>, every single run in <code>runs.csv</code>.</p>",
        results.seeds,
        escaped(&study.command)
    );
    let verdict = results.why_inconclusive().map(|reason| ("inconclusive", reason));
    for (label, gap) in verdict.into_iter().chain(results.gaps()) {
        let _ = writeln!(text, "<p><b>{}</b> {}</p>", capitalised(label), escaped(&gap));
    }
    for (number, (sweep, outcome, svg)) in figures.iter().enumerate() {
        let (axis, measured) = (&study.sweeps[*sweep].axis, &study.outcomes[*outcome]);
        let _ = write!(
            text,
            "<figure>\n{svg}\n<figcaption><b>Figure {}.</b> {}, for each value of: {}.</figcaption>\n{}</figure>\n",
            number + 1,
            escaped(&capitalised(&measured.axis)),
            escaped(axis),
            table(results, *sweep, *outcome),
        );
    }
    if !results.failed_runs.is_empty() {
        text.push_str("<h2>Runs that did not go as they should</h2>\n<ul>\n");
        results.failed_runs.iter().take(50).for_each(|line| {
            let _ = writeln!(text, "<li>{}</li>", escaped(line));
        });
        text.push_str("</ul>\n");
    }
    text.push_str("</main></body></html>\n");
    text
}

fn table(results: &StudyResults, sweep: usize, outcome: usize) -> String {
    let parameter = &results.plan.sweeps[sweep];
    let mut text = format!(
        "<details><summary>Numbers</summary><table><tr><th>{}</th><th>mean</th><th>95 % interval</th><th>least</th>\
         <th>most</th></tr>\n",
        escaped(&parameter.axis)
    );
    for (number, point) in parameter.points.iter().enumerate() {
        let Some(estimate) = results.estimate(sweep, number, outcome) else { continue };
        let Estimate { mean, least, most, .. } = estimate;
        let [mean, least, most] = [mean, least, most].map(|value| results.rounded(outcome, value));
        let interval = results.interval(outcome, estimate).unwrap_or_else(|| "unknown".to_owned());
        let absent = results.runs_without_value(sweep, number, outcome);
        let series =
            if point.series.is_empty() { String::new() } else { format!(" ({})", escaped(&point.series)) };
        let _ = writeln!(
            text,
            "<tr><td>{}{series}</td><td>{mean}{absent}</td><td>{interval}</td><td>{least}</td><td>{most}</td></tr>",
            escaped(&parameter.value_at(point.x))
        );
    }
    text.push_str("</table></details>\n");
    text
}

fn capitalised(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or_else(String::new, |first| first.to_uppercase().chain(letters).collect())
}
