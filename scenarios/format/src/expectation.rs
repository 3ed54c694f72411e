//! `[[expect]]`: the bounds that a scenario sets for a measure.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_sim::{Size, Span};

use crate::amount::{Unit, WHOLE};

/// Limits for a measure; the run fails if it is outside.
#[derive(Clone, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Expectation {
    /// The name of the measure.
    pub measure: String,
    /// Bounds the measure for this program alone: the name of a `[[program]]` or of one copy, or `*` for all programs.
    pub program: Option<String>,
    /// Bounds a measure of the lag for this replica alone.
    pub replica: Option<String>,
    /// The lowest value, in the measure's unit.
    pub at_least: Option<Bound>,
    /// The highest value, in the measure's unit.
    pub at_most: Option<Bound>,
}

/// A count, or a duration, size or percentage as text.
#[derive(Clone, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(
    untagged,
    expecting = "a count such as 3, or a duration, size or percentage in quotes such as \"3s\""
)]
pub enum Bound {
    Count(u64),
    Text(String),
}

impl Bound {
    /// Returns the bound as a number of this unit: a count, nanoseconds, bytes or billionths. Zero needs no unit.
    pub fn number_in(&self, unit: Unit) -> Result<u64, String> {
        match (self, unit) {
            (Bound::Count(0), _) => Ok(0),
            (Bound::Count(count), Unit::Count | Unit::Bytes) => Ok(*count),
            (Bound::Count(count), Unit::Time | Unit::Share) => Err(format!("{count} has no unit")),
            (Bound::Text(text), Unit::Count) => text.parse().map_err(|_| format!("\"{text}\" is no count")),
            (Bound::Text(text), Unit::Bytes) => {
                text.parse::<Size>().map(|size| size.0).map_err(|_| format!("\"{text}\" is no size"))
            }
            (Bound::Text(text), Unit::Share) => {
                let percent = text.strip_suffix('%').and_then(|number| number.trim().parse::<f64>().ok());
                let percent = percent.filter(|percent| (0.0..=100.0).contains(percent));
                let billionths = percent.map(|percent| (percent * WHOLE as f64 / 100.0).round() as u64);
                billionths.ok_or_else(|| format!("\"{text}\" is no percentage from 0% to 100%"))
            }
            (Bound::Text(text), Unit::Time) => {
                text.parse::<Span>().map(|span| span.0.0).map_err(|_| format!("\"{text}\" is no duration"))
            }
        }
    }
}
