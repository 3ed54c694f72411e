//! Parameter studies: a scenario, varied parameters, and many seeds for each point. [`questions`] has the built-in
//! studies, [`own_file`] makes one of any scenario file. The results are the same for the same commit, whatever the
//! number of threads and of machines: tables, figures of means and of distributions, and a page with all of it.
//!
//! A *sweep* varies one parameter. Each of its values is a *point*, and the points of one *series* form a curve. A
//! study fails if any run does. A run is in *doubt* if it has tested nothing, or if too little was judged for one of
//! its values. Too many such runs make the study inconclusive.

mod distribution;
mod elections;
mod exact;
mod figure;
mod freshness;
mod gaps;
mod gossip_cost;
mod outcome;
mod overload;
pub mod own_file;
pub(crate) mod page;
mod price_of_safety;
mod questions;
mod results;
pub mod search;
mod shard;
mod staleness;
mod tables;
mod units;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use squall_cluster_sim::gossip_cost::ClusterSetup;
use squall_runner::measures::MEASURES;
use squall_runner::measures::samples::SampleKind;
use squall_runner::run::detail::Detail;
use squall_runner::run::simulation::RunOptions;
use squall_scenario_format::file::{Compatible, Scenario};
use squall_sim::RunFailure;
use xxhash_rust::xxh3::xxh3_64;

use self::distribution::{Quantity, TimeCounts, Total, count_samples};
use self::exact::Exact;
use self::gossip_cost::GossipMeasurement;
use self::outcome::{Outcome, StudyOutcome};
use crate::catalog::Source;
use crate::play::play;
use crate::report::{NothingTested, Report};

pub use own_file::{Variation, plan_of_file};
pub use questions::STUDIES;
pub use results::StudyResults;
pub use shard::{StudyShard, conduct};
pub use staleness::LinkDelay;

/// A built-in question, and the experiments that answer it.
pub struct Study {
    pub name: &'static str,
    pub title: &'static str,
    /// For the page: what is measured, what is varied and what is constant.
    pub method: &'static str,
    pub sweeps: fn() -> Vec<Sweep>,
    pub(crate) outcomes: &'static [StudyOutcome],
    /// The samples within its runs whose distributions it draws.
    samples: &'static [SampleKind],
}

/// A study that can be conducted.
#[derive(Serialize, Deserialize)]
pub struct StudyPlan {
    pub name: String,
    pub title: String,
    pub method: String,
    /// What repeats the study, without the number of seeds.
    pub command: String,
    pub sweeps: Vec<Sweep>,
    /// In the study of a file: its text, which tells the shards of two such studies apart.
    #[serde(skip)]
    file_text: String,
    /// In the study of a file: the place of the first parameter, as in `server.repl-timeout`.
    first_place: Option<String>,
    /// In the study of a file: the parameters beside the first, and their values at each point.
    others: (Vec<String>, Vec<Vec<String>>),
    pub(crate) outcomes: Vec<StudyOutcome>,
    #[serde(skip)]
    samples: Vec<SampleKind>,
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
            file_text: String::new(),
            first_place: None,
            others: Default::default(),
            outcomes: self.outcomes.to_vec(),
            samples: self.samples.to_vec(),
            ignored_settings: BTreeSet::new(),
            min_judged: Scenario::default().min_judged_percent(),
        }
    }
}

/// One parameter at several values, for one or more series.
#[derive(Default, Serialize, Deserialize)]
pub struct Sweep {
    pub name: Cow<'static, str>,
    pub(crate) axis: Cow<'static, str>,
    pub(crate) is_logarithmic: bool,
    /// The names of the values, if they are no numbers. Then `x` of a point is an index of this list.
    pub(crate) categories: Vec<String>,
    pub points: Vec<Point>,
}

#[derive(Serialize, Deserialize)]
pub struct Point {
    pub(crate) series: Cow<'static, str>,
    #[serde(with = "exact")]
    pub x: f64,
    #[serde(skip)]
    pub experiment: Experiment,
}

impl Sweep {
    /// The value of the parameter at a point, as text.
    pub(crate) fn value_at(&self, x: f64) -> String {
        self.categories.get(x.round() as usize).cloned().unwrap_or_else(|| x.to_string())
    }

    /// Names a point in a legend, by its value with the unit and by its series.
    fn label_of(&self, point: usize) -> String {
        let Point { series, x, .. } = &self.points[point];
        let unit = units::unit_in(&self.axis).map(|unit| format!(" {unit}")).unwrap_or_default();
        let series = if series.is_empty() { String::new() } else { format!(", {series}") };
        format!("{}{unit}{series}", self.value_at(*x))
    }
}

/// The experiment at one point, repeated for each seed.
#[derive(Default)]
pub enum Experiment {
    Scenario(Box<Scenario>),
    /// A file of the user's with the options of the command line, which may draw other faults for each seed.
    File(Box<Source>),
    /// A cluster in the message-level simulator.
    Cluster(ClusterSetup),
    /// A scenario for which arithmetic gives the chance of a fresh read.
    Solvable(Box<Scenario>, LinkDelay),
    /// In a merged study: other machines have played it.
    #[default]
    Played,
}

/// Large clusters run with fewer seeds: all clusters at one point have at most this many nodes together, but there is
/// at least one.
const NODES_PER_POINT: u64 = 600;

/// One run at one point.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct StudyRun {
    sweep: usize,
    point: usize,
    seed: u64,
    /// By outcome; `None` if the run did not produce the value.
    values: Vec<Option<Exact>>,
    /// By outcome: why there is no value, although the run was judged.
    absences: BTreeMap<usize, String>,
    /// The samples themselves are counted for all runs of a point together.
    totals: Vec<(Quantity, Total)>,
    link_delay: Option<LinkDelay>,
    /// Why the run has failed, one line for each reason.
    failures: Vec<String>,
    /// Why the run lacks values although it has not failed.
    doubt: Option<String>,
    /// The acknowledged writes that its value of `lost-writes` leaves out.
    unfollowed_writes: Option<String>,
    /// Whether it was a run of a user's file in which no fault began and no order was carried out.
    lacks_faults: bool,
    /// With `compatible`: which servers ran, and what the run has met that the real ones would handle differently.
    imitation: Option<String>,
    differences: Vec<String>,
    fingerprint: Option<Fingerprint>,
}

/// What tells two runs apart, since a study keeps no trace: a hash of the number of events and of all measures.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
struct Fingerprint(u64);

impl Fingerprint {
    fn of(report: &Report) -> Fingerprint {
        let amounts = Vec::from_iter(MEASURES.iter().map(|measure| report.measures.get(measure.name)));
        Fingerprint(xxh3_64(format!("{} {amounts:?}", report.events).as_bytes()))
    }
}

impl StudyPlan {
    /// Plays one run, and counts its samples.
    fn play(&self, sweep: usize, point: usize, seed: u64) -> (StudyRun, Vec<(Quantity, TimeCounts)>) {
        let values = vec![None; self.outcomes.len()];
        let mut run = StudyRun { sweep, point, seed, values, ..StudyRun::default() };
        let experiment = &self.sweeps[sweep].points[point].experiment;
        let outcome = match experiment.run_once(&self.name, seed) {
            Ok(outcome) => outcome,
            Err(RunFailure { message }) => return (StudyRun { failures: vec![message], ..run }, Vec::new()),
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
                return (run, Vec::new());
            }
            let imitation = report.compatible.filter(|it| it.release().is_some());
            run.imitation = imitation.map(Compatible::description).map(str::to_owned);
            run.differences = report.differences.iter().map(|it| it.text.clone()).collect();
            run.fingerprint = Some(Fingerprint::of(report));
            run.lacks_faults = matches!(experiment, Experiment::File(_)) && !report.coverage.has_trouble;
            let shows_losses =
                self.outcomes.iter().any(|it| it.measure().is_some_and(|it| it.name == "lost-writes"));
            run.unfollowed_writes = report.unfollowed_writes().filter(|_| shows_losses);
        }
        if let Experiment::Solvable(_, delay) = experiment {
            run.link_delay = Some(*delay);
        }
        for (number, measured) in self.outcomes.iter().enumerate() {
            if let Some(doubt) = outcome.report().and_then(|report| measured.doubt(report)) {
                run.doubt = Some(doubt);
                continue;
            }
            match measured.value_of(&outcome) {
                Ok(value) => run.values[number] = Some(Exact(value)),
                Err(reason) => drop(run.absences.insert(number, reason)),
            }
        }
        let samples = outcome.report().map(|report| count_samples(&report.measures, &self.samples));
        let samples = samples.unwrap_or_default();
        run.totals = samples.iter().map(|(quantity, counts)| (quantity.clone(), counts.total())).collect();
        (run, samples)
    }

    /// One line for each failure of these runs, in the order of their texts.
    fn failures_of(&self, runs: &[StudyRun]) -> Vec<String> {
        let lines = runs
            .iter()
            .flat_map(|run| run.failures.iter().map(|text| format!("{}: {text}", self.label(run))));
        let mut lines = Vec::from_iter(lines);
        lines.sort();
        lines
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
            Experiment::Scenario(_) | Experiment::File(_) | Experiment::Solvable(..) => asked,
            Experiment::Played => 0,
            Experiment::Cluster(setting) => asked.min((NODES_PER_POINT / setting.nodes as u64).max(1)),
        }
    }

    fn run_once(&self, study: &str, seed: u64) -> Result<Outcome, RunFailure> {
        let options = RunOptions { seed, detail: Detail::Measures, ..RunOptions::default() };
        match self {
            Experiment::Scenario(scenario) | Experiment::Solvable(scenario, _) => {
                Ok(Outcome::Run(Box::new(play(study, scenario, options)?)))
            }
            Experiment::File(source) => {
                Ok(Outcome::Run(Box::new(play(study, &source.scenario_for(seed).scenario, options)?)))
            }
            Experiment::Played => unreachable!("such a point has no seeds"),
            Experiment::Cluster(setting) => {
                Ok(Outcome::GossipMeasurement(GossipMeasurement::run(setting, seed)))
            }
        }
    }
}

/// Finds a study by name.
pub fn find(name: &str) -> Option<&'static Study> {
    STUDIES.iter().find(|study| study.name == name)
}
