//! Puts a difference into words. Masks decide what is wrong, but the words have the real values, cut to where they differ.
//!
//! A *fact* is one masked element of a value, or the presence of a TTL. It is *wrong* if the data that was found
//! has it more or less often than the expected data. Nothing here decides a verdict.

use std::sync::Arc;

use bytes::Bytes;

use super::place::VARIES;
use super::{Fact, KeyDifference, Sides};
use crate::data::{Entry, Key, Shape};
use crate::document::Node;
use crate::mask::{masked, one_line};

const CHARACTERS_SHOWN_MAX: usize = 80;
/// So much of what two long texts have in common is shown before their first difference.
const CONTEXT_CHARACTERS: usize = 20;
const MISSING: &str = "missing";

/// One thing that is wrong with the data, in words.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Mismatch {
    /// A key, or a field or member of one.
    pub place: String,
    pub found: String,
    pub expected: String,
}

impl Mismatch {
    /// Whether only a time or a random identifier differs. A fault shifts those too, so any other mismatch is the
    /// better evidence.
    pub(super) fn is_incidental(&self) -> bool {
        masked(self.found.as_bytes()) == masked(self.expected.as_bytes())
    }
}

/// A value with its masks, and without them.
#[derive(Clone, Copy)]
struct Value<'a> {
    masked: &'a Node,
    real: &'a Node,
}

impl KeyDifference {
    pub(super) fn mismatches(&self) -> Vec<Mismatch> {
        let Some((key, _)) = self.keys.all().next() else { return Vec::new() };
        let name = real_text(&key.name);
        let Sides { found, expected } = &self.keys;
        // A whole key is missing or surplus, so listing its elements one by one would say nothing more.
        if !self.keys.is_balanced() {
            let whole_value = |side: &[(Key, Arc<Entry>)]| {
                side.first().map_or(MISSING.to_owned(), |(_, entry)| Node::of_entry(entry).to_string())
            };
            return vec![match found.len() + expected.len() {
                1 => contrasted(name, &whole_value(found), &whole_value(expected)),
                _ => counted(format!("the number of keys like {name}"), &self.keys),
            }];
        }
        let mut mismatches: Vec<Mismatch> = self
            .wrong_facts()
            .map(|(fact, occurrences)| self.mismatch_of(&name, fact, occurrences))
            .collect();
        // A wrong value is two wrong facts: the one that was found, and the one that is missing.
        mismatches.dedup();
        mismatches
    }

    fn mismatch_of(&self, key: &str, fact: &Fact, occurrences: &Sides<(Bytes, Node)>) -> Mismatch {
        let Fact::Element { shape, field, value } = fact else {
            let text = |has_ttl| if has_ttl { "set to expire" } else { "without a TTL" };
            let has_surplus = occurrences.found.len() > occurrences.expected.len();
            return contrasted(key.to_owned(), text(has_surplus), text(!has_surplus));
        };
        let (real_field, real_value) = occurrences.all().next().expect("a wrong fact occurs");
        let member = one_line(&real_value.to_string(), CHARACTERS_SHOWN_MAX);
        match shape {
            Shape::Members if occurrences.all().all(|(_, real)| real == real_value) => {
                let place = format!("{member} in {key}");
                contrasted(place, &times(occurrences.found.len()), &times(occurrences.expected.len()))
            }
            Shape::Members => counted(format!("the number of members like {member} in {key}"), occurrences),
            // A field with a random name cannot be matched with one on the other side, so only their numbers can be
            // shown.
            Shape::Fields if field == VARIES && self.counterpart(field, value).is_none() => {
                counted(format!("the number of fields like {} in {key}", real_text(real_field)), occurrences)
            }
            Shape::Fields => self.wrong_value(format!("{key}[{}]", real_text(real_field)), field),
            Shape::Text | Shape::Opaque => self.wrong_value(key.to_owned(), field),
        }
    }

    /// Another wrong value of the same field.
    fn counterpart(&self, field: &Bytes, value: &Node) -> Option<&Node> {
        self.wrong_values(field).map(|(other, _)| other).find(|other| *other != value)
    }

    fn wrong_values<'a>(
        &'a self,
        wanted: &Bytes,
    ) -> impl Iterator<Item = (&'a Node, &'a Sides<(Bytes, Node)>)> {
        self.wrong_facts().filter_map(move |(fact, occurrences)| match fact {
            Fact::Element { field, value, .. } if field == wanted => Some((value, occurrences)),
            _ => None,
        })
    }

    fn wrong_value(&self, place: String, field: &Bytes) -> Mismatch {
        let mut found = None;
        let mut expected = None;
        for (masked, occurrences) in self.wrong_values(field) {
            if occurrences.found.len() > occurrences.expected.len() {
                found = occurrences.found.first().map(|(_, real)| Value { masked, real });
            } else {
                expected = occurrences.expected.first().map(|(_, real)| Value { masked, real });
            }
        }
        innermost(place, found, expected)
    }
}

impl<'a> Value<'a> {
    fn field(self, name: &[u8]) -> Option<Value<'a>> {
        Some(Value { masked: self.masked.field(name)?, real: self.real.field(name)? })
    }

    fn names(self) -> impl Iterator<Item = &'a Bytes> {
        let fields = if let Node::Map(fields) = self.real { &fields[..] } else { &[] };
        fields.iter().map(|(name, _)| name)
    }
}

/// Follows two documents down to a field that is wrong.
fn innermost(place: String, found: Option<Value<'_>>, expected: Option<Value<'_>>) -> Mismatch {
    if let Some((found, expected)) = found.zip(expected)
        && let (Node::Map(_), Node::Map(_)) = (found.real, expected.real)
        && let Some(mismatch) = found
            .names()
            .chain(expected.names())
            .filter(|name| found.masked.field(name) != expected.masked.field(name))
            .map(|name| {
                innermost(format!("{place}[{}]", real_text(name)), found.field(name), expected.field(name))
            })
            .min_by_key(Mismatch::is_incidental)
    {
        return mismatch;
    }
    let text = |value: Option<Value<'_>>| value.map_or(MISSING.to_owned(), |value| value.real.to_string());
    contrasted(place, &text(found), &text(expected))
}

/// If either text is too long for a line, both begin shortly before their first difference.
pub(crate) fn contrasted(place: String, found: &str, expected: &str) -> Mismatch {
    let is_long = |text: &str| text.chars().count() > CHARACTERS_SHOWN_MAX;
    let common = found.chars().zip(expected.chars()).take_while(|(one, other)| one == other).count();
    let skipped =
        if is_long(found) || is_long(expected) { common.saturating_sub(CONTEXT_CHARACTERS) } else { 0 };
    let excerpt = |text: &str| {
        let rest: String = text.chars().skip(skipped).take(CHARACTERS_SHOWN_MAX + 1).collect();
        format!("{}{}", if skipped > 0 { "…" } else { "" }, one_line(&rest, CHARACTERS_SHOWN_MAX))
    };
    Mismatch { place, found: excerpt(found), expected: excerpt(expected) }
}

fn counted<T>(place: String, sides: &Sides<T>) -> Mismatch {
    Mismatch { place, found: sides.found.len().to_string(), expected: sides.expected.len().to_string() }
}

fn real_text(bytes: &Bytes) -> String {
    one_line(&Node::Text(bytes.clone()).to_string(), CHARACTERS_SHOWN_MAX)
}

fn times(count: usize) -> String {
    match count {
        0 => MISSING.to_owned(),
        1 => "there once".to_owned(),
        2 => "there twice".to_owned(),
        _ => format!("there {count} times"),
    }
}
