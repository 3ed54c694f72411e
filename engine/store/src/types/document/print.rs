//! From a value to text: compact, or with line breaks and indentation.

use super::value::{Children, JsonValue, Number, View};

/// What JSON.GET puts between the tokens.
#[derive(Clone, Copy, Default, Debug)]
pub struct Layout<'a> {
    pub indent: &'a [u8],
    pub newline: &'a [u8],
    /// Behind the colon of a member.
    pub space: &'a [u8],
}

impl Layout<'_> {
    /// Starts a line at this depth.
    pub fn start_line(&self, out: &mut Vec<u8>, depth: usize) {
        out.extend_from_slice(self.newline);
        if !self.indent.is_empty() {
            (0..depth).for_each(|_| out.extend_from_slice(self.indent));
        }
    }

    fn is_compact(&self) -> bool {
        self.indent.is_empty() && self.newline.is_empty() && self.space.is_empty()
    }
}

/// Appends a value. `depth`: how many containers are around it already.
pub fn print(value: JsonValue<'_>, layout: &Layout<'_>, depth: usize, out: &mut Vec<u8>) {
    print_in_parts(value, layout, depth, out, &mut |_| true);
}

/// The same, and `take` may take what is in `out` behind each value. It stops once that returns false: indentation multiplies the
/// depth by the number of values.
pub fn print_in_parts(
    value: JsonValue<'_>,
    layout: &Layout<'_>,
    depth: usize,
    out: &mut Vec<u8>,
    take: &mut impl FnMut(&mut Vec<u8>) -> bool,
) {
    if layout.is_compact() {
        // The text is about as long as the packed value.
        out.reserve(value.run().map_or(0, <[u8]>::len));
        return print_compact(value, out);
    }
    let (children, is_object) = match value.view() {
        View::Array(children) => (children, false),
        View::Object(children) => (children, true),
        _ => return print_compact(value, out),
    };
    out.push(if is_object { b'{' } else { b'[' });
    let mut is_empty = true;
    for (key, value) in children {
        if !is_empty {
            out.push(b',');
        }
        is_empty = false;
        layout.start_line(out, depth + 1);
        if is_object {
            print_string(key, out);
            out.push(b':');
            out.extend_from_slice(layout.space);
        }
        print_in_parts(value, layout, depth + 1, out, take);
        if !take(out) {
            return;
        }
    }
    if !is_empty {
        layout.start_line(out, depth);
    }
    out.push(if is_object { b'}' } else { b']' });
}

pub(super) fn print_compact(value: JsonValue<'_>, out: &mut Vec<u8>) {
    match value.view() {
        View::Null => out.extend_from_slice(b"null"),
        View::Bool(true) => out.extend_from_slice(b"true"),
        View::Bool(false) => out.extend_from_slice(b"false"),
        View::Number(number) => print_number(number, out),
        View::String(text) => print_string(text, out),
        View::Array(children) => {
            out.push(b'[');
            print_children(children, false, out);
            out.push(b']');
        }
        View::Object(children) => {
            out.push(b'{');
            print_children(children, true, out);
            out.push(b'}');
        }
    }
}

/// The children with commas between them.
pub(super) fn print_children(children: Children<'_>, is_object: bool, out: &mut Vec<u8>) {
    let mut is_first = true;
    for (key, value) in children {
        if !is_first {
            out.push(b',');
        }
        is_first = false;
        if is_object {
            print_string(key, out);
            out.push(b':');
        }
        print_compact(value, out);
    }
}

pub fn print_number(number: Number, out: &mut Vec<u8>) {
    match number {
        Number::Int(number) => out.extend_from_slice(itoa::Buffer::new().format(number).as_bytes()),
        Number::Unsigned(number) => out.extend_from_slice(itoa::Buffer::new().format(number).as_bytes()),
        Number::Float(number) => {
            let mut buffer = zmij::Buffer::new();
            let text = buffer.format_finite(number);
            // RedisJSON writes no sign before a positive exponent, which numbers have from 10^16 on.
            match (number.abs() >= 1e16).then(|| text.split_once('+')) {
                Some(Some((digits, exponent))) => out.extend(digits.bytes().chain(exponent.bytes())),
                _ => out.extend_from_slice(text.as_bytes()),
            }
        }
    }
}

/// A string with its quotes. Only what has to be escaped is.
pub fn print_string(text: &[u8], out: &mut Vec<u8>) {
    out.reserve(text.len() + 2);
    out.push(b'"');
    if crate::json::is_plain(text) {
        out.extend_from_slice(text);
        return out.push(b'"');
    }
    let mut rest = text;
    loop {
        let plain = crate::json::plain_len(rest);
        out.extend_from_slice(&rest[..plain]);
        let Some(&byte) = rest.get(plain) else { break };
        let letter = match byte {
            b'"' | b'\\' => byte,
            0x08 => b'b',
            0x0c => b'f',
            b'\n' => b'n',
            b'\r' => b'r',
            b'\t' => b't',
            _ => b'u',
        };
        out.extend_from_slice(&[b'\\', letter]);
        if letter == b'u' {
            let digit = |number: u8| b"0123456789abcdef"[usize::from(number)];
            out.extend_from_slice(&[b'0', b'0', digit(byte >> 4), digit(byte & 15)]);
        }
        rest = &rest[plain + 1..];
    }
    out.push(b'"');
}
