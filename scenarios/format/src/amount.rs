//! The value of a measure, its unit, and its text.

use std::fmt;

use squall_clock::Nanos;
use squall_sim::Size;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Amount {
    Count(u64),
    Bytes(u64),
    Time(Nanos),
    /// The event did not happen.
    Never,
    /// The run cannot tell, for example because its data could not be read at the end.
    Unknown,
    /// The checker has found nothing, but it could not have: the run gave it no case, or none that it can decide.
    NotJudged,
}

/// The unit of a measure's values.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Unit {
    Count,
    Bytes,
    Time,
}

/// Below this duration, milliseconds are easier to read than seconds.
const MILLISECONDS_BELOW: Nanos = Nanos::from_millis(10);

impl Amount {
    /// Returns the value for two groups of clients: counts add up, and of times the longer one counts.
    pub fn together(self, other: Amount) -> Amount {
        match (self, other) {
            (Amount::Count(one), Amount::Count(other)) => Amount::Count(one + other),
            (Amount::Time(one), Amount::Time(other)) => Amount::Time(one.max(other)),
            // An event that only one group has seen has that group's value.
            (Amount::Never, known) | (known, Amount::Never) => known,
            // What one group has suffered stands, but its zero says nothing about the other group.
            (Amount::NotJudged, other) | (other, Amount::NotJudged) if other != Amount::Unknown => {
                if other.number() > Some(0) { other } else { Amount::NotJudged }
            }
            _ => Amount::Unknown,
        }
    }

    /// Writes the amount before `what`, which is given in the plural: `2 writes lost`, `1 write lost`.
    pub fn of(self, what: &str) -> String {
        match self {
            Amount::Count(1) => {
                // The first word that ends in a single `s` is taken for the noun.
                let noun = what.split(' ').find(|word| word.ends_with('s') && !word.ends_with("ss"));
                let noun = noun.unwrap_or_default();
                let singular = match noun.strip_suffix("ies") {
                    Some(stem) => format!("{stem}y"),
                    None => noun.trim_end_matches('s').to_owned(),
                };
                format!("1 {}", what.replacen(noun, &singular, 1))
            }
            Amount::Count(count) => format!("{count} {what}"),
            Amount::NotJudged => format!("{what} not judged"),
            _ => format!("an unknown number of {what}"),
        }
    }

    /// Writes two amounts that a sentence compares, both in the finer of their units.
    pub fn in_one_unit(self, other: Amount) -> [String; 2] {
        let both = [self, other];
        let finest = both.into_iter().filter_map(Amount::number).filter(|number| *number > 0).min();
        both.map(|amount| match (amount, finest) {
            (Amount::Time(time), Some(finest)) if finest < MILLISECONDS_BELOW.0 => {
                format!("{:.3} ms", time.0 as f64 / 1e6)
            }
            (Amount::Bytes(bytes), Some(..10_000)) => format!("{bytes} bytes"),
            (Amount::Bytes(bytes), Some(_)) => format!("{} kb", bytes >> 10),
            _ => amount.to_string(),
        })
    }

    /// Tells whether a checker has found anything, or may have in data that could not be read.
    pub fn is_suspect(self) -> bool {
        !matches!(self, Amount::Count(0) | Amount::NotJudged)
    }

    pub fn to_json(self) -> serde_json::Value {
        match self {
            Amount::Time(_) => self.as_f64().into(),
            _ => self.number().into(),
        }
    }

    /// Returns the amount as a number, if there is one: a count, bytes or nanoseconds.
    pub fn number(self) -> Option<u64> {
        match self {
            Amount::Count(number) | Amount::Bytes(number) => Some(number),
            Amount::Time(time) => Some(time.0),
            Amount::Never | Amount::Unknown | Amount::NotJudged => None,
        }
    }

    /// Returns the amount as a number for tables and figures: a count, bytes or seconds.
    pub fn as_f64(self) -> Option<f64> {
        match self {
            Amount::Time(time) => Some(time.0 as f64 / 1e9),
            other => other.number().map(|number| number as f64),
        }
    }
}

impl Unit {
    /// Returns the amount that `number` means in this unit.
    pub fn amount(self, number: u64) -> Amount {
        match self {
            Unit::Count => Amount::Count(number),
            Unit::Bytes => Amount::Bytes(number),
            Unit::Time => Amount::Time(Nanos(number)),
        }
    }

    /// Returns what a limit in this unit looks like in a scenario file.
    pub(crate) fn example(self) -> &'static str {
        match self {
            Unit::Count => "a count, such as 3",
            Unit::Bytes => "a size, such as \"64kb\"",
            Unit::Time => "a duration, such as \"3s\"",
        }
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Amount::Count(count) => write!(f, "{count}"),
            Amount::Bytes(bytes) if *bytes < 10_000 => write!(f, "{bytes} bytes"),
            Amount::Bytes(bytes) if bytes.is_multiple_of(1 << 10) => write!(f, "{}", Size(*bytes)),
            Amount::Bytes(bytes) => write!(f, "{} kb", bytes >> 10),
            Amount::Time(time) if (1..MILLISECONDS_BELOW.0).contains(&time.0) => {
                write!(f, "{:.3} ms", time.0 as f64 / 1e6)
            }
            Amount::Time(time) => write!(f, "{}", Seconds(*time)),
            Amount::Never => f.write_str("never"),
            Amount::Unknown => f.write_str("unknown"),
            Amount::NotJudged => f.write_str("not judged"),
        }
    }
}

/// A duration in seconds, with three decimals.
pub struct Seconds(pub Nanos);

impl fmt::Display for Seconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let millis = (self.0.0 + 500_000) / 1_000_000;
        write!(f, "{}.{:03} s", millis / 1_000, millis % 1_000)
    }
}
