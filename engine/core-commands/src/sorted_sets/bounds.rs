//! Parses ranges by rank, score or member, and converts them to ranks.

use std::ops::Range;

use squall_dataset::CommandError;
use squall_dataset::arguments::float::parse_bound;
use squall_store::{ZSet, parse_i64};

/// What the bounds of a range refer to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum RangeBy {
    Rank,
    Score,
    Lex,
}

/// A parsed range.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Bounds<'a> {
    /// Both ends included. Negative ranks count from the end.
    Ranks(i64, i64),
    Scores(ScoreBound, ScoreBound),
    Lex(LexBound<'a>, LexBound<'a>),
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) struct ScoreBound {
    score: f64,
    excluded: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum LexBound<'a> {
    Min,
    Max,
    Included(&'a [u8]),
    Excluded(&'a [u8]),
}

impl<'a> Bounds<'a> {
    pub fn parse(by: RangeBy, min: &'a [u8], max: &'a [u8]) -> Result<Bounds<'a>, CommandError> {
        let integer = |text| parse_i64(text).ok_or(CommandError::NotAnInteger);
        Ok(match by {
            RangeBy::Rank => Bounds::Ranks(integer(min)?, integer(max)?),
            RangeBy::Score => Bounds::Scores(ScoreBound::parse(min)?, ScoreBound::parse(max)?),
            RangeBy::Lex => Bounds::Lex(LexBound::parse(min)?, LexBound::parse(max)?),
        })
    }

    /// Converts to ranks. If `backwards` is true, they count from the highest score.
    pub fn ranks(self, zset: &ZSet, backwards: bool) -> Range<usize> {
        let len = zset.len();
        match self {
            Bounds::Ranks(start, end) => {
                let from_end = |index: i64| if index < 0 { index.saturating_add(len as i64) } else { index };
                let start = (from_end(start).max(0) as usize).min(len);
                let end = (from_end(end).saturating_add(1).max(0) as usize).clamp(start, len);
                if backwards { len - end..len - start } else { start..end }
            }
            Bounds::Scores(min, max) => {
                let start = zset.partition_point(|score, _| match min.excluded {
                    true => score <= min.score,
                    false => score < min.score,
                });
                let end = zset.partition_point(|score, _| match max.excluded {
                    true => score < max.score,
                    false => score <= max.score,
                });
                start..end.max(start)
            }
            Bounds::Lex(min, max) => {
                let start = match min {
                    LexBound::Min => 0,
                    LexBound::Max => len,
                    LexBound::Included(text) => zset.partition_point(|_, member| member < text),
                    LexBound::Excluded(text) => zset.partition_point(|_, member| member <= text),
                };
                let end = match max {
                    LexBound::Min => 0,
                    LexBound::Max => len,
                    LexBound::Included(text) => zset.partition_point(|_, member| member <= text),
                    LexBound::Excluded(text) => zset.partition_point(|_, member| member < text),
                };
                start..end.max(start)
            }
        }
    }
}

impl ScoreBound {
    fn parse(text: &[u8]) -> Result<ScoreBound, CommandError> {
        let (excluded, number) = match text {
            [b'(', number @ ..] => (true, number),
            number => (false, number),
        };
        let score = parse_bound(number).ok_or(CommandError::line("ERR min or max is not a float"))?;
        Ok(ScoreBound { score, excluded })
    }
}

impl<'a> LexBound<'a> {
    fn parse(text: &'a [u8]) -> Result<LexBound<'a>, CommandError> {
        match text {
            b"-" => Ok(LexBound::Min),
            b"+" => Ok(LexBound::Max),
            [b'[', text @ ..] => Ok(LexBound::Included(text)),
            [b'(', text @ ..] => Ok(LexBound::Excluded(text)),
            _ => Err(CommandError::line("ERR min or max not valid string range item")),
        }
    }
}
