//! Glob patterns of KEYS, SCAN, PSUBSCRIBE and CONFIG GET: `*`, `?`, `[a-c]`, `[^x]`, and `\` for a literal,
//! over bytes.
//!
//! If the text after a star does not match, the star takes one more byte. Only the last star ever needs a
//! retry, so the time is at most the length of the pattern times that of the text.

use crate::work::{self, Work};

/// Whether the whole of `text` matches `pattern`. As in Redis, an empty text matches only an empty pattern,
/// not even `*`; callers that treat `*` as "everything" check for it first.
#[inline]
pub fn glob_match(pattern: &[u8], text: &[u8]) -> bool {
    work::count(Work::MatchedByte, text.len());
    if text.is_empty() {
        return pattern.is_empty();
    }
    // Most patterns begin with literal bytes, in which most texts differ from them.
    for (at, (wanted, byte)) in pattern.iter().zip(text).enumerate() {
        if matches!(wanted, b'*' | b'?' | b'[' | b'\\') {
            return match_with_wildcards(&pattern[at..], &text[at..]);
        }
        if wanted != byte {
            return false;
        }
    }
    pattern.get(text.len()..).is_some_and(|rest| rest.iter().all(|byte| *byte == b'*'))
}

fn match_with_wildcards(pattern: &[u8], text: &[u8]) -> bool {
    let (mut p, mut t) = (0, 0);
    // Where to continue if the text after the last star does not match: the pattern after the star, and the
    // next start in the text.
    let mut retry: Option<(usize, usize)> = None;
    loop {
        if pattern.get(p) == Some(&b'*') {
            p += 1;
            if p == pattern.len() {
                return true;
            }
            retry = Some((p, t));
            continue;
        }
        if p == pattern.len() && t == text.len() {
            return true;
        }
        if t < text.len()
            && let Some(width) = match_one(&pattern[p..], text[t])
        {
            p += width;
            t += 1;
            continue;
        }
        match retry {
            Some((after_star, from)) if from < text.len() => {
                retry = Some((after_star, from + 1));
                (p, t) = (after_star, from + 1);
            }
            _ => return false,
        }
    }
}

/// How much of `pattern` matches `byte`; `None` if it does not match.
pub fn match_one(pattern: &[u8], byte: u8) -> Option<usize> {
    match pattern {
        [] => None,
        [b'?', ..] => Some(1),
        [b'[', set @ ..] => {
            let (matches, width) = match_set(set, byte);
            matches.then_some(1 + width)
        }
        [b'\\', literal, ..] => (*literal == byte).then_some(2),
        [literal, ..] => (*literal == byte).then_some(1),
    }
}

/// Whether the set after a `[` contains `byte`, and the length of the set with its `]`. An unclosed set ends
/// with the pattern.
fn match_set(set: &[u8], byte: u8) -> (bool, usize) {
    let negated = set.first() == Some(&b'^');
    let mut at = usize::from(negated);
    let mut found = false;
    loop {
        match &set[at..] {
            [] => break,
            [b']', ..] => {
                at += 1;
                break;
            }
            [b'\\', literal, ..] => {
                found |= *literal == byte;
                at += 2;
            }
            [from, b'-', to, ..] => {
                let (low, high) = (from.min(to), from.max(to));
                found |= (low..=high).contains(&&byte);
                at += 3;
            }
            [literal, ..] => {
                found |= *literal == byte;
                at += 1;
            }
        }
    }
    (found != negated, at)
}
