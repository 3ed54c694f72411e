//! The concurrent expiry times of a key, and which of them cancel an expiry.

use super::Author;
use crate::codec::{Put, Reader};
use crate::effect::Change;
use crate::version_vector::{Version, VersionVector, Writer};

/// Stands for [`Change::Begin`] among the times.
pub(super) const BEGUN: Option<u64> = Some(0);

#[derive(Clone, Debug)]
pub(super) struct Time {
    pub by: Version,
    /// None is the longest.
    pub at: Option<u64>,
    /// See [`Change::Prolong`]. `None` for the first time of a value.
    pub origins: Option<VersionVector>,
    /// It stands for a [`Change::Unite`]. Such a time is never shown, and only cancels expiries.
    pub is_union: bool,
}

/// A tentative expiry, as the times that may cancel it see it.
#[derive(Clone, Copy)]
pub(super) struct Expiry<'a> {
    pub author: Author<'a>,
    /// The batches whose values it takes. For an expiry of the whole key, these are all that its author had seen.
    pub context: &'a VersionVector,
    /// The generations that it takes had passed by then.
    pub deadline_ms: u64,
}

impl Time {
    /// `None` unless the change gives nothing but a time.
    pub fn of(change: Change<'_>, by: Version) -> Option<Time> {
        let (at, origins) = match change {
            Change::Begin => (BEGUN, None),
            Change::Expire(at) => (at, None),
            Change::Prolong { expires, origins } | Change::Unite { expires, origins } => {
                (expires, VersionVector::read(&mut Reader(origins)))
            }
            _ => return None,
        };
        Some(Time { by, at, origins, is_union: matches!(change, Change::Unite { .. }) })
    }

    /// Reads a time without its origins.
    pub fn read(from: &mut Reader<'_>) -> Option<Time> {
        Some(Time { by: Version::read(from)?, at: from.time()?, origins: None, is_union: false })
    }

    /// Writes 0 for a time without origins. Otherwise the origins follow a 1, or a 2 for a union.
    pub fn write_origins(&self, out: &mut Vec<u8>) {
        let Some(origins) = &self.origins else { return out.number(0) };
        out.number(if self.is_union { 2 } else { 1 });
        origins.write(out);
    }

    pub fn read_origins(&mut self, from: &mut Reader<'_>) -> Option<()> {
        let sort = from.number()?;
        if sort > 0 {
            self.origins = Some(VersionVector::read(from)?);
        }
        self.is_union = sort == 2;
        Some(())
    }

    pub fn end_ms(&self) -> u64 {
        self.at.unwrap_or(u64::MAX)
    }

    /// Whoever has seen one of these batches has seen the key that this time prolongs.
    pub fn origins(&self) -> impl Iterator<Item = (Writer, u64)> {
        self.origins.iter().flat_map(|origins| {
            let stable = (Version::STABLE.writer, Version::STABLE.number);
            origins.iter().chain(origins.is_empty().then_some(stable))
        })
    }

    /// The batches that have begun the generation of this time. The first time of a key comes with its beginning.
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
        let is_value = |(writer, number)| number == 0 || writer == value.writer && number == value.number;
        self.origins().any(is_value)
    }

    /// Whether the author of an expiry had not seen this time, which still ran.
    pub fn outlasts(&self, expiry: Author<'_>) -> bool {
        !expiry.knew.has(self.by) && self.end_ms() > expiry.version.unix_ms
    }

    /// Whether this time outlasts an expiry, and belongs to a generation which that takes. The time of a namesake must not
    /// cancel it, or the windows of a rate limiter at two sites would prolong each other.
    pub fn cancels(&self, expiry: Expiry<'_>) -> bool {
        let is_taken = |(writer, number)| expiry.context.of(writer) >= number;
        if self.is_union {
            // An expiry that takes all of the union has heeded it. And a union is void if a part of it had passed before:
            // its author had merged the creation of that part, but not yet the shorter time that followed.
            if !self.unites_with_others(expiry.context) || self.by.unix_ms > expiry.deadline_ms {
                return false;
            }
        }
        self.outlasts(expiry.author) && self.origins().any(is_taken)
    }
}

/// The origins of a time that replaces these.
pub(super) fn origins_after(times: &[Time], now_ms: u64, stable: &VersionVector) -> VersionVector {
    let running = times.iter().filter(|time| !time.is_union && (time.at == BEGUN || time.end_ms() >= now_ms));
    origins_of(running.flat_map(Time::beginnings).collect(), stable)
}

/// The origins of all these times, also of those that have passed.
pub(super) fn all_origins(times: &[Time]) -> VersionVector {
    origins_after(times, 0, &VersionVector::default())
}

/// Keeps the first of each writer's batches, and none if one is stable.
pub(super) fn origins_of(mut all: Vec<(Writer, u64)>, stable: &VersionVector) -> VersionVector {
    all.sort_unstable();
    all.dedup_by_key(|(writer, _)| *writer);
    let mut origins = VersionVector::default();
    if all.iter().all(|(writer, number)| stable.of(*writer) < *number) {
        all.into_iter().for_each(|(writer, number)| origins.raise(writer, number));
    }
    origins
}
