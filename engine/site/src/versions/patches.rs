//! The patches of a string that are not stable. Every site applies them in the order of their stamps: one that comes
//! late is applied after the later ones were undone.

use super::edits::EDIT_BYTES;
use super::ordered::Ordered;
use super::places::Mark;
use crate::codec::{Put, Reader};
use crate::edit::{Patch, Undo};
use crate::version_vector::VersionVector;

#[derive(Clone, Debug, Default)]
pub(super) struct Patches(Ordered<Applied>);

#[derive(Clone, Debug)]
struct Applied {
    patch: Box<[u8]>,
    len_before: usize,
    overwritten: Vec<u8>,
}

impl Applied {
    fn undo(&self, string: &mut Vec<u8>) {
        if let Some(patch) = Patch::read(&mut Reader(&self.patch)) {
            patch.undo(string, Undo { len: self.len_before, overwritten: &self.overwritten });
        }
    }

    fn apply(&mut self, string: &mut Vec<u8>) {
        if let Some(patch) = Patch::read(&mut Reader(&self.patch)) {
            let Undo { len, overwritten } = patch.undo_for(string);
            self.len_before = len;
            overwritten.clone_into(&mut self.overwritten);
            patch.apply(string);
        }
    }
}

impl Patches {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn is_in_order(&self) -> bool {
        self.0.is_in_order()
    }

    pub fn memory_bytes(&self) -> usize {
        self.0.iter().map(|(_, it)| EDIT_BYTES + it.patch.len() + it.overwritten.len()).sum()
    }

    /// `string` is `None` for a patch of this site, which is applied already.
    pub fn add(&mut self, mark: Mark, (patch, undo): (Patch<'_>, Undo<'_>), string: Option<&mut Vec<u8>>) {
        let mut bytes = Vec::new();
        patch.write(&mut bytes);
        let overwritten = undo.overwritten.to_vec();
        let mut applied = Applied { patch: bytes.into(), len_before: undo.len, overwritten };
        if let Some(string) = string {
            applied.apply(string);
        }
        self.0.push(mark, applied);
    }

    /// Returns how many patches were applied again.
    pub fn put_in_order(&mut self, string: &mut Vec<u8>) -> usize {
        let Some(first) = self.0.first_misplaced() else { return 0 };
        self.0[first..].iter().rev().for_each(|(_, later)| later.undo(string));
        self.0.sort_from(first).iter_mut().for_each(|(_, patch)| patch.apply(string));
        self.0.len() - first
    }

    /// For a string that is not here.
    pub fn sort(&mut self) {
        self.0.sort_from(self.0.first_misplaced().unwrap_or(self.0.len()));
    }

    /// A change without a stamp. Its author had seen only stable patches, so it comes before all others.
    pub fn add_first(
        &mut self,
        knew: &VersionVector,
        string: &mut Vec<u8>,
        change: impl FnOnce(&mut Vec<u8>),
    ) {
        self.put_in_order(string);
        self.drop_while(|mark| knew.has(mark.version));
        self.undo(string);
        change(string);
        self.0.sort_from(0).iter_mut().for_each(|(_, patch)| patch.apply(string));
    }

    pub fn undo(&self, string: &mut Vec<u8>) {
        self.0.iter().rev().for_each(|(_, patch)| patch.undo(string));
    }

    pub fn drop_while(&mut self, is_stable: impl Fn(&Mark) -> bool) {
        self.0.drop_while(is_stable);
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        out.list(self.0.iter(), |out, (mark, applied)| {
            mark.write(out);
            out.string(&applied.patch);
            out.number(applied.len_before as u64);
            out.string(&applied.overwritten);
        });
    }

    pub fn read(from: &mut Reader<'_>) -> Option<Patches> {
        let mut patches = Ordered::default();
        for _ in 0..from.number()? {
            let mark = Mark::read(from)?;
            let patch = from.string()?.into();
            patches.push(
                mark,
                Applied { patch, len_before: from.index()?, overwritten: from.string()?.to_vec() },
            );
        }
        patches.is_in_order().then_some(Patches(patches))
    }
}
