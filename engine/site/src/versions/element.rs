//! An element as a multi-value register: its concurrent values, and what a client sees of them.

use std::cmp::Reverse;

use super::Author;
use super::edits::Edits;
use crate::codec::{Put, Reader};
use crate::effect::{Merging, Step};
use crate::store::{Content, Store};
use crate::version_vector::{Version, VersionVector};

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Value {
    pub version: Version,
    pub merging: Merging,
    /// `None` if the store has it: the value is the only one, and it is shown.
    pub content: Option<Box<Content>>,
}

#[derive(Clone, Debug, Default)]
pub struct Element {
    /// When a value came or went last.
    pub(super) period: u64,
    /// None if only edits are not stable.
    pub values: Vec<Value>,
    pub(super) edits: Option<Box<Edits>>,
}

impl Element {
    /// An element with one value, which the store has.
    pub(super) fn of(version: Version, merging: Merging, period: u64) -> Element {
        Element { period, values: vec![Value { version, merging, content: None }], edits: None }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.values.is_empty() && self.edits.is_none()
    }

    /// Whether each value holds its content.
    pub(super) fn is_held(&self) -> bool {
        self.values.iter().all(|value| value.content.is_some())
    }

    /// The values of which [`Element::shown`] is made.
    pub fn shown_values(&self) -> impl Iterator<Item = &Value> {
        let main = self.main().map(|main| (main.version, main.merging));
        self.values.iter().filter(move |value| {
            main.is_some_and(|(version, merging)| match merging {
                Merging::Newest | Merging::Decimal => {
                    value.version == version || value.merging == Merging::Counter
                }
                _ => value.merging == merging,
            })
        })
    }

    /// The value that is shown, and on which steps count: the newest that was put, or else the newest counter.
    pub fn main(&self) -> Option<&Value> {
        self.values.iter().max_by_key(|value| (value.merging != Merging::Counter, value.version))
    }

    /// The version on which a step counts. `None` if the step does not do to what is shown what it does to that value.
    pub fn base_of(&self, step: Step) -> Option<Version> {
        self.carrier_of(step).filter(|_| !self.edits.as_ref().is_some_and(|edits| edits.are_ordered))
    }

    /// The same without regard to edits.
    pub(super) fn carrier_of(&self, step: Step) -> Option<Version> {
        let Some(main) = self.main() else { return Some(Version::STABLE) };
        let is_long = main.content.as_ref().is_some_and(|it| it.bytes.len() > Step::NUMBER_BYTES_MAX);
        let carries_over = match (step, main.merging) {
            (Step::Add(_), Merging::Newest) => true,
            (Step::AddDecimal(_), Merging::Newest) => self.shown_values().count() == 1,
            (Step::Add(_) | Step::AddDecimal(_), Merging::Counter | Merging::Decimal) => true,
            (Step::SetBit(_), Merging::Newest | Merging::Bits) => is_long,
            _ => false,
        };
        (self.values.len() == 1 || carries_over).then_some(main.version)
    }

    /// Whether the step sets a bit of one of the values that are shown united.
    pub(super) fn shows_bits_of(&self, on: Option<Version>, step: Step) -> bool {
        let is_bits = |value: &Value| value.merging == Merging::Bits;
        matches!(step, Step::SetBit(_))
            && self.main().is_some_and(is_bits)
            && self.values.iter().any(|value| Some(value.version) == on && is_bits(value))
    }

    /// Takes a step on the value with the version `on`. False if that value is gone.
    pub(super) fn take_step(&mut self, on: Version, step: Step) -> bool {
        let Some(value) = self.values.iter_mut().find(|value| value.version == on) else { return false };
        if let Some(content) = &mut value.content {
            content.take_step(step);
        }
        true
    }

    /// Whether an author has seen any value. All have seen one without a version.
    pub fn is_partly_known(&self, knew: &VersionVector) -> bool {
        self.values.is_empty() || self.values.iter().any(|value| knew.has(value.version))
    }

    pub(super) fn is_known_to(&self, author: Author<'_>) -> bool {
        self.values.iter().all(|value| author.knew.has(value.version))
    }

    pub(super) fn remove_seen(&mut self, author: Author<'_>) {
        self.values.retain(|value| !author.knew.has(value.version));
        self.drop_void_edits();
    }

    /// Takes the content that the store has, before the store shows something else.
    pub(super) fn hold(&mut self, stored: impl FnOnce() -> Option<Content>) {
        if let [Value { content: content @ None, .. }] = &mut self.values[..] {
            *content = stored().map(Box::new);
            if let Some(edits) = &self.edits
                && let Some(content) = content
            {
                edits.patches.undo(&mut content.bytes);
            }
        }
    }

    /// The author has dropped the versions of the values that it had seen, and has made one value of them. Does the
    /// same, and returns the version that stands for them.
    pub(super) fn fold_seen(&mut self, author: Author<'_>, store: &impl Store) -> Option<Version> {
        let values = self.values.extract_if(.., |value| author.knew.has(value.version)).collect();
        let seen = Element { period: self.period, values, edits: None };
        let &Value { version, merging, .. } = seen.main()?;
        self.values.push(Value { version, merging, content: seen.shown(store).map(Box::new) });
        Some(version)
    }

    /// What a client sees. `None` if there is no value, or if the store has the only one.
    pub(super) fn shown(&self, store: &impl Store) -> Option<Content> {
        let main = self.main()?;
        let mut shown = Content::clone(main.content.as_ref()?);
        let mut others: Vec<&Value> = self.shown_values().filter(|it| it.version != main.version).collect();
        others.sort_by_key(|value| Reverse(value.version));
        let others = others.iter().filter_map(|value| value.content.as_deref());
        match main.merging {
            Merging::Newest if shown.number().is_none() => {}
            Merging::Newest | Merging::Counter | Merging::Decimal => {
                for step in others.filter_map(Content::as_step) {
                    shown.take_step(step);
                }
            }
            Merging::Bits => others.for_each(|other| shown.set_bits(&other.bytes)),
            Merging::Sketch | Merging::First => {
                let mut all = vec![&shown.bytes[..]];
                all.extend(others.map(|other| &other.bytes[..]));
                if all.len() > 1
                    && let Some(united) = store.unite(main.merging, &all)
                {
                    shown.bytes = united;
                }
            }
        }
        Some(shown)
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        out.number(self.period);
        out.list(&self.values, |out, value| {
            value.version.write(out);
            out.push(value.merging as u8);
            out.list(&value.content, |out, content| content.write(out));
        });
    }

    pub(super) fn read(from: &mut Reader<'_>) -> Option<Element> {
        let value = |from: &mut Reader<'_>| {
            Some(Value {
                version: Version::read(from)?,
                merging: Merging::read(from)?,
                content: from.option(Content::read)?.map(Box::new),
            })
        };
        Some(Element { period: from.number()?, values: from.list(value)?, edits: None })
    }
}
