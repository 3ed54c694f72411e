//! The concurrent expiry times of a key.

use super::Author;
use crate::codec::Reader;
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
}

impl Time {
    /// `None` unless the change gives nothing but a time.
    pub fn of(change: Change<'_>, by: Version) -> Option<Time> {
        let (at, origins) = match change {
            Change::Begin => (BEGUN, None),
            Change::Expire(at) => (at, None),
            Change::Prolong { expires, origins } => (expires, VersionVector::read(&mut Reader(origins))),
            _ => return None,
        };
        Some(Time { by, at, origins })
    }

    /// Without its origins.
    pub fn read(from: &mut Reader<'_>) -> Option<Time> {
        Some(Time { by: Version::read(from)?, at: from.time()?, origins: None })
    }

    pub fn end_ms(&self) -> u64 {
        self.at.unwrap_or(u64::MAX)
    }

    /// Whoever has seen one of these batches has seen the key that this time prolongs.
    pub fn origins(&self) -> impl Iterator<Item = (Writer, u64)> {
        self.origins.iter().flat_map(|origins| {
            let stable = (Version::STABLE.writer, Version::STABLE.number);
            origins.iter().chain(origins.iter().next().is_none().then_some(stable))
        })
    }

    /// Whether the author of an expiry had not seen this time, which still ran.
    pub fn outlasts(&self, expiry: Author<'_>) -> bool {
        !expiry.knew.has(self.by) && self.end_ms() > expiry.version.unix_ms
    }

    /// The same for a time of the key that has expired, and not of another one with its name.
    pub fn cancels(&self, expiry: Author<'_>) -> bool {
        self.outlasts(expiry) && self.origins().any(|(writer, number)| expiry.knew.of(writer) >= number)
    }
}

/// The origins of a time that replaces these.
pub(super) fn origins_after(times: &[Time], now_ms: u64, stable: &VersionVector) -> VersionVector {
    let mut all = Vec::new();
    for time in times.iter().filter(|time| time.at == BEGUN || time.end_ms() >= now_ms) {
        all.extend(time.origins().chain(time.origins.is_none().then_some((time.by.writer, time.by.number))));
    }
    origins_of(all, stable)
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
