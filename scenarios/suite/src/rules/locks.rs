//! Another client takes a lock: after the operation has found it free, or while its holder pauses past the lease.
//!
//! The fault comes before the point's `request`, which takes, releases or renews the lock. Its `neighbour` is the
//! earlier request that has checked or taken it. The second client is a replay, which *diverges* if it gets another
//! reply than the recorded one.

use squall_analysis::traffic::Access;
use squall_resp::Value;

use super::evidence::{Harm, event, wrong};
use super::{Abort, DIVERGED, INCOMPLETE_POINT, NOT_REACHED, Reason, Trial, Verdict, hit_of};
use crate::fault::{Fault, Replay};
use crate::finding::{Rule, Severity};
use crate::recording::Injection;

const FOREIGN_UNLOCK: Harm = Harm {
    rule: Rule::ForeignUnlock,
    severity: Severity::Medium,
    title: "a slow holder removes the lock of the next one",
    remedy: "Give each holder a random token, and release the lock with a script that deletes it only if it still has \
             that token.",
};
const FOREIGN_RENEWAL: Harm = Harm {
    title: "a slow holder overwrites the lock of the next one",
    remedy: "Renew the lock with a script that extends its TTL only if it still has this holder's token.",
    ..FOREIGN_UNLOCK
};
const TWO_HOLDERS: Harm = Harm {
    rule: Rule::Race,
    severity: Severity::High,
    title: "two clients at once both take the lock",
    remedy: "Check and take the lock in one command: SET with NX and a TTL.",
};

impl Trial<'_> {
    /// Lets a second client take the lock between the operation's check and its write. That client stops while it
    /// holds the lock, since the two would not overlap if it ran to its end.
    pub(super) async fn take_lock_meanwhile(&mut self) -> Result<Verdict, Abort> {
        let lock = self.key()?;
        let operation =
            self.base.operation_of(self.point.request).ok_or(Abort::NotJudged(INCOMPLETE_POINT))?;
        let taking = self.point.request;
        let label = &self.request().label;
        let replay = self.replay(operation, |position| position <= taking);
        let fault = Fault::Race { hold: label.clone(), replay: replay.clone(), lease: None, rewind_to: None };
        let run = self.attempt(fault).await?;
        // An earlier write of the operation, such as an outer lock, has kept the second client out.
        if matches!(run.injection, Injection::Diverged(_)) {
            return Ok(Verdict::Unsuitable(DIVERGED));
        }
        let held = &run.requests[hit_of(&run)?];
        // A nil reply means that WATCH has failed the transaction, or that the command's own condition has refused
        // it. A script is trusted to check the lock again, since its reply has no fixed meaning.
        if held.commands.iter().any(|command| command.reply == Some(Value::Null)) || held.has(Access::Script)
        {
            return Ok(Verdict::Passed(Reason::WriteRefused));
        }
        // If the operation goes on in the same way when it does find the key, that key is no lock.
        let head_start =
            Fault::Around { operation: operation.id.clone(), head: replay, tail: Replay::default() };
        let serial = self.inject(head_start).await?;
        let step = operation.requests.iter().position(|position| *position == taking).unwrap_or(0);
        let mut requests = serial.requests.iter().filter(|it| it.label.operation == label.operation);
        if requests.nth(step).is_some_and(|request| request.label == *label) {
            return Ok(Verdict::Passed(Reason::NoLock));
        }
        let steps = vec![
            self.answered(self.neighbour()),
            event("another client takes the lock"),
            self.answered(held),
        ];
        let wrong =
            vec![wrong(lock.shown(), "held by both", "With one client after the other", "held by one")];
        Ok(self.alarm(&TWO_HOLDERS, self.common_culprit(self.neighbour(), self.request()), steps, wrong))
    }

    /// Gives the lock to another holder just before the operation releases or renews it.
    pub(super) async fn unlock(&mut self) -> Result<Verdict, Abort> {
        let lock = self.key()?;
        let label = &self.request().label;
        let run = self.inject(Fault::NextHolder { release: label.clone(), lock: lock.clone() }).await?;
        let release =
            run.requests.iter().find(|it| it.label == *label).ok_or(Abort::NotJudged(NOT_REACHED))?;
        // Correct code compares its token first, and leaves the lock alone. Any change takes it from its next
        // holder.
        let Some(change) = release.change_of(lock) else { return Ok(Verdict::Passed(Reason::LockLeftAlone)) };
        let (harm, state) = if change.deletes() {
            (FOREIGN_UNLOCK, "free for a third client")
        } else {
            (FOREIGN_RENEWAL, "taken from the second client")
        };
        let steps = vec![
            self.answered(self.neighbour()),
            event("the process pauses, its lease ends, and another client takes the lock"),
            self.answered(release),
        ];
        let wrong = vec![wrong(lock.shown(), state, "Until the second releases it", "held")];
        Ok(self.alarm(&harm, self.culprit(self.request()), steps, wrong))
    }
}
