//! The arguments of a request: ranges over one buffer, borrowed ([`Args`]) or kept ([`OwnedArgs`]).

use std::ops::Index;

use crate::ArgReader;

/// Where an argument lies in its buffer. With four bytes per field the ranges of a request fit into one or
/// two cache lines; the parser refuses requests that are too long for that.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ArgRange {
    pub start: u32,
    pub len: u32,
}

impl ArgRange {
    #[inline]
    pub(crate) fn slice_of(self, buffer: &[u8]) -> &[u8] {
        let start = self.start as usize;
        &buffer[start..start + self.len as usize]
    }
}

/// The arguments of one request, beginning with the command's name. It is cheap to copy.
#[derive(Clone, Copy)]
pub struct Args<'a> {
    buffer: &'a [u8],
    ranges: &'a [ArgRange],
}

impl<'a> Args<'a> {
    /// Every range must lie within `buffer`.
    pub fn from_ranges(buffer: &'a [u8], ranges: &'a [ArgRange]) -> Args<'a> {
        Args { buffer, ranges }
    }

    #[inline]
    pub fn len(self) -> usize {
        self.ranges.len()
    }

    pub fn is_empty(self) -> bool {
        self.ranges.is_empty()
    }

    #[inline]
    pub fn get(self, index: usize) -> Option<&'a [u8]> {
        self.ranges.get(index).map(|range| range.slice_of(self.buffer))
    }

    /// The argument at `index`, which must exist: the number of arguments is checked before a command runs.
    #[inline]
    pub fn at(self, index: usize) -> &'a [u8] {
        self.ranges[index].slice_of(self.buffer)
    }

    /// The arguments after the first `count`.
    pub fn skip(self, count: usize) -> Args<'a> {
        Args { buffer: self.buffer, ranges: self.ranges.get(count..).unwrap_or(&[]) }
    }

    /// The first `count` arguments, or all if there are fewer.
    #[inline]
    pub fn first(self, count: usize) -> Args<'a> {
        Args { buffer: self.buffer, ranges: &self.ranges[..count.min(self.ranges.len())] }
    }

    /// Length of the part of the buffer from the first argument to the last.
    #[inline]
    pub fn span_bytes(self) -> usize {
        match self.ranges {
            [first, .., last] => (last.start + last.len).saturating_sub(first.start) as usize,
            [only] => only.len as usize,
            [] => 0,
        }
    }

    /// A reader whose next argument is the one at `index`.
    #[inline]
    pub fn reader_at(self, index: usize) -> ArgReader<'a> {
        ArgReader::new(self, index)
    }

    /// The index of the first argument that is this keyword, in any case.
    pub fn position(self, keyword: &str) -> Option<usize> {
        self.iter().position(|arg| arg.eq_ignore_ascii_case(keyword.as_bytes()))
    }

    pub fn iter(self) -> ArgsIter<'a> {
        ArgsIter { buffer: self.buffer, ranges: self.ranges.iter() }
    }
}

impl Index<usize> for Args<'_> {
    type Output = [u8];
    #[inline]
    fn index(&self, index: usize) -> &[u8] {
        self.at(index)
    }
}

impl<'a> IntoIterator for Args<'a> {
    type Item = &'a [u8];
    type IntoIter = ArgsIter<'a>;
    fn into_iter(self) -> ArgsIter<'a> {
        self.iter()
    }
}

impl std::fmt::Debug for Args<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.iter().map(|arg| arg.escape_ascii().to_string())).finish()
    }
}

#[derive(Clone)]
pub struct ArgsIter<'a> {
    buffer: &'a [u8],
    ranges: std::slice::Iter<'a, ArgRange>,
}

impl<'a> Iterator for ArgsIter<'a> {
    type Item = &'a [u8];
    #[inline]
    fn next(&mut self) -> Option<&'a [u8]> {
        self.ranges.next().map(|range| range.slice_of(self.buffer))
    }
    fn size_hint(&self) -> (usize, Option<usize>) {
        self.ranges.size_hint()
    }
}

impl DoubleEndedIterator for ArgsIter<'_> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.ranges.next_back().map(|range| range.slice_of(self.buffer))
    }
}

impl ExactSizeIterator for ArgsIter<'_> {}

/// Arguments that are kept longer than the read buffer, for a queued command or a blocked client.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct OwnedArgs {
    buffer: Vec<u8>,
    ranges: Vec<ArgRange>,
}

impl OwnedArgs {
    pub fn from_args(args: Args<'_>) -> OwnedArgs {
        OwnedArgs::collect(args.iter())
    }

    pub fn from_slices(args: &[&[u8]]) -> OwnedArgs {
        OwnedArgs::collect(args.iter().copied())
    }

    pub fn as_args(&self) -> Args<'_> {
        Args { buffer: &self.buffer, ranges: &self.ranges }
    }

    /// Replaces the arguments, in the memory of the old ones.
    pub fn copy_from(&mut self, args: Args<'_>) {
        self.clear();
        assert!(args.iter().all(|arg| self.push(arg)), "the arguments of one command have less than 4 GiB");
    }

    /// Drops the arguments, and keeps their memory for the next ones.
    pub fn clear(&mut self) {
        self.buffer.clear();
        self.ranges.clear();
    }

    /// False, and nothing is added, if the arguments would have 4 GiB or more.
    #[inline]
    #[must_use]
    pub fn push(&mut self, arg: &[u8]) -> bool {
        let Ok(end) = u32::try_from(self.buffer.len() + arg.len()) else { return false };
        let start = self.buffer.len() as u32;
        self.ranges.push(ArgRange { start, len: end - start });
        self.buffer.extend_from_slice(arg);
        true
    }

    /// Total length of all arguments.
    pub fn bytes_len(&self) -> usize {
        self.buffer.len()
    }

    fn collect<'a>(args: impl ExactSizeIterator<Item = &'a [u8]> + Clone) -> OwnedArgs {
        let total: usize = args.clone().map(<[u8]>::len).sum();
        assert!(u32::try_from(total).is_ok(), "the arguments of one command have less than 4 GiB");
        let mut buffer = Vec::with_capacity(total);
        let mut ranges = Vec::with_capacity(args.len());
        for arg in args {
            ranges.push(ArgRange { start: buffer.len() as u32, len: arg.len() as u32 });
            buffer.extend_from_slice(arg);
        }
        OwnedArgs { buffer, ranges }
    }
}

impl std::fmt::Debug for OwnedArgs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.as_args().fmt(f)
    }
}
