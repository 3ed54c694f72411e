//! Tests a whole suite: lists its tests, records each, and judges the targets of the plan.
//!
//! A *target* is one kind of fault at one source line, and a *variant* repeats a race in a call with other values;
//! see [`crate::plan`]. A *world* is one simulation with its own server and test runner. The *sequel* is whatever
//! the user's command does after its test runner has ended, such as the rest of a shell script.

#![allow(clippy::disallowed_methods, reason = "a time budget is in real time, and each world has a thread")]

mod forecast;
mod ledger;
mod recorder;
mod tally;
mod worker;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

pub use forecast::Forecast;
pub use worker::{Worker, Worlds};

use crate::finding::{Finding, Selector};
use crate::outcome::{OUT_OF_TIME, Outcome};
use crate::plan::{Candidate, Plan, Target};
use crate::recording::Test;
use crate::rules::{InPlace, Verdict};
use crate::session::{Discovery, Interruption};
use ledger::{COMMANDS, OF_FIXTURES};
use tally::Tally;
use worker::{Assignment, Job, Queue, Report};

const TICK: Duration = Duration::from_millis(100);
/// The verdicts of a job come only at its end, and are lost if the time runs out before.
const TARGETS_PER_JOB_MAX: usize = 16;
const FURTHER_VARIANTS: &str = "the same race has been judged with other values";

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
    /// If a smaller share of the source lines or of the tests is judged, the run is inconclusive.
    pub min_judged_percent: u8,
    /// The command is a test runner and no script around one, so nothing can follow the runner.
    pub is_bare_runner: bool,
    /// Gets each finding when its first alarm has come. The outcome may have a graver example of it.
    pub first_alarms: Option<Sender<Finding>>,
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
    Ending,
}

struct Campaign<'a> {
    options: &'a Options,
    queue: Arc<Queue>,
    workers: Vec<Worker>,
    threads: Vec<JoinHandle<()>>,
    reports: Receiver<(Job, Report)>,
    show: &'a mut dyn FnMut(Progress),
    begun: Instant,
    tally: Tally,
    alarms: usize,
    plan: Plan,
    tests: Vec<Test>,
    /// How many targets have been given out.
    targets: usize,
    /// The targets that have got no verdict in place, and wait for runs of their whole tests.
    left_over: Vec<Assignment>,
    in_place: InPlace,
}

/// Tests the suite, and calls `show` several times a second.
///
/// A world notices the end of the budget only when its simulated time advances, and a test that computes can put
/// that off for minutes. So once the budget is used up, this function does not wait for the worlds. They end by
/// themselves, or with the process.
pub fn run(options: &Options, worlds: &Arc<dyn Worlds>, show: &mut dyn FnMut(Progress)) -> Outcome {
    let queue = Arc::new(Queue::open());
    let (sender, reports) = channel();
    let mut campaign = Campaign {
        options,
        queue,
        workers: Vec::new(),
        threads: Vec::new(),
        reports,
        show,
        begun: Instant::now(),
        tally: Tally::default(),
        alarms: 0,
        plan: Plan::default(),
        tests: Vec::new(),
        targets: 0,
        left_over: Vec::new(),
        in_place: InPlace::All,
    };
    for _ in 0..options.jobs.max(1) {
        let worker = Worker::new(&campaign.queue, &sender, &options.sources);
        let worlds = Arc::clone(worlds);
        campaign.workers.push(worker.clone());
        campaign.threads.push(std::thread::spawn(move || worker.work(&*worlds)));
    }
    campaign.run()
}

impl Drop for Campaign<'_> {
    fn drop(&mut self) {
        self.queue.stop.store(true, Ordering::Relaxed);
        self.queue.close();
        if !self.is_out_of_time() {
            // A thread that has panicked has made the outcome inconclusive already.
            self.threads.drain(..).for_each(|thread| drop(thread.join()));
        }
    }
}

impl Campaign<'_> {
    fn run(mut self) -> Outcome {
        self.work_off_or_give_up(Phase::Starting, vec![Job::Discover]);
        // To see the sequel, the runner has to quit. Doing that last spares a second start of the runner. With a
        // budget it comes first, because no time may be left at the end.
        let wrapped_runner = self.tally.outcome.runner.clone().filter(|_| !self.options.is_bare_runner);
        let mut sequel = Vec::from_iter(wrapped_runner.map(Job::Sequel));
        if self.options.budget.is_some() {
            self.work_off_or_give_up(Phase::Starting, std::mem::take(&mut sequel));
        }
        let mut unrecorded = self.recording_jobs();
        self.tally.outcome.coverage.tests = unrecorded.len();
        // Recordings alone find nothing, so half of the time that is left is kept for their faults. If those need less,
        // more tests are recorded.
        while !unrecorded.is_empty() && !self.has_to_stop() {
            let halfway = self.halfway_from(self.begun.elapsed());
            unrecorded = self.work_off(Phase::Recording, unrecorded, halfway);
            let targets = self.plan.take_targets();
            self.judge(targets, false);
        }
        unrecorded.iter().for_each(|job| self.give_up(job, OUT_OF_TIME));
        let variants = self.variants();
        self.judge(variants, true);
        self.work_off_or_give_up(Phase::Ending, sequel);
        if self.options.interrupted.load(Ordering::Relaxed) {
            self.tally.outcome.inconclusive = Some("it was interrupted".to_owned());
        }
        std::mem::take(&mut self.tally).finish(self.options, &self.plan.sites)
    }

    fn judge(&mut self, targets: Vec<Target>, is_variant: bool) {
        let positions = self.targets..;
        self.targets += targets.len();
        let sites = Arc::new(self.plan.sites.clone());
        let assign =
            |(position, target)| Assignment { position, target, sites: Arc::clone(&sites), is_variant };
        // A job in place takes the targets of its test out of their order. Under a budget, each line has to get one
        // fault before any gets its second.
        let is_urgent = |it: &Assignment| self.options.budget.is_none() || it.target.round == 0;
        let (urgent, others): (Vec<_>, Vec<_>) = positions.zip(targets).map(assign).partition(is_urgent);
        for assignments in [urgent, others] {
            self.work_off_or_give_up(Phase::Injecting, jobs_for(assignments, self.in_place));
            let mut left_over = std::mem::take(&mut self.left_over);
            left_over.sort_by_key(|assignment| assignment.position);
            self.work_off_or_give_up(Phase::Injecting, left_over.into_iter().map(Job::Judge).collect());
        }
    }

    /// The variants of the races that have done no harm so far. Each race gets one before any gets its second.
    fn variants(&mut self) -> Vec<Target> {
        let mut ranked = Vec::new();
        for (candidates, left_out) in self.plan.take_variants() {
            if let Some(first) = candidates.first().filter(|first| !self.tally.has_race_at(first)) {
                self.tally.omit_faults(left_out, first, FURTHER_VARIANTS);
                ranked.extend(candidates.into_iter().enumerate());
            }
        }
        ranked.sort_by_key(|(rank, _)| *rank);
        ranked.into_iter().map(|(round, candidate)| Target { candidates: vec![candidate], round }).collect()
    }

    fn work_off_or_give_up(&mut self, phase: Phase, jobs: Vec<Job>) {
        let undone = if self.has_to_stop() { jobs } else { self.work_off(phase, jobs, None) };
        undone.iter().for_each(|job| self.give_up(job, OUT_OF_TIME));
    }

    /// The first test of each file, then the second of each, and so on. A time budget then reaches as many lines as it can.
    fn recording_jobs(&self) -> Vec<Job> {
        let wanted = &self.options.tests;
        let mut tests_of_file: BTreeMap<&str, usize> = BTreeMap::new();
        let mut jobs = Vec::new();
        for (position, test) in self.tests.iter().enumerate() {
            let earlier = tests_of_file.entry(&test.file).or_default();
            if wanted.is_empty() || wanted.iter().any(|part| test.id.contains(part)) {
                jobs.push((
                    *earlier,
                    Job::Record { position, test: test.clone(), position_in_file: *earlier },
                ));
            }
            *earlier += 1;
        }
        jobs.sort_by_key(|(earlier, _)| *earlier);
        jobs.into_iter().map(|(_, job)| job).collect()
    }

    /// Does the jobs, and returns those that are not done when the campaign has to stop, or when the time `pause_at` has
    /// come and at least one is done.
    fn work_off(&mut self, phase: Phase, jobs: Vec<Job>, pause_at: Option<Duration>) -> Vec<Job> {
        let total = jobs.iter().map(Job::size).sum();
        let mut done = 0;
        let mut undone: Vec<Job> = Vec::new();
        self.queue.add(jobs);
        while done + undone.iter().map(Job::size).sum::<usize>() < total {
            let has_to_pause = done > 0 && pause_at.is_some_and(|at| self.begun.elapsed() >= at);
            // One slow test must not take all the time that was kept for the faults of the others. Running
            // recordings may use half of it, and are then stopped.
            let overruns = has_to_pause
                && pause_at.and_then(|at| self.halfway_from(at)).is_some_and(|at| self.begun.elapsed() >= at);
            self.queue.stop.store(self.has_to_stop() || overruns, Ordering::Relaxed);
            if self.has_to_stop() || has_to_pause {
                undone.extend(self.queue.withdraw());
            }
            // A thread ends before the campaign only if it has panicked, and then never reports its job.
            let has_lost_a_world = self.threads.iter().any(JoinHandle::is_finished);
            if has_lost_a_world {
                self.tally.outcome.inconclusive.get_or_insert("a world has ended early".to_owned());
                break;
            }
            if self.is_out_of_time() {
                undone.extend(self.workers.iter().filter_map(Worker::abandon_job));
            }
            (self.show)(Progress { phase, done, total, alarms: self.alarms });
            if let Ok((job, report)) = self.reports.recv_timeout(TICK) {
                self.take(&job, report);
                done += job.size();
            }
        }
        self.queue.stop.store(self.has_to_stop(), Ordering::Relaxed);
        undone
    }

    /// The middle between this time and the end of the budget.
    fn halfway_from(&self, time: Duration) -> Option<Duration> {
        self.options.budget.map(|budget| time + budget.saturating_sub(time) / 2)
    }

    fn has_to_stop(&self) -> bool {
        self.is_out_of_time() || self.tally.outcome.inconclusive.is_some()
    }

    fn is_out_of_time(&self) -> bool {
        self.options.budget.is_some_and(|budget| self.begun.elapsed() >= budget)
            || self.options.interrupted.load(Ordering::Relaxed)
    }

    fn take(&mut self, job: &Job, report: Report) {
        match (job, report) {
            // Without a plugin, the whole command is one test, which has no ID.
            (_, Report::Discovered(Discovery::Plain)) => self.tests = vec![Test::default()],
            (_, Report::Discovered(Discovery::Runner { name, listing, loading_commands })) => {
                self.tally.ledger.omit(loading_commands, COMMANDS, OF_FIXTURES, None);
                self.tally.outcome.notes.extend(listing.notes);
                for (file, reason) in listing.left_out {
                    self.tally.ledger.omit_file(file, &reason);
                }
                self.tally.outcome.runner = Some(name);
                if listing.has_unwatched_way {
                    self.in_place = InPlace::Nothing;
                } else if listing.repeats_only_races {
                    self.in_place = InPlace::Races;
                }
                self.tests = listing.tests;
                for (file, error) in &listing.errors {
                    self.tally.add_failure(file, error, &[]);
                }
            }
            (Job::Record { position, .. }, Report::Recorded(recording)) => {
                if recording.has_unwatched_way {
                    self.in_place = InPlace::Nothing;
                }
                if self.tally.add_recording(&recording) {
                    self.tally.ledger.add_races_across_steps(&recording, &self.options.only);
                    self.tally.ledger.add_cuts_of_pipelines(&recording, &self.options.only);
                    self.plan.add(*position, &Arc::from(recording), &self.options.only);
                }
            }
            (_, Report::Sequel(sequel)) => self.tally.sequel = sequel,
            (Job::Judge(assignment), Report::Judged(candidate, verdict)) => {
                self.take_verdict(assignment, &candidate, verdict);
            }
            (Job::JudgeInPlace(assignments), Report::JudgedInPlace(verdicts)) => {
                for (assignment, verdict) in assignments.iter().zip(verdicts) {
                    let Some((candidate, verdict)) = verdict else {
                        self.left_over.push(assignment.clone());
                        continue;
                    };
                    self.tally.outcome.coverage.faults_in_place += usize::from(verdict.is_judged());
                    self.take_verdict(assignment, &candidate, verdict);
                }
            }
            // One target may have broken the world, which says nothing about the others.
            (
                Job::JudgeInPlace(assignments),
                Report::Interrupted(Interruption::Broken(_)) | Report::Halted(_),
            ) => {
                self.left_over.extend(assignments.iter().cloned());
            }
            // A worker sends these reports only for the jobs that are matched above.
            (_, Report::Recorded(_) | Report::Judged(..) | Report::JudgedInPlace(_)) => {}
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

    fn take_verdict(&mut self, assignment: &Assignment, candidate: &Candidate, verdict: Verdict) {
        match &verdict {
            Verdict::NotJudged(reason) if assignment.is_variant => {
                return self.give_up_target(assignment, reason);
            }
            Verdict::Alarm(finding) => {
                self.alarms += 1;
                self.announce(finding);
            }
            _ => {}
        }
        self.tally.add_verdict(assignment.position, candidate, verdict);
    }

    fn announce(&self, finding: &Finding) {
        let is_news = finding.is_selected_by(&self.options.only) && !self.tally.knows(finding);
        if let Some(first_alarms) = self.options.first_alarms.as_ref().filter(|_| is_news) {
            // The outcome has the finding whether or not anybody listens.
            let _ = first_alarms.send(finding.clone());
        }
    }

    /// Accounts for a job that has made its world unusable. If that happens without a fault, the test has failed.
    fn fail(&mut self, job: &Job, reason: &str) {
        match job {
            Job::Record { test, .. } => self.tally.add_failure(&test.id, reason, &[]),
            Job::Discover | Job::Sequel(_) | Job::Judge(_) | Job::JudgeInPlace(_) => {
                self.give_up(job, reason)
            }
        }
    }

    /// Accounts for a job without a result, so that it cannot count as passed.
    fn give_up(&mut self, job: &Job, reason: &str) {
        match job {
            Job::Discover | Job::Sequel(_) => {
                let reason =
                    if reason == OUT_OF_TIME { "the time was over before the first test" } else { reason };
                self.tally.outcome.inconclusive.get_or_insert(reason.to_owned());
            }
            Job::Record { test, .. } => self.tally.leave_out(&test.id, OUT_OF_TIME),
            Job::Judge(assignment) => self.give_up_target(assignment, reason),
            Job::JudgeInPlace(assignments) => {
                assignments.iter().for_each(|it| self.give_up_target(it, reason))
            }
        }
    }

    /// The target of a race decides whether its lines are judged. A variant without a verdict is only counted.
    fn give_up_target(&mut self, assignment: &Assignment, reason: &str) {
        let candidate = &assignment.target.candidates[0];
        if assignment.is_variant {
            self.tally.omit_faults(1, candidate, reason);
        } else {
            self.tally.add_missing_verdict(candidate, reason);
        }
    }
}

/// Gathers the targets that can be judged in place by their test. Which targets share a job must not depend on the
/// number of worlds, since a repeated call finds the memory that the earlier ones of its job have left.
fn jobs_for(assignments: Vec<Assignment>, in_place: InPlace) -> Vec<Job> {
    let mut jobs = Vec::new();
    let mut last_job_of_test: BTreeMap<usize, usize> = BTreeMap::new();
    for assignment in assignments {
        if !in_place.covers(&assignment.target) {
            jobs.push(Job::Judge(assignment));
            continue;
        }
        let test = assignment.target.candidates[0].test;
        match last_job_of_test.get(&test).map(|position| &mut jobs[*position]) {
            Some(Job::JudgeInPlace(others)) if others.len() < TARGETS_PER_JOB_MAX => others.push(assignment),
            _ => {
                last_job_of_test.insert(test, jobs.len());
                jobs.push(Job::JudgeInPlace(vec![assignment]));
            }
        }
    }
    jobs
}
