//! Plays the runs of a study, or the part of them that falls to one machine, and joins such parts.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};
use squall_runner::run::seeds::Shard;
use squall_runner::run::worker_pool::{StopSignal, run_parallel};

use super::distribution::{Quantity, TimeCounts};
use super::{StudyPlan, StudyResults, StudyRun};
use crate::shards::{Job, JobKind, Shards};

/// The samples of all seeds, by sweep, point and quantity.
pub(super) type Samples = BTreeMap<(usize, usize, Quantity), TimeCounts>;

/// The runs that one machine has played, in any order.
#[derive(Serialize, Deserialize)]
pub struct StudyShard {
    plan: StudyPlan,
    seeds: u64,
    runs: Vec<StudyRun>,
    /// The entries of [`Samples`], since JSON has only texts for keys.
    samples: Vec<((usize, usize, Quantity), TimeCounts)>,
}

/// Runs all points with `seeds` seeds each; reports the number of finished runs and the total.
pub fn conduct(
    plan: StudyPlan,
    seeds: u64,
    jobs: usize,
    stop: &StopSignal,
    report: impl FnMut(usize, usize),
) -> StudyResults {
    StudyShard::play(plan, seeds, Shard::default(), jobs, stop, report).into_results()
}

impl StudyShard {
    /// Like [`conduct`], for every N-th run. So each shard gets its part of every point, however long that takes.
    pub fn play(
        plan: StudyPlan,
        seeds: u64,
        shard: Shard,
        jobs: usize,
        stop: &StopSignal,
        mut report: impl FnMut(usize, usize),
    ) -> StudyShard {
        let mut all = Vec::new();
        for (sweep, parameter) in plan.sweeps.iter().enumerate() {
            for (point, setting) in parameter.points.iter().enumerate() {
                all.extend((1..=setting.experiment.seeds(seeds)).map(|seed| (sweep, point, seed)));
            }
        }
        let own = (0..).zip(all).filter(|(number, _)| number % shard.count == shard.index);
        let tasks = Vec::from_iter(own.map(|(_, task)| task));
        let total = tasks.len();
        let mut runs = Vec::new();
        let mut samples = Samples::new();
        report(0, total);
        let work = |(sweep, point, seed)| plan.play(sweep, point, seed);
        run_parallel(jobs, tasks.into_iter(), stop, work, |(run, counted)| {
            for (quantity, counts) in counted {
                samples.entry((run.sweep, run.point, quantity)).or_default().add(&counts);
            }
            runs.push(run);
            report(runs.len(), total);
        });
        StudyShard { plan, seeds, runs, samples: samples.into_iter().collect() }
    }

    pub fn run_count(&self) -> usize {
        self.runs.len()
    }

    /// One line for each failure of a run.
    pub fn failed_runs(&self) -> Vec<String> {
        self.plan.failures_of(&self.runs)
    }

    /// Writes the file from which `squall merge` takes these runs.
    pub fn save(&self, folder: &Path, shard: Shard) -> io::Result<()> {
        let command = format!("{} --seeds {}", self.plan.command, self.seeds);
        Job::new(JobKind::Study, command, &self.plan.file_text).save(folder, shard, false, self)
    }

    /// The results, if no other machine has played any of the runs.
    pub fn into_results(self) -> StudyResults {
        let mut samples = Samples::new();
        for (place, counts) in self.samples {
            samples.entry(place).or_default().add(&counts);
        }
        StudyResults::new(self.plan, self.seeds, self.runs, samples)
    }
}

impl StudyResults {
    /// The results that one machine would have had with the runs of all these shards.
    pub fn merge(shards: &Shards) -> Result<StudyResults, String> {
        let whole = shards.results::<StudyShard>()?.into_iter().reduce(|mut whole, part| {
            whole.runs.extend(part.runs);
            whole.samples.extend(part.samples);
            whole
        });
        Ok(whole.expect("a job has a shard").into_results())
    }
}
