//! Flushed and removed content that is freed in steps.

use crate::dict::{BoxedSegment, Dict, Segment};
use crate::entry::{Entry, Value};
use crate::work::{self, Work};

/// Smaller collections are freed at once.
const IMMEDIATE_BYTES_MAX: usize = 64 * 1024;
/// How many entries one part of a large collection counts for.
const PART_ENTRIES: usize = 64;

/// The content of flushed databases, and large collections.
#[must_use = "dropping it frees everything at once"]
#[derive(Default)]
pub struct LazyFreeQueue {
    /// The segments of each partition.
    partitions: Vec<Vec<BoxedSegment>>,
    entries: usize,
    /// Large collections; each counts as one entry.
    values: Vec<Value>,
    /// The memory of all that has been added since the queue was last empty.
    added_bytes: usize,
}

impl From<Value> for LazyFreeQueue {
    fn from(value: Value) -> LazyFreeQueue {
        let mut queue = LazyFreeQueue::default();
        queue.push(value);
        queue
    }
}

impl LazyFreeQueue {
    pub(crate) fn new(partitions: impl Iterator<Item = Dict>, entries: usize, bytes: usize) -> LazyFreeQueue {
        LazyFreeQueue {
            partitions: partitions.map(Dict::into_segments).collect(),
            entries,
            values: Vec::new(),
            added_bytes: bytes,
        }
    }

    /// Adds a removed value. A small one is freed at once, and so is any string: it has no parts to free in steps, and
    /// would only hold memory that `maxmemory` no longer counts.
    pub fn push(&mut self, value: Value) {
        self.added_bytes += self.keep_if_large(value);
    }

    /// Returns the memory of the value if it is kept.
    fn keep_if_large(&mut self, value: Value) -> usize {
        let bytes = value.heap_bytes();
        if bytes <= IMMEDIATE_BYTES_MAX || matches!(value, Value::String(_)) {
            return 0;
        }
        self.values.push(value);
        bytes
    }

    /// The memory of all that has been added since the queue was last empty, including what has been freed by now.
    pub fn added_bytes(&self) -> usize {
        self.added_bytes
    }

    /// Number of waiting entries.
    pub fn len(&self) -> usize {
        self.entries + self.values.len()
    }

    pub fn is_empty(&self) -> bool {
        self.partitions.is_empty() && self.values.is_empty()
    }

    /// Adds the content of another queue.
    pub fn append(&mut self, mut other: LazyFreeQueue) {
        self.partitions.append(&mut other.partitions);
        self.values.append(&mut other.values);
        self.entries += other.entries;
        self.added_bytes += other.added_bytes;
    }

    /// Frees about `budget` entries; returns true when nothing is left.
    pub fn free_step(&mut self, mut budget: usize) -> bool {
        while budget > 0 {
            if let Some(value) = self.values.last_mut() {
                work::count(Work::MemberVisited, PART_ENTRIES);
                match value.free_part() {
                    true => budget = budget.saturating_sub(PART_ENTRIES),
                    false => drop(self.values.pop()),
                }
                continue;
            }
            let Some(segment) = self.pop() else { break };
            budget = budget.saturating_sub(segment.len() + 1);
            self.queue_large_values(*segment);
        }
        if self.is_empty() {
            self.added_bytes = 0;
        }
        self.is_empty()
    }

    /// Takes some entries out instead of freeing them. None if there are no more.
    pub fn take_entries(&mut self) -> Option<Vec<Entry>> {
        self.pop().map(|segment| segment.into_entries())
    }

    /// Frees the entries of a segment, and queues their large collections.
    fn queue_large_values(&mut self, segment: Segment) {
        let values = segment.into_entries().into_iter().filter_map(Entry::into_object);
        values.for_each(|value| _ = self.keep_if_large(value));
    }

    pub(crate) fn pop(&mut self) -> Option<BoxedSegment> {
        loop {
            let segment = self.partitions.last_mut()?.pop();
            if self.partitions.last().is_some_and(Vec::is_empty) {
                self.partitions.pop();
            }
            if let Some(segment) = segment {
                self.entries -= segment.len();
                return Some(segment);
            }
        }
    }
}
