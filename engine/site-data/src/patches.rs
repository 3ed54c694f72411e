//! The effects of the commands that change a part of a string: APPEND, SETRANGE, SETBIT and BITFIELD.
//!
//! They travel as patches, which every site applies in the order of their stamps. A patch of a missing key
//! follows an empty string that is united with concurrent ones, so that the patches of all sites count.

use squall_dataset::edits::IntegerWrite;
use squall_site::{Content, Key, Kind, Merging, Operation, Patch, Step, Undo};

use crate::author::Author;

impl Author<'_> {
    /// Writes the effect of APPEND, SETRANGE or SETBIT. `undo` is `None` if the key was missing.
    ///
    /// A site of the release before the eighth protocol sends a short bitmap whole, which would replace the
    /// value that a concurrent patch belongs to. So beside such a site this one does the same, and the two
    /// bitmaps are united. The exception is a bit that is cleared beside a tentative expiry:
    ///
    /// 1. A bitmap with bit 3 expires at nyc, while fra prolongs it.
    /// 2. nyc creates the key again, and then clears bit 3.
    /// 3. The replay unites nyc's bitmap with the old one. If nyc had sent only its result, bit 3 would be
    ///    set again.
    pub(crate) fn patched(&mut self, key: Key<'_>, patch: Patch<'_>, undo: Option<Undo<'_>>) -> Option<()> {
        let is_long = undo.is_some_and(|undo| undo.len > Step::NUMBER_BYTES_MAX);
        let clears_beside_expired =
            matches!(patch, Patch::Bit(_, false)) && self.shared.state.versions.has_tentative_expiry(key);
        let unites = undo.is_none() || !is_long && self.has_earlier_release() && !clears_beside_expired;
        match patch {
            Patch::Bit(bit, true) if is_long && self.step(key, Kind::String, b"", Step::SetBit(bit)) => {}
            Patch::Bit(..) if unites || !self.is_upgraded() => self.value_changed(key, Merging::Bits)?,
            _ if self.is_upgraded() => self.patch(key, patch, undo),
            _ => self.value_changed(key, Merging::Newest)?,
        }
        Some(())
    }

    /// Writes the effects of BITFIELD. `len` is that of the string before it, and `None` if the key was missing.
    pub(crate) fn integers_written(
        &mut self,
        key: Key<'_>,
        writes: &[IntegerWrite],
        mut len: Option<usize>,
    ) -> Option<()> {
        if self.has_earlier_release() {
            return self.value_changed(key, Merging::Newest);
        }
        for &IntegerWrite { bit, width, number, adds, ref old_bytes } in writes {
            let patch =
                Patch::Integer { bit: bit.try_into().ok()?, width: width as u8, number: number as u64, adds };
            let first = bit as usize / 8;
            let undo = |len: usize| Undo {
                len,
                overwritten: &old_bytes[..len.saturating_sub(first).min(old_bytes.len())],
            };
            self.patch(key, patch, len.map(undo));
            len = len.max(Some(first + old_bytes.len()));
        }
        Some(())
    }

    fn patch(&mut self, key: Key<'_>, patch: Patch<'_>, undo: Option<Undo<'_>>) {
        if undo.is_none() {
            self.put(key, Kind::String, b"", &Content::default(), Merging::Bits);
        }
        let undo = undo.unwrap_or(Undo { len: 0, overwritten: b"" });
        self.edit_element(key, Kind::String, b"", Operation::Patch(patch, undo));
    }
}
