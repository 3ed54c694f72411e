//! The values in the rows of a reply, and their text, which has the digits and exponents of RedisTimeSeries.

use std::ops::Deref;

use serde::{Deserialize, Serialize};
use squall_resp::Reply;

/// The values of one time. That of a sample needs no allocation. Other shards get them as a list.
#[derive(Clone, Serialize, Deserialize)]
#[serde(from = "Vec<f64>", into = "Vec<f64>")]
pub(super) enum Values {
    One(f64),
    List(Vec<f64>),
}

impl Deref for Values {
    type Target = [f64];

    fn deref(&self) -> &[f64] {
        match self {
            Values::One(value) => std::slice::from_ref(value),
            Values::List(values) => values,
        }
    }
}

impl From<Vec<f64>> for Values {
    fn from(values: Vec<f64>) -> Values {
        Values::List(values)
    }
}

impl From<Values> for Vec<f64> {
    fn from(values: Values) -> Vec<f64> {
        values.to_vec()
    }
}

/// Replies with a value, which in RESP2 is a simple string.
pub(super) fn reply_value(reply: &mut Reply<'_>, value: f64) {
    if reply.is_resp3() {
        return reply.double(value);
    }
    let (size, mut buffer) = (value.abs(), zmij::Buffer::new());
    let is_plain = size == 0.0 || (1.0..1e16).contains(&size);
    match decimal_text(value, &mut buffer) {
        Some(text) if is_plain => reply.simple(text.strip_suffix(".0").unwrap_or(text)),
        Some(text) => reply_small(reply, text),
        None if is_plain => reply.simple(&value.to_string()),
        None if value.is_nan() => reply.simple("NaN"),
        None if size.is_infinite() => reply.simple(if value > 0.0 { "Infinity" } else { "-Infinity" }),
        None => reply.simple(&format!("{value:E}")),
    }
}

/// The digits of `to_string` in a fraction of its time, always with a point. `None` for the few values that it cannot give.
fn decimal_text(value: f64, buffer: &mut zmij::Buffer) -> Option<&str> {
    // The library writes other values with an exponent.
    let text = (value == 0.0 || (1e-5..1e16).contains(&value.abs())).then(|| buffer.format_finite(value))?;
    let places = text.len() - text.bytes().position(|byte| byte == b'.')? - 1;
    // The exact value has as many decimal places as binary ones. With one more than the text, it lies halfway between two texts.
    // The library then takes the even one, and `to_string` the larger one.
    let (exponent, mantissa) = (value.abs().to_bits() >> 52, value.to_bits() | 1 << 52);
    let binary_places = 1075_u64.saturating_sub(exponent + u64::from(mantissa.trailing_zeros()));
    (binary_places != places as u64 + 1).then_some(text)
}

/// Replies with `-1.25E-2` for `-0.0125`. The text has at most four zeros behind its point.
fn reply_small(reply: &mut Reply<'_>, text: &str) {
    let (sign, fraction) = text.split_at(usize::from(text.starts_with('-')));
    let digits = fraction.trim_start_matches(['0', '.']).as_bytes();
    let exponent = [b'E', b'-', b'0' + (fraction.len() - digits.len() - 1) as u8];
    let point: &[u8] = if digits.len() > 1 { b"." } else { b"" };
    let (mut line, mut len) = ([0; 32], 0);
    for part in [sign.as_bytes(), &digits[..1], point, &digits[1..], &exponent] {
        line[len..len + part.len()].copy_from_slice(part);
        len += part.len();
    }
    reply.simple_bytes(&line[..len]);
}
