//! Judges a race in which both clients are real code. It is harmful if no serial order has its outcome.
//!
//! The *held* call stops before a request, while the *other* call runs to its end. An outcome is the data and what
//! both callers are told. Nothing here depends on the language of the project, or on replies being as recorded.

use std::collections::BTreeSet;

use squall_resp::Value;

use super::comparing::{ONLY_OVERWRITTEN, Told};
use super::evidence::{event, operation_name, wrong_data};
use super::races::{BOTH_PASS, Call, LOST_UPDATE, SERIAL, around_hold, first_write_of_cycle};
use super::{Abort, Judged, NOT_REPEATED, Reason, Trial, Verdict, injected};
use crate::compare::Concealed;
use crate::data::{Key, changes};
use crate::fault::{Fault, Replay};
use crate::patterns::transients;
use crate::plan::{Kind, Point};
use crate::recording::{Label, Operation, Recording, Request};

const HAS_NOTICED: &str =
    "the second client notices the first, and it is unclear whether what it then does is meant";

/// A limit is looked for within this many calls.
const CALLS_TO_A_LIMIT_MAX: usize = 20;

/// Two calls of a test, as they are without a fault, and the one of them that the test makes first.
#[derive(Clone, Copy)]
struct Pair<'a> {
    held: &'a Operation,
    other: &'a Operation,
    earlier: Judged<'a>,
    /// The name of the data that both begin with.
    data_of: &'a str,
}

/// Whether both clients of the point's race are calls of its own test, and both may write.
pub(super) fn is_race_of_own_calls(point: &Point) -> bool {
    matches!(point.kind, Kind::Race | Kind::Pause | Kind::RaceWithNext) && point.rival.is_none()
}

/// The call that has run first, or in the middle of the other one.
fn second_client(run: &Recording) -> Result<Call<'_>, Abort> {
    let second = run.second_client.as_deref().ok_or(Abort::NotJudged(NOT_REPEATED))?;
    // A call that sends nothing has found its answer in memory, which another process would not have.
    let operation = second.operations.first().ok_or(Abort::NotJudged(NOT_REPEATED))?;
    Call::of(second, &operation.id)
}

impl Trial<'_> {
    pub(super) async fn race_in_place(&mut self) -> Result<Verdict, Abort> {
        let earlier = self.once(self.point.request)?;
        let data_of = earlier.operation.id.as_str();
        let own_hold = &self.request().label;
        if self.point.kind != Kind::RaceWithNext {
            let pair = Pair { held: earlier.operation, other: earlier.operation, earlier, data_of };
            let verdict = self.race_of_equal_calls(pair, own_hold).await?;
            // A lock or WATCH protects the last item as well as any other.
            let is_unguarded = matches!(verdict, Verdict::Passed(Reason::SerialOutcome))
                && self.point.kind == Kind::Race
                && !self.base.requests_of(pair.held).any(Request::watches);
            let limit = if is_unguarded { self.find_limit(pair).await? } else { None };
            return match limit {
                Some(data_of) => self.race_of_equal_calls(Pair { data_of: &data_of, ..pair }, own_hold).await,
                None => Ok(verdict),
            };
        }
        let key = self.key()?;
        let later_read = self.partner()?;
        let later = self.once(later_read)?.operation;
        // With the earlier data, the later call may take another branch. This shows where it writes then.
        let rewound = self.repeat(&later.id, &earlier.operation.id, None).await?;
        let rewound_call = Call::of(&rewound, &later.id)?.judged.operation;
        let Some(write) = first_write_of_cycle(&rewound, rewound_call, key) else {
            return Ok(Verdict::Passed(Reason::NoStaleWrite));
        };
        let pair = Pair { held: later, other: earlier.operation, earlier, data_of };
        let verdict = self.race_of_different_calls(pair, &write.label, key).await?;
        // Another function may rely on finishing second, and of two fills of a cache either is right.
        let is_same_function =
            self.base.requests[later_read].label.signature == self.neighbour().label.signature;
        if !matches!(verdict, Verdict::Passed(_)) || !is_same_function || self.returns_its_fill(earlier) {
            return Ok(verdict);
        }
        self.race_of_different_calls(
            Pair { held: earlier.operation, other: later, earlier, data_of },
            own_hold,
            key,
        )
        .await
    }

    /// Repeats the call until it no longer writes, as when the stock is sold out. Returns the name of the data with
    /// which the last successful call has begun, unless that is the test's own.
    async fn find_limit(&mut self, pair: Pair<'_>) -> Result<Option<String>, Abort> {
        let id = &pair.held.id;
        let name_after =
            |calls: usize| if calls == 0 { id.clone() } else { format!("{id} after {calls} calls") };
        for calls in 0..=CALLS_TO_A_LIMIT_MAX {
            let run = self.repeat(id, &name_after(calls), None).await?;
            if !run.requests.iter().any(|request| request.label == self.request().label) {
                return Ok((calls > 1).then(|| name_after(calls - 1)));
            }
            self.session.keep_data(&name_after(calls + 1), id).await.map_err(Abort::Interrupted)?;
        }
        Ok(None)
    }

    /// Returns `None` if a lock has kept the other call out.
    async fn interleave(&mut self, pair: Pair<'_>, hold: &Label) -> Result<Option<Recording>, Abort> {
        let lease = self.point.key.clone().filter(|_| self.point.kind == Kind::Pause);
        let replay = self.replay(pair.other, |_| true);
        let fault = Fault::Race { hold: hold.clone(), replay, lease, rewind_to: None };
        let run = self.repeat(&pair.held.id, pair.data_of, Some(fault)).await?;
        if self.waits_for_lock(pair, second_client(&run)?) { Ok(None) } else { injected(run).map(Some) }
    }

    /// Whether the other call has asked for a lock of the held one again and again. In the end it has got the lock,
    /// but only because the held call never went on.
    fn waits_for_lock(&self, pair: Pair<'_>, other: Call<'_>) -> bool {
        let locks = [pair.held, pair.other].map(|operation| transients(self.base, operation)).concat();
        let is_on_lock = |request: &&Request| request.keys().any(|key| locks.iter().any(|it| it.key == *key));
        let mut refused = BTreeSet::new();
        other.requests().filter(is_on_lock).any(|request| {
            let is_repeated = refused.contains(&request.label.signature);
            refused.extend(request.changes.is_empty().then_some(&request.label.signature));
            is_repeated
        })
    }

    async fn run_in_order(&mut self, pair: Pair<'_>, order: [&Operation; 2]) -> Result<Recording, Abort> {
        let [first, second] = order;
        let head = self.replay(first, |_| true);
        let fault = Fault::Around { operation: second.id.clone(), head, tail: Replay::default() };
        injected(self.repeat(&second.id, pair.data_of, Some(fault)).await?)
    }

    /// Why the race does no harm although it may have no serial outcome, if that is so.
    fn reason_to_excuse(&self, pair: Pair<'_>, found: Call<'_>) -> Result<Option<Reason>, Abort> {
        let other = second_client(found.run)?;
        let is_refused_at = |lock: &Key| {
            other.requests().flat_map(Request::keys).any(|key| key == lock)
                && other.requests().all(|request| request.change_of(lock).is_none())
        };
        // Code that goes on as usual without its lock has not been kept out.
        if transients(self.base, pair.held).iter().any(|it| is_refused_at(&it.key))
            && self.has_turned(pair, other)
        {
            return Ok(Some(Reason::KeptOutByLock));
        }
        let raises = |call: Call<'_>| call.judged.operation.result().is_none();
        if raises(found) || raises(other) && !other.has_changes() {
            return Ok(Some(Reason::CallerWasTold));
        }
        // The held call has drawn its ID first and has committed second, which no serial order shows.
        let is_refused = |request: &Request| {
            request
                .commands
                .iter()
                .any(|command| command.name == "exec" && command.reply == Some(Value::Null))
        };
        let has_written_before =
            found.requests().take_while(|it| !it.is_hit).any(|it| !it.changes.is_empty());
        let has_started_over = found.after_hold().any(is_refused) && found.stale_writes().is_empty();
        Ok((has_written_before && has_started_over).then_some(Reason::WriteRefused))
    }

    /// Whether the other call has taken another path than in its test.
    fn has_turned(&self, pair: Pair<'_>, other: Call<'_>) -> bool {
        !other.run.path_of(other.judged.operation).eq(self.base.path_of(pair.other))
    }

    async fn race_of_equal_calls(&mut self, pair: Pair<'_>, hold: &Label) -> Result<Verdict, Abort> {
        let Some(run) = self.interleave(pair, hold).await? else {
            return Ok(Verdict::Passed(Reason::KeptOutByLock));
        };
        let found = Call::of(&run, &pair.held.id)?;
        if let Some(reason) = self.reason_to_excuse(pair, found)? {
            return Ok(Verdict::Passed(reason));
        }
        if self.gives_way(pair.earlier, found) {
            return Ok(Verdict::Passed(Reason::CallerWasTold));
        }
        // One call is visibly refused, as at a semaphore, while the work of the other is whole.
        let other = second_client(&run)?;
        let has_turned = self.has_turned(pair, other);
        // A call whose update of the raced key is lost has not been refused, although the data looks the same.
        let is_overwritten = changes(other.judged.before, other.judged.after).iter().any(|change| {
            self.neighbour().keys_read().any(|key| *key == change.key)
                && found.after_hold().flat_map(Request::keys_written).any(|key| *key == change.key)
        });
        let is_refused =
            has_turned && !is_overwritten && self.was_told(pair.other, other.judged.operation) == Told::Yes;
        let alone = Call { run: self.base, judged: pair.earlier };
        if is_refused && self.race_difference(pair.earlier, found, alone, BTreeSet::new()).0.is_empty() {
            return Ok(Verdict::Passed(Reason::CallerWasTold));
        }
        let serial_run = self.run_in_order(pair, [pair.other, pair.held]).await?;
        let serial = Call::of(&serial_run, &pair.held.id)?;
        // Both orders of equal calls leave the same data. In the opposite one, the callers swap their results.
        let (difference, is_doubtful) = self.race_difference(pair.earlier, found, serial, BTreeSet::new());
        let is_as_if_first = !self.have_same_result(found.judged.operation, serial.judged.operation)
            && self.have_swapped_results(found, serial)?;
        if difference.is_empty() && !is_doubtful && is_as_if_first {
            self.check_masks(found.judged, serial.judged, found.stale_writes(), Concealed::Token)?;
            return Ok(Verdict::Passed(Reason::SerialOutcome));
        }
        match self.compare_with_serial(pair.earlier, found, serial, None)? {
            Verdict::Alarm(mut finding) if !has_turned && pair.data_of != pair.held.id => {
                // The recording has the read of a call that was far from the limit.
                let read = found.requests().find(|request| request.label == self.neighbour().label);
                let steps = [
                    event("the call is repeated up to its limit"),
                    self.answered(read.unwrap_or(self.neighbour())),
                ];
                finding.locations[0].example.steps.splice(..1, steps);
                Ok(Verdict::Alarm(finding))
            }
            // A client that has noticed the other one may rightly leave its work to that, or count a conflict.
            Verdict::Alarm(_) if has_turned => Err(Abort::NotJudged(HAS_NOTICED)),
            verdict => Ok(verdict),
        }
    }

    /// Whether both callers are told the same in the race as in the run in which the held call comes first.
    fn have_swapped_results(&self, found: Call<'_>, held_first: Call<'_>) -> Result<bool, Abort> {
        let pairs = [(found, second_client(held_first.run)?), (second_client(found.run)?, held_first)];
        Ok(pairs
            .iter()
            .all(|(one, other)| self.have_same_result(one.judged.operation, other.judged.operation)))
    }

    async fn race_of_different_calls(
        &mut self,
        pair: Pair<'_>,
        hold: &Label,
        key: &Key,
    ) -> Result<Verdict, Abort> {
        let Some(run) = self.interleave(pair, hold).await? else {
            return Ok(Verdict::Passed(Reason::KeptOutByLock));
        };
        let found = Call::of(&run, &pair.held.id)?;
        if let Some(reason) = self.reason_to_excuse(pair, found)? {
            return Ok(Verdict::Passed(reason));
        }
        let is_overtaken = pair.held.id == pair.earlier.operation.id;
        let changes_key = |request: &Request| request.change_of(key).is_some();
        let overwrites =
            second_client(&run)?.requests().any(changes_key) && found.after_hold().any(changes_key);
        if !overwrites || is_overtaken && found.writes_before_rereading(key).is_empty() {
            return Ok(Verdict::Passed(Reason::NoStaleWrite));
        }
        let mut evidence = None;
        for order in [[pair.other, pair.held], [pair.held, pair.other]] {
            let serial_run = self.run_in_order(pair, order).await?;
            let serial = Call::of(&serial_run, &order[1].id)?;
            let (difference, is_doubtful) =
                self.race_difference(pair.earlier, found, serial, BTreeSet::new());
            // The held call writes last, so its data alone looks like that of a first call which has refused the
            // second. Only the results show that the second was not refused.
            let is_held_first = order[0].id == pair.held.id;
            if difference.is_empty() && (!is_held_first || self.have_swapped_results(found, serial)?) {
                if !self.returns_its_fill(pair.earlier) {
                    self.check_masks(found.judged, serial.judged, found.stale_writes(), Concealed::Token)?;
                }
                let passed = Verdict::Passed(Reason::SerialOutcome);
                return if is_doubtful { Err(Abort::NotJudged(ONLY_OVERWRITTEN)) } else { Ok(passed) };
            }
            // A call that writes nothing when it comes second is refused there by its check.
            let harm = if serial.has_changes() { LOST_UPDATE } else { BOTH_PASS };
            evidence.get_or_insert((harm, wrong_data(&difference, SERIAL)));
        }
        let (harm, wrong) = evidence.expect("there are two orders");
        let name = second_client(&run)?.requests().next().map_or("the operation", operation_name);
        let when = if is_overtaken { "next" } else { "before" };
        let other = format!("another client runs {name} to its end, as the test did {when}");
        let (read, write) = around_hold(found, key)?;
        let steps = vec![self.answered(read), event(other), self.sent(write)];
        Ok(self.alarm(&harm, self.common_culprit(read, write), steps, wrong))
    }
}
