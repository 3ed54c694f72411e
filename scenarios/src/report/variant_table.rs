//! The variants of a file beside each other: as a table for a terminal, and as a page with a figure.

use std::fmt;

use maud::{Html, html};
use serde_json::json;
use squall_runner::measures::{Measure, key_measures, measure_by_name};
use squall_runner::run::seeds::Seeds;
use squall_scenario_format::amount::Amount;
use squall_sim::page::embed_data;

use crate::catalog::LoadedScenario;
use crate::report::recording::VERSION;
use crate::report::seed_figures::{SeedFigures, median_and_range, spread};
use crate::report::text_table::aligned;
use crate::study::page::layout;

pub struct VariantTable<'a> {
    pub file: &'a LoadedScenario,
    pub seeds: Seeds,
    pub rows: Vec<VariantRow<'a>>,
}

/// The runs of one variant.
pub struct VariantRow<'a> {
    pub variant: &'a LoadedScenario,
    pub figures: &'a SeedFigures,
    pub runs: usize,
    pub passed: usize,
    /// The runs that have neither passed nor failed.
    pub inconclusive: usize,
}

impl VariantRow<'_> {
    fn name(&self) -> &str {
        self.variant.name.rsplit('#').next().unwrap_or_default()
    }

    fn servers(&self) -> &'static str {
        self.variant.scenario.compatible.unwrap_or_default().label()
    }

    /// The cell in the column `expectations`.
    fn verdict(&self) -> String {
        let (verdict, runs) = match self.runs - self.passed - self.inconclusive {
            0 => ("INCONCLUSIVE", self.inconclusive),
            failed => ("FAILED", failed),
        };
        match runs {
            0 if self.variant.scenario.expectations.is_empty() => "none".to_owned(),
            0 => "met".to_owned(),
            all if all == self.runs => verdict.to_owned(),
            some => format!("{verdict} in {some} of {}", self.runs),
        }
    }

    /// The median. Harm shows its worst seed as well, since a median of zero would hide it.
    fn cell(&self, measure: &Measure) -> String {
        let values = self.figures.values(measure.name);
        let cell = match spread(values) {
            _ if values.is_empty() => "-".to_owned(),
            Some([_, median, most]) if values.iter().all(|value| value.number().is_some()) => {
                let totals = spread(self.figures.totals(measure.name));
                // A zero stands alone only if it holds for all operations.
                let is_shown = |total: &Amount| {
                    most != Amount::Count(0)
                        || Some(*total) != measure.total.and_then(|name| self.median(name))
                };
                let total = totals.map(|[_, total, _]| total).filter(is_shown);
                let total = total.map(|total| format!(" of {total}")).unwrap_or_default();
                match measure.harm.is_some() && most != median {
                    true => format!("{median}{total} (up to {most})"),
                    false => rounded(median) + &total,
                }
            }
            _ => median_and_range(values),
        };
        if self.figures.has_lower_bounds(measure.name) { cell + " or more" } else { cell }
    }

    fn median(&self, measure: &str) -> Option<Amount> {
        spread(self.figures.values(measure)).map(|[_, median, _]| median)
    }

    /// An amount that is unknown or not judged counts as harm, so that no variant is recommended for it.
    fn is_harmed(&self, measure: &Measure) -> bool {
        measure.harm.is_some()
            && self.figures.values(measure.name).iter().any(|value| *value != Amount::Count(0))
    }
}

impl VariantTable<'_> {
    /// What the workloads can suffer, the times of a failover, and whatever else the file expects.
    fn measures(&self) -> Vec<&'static Measure> {
        // Time in a client's own queue is no outage, so without these a small pool would seem to cure any overload.
        const OF_OPEN_LOOPS: [&str; 4] =
            ["unsent-operations", "latency-p99-before", "latency-p99-during", "latency-p99-after"];
        let mut measures: Vec<&Measure> = Vec::new();
        for scenario in self.rows.iter().map(|row| &row.variant.scenario) {
            let expected = scenario
                .expectations
                .iter()
                .filter_map(|expected| measure_by_name(&expected.get_ref().measure));
            let has_open_loop = scenario.clients.iter().any(|group| group.get_ref().work.in_flight > 1);
            let of_open_loops =
                OF_OPEN_LOOPS.into_iter().filter(|_| has_open_loop).filter_map(measure_by_name);
            for measure in key_measures(scenario).chain(of_open_loops).chain(expected) {
                if measures.iter().all(|known| known.name != measure.name) {
                    measures.push(measure);
                }
            }
        }
        measures.retain(|measure| {
            let mut values = self.rows.iter().flat_map(|row| row.figures.values(measure.name));
            let is_expected = self.rows.iter().any(|row| row.variant.scenario.expects(measure.name));
            is_expected || values.any(|value| *value != Amount::Never)
        });
        measures.sort_by_key(|measure| measure.harm.is_none());
        measures
    }

    /// Which variant to take, and its price against the first one. Of those that do no harm and pass in every seed, it
    /// is the one with the shortest outage.
    fn advice(&self, measures: &[&Measure]) -> String {
        const PRICES: [(&str, &str); 2] =
            [("longest-outage", "the longest outage"), ("latency-p50-before", "the median latency")];
        let is_safe = |row: &&VariantRow<'_>| {
            row.passed == row.runs && !measures.iter().any(|measure| row.is_harmed(measure))
        };
        let safe: Vec<&VariantRow<'_>> = self.rows.iter().filter(is_safe).collect();
        let best = safe.iter().min_by_key(|row| row.median("longest-outage").and_then(Amount::number));
        let Some((best, first)) = best.zip(self.rows.first()) else {
            let is_in_doubt = |row: &VariantRow<'_>| {
                let mut values = measures.iter().flat_map(|measure| row.figures.values(measure.name));
                row.inconclusive > 0 || values.any(|value| *value == Amount::NotJudged)
            };
            let doubt = if self.rows.iter().any(is_in_doubt) { " or could not be judged," } else { "" };
            return format!("Every variant does harm, or fails,{doubt} in some seed.");
        };
        if safe.len() == self.rows.len() {
            return "No variant does harm or fails in these seeds.".to_owned();
        }
        let reason = match safe.len() {
            1 => "it alone does no harm and passes in every seed".to_owned(),
            count => format!(
                "of the {count} variants that do no harm and pass in every seed, it has the shortest outage"
            ),
        };
        let prices = PRICES.iter().filter_map(|(name, what)| {
            let (own, other) = best.median(name).zip(first.median(name))?;
            // A tenth more is within the spread of seeds.
            let is_higher = own.as_f64()? > other.as_f64()? * 1.1;
            let figures =
                if other.as_f64()? < 0.1 { own.in_one_unit(other) } else { [own, other].map(rounded) };
            is_higher.then(|| format!("{what} is {}", figures.join(" instead of ")))
        });
        let price = match prices.collect::<Vec<_>>().join(", and ") {
            prices if prices.is_empty() => String::new(),
            prices => format!(" The price, against {}: {prices}.", first.name()),
        };
        format!("Take {}: {reason}.{price}", best.name())
    }

    fn method(&self) -> String {
        match self.rows.first().map_or(0, |row| row.runs) {
            _ if self.seeds.is_one() => format!("seed {}", self.seeds),
            runs => format!("the median of {runs} seeds"),
        }
    }

    /// The page. It carries the file and the seeds, so `squall run` repeats it.
    pub fn to_page(&self) -> String {
        let scenario = &self.file.scenario;
        let measures = self.measures();
        let title = if scenario.title.is_empty() { &self.file.name } else { &scenario.title };
        let data = json!({ "scenario": self.file.text, "seeds": self.seeds.to_string(), "version": VERSION });
        let content = html! {
            p.lead { b { (self.advice(&measures)) } }
            figure {
                div.panels { @for measure in &measures { (self.panel(measure)) } }
                figcaption { "A bar is the median, its line reaches from the least to the greatest seed." }
            }
            div.variants { (self.html_table(&measures)) }
            p.eyebrow {
                "Simulated by squall " (VERSION) ". " code { "squall run THIS-PAGE.html" } " gives these numbers again, and "
                code { "squall run THIS-PAGE.html#VARIANT --report run.html" } " shows one run."
            }
            details { summary { "The scenario" } pre { (self.file.text) } }
            (embed_data(&data))
        };
        layout(title, &format!("{} variants, {}", self.rows.len(), self.method()), &scenario.about, &content)
    }

    /// One measure, with a bar for each variant.
    fn panel(&self, measure: &Measure) -> Html {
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
            section {
                h2 { (heading(measure)) }
                @for row in &self.rows { span { (row.name()) } (bar(row)) b { (row.cell(measure)) } }
            }
        }
    }

    fn html_table(&self, measures: &[&Measure]) -> Html {
        html! {
            table {
                tr {
                    th { "variant" }
                    th { "servers" }
                    @for measure in measures { th { (heading(measure)) } }
                    th { "expectations" }
                }
                @for row in &self.rows {
                    tr {
                        td { b { (row.name()) } pre { (self.file.scenario.variant_changes(row.name()).join("\n")) } }
                        td { (row.servers()) }
                        @for measure in measures { td.bad[row.is_harmed(measure)] { (row.cell(measure)) } }
                        td.bad[row.passed < row.runs] { (row.verdict()) }
                    }
                }
            }
        }
    }
}

impl fmt::Display for VariantTable<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let measures = self.measures();
        let line = |names: [&str; 2], cell: &dyn Fn(&Measure) -> String, last: String| -> Vec<String> {
            names
                .map(str::to_owned)
                .into_iter()
                .chain(measures.iter().map(|measure| cell(measure)))
                .chain([last])
                .collect()
        };
        let mut lines = vec![line(["variant", "servers"], &heading, "expectations".to_owned())];
        lines.extend(
            self.rows
                .iter()
                .map(|row| line([row.name(), row.servers()], &|measure| row.cell(measure), row.verdict())),
        );
        writeln!(f, "{}: {} variants, {}", self.file.name, self.rows.len(), self.method())?;
        if !self.file.scenario.title.is_empty() {
            writeln!(f, "{}", self.file.scenario.title)?;
        }
        writeln!(f, "\n{}\n{}\n", aligned(&lines, 2), self.advice(&measures))
    }
}

fn heading(measure: &Measure) -> String {
    measure.harm.map_or_else(|| measure.name.replace('-', " "), str::to_owned)
}

fn rounded(amount: Amount) -> String {
    match amount {
        Amount::Time(time) if time.as_millis() >= 100 => format!("{:.1} s", time.0 as f64 / 1e9),
        other => other.to_string(),
    }
}
