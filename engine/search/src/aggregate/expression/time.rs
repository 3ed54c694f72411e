//! Functions of times, which are seconds since 1970. All dates are UTC.

use jiff::Timestamp;
use jiff::civil::{Date, DateTime};
use jiff::fmt::strtime;
use jiff::tz::TimeZone;

use super::functions::text_argument;
use crate::error::Result;
use crate::value::Value;

const DEFAULT_FORMAT: &str = "%Y-%m-%dT%H:%M:%SZ";

/// What is no time gives null.
fn of(arguments: &[Value], calculate: fn(DateTime) -> Option<f64>) -> Result<Value> {
    let number = date_time(&arguments[0]).and_then(calculate);
    Ok(number.map_or(Value::Null, Value::Number))
}

fn timestamp(value: &Value) -> Option<Timestamp> {
    let seconds = value.number().filter(|seconds| seconds.is_finite())?;
    Timestamp::from_second(seconds as i64).ok()
}

fn date_time(value: &Value) -> Option<DateTime> {
    Some(timestamp(value)?.to_zoned(TimeZone::UTC).datetime())
}

fn seconds(time: DateTime) -> Option<f64> {
    Some(time.to_zoned(TimeZone::UTC).ok()?.timestamp().as_second() as f64)
}

fn start_of(date: Date) -> Option<f64> {
    seconds(date.at(0, 0, 0, 0))
}

pub fn minute(arguments: &[Value]) -> Result<Value> {
    of(arguments, |time| seconds(time.date().at(time.hour(), time.minute(), 0, 0)))
}

pub fn hour(arguments: &[Value]) -> Result<Value> {
    of(arguments, |time| seconds(time.date().at(time.hour(), 0, 0, 0)))
}

pub fn day(arguments: &[Value]) -> Result<Value> {
    of(arguments, |time| start_of(time.date()))
}

pub fn month(arguments: &[Value]) -> Result<Value> {
    of(arguments, |time| start_of(time.date().first_of_month()))
}

pub fn day_of_week(arguments: &[Value]) -> Result<Value> {
    of(arguments, |time| Some(f64::from(time.weekday().to_sunday_zero_offset())))
}

pub fn day_of_month(arguments: &[Value]) -> Result<Value> {
    of(arguments, |time| Some(f64::from(time.day())))
}

/// From zero.
pub fn day_of_year(arguments: &[Value]) -> Result<Value> {
    of(arguments, |time| Some(f64::from(time.day_of_year() - 1)))
}

/// From zero.
pub fn month_of_year(arguments: &[Value]) -> Result<Value> {
    of(arguments, |time| Some(f64::from(time.month() - 1)))
}

pub fn year(arguments: &[Value]) -> Result<Value> {
    of(arguments, |time| Some(f64::from(time.year())))
}

/// Spells out the formats that depend on a locale, as POSIX defines them.
fn in_posix_locale(mut pattern: &[u8]) -> Vec<u8> {
    let mut result = Vec::with_capacity(pattern.len());
    while !pattern.is_empty() {
        let piece;
        (piece, pattern) = pattern.split_at(if matches!(pattern, [b'%', _, ..]) { 2 } else { 1 });
        result.extend_from_slice(match piece {
            b"%c" => b"%a %b %e %H:%M:%S %Y",
            b"%x" => b"%m/%d/%y",
            b"%X" => b"%H:%M:%S",
            b"%r" => b"%I:%M:%S %p",
            other => other,
        });
    }
    result
}

pub fn format(arguments: &[Value]) -> Result<Value> {
    let pattern =
        if arguments.len() > 1 { text_argument("timefmt", arguments, 1)? } else { DEFAULT_FORMAT.as_bytes() };
    let formatted = timestamp(&arguments[0]).and_then(|time| {
        strtime::format(String::from_utf8(in_posix_locale(pattern)).ok()?, &time.to_zoned(TimeZone::UTC)).ok()
    });
    Ok(formatted.map_or(Value::Null, |text| Value::text(text.into_bytes())))
}

pub fn parse(arguments: &[Value]) -> Result<Value> {
    let (text, pattern) =
        (text_argument("parsetime", arguments, 0)?, text_argument("parsetime", arguments, 1)?);
    let parsed = strtime::parse(in_posix_locale(pattern), text).ok().and_then(|parts| {
        // A date without a time is its start.
        let time = parts.to_datetime().ok().or_else(|| Some(parts.to_date().ok()?.at(0, 0, 0, 0)))?;
        seconds(time)
    });
    Ok(parsed.map_or(Value::Null, Value::Number))
}
