//! The concurrent expiry times of a key, and which of them cancel an expiry.
//!
//! # Terms
//!
//! - A **time** is an update of a key's time to live. It replaces the times that its author had seen, and
//!   lies beside the concurrent ones.
//! - A **prolongation** is a time for a key that existed already, whether it is longer or shorter than
//!   before.
//! - The **origins** of a prolongation are the batches that have begun its key. They tell that key from a
//!   namesake. An empty list means that one of them is stable, so that every author knows the key.
//!
//! A prolongation **cancels** a concurrent expiry if it was still running then, and if the expiry took the
//! key of its origins:
//!
//! 1. During a partition, fra prolongs a session.
//! 2. The old time runs out at nyc, which deletes the session as expired.
//! 3. The sites merge. If the delete stood, the session would be lost although it was prolonged in time.

use super::Author;
use crate::codec::{Put, Reader};
use crate::effect::Change;
use crate::version_vector::{Version, VersionVector, Writer};

/// The value of [`Time::at`] that stands for a [`Change::Begin`]. It is earlier than any real time, so it
/// never wins against one.
pub(super) const BEGUN: Option<u64> = Some(0);

/// One of the concurrent expiry times of a key or of a hash field.
#[derive(Clone, Debug)]
pub(super) struct Time {
    /// The batch that has given the time.
    pub by: Version,
    /// The deadline in Unix milliseconds. `None` means that the key does not expire, which is the longest
    /// time.
    pub at: Option<u64>,
    /// The origins of a [`Change::Prolong`] or a union. `None` for the first time of a value, which cancels
    /// no expiry.
    pub origins: Option<VersionVector>,
    /// Whether this stands for a [`Change::Unite`]. Such a time is never shown, and only cancels expiries.
    pub is_union: bool,
    /// Whether the birth of a successor makes this time outdated (`births`).
    pub is_bound: bool,
}

/// A tentative expiry, as the times that may cancel it see it.
#[derive(Clone, Copy)]
pub(super) struct Expiry<'a> {
    pub author: Author<'a>,
    /// The batches whose values the expiry takes. For an expiry of the whole key, these are all that its
    /// author had seen.
    pub context: &'a VersionVector,
    /// The time by which the generations that the expiry takes had passed.
    pub deadline_ms: u64,
}

impl Time {
    /// The time that a change gives. `None` unless the change gives nothing but a time.
    pub fn of(change: Change<'_>, by: Version) -> Option<Time> {
        let (at, origins) = match change {
            Change::Begin { .. } => (BEGUN, None),
            Change::Expire(at) => (at, None),
            Change::Prolong { expires, origins, .. } | Change::Unite { expires, origins } => {
                (expires, VersionVector::read(&mut Reader(origins)))
            }
            _ => return None,
        };
        let is_union = matches!(change, Change::Unite { .. });
        let is_bound = matches!(change, Change::Prolong { is_bound: true, .. });
        Some(Time { by, at, origins, is_union, is_bound })
    }

    /// A time that is no prolongation and no union.
    pub fn plain(by: Version, at: Option<u64>) -> Time {
        Time { by, at, origins: None, is_union: false, is_bound: false }
    }

    /// Reads a time without its origins.
    pub fn read(from: &mut Reader<'_>) -> Option<Time> {
        Some(Time::plain(Version::read(from)?, from.time()?))
    }

    /// Writes 0 for a time without origins. Otherwise the origins follow a 2 for a union, a 3 for a bound
    /// prolongation, and a 1 for any other.
    pub fn write_origins(&self, out: &mut Vec<u8>) {
        let Some(origins) = &self.origins else { return out.number(0) };
        out.number(if self.is_union {
            2
        } else if self.is_bound {
            3
        } else {
            1
        });
        origins.write(out);
    }

    /// Reads what [`Time::write_origins`] has written.
    pub fn read_origins(&mut self, from: &mut Reader<'_>) -> Option<()> {
        let sort = from.number()?;
        if sort > 0 {
            self.origins = Some(VersionVector::read(from)?);
        }
        self.is_union = sort == 2;
        self.is_bound = sort == 3;
        Some(())
    }

    /// The deadline as a number, which is `u64::MAX` for a key that does not expire.
    pub fn end_ms(&self) -> u64 {
        self.at.unwrap_or(u64::MAX)
    }

    /// The origins as batches: an author who has seen one of them has seen the key that this time prolongs.
    /// An empty list yields [`Version::STABLE`], which every author has seen.
    pub fn origins(&self) -> impl Iterator<Item = (Writer, u64)> {
        self.origins.iter().flat_map(|origins| {
            let stable = (Version::STABLE.writer, Version::STABLE.number);
            origins.iter().chain(origins.is_empty().then_some(stable))
        })
    }

    /// The batches that have begun the generation of this time. The first time of a key has no origins,
    /// because it comes in the batch that begins the key.
    fn beginnings(&self) -> impl Iterator<Item = (Writer, u64)> {
        self.origins().chain(self.origins.is_none().then_some((self.by.writer, self.by.number)))
    }

    /// Whether an author who `knew` these batches had seen the generation of this time.
    pub fn is_of_key_known_to(&self, knew: &VersionVector) -> bool {
        self.beginnings().any(|(writer, number)| knew.of(writer) >= number)
    }

    /// Whether this is a union of generations among the batches `part` with others beyond them.
    pub fn unites_with_others(&self, part: &VersionVector) -> bool {
        let is_within = |(writer, number)| part.of(writer) >= number;
        self.is_union && self.origins().any(is_within) && !self.origins().all(is_within)
    }

    /// Whether this time of a field was given to the value with this version.
    pub fn prolongs(&self, value: Version) -> bool {
        // The number 0 is that of a stable origin, which may have been any of the values.
        let is_value = |(writer, number)| number == 0 || writer == value.writer && number == value.number;
        self.origins().any(is_value)
    }

    /// Whether this time was still running when an author expired the key without having seen it.
    pub fn outlasts(&self, expiry: Author<'_>) -> bool {
        !expiry.knew.has(self.by) && self.end_ms() > expiry.version.unix_ms
    }

    /// Whether this time outlasts an expiry, and belongs to a generation that the expiry takes. The time of a
    /// namesake must not cancel it:
    ///
    /// 1. During a partition, fra and nyc each create the counter `rate:7` of a rate limiter.
    /// 2. fra's counter expires, while nyc gives its own a time that runs longer.
    /// 3. If that time cancelled fra's expiry, the old count would return, and the windows of the two sites
    ///    would add up.
    pub fn cancels(&self, expiry: Expiry<'_>) -> bool {
        let is_taken = |(writer, number)| expiry.context.of(writer) >= number;
        if self.is_union {
            // An expiry that takes all of the union has heeded it. And a union is void if a part of it had
            // passed before: its author had merged the creation of that part, but not yet the shorter time
            // that followed.
            if !self.unites_with_others(expiry.context) || self.by.unix_ms > expiry.deadline_ms {
                return false;
            }
        }
        self.outlasts(expiry.author) && self.origins().any(is_taken)
    }
}

/// The origins for a new time that replaces these. Times that have passed by `now_ms` are left out, because
/// the new time must not cancel the expiry of their generations.
pub(super) fn origins_after<'t>(
    times: impl Iterator<Item = &'t Time>,
    now_ms: u64,
    stable: &VersionVector,
) -> VersionVector {
    let running = times.filter(|time| time.at == BEGUN || time.end_ms() >= now_ms);
    origins_of(running.flat_map(Time::beginnings).collect(), stable)
}

/// The origins of all these times, also of those that have passed.
pub(super) fn all_origins<'t>(times: impl Iterator<Item = &'t Time>) -> VersionVector {
    origins_after(times, 0, &VersionVector::default())
}

/// Reduces a list of batches to origins. The first batch of each writer is enough, since an author who has
/// seen a later one has seen that too. If any batch is stable, every author knows the key, and the result is
/// empty.
pub(super) fn origins_of(mut all: Vec<(Writer, u64)>, stable: &VersionVector) -> VersionVector {
    all.sort_unstable();
    all.dedup_by_key(|(writer, _)| *writer);
    let mut origins = VersionVector::default();
    if all.iter().all(|(writer, number)| stable.of(*writer) < *number) {
        all.into_iter().for_each(|(writer, number)| origins.raise(writer, number));
    }
    origins
}
