//! A thread that takes jobs from a queue, and does them in simulated worlds.
//!
//! A run depends only on its test, its fault and the seed. So it does not matter which worker gets which job.
//!
//! A *target* is one kind of fault at one source line, and its *candidates* are the places in tests at which it can
//! be injected. A *rival* is another call that plays the second client of a race.

use std::collections::{BTreeMap, VecDeque};
use std::pin::Pin;
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::Sender;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

use squall_guest::Halt;

use super::recorder::record;
use crate::plan::{Candidate, Sites, Target};
use crate::recording::{Recording, Test};
use crate::rules::{SecondTake, Verdict, judge, judge_in_place};
use crate::session::{Discovery, Interruption, Session, Stage};

/// A world and a test runner both keep a little of each run. Replacing them after this many bounds the memory.
const RUNS_PER_WORLD_MAX: usize = 400;

/// Makes the worlds in which tests run.
pub trait Worlds: Send + Sync {
    /// Starts a server and the services, and then awaits [`Worker::serve`] on a machine of its own. The error says why
    /// the world has ended before that was complete.
    fn open(&self, worker: Worker) -> Result<(), Halt>;
}

#[derive(Clone)]
pub(super) enum Job {
    Discover,
    /// Finds out what the command does after the runner with this name.
    Sequel(String),
    /// With the positions of the test in the suite and in its file.
    Record {
        position: usize,
        test: Test,
        position_in_file: usize,
    },
    /// Judges a target by runs of its whole test.
    Judge(Assignment),
    /// Judges targets of one test by repeating their calls.
    JudgeInPlace(Vec<Assignment>),
}

#[derive(Clone)]
pub(super) struct Assignment {
    pub(super) position: usize,
    pub(super) target: Target,
    pub(super) sites: Arc<Sites>,
    /// The same race has had its verdict in another call, so its lines are judged even if this target gets none.
    pub(super) is_variant: bool,
}

impl Job {
    /// How much it counts in the progress.
    pub(super) fn size(&self) -> usize {
        if let Job::JudgeInPlace(assignments) = self { assignments.len() } else { 1 }
    }
}

pub(super) enum Report {
    Discovered(Discovery),
    Sequel(Option<String>),
    Recorded(Box<Recording>),
    Judged(Candidate, Verdict),
    /// For each target, its verdict if it has got one.
    JudgedInPlace(Vec<Option<(Candidate, Verdict)>>),
    Interrupted(Interruption),
    Halted(Halt),
}

/// What the workers share with the campaign.
#[derive(Default)]
pub(super) struct Queue {
    /// `None` once the campaign is over.
    jobs: Mutex<Option<VecDeque<Job>>>,
    has_changed: Condvar,
    /// By the position of the test.
    second_takes: Mutex<BTreeMap<usize, Arc<SecondTake>>>,
    pub(super) stop: Arc<AtomicBool>,
}

#[derive(Clone)]
pub struct Worker {
    queue: Arc<Queue>,
    reports: Sender<(Job, Report)>,
    sources: Vec<String>,
    /// The job that has been taken and not reported. It outlives a world that ends early.
    current: Arc<Mutex<Option<Job>>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Queue {
    pub(super) fn open() -> Queue {
        Queue { jobs: Mutex::new(Some(VecDeque::new())), ..Queue::default() }
    }

    pub(super) fn add(&self, jobs: Vec<Job>) {
        lock(&self.jobs).get_or_insert_default().extend(jobs);
        self.has_changed.notify_all();
    }

    /// Takes back the jobs that have not begun.
    pub(super) fn withdraw(&self) -> Vec<Job> {
        lock(&self.jobs).as_mut().map(std::mem::take).unwrap_or_default().into()
    }

    pub(super) fn close(&self) {
        lock(&self.jobs).take();
        self.has_changed.notify_all();
    }

    /// Blocks the thread, and with it the time of its world.
    fn take(&self) -> Option<Job> {
        let is_empty = |jobs: &mut Option<VecDeque<Job>>| jobs.as_ref().is_some_and(VecDeque::is_empty);
        let jobs = self.has_changed.wait_while(lock(&self.jobs), is_empty);
        jobs.unwrap_or_else(PoisonError::into_inner).as_mut()?.pop_front()
    }
}

impl Worker {
    pub(super) fn new(queue: &Arc<Queue>, reports: &Sender<(Job, Report)>, sources: &[String]) -> Worker {
        Worker {
            queue: Arc::clone(queue),
            reports: reports.clone(),
            sources: sources.to_vec(),
            current: Arc::default(),
        }
    }

    /// Returns when the queue has been closed.
    pub(super) fn work(&self, worlds: &dyn Worlds) {
        while self.take_job().is_some() {
            if let Err(halt) = worlds.open(self.clone()) {
                self.report(Report::Halted(halt));
            }
        }
    }

    fn take_job(&self) -> Option<Job> {
        let mut current = lock(&self.current);
        if current.is_none() {
            *current = self.queue.take();
        }
        current.clone()
    }

    /// Takes away the job that the worker is doing. Its result is then dropped.
    pub(super) fn abandon_job(&self) -> Option<Job> {
        // A worker that waits for a job holds this lock.
        self.current.try_lock().ok()?.take()
    }

    fn report(&self, report: Report) {
        if let Some(job) = lock(&self.current).take() {
            // The campaign may have ended meanwhile.
            let _ = self.reports.send((job, report));
        }
    }

    /// Does jobs on this stage, until there are none left or the world has to be replaced.
    pub fn serve(self, stage: Stage) -> Pin<Box<dyn Future<Output = ()>>> {
        Box::pin(async move {
            if let Err(interruption) = self.serve_until_interrupted(stage).await {
                self.report(Report::Interrupted(interruption));
            }
        })
    }

    async fn serve_until_interrupted(&self, stage: Stage) -> Result<(), Interruption> {
        let mut session = Session::open(stage, self.sources.clone(), Arc::clone(&self.queue.stop)).await?;
        while session.runs < RUNS_PER_WORLD_MAX
            && let Some(job) = self.take_job()
        {
            let report = match job {
                Job::Discover => Report::Discovered(session.discover().await?),
                Job::Sequel(runner) => Report::Sequel(session.sequel(&runner).await?),
                Job::Record { test, position_in_file, .. } => {
                    Report::Recorded(Box::new(record(&mut session, test, position_in_file).await?))
                }
                Job::Judge(Assignment { target, sites, .. }) => {
                    self.judge_target(&mut session, &target, &sites).await?
                }
                Job::JudgeInPlace(assignments) if session.has_second_server() => {
                    let targets: Vec<&Target> = assignments.iter().map(|it| &it.target).collect();
                    Report::JudgedInPlace(
                        judge_in_place(&mut session, &targets, &assignments[0].sites).await?,
                    )
                }
                Job::JudgeInPlace(assignments) => Report::JudgedInPlace(vec![None; assignments.len()]),
            };
            self.report(report);
        }
        Ok(())
    }

    /// Tries the candidates until one can be judged. Rivals differ in what they write, so those are tried until one does harm.
    async fn judge_target(
        &self,
        session: &mut Session,
        target: &Target,
        sites: &Sites,
    ) -> Result<Report, Interruption> {
        let mut reported = &target.candidates[0];
        let mut verdict = self.judge_candidate(session, reported, sites).await?;
        for candidate in &target.candidates[1..] {
            let has_further_rival = candidate.point.rival.is_some() && matches!(verdict, Verdict::Passed(_));
            if verdict.is_judged() && !has_further_rival {
                break;
            }
            let next_verdict = self.judge_candidate(session, candidate, sites).await?;
            // A candidate that cannot be judged must not replace an earlier verdict.
            if next_verdict.is_judged() {
                reported = candidate;
                verdict = next_verdict;
            }
        }
        Ok(Report::Judged(reported.clone(), verdict))
    }

    /// Only the tests that get faults are recorded a second time.
    async fn judge_candidate(
        &self,
        session: &mut Session,
        candidate: &Candidate,
        sites: &Sites,
    ) -> Result<Verdict, Interruption> {
        let known = lock(&self.queue.second_takes).get(&candidate.test).cloned();
        let second = match known {
            Some(second) => second,
            None => SecondTake::record(session, &candidate.recording).await?,
        };
        lock(&self.queue.second_takes).insert(candidate.test, Arc::clone(&second));
        judge(session, candidate, &second, sites).await
    }
}
