//! What is known of a key that has values of several kinds, so that an effect need not look at all of them.

use super::name::Name;
use crate::effect::Kind;
use crate::version_vector::{Version, VersionVector, Writer};

#[derive(Clone, Debug)]
pub(super) struct KindSummary {
    /// The element with the newest value, whose kind is shown.
    pub newest: (Version, Kind, Name),
    /// For each kind and writer, a number that none of its values is below.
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

    /// Whether an author may have seen a value of another kind than this one.
    pub fn may_know_other_kinds(&self, kind: Kind, knew: &VersionVector) -> bool {
        self.oldest.iter().any(|(other, writer, number)| *other != kind && knew.of(*writer) >= *number)
    }
}
