//! Edits of JSON documents. Their contents are JSON text.
//!
//! A handler reports a *location*, which is the index of a child at each level. Those indexes differ between
//! sites, so an edit carries a *path*. A path names the members of objects, and counts the items of an array
//! from its end, so that an append means the same place at every site.

use squall_dataset::Dataset;
use squall_dataset::edits::DocumentEdit;
use squall_site::{Key, Number, Operation, Segment};
use squall_store::Entry;
use squall_store::document::{self, DEPTH_MAX, Document, JsonValue, View, print};

use super::{Edits, Type, push};

/// The remains of a document whose last member was deleted.
pub(crate) const EMPTY_OBJECT: &[u8] = b"j";

/// Encodes a change of `document` at `location`, before the handler makes it.
pub(super) fn encode(
    edits: &mut Edits,
    document: &Document,
    location: &[u32],
    edit: DocumentEdit<'_>,
) -> Option<()> {
    match edit {
        // Replacing the root makes a new value, which is sent whole.
        DocumentEdit::Replace(_) if location.is_empty() => edits.give_up(),
        DocumentEdit::Replace(value) => {
            push(edits, Type::Document, &path_to(document, location)?, Operation::Set(&text_of(value)))
        }
        DocumentEdit::Increment { amount, sum } => {
            let from = document.value().at(location).and_then(number_of);
            // An increment is sent as such only if the other sites will arrive at the same sum.
            let is_exact = |(from, by): &(Number, Number)| Some(from.plus(*by)) == summand(sum);
            let Some((from, by)) = from.zip(summand(amount)).filter(is_exact) else {
                return encode(edits, document, location, DocumentEdit::Replace(&Document::number(sum)));
            };
            push(edits, Type::Document, &path_to(document, location)?, Operation::Increment { from, by });
        }
        DocumentEdit::Splice { replaced, children } => {
            let parent = document.value().at(location)?;
            let path = path_to(document, location)?;
            let is_object = matches!(parent.view(), View::Object(_));
            // Counted from the end, the place stays the same through all the removals and inserts of the
            // splice.
            let behind = Segment::FromEnd(parent.children().len() - replaced.end);
            let mut push = |name, operation: Operation<'_>| {
                let last = if is_object { Segment::Name(name) } else { behind };
                push(edits, Type::Document, &[&path[..], &[last]].concat(), operation);
            };
            for (name, _) in parent.children().behind(replaced.start).take(replaced.len()) {
                push(name, Operation::Remove);
            }
            for (name, child) in children {
                let text = &text_of(child);
                push(name, if is_object { Operation::Add(text, 0) } else { Operation::Insert(text) });
            }
        }
    }
    Some(())
}

/// Encodes the edit that adds the member `name` of the document's root to another document.
pub(super) fn add_member(edits: &mut Edits, document: &Document, name: &[u8]) -> Option<()> {
    let text = text_of(&Document::copy(document.value().member(name)?.1));
    push(edits, Type::Document, &[Segment::Name(name)], Operation::Add(&text, 0));
    Some(())
}

/// Encodes the edits that add the members of `other` to `own`, in objects of any depth. Where both have a
/// member that is not an object in both, that of `other` wins. Returns `None` unless both are objects.
pub(super) fn add_members<'a>(
    edits: &mut Edits,
    path: &mut Vec<Segment<'a>>,
    own: JsonValue<'_>,
    other: JsonValue<'a>,
) -> Option<()> {
    let (View::Object(_), View::Object(members)) = (own.view(), other.view()) else { return None };
    for (name, value) in members {
        path.push(Segment::Name(name));
        if own.member(name).and_then(|(_, own)| add_members(edits, path, own, value)).is_none() {
            push(edits, Type::Document, path, Operation::Add(&text_of(&Document::copy(value)), 0));
        }
        path.pop();
    }
    Some(())
}

pub(crate) fn is_empty_object(entry: &Entry) -> bool {
    let view = entry.collection::<Document>().map(|document| document.value().view());
    matches!(view, Some(View::Object(members)) if members.is_empty())
}

/// Whether the document has the member at `path`. `None` unless its parent exists and is an object.
pub(super) fn has_place(document: &Document, path: &[Segment<'_>]) -> Option<bool> {
    let (_, parent) = locate(document, path.split_last()?.1)?;
    if !matches!(parent.view(), View::Object(_)) {
        return None;
    }
    Some(locate(document, path).is_some())
}

/// Translates a location into a path.
fn path_to<'d>(document: &'d Document, location: &[u32]) -> Option<Vec<Segment<'d>>> {
    let mut value = document.value();
    let segment = |number: &u32| {
        let parent = value;
        let number = *number as usize;
        let (name, child) = parent.children().behind(number).next()?;
        value = child;
        Some(match parent.view() {
            View::Array(items) => Segment::FromEnd(items.len() - 1 - number),
            _ => Segment::Name(name),
        })
    };
    location.iter().map(segment).collect()
}

/// Translates a path into a location, and returns that with the value there. `None` if there is no such
/// place.
fn locate<'d>(document: &'d Document, path: &[Segment<'_>]) -> Option<(Vec<u32>, JsonValue<'d>)> {
    let mut location = Vec::with_capacity(path.len());
    let mut value = document.value();
    for segment in path {
        let (number, child) = match (*segment, value.view()) {
            (Segment::Name(name), _) => value.member(name)?,
            (Segment::FromEnd(behind), View::Array(items)) => {
                let number = items.len().checked_sub(behind)?.checked_sub(1)?;
                (number, items.nth_child(number)?)
            }
            _ => return None,
        };
        location.push(number as u32);
        value = child;
    }
    Some((location, value))
}

fn text_of(value: &Document) -> Vec<u8> {
    let mut text = Vec::new();
    print(value.value(), &Default::default(), 0, &mut text);
    text
}

/// Converts a number for an increment. `None` for a whole number beyond the range of `i64`.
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

/// Applies an edit to a document. Returns `None` if the place is missing, or if the content is no JSON or
/// would nest too deeply there.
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
            let value = parse(text)?;
            // The name comes from another site, and JSON allows only UTF-8.
            std::str::from_utf8(name).ok()?;
            // The member replaces one of its name, and goes before the `later` ones, so all sites have one
            // order.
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

/// The number at `path` in a document. The path begins with the type.
pub(crate) fn number_at(data: &Dataset, key: Key<'_>, path: &[Segment<'_>]) -> Option<Number> {
    let (Type::Document, path) = Type::split(path)? else { return None };
    number_of(locate(data.keyspace.db(key.db).lookup(key.name)?.collection::<Document>()?, path)?.1)
}

/// Replaces the value at `path` in a document by the sum of its increments. The path begins with the type.
pub(crate) fn set_number_at(data: &mut Dataset, key: Key<'_>, path: &[Segment<'_>], number: Number) {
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

/// Adds to `document` the members that only `other` has, in objects of any depth.
pub(super) fn unite(document: &mut Document, other: &Document) {
    fn add(document: &mut Document, location: &mut Vec<u32>, other: JsonValue<'_>) -> Option<()> {
        // The members are read from a copy, because the document changes meanwhile.
        let own = Document::copy(document.value().at(location)?);
        let View::Object(others) = other.view() else { return None };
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
