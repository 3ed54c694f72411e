//! The fields of a large hash in the order of their expiry times, without a second copy of their names.
//!
//! The time of a field is the stamp of its record in the table. A tree has a member for each stamp, with the time as its
//! score and the fingerprint of the field as its text. Fields that agree in both are *twins*. The members of all
//! twins but the first have a number after the fingerprint, and the nth member stands for the nth twin in the table.

use squall_clock::UnixMs;

use crate::defrag::Defrag;
use crate::table::{Fingerprint, Table};
use crate::zset::Tree;

/// An index of the stamps in a table. Each method has to get that same table.
#[derive(Clone, Default)]
pub(crate) struct ExpiryOrder {
    tree: Tree,
}

impl ExpiryOrder {
    /// Sets or removes the expiry time of a field. A field that does not exist is ignored.
    pub fn set(&mut self, table: &mut Table, field: &[u8], at: Option<UnixMs>) {
        let new = at.map(|at| at.0);
        let Some(old) = table.replace_stamp(field, new).filter(|old| *old != new) else { return };
        let fingerprint = table.fingerprint(field);
        let twins = |stamp| table.stamped_keys(fingerprint, stamp).count();
        if let Some(old) = old {
            // The last member goes, so that the numbers of the remaining twins have no gap.
            let is_removed = with_text(fingerprint, twins(old), |text| self.tree.remove(old as f64, text));
            assert!(is_removed, "each stamp has a member in the tree");
        }
        if let Some(new) = new {
            with_text(fingerprint, twins(new) - 1, |text| self.tree.insert(new as f64, text));
        }
    }

    /// The times as scores. The texts are no names.
    pub fn times(&self) -> &Tree {
        &self.tree
    }

    /// The fields with their times, the earliest first.
    pub fn iter<'a>(&'a self, table: &'a Table) -> impl Iterator<Item = (&'a [u8], UnixMs)> {
        self.tree.iter().map(|(at, text)| {
            let (fingerprint, number) = text.split_first_chunk().expect("a text begins with a fingerprint");
            let number = number.try_into().map_or(0, u32::from_be_bytes);
            let field = table.stamped_keys(Fingerprint(*fingerprint), at as u64).nth(number as usize);
            (field.expect("each member of the tree has a stamp"), UnixMs(at as u64))
        })
    }

    pub fn heap_bytes(&self) -> usize {
        self.tree.heap_bytes()
    }

    pub fn defragment(&mut self, defrag: &mut Defrag) {
        self.tree.defragment(defrag);
    }

    /// Frees a part of a removed order; returns false when nothing is left.
    pub fn free_part(&mut self) -> bool {
        self.tree.pop_leaf()
    }
}

impl std::fmt::Debug for ExpiryOrder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.tree.iter()).finish()
    }
}

/// Calls `action` with the text of the member for the twin with this number.
fn with_text<R>(fingerprint: Fingerprint, number: usize, action: impl FnOnce(&[u8]) -> R) -> R {
    match number {
        0 => action(&fingerprint.0),
        _ => action(&[&fingerprint.0[..], &(number as u32).to_be_bytes()].concat()),
    }
}
