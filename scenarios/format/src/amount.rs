//! The value of a measure, its unit, and its text.

use std::fmt;

use squall_clock::Nanos;
use squall_sim::Size;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Amount {
    Count(u64),
    Bytes(u64),
    Time(Nanos),
    /// A share of a whole, in billionths.
    Share(u64),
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
    Share,
}

/// The one unit in which several amounts are written, so that a reader can compare their numbers.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Column {
    /// The symbol of the unit, such as `ms`. It is empty for counts.
    pub symbol: &'static str,
    /// The [`Amount::number`] of one such unit.
    size: f64,
    decimals: usize,
}

/// The share that stands for the whole.
pub(crate) const WHOLE: u64 = 1_000_000_000;

/// Below this duration, milliseconds are easier to read than seconds.
const MILLISECONDS_BELOW: Nanos = Nanos::from_millis(10);
/// Below this size, bytes are easier to read than kilobytes.
const BYTES_BELOW: u64 = 10_000;

impl Amount {
    /// Returns `part` as a share of `whole`, or `Never` if there is no whole.
    pub fn share(part: u64, whole: u64) -> Amount {
        let billionths = (u128::from(part) * u128::from(WHOLE)).checked_div(whole.into());
        billionths.map_or(Amount::Never, |billionths| Amount::Share(billionths as u64))
    }

    /// Chooses the unit in which the largest of these amounts is easy to read, and enough decimals for the smallest.
    pub fn column(amounts: impl IntoIterator<Item = Amount>) -> Column {
        const DECIMALS_MAX: usize = 3;
        let known: Vec<Amount> = amounts.into_iter().filter(|amount| amount.number().is_some()).collect();
        let (symbol, size) = match known.iter().max_by_key(|amount| amount.number()) {
            Some(Amount::Time(time)) if (1..1_000_000_000).contains(&time.0) => ("ms", 1e6),
            Some(Amount::Time(_)) => ("s", 1e9),
            Some(Amount::Bytes(..BYTES_BELOW)) => ("bytes", 1.0),
            Some(Amount::Bytes(BYTES_BELOW..10_000_000)) => ("kb", 1024.0),
            Some(Amount::Bytes(_)) => ("mb", 1024.0 * 1024.0),
            Some(Amount::Share(_)) => ("%", WHOLE as f64 / 100.0),
            _ => ("", 1.0),
        };
        let smallest = known.iter().filter_map(|amount| amount.number()).filter(|number| *number > 0).min();
        let decimals = match (symbol, smallest.map(|number| number as f64 / size)) {
            ("" | "bytes", _) | (_, None) => 0,
            // Availabilities differ in their last digits.
            ("%", Some(0.1..)) => 2,
            (_, Some(100.0..)) => 0,
            (_, Some(10.0..)) => 1,
            (_, Some(0.1..)) => 2,
            _ => DECIMALS_MAX,
        };
        Column { symbol, size, decimals }
    }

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
            (Amount::Time(time), Some(finest)) if finest < MILLISECONDS_BELOW.0 => milliseconds(time),
            (Amount::Bytes(bytes), Some(..BYTES_BELOW)) => format!("{bytes} bytes"),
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
            Amount::Time(_) | Amount::Share(_) => self.as_f64().into(),
            _ => self.number().into(),
        }
    }

    /// Returns the amount as a number, if there is one: a count, bytes, nanoseconds or billionths.
    pub fn number(self) -> Option<u64> {
        match self {
            Amount::Count(number) | Amount::Bytes(number) | Amount::Share(number) => Some(number),
            Amount::Time(time) => Some(time.0),
            Amount::Never | Amount::Unknown | Amount::NotJudged => None,
        }
    }

    /// Returns the amount as a number for tables and figures: a count, bytes, seconds, or a share from 0 to 1.
    pub fn as_f64(self) -> Option<f64> {
        match self {
            Amount::Time(time) => Some(time.0 as f64 / 1e9),
            Amount::Share(billionths) => Some(billionths as f64 / WHOLE as f64),
            other => other.number().map(|number| number as f64),
        }
    }
}

impl Column {
    /// Returns the amount as a number of this column's unit.
    pub fn value(self, amount: Amount) -> Option<f64> {
        amount.number().map(|number| number as f64 / self.size)
    }

    /// Writes the amount without the unit, for a table whose header has the symbol.
    pub fn number(self, amount: Amount) -> String {
        let Some(value) = self.value(amount) else { return amount.to_string() };
        let (decimals, step) = (self.decimals, 0.1_f64.powi(self.decimals as i32));
        // Rounding must turn neither a small harm into none, nor a high availability into a perfect one.
        match amount {
            _ if value > 0.0 && value < step / 2.0 => format!("< {step:.decimals$}"),
            Amount::Share(..WHOLE) => format!("{:.decimals$}", value.min(100.0 - step)),
            _ => format!("{value:.decimals$}"),
        }
    }

    /// Writes the amount with the unit.
    pub fn text(self, amount: Amount) -> String {
        match amount.number() {
            Some(_) if !self.symbol.is_empty() => format!("{} {}", self.number(amount), self.symbol),
            _ => self.number(amount),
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
            Unit::Share => Amount::Share(number),
        }
    }

    /// Returns what a limit in this unit looks like in a scenario file.
    pub(crate) fn example(self) -> &'static str {
        match self {
            Unit::Count => "a count, such as 3",
            Unit::Bytes => "a size, such as \"64kb\"",
            Unit::Time => "a duration, such as \"3s\"",
            Unit::Share => "a percentage, such as \"99.9%\"",
        }
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Amount::Count(count) => write!(f, "{count}"),
            Amount::Bytes(bytes) if *bytes < BYTES_BELOW => write!(f, "{bytes} bytes"),
            Amount::Bytes(bytes) if bytes.is_multiple_of(1 << 10) => write!(f, "{}", Size(*bytes)),
            Amount::Bytes(bytes) => write!(f, "{} kb", bytes >> 10),
            Amount::Time(time) if (1..MILLISECONDS_BELOW.0).contains(&time.0) => {
                f.write_str(&milliseconds(*time))
            }
            Amount::Time(time) => write!(f, "{}", Seconds(*time)),
            Amount::Share(_) => f.write_str(&Amount::column([*self]).text(*self)),
            Amount::Never => f.write_str("never"),
            Amount::Unknown => f.write_str("unknown"),
            Amount::NotJudged => f.write_str("not judged"),
        }
    }
}

fn milliseconds(time: Nanos) -> String {
    format!("{:.3} ms", time.0 as f64 / 1e6)
}

/// A duration in seconds, with three decimals.
pub struct Seconds(pub Nanos);

impl fmt::Display for Seconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let millis = (self.0.0 + 500_000) / 1_000_000;
        write!(f, "{}.{:03} s", millis / 1_000, millis % 1_000)
    }
}
