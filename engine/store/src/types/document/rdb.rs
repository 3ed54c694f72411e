//! Documents in RDB files: the module `ReJSON-RL`, whose data is the text as one string. That is version 3, which is written. In
//! version 4, of Redis 8.8, the string is CBOR. `node_stream.rs` reads version 0.
//!
//! The length of a string precedes it. So the pieces of a large document come in two rounds: the first measures the text
//! of each part and writes nothing, the second writes it. Parts keep their measure for the next file.

use bytes::{Bytes, BytesMut};

use super::Document;
use super::branch::{Branch, Node, Part};
use super::cbor::CborReader;
use super::node_stream::NodeReader;
use super::parse::Parser;
use super::print::{print_children, print_compact, print_string};
use super::value::Children;
use crate::collection::Collection;
use crate::entry::Value;
use crate::json::JsonReader;
use crate::limits::EncodingLimits;
use crate::rdb::{
    ElementReader, RdbErrorKind, ReadError, Reader, StringReader, ValueRead, put_module_end,
    put_module_string, put_module_string_start,
};

pub(super) const MALFORMED: RdbErrorKind = RdbErrorKind::Malformed("JSON document");

/// How many tokens are read at a time.
const PIECE_TOKENS: usize = 4096;

/// Writes one piece; returns false after the last one.
pub(super) fn put_piece(root: &Node, number: usize, out: &mut BytesMut, compressed: bool) -> bool {
    let mut text = Vec::new();
    let Node::Branch(branch) = root else {
        print_compact(root.value(), &mut text);
        put_module_string(out, &text, compressed);
        put_module_end(out);
        return false;
    };
    let Some(leaf) = number.checked_sub(branch.leaves) else {
        measure_leaf(branch, number);
        return true;
    };
    if leaf == 0 {
        put_module_string_start(out, text_len(branch));
    }
    print_leaf(root, leaf, &mut text);
    out.extend_from_slice(&text);
    if leaf + 1 == branch.leaves {
        put_module_end(out);
    }
    leaf + 1 < branch.leaves
}

/// Appends one of the pieces that make up a value's text. There are as many as [`Node::leaves`] says.
pub(super) fn print_leaf(node: &Node, leaf: usize, out: &mut Vec<u8>) {
    let Node::Branch(branch) = node else { return print_compact(node.value(), out) };
    if leaf == 0 {
        out.push(if branch.is_object { b'{' } else { b'[' });
    }
    if let Some((index, within)) = part_of_leaf(branch, leaf) {
        let part = &branch.parts[index];
        if index > 0 && within == 0 {
            out.push(b',');
        }
        match part {
            Part::Run(run) => {
                let children = Children::of_run(run.bytes(), branch.is_object);
                print_children(children, branch.is_object, out);
            }
            Part::Single(single) => {
                if branch.is_object && within == 0 {
                    print_string(&single.key, out);
                    out.push(b':');
                }
                print_leaf(&single.node, within, out);
            }
        }
    }
    if leaf + 1 == branch.leaves {
        out.push(if branch.is_object { b'}' } else { b']' });
    }
}

/// The part that this leaf belongs to, and the leaf's number within.
fn part_of_leaf(branch: &Branch, mut leaf: usize) -> Option<(usize, usize)> {
    for (index, part) in branch.parts.iter().enumerate() {
        match leaf.checked_sub(part.leaves()) {
            Some(rest) => leaf = rest,
            None => return Some((index, leaf)),
        }
    }
    None
}

fn measure_leaf(branch: &Branch, leaf: usize) {
    if let Some((index, within)) = part_of_leaf(branch, leaf) {
        match &branch.parts[index] {
            Part::Single(single) if let Node::Branch(inner) = &single.node => measure_leaf(inner, within),
            part => {
                part_text_len(part, branch.is_object);
            }
        }
    }
}

/// The length of a branch's text. It takes little time if all of its leaves were measured.
fn text_len(branch: &Branch) -> usize {
    let parts: usize = branch.parts.iter().map(|part| part_text_len(part, branch.is_object)).sum();
    // Two brackets, and a comma between parts.
    2 + parts + branch.parts.len() - 1
}

fn part_text_len(part: &Part, is_object: bool) -> usize {
    match part {
        Part::Run(run) => run.text_len.get(|| {
            let mut text = Vec::new();
            print_children(Children::of_run(run.bytes(), is_object), is_object, &mut text);
            text.len()
        }),
        Part::Single(single) => {
            let mut key = Vec::new();
            if is_object {
                print_string(&single.key, &mut key);
                key.push(b':');
            }
            let value_len = match &single.node {
                Node::Branch(branch) => text_len(branch),
                node => single.text_len.get(|| {
                    let mut text = Vec::new();
                    print_compact(node.value(), &mut text);
                    text.len()
                }),
            };
            key.len() + value_len
        }
    }
}

/// Reads the text, and begins to read the document from it.
pub(crate) fn begin(
    version: u64,
    reader: &mut Reader<'_>,
    _limits: &EncodingLimits,
) -> Result<ValueRead, ReadError> {
    match version {
        0 => return Ok(ValueRead::Partial(Box::<NodeReader>::default())),
        1 | 2 => {
            return Err(RdbErrorKind::ModuleVersion { module: "ReJSON-RL", version: version as u16 }.into());
        }
        _ => {}
    }
    if version < 4
        && let Some(text) = reader.long_module_string(MALFORMED)?
    {
        let parser = Parser::new(usize::MAX, super::DEPTH_MAX);
        let long = LongTextReader { text, parser, is_read: false, scanned: 0, quoting: Quoting::Outside };
        return Ok(ValueRead::Partial(Box::new(long)));
    }
    let text = reader.module_string(MALFORMED)?;
    if version >= 4 {
        return Ok(ValueRead::Partial(Box::new(BinaryReader {
            items: CborReader::new(text),
            is_read: false,
        })));
    }
    Ok(ValueRead::Partial(Box::new(DocumentReader::new(text)?)))
}

/// Reads a document from the rest of its text.
pub(super) struct DocumentReader {
    text: Bytes,
    parser: Parser,
    is_read: bool,
}

impl DocumentReader {
    pub fn new(text: Bytes) -> Result<DocumentReader, ReadError> {
        std::str::from_utf8(&text).map_err(|_| MALFORMED)?;
        Ok(DocumentReader { parser: Parser::new(text.len(), super::DEPTH_MAX), text, is_read: false })
    }
}

impl ElementReader for DocumentReader {
    fn read_next(&mut self, reader: &mut Reader<'_>, _: &EncodingLimits) -> Result<Option<Value>, ReadError> {
        if !self.is_read {
            let mut tokens = JsonReader::of(&self.text);
            self.is_read = self.parser.read(&mut tokens, PIECE_TOKENS).map_err(|_| MALFORMED)?;
            let read = tokens.position();
            drop(self.text.split_to(read));
            return Ok(None);
        }
        reader.module_end(MALFORMED)?;
        let parser = std::mem::replace(&mut self.parser, Parser::new(0, 0));
        Ok(Some(Document { root: parser.finish().node }.into_value()))
    }
}

/// Reads a document while its long text arrives.
struct LongTextReader {
    text: StringReader,
    parser: Parser,
    is_read: bool,
    /// How much of the untaken text has been searched for commas, and the state there.
    scanned: usize,
    quoting: Quoting,
}

#[derive(Clone, Copy)]
enum Quoting {
    Outside,
    InString,
    AfterBackslash,
}

impl LongTextReader {
    /// The length of the untaken text up to its last comma between tokens. No token is cut in two there.
    fn whole_tokens_len(&mut self) -> usize {
        let mut len = 0;
        for (at, byte) in self.text.untaken().iter().enumerate().skip(self.scanned) {
            match (self.quoting, byte) {
                (Quoting::Outside, b',') => len = at + 1,
                (Quoting::Outside, b'"') | (Quoting::AfterBackslash, _) => self.quoting = Quoting::InString,
                (Quoting::InString, b'"') => self.quoting = Quoting::Outside,
                (Quoting::InString, b'\\') => self.quoting = Quoting::AfterBackslash,
                _ => {}
            }
        }
        self.scanned = self.text.untaken().len() - len;
        len
    }
}

impl ElementReader for LongTextReader {
    fn read_next(&mut self, reader: &mut Reader<'_>, _: &EncodingLimits) -> Result<Option<Value>, ReadError> {
        if self.text.is_complete() {
            if !self.is_read {
                return Err(MALFORMED.into());
            }
            reader.module_end(MALFORMED)?;
            let parser = std::mem::replace(&mut self.parser, Parser::new(0, 0));
            return Ok(Some(Document { root: parser.finish().node }.into_value()));
        }
        self.text.read(reader)?;
        let len = if self.text.is_complete() { self.text.untaken().len() } else { self.whole_tokens_len() };
        let text = &self.text.untaken()[..len];
        std::str::from_utf8(text).map_err(|_| MALFORMED)?;
        let mut tokens = JsonReader::of(text);
        while !self.is_read && tokens.position() < len {
            self.is_read = self.parser.read(&mut tokens, 1).map_err(|_| MALFORMED)?;
        }
        self.text.take(len);
        Ok(None)
    }
}

/// Reads a document from the rest of its CBOR.
struct BinaryReader {
    items: CborReader,
    is_read: bool,
}

impl ElementReader for BinaryReader {
    fn read_next(&mut self, reader: &mut Reader<'_>, _: &EncodingLimits) -> Result<Option<Value>, ReadError> {
        if !self.is_read {
            self.is_read = self.items.read(PIECE_TOKENS).ok_or(MALFORMED)?;
            return Ok(None);
        }
        reader.module_end(MALFORMED)?;
        Ok(Some(Document { root: self.items.take_root() }.into_value()))
    }
}
