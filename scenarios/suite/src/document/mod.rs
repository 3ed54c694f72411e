//! Reads a stored value as a tree, so that two values can be compared part by part.
//!
//! Applications store whole objects in one string. As bytes, such a string differs between two runs as soon as it holds one
//! token or time, and nothing could be said about the rest. As a tree, only that part has to be masked.

mod pickle;

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use bytes::Bytes;
use miniz_oxide::inflate::{decompress_to_vec_with_limit, decompress_to_vec_zlib_with_limit};

use crate::data::{Entry, Shape};

/// What lies deeper in a value than this stays one text, which bounds the recursion over trees.
const DEPTH_MAX: usize = 40;
/// A compressed value that would be larger than this stays compressed.
const INFLATED_BYTES_MAX: usize = 4 << 20;
const GZIP_HEADER_BYTES: usize = 10;
/// Shorter texts are too often base 64 by chance.
const BASE64_BYTES_MIN: usize = 12;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Node {
    /// A string, a number, a constant such as `null`, or bytes in an unknown format.
    Text(Bytes),
    List(Vec<Node>),
    /// Sorted by name, because the order of fields means nothing.
    Map(Vec<(Bytes, Node)>),
}

impl Node {
    /// Reads JSON, pickle and MessagePack, also inside zlib, gzip, base 64 or each other. Anything else is one text.
    pub(crate) fn decode(bytes: &Bytes) -> Node {
        Node::decode_at(bytes, 0)
    }

    /// The whole value of a key.
    pub(crate) fn of_entry(entry: &Entry) -> Node {
        let mut values = entry.elements.iter().map(|(_, value)| Node::decode(value));
        match entry.shape {
            Shape::Text | Shape::Opaque => values.next().unwrap_or(Node::text("")),
            Shape::Members => Node::List(values.collect()),
            Shape::Fields => {
                let names = entry.elements.iter().map(|(name, _)| name.clone());
                Node::map(names.zip(values).collect())
            }
        }
    }

    fn decode_at(bytes: &Bytes, depth: usize) -> Node {
        let tree = if depth < DEPTH_MAX { read(bytes, depth + 1) } else { None };
        tree.unwrap_or_else(|| Node::Text(bytes.clone()))
    }

    fn text(text: impl ToString) -> Node {
        Node::Text(text.to_string().into())
    }

    pub(crate) fn map(mut fields: Vec<(Bytes, Node)>) -> Node {
        fields.sort();
        Node::Map(fields)
    }

    /// The node as the name of a field. Formats other than JSON allow any value there.
    fn into_name(self) -> Bytes {
        match self {
            Node::Text(text) => text,
            tree => tree.to_string().into(),
        }
    }

    /// The texts in the tree, without the names of fields.
    pub(crate) fn texts(&self) -> Vec<&Bytes> {
        match self {
            Node::Text(text) => vec![text],
            Node::List(elements) => elements.iter().flat_map(Node::texts).collect(),
            Node::Map(fields) => fields.iter().flat_map(|(_, value)| value.texts()).collect(),
        }
    }

    pub(crate) fn field(&self, name: &[u8]) -> Option<&Node> {
        let Node::Map(fields) = self else { return None };
        fields.iter().find(|(own, _)| own == name).map(|(_, value)| value)
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Node::Text(text) => match std::str::from_utf8(text) {
                Ok("") => f.write_str("\"\""),
                Ok(text) => f.write_str(text),
                Err(_) => write!(f, "{}", text.escape_ascii()),
            },
            Node::List(elements) => {
                let texts: Vec<String> = elements.iter().map(Node::to_string).collect();
                write!(f, "[{}]", texts.join(", "))
            }
            Node::Map(fields) => {
                let describe =
                    |(name, value): &(Bytes, Node)| format!("{}: {value}", Node::Text(name.clone()));
                let texts: Vec<String> = fields.iter().map(describe).collect();
                write!(f, "{{{}}}", texts.join(", "))
            }
        }
    }
}

fn read(bytes: &[u8], depth: usize) -> Option<Node> {
    read_marked(bytes, depth)
        .or_else(|| read_message_pack(bytes, depth))
        .or_else(|| read_base64(bytes, depth))
}

/// Reads the formats that random bytes hardly ever have.
fn read_marked(bytes: &[u8], depth: usize) -> Option<Node> {
    let inflated = match bytes.trim_ascii_start() {
        [b'{' | b'[', ..] => return Some(from_json(serde_json::from_slice(bytes).ok()?, depth)),
        [pickle::PROTOCOL, 2..=5, ..] => return pickle::read(bytes, depth),
        // zlib, with its default window.
        [0x78, ..] => decompress_to_vec_zlib_with_limit(bytes, INFLATED_BYTES_MAX),
        // gzip. The fourth byte says that no name or comment follows the header.
        [0x1f, 0x8b, 8, 0, ..] => {
            decompress_to_vec_with_limit(bytes.get(GZIP_HEADER_BYTES..)?, INFLATED_BYTES_MAX)
        }
        _ => return None,
    };
    Some(Node::decode_at(&inflated.ok()?.into(), depth))
}

fn read_base64(bytes: &[u8], depth: usize) -> Option<Node> {
    if bytes.len() < BASE64_BYTES_MIN {
        return None;
    }
    let decoded = STANDARD.decode(bytes).or_else(|_| URL_SAFE.decode(bytes)).ok()?;
    read_marked(&decoded, depth)
}

/// Nearly any bytes begin with a value of MessagePack, so only a map or an array counts that fills them exactly.
fn read_message_pack(mut bytes: &[u8], depth: usize) -> Option<Node> {
    // These bytes begin a short map or array, and a long one. The empty map, 0x80, is also the beginning of a
    // pickle.
    if !matches!(bytes.first()?, 0x81..=0x9f | 0xdc..=0xdf) {
        return None;
    }
    // The library counts two steps of depth for each level of nesting.
    let value = rmpv::decode::read_value_with_max_depth(&mut bytes, 2 * DEPTH_MAX).ok()?;
    bytes.is_empty().then(|| from_message_pack(value, depth))
}

fn from_json(value: serde_json::Value, depth: usize) -> Node {
    use serde_json::Value;
    let convert = |inner| from_json(inner, depth + 1);
    match value {
        Value::String(text) => Node::decode_at(&text.into(), depth),
        Value::Array(elements) => Node::List(elements.into_iter().map(convert).collect()),
        Value::Object(fields) => {
            Node::map(fields.into_iter().map(|(name, inner)| (name.into(), convert(inner))).collect())
        }
        // Lua writes 5 where Python has written 5.0.
        Value::Number(number) if number.is_f64() => Node::text(number.as_f64().unwrap_or_default()),
        constant => Node::text(constant),
    }
}

fn from_message_pack(value: rmpv::Value, depth: usize) -> Node {
    use rmpv::Value;
    let convert = |inner| from_message_pack(inner, depth + 1);
    match value {
        Value::String(text) => Node::decode_at(&text.into_bytes().into(), depth),
        Value::Binary(bytes) | Value::Ext(_, bytes) => Node::decode_at(&bytes.into(), depth),
        Value::Array(elements) => Node::List(elements.into_iter().map(convert).collect()),
        Value::Map(fields) => Node::map(
            fields.into_iter().map(|(name, inner)| (convert(name).into_name(), convert(inner))).collect(),
        ),
        constant => Node::text(constant),
    }
}
