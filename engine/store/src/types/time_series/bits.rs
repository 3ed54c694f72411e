//! A list of bits that grows at its end. The first bit is the lowest one of the first word.

use crate::allocation::Buffer;
use crate::defrag::Defrag;

#[derive(Clone, PartialEq, Default, Debug)]
pub(super) struct Bits {
    words: Vec<u64>,
    len: usize,
}

/// A position in a list of bits.
#[derive(Clone, Copy)]
pub(super) struct BitReader<'a> {
    words: &'a [u64],
    at: usize,
}

const WORD: usize = u64::BITS as usize;

impl Bits {
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn heap_bytes(&self) -> usize {
        self.words.buffer_bytes()
    }

    pub fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.vec(&mut self.words);
    }

    /// Appends the lowest `count` bits of a number. The others are ignored.
    #[inline]
    pub fn push(&mut self, number: u64, count: usize) {
        let number = if count < WORD { number & ((1 << count) - 1) } else { number };
        let shift = self.len % WORD;
        if shift == 0 && count > 0 {
            self.push_word(number);
        } else {
            if let Some(last) = self.words.last_mut() {
                *last |= number << shift;
            }
            if shift + count > WORD {
                self.push_word(number >> (WORD - shift));
            }
        }
        self.len += count;
    }

    fn push_word(&mut self, word: u64) {
        if self.words.len() == self.words.capacity() {
            self.words.reserve_exact(4 + self.words.len() / 4);
        }
        self.words.push(word);
    }

    /// Removes all bits behind the first `len`.
    pub fn truncate(&mut self, len: usize) {
        self.words.truncate(len.div_ceil(WORD));
        if let (Some(last), 1..) = (self.words.last_mut(), len % WORD) {
            *last &= (1 << (len % WORD)) - 1;
        }
        self.len = len;
    }

    pub fn shrink(&mut self) {
        self.words.shrink_to_fit();
    }

    pub fn reader(&self) -> BitReader<'_> {
        BitReader { words: &self.words, at: 0 }
    }

    /// The bits in bytes, with zeros up to a length.
    pub fn to_bytes(&self, len: usize) -> Vec<u8> {
        let mut bytes: Vec<u8> = self.words.iter().flat_map(|word| word.to_le_bytes()).collect();
        bytes.resize(len, 0);
        bytes
    }

    /// `None` if there are fewer bits.
    pub fn from_bytes(bytes: &[u8], len: usize) -> Option<Bits> {
        let bytes = bytes.get(..len.div_ceil(8))?;
        let word = |bytes: &[u8]| {
            let mut word = [0; 8];
            word[..bytes.len()].copy_from_slice(bytes);
            u64::from_le_bytes(word)
        };
        let mut bits = Bits { words: bytes.chunks(8).map(word).collect(), len };
        bits.truncate(len);
        Some(bits)
    }
}

impl BitReader<'_> {
    /// The next 64 bits, which stay unread. Zeros follow the last one.
    #[inline]
    pub fn peek(&self) -> u64 {
        let word = |at: usize| u128::from(self.words.get(at).copied().unwrap_or(0));
        let first = self.at / WORD;
        ((word(first + 1) << WORD | word(first)) >> (self.at % WORD)) as u64
    }

    #[inline]
    pub fn skip(&mut self, count: usize) {
        self.at += count;
    }

    /// The next `count` bits, up to 64.
    #[inline]
    pub fn take(&mut self, count: usize) -> u64 {
        let number = self.peek();
        self.skip(count);
        if count < WORD { number & ((1 << count) - 1) } else { number }
    }

    pub fn position(&self) -> usize {
        self.at
    }
}
