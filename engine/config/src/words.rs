//! The words of a line in redis.conf.

use squall_resp::{ArgRange, split_line};

use crate::password_files::RULE_PREFIX;

pub(super) fn split_words(line: &[u8]) -> Option<(Vec<u8>, Vec<ArgRange>)> {
    let (mut buffer, mut ranges) = (Vec::new(), Vec::new());
    split_line(line, &mut buffer, &mut ranges).ok()?;
    Some((buffer, ranges))
}

/// The name and the rules in the words of a `user` line. Only a password, or the path of its file, has blanks in it.
pub fn user_words<'a>(words: impl Iterator<Item = &'a [u8]>) -> Vec<Vec<u8>> {
    let parts = |word: &'a [u8]| {
        let is_password = matches!(word.first(), Some(b'>' | b'<')) || word.starts_with(RULE_PREFIX);
        word.split(move |byte| !is_password && byte.is_ascii_whitespace())
    };
    words.flat_map(parts).filter(|word| !word.is_empty()).map(<[u8]>::to_vec).collect()
}

pub(super) fn words_of<'a>(buffer: &'a [u8], ranges: &[ArgRange]) -> Vec<&'a [u8]> {
    ranges.iter().map(|range| &buffer[range.start as usize..][..range.len as usize]).collect()
}
