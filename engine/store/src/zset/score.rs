//! Scores as text, for clients, old formats and listpacks.

use squall_resp::DoubleText;

use crate::listpack::Item;

/// Whole numbers below this are stored as integers.
const INTEGER_MAX: f64 = (1u64 << 62) as f64;

/// A score as an element of a listpack.
pub enum ListpackScore {
    Int(i64),
    Text(DoubleText),
}

impl ListpackScore {
    pub fn of(score: f64) -> ListpackScore {
        match score.abs() < INTEGER_MAX && score.trunc() == score {
            true => ListpackScore::Int(score as i64),
            false => ListpackScore::Text(DoubleText::of(score)),
        }
    }

    pub fn item(&self) -> Item<'_> {
        match self {
            ListpackScore::Int(number) => Item::Int(*number),
            ListpackScore::Text(text) => Item::Bytes(text.as_bytes()),
        }
    }
}

/// The score in an element of a listpack, if it is a number.
#[inline]
pub fn score_of(item: Item<'_>) -> Option<f64> {
    match item {
        Item::Int(number) => Some(number as f64),
        Item::Bytes(text) => parse_score(text),
    }
}

/// Parses a decimal number as a score.
pub fn parse_score(text: &[u8]) -> Option<f64> {
    let number: f64 = fast_float2::parse(text).ok()?;
    (!number.is_nan()).then_some(number)
}
