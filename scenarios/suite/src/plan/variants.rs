//! Keeps further calls in which a race is tried, once all targets have had their faults.
//!
//! Whether a race does harm depends on the data. Two calls that both add nothing to a sum lose no update, and the shortest
//! test may have just such a call. A *variant* is the same race in a call that reads or writes other values.

use std::collections::{BTreeMap, BTreeSet};

use super::{Candidate, Kind};
use crate::command::masked_leaves;
use crate::mask::masked;

/// A race is tried in at most this many variants, because each keeps its recording in memory.
const VARIANTS_MAX: usize = 8;
/// Variants are told apart only by their first words, and by the beginning of each word. The values of all calls
/// stay in memory to be counted, so they have to be short.
const WORD_BYTES_MAX: usize = 200;
const WORDS_MAX: usize = 20;

/// What a call has read and written, without identifiers, times and the names of keys.
type Values = Vec<Vec<u8>>;

/// By the kind and the place of a race.
#[derive(Default)]
pub(super) struct Variants(BTreeMap<(Kind, String), OfRace>);

#[derive(Default)]
struct OfRace {
    seen: BTreeSet<Values>,
    /// Those from the shortest tests, whatever the order in which the tests were recorded.
    kept: Vec<(Values, Candidate)>,
}

impl Variants {
    pub(super) fn offer(&mut self, place: String, candidate: Candidate) {
        let OfRace { seen, kept } = self.0.entry((candidate.point.kind, place)).or_default();
        let values = values_of(&candidate);
        seen.insert(values.clone());
        kept.push((values, candidate));
        kept.sort_by_key(|(_, candidate)| candidate.rank());
        let mut distinct = BTreeSet::new();
        kept.retain(|(values, _)| distinct.insert(values.clone()));
        kept.truncate(VARIANTS_MAX);
    }

    /// For each race: its variants, and the number of those that were not kept.
    pub(super) fn take(&mut self) -> impl Iterator<Item = (Vec<Candidate>, usize)> + use<> {
        std::mem::take(&mut self.0).into_values().map(|OfRace { seen, kept }| {
            let left_out = seen.len() - kept.len();
            (kept.into_iter().map(|(_, candidate)| candidate).collect(), left_out)
        })
    }
}

fn values_of(candidate: &Candidate) -> Values {
    let Candidate { recording, point, .. } = candidate;
    let read =
        candidate.neighbour().data_commands().flat_map(|command| &command.reply).flat_map(masked_leaves);
    // In a race, the neighbour is the read, and the partner is the write that depends on it. A pause has no
    // partner.
    let write = &recording.requests[point.partner.unwrap_or(point.request)];
    let words = write.data_commands().flat_map(|command| &command.words);
    let written = words.filter(|word| write.keys().all(|key| key.name != **word)).map(|word| masked(word));
    let mut values: Values = read.take(WORDS_MAX).chain(written.take(WORDS_MAX)).collect();
    values.iter_mut().for_each(|word| word.truncate(WORD_BYTES_MAX));
    values
}
