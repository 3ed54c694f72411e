//! Searches for the smallest or largest value of a parameter with which all seeds of a scenario pass.
//!
//! The search tries both ends of the range, or takes growing steps from an estimate, until one value has passed and one has
//! failed. Then it bisects on a logarithmic scale. It takes for granted that the verdict changes only once. A value that
//! could not be judged ends it, since it belongs to neither side.

use std::collections::BTreeSet;
use std::str::FromStr;

use maud::{Html, html};
use squall_clock::Nanos;
use squall_runner::rules::SquallRules;
use squall_runner::run::detail::Detail;
use squall_runner::run::simulation::RunOptions;
use squall_runner::run::worker_pool::{StopSignal, run_parallel};
use squall_scenario_format::amount::Amount;
use squall_scenario_format::file::Scenario;
use squall_scenario_format::programs::Additions;
use squall_sim::{Rate, Size, Span};
use toml::Table;

use super::Fingerprint;
use super::gaps::same_runs_for;
use super::own_file::set;
use super::page::{layout, link_to};
use super::tables::to_csv;
use crate::catalog::{LoadedScenario, Source};
use crate::play::play;
use crate::report::Report;
use crate::report::text_table::aligned;

/// The search ends when a value that passes and one that fails differ by at most this factor.
const PRECISION: f64 = 1.05;
/// A range that begins at zero has no logarithmic middle, so it is cut at this share of its end.
const SHARE_ABOVE_ZERO: f64 = 1.0 / 16.0;
/// Only a threshold next to zero needs more.
const TRIALS_MAX: usize = 24;
/// The factor of the first step from an estimate. Each later one is the cube of the one before.
const FIRST_STEP: f64 = 1.04;
/// A load under which the nodes cannot even get in sync has failed.
const LOAD_PLACE: &str = "system.load";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Extreme {
    Smallest,
    Largest,
}

/// What the values of a range are.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Quantity {
    Whole,
    Fraction,
    Duration,
    Size,
    Rate,
}

/// A parameter with a range of values: `server.repl-backlog-size=64kb..1gb`. The range may be one word of a longer
/// value, as in `replica 1mb..1gb 0 0`.
#[derive(Clone, PartialEq, Debug)]
pub struct SearchRange {
    pub place: String,
    /// The value as it was written, and its word with the range.
    template: String,
    word: String,
    quantity: Quantity,
    low: f64,
    high: f64,
    estimate: Option<f64>,
}

/// How the runs of a search are played.
pub struct Trials<'a> {
    pub seeds: u64,
    pub jobs: usize,
    pub additions: Additions,
    /// Is told of each value before it is tried.
    pub announce: &'a dyn Fn(&str),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Verdict {
    Passed,
    Failed(String),
    Inconclusive(String),
}

/// All seeds with one value.
pub struct Trial {
    pub number: f64,
    pub value: String,
    pub verdict: Verdict,
    /// In the order of their seeds. After a failure, later seeds are not played.
    pub reports: Vec<Report>,
}

pub struct SearchResult {
    pub range: SearchRange,
    pub extreme: Extreme,
    /// In the order in which they were played.
    pub trials: Vec<Trial>,
}

impl Quantity {
    fn read(self, text: &str) -> Option<f64> {
        match self {
            Quantity::Whole => text.parse::<u64>().ok().map(|number| number as f64),
            Quantity::Fraction => {
                text.parse().ok().filter(|number: &f64| number.is_finite() && *number >= 0.0)
            }
            Quantity::Duration => text.parse::<Span>().ok().map(|span| span.0.0 as f64),
            Quantity::Size => text.parse::<Size>().ok().map(|size| size.0 as f64),
            Quantity::Rate => text.parse::<Rate>().ok().map(|rate| rate.bytes_per_second as f64),
        }
    }

    fn write(self, number: f64) -> String {
        match self {
            Quantity::Whole => format!("{number:.0}"),
            Quantity::Fraction => format!("{number:?}"),
            Quantity::Duration => Span(Nanos(number as u64)).to_string(),
            Quantity::Size => Size(number as u64).to_string(),
            Quantity::Rate => Rate { bytes_per_second: number as u64 }.to_string(),
        }
    }

    /// A number within 2 % that is short to write.
    fn rounded(self, number: f64) -> f64 {
        let three_digits = |number: f64| format!("{number:.2e}").parse().unwrap_or(number);
        match self {
            Quantity::Fraction => three_digits(number),
            Quantity::Whole | Quantity::Duration => three_digits(number).round(),
            Quantity::Rate => (three_digits(number / 125.0) * 125.0).round(),
            Quantity::Size => {
                let mut units = [30, 20, 10].into_iter().map(|bits| f64::from(1 << bits));
                let unit = units.find(|unit| number >= 25.0 * unit).unwrap_or(1.0);
                (number / unit).round() * unit
            }
        }
    }
}

impl FromStr for SearchRange {
    type Err = String;
    fn from_str(text: &str) -> Result<SearchRange, String> {
        let refuse =
            || format!("`{text}` is no parameter with a range, such as server.repl-backlog-size=64kb..1gb");
        let (place, template) = text.split_once('=').ok_or_else(refuse)?;
        let word = template.split_whitespace().find(|word| word.contains("..")).ok_or_else(refuse)?;
        let (low, high) = word.split_once("..").ok_or_else(refuse)?;
        let quantities =
            [Quantity::Whole, Quantity::Fraction, Quantity::Duration, Quantity::Size, Quantity::Rate];
        let read = |quantity: Quantity| Some((quantity, quantity.read(low)?, quantity.read(high)?));
        let (quantity, low, high) = quantities.into_iter().find_map(read).ok_or_else(refuse)?;
        if low >= high {
            return Err(format!("the range `{word}` has to begin with its smaller end"));
        }
        let place = place.trim().to_owned();
        Ok(SearchRange {
            place,
            template: template.trim().to_owned(),
            word: word.to_owned(),
            quantity,
            low,
            high,
            estimate: None,
        })
    }
}

impl SearchRange {
    /// The parameter with its range, as on the command line.
    pub fn text(&self) -> String {
        format!("{}={}", self.place, self.template)
    }

    /// Lets the search begin where the threshold is expected. A duration is given in nanoseconds.
    pub fn starting_at(self, estimate: f64) -> SearchRange {
        SearchRange { estimate: Some(estimate), ..self }
    }

    /// The next number to try on the way to an end of the range, after `trials` that have all had the same verdict.
    fn towards(&self, end: f64, trials: &[Trial]) -> f64 {
        let Some(estimate) = self.estimate else { return end };
        let number = trials.last().map_or(estimate, |last| {
            let step = FIRST_STEP.powf(3_f64.powi(trials.len() as i32 - 1));
            if end > last.number { last.number * step } else { last.number / step }
        });
        self.quantity.rounded(number.min(2.0 * self.high)).clamp(self.low, self.high)
    }

    fn value_at(&self, number: f64) -> String {
        self.template.replacen(&self.word, &self.quantity.write(number), 1)
    }

    /// The next number to try between two others, unless they are close enough.
    fn between(&self, one: f64, other: f64) -> Option<f64> {
        let low = one.min(other);
        let high = one.max(other);
        let middle = if low > 0.0 { (low * high).sqrt() } else { high * SHARE_ABOVE_ZERO };
        let least = if self.quantity == Quantity::Fraction { 0.0 } else { low + 1.0 };
        let middle = self.quantity.rounded(middle).max(least);
        (high > low * PRECISION && low < middle && middle < high).then_some(middle)
    }
}

impl Trials<'_> {
    /// Plays the seeds of a file. `value` names it in messages.
    pub fn play(&self, name: &str, file: &Table, value: &str) -> Result<Trial, String> {
        (self.announce)(value);
        let mut file = file.clone();
        // A pass in spite of a doubt must not move a threshold.
        file.remove("allow_unjudged");
        let text = toml::to_string(&file).map_err(|error| error.to_string())?;
        let scenario = Scenario::read(name, &text, &SquallRules)
            .map_err(|error| format!("with {value}: {}", error.message))?;
        let loaded = LoadedScenario { name: name.to_owned(), text, scenario, recording: None };
        let source =
            Source::File(Box::new(loaded)).with(self.additions.clone()).map_err(|error| error.to_string())?;
        let work = |seed| {
            let options = RunOptions { seed, detail: Detail::Measures, ..RunOptions::default() };
            (seed, play(name, &source.scenario_for(seed).scenario, options))
        };
        let is_decided = StopSignal::default();
        let mut runs = Vec::new();
        run_parallel(self.jobs, 1..=self.seeds, &is_decided, work, |(seed, run)| {
            if run.as_ref().map_or(true, has_failed) {
                is_decided.request();
            }
            runs.push((seed, run));
        });
        runs.sort_by_key(|(seed, _)| *seed);
        let mut reports = Vec::new();
        for (seed, run) in runs {
            reports.push(run.map_err(|failure| format!("with {value}, seed {seed}: {}", failure.message))?);
            // Which later seeds have been played depends on the number of jobs.
            if reports.last().is_some_and(has_failed) {
                break;
            }
        }
        Ok(Trial { number: 0.0, value: value.to_owned(), verdict: verdict_of(&reports), reports })
    }

    pub fn search(
        &self,
        name: &str,
        file: &Table,
        range: &SearchRange,
        extreme: Extreme,
    ) -> Result<SearchResult, String> {
        let mut result = SearchResult { range: range.clone(), extreme, trials: Vec::new() };
        while let Some(number) = result.next_number() {
            let value = range.value_at(number);
            let mut varied = file.clone();
            set(&mut varied, &range.place, &value)?;
            let mut trial = self.play(name, &varied, &format!("{} {value}", range.place))?;
            if let Verdict::Inconclusive(reason) = &trial.verdict
                && range.place == LOAD_PLACE
                && trial.never_began()
            {
                trial.verdict = Verdict::Failed(reason.clone());
            }
            result.trials.push(Trial { number, value, ..trial });
        }
        Ok(result)
    }
}

/// A run that never began says nothing about most values.
fn has_failed(report: &Report) -> bool {
    !report.passed() && !report.is_inconclusive() && !report.never_began
}

/// A failure stands whatever else could not be judged. A pass does not.
fn verdict_of(reports: &[Report]) -> Verdict {
    let reason = |report: &Report| Some(format!("seed {}: {}", report.seed, report.failures.last()?.text));
    if let Some(reason) = reports.iter().filter(|report| has_failed(report)).find_map(reason) {
        return Verdict::Failed(reason);
    }
    reports.iter().find_map(reason).map_or(Verdict::Passed, Verdict::Inconclusive)
}

impl Trial {
    /// Whether a seed has ended before its faults could begin.
    pub fn never_began(&self) -> bool {
        self.reports.iter().any(|report| report.never_began)
    }

    /// The highest value of a measure in all seeds, or why one of them has none.
    pub fn highest(&self, measure: &str) -> Result<Amount, String> {
        let mut amounts = Vec::new();
        for report in &self.reports {
            let reading = report.measures.reading(measure);
            if let Some(doubt) = reading.doubt() {
                return Err(format!("{measure}: {doubt}"));
            }
            if reading.amount.number().is_none() || !report.has_figures {
                let reason = report.failures.first().map_or("it has no value", |failure| &failure.text);
                return Err(format!("{measure}: {reason}"));
            }
            amounts.push(reading.amount);
        }
        amounts
            .into_iter()
            .max_by_key(|amount| amount.number())
            .ok_or_else(|| "no seed was played".to_owned())
    }

    fn row(&self) -> Vec<String> {
        let verdict = match &self.verdict {
            Verdict::Passed => "passed".to_owned(),
            Verdict::Failed(reason) => format!("failed in {reason}"),
            Verdict::Inconclusive(reason) => format!("inconclusive: {reason}"),
        };
        vec![self.value.clone(), verdict]
    }
}

impl SearchResult {
    fn next_number(&self) -> Option<f64> {
        let (safest, boldest) = match self.extreme {
            Extreme::Smallest => (self.range.high, self.range.low),
            Extreme::Largest => (self.range.low, self.range.high),
        };
        if self.doubt().is_some() || self.trials.len() >= TRIALS_MAX {
            return None;
        }
        let towards = |end| self.range.towards(end, &self.trials);
        match (self.best(), self.nearest_failure()) {
            (None, None) => Some(towards(safest)),
            (None, Some(failure)) => (failure.number != safest).then(|| towards(safest)),
            (Some(best), None) => (best.number != boldest).then(|| towards(boldest)),
            (Some(best), Some(failure)) => self.range.between(best.number, failure.number),
        }
    }

    /// The most extreme value that has passed. Each trial lies between the last pass and the last failure.
    pub fn best(&self) -> Option<&Trial> {
        self.trials.iter().rfind(|trial| trial.verdict == Verdict::Passed)
    }

    pub fn nearest_failure(&self) -> Option<&Trial> {
        self.trials.iter().rfind(|trial| matches!(trial.verdict, Verdict::Failed(_)))
    }

    /// Why the search has no result, if a value could not be judged.
    pub fn doubt(&self) -> Option<String> {
        self.trials.iter().find_map(|trial| match &trial.verdict {
            Verdict::Inconclusive(reason) => {
                Some(format!("with {} {}: {reason}", self.range.place, trial.value))
            }
            _ => None,
        })
    }

    /// The result in a sentence.
    pub fn conclusion(&self) -> String {
        let place = &self.range.place;
        let extreme = if self.extreme == Extreme::Smallest { "smallest" } else { "largest" };
        match (self.doubt(), self.best(), self.nearest_failure()) {
            (Some(doubt), ..) => format!("INCONCLUSIVE: {doubt}"),
            (_, Some(best), Some(failure)) => {
                format!("The {extreme} {place} that passes is {}; {} fails.", best.value, failure.value)
            }
            (_, Some(best), None) => {
                format!("Even {place} {} passes, the {extreme} of the range.", best.value)
            }
            (_, None, _) => format!("Not even {place} {} passes.", self.trials[self.trials.len() - 1].value),
        }
    }

    fn rows(&self) -> Vec<Vec<String>> {
        let mut trials: Vec<&Trial> = self.trials.iter().collect();
        trials.sort_by(|one, other| one.number.total_cmp(&other.number));
        let heading = vec![self.range.place.clone(), "verdict".to_owned()];
        [heading].into_iter().chain(trials.into_iter().map(Trial::row)).collect()
    }

    pub fn to_table(&self) -> String {
        aligned(&self.rows(), 2)
    }

    pub fn to_csv(&self) -> String {
        to_csv(&self.rows())
    }

    pub(crate) fn to_html_table(&self) -> Html {
        html! {
            table.trials {
                @for (number, row) in self.rows().iter().enumerate() {
                    tr { @for cell in row { @if number == 0 { th { (cell) } } @else { td { (cell) } } } }
                }
            }
        }
    }

    /// What any run has not tested, such as a setting without effect.
    pub fn untested(&self) -> BTreeSet<String> {
        let reports = Vec::from_iter(self.trials.iter().flat_map(|trial| &trial.reports));
        let mut rows = BTreeSet::from_iter(reports.iter().flat_map(|report| &report.untested).cloned());
        let first_runs =
            Vec::from_iter(self.trials.iter().filter_map(|trial| trial.reports.first()).map(Fingerprint::of));
        if first_runs.len() > 1 && first_runs.iter().all(|run| *run == first_runs[0]) {
            rows.insert(same_runs_for(&self.range.place));
        }
        rows
    }

    pub fn to_page(&self, title: &str, command: &str) -> String {
        let content = html! {
            p { code { (command) } " repeats this search. Its table is also in " (link_to("trials.csv")) "." }
            @for remark in self.untested() { p { b { "Not tested" } " " (remark) } }
            (self.to_html_table())
        };
        layout(title, "search", &self.conclusion(), &content)
    }
}
