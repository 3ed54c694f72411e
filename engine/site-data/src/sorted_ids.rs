//! The ids of one list, in order. They lie in chunks, because the elements of another site arrive in the
//! middle of the list, where an insert into a single array would move all later ids.

use std::collections::VecDeque;

use squall_site::Name;

/// A position of seven bytes, and the mark of a writer. Nearly all ids are one segment.
pub(crate) type Segment = [u8; 9];

/// A chunk with more ids is split in half.
const CHUNK_IDS_MAX: usize = 1_024;

/// A sorted sequence of ids. The id at an index names the list's element at that index.
#[derive(Clone, Default)]
pub(crate) struct SortedIds {
    /// No chunk is empty, so a search can compare with the last id of each.
    chunks: VecDeque<Chunk>,
    len: usize,
}

#[derive(Clone)]
enum Chunk {
    /// Ids of one segment each, which need no allocations of their own.
    Short(Vec<Segment>),
    /// Ids of any length. A chunk takes this form when it gets its first longer id.
    Long(Vec<Box<[u8]>>),
}

impl Chunk {
    fn len(&self) -> usize {
        match self {
            Chunk::Short(ids) => ids.len(),
            Chunk::Long(ids) => ids.len(),
        }
    }

    fn at(&self, index: usize) -> &[u8] {
        match self {
            Chunk::Short(ids) => &ids[index],
            Chunk::Long(ids) => &ids[index],
        }
    }

    fn iter(&self) -> impl DoubleEndedIterator<Item = &[u8]> {
        (0..self.len()).map(|index| self.at(index))
    }

    fn search(&self, id: &[u8]) -> Result<usize, usize> {
        match self {
            Chunk::Short(ids) => ids.binary_search_by(|other| other[..].cmp(id)),
            Chunk::Long(ids) => ids.binary_search_by(|other| other[..].cmp(id)),
        }
    }

    /// Inserts an id. If the chunk has become too long, this splits off its second half and returns that.
    fn insert(&mut self, index: usize, id: &[u8]) -> Option<Chunk> {
        match (&mut *self, id.try_into()) {
            (Chunk::Short(ids), Ok(segment)) => insert_or_split(ids, index, segment).map(Chunk::Short),
            (Chunk::Long(ids), _) => insert_or_split(ids, index, id.into()).map(Chunk::Long),
            (Chunk::Short(_), Err(_)) => {
                *self = Chunk::Long(self.iter().map(Box::from).collect());
                self.insert(index, id)
            }
        }
    }
}

fn insert_or_split<T>(ids: &mut Vec<T>, index: usize, id: T) -> Option<Vec<T>> {
    // Ids are permanent overhead, so a chunk grows by an eighth where a `Vec` would double.
    if ids.len() == ids.capacity() {
        ids.reserve_exact(ids.len() / 8 + 1);
    }
    ids.insert(index, id);
    if ids.len() <= CHUNK_IDS_MAX {
        return None;
    }
    let second = ids.split_off(CHUNK_IDS_MAX / 2);
    ids.shrink_to_fit();
    Some(second)
}

fn remove_and_shrink<T>(ids: &mut Vec<T>, index: usize) -> T {
    let id = ids.remove(index);
    if ids.len() < ids.capacity() / 2 {
        ids.shrink_to_fit();
    }
    id
}

impl SortedIds {
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &[u8]> {
        self.chunks.iter().flat_map(Chunk::iter)
    }

    pub fn may_have_long_ids(&self) -> bool {
        self.chunks.iter().any(|chunk| matches!(chunk, Chunk::Long(_)))
    }

    /// Finds the chunk of an index, and the index within that chunk. The search begins at the nearer end, so
    /// pushes and pops take constant time.
    fn locate(&self, index: usize) -> Option<(usize, usize)> {
        if index >= self.len {
            return None;
        }
        let mut lens = self.chunks.iter().map(Chunk::len).enumerate();
        if index < self.len / 2 {
            let mut end = 0;
            lens.find_map(|(chunk, len)| {
                end += len;
                if index < end { Some((chunk, index + len - end)) } else { None }
            })
        } else {
            let mut start = self.len;
            lens.rev().find_map(|(chunk, len)| {
                start -= len;
                if index >= start { Some((chunk, index - start)) } else { None }
            })
        }
    }

    pub fn get(&self, index: usize) -> Option<&[u8]> {
        self.locate(index).map(|(chunk, at)| self.chunks[chunk].at(at))
    }

    /// Returns the index of an id, or as the error the index at which it belongs.
    pub fn search(&self, id: &[u8]) -> Result<usize, usize> {
        let chunk = self.chunks.partition_point(|chunk| chunk.at(chunk.len() - 1) < id);
        // The ids before that chunk are counted from the nearer end.
        let before: usize = if chunk < self.chunks.len() / 2 {
            self.chunks.range(..chunk).map(Chunk::len).sum()
        } else {
            self.len - self.chunks.range(chunk..).map(Chunk::len).sum::<usize>()
        };
        let found = self.chunks.get(chunk).map_or(Err(0), |chunk| chunk.search(id));
        found.map(|at| before + at).map_err(|at| before + at)
    }

    /// Inserts an id at `index`, which the caller has to choose so that the ids stay in order.
    pub fn insert(&mut self, index: usize, id: &[u8]) {
        if self.chunks.is_empty() {
            self.chunks = VecDeque::from([Chunk::Short(Vec::new())]);
        }
        let last = self.chunks.len() - 1;
        let (number, at) = self.locate(index).unwrap_or((last, self.chunks[last].len()));
        self.len += 1;
        if let Some(second) = self.chunks[number].insert(at, id) {
            self.chunks.insert(number + 1, second);
        }
    }

    pub fn remove(&mut self, index: usize) -> Option<Name> {
        let (number, at) = self.locate(index)?;
        let id = match &mut self.chunks[number] {
            Chunk::Short(ids) => remove_and_shrink(ids, at)[..].into(),
            Chunk::Long(ids) => remove_and_shrink(ids, at)[..].into(),
        };
        self.len -= 1;
        if self.chunks[number].len() == 0 {
            self.chunks.remove(number);
        }
        Some(id)
    }
}

impl<T: AsRef<[u8]>> FromIterator<T> for SortedIds {
    fn from_iter<I: IntoIterator<Item = T>>(ids: I) -> SortedIds {
        let ids: Vec<T> = ids.into_iter().collect();
        let chunks = ids.chunks(CHUNK_IDS_MAX).map(|ids| {
            let ids = ids.iter().map(T::as_ref);
            if ids.clone().all(|id| id.len() == size_of::<Segment>()) {
                Chunk::Short(ids.map(|id| id.try_into().expect("it is one segment")).collect())
            } else {
                Chunk::Long(ids.map(Box::from).collect())
            }
        });
        SortedIds { chunks: chunks.collect(), len: ids.len() }
    }
}
