//! Integers and counts among the arguments of a command, such as the number of keys that follow.

use squall_store::parse_i64;

use crate::CommandError;

#[inline]
pub fn integer(text: &[u8]) -> Result<i64, CommandError> {
    parse_i64(text).ok_or(CommandError::NotAnInteger)
}

/// An integer that is not negative. `negative` is the error for one that is.
pub fn unsigned(text: &[u8], negative: &'static str) -> Result<u64, CommandError> {
    u64::try_from(integer(text)?).map_err(|_| CommandError::line(negative))
}

/// A count that is not negative. `refusal` is the error for any other text.
pub fn count_or(text: &[u8], refusal: &'static str) -> Result<usize, CommandError> {
    parse_i64(text).and_then(|number| usize::try_from(number).ok()).ok_or(CommandError::line(refusal))
}

/// A positive number.
pub fn positive(text: &[u8]) -> Option<usize> {
    parse_i64(text).and_then(|number| usize::try_from(number).ok()).filter(|number| *number > 0)
}

/// A positive number. `refusal` is the error for other integers.
pub fn positive_or(text: &[u8], refusal: impl FnOnce() -> CommandError) -> Result<usize, CommandError> {
    usize::try_from(integer(text)?).ok().filter(|number| *number > 0).ok_or_else(refusal)
}

/// The error for the smallest `i64`, which cannot be negated.
pub fn out_of_i64_range() -> CommandError {
    const MAX: i64 = i64::MAX;
    CommandError::line(format!("ERR value is out of range, value must between -{MAX} and {MAX}"))
}

/// Parses a count that must not be negative.
pub fn parse_count(text: &[u8]) -> Result<usize, CommandError> {
    count_or(text, "ERR value is out of range, must be positive")
}

/// Parses digits after optional blanks, zeros and a plus sign.
pub fn parse_u64(text: &[u8]) -> Option<u64> {
    let blanks = text.iter().take_while(|byte| matches!(byte, b' ' | 9..=13)).count();
    let digits = if let [b'+', digits @ ..] = &text[blanks..] { digits } else { &text[blanks..] };
    if digits.is_empty() || !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }
    std::str::from_utf8(digits).ok()?.parse().ok()
}

/// Maximum count with repetition. A larger reply would not fit into memory.
const DRAWS_MAX: u64 = 1 << 27;

/// The count argument of SRANDMEMBER and its like.
#[derive(Clone, Copy, Debug)]
pub enum RandomCount {
    /// Each element at most once.
    Distinct(usize),
    /// Elements may repeat.
    Repeated(usize),
}

/// Parses a count. Negative numbers allow repetition.
pub fn parse_random_count(text: &[u8]) -> Result<RandomCount, CommandError> {
    let count = integer(text)?;
    match count {
        0.. => Ok(RandomCount::Distinct(count as usize)),
        i64::MIN => Err(out_of_i64_range()),
        _ if count.unsigned_abs() > DRAWS_MAX => Err(CommandError::line("ERR value is out of range")),
        _ => Ok(RandomCount::Repeated(count.unsigned_abs() as usize)),
    }
}
