//! Items that belong to batches, for finding those that an author had seen.

use crate::version_vector::{Version, VersionVector, Writer};

/// The number of a batch, and its item.
type Row<T> = (u64, T);

#[derive(Clone, Debug, Default)]
pub(super) struct ByWriter<T>(Vec<(Writer, Vec<Row<T>>)>);

/// The value of `writer` in a short sorted list.
pub(super) fn entry_of<T: Default>(list: &mut Vec<(Writer, T)>, writer: Writer) -> &mut T {
    let at = list.binary_search_by_key(&writer, |it| it.0).unwrap_or_else(|at| {
        list.insert(at, (writer, T::default()));
        at
    });
    &mut list[at].1
}

impl<T> ByWriter<T> {
    pub fn rows_of(&mut self, writer: Writer) -> &mut Vec<Row<T>> {
        entry_of(&mut self.0, writer)
    }

    /// Each writer's items come in the order of its batches.
    pub fn push(&mut self, by: Version, item: T) {
        self.rows_of(by.writer).push((by.number, item));
    }

    pub fn len(&self) -> usize {
        self.0.iter().map(|(_, rows)| rows.len()).sum()
    }

    /// Of each writer, the last item that an author had seen.
    pub fn last_known(&self, knew: &VersionVector) -> impl Iterator<Item = &T> {
        self.split(knew).filter_map(|(known, _)| Some(&known.last()?.1))
    }

    /// Of each writer, those that the author had not seen.
    pub fn unknown(&self, knew: &VersionVector) -> impl Iterator<Item = &[Row<T>]> {
        self.split(knew).map(|(_, unknown)| unknown)
    }

    fn split(&self, knew: &VersionVector) -> impl Iterator<Item = (&[Row<T>], &[Row<T>])> {
        self.0.iter().map(|(writer, rows)| {
            let last = knew.of(*writer);
            rows.split_at(rows.partition_point(|(number, _)| *number <= last))
        })
    }
}
