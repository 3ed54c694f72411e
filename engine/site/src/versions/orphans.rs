//! Removing the last member of a value deletes its key. A site that then creates the key again replaces the old value, and
//! the members that other sites have added to that meanwhile become orphans. Their sites add them to the new value.

use std::collections::BTreeMap;

use super::element::Element;
use super::name::Name;
use super::{Form, Versions};
use crate::edit::{Edit, Operation, Segment};
use crate::effect::Kind;
use crate::store::Key;
use crate::version_vector::{Version, VersionVector};

/// By name, each with the batch that has added it.
pub(super) type Orphans = BTreeMap<Name, Version>;

/// The member that an edit adds to the value itself. A path begins with the type.
pub(super) fn added_member<'a>(edit: &Edit<'a>) -> Option<&'a [u8]> {
    match (&edit.path[..], edit.operation) {
        ([_, Segment::Name(name)], Operation::Put(_) | Operation::Add(..)) => Some(name),
        _ => None,
    }
}

impl Element {
    fn members_unknown_to(&self, knew: &VersionVector) -> impl Iterator<Item = (&Name, Version)> {
        self.edits.iter().flat_map(|edits| edits.added_members()).filter(|(_, by)| !knew.has(*by))
    }

    /// The orphans once an author has created the key. `None` unless that follows an emptied value: a delete leaves no
    /// versions. Without `knew`, the author is this site.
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

    /// Each orphan with its key, the version of the key's value, and its own.
    pub fn orphans(&self) -> impl Iterator<Item = (Key<'_>, Version, &[u8], Version)> {
        let of_keys = self.keys.iter().filter_map(|row| {
            let Form::General(versions) = &row.form else { return None };
            let element = versions.elements.get(&(Kind::Whole, b""[..].into()))?;
            let orphans = element.edits.as_ref()?.orphans.as_ref()?;
            let value = element.main()?.version;
            Some(orphans.iter().map(move |(name, by)| (row.key(), value, &name[..], *by)))
        });
        of_keys.flatten()
    }
}
