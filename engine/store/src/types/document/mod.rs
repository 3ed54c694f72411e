//! JSON documents: a tree of values that is read and changed in place, and printed as text only when text is wanted.
//!
//! - `packed.rs`: small values as one run of bytes; `branch.rs`: large ones in parts that clones share, and
//!   `run.rs`: a part with small children; `builder.rs` makes either form from a value's pieces;
//! - `value.rs` reads, `parse.rs` and `print.rs` are for text, and `error.rs` says what is wrong with one;
//! - `path/`: which values a JSONPath means;
//! - `rdb.rs`: the stored form, which is RedisJSON's; `cbor.rs` reads its newer one;
//! - `precision.rs`: floating-point types of arrays.
//!
//! A place in a document is a list of numbers: which child of the root, which child of that, and so on.

mod branch;
mod builder;
mod cbor;
mod error;
mod node_stream;
mod packed;
mod parse;
pub mod path;
mod precision;
mod print;
pub(crate) mod rdb;
mod run;
mod value;

use std::fmt;
use std::ops::Range;

use bytes::BytesMut;

use crate::allocation::box_bytes;
use crate::defrag::Defrag;
use crate::digest::Mixer;
use crate::types::{ModuleType, ModuleValue};
use branch::{Node, Replacement, Single, TextLen};
pub use error::JsonError;
pub use precision::Precision;
pub use print::{Layout, print, print_in_parts, print_number, print_string};
pub use value::{Children, JsonValue, Number, View};

/// How deep arrays and objects may nest in a text.
pub const TEXT_DEPTH_MAX: usize = 127;
/// How deep they may nest in a document, which can be made of several texts.
pub const DEPTH_MAX: usize = 512;

/// A JSON document, or a value on its way into one.
#[derive(Clone)]
pub struct Document {
    root: Node,
}

/// A value from a text, and what follows it there.
pub struct ParsedText<'t> {
    pub document: Document,
    /// How deep its arrays and objects nest.
    pub depth: usize,
    pub rest: &'t [u8],
}

impl ParsedText<'_> {
    /// Refuses anything but blanks after the value. `text` is the whole text.
    pub fn check_end(&self, text: &str) -> Result<(), JsonError> {
        match self.rest.iter().position(|byte| !matches!(byte, b' ' | b'\n' | b'\r' | b'\t')) {
            Some(at) => Err(JsonError::at(
                text.as_bytes(),
                text.len() - self.rest.len() + at + 1,
                "trailing characters",
            )),
            None => Ok(()),
        }
    }
}

impl Document {
    /// Reads the value that a text begins with. The text has to be UTF-8.
    pub fn parse(text: &str) -> Result<ParsedText<'_>, JsonError> {
        let (parsed, rest) = parse::parse(text.as_bytes())?;
        Ok(ParsedText { document: Document { root: parsed.node }, depth: parsed.depth, rest })
    }

    /// Reads a text that has nothing behind its value.
    pub fn parse_whole(text: &str) -> Result<Document, JsonError> {
        let parsed = Document::parse(text)?;
        parsed.check_end(text)?;
        Ok(parsed.document)
    }

    pub fn number(number: Number) -> Document {
        let mut run = Vec::new();
        packed::put_number(&mut run, number);
        Document { root: Node::Packed(run) }
    }

    pub fn bool(value: bool) -> Document {
        Document { root: Node::Packed(vec![if value { packed::TRUE } else { packed::FALSE }]) }
    }

    pub fn string(text: &[u8]) -> Document {
        let mut builder = builder::Builder::default();
        builder.string(text);
        Document { root: builder.finish() }
    }

    pub fn empty(is_object: bool) -> Document {
        Document { root: builder::Builder::copy(is_object, []) }
    }

    /// A value of another document. A large one is shared.
    pub fn copy(value: JsonValue<'_>) -> Document {
        Document { root: value.to_node() }
    }

    #[inline]
    pub fn value(&self) -> JsonValue<'_> {
        self.root.value()
    }

    /// Replaces the value at a place that exists.
    pub fn replace(&mut self, location: &[u32], value: Document) {
        let Some((&number, parent)) = location.split_last() else {
            *self = value;
            return;
        };
        let number = number as usize;
        let replaced = number..number + 1;
        if let Node::Packed(run) = &value.root {
            let children = Replacement { replaced: replaced.clone(), run, len: 1, is_value: true };
            if self.root.splice_run(parent, &children) {
                return;
            }
        }
        let siblings = self.value().at(parent).map(JsonValue::children);
        let key =
            siblings.and_then(|siblings| siblings.behind(number).next()).map_or(&[][..], |(key, _)| key);
        let child = Single { key: key.into(), node: value.root, text_len: TextLen::default() };
        self.root.splice(parent, replaced, vec![child]);
    }

    /// Replaces children of the container at `location` by others, each with its key, which is empty in an array. The
    /// keys have to be new.
    pub fn splice(&mut self, location: &[u32], replaced: Range<usize>, children: Vec<(&[u8], Document)>) {
        let is_object = matches!(self.value().at(location).map(JsonValue::view), Some(View::Object(_)));
        if let Some(run) = packed_children(&children, is_object) {
            let (replaced, len) = (replaced.clone(), children.len());
            if self.root.splice_run(location, &Replacement { replaced, run: &run, len, is_value: false }) {
                return;
            }
        }
        let single = |(key, value): (&[u8], Document)| Single {
            key: key.into(),
            node: value.root,
            text_len: TextLen::default(),
        };
        self.root.splice(location, replaced, children.into_iter().map(single).collect());
    }
}

/// The children as one run, if all of them are small.
fn packed_children(children: &[(&[u8], Document)], is_object: bool) -> Option<Vec<u8>> {
    let mut run = Vec::new();
    for (key, value) in children {
        let Node::Packed(value) = &value.root else { return None };
        if run.len() + key.len() + value.len() > packed::PACKED_MAX {
            return None;
        }
        if is_object {
            packed::put_string(&mut run, key);
        }
        run.extend_from_slice(value);
    }
    Some(run)
}

impl ModuleValue for Document {
    fn module_type(&self) -> ModuleType {
        ModuleType::Json
    }

    fn heap_bytes(&self) -> usize {
        box_bytes::<Document>() + self.root.heap_bytes()
    }

    fn defragment(&mut self, defrag: &mut Defrag) {
        self.root.defragment(defrag);
    }

    fn is_empty(&self) -> bool {
        false
    }

    fn free_part(&mut self) -> bool {
        self.root.free_part()
    }

    fn put_piece(&self, number: usize, out: &mut BytesMut, compress_strings: bool) -> bool {
        rdb::put_piece(&self.root, number, out, compress_strings)
    }

    /// Mixes the text, in blocks of equal length whatever the form in memory.
    fn mix_into(&self, digest: &mut Mixer) {
        const BLOCK: usize = 4096;
        let mut text = Vec::new();
        for leaf in 0..self.root.leaves() {
            rdb::print_leaf(&self.root, leaf, &mut text);
            let whole = text.len() / BLOCK * BLOCK;
            text.drain(..whole).as_slice().chunks(BLOCK).for_each(|block| digest.mix(block));
        }
        digest.mix(&text);
    }
}

/// `null`.
impl Default for Document {
    fn default() -> Document {
        Document { root: Node::Packed(vec![packed::NULL]) }
    }
}

impl PartialEq for Document {
    fn eq(&self, other: &Document) -> bool {
        self.value() == other.value()
    }
}

impl fmt::Debug for Document {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = Vec::new();
        print::print_compact(self.value(), &mut text);
        f.write_str(&String::from_utf8_lossy(&text))
    }
}
