//! Fields of hashes and members of sets that expire.
//!
//! A primary removes expired elements before a command accesses their collection, and propagates HDEL or SREM. This
//! way a command changes the same collection on every replica. A replica hides expired elements until then. The commands
//! of hashes depend only on the fields that they name, so they need not wait for all others (`hashes.rs`).

pub mod arguments;
pub mod hashes;
pub mod sets;

use squall_clock::UnixMs;
use squall_config::EventClass;
use squall_resp::Args;
use squall_store::{DataType, EncodingLimits, ExpiringCollection, Hash, Set};

use crate::removal::Removal;
use crate::{CommandError, Dataset};

/// Maximum number of elements in one propagated removal.
const PROPAGATED_ELEMENTS_MAX: usize = 1024;

/// What the commands of hashes and those of sets differ in.
pub trait Elements: ExpiringCollection {
    const NAMES: Names;

    /// Refuses a key of another type, and removes at least those expired elements that are among `args`.
    fn check_and_expire(
        data: &mut Dataset,
        db: usize,
        key: &[u8],
        args: Args<'_>,
    ) -> Result<(), CommandError>;

    /// The expiry time of each element; `None` for one that is missing or has expired.
    fn look_up(
        data: &mut Dataset,
        db: usize,
        key: &[u8],
        elements: Args<'_>,
    ) -> Result<Vec<Option<Option<UnixMs>>>, CommandError>;
}

pub struct Names {
    /// The keyword before a list of elements.
    pub keyword: &'static str,
    /// What errors call the elements, and their number.
    pub(crate) plural: &'static str,
    pub count: &'static str,
    /// The commands that are propagated.
    pub remove: &'static str,
    pub expire_at: &'static str,
    pub class: EventClass,
    pub removed_event: &'static str,
    pub expire_event: &'static str,
    pub(crate) expired_event: &'static str,
    pub persist_event: &'static str,
}

impl Dataset {
    /// As [`Dataset::edit`], once the expired elements are gone.
    #[inline]
    pub fn edit_live<T: Elements, R>(
        &mut self,
        db: usize,
        key: &[u8],
        change: impl FnOnce(&mut T, &EncodingLimits) -> R,
    ) -> Result<Option<R>, CommandError> {
        self.expire_elements_if_needed(db, key);
        self.edit(db, key, change)
    }

    /// The same for [`Dataset::edit_or_create`].
    #[inline]
    pub fn edit_or_create_live<T: Elements, R>(
        &mut self,
        db: usize,
        key: &[u8],
        change: impl FnOnce(&mut T, &EncodingLimits) -> R,
    ) -> Result<R, CommandError> {
        self.expire_elements_if_needed(db, key);
        self.edit_or_create(db, key, change)
    }

    /// Removes about `budget` expired elements from collections that no command accesses. Returns true if none are
    /// left.
    pub(crate) fn active_expire_fields_step(&mut self, db: usize, budget: usize) -> bool {
        let mut left = budget;
        let expired = self.keyspace.db(db).keys_with_expired_fields(self.now.unix_ms());
        let keys: Vec<Vec<u8>> =
            expired.filter(|key| !self.defers_expiry(db, key)).take(budget).map(<[u8]>::to_vec).collect();
        for key in keys {
            let removed = self.remove_expired_elements(db, &key, self.now.unix_ms(), left).len();
            self.stats.expired_fields_active += removed as u64;
            left = left.saturating_sub(removed);
            if left == 0 {
                return false;
            }
        }
        true
    }

    #[inline]
    fn removes_expired_elements(&self, db: usize, key: &[u8]) -> bool {
        self.keyspace.db(db).expiring_collections_len() > 0
            && self.may_delete_expired()
            && !self.caller.is_primary_link
            && !self.is_held_key(db, key)
    }

    #[inline]
    fn expire_elements_if_needed(&mut self, db: usize, key: &[u8]) {
        if self.removes_expired_elements(db, key) {
            self.remove_expired_elements(db, key, self.now.unix_ms(), usize::MAX);
        }
    }

    /// The same, and returns the time up to which the remaining elements have to be hidden.
    #[inline]
    pub fn expire_elements_for_read(&mut self, db: usize, key: &[u8]) -> UnixMs {
        self.expire_elements_if_needed(db, key);
        self.hides_elements_until()
    }

    #[inline]
    fn hides_elements_until(&self) -> UnixMs {
        // Commands of the primary and of the append-only file see expired elements.
        if self.caller.sees_expired || self.loading { UnixMs(0) } else { self.now.unix_ms() }
    }

    /// Removes up to `count` expired elements of a key, and propagates that. Returns their names.
    #[cold]
    pub fn remove_expired_elements(
        &mut self,
        db: usize,
        key: &[u8],
        now: UnixMs,
        count: usize,
    ) -> Vec<Vec<u8>> {
        let entry = self.keyspace.db(db).lookup(key);
        let due = entry.filter(|entry| entry.next_field_expiry().is_some_and(|at| at <= now));
        match due.map(|entry| entry.data_type()) {
            None => Vec::new(),
            Some(DataType::Set) => self.remove_expired(db, key, |set: &mut Set| set.take_expired(now, count)),
            Some(_) => self.remove_expired(db, key, |hash: &mut Hash| hash.take_expired(now, count)),
        }
    }

    /// Removes fields that the caller has found expired in an existing hash, and propagates that. Returns their names.
    #[cold]
    pub fn remove_named_expired_fields(
        &mut self,
        db: usize,
        key: &[u8],
        fields: Vec<Vec<u8>>,
    ) -> Vec<Vec<u8>> {
        self.remove_expired(db, key, |hash: &mut Hash| {
            fields.into_iter().filter(|field| ExpiringCollection::remove(hash, field)).collect()
        })
    }

    /// Announces and propagates the removal of the expired elements that `take` removes and returns.
    fn remove_expired<T: Elements>(
        &mut self,
        db: usize,
        key: &[u8],
        take: impl FnOnce(&mut T) -> Vec<Vec<u8>>,
    ) -> Vec<Vec<u8>> {
        let mut entry = self.keyspace.db_mut(db).lookup_mut(key).expect("the caller has found it");
        let edited = entry.edit(|elements: &mut T| (take(elements), elements.is_empty()));
        let (expired, is_empty) = edited.expect("the caller has checked the type");
        drop(entry);
        if is_empty {
            self.remove(db, key, Removal::Emptied);
        }
        for part in expired.chunks(PROPAGATED_ELEMENTS_MAX) {
            let args: Vec<&[u8]> =
                [T::NAMES.remove.as_bytes(), key].into_iter().chain(part.iter().map(Vec::as_slice)).collect();
            self.propagation.add(db, &args);
        }
        self.stats.expired_fields += expired.len() as u64;
        self.signal_modified(db, key);
        self.name_subkeys(expired.iter().map(Vec::as_slice));
        self.notify_edited(db, key, T::NAMES.class, T::NAMES.expired_event);
        expired
    }
}
