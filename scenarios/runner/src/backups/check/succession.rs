//! The checks of the backups that a cron job makes beside a dead primary. Its files never change again, but each backup of
//! them has a higher number than those of its successor, and may have a higher offset.

use squall_backup::RestorePoint;

use super::Checker;
use crate::backups::jobs::{Journal, Success};
use crate::excuses::Excuse;

impl Checker<'_> {
    /// The backup of a dead primary does not become the newest state while the store has one of its successor. This is
    /// checked at the time of each such backup, because the successor's next one would hide the fault.
    pub(super) async fn check_successor_stays_newest(&mut self, journal: &Journal) {
        for dead in journal.successes.iter().filter(|success| success.is_of_dead_server) {
            let mut stored = journal.successes.iter().filter(|other| dead.store.has(&other.made.name));
            let Some(successor) = stored.rfind(|other| self.has_replaced(other, dead)) else { continue };
            let Some(newest) = self.expect(&dead.store, RestorePoint::Newest, "the newest state").await
            else {
                continue;
            };
            if newest.backup != dead.made.name {
                continue;
            }
            if dead.store.has_rotted {
                // The index of the successor's backup may be unreadable.
                self.verdict.excuses.grant(Excuse::RottenStore, 1);
                continue;
            }
            return self.violation(format!(
                "the newest state is that of a dead primary: {} hides {} of its successor",
                dead.made.name, successor.made.name
            ));
        }
    }

    /// Once a successor has been backed up, retention never leaves only the backups of the primary that it has replaced.
    pub(super) fn check_successor_is_kept(&mut self, journal: &Journal) {
        for store in &journal.after_retention {
            let success_of = |name: &str| journal.successes.iter().find(|success| success.made.name == name);
            let kept: Vec<Option<&Success>> = store.indexes().map(success_of).collect();
            let has_replaced_all = |removed: &&Success| {
                !kept.is_empty()
                    && kept.iter().all(|kept| kept.is_some_and(|kept| self.has_replaced(removed, kept)))
            };
            let mut earlier = journal.successes.iter().filter(|success| success.moment.ended <= store.at);
            let Some(removed) = earlier.rfind(has_replaced_all) else { continue };
            if store.has_rotted {
                // Retention does not count a damaged backup.
                self.verdict.excuses.grant(Excuse::RottenStore, 1);
                continue;
            }
            return self.violation(format!(
                "retention has kept only the backups of a replaced primary: {} of its successor is gone",
                removed.made.name
            ));
        }
    }

    /// Whether `successor` has writes of a primary that was promoted in place of the one whose data `former` has.
    fn has_replaced(&self, successor: &Success, former: &Success) -> bool {
        let timeline = |success: &Success| success.made.summary.standing.timeline.number;
        let digest = |success: &Success| self.by_name.get(&success.made.name).copied();
        let Some((newer, older)) = digest(successor).zip(digest(former)) else { return false };
        // A restore is a decision of the operator, which counts more than any promotion.
        timeline(successor) == timeline(former)
            && self.backups.history.0.borrow().was_replaced(older, former.moment.ended, newer)
    }
}
