//! An index of items by the batch that has brought them.
//!
//! An author has seen a prefix of each writer's batches. So one binary search for each writer divides the
//! items into those within a causal context and those beyond it.

use crate::version_vector::{Version, VersionVector, Writer};

/// The number of a batch, and its item.
type Row<T> = (u64, T);

/// For each writer, its items in the order of its batches. The writers are sorted.
#[derive(Clone, Debug, Default)]
pub(super) struct ByWriter<T>(Vec<(Writer, Vec<Row<T>>)>);

/// The entry of `writer` in a short list that is sorted by writer. A missing entry is added.
pub(super) fn entry_of<T: Default>(list: &mut Vec<(Writer, T)>, writer: Writer) -> &mut T {
    let at = list.binary_search_by_key(&writer, |it| it.0).unwrap_or_else(|at| {
        // Most lists never get a second writer, and each key with a history has several lists.
        list.reserve_exact(1);
        list.insert(at, (writer, T::default()));
        at
    });
    &mut list[at].1
}

impl<T> ByWriter<T> {
    /// The rows of one writer. The caller has to keep them in the order of their batches.
    pub fn rows_of(&mut self, writer: Writer) -> &mut Vec<Row<T>> {
        entry_of(&mut self.0, writer)
    }

    /// Adds an item of the batch `by`. Each writer's items have to come in the order of its batches.
    pub fn push(&mut self, by: Version, item: T) {
        self.rows_of(by.writer).push((by.number, item));
    }

    pub fn len(&self) -> usize {
        self.0.iter().map(|(_, rows)| rows.len()).sum()
    }

    /// For each writer, the last item that an author who `knew` these batches had seen.
    pub fn last_known(&self, knew: &VersionVector) -> impl Iterator<Item = &T> {
        self.split(knew).filter_map(|(known, _)| Some(&known.last()?.1))
    }

    /// For each writer, the rows that an author who `knew` these batches had not seen.
    pub fn unknown(&self, knew: &VersionVector) -> impl Iterator<Item = &[Row<T>]> {
        self.split(knew).map(|(_, unknown)| unknown)
    }

    /// For each writer, the rows within the causal context and those beyond it.
    fn split(&self, knew: &VersionVector) -> impl Iterator<Item = (&[Row<T>], &[Row<T>])> {
        self.0.iter().map(|(writer, rows)| {
            let last = knew.of(*writer);
            rows.split_at(rows.partition_point(|(number, _)| *number <= last))
        })
    }
}
