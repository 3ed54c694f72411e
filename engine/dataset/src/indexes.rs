//! How indexes follow the keys: a changed key is noted where every change passes, and its document is read at the end of the
//! command.

use squall_search::text::TextSettings;
use squall_search::{Index, STEPS_PER_MS, Snapshot};
use squall_store::rdb::Graphs;

use crate::removal::Removal;
use crate::{Dataset, Role};

/// How long a new index reads documents at once. A small dataset is done with it.
const FIRST_WALK_STEPS: usize = 10 * STEPS_PER_MS;

/// The database whose keys are indexed.
pub const INDEXED_DB: usize = 0;

pub(crate) fn text_settings(config: &squall_config::Config) -> TextSettings {
    TextSettings {
        stem_bytes_min: config.search_stem_len_min as usize,
        phonetic_bytes_min: config.search_phonetic_len_min as usize,
        value_gap: config.search_multi_text_slop.max(1),
    }
}

impl Dataset {
    /// Whether a changed key may matter to an index.
    #[inline]
    pub(crate) fn note_for_indexes(&mut self, db: usize, key: &[u8]) {
        if !self.indexes.is_empty() && db == INDEXED_DB && self.indexes.note(key) {
            // The command may not have completed the document yet.
            self.catch_up_later();
        }
    }

    pub(crate) fn may_be_indexed(&self, db: usize, key: &[u8]) -> bool {
        db == INDEXED_DB && self.indexes.may_have(key)
    }

    /// Brings the indexes up to date with all changes so far, and with the time.
    #[cold]
    pub fn catch_up_indexes(&mut self) {
        self.with_indexes(squall_search::Indexes::catch_up);
    }

    /// Takes over the indexes that came with the keys of another dataset.
    pub fn adopt_indexes(&mut self, commands: &[Vec<Vec<u8>>], graphs: &Graphs) -> Result<(), String> {
        self.indexes.clear();
        for command in commands {
            let args: Vec<&[u8]> = command.iter().map(Vec::as_slice).collect();
            self.indexes.apply(&args).map_err(|error| format!("a definition of an index: {error}"))?;
        }
        self.restore_indexes(graphs);
        Ok(())
    }

    /// Other keys have taken the place of all.
    pub fn rebuild_indexes(&mut self) {
        self.restore_indexes(&Graphs::default());
    }

    /// The same, with the vector graphs that came with these keys.
    pub fn restore_indexes(&mut self, graphs: &Graphs) {
        if !self.indexes.is_empty() {
            self.indexes.note_all();
            self.indexes.restore_graphs(&graphs.loaded, self.keyspace.memory_bytes());
            self.begin_index_walk();
        }
    }

    /// How many indexes are being restored after a load, and which part of the keys they have read on average.
    pub fn index_restoration(&self) -> Option<(usize, f64)> {
        let (count, keys) = (self.indexes.restoring().count(), self.keyspace.db(INDEXED_DB).len());
        let sum: f64 = self.indexes.restoring().map(|held| held.progress(keys)).sum();
        (count > 0).then(|| (count, sum / count as f64))
    }

    /// Whether a new index has not visited all keys yet, or a dropped one is not freed yet.
    #[inline(always)]
    pub fn has_index_work(&self) -> bool {
        self.indexes.has_work()
    }

    /// Does some of that work. The node calls it in slices.
    pub fn index_slice(&mut self) {
        self.with_indexes(squall_search::Indexes::work_slice);
    }

    /// Lets a new index visit the first keys.
    pub fn begin_index_walk(&mut self) {
        if self.loading {
            self.indexes.await_walks();
        }
        self.with_indexes(|indexes, snapshot| indexes.walk(snapshot, FIRST_WALK_STEPS));
    }

    fn with_indexes(&mut self, work: impl FnOnce(&mut squall_search::Indexes, &Snapshot<'_>)) {
        work(&mut self.indexes, &Snapshot { db: self.keyspace.db(INDEXED_DB), now: self.now.unix_ms() });
    }

    /// The keys that indexes are about, as they are now.
    pub fn indexed_snapshot(&self) -> Snapshot<'_> {
        Snapshot { db: self.keyspace.db(INDEXED_DB), now: self.now.unix_ms() }
    }

    /// For tests: where an index differs from one that is built afresh.
    pub fn index_difference(&self) -> Option<String> {
        self.indexes.difference_from_fresh(&self.indexed_snapshot())
    }

    /// Memory of the keys and of what finds them.
    pub fn memory_bytes(&self) -> usize {
        self.keyspace.memory_bytes()
            + self.indexes.heap_bytes()
            + self.cursors.heap_bytes()
            + self.cas_numbers.heap_bytes()
            + self.adaptive.heap_bytes()
    }

    /// Moves the allocations of the keys and of what finds them.
    pub fn defragment(&mut self, defrag: &mut squall_store::Defrag) {
        self.keyspace.defragment(defrag);
        self.indexes.defragment(defrag);
    }

    /// A query needs no old documents any more. False if the database that it has read is gone.
    pub fn end_reading(&mut self, reader: u64) -> bool {
        self.keyspace.db_mut(INDEXED_DB).end_reading(reader)
    }

    /// Deletes the documents of an index. If it is not complete, these are the keys that it would take.
    pub fn delete_documents(&mut self, index: &Index, is_complete: bool) {
        if is_complete {
            let documents = &index.documents;
            let live = (0..documents.end()).filter(|document| documents.is_live(*document));
            return live.for_each(|document| self.delete_document(documents.key(document)));
        }
        let (mut keys, Snapshot { db, now }) = (Vec::new(), self.indexed_snapshot());
        db.scan(squall_store::Cursor::START, usize::MAX, |entry| {
            keys.extend(index.takes(entry, now).then(|| entry.key().to_vec()));
        });
        keys.iter().for_each(|key| self.delete_document(key));
    }

    fn delete_document(&mut self, key: &[u8]) {
        if !self.is_in_hidden_slot(INDEXED_DB, key) && self.remove(INDEXED_DB, key, Removal::Command) {
            self.propagation.add(INDEXED_DB, &[b"DEL", key]);
            self.notify(squall_config::EventClass::Generic, "del", INDEXED_DB, key);
        }
    }

    /// Drops the temporary indexes whose time has passed, with their documents. As with keys, only a primary does.
    pub(crate) fn drop_unused_indexes(&mut self) {
        if self.role != Role::Primary || self.loading {
            // This node does not see what the clients of its primary use.
            return self.indexes.use_all();
        }
        let unused = self.indexes.unused(self.now.mono);
        if unused.is_empty() || !self.may_delete_expired() {
            return;
        }
        self.propagation.set_muted(false);
        for name in unused {
            self.catch_up_indexes();
            let index = self.indexes.remove(&name).expect("it was just named");
            self.cursors.forget_index(&name);
            self.dirty += 1;
            self.propagation.add(INDEXED_DB, &[b"FT.DROPINDEX", &name]);
            self.delete_documents(&index, true);
        }
        self.propagation.finish_request();
    }
}
