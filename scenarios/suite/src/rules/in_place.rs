//! Judges several targets of one test *in place*: the test runs once and pauses, and only its calls are repeated.
//!
//! A repeated call finds the memory that the test and earlier repetitions have left. So before each trial, its calls
//! have to do without a fault what they did in the test. And an alarm counts only if it comes again with freshly
//! loaded modules and other entropy. A target that gets no verdict here is left to runs of its whole test.

use std::collections::BTreeSet;

use super::comparing::Told;
use super::serial_orders::is_race_of_own_calls;
use super::{SecondTake, Trial, Verdict};
use crate::finding::Finding;
use crate::plan::{Candidate, Kind, Point, Sites, Target};
use crate::recording::{Operation, Recording};
use crate::session::{Interruption, Session};

/// Which targets of a suite are judged in place, if their calls can be repeated.
#[derive(Clone, Copy)]
pub(crate) enum InPlace {
    /// A runner has loaded code that could reach a database unseen. Which later tests such a runner gets depends on
    /// the timing of the worlds, so it rules out repetitions for all of them.
    Nothing,
    /// The races in which both clients are calls of one test.
    Races,
    All,
}

/// The paused test, with the help of which trials are run.
struct Bench<'a> {
    session: &'a mut Session,
    sites: &'a Sites,
    /// The recording in which the points were found.
    first: &'a Recording,
    /// The take of the paused test, and a recording of the other take.
    take: u64,
    other: &'a Recording,
    keeps: BTreeSet<String>,
    paused: Option<SecondTake>,
    /// Whether a trial has run since the test was paused.
    is_used: bool,
    /// The operations that take another path even in a test that has just been paused.
    unrepeatable: BTreeSet<String>,
}

/// The calls of its own test that a trial of the point repeats.
fn operations_of<'a>(recording: &'a Recording, point: &Point) -> impl Iterator<Item = Option<&'a Operation>> {
    let has_other_call =
        matches!(point.kind, Kind::RaceWithNext | Kind::TornRead | Kind::ReadInGap | Kind::StaleFill);
    let requests = std::iter::once(point.request).chain(point.partner.filter(|_| has_other_call));
    requests.map(|position| recording.operation_of(position))
}

fn has_rivals(target: &Target) -> bool {
    target.candidates[0].point.rival.is_some()
}

/// Rivals differ in what they write, so all of them are tried. Any other target needs one verdict.
fn candidates_of(target: &Target) -> &[Candidate] {
    if has_rivals(target) { &target.candidates } else { &target.candidates[..1] }
}

impl InPlace {
    pub(crate) fn covers(self, target: &Target) -> bool {
        candidates_of(target).iter().all(|Candidate { test, recording, point }| {
            let is_of_covered_kind = match self {
                InPlace::Nothing => false,
                InPlace::Races => is_race_of_own_calls(point),
                // A consumer waits for the rest of its test, and a missing TTL shows in the recording. The data
                // for a real second client can be copied only between two requests.
                InPlace::All => {
                    !matches!(point.kind, Kind::Consumer | Kind::MissingTtl | Kind::RaceInPipeline)
                }
            };
            is_of_covered_kind
                && *test == target.candidates[0].test
                && operations_of(recording, point).all(|it| it.is_some_and(|it| recording.can_repeat(it)))
        })
    }
}

/// The targets have to be of one test. For each of them, returns its verdict, and the candidate that has led to it.
pub(crate) async fn judge_in_place(
    session: &mut Session,
    targets: &[&Target],
    sites: &Sites,
) -> Result<Vec<Option<(Candidate, Verdict)>>, Interruption> {
    let Some(first) = targets.first().map(|target| &*target.candidates[0].recording) else {
        return Ok(Vec::new());
    };
    let candidates = targets.iter().flat_map(|target| candidates_of(target));
    let operations = candidates.flat_map(|candidate| operations_of(first, &candidate.point)).flatten();
    let keeps: BTreeSet<String> = operations.map(|operation| operation.id.clone()).collect();
    let mut bench = Bench::new(session, sites, first, (1, first), keeps.clone());
    let mut verdicts = Vec::new();
    for target in targets {
        verdicts.push(if has_rivals(target) { None } else { bench.judge_target(target).await? });
    }
    if bench.paused.is_none() && bench.unrepeatable.is_empty() {
        bench.pause().await?;
    }
    let paused = bench.paused.take();
    session.resume().await?;
    // Without a recording of the second take, no alarm can be confirmed.
    let Some(second) = paused.map(|it| SecondTake::of(first, it.recording)) else {
        return Ok(targets.iter().map(|_| None).collect());
    };
    for entry in &mut verdicts {
        let Some((candidate, Verdict::Alarm(finding))) = entry else { continue };
        let again = if is_race_of_own_calls(&candidate.point) {
            let mut bench = Bench::new(session, sites, first, (first.take, &second.recording), keeps.clone());
            let verdict = bench.judge(&candidate.point).await?;
            session.resume().await?;
            verdict
        } else {
            // The rest of the test may mend the data or notice the error, and so may the command of `--repair`.
            let repairs = session.can_repair();
            let trial = Trial::new(session, first, &second.recording, &second, &candidate.point, sites);
            Some(Trial { repairs, ..trial }.run(&second).await?)
        };
        *entry = confirmed(finding, again).map(|verdict| (candidate.clone(), verdict));
    }
    // A rival was recorded in the first take, and has the random IDs that the test draws there.
    let mut bench = Bench::new(session, sites, first, (first.take, &second.recording), keeps);
    for (target, entry) in targets.iter().zip(&mut verdicts).filter(|(target, _)| has_rivals(target)) {
        // An alarm needs both takes, which the whole runs try.
        *entry =
            bench.judge_target(target).await?.filter(|(_, verdict)| !matches!(verdict, Verdict::Alarm(_)));
    }
    session.resume().await?;
    Ok(verdicts)
}

fn confirmed(finding: &Finding, again: Option<Verdict>) -> Option<Verdict> {
    again.filter(|verdict| matches!(verdict, Verdict::Alarm(again) if again.cause == finding.cause))
}

impl<'a> Bench<'a> {
    fn new(
        session: &'a mut Session,
        sites: &'a Sites,
        first: &'a Recording,
        (take, other): (u64, &'a Recording),
        keeps: BTreeSet<String>,
    ) -> Bench<'a> {
        let unrepeatable = BTreeSet::new();
        Bench { session, sites, first, take, other, keeps, paused: None, is_used: false, unrepeatable }
    }

    async fn judge_target(&mut self, target: &Target) -> Result<Option<(Candidate, Verdict)>, Interruption> {
        let mut reported: Option<(Candidate, Verdict)> = None;
        for candidate in candidates_of(target) {
            let Some(verdict) = self.judge(&candidate.point).await? else { return Ok(None) };
            match verdict {
                Verdict::Alarm(_) | Verdict::Remark(_) => return Ok(Some((candidate.clone(), verdict))),
                Verdict::Passed(_) => reported = Some((candidate.clone(), verdict)),
                // A rival is replayed from another test, and would not fit into a whole run either.
                Verdict::Unsuitable(_) if candidate.point.rival.is_some() => {
                    reported.get_or_insert((candidate.clone(), verdict));
                }
                Verdict::Unsuitable(_) | Verdict::NotJudged(_) => return Ok(None),
            }
        }
        Ok(reported)
    }

    /// `point` is one of the first recording. Returns `None` if its calls cannot be repeated.
    async fn judge(&mut self, point: &Point) -> Result<Option<Verdict>, Interruption> {
        let ids: Vec<&String> = operations_of(self.first, point).flatten().map(|it| &it.id).collect();
        while ids.iter().all(|id| !self.unrepeatable.contains(*id)) {
            if !self.session.is_paused() && !self.pause().await? {
                break;
            }
            let Some(paused) = &self.paused else { break };
            let base = &paused.recording;
            let Some(point) = point.find_again(self.first, base) else { break };
            let mut trial = Trial::new(self.session, base, self.other, paused, &point, self.sites);
            match trial.first_unlike_its_test(&ids).await? {
                None => {
                    self.is_used = true;
                    return trial.run(paused).await.map(Some);
                }
                // An earlier fault may have ended a client for good.
                Some(_) if self.is_used => self.session.resume().await?,
                Some(id) => drop(self.unrepeatable.insert(id.clone())),
            }
        }
        Ok(None)
    }

    /// Returns whether the test has come to its pause.
    async fn pause(&mut self) -> Result<bool, Interruption> {
        self.is_used = false;
        let Some(recording) = self.session.run_until_pause(self.first, self.take, &self.keeps).await? else {
            self.unrepeatable.clone_from(&self.keeps);
            return Ok(false);
        };
        self.paused = Some(SecondTake::of(self.other, recording));
        Ok(true)
    }
}

impl Trial<'_> {
    /// Repeats these operations without a fault, and returns the first with another path, result or data than in its test.
    async fn first_unlike_its_test<'i>(
        &mut self,
        ids: &[&'i String],
    ) -> Result<Option<&'i String>, Interruption> {
        for &id in ids {
            let run = self.session.repeat(self.base, id, id, None).await?;
            if !run.is_some_and(|run| self.is_like_its_test(&run, id)) {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }

    fn is_like_its_test(&self, run: &Recording, id: &str) -> bool {
        let (Some(usual), Some(again)) = (self.base.operation(id), run.operation(id)) else { return false };
        run.path_of(again).eq(self.base.path_of(usual))
            && self.is_repeated_under(self.noise_of_takes, run, usual)
            && self.have_same_result(usual, again)
            && (usual.answer().is_none() || self.was_told(usual, again) != Told::Yes)
    }
}
