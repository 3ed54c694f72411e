//! One entry of a database, borrowed for a change in place. The database's statistics are updated when the
//! borrow ends.

use std::ops::{Deref, Range};

use squall_clock::UnixMs;

use super::db_stats::{DbStats, EntryStats};
use super::{Db, EntryIndex};
use crate::collection::Collection;
use crate::dict::{NEVER, SegmentExpiry};
use crate::entry::packed::{Packed, SMALL_BYTES_MAX};
use crate::entry::{Content, Entry, ItemMetadata, StoredValue, Value, string_content, with_content};
use crate::hash::Hash;
use crate::snapshot::Capture;

/// An [`Entry`] that can be changed.
pub struct EntryMut<'a> {
    entry: &'a mut Entry,
    /// The expiry times of its segment.
    expiries: &'a mut SegmentExpiry,
    /// The lower bound of its dictionary.
    earliest_expiry: &'a mut UnixMs,
    db_stats: &'a mut DbStats,
    edit_buffer: &'a mut Vec<u8>,
    capture: Option<&'a mut Capture>,
    /// The entry's contribution before the first change that may alter it.
    stats_before: Option<EntryStats>,
}

impl<'a> EntryMut<'a> {
    #[inline]
    pub(super) fn new(db: &'a mut Db, at: EntryIndex) -> EntryMut<'a> {
        at.before_change(db);
        let dict = &mut db.partitions[at.partition];
        let (segment, earliest_expiry) = dict.segment_and_earliest_expiry(at.segment);
        let (entry, expiries) = segment.entry_and_expiries(at.index);
        let (db_stats, edit_buffer) = (&mut db.stats, &mut db.edit_buffer);
        let capture = db.capture.as_deref_mut();
        EntryMut { entry, expiries, earliest_expiry, db_stats, edit_buffer, capture, stats_before: None }
    }

    /// Replaces the value by a string, and keeps key and expiry time.
    pub fn set_string(&mut self, bytes: &[u8]) -> Option<Value> {
        self.set_content(string_content(bytes))
    }

    /// Replaces the value, and keeps key and expiry time.
    pub fn set_value(&mut self, value: Value) -> Option<Value> {
        with_content(value, |content| self.set_content(content))
    }

    /// Replaces the value by an integer as a string.
    #[inline]
    pub fn set_int(&mut self, n: i64) -> Option<Value> {
        self.set_content(Content::Int(n))
    }

    /// Appends to a string.
    pub fn append(&mut self, tail: &[u8]) {
        self.change_string(&[], |entry| entry.append(tail));
    }

    /// Overwrites a part of a string; a gap between its end and `offset` is filled with zeros.
    pub fn set_range(&mut self, offset: usize, patch: &[u8]) {
        let range = offset..offset.saturating_add(patch.len());
        self.change_string(&[range], |entry| entry.set_range(offset, patch));
    }

    /// Changes a string in place, and only within `ranges`. Zeros are appended first, up to the end of the last range.
    pub fn edit_string<R>(&mut self, ranges: &[Range<usize>], change: impl FnOnce(&mut [u8]) -> R) -> R {
        let len_min = ranges.iter().map(|range| range.end).max().unwrap_or(0);
        let bytes = |entry: &Entry| entry.string().map(|string| string.to_bytes());
        let item = self.entry.item_metadata().map(|metadata| (metadata, bytes(self.entry)));
        let result = self.change_string(ranges, |entry| change(entry.string_slice_mut(len_min)));
        // Replicas do not learn of a command that has changed nothing.
        if let Some((metadata, _)) = item.filter(|(_, before)| *before == bytes(self.entry)) {
            self.set_item_metadata(metadata);
        }
        result
    }

    /// A snapshot that shares the string keeps only what is overwritten.
    fn change_string<R>(&mut self, ranges: &[Range<usize>], change: impl FnOnce(&mut Entry) -> R) -> R {
        self.changed_string();
        match &mut self.capture {
            Some(capture) => capture.loans.change(self.entry, ranges, change),
            None => change(self.entry),
        }
    }

    /// The bytes of a short string for any change; zeros are appended up to a length of `len_min`.
    pub fn string_bytes_mut(&mut self, len_min: usize) -> &mut Vec<u8> {
        self.changed_string().string_bytes_mut(len_min)
    }

    /// The entry, for a change of its string in place. The metadata of an item belongs to the old value.
    fn changed_string(&mut self) -> &mut Entry {
        let entry = self.entry_mut();
        if entry.item_metadata().is_some() {
            entry.set_item_metadata(None);
        }
        entry
    }

    /// Makes a string an item, or replaces its metadata. Returns false if the value is of another type.
    pub fn set_item_metadata(&mut self, metadata: ItemMetadata) -> bool {
        let is_string = self.entry.string().is_some();
        if is_string {
            let was_fetched = self.entry.item_metadata().is_some() && self.entry.fetch_item(false);
            self.entry_mut().set_item_metadata(Some(metadata));
            self.entry.fetch_item(was_fetched);
        }
        is_string
    }

    /// Sets or removes the expiry time.
    #[inline]
    pub fn set_expire(&mut self, expire_at: Option<UnixMs>) {
        let before = self.entry.expire_at();
        if before != expire_at {
            self.change_expire(before, expire_at);
        }
    }

    /// Sets whether the key must not be evicted; returns false if that is no change.
    pub fn set_blessed(&mut self, is_blessed: bool) -> bool {
        let changes = self.entry.is_blessed() != is_blessed;
        if changes {
            self.db_stats.blessed.remove(self.entry);
            self.entry.toggle_blessing();
            self.db_stats.blessed.insert(self.entry);
        }
        changes
    }

    fn change_expire(&mut self, before: Option<UnixMs>, after: Option<UnixMs>) {
        self.db_stats.blessed.remove(self.entry);
        self.entry_mut().set_expire_at(after);
        self.db_stats.blessed.insert(self.entry);
        self.db_stats.change_expiry(before, after);
        self.expiries.change(before, after);
        *self.earliest_expiry = (*self.earliest_expiry).min(after.unwrap_or(NEVER));
    }

    #[inline(always)]
    fn set_content(&mut self, content: Content<'_>) -> Option<Value> {
        self.set_item(content, None)
    }

    #[inline(always)]
    pub(super) fn set_item(&mut self, content: Content<'_>, item: Option<ItemMetadata>) -> Option<Value> {
        // Counters, and many other values, keep their length. That case is short enough to be inlined into each caller.
        let content = match item {
            Some(_) => content,
            None => match self.entry.overwrite_same_shape(content) {
                Ok(()) => return None,
                Err(content) => content,
            },
        };
        self.set_reshaped_item(content, item)
    }

    /// Replaces the value and the item metadata by ones of any form and length.
    fn set_reshaped_item(&mut self, content: Content<'_>, item: Option<ItemMetadata>) -> Option<Value> {
        // Mostly the block keeps its size, and then the statistics stay the same.
        match self.entry.overwrite(content, item) {
            Ok(()) => None,
            Err(content) => self.entry_mut().set_item(content, item),
        }
    }

    /// Changes the value if it is a collection of this type.
    #[inline]
    pub fn edit<T: Collection, R>(&mut self, change: impl FnOnce(&mut T) -> R) -> Option<R> {
        let copy = match self.entry.stored_value() {
            StoredValue::SmallHash(listpack) => {
                Some(Value::Hash(Hash::of_small(listpack, std::mem::take(self.edit_buffer))))
            }
            StoredValue::Packed(packed) => Some(packed.unpack(std::mem::take(self.edit_buffer))),
            _ => None,
        };
        if let Some(mut copy) = copy {
            let result = T::downcast_mut(&mut copy).map(change)?;
            self.store_edited(copy);
            return Some(result);
        }
        let collection = T::downcast_mut(self.entry.object_mut()?)?;
        let before = EntryStats::of_collection(collection);
        let result = change(collection);
        let after = EntryStats::of_collection(collection);
        // Otherwise the whole change is accounted for when the borrow ends.
        if self.stats_before.is_none() {
            self.db_stats.update(&before, &after, self.entry);
        }
        Some(result)
    }

    /// Stores the changed copy of a small collection: again in the entry's block, if it is still small.
    fn store_edited(&mut self, copy: Value) {
        match &copy {
            Value::Hash(hash) if let Some(listpack) = hash.small() => {
                self.set_content(Content::SmallHash(listpack))
            }
            _ if let Some(packed) = Packed::of(&copy, &mut [0; SMALL_BYTES_MAX]) => {
                self.set_content(Content::Packed(packed))
            }
            _ => return drop(self.set_content(Content::Object(copy.without_spare_capacity()))),
        };
        *self.edit_buffer = copy.into_buffer();
    }

    /// The entry, for a change that may affect the statistics.
    #[inline]
    fn entry_mut(&mut self) -> &mut Entry {
        self.stats_before.get_or_insert_with(|| EntryStats::new(self.entry));
        self.entry
    }
}

impl Deref for EntryMut<'_> {
    type Target = Entry;

    #[inline]
    fn deref(&self) -> &Entry {
        self.entry
    }
}

impl Drop for EntryMut<'_> {
    #[inline]
    fn drop(&mut self) {
        if let Some(before) = &self.stats_before {
            self.db_stats.update(before, &EntryStats::new(self.entry), self.entry);
        }
    }
}
