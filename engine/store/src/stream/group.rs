//! Consumer groups: how far a group has read, and which entries its consumers have not acknowledged.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::ops::Bound;

use bytes::Bytes;

use super::StreamId;
use super::released::Released;
use crate::allocation::{allocation_bytes, btree_bytes};
use crate::cow_map::CowMap;
use crate::defrag::Defrag;

/// A consumer group.
#[derive(Clone, Default, Debug)]
pub struct Group {
    /// The last entry that was given to a consumer.
    pub last_id: StreamId,
    /// How many entries were read, if known.
    pub entries_read: Option<u64>,
    pending: CowMap<StreamId, Pending>,
    /// Pending entries that belong to no consumer.
    released: Released,
    /// The pending entries of consumers, in the order of their delivery. Kept from the first claim on.
    by_delivery: Option<CowMap<(u64, StreamId), ()>>,
    consumers: BTreeMap<ConsumerId, Consumer>,
    by_name: BTreeMap<Bytes, ConsumerId>,
    last_consumer: u32,
    /// Memory of the names of all consumers, and of their lists of pending entries.
    consumer_bytes: usize,
}

/// The number of a consumer in its group; numbers are not reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ConsumerId(NonZeroU32);

/// A consumer.
#[derive(Clone, PartialEq, Debug)]
pub struct Consumer {
    pub name: Bytes,
    /// When it last asked for entries, and when it last got some, in Unix milliseconds.
    pub seen_ms: u64,
    pub active_ms: Option<u64>,
    pending: CowMap<StreamId, ()>,
}

/// An entry that was given to a consumer and is not acknowledged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Pending {
    /// `None`: the consumer has given it back, and no other one has claimed it.
    pub consumer: Option<ConsumerId>,
    /// When it was last given to a consumer, in Unix milliseconds; zero if it was given back.
    pub delivered_ms: u64,
    pub deliveries: u64,
}

impl Group {
    pub fn starting_after(last_id: StreamId, entries_read: Option<u64>) -> Group {
        Group { last_id, entries_read, ..Group::default() }
    }

    /// Moves the group to a later entry without reading; returns false if the entry is not later.
    pub fn advance_to(&mut self, id: Option<StreamId>) -> bool {
        let later = id.filter(|id| *id > self.last_id);
        self.last_id = later.unwrap_or(self.last_id);
        later.is_some()
    }

    pub fn consumer_id(&self, name: &[u8]) -> Option<ConsumerId> {
        self.by_name.get(name).copied()
    }

    pub fn consumer(&self, id: ConsumerId) -> &Consumer {
        self.consumers.get(&id).expect("the consumer belongs to the group")
    }

    pub fn consumer_mut(&mut self, id: ConsumerId) -> &mut Consumer {
        self.consumers.get_mut(&id).expect("the consumer belongs to the group")
    }

    /// Adds a consumer; its name must be new.
    pub fn add_consumer(&mut self, name: &[u8], now_ms: u64) -> ConsumerId {
        self.last_consumer =
            self.last_consumer.checked_add(1).expect("a group has fewer than 2^32 consumers in its life");
        let id = ConsumerId(NonZeroU32::new(self.last_consumer).expect("numbers begin at one"));
        let before = self.by_name.insert(Bytes::copy_from_slice(name), id);
        let name = Bytes::copy_from_slice(name);
        assert!(before.is_none(), "the name is new");
        self.consumer_bytes += 2 * allocation_bytes(name.len());
        let consumer = Consumer { name, seen_ms: now_ms, active_ms: None, pending: CowMap::new() };
        self.consumers.insert(id, consumer);
        id
    }

    /// Removes a consumer with its pending entries; returns their number.
    pub fn remove_consumer(&mut self, name: &[u8]) -> Option<usize> {
        let id = self.by_name.remove(name)?;
        let consumer = self.consumers.remove(&id).expect("a name's consumer exists");
        self.consumer_bytes -= 2 * allocation_bytes(name.len()) + consumer.pending.heap_bytes();
        for (entry, ()) in consumer.pending.iter() {
            let pending = self.pending.remove(entry);
            self.unlist(entry, pending);
        }
        Some(consumer.pending.len())
    }

    /// The consumers in the order of their names.
    pub fn consumers(&self) -> impl ExactSizeIterator<Item = (ConsumerId, &Consumer)> {
        self.by_name.values().map(|id| (*id, &self.consumers[id]))
    }

    /// The first name of a consumer from `start` on.
    pub(super) fn first_consumer_name(&self, start: Bound<&[u8]>) -> Option<&Bytes> {
        self.by_name.range::<[u8], _>((start, Bound::Unbounded)).next().map(|(name, _)| name)
    }

    pub fn pending_len(&self) -> usize {
        self.pending.len()
    }

    pub fn pending(&self, entry: StreamId) -> Option<Pending> {
        self.pending.get(entry).copied()
    }

    /// The pending entries from `entry` on, in order.
    pub fn pending_from(&self, entry: StreamId) -> impl Iterator<Item = (StreamId, Pending)> + Clone {
        self.pending.from(entry).map(|(entry, pending)| (entry, *pending))
    }

    pub fn last_pending(&self) -> Option<StreamId> {
        self.pending.last().map(|(entry, _)| entry)
    }

    /// Gives a pending entry to a consumer or back to the group, and takes it from whoever had it.
    pub fn assign(&mut self, entry: StreamId, pending: Pending) {
        let before = self.pending.insert(entry, pending);
        self.unlist(entry, before);
        if let Some(order) = &mut self.by_delivery
            && pending.consumer.is_some()
        {
            order.insert((pending.delivered_ms, entry), ());
        }
        match before {
            Some(before) if before.consumer == pending.consumer && before.consumer.is_some() => return,
            Some(before) => self.withdraw(entry, before.consumer),
            None => {}
        }
        match pending.consumer {
            Some(consumer) => self.change_pending_of(consumer, |pending| pending.insert(entry, ())),
            None => self.released.push(entry),
        }
    }

    /// Acknowledges an entry; returns false if it was not pending.
    pub fn acknowledge(&mut self, entry: StreamId) -> bool {
        let Some(pending) = self.pending.remove(entry) else { return false };
        self.unlist(entry, Some(pending));
        self.withdraw(entry, pending.consumer);
        true
    }

    /// Prepares [`Group::idle_for`]. From then on the group knows the order of deliveries.
    pub fn index_deliveries(&mut self) {
        if self.by_delivery.is_none() {
            let mut order: Vec<(u64, StreamId)> = self
                .pending
                .iter()
                .filter(|(_, pending)| pending.consumer.is_some())
                .map(|(entry, pending)| (pending.delivered_ms, entry))
                .collect();
            order.sort_unstable();
            let mut index = CowMap::new();
            for key in order {
                index.insert(key, ());
            }
            self.by_delivery = Some(index);
        }
    }

    /// The pending entries that have been idle for this time: first those that were given back, then the oldest ones.
    pub fn idle_for(&self, idle_ms: u64, now_ms: u64) -> impl Iterator<Item = (StreamId, Pending)> + Clone {
        let latest_ms = now_ms.checked_sub(idle_ms);
        let idle = self.delivered_from(0).take_while(move |(at, _)| Some(*at) <= latest_ms);
        let entries = self.released.iter().chain(idle.map(|(_, entry)| entry));
        entries.map(|entry| (entry, *self.pending.get(entry).expect("listed entries are pending")))
    }

    /// The pending entries of consumers that were delivered at this time or later, in that order.
    pub fn delivered_from(&self, at_ms: u64) -> impl Iterator<Item = (u64, StreamId)> + Clone {
        let index = self.by_delivery.iter();
        index.flat_map(move |order| order.from((at_ms, StreamId::MIN)).map(|(key, ())| key))
    }

    fn unlist(&mut self, entry: StreamId, pending: Option<Pending>) {
        if let (Some(order), Some(pending)) = (&mut self.by_delivery, pending) {
            order.remove((pending.delivered_ms, entry));
        }
    }

    fn withdraw(&mut self, entry: StreamId, owner: Option<ConsumerId>) {
        match owner {
            Some(consumer) => self.change_pending_of(consumer, |pending| pending.remove(entry)),
            None => self.released.remove(entry),
        }
    }

    fn change_pending_of(
        &mut self,
        id: ConsumerId,
        change: impl FnOnce(&mut CowMap<StreamId, ()>) -> Option<()>,
    ) {
        let pending = &mut self.consumers.get_mut(&id).expect("the consumer belongs to the group").pending;
        let before = pending.heap_bytes();
        change(pending);
        self.consumer_bytes = self.consumer_bytes + pending.heap_bytes() - before;
    }

    /// The name of the consumer that has a pending entry; empty if it was given back.
    pub fn owner_name(&self, pending: &Pending) -> &[u8] {
        pending.consumer.map_or(b"", |consumer| &self.consumer(consumer).name)
    }

    pub(super) fn add_late(&mut self, entry: StreamId) {
        self.assign(entry, Pending { consumer: None, delivered_ms: 0, deliveries: 0 });
        self.entries_read = self.entries_read.map(|read| read + 1);
    }

    /// The pending entries that no consumer has had: they came from another site when the group had passed their ids.
    pub fn late(&self) -> impl Iterator<Item = (StreamId, Pending)> {
        let released = self.released.iter().filter_map(|entry| Some((entry, self.pending(entry)?)));
        released.filter(|(_, pending)| pending.deliveries == 0)
    }

    /// How many entries consumers have given back.
    pub fn released_len(&self) -> usize {
        self.released.len()
    }

    pub(super) fn released(&self) -> &Released {
        &self.released
    }

    /// Number of runs of pending entries, for iterating in steps.
    pub(super) fn pending_runs_len(&self) -> usize {
        self.pending.chunks_len()
    }

    pub(super) fn pending_run(&self, index: usize) -> &[(StreamId, Pending)] {
        self.pending.chunk(index)
    }

    pub(super) fn heap_bytes(&self) -> usize {
        self.pending.heap_bytes()
            + self.released.heap_bytes()
            + self.by_delivery.as_ref().map_or(0, CowMap::heap_bytes)
            + btree_bytes::<ConsumerId, Consumer>(self.consumers.len())
            + btree_bytes::<Bytes, ConsumerId>(self.consumers.len())
            + self.consumer_bytes
    }

    pub(super) fn defragment(&mut self, defrag: &mut Defrag) {
        self.pending.defragment(defrag, |_, _| ());
        self.released.defragment(defrag);
        if let Some(order) = &mut self.by_delivery {
            order.defragment(defrag, |_, _| ());
        }
        defrag.btree(&mut self.by_name, |name, defrag| defrag.bytes(name));
        defrag.btree(&mut self.consumers, |_, _| ());
        defrag.each(self.consumers.values_mut(), |consumer, defrag| {
            defrag.bytes(&mut consumer.name);
            consumer.pending.defragment(defrag, |_, _| ());
        });
    }

    /// Numbers the consumers in the order of their names, so that groups can be compared.
    pub fn renumber(&mut self) {
        let mut renumbered = Group::starting_after(self.last_id, self.entries_read);
        for (_, consumer) in self.consumers() {
            renumbered.add_consumer(&consumer.name, consumer.seen_ms);
        }
        for (entry, pending) in self.pending.iter() {
            let consumer = pending.consumer.map(|consumer| renumbered.by_name[&self.consumer(consumer).name]);
            renumbered.assign(entry, Pending { consumer, ..*pending });
        }
        renumbered.released = std::mem::take(&mut self.released);
        *self = renumbered;
    }

    /// Frees a part of a group of a removed stream. Returns false if there was nothing left.
    pub(super) fn free_part(&mut self) -> bool {
        let mut freed = self.pending.drop_chunk() | self.released.free_part();
        freed |= self.by_delivery.as_mut().is_some_and(CowMap::drop_chunk);
        if let Some(mut last) = self.consumers.last_entry() {
            if !last.get_mut().pending.drop_chunk() {
                last.remove();
                self.by_name.pop_last();
            }
            freed = true;
        }
        freed
    }
}

/// Whether the order of deliveries is kept makes no difference.
impl PartialEq for Group {
    fn eq(&self, other: &Group) -> bool {
        let progress = |group: &Group| (group.last_id, group.entries_read, group.last_consumer);
        progress(self) == progress(other)
            && self.pending == other.pending
            && self.released == other.released
            && self.consumers == other.consumers
            && self.by_name == other.by_name
    }
}

impl Consumer {
    pub fn pending_len(&self) -> usize {
        self.pending.len()
    }

    pub(super) fn pending_runs_len(&self) -> usize {
        self.pending.chunks_len()
    }

    pub(super) fn pending_run(&self, index: usize) -> &[(StreamId, ())] {
        self.pending.chunk(index)
    }

    /// Its pending entries from `entry` on, in order.
    pub fn pending_from(&self, entry: StreamId) -> impl Iterator<Item = StreamId> + Clone {
        self.pending.from(entry).map(|(entry, ())| entry)
    }
}
