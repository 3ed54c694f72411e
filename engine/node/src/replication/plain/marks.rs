//! The lineage and the generation in a plain server's data files: reads them from the header of a loaded file, and hands
//! them to snapshots and the append-only file.

use squall_clock::UnixMs;
use squall_commands::Engine;
use squall_lineage::{Generation, Lineage};
use squall_replication::ReplId;
use squall_store::rdb::{Aux, NO_DATASET_ID};

use crate::persistence::{Mark, Persistence};
use crate::replication::Replication;
use crate::replication::dataset_id::{DatasetId, named_after_keys};

/// A stored lineage may be followed by this character and further fields, which mean nothing.
const FIELD_SEPARATOR: char = ';';

impl Replication {
    /// This plain server's lineage, including the writes that this turn has yet to flush.
    pub(in crate::replication) fn lineage(&self, engine: &Engine) -> Option<Lineage> {
        self.rules()?.lineage(self.stream(engine))
    }

    /// Reads the lineage from the loaded file, or begins one for an empty primary.
    pub(in crate::replication) fn load_lineage(&mut self, engine: &mut Engine, aux: Option<&Aux>) {
        let stream = self.stream(engine);
        let Some(side) = self.authority.plain_mut() else { return };
        let dataset = self.dataset_id.map(|id| id.name);
        let lineage = match aux {
            Some(aux) => Some(stored_lineage(aux).unwrap_or_else(|| {
                let name = dataset.or(history_of_file(aux));
                inferred_lineage(name.unwrap_or_else(|| named_after_keys(engine)), aux)
            })),
            None => dataset.map(|name| Lineage::new(name, engine.data.now.unix_ms())),
        };
        side.rules.lineage_loaded(lineage, stream, engine.data.now);
        self.name_dataset_after_lineage();
    }

    /// Adds an entry if the replication id has changed. The offset must not have moved since.
    pub(in crate::replication) fn extend_lineage(&mut self, engine: &Engine) {
        let stream = self.stream(engine);
        if let Some(rules) = self.rules_mut() {
            rules.history_renamed(stream, engine.data.now);
        }
    }

    /// Notes that the stream up to this offset ends with a write.
    #[inline]
    pub fn note_write(&mut self, offset: u64) {
        if let Some(rules) = self.rules_mut() {
            rules.note_write(offset);
        }
    }

    pub(in crate::replication) fn name_dataset_after_lineage(&mut self) {
        let Some(name) = self.rules().and_then(|rules| rules.dataset()) else { return };
        if self.dataset_id.is_none_or(|id| id.name != name) {
            self.dataset_id = Some(DatasetId::new(name).replacing(self.dataset_id));
        }
    }

    /// Adds the lineage to the header of a snapshot. One without a replication offset normally has no id either, so a
    /// restart from it would forget the promotions and restores. It gets the id as well.
    pub(in crate::replication) fn mark_lineage(&self, engine: &Engine, aux: &mut Aux) {
        if aux.replication.is_none() && self.generation() != Generation::default() {
            Mark::History.put(aux, self.primary.history().id.as_str());
        }
        if let Some(lineage) = self.lineage(engine) {
            Mark::Lineage.put(aux, &lineage.to_string());
        }
    }

    /// Appends the lineage to the log if it has changed. That has to precede the writes under a new id, or a
    /// restart would find an id whose origin it does not know.
    #[inline]
    pub fn log_lineage(&mut self, engine: &Engine, persistence: &mut Persistence) {
        if self.rules_mut().is_some_and(|rules| rules.take_changed_lineage()) {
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

/// The generation of a primary that starts with this file.
pub(in crate::replication) fn generation_of_file(aux: &Aux) -> Generation {
    history_of_file(aux).and_then(Generation::of).unwrap_or_default()
}

/// The replication id of a file, even if it has no offset.
fn history_of_file(aux: &Aux) -> Option<ReplId> {
    let id = aux.replication.as_ref().map(|position| position.id.as_str()).or(Mark::History.of(aux))?;
    ReplId::parse(id.as_bytes())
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
