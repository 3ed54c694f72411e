//! The holder of a lock pauses past its lease, and another client takes the lock: foreign unlocks.

use super::evidence::{Harm, event, wrong};
use super::{Abort, NOT_REACHED, Trial, Verdict};
use crate::fault::Fault;
use crate::finding::{Rule, Severity};

const FOREIGN_UNLOCK: Harm = Harm {
    rule: Rule::ForeignUnlock,
    severity: Severity::Medium,
    title: "a slow holder removes the lock of the next one",
    remedy: "Give each holder a random token, and release the lock with a script that deletes it only if it still has \
             that token.",
};

impl Trial<'_> {
    pub(super) async fn unlock(&mut self) -> Result<Verdict, Abort> {
        let Some(lock) = &self.point.key else { return Ok(Verdict::Passed) };
        let label = &self.request().label;
        let run = self.inject(Fault::NextHolder { release: label.clone(), lock: lock.clone() }).await?;
        let release =
            run.requests.iter().find(|it| it.label == *label).ok_or(Abort::NotJudged(NOT_REACHED))?;
        if !release.change_of(lock).is_some_and(|change| change.deletes()) {
            return Ok(Verdict::Passed);
        }
        let steps = vec![
            self.answered(self.neighbour()),
            event("the process pauses, its lease ends, and another client takes the lock"),
            self.answered(release),
        ];
        let wrong =
            vec![wrong(lock.shown(), "free for a third client", "Until the second releases it", "held")];
        Ok(self.alarm(&FOREIGN_UNLOCK, self.culprit(self.request()), steps, wrong))
    }
}
