//! The decisions about data: which histories this server has given up, and which restore it has acted on.
//!
//! The data files lag behind these decisions until the next snapshot or rewrite, and for ever without save
//! points. So a starting server compares what it has loaded with the record. Otherwise:
//!
//! 1. R is promoted by mistake, and saves. The operator sends it back to P, and it rewinds.
//! 2. R crashes, and loads the snapshot of the abandoned history.
//! 3. That history has seen more promotions than P's, so R refuses P for ever.

use squall_commands::Engine;
use squall_replication::{Position, ReplId, ReplOffset};
use squall_store::rdb::Loaded;

use super::record::RestoreUse;
use super::{Decisions, Stage};
use crate::effect::Effects;
use crate::persistence::Persistence;
use crate::replication::Replication;
use crate::replication::generation::{Generation, history_of_file};

/// The most entries in the lists of held and of abandoned histories.
const HISTORIES_MAX: usize = 64;

/// The names of a state of the data.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Lineage {
    history: ReplId,
    dataset: Option<ReplId>,
}

/// How much of the loaded data this server had given up before it restarted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::replication) enum Abandoned {
    /// Only the latest writes. The rest may be the last copy of the dataset, and stays guarded.
    History,
    Dataset,
}

impl Decisions {
    /// Judges the files that the server has loaded. Returns the generation in which it would go on as a
    /// primary, which is `of_file` unless the files come from a restore.
    pub(in crate::replication) fn judge_files(
        &mut self,
        engine: &Engine,
        loaded: &Loaded,
        dataset: Option<ReplId>,
        of_file: Generation,
    ) -> Generation {
        if let Some(restore) = self.restore.take().filter(|restore| restore.has_written(&loaded.aux)) {
            match self.record.restore.as_ref().filter(|(id, _)| *id == restore.id) {
                None => {
                    // The operator may have restored the very data that was given up earlier.
                    self.record.abandoned.clear();
                    self.unused_restore = Some(restore);
                    let leads = engine.config.replicaof.is_none();
                    return if leads { self.use_restore(of_file) } else { of_file };
                }
                // This is a restart, and no second restore. Without a log, only the replicas have the writes
                // since the first start, so they must get their chance to take over.
                Some((_, RestoreUse::Led)) => {
                    return of_file.restored(restore.began).after_restart(!engine.config.appendonly);
                }
                Some((_, RestoreUse::Followed)) => {}
            }
        }
        let history = history_of_file(&loaded.aux);
        self.held.extend(history.map(|history| Lineage { history, dataset }));
        let offset = loaded.aux.replication.as_ref().map_or(0, |position| position.offset);
        let is_abandoned = |id: Option<ReplId>| {
            self.record.abandoned.iter().any(|from| Some(from.id) == id && from.offset.0 <= offset)
        };
        if is_abandoned(dataset) {
            self.abandoned_data = Some(Abandoned::Dataset);
        } else if is_abandoned(history) {
            self.abandoned_data = Some(Abandoned::History);
        }
        of_file
    }

    /// Returns the generation of a server that becomes a primary. The first time that it does so with
    /// restored data, it begins a history that outranks all earlier ones. Otherwise:
    ///
    /// 1. A client sends FLUSHALL, and the operator restarts P from a restored snapshot.
    /// 2. R takes that for a crash in which P has lost writes, and the sentinels promote R.
    /// 3. P follows R, and the FLUSHALL is back.
    pub(in crate::replication) fn use_restore(&mut self, ordinary: Generation) -> Generation {
        let Some(restore) = self.unused_restore.take() else { return ordinary };
        self.record.restore = Some((restore.id, RestoreUse::Led));
        ordinary.restored(restore.began)
    }

    /// The loaded data counts again: this server leads with it, or its primary has continued it.
    pub(in crate::replication) fn keep_loaded_data(&mut self) {
        self.record.is_role_unknown = false;
        if self.abandoned_data.take().is_some() {
            for lineage in &self.held {
                self.record.abandoned.retain(|from| !lineage.includes(from.id));
            }
        }
    }

    /// This replica is in sync, which carries out the order to follow its primary.
    pub(in crate::replication) fn note_sync(&mut self) {
        self.keep_loaded_data();
        self.record.ordered = None;
        if let Some(restore) = self.unused_restore.take() {
            self.record.restore = Some((restore.id, RestoreUse::Followed));
        }
    }

    fn abandon(&mut self, from: Position) {
        if !self.record.abandoned.contains(&from) {
            push_bounded(&mut self.record.abandoned, from);
        }
    }
}

impl Lineage {
    fn includes(self, id: ReplId) -> bool {
        self.history == id || self.dataset == Some(id)
    }

    /// Returns the id that a server gives up as a whole when it replaces this state with `next`.
    fn abandoned_for(self, next: Lineage) -> Option<ReplId> {
        if self.dataset.zip(next.dataset).is_some_and(|(own, other)| own != other) {
            return self.dataset;
        }
        let own = Generation::of(self.history)?;
        let other = Generation::of(next.history)?;
        (own.outranks(other) || own.restored_at != other.restored_at).then_some(self.history)
    }
}

impl Replication {
    fn lineage(&self) -> Lineage {
        Lineage { history: self.primary.history().id, dataset: self.dataset_id.map(|id| id.name) }
    }

    /// Notes the names of the current data, which may get into a file.
    pub(in crate::replication) fn note_lineage(&mut self) {
        let current = self.lineage();
        if self.decisions.held.last() != Some(&current) {
            push_bounded(&mut self.decisions.held, current);
        }
    }

    /// Records what this replica has given up in the full sync or the rewind that has just ended.
    pub(in crate::replication) fn note_replaced_data(
        &mut self,
        engine: &mut Engine,
        persistence: &Persistence,
        effects: &mut Effects,
    ) {
        let current = self.lineage();
        let parted_at = self.upstream.link_mut().and_then(|link| link.parted_at.take());
        let decisions = &mut self.decisions;
        let had_abandoned_data = decisions.abandoned_data.take().is_some();
        let is_wanted = matches!(decisions.stage, Stage::Running) && engine.config.replica_keep_dataset;
        if !is_wanted || !persistence.has_written_files(engine) {
            return;
        }
        let whole = decisions.held.iter().filter_map(|held| held.abandoned_for(current));
        let mut given_up: Vec<Position> = whole.map(|id| Position { id, offset: ReplOffset(0) }).collect();
        // A former primary has also given up the writes that its successor never got. As a replica it would
        // simply rewind them again, so they matter only if it can restart as the primary that it has become.
        if let Some(common) = parted_at.filter(|_| decisions.remembers_role) {
            given_up.push(Position { id: common.id, offset: ReplOffset(common.offset.0 + 1) });
            let later = decisions.held.iter().map(|held| held.history).skip_while(|id| *id != common.id);
            given_up
                .extend(later.filter(|id| *id != common.id).map(|id| Position { id, offset: ReplOffset(0) }));
        }
        // A log is brought up to date at once. A snapshot would otherwise wait for the next save point.
        let saves = !engine.config.save.is_empty() && !engine.config.appendonly;
        engine.snapshot_requested |= saves && (had_abandoned_data || !given_up.is_empty());
        for from in given_up {
            decisions.abandon(from);
        }
        decisions.record.abandoned.retain(|from| !current.includes(from.id));
        decisions.note_sync();
        self.save_decisions(engine, effects);
    }
}

/// Appends to a list of bounded length. Files are most likely as old as the first entries, if the server
/// never saves, or as new as the last ones, so an entry in the middle makes room.
fn push_bounded<T>(list: &mut Vec<T>, entry: T) {
    if list.len() >= HISTORIES_MAX {
        list.remove(HISTORIES_MAX / 2);
    }
    list.push(entry);
}
