//! Edits of JSON documents. A path names members, and counts items from the end of their array. Contents are JSON text.

use std::ops::{Deref, Range};

use squall_site::{Key, Number, Operation, Segment};
use squall_store::Entry;
use squall_store::document::{self, DEPTH_MAX, Document, JsonValue, View, print};

use super::{Edits, MATCHES_MAX, Type};
use crate::Dataset;

/// What brings back a document whose last member was deleted.
pub(in crate::sites) const EMPTY_OBJECT: &[u8] = b"j";

/// A document that a command changes.
pub struct Editor<'a> {
    document: &'a mut Document,
    edits: &'a mut Edits,
}

impl Deref for Editor<'_> {
    type Target = Document;

    fn deref(&self) -> &Document {
        self.document
    }
}

impl<'a> Editor<'a> {
    pub fn new(document: &'a mut Document, edits: &'a mut Edits) -> Editor<'a> {
        Editor { document, edits }
    }

    /// Whether so many matches have to be changed one by one, so that each is an edit.
    pub fn needs_each_of(&mut self, matches: usize) -> bool {
        self.edits.list.take_if(|_| matches > MATCHES_MAX);
        self.edits.are_wanted()
    }

    /// Returns the old document.
    pub fn replace_root(&mut self, value: Document) -> Document {
        self.edits.give_up();
        std::mem::replace(self.document, value)
    }

    /// As [`Document::replace`].
    pub fn replace(&mut self, location: &[u32], value: Document) {
        self.edits.list.take_if(|_| location.is_empty());
        if let Some(path) = path_to(self.document, location, self.edits) {
            self.edits.push(Type::Document, &path, Operation::Set(&text_of(&value)));
        }
        self.document.replace(location, value);
    }

    /// Replaces a number by `sum`, which is `amount` more.
    pub fn increment(&mut self, location: &[u32], amount: document::Number, sum: document::Number) {
        let from = self.document.value().at(location).and_then(number_of);
        let Some((from, by)) =
            from.zip(summand(amount)).filter(|(from, by)| Some(from.plus(*by)) == summand(sum))
        else {
            return self.replace(location, Document::number(sum));
        };
        if let Some(path) = path_to(self.document, location, self.edits) {
            self.edits.push(Type::Document, &path, Operation::Increment { from, by });
        }
        self.document.replace(location, Document::number(sum));
    }

    /// As [`Document::splice`]. New members go to the end of their object.
    pub fn splice(&mut self, location: &[u32], replaced: Range<usize>, children: Vec<(&[u8], Document)>) {
        if self.needs_each_of(replaced.len())
            && let Some(parent) = self.document.value().at(location)
            && let Some(path) = path_to(self.document, location, self.edits)
        {
            let is_object = matches!(parent.view(), View::Object(_));
            let behind = Segment::FromEnd(parent.children().len() - replaced.end);
            let mut push = |name, operation: Operation<'_>| {
                let last = if is_object { Segment::Name(name) } else { behind };
                self.edits.push(Type::Document, &[&path[..], &[last]].concat(), operation);
            };
            for (name, _) in parent.children().behind(replaced.start).take(replaced.len()) {
                push(name, Operation::Remove);
            }
            for (name, child) in &children {
                let text = &text_of(child);
                push(name, if is_object { Operation::Add(text, 0) } else { Operation::Insert(text) });
            }
        }
        self.document.splice(location, replaced, children);
    }
}

impl Edits {
    pub(super) fn add_member(&mut self, document: &Document, name: &[u8]) -> Option<()> {
        let text = text_of(&Document::copy(document.value().member(name)?.1));
        self.push(Type::Document, &[Segment::Name(name)], Operation::Add(&text, 0));
        Some(())
    }

    /// Adds the members of `other` to `own`, in objects of any depth. `None` unless both are objects.
    pub(super) fn add_members<'a>(
        &mut self,
        path: &mut Vec<Segment<'a>>,
        own: JsonValue<'_>,
        other: JsonValue<'a>,
    ) -> Option<()> {
        let (View::Object(_), View::Object(members)) = (own.view(), other.view()) else { return None };
        for (name, value) in members {
            path.push(Segment::Name(name));
            if own.member(name).and_then(|(_, own)| self.add_members(path, own, value)).is_none() {
                self.push(Type::Document, path, Operation::Add(&text_of(&Document::copy(value)), 0));
            }
            path.pop();
        }
        Some(())
    }
}

pub(in crate::sites) fn is_empty_object(entry: &Entry) -> bool {
    let view = entry.collection::<Document>().map(|document| document.value().view());
    matches!(view, Some(View::Object(members)) if members.is_empty())
}

/// `None` unless the place is in an object.
pub(super) fn has_place(document: &Document, path: &[Segment<'_>]) -> Option<bool> {
    let (_, parent) = locate(document, path.split_last()?.1)?;
    matches!(parent.view(), View::Object(_)).then(|| locate(document, path).is_some())
}

/// `None` unless edits are wanted.
fn path_to<'d>(document: &'d Document, location: &[u32], edits: &Edits) -> Option<Vec<Segment<'d>>> {
    let mut value = Some(document.value()).filter(|_| edits.are_wanted())?;
    let segment = |number: &u32| {
        let (parent, number) = (value, *number as usize);
        let name;
        (name, value) = parent.children().behind(number).next()?;
        Some(match parent.view() {
            View::Array(items) => Segment::FromEnd(items.len() - 1 - number),
            _ => Segment::Name(name),
        })
    };
    location.iter().map(segment).collect()
}

fn locate<'d>(document: &'d Document, path: &[Segment<'_>]) -> Option<(Vec<u32>, JsonValue<'d>)> {
    let (mut location, mut value) = (Vec::with_capacity(path.len()), document.value());
    for segment in path {
        let number;
        (number, value) = match (*segment, value.view()) {
            (Segment::Name(name), _) => value.member(name)?,
            (Segment::FromEnd(behind), View::Array(items)) => {
                let number = items.len().checked_sub(behind)?.checked_sub(1)?;
                (number, items.nth_child(number)?)
            }
            _ => return None,
        };
        location.push(number as u32);
    }
    Some((location, value))
}

fn text_of(value: &Document) -> Vec<u8> {
    let mut text = Vec::new();
    print(value.value(), &Default::default(), 0, &mut text);
    text
}

fn summand(number: document::Number) -> Option<Number> {
    match number {
        document::Number::Int(number) => Some(Number::Int(number)),
        document::Number::Float(number) => Some(Number::Float(number)),
        document::Number::Unsigned(_) => None,
    }
}

fn number_of(value: JsonValue<'_>) -> Option<Number> {
    let View::Number(number) = value.view() else { return None };
    summand(number)
}

pub(super) fn apply(document: &mut Document, path: &[Segment<'_>], operation: Operation<'_>) -> Option<()> {
    let parse = |text| {
        let parsed = Document::parse(std::str::from_utf8(text).ok()?).ok()?;
        (path.len() + parsed.depth <= DEPTH_MAX).then_some(parsed.document)
    };
    let (last, parent) = path.split_last()?;
    match (operation, *last) {
        (Operation::Set(text), _) => document.replace(&locate(document, path)?.0, parse(text)?),
        (Operation::Remove, _) => {
            let (mut location, _) = locate(document, path)?;
            let number = location.pop()? as usize;
            document.splice(&location, number..number + 1, Vec::new());
        }
        (Operation::Insert(text), Segment::FromEnd(behind)) => {
            let (location, parent) = locate(document, parent)?;
            let View::Array(items) = parent.view() else { return None };
            let at = items.len().checked_sub(behind)?;
            document.splice(&location, at..at, vec![(b"", parse(text)?)]);
        }
        (Operation::Add(text, later), Segment::Name(name)) => {
            let (value, _) = (parse(text)?, std::str::from_utf8(name).ok()?);
            apply(document, path, Operation::Remove);
            let (location, parent) = locate(document, parent)?;
            let View::Object(members) = parent.view() else { return None };
            let at = members.len().saturating_sub(later);
            document.splice(&location, at..at, vec![(name, value)]);
        }
        _ => return None,
    }
    Some(())
}

pub(in crate::sites) fn number_at(data: &Dataset, key: Key<'_>, path: &[Segment<'_>]) -> Option<Number> {
    let (Type::Document, path) = Type::split(path)? else { return None };
    number_of(locate(data.keyspace.db(key.db).lookup(key.name)?.collection::<Document>()?, path)?.1)
}

pub(in crate::sites) fn set_number_at(
    data: &mut Dataset,
    key: Key<'_>,
    path: &[Segment<'_>],
    number: Number,
) {
    let number = Document::number(match number {
        Number::Int(number) => document::Number::Int(number),
        Number::Float(number) => document::Number::Float(number),
    });
    let set = |document: &mut Document, _: &_| {
        locate(document, path.get(1..)?).map(|(location, _)| location).map(|at| document.replace(&at, number))
    };
    if let Ok(Some(Some(()))) = data.edit(key.db, key.name, set) {
        data.record_change(key.db, key.name);
    }
}

/// Adds the members that only the other has, in objects of any depth.
pub(super) fn unite(document: &mut Document, other: &Document) {
    fn add(document: &mut Document, location: &mut Vec<u32>, other: JsonValue<'_>) -> Option<()> {
        let (own, View::Object(others)) = (Document::copy(document.value().at(location)?), other.view())
        else {
            return None;
        };
        let View::Object(members) = own.value().view() else { return None };
        let mut added = Vec::new();
        for (name, value) in others {
            match own.value().member(name) {
                Some((number, _)) => {
                    location.push(number as u32);
                    add(document, location, value);
                    location.pop();
                }
                None => added.push((name, Document::copy(value))),
            }
        }
        document.splice(location, members.len()..members.len(), added);
        Some(())
    }
    add(document, &mut Vec::new(), other.value());
}
