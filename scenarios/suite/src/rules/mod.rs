//! Judges one point: injects its fault, and applies the rules to what follows.
//!
//! A test that fails under the fault is no finding, since correct code raises errors too. The rules use these
//! terms:
//!
//! - A *trial* is the judging of one point in one recording, its *base*. It may take several runs of the test.
//! - The *request* of a point gets the fault. [`Kind`] says what its *neighbour* is.
//! - *Once* is the operation and its data without a fault, and *found* is the same under the fault.
//! - *Twice* is the data after a replay of the operation, followed by the real one.
//! - A *replay* sends recorded requests again, in place of a second process. It *diverges* if it gets another reply
//!   than the recorded one, and then proves nothing.
//! - A *take* is one of the two recordings of a test. What differs between them is *noise*, and is masked.
//! - A *control* is a further run without faults that tells noise from the test's own random data; see `baseline`.

mod background;
mod baseline;
mod comparing;
mod connections;
mod consumers;
mod crashes;
mod evidence;
mod exclusions;
mod expiry;
mod harmless_results;
mod in_place;
mod locks;
mod missing_ttls;
mod races;
mod reason;
mod rivals;
mod serial_orders;
mod torn_reads;

use std::sync::Arc;

pub(crate) use baseline::SecondTake;
pub(crate) use in_place::{InPlace, judge_in_place};

use crate::compare::Noise;
use crate::data::{Data, Key};
use crate::fault::{Fault, Replay, SecondCall};
use crate::finding::Finding;
use crate::patterns::statistics;
use crate::plan::{Candidate, Kind, Point, Sites};
use crate::recording::{DISTURBED, Injection, Operation, Recording, Request, TestStatus};
use crate::session::{Interruption, Session};
use baseline::Control;
use reason::Reason;
use serial_orders::is_race_of_own_calls;

const UNSTABLE: &str = "two runs without faults leave different data";
const NOT_REACHED: &str = "the test took another path before the fault";
const INCOMPLETE_POINT: &str = "Squall has planned the fault without its key or its second client";
const NOT_REPEATED: &str = "the call cannot be repeated by itself";
const DIVERGED: &str = "the replayed client got other replies than in the recording";

#[derive(Clone, Debug)]
pub(crate) enum Verdict {
    Passed(Reason),
    Alarm(Box<Finding>),
    /// No rule is broken, but the user should know this.
    Remark(String),
    /// The runs prove neither harm nor its absence, for this reason. The source line does not count as judged.
    NotJudged(&'static str),
    /// The second client, which is another call than the first, cannot run at this point. That is reported with its reason,
    /// and makes a pass partial. The source line still counts as judged by its other faults.
    Unsuitable(&'static str),
}

/// One point in one recording.
struct Trial<'a> {
    session: &'a mut Session,
    base: &'a Recording,
    /// The other recording of the test.
    other: &'a Recording,
    /// What differs between those two.
    noise_of_takes: &'a Noise,
    /// What comparisons mask: the same, or less if there is a control.
    noise: Arc<Noise>,
    control: Option<Arc<Control>>,
    point: &'a Point,
    sites: &'a Sites,
    /// The application's clean-up follows each crash.
    repairs: bool,
    /// The base is the recording of a paused test, whose calls are repeated in place of the whole test.
    is_in_place: bool,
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

/// An alarm counts only if the second recording gives it too. That has other entropy, other times, and the repair.
pub(crate) async fn judge(
    session: &mut Session,
    candidate: &Candidate,
    second: &SecondTake,
    sites: &Sites,
) -> Result<Verdict, Interruption> {
    let Candidate { recording: first, point, .. } = candidate;
    if second.recording.status != TestStatus::Passed {
        return Ok(Verdict::NotJudged("its test passed only one of two runs without faults"));
    }
    let finding =
        match Trial::new(session, first, &second.recording, second, point, sites).run(second).await? {
            Verdict::Alarm(finding) => finding,
            verdict => return Ok(verdict),
        };
    let Some(point) = point.find_again(first, &second.recording) else {
        return Ok(Verdict::NotJudged(UNSTABLE));
    };
    let repairs = session.can_repair();
    let trial = Trial { repairs, ..Trial::new(session, &second.recording, first, second, &point, sites) };
    Ok(match trial.run(second).await? {
        Verdict::Alarm(again) if again.cause == finding.cause => Verdict::Alarm(finding),
        // Only the second trial runs the clean-up of `--repair`, which has mended what the crash left.
        Verdict::Passed(_) if repairs && matches!(point.kind, Kind::Crash | Kind::MissingTtl) => {
            Verdict::Passed(Reason::Repaired)
        }
        _ => Verdict::NotJudged("an alarm did not come again in a second run"),
    })
}

impl Verdict {
    pub(crate) fn is_judged(&self) -> bool {
        !matches!(self, Verdict::NotJudged(_) | Verdict::Unsuitable(_))
    }
}

impl<'a> Judged<'a> {
    fn of(operation: Option<&'a Operation>) -> Result<Judged<'a>, Abort> {
        match operation {
            Some(Operation { is_disturbed: true, .. }) => Err(Abort::NotJudged(DISTURBED)),
            Some(operation @ Operation { before: Some(before), after: Some(after), .. }) => {
                Ok(Judged { operation, before, after })
            }
            _ => Err(Abort::NotJudged("the operation did not end under the fault before its test did")),
        }
    }
}

impl<'a> Trial<'a> {
    fn new(
        session: &'a mut Session,
        base: &'a Recording,
        other: &'a Recording,
        second: &'a SecondTake,
        point: &'a Point,
        sites: &'a Sites,
    ) -> Trial<'a> {
        let noise = Arc::clone(&second.noise);
        Trial {
            is_in_place: session.is_paused(),
            session,
            base,
            other,
            noise_of_takes: &second.noise,
            noise,
            control: None,
            point,
            sites,
            repairs: false,
        }
    }

    async fn run(mut self, second: &SecondTake) -> Result<Verdict, Interruption> {
        match self.apply_rules(second).await {
            Ok(alarm @ Verdict::Alarm(_)) => Ok(self.exclusion().map_or(alarm, Verdict::NotJudged)),
            Ok(verdict) => Ok(verdict),
            Err(Abort::NotJudged(reason)) => Ok(Verdict::NotJudged(reason)),
            Err(Abort::Interrupted(interruption)) => Err(interruption),
        }
    }

    async fn apply_rules(&mut self, second: &SecondTake) -> Result<Verdict, Abort> {
        self.narrow_noise(second).await?;
        match self.point.kind {
            Kind::Reset | Kind::LostReply => self.cut_connection().await,
            Kind::MissingTtl => self.missing_ttl().await,
            Kind::Crash => self.crash().await,
            _ if self.is_in_place && is_race_of_own_calls(self.point) => self.race_in_place().await,
            Kind::Race if self.point.rival.is_some() => self.race_with_other().await,
            Kind::Race | Kind::RaceInPipeline | Kind::Pause => self.race_with_itself().await,
            Kind::RaceWithNext => self.race_with_next().await,
            Kind::StaleCheck => self.race_with_other().await,
            Kind::TornRead | Kind::ReadInGap => self.torn_read().await,
            Kind::Expiry => self.expire_between().await,
            Kind::StaleFill => self.stale_fill().await,
            Kind::LockCheck => self.take_lock_meanwhile().await,
            Kind::Unlock => self.unlock().await,
            Kind::Consumer => self.disconnect_consumer().await,
        }
    }

    fn request(&self) -> &'a Request {
        &self.base.requests[self.point.request]
    }

    fn neighbour(&self) -> &'a Request {
        &self.base.requests[self.point.neighbour]
    }

    fn key(&self) -> Result<&'a Key, Abort> {
        self.point.key.as_ref().ok_or(Abort::NotJudged(INCOMPLETE_POINT))
    }

    fn partner(&self) -> Result<usize, Abort> {
        self.point.partner.ok_or(Abort::NotJudged(INCOMPLETE_POINT))
    }

    /// The operation of the request at this position, without a fault. Another run without faults has to leave the same
    /// data, or a difference under a fault would prove nothing.
    fn once(&self, position: usize) -> Result<Judged<'a>, Abort> {
        let once = Judged::of(self.base.operation_of(position))?;
        // A test that draws its data at random may differ between its two takes. The control has the same data as
        // the base, so agreeing with it suffices.
        let is_stable = self.is_repeated_under(self.noise_of_takes, self.other, once.operation)
            || self
                .control
                .iter()
                .any(|it| self.is_repeated_under(&self.noise, &it.recording, once.operation));
        if is_stable { Ok(once) } else { Err(Abort::NotJudged(UNSTABLE)) }
    }

    /// Those requests of an operation whose position passes the filter.
    fn replay(&self, operation: &Operation, filter: impl Fn(usize) -> bool) -> Replay {
        let positions = operation.requests.iter().filter(|position| filter(**position));
        let requests: Vec<Request> =
            positions.map(|position| self.base.requests[*position].clone()).collect();
        // Real code can play the beginning of a call, but not its end alone.
        let call = operation.requests.first().filter(|first| filter(**first)).map(|_| SecondCall {
            operation: operation.id.clone(),
            stops_before: self.base.requests_of(operation).nth(requests.len()).map(|it| it.label.clone()),
        });
        Replay { requests, call, statistics: statistics(self.base, operation), ..Replay::default() }
    }

    /// Runs the test with a fault, or only the operation if the test is paused. The caller has to check whether the
    /// fault has taken place.
    async fn attempt(&mut self, fault: Fault) -> Result<Recording, Abort> {
        if !self.is_in_place {
            return self.session.inject(self.base, fault).await.map_err(Abort::Interrupted);
        }
        let operation = fault.operation().ok_or(Abort::NotJudged(NOT_REPEATED))?.to_owned();
        let data_of = match &fault {
            Fault::Race { rewind_to: Some(earlier), .. } => earlier.clone(),
            _ => operation.clone(),
        };
        self.repeat(&operation, &data_of, Some(fault)).await
    }

    /// Repeats an operation of the paused test, on the data that the operation `data_of` has begun with.
    async fn repeat(
        &mut self,
        operation: &str,
        data_of: &str,
        fault: Option<Fault>,
    ) -> Result<Recording, Abort> {
        let run = self.session.repeat(self.base, operation, data_of, fault).await;
        run.map_err(Abort::Interrupted)?.ok_or(Abort::NotJudged(NOT_REPEATED))
    }

    /// Runs the test with a fault. The point is not judged if the fault is not reached, or if its replay diverges.
    async fn inject(&mut self, fault: Fault) -> Result<Recording, Abort> {
        injected(self.attempt(fault).await?)
    }
}

/// The position of the request at which the fault of a run came.
fn hit_of(run: &Recording) -> Result<usize, Abort> {
    run.hit().ok_or(Abort::NotJudged(NOT_REACHED))
}

fn injected(run: Recording) -> Result<Recording, Abort> {
    match run.injection {
        Injection::Done => Ok(run),
        Injection::Diverged(_) => Err(Abort::NotJudged(DIVERGED)),
        Injection::NotReached | Injection::RepairFailed => Err(Abort::NotJudged(NOT_REACHED)),
    }
}
