//! Keeps a plain server's lineage in step with its history: reads it from the files, adds an entry for each new
//! replication id, notes the writes, and hands it to snapshots and the append-only file.

use squall_clock::UnixMs;
use squall_commands::Engine;
use squall_replication::{Position, ReplId};
use squall_store::rdb::{Aux, NO_DATASET_ID};

use super::list::Lineage;
use crate::participation::is_plain;
use crate::persistence::{Mark, Persistence};
use crate::replication::Replication;
use crate::replication::dataset_id::{DatasetId, named_after_keys};
use crate::replication::generation::history_of_file;

/// A stored lineage may be followed by this character and further fields, which mean nothing.
const FIELD_SEPARATOR: char = ';';
/// How many entries of a discarded lineage are kept for this server's own replicas.
const GIVEN_UP_ENTRIES_MAX: usize = 8;

#[derive(Default)]
pub(in crate::replication) struct Tracker {
    /// `None` in a cluster or a group, and at a replica that has no data yet. The end of its current entry may
    /// be outdated, so readers call [`Replication::lineage`].
    lineage: Option<Lineage>,
    /// While no offset is counted: the number of changes at which the current entry began.
    uncounted_since: Option<u64>,
    /// Whether the lineage has changed since it was last given to the append-only file.
    is_unlogged: bool,
    /// The end of the lineage that this server has discarded in its last sync.
    pub(in crate::replication) given_up: Option<Lineage>,
}

impl Tracker {
    fn replace(&mut self, lineage: Lineage) {
        self.lineage = Some(lineage);
        self.uncounted_since = None;
        self.is_unlogged = true;
    }

    /// Notes that this server leads with the data, whose ids all later servers will know.
    pub(in crate::replication) fn note_leading(&mut self) {
        if let Some(lineage) = self.lineage.as_mut().filter(|lineage| lineage.current().is_foreign) {
            lineage.current_mut().is_foreign = false;
            self.is_unlogged = true;
        }
    }
}

impl Replication {
    /// This server's lineage, including the writes that this turn has yet to flush.
    pub(in crate::replication) fn lineage(&self, engine: &Engine) -> Option<Lineage> {
        let mut lineage = self.tracker.lineage.clone()?;
        let current = lineage.current_mut();
        match self.tracker.uncounted_since {
            Some(since) if self.upstream.is_none() => {
                current.end = count_changes(engine).saturating_sub(since);
                current.last_write = (current.end > 0).then_some(current.end);
            }
            Some(_) => {}
            None => {
                current.end = self.offset_after_flush(engine);
                if current.end > self.offset() {
                    current.last_write = Some(current.end);
                }
            }
        }
        Some(lineage)
    }

    /// Reads the lineage from the loaded file, or begins one for an empty primary.
    pub(in crate::replication) fn load_lineage(&mut self, engine: &mut Engine, aux: Option<&Aux>) {
        let stored = aux.and_then(stored_lineage);
        let lineage = match (stored, aux, self.dataset_id) {
            (Some(lineage), _, _) => lineage,
            (None, Some(aux), known) => {
                let name = known.map(|id| id.name).or(history_of_file(aux));
                inferred_lineage(name.unwrap_or_else(|| named_after_keys(engine)), aux)
            }
            (None, None, Some(id)) => Lineage::new(id.name, engine.data.now.unix_ms()),
            (None, None, None) => return,
        };
        self.tracker.replace(lineage);
        self.name_dataset_after_lineage();
        // A file without a usable position leaves the server under an id of its own, whose offset starts anew.
        self.continue_lineage(engine);
    }

    /// Adds an entry if the replication id has changed. The offset must not have moved since.
    pub(in crate::replication) fn extend_lineage(&mut self, engine: &Engine) {
        let id = self.primary.history().id;
        if self.tracker.lineage.as_ref().is_some_and(|lineage| lineage.current().id != id) {
            self.tracker.lineage = self.lineage(engine);
            self.continue_lineage(engine);
        }
    }

    /// Fixes the end of the current entry, because this server is about to follow another. A primary that has never
    /// had a replica knows its writes only from the number of changes, which a replica no longer consults. It
    /// would seem to have nothing to lose, and so give up its data for any other.
    pub(in crate::replication) fn close_lineage(&mut self, engine: &Engine) {
        self.tracker.lineage = self.lineage(engine);
    }

    /// Makes the replication id the current entry, and leaves the end of the previous one as it is.
    fn continue_lineage(&mut self, engine: &Engine) {
        let Some(lineage) = &mut self.tracker.lineage else { return };
        lineage.continue_as(self.primary.history().id, engine.data.now.unix_ms());
        self.tracker.uncounted_since = self.primary.position().is_none().then(|| count_changes(engine));
        self.tracker.is_unlogged = true;
    }

    /// Adds the entry under which this server leads to `earlier`, which is `None` if it has never had data.
    pub(in crate::replication) fn begin_leading_lineage(
        &mut self,
        engine: &Engine,
        earlier: Option<Lineage>,
    ) {
        let dataset = self.dataset_id.filter(|_| is_plain(engine));
        let new = dataset.map(|id| Lineage::new(id.name, engine.data.now.unix_ms()));
        self.tracker.lineage = earlier.or(new);
        self.continue_lineage(engine);
    }

    /// Makes the current entry that of a decision, and returns its epoch, which is the current time unless it is given.
    pub(in crate::replication) fn decide_lineage(
        &mut self,
        engine: &Engine,
        epoch: Option<UnixMs>,
    ) -> Option<UnixMs> {
        let lineage = self.tracker.lineage.as_mut()?;
        let epoch = epoch.unwrap_or_else(|| lineage.next_epoch(engine.data.now.unix_ms()));
        lineage.current_mut().epoch = Some(epoch);
        self.tracker.is_unlogged = true;
        Some(epoch)
    }

    /// The dataset id, as the lineage has it.
    pub(in crate::replication) fn dataset_name(&self) -> Option<ReplId> {
        self.tracker.lineage.as_ref().map(|lineage| lineage.first().id)
    }

    /// Notes that the stream up to the current offset ends with a write.
    #[inline]
    pub fn note_write(&mut self) {
        let offset = self.offset();
        self.note_write_at(offset);
    }

    #[inline]
    pub(in crate::replication) fn note_write_at(&mut self, offset: u64) {
        if let Some(lineage) = &mut self.tracker.lineage
            && self.tracker.uncounted_since.is_none()
        {
            lineage.current_mut().last_write = Some(offset);
        }
    }

    /// Takes over the lineage of a primary that continues this server's history. The primary may have
    /// writes that this server has yet to apply.
    pub(in crate::replication) fn adopt_continued_lineage(
        &mut self,
        engine: &Engine,
        theirs: Option<Lineage>,
    ) {
        self.extend_lineage(engine);
        let Some(own) = self.lineage(engine) else { return };
        let Some(mut theirs) = theirs.filter(|theirs| theirs.current().id == own.current().id) else {
            return;
        };
        let current = theirs.current_mut();
        current.last_write = current.last_write.map(|offset| offset.min(self.offset()));
        self.tracker.lineage = Some(theirs);
        self.tracker.is_unlogged = true;
        self.name_dataset_after_lineage();
    }

    /// Takes over the primary's lineage after a full sync or a rewind to `position`. `own` is the lineage of the
    /// replaced data. If writes or a decision have been discarded, returns the positions at which they begin.
    pub(in crate::replication) fn adopt_lineage(
        &mut self,
        engine: &Engine,
        own: Option<Lineage>,
        theirs: Option<Lineage>,
        position: Position,
    ) -> Vec<Position> {
        if !is_plain(engine) {
            return Vec::new();
        }
        let ends_there = |theirs: &Lineage| {
            theirs.current().id == position.id && theirs.current().end == position.offset.0
        };
        let is_exact = theirs.as_ref().is_some_and(ends_there);
        let mut lineage = theirs.unwrap_or_else(|| self.lineage_of_unnamed(own.as_ref(), position));
        lineage.continue_as(position.id, engine.data.now.unix_ms());
        if !is_exact {
            // Redis, or a report from before the sync, does not tell where the last write is.
            lineage.current_mut().end = position.offset.0;
            lineage.current_mut().last_write = Some(position.offset.0);
        }
        let discarded = own.filter(|own| !lineage.covers(own) || own.compare_decisions(&lineage).is_gt());
        let abandoned = discarded.as_ref().map_or(Vec::new(), |own| own.parts_missing_in(&lineage));
        if let Some(discarded) = discarded {
            self.tracker.given_up = Some(discarded.tail(GIVEN_UP_ENTRIES_MAX));
        }
        self.tracker.replace(lineage);
        self.name_dataset_after_lineage();
        abandoned
    }

    /// The beginning of the lineage of a primary that states none. Redis names no dataset either, so its first
    /// replication id becomes the dataset id. That stays through its restarts, until somebody names another primary.
    fn lineage_of_unnamed(&self, own: Option<&Lineage>, position: Position) -> Lineage {
        let is_ordered = self.upstream.link().is_some_and(|link| link.is_ordered);
        let kept = own.filter(|_| !is_ordered).map(|own| own.first().id);
        let name = self.dataset_id.map(|id| id.name).or(kept).unwrap_or(position.id);
        let mut lineage = Lineage::new(name, UnixMs(0));
        lineage.current_mut().is_foreign = self.dataset_id.is_none();
        lineage
    }

    /// Forgets the lineage, because the dataset has been deleted to make room for the primary's.
    pub(in crate::replication) fn drop_lineage(&mut self, engine: &Engine) {
        let given_up = self.lineage(engine).map(|lineage| lineage.tail(GIVEN_UP_ENTRIES_MAX));
        self.tracker = Tracker { given_up, ..Tracker::default() };
    }

    fn name_dataset_after_lineage(&mut self) {
        let Some(name) = self.dataset_name() else { return };
        if self.dataset_id.is_none_or(|id| id.name != name) {
            self.dataset_id = Some(DatasetId::new(name).replacing(self.dataset_id));
        }
    }

    /// Adds the lineage to the header of a snapshot.
    pub(in crate::replication) fn mark_lineage(&self, engine: &Engine, aux: &mut Aux) {
        if let Some(lineage) = self.lineage(engine) {
            Mark::Lineage.put(aux, &lineage.to_string());
        }
    }

    /// Appends the lineage to the log if it has changed. That has to precede the writes under a new id, or a
    /// restart would find an id whose origin it does not know.
    #[inline]
    pub fn log_lineage(&mut self, engine: &Engine, persistence: &mut Persistence) {
        if std::mem::take(&mut self.tracker.is_unlogged) {
            self.log_changed_lineage(engine, persistence);
        }
    }

    #[cold]
    fn log_changed_lineage(&self, engine: &Engine, persistence: &mut Persistence) {
        if let Some(lineage) = self.lineage(engine) {
            persistence.log.note_position(self.position());
            persistence.log.note_lineage(&lineage.to_string());
        }
    }
}

/// The number of changes since this process began.
fn count_changes(engine: &Engine) -> u64 {
    engine.node_status.saved_changes + engine.data.dirty
}

/// The lineage that a file states, brought up to the end of that file. Returns `None` if there is none, or if
/// Redis or an earlier release has continued the log under other ids, and so may have discarded writes.
fn stored_lineage(aux: &Aux) -> Option<Lineage> {
    let mut lineage = Lineage::parse(Mark::Lineage.of(aux)?.split(FIELD_SEPARATOR).next()?)?;
    let position = aux.replication.as_ref();
    let is_current = position.is_none_or(|position| position.id == lineage.current().id.as_str());
    if !is_current || history_of_file(aux).is_some_and(|id| lineage.find(id).is_none()) {
        return None;
    }
    let current = lineage.current_mut();
    current.end = position.map_or(current.end, |position| position.offset);
    if let Some(offset) = Mark::LaterWrite.of(aux) {
        // Commands without an offset are at least one more change than the lineage has counted.
        let last_write = offset.parse().unwrap_or(current.end.saturating_add(1));
        current.last_write = Some(last_write);
        current.end = current.end.max(last_write);
    }
    Some(lineage)
}

/// The lineage of a file that states none. Its beginning is unknown, and so is its last write.
fn inferred_lineage(dataset: ReplId, aux: &Aux) -> Lineage {
    let mut lineage = Lineage::new(dataset, UnixMs(0));
    lineage.current_mut().is_foreign = aux.dataset_id.as_deref().is_none_or(|id| id == NO_DATASET_ID);
    lineage.continue_as(history_of_file(aux).unwrap_or(dataset), UnixMs(0));
    let offset = aux.replication.as_ref().map(|position| position.offset);
    lineage.current_mut().end = offset.unwrap_or(0);
    // Without an offset, only a server that has synced from this one is known to have these writes.
    lineage.current_mut().last_write = Some(offset.unwrap_or(u64::MAX));
    lineage
}
