//! A site may lose a rewrite with its primary or its disk, and get it back from the others. The late writes that have
//! merged before that are in no queue, so they are looked up in the log.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use squall_site::{Batch, Change, Key, State, Version, VersionVector, Writer};

use crate::eviction::id;
use crate::late_writes::LateWrite;
use crate::rewrite_notes::Note;
use crate::rewrites::{Rewrite, marker_of};
use crate::site::Shared;

/// What the author of a batch had seen of other writers, at least. True if that is all.
type Knowledge = Arc<(VersionVector, bool)>;

/// The batches of each key that are not stable. Many rewrites may come back, and the log is read once for all.
#[derive(Clone, Default)]
pub(crate) struct LogIndex {
    read: VersionVector,
    writers: BTreeMap<Writer, Knowledge>,
    batches: Vec<(Version, Knowledge)>,
    /// The hash of a key, or the number of a flushed database, and an index of `batches`.
    keys: BTreeSet<(u64, usize)>,
}

impl LogIndex {
    fn catch_up(&mut self, State { ledger, changed, .. }: &State) {
        if !self.read.covers(&ledger.dropped) {
            *self = LogIndex::default();
        }
        if self.batches.is_empty() {
            self.read.unite(&ledger.dropped);
            self.read.unite(&ledger.agreed);
        }
        for batch in ledger.batches_beyond(&self.read).into_iter().flatten() {
            let writer = batch.version.writer;
            let knew = self.writers.entry(writer).or_insert_with(|| {
                let (mut knew, learned) = (ledger.knew(writer), changed.learned(writer, ledger));
                knew.intersect(&ledger.agreed);
                learned.iter().for_each(|learned| knew.unite(learned));
                Arc::new((knew, learned.is_some() || ledger.agreed.of(writer) >= ledger.dropped.of(writer)))
            });
            if !knew.0.covers(batch.learned()) {
                Arc::make_mut(knew).0.unite(batch.learned());
            }
            let ids = batch
                .effects()
                .map(|it| if it.change == Change::Flush { it.key.db as u64 } else { id(it.key) });
            self.keys.extend(ids.map(|id| (id, self.batches.len())));
            self.batches.push((batch.version, Arc::clone(knew)));
        }
        self.read.clone_from(&ledger.seen);
    }

    fn batches_of(&self, key: Key<'_>) -> impl Iterator<Item = &(Version, Knowledge)> {
        let rows =
            [id(key), key.db as u64].into_iter().flat_map(|id| self.keys.range((id, 0)..=(id, usize::MAX)));
        rows.map(|(_, at)| &self.batches[*at])
    }
}

impl Shared {
    /// The batches of a key beyond `seen`, and their late writes of it.
    fn logged_beyond(&mut self, key: Key<'_>, seen: &VersionVector) -> (Vec<Batch>, Vec<LateWrite>) {
        Arc::make_mut(&mut self.beside.rewrites.log).catch_up(&self.state);
        let (mut batches, mut writes) = (Vec::new(), Vec::new());
        for (by, knowledge) in self.beside.rewrites.log.batches_of(key).filter(|(by, _)| !seen.has(*by)) {
            let Some(batch) = self.state.ledger.batch(by.writer, by.number) else { continue };
            let (mut knew, is_exact) = knowledge.as_ref().clone();
            knew.raise(by.writer, by.number);
            writes.extend(
                self.late_writes(&batch, &knew, is_exact).into_iter().filter(|it| it.effect().key == key),
            );
            batches.push(batch);
        }
        (batches, writes)
    }

    /// After a rewrite of this site has merged whose author `knew` only these of the batches here.
    pub(crate) fn regain_rewrite(&mut self, key: Key<'_>, version: Version, knew: &VersionVector) {
        for mut late in self.logged_beyond(key, knew).1 {
            let others =
                || self.beside.rewrites.of(key).filter(|it| self.has_made(it) && it.version != version);
            // What was repeated on another rewrite stays in force, unless this one hides that or brings an element back.
            late.is_in_doubt = others().any(|it| !late.knew().has(it.version) && !it.has_seen(&late));
            let removes = matches!(late.effect().change, Change::Remove { .. } | Change::Delete { .. });
            if !late.is_in_doubt || removes || others().all(|it| it.version < version) {
                self.beside.rewrites.enqueue(late);
            }
        }
    }

    /// The same for those that have come with this dataset, which replaces `old`.
    pub(crate) fn regain_rewrites_beside(&mut self, old: Option<&Shared>) {
        let is_new = |it: &Rewrite| old.is_none_or(|old| !old.state.ledger.seen.has(it.version));
        for (db, name) in self.rewritten_keys(|_, it| is_new(it)) {
            let key = Key { db, name: &name };
            let own = Vec::from_iter(self.beside.rewrites.of(key).filter(|it| self.has_made(it)));
            let (has_several, mut seen) = (own.len() > 1, self.state.ledger.seen.clone());
            for rewrite in own.into_iter().filter(|it| is_new(it)) {
                seen.intersect(rewrite.origins.as_ref().map_or(&self.state.ledger.agreed, |it| &it.seen));
            }
            let (mut batches, writes) = self.logged_beyond(key, &seen);
            batches.retain(|it| self.is_home_of(it.version) && marker_of(it).is_some());
            let (mut done, mut is_in_doubt) = (BTreeSet::new(), has_several);
            for effect in batches.iter().flat_map(Batch::effects) {
                // The source has not followed what the repetitions did to the origins.
                match Note::read(effect.change) {
                    Some(Note::Done((_, version, index), passed)) => {
                        done.insert((version, index));
                        is_in_doubt |= !passed.is_empty();
                    }
                    Some(Note::Parts(..)) => is_in_doubt = true,
                    _ => {}
                }
            }
            for mut late in writes.into_iter().filter(|it| !done.contains(&(it.version(), it.index))) {
                late.is_in_doubt = is_in_doubt;
                self.beside.rewrites.enqueue(late);
            }
        }
    }
}
