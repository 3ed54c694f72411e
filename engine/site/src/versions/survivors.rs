//! The elements that have outlasted a delete of their key. The next delete of an author who has still seen none of them
//! looks only at those that were put since.

use std::collections::{BTreeMap, BTreeSet};

use super::element::Element;
use super::name::Name;
use crate::effect::Kind;
use crate::version_vector::{VersionVector, Writer};

#[derive(Clone, Debug)]
pub(super) struct Survivors {
    pub kind: Kind,
    /// For each writer, a number that none of their values is below.
    oldest: BTreeMap<Writer, u64>,
    pub put_since: BTreeSet<Name>,
    /// They are shown until the end of the record, also beside a newer value of another kind.
    pub are_deferred: bool,
    /// The period of the record that has deferred them last, as long as none of them has changed since.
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

    pub fn add(&mut self, element: &Element) {
        for version in element.values.iter().map(|value| value.version) {
            let oldest = self.oldest.entry(version.writer).or_insert(version.number);
            *oldest = version.number.min(*oldest);
        }
    }

    pub fn are_unknown_to(&self, knew: &VersionVector) -> bool {
        self.oldest.iter().all(|(writer, number)| knew.of(*writer) < *number)
    }
}
