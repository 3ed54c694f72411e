//! The page of a file's variants: their verdicts and figures, what limits those, and a bar for each figure.

use maud::{Html, html};
use serde_json::json;
use squall_scenario_format::amount::Amount;
use squall_sim::page::{Page, embed_data, with_code_spans};

use super::{MeasureColumn, VariantRow, VariantTable};
use crate::report::html_report::label_of;
use crate::report::recording::VERSION;
use crate::report::seed_figures::spread;

impl VariantTable<'_> {
    /// The page. It carries the file and the seeds, so `squall run` repeats it.
    pub fn to_page(&self) -> String {
        let scenario = &self.file.scenario;
        let title = if scenario.title.is_empty() { &self.file.name } else { &scenario.title };
        let data = json!({ "scenario": self.file.text, "seeds": self.seeds.to_string(), "version": VERSION });
        let mut columns = self.columns();
        let advice = self.advice(&columns);
        // A column of zeros takes room, and tells no variant from another.
        let zeros = columns.extract_if(.., |column| {
            let zero = column.unit.text(column.measure.unit.amount(0));
            self.rows.iter().all(|row| row.cell(column) == zero)
        });
        let zeros = Vec::from_iter(zeros.map(|column| label_of(column.measure)));
        let content = html! {
            p.lead { b { (advice) } }
            div.card {
                div.wide { (self.table(&columns)) }
                @if !zeros.is_empty() { p.soft { "Zero in all variants: " (zeros.join(", ")) "." } }
            }
            dl.caveats {
                @for (label, text, names) in self.caveats() {
                    dt { (label) }
                    dd { b { (names.join(", ")) ": " } (with_code_spans(&text)) }
                }
            }
            p.soft { (with_code_spans(&scenario.about)) }
            h2 { "Figures" }
            p.hint { "A bar is the median, and its line reaches from the least to the greatest seed." }
            div.panels { @for column in &columns { (self.panel(column)) } }
            section.card {
                h2 { "What each variant changes" }
                dl { @for row in &self.rows { dt { (row.name()) } dd { (self.changes(row)) } } }
            }
            details.card { summary { "The scenario" } pre { (self.file.text) } }
            footer {
                "Simulated by squall " (VERSION) ". " code { "squall run THIS-PAGE.html" } " gives these numbers again, and "
                code { "squall run THIS-PAGE.html#VARIANT --report run.html" } " shows one run."
            }
            (embed_data(&data))
        };
        let context = html! { "Squall · " (self.rows.len()) " variants, " (self.method()) };
        Page { title, context, heading: html! { (title) }, content }.render()
    }

    fn table(&self, columns: &[MeasureColumn]) -> Html {
        html! {
            table.variants {
                tr {
                    th { "variant" }
                    th { "expectations" }
                    @for column in columns { th.number { (label_of(column.measure)) } }
                }
                @for row in &self.rows {
                    tr {
                        td.name { b { (row.name()) } small { (row.servers()) } }
                        td.bad[row.passed < row.runs] { (row.verdict()) }
                        @for column in columns {
                            td.number.bad[row.is_harmed(column.measure)] { (unbroken(&row.cell(column))) }
                        }
                    }
                }
            }
        }
    }

    /// Each caveat with its label, and the variants for which it holds.
    fn caveats(&self) -> Vec<(&'static str, String, Vec<&str>)> {
        let mut all: Vec<(&str, String, Vec<&str>)> = Vec::new();
        for row in &self.rows {
            for (label, text) in row.caveats.rows(row.runs) {
                match all.iter_mut().find(|known| known.0 == label && known.1 == text) {
                    Some((_, _, names)) => names.push(row.name()),
                    None => all.push((label, text, vec![row.name()])),
                }
            }
        }
        all.sort_by_key(|(label, _, _)| *label);
        all
    }

    fn changes(&self, row: &VariantRow<'_>) -> Html {
        let changes = self.file.scenario.variant_changes(row.name());
        html! { @if changes.is_empty() { "nothing" } @else { code { (changes.join("\n")) } } }
    }

    /// One measure, with a bar for each variant.
    fn panel(&self, column: &MeasureColumn) -> Html {
        let measure = column.measure;
        let all = self.rows.iter().flat_map(|row| row.figures.values(measure.name));
        let top = all.filter_map(|value| value.number()).max().unwrap_or(0).max(1) as f64;
        let bar = |row: &VariantRow<'_>| {
            let values = row.figures.values(measure.name);
            let known = spread(values).filter(|_| !values.contains(&Amount::Unknown));
            let [least, median, most] = known.map_or([0.0; 3], |known| {
                known.map(|value| value.number().unwrap_or(0) as f64 * 100.0 / top)
            });
            html! {
                span.track.bad[row.is_harmed(measure)] {
                    i style=(format!("width:{median:.1}%")) {}
                    u style=(format!("left:{least:.1}%;width:{:.1}%", most - least)) {}
                }
            }
        };
        html! {
            section.card {
                h3 { (label_of(measure)) }
                @for row in &self.rows { span { (row.name()) } (bar(row)) span.number { (row.cell(column)) } }
            }
        }
    }
}

/// A cell in which a line breaks only before a remark, and not between a number and its unit.
fn unbroken(cell: &str) -> String {
    cell.replace(' ', "\u{a0}").replace("\u{a0}(", " (").replace(",\u{a0}", ", ")
}
