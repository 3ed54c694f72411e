//! Comparing words: with wildcards, and by the letters in which they differ.

/// Whether a text fits a pattern, in which `*` stands for any characters and `?` for one.
pub fn fits_wildcard(text: &[u8], pattern: &[u8]) -> bool {
    let (mut at, mut in_pattern) = (0, 0);
    // Where the last star is, and how far it reaches.
    let mut star: Option<(usize, usize)> = None;
    while at < text.len() {
        let (escaped, wanted) = match &pattern[in_pattern..] {
            [b'\\', next, ..] => (true, Some(*next)),
            [next, ..] => (false, Some(*next)),
            [] => (false, None),
        };
        match wanted {
            Some(b'*') if !escaped => {
                star = Some((in_pattern, at));
                in_pattern += 1;
            }
            Some(b'?') if !escaped => {
                in_pattern += 1;
                at += character_len(&text[at..]);
            }
            Some(byte) if byte == text[at] => {
                in_pattern += 1 + usize::from(escaped);
                at += 1;
            }
            _ => match &mut star {
                Some((place, reached)) => {
                    *reached += character_len(&text[*reached..]);
                    (in_pattern, at) = (*place + 1, *reached);
                }
                None => return false,
            },
        }
    }
    pattern[in_pattern..].iter().all(|byte| *byte == b'*')
}

/// The bytes of the first character. One if they are not UTF-8.
fn character_len(text: &[u8]) -> usize {
    let len = text[0].leading_ones() as usize;
    if len > 1 && text.get(..len).is_some_and(|bytes| std::str::from_utf8(bytes).is_ok()) { len } else { 1 }
}

/// The work of comparing two words.
pub const DISTANCE_STEPS: usize = 20;

/// In how many letters two words differ, if they are at most `most` (Levenshtein).
pub fn distance_within(one: &[u8], other: &[u8], most: usize) -> Option<usize> {
    let letters = |word: &[u8]| match std::str::from_utf8(word) {
        Ok(text) => text.chars().collect::<Vec<char>>(),
        Err(_) => word.iter().map(|byte| char::from(*byte)).collect(),
    };
    // Every letter has one byte at least, and four at most.
    if one.len() > 4 * (other.len() + most) || other.len() > 4 * (one.len() + most) {
        return None;
    }
    let (one, other) = (letters(one), letters(other));
    if one.len().abs_diff(other.len()) > most {
        return None;
    }
    // Only cells near to the diagonal can be small enough. All others count as one more than that.
    let mut row: Vec<usize> = (0..=other.len()).map(|place| place.min(most + 1)).collect();
    for (number, letter) in one.iter().enumerate() {
        let start = number.saturating_sub(most);
        let mut diagonal = std::mem::replace(&mut row[start], (number + 1).min(most + 1));
        let mut least = row[start];
        for (place, other) in other.iter().enumerate().skip(start).take(number + most + 1 - start) {
            let changed = diagonal + usize::from(letter != other);
            diagonal = row[place + 1];
            row[place + 1] = changed.min(diagonal + 1).min(row[place] + 1);
            least = least.min(row[place + 1]);
        }
        if least > most {
            return None;
        }
    }
    row.last().copied().filter(|distance| *distance <= most)
}
