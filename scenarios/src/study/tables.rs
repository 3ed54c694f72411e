//! The tables of a study. Those for a terminal have the unit of each column in its heading. The CSV files are for
//! programs, so their units do not depend on the values.

use squall_scenario_format::amount::Unit;

use super::distribution::QuantityWords;
use super::freshness::Reached;
use super::results::View;
use super::units::{DisplayUnit, unit_in};
use super::{StudyOutcome, StudyResults};
use crate::report::text_table::aligned;

/// The columns of a table of samples, each with its quantile.
const QUANTILES: [(&str, f64); 4] = [("median", 0.5), ("p90", 0.9), ("p99", 0.99), ("most", 1.0)];
/// The percentages of fresh reads for which a table gives the time since the write.
const FRESH_PERCENTAGES: [f64; 3] = [50.0, 90.0, 99.0];

impl StudyResults {
    /// For a terminal: the mean of each point with the half-width of its confidence interval, and the percentiles of
    /// the samples.
    pub fn to_table(&self) -> String {
        let mut tables = Vec::new();
        for sweep in 0..self.plan.sweeps.len() {
            tables.extend(self.table_of_means(sweep));
            for (outcome, (view, _)) in self.views.iter().enumerate() {
                tables.extend(match view {
                    View::Samples(quantity) => {
                        quantity.words().and_then(|words| self.table_of_samples(sweep, outcome, &words))
                    }
                    View::Freshness => self.table_of_freshness(sweep),
                    View::Mean | View::OverSeeds(_) => None,
                });
            }
        }
        tables.join("\n")
    }

    /// A table whose rows begin with the parameters of their points; `None` if it has no row.
    fn table(&self, sweep: usize, columns: Vec<String>, rows: Vec<(usize, Vec<String>)>) -> Option<String> {
        let sweep = &self.plan.sweeps[sweep];
        let (places, values) = &self.plan.others;
        let has_series = places.is_empty() && sweep.points.iter().any(|point| !point.series.is_empty());
        let mut heading = vec![sweep.axis.to_string()];
        heading.extend(places.iter().cloned().chain(has_series.then(|| "series".to_owned())));
        let names = heading.len();
        heading.extend(columns);
        let mut lines = vec![heading];
        for (position, cells) in rows {
            let point = &sweep.points[position];
            let mut line = vec![sweep.value_at(point.x)];
            line.extend(values.get(position).into_iter().flatten().cloned());
            line.extend(has_series.then(|| point.series.to_string()));
            line.extend(cells);
            lines.push(line);
        }
        (lines.len() > 1).then(|| aligned(&lines, names))
    }

    fn table_of_means(&self, sweep: usize) -> Option<String> {
        let cell = |point, outcome| {
            let Some(estimate) = self.estimate(sweep, point, outcome) else { return "no value".to_owned() };
            let interval =
                self.interval(outcome, estimate).map(|text| format!(" {text}")).unwrap_or_default();
            let mean = self.rounded(outcome, estimate.mean);
            format!("{mean}{interval}{}", self.runs_without_value(sweep, point, outcome))
        };
        let columns = self.measured().map(|outcome| self.plan.outcomes[outcome].axis.to_string());
        let points = 0..self.plan.sweeps[sweep].points.len();
        let rows = points.map(|point| (point, self.measured().map(|outcome| cell(point, outcome)).collect()));
        self.table(sweep, columns.collect(), rows.collect())
    }

    fn table_of_samples(&self, sweep: usize, outcome: usize, words: &QuantityWords) -> Option<String> {
        let unit = self.unit_of(outcome);
        let mut columns = vec![words.cases.to_owned()];
        columns.extend(QUANTILES.map(|(name, _)| unit.heading(name)));
        let rows = self.distributions(sweep, outcome).into_iter().map(|(point, distribution)| {
            let mut cells = vec![distribution.count().to_string()];
            cells.extend(QUANTILES.map(|(_, share)| unit.number(distribution.quantile(share))));
            (point, cells)
        });
        Some(format!("{}:\n{}", words.name, self.table(sweep, columns, rows.collect())?))
    }

    fn table_of_freshness(&self, sweep: usize) -> Option<String> {
        let curves = self.freshness_curves(sweep);
        let halfway = curves.iter().filter_map(|(_, curve)| curve.time_to_reach(0.5).at_the_latest());
        let unit = DisplayUnit::fitting(Unit::Time, halfway.fold(1e-6, f64::max));
        let mut columns = vec!["reads".to_owned()];
        columns.extend(FRESH_PERCENTAGES.map(|percent| unit.heading(&format!("{percent} % from"))));
        let rows = curves.iter().map(|(point, curve)| {
            let times = FRESH_PERCENTAGES.map(|percent| curve.time_to_reach(percent / 100.0));
            let mut cells = vec![curve.reads().to_string()];
            cells.extend(times.map(|time| match time {
                Reached::Before(time) => format!("< {}", unit.number(time)),
                Reached::At(time) => unit.number(time),
                Reached::Never => "not reached".to_owned(),
            }));
            (*point, cells)
        });
        Some(format!(
            "fresh reads, by the time since the write:\n{}",
            self.table(sweep, columns, rows.collect())?
        ))
    }

    /// The CSV files that have any row, each with its name.
    pub(super) fn csv_files(&self) -> Vec<(&'static str, String)> {
        let files = [
            ("points.csv", self.rows_of_points(), true),
            ("runs.csv", self.rows_of_runs(), true),
            ("samples.csv", self.rows_of_samples(), false),
            ("freshness.csv", self.rows_of_freshness(), false),
        ];
        let needed =
            files.into_iter().filter(|(_, rows, is_always_there)| *is_always_there || rows.len() > 1);
        needed.map(|(name, rows, _)| (name, to_csv(&rows))).collect()
    }

    /// A row of a CSV file: the fields that name the point, and then these.
    fn row(&self, sweep: usize, point: usize, fields: impl IntoIterator<Item = String>) -> Vec<String> {
        let sweep = &self.plan.sweeps[sweep];
        let point = &sweep.points[point];
        let names = [sweep.name.to_string(), point.series.to_string(), sweep.value_at(point.x)];
        names.into_iter().chain(fields).collect()
    }

    fn rows_of_runs(&self) -> Vec<Vec<String>> {
        let names = self.measured().map(|outcome| &*self.plan.outcomes[outcome].name);
        let mut rows = vec![heading(["seed"].into_iter().chain(names))];
        for run in &self.runs {
            let values = self.measured().map(|outcome| optional(self.value(run, outcome)));
            rows.push(self.row(run.sweep, run.point, [run.seed.to_string()].into_iter().chain(values)));
        }
        rows
    }

    fn rows_of_points(&self) -> Vec<Vec<String>> {
        let mut rows = vec![heading(["outcome", "runs", "mean", "low", "high", "least", "most", "unit"])];
        for (sweep, parameter) in self.plan.sweeps.iter().enumerate() {
            for point in 0..parameter.points.len() {
                for outcome in self.measured() {
                    let Some(estimate) = self.estimate(sweep, point, outcome) else { continue };
                    let measured = &self.plan.outcomes[outcome];
                    let half_width = (estimate.runs > 1).then_some(estimate.half_width);
                    let fields = [
                        measured.name.to_string(),
                        estimate.runs.to_string(),
                        estimate.mean.to_string(),
                        // No value can be below zero.
                        optional(half_width.map(|half_width| (estimate.mean - half_width).max(0.0))),
                        optional(half_width.map(|half_width| estimate.mean + half_width)),
                        estimate.least.to_string(),
                        estimate.most.to_string(),
                        unit_in_files(measured).to_owned(),
                    ];
                    rows.push(self.row(sweep, point, fields));
                }
            }
        }
        rows
    }

    fn rows_of_samples(&self) -> Vec<Vec<String>> {
        let mut rows = vec![heading(["quantity", "seconds", "count", "share_at_or_below"])];
        for sweep in 0..self.plan.sweeps.len() {
            for (outcome, (view, _)) in self.views.iter().enumerate() {
                let View::Samples(quantity) = view else { continue };
                let Some(QuantityWords { name, .. }) = quantity.words() else { continue };
                for (point, distribution) in self.distributions(sweep, outcome) {
                    for ((seconds, count), (_, share)) in distribution.values().zip(distribution.cumulative())
                    {
                        let fields =
                            [name.clone(), seconds.to_string(), count.to_string(), share.to_string()];
                        rows.push(self.row(sweep, point, fields));
                    }
                }
            }
        }
        rows
    }

    fn rows_of_freshness(&self) -> Vec<Vec<String>> {
        let mut rows = vec![heading([
            "first_seconds",
            "last_seconds",
            "mean_seconds",
            "reads",
            "fresh_share",
            "computed_share",
        ])];
        for sweep in 0..self.plan.sweeps.len() {
            for (point, curve) in self.freshness_curves(sweep) {
                let delay = self.link_delay(sweep, point);
                for bin in curve.0 {
                    let fields = [
                        (bin.first as f64 / 1e9).to_string(),
                        (bin.last as f64 / 1e9).to_string(),
                        bin.time().to_string(),
                        bin.reads.to_string(),
                        bin.share().to_string(),
                        optional(delay.map(|delay| delay.chance_of_fresh_read(bin.time()))),
                    ];
                    rows.push(self.row(sweep, point, fields));
                }
            }
        }
        rows
    }
}

/// The first row of a CSV file with these further columns.
fn heading<'a>(columns: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    ["sweep", "series", "value"].into_iter().chain(columns).map(str::to_owned).collect()
}

fn optional(number: Option<f64>) -> String {
    number.map(|number| number.to_string()).unwrap_or_default()
}

fn unit_in_files(outcome: &StudyOutcome) -> &str {
    match outcome.measure().map(|measure| measure.unit) {
        Some(Unit::Count) => "",
        Some(Unit::Bytes) => "bytes",
        Some(Unit::Time) => "s",
        Some(Unit::Share) => "share of 1",
        None => unit_in(&outcome.axis).unwrap_or_default(),
    }
}

pub(super) fn to_csv(rows: &[Vec<String>]) -> String {
    let mut writer = csv::WriterBuilder::new().flexible(true).from_writer(Vec::new());
    for row in rows {
        writer.write_record(row).expect("memory takes any row");
    }
    String::from_utf8(writer.into_inner().expect("memory takes any row")).expect("the fields are text")
}
