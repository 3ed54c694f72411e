//! A cursor over the arguments of a request, for parsing options. Keywords match in any case, and nothing allocates.

use std::marker::PhantomData;

use crate::Args;

/// Arguments that an [`ArgReader`] can read: those of a request, or of a command that was stored.
pub trait ArgList<'a>: Copy {
    fn count(self) -> usize;
    fn arg(self, index: usize) -> Option<&'a [u8]>;
    /// The `len` arguments from `start` on, which must exist.
    fn range(self, start: usize, len: usize) -> Self;
}

impl<'a> ArgList<'a> for Args<'a> {
    #[inline]
    fn count(self) -> usize {
        self.len()
    }
    #[inline]
    fn arg(self, index: usize) -> Option<&'a [u8]> {
        self.get(index)
    }
    fn range(self, start: usize, len: usize) -> Self {
        self.skip(start).first(len)
    }
}

impl<'a> ArgList<'a> for &'a [&'a [u8]] {
    fn count(self) -> usize {
        self.len()
    }
    fn arg(self, index: usize) -> Option<&'a [u8]> {
        self.get(index).copied()
    }
    fn range(self, start: usize, len: usize) -> Self {
        &self[start..start + len]
    }
}

/// The arguments ended before the value of an option.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MissingValue;

/// The arguments that are still to be read. A method that finds no match reads nothing.
#[derive(Clone, Debug)]
pub struct ArgReader<'a, List = Args<'a>> {
    list: List,
    at: usize,
    bytes: PhantomData<&'a [u8]>,
}

impl<'a, List: ArgList<'a>> ArgReader<'a, List> {
    /// A reader whose next argument is the one at `index`.
    #[inline]
    pub fn new(list: List, index: usize) -> Self {
        ArgReader { list, at: index.min(list.count()), bytes: PhantomData }
    }

    /// The index of the next argument.
    pub fn position(&self) -> usize {
        self.at
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.list.count() - self.at
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn rest(&self) -> List {
        self.list.range(self.at, self.len())
    }

    #[inline]
    pub fn peek(&self) -> Option<&'a [u8]> {
        self.list.arg(self.at)
    }

    #[inline]
    pub fn next_arg(&mut self) -> Option<&'a [u8]> {
        self.take_parsed(Some)
    }

    /// Reads an argument that has to be there.
    #[inline]
    pub fn value(&mut self) -> Result<&'a [u8], MissingValue> {
        self.next_arg().ok_or(MissingValue)
    }

    /// Reads `count` arguments that have to be there.
    pub fn values(&mut self, count: usize) -> Result<List, MissingValue> {
        if count > self.len() {
            return Err(MissingValue);
        }
        self.at += count;
        Ok(self.list.range(self.at - count, count))
    }

    /// Reads the next argument if `parse` accepts it.
    #[inline]
    pub fn take_parsed<T>(&mut self, parse: impl FnOnce(&'a [u8]) -> Option<T>) -> Option<T> {
        let parsed = parse(self.peek()?)?;
        self.at += 1;
        Some(parsed)
    }

    /// Reads a keyword, if it comes next.
    #[inline]
    pub fn take(&mut self, keyword: &str) -> bool {
        self.take_parsed(|arg| arg.eq_ignore_ascii_case(keyword.as_bytes()).then_some(())).is_some()
    }

    /// Reads a keyword only if at least `values` arguments follow it. These stay unread.
    #[inline]
    pub fn take_before(&mut self, keyword: &str, values: usize) -> bool {
        self.len() > values && self.take(keyword)
    }

    /// Reads a keyword and its value, if both come next.
    #[inline]
    pub fn take_value(&mut self, keyword: &str) -> Option<&'a [u8]> {
        if self.take_before(keyword, 1) { self.next_arg() } else { None }
    }

    /// Reads one of several keywords, and returns its meaning.
    #[inline]
    pub fn take_one_of<T: Copy>(&mut self, keywords: &[(&str, T)]) -> Option<T> {
        self.take_parsed(|arg| one_of(arg, keywords))
    }
}

/// The meaning of the keyword that `arg` is.
#[inline]
pub fn one_of<T: Copy>(arg: &[u8], keywords: &[(&str, T)]) -> Option<T> {
    keywords.iter().find(|(keyword, _)| arg.eq_ignore_ascii_case(keyword.as_bytes())).map(|found| found.1)
}
