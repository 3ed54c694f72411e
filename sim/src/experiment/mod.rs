//! Tests of code of your own: many seeds, each with other faults. A failure is reduced to the faults that it needs, and
//! written down as a page, a trace and a JUnit file.
//!
//! ```
//! use squall_sim::experiment::{Experiment, Trial};
//! use squall_sim::{Nanos, RandomPlanOptions, Span};
//!
//! // As a test: `Experiment::new(...).random_faults(...).check(...)`.
//! let faults = RandomPlanOptions { nodes: vec!["a".into(), "b".into()], within: Span::from_secs(5), steps: 3 };
//! let passed = Experiment::new("sleepers").seeds(1..=3).random_faults(faults).run(|trial: Trial| async move {
//!     // Start your service and its clients here, on machines of `trial.world`.
//!     trial.world.add_machine("a");
//!     trial.world.add_machine("b");
//!     trial.begin_faults();
//!     trial.world.sleep(Nanos::from_secs(10)).await;
//!     // What is wrong, if anything is: from a checker, or from your service's own state.
//!     Ok(())
//! });
//! assert_eq!(passed.unwrap().seeds, 3);
//! ```
//!
//! The environment changes what a test does, without a change of its code:
//!
//! | variable | effect |
//! | --- | --- |
//! | `SQUALL_SEEDS=17`, `SQUALL_SEEDS=1..5000` | other seeds |
//! | `SQUALL_HUNT=10m` | more seeds, until the time is over |
//! | `SQUALL_ARTEFACTS=folder` | results go there, and a JUnit file for each experiment |

mod reduce;
mod results;

use std::fmt;
use std::future::Future;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use squall_clock::Nanos;

use crate::fault::{FaultInjector, FaultPlan, InjectedFault, RandomPlanOptions};
use crate::history::{History, Operation};
use crate::junit::{Case, Status};
use crate::link::LinkSettings;
use crate::quantity::Span;
use crate::trace::TraceSink;
use crate::world::{Run, RunFailure, World, WorldOptions, run};

#[doc(hidden)]
pub use reduce::remove_parts;

/// A test that runs with many seeds.
#[derive(Clone, Debug)]
pub struct Experiment {
    name: String,
    seeds: RangeInclusive<u64>,
    hunt: Option<Duration>,
    links: LinkSettings,
    faults: Faults,
    artefacts: Option<PathBuf>,
}

#[derive(Clone, Debug)]
enum Faults {
    Planned(FaultPlan),
    Random(RandomPlanOptions),
}

/// One run of an experiment, for its body.
pub struct Trial {
    /// The world with the machines.
    pub world: World,
    /// For the operations of your clients, if you want them on the page or use a checker that needs them.
    pub history: History,
    faults: FaultInjector,
    plan: FaultPlan,
}

/// All seeds passed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Passed {
    /// The number of seeds.
    pub seeds: u64,
    /// The simulated time of all of them.
    pub simulated: Nanos,
}

/// The first seed that failed.
#[derive(Clone, Debug)]
pub struct Found {
    /// The name of the experiment.
    pub name: String,
    /// Repeats the failure.
    pub seed: u64,
    /// What the body returned, or the message of its panic.
    pub problem: String,
    /// The faults that the failure needs.
    pub plan: FaultPlan,
    /// The number of faults that the seed had.
    pub faults_before: usize,
    /// Where page and trace are, or why they could not be written.
    pub folder: Result<PathBuf, String>,
}

/// What is left of a finished run.
struct Played {
    problem: Option<String>,
    injected: Vec<InjectedFault>,
    operations: Vec<Operation>,
}

const SEEDS_DEFAULT: RangeInclusive<u64> = 1..=100;
const PROGRESS_EVERY: Duration = Duration::from_secs(5);

impl Trial {
    /// The faults of this seed begin. Their machines have to exist.
    pub fn begin_faults(&self) {
        self.faults.schedule(&self.plan).unwrap_or_else(|error| panic!("a fault cannot happen: {error}"));
    }
}

impl Experiment {
    /// An experiment with the seeds 1 to 100 and without faults, unless the environment asks for other seeds.
    pub fn new(name: &str) -> Experiment {
        Experiment {
            name: name.to_owned(),
            seeds: SEEDS_DEFAULT,
            hunt: None,
            links: LinkSettings::default(),
            faults: Faults::Planned(FaultPlan::default()),
            artefacts: None,
        }
    }

    /// The seeds to run.
    pub fn seeds(self, seeds: RangeInclusive<u64>) -> Experiment {
        Experiment { seeds, ..self }
    }

    /// The settings of all links.
    pub fn links(self, links: LinkSettings) -> Experiment {
        Experiment { links, ..self }
    }

    /// The same faults for each seed.
    pub fn faults(self, plan: FaultPlan) -> Experiment {
        Experiment { faults: Faults::Planned(plan), ..self }
    }

    /// Other faults for each seed.
    pub fn random_faults(self, options: RandomPlanOptions) -> Experiment {
        Experiment { faults: Faults::Random(options), ..self }
    }

    /// Runs all seeds, and panics with the first failure. The body returns what is wrong.
    pub fn check<B, F>(self, body: B)
    where
        B: Fn(Trial) -> F + Clone + Send + 'static,
        F: Future<Output = Result<(), String>> + 'static,
    {
        if let Err(found) = self.run(body) {
            panic!("{found}");
        }
    }

    /// Runs all seeds until one fails. The body returns what is wrong.
    ///
    /// # Panics
    ///
    /// If the range of seeds is empty, or a variable of the environment is not understood.
    #[allow(clippy::disallowed_methods, reason = "the length of a hunt is real time")]
    pub fn run<B, F>(self, body: B) -> Result<Passed, Box<Found>>
    where
        B: Fn(Trial) -> F + Clone + Send + 'static,
        F: Future<Output = Result<(), String>> + 'static,
    {
        let experiment = self.configured_by_environment();
        let begun = Instant::now();
        let first = *experiment.seeds.start();
        let last = *experiment.seeds.end();
        assert!(first <= last, "the seeds {first}..{last} would test nothing; name the lower seed first");
        let mut passed = Passed { seeds: 0, simulated: Nanos::ZERO };
        let mut cases = Vec::new();
        let mut last_progress = begun;
        // A hunt plays all chosen seeds, and then further ones until its time is over.
        for seed in first..=if experiment.hunt.is_some() { u64::MAX } else { last } {
            if seed > last && experiment.hunt.is_some_and(|time| begun.elapsed() >= time) {
                break;
            }
            let (plan, started) = (experiment.plan_of(seed), Instant::now());
            let played = experiment.play(seed, &plan, &body, None);
            let problem = problem_of(&played);
            experiment.add_junit_case(&mut cases, seed, started.elapsed(), &played);
            if let Some(problem) = problem {
                let found = experiment.reduce_and_save(seed, problem, plan, &body);
                experiment.write_junit(&cases);
                return Err(Box::new(found));
            }
            passed.seeds += 1;
            passed.simulated = Nanos(passed.simulated.0 + played.map_or(0, |run| run.simulated.0));
            if last_progress.elapsed() > PROGRESS_EVERY {
                last_progress = Instant::now();
                eprintln!("{}: {} seeds passed", experiment.name, passed.seeds);
            }
        }
        experiment.write_junit(&cases);
        Ok(passed)
    }

    #[allow(clippy::disallowed_methods, reason = "people choose seeds and folders by the environment")]
    fn configured_by_environment(self) -> Experiment {
        let variable = |name: &str| std::env::var(name).ok().filter(|text| !text.is_empty());
        let refuse = |name: &str, text: &str| -> ! { panic!("{name}: `{text}` is not understood") };
        let mut experiment = self;
        if let Some(text) = variable("SQUALL_SEEDS") {
            let (first, last) = text.split_once("..").unwrap_or((&text, &text));
            let (Ok(first), Ok(last)) = (first.trim().parse(), last.trim().parse()) else {
                refuse("SQUALL_SEEDS", &text)
            };
            experiment.seeds = first..=last;
        }
        if let Some(text) = variable("SQUALL_HUNT") {
            let time: Span = text.parse().unwrap_or_else(|_| refuse("SQUALL_HUNT", &text));
            experiment.hunt = Some(Duration::from_nanos(time.0.0));
        }
        experiment.artefacts = variable("SQUALL_ARTEFACTS").map(PathBuf::from).or(experiment.artefacts);
        experiment
    }

    fn plan_of(&self, seed: u64) -> FaultPlan {
        match &self.faults {
            Faults::Planned(plan) => plan.clone(),
            Faults::Random(options) => FaultPlan::random(seed, options),
        }
    }

    fn play<B, F>(
        &self,
        seed: u64,
        plan: &FaultPlan,
        body: &B,
        trace: Option<TraceSink>,
    ) -> Result<Run<Played>, RunFailure>
    where
        B: Fn(Trial) -> F + Clone + Send + 'static,
        F: Future<Output = Result<(), String>> + 'static,
    {
        let (body, plan, is_recorded) = (body.clone(), plan.clone(), trace.is_some());
        let options = WorldOptions {
            links: self.links.clone(),
            untraced: !is_recorded,
            trace,
            timeline: is_recorded,
            progress: None,
        };
        run(seed, options, move |world: World| {
            let (faults, history) = (FaultInjector::new(&world), History::default());
            let trial = Trial { world, history: history.clone(), faults: faults.clone(), plan };
            let playing = body(trial);
            async move {
                let problem = playing.await.err();
                Played { problem, injected: faults.injected(), operations: history.operations() }
            }
        })
    }

    /// Reduces the failure, and writes it down.
    fn reduce_and_save<B, F>(&self, seed: u64, problem: String, plan: FaultPlan, body: &B) -> Found
    where
        B: Fn(Trial) -> F + Clone + Send + 'static,
        F: Future<Output = Result<(), String>> + 'static,
    {
        let faults_before = plan.steps.len();
        let wanted = kind(&problem);
        let plan = reduce::reduce(plan, |plan| {
            problem_of(&self.play(seed, plan, body, None)).is_some_and(|problem| kind(&problem) == wanted)
        });
        let folder = self.folder(seed).and_then(|folder| {
            let played = self.play(seed, &plan, body, Some(results::trace_file(&folder)?));
            results::write(&folder, &self.name, seed, &played)?;
            Ok(folder)
        });
        let folder = folder.map_err(|error| error.to_string());
        Found { name: self.name.clone(), seed, problem, plan, faults_before, folder }
    }

    fn folder(&self, seed: u64) -> std::io::Result<PathBuf> {
        let parent = self.artefacts.clone().unwrap_or_else(std::env::temp_dir);
        let folder = parent.join(format!("{}-seed-{seed}", results::file_name(&self.name)));
        std::fs::create_dir_all(&folder)?;
        Ok(folder)
    }

    fn add_junit_case(
        &self,
        cases: &mut Vec<Case>,
        seed: u64,
        took: Duration,
        played: &Result<Run<Played>, RunFailure>,
    ) {
        if self.artefacts.is_none() {
            return;
        }
        let mut case = Case::new(&self.name, &format!("seed {seed}"), Status::Passed);
        case.seconds = took.as_secs_f64();
        if let Some(problem) = problem_of(played) {
            case.status = if played.is_err() { Status::Error } else { Status::Failed };
            case.details = format!("{problem}\n{}", replay_command(seed));
            case.message = problem;
        }
        cases.push(case);
    }

    #[allow(clippy::disallowed_methods, reason = "results go to real files, outside of any world")]
    fn write_junit(&self, cases: &[Case]) {
        let Some(folder) = &self.artefacts else { return };
        let path = folder.join(format!("{}.xml", results::file_name(&self.name)));
        let written =
            std::fs::create_dir_all(folder).and_then(|()| std::fs::write(&path, crate::junit::render(cases)));
        if let Err(error) = written {
            eprintln!("{}: {error}", path.display());
        }
    }
}

fn replay_command(seed: u64) -> String {
    format!("SQUALL_SEEDS={seed} cargo test")
}

fn problem_of(played: &Result<Run<Played>, RunFailure>) -> Option<String> {
    match played {
        Ok(run) => run.outcome.problem.clone(),
        Err(failure) => Some(failure.message.clone()),
    }
}

/// A problem without its numbers. A reduced plan has the same failure if its problem is of the same kind.
fn kind(problem: &str) -> String {
    problem.chars().filter(|letter| !letter.is_ascii_digit()).collect()
}

impl fmt::Display for Found {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{} fails with seed {}: {}", self.name, self.seed, self.problem)?;
        if self.faults_before > 0 {
            writeln!(f, "  faults     {} of {} are enough", self.plan.steps.len(), self.faults_before)?;
        }
        for step in &self.plan.steps {
            let lasting = step.lasting.map(|lasting| format!(", for {lasting}")).unwrap_or_default();
            writeln!(f, "             after {}: {}{lasting}", step.at, step.fault)?;
        }
        match &self.folder {
            Ok(folder) => writeln!(f, "  page       {}", folder.join(results::PAGE).display())?,
            Err(error) => writeln!(f, "  page       could not be written: {error}")?,
        }
        write!(f, "  replay     {}", replay_command(self.seed))
    }
}
