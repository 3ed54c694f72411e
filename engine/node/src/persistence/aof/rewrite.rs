//! Writing the log anew: a base that holds the dataset as it is at one moment, and an increment that holds
//! all that comes after that moment. The moment is when the writer switches to the increment and the snapshot
//! cursor begins, in one turn; so no byte is in both or in neither.
//!
//! ```text
//! Continuing  open increment n+1 - manifest: base b, 1..n, n+1 - switch, save base b+1 - manifest: base b+1, n+1
//! Beginning   open increment n+1 -                               switch, save base b+1 - manifest: base b+1, n+1
//! Renewing    open increment n+1 -                               switch, save base b+1 - manifest: base b+1, n+1
//! RewriteOnly                                                            save base b+1 - manifest: base b+1
//! ```
//! A crash before the last step leaves the log that was: with `Continuing` the manifest names the increment
//! before a byte of it is promised to anybody, with the others no manifest names it before its base is there.

use std::collections::VecDeque;

use squall_clock::Mono;
use squall_commands::config::Config;

use super::cleanup::IncrementSizes;
use super::manifest::{LogFile, Manifest};
use super::{AppendLog, FileNames};
use crate::atomic_file::AtomicWrite;
use crate::effect::{DiskDone, DiskOp, DiskOwner, DiskQueue, DiskTicket, Effects, FileId, OpenFor};
use crate::persistence::save::SaveTarget;

/// The state of the append-only file before the rewrite.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    /// It is in use, and continues.
    Continuing,
    /// There is none, or one of another dataset.
    Beginning,
    /// It is in use, and a sync of it has failed. Writes are refused, and nothing may be appended to data that may not
    /// be on the disk.
    Renewing,
    /// It is off, and stays off.
    RewriteOnly,
}

pub(super) struct Rewrite {
    kind: Kind,
    base: LogFile,
    as_commands: bool,
    /// `aof-history-max-size`
    history_bytes_max: u64,
    increment: Option<(FileId, LogFile)>,
    stage: Stage,
    pub(super) started: Mono,
}

enum Stage {
    /// The increment is created and made durable.
    Preparing { ticket: DiskTicket, rest: VecDeque<DiskOp> },
    /// The manifest that names the increment is written.
    Naming(AtomicWrite, Manifest),
    /// Everything so far is synced, so that the switch delays no client for long.
    Settling,
    /// The snapshot cursor can start as soon as it is free.
    Ready,
    /// The base is written.
    Saving,
    /// The manifest that names the base is written.
    Publishing(AtomicWrite, Manifest),
}

/// What a finished operation means.
pub(super) enum Step {
    More,
    Published,
    Failed(String),
}

impl Rewrite {
    pub fn begin(
        kind: Kind,
        names: &mut FileNames,
        config: &Config,
        effects: &mut Effects,
        now: Mono,
    ) -> Rewrite {
        let as_commands = !config.aof_use_rdb_preamble;
        let mut rest = VecDeque::new();
        if matches!(kind, Kind::Beginning | Kind::RewriteOnly) {
            rest.push_back(DiskOp::CreateDir { path: names.directory.clone() });
            rest.push_back(DiskOp::SyncDir { path: ".".to_owned() });
        }
        let increment = if kind == Kind::RewriteOnly {
            None
        } else {
            let file = effects.next_file();
            let entry = names.next_increment();
            let path = names.path_of(&entry);
            rest.push_back(DiskOp::Open { file, path, mode: OpenFor::Replacing });
            rest.push_back(DiskOp::SyncDir { path: names.directory.clone() });
            Some((file, entry))
        };
        let first = rest.pop_front().expect("every kind has something to prepare");
        Rewrite {
            kind,
            base: names.next_base(as_commands),
            as_commands,
            history_bytes_max: config.aof_history_bytes_max,
            increment,
            stage: Stage::Preparing {
                ticket: effects.disk(DiskOwner::AppendLog, DiskQueue::Meta, first),
                rest,
            },
            started: now,
        }
    }

    pub fn owns(&self, own: DiskTicket) -> bool {
        match &self.stage {
            Stage::Preparing { ticket, .. } => *ticket == own,
            Stage::Naming(replacement, _) | Stage::Publishing(replacement, _) => replacement.owns(own),
            Stage::Settling | Stage::Ready | Stage::Saving => false,
        }
    }

    pub fn is_base_only(&self) -> bool {
        self.kind == Kind::RewriteOnly
    }

    pub fn is_ready(&self) -> bool {
        matches!(self.stage, Stage::Ready)
    }

    /// Whether the manifest names the increment, and it is still empty.
    pub fn is_about_to_continue(&self) -> bool {
        self.kind == Kind::Continuing && matches!(self.stage, Stage::Settling | Stage::Ready)
    }

    /// Whether creating the first files may still fail.
    pub fn is_preparing(&self) -> bool {
        matches!(self.stage, Stage::Preparing { .. })
    }

    pub fn is_settling(&self) -> bool {
        matches!(self.stage, Stage::Settling)
    }

    /// Everything before the switch is durable.
    pub fn settled(&mut self) {
        assert!(self.is_settling(), "only then it is waited for");
        self.stage = Stage::Ready;
    }

    /// The snapshot starts: returns its file, and the increment to switch to.
    pub fn start_saving(
        &mut self,
        names: &FileNames,
        sync_often: bool,
    ) -> (SaveTarget, Option<(FileId, String)>) {
        assert!(self.is_ready(), "a switch is prepared");
        self.stage = Stage::Saving;
        let path = names.path_of(&self.base);
        let increment = self.increment.as_ref().map(|(file, entry)| (*file, names.path_of(entry)));
        (SaveTarget { path, as_commands: self.as_commands, sync_often }, increment)
    }

    /// The writer will drop what an earlier increment still lacks. A backup would take the rest for a log without a gap.
    pub fn keep_no_history(&mut self) {
        self.history_bytes_max = 0;
    }

    /// The base is durable.
    pub fn publish(
        &mut self,
        names: &FileNames,
        manifest: &Manifest,
        increment_sizes: &IncrementSizes,
        effects: &mut Effects,
    ) {
        assert!(matches!(self.stage, Stage::Saving), "a base has been saved");
        let increment = self.increment.as_ref().map(|(_, entry)| entry.clone());
        let mut next = manifest.rebased(self.base.clone(), increment);
        // Another kind does not continue the earlier log.
        let continues = self.kind == Kind::Continuing;
        next.keep_history(increment_sizes, if continues { self.history_bytes_max } else { 0 });
        self.stage = Stage::Publishing(names.replace_manifest(DiskOwner::AppendLog, &next, effects), next);
    }

    /// An operation is done. `manifest` is the one on disk, and is updated.
    pub fn advance(
        &mut self,
        names: &FileNames,
        manifest: &mut Manifest,
        effects: &mut Effects,
        done: DiskDone,
    ) -> Step {
        match &mut self.stage {
            Stage::Preparing { rest, ticket } => {
                if let Err(error) = done.result {
                    return Step::Failed(error.message);
                }
                if let Some(op) = rest.pop_front() {
                    *ticket = effects.disk(DiskOwner::AppendLog, DiskQueue::Meta, op);
                } else {
                    self.prepared(names, manifest, effects);
                }
                Step::More
            }
            Stage::Naming(replacement, next) => match replacement.advance(effects, done) {
                None => Step::More,
                Some(Err(error)) => Step::Failed(error.message),
                Some(Ok(())) => {
                    *manifest = std::mem::take(next);
                    self.stage = Stage::Settling;
                    Step::More
                }
            },
            Stage::Publishing(replacement, next) => match replacement.advance(effects, done) {
                None => Step::More,
                Some(Err(error)) => Step::Failed(error.message),
                Some(Ok(())) => {
                    *manifest = std::mem::take(next);
                    Step::Published
                }
            },
            Stage::Settling | Stage::Ready | Stage::Saving => unreachable!("nothing is under way"),
        }
    }

    fn prepared(&mut self, names: &FileNames, manifest: &Manifest, effects: &mut Effects) {
        self.stage = match (self.kind, &self.increment) {
            (Kind::Continuing, Some((_, entry))) => {
                let next = manifest.extended(entry.clone());
                Stage::Naming(names.replace_manifest(DiskOwner::AppendLog, &next, effects), next)
            }
            _ => Stage::Ready,
        };
    }
}

impl AppendLog {
    /// Ends a rewrite that has failed. Its files are not needed, unless the writer has switched to the increment.
    pub fn give_up_rewrite(&mut self, effects: &mut Effects) {
        let Some(rewrite) = self.rewrite.take() else { return };
        let saving = matches!(rewrite.stage, Stage::Saving | Stage::Publishing(..));
        if let Some((file, entry)) = rewrite.increment {
            if !saving {
                effects.disk(DiskOwner::AppendLog, DiskQueue::Meta, DiskOp::Close { file });
            }
            if rewrite.kind == Kind::Renewing {
                // The next manifest lists it as history, to be removed.
                self.manifest.history.push(entry);
            }
        }
        if saving && rewrite.kind == Kind::Beginning {
            // Without its base the increment is useless.
            self.stop_writing(effects);
        }
    }
}
