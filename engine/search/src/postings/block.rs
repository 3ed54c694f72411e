//! 128 entries in as few bits as they need.

use std::ops::Range;
use std::sync::Arc;

use squall_store::Defrag;
use squall_store::allocation::Buffer;

pub const BLOCK: usize = 128;
/// Bits are read as words of 64, so these many bytes follow the last of them.
const PADDING_BYTES: usize = 8;

#[derive(Clone, Debug)]
pub struct Block {
    first: u32,
    pub last: u32,
    count: u8,
    distance_bits: u8,
    code_bits: u8,
    bytes: Arc<[u8]>,
}

/// The entries of a block or a tail while they are changed, with room for one more.
pub struct Entries {
    pub documents: [u32; BLOCK + 1],
    pub codes: [u32; BLOCK + 1],
    pub count: usize,
}

impl Default for Entries {
    fn default() -> Entries {
        Entries { documents: [0; BLOCK + 1], codes: [0; BLOCK + 1], count: 0 }
    }
}

impl Entries {
    fn place_of(&self, document: u32) -> (usize, bool) {
        let at = self.documents[..self.count].partition_point(|&other| other < document);
        (at, at < self.count && self.documents[at] == document)
    }

    pub fn insert(&mut self, document: u32, code: u32) {
        let (at, is_there) = self.place_of(document);
        if !is_there {
            self.documents.copy_within(at..self.count, at + 1);
            self.codes.copy_within(at..self.count, at + 1);
            self.count += 1;
        }
        (self.documents[at], self.codes[at]) = (document, code);
    }

    pub fn remove(&mut self, document: u32) {
        let (at, is_there) = self.place_of(document);
        assert!(is_there, "a document is removed only from lists that have it");
        self.documents.copy_within(at + 1..self.count, at);
        self.codes.copy_within(at + 1..self.count, at);
        self.count -= 1;
    }

    pub fn pack(&self, range: Range<usize>) -> Block {
        let (documents, codes) = (&self.documents[range.clone()], &self.codes[range]);
        let distances = documents.windows(2).map(|pair| pair[1] - pair[0]);
        let distance_bits = 32 - distances.clone().fold(0, |all, distance| all | distance).leading_zeros();
        let code_bits = 32 - codes.iter().fold(0, |all, code| all | code).leading_zeros();
        let bits = documents.len() * (distance_bits + code_bits) as usize;
        let mut out =
            BitWriter { bytes: Vec::with_capacity(bits.div_ceil(8) + PADDING_BYTES), held: 0, count: 0 };
        out.put(0, distance_bits);
        distances.for_each(|distance| out.put(distance, distance_bits));
        codes.iter().for_each(|&code| out.put(code, code_bits));
        Block {
            first: documents[0],
            last: documents[documents.len() - 1],
            count: documents.len() as u8,
            distance_bits: distance_bits as u8,
            code_bits: code_bits as u8,
            bytes: out.finish(bits.div_ceil(8)),
        }
    }
}

impl Block {
    pub fn len(&self) -> usize {
        usize::from(self.count)
    }

    pub fn heap_bytes(&self) -> usize {
        self.bytes.buffer_bytes()
    }

    pub fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.arc_slice(&mut self.bytes);
    }

    pub fn decode(&self, documents: &mut [u32], codes: &mut [u32]) -> usize {
        let count = self.decode_documents(documents);
        codes[..count].iter_mut().enumerate().for_each(|(at, code)| *code = self.code(at));
        count
    }

    /// `documents` has room for a full block.
    pub fn decode_documents(&self, documents: &mut [u32]) -> usize {
        match self.distance_bits {
            0..=7 => self.decode_in_groups::<8>(documents),
            8..=14 => self.decode_in_groups::<4>(documents),
            _ => self.decode_in_groups::<1>(documents),
        }
        usize::from(self.count)
    }

    /// `GROUP` distances fit into one word. The last group may write numbers without a meaning behind the last document.
    fn decode_in_groups<const GROUP: usize>(&self, documents: &mut [u32]) {
        let (bytes, width) = (&*self.bytes, usize::from(self.distance_bits));
        let groups = documents.as_chunks_mut::<GROUP>().0;
        let (mut document, mask) = (self.first, (1 << width) - 1);
        for (number, group) in groups[..usize::from(self.count).div_ceil(GROUP)].iter_mut().enumerate() {
            let mut word = word_at(bytes, number * GROUP * width);
            for place in group {
                document = document.wrapping_add((word & mask) as u32);
                *place = document;
                word >>= width;
            }
        }
    }

    #[inline]
    pub fn code(&self, at: usize) -> u32 {
        let (start, width) = (usize::from(self.count) * usize::from(self.distance_bits), self.code_bits);
        (word_at(&self.bytes, start + at * usize::from(width)) & ((1 << width) - 1)) as u32
    }
}

/// At least 57 bits, from the one with this number on.
#[inline]
fn word_at(bytes: &[u8], at: usize) -> u64 {
    let mut word = [0; 8];
    word.copy_from_slice(&bytes[at >> 3..][..8]);
    u64::from_le_bytes(word) >> (at & 7)
}

/// Appends numbers of a few bits each.
struct BitWriter {
    bytes: Vec<u8>,
    held: u64,
    count: u32,
}

impl BitWriter {
    #[inline]
    fn put(&mut self, value: u32, width: u32) {
        self.held |= u64::from(value) << self.count;
        self.count += width;
        if self.count >= 32 {
            self.bytes.extend_from_slice(&(self.held as u32).to_le_bytes());
            self.held >>= 32;
            self.count -= 32;
        }
    }

    fn finish(mut self, len: usize) -> Arc<[u8]> {
        self.bytes.extend_from_slice(&(self.held as u32).to_le_bytes());
        self.bytes.resize(len + PADDING_BYTES, 0);
        self.bytes.into()
    }
}
