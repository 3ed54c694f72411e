//! The values of fields and expressions. Results, sorting, grouping and filters all use this one model.

use std::cmp::Ordering;

use serde::{Deserialize, Deserializer, Serialize};
use squall_store::allocation::{Buffer, box_bytes};

use crate::arguments::parse_float;
use crate::postings::put_varint;

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub enum Value {
    /// The document has no such field.
    #[default]
    Missing,
    Null,
    Number(f64),
    Text(Vec<u8>),
    List(#[serde(deserialize_with = "scalars")] Vec<Value>),
    Json(Box<JsonMatches>),
    /// A row of COLLECT. It is made after the shards have answered.
    #[serde(skip_deserializing)]
    Map(Vec<(Vec<u8>, Value)>),
}

/// What a JSON path matches, where the reply has another form than the value that is computed with.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct JsonMatches {
    #[serde(deserialize_with = "scalar")]
    pub first: Value,
    /// JSON text.
    pub printed: Vec<u8>,
}

/// A shard sends no values within values within values. Reading them could overflow the stack.
#[derive(Deserialize)]
enum Scalar {
    Missing,
    Null,
    Number(f64),
    Text(Vec<u8>),
}

impl From<Scalar> for Value {
    fn from(scalar: Scalar) -> Value {
        match scalar {
            Scalar::Missing => Value::Missing,
            Scalar::Null => Value::Null,
            Scalar::Number(number) => Value::Number(number),
            Scalar::Text(text) => Value::Text(text),
        }
    }
}

fn scalar<'d, D: Deserializer<'d>>(from: D) -> Result<Value, D::Error> {
    Scalar::deserialize(from).map(Value::from)
}

fn scalars<'d, D: Deserializer<'d>>(from: D) -> Result<Vec<Value>, D::Error> {
    Ok(Vec::<Scalar>::deserialize(from)?.into_iter().map(Value::from).collect())
}

impl Value {
    pub fn text(text: impl Into<Vec<u8>>) -> Value {
        Value::Text(text.into())
    }

    pub fn boolean(value: bool) -> Value {
        Value::Number(f64::from(u8::from(value)))
    }

    /// The value to compute with, without its printed form.
    #[inline]
    pub fn plain(&self) -> &Value {
        if let Value::Json(matches) = self { &matches.first } else { self }
    }

    pub fn into_plain(self) -> Value {
        if let Value::Json(matches) = self { matches.first } else { self }
    }

    /// Whether it is missing or null.
    #[inline]
    pub fn is_absent(&self) -> bool {
        matches!(self.plain(), Value::Missing | Value::Null)
    }

    /// A text that is a number counts as one.
    pub fn number(&self) -> Option<f64> {
        match self.plain() {
            Value::Number(number) => Some(*number),
            Value::Text(text) => parse_float(text),
            _ => None,
        }
    }

    pub fn is_true(&self) -> bool {
        match self.plain() {
            Value::Number(number) => *number != 0.0,
            Value::Text(text) => !text.is_empty(),
            Value::List(values) => !values.is_empty(),
            other => !other.is_absent(),
        }
    }

    /// The value as the argument of a text function.
    pub fn to_bytes(&self) -> Vec<u8> {
        match self.plain() {
            Value::Number(number) => format_number(*number).into_bytes(),
            Value::Text(text) => text.clone(),
            Value::List(values) => values.iter().map(Value::to_bytes).collect::<Vec<_>>().join(&b','),
            _ => Vec::new(),
        }
    }

    /// About the memory that it takes.
    #[inline]
    pub fn size(&self) -> usize {
        match self {
            Value::Missing | Value::Null | Value::Number(_) => size_of::<Value>(),
            Value::Text(text) => size_of::<Value>() + text.len(),
            _ => self.nested_size(),
        }
    }

    fn nested_size(&self) -> usize {
        size_of::<Value>()
            + match self {
                Value::Json(matches) => matches.printed.len() + matches.first.size(),
                Value::List(values) => values.iter().map(Value::size).sum(),
                Value::Map(fields) => fields.iter().map(|(name, value)| name.len() + value.size()).sum(),
                _ => 0,
            }
    }

    /// What it points to, by size class.
    pub fn heap_bytes(&self) -> usize {
        match self {
            Value::Text(text) => text.buffer_bytes(),
            Value::Json(matches) => {
                box_bytes::<JsonMatches>() + matches.printed.buffer_bytes() + matches.first.heap_bytes()
            }
            Value::List(values) => {
                values.buffer_bytes() + values.iter().map(Value::heap_bytes).sum::<usize>()
            }
            Value::Map(fields) => {
                let each = fields.iter().map(|(name, value)| name.buffer_bytes() + value.heap_bytes());
                fields.buffer_bytes() + each.sum::<usize>()
            }
            _ => 0,
        }
    }

    /// Null comes before numbers, and these before texts. A text is compared with a number as one, if it is one.
    #[inline]
    pub fn compare(&self, other: &Value) -> Ordering {
        match (self.plain(), other.plain()) {
            // Both zeros are one number.
            (Value::Number(one), Value::Number(other)) => (one + 0.0).total_cmp(&(other + 0.0)),
            (Value::Text(one), Value::Text(other)) => one.cmp(other),
            (one, other) => one.compare_mixed(other),
        }
    }

    fn compare_mixed(&self, other: &Value) -> Ordering {
        if let (Value::List(one), Value::List(other)) = (self, other) {
            let differing =
                one.iter().zip(other).map(|(one, other)| one.compare(other)).find(|order| order.is_ne());
            return differing.unwrap_or(one.len().cmp(&other.len()));
        }
        match (self.number(), other.number()) {
            _ if self.is_absent() || other.is_absent() => other.is_absent().cmp(&self.is_absent()),
            (Some(one), Some(other)) => (one + 0.0).total_cmp(&(other + 0.0)),
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (None, None) => self.to_bytes().cmp(&other.to_bytes()),
        }
    }

    /// The order of SORTBY: what a document does not have comes last in both directions.
    #[inline]
    pub fn sort_order(&self, other: &Value, is_descending: bool) -> Ordering {
        match (self, other) {
            (Value::Missing, Value::Missing) => Ordering::Equal,
            (Value::Missing, _) => Ordering::Greater,
            (_, Value::Missing) => Ordering::Less,
            _ if is_descending => other.compare(self),
            _ => self.compare(other),
        }
    }

    /// By which equal values are found.
    pub fn hash_key(&self) -> Vec<u8> {
        // This is room for the whole key of a number or a text.
        let mut key = Vec::with_capacity(9 + if let Value::Text(text) = self { text.len() } else { 0 });
        self.append_hash_key(&mut key);
        key
    }

    /// The keys of several values may follow each other.
    pub fn append_hash_key(&self, key: &mut Vec<u8>) {
        let mut head = |kind: u64, len: usize| put_varint(key, (len as u64) << 3 | kind);
        match self {
            Value::Missing | Value::Null => head(0, 0),
            Value::Number(number) => {
                head(1, 0);
                key.extend(if number.is_nan() { f64::NAN } else { number + 0.0 }.to_le_bytes());
            }
            Value::Text(text) => {
                head(2, text.len());
                key.extend_from_slice(text);
            }
            Value::List(values) => {
                head(3, values.len());
                values.iter().for_each(|value| value.append_hash_key(key));
            }
            Value::Json(matches) => matches.first.append_hash_key(key),
            Value::Map(fields) => {
                head(4, fields.len());
                for (name, value) in fields {
                    put_varint(key, name.len() as u64);
                    key.extend(name);
                    value.append_hash_key(key);
                }
            }
        }
    }
}

/// A number with at most twelve digits, as `printf("%.12g")` writes it. Whole ones have all digits.
pub fn format_number(number: f64) -> String {
    const DIGITS: i32 = 12;
    const WHOLE_MAX: f64 = 9e18;
    if number.abs() < WHOLE_MAX && number.trunc() == number {
        return (number as i64).to_string();
    }
    if !number.is_finite() {
        return if number.is_nan() {
            "nan".to_owned()
        } else if number > 0.0 {
            "inf".to_owned()
        } else {
            "-inf".to_owned()
        };
    }

    let scientific = format!("{number:.*e}", DIGITS as usize - 1);
    let (digits, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    let trimmed = |text: &str| match text.contains('.') {
        true => text.trim_end_matches('0').trim_end_matches('.').to_owned(),
        false => text.to_owned(),
    };
    if (-4..DIGITS).contains(&exponent) {
        return trimmed(&format!("{number:.*}", (DIGITS - 1 - exponent).max(0) as usize));
    }
    let sign = if exponent < 0 { '-' } else { '+' };
    format!("{}e{sign}{:02}", trimmed(digits), exponent.abs())
}
