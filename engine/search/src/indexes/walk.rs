//! How an index gets the documents that are there already: it walks over all keys, in slices. Indexes take turns, so a small one
//! does not wait for a large one.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;

use bytes::Bytes;
use squall_store::Cursor;
use squall_store::rdb::Graphs;

use super::expiring::Expiring;
use super::{HeldIndex, Indexes};
use crate::fields::Snapshot;
use crate::index::{DocumentView, Index};
use crate::meter::SLICE_STEPS;
use crate::schema::Definition;
use crate::vectors::{Restored, graph_id_of};

/// Keys that a walk takes from the database at once, and the steps for each.
const WALKED_KEYS: usize = 128;
const KEY_STEPS: usize = 10;

#[derive(Clone, Default)]
pub(super) struct Walk {
    next: Cursor,
    /// Keys that it has visited, and whose documents are not read yet.
    unread: VecDeque<Box<[u8]>>,
    visited: usize,
    has_visited_all: bool,
    /// The index was complete before a restart, or on the primary.
    restores: bool,
    /// So many fields had all documents when FT.ALTER added others.
    whole_fields: usize,
}

impl Walk {
    pub fn new(restores: bool) -> Walk {
        Walk { restores, ..Walk::default() }
    }

    /// For fields that are about to be added to an index.
    pub fn for_new_fields(held: &HeldIndex) -> Walk {
        let whole_fields = held.whole_fields().unwrap_or(held.index.fields.len());
        Walk { whole_fields, ..Walk::new(held.is_restoring()) }
    }

    fn visit(&mut self, snapshot: &Snapshot<'_>, definition: &Definition) {
        self.next = snapshot.db.scan(self.next, WALKED_KEYS, |entry| {
            self.visited += 1;
            if definition.has_prefix_of(entry.key())
                && DocumentView::of(entry, definition.kind, snapshot.now).is_some()
            {
                self.unread.push_back(entry.key().into());
            }
        });
        self.has_visited_all = self.next == Cursor::START;
    }
}

impl Indexes {
    /// Whether an index has not visited all keys yet.
    #[inline]
    pub fn is_walking(&self) -> bool {
        !self.walking.is_empty()
    }

    /// The indexes that lack documents which queries have found before.
    pub fn restoring(&self) -> impl Iterator<Item = &HeldIndex> {
        self.walking.iter().map(|name| &self.by_name[name]).filter(|held| held.is_restoring())
    }

    /// Counts all walks as restorations. For indexes that a log defines: they may have been complete before the restart.
    pub fn await_walks(&mut self) {
        for name in &self.walking {
            if let Some(walk) = self.by_name.get_mut(name).and_then(|held| held.walk.as_mut()) {
                walk.restores = true;
            }
        }
    }

    /// The vector graphs as they are now, for a snapshot.
    pub fn graphs(&self) -> Graphs {
        Graphs { sources: self.iter().flat_map(Index::graph_sources).collect(), loaded: Vec::new() }
    }

    /// Lets the indexes begin with the graphs of a file, right after [`Indexes::note_all`]. `dataset_bytes`: the memory of all keys.
    pub fn restore_graphs(&mut self, parts: &[Bytes], dataset_bytes: usize) {
        let mut graphs: BTreeMap<Option<u64>, Vec<Bytes>> = BTreeMap::new();
        for part in parts {
            graphs.entry(graph_id_of(part)).or_default().push(part.clone());
        }
        for held in self.by_name.values_mut() {
            self.sizes.note_change(held);
            held.index_mut().restore_graphs(|id| graphs.remove(&Some(id)), dataset_bytes);
        }
        if !graphs.is_empty() {
            self.warnings
                .push("a saved vector graph is not used: it matches no field of an index".to_owned());
        }
    }

    /// What the log should tell, since the last call.
    pub fn take_warnings(&mut self) -> Vec<String> {
        std::mem::take(&mut self.warnings)
    }

    /// Lets new indexes read documents for about so many steps.
    pub fn walk(&mut self, snapshot: &Snapshot<'_>, mut steps: usize) {
        while steps > 0 {
            let later =
                self.walking.range::<[u8], _>((Bound::Excluded(&self.last_walked[..]), Bound::Unbounded));
            let Some(name) = later.chain(&self.walking).next() else { return };
            self.last_walked.clone_from(name);
            let held = self.by_name.get_mut(&self.last_walked).expect("a walk goes with its index");
            self.sizes.note_change(held);
            let end_of_turn = steps.saturating_sub(SLICE_STEPS);
            while steps > end_of_turn && held.is_walking() {
                steps = steps.saturating_sub(held.step(snapshot, &mut self.expiring, &mut self.warnings));
            }
            if !held.is_walking() {
                self.walking.remove(&self.last_walked);
            }
        }
    }
}

impl HeldIndex {
    /// Whether the index has not visited all keys yet.
    pub fn is_walking(&self) -> bool {
        self.walk.is_some()
    }

    /// Whether the index lacks documents that queries have found before.
    pub fn is_restoring(&self) -> bool {
        self.walk.as_ref().is_some_and(|walk| walk.restores)
    }

    /// How many of the first fields have all documents. `None` if the index is complete.
    pub fn whole_fields(&self) -> Option<usize> {
        self.walk.as_ref().map(|walk| walk.whole_fields)
    }

    /// Which part of the keys a new index has visited.
    pub fn progress(&self, keys: usize) -> f64 {
        self.walk.as_ref().map_or(1.0, |walk| (walk.visited as f64 / keys.max(1) as f64).min(0.99))
    }

    /// Takes the walk a little further. Returns the steps that this took.
    fn step(
        &mut self,
        snapshot: &Snapshot<'_>,
        expiring: &mut Expiring,
        warnings: &mut Vec<String>,
    ) -> usize {
        let Some(mut walk) = self.walk.take() else { return 0 };
        let index = self.index_mut();
        let steps = match index.restoration_step(walk.has_visited_all && walk.unread.is_empty()) {
            Some((_, Restored::Steps(steps))) => steps,
            Some((field, Restored::Dropped(reason))) => {
                let [index, field] = [&index.definition.name, &index.definition.fields[field].name]
                    .map(|name| name.escape_ascii());
                warnings.push(format!(
                    "the saved graph of the field {field} of the index {index} is built again: {reason}"
                ));
                walk = Walk::new(walk.restores);
                0
            }
            Some((_, Restored::ReadAgain { document })) => {
                let key = index.documents.is_live(document).then(|| index.documents.key(document).to_vec());
                KEY_STEPS + key.map_or(0, |key| index.update(&key, snapshot.db.lookup(&key), snapshot.now))
            }
            None => match walk.unread.pop_front() {
                Some(key) => {
                    let entry = snapshot.db.lookup(&key);
                    expiring.set(&key, entry, snapshot.now);
                    index.update(&key, entry, snapshot.now)
                }
                None if walk.has_visited_all => return 0,
                None => {
                    walk.visit(snapshot, &index.definition);
                    WALKED_KEYS * KEY_STEPS
                }
            },
        };
        self.walk = Some(walk);
        steps
    }
}
