//! Compares the data of two runs.
//!
//! Data is a multiset of key, field and value, plus whether each key has a TTL. The order of elements is ignored, since
//! two clients may finish in either order. Identifiers and times are masked, and so is all that differs between two
//! runs without faults.

use std::collections::{BTreeMap, BTreeSet};

use crate::data::{Data, Entry, Key, Shape, changes};
use crate::mask::{family, masked, one_line, shown};

const VARIES: &[u8] = b"<varies>";

/// What differs between two runs without faults, although it is not masked.
#[derive(Clone, Debug, Default)]
pub struct Noise {
    /// The parts of key names between their colons, with `None` for a part that is random.
    key_patterns: BTreeSet<Vec<Option<Vec<u8>>>>,
    /// The keys that both runs have. No pattern applies to them.
    stable_keys: BTreeSet<Vec<u8>>,
    /// The families of keys whose fields have random names.
    random_fields: BTreeSet<Vec<u8>>,
    /// A family of keys and a field whose value is random.
    random_values: BTreeSet<(Vec<u8>, Vec<u8>)>,
}

/// One element of the data, after masking.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Fact {
    database: u32,
    key: Vec<u8>,
    shape: Shape,
    is_ttl: bool,
    field: Vec<u8>,
    value: Vec<u8>,
}

/// How often each fact occurs in the data that was found, and in the data that was expected.
#[derive(Debug, Default)]
pub struct Difference(BTreeMap<Fact, Counts>);

#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    found: usize,
    expected: usize,
}

/// One thing that is wrong with the data, in words.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Mismatch {
    /// A key, or a field or member of one.
    pub place: String,
    pub found: String,
    pub expected: String,
}

impl Noise {
    /// Notes what differs between the data of two runs without faults, at the same moment of their test.
    pub fn learn(&mut self, one: &Data, other: &Data) {
        let only_in = |data: &Data, without: &Data| -> BTreeSet<Vec<u8>> {
            let names = |data: &Data, without: &Data| -> BTreeSet<Vec<u8>> {
                data.keys().filter(|key| !without.contains_key(key)).map(|key| masked(&key.name)).collect()
            };
            &names(data, without) - &names(without, data)
        };
        let of_other = only_in(other, one);
        for name in only_in(one, other) {
            self.key_patterns.extend(of_other.iter().find_map(|other| common_pattern(&name, other)));
        }
        if !self.key_patterns.is_empty() {
            self.stable_keys
                .extend(one.keys().filter(|key| other.contains_key(key)).map(|key| masked(&key.name)));
        }
        // Fields come first, since values are known by their field.
        let difference = self.compare(one, other, |_, _| false);
        let mut balance: BTreeMap<(&[u8], &[u8]), isize> = BTreeMap::new();
        for (fact, counts) in difference.wrong().filter(|(fact, _)| !fact.is_ttl) {
            *balance.entry((&fact.key, &fact.field)).or_default() +=
                counts.found.cast_signed() - counts.expected.cast_signed();
        }
        self.random_fields
            .extend(balance.iter().filter(|(_, sum)| **sum != 0).map(|((key, _), _)| family(key)));
        for (fact, _) in self.compare(one, other, |_, _| false).wrong() {
            self.random_values.insert((family(&fact.key), fact.field.clone()));
        }
    }

    /// A key is left out if `ignores` holds for it in either of the two.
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
            for fact in change.after.iter().flat_map(|entry| self.facts(&change.key, entry)) {
                difference.0.entry(fact).or_default().found += 1;
            }
            for fact in change.before.iter().flat_map(|entry| self.facts(&change.key, entry)) {
                difference.0.entry(fact).or_default().expected += 1;
            }
        }
        difference
    }

    fn facts(&self, key: &Key, entry: &Entry) -> Vec<Fact> {
        let name = self.key_name(key);
        let family = family(&name);
        let of_key = Fact {
            database: key.database,
            key: name,
            shape: entry.shape,
            is_ttl: false,
            field: Vec::new(),
            value: Vec::new(),
        };
        let has_random_fields = entry.shape == Shape::Fields && self.random_fields.contains(&family);
        let mut facts = Vec::new();
        for (field, value) in &entry.elements {
            let field = if has_random_fields { VARIES.to_vec() } else { masked(field) };
            let is_random = self.random_values.contains(&(family.clone(), field.clone()));
            let value = if is_random { VARIES.to_vec() } else { masked(value) };
            facts.push(Fact { field, value, ..of_key.clone() });
        }
        if entry.has_ttl() {
            facts.push(Fact { is_ttl: true, ..of_key });
        }
        facts
    }

    /// The name of a key without its random parts.
    pub(crate) fn key_name(&self, key: &Key) -> Vec<u8> {
        let name = masked(&key.name);
        if self.stable_keys.contains(&name) {
            return name;
        }
        let parts: Vec<&[u8]> = name.split(|byte| *byte == b':').collect();
        let fits = |pattern: &&Vec<Option<Vec<u8>>>| {
            pattern.len() == parts.len()
                && pattern
                    .iter()
                    .zip(&parts)
                    .all(|(wanted, part)| wanted.as_deref().is_none_or(|it| it == *part))
        };
        match self.key_patterns.iter().find(fits) {
            Some(pattern) => {
                pattern.iter().map(|part| part.as_deref().unwrap_or(VARIES)).collect::<Vec<_>>().join(&b':')
            }
            None => name,
        }
    }
}

/// The pattern of two names that differ in one of several parts, such as `session:Xq3` and `session:9fk`.
fn common_pattern(one: &[u8], other: &[u8]) -> Option<Vec<Option<Vec<u8>>>> {
    let ones: Vec<&[u8]> = one.split(|byte| *byte == b':').collect();
    let others: Vec<&[u8]> = other.split(|byte| *byte == b':').collect();
    let pattern: Vec<Option<Vec<u8>>> =
        ones.iter().zip(&others).map(|(one, other)| (one == other).then(|| one.to_vec())).collect();
    let random_parts = pattern.iter().filter(|part| part.is_none()).count();
    (ones.len() == others.len() && ones.len() > 1 && random_parts == 1).then_some(pattern)
}

impl Difference {
    pub fn is_empty(&self) -> bool {
        self.wrong().next().is_none()
    }

    fn wrong(&self) -> impl Iterator<Item = (&Fact, &Counts)> {
        self.0.iter().filter(|(_, counts)| counts.found != counts.expected)
    }

    /// Forgives each surplus element whose masked field or value is one of `names`.
    pub(crate) fn excuse_surplus(&mut self, names: &BTreeSet<Vec<u8>>) {
        self.0.retain(|fact, counts| {
            let is_named = match fact.shape {
                Shape::Fields => names.contains(&fact.field),
                Shape::Members => names.contains(&fact.value),
                Shape::Text | Shape::Opaque => false,
            };
            !(is_named && counts.found > counts.expected)
        });
    }

    /// What is wrong, by key.
    pub fn mismatches(&self) -> Vec<Mismatch> {
        let keys: BTreeSet<(u32, &[u8])> =
            self.wrong().map(|(fact, _)| (fact.database, &fact.key[..])).collect();
        let mut mismatches = Vec::new();
        for (database, key) in keys {
            let of_key = self.0.iter().filter(|(fact, _)| fact.database == database && fact.key == key);
            mismatches.extend(mismatches_of_key(key, &of_key.collect::<Vec<_>>()));
        }
        mismatches
    }
}

fn mismatches_of_key(key: &[u8], facts: &[(&Fact, &Counts)]) -> Vec<Mismatch> {
    let key = shown(key);
    let elements: Vec<(&Fact, &Counts)> = facts.iter().copied().filter(|(fact, _)| !fact.is_ttl).collect();
    let is_in_both = facts.iter().any(|(_, it)| it.found > 0) && facts.iter().any(|(_, it)| it.expected > 0);
    if !is_in_both {
        return vec![Mismatch {
            place: key,
            found: whole_value(&elements, |counts| counts.found),
            expected: whole_value(&elements, |counts| counts.expected),
        }];
    }
    let mut mismatches = Vec::new();
    for (fact, counts) in facts.iter().filter(|(_, counts)| counts.found != counts.expected) {
        let mismatch = if fact.is_ttl {
            let text = |is_more| if is_more { "set to expire" } else { "without a TTL" }.to_owned();
            let has_surplus = counts.found > counts.expected;
            Mismatch { place: key.clone(), found: text(has_surplus), expected: text(!has_surplus) }
        } else if fact.shape == Shape::Members {
            let place = format!("{} in {key}", shown(&fact.value));
            Mismatch { place, found: times(counts.found), expected: times(counts.expected) }
        } else {
            let of_field = || elements.iter().filter(|(other, _)| other.field == fact.field);
            let values = |count: fn(&Counts) -> usize| {
                let all =
                    of_field().flat_map(|(it, counts)| std::iter::repeat_n(shown(&it.value), count(counts)));
                listed(all.collect())
            };
            let place = if fact.shape == Shape::Fields {
                format!("{key}[{}]", shown(&fact.field))
            } else {
                key.clone()
            };
            Mismatch {
                place,
                found: values(|counts| counts.found),
                expected: values(|counts| counts.expected),
            }
        };
        mismatches.push(mismatch);
    }
    mismatches.dedup();
    mismatches
}

fn whole_value(elements: &[(&Fact, &Counts)], count: fn(&Counts) -> usize) -> String {
    let text = |fact: &Fact| match fact.shape {
        Shape::Fields => format!("{}: {}", shown(&fact.field), shown(&fact.value)),
        _ => shown(&fact.value),
    };
    let texts: Vec<String> =
        elements.iter().flat_map(|(fact, counts)| std::iter::repeat_n(text(fact), count(counts))).collect();
    match elements.first().map(|(fact, _)| fact.shape) {
        Some(Shape::Fields) if !texts.is_empty() => format!("{{{}}}", listed(texts)),
        Some(Shape::Members) if !texts.is_empty() => format!("[{}]", listed(texts)),
        _ => listed(texts),
    }
}

fn listed(texts: Vec<String>) -> String {
    if texts.is_empty() { "missing".to_owned() } else { one_line(&texts.join(", "), 100) }
}

fn times(count: usize) -> String {
    match count {
        0 => "missing".to_owned(),
        1 => "there once".to_owned(),
        2 => "there twice".to_owned(),
        _ => format!("there {count} times"),
    }
}
