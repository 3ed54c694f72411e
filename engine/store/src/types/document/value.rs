//! Reading: a value within a document, whatever its form in memory. Nothing is copied, and no text is made.

use std::cmp::Ordering;
use std::sync::Arc;

use super::branch::{Branch, Node, Part};
use super::packed::{self, Unpacked};
use super::run::key_hash;
use crate::work::{self, Work};

/// A number as it was written: with a fraction or an exponent it is a float.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Number {
    Int(i64),
    /// Above the largest `Int`.
    Unsigned(u64),
    /// Always finite.
    Float(f64),
}

/// A value within a document.
#[derive(Clone, Copy)]
pub struct JsonValue<'a>(Form<'a>);

/// Where the value is.
#[derive(Clone, Copy)]
enum Form<'a> {
    /// At the start of this run.
    Packed(&'a [u8]),
    Text(&'a Arc<[u8]>),
    Branch(&'a Arc<Branch>),
}

/// A value by its kind. Strings are UTF-8.
#[derive(Clone, Copy)]
pub enum View<'a> {
    Null,
    Bool(bool),
    Number(Number),
    String(&'a [u8]),
    Array(Children<'a>),
    Object(Children<'a>),
}

/// The children of an array or object, in order, each with its key. Keys of an array are empty.
#[derive(Clone, Copy)]
pub struct Children<'a> {
    /// The rest of the current run.
    run: &'a [u8],
    parts: &'a [Part],
    is_object: bool,
}

impl Number {
    pub fn to_f64(self) -> f64 {
        match self {
            Number::Int(number) => number as f64,
            Number::Unsigned(number) => number as f64,
            Number::Float(number) => number,
        }
    }

    /// By value, as filters compare: `1` equals `1.0`.
    pub fn compare(self, other: Number) -> Option<Ordering> {
        match (self, other) {
            (Number::Int(one), Number::Int(other)) => Some(one.cmp(&other)),
            (Number::Unsigned(one), Number::Unsigned(other)) => Some(one.cmp(&other)),
            _ => self.to_f64().partial_cmp(&other.to_f64()),
        }
    }
}

impl<'a> JsonValue<'a> {
    pub(super) fn packed(run: &'a [u8]) -> JsonValue<'a> {
        JsonValue(Form::Packed(run))
    }

    pub(super) fn text(text: &'a Arc<[u8]>) -> JsonValue<'a> {
        JsonValue(Form::Text(text))
    }

    pub(super) fn branch(branch: &'a Arc<Branch>) -> JsonValue<'a> {
        JsonValue(Form::Branch(branch))
    }

    /// The value as a run, if it is packed.
    pub(super) fn run(self) -> Option<&'a [u8]> {
        match self.0 {
            Form::Packed(run) => Some(&run[..packed::size(run)]),
            _ => None,
        }
    }

    /// About how much memory the value takes.
    pub fn stored_bytes(self) -> usize {
        match self.0 {
            Form::Packed(run) => packed::size(run),
            Form::Text(text) => text.len(),
            Form::Branch(branch) => branch.part_bytes,
        }
    }

    /// The value with memory of its own. A large one is shared.
    pub(super) fn to_node(self) -> Node {
        match self.0 {
            Form::Packed(run) => Node::Packed(run[..packed::size(run)].to_vec()),
            Form::Text(text) => Node::Text(Arc::clone(text)),
            Form::Branch(branch) => Node::Branch(Arc::clone(branch)),
        }
    }

    #[inline]
    pub fn view(self) -> View<'a> {
        match self.0 {
            Form::Packed(run) => match packed::unpack(run) {
                Unpacked::Null => View::Null,
                Unpacked::Bool(value) => View::Bool(value),
                Unpacked::Number(number) => View::Number(number),
                Unpacked::String(text) => View::String(text),
                Unpacked::Array(run) => View::Array(Children::of_run(run, false)),
                Unpacked::Object(run) => View::Object(Children::of_run(run, true)),
            },
            Form::Text(text) => View::String(text),
            Form::Branch(branch) => {
                let children = Children::of(branch);
                if branch.is_object { View::Object(children) } else { View::Array(children) }
            }
        }
    }

    /// The children of an array or object; none of another value.
    pub fn children(self) -> Children<'a> {
        match self.view() {
            View::Array(children) | View::Object(children) => children,
            _ => Children::of_run(&[], false),
        }
    }

    /// The member with this key, and its number among the members.
    pub fn member(self, key: &[u8]) -> Option<(usize, JsonValue<'a>)> {
        match self.view() {
            View::Object(members) => members.find(key),
            _ => None,
        }
    }

    /// The value that these numbers of children lead to.
    pub fn at(self, location: &[u32]) -> Option<JsonValue<'a>> {
        location.iter().try_fold(self, |value, number| value.children().nth_child(*number as usize))
    }
}

impl<'a> Children<'a> {
    /// How many children are left. It takes time for each of them, or for each run of a large container.
    pub fn len(&self) -> usize {
        let parts: usize = self.parts.iter().map(Part::len).sum();
        packed::children_len(self.run, self.is_object) + parts
    }

    pub fn is_empty(&self) -> bool {
        self.run.is_empty() && self.parts.is_empty()
    }

    /// The child behind this many others.
    pub fn nth_child(self, number: usize) -> Option<JsonValue<'a>> {
        self.behind(number).next().map(|(_, value)| value)
    }

    /// The children behind this many others.
    pub fn behind(mut self, mut number: usize) -> std::iter::Skip<Children<'a>> {
        if self.run.is_empty() {
            while let Some((part, rest)) = self.parts.split_first()
                && number >= part.len()
            {
                number -= part.len();
                self.parts = rest;
            }
            if let Some((Part::Run(run), rest)) = self.parts.split_first() {
                let start = run.child_start(std::mem::take(&mut number), self.is_object);
                (self.run, self.parts) = (&run.bytes()[start..], rest);
            }
        }
        self.skip(number)
    }

    pub(super) fn of(branch: &'a Branch) -> Children<'a> {
        Children { run: &[], parts: &branch.parts, is_object: branch.is_object }
    }

    pub(super) fn of_run(run: &'a [u8], is_object: bool) -> Children<'a> {
        Children { run, parts: &[], is_object }
    }

    fn find(mut self, key: &[u8]) -> Option<(usize, JsonValue<'a>)> {
        let mut number = 0;
        while !self.run.is_empty() {
            let (found, value) = packed::string(self.run);
            if found == key {
                return Some((number, JsonValue::packed(value)));
            }
            self.run = &value[packed::size(value)..];
            number += 1;
        }
        let hash = if self.parts.is_empty() { 0 } else { key_hash(key) };
        for part in self.parts {
            let found = match part {
                Part::Run(run) => run.member(key, hash),
                Part::Single(single) => (*single.key == *key).then(|| (0, single.node.value())),
            };
            if let Some((within, value)) = found {
                return Some((number + within, value));
            }
            number += part.len();
        }
        None
    }
}

impl<'a> Iterator for Children<'a> {
    type Item = (&'a [u8], JsonValue<'a>);

    #[inline]
    fn next(&mut self) -> Option<(&'a [u8], JsonValue<'a>)> {
        work::count(Work::JsonValue, 1);
        while self.run.is_empty() {
            let (part, rest) = self.parts.split_first()?;
            self.parts = rest;
            match part {
                Part::Run(run) => self.run = run.bytes(),
                Part::Single(single) => return Some((&single.key, single.node.value())),
            }
        }
        let (key, value): (&[u8], _) =
            if self.is_object { packed::string(self.run) } else { (&[], self.run) };
        self.run = &value[packed::size(value)..];
        Some((key, JsonValue::packed(value)))
    }
}

/// Equal documents have equal members in the same order.
impl PartialEq for JsonValue<'_> {
    fn eq(&self, other: &JsonValue<'_>) -> bool {
        if let (Some(run), Some(other)) = (self.run(), other.run()) {
            return run == other;
        }
        match (self.view(), other.view()) {
            (View::String(text), View::String(other)) => text == other,
            (View::Array(children), View::Array(other)) | (View::Object(children), View::Object(other)) => {
                children.eq(other)
            }
            // Other values are packed on both sides.
            _ => false,
        }
    }
}
