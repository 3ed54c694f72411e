//! Removes the expiry times of the keys, fields and members that have expired since a backup was taken, for a
//! restore that is asked to keep them.

use squall_clock::UnixMs;
use squall_store::{Db, EncodingLimits, ExpiringCollection, Hash, Keyspace, Set};

/// The time between the moment of a dataset and its restore. What had expired before stays expired.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ExpiredBetween {
    pub after: UnixMs,
    pub until: UnixMs,
}

impl ExpiredBetween {
    /// Removes all expiry times that lie in this interval. Returns the number of keys that were changed.
    pub(crate) fn persist_in(self, keyspace: &mut Keyspace) -> u64 {
        let mut changed_keys = 0;
        for number in 0..keyspace.databases() {
            let (db, limits) = keyspace.db_and_limits(number);
            if !db.is_empty() {
                changed_keys += self.persist_in_database(db, limits);
            }
        }
        changed_keys
    }

    fn persist_in_database(self, db: &mut Db, limits: &EncodingLimits) -> u64 {
        let has_passed = |at: Option<UnixMs>| at.is_some_and(|at| at <= self.until);
        let affected =
            db.iter().filter(|entry| has_passed(entry.expire_at()) || has_passed(entry.next_field_expiry()));
        let keys: Vec<(Vec<u8>, Option<UnixMs>)> =
            affected.map(|entry| (entry.key().to_vec(), entry.expire_at())).collect();
        let mut changed_keys = 0;
        for (key, expire_at) in keys {
            let Some(mut entry) = db.lookup_mut(&key) else { continue };
            let mut is_changed = expire_at.is_some_and(|at| self.contains(at));
            if is_changed {
                entry.set_expire(None);
            }
            is_changed |= entry.edit(|hash: &mut Hash| self.persist_elements(hash, limits)) == Some(true);
            is_changed |= entry.edit(|set: &mut Set| self.persist_elements(set, limits)) == Some(true);
            changed_keys += u64::from(is_changed);
        }
        changed_keys
    }

    /// Removes the elements' expiry times that lie in this interval. Returns whether there were any.
    fn persist_elements(self, collection: &mut impl ExpiringCollection, limits: &EncodingLimits) -> bool {
        let Some(times) = collection.expiry_times() else { return false };
        let expired = times.iter().filter(|(_, at)| self.contains(*at));
        let elements: Vec<Vec<u8>> = expired.map(|(element, _)| element.to_vec()).collect();
        for element in &elements {
            collection.set_expiry(element, None, limits);
        }
        !elements.is_empty()
    }

    fn contains(self, at: UnixMs) -> bool {
        self.after < at && at <= self.until
    }
}
