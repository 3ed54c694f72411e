//! What producers have sent lately, so that a message that one sends again is not added twice (XADD IDMP).
//!
//! A producer names each of its messages. A name counts for some seconds, and for the latest messages only.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_128;

use super::StreamId;
use crate::allocation::{Buffer, allocation_bytes, arc_bytes, btree_bytes};
use crate::defrag::Defrag;

/// For how long a stream knows messages, and how many of each producer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ProducerLimits {
    pub seconds: u64,
    pub messages_max: u64,
}

impl ProducerLimits {
    /// What streams have unless they or their server were configured otherwise.
    pub const DEFAULT: ProducerLimits = ProducerLimits { seconds: 100, messages_max: 100 };
}

/// The producers of a stream.
#[derive(Clone, Debug)]
pub struct Producers {
    pub(super) limits: ProducerLimits,
    pub(super) by_name: BTreeMap<Bytes, Arc<Producer>>,
    /// How many messages were ever added with a name, and how many were sent again.
    pub added: u64,
    pub repeated: u64,
    /// Memory of all producers with their names.
    heap_bytes: usize,
    /// Up to this one, producers were searched for messages that count no more.
    swept: Option<Bytes>,
}

/// The latest messages of a producer.
#[derive(Clone, PartialEq, Default, Debug)]
pub(super) struct Producer {
    /// In the order in which they were sent.
    pub messages: VecDeque<(Bytes, StreamId)>,
    entries: BTreeMap<Bytes, StreamId>,
    /// Memory of the names of its messages, each of which it has twice.
    name_bytes: usize,
}

impl Producers {
    pub fn new(limits: ProducerLimits) -> Producers {
        let (by_name, swept) = (BTreeMap::new(), None);
        Producers { limits, by_name, added: 0, repeated: 0, heap_bytes: 0, swept }
    }

    pub fn limits(&self) -> ProducerLimits {
        self.limits
    }

    /// Changes the limits. The stream then forgets all messages.
    pub fn set_limits(&mut self, limits: ProducerLimits) {
        *self = Producers { added: self.added, repeated: self.repeated, ..Producers::new(limits) };
    }

    /// The entry with this message, if the producer has sent it lately.
    pub fn find(&self, producer: &[u8], message: &[u8], now_ms: u64) -> Option<StreamId> {
        let entry = self.entry_of(producer, message)?;
        (!self.is_old(entry, now_ms)).then_some(entry)
    }

    /// The entry with this message, also if it counts no more.
    pub fn entry_of(&self, producer: &[u8], message: &[u8]) -> Option<StreamId> {
        self.by_name.get(producer)?.entries.get(message).copied()
    }

    /// A name for a message with these fields, which does not depend on their order.
    pub fn name_of<'f>(fields: impl Iterator<Item = (&'f [u8], &'f [u8])>) -> Vec<u8> {
        let hash = |(field, value): (&[u8], &[u8])| {
            let len = (field.len() as u64).to_le_bytes();
            xxh3_128(&[&len, field, value].concat())
        };
        fields.map(hash).fold(0, u128::wrapping_add).to_be_bytes().to_vec()
    }

    /// Remembers and counts a message that was added earlier.
    pub fn restore(&mut self, producer: &[u8], message: &[u8], entry: StreamId) {
        self.added += 1;
        self.remember(producer, Bytes::copy_from_slice(message), entry);
    }

    /// Remembers a message and counts it.
    pub fn add(&mut self, producer: &[u8], message: &[u8], entry: StreamId, now_ms: u64) {
        self.forget_old(producer, now_ms);
        self.restore(producer, message, entry);
        // Producers that send nothing any more are found in turns, so that each message costs the same.
        for _ in 0..2 {
            let after = self.swept.take().unwrap_or_default();
            let next = self
                .by_name
                .range::<[u8], _>((std::ops::Bound::Excluded(&after[..]), std::ops::Bound::Unbounded));
            self.swept = next.map(|(name, _)| Bytes::copy_from_slice(name)).next();
            if let Some(name) = self.swept.clone() {
                self.forget_old(&name, now_ms);
            }
        }
    }

    /// Remembers a message as the latest one of its producer.
    pub(super) fn remember(&mut self, producer: &[u8], message: Bytes, entry: StreamId) {
        let limit = self.limits.messages_max as usize;
        if !self.by_name.contains_key(producer) {
            self.heap_bytes += allocation_bytes(producer.len()) + Producer::default().heap_bytes();
            self.by_name.insert(Bytes::copy_from_slice(producer), Arc::default());
        }
        self.change(producer, |own| {
            if own.entries.insert(Bytes::copy_from_slice(&message), entry).is_some() {
                own.messages.retain(|(other, _)| *other != message);
            } else {
                own.name_bytes += 2 * allocation_bytes(message.len());
            }
            own.messages.push_back((message, entry));
            while own.messages.len() > limit {
                own.forget_first();
            }
        });
    }

    /// Changes a producer that exists, and removes it if it has no message left.
    fn change(&mut self, name: &[u8], change: impl FnOnce(&mut Producer)) {
        let own = self.by_name.get_mut(name).expect("the producer exists");
        self.heap_bytes -= own.heap_bytes();
        let own = Arc::make_mut(own);
        change(own);
        if own.messages.is_empty() {
            self.by_name.remove(name);
            self.heap_bytes -= allocation_bytes(name.len());
        } else {
            self.heap_bytes += own.heap_bytes();
        }
    }

    /// How many producers and messages the stream knows.
    pub fn known(&self, now_ms: u64) -> (usize, usize) {
        let old = |producer: &Producer| {
            producer.messages.iter().take_while(|(_, entry)| self.is_old(*entry, now_ms)).count()
        };
        let lens = self.by_name.values().map(|producer| producer.messages.len() - old(producer));
        lens.filter(|len| *len > 0).fold((0, 0), |(producers, messages), len| (producers + 1, messages + len))
    }

    pub(super) fn heap_bytes(&self) -> usize {
        let map = btree_bytes::<Bytes, Arc<Producer>>(self.by_name.len());
        arc_bytes(size_of::<Producers>()) + map + self.heap_bytes
    }

    pub(super) fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.btree(&mut self.by_name, |name, defrag| defrag.bytes(name));
        defrag.each(self.by_name.values_mut(), |producer, defrag| {
            let Some(producer) = defrag.arc(producer) else { return };
            defrag.btree(&mut producer.entries, |name, defrag| defrag.bytes(name));
            defrag.deque(&mut producer.messages);
            defrag.each(&mut producer.messages, |(name, _), defrag| defrag.bytes(name));
        });
    }

    fn forget_old(&mut self, producer: &[u8], now_ms: u64) {
        let Some(own) = self.by_name.get(producer) else { return };
        let old = own.messages.iter().take_while(|(_, entry)| self.is_old(*entry, now_ms)).count();
        if old > 0 {
            self.change(producer, |own| (0..old).for_each(|_| own.forget_first()));
        }
    }

    /// The id of an entry tells when its message was sent.
    fn is_old(&self, entry: StreamId, now_ms: u64) -> bool {
        entry.ms.saturating_add(self.limits.seconds.saturating_mul(1000)) <= now_ms
    }
}

impl Producer {
    fn heap_bytes(&self) -> usize {
        let lists = self.messages.buffer_bytes() + btree_bytes::<Bytes, StreamId>(self.entries.len());
        arc_bytes(size_of::<Producer>()) + lists + self.name_bytes
    }

    fn forget_first(&mut self) {
        let (message, _) = self.messages.pop_front().expect("there is a message");
        self.entries.remove(&message);
        self.name_bytes -= 2 * allocation_bytes(message.len());
    }
}

/// How far the search for old messages has come does not count.
impl PartialEq for Producers {
    fn eq(&self, other: &Producers) -> bool {
        let counters = |producers: &Producers| (producers.limits, producers.added, producers.repeated);
        counters(self) == counters(other) && self.by_name == other.by_name
    }
}
