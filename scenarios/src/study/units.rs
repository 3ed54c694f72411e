//! The unit in which a column of a table or an axis of a figure is written, and the digits of its numbers.

use squall_runner::measures::statistics::Estimate;
use squall_scenario_format::amount::{Amount, Unit};

/// The significant digits of a value, and those of what a high percentage lacks.
const VALUE_DIGITS: i32 = 3;
const REST_DIGITS: i32 = 2;

#[derive(Clone, Copy, Debug)]
pub(super) struct DisplayUnit {
    /// Such as `ms`. It is empty for counts, and for outcomes whose name has the unit.
    pub(super) symbol: &'static str,
    /// How many of this unit make one of the values, which are in seconds, in bytes, or shares of 1.
    pub(super) scale: f64,
    /// Whether every value is a whole number of this unit.
    pub(super) is_whole: bool,
}

impl DisplayUnit {
    pub(super) const PLAIN: DisplayUnit = DisplayUnit { symbol: "", scale: 1.0, is_whole: false };

    /// The unit in which this value is easy to read.
    pub(super) fn fitting(unit: Unit, value: f64) -> DisplayUnit {
        const SOME_NUMBER: u64 = 1_000_000_000;
        let some_amount = unit.amount(SOME_NUMBER);
        let some_value = some_amount.as_f64().expect("an amount of a unit is a number");
        let column = Amount::column([unit.amount((value / some_value * SOME_NUMBER as f64) as u64)]);
        let scale = column.value(some_amount).expect("an amount of a unit is a number") / some_value;
        DisplayUnit { symbol: column.symbol, scale, is_whole: false }
    }

    /// A heading with this unit: `lag-p50 (ms)`.
    pub(super) fn heading(self, name: &str) -> String {
        if self.symbol.is_empty() { name.to_owned() } else { format!("{name} ({})", self.symbol) }
    }

    /// The value without the symbol. Only zero is written as zero, and only the whole as 100 %.
    pub(super) fn number(self, value: f64) -> String {
        let shown = value * self.scale;
        format!("{shown:.*}", self.decimals(shown))
    }

    /// The half-width of a confidence interval. It has the decimals of its mean, or more if those would hide it.
    pub(super) fn half_width(self, estimate: Estimate) -> String {
        let shown = estimate.half_width * self.scale;
        if shown == 0.0 {
            return "0".to_owned();
        }
        format!("{shown:.*}", self.decimals(estimate.mean * self.scale).max(decimals_for(shown, 1)))
    }

    /// Counts have no decimals, unless their mean is small.
    fn decimals(self, shown: f64) -> usize {
        match shown {
            0.0 | 100.0 => 0,
            99.0..100.0 if self.symbol == "%" => decimals_for(100.0 - shown, REST_DIGITS),
            _ if self.is_whole && (shown >= 10.0 || shown.fract() == 0.0) => 0,
            _ if self.is_whole && shown >= 0.1 => 1,
            _ => decimals_for(shown, VALUE_DIGITS),
        }
    }
}

/// The decimals with which a positive number has so many significant digits.
fn decimals_for(number: f64, digits: i32) -> usize {
    (digits - 1 - libm::log10(number).floor() as i32).max(0) as usize
}

/// A round number without the noise of its computation: `0.3` for three tenths.
pub(super) fn plain(number: f64) -> String {
    format!("{number:.9e}").parse().unwrap_or(number).to_string()
}

/// The unit that a heading such as `latency (ms), one way` names.
pub(super) fn unit_in(heading: &str) -> Option<&str> {
    Some(heading.split_once('(')?.1.split_once(')')?.0)
}
