//! Members that would be lost when an emptied value is replaced.
//!
//! Removing the last member of a document, a vector set or an array deletes its key. Creating the key again
//! then replaces the old value, although no client has deleted it:
//!
//! 1. A document is `{"a":1}`. During a partition, nyc adds the member `b`.
//! 2. fra removes `a`, which deletes the key there, and creates the key again as `{"c":3}`.
//! 3. The sites merge. fra's value replaces the old one, and nyc's edit goes with that.
//!
//! `b` is then an **orphan**. The site that has added an orphan adds it to the new value, with an ordinary
//! edit. This module only tells which members those are.

use std::collections::{BTreeMap, BTreeSet};

use super::Versions;
use super::element::Element;
use super::name::Name;
use super::row::Form;
use crate::edit::{Edit, Operation, Segment};
use crate::effect::Kind;
use crate::store::Key;
use crate::version_vector::{Version, VersionVector};

/// The orphans of an element by name, each with the batch that has added it.
pub(super) type Orphans = BTreeMap<Name, Version>;

/// The name of the member that an edit adds at the top level of its value. The first segment of a path names
/// the type.
pub(super) fn added_member<'a>(edit: &Edit<'a>) -> Option<&'a [u8]> {
    match (&edit.path[..], edit.operation) {
        ([_, Segment::Name(name)], Operation::Put(_) | Operation::Add(..)) => Some(name),
        _ => None,
    }
}

impl Element {
    /// The added members that an author who `knew` these batches had not seen.
    fn members_unknown_to(&self, knew: &VersionVector) -> impl Iterator<Item = (&Name, Version)> {
        self.edits.iter().flat_map(|edits| edits.added_members()).filter(|(_, by)| !knew.has(*by))
    }

    /// Takes the orphans that the element has once an author has created the key. Without `knew`, the author
    /// is this site, which has seen all members.
    ///
    /// A creation makes orphans only if it follows an emptied value, which shows in that its author had seen
    /// a value that is still here: a delete would have removed that. Otherwise the earlier orphans are
    /// returned, if there are any.
    pub(super) fn orphans_after_creation(&mut self, knew: Option<&VersionVector>) -> Option<Orphans> {
        let earlier = self.edits.as_mut().and_then(|edits| edits.orphans.take());
        if self.is_empty() || knew.is_some_and(|knew| !self.is_partly_known(knew)) {
            return earlier;
        }
        let mut orphans = earlier.unwrap_or_default();
        let unknown = knew.into_iter().flat_map(|knew| self.members_unknown_to(knew));
        orphans.extend(unknown.map(|(name, by)| (name.clone(), by)));
        Some(orphans)
    }

    /// Gives the orphans to the new value. Even an empty list is kept, because it collects the members that
    /// arrive later.
    pub(super) fn keep_orphans(&mut self, orphans: Option<Orphans>) {
        if orphans.is_some() {
            self.edits.get_or_insert_default().orphans = orphans;
        }
    }
}

impl Versions {
    /// The members that become orphans if an author who `knew` these batches creates the key.
    pub fn members_unknown_to(&self, key: Key<'_>, knew: &VersionVector) -> Vec<(Vec<u8>, Version)> {
        let Some(form @ Form::General(_)) = self.find(key) else { return Vec::new() };
        let members = |element: &Element| {
            let unknown = element.members_unknown_to(knew).filter(|_| element.is_partly_known(knew));
            unknown.map(|(name, by)| (name.to_vec(), by)).collect()
        };
        form.with_element(Kind::Whole, b"", members).unwrap_or_default()
    }

    /// All orphans of the dataset, for a site that gets the new values by a full sync. Each comes as its key,
    /// the version of the key's value, its name, and the batch that has added it.
    pub fn orphans(&self) -> impl Iterator<Item = (Key<'_>, Version, &[u8], Version)> {
        let of_keys = self.with_orphans.0.iter().filter_map(|(db, name)| {
            let key = Key { db: *db, name };
            let (element, orphans) = self.find(key)?.orphans()?;
            let value = element.main()?.version;
            Some(orphans.iter().map(move |(name, by)| (key, value, &name[..], *by)))
        });
        of_keys.flatten()
    }
}

impl Form {
    /// The orphans of the key with their element, if there are any.
    #[inline]
    fn orphans(&self) -> Option<(&Element, &Orphans)> {
        let Form::General(versions) = self else { return None };
        let element = versions.elements.get(&(Kind::Whole, b""[..].into()))?;
        let orphans = element.edits.as_ref()?.orphans.as_ref()?;
        (!orphans.is_empty()).then_some((element, orphans))
    }
}

/// An index of the keys that have orphans. They are rare, and a search of all rows at the end of a full sync
/// would pause clients.
#[derive(Clone, Debug, Default)]
pub(super) struct KeysWithOrphans(BTreeSet<(usize, Name)>);

impl KeysWithOrphans {
    /// Notes the new row of a key, or with `None` that it has no row any more.
    #[inline]
    pub fn update(&mut self, key: Key<'_>, row: Option<&Form>) {
        if row.and_then(Form::orphans).is_some() {
            self.0.insert((key.db, key.name.into()));
        } else if !self.0.is_empty() {
            self.0.remove(&(key.db, key.name.into()));
        }
    }
}
