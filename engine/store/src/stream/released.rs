//! Entries that consumers have given back to their group (XNACK), in the order in which it hands them out again.

use super::StreamId;
use crate::cow_map::CowMap;
use crate::defrag::Defrag;

/// Entries in the order in which they were given back.
#[derive(Clone, Default, Debug)]
pub(super) struct Released {
    by_turn: CowMap<u64, StreamId>,
    turns: CowMap<StreamId, u64>,
}

impl Released {
    pub fn len(&self) -> usize {
        self.by_turn.len()
    }

    /// Adds an entry as the last one.
    pub fn push(&mut self, entry: StreamId) {
        let turn = self.by_turn.last().map_or(0, |(last, _)| last + 1);
        if let Some(before) = self.turns.insert(entry, turn) {
            self.by_turn.remove(before);
        }
        self.by_turn.insert(turn, entry);
    }

    pub fn remove(&mut self, entry: StreamId) {
        if let Some(turn) = self.turns.remove(entry) {
            self.by_turn.remove(turn);
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = StreamId> + Clone {
        self.by_turn.iter().map(|(_, entry)| *entry)
    }

    /// Number of runs of entries, for iterating in steps.
    pub fn runs_len(&self) -> usize {
        self.by_turn.chunks_len()
    }

    pub fn run(&self, index: usize) -> impl Iterator<Item = StreamId> {
        self.by_turn.chunk(index).iter().map(|(_, entry)| *entry)
    }

    pub fn heap_bytes(&self) -> usize {
        self.by_turn.heap_bytes() + self.turns.heap_bytes()
    }

    pub fn defragment(&mut self, defrag: &mut Defrag) {
        self.by_turn.defragment(defrag, |_, _| ());
        self.turns.defragment(defrag, |_, _| ());
    }

    /// Frees some entries; returns false if there are none left.
    pub fn free_part(&mut self) -> bool {
        self.by_turn.drop_chunk() | self.turns.drop_chunk()
    }
}

/// Only the order counts, not the numbers that stand for it.
impl PartialEq for Released {
    fn eq(&self, other: &Released) -> bool {
        self.iter().eq(other.iter())
    }
}
