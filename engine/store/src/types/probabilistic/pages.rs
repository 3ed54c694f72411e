//! A fixed number of cells, all of them zero or empty at first, in pages that clones share until one of them writes. A page
//! to which nothing was written takes no memory yet, but is counted: a few items can write to all pages.

use std::ops::Range;
use std::sync::Arc;

use bytes::BytesMut;

use crate::Defrag;
use crate::allocation::{Buffer, arc_bytes};
use crate::digest::Mixer;
use crate::rdb::{put_module_string, put_module_string_start};

/// With the counters of its `Arc`, a page fills a size class.
const PAGE_BYTES: usize = 8 * 1024 - 16;
/// So much is written to a file, and mixed into a digest, at a time.
const PIECE_BYTES: usize = 16 * 1024;
/// Pages that are freed at a time.
const FREED_PAGES: usize = 128;

type Page<T> = Option<Arc<[T]>>;

#[derive(Clone)]
pub struct Pages<T = u8> {
    pages: Vec<Page<T>>,
    len: usize,
}

impl<T: Clone + Default> Pages<T> {
    pub const PAGE_LEN: usize = PAGE_BYTES / size_of::<T>();
    const PIECE_LEN: usize = 1 << (PIECE_BYTES / size_of::<T>()).ilog2();

    pub fn empty(len: usize) -> Pages<T> {
        Pages { pages: vec![None; len.div_ceil(Self::PAGE_LEN)], len }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    /// Memory on the heap once all pages are written to, without what cells point to. Shared memory counts for each owner.
    pub fn heap_bytes(&self) -> usize {
        let page_bytes = |len: usize| if len == 0 { 0 } else { arc_bytes(len * size_of::<T>()) };
        self.pages.buffer_bytes()
            + self.len / Self::PAGE_LEN * page_bytes(Self::PAGE_LEN)
            + page_bytes(self.len % Self::PAGE_LEN)
    }

    /// The size of the pages that take no memory yet.
    pub fn unwritten_bytes(&self) -> usize {
        self.pages.iter().filter(|page| page.is_none()).count() * PAGE_BYTES
    }

    /// `visit` gets the cells of each page that no clone shares.
    pub fn defragment(&mut self, defrag: &mut Defrag, mut visit: impl FnMut(&mut [T], &mut Defrag)) {
        defrag.vec(&mut self.pages);
        defrag.each(&mut self.pages, |page, defrag| {
            let Some(page) = page else { return };
            defrag.arc_slice(page);
            Arc::get_mut(page).into_iter().for_each(|cells| visit(cells, defrag));
        });
    }

    /// The cell, if anything was written to its page.
    #[inline]
    pub fn get(&self, at: usize) -> Option<&T> {
        self.pages[at / Self::PAGE_LEN].as_ref().map(|page| &page[at % Self::PAGE_LEN])
    }

    #[inline]
    pub fn get_mut(&mut self, at: usize) -> &mut T {
        &mut self.page_mut(at / Self::PAGE_LEN)[at % Self::PAGE_LEN]
    }

    /// All cells of the pages that were written to, with their numbers.
    pub fn written(&self) -> impl Iterator<Item = (usize, &T)> {
        let pages = self.pages.iter().enumerate();
        let pages = pages.filter_map(|(number, page)| Some((number * Self::PAGE_LEN, page.as_ref()?)));
        pages
            .flat_map(|(first, page)| page.iter().enumerate().map(move |(index, cell)| (first + index, cell)))
    }

    /// Frees some pages; returns false if there are none left.
    pub fn free_part(&mut self) -> bool {
        self.pages.truncate(self.pages.len().saturating_sub(FREED_PAGES));
        !self.pages.is_empty()
    }

    /// How many pieces all cells are written in.
    pub fn pieces(&self) -> usize {
        self.len.div_ceil(Self::PIECE_LEN).max(1)
    }

    /// The cells of a piece.
    pub fn piece(&self, number: usize) -> Range<usize> {
        number * Self::PIECE_LEN..((number + 1) * Self::PIECE_LEN).min(self.len)
    }

    /// The cells of a page, if anything was written to it.
    pub(super) fn page(&self, number: usize) -> Option<&[T]> {
        self.pages[number].as_deref()
    }

    fn page_len(&self, number: usize) -> usize {
        Self::PAGE_LEN.min(self.len - number * Self::PAGE_LEN)
    }

    #[inline]
    fn page_mut(&mut self, number: usize) -> &mut [T] {
        if self.pages[number].is_none() {
            self.create_page(number);
        }
        Arc::make_mut(self.pages[number].as_mut().expect("it was just created"))
    }

    /// The cells are collected straight into the `Arc`, since a `Vec` would have to be copied there.
    #[cold]
    fn create_page(&mut self, number: usize) {
        self.pages[number] = Some((0..self.page_len(number)).map(|_| T::default()).collect());
    }
}

impl Pages {
    pub fn from_bytes(bytes: &[u8]) -> Pages {
        let mut pages = Pages::empty(bytes.len());
        pages.write(0, bytes);
        pages
    }

    /// Adds bytes behind the last page, which has to be whole.
    pub(super) fn append(&mut self, bytes: &[u8]) {
        let at = self.len;
        self.len += bytes.len();
        self.pages.resize(self.len.div_ceil(Self::PAGE_LEN), None);
        self.write(at, bytes);
    }

    pub(super) fn shrunk(mut self) -> Pages {
        self.pages.shrink_to_fit();
        self
    }

    #[inline]
    pub fn byte(&self, at: usize) -> u8 {
        self.get(at).copied().unwrap_or(0)
    }

    /// A number of four bytes, of which it has `index` before it.
    #[inline]
    pub fn word(&self, index: usize) -> u32 {
        let at = index * 4;
        self.pages[at / Self::PAGE_LEN].as_ref().map_or(0, |page| {
            u32::from_le_bytes(
                *page[at % Self::PAGE_LEN..].first_chunk().expect("no page ends within a word"),
            )
        })
    }

    #[inline]
    pub fn set_word(&mut self, index: usize, word: u32) {
        let at = index * 4;
        self.page_mut(at / Self::PAGE_LEN)[at % Self::PAGE_LEN..][..4].copy_from_slice(&word.to_le_bytes());
    }

    /// Appends a part to `out`.
    pub fn read(&self, range: Range<usize>, out: &mut Vec<u8>) {
        let mut at = range.start;
        while at < range.end {
            let end = range.end.min((at / Self::PAGE_LEN + 1) * Self::PAGE_LEN);
            match &self.pages[at / Self::PAGE_LEN] {
                Some(page) => out.extend_from_slice(&page[at % Self::PAGE_LEN..][..end - at]),
                None => out.resize(out.len() + end - at, 0),
            }
            at = end;
        }
    }

    /// Overwrites the bytes from `at` on.
    pub fn write(&mut self, mut at: usize, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let within = at % Self::PAGE_LEN;
            let (part, rest) = bytes.split_at(bytes.len().min(Self::PAGE_LEN - within));
            let number = at / Self::PAGE_LEN;
            match self.pages[number] {
                None if part.iter().all(|byte| *byte == 0) => {}
                None if part.len() == self.page_len(number) => self.pages[number] = Some(part.into()),
                _ => self.page_mut(number)[within..][..part.len()].copy_from_slice(part),
            }
            (at, bytes) = (at + part.len(), rest);
        }
    }

    /// Writes a piece of all the bytes, which are one string of a module.
    pub fn put_piece(&self, number: usize, out: &mut BytesMut, compressed: bool) {
        let mut bytes = Vec::new();
        self.read(self.piece(number), &mut bytes);
        put_string_piece(number, (self.pieces(), self.len), &bytes, out, compressed);
    }

    pub fn mix_into(&self, digest: &mut Mixer) {
        let mut bytes = Vec::new();
        for number in 0..self.len.div_ceil(Self::PIECE_LEN) {
            bytes.clear();
            self.read(self.piece(number), &mut bytes);
            digest.mix(&bytes);
        }
    }
}

/// Writes a piece of a module's string that has so many pieces and bytes.
pub fn put_string_piece(
    number: usize,
    (pieces, len): (usize, usize),
    bytes: &[u8],
    out: &mut BytesMut,
    compressed: bool,
) {
    if pieces == 1 {
        return put_module_string(out, bytes, compressed);
    }
    if number == 0 {
        put_module_string_start(out, len);
    }
    out.extend_from_slice(bytes);
}

/// Pages are equal if their cells are, whether written to or not.
impl<T: Clone + Default + PartialEq> PartialEq for Pages<T> {
    fn eq(&self, other: &Pages<T>) -> bool {
        let is_empty = |page: &[T]| page.iter().all(|cell| *cell == T::default());
        let is_equal = |(one, other): (&Page<T>, &Page<T>)| match (one, other) {
            (Some(one), Some(other)) => Arc::ptr_eq(one, other) || one == other,
            (Some(page), None) | (None, Some(page)) => is_empty(page),
            (None, None) => true,
        };
        self.len == other.len && self.pages.iter().zip(&other.pages).all(is_equal)
    }
}
