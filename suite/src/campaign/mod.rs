//! Tests a whole suite: lists its tests, records each, and judges the targets of the plan.

#![allow(clippy::disallowed_methods, reason = "a time budget is in real time, and each world has a thread")]

mod tally;
mod worker;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

pub use worker::{Worker, Worlds};

use crate::finding::Selector;
use crate::outcome::{OUT_OF_TIME, Outcome};
use crate::plan::Plan;
use crate::recording::Test;
use crate::session::{Discovery, Interruption};
use tally::{FAULTS, TESTS, Tally, place_of};
use worker::{Job, Queue, Report};

const TICK: Duration = Duration::from_millis(100);

#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The number of worlds at the same time.
    pub jobs: usize,
    pub budget: Option<Duration>,
    /// If there are any, only these rules are applied.
    pub only: Vec<Selector>,
    /// If there are any, only tests run whose ID contains one of these.
    pub tests: Vec<String>,
    /// Folders among the installed packages that count as the project's code.
    pub sources: Vec<String>,
    /// Set by ^C.
    pub interrupted: Arc<AtomicBool>,
}

/// How far a campaign has come.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    pub phase: Phase,
    pub done: usize,
    pub total: usize,
    pub alarms: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Phase {
    Starting,
    Recording,
    Injecting,
}

struct Campaign<'a> {
    options: &'a Options,
    queue: Arc<Queue>,
    reports: Receiver<(Job, Report)>,
    show: &'a mut dyn FnMut(Progress),
    begun: Instant,
    tally: Tally,
    alarms: usize,
    plan: Plan,
    tests: Vec<Test>,
}

/// `show` is called several times a second.
pub fn run(options: &Options, worlds: &dyn Worlds, show: &mut dyn FnMut(Progress)) -> Outcome {
    let queue = Arc::new(Queue::open());
    let (sender, reports) = channel();
    std::thread::scope(|scope| {
        for _ in 0..options.jobs.max(1) {
            let worker = Worker::new(&queue, &sender, &options.sources);
            scope.spawn(move || worker.work(worlds));
        }
        drop(sender);
        let campaign = Campaign {
            options,
            queue,
            reports,
            show,
            begun: Instant::now(),
            tally: Tally::default(),
            alarms: 0,
            plan: Plan::default(),
            tests: Vec::new(),
        };
        campaign.run()
    })
}

impl Drop for Campaign<'_> {
    fn drop(&mut self) {
        self.queue.stop.store(true, Ordering::Relaxed);
        self.queue.close();
    }
}

impl Campaign<'_> {
    fn run(mut self) -> Outcome {
        self.work_off(Phase::Starting, vec![Job::Discover]);
        let jobs = self.recording_jobs();
        self.tally.outcome.coverage.tests = jobs.len();
        self.work_off(Phase::Recording, jobs);
        let targets = std::mem::take(&mut self.plan).into_targets().into_iter().enumerate();
        self.work_off(
            Phase::Injecting,
            targets.map(|(position, target)| Job::Judge { position, target }).collect(),
        );
        if self.options.interrupted.load(Ordering::Relaxed) {
            self.tally.outcome.inconclusive = Some("it was interrupted".to_owned());
        }
        std::mem::take(&mut self.tally).finish(&self.options.only)
    }

    /// The first test of each file, then the second of each, and so on. A time budget then reaches as many lines as it can.
    fn recording_jobs(&self) -> Vec<Job> {
        let wanted = &self.options.tests;
        let mut tests_of_file: BTreeMap<&str, usize> = BTreeMap::new();
        let mut jobs = Vec::new();
        for (position, test) in self.tests.iter().enumerate() {
            let earlier = tests_of_file.entry(&test.file).or_default();
            if wanted.is_empty() || wanted.iter().any(|part| test.id.contains(part)) {
                jobs.push((*earlier, Job::Record { position, test: test.clone(), is_first: *earlier == 0 }));
            }
            *earlier += 1;
        }
        jobs.sort_by_key(|(earlier, _)| *earlier);
        jobs.into_iter().map(|(_, job)| job).collect()
    }

    /// Returns when each job has been done, or given up.
    fn work_off(&mut self, phase: Phase, jobs: Vec<Job>) {
        let total = jobs.len();
        let mut done = 0;
        self.queue.add(jobs);
        while done < total {
            let is_over = self.has_used(1.0) || self.options.interrupted.load(Ordering::Relaxed);
            if is_over || self.tally.outcome.inconclusive.is_some() {
                self.queue.stop.store(true, Ordering::Relaxed);
            }
            // Recordings alone find nothing, so half of the time is kept for the faults.
            let has_recorded_enough = phase == Phase::Recording && done > 0 && self.has_used(0.5);
            if self.queue.stop.load(Ordering::Relaxed) || has_recorded_enough {
                for job in self.queue.withdraw() {
                    self.give_up(&job, OUT_OF_TIME);
                    done += 1;
                }
            }
            (self.show)(Progress { phase, done, total, alarms: self.alarms });
            match self.reports.recv_timeout(TICK) {
                Ok((job, report)) => {
                    self.take(&job, report);
                    done += 1;
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    fn has_used(&self, share: f64) -> bool {
        self.options.budget.is_some_and(|budget| self.begun.elapsed() >= budget.mul_f64(share))
    }

    fn take(&mut self, job: &Job, report: Report) {
        match (job, report) {
            (_, Report::Discovered(Discovery::Plain)) => self.tests = vec![Test::default()],
            (_, Report::Discovered(Discovery::Runner { name, listing, sequel })) => {
                self.tally.sequel = sequel;
                self.tally.outcome.runner = Some(name);
                self.tests = listing.tests;
                for (file, error) in &listing.errors {
                    self.tally.add_failure(file, error);
                }
            }
            (Job::Record { position, .. }, Report::Recorded(recording)) => {
                if self.tally.add_recording(&recording) {
                    self.plan.add(*position, &Arc::from(recording), &self.options.only);
                }
            }
            (Job::Judge { position, .. }, Report::Judged(candidate, verdict)) => {
                self.alarms += usize::from(matches!(verdict, crate::rules::Verdict::Alarm(_)));
                self.tally.add_verdict(*position, &candidate, verdict);
            }
            (_, Report::Recorded(_) | Report::Judged(..)) => {}
            (_, Report::Interrupted(Interruption::Stopped)) => self.give_up(job, OUT_OF_TIME),
            (_, Report::Interrupted(Interruption::Failed(reason))) => {
                self.tally.outcome.inconclusive.get_or_insert(reason);
            }
            (_, Report::Interrupted(Interruption::Broken(reason))) => self.fail(job, &reason),
            (_, Report::Halted(halt)) => {
                self.fail(job, &halt.text);
                if matches!(job, Job::Discover) {
                    self.tally.outcome.halt = Some(halt.kind);
                }
            }
        }
    }

    /// The job has ended its world.
    fn fail(&mut self, job: &Job, reason: &str) {
        match job {
            Job::Record { test, .. } => self.tally.add_failure(&test.id, reason),
            Job::Discover | Job::Judge { .. } => self.give_up(job, reason),
        }
    }

    fn give_up(&mut self, job: &Job, reason: &str) {
        match job {
            Job::Discover => self.tally.outcome.inconclusive = Some(reason.to_owned()),
            Job::Record { test, .. } => self.tally.omit(1, TESTS, reason, Some(test.id.clone())),
            Job::Judge { target, .. } => {
                self.tally.omit(1, FAULTS, reason, Some(place_of(target.candidates[0].subject())));
            }
        }
    }
}
