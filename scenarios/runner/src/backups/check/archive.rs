//! The checks of a store that has archived objects. All other checks see the store as it is after an operator has retrieved
//! them, so an archive hides no other fault.

use squall_backup::{Pace, RestorePoint, verify};
use squall_clock::Mono;

use super::Checker;
use crate::backups::jobs::Success;
use crate::backups::store::FrozenStore;
use crate::excuses::Excuse;

impl Checker<'_> {
    /// A new backup must not reuse objects that cannot be read. It is excused only for those that were archived too
    /// late for it to notice, which is after `knows_archive_of`.
    pub(super) async fn check_avoids_archive(&mut self, success: &Success) {
        let Success { made, store, knows_archive_of, .. } = success;
        let point = RestorePoint::Backup(made.name.clone());
        // Nothing needs an excuse if the backup can be restored without any archived object.
        if !store.has_archived
            || self.restore(&store.with_archive_of(Mono(u64::MAX)), point.clone()).await.is_ok()
        {
            return;
        }
        let what = format!("backup {}, which was made after objects were archived,", made.name);
        if self.expect(&store.with_archive_of(*knows_archive_of), point, &what).await.is_some() {
            self.verdict.excuses.grant(Excuse::ArchivedObject, 1);
        }
    }

    /// The list and a verification show all backups in spite of the archive, and offer only those that can be restored.
    pub(super) async fn check_offers_beside_archive(&mut self, store: &FrozenStore) {
        if !store.has_archived {
            return;
        }
        let store = &store.with_archive_of(Mono(u64::MAX));
        let listed = self.list(store).await;
        let repository = self.backups.repository(self.host, store);
        let verified = verify(&repository, &Pace::new(self.host, None, &|_| ())).await.unwrap_or_default();
        if verified.len() != listed.len() {
            self.violation("an archived object stops a verification".to_owned());
        }
        for (listed, verified) in listed.into_iter().zip(verified) {
            if listed.content.is_ok() || verified.result.is_ok() {
                let what = format!("backup {}, which is offered beside an archive,", listed.name);
                self.expect(store, RestorePoint::Backup(listed.name), &what).await;
            }
        }
    }
}
