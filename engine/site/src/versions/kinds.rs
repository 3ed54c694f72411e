//! A summary of a key that has concurrent values of several kinds, such as a string and the members of a set.
//!
//! An effect on such a key removes what its author had seen of the other kinds, and may change which kind is
//! shown. Finding that out from the elements means rebuilding the key. With the summary, most effects touch
//! only their own element.

use super::name::Name;
use crate::effect::Kind;
use crate::version_vector::{Version, VersionVector, Writer};

/// What a merge needs to know about all elements of a key. It is a cache, and is not stored in snapshots.
#[derive(Clone, Debug)]
pub(super) struct KindSummary {
    /// The version, kind and element name of the newest value. The key shows this kind.
    pub newest: (Version, Kind, Name),
    /// For each kind and writer, a lower bound of the batch numbers of its values. Removals do not raise it.
    oldest: Vec<(Kind, Writer, u64)>,
}

impl KindSummary {
    pub fn new(newest: (Version, Kind, Name)) -> KindSummary {
        KindSummary { newest, oldest: Vec::new() }
    }

    pub fn add_value(&mut self, kind: Kind, version: Version) {
        match self.oldest.iter_mut().find(|(other, writer, _)| (*other, *writer) == (kind, version.writer)) {
            Some((_, _, number)) => *number = version.number.min(*number),
            None => self.oldest.push((kind, version.writer, version.number)),
        }
    }

    /// Whether an author who `knew` these batches may have seen a value of another kind than this one. If
    /// not, its effect removes nothing of the other kinds.
    pub fn may_know_other_kinds(&self, kind: Kind, knew: &VersionVector) -> bool {
        self.oldest.iter().any(|(other, writer, number)| *other != kind && knew.of(*writer) >= *number)
    }
}
