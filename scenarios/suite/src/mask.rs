//! Recognises random identifiers and times by their form, splits texts into words, and turns bytes into text for people.

/// What stands for a random identifier.
pub(crate) const ID: &[u8] = b"<id>";
const TIME: &[u8] = b"<time>";
/// Shorter runs of hexadecimal digits are too often words or numbers.
const HEX_DIGITS_MIN: usize = 16;
/// The seconds since 1970 that count as a time: from 2017 to 2039.
const EPOCH_SECONDS: std::ops::Range<u64> = 1_500_000_000..2_200_000_000;
/// The digits of such a time in seconds and in milliseconds. A stream ID begins with the latter.
const SECONDS_DIGITS: usize = 10;
const MILLIS_DIGITS: usize = 13;
/// The same, and those in microseconds and in nanoseconds.
const EPOCH_DIGITS: [usize; 4] = [SECONDS_DIGITS, MILLIS_DIGITS, 16, 19];
const CHARACTERS_SHOWN_MAX: usize = 60;

/// The text with `<id>` for each UUID or long hexadecimal number, and `<time>` for each ISO time, epoch time or stream ID.
pub fn masked(text: &[u8]) -> Vec<u8> {
    spans(text).flat_map(|(span, mask)| mask.unwrap_or(span)).copied().collect()
}

/// Cuts a text into identifiers and times, each with its mask, and into the numbers and single bytes between them.
fn spans(mut rest: &[u8]) -> impl Iterator<Item = (&[u8], Option<&'static [u8]>)> {
    std::iter::from_fn(move || {
        let (mask, len) = if !rest.first()?.is_ascii_hexdigit() {
            (None, 1)
        } else if let Some(len) = shape_len(rest, b"xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx") {
            (Some(ID), len)
        } else if let Some(len) = iso_time_len(rest).or_else(|| epoch_time_len(rest)) {
            (Some(TIME), len)
        } else if run_len(rest, u8::is_ascii_hexdigit) >= HEX_DIGITS_MIN {
            (Some(ID), run_len(rest, u8::is_ascii_hexdigit))
        } else {
            // A number is taken whole, so that no time is found in its middle.
            let digits = run_len(rest, u8::is_ascii_digit);
            (None, if digits > 0 { digits + long_fraction_len(&rest[digits..]) } else { 1 })
        };
        Some((rest.split_off(..len)?, mask))
    })
}

/// Cuts a text into words and what stands between them. Each identifier or time is one word, and so is a token in base 64.
/// Bytes that are no text have no words that could be told apart.
pub(crate) fn words(text: &[u8]) -> Vec<&[u8]> {
    if is_binary(text) {
        return vec![text];
    }
    let is_digit_at = |position: usize| text.get(position).is_some_and(u8::is_ascii_digit);
    let mut words = Vec::new();
    let mut word_start = 0;
    let mut position = 0;
    let mut was_in_word = false;
    for (span, mask) in spans(text) {
        let is_decimal_point =
            span == b"." && position > 0 && is_digit_at(position - 1) && is_digit_at(position + 1);
        // The four signs are the other digits of the two alphabets of base 64.
        let is_letter = span[0].is_ascii_alphanumeric() || !span[0].is_ascii() || b"-_+/".contains(&span[0]);
        let is_in_word = mask.is_none() && (is_letter || is_decimal_point);
        if position > 0 && !(is_in_word && was_in_word) {
            words.push(&text[word_start..position]);
            word_start = position;
        }
        was_in_word = is_in_word;
        position += span.len();
    }
    words.push(&text[word_start..]);
    words
}

pub(crate) fn is_binary(bytes: &[u8]) -> bool {
    let is_control = |byte: &u8| byte.is_ascii_control() && !byte.is_ascii_whitespace();
    bytes.iter().any(is_control) || std::str::from_utf8(bytes).is_err()
}

/// Whether the text contains a random identifier or a time.
pub fn is_generated(text: &[u8]) -> bool {
    spans(text).any(|(_, mask)| mask.is_some())
}

pub(crate) fn is_time(text: &[u8]) -> bool {
    spans(text).next().is_some_and(|(_, mask)| mask == Some(TIME))
}

/// The runs of letters and digits in a text.
pub(crate) fn tokens(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    text.split(|byte| !byte.is_ascii_alphanumeric()).filter(|token| !token.is_empty())
}

/// What keys of one kind have in common: `user:7:cart` and `user:12:cart` both give `user:#:cart`.
pub(crate) fn family(key: &[u8]) -> Vec<u8> {
    let mut family = masked(key);
    family.iter_mut().filter(|byte| byte.is_ascii_digit()).for_each(|byte| *byte = b'#');
    family.dedup_by(|one, other| *one == b'#' && *other == b'#');
    family
}

/// A word of a command or a reply as a short line of text. Identifiers and times would only distract from the steps of a
/// finding, so they are masked. A whole number stays, because it may be an amount.
pub fn shown(bytes: &[u8]) -> String {
    let is_number = |span: &[u8]| span.iter().all(u8::is_ascii_digit);
    let parts = spans(bytes).flat_map(|(span, mask)| mask.filter(|_| !is_number(span)).unwrap_or(span));
    match String::from_utf8(parts.copied().collect()) {
        Ok(text) if text.is_empty() => "\"\"".to_owned(),
        Ok(text) => one_line(&text, CHARACTERS_SHOWN_MAX),
        Err(_) => format!("<{} bytes>", bytes.len()),
    }
}

/// The beginning of a text, without characters that a terminal would obey.
pub fn one_line(text: &str, characters_max: usize) -> String {
    let mut line = String::new();
    for (count, character) in text.chars().enumerate() {
        if count == characters_max {
            line.push('…');
            break;
        }
        if character.is_control() {
            line.extend(character.escape_default());
        } else {
            line.push(character);
        }
    }
    line
}

fn run_len(text: &[u8], belongs: fn(&u8) -> bool) -> usize {
    text.iter().take_while(|byte| belongs(byte)).count()
}

/// The length of `shape`, if the text begins like it. `9` stands for a digit, `x` for a hexadecimal one, and `T` also for
/// a space.
fn shape_len(text: &[u8], shape: &[u8]) -> Option<usize> {
    let fits = |(byte, wanted): (&u8, &u8)| match wanted {
        b'9' => byte.is_ascii_digit(),
        b'x' => byte.is_ascii_hexdigit(),
        b'T' => matches!(byte, b'T' | b' '),
        _ => byte == wanted,
    };
    text.get(..shape.len())?.iter().zip(shape).all(fits).then_some(shape.len())
}

/// The length of a separator with the digits behind it, or zero.
fn suffix_len(text: &[u8], separator: u8) -> usize {
    match text.split_first() {
        Some((first, rest)) if *first == separator && rest.first().is_some_and(u8::is_ascii_digit) => {
            1 + run_len(rest, u8::is_ascii_digit)
        }
        _ => 0,
    }
}

/// The length of a fraction with so many digits that it would pass for an identifier, as in 0.30000000000000004.
fn long_fraction_len(text: &[u8]) -> usize {
    let len = suffix_len(text, b'.');
    let is_whole_word = !text.get(len).is_some_and(u8::is_ascii_alphanumeric);
    // `len` includes the decimal point.
    if len > HEX_DIGITS_MIN && is_whole_word { len } else { 0 }
}

fn iso_time_len(text: &[u8]) -> Option<usize> {
    let len = shape_len(text, b"9999-99-99T99:99:99")?;
    Some(len + suffix_len(&text[len..], b'.'))
}

/// Seconds, milliseconds, microseconds or nanoseconds, with a fraction or with the sequence number of a stream ID.
fn epoch_time_len(text: &[u8]) -> Option<usize> {
    let digits = run_len(text, u8::is_ascii_digit);
    if !EPOCH_DIGITS.contains(&digits) {
        return None;
    }
    let hex_digits = run_len(text, u8::is_ascii_hexdigit);
    let begins_identifier = hex_digits > digits && hex_digits >= HEX_DIGITS_MIN;
    let seconds: u64 = std::str::from_utf8(&text[..SECONDS_DIGITS]).ok()?.parse().ok()?;
    if !EPOCH_SECONDS.contains(&seconds) || begins_identifier {
        return None;
    }
    let sequence = if digits == MILLIS_DIGITS { suffix_len(&text[digits..], b'-') } else { 0 };
    Some(digits + sequence.max(suffix_len(&text[digits..], b'.')))
}
