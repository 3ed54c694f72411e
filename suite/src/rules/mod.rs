//! Judges one point: injects its fault, and applies the rules to what follows.
//!
//! *Once* is the data after the operation without a fault. *Twice* is the data after a replay of it, and then the real
//! operation. Whether the test fails under the fault plays no part.

mod connections;
mod consumers;
mod crashes;
mod evidence;
mod locks;
mod races;

use std::sync::Arc;

use crate::compare::Noise;
use crate::data::Data;
use crate::fault::{Fault, Replay};
use crate::finding::Finding;
use crate::mask::masked;
use crate::plan::{Candidate, Kind, Point};
use crate::recording::{End, Injection, Operation, Recording, Request, TestStatus};
use crate::session::{Interruption, Session};

const UNSTABLE: &str = "two runs without faults leave different data";
const NOT_REACHED: &str = "the test took another path before the fault";
const DIVERGED: &str = "the replayed client got other replies than in the recording";

#[derive(Clone, Debug)]
pub(crate) enum Verdict {
    Passed,
    Alarm(Box<Finding>),
    /// No rule is broken, but the user should know this.
    Remark(String),
    /// With the reason.
    NotJudged(&'static str),
}

/// The second recording of a test, and what it tells about the first.
pub(crate) struct SecondTake {
    recording: Recording,
    noise: Noise,
}

/// One point in one recording.
struct Trial<'a> {
    session: &'a mut Session,
    base: &'a Recording,
    /// The other recording of the test.
    other: &'a Recording,
    noise: &'a Noise,
    point: &'a Point,
    /// The application's clean-up follows each crash.
    repairs: bool,
}

/// An operation that has ended, and the data around it.
#[derive(Clone, Copy)]
struct Judged<'a> {
    operation: &'a Operation,
    before: &'a Data,
    after: &'a Data,
}

/// Why a trial ends without a verdict of a rule.
enum Abort {
    NotJudged(&'static str),
    Interrupted(Interruption),
}

impl SecondTake {
    pub(crate) async fn record(
        session: &mut Session,
        first: &Recording,
    ) -> Result<Arc<SecondTake>, Interruption> {
        let recording = session.record(&first.test, 1).await?;
        let mut noise = Noise::default();
        for operation in &first.operations {
            let again = recording.operation(&operation.id).and_then(|it| it.after.as_ref());
            if let (Some(one), Some(other)) = (&operation.after, again) {
                noise.learn(one, other);
            }
        }
        Ok(Arc::new(SecondTake { recording, noise }))
    }
}

/// An alarm counts only if the second recording gives it too. That has other entropy, other times, and the repair.
pub(crate) async fn judge(
    session: &mut Session,
    candidate: &Candidate,
    second: &SecondTake,
) -> Result<Verdict, Interruption> {
    let Candidate { recording: first, point, .. } = candidate;
    if second.recording.status != TestStatus::Passed {
        return Ok(Verdict::NotJudged("its test passed only one of two runs without faults"));
    }
    let noise = &second.noise;
    let trial = Trial { session, base: first, other: &second.recording, noise, point, repairs: false };
    let finding = match trial.run().await? {
        Verdict::Alarm(finding) => finding,
        verdict => return Ok(verdict),
    };
    let Some(point) = point.find_again(first, &second.recording) else {
        return Ok(Verdict::NotJudged(UNSTABLE));
    };
    let repairs = session.can_repair();
    let trial = Trial { session, base: &second.recording, other: first, noise, point: &point, repairs };
    Ok(match trial.run().await? {
        Verdict::Alarm(again) if again.cause == finding.cause => Verdict::Alarm(finding),
        Verdict::Passed if repairs && matches!(point.kind, Kind::Crash | Kind::MissingTtl) => Verdict::Passed,
        _ => Verdict::NotJudged("an alarm did not come again in a second run"),
    })
}

impl<'a> Judged<'a> {
    fn of(operation: Option<&'a Operation>) -> Result<Judged<'a>, Abort> {
        match operation {
            Some(Operation { is_disturbed: true, .. }) => {
                Err(Abort::NotJudged("another thread, task or program changed data meanwhile"))
            }
            Some(operation @ Operation { before: Some(before), after: Some(after), .. }) => {
                Ok(Judged { operation, before, after })
            }
            _ => Err(Abort::NotJudged("the operation did not end under the fault before its test did")),
        }
    }
}

impl<'a> Trial<'a> {
    async fn run(mut self) -> Result<Verdict, Interruption> {
        let verdict = match self.point.kind {
            Kind::Reset | Kind::LostReply => self.cut_connection().await,
            Kind::MissingTtl => self.missing_ttl().await,
            Kind::Crash => self.crash().await,
            Kind::Race | Kind::Pause => self.race_with_itself().await,
            Kind::RaceWithNext => self.race_with_next().await,
            Kind::StaleFill => self.stale_fill().await,
            Kind::Unlock => self.unlock().await,
            Kind::Consumer => self.disconnect_consumer().await,
        };
        match verdict {
            Ok(verdict) => Ok(verdict),
            Err(Abort::NotJudged(reason)) => Ok(Verdict::NotJudged(reason)),
            Err(Abort::Interrupted(interruption)) => Err(interruption),
        }
    }

    fn request(&self) -> &'a Request {
        &self.base.requests[self.point.request]
    }

    fn neighbour(&self) -> &'a Request {
        &self.base.requests[self.point.neighbour]
    }

    /// The operation of the request at this position, without a fault. Its data has to be the same in both recordings, or
    /// a difference under a fault would prove nothing.
    fn once(&self, position: usize) -> Result<Judged<'a>, Abort> {
        let once = Judged::of(self.base.operation_of(position))?;
        let again = self.other.operation(&once.operation.id).and_then(|operation| operation.after.as_ref());
        match again {
            Some(again) if self.noise.compare(again, once.after, |_, _| false).is_empty() => Ok(once),
            _ => Err(Abort::NotJudged(UNSTABLE)),
        }
    }

    /// Those requests of an operation whose position passes the filter.
    fn replay(&self, operation: &Operation, filter: impl Fn(usize) -> bool) -> Replay {
        let positions = operation.requests.iter().filter(|position| filter(**position));
        let requests = positions.map(|position| self.base.requests[*position].clone()).collect();
        Replay { requests, ignores_deletions: false }
    }

    /// Runs the test with a fault, whatever becomes of that.
    async fn attempt(&mut self, fault: Fault) -> Result<Recording, Abort> {
        self.session.inject(self.base, fault).await.map_err(Abort::Interrupted)
    }

    /// Runs the test with a fault, which has to take place.
    async fn inject(&mut self, fault: Fault) -> Result<Recording, Abort> {
        injected(self.attempt(fault).await?)
    }

    /// Whether two calls of the operation have told their caller the same. A result that differs between the recordings
    /// can only be compared by its beginning, which tells a value from `None` or `false`.
    fn have_same_result(&self, one: &Operation, other: &Operation) -> bool {
        let text = |operation: &Operation| operation.result().map(|result| masked(result.as_bytes()));
        let is_stable = self.base.operation(&one.id).map(text) == self.other.operation(&one.id).map(text);
        match (text(one), text(other)) {
            (Some(one), Some(other)) if is_stable => one == other,
            (Some(one), Some(other)) => one.first() == other.first(),
            _ => one.end == End::Raised && other.end == End::Raised,
        }
    }
}

fn injected(run: Recording) -> Result<Recording, Abort> {
    match run.injection {
        Injection::Done => Ok(run),
        Injection::Diverged(_) => Err(Abort::NotJudged(DIVERGED)),
        Injection::NotReached | Injection::RepairFailed => Err(Abort::NotJudged(NOT_REACHED)),
    }
}
