//! Compares the data of two runs.
//!
//! Data is a multiset of key, field and value, plus whether each key has a TTL. The order of elements is ignored, since
//! two clients may finish in either order. A value is read as a tree, in which only the *noise* is masked: the parts that
//! differ even between two runs without faults, such as tokens and times.
//!
//! The *masked name* of a key lacks its random parts, so that it matches the corresponding key of another run. A
//! *fact* is one masked element of a value, or the presence of a TTL. It is *wrong* if it occurs more often on one
//! side than on the other. A *family* is a set of keys whose names differ only in numbers and identifiers.

mod key_names;
mod mismatch;
mod place;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

pub use mismatch::Mismatch;
pub(crate) use mismatch::contrasted;
pub(crate) use place::Concealed;

use crate::data::{Data, Entry, Key, Shape, changes};
use crate::document::Node;
use crate::mask::{family, masked};
use crate::recording::Recording;
use key_names::KeyNames;
use place::{Place, VARIES};

/// A value that has no more letters and digits than this outside of its masks counts as masked as a whole. That
/// allows for a version prefix such as `v1`.
const LETTERS_BETWEEN_MASKS_MAX: usize = 2;

/// What differs between two runs without faults.
#[derive(Clone, Debug, Default)]
pub struct Noise {
    key_names: KeyNames,
    /// By the masked name of a key: one of its real names, and what varies in its value.
    values: BTreeMap<Vec<u8>, (Bytes, Place)>,
    /// For each family of keys, one of its masked names. A key that appears only under a fault has no noise of its
    /// own, and is masked like this relative.
    families: BTreeMap<Vec<u8>, Vec<u8>>,
}

/// How the data that was found differs from the data that was expected. It is by database and masked name.
#[derive(Clone, Debug, Default)]
pub struct Difference(BTreeMap<(u32, Vec<u8>), KeyDifference>);

/// The keys of one masked name.
#[derive(Clone, Debug, Default)]
struct KeyDifference {
    keys: Sides<(Key, Arc<Entry>)>,
    /// Each fact, with the real field and value of each of its occurrences.
    facts: BTreeMap<Fact, Sides<(Bytes, Node)>>,
}

#[derive(Clone, Debug)]
struct Sides<T> {
    found: Vec<T>,
    expected: Vec<T>,
}

/// One element of a key, after masking.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Fact {
    Element { shape: Shape, field: Bytes, value: Node },
    HasTtl,
}

impl Noise {
    /// Notes what differs between the data of two runs without faults, at the same moment of their test.
    pub fn learn(&mut self, one: &Data, other: &Data) {
        self.key_names.learn(one, other);
        let mut by_name: BTreeMap<Vec<u8>, (Bytes, Sides<Node>)> = BTreeMap::new();
        for (data, is_found) in [(one, true), (other, false)] {
            for (key, entry) in data.iter() {
                let (_, values) =
                    by_name.entry(self.key_name(key)).or_insert((key.name.clone(), Sides::default()));
                values.side(is_found).push(Node::of_entry(entry));
            }
        }
        for (name, (real_name, values)) in by_name {
            self.families.entry(family(&name)).or_insert_with(|| name.clone());
            let (_, place) = self.values.entry(name).or_insert((real_name, Place::default()));
            place.learn(&Vec::from_iter(&values.found), &Vec::from_iter(&values.expected));
        }
    }

    /// The noise of two runs of one test, from the data before and after each of their operations.
    pub(crate) fn between(one: &Recording, other: &Recording) -> Noise {
        let mut noise = Noise::default();
        let mut last = (&Data::default(), &Data::default());
        for operation in &one.operations {
            let Some(again) = other.operation(&operation.id) else { continue };
            for (one, other) in [(&operation.before, &again.before), (&operation.after, &again.after)] {
                let Some((one, other)) = one.as_ref().zip(other.as_ref()) else { continue };
                // Learning from all keys at each moment would take quadratic time.
                let changed = changes(last.0, one).into_iter().chain(changes(last.1, other));
                let keys: BTreeSet<Key> = changed.map(|change| change.key).collect();
                noise.learn(&subset(one, &keys), &subset(other, &keys));
                last = (one, other);
            }
        }
        noise
    }

    /// Forgets each variation of a value that `other` has seen to be stable.
    pub(crate) fn intersect(&mut self, other: &Noise) {
        for (real_name, place) in self.values.values_mut() {
            if let Some(known) = other.place_of(&other.key_names.mask(real_name)) {
                place.intersect(known);
            }
        }
    }

    /// Compares two datasets apart from their noise. A key is left out if `ignores` holds for it on either side.
    pub fn compare(
        &self,
        found: &Data,
        expected: &Data,
        ignores: impl Fn(&Key, &Entry) -> bool,
    ) -> Difference {
        let mut difference = Difference::default();
        for change in changes(expected, found) {
            if change.before.iter().chain(&change.after).any(|entry| ignores(&change.key, entry)) {
                continue;
            }
            let of_key = difference.0.entry((change.key.database, self.key_name(&change.key))).or_default();
            for (entry, is_found) in [(change.after, true), (change.before, false)] {
                let Some(entry) = entry else { continue };
                for (fact, real) in self.facts(&change.key, &entry, &mut Concealed::default()) {
                    of_key.facts.entry(fact).or_default().side(is_found).push(real);
                }
                of_key.keys.side(is_found).push((change.key.clone(), entry));
            }
        }
        difference
    }

    /// The most that the masks could conceal of this value.
    pub(crate) fn concealed(&self, key: &Key, entry: &Entry) -> Concealed {
        let mut concealed = Concealed::default();
        // Encrypted data is often stored as a few hexadecimal parts, such as `v1:<nonce>:<ciphertext>`. Each has the form of
        // an identifier, and next to nothing is left to compare.
        let is_wholly_masked = |fact: &Fact| {
            let Fact::Element { shape: Shape::Text, value: Node::Text(text), .. } = fact else {
                return false;
            };
            let letters = |text: &[u8]| text.iter().filter(|byte| byte.is_ascii_alphanumeric()).count();
            let masks = text.windows(VARIES.len()).filter(|part| *part == VARIES).count();
            let unmasked_letters = letters(text) - masks * letters(VARIES);
            masks > 0 && unmasked_letters <= LETTERS_BETWEEN_MASKS_MAX
        };
        let facts = self.facts(key, entry, &mut concealed);
        if facts.iter().any(|(fact, _)| is_wholly_masked(fact)) {
            concealed.max(Concealed::Token)
        } else {
            concealed
        }
    }

    /// The texts in a value that are not masked. If all are masked, as in a cached token, it returns the real ones,
    /// so that the caller still has something by which to recognise the value.
    pub(crate) fn stable_texts(&self, key: &Key, entry: &Entry) -> Vec<Bytes> {
        let mut all = Vec::new();
        let mut unmasked = Vec::new();
        for (fact, (_, real)) in self.facts(key, entry, &mut Concealed::default()) {
            if let Fact::Element { value, .. } = fact {
                all.extend(real.texts().into_iter().cloned());
                unmasked.extend(value.texts().into_iter().cloned());
            }
        }
        unmasked.retain(|text| !text.windows(VARIES.len()).any(|part| part == VARIES));
        if unmasked.is_empty() { all } else { unmasked }
    }

    /// The name of a key without its random parts.
    pub(crate) fn key_name(&self, key: &Key) -> Vec<u8> {
        self.key_names.mask(&key.name)
    }

    fn place_of(&self, masked_name: &[u8]) -> Option<&Place> {
        let of_family = || self.values.get(self.families.get(&family(masked_name))?);
        self.values.get(masked_name).or_else(of_family).map(|(_, place)| place)
    }

    /// The facts of a value, each with its real field and value.
    fn facts(&self, key: &Key, entry: &Entry, concealed: &mut Concealed) -> Vec<(Fact, (Bytes, Node))> {
        let unknown = Place::default();
        let place = self.place_of(&self.key_name(key)).unwrap_or(&unknown);
        let mut facts = Vec::new();
        for (real_field, bytes) in &entry.elements {
            let real_value = Node::decode(bytes);
            let (field, value) = match entry.shape {
                Shape::Text | Shape::Opaque => (Bytes::new(), place.mask(&real_value, concealed)),
                Shape::Members => (Bytes::new(), place.mask_element(&real_value, concealed)),
                Shape::Fields => place.mask_field(real_field, &real_value, concealed),
            };
            facts
                .push((Fact::Element { shape: entry.shape, field, value }, (real_field.clone(), real_value)));
        }
        if entry.has_ttl() {
            facts.push((Fact::HasTtl, (Bytes::new(), Node::List(Vec::new()))));
        }
        facts
    }
}

/// Whether two texts, such as the results of two calls, are equal but for their noise. `samples` are that text in two runs
/// without faults.
pub(crate) fn are_alike(one: &str, other: &str, samples: Option<(&str, &str)>) -> bool {
    let node = |text: &str| Node::Text(Bytes::copy_from_slice(text.as_bytes()));
    let mut place = Place::default();
    if let Some((first, second)) = samples {
        place.learn(&[&node(first)], &[&node(second)]);
    }
    let mask = |text| place.mask(&node(text), &mut Concealed::default());
    one == other || mask(one) == mask(other)
}

/// Compares the values of these keys as they are. Not even what has the form of an identifier or a time is masked.
pub(crate) fn compare_exactly(found: &Data, expected: &Data, keys: &BTreeSet<Key>) -> Difference {
    let found = subset(found, keys);
    let expected = subset(expected, keys);
    // Data that is compared with itself teaches that each of its words is stable.
    let mut noise = Noise::default();
    noise.learn(&found, &found);
    noise.learn(&expected, &expected);
    noise.compare(&found, &expected, |_, _| false)
}

fn subset(data: &Data, keys: &BTreeSet<Key>) -> Data {
    let entries = keys.iter().filter_map(|key| Some((key.clone(), Arc::clone(data.get(key)?))));
    Arc::new(entries.collect())
}

impl<T> Default for Sides<T> {
    fn default() -> Sides<T> {
        Sides { found: Vec::new(), expected: Vec::new() }
    }
}

impl<T> Sides<T> {
    fn side(&mut self, is_found: bool) -> &mut Vec<T> {
        if is_found { &mut self.found } else { &mut self.expected }
    }

    fn is_balanced(&self) -> bool {
        self.found.len() == self.expected.len()
    }

    /// The occurrences that were found, and then those that were expected.
    fn all(&self) -> impl Iterator<Item = &T> {
        self.found.iter().chain(&self.expected)
    }
}

impl KeyDifference {
    fn wrong_facts(&self) -> impl Iterator<Item = (&Fact, &Sides<(Bytes, Node)>)> {
        self.facts.iter().filter(|(_, occurrences)| !occurrences.is_balanced())
    }
}

impl Difference {
    pub fn is_empty(&self) -> bool {
        self.wrong().next().is_none()
    }

    fn wrong(&self) -> impl Iterator<Item = &KeyDifference> {
        self.0.values().filter(|of_key| of_key.wrong_facts().next().is_some())
    }

    /// The real keys and fields that may be wrong. The empty field stands for all that has no field: a string, a
    /// member, or the TTL of a key of any type. [`Difference::has_wrong_ttl`] tells the TTL from the others.
    ///
    /// Facts are counted over all keys of one masked name, so it is unknown which of those keys has the wrong one. Each
    /// wrong field is therefore paired with each of them. A rule forgives a difference only if it can forgive all pairs,
    /// so a needless pair never hides a fault.
    pub(crate) fn wrong_fields(&self) -> Vec<(&Key, &Bytes)> {
        let mut fields = Vec::new();
        for of_key in self.wrong() {
            for (field, _) in of_key.wrong_facts().flat_map(|(_, occurrences)| occurrences.all()) {
                fields.extend(of_key.keys.all().map(|(key, _)| (key, field)));
            }
        }
        fields
    }

    /// Whether a TTL is missing or surplus at this key, or at another one with the same masked name.
    pub(crate) fn has_wrong_ttl(&self, key: &Key) -> bool {
        self.wrong()
            .filter(|of_key| of_key.keys.all().any(|(own, _)| own == key))
            .any(|of_key| of_key.facts.get(&Fact::HasTtl).is_some_and(|ttls| !ttls.is_balanced()))
    }

    /// The masked names of the keys that are wrong.
    pub(crate) fn wrong_names(&self) -> impl Iterator<Item = &Vec<u8>> {
        self.0.iter().filter(|(_, of_key)| of_key.wrong_facts().next().is_some()).map(|((_, name), _)| name)
    }

    /// Forgives the keys that were found in addition to the expected ones, if `is_harmless` holds for them.
    pub(crate) fn excuse_surplus_keys(&mut self, is_harmless: impl Fn(&Key, &Entry) -> bool) {
        self.0.retain(|_, KeyDifference { keys, facts }| {
            // Several keys can share a masked name. A surplus one must not excuse a wrong value in another.
            let lacks_nothing = facts.values().all(|it| it.found.len() >= it.expected.len());
            let is_surplus = lacks_nothing && keys.found.len() > keys.expected.len();
            !(is_surplus && keys.found.iter().all(|(key, entry)| is_harmless(key, entry)))
        });
    }

    /// Forgives each surplus element whose field or value, with its identifiers masked, is one of `names`.
    pub(crate) fn excuse_surplus(&mut self, names: &BTreeSet<Vec<u8>>) {
        let is_named = |fact: &Fact, (field, value): &(Bytes, Node)| match (fact, value) {
            (Fact::Element { shape: Shape::Fields, .. }, _) => names.contains(&masked(field)),
            (Fact::Element { shape: Shape::Members, .. }, Node::Text(member)) => {
                names.contains(&masked(member))
            }
            _ => false,
        };
        for of_key in self.0.values_mut() {
            of_key.facts.retain(|fact, Sides { found, expected }| {
                !(found.len() > expected.len() && found.iter().any(|real| is_named(fact, real)))
            });
        }
    }

    /// What is wrong, with the real values. It is in the order of the keys, except that times and identifiers come last.
    pub fn mismatches(&self) -> Vec<Mismatch> {
        let mut mismatches: Vec<Mismatch> = self.wrong().flat_map(KeyDifference::mismatches).collect();
        mismatches.sort_by_key(Mismatch::is_incidental);
        mismatches
    }
}
