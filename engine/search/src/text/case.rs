//! Lower and upper case by Unicode's mappings of single characters. Bytes that are not UTF-8 stay as they are.

use std::borrow::Cow;

/// The form in which terms, tags and sort keys are compared.
pub fn lowercase(text: &[u8]) -> Vec<u8> {
    if text.is_ascii() { text.to_ascii_lowercase() } else { mapped(text, folded) }
}

/// Both small sigmas have one capital.
fn folded(character: char) -> std::char::ToLowercase {
    (if character == 'ς' { 'σ' } else { character }).to_lowercase()
}

/// Lower case for people to read: it keeps a final sigma.
pub fn readable_lowercase(text: &[u8]) -> Vec<u8> {
    mapped(text, char::to_lowercase)
}

pub fn uppercase(text: &[u8]) -> Vec<u8> {
    if text.is_ascii() { text.to_ascii_uppercase() } else { mapped(text, char::to_uppercase) }
}

/// Copies only a text that has upper case.
pub(super) fn lowercase_if_needed(text: &[u8]) -> Cow<'_, [u8]> {
    let mut characters = text.utf8_chunks().flat_map(|chunk| chunk.valid().chars());
    match characters.all(|character| folded(character).eq([character])) {
        true => Cow::Borrowed(text),
        false => Cow::Owned(lowercase(text)),
    }
}

fn mapped<I: Iterator<Item = char>>(text: &[u8], map: impl Fn(char) -> I) -> Vec<u8> {
    let mut result = Vec::with_capacity(text.len());
    for chunk in text.utf8_chunks() {
        for character in chunk.valid().chars().flat_map(&map) {
            result.extend(character.encode_utf8(&mut [0; 4]).as_bytes());
        }
        result.extend(chunk.invalid());
    }
    result
}
