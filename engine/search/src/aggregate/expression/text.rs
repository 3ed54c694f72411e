//! Functions of texts. What is no text gives null.

use super::functions::{text_argument, wrong_type};
use crate::error::{Result, SearchError};
use crate::value::Value;

/// A few steps that double a text would fill any memory.
const FORMATTED_BYTES_MAX: usize = 16 << 20;

fn of(arguments: &[Value], change: fn(&[u8]) -> Vec<u8>) -> Result<Value> {
    match &arguments[0] {
        Value::Text(text) => Ok(Value::Text(change(text))),
        _ => Ok(Value::Null),
    }
}

pub fn lower(arguments: &[Value]) -> Result<Value> {
    of(arguments, crate::text::readable_lowercase)
}

pub fn upper(arguments: &[Value]) -> Result<Value> {
    of(arguments, crate::text::uppercase)
}

/// `matched_terms(count)`, with the terms before its argument.
pub fn first_terms(arguments: &[Value]) -> Result<Value> {
    const COUNT_MAX: usize = 100;
    let Value::List(terms) = &arguments[0] else { return Ok(Value::Null) };
    let count = arguments.get(1).and_then(Value::number).filter(|count| *count >= 1.0);
    let count = count.map_or(COUNT_MAX, |count| COUNT_MAX.min(count as usize));
    Ok(Value::List(terms.iter().take(count).cloned().collect()))
}

pub fn to_str(arguments: &[Value]) -> Result<Value> {
    Ok(Value::Text(arguments[0].to_bytes()))
}

pub fn len(arguments: &[Value]) -> Result<Value> {
    Ok(Value::Number(arguments[0].to_bytes().len() as f64))
}

/// How often a text is in another. An empty one is everywhere.
pub fn contains(arguments: &[Value]) -> Result<Value> {
    let (text, part) = (arguments[0].to_bytes(), arguments[1].to_bytes());
    let count = match part.is_empty() {
        true => text.len() + 1,
        false => overlapping_matches(&text, &part),
    };
    Ok(Value::Number(count as f64))
}

/// In linear time: two matches that overlap tell the period of `part`, and the text only has to go on with it.
fn overlapping_matches(text: &[u8], part: &[u8]) -> usize {
    let (finder, mut count, mut from) = (memchr::memmem::Finder::new(part), 0, 0);
    while let Some(skipped) = finder.find(&text[from..]) {
        let period = skipped + 1;
        (count, from) = (count + 1, from + period);
        while count > 1
            && period <= part.len() / 2
            && text[from - 1 + part.len()..].starts_with(&part[part.len() - period..])
        {
            (count, from) = (count + 1, from + period);
        }
    }
    count
}

pub fn starts_with(arguments: &[Value]) -> Result<Value> {
    Ok(Value::boolean(arguments[0].to_bytes().starts_with(&arguments[1].to_bytes())))
}

/// `substr(text, start, length)`. A negative start counts from the end, and so does the end with a negative length.
pub fn substr(arguments: &[Value]) -> Result<Value> {
    let text = text_argument("substr", arguments, 0)?;
    let number = |place: usize| match &arguments[place] {
        Value::Number(number) => Ok(*number),
        other => Err(wrong_type("substr", place, other, " Expected a number.")),
    };
    let (start, length) = (number(1)?, number(2)?);
    let len = text.len() as i64;
    let start = if start < 0.0 { len.saturating_add(start as i64) } else { start as i64 }.clamp(0, len);
    let end = match length < 0.0 {
        true => len.saturating_add(length as i64),
        false => start.saturating_add(length as i64),
    };
    Ok(Value::text(&text[start as usize..end.clamp(start, len) as usize]))
}

/// `%s` stands for the next argument.
pub fn format(arguments: &[Value]) -> Result<Value> {
    let (pattern, mut rest) = (text_argument("format", arguments, 0)?, arguments[1..].iter());
    let (mut text, mut bytes) = (Vec::new(), pattern.iter());
    while let Some(&byte) = bytes.next() {
        if byte != b'%' {
            text.push(byte);
            continue;
        }
        match bytes.next() {
            Some(b'%') => text.push(b'%'),
            Some(b's') => {
                let value = rest.next().ok_or_else(|| SearchError::new("Not enough arguments for format"))?;
                match value.is_absent() {
                    true => text.extend(b"(null)"),
                    false => text.extend(value.to_bytes()),
                }
                if text.len() > FORMATTED_BYTES_MAX {
                    return Err(SearchError::new("The result of format is too long"));
                }
            }
            Some(_) => return Err(SearchError::new("Unknown format specifier passed")),
            None => return Err(SearchError::new("Bad format string!")),
        }
    }
    Ok(Value::Text(text))
}

/// `split(text, separators, stripped)`: parts at any of the separators, without the stripped characters at their ends.
pub fn split(arguments: &[Value]) -> Result<Value> {
    let Value::Text(text) = &arguments[0] else { return Ok(Value::Null) };
    let given = |place: usize, default: &[u8]| arguments.get(place).map_or(default.to_vec(), Value::to_bytes);
    let (separators, stripped) = (given(1, b","), given(2, b" "));
    let parts = text.split(|byte| separators.contains(byte)).map(|part| {
        let start = part.iter().take_while(|byte| stripped.contains(byte)).count();
        let end = part.iter().rev().take_while(|byte| stripped.contains(byte)).count();
        &part[start..(part.len() - end).max(start)]
    });
    Ok(Value::List(parts.filter(|part| !part.is_empty()).map(Value::text).collect()))
}
