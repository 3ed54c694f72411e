//! Finds the random parts in the names of keys, so that `session:Xq3` of one run is compared with `session:9fk` of another.

use std::collections::BTreeSet;

use super::place::VARIES;
use crate::data::Data;
use crate::mask::masked;

/// The name that is most like a given one is sought among this many, which keeps the search linear.
const CANDIDATES_MAX: usize = 50;

#[derive(Clone, Debug, Default)]
pub(super) struct KeyNames {
    patterns: BTreeSet<Pattern>,
    /// The names that both runs have. No pattern applies to them.
    stable: BTreeSet<Vec<u8>>,
}

/// The parts of a name between its colons.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Pattern(Vec<Part>);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Part {
    Fixed(Vec<u8>),
    /// It is random after this beginning, such as `cart_`.
    Random(Vec<u8>),
}

impl KeyNames {
    /// Takes the data of two runs without faults, at the same moment of their test.
    pub(super) fn learn(&mut self, one: &Data, other: &Data) {
        let names_of =
            |data: &Data| -> BTreeSet<Vec<u8>> { data.keys().map(|key| masked(&key.name)).collect() };
        let ones = names_of(one);
        let others = names_of(other);
        self.stable.extend(ones.intersection(&others).cloned());
        let only_others: Vec<&Vec<u8>> = others.difference(&ones).collect();
        for (position, name) in ones.difference(&others).enumerate() {
            // Both lists are sorted, so names of one kind stand at about the same position.
            let near =
                only_others.iter().skip(position.saturating_sub(CANDIDATES_MAX / 2)).take(CANDIDATES_MAX);
            let patterns = near.filter_map(|other| Pattern::common(name, other));
            // The most similar name gives the narrowest pattern, which is the least likely to merge unrelated keys.
            self.patterns.extend(patterns.max_by_key(Pattern::fixed_bytes));
        }
    }

    /// The name without its random parts.
    pub(super) fn mask(&self, name: &[u8]) -> Vec<u8> {
        let name = masked(name);
        if self.stable.contains(&name) {
            return name;
        }
        let fitting = self.patterns.iter().filter(|pattern| pattern.fits(&name));
        fitting.max_by_key(|pattern| pattern.fixed_bytes()).map_or(name.clone(), Pattern::text)
    }
}

impl Pattern {
    /// The pattern that fits both names. Names with different numbers of parts are of different kinds, and have
    /// none.
    fn common(one: &[u8], other: &[u8]) -> Option<Pattern> {
        let ones = parts_of(one);
        let others = parts_of(other);
        let common_part = |(one, other): (&&[u8], &&[u8])| {
            if one == other {
                return Part::Fixed(one.to_vec());
            }
            // Two random texts may begin with the same letters, but hardly with the same word and separator.
            let common_len = one.iter().zip(*other).take_while(|(one, other)| one == other).count();
            let last_separator = one[..common_len].iter().rposition(|byte| !byte.is_ascii_alphanumeric());
            Part::Random(one[..last_separator.map_or(0, |position| position + 1)].to_vec())
        };
        (ones.len() == others.len()).then(|| Pattern(ones.iter().zip(&others).map(common_part).collect()))
    }

    fn fits(&self, name: &[u8]) -> bool {
        let parts = parts_of(name);
        let fits_part = |(wanted, part): (&Part, &&[u8])| match wanted {
            Part::Fixed(text) => text == part,
            Part::Random(beginning) => part.starts_with(beginning),
        };
        parts.len() == self.0.len() && self.0.iter().zip(&parts).all(fits_part)
    }

    fn fixed_bytes(&self) -> usize {
        self.0.iter().map(|(Part::Fixed(text) | Part::Random(text))| text.len()).sum()
    }

    fn text(&self) -> Vec<u8> {
        let text_of = |part: &Part| match part {
            Part::Fixed(text) => text.clone(),
            Part::Random(beginning) => [beginning, VARIES].concat(),
        };
        self.0.iter().map(text_of).collect::<Vec<_>>().join(&b':')
    }
}

fn parts_of(name: &[u8]) -> Vec<&[u8]> {
    name.split(|byte| *byte == b':').collect()
}
