//! Judges the jobs while they run. A job may fail or wait only for a request that it cannot do without. Otherwise a program
//! that gives up at each refusal of its store would pass, since it never reports a wrong success.

use squall_backup::{BackupError, StorageFault};
use squall_clock::Nanos;

use super::Backups;
use super::store::{StoreClient, sequence_of};

/// A job waits at most one second for the store to accept its lease. The rest is a margin for latency.
const LEASE_WAIT_MAX: Nanos = Nanos::from_millis(1_500);
/// A restore writes nothing else but the mark of a damaged piece, for which it waits at most five seconds.
const MARK_WAIT_MAX: Nanos = Nanos::from_millis(5_500);
/// Enough room for the object with which retention announces the removal of a single piece.
const ANNOUNCEMENT_BYTES: u64 = 128;

impl Backups {
    /// A backup may blame the store only if a read or a write has failed, or if the store was full. A refused
    /// lease, an archived object and a write-once rule are no causes, since a backup has to work in spite of them.
    pub(super) fn judge_failed_backup(&self, client: &StoreClient, error: &BackupError) {
        let trouble = client.trouble.get();
        let has_cause =
            trouble.has_failed_read || trouble.has_failed_write || trouble.room_at_refusal.is_some();
        if matches!(error, BackupError::Storage(..)) && !has_cause {
            self.accuse(format!("a backup fails although the store has done all that it needs: {error}"));
        }
    }

    /// A restore needs only reads. Its other errors are about its disk or about the backups, which the final check judges.
    pub(super) fn judge_restore(&self, client: &StoreClient, error: Option<&BackupError>) {
        let trouble = client.trouble.get();
        if let Some(error @ BackupError::Storage(..)) = error
            && !trouble.has_failed_read
        {
            self.accuse(format!("a restore fails although the store has answered all reads: {error}"));
        }
        if trouble.lease_wait > LEASE_WAIT_MAX {
            self.accuse("a restore waits for its lease".to_owned());
        }
        if trouble.write_wait > MARK_WAIT_MAX {
            self.accuse("a restore waits for a store that takes no writes".to_owned());
        }
    }

    /// Retention is the way out of a full store, so the room for one announcement has to suffice.
    pub(super) fn judge_failed_retention(&self, client: &StoreClient, error: &BackupError) {
        let room = client.trouble.get().room_at_refusal;
        // Without `room`, the quota has refused at most a lease, which is no cause for a failure.
        if error.is(StorageFault::Full) && room.is_none_or(|bytes| bytes >= ANNOUNCEMENT_BYTES) {
            self.accuse(format!("a full store cannot be pruned: {error}"));
        }
    }

    /// Runs a list or a verification, which yields the name of each backup and its damage. It has to end in spite of other
    /// jobs, and to show the last backup, or one that has replaced it.
    pub(super) async fn judge_survey(
        &self,
        client: &StoreClient,
        survey: impl Future<Output = Result<Vec<(String, Option<BackupError>)>, BackupError>>,
    ) {
        let last_before = self.last_stored_success();
        let shown = match survey.await {
            Ok(shown) => shown,
            Err(_) if client.trouble.get().has_failed_read => return,
            Err(error) => {
                return self.accuse(format!("a list or a verification fails without a cause: {error}"));
            }
        };
        // Retention may have removed the last backup meanwhile, if that was behind another one.
        let expected = last_before.min(self.last_stored_success());
        if shown.iter().filter_map(|(name, _)| sequence_of(name)).max() < expected {
            self.accuse("a list or a verification omits the last backup".to_owned());
        }
        let store = self.store.freeze();
        let damaged = shown.into_iter().filter_map(|(name, damage)| Some((name, damage?, store.clone())));
        self.journal.borrow_mut().damage_reports.extend(damaged);
    }

    /// The highest sequence number among the stored backups that have reported success.
    fn last_stored_success(&self) -> Option<u64> {
        let store = self.store.freeze();
        let journal = self.journal.borrow();
        let names = journal.successes.iter().map(|success| &success.made.name);
        names.filter(|name| store.has(name)).filter_map(|name| sequence_of(name)).max()
    }

    fn accuse(&self, violation: String) {
        self.journal.borrow_mut().violations.push(violation);
    }
}
