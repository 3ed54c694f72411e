//! How commands read, create, change and delete collections. This file alone handles missing keys, wrong
//! types and collections that became empty.
//!
//! [`Dataset::read`] and [`Dataset::edit`] return `None` for a missing key; [`Dataset::edit_or_create`] creates
//! a new collection. None of them counts a change: a command that changed something calls
//! [`Dataset::record_write`] with the number of changes that Redis counts and the name of the event. The
//! command also decides what is propagated. A collection that an edit leaves empty is deleted together with
//! its key.

use std::sync::Arc;

use squall_config::{Config, EventClass};
use squall_resp::{Args, Reply};
use squall_store::listpack::Item;
use squall_store::{Collection, EncodingLimits, ReadableCollection};

use crate::arguments::counts::positive;
use crate::removal::Removal;
use crate::{CommandError, Dataset, access_clock};

impl Dataset {
    /// Looks up the collection under `key` for reading.
    #[inline]
    pub fn read<T: ReadableCollection>(
        &mut self,
        db: usize,
        key: &[u8],
    ) -> Result<Option<T::Ref<'_>>, CommandError> {
        let Some(entry) = self.lookup_read(db, key) else { return Ok(None) };
        entry.collection::<T>().map(Some).ok_or(CommandError::WrongType)
    }

    /// Changes the collection under `key`.
    #[inline]
    pub fn edit<T: Collection, R>(
        &mut self,
        db: usize,
        key: &[u8],
        change: impl FnOnce(&mut T, &EncodingLimits) -> R,
    ) -> Result<Option<R>, CommandError> {
        if self.expire_if_needed(db, key) {
            return Ok(None);
        }
        let (database, limits) = self.keyspace.db_and_limits(db);
        let Some(mut entry) = database.lookup_mut(key) else {
            if !self.caller.no_touch {
                access_clock::note_miss(db, key, &self.config, &mut self.adaptive);
            }
            return Ok(None);
        };
        if !self.caller.no_touch {
            access_clock::touch(&entry, &self.config, self.now, &mut self.adaptive, &mut self.rng);
        }
        let edited = entry.edit(|collection: &mut T| (change(collection, limits), collection.is_empty()));
        let (result, is_empty) = edited.ok_or(CommandError::WrongType)?;
        if is_empty {
            drop(entry);
            self.remove(db, key, Removal::Emptied);
        }
        Ok(Some(result))
    }

    /// Changes the collection under `key`. If there is none, `change` gets an empty one, which is stored if
    /// `change` adds an element.
    #[inline]
    pub fn edit_or_create<T: Collection, R>(
        &mut self,
        db: usize,
        key: &[u8],
        change: impl FnOnce(&mut T, &EncodingLimits) -> R,
    ) -> Result<R, CommandError> {
        let mut change = Some(change);
        let edited = self.edit(db, key, |collection: &mut T, limits| {
            change.take().map(|change| change(collection, limits))
        })?;
        if let Some(result) = edited.flatten() {
            return Ok(result);
        }
        let change = change.expect("the key was missing, so `change` was not called");
        let mut collection = T::default();
        let result = change(&mut collection, self.keyspace.limits());
        if !collection.is_empty() {
            self.set_next_access(db, key);
            let value = collection.into_value();
            let kind = value.data_type();
            let stored = self.keyspace.db_mut(db).insert(key, value, None);
            self.notify_stored(kind, &stored, db, key);
        }
        Ok(result)
    }

    /// Stores the result of a command such as SUNIONSTORE. An empty result deletes the key. Counts one change
    /// and notifies subscribers, unless nothing changed.
    pub fn store_result<T: Collection>(
        &mut self,
        db: usize,
        key: &[u8],
        result: T,
        class: EventClass,
        event: &'static str,
    ) {
        if !result.is_empty() {
            self.insert(db, key, result.into_value(), None);
            self.notify(class, event, db, key);
        } else if self.delete(db, key) {
            self.notify(EventClass::Generic, "del", db, key);
        }
    }

    /// Every command that changes a collection calls this with the number of changes and the name of the
    /// event. Zero changes are not a write.
    #[inline]
    pub fn record_write(
        &mut self,
        db: usize,
        key: &[u8],
        changes: u64,
        class: EventClass,
        event: &'static str,
    ) {
        if changes == 0 {
            self.forget_named_subkeys();
            return;
        }
        self.record_change(db, key);
        self.dirty += changes - 1;
        self.notify_edited(db, key, class, event);
    }

    /// Publishes the keyspace event of an edit, followed by `del` if the edit emptied the collection.
    #[inline]
    pub fn notify_edited(&mut self, db: usize, key: &[u8], class: EventClass, event: &'static str) {
        if self.config.notify_keyspace_events.any_enabled() {
            self.notify(class, event, db, key);
            if !self.keyspace.db(db).contains(key) {
                self.notify(EventClass::Generic, "del", db, key);
            }
        }
    }

    /// Applies a changed configuration.
    pub fn set_config(&mut self, config: Arc<Config>) {
        set_encoding_limits(&config, self.keyspace.limits_mut());
        self.indexes.settings = crate::indexes::text_settings(&config);
        let limit = |config: &Config| (config.maxmemory_policy, config.maxmemory_bytes);
        if limit(&config) != limit(&self.config) {
            self.adaptive.reset();
        }
        self.request_budget = crate::budgets::request_budget(&config);
        self.config = config;
    }
}

/// Parses the arguments of LMPOP, ZMPOP and their blocking forms from `numkeys` on: the keys, the end (parsed
/// by `end_of`) and the count.
pub fn parse_mpop<'a, E>(
    args: Args<'a>,
    first: usize,
    end_of: impl FnOnce(&[u8]) -> Result<E, CommandError>,
) -> Result<(Args<'a>, E, usize), CommandError> {
    let keys = positive(args.at(first)).ok_or(CommandError::line("ERR numkeys should be greater than 0"))?;
    let mut args = args.reader_at(first + 1);
    let keys = args.values(keys)?;
    let end = end_of(args.value()?)?;
    let count = args.take_value("COUNT").map_or(Some(1), positive);
    let count = count.ok_or(CommandError::line("ERR count should be greater than 0"))?;
    if args.is_empty() { Ok((keys, end, count)) } else { Err(CommandError::Syntax) }
}

#[inline(always)]
pub fn reply_item(reply: &mut Reply<'_>, item: Item<'_>) {
    match item {
        Item::Int(number) => reply.bulk_integer(number),
        Item::Bytes(bytes) => reply.bulk(bytes),
    }
}

/// Copies the parameters that limit compact encodings from the configuration.
pub(crate) fn set_encoding_limits(config: &Config, limits: &mut EncodingLimits) {
    let size = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);
    limits.hash_listpack_entries_max = size(config.hash_max_listpack_entries);
    limits.hash_listpack_value_bytes_max = size(config.hash_max_listpack_value_bytes);
    limits.list_node_size = config.list_max_listpack_size;
    limits.list_compress_depth = config.list_compress_depth;
    limits.set_intset_entries_max = size(config.set_max_intset_entries);
    limits.set_listpack_entries_max = size(config.set_max_listpack_entries);
    limits.set_listpack_value_bytes_max = size(config.set_max_listpack_value_bytes);
    limits.zset_listpack_entries_max = size(config.zset_max_listpack_entries);
    limits.zset_listpack_value_bytes_max = size(config.zset_max_listpack_value_bytes);
    limits.stream_node_bytes_max = size(config.stream_node_bytes_max);
    limits.stream_node_entries_max = size(config.stream_node_max_entries);
}
