//! Streams: entries that are only appended, and consumer groups that read them.
//!
//! `entries.rs` stores the entries in the blocks of `block.rs`; `groups.rs` and `group.rs` have consumer groups, and
//! `released.rs` what consumers gave back to them; `producers.rs` detects repeated messages; `rdb.rs` has the RDB format.

mod block;
#[doc(hidden)]
pub mod entries;
mod group;
mod groups;
mod id;
mod listpack_form;
mod producers;
#[doc(hidden)]
pub mod rdb;
mod released;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

pub use block::StreamEntry;
use entries::Entries;
pub use entries::{Bound, Trim};
pub use group::{Consumer, ConsumerId, Group, Pending};
use groups::Groups;
pub use id::StreamId;
pub use producers::{ProducerLimits, Producers};

use crate::allocation::{allocation_bytes, arc_bytes, box_bytes};
use crate::collection::{Collection, ReadableCollection};
use crate::defrag::Defrag;
use crate::digest::{Digest, DigestHash, mix};
use crate::entry::{Entry, Value};
use crate::limits::EncodingLimits;

/// A stream with its consumer groups.
#[derive(Clone, Default, Debug)]
pub struct Stream {
    #[doc(hidden)]
    pub entries: Entries,
    /// The largest id that the stream has ever had.
    pub last_id: StreamId,
    /// The largest id of an entry that was deleted by XDEL.
    pub max_deleted_id: StreamId,
    /// How many entries were ever added.
    pub entries_added: u64,
    #[doc(hidden)]
    pub groups: Groups,
    #[doc(hidden)]
    pub group_bytes: usize,
    /// How many pending entries of all groups belong to no consumer.
    released_entries: usize,
    /// `None`: the stream has the default limits, and no producer has ever named a message.
    producers: Option<Arc<Producers>>,
}

/// What happens to the pending entries of groups when the entry itself is removed.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum References {
    /// The entry stays pending in its groups.
    #[default]
    Keep,
    /// The entry is no longer pending in any group.
    Delete,
    /// The entry is removed only if every group has read and acknowledged it.
    Acknowledged,
}

/// What a removal of entries has done, in terms of XACK and XDEL.
#[derive(Default, Debug)]
pub struct SideEffects {
    /// For each group, the entries that are no longer pending in it.
    pub acknowledged: BTreeMap<Bytes, Vec<StreamId>>,
    pub deleted: Vec<StreamId>,
}

/// The result of removing an entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Removal {
    Missing,
    Removed,
    /// A group has not read or acknowledged it yet.
    Referenced,
}

impl Stream {
    pub fn len(&self) -> u64 {
        self.entries.len()
    }

    pub fn is_empty(&self) -> bool {
        self.entries.len() == 0
    }

    /// Number of blocks.
    pub fn blocks_len(&self) -> usize {
        self.entries.blocks_len()
    }

    /// The same groups and producers, in a stream to which entries with any id can be added.
    pub fn without_entries(&self) -> Stream {
        let (last_id, max_deleted_id) = (StreamId::MIN, StreamId::MIN);
        Stream { entries: Entries::default(), last_id, max_deleted_id, ..self.clone() }
    }

    /// The id of the first entry; zero if there is none.
    pub fn first_id(&self) -> StreamId {
        self.first().map_or(StreamId::MIN, |entry| entry.id)
    }

    pub fn first(&self) -> Option<StreamEntry<'_>> {
        self.range(StreamId::MIN, StreamId::MAX).next()
    }

    pub fn last(&self) -> Option<StreamEntry<'_>> {
        self.range_back(StreamId::MAX, StreamId::MIN).next()
    }

    /// Appends an entry; its id must be larger than the last one.
    pub fn push<'f>(
        &mut self,
        id: StreamId,
        fields: impl ExactSizeIterator<Item = (&'f [u8], &'f [u8])> + Clone,
        limits: &EncodingLimits,
    ) {
        assert!(id > self.last_id, "ids grow");
        self.entries.push(id, fields, limits);
        self.last_id = id;
        self.entries_added += 1;
    }

    /// Adds or replaces an entry of another site. A group that has passed its id gets it as a late entry.
    pub fn insert(&mut self, id: StreamId, fields: &[(&[u8], &[u8])], limits: &EncodingLimits) {
        if id > self.last_id {
            return self.push(id, fields.iter().copied(), limits);
        }
        let before = self.len();
        self.entries.insert(id, fields, limits);
        if self.len() > before {
            self.entries_added += 1;
            for group in self.groups.values_mut().filter(|group| group.last_id >= id).map(Arc::make_mut) {
                group.add_late(id);
            }
            self.recount_group_bytes();
        }
    }

    /// Its groups go on as they were in `before`, an earlier state of this stream at another site. What they have passed
    /// without having had it becomes late entries.
    pub fn resume_groups(&mut self, before: &Stream) {
        for (name, group) in self.groups.iter_mut() {
            let Some(earlier) = before.groups.get(name) else { continue };
            *group = Arc::clone(earlier);
            let mut had = before.range(StreamId::MIN, earlier.last_id).map(|entry| entry.id).peekable();
            for id in self.entries.range(StreamId::MIN, earlier.last_id).map(|entry| entry.id) {
                while had.next_if(|known| *known < id).is_some() {}
                if had.peek() != Some(&id) {
                    Arc::make_mut(group).add_late(id);
                }
            }
        }
        self.recount_group_bytes();
    }

    pub fn find(&self, id: StreamId) -> Option<StreamEntry<'_>> {
        self.entries.find(id)
    }

    /// The entries from `from` to `to`, both included.
    pub fn range(&self, from: StreamId, to: StreamId) -> impl Iterator<Item = StreamEntry<'_>> + Clone {
        self.entries.range(from, to)
    }

    /// The entries from `from` down to `to`, both included.
    pub fn range_back(&self, from: StreamId, to: StreamId) -> impl Iterator<Item = StreamEntry<'_>> + Clone {
        self.entries.range_back(from, to)
    }

    /// Deletes an entry.
    pub fn delete(&mut self, id: StreamId, references: References) -> Removal {
        self.delete_noting(id, references, None)
    }

    /// Like [`Stream::delete`], and notes in `effects` what it does.
    pub fn delete_noting(
        &mut self,
        id: StreamId,
        references: References,
        mut effects: Option<&mut SideEffects>,
    ) -> Removal {
        if references == References::Delete {
            acknowledge_everywhere(
                &mut self.groups,
                id,
                effects.as_deref_mut().unwrap_or(&mut SideEffects::default()),
            );
            self.recount_group_bytes();
        }
        // A group may have an entry as pending that was deleted before.
        if references == References::Acknowledged && is_referenced(&self.groups, id) {
            return Removal::Referenced;
        }
        if self.entries.find(id).is_none() {
            return Removal::Missing;
        }
        self.entries.delete(id);
        self.max_deleted_id = self.max_deleted_id.max(id);
        if let Some(effects) = effects {
            effects.deleted.push(id);
        }
        Removal::Removed
    }

    /// Removes old entries; returns their number.
    pub fn trim(&mut self, trim: Trim, references: References) -> u64 {
        self.trim_noting(trim, references, &mut SideEffects::default())
    }

    /// Like [`Stream::trim`], and notes in `effects` what a plain trim to the new first entry would not do.
    pub fn trim_noting(&mut self, trim: Trim, references: References, effects: &mut SideEffects) -> u64 {
        let groups = &mut self.groups;
        match references {
            References::Keep => self.entries.trim(trim, None),
            References::Acknowledged => {
                let mut has_spared = false;
                let spares = &mut |id| {
                    let is_spared = is_referenced(groups, id);
                    has_spared |= is_spared;
                    effects.deleted.extend((has_spared && !is_spared).then_some(id));
                    is_spared
                };
                self.entries.trim(trim, Some(spares))
            }
            References::Delete => {
                let forget = &mut |id| {
                    acknowledge_everywhere(groups, id, effects);
                    false
                };
                let removed = self.entries.trim(trim, Some(forget));
                self.recount_group_bytes();
                removed
            }
        }
    }

    /// True if no group has changed since one stream was cloned from the other. It takes constant time.
    pub fn shares_groups_with(&self, other: &Stream) -> bool {
        self.groups.is_shared_with(&other.groups)
    }

    /// Whether a consumer has given entries back, and no other one has claimed them.
    pub fn has_released_entries(&self) -> bool {
        self.released_entries > 0
    }

    /// The groups in the order of their names.
    pub fn groups(&self) -> impl ExactSizeIterator<Item = (&Bytes, &Group)> {
        self.groups.iter().map(|(name, group)| (name, &**group))
    }

    pub fn group(&self, name: &[u8]) -> Option<&Group> {
        self.groups.get(name).map(|group| &**group)
    }

    /// Changes a group.
    pub fn edit_group<R>(&mut self, name: &[u8], change: impl FnOnce(&mut Group) -> R) -> Option<R> {
        let group = Arc::make_mut(self.groups.get_mut(name)?);
        let (bytes, released) = (group.heap_bytes(), group.released_len());
        let result = change(group);
        self.group_bytes = self.group_bytes + group.heap_bytes() - bytes;
        self.released_entries = self.released_entries + group.released_len() - released;
        Some(result)
    }

    /// Adds a group; returns false if the name exists.
    pub fn add_group(&mut self, name: &[u8], group: Group) -> bool {
        if self.groups.contains_key(name) {
            return false;
        }
        self.group_bytes += group_bytes(name, &group);
        self.released_entries += group.released_len();
        self.groups.insert(Bytes::copy_from_slice(name), Arc::new(group));
        true
    }

    pub fn remove_group(&mut self, name: &[u8]) -> bool {
        let Some(group) = self.groups.remove(name) else { return false };
        self.group_bytes -= group_bytes(name, &group);
        self.released_entries -= group.released_len();
        true
    }

    /// What the stream knows of its producers; `None`: nothing, and it has the default limits.
    pub fn producers(&self) -> Option<&Producers> {
        self.producers.as_deref()
    }

    /// Changes what the stream knows of its producers.
    pub fn edit_producers<R>(&mut self, change: impl FnOnce(&mut Producers) -> R) -> R {
        let producers =
            self.producers.get_or_insert_with(|| Arc::new(Producers::new(ProducerLimits::DEFAULT)));
        change(Arc::make_mut(producers))
    }

    /// Completes the producers from a file. If they say nothing, they are left out.
    fn end_producers(&mut self, added: u64, repeated: u64) {
        self.edit_producers(|producers| (producers.added, producers.repeated) = (added, repeated));
        let none = Producers::new(ProducerLimits::DEFAULT);
        self.producers.take_if(|producers| **producers == none);
    }

    /// A group gives the entry to one of its consumers. `record`: the pending entry to add, unless the
    /// consumer asked for none (NOACK).
    pub fn deliver(&mut self, group: &[u8], entry: StreamId, record: Option<Pending>) {
        let read = self.group(group).map(|group| self.entries_read_after(group, entry));
        self.edit_group(group, |group| {
            if entry > group.last_id {
                group.entries_read = read.flatten();
                group.last_id = entry;
            }
            if let Some(pending) = record {
                group.assign(entry, pending);
            }
        });
    }

    /// How many entries the group has not read; `None` if that is unknown. Negative if an operator gave it a
    /// larger number of read entries than there were.
    pub fn lag(&self, group: &Group) -> Option<i64> {
        if self.is_empty() {
            return Some(0);
        }
        let first = self.first_id();
        if group.last_id < first && self.max_deleted_id < first {
            // All entries are ahead of the group, and none of them was deleted.
            return Some(self.len() as i64);
        }
        let read = match group.entries_read {
            Some(read) if !self.may_lack_entries_after(group.last_id) => Some(read),
            _ => self.entries_up_to(group.last_id),
        };
        read.map(|read| (self.entries_added as i64).wrapping_sub(read as i64))
    }

    fn entries_read_after(&self, group: &Group, entry: StreamId) -> Option<u64> {
        match group.entries_read {
            Some(read) if group.last_id >= self.first_id() && !self.may_lack_entries_after(entry) => {
                Some(read + 1)
            }
            _ if self.entries_added > 0 => self.entries_up_to(entry),
            unknown => unknown,
        }
    }

    /// Whether an entry after `id` may have been deleted by XDEL.
    fn may_lack_entries_after(&self, id: StreamId) -> bool {
        !self.is_empty()
            && self.max_deleted_id != StreamId::MIN
            && self.first_id() <= self.max_deleted_id
            && id <= self.max_deleted_id
    }

    /// How many entries were ever added up to `id`, if it can be computed.
    pub fn entries_up_to(&self, id: StreamId) -> Option<u64> {
        if self.entries_added == 0 {
            return Some(0);
        }
        if self.is_empty() && id <= self.last_id {
            return Some(self.entries_added);
        }
        if id != StreamId::MIN && id < self.max_deleted_id {
            return None;
        }
        if id >= self.last_id {
            return (id == self.last_id).then_some(self.entries_added);
        }
        let first = self.first_id();
        let is_whole = self.max_deleted_id == StreamId::MIN || self.max_deleted_id < first;
        if !is_whole || id > first {
            return None;
        }
        Some(self.entries_added - self.len() + u64::from(id == first))
    }

    pub(crate) fn encoding(&self) -> &'static str {
        "stream"
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        let group_bytes = self.groups.heap_bytes() + self.group_bytes;
        let producer_bytes = self.producers.as_ref().map_or(0, |producers| producers.heap_bytes());
        box_bytes::<Stream>() + self.entries.heap_bytes() + group_bytes + producer_bytes
    }

    pub(crate) fn defragment(&mut self, defrag: &mut Defrag) {
        self.entries.defragment(defrag);
        self.groups.defragment(defrag);
        if let Some(producers) = &mut self.producers {
            defrag.shared(producers, Producers::defragment);
        }
    }

    pub(crate) fn mix_into<H: DigestHash>(&self, digest: &mut Digest) {
        let (mut field_digits, mut value_digits) = (itoa::Buffer::new(), itoa::Buffer::new());
        for entry in self.range(StreamId::MIN, StreamId::MAX) {
            mix::<H>(digest, format!("{}.{}", entry.id.ms, entry.id.seq).as_bytes());
            for (field, value) in entry.fields() {
                mix::<H>(digest, field.as_bytes(&mut field_digits));
                mix::<H>(digest, value.as_bytes(&mut value_digits));
            }
        }
    }

    /// Frees a part of a removed stream; returns false when the rest can be dropped.
    pub(crate) fn free_part(&mut self) -> bool {
        self.entries.free_part() || self.groups.free_part()
    }

    #[doc(hidden)]
    pub fn recount_group_bytes(&mut self) {
        self.group_bytes = self.groups.iter().map(|(name, group)| group_bytes(name, group)).sum();
        self.released_entries = self.groups.values().map(|group| group.released_len()).sum();
    }
}

fn group_bytes(name: &[u8], group: &Group) -> usize {
    group.heap_bytes() + arc_bytes(size_of::<Group>()) + allocation_bytes(name.len())
}

impl ReadableCollection for Stream {
    type Ref<'a> = &'a Stream;

    #[inline]
    fn of_entry(entry: &Entry) -> Option<&Stream> {
        Stream::downcast_ref(entry.object()?)
    }

    fn downcast_ref(value: &Value) -> Option<&Stream> {
        match value {
            Value::Stream(stream) => Some(stream),
            _ => None,
        }
    }
}

impl Collection for Stream {
    fn downcast_mut(value: &mut Value) -> Option<&mut Stream> {
        match value {
            Value::Stream(stream) => Some(stream),
            _ => None,
        }
    }

    fn into_value(self) -> Value {
        Value::Stream(Box::new(self))
    }

    /// A stream without entries still has its last id and its groups, so its key stays.
    fn is_empty(&self) -> bool {
        false
    }

    #[inline]
    fn heap_bytes(&self) -> usize {
        Stream::heap_bytes(self)
    }

    #[inline]
    fn rdb_version(&self) -> u16 {
        rdb::Form::of(self).rdb_version()
    }
}

/// Streams are equal if clients see no difference.
impl PartialEq for Stream {
    fn eq(&self, other: &Stream) -> bool {
        let owned = |entry: StreamEntry<'_>| {
            let fields = entry.fields().map(|(field, value)| (field.to_vec(), value.to_vec()));
            (entry.id, fields.collect::<Vec<_>>())
        };
        let entries =
            |stream: &Stream| -> Vec<_> { stream.range(StreamId::MIN, StreamId::MAX).map(owned).collect() };
        self.last_id == other.last_id
            && self.max_deleted_id == other.max_deleted_id
            && self.entries_added == other.entries_added
            && self.len() == other.len()
            && *self.groups == *other.groups
            && self.producers == other.producers
            && entries(self) == entries(other)
    }
}

/// Whether a group has not read the entry yet, or has it as pending.
fn is_referenced(groups: &BTreeMap<Bytes, Arc<Group>>, id: StreamId) -> bool {
    groups.values().any(|group| group.last_id < id || group.pending(id).is_some())
}

fn acknowledge_everywhere(groups: &mut BTreeMap<Bytes, Arc<Group>>, id: StreamId, effects: &mut SideEffects) {
    for (name, group) in groups.iter_mut().filter(|(_, group)| group.pending(id).is_some()) {
        Arc::make_mut(group).acknowledge(id);
        effects.acknowledged.entry(name.clone()).or_default().push(id);
    }
}
