//! Functions of times, which are seconds since 1970. All dates are UTC.

use super::calendar::{DAY_S, Time, days_until};
use super::functions::text_argument;
use super::strftime::strftime;
use super::strptime::strptime;
use crate::error::Result;
use crate::value::Value;

const DEFAULT_FORMAT: &[u8] = b"%FT%TZ";

/// What is no time gives null.
fn of(arguments: &[Value], calculate: fn(Time) -> i64) -> Result<Value> {
    Ok(time_of(&arguments[0]).map_or(Value::Null, |time| Value::Number(calculate(time) as f64)))
}

fn time_of(value: &Value) -> Option<Time> {
    Time::at(value.number().filter(|seconds| seconds.is_finite())? as i64)
}

pub fn minute(arguments: &[Value]) -> Result<Value> {
    of(arguments, |time| time.seconds - time.second)
}

pub fn hour(arguments: &[Value]) -> Result<Value> {
    of(arguments, |time| time.seconds - time.seconds.rem_euclid(3600))
}

pub fn day(arguments: &[Value]) -> Result<Value> {
    of(arguments, |time| time.seconds - time.seconds.rem_euclid(DAY_S))
}

pub fn month(arguments: &[Value]) -> Result<Value> {
    of(arguments, |time| days_until(time.year, time.month) * DAY_S)
}

pub fn day_of_week(arguments: &[Value]) -> Result<Value> {
    of(arguments, |time| time.weekday)
}

pub fn day_of_month(arguments: &[Value]) -> Result<Value> {
    of(arguments, |time| time.day)
}

/// From zero.
pub fn day_of_year(arguments: &[Value]) -> Result<Value> {
    of(arguments, |time| time.day_of_year)
}

/// From zero.
pub fn month_of_year(arguments: &[Value]) -> Result<Value> {
    of(arguments, |time| time.month)
}

pub fn year(arguments: &[Value]) -> Result<Value> {
    of(arguments, |time| time.year)
}

pub fn format(arguments: &[Value]) -> Result<Value> {
    let pattern = if arguments.len() > 1 { text_argument("timefmt", arguments, 1)? } else { DEFAULT_FORMAT };
    let text = time_of(&arguments[0]).and_then(|time| strftime(&time, pattern));
    Ok(text.filter(|text| !text.is_empty()).map_or(Value::Null, Value::Text))
}

pub fn parse(arguments: &[Value]) -> Result<Value> {
    let (text, pattern) =
        (text_argument("parsetime", arguments, 0)?, text_argument("parsetime", arguments, 1)?);
    Ok(strptime(text, pattern).map_or(Value::Null, |seconds| Value::Number(seconds as f64)))
}
