//! Texts as words: what parts them, which of them count, their stems and their sounds.

mod case;
mod fuzzy;
mod language;
mod patterns;
mod sound;
mod tokens;

pub use case::{lowercase, readable_lowercase, uppercase};
pub use fuzzy::{DISTANCE_STEPS, Extent, FuzzyWord};
pub use language::Language;
pub use patterns::fits_wildcard;
pub use sound::Sound;
pub use tokens::{Token, is_separator, lowered, tokens, unescape, unescape_punctuation};

/// The server's settings for texts. An index keeps those with which it was built.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TextSettings {
    /// Shorter words are their own stems.
    pub stem_bytes_min: usize,
    /// Shorter words of documents are not found by their sound.
    pub phonetic_bytes_min: usize,
    /// The distance in words between two values of one field.
    pub value_gap: u32,
}

impl Default for TextSettings {
    fn default() -> TextSettings {
        TextSettings { stem_bytes_min: 4, phonetic_bytes_min: 3, value_gap: 100 }
    }
}

/// Whether a word is one of [`STOP_WORDS`]. They are compared as numbers, since this is asked of every word of every document.
#[inline]
pub fn is_stop_word(word: &[u8]) -> bool {
    const BYTES_MAX: usize = 7;
    const fn packed(word: &[u8]) -> u64 {
        let (mut number, mut at) = (1, 0);
        while at < word.len() {
            number = number << 8 | word[at] as u64;
            at += 1;
        }
        number
    }
    const PACKED: [u64; STOP_WORDS.len()] = {
        let (mut all, mut at) = ([0; STOP_WORDS.len()], 0);
        while at < all.len() {
            all[at] = packed(STOP_WORDS[at].as_bytes());
            at += 1;
        }
        all
    };
    word.len() <= BYTES_MAX && PACKED.contains(&packed(word))
}

/// Words that are not indexed, unless an index has its own.
pub const STOP_WORDS: [&str; 33] = [
    "a", "an", "and", "are", "as", "at", "be", "but", "by", "for", "if", "in", "into", "is", "it", "no",
    "not", "of", "on", "or", "such", "that", "the", "their", "then", "there", "these", "they", "this", "to",
    "was", "will", "with",
];
