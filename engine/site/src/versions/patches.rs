//! The patches of a string that are not stable. Every site applies them in the order of their stamps: one that comes
//! late is applied after the later ones were undone.

use super::places::Mark;
use crate::codec::{Put, Reader};
use crate::edit::{Patch, Undo};
use crate::version_vector::VersionVector;

#[derive(Clone, Debug, Default)]
pub(super) struct Patches(Vec<Applied>);

#[derive(Clone, Debug)]
struct Applied {
    mark: Mark,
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

    /// `string` is `None` for a patch of this site, which is applied already.
    pub fn add(&mut self, mark: Mark, (patch, undo): (Patch<'_>, Undo<'_>), string: Option<&mut Vec<u8>>) {
        let (at, mut bytes) = (self.0.partition_point(|other| other.mark.rank() <= mark.rank()), Vec::new());
        patch.write(&mut bytes);
        let (len_before, overwritten) = (undo.len, undo.overwritten.to_vec());
        self.0.insert(at, Applied { mark, patch: bytes.into(), len_before, overwritten });
        if let Some(string) = string {
            self.0[at + 1..].iter().rev().for_each(|later| later.undo(string));
            self.0[at..].iter_mut().for_each(|patch| patch.apply(string));
        }
    }

    /// A change without a stamp. Its author had seen only stable patches, so it comes before all others.
    pub fn add_first(
        &mut self,
        knew: &VersionVector,
        string: &mut Vec<u8>,
        change: impl FnOnce(&mut Vec<u8>),
    ) {
        self.drop_while(|mark| knew.has(mark.version));
        self.undo(string);
        change(string);
        self.0.iter_mut().for_each(|patch| patch.apply(string));
    }

    pub fn undo(&self, string: &mut Vec<u8>) {
        self.0.iter().rev().for_each(|patch| patch.undo(string));
    }

    pub fn drop_while(&mut self, is_stable: impl Fn(&Mark) -> bool) {
        self.0.drain(..self.0.iter().take_while(|patch| is_stable(&patch.mark)).count());
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        out.list(&self.0, |out, applied| {
            applied.mark.write(out);
            out.string(&applied.patch);
            out.number(applied.len_before as u64);
            out.string(&applied.overwritten);
        });
    }

    pub fn read(from: &mut Reader<'_>) -> Option<Patches> {
        let applied = |from: &mut Reader<'_>| {
            let (mark, patch) = (Mark::read(from)?, from.string()?.into());
            Some(Applied { mark, patch, len_before: from.index()?, overwritten: from.string()?.to_vec() })
        };
        from.list(applied).map(Patches)
    }
}
