//! Hashes, without their expired fields.
//!
//! A million fields may expire at one instant, and removing them all would keep every client waiting. So a command removes
//! only some, and leaves the rest to active expiry. A read hides that rest. A write first removes those that it names,
//! because replicas repeat it on a hash in which nothing is hidden. A hash without any live field is deleted as a whole.

use squall_clock::UnixMs;
use squall_config::EventClass;
use squall_resp::Args;
use squall_store::listpack::Item;
use squall_store::{EncodingLimits, Entry, Hash, HashView};

use super::{Elements, Names};
use crate::removal::Removal;
use crate::{CommandError, Dataset};

/// How many expired fields a command removes beside those that it names.
const REMOVED_FIELDS_MAX: usize = 256;

/// A hash without its expired fields.
#[derive(Clone, Copy)]
pub struct LiveHash<'a> {
    pub hash: HashView<'a>,
    /// Fields that expire before this time are hidden.
    pub now: UnixMs,
}

impl<'a> LiveHash<'a> {
    pub fn get(self, field: &[u8]) -> Option<Item<'a>> {
        self.hash.get_live(field, self.now)
    }

    pub fn expiry(self, field: &[u8]) -> Option<UnixMs> {
        self.hash.expiry(field)
    }

    pub fn iter(self) -> impl Iterator<Item = (Item<'a>, Item<'a>)> {
        self.hash.iter_live(self.now)
    }
}

impl Dataset {
    /// Looks up a hash for reading.
    pub fn read_hash(&mut self, db: usize, key: &[u8]) -> Result<Option<LiveHash<'_>>, CommandError> {
        self.read_hash_naming(db, key, std::iter::empty())
    }

    /// The same for a write, whose result depends on the fields that are `named`.
    #[inline]
    pub fn read_hash_naming<'n>(
        &mut self,
        db: usize,
        key: &[u8],
        named: impl Iterator<Item = &'n [u8]>,
    ) -> Result<Option<LiveHash<'_>>, CommandError> {
        self.expire_fields(db, key, named);
        let now = self.hides_elements_until();
        let Some(entry) = self.lookup_read(db, key) else { return Ok(None) };
        entry.hash().map(|hash| Some(LiveHash { hash, now })).ok_or(CommandError::WrongType)
    }

    /// As [`Dataset::edit`], for a change that concerns only fields which are among `args`.
    #[inline]
    pub fn edit_fields<R>(
        &mut self,
        db: usize,
        key: &[u8],
        args: Args<'_>,
        change: impl FnOnce(&mut Hash, &EncodingLimits) -> R,
    ) -> Result<Option<R>, CommandError> {
        self.expire_fields(db, key, args.iter());
        self.edit(db, key, change)
    }

    /// The same for [`Dataset::edit_or_create`].
    #[inline]
    pub fn edit_or_create_fields<R>(
        &mut self,
        db: usize,
        key: &[u8],
        args: Args<'_>,
        change: impl FnOnce(&mut Hash, &EncodingLimits) -> R,
    ) -> Result<R, CommandError> {
        self.expire_fields(db, key, args.iter());
        self.edit_or_create(db, key, change)
    }

    /// Whether the entry is a hash whose fields have all expired, and this server has to delete it. If the key stayed until
    /// the last of them is removed, it would exist without fields, and a new field would inherit its time to live.
    #[inline]
    pub(crate) fn removes_as_emptied(&self, db: usize, entry: &Entry) -> bool {
        self.removes_expired_elements(db, entry.key())
            && entry.has_only_expired_fields(self.hides_elements_until())
    }

    /// Deletes such a hash, and reports that as the expiry of its fields. Returns false if the key is no hash.
    #[cold]
    pub(crate) fn remove_emptied_hash(&mut self, db: usize, key: &[u8]) -> bool {
        let Some(hash) = self.keyspace.db(db).lookup(key).and_then(Entry::hash) else { return false };
        self.stats.expired_fields += hash.len() as u64;
        if self.config.notify_keyspace_events.name_subkeys() {
            let fields: Vec<_> = hash.iter().map(|(field, _)| field.to_vec()).collect();
            self.name_subkeys(fields.iter().map(Vec::as_slice));
        }
        self.remove(db, key, Removal::Emptied);
        self.propagate_removal(self.config.lazyfree_lazy_expire, db, key);
        self.signal_modified(db, key);
        self.notify_edited(db, key, Hash::NAMES.class, Hash::NAMES.expired_event);
        true
    }

    /// Removes some of the expired fields of a hash, which include all that are `named`.
    #[inline]
    fn expire_fields<'n>(&mut self, db: usize, key: &[u8], named: impl Iterator<Item = &'n [u8]>) {
        let now = self.now.unix_ms();
        if !self.removes_expired_elements(db, key)
            || self.remove_expired_elements(db, key, now, REMOVED_FIELDS_MAX).len() < REMOVED_FIELDS_MAX
        {
            return;
        }
        let Some(hash) = self.keyspace.db(db).lookup(key).and_then(|entry| entry.hash()) else { return };
        let expired = named.filter(|field| hash.expiry(field).is_some_and(|at| at <= now));
        let expired: Vec<_> = expired.map(<[u8]>::to_vec).collect();
        if !expired.is_empty() {
            self.remove_named_expired_fields(db, key, expired);
        }
    }
}

impl Elements for Hash {
    const NAMES: Names = Names {
        keyword: "FIELDS",
        plural: "fields",
        count: "numFields",
        remove: "HDEL",
        expire_at: "HPEXPIREAT",
        class: EventClass::Hash,
        removed_event: "hdel",
        expire_event: "hexpire",
        expired_event: "hexpired",
        persist_event: "hpersist",
    };

    fn check_and_expire(
        data: &mut Dataset,
        db: usize,
        key: &[u8],
        args: Args<'_>,
    ) -> Result<(), CommandError> {
        data.read_hash_naming(db, key, args.iter()).map(drop)
    }

    fn look_up(
        data: &mut Dataset,
        db: usize,
        key: &[u8],
        fields: Args<'_>,
    ) -> Result<Vec<Option<Option<UnixMs>>>, CommandError> {
        let hash = data.read_hash(db, key)?;
        Ok(fields
            .iter()
            .map(|field| hash.filter(|hash| hash.get(field).is_some()).map(|hash| hash.expiry(field)))
            .collect())
    }
}
