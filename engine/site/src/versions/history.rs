//! Carries an edit from a value to a copy that has taken its place (operational transformation). The edit first passes
//! the edits that the value had when it was copied, and then those that the copy has got since.

use super::edits::Done;
use super::element::Element;
use super::patches::Patches;
use super::places::{Mark, Place, Target};
use crate::codec::Reader;
use crate::edit::{Edit, Number, Operation, Segment, Stamp};
use crate::version_vector::{Version, VersionVector};

/// The edits of a value that are not stable, without the value.
#[derive(Clone, Debug, Default)]
pub struct EditHistory {
    root: Place,
    patches: Patches,
}

/// The indexes in the path at which an edit is shown. `None` if it changes nothing.
struct Indexes(Option<Vec<usize>>);

impl Indexes {
    fn take(&mut self, path: &[Segment<'_>]) {
        let index = |it: &Segment<'_>| if let Segment::FromEnd(behind) = it { Some(*behind) } else { None };
        self.0 = Some(path.iter().filter_map(index).collect());
    }
}

impl Target for Indexes {
    fn edit(&mut self, edit: &Edit<'_>) -> bool {
        self.take(&edit.path);
        true
    }

    fn number(&self, _: &[Segment<'_>], from: Number) -> Option<Number> {
        Some(from)
    }

    fn set_number(&mut self, path: &[Segment<'_>], _: Number) {
        self.take(path);
    }
}

impl EditHistory {
    pub fn is_empty(&self) -> bool {
        self.root.is_empty() && self.patches.is_empty()
    }

    /// Merges an edit by the usual rules. Returns it as an author who had seen all others would have made it, or `None`
    /// if it is void.
    pub fn merge(
        &mut self,
        bytes: &[u8],
        (stamp, version): (Stamp, Version),
        knew: &VersionVector,
    ) -> Option<Vec<u8>> {
        let (mut edit, mark) = (Edit::read(bytes)?, Mark { stamp, version, period: 0 });
        match edit.operation {
            Operation::Patch(patch, undo) => {
                self.patches.add(mark, (patch, undo), None);
                self.patches.sort();
                return Some(self.patches.transform((patch, undo), mark.rank(), &|by| knew.has(by)));
            }
            Operation::Emptied(_) => return Some(bytes.to_vec()),
            _ => {}
        }
        let mut shown = Indexes(None);
        self.root.merge(edit.clone(), mark, knew, &mut shown);
        let items = edit.path.iter_mut().filter(|it| matches!(it, Segment::FromEnd(_)));
        items.zip(shown.0?).for_each(|(segment, behind)| *segment = Segment::FromEnd(behind));
        Some(edit.to_bytes())
    }

    /// The same without merging it, for an author who `knew` any set of batches.
    pub fn transform(
        &self,
        edit: &[u8],
        by: (Stamp, Version),
        knew: &dyn Fn(Version) -> bool,
    ) -> Option<Vec<u8>> {
        transform((&self.root, &self.patches), edit, by, knew)
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        let mut root = self.root.clone();
        root.put_in_order(&mut Vec::new(), &mut Done);
        root.write(out);
        self.patches.write(out);
    }

    pub fn read(from: &mut Reader<'_>) -> Option<EditHistory> {
        Some(EditHistory { root: Place::read(from, 0)?, patches: Patches::read(from)? })
    }
}

impl Element {
    pub fn history(&self) -> EditHistory {
        let edits = self.edits.as_ref();
        edits.map(|it| EditHistory { root: it.root.clone(), patches: it.patches.clone() }).unwrap_or_default()
    }

    /// Whether a member that no edit has added has been edited.
    pub fn has_edits_within(&self, path: &[Segment<'_>]) -> bool {
        self.edits
            .as_ref()
            .and_then(|it| it.root.member(path))
            .is_some_and(|it| it.born.is_none() && !it.is_empty())
    }

    /// See [`EditHistory::transform`].
    pub fn transform(
        &self,
        edit: &[u8],
        by: (Stamp, Version),
        knew: &dyn Fn(Version) -> bool,
    ) -> Option<Vec<u8>> {
        match &self.edits {
            Some(edits) => transform((&edits.root, &edits.patches), edit, by, knew),
            None => Some(edit.to_vec()),
        }
    }
}

fn transform(
    (root, patches): (&Place, &Patches),
    bytes: &[u8],
    (stamp, version): (Stamp, Version),
    knew: &dyn Fn(Version) -> bool,
) -> Option<Vec<u8>> {
    let (edit, rank) = (Edit::read(bytes)?, (stamp, version.writer));
    match edit.operation {
        Operation::Patch(patch, undo) => Some(patches.transform((patch, undo), rank, knew)),
        Operation::Emptied(_) | Operation::Commuting(_) => Some(bytes.to_vec()),
        _ => root.transform(edit, rank, knew).map(|edit| edit.to_bytes()),
    }
}
