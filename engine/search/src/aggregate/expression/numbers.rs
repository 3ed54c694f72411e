//! Functions of numbers. What is no number gives none.

use crate::error::{Result, SearchError};
use crate::geo::{Place, place_of};
use crate::value::Value;

fn of(arguments: &[Value], calculate: fn(f64) -> f64) -> Result<Value> {
    Ok(Value::Number(calculate(arguments[0].number().unwrap_or(f64::NAN))))
}

pub fn abs(arguments: &[Value]) -> Result<Value> {
    of(arguments, f64::abs)
}

pub fn ceil(arguments: &[Value]) -> Result<Value> {
    of(arguments, f64::ceil)
}

pub fn floor(arguments: &[Value]) -> Result<Value> {
    of(arguments, f64::floor)
}

pub fn exp(arguments: &[Value]) -> Result<Value> {
    of(arguments, libm::exp)
}

pub fn log(arguments: &[Value]) -> Result<Value> {
    of(arguments, libm::log)
}

pub fn log2(arguments: &[Value]) -> Result<Value> {
    of(arguments, libm::log2)
}

pub fn sqrt(arguments: &[Value]) -> Result<Value> {
    of(arguments, f64::sqrt)
}

pub fn to_number(arguments: &[Value]) -> Result<Value> {
    let number = match &arguments[0] {
        Value::Text(text) if text.is_empty() => Some(0.0),
        Value::Text(text) => crate::arguments::parse_float(text.trim_ascii_start()),
        other => other.number(),
    };
    match number {
        Some(number) => Ok(Value::Number(number)),
        None => Err(SearchError::about("to_number: cannot convert string '", &arguments[0].to_bytes(), "'")),
    }
}

/// Of two places, each as one text or as two numbers, in metres.
pub fn geodistance(arguments: &[Value]) -> Result<Value> {
    let invalid = || SearchError::new("Invalid geo string");
    let mut rest = arguments;
    let mut next = || {
        let place = match rest {
            [Value::Text(text), after @ ..] if text.contains(&b',') || text.contains(&b' ') => {
                rest = after;
                place_of(text)
            }
            [longitude, latitude, after @ ..] => {
                rest = after;
                longitude
                    .number()
                    .zip(latitude.number())
                    .and_then(|(longitude, latitude)| Place::on_earth(longitude, latitude))
            }
            _ => None,
        };
        place.ok_or_else(invalid)
    };
    let metres = next()?.distance_m(next()?);
    Ok(Value::Number((metres * 100.0).round() / 100.0))
}
