//! What a set of writes means. It knows neither versions that are dropped nor the order of arrival.

use std::collections::BTreeMap;

use squall_site::{Kind, Stamp, Version, VersionVector};

use crate::document::{self, Action, Document};

/// A string, a field of a hash, or a document.
pub type Element = (Kind, &'static [u8]);

pub const STRING: Element = (Kind::String, b"");
pub const DOCUMENT: Element = (Kind::Whole, b"");
pub const X: Element = (Kind::Hash, b"x");
pub const Y: Element = (Kind::Hash, b"y");

/// The times of [`Command::Expire`] count from here, so that no clock of a test reaches them.
pub const FAR_AHEAD_MS: u64 = 1 << 50;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Command {
    Put(Element),
    /// SET with KEEPTTL, of a key that exists. Its [`Write`] is a put of the string that has a `kept_time`.
    PutKeepingTime,
    Increment(Element),
    Remove(Element),
    Edit(Action),
    Expire(Option<u64>),
    Delete,
    Flush,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Write {
    pub command: Command,
    /// What it puts or adds: another power of two for each write, so that a sum tells its parts.
    pub amount: i64,
    pub version: Version,
    pub knew: VersionVector,
    /// The write on whose value an increment counts.
    pub on: Option<Version>,
    pub stamp: Stamp,
    pub begins_or_ends_key: bool,
    /// The expiry time that the key had, if a put of the string has kept it.
    pub kept_time: Option<Option<u64>>,
}

/// The numbers of a key, and its expiry time.
pub type Shown = (BTreeMap<Element, i64>, Option<u64>);

impl Write {
    fn replaces(&self, element: Element) -> bool {
        match self.command {
            Command::Put(own) | Command::Remove(own) => own == element || own.0 != element.0,
            Command::Increment(own) => own.0 != element.0,
            Command::Edit(_) => element != DOCUMENT,
            Command::Expire(_) => false,
            Command::PutKeepingTime | Command::Delete | Command::Flush => true,
        }
    }

    fn time(&self) -> Option<Option<u64>> {
        match self.command {
            Command::Put(STRING) => Some(self.kept_time.flatten()),
            Command::Expire(time) => Some(time.map(|time| time + FAR_AHEAD_MS)),
            _ => None,
        }
    }

    fn creates_key(&self) -> bool {
        self.begins_or_ends_key && matches!(self.command, Command::Put(_) | Command::Increment(_))
    }

    /// Whether nothing is left of the key that the author had seen, if there was one.
    fn ends_seen_key(&self) -> bool {
        self.begins_or_ends_key || self.command == Command::Flush
    }

    fn is_put(&self) -> bool {
        matches!(self.command, Command::Put(_))
    }
}

/// The writes whose values of the element nobody has replaced; the one that is shown is the last.
pub fn values<'w>(writes: &[&'w Write], element: Element) -> Vec<&'w Write> {
    let is_value = |write: &&Write| {
        write.on.is_none() && [Command::Put(element), Command::Increment(element)].contains(&write.command)
    };
    let is_left =
        |write: &&Write| !writes.iter().any(|by| by.replaces(element) && by.knew.has(write.version));
    let mut values: Vec<&Write> = writes.iter().copied().filter(is_value).filter(is_left).collect();
    values.sort_by_key(|write| (write.is_put(), write.version));
    values
}

/// The document, if one is shown. All that began the key are one, and have the edits of whoever had seen any of them.
pub fn document(writes: &[&Write]) -> Document {
    let mut values = values(writes, DOCUMENT);
    let Some(main) = values.last().copied() else { return Document::default() };
    values.retain(|value| *value == main || value.begins_or_ends_key && main.begins_or_ends_key);
    let counts = |write: &&&Write| values.iter().any(|value| write.knew.has(value.version));
    let edits = writes.iter().filter(counts).filter_map(|write| match write.command {
        Command::Edit(action) => Some((write.stamp, action, *write)),
        _ => None,
    });
    document::meaning(edits.collect())
}

pub fn shown(writes: &[&Write]) -> Shown {
    let total = |value: &Write| {
        value.amount
            + writes.iter().filter(|it| it.on == Some(value.version)).map(|it| it.amount).sum::<i64>()
    };
    let (mut numbers, mut newest) = (BTreeMap::new(), None);
    for element in [STRING, X, Y, DOCUMENT] {
        if let Some((main, others)) = values(writes, element).split_last() {
            let counters = others.iter().filter(|value| !value.is_put());
            numbers.insert(element, total(main) + counters.map(|value| total(value)).sum::<i64>());
            newest = newest.max(Some((main.version, element.0)));
        }
    }
    let Some((_, kind)) = newest else { return Shown::default() };
    numbers.retain(|element, _| element.0 == kind);
    (numbers, expiry_time(writes))
}

/// The longest of the times that nobody has replaced. An EXPIRE belongs to the key that its author had: once
/// that has ended and the name has a new key, the EXPIRE does not count. Nor does a time that a SET has only kept.
fn expiry_time(writes: &[&Write]) -> Option<u64> {
    let is_taken = |write: &Write, takes: fn(&Write) -> bool| {
        writes.iter().any(|by| takes(by) && by.knew.has(write.version))
    };
    let living_keys =
        Vec::from_iter(writes.iter().filter(|it| it.creates_key() && !is_taken(it, Write::ends_seen_key)));
    let is_of_predecessor = |write: &Write| {
        (matches!(write.command, Command::Expire(_)) || write.kept_time.is_some())
            && !living_keys.is_empty()
            && !living_keys.iter().any(|creation| write.knew.has(creation.version))
    };
    let left = writes.iter().filter(|write| !is_taken(write, |by| by.time().is_some() || by.ends_seen_key()));
    let times = left.filter(|write| !is_of_predecessor(write)).filter_map(|write| write.time());
    times.max_by_key(|time| time.unwrap_or(u64::MAX)).flatten()
}
