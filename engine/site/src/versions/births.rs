//! Ties each prolongation to the key that it was given to, so that it does not count for a later key of that
//! name.
//!
//! 1. During a partition, fra gives a cart a short time.
//! 2. nyc deletes the cart, and creates a permanent one of the same name.
//! 3. The sites merge. nyc had not seen fra's time, so its delete leaves it. If that time counted, the new
//!    cart would expire.
//!
//! # Terms
//!
//! - A **birth** is a write that creates a missing key, or that puts another key in its place, as RENAME
//!   does. A SET of a living key is none, nor is a **rewrite**, which sends a living key whole.
//!   The births of a key form an observed-remove set: a delete, an
//!   expiry, the removal of the last element and the next birth each remove those that their author had seen.
//! - A prolongation is **outdated** while the key has births, and its author had seen none of them. The key
//!   that this author had has then ended, and the name belongs to a **successor**. An outdated time is not
//!   shown, and cancels no expiry of the successor.
//!
//! The rule looks at the birth and not at the delete, because a delete leaves no tombstone. For the same
//! reason an outdated time is kept: a site that deletes the successor too forgets its birth, and could not
//! tell the time from any other when it arrives. So without a successor, the time counts for the elements that
//! have outlasted the delete.
//!
//! A hash field needs no births. Its time is an edit, which goes with the value that its author had seen.

use squall_base::allocation::allocation_bytes;

use super::Author;
use super::times::Time;
use crate::codec::{Put, Reader};
use crate::version_vector::{Version, VersionVector, Writer};

/// The writer and the number of a batch.
pub(super) type BatchId = (Writer, u64);

/// The concurrent births of a key. Every author has seen a stable birth, so that needs no entry.
#[derive(Clone, Debug, Default)]
pub(super) struct Births(Vec<Birth>);

#[derive(Clone, Debug)]
struct Birth {
    batch: BatchId,
    /// The prolongations whose authors had not seen this birth.
    missed_by: VersionVector,
    period: u64,
}

impl Birth {
    fn is_known_to(&self, knew: &VersionVector) -> bool {
        let (writer, number) = self.batch;
        knew.of(writer) >= number
    }
}

impl Births {
    /// A single birth that no prolongation has missed.
    pub fn only(batch: BatchId, period: u64) -> Births {
        Births(vec![Birth { batch, missed_by: VersionVector::default(), period }])
    }

    /// Whether these births equal [`Births::only`] of the same arguments.
    pub fn are_only(&self, batch: BatchId, period: u64) -> bool {
        let [birth] = &self.0[..] else { return false };
        birth.batch == batch && birth.period == period && birth.missed_by == VersionVector::default()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn batches(&self) -> impl ExactSizeIterator<Item = BatchId> {
        self.0.iter().map(|birth| birth.batch)
    }

    pub fn heap_bytes(&self) -> usize {
        let of_vectors: usize = self.0.iter().map(|birth| birth.missed_by.heap_bytes()).sum();
        allocation_bytes(self.0.len() * size_of::<Birth>()) + of_vectors
    }

    pub fn shrink_to_fit(&mut self) {
        self.0.shrink_to_fit();
    }

    /// Merges a birth into a key that has these `times`.
    pub fn add(&mut self, author: Author<'_>, times: &[Time], period: u64) {
        self.remove_seen(author.knew);
        // Delivery is causal, so the author of a time that is here already cannot have seen this birth.
        let mut missed_by = VersionVector::default();
        for time in times.iter().filter(|time| time.is_bound && !author.knew.has(time.by)) {
            missed_by.raise(time.by.writer, time.by.number);
        }
        self.0.reserve_exact(1);
        self.0.push(Birth { batch: (author.version.writer, author.version.number), missed_by, period });
    }

    /// Notes which births the author of a prolongation had not seen.
    pub fn note_prolongation(&mut self, author: Author<'_>) {
        let Version { writer, number, .. } = author.version;
        for birth in self.0.iter_mut().filter(|birth| !birth.is_known_to(author.knew)) {
            birth.missed_by.raise(writer, number);
        }
    }

    /// Removes the births that an author who has ended the key had seen.
    pub fn remove_seen(&mut self, knew: &VersionVector) {
        self.0.retain(|birth| !birth.is_known_to(knew));
    }

    /// The births that are among these batches.
    pub fn among(&self, batches: &VersionVector) -> Births {
        Births(self.0.iter().filter(|birth| birth.is_known_to(batches)).cloned().collect())
    }

    /// Whether a time that has merged was given to a predecessor of the key. One known birth is enough for a
    /// time to count, because living namesakes share their longest time.
    pub fn outdate(&self, time: &Time) -> bool {
        time.is_bound && !self.is_empty() && self.0.iter().all(|birth| birth.missed_by.has(time.by))
    }

    /// Whether there are births, and an author who `knew` these batches had seen none of them.
    pub fn are_unknown_to(&self, knew: &VersionVector) -> bool {
        !self.is_empty() && !self.0.iter().any(|birth| birth.is_known_to(knew))
    }

    /// Drops the births once all of them are stable. They go together, because the time of one namesake would
    /// seem outdated if only the birth of the other were left. They also stay for as long as an outdated time
    /// is among the `times`, which would otherwise be shown.
    pub fn drop_until(&mut self, period: u64, times: &[Time]) {
        let are_stable = self.0.iter().all(|birth| birth.period <= period);
        if are_stable && !times.iter().any(|time| self.outdate(time)) {
            *self = Births::default();
        }
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        out.list(&self.0, |out, birth| {
            write_batch_id(birth.batch, out);
            birth.missed_by.write(out);
            out.number(birth.period);
        });
    }

    pub fn read(from: &mut Reader<'_>) -> Option<Births> {
        let birth = |from: &mut Reader<'_>| {
            Some(Birth {
                batch: read_batch_id(from)?,
                missed_by: VersionVector::read(from)?,
                period: from.number()?,
            })
        };
        from.list(birth).map(Births)
    }
}

pub(super) fn write_batch_id((writer, number): BatchId, out: &mut Vec<u8>) {
    out.number(writer.0);
    out.number(number);
}

pub(super) fn read_batch_id(from: &mut Reader<'_>) -> Option<BatchId> {
    Some((Writer(from.number()?), from.number()?))
}
