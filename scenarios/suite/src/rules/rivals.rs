//! The second client of a race is another call than the first, a *rival*.
//!
//! Two different calls have two serial orders, and the outcome of the race has to be that of one of them.
//!
//! The real operation is *held* between its read and its write, while the rival's recorded requests are replayed.
//! That replay *diverges* if it gets other replies, and then proves nothing. `once` is the operation alone, and
//! `found` is the operation in the race.

use std::collections::BTreeSet;

use super::evidence::{event, operation_name, wrong_data};
use super::races::{Call, LOST_UPDATE, OVERWRITES, SERIAL};
use super::{Abort, DIVERGED, INCOMPLETE_POINT, Judged, NOT_REACHED, Reason, Trial, Verdict, injected};
use crate::command::Command;
use crate::compare::Concealed;
use crate::data::{Entry, Key};
use crate::fault::{Fault, Replay};
use crate::mask::one_line;
use crate::patterns::{auxiliary_keys, transients};
use crate::recording::{Injection, Label, Request};

const OTHER_TYPE: &str = "the second client comes from a test in which the key has another type";

struct Rival<'a> {
    replay: Replay,
    /// The position in the replay of the request that changes the key.
    write_position: usize,
    /// The test that makes this call.
    test: &'a str,
    /// The outcome with the rival after the operation, if the test itself has that order.
    as_second: Option<Judged<'a>>,
}

impl Trial<'_> {
    /// The rival is a call from anywhere in the suite that writes the key which the operation has read.
    pub(super) async fn race_with_other(&mut self) -> Result<Verdict, Abort> {
        let (Some(writer), Some(key)) = (&self.point.rival, self.point.raced_key(self.base)) else {
            return Err(Abort::NotJudged(INCOMPLETE_POINT));
        };
        let rival = Rival {
            replay: writer.replay_on(key),
            write_position: writer.write_position,
            test: &writer.test,
            as_second: None,
        };
        Ok(match self.race_against(&rival, key).await? {
            Verdict::Alarm(finding) if writer.creates_a_record() => Verdict::Remark(format!(
                "{} races with {}, but only if that creates an ID which is already in use.",
                finding.cause.function,
                operation_name(writer.write())
            )),
            verdict => verdict,
        })
    }

    /// The rival is the test's next call of the same function, so the earlier call writes last. That is how a lower score
    /// replaces a higher one. `later_write` is the request with which the later call writes.
    pub(super) async fn let_next_overtake(
        &mut self,
        later: Judged<'_>,
        later_write: Label,
        key: &Key,
    ) -> Result<Verdict, Abort> {
        // The later call was recorded with other data than it finds here, so it is recorded again.
        let rewind_to = self.request().label.operation.clone();
        let rewinding = Fault::Race { hold: later_write, replay: Replay::default(), lease: None, rewind_to };
        let rewound_run = self.inject(rewinding).await?;
        let rewound = Call::of(&rewound_run, &later.operation.id)?;
        let requests: Vec<Request> = rewound.requests().cloned().collect();
        let Some(write_position) = requests.iter().rposition(|request| request.change_of(key).is_some())
        else {
            // With the earlier data, the later call does not write the key, so no update of it can be lost.
            return Ok(Verdict::Passed(Reason::NoStaleWrite));
        };
        let replay = Replay { requests, ignores_counts: true, ..self.replay(later.operation, |_| false) };
        let rival = Rival { replay, write_position, test: &self.base.test.id, as_second: Some(later) };
        self.race_against(&rival, key).await
    }

    /// Holds the operation after it has read the key, while the rival changes that.
    async fn race_against(&mut self, rival: &Rival<'_>, key: &Key) -> Result<Verdict, Abort> {
        let once = self.once(self.point.request)?;
        let id = &once.operation.id;
        let hold = self.request().label.clone();
        let race = Fault::Race { hold, replay: rival.replay.clone(), lease: None, rewind_to: None };
        let run = self.attempt(race).await?;
        // Both calls take the same lock.
        if self.is_locked_out(once, &run, &rival.replay) {
            return Ok(Verdict::Passed(Reason::KeptOutByLock));
        }
        if matches!(run.injection, Injection::Diverged(_)) {
            return Ok(Verdict::Unsuitable(DIVERGED));
        }
        let run = injected(run)?;
        let found = Call::of(&run, id)?;
        // The operation has raised an error, and so has told its caller of the conflict.
        if found.judged.operation.result().is_none() {
            return Ok(Verdict::Passed(Reason::CallerWasTold));
        }
        // Locks, statistics, counters of IDs and caches may differ after a race, unless the race is about that very
        // key.
        let auxiliary = auxiliary_keys(self.base, once.operation, &transients(self.base, once.operation));
        let mut stale_writes = found.writes_before_rereading(key);
        stale_writes.retain(|(_, written)| *written == key || !auxiliary.contains(written));
        let write_of_key = stale_writes.iter().find(|(_, written)| *written == key);
        // Unless it acts on what it has read before the rival came, it has simply come second.
        let Some((write, _)) = write_of_key.or(stale_writes.first()) else {
            return Ok(Verdict::Passed(Reason::NoStaleWrite));
        };

        // The rival may come from another test, whose other keys mean nothing here.
        let compared_keys = stale_writes.iter().map(|(_, written)| *written).chain([key]);
        let compared_keys: BTreeSet<&Key> = compared_keys.collect();
        let is_left_out = |other: &Key, _: &Entry| !compared_keys.contains(other);

        let rival_first_run = self.run_serially(id, rival.replay.clone()).await?;
        let rival_first = Call::of(&rival_first_run, id)?;
        if rival_first.requests().flat_map(Request::data_commands).any(Command::met_wrong_type) {
            return Ok(Verdict::Unsuitable(OTHER_TYPE));
        }
        let difference = self.difference(found.judged, rival_first.judged, is_left_out);
        // The outcome is that of the rival first, as when the write is an atomic increment.
        if difference.is_empty() {
            self.check_masks(found.judged, rival_first.judged, [key], Concealed::Token)?;
            return Ok(Verdict::Passed(Reason::SerialOutcome));
        }
        // The outcome is that of the operation first, as when it only copies what it has read to another key.
        if self.is_as_if_first(found.judged, rival, is_left_out).await? {
            return Ok(Verdict::Passed(Reason::SerialOutcome));
        }

        let read = found.first_read_of(key).ok_or(Abort::NotJudged(NOT_REACHED))?;
        let rival_write = &rival.replay.requests[rival.write_position];
        let steps = vec![
            self.answered(read),
            event(format!(
                "another client runs {} to its end, as in {}:",
                operation_name(rival_write),
                one_line(rival.test, 200)
            )),
            self.sent(rival_write),
            event("the first client goes on:"),
            self.sent(write),
        ];
        // The same line has written twice, and one write is gone. Otherwise the operation has acted on a stale
        // check, which is less grave.
        let is_same_line = rival_write.label.signature == write.label.signature;
        let harm = if is_same_line && rival_first.has_changes() { LOST_UPDATE } else { OVERWRITES };
        Ok(self.alarm(&harm, self.common_culprit(read, write), steps, wrong_data(&difference, SERIAL)))
    }

    /// Whether the race has left the data as if the whole operation had come before the rival.
    async fn is_as_if_first(
        &mut self,
        found: Judged<'_>,
        rival: &Rival<'_>,
        is_left_out: impl Fn(&Key, &Entry) -> bool,
    ) -> Result<bool, Abort> {
        if let Some(recorded) = rival.as_second {
            return Ok(self.difference(found, recorded, is_left_out).is_empty());
        }
        let id = &found.operation.id;
        let after =
            Fault::Around { operation: id.clone(), head: Replay::default(), tail: rival.replay.clone() };
        let run = self.attempt(after).await?;
        // In the race the rival has got its recorded replies. If it gets others after the operation, the race
        // cannot stand for that order.
        if run.injection != Injection::Done {
            return Ok(false);
        }
        Ok(self.difference(found, Call::of(&run, id)?.judged, is_left_out).is_empty())
    }
}
