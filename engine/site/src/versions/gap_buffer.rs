//! A sequence in which an insert takes time only for its distance from the previous one, and none at the end.

use std::collections::VecDeque;

#[derive(Clone, Debug)]
pub(super) struct GapBuffer<T> {
    before: Vec<T>,
    behind: VecDeque<T>,
}

impl<T> Default for GapBuffer<T> {
    fn default() -> GapBuffer<T> {
        Vec::new().into()
    }
}

impl<T> From<Vec<T>> for GapBuffer<T> {
    fn from(before: Vec<T>) -> GapBuffer<T> {
        GapBuffer { before, behind: VecDeque::new() }
    }
}

impl<T> GapBuffer<T> {
    pub fn len(&self) -> usize {
        self.before.len() + self.behind.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The item before the gap with this index. The first gap has none.
    pub fn before(&self, gap: usize) -> Option<&T> {
        let index = gap.checked_sub(1)?;
        self.before.get(index).or_else(|| self.behind.get(index - self.before.len()))
    }

    pub fn before_mut(&mut self, gap: usize) -> Option<&mut T> {
        match gap.checked_sub(self.before.len() + 1) {
            Some(index) => self.behind.get_mut(index),
            None => self.before.get_mut(gap.checked_sub(1)?),
        }
    }

    pub fn insert(&mut self, gap: usize, item: T) {
        if gap == self.len() && !self.behind.is_empty() {
            return self.behind.push_back(item);
        }
        match gap.checked_sub(self.before.len()) {
            Some(count) => self.before.extend(self.behind.drain(..count)),
            None => self.before.drain(gap..).rev().for_each(|item| self.behind.push_front(item)),
        }
        self.before.push(item);
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &T> {
        self.before.iter().chain(&self.behind)
    }

    pub fn iter_mut(&mut self) -> impl DoubleEndedIterator<Item = &mut T> {
        self.before.iter_mut().chain(&mut self.behind)
    }

    pub fn into_items(self) -> impl Iterator<Item = T> {
        self.before.into_iter().chain(self.behind)
    }
}
