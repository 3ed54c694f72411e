//! The unstable patches of a string, from APPEND, SETRANGE, SETBIT and BITFIELD.
//!
//! Patches do not commute: if fra and nyc append to one string, each gets the other's bytes after its own. So
//! every site applies patches in the order of their ranks. Each patch keeps what undoes it, and a late one
//! gets its place by undoing the later ones and applying them again.

use super::edits::EDIT_BYTES;
use super::ordered::Ordered;
use super::places::Mark;
use crate::codec::{Put, Reader};
use crate::edit::{Patch, Undo};
use crate::version_vector::VersionVector;

#[derive(Clone, Debug, Default)]
pub(super) struct Patches(Ordered<Applied>);

/// An encoded patch, with what undoes it at this site.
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

    /// Applies the patch, and records anew what undoes it, which depends on the patches before it.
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

    /// Applies a patch as the last one, even if it is late. `string` is `None` for a patch of this site,
    /// which is applied already. Only then does the author's `undo` count.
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

    /// Gives late patches their places in the string, and returns how many patches were applied again.
    pub fn put_in_order(&mut self, string: &mut Vec<u8>) -> usize {
        let Some(first) = self.0.first_misplaced() else { return 0 };
        self.0[first..].iter().rev().for_each(|(_, later)| later.undo(string));
        self.0.sort_from(first).iter_mut().for_each(|(_, patch)| patch.apply(string));
        self.0.len() - first
    }

    /// Puts the list in order without applying anything, for a string that the store does not have.
    pub fn sort(&mut self) {
        self.0.sort_from(self.0.first_misplaced().unwrap_or(self.0.len()));
    }

    /// Makes the `change` of a step, which has no stamp.
    ///
    /// A site sends a step only while it has no unstable patches of the string. So those that the author
    /// `knew` are stable and stay applied, and the step comes before all others.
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

    /// Takes the string back to what it was before all these patches.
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

    /// Decodes the patches. Snapshots are taken between records, so patches that are out of order mean
    /// damage.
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
