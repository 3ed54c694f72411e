//! Comparing words with patterns that have wildcards.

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
