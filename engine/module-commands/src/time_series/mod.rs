//! Time series: the commands of RedisTimeSeries.
//!
//! - `add.rs`: TS.ADD, MADD, INCRBY and DECRBY; `manage.rs`: series, their labels and rules; `options.rs`: what a series is
//!   created with; `creation.rs`: new series and their defaults; `compaction.rs`: what a change means for the targets of rules;
//! - `query.rs`: the options of a range and its samples; `range.rs`: TS.RANGE and others that name their keys;
//!   `read.rs`: TS.GET, INFO and READ; `values.rs`: values in replies;
//! - `filter.rs`: finding series by labels; `many.rs`: the commands that do; `groups.rs`: GROUPBY;
//!   their rows are in `squall-commands`, since they ask all shards of a cluster;
//! - `command_table.rs`: the commands as data.
//!
//! As in RedisTimeSeries, the commands check the number of their arguments themselves.

mod add;
mod command_table;
mod compaction;
mod creation;
mod filter;
mod groups;
mod manage;
mod many;
mod options;
mod query;
mod range;
mod read;
mod values;

pub use command_table::{COMMANDS, FILTERS, LATEST, RANGES, SHOWN_LABELS};
pub use manage::follow_rename;
pub use many::{Found, Lookup};

use std::borrow::Cow;

use squall_dataset::arguments::arity::ArityCheck;
use squall_dataset::{CommandError, Dataset};
use squall_resp::Reply;
use squall_store::parse_i64;
use squall_store::time_series::{Sample, TimeSeries};

use values::reply_value;

const NO_KEY: CommandError = CommandError::Line(Cow::Borrowed("ERR TSDB: the key does not exist"));
const BAD_TIME: CommandError = CommandError::Line(Cow::Borrowed("ERR TSDB: invalid timestamp"));

pub const ARITY: ArityCheck = ArityCheck::LowerCaseName;

/// RedisTimeSeries has a code before this error.
fn wrong_type(error: CommandError) -> CommandError {
    match error {
        CommandError::WrongType => CommandError::line(format!("ERR {error}")),
        other => other,
    }
}

/// The series under a key.
fn series<'d>(data: &'d mut Dataset, db: usize, key: &[u8]) -> Result<&'d TimeSeries, CommandError> {
    data.read::<TimeSeries>(db, key).map_err(wrong_type)?.ok_or(NO_KEY)
}

/// A time that is no negative number.
fn parse_time(text: &[u8]) -> Option<u64> {
    parse_i64(text).and_then(|time| u64::try_from(time).ok())
}

/// A value as JSON writes numbers, or NaN.
fn parse_value(text: &[u8]) -> Option<f64> {
    let unsigned = if let [b'-', rest @ ..] = text { rest } else { text };
    if unsigned.eq_ignore_ascii_case(b"nan") {
        return Some(f64::NAN);
    }
    let digits = |text: &[u8]| text.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let whole = digits(unsigned);
    let has_extra_zero = whole > 1 && unsigned[0] == b'0';
    let mut rest = &unsigned[whole..];
    if let [b'.', fraction @ ..] = rest {
        rest = &fraction[digits(fraction)..];
        if rest.len() == fraction.len() {
            return None;
        }
    }
    if let [b'e' | b'E', b'+' | b'-', exponent @ ..] | [b'e' | b'E', exponent @ ..] = rest {
        rest = &exponent[digits(exponent)..];
        if rest.len() == exponent.len() {
            return None;
        }
    }
    if whole == 0 || has_extra_zero || !rest.is_empty() {
        return None;
    }
    fast_float2::parse(text).ok().filter(|value: &f64| value.is_finite())
}

fn reply_sample(reply: &mut Reply<'_>, sample: Sample) {
    reply.array(2);
    reply.integer(sample.time as i64);
    reply_value(reply, sample.value);
}
