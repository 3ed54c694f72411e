//! Whether two writes with different words are about the same thing. A program that builds its value anew for each
//! attempt sends a retry with another timestamp or ID:
//!
//! ```text
//! RPUSH orders {"order": 16, "at": 5.10}
//! RPUSH orders {"order": 17, "at": 5.25}     the reply is lost
//! RPUSH orders {"order": 17, "at": 6.75}
//! RPUSH orders {"order": 18, "at": 6.90}
//! ```
//!
//! No format is parsed. The words are cut into **fields**, and the program's other writes of that shape show what each
//! field is. A field is an **identifier** if no two answered writes have the same value in it, as with `order` above.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::traffic::Command;

/// In fewer writes, the values of a field may all differ by chance.
const SAMPLES_MIN: usize = 8;
/// Shorter random values are equal by chance too often, so a short field identifies a write only if it counts up.
const RANDOM_BYTES_MIN: usize = 6;
/// Larger numbers are taken for timestamps, which also advance between a write and its retry.
const COUNTER_MAX: u64 = 1_000_000_000;
/// Only the beginning of a binary word is read byte by byte.
const BINARY_BYTES_MAX: usize = 512;

/// Where a field lies within a word.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    /// A run of letters and digits, by the byte before it and the number of earlier runs after such a byte.
    Run { after: u8, nth: usize },
    /// One byte of a word that is no text. Formats such as pickle and MessagePack store small numbers in that way.
    Byte { offset: usize },
}

/// The fields of one write or transaction, each by the number of its word and its place.
pub(super) struct Fields(BTreeMap<(usize, Place), Bytes>);

/// What the fields say about a write and a later one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Relation {
    /// They share an identifier.
    Same,
    /// They share none, and a counter has moved on.
    Different,
    Unknown,
}

/// The identifiers of one shape of writes.
pub(super) struct Identifiers {
    all: Vec<(usize, Place)>,
    /// Those that count up by one.
    counters: Vec<(usize, Place)>,
}

impl Fields {
    pub(super) fn of(commands: &[&Command]) -> Fields {
        let mut fields = BTreeMap::new();
        for (number, word) in commands.iter().flat_map(|command| command.whole_words()).enumerate() {
            let mut runs_after = BTreeMap::<u8, usize>::new();
            let mut after = 0;
            for run in word.chunk_by(|one, next| one.is_ascii_alphanumeric() && next.is_ascii_alphanumeric())
            {
                if run[0].is_ascii_alphanumeric() {
                    let nth = runs_after.entry(after).or_default();
                    fields.insert((number, Place::Run { after, nth: *nth }), word.slice_ref(run));
                    *nth += 1;
                } else {
                    after = run[0];
                }
            }
            if std::str::from_utf8(&word).is_err() {
                for offset in 0..word.len().min(BINARY_BYTES_MAX) {
                    fields.insert((number, Place::Byte { offset }), word.slice(offset..=offset));
                }
            }
        }
        Fields(fields)
    }
}

impl Identifiers {
    /// Finds the identifiers in the fields of answered writes.
    pub(super) fn of<'a>(samples: impl Iterator<Item = &'a Fields>) -> Identifiers {
        let mut values = BTreeMap::<_, Vec<&Bytes>>::new();
        for (field, value) in samples.flat_map(|fields| &fields.0) {
            values.entry(*field).or_default().push(value);
        }
        let mut identifiers = Identifiers { all: Vec::new(), counters: Vec::new() };
        for (field, values) in values {
            let distinct: BTreeSet<&Bytes> = values.iter().copied().collect();
            if values.len() < SAMPLES_MIN || distinct.len() < values.len() {
                continue;
            }
            let is_counter = counts_up(field.1, &values);
            if is_counter {
                identifiers.counters.push(field);
            }
            if is_counter || values.iter().all(|value| value.len() >= RANDOM_BYTES_MIN) {
                identifiers.all.push(field);
            }
        }
        identifiers
    }

    pub(super) fn relation(&self, first: &Fields, second: &Fields) -> Relation {
        let values = |field| first.0.get(field).zip(second.0.get(field));
        if self.all.iter().filter_map(values).any(|(one, other)| one == other) {
            Relation::Same
        } else if self.counters.iter().any(|field| values(field).is_some()) {
            // Counters are among `all`, so one that both writes have must differ. Any other identifier that differs
            // proves nothing, since a retry may draw a new one.
            Relation::Different
        } else {
            Relation::Unknown
        }
    }
}

/// The parts of a key that name its kind. Numbers and hexadecimal IDs are left out.
pub(super) fn without_ids(key: &[u8]) -> Vec<&[u8]> {
    let is_id = |part: &[u8]| part.iter().any(u8::is_ascii_digit) || part.iter().all(u8::is_ascii_hexdigit);
    key.split(|byte| !byte.is_ascii_alphanumeric()).filter(|part| !is_id(part)).collect()
}

/// Whether the values are numbers of which at least two thirds have their successor among them. Not all have one,
/// because failed writes leave gaps. Threads may send them in any order.
fn counts_up(place: Place, values: &[&Bytes]) -> bool {
    let number = |value: &&Bytes| match place {
        Place::Byte { .. } => Some(u64::from(value[0])),
        Place::Run { .. } => {
            let digits = std::str::from_utf8(value).ok()?.trim_start_matches(char::is_alphabetic);
            digits.parse().ok().filter(|number| *number < COUNTER_MAX)
        }
    };
    let Some(mut numbers) = values.iter().map(number).collect::<Option<Vec<u64>>>() else { return false };
    numbers.sort_unstable();
    let consecutive = numbers.windows(2).filter(|pair| pair[1] == pair[0] + 1).count();
    consecutive * 3 >= numbers.len() * 2
}
