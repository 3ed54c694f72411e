//! Parameter studies: a scenario, varied parameters, and many seeds for each point. [`questions`] has the built-in
//! studies, [`own_file`] makes one of any scenario file. The results are the same for the same commit, whatever the
//! number of threads: `runs.csv` (every run), `points.csv` (mean and confidence interval of each point), a figure for
//! each curve, and a page with all of it.
//!
//! A *sweep* varies one parameter. Each of its values is a *point*, and the points of one *series* form a curve. A
//! study fails if any run does. A run is in *doubt* if it has tested nothing, or if too little was judged for one of
//! its values. Too many such runs make the study inconclusive. Of a run that measures reads after writes, only the
//! value is kept, so its failed checks do not count.

mod elections;
mod figure;
mod gossip_cost;
mod overload;
pub mod own_file;
pub(crate) mod page;
mod price_of_safety;
mod questions;
pub mod search;
mod staleness;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use squall_analysis::anomalies::Tally;
use squall_clock::Nanos;
use squall_cluster_sim::gossip_cost::ClusterSetup;
use squall_runner::comparison::Difference;
use squall_runner::measures::MEASURES;
use squall_runner::measures::judged_share::{in_doubt, too_little_judged};
use squall_runner::measures::statistics::Estimate;
use squall_runner::run::detail::Detail;
use squall_runner::run::simulation::RunOptions;
use squall_runner::run::worker_pool::{StopSignal, run_parallel};
use squall_scenario_format::amount::Amount;
use squall_scenario_format::file::Compatible;
use squall_scenario_format::file::Scenario;
use squall_sim::RunFailure;

use crate::catalog::Source;
use crate::play::play;
use crate::report::text_table::aligned;
use crate::report::{NothingTested, Report};

pub(crate) use gossip_cost::GossipMeasurement;
pub use own_file::{Variation, plan_of_file};
pub use questions::STUDIES;

/// A built-in question, and the experiments that answer it.
pub struct Study {
    pub name: &'static str,
    pub title: &'static str,
    /// For the page: what is measured, what is varied and what is constant.
    pub method: &'static str,
    pub sweeps: fn() -> Vec<Sweep>,
    pub(crate) outcomes: &'static [StudyOutcome],
}

/// A study that can be conducted.
pub struct StudyPlan {
    pub name: String,
    pub title: String,
    pub method: String,
    /// What repeats the study, without the number of seeds.
    pub command: String,
    pub sweeps: Vec<Sweep>,
    /// In the study of a file: the place of the first parameter, as in `server.repl-timeout`.
    first_place: Option<String>,
    /// In the study of a file: the parameters beside the first, and their values at each point.
    others: (Vec<String>, Vec<Vec<String>>),
    pub(crate) outcomes: Vec<StudyOutcome>,
    /// The settings of any point that its servers ignore, each in a sentence.
    ignored_settings: BTreeSet<String>,
    /// The share in percent that has to be judged: of the cases behind each value, and of the runs.
    min_judged: u8,
}

impl Study {
    pub fn plan(&self) -> StudyPlan {
        StudyPlan {
            name: self.name.to_owned(),
            title: self.title.to_owned(),
            method: self.method.to_owned(),
            command: format!("squall study {}", self.name),
            sweeps: (self.sweeps)(),
            first_place: None,
            others: Default::default(),
            outcomes: self.outcomes.to_vec(),
            ignored_settings: BTreeSet::new(),
            min_judged: Scenario::default().min_judged_percent(),
        }
    }
}

/// One parameter at several values, for one or more series.
#[derive(Default)]
pub struct Sweep {
    pub name: Cow<'static, str>,
    pub(crate) axis: Cow<'static, str>,
    pub(crate) is_logarithmic: bool,
    /// The names of the values, if they are no numbers. Then `x` of a point is an index of this list.
    pub(crate) categories: Vec<String>,
    pub points: Vec<Point>,
}

pub struct Point {
    pub(crate) series: Cow<'static, str>,
    pub x: f64,
    pub experiment: Experiment,
}

impl Sweep {
    /// The value of the parameter at a point, as text.
    pub(crate) fn value_at(&self, x: f64) -> String {
        self.categories.get(x.round() as usize).cloned().unwrap_or_else(|| x.to_string())
    }
}

/// The experiment at one point, repeated for each seed.
pub enum Experiment {
    Scenario(Box<Scenario>),
    /// A file of the user's with the options of the command line, which may draw other faults for each seed.
    File(Box<Source>),
    /// A cluster in the message-level simulator.
    Cluster(ClusterSetup),
    /// The share of stale reads in a scenario, among those that begin this long after a write.
    ReadsAfterWrites(Box<Scenario>, Nanos),
    /// What a model predicts.
    Model(f64),
}

/// The result of one experiment.
pub(crate) enum Outcome {
    Run(Box<Report>),
    GossipMeasurement(GossipMeasurement),
    /// The only value of the experiment, if it has one.
    Value(Option<f64>),
}

/// A value that is computed from a result.
#[derive(Clone)]
pub(crate) struct StudyOutcome {
    pub(crate) name: &'static str,
    pub(crate) axis: Cow<'static, str>,
    pub(crate) of: Extraction,
}

/// How a value is computed from a result.
#[derive(Clone)]
pub(crate) enum Extraction {
    Function(fn(&Outcome) -> Option<f64>),
    /// The value of the measure with this name.
    Measure(&'static str),
}

impl StudyOutcome {
    const fn new(name: &'static str, axis: &'static str, of: fn(&Outcome) -> Option<f64>) -> StudyOutcome {
        StudyOutcome { name, axis: Cow::Borrowed(axis), of: Extraction::Function(of) }
    }

    /// Why the run has no value for this outcome, if the checkers could not judge enough of the cases behind it.
    fn doubt(&self, report: &Report) -> Option<String> {
        let Extraction::Measure(name) = self.of else { return None };
        report.measures.reading(name).doubt().map(|doubt| in_doubt(name, doubt))
    }

    fn value_of(&self, outcome: &Outcome) -> Option<f64> {
        match self.of {
            Extraction::Function(of) => of(outcome),
            Extraction::Measure(name) => {
                let measures = &outcome.report()?.measures;
                measures.get(name).as_f64().filter(|_| measures.applies(name))
            }
        }
    }
}

/// Large clusters run with fewer seeds: all clusters at one point have at most this many nodes together, but there is
/// at least one.
const NODES_PER_POINT: u64 = 600;

/// One run at one point.
#[derive(Clone, Debug)]
pub(crate) struct StudyRun {
    pub(crate) sweep: usize,
    pub(crate) point: usize,
    pub(crate) seed: u64,
    /// By outcome; `None` if the run did not produce the value.
    pub(crate) values: Vec<Option<f64>>,
    /// Why the run has failed, one line for each reason.
    failures: Vec<String>,
    /// Why the run lacks values although it has not failed.
    doubt: Option<String>,
    /// The acknowledged writes that its value of `lost-writes` leaves out.
    unfollowed_writes: Option<String>,
    /// Whether it was a run of a user's file in which no fault began and no order was carried out.
    lacks_faults: bool,
    /// With `compatible`: which servers ran, and what the run has met that the real ones would handle differently.
    imitation: Option<&'static str>,
    differences: Vec<Difference>,
    fingerprint: Option<Fingerprint>,
}

/// What tells two runs apart, since a study keeps no trace: the number of events, and all measures.
#[derive(Clone, PartialEq, Debug)]
struct Fingerprint(u64, Vec<Amount>);

impl Fingerprint {
    fn of(report: &Report) -> Fingerprint {
        Fingerprint(report.events, MEASURES.iter().map(|measure| report.measures.get(measure.name)).collect())
    }
}

/// All runs of a study, in order.
pub struct StudyResults {
    pub plan: StudyPlan,
    pub(crate) runs: Vec<StudyRun>,
    pub(crate) seeds: u64,
    /// Runs that panicked or violated an invariant.
    pub failed_runs: Vec<String>,
}

/// Runs all points with `seeds` seeds each; reports the number of finished runs and the total.
pub fn conduct(
    plan: StudyPlan,
    seeds: u64,
    jobs: usize,
    stop: &StopSignal,
    mut report: impl FnMut(usize, usize),
) -> StudyResults {
    let mut tasks = Vec::new();
    for (sweep, parameter) in plan.sweeps.iter().enumerate() {
        for (point, setting) in parameter.points.iter().enumerate() {
            let seeds = setting.experiment.seeds(seeds);
            tasks.extend((1..=seeds).map(|seed| (sweep, point, seed)));
        }
    }
    let total = tasks.len();
    let mut runs = Vec::new();
    report(0, total);
    let work = |(sweep, point, seed)| plan.play(sweep, point, seed);
    run_parallel(jobs, tasks.into_iter(), stop, work, |run| {
        runs.push(run);
        report(runs.len(), total);
    });
    runs.sort_by_key(|run| (run.sweep, run.point, run.seed));
    let failures =
        runs.iter().flat_map(|run| run.failures.iter().map(|text| format!("{}: {text}", plan.label(run))));
    let mut failed_runs: Vec<String> = failures.collect();
    failed_runs.sort();
    StudyResults { plan, runs, seeds, failed_runs }
}

impl StudyPlan {
    fn play(&self, sweep: usize, point: usize, seed: u64) -> StudyRun {
        let values = vec![None; self.outcomes.len()];
        let mut run = StudyRun {
            sweep,
            point,
            seed,
            values,
            failures: Vec::new(),
            doubt: None,
            unfollowed_writes: None,
            lacks_faults: false,
            imitation: None,
            differences: Vec::new(),
            fingerprint: None,
        };
        let experiment = &self.sweeps[sweep].points[point].experiment;
        let outcome = match experiment.run_once(&self.name, seed) {
            Ok(outcome) => outcome,
            Err(RunFailure { message }) => return StudyRun { failures: vec![message], ..run },
        };
        if let Some(report) = outcome.report() {
            let mut texts = report.failures.iter().map(|failure| failure.text.clone());
            match report.nothing_tested {
                None => run.failures = texts.collect(),
                // A study has no verdict on harm. What counts here is whether each of its own measures was judged.
                Some(NothingTested::TooLittleJudged) => {}
                Some(_) => run.doubt = texts.next(),
            }
            // The zeros of a run that did no work would make the point look better than it is.
            if !report.has_figures {
                return run;
            }
            run.imitation =
                report.compatible.filter(|it| it.release().is_some()).map(Compatible::description);
            run.differences.clone_from(&report.differences);
            run.fingerprint = Some(Fingerprint::of(report));
            run.lacks_faults = matches!(experiment, Experiment::File(_)) && !report.coverage.has_trouble;
            let shows_losses =
                self.outcomes.iter().any(|it| matches!(it.of, Extraction::Measure("lost-writes")));
            run.unfollowed_writes = report.unfollowed_writes().filter(|_| shows_losses);
        }
        for (value, measured) in run.values.iter_mut().zip(&self.outcomes) {
            match outcome.report().and_then(|report| measured.doubt(report)) {
                Some(doubt) => run.doubt = Some(doubt),
                None => *value = measured.value_of(&outcome),
            }
        }
        run
    }

    /// Names a run in a message.
    fn label(&self, run: &StudyRun) -> String {
        let sweep = &self.sweeps[run.sweep];
        format!("{} at {}, seed {}", sweep.name, sweep.value_at(sweep.points[run.point].x), run.seed)
    }
}

impl Experiment {
    /// The number of seeds to run. A cluster of a thousand nodes needs only one.
    fn seeds(&self, asked: u64) -> u64 {
        match self {
            Experiment::Scenario(_) | Experiment::File(_) | Experiment::ReadsAfterWrites(..) => asked,
            Experiment::Model(_) => 1,
            Experiment::Cluster(setting) => asked.min((NODES_PER_POINT / setting.nodes as u64).max(1)),
        }
    }

    fn run_once(&self, study: &str, seed: u64) -> Result<Outcome, RunFailure> {
        let options = RunOptions { seed, detail: Detail::Measures, ..RunOptions::default() };
        match self {
            Experiment::Scenario(scenario) => Ok(Outcome::Run(Box::new(play(study, scenario, options)?))),
            Experiment::File(source) => {
                Ok(Outcome::Run(Box::new(play(study, &source.scenario_for(seed).scenario, options)?)))
            }
            Experiment::ReadsAfterWrites(scenario, after) => {
                Ok(Outcome::Value(staleness::stale_after(&play(study, scenario, options)?, *after)))
            }
            Experiment::Model(value) => Ok(Outcome::Value(Some(*value))),
            Experiment::Cluster(setting) => {
                Ok(Outcome::GossipMeasurement(GossipMeasurement::run(setting, seed)))
            }
        }
    }
}

impl Outcome {
    pub(crate) fn report(&self) -> Option<&Report> {
        match self {
            Outcome::Run(report) => Some(report),
            Outcome::GossipMeasurement(_) | Outcome::Value(_) => None,
        }
    }

    pub(crate) fn gossip_measurement(&self) -> Option<&GossipMeasurement> {
        match self {
            Outcome::Run(_) | Outcome::Value(_) => None,
            Outcome::GossipMeasurement(measurement) => Some(measurement),
        }
    }
}

/// The row `not tested` of a parameter that has changed nothing.
fn same_runs_for(place: &str) -> String {
    format!(
        "{place}: all its values gave the same result in every measure, so it is overridden, ignored or never needed"
    )
}

impl StudyResults {
    /// What limits the meaning of the figures, each with its label, such as `not tested` or `not judged`.
    pub fn gaps(&self) -> Vec<(&'static str, String)> {
        let mut gaps =
            Vec::from_iter(self.plan.ignored_settings.iter().map(|text| ("not tested", text.clone())));
        gaps.extend(self.idle_parameters().into_iter().map(|place| ("not tested", same_runs_for(place))));
        let total = self.runs.len();
        let imitations = BTreeSet::from_iter(self.runs.iter().filter_map(|run| run.imitation));
        gaps.extend(imitations.into_iter().map(|servers| ("servers", servers.to_owned())));
        let met = Vec::from_iter(self.runs.iter().flat_map(|run| &run.differences).map(|it| &it.text));
        for text in BTreeSet::from_iter(&met) {
            let count = met.iter().filter(|other| *other == text).count();
            gaps.push(("differs", format!("in {count} of {total} runs: {text}")));
        }
        let without_faults = self.runs.iter().filter(|run| run.lacks_faults).count();
        if without_faults > 0 {
            let text =
                format!("faults: {without_faults} of {total} runs had none; --random-faults draws some");
            gaps.push(("not tested", text));
        }
        let parts: [fn(&StudyRun) -> &Option<String>; 2] = [|run| &run.doubt, |run| &run.unfollowed_writes];
        for part in parts {
            let doubts: Vec<_> =
                self.runs.iter().filter_map(|run| Some((run, part(run).as_ref()?))).collect();
            if let Some((run, doubt)) = doubts.first() {
                let text =
                    format!("in {} of {total} runs, such as {}: {doubt}", doubts.len(), self.plan.label(run));
                gaps.push(("not judged", text));
            }
        }
        gaps
    }

    /// The varied parameters that have changed no run. Comparing the runs finds them whatever the reason is.
    fn idle_parameters(&self) -> Vec<&String> {
        let Some(first) = &self.plan.first_place else { return Vec::new() };
        let (others, values_of_others) = &self.plan.others;
        let sweep = &self.plan.sweeps[0];
        let is_idle = |index: usize| {
            // Runs that differ only in this parameter form a group.
            let mut groups: BTreeMap<_, Vec<&Option<Fingerprint>>> = BTreeMap::new();
            for run in &self.runs {
                let mut values = vec![sweep.value_at(sweep.points[run.point].x)];
                values.extend_from_slice(&values_of_others[run.point]);
                values.remove(index);
                groups.entry((values, run.seed)).or_default().push(&run.fingerprint);
            }
            let is_uniform =
                |group: &Vec<&Option<Fingerprint>>| group.iter().all(|run| run.is_some() && *run == group[0]);
            groups.values().any(|group| group.len() > 1) && groups.values().all(is_uniform)
        };
        let places = std::iter::once(first).chain(others).enumerate();
        places.filter(|(index, _)| is_idle(*index)).map(|(_, place)| place).collect()
    }

    /// Why the study is inconclusive, if so many runs lack values.
    pub fn why_inconclusive(&self) -> Option<String> {
        let unjudged = self.runs.iter().filter(|run| run.doubt.is_some()).count() as u64;
        let runs = Tally { judged: self.runs.len() as u64 - unjudged, unjudged };
        // No floor is so low that a study without any value passes.
        let is_inconclusive = runs.is_below(self.plan.min_judged) || runs.judged == 0 && unjudged > 0;
        is_inconclusive.then(|| too_little_judged(runs, "runs", self.plan.min_judged))
    }

    /// Mean and confidence interval of one outcome at one point.
    pub fn estimate(&self, sweep: usize, point: usize, outcome: usize) -> Option<Estimate> {
        let here = self.runs.iter().filter(|run| (run.sweep, run.point) == (sweep, point));
        Estimate::from_samples(&here.filter_map(|run| run.values[outcome]).collect::<Vec<_>>())
    }

    /// A figure of one outcome. Counts have no decimals, unless their mean is small.
    fn rounded(&self, outcome: usize, value: f64) -> String {
        let are_counts =
            self.runs.iter().filter_map(|run| run.values[outcome]).all(|value| value.fract() == 0.0);
        let decimals = match value {
            _ if value >= 100.0 || are_counts && (value >= 10.0 || value.fract() == 0.0) => 0,
            _ if value >= 10.0 || are_counts && value >= 0.1 => 1,
            _ => 3,
        };
        format!("{value:.decimals$}")
    }

    /// `± 0.4`. A single run tells nothing of the interval.
    fn interval(&self, outcome: usize, estimate: Estimate) -> Option<String> {
        (estimate.runs > 1).then(|| format!("± {}", self.rounded(outcome, estimate.half_width)))
    }

    /// The outcomes of a sweep. Points with a single value have the first outcome only.
    fn outcomes_of(&self, sweep: usize) -> std::ops::Range<usize> {
        let is_single = |point: &Point| {
            matches!(point.experiment, Experiment::ReadsAfterWrites(..) | Experiment::Model(_))
        };
        0..if self.plan.sweeps[sweep].points.iter().all(is_single) { 1 } else { self.plan.outcomes.len() }
    }

    /// A remark for a mean that leaves out runs.
    fn runs_without_value(&self, sweep: usize, point: usize, outcome: usize) -> String {
        let here = self.runs.iter().filter(|run| (run.sweep, run.point) == (sweep, point));
        match here.clone().filter(|run| run.values[outcome].is_none()).count() {
            0 => String::new(),
            absent => format!(" (no value in {absent} of {})", here.count()),
        }
    }

    /// The mean of each point with the half-width of its confidence interval, for a terminal.
    pub fn to_table(&self) -> String {
        let tables: Vec<String> = (0..self.plan.sweeps.len()).map(|sweep| self.table_of(sweep)).collect();
        tables.join("\n")
    }

    fn table_of(&self, number: usize) -> String {
        let sweep = &self.plan.sweeps[number];
        let (places, values) = &self.plan.others;
        let has_series = places.is_empty() && sweep.points.iter().any(|point| !point.series.is_empty());
        let mut heading = vec![sweep.axis.to_string()];
        heading.extend(places.iter().cloned().chain(has_series.then(|| "series".to_owned())));
        let names = heading.len();
        heading.extend(self.outcomes_of(number).map(|outcome| self.plan.outcomes[outcome].axis.to_string()));
        let mut rows = vec![heading];
        for (position, point) in sweep.points.iter().enumerate() {
            let mut row = vec![sweep.value_at(point.x)];
            row.extend(values.get(position).into_iter().flatten().cloned());
            row.extend(has_series.then(|| point.series.to_string()));
            row.extend(self.outcomes_of(number).map(|outcome| {
                let Some(estimate) = self.estimate(number, position, outcome) else {
                    return "no value".to_owned();
                };
                let interval =
                    self.interval(outcome, estimate).map(|text| format!(" {text}")).unwrap_or_default();
                let mean = self.rounded(outcome, estimate.mean);
                format!("{mean}{interval}{}", self.runs_without_value(number, position, outcome))
            }));
            rows.push(row);
        }
        aligned(&rows, names)
    }

    /// Writes tables, figures and the page to a directory.
    #[allow(clippy::disallowed_methods, reason = "a study is written for people")]
    pub fn write(&self, directory: &Path) -> io::Result<()> {
        std::fs::create_dir_all(directory)?;
        std::fs::write(directory.join("runs.csv"), self.runs_csv())?;
        std::fs::write(directory.join("points.csv"), self.points_csv())?;
        let mut figures = Vec::new();
        for sweep in 0..self.plan.sweeps.len() {
            for outcome in self.outcomes_of(sweep) {
                let svg = figure::draw(self, sweep, outcome).map_err(io::Error::other)?;
                let name =
                    format!("{}-{}.svg", self.plan.sweeps[sweep].name, self.plan.outcomes[outcome].name);
                std::fs::write(directory.join(&name), &svg)?;
                figures.push((sweep, outcome, svg));
            }
        }
        std::fs::write(directory.join("index.html"), page::render(self, &figures))
    }

    fn runs_csv(&self) -> String {
        let names = self.plan.outcomes.iter().map(|measured| measured.name);
        let heading = ["sweep", "series", "value", "seed"].into_iter().chain(names);
        let mut rows = vec![heading.map(str::to_owned).collect()];
        for run in &self.runs {
            let sweep = &self.plan.sweeps[run.sweep];
            let point = &sweep.points[run.point];
            let mut row = vec![
                sweep.name.to_string(),
                point.series.to_string(),
                sweep.value_at(point.x),
                run.seed.to_string(),
            ];
            row.extend(
                run.values.iter().map(|value| value.map_or_else(String::new, |value| value.to_string())),
            );
            rows.push(row);
        }
        to_csv(&rows)
    }

    fn points_csv(&self) -> String {
        let heading = ["sweep", "series", "value", "outcome", "runs", "mean", "low", "high", "least", "most"];
        let mut rows = vec![heading.map(str::to_owned).to_vec()];
        for (number, sweep) in self.plan.sweeps.iter().enumerate() {
            for (position, point) in sweep.points.iter().enumerate() {
                for (outcome, measured) in self.plan.outcomes.iter().enumerate() {
                    let Some(estimate) = self.estimate(number, position, outcome) else { continue };
                    let Estimate { runs, mean, half_width, least, most } = estimate;
                    // No value can be below zero.
                    let bounds = [(mean - half_width).max(0.0), mean + half_width];
                    let [low, high] =
                        bounds.map(|bound| if runs > 1 { bound.to_string() } else { String::new() });
                    rows.push(vec![
                        sweep.name.to_string(),
                        point.series.to_string(),
                        sweep.value_at(point.x),
                        measured.name.to_owned(),
                        runs.to_string(),
                        mean.to_string(),
                        low,
                        high,
                        least.to_string(),
                        most.to_string(),
                    ]);
                }
            }
        }
        to_csv(&rows)
    }
}

fn to_csv(rows: &[Vec<String>]) -> String {
    let mut writer = csv::WriterBuilder::new().flexible(true).from_writer(Vec::new());
    for row in rows {
        writer.write_record(row).expect("memory takes any row");
    }
    String::from_utf8(writer.into_inner().expect("memory takes any row")).expect("the fields are text")
}

/// Finds a study by name.
pub fn find(name: &str) -> Option<&'static Study> {
    STUDIES.iter().find(|study| study.name == name)
}
