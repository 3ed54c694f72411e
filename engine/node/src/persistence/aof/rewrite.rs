//! Rewrites the log as a new base, which holds the dataset of one moment, and a new increment, which holds
//! all later writes. The writer switches to the increment in the same turn in which the snapshot begins, so
//! each write is in exactly one of the two files.
//!
//! The steps depend on the [`Kind`] of the rewrite:
//!
//! ```text
//! Continuing  open incr n+1 - manifest: base b, 1..n, n+1 - switch, save base b+1 - manifest: base b+1, n+1
//! Beginning   open incr n+1 -                               switch, save base b+1 - manifest: base b+1, n+1
//! Renewing    open incr n+1 -                               switch, save base b+1 - manifest: base b+1, n+1
//! RewriteOnly                                                       save base b+1 - manifest: base b+1
//! ```
//!
//! A crash before the last step leaves the old log in force. With `Continuing`, that log includes the new
//! increment, and so every write that was acknowledged during the rewrite.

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
    /// The log is in use, and the new increment continues it.
    Continuing,
    /// There is no log, or only one of another dataset.
    Beginning,
    /// The log is in use, but a sync has failed or a file is gone. Writes are refused, and the new increment must
    /// not continue the old files, which may have lost data.
    Renewing,
    /// BGREWRITEAOF runs while `appendonly` is off, so only a base is written.
    RewriteOnly,
}

pub(super) struct Rewrite {
    kind: Kind,
    base: LogFile,
    as_commands: bool,
    /// The value of `aof-history-max-size`, or more for a continuous backup.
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
    /// The base is durable. The old increments are completed, if backups will need them.
    Saved,
    /// The manifest that names the base is written.
    Publishing(AtomicWrite, Manifest),
}

/// The state of a rewrite after a disk operation.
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
        if kind != Kind::Continuing {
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
            Stage::Settling | Stage::Ready | Stage::Saving | Stage::Saved => false,
        }
    }

    pub fn is_base_only(&self) -> bool {
        self.kind == Kind::RewriteOnly
    }

    pub fn is_ready(&self) -> bool {
        matches!(self.stage, Stage::Ready)
    }

    /// Whether the manifest names the new increment, but the writer has not switched to it yet.
    pub fn is_about_to_continue(&self) -> bool {
        self.kind == Kind::Continuing && matches!(self.stage, Stage::Settling | Stage::Ready)
    }

    /// Whether creating the first files may still fail.
    pub fn is_preparing(&self) -> bool {
        matches!(self.stage, Stage::Preparing { .. })
    }

    pub fn is_writing_manifest(&self) -> bool {
        matches!(self.stage, Stage::Naming(..) | Stage::Publishing(..))
    }

    pub fn is_settling(&self) -> bool {
        matches!(self.stage, Stage::Settling)
    }

    /// Notes that the sync in advance of the switch has finished.
    pub fn settled(&mut self) {
        assert!(self.is_settling(), "only then it is waited for");
        self.stage = Stage::Ready;
    }

    /// Enters `Stage::Saving`. Returns the file for the base, and the increment to switch to.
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

    /// Notes that the base is durable. A continuous backup needs `followed_bytes` of the replaced increments,
    /// even if `aof-history-max-size` is lower.
    pub fn saved(&mut self, followed_bytes: u64) {
        assert!(matches!(self.stage, Stage::Saving), "a base has been saved");
        self.stage = Stage::Saved;
        // With any other kind, writes may be missing between the old increments and the new one, so the old
        // ones are of no use to a backup.
        let continues = self.kind == Kind::Continuing;
        self.history_bytes_max = if continues { self.history_bytes_max.max(followed_bytes) } else { 0 };
    }

    /// Begins to write the manifest that names the new base. The base must be durable already.
    fn publish(
        &mut self,
        names: &FileNames,
        manifest: &Manifest,
        increment_sizes: &IncrementSizes,
        effects: &mut Effects,
    ) {
        let increment = self.increment.as_ref().map(|(_, entry)| entry.clone());
        let mut next = manifest.rebased(self.base.clone(), increment);
        next.keep_history(increment_sizes, self.history_bytes_max);
        self.stage = Stage::Publishing(names.replace_manifest(DiskOwner::AppendLog, &next, effects), next);
    }

    /// Handles a finished disk operation. `manifest` is updated when a new one has reached the disk.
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
            Stage::Settling | Stage::Ready | Stage::Saving | Stage::Saved => {
                unreachable!("nothing is under way")
            }
        }
    }

    /// Continues after the files have been created. A log that continues has to name its new increment before
    /// the switch, or a crash during the rewrite would lose the acknowledged writes in it. A log that begins
    /// must not do so:
    ///
    /// 1. The manifest names the increment while the base is still being saved.
    /// 2. The server crashes.
    /// 3. The next process applies the increment to an empty or an unrelated dataset.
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
    /// Publishes a base that has been saved. The writer then drops what the old increments still lack, and a
    /// backup would not notice that gap. So if they are kept for backups, they have to be durable first.
    #[inline]
    pub fn publish_saved_base(&mut self, effects: &mut Effects) {
        let Some(rewrite @ Rewrite { stage: Stage::Saved, .. }) = &mut self.rewrite else { return };
        if let Some(writer) = self.writer.as_ref().filter(|writer| writer.has_unfinished_file()) {
            if rewrite.history_bytes_max > 0 && writer.error().is_none() {
                return;
            }
            // After a disk error, the new base is the way to take writes again, which matters more.
            rewrite.history_bytes_max = 0;
        }
        rewrite.publish(&self.names, &self.manifest, &self.increment_sizes, effects);
        self.expect_own_manifest();
    }

    /// Ends a rewrite that has failed or is no longer wanted.
    pub fn give_up_rewrite(&mut self, effects: &mut Effects) {
        let Some(rewrite) = self.rewrite.take() else { return };
        let saving = matches!(rewrite.stage, Stage::Saving | Stage::Saved | Stage::Publishing(..));
        // The manifest that is being written may name the increment already.
        let is_useless =
            rewrite.kind == Kind::Beginning && matches!(rewrite.stage, Stage::Saving | Stage::Saved);
        let useless =
            rewrite.increment.as_ref().filter(|_| is_useless).map(|(_, entry)| self.names.path_of(entry));
        if let Some((file, entry)) = rewrite.increment {
            // After the switch, the writer owns the file and closes it.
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
        if let Some(path) = useless {
            effects.disk(DiskOwner::AppendLog, DiskQueue::Log, DiskOp::Remove { path });
        }
    }
}
