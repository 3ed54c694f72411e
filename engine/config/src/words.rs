//! The words of a line in redis.conf.

use squall_resp::{ArgRange, split_line};

pub(super) fn split_words(line: &[u8]) -> Option<(Vec<u8>, Vec<ArgRange>)> {
    let (mut buffer, mut ranges) = (Vec::new(), Vec::new());
    split_line(line, &mut buffer, &mut ranges).ok()?;
    Some((buffer, ranges))
}

pub(super) fn words_of<'a>(buffer: &'a [u8], ranges: &[ArgRange]) -> Vec<&'a [u8]> {
    ranges.iter().map(|range| &buffer[range.start as usize..][..range.len as usize]).collect()
}
