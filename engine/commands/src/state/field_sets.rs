//! The lists of fields that a client has prepared with HIMPORT.

use std::collections::BTreeMap;

use squall_base::allocation::btree_bytes;

/// The lists of fields that a client has prepared, by their names.
#[derive(Default)]
pub struct FieldSets {
    pub(crate) by_name: BTreeMap<Vec<u8>, FieldSet>,
    /// The memory of the lists and their names.
    pub(crate) set_bytes: usize,
}

impl FieldSets {
    #[inline]
    pub fn heap_bytes(&self) -> usize {
        self.set_bytes + btree_bytes::<Vec<u8>, FieldSet>(self.by_name.len())
    }

    /// Each name, with its fields in the order in which the client has named them.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], Vec<&[u8]>)> {
        self.by_name.iter().map(|(name, set)| {
            let mut fields: Vec<_> = set.fields.iter().collect();
            fields.sort_by_key(|(_, place)| *place);
            (name.as_slice(), fields.into_iter().map(|(field, _)| field.as_slice()).collect())
        })
    }

    pub(crate) fn remove(&mut self, name: &[u8]) -> bool {
        self.by_name.remove(name).inspect(|set| self.set_bytes -= set.heap_bytes).is_some()
    }
}

/// A list of fields.
pub(crate) struct FieldSet {
    /// With its name.
    pub(crate) heap_bytes: usize,
    /// In the order of the hashes that are made of it: by their length, then by their bytes. Each has the place of its
    /// value in the client's order.
    pub(crate) fields: Vec<(Vec<u8>, usize)>,
}
