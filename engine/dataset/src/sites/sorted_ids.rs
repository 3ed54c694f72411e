//! The ids of one list, in order. They lie in chunks, since the elements of another site arrive in the middle.

use std::collections::VecDeque;

/// A position of seven bytes, and the mark of a writer.
pub(super) type Id = [u8; 9];

const CHUNK_IDS_MAX: usize = 1_024;

#[derive(Clone, Default)]
pub(super) struct SortedIds {
    /// None is empty.
    chunks: VecDeque<Vec<Id>>,
    len: usize,
}

impl SortedIds {
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Id> {
        self.chunks.iter().flatten()
    }

    /// The chunk of an index, and the index within it.
    fn locate(&self, index: usize) -> Option<(usize, usize)> {
        let mut lens = self.chunks.iter().map(Vec::len).enumerate();
        let (mut start, mut end) = (0, self.len);
        match index < self.len / 2 {
            true => lens.find_map(|(chunk, len)| {
                start += len;
                (index < start).then(|| (chunk, index + len - start))
            }),
            false => lens.rev().filter(|_| index < self.len).find_map(|(chunk, len)| {
                end -= len;
                (index >= end).then(|| (chunk, index - end))
            }),
        }
    }

    pub fn get(&self, index: usize) -> Option<Id> {
        self.locate(index).map(|(chunk, at)| self.chunks[chunk][at])
    }

    /// Its index, or where it belongs.
    pub fn search(&self, id: &Id) -> Result<usize, usize> {
        let chunk = self.chunks.partition_point(|chunk| chunk.last() < Some(id));
        let before = match chunk < self.chunks.len() / 2 {
            true => self.chunks.range(..chunk).map(Vec::len).sum(),
            false => self.len - self.chunks.range(chunk..).map(Vec::len).sum::<usize>(),
        };
        let found = self.chunks.get(chunk).map_or(Err(0), |chunk| chunk.binary_search(id));
        found.map(|at| before + at).map_err(|at| before + at)
    }

    pub fn insert(&mut self, index: usize, id: Id) {
        if self.chunks.is_empty() {
            self.chunks = VecDeque::from([Vec::new()]);
        }
        let last = self.chunks.len() - 1;
        let (number, at) = self.locate(index).unwrap_or((last, self.chunks[last].len()));
        let chunk = &mut self.chunks[number];
        // A chunk grows by an eighth, where a `Vec` would double.
        if chunk.len() == chunk.capacity() {
            chunk.reserve_exact(chunk.len() / 8 + 1);
        }
        chunk.insert(at, id);
        self.len += 1;
        if chunk.len() > CHUNK_IDS_MAX {
            let second = chunk.split_off(CHUNK_IDS_MAX / 2);
            chunk.shrink_to_fit();
            self.chunks.insert(number + 1, second);
        }
    }

    pub fn remove(&mut self, index: usize) -> Option<Id> {
        let (number, at) = self.locate(index)?;
        let chunk = &mut self.chunks[number];
        let id = chunk.remove(at);
        self.len -= 1;
        if chunk.is_empty() {
            self.chunks.remove(number);
        } else if chunk.len() < chunk.capacity() / 2 {
            chunk.shrink_to_fit();
        }
        Some(id)
    }
}

impl FromIterator<Id> for SortedIds {
    fn from_iter<I: IntoIterator<Item = Id>>(ids: I) -> SortedIds {
        let ids: Vec<Id> = ids.into_iter().collect();
        SortedIds { chunks: ids.chunks(CHUNK_IDS_MAX).map(<[Id]>::to_vec).collect(), len: ids.len() }
    }
}
