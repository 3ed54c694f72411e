//! The tokenizer of documents and queries. ASCII punctuation separates words unless a backslash precedes it. Chinese is also
//! segmented by a dictionary.

use std::borrow::Cow;
use std::ops::Range;

use icu_segmenter::WordSegmenter;

use super::Language;
use super::case::{lowercase, lowercase_if_needed};

/// A word and its place in the text.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Token<'a> {
    pub word: Cow<'a, [u8]>,
    pub place: Range<usize>,
}

/// Whether a byte parts words.
#[inline]
pub fn is_separator(byte: u8) -> bool {
    byte <= b' ' || byte == 127 || (byte.is_ascii_punctuation() && byte != b'_' && byte != b'\\')
}

/// The words of a text, in lower case.
pub fn tokens(text: &[u8], language: Language) -> impl Iterator<Item = Token<'_>> {
    let (mut at, mut segments) = (0, Vec::new().into_iter());
    std::iter::from_fn(move || {
        loop {
            if let Some(segment) = segments.next() {
                return Some(segment);
            }
            let token = next_token(text, at)?;
            at = token.place.end;
            if language == Language::CHINESE && !token.word.is_ascii() {
                segments = segmented(text, token.place).into_iter();
            } else if !token.word.is_empty() {
                return Some(token);
            }
        }
    })
}

#[inline]
fn next_token(text: &[u8], from: usize) -> Option<Token<'_>> {
    let start = from + text[from..].iter().position(|byte| !is_separator(*byte))?;
    let (mut at, mut has_escapes, mut is_escaped, mut is_plain) = (start, false, false, true);
    while let Some(&byte) = text.get(at) {
        if is_escaped {
            is_escaped = false;
        } else if is_separator(byte) {
            break;
        } else {
            is_escaped = byte == b'\\';
            has_escapes |= is_escaped;
            is_plain &= byte.is_ascii() && !byte.is_ascii_uppercase();
        }
        at += 1;
    }
    let written = &text[start..at];
    let word = match (has_escapes, is_plain) {
        (true, _) => Cow::Owned(lowered(written)),
        (false, true) => Cow::Borrowed(written),
        (false, false) => lowercase_if_needed(written),
    };
    Some(Token { word, place: start..at })
}

/// The words in a run of Chinese text, without its punctuation.
#[cold]
fn segmented(text: &[u8], run: Range<usize>) -> Vec<Token<'_>> {
    /// The segmenter's time grows with the square of a run's length.
    const PIECE_BYTES: usize = 3000;
    let segmenter = WordSegmenter::new_dictionary(Default::default());
    let (mut words, mut start) = (Vec::new(), run.start);
    for chunk in text[run].utf8_chunks() {
        let mut rest = chunk.valid();
        while !rest.is_empty() {
            let (piece, after) = rest.split_at(rest.floor_char_boundary(PIECE_BYTES));
            let mut from = 0;
            for to in segmenter.segment_str(piece) {
                if piece[from..to].chars().any(char::is_alphanumeric) {
                    let place = start + from..start + to;
                    words.push(Token { word: lowercase_if_needed(&text[place.clone()]), place });
                }
                from = to;
            }
            (rest, start) = (after, start + piece.len());
        }
        start += chunk.invalid().len();
    }
    words
}

/// A word as documents have it.
pub fn lowered(written: &[u8]) -> Vec<u8> {
    lowercase(&unescape(written))
}

/// As [`unescape`], for tags and parameters: a backslash before a letter or a digit is an ordinary character.
pub fn unescape_punctuation(written: &[u8]) -> Vec<u8> {
    let mut plain = Vec::with_capacity(written.len());
    let mut bytes = written.iter().copied().peekable();
    while let Some(byte) = bytes.next() {
        let is_escaped =
            |next: &u8| byte == b'\\' && (next.is_ascii_punctuation() || next.is_ascii_whitespace());
        plain.push(bytes.next_if(is_escaped).unwrap_or(byte));
    }
    plain
}

/// Without the backslashes that keep the bytes after them from being read as syntax.
pub fn unescape(written: &[u8]) -> Vec<u8> {
    let mut plain = Vec::with_capacity(written.len());
    let mut bytes = written.iter();
    while let Some(&byte) = bytes.next() {
        match byte {
            b'\\' => plain.extend(bytes.next()),
            _ => plain.push(byte),
        }
    }
    plain
}
