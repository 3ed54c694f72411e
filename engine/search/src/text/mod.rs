//! Texts as words: what parts them, which of them count, their stems and their sounds.

mod language;
mod patterns;
mod sound;
mod tokens;

pub use language::Language;
pub use patterns::{DISTANCE_STEPS, distance_within, fits_wildcard};
pub use sound::{SOUNDED_BYTES_MIN, Sound};
pub use tokens::{Token, is_separator, lowered, tokens, unescape};

/// Words that are not indexed, unless an index has its own.
pub const STOP_WORDS: [&str; 33] = [
    "a", "an", "and", "are", "as", "at", "be", "but", "by", "for", "if", "in", "into", "is", "it", "no",
    "not", "of", "on", "or", "such", "that", "the", "their", "then", "there", "these", "they", "this", "to",
    "was", "will", "with",
];
