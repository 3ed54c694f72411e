//! The elements of a collection that have outlasted a delete of their key, because its author had not seen
//! them.
//!
//! A delete looks at every element with a version. Without this cache, repeated deletes would take quadratic
//! time:
//!
//! 1. During a partition, fra adds many members to a set, and nyc keeps adding one member and deleting the
//!    key.
//! 2. The sites merge. Each delete of nyc would visit all members of fra, and remove none of them.
//!
//! As long as the author of a delete has seen none of the survivors, the delete looks only at the elements
//! that were put since the last one.

use std::collections::{BTreeMap, BTreeSet};

use super::element::Element;
use super::name::Name;
use crate::effect::Kind;
use crate::version_vector::{VersionVector, Writer};

/// What the next delete needs to know about the survivors of the last one. It is not stored in snapshots.
#[derive(Clone, Debug)]
pub(super) struct Survivors {
    /// The kind of all survivors.
    pub kind: Kind,
    /// For each writer, a lower bound of the batch numbers of its surviving values.
    oldest: BTreeMap<Writer, u64>,
    /// The elements that were put since the last delete, and that `oldest` does not cover.
    pub put_since: BTreeSet<Name>,
    /// Whether the survivors stay shown until the end of the record, even beside a newer value of another
    /// kind. See [`super::deferred`].
    pub are_deferred: bool,
    /// The period of the last record in which the survivors were deferred. `None` once one of them has
    /// changed.
    pub paused_in: Option<u64>,
}

impl Survivors {
    pub fn new(kind: Kind) -> Survivors {
        Survivors {
            kind,
            oldest: BTreeMap::new(),
            put_since: BTreeSet::new(),
            are_deferred: false,
            paused_in: None,
        }
    }

    /// Counts the values of an element among the survivors.
    pub fn add(&mut self, element: &Element) {
        for version in element.values.iter().map(|value| value.version) {
            let oldest = self.oldest.entry(version.writer).or_insert(version.number);
            *oldest = version.number.min(*oldest);
        }
    }

    /// Whether an author who `knew` these batches is sure to have seen none of the survivors.
    pub fn are_unknown_to(&self, knew: &VersionVector) -> bool {
        self.oldest.iter().all(|(writer, number)| knew.of(*writer) < *number)
    }
}
