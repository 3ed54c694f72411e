//! The functions of expressions by their names.

use std::ops::RangeInclusive;

use super::{numbers, text, time};
use crate::error::{Result, SearchError};
use crate::value::Value;

pub struct Function {
    name: &'static str,
    pub arguments: RangeInclusive<usize>,
    pub call: fn(&[Value]) -> Result<Value>,
}

impl std::fmt::Debug for Function {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name)
    }
}

const fn function(
    name: &'static str,
    arguments: RangeInclusive<usize>,
    call: fn(&[Value]) -> Result<Value>,
) -> Function {
    Function { name, arguments, call }
}

static FUNCTIONS: &[Function] = &[
    function("abs", 1..=1, numbers::abs),
    function("ceil", 1..=1, numbers::ceil),
    function("exp", 1..=1, numbers::exp),
    function("floor", 1..=1, numbers::floor),
    function("geodistance", 2..=4, numbers::geodistance),
    function("log", 1..=1, numbers::log),
    function("log2", 1..=1, numbers::log2),
    function("sqrt", 1..=1, numbers::sqrt),
    function("to_number", 1..=1, numbers::to_number),
    function("contains", 2..=2, text::contains),
    function("format", 1..=64, text::format),
    function("lower", 1..=1, text::lower),
    // The parser adds the terms as the first argument.
    function("matched_terms", 1..=2, text::first_terms),
    function("split", 1..=3, text::split),
    function("startswith", 2..=2, text::starts_with),
    function("strlen", 1..=1, text::len),
    function("substr", 3..=3, text::substr),
    function("to_str", 1..=1, text::to_str),
    function("upper", 1..=1, text::upper),
    function("day", 1..=1, time::day),
    function("dayofmonth", 1..=1, time::day_of_month),
    function("dayofweek", 1..=1, time::day_of_week),
    function("dayofyear", 1..=1, time::day_of_year),
    function("hour", 1..=1, time::hour),
    function("minute", 1..=1, time::minute),
    function("month", 1..=1, time::month),
    function("monthofyear", 1..=1, time::month_of_year),
    function("parsetime", 2..=2, time::parse),
    function("timefmt", 1..=2, time::format),
    function("year", 1..=1, time::year),
];

/// The error for an argument of the wrong type. It has RediSearch's number of the type.
pub(super) fn wrong_type(function: &str, place: usize, value: &Value, more: &str) -> SearchError {
    let kind = match value {
        Value::Number(_) => 1,
        Value::Text(_) => 3,
        Value::List(_) => 6,
        _ => 4,
    };
    SearchError::new(format!("Invalid type ({kind}) for argument {place} in function '{function}'.{more}"))
}

/// An argument that has to be a text.
pub(super) fn text_argument<'v>(function: &str, arguments: &'v [Value], place: usize) -> Result<&'v [u8]> {
    match &arguments[place] {
        Value::Text(text) => Ok(text),
        other => Err(wrong_type(function, place, other, " VALIDATE_ARG__STRING(v, 0) was false.")),
    }
}

impl Function {
    pub fn by_name(name: &[u8]) -> Option<&'static Function> {
        FUNCTIONS.iter().find(|function| function.name.as_bytes() == name)
    }
}
