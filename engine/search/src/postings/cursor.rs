//! A place in a list of documents, with the documents of its block decoded.

use super::Postings;
use super::block::{BLOCK, Block};

/// The document after the last one.
pub const END: u32 = u32::MAX;

pub struct Cursor<'p> {
    postings: &'p Postings,
    document: u32,
    at: usize,
    count: usize,
    block: usize,
    documents: [u32; BLOCK],
    /// Most codes are never asked for, so those of a block stay packed.
    packed: Option<&'p Block>,
    tail_codes: [u32; BLOCK],
}

impl<'p> Cursor<'p> {
    pub fn new(postings: &'p Postings) -> Cursor<'p> {
        let mut cursor = Cursor {
            postings,
            document: END,
            at: 0,
            count: 0,
            block: 0,
            documents: [0; BLOCK],
            packed: None,
            tail_codes: [0; BLOCK],
        };
        cursor.enter();
        cursor
    }

    #[inline]
    pub fn document(&self) -> u32 {
        self.document
    }

    /// The code of the current document. Not to be asked at the end.
    #[inline]
    pub fn code(&self) -> u32 {
        self.code_ahead(0)
    }

    /// The current document and the rest of its block. Empty at the end.
    #[inline]
    pub fn ahead(&self) -> &[u32] {
        &self.documents[self.at.min(self.count)..self.count]
    }

    /// The code of a document by its place in [`Cursor::ahead`].
    #[inline]
    pub fn code_ahead(&self, place: usize) -> u32 {
        match self.packed {
            Some(block) => block.code(self.at + place),
            None => self.tail_codes[(self.at + place).min(BLOCK - 1)],
        }
    }

    fn enter(&mut self) {
        self.at = 0;
        let blocks = &self.postings.blocks;
        self.packed = blocks.get(self.block);
        self.count = match self.packed {
            Some(block) => block.decode_documents(&mut self.documents),
            None if self.block == blocks.len() => {
                self.postings.decode_tail(&mut self.documents, &mut self.tail_codes)
            }
            None => 0,
        };
        self.document = if self.count > 0 { self.documents[0] } else { END };
    }

    #[inline]
    pub fn advance(&mut self) {
        self.pass(1);
    }

    /// Skips the first `count` documents of [`Cursor::ahead`].
    #[inline]
    pub fn pass(&mut self, count: usize) {
        self.at += count;
        if self.at < self.count {
            self.document = self.documents[self.at];
        } else if self.document != END {
            self.block += 1;
            self.enter();
        }
    }

    /// Moves to the first entry that is not before `document`.
    #[inline]
    pub fn seek(&mut self, document: u32) {
        if self.document >= document {
            return;
        }
        // Most steps lead to the next entry.
        self.advance();
        if self.document < document {
            self.seek_further(document);
        }
    }

    fn seek_further(&mut self, document: u32) {
        if self.documents[self.count - 1] < document {
            self.block += 1;
            let blocks = &self.postings.blocks;
            if blocks.get(self.block).is_some_and(|block| block.last < document) {
                self.block = self.postings.block_of(document);
            }
            self.enter();
            if self.document >= document {
                return;
            }
        }
        // The block's last entry is not before the document, unless this is the tail.
        self.at += self.documents[self.at..self.count].partition_point(|&other| other < document);
        match self.at < self.count {
            true => self.document = self.documents[self.at],
            false => self.document = END,
        }
    }
}
