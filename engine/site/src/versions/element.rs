//! An element as a multi-value register: its concurrent values, and what a client sees of them.
//!
//! A put or a removal drops the values that its author had seen, so the values that remain are concurrent.
//! Clients see one content, which is made of them:
//!
//! - The **main** value is the newest one that is no counter, or else the newest counter.
//! - The **shown** values are the main one and those that are combined with it. Counters are added to a
//!   number, and bitmaps, HyperLogLogs and new documents are united with others of their sort. A score of
//!   ZADD GT or LT gives way to a better one.
//!
//! The other values are hidden but kept, because they come back if a site removes the main value without
//! having seen them.
//!
//! A value **holds** its content if it has a copy here. Usually an element has one value, and the only copy
//! is in the store. `edits` has the methods that concern the edits of an element.

use std::cmp::Reverse;

use super::Author;
use super::edits::Edits;
use crate::codec::{Put, Reader};
use crate::effect::{Merging, Step};
use crate::store::{Content, Store};
use crate::version_vector::{Version, VersionVector};

/// One of the concurrent values of an element.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Value {
    /// The batch that has put the value.
    pub version: Version,
    pub merging: Merging,
    /// The content, with the steps that have counted on it but without edits. `None` if the store has it,
    /// because the value is the only one and is shown.
    pub content: Option<Box<Content>>,
}

/// The unstable values and edits of one element.
#[derive(Clone, Debug, Default)]
pub struct Element {
    /// The last period in which a value came or went. The versions of all values go together when it is
    /// stable.
    pub(super) period: u64,
    /// The concurrent values, of which each writer has at most one. The list is empty if the value is stable
    /// and only its edits are not.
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

    /// The values that make up the content which clients see.
    pub fn shown_values(&self) -> impl Iterator<Item = &Value> {
        let main = self.main().map(|main| (main.version, main.merging));
        self.values.iter().filter(move |value| {
            main.is_some_and(|(version, merging)| match merging {
                Merging::Newest | Merging::Decimal => {
                    value.version == version || value.merging == Merging::Counter
                }
                Merging::Greatest | Merging::Least => {
                    [merging, Merging::Newest, Merging::Counter].contains(&value.merging)
                }
                _ => value.merging == merging,
            })
        })
    }

    /// The value that is shown, and on which steps count: the newest that is no counter, or else the newest
    /// counter.
    pub fn main(&self) -> Option<&Value> {
        self.values.iter().max_by_key(|value| (value.merging != Merging::Counter, value.version))
    }

    /// The version on which a step of this site counts. `None` if the step cannot be sent as such: either it
    /// would not do to the shown content what it does to the main value, or the element has edits with which
    /// steps do not commute.
    pub fn base_of(&self, step: Step) -> Option<Version> {
        self.carrier_of(step).filter(|_| !self.edits.as_ref().is_some_and(|edits| edits.are_ordered))
    }

    /// The version of the main value, if a step on that value changes the shown content in the same way.
    /// Unlike [`Element::base_of`], this ignores edits.
    pub(super) fn carrier_of(&self, step: Step) -> Option<Version> {
        let Some(main) = self.main() else { return Some(Version::STABLE) };
        let is_long = main.content.as_ref().is_some_and(|it| it.bytes.len() > Step::NUMBER_BYTES_MAX);
        let carries_over = match (step, main.merging) {
            (Step::Add(_), Merging::Newest) => true,
            // Counters are added only to a whole number, so a fraction would hide them.
            (Step::AddDecimal(_), Merging::Newest) => self.shown_values().count() == 1,
            (Step::Add(_) | Step::AddDecimal(_), Merging::Counter | Merging::Decimal) => true,
            // A short string may be a number, to which the counters beside it are added.
            (Step::SetBit(_), Merging::Newest | Merging::Bits) => is_long,
            _ => false,
        };
        (self.values.len() == 1 || carries_over).then_some(main.version)
    }

    /// Whether the step sets a bit in the value `on`, and that value is one of the bitmaps that are shown
    /// united. The bit is then set in the union too.
    pub(super) fn shows_bits_of(&self, on: Option<Version>, step: Step) -> bool {
        let is_bits = |value: &Value| value.merging == Merging::Bits;
        matches!(step, Step::SetBit(_))
            && self.main().is_some_and(is_bits)
            && self.values.iter().any(|value| Some(value.version) == on && is_bits(value))
    }

    /// Applies a step to the value with the version `on`, and returns false if that value is gone. A content
    /// that only the store has is left to the caller.
    pub(super) fn take_step(&mut self, on: Version, step: Step) -> bool {
        let Some(value) = self.values.iter_mut().find(|value| value.version == on) else { return false };
        if let Some(content) = &mut value.content {
            content.take_step(step);
        }
        true
    }

    /// Whether an author who `knew` these batches had seen any value. Every author has seen a stable one.
    pub fn is_partly_known(&self, knew: &VersionVector) -> bool {
        self.values.is_empty() || self.values.iter().any(|value| knew.has(value.version))
    }

    /// Whether the author had seen all values.
    pub(super) fn is_known_to(&self, author: Author<'_>) -> bool {
        self.values.iter().all(|value| author.knew.has(value.version))
    }

    /// Removes the values that the author had seen, and the edits that belonged only to them (observed
    /// remove).
    pub(super) fn remove_seen(&mut self, author: Author<'_>) {
        self.values.retain(|value| !author.knew.has(value.version));
        self.drop_void_edits();
    }

    /// Copies the content of the only value from the store, before the store shows something else. Does
    /// nothing if the value holds its content already.
    pub(super) fn hold(&mut self, stored: impl FnOnce() -> Option<Content>) {
        if let [Value { content: content @ None, .. }] = &mut self.values[..] {
            *content = stored().map(Box::new);
            // The store shows the string with its patches, which `show` will apply again.
            if let Some(edits) = &self.edits
                && let Some(content) = content
            {
                edits.patches.undo(&mut content.bytes);
            }
        }
    }

    /// Replaces the values that the author had seen by one value with their shown content, and returns its
    /// version. `None` if the author had seen none of them.
    ///
    /// Sites drop versions at different moments, and a step has to have the same result at all of them:
    ///
    /// 1. fra and nyc write an element concurrently, and both values become stable.
    /// 2. fra drops their versions, which leaves only the shown content. It then increments that, and names
    ///    [`Version::STABLE`] as the base.
    /// 3. nyc still has both values, and neither has that version. It makes one value of them as fra did, and
    ///    the step counts on that.
    pub(super) fn fold_seen(&mut self, author: Author<'_>, store: &impl Store) -> Option<Version> {
        let values = self.values.extract_if(.., |value| author.knew.has(value.version)).collect();
        let seen = Element { period: self.period, values, edits: None };
        let &Value { version, merging, .. } = seen.main()?;
        self.values.push(Value { version, merging, content: seen.shown(store).map(Box::new) });
        Some(version)
    }

    /// The content that clients see, before edits. `None` if there is no value, or if the store has the only
    /// one.
    pub(super) fn shown(&self, store: &impl Store) -> Option<Content> {
        let main = self.main()?;
        let mut shown = Content::clone(main.content.as_ref()?);
        let mut others: Vec<&Value> = self.shown_values().filter(|it| it.version != main.version).collect();
        // The values lie in the order of their arrival, which differs between sites.
        others.sort_by_key(|value| Reverse(value.version));
        let values = &others;
        let others = values.iter().filter_map(|value| value.content.as_deref());
        match main.merging {
            // The result is that of the ZADDs, followed by the increments that have created the member.
            Merging::Greatest | Merging::Least => {
                let contents = |are_counters: bool| {
                    let sort =
                        values.iter().filter(move |it| (it.merging == Merging::Counter) == are_counters);
                    sort.filter_map(|it| it.content.as_deref())
                };
                shown = contents(false).fold(shown, |best, other| main.merging.better_score(best, other));
                for amount in contents(true).filter_map(Content::score) {
                    shown = Content::of_score(shown.score()? + amount);
                }
            }
            // A value that is no whole number hides the counters beside it.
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

    /// Encodes the element without its edits, which [`super::key::KeyVersions::write`] appends.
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
