//! Continuous backups: ships the log as it grows. Each round is an ordinary backup, which replaces that of the round before.
//!
//! Nothing is buffered. While the target fails, the log waits in the server's own files.

use std::cell::Cell;
use std::convert::Infallible;
use std::pin::pin;

use futures_util::future::{Either, join, select};
use squall_clock::{Mono, Nanos};
use squall_net::{DiskFile, Host};
use tokio::sync::Notify;

use crate::copy::begins_with;
use crate::error::{BackupError, Result};
use crate::index::Backup;
use crate::make::{Extent, Made, Session};
use crate::names::IndexName;
use crate::pace::Pace;
use crate::repository::Repository;
use crate::retention::{Keep, Removed, remove_up_to};
use crate::source::{Source, SourceFiles};
use crate::target::Target;

const ROUND_PERIOD: Nanos = Nanos::from_secs(1);
/// Each round writes a whole index. So the rounds of a large dataset are further apart, by a second for so many pieces.
const PIECES_PER_SECOND: u64 = 2_500;
const ROUND_PERIOD_MAX: Nanos = Nanos::from_secs(10);
/// A log without new writes is shipped at this interval, for the seconds that it has noted.
const IDLE_PERIOD: Nanos = Nanos::from_secs(30);
/// If a log has grown by more, it is shipped without a look at the new bytes.
const IDLE_BYTES_MAX: u64 = 4096;
const RETENTION_PERIOD: Nanos = Nanos::from_secs(600);
/// The last backup of each hour is not replaced, so that there are earlier states even if the log has no times.
const CHECKPOINT_SECONDS: u64 = 3_600;

/// What a continuous backup has to tell.
#[derive(Debug)]
#[non_exhaustive]
pub enum FollowEvent<'a> {
    /// A round has made a backup, which has all that was in the log at `began`. `is_continuation` tells that it only
    /// extends the previous one.
    Shipped {
        made: &'a Made,
        began: Mono,
        is_continuation: bool,
    },
    /// The target has all that was in the log before this second.
    CaughtUp(u64),
    /// A round has failed. The next one tries again.
    Failed(&'a BackupError),
    Removed(Removed),
}

/// Makes backups of one server, and removes those that the next one has made needless.
struct Shipper<'a, H, T> {
    session: Session<'a, H, T>,
    report: &'a dyn Fn(FollowEvent<'_>),
    /// Its last backup, and when that was made. The backups of other processes are never replaced.
    last: Option<(IndexName, u64)>,
}

/// Ships the log until the process ends. It returns only if the target refuses the first backup.
pub async fn follow<H: Host, T: Target>(
    repository: &Repository<'_, H, T>,
    source: &Source,
    keep: Option<Keep>,
    pace: &Pace<'_, H>,
    report: &dyn Fn(FollowEvent<'_>),
) -> Result<Infallible> {
    let host = repository.host;
    let mut source = source.clone();
    let mut shipper = Shipper { session: Session::continuous(repository, pace), report, last: None };
    let mut idle_until = Mono(0);
    let mut next_retention = Mono(0);
    loop {
        let began = host.now().mono;
        match shipper.round(&source, pace, began < idle_until).await {
            Ok(false) => {}
            Ok(true) => {
                idle_until = began + IDLE_PERIOD;
                // The flag is about the dataset that the server has now, and not about one that it may lose it for.
                source.is_new_dataset = false;
                if began >= next_retention {
                    next_retention = began + RETENTION_PERIOD;
                    shipper.remove_old(keep).await;
                }
            }
            Err(error @ BackupError::Refused(_)) if shipper.last.is_none() => {
                shipper.session.uploader.lease.release(repository).await;
                return Err(error);
            }
            Err(error) => report(FollowEvent::Failed(&error)),
        }
        host.sleep_until(began + shipper.period()).await;
    }
}

impl<'a, H: Host, T: Target> Shipper<'a, H, T> {
    /// True if a backup was made.
    async fn round(&mut self, source: &Source, pace: &'a Pace<'a, H>, may_idle: bool) -> Result<bool> {
        let repository = self.session.uploader.repository;
        let began = repository.host.now().mono;
        let (_, shards) = source.open_shards(repository.host).await?;
        if shards[0].manifest.is_none() {
            let why = "has no append-only file that is in use, and --follow needs 'appendonly yes'";
            return Err(BackupError::Failed(format!("{} {why}", source.directory)));
        }
        let previous = self.session.previous.as_ref().map(|(_, previous)| previous);
        if may_idle
            && let Some(previous) = previous
            && has_all_writes(previous, &shards).await?
        {
            (self.report)(FollowEvent::CaughtUp(shards[0].opened_at));
            return Ok(false);
        }
        let has_other_base = previous.is_some_and(|previous| has_other_base(previous, &shards));
        drop(shards);
        let made = if has_other_base {
            self.back_up_with_bridge(source, pace).await?
        } else {
            self.session.back_up(source).await?
        };
        self.announce(&made, began).await;
        Ok(true)
    }

    /// A new base may take minutes to send. Meanwhile a second session keeps shipping the log behind the old base.
    async fn back_up_with_bridge(&mut self, source: &Source, pace: &'a Pace<'a, H>) -> Result<Made> {
        let repository = self.session.uploader.repository;
        let host = repository.host;
        let mut bridge =
            Shipper { session: Session::continuous(repository, pace), report: self.report, last: None };
        bridge.session.catalog = self.session.catalog.clone();
        bridge.session.previous = self.session.previous.clone();
        let is_over = Cell::new(false);
        let ended = Notify::new();
        let back_up = async {
            let made = self.session.back_up(source).await;
            is_over.set(true);
            ended.notify_one();
            made
        };
        let ship_log = async {
            while !is_over.get() {
                let pause = pin!(host.sleep_until(host.now().mono + bridge.period()));
                if let Either::Right(_) = select(pause, pin!(ended.notified())).await {
                    break;
                }
                let began = host.now().mono;
                match bridge.session.attempt(source, Extent::LogBehindOldBase).await {
                    Ok(Some(made)) => bridge.announce(&made, began).await,
                    Ok(None) => {}
                    Err(error) => (bridge.report)(FollowEvent::Failed(&error)),
                }
            }
            bridge.session.uploader.lease.release(repository).await;
        };
        join(back_up, ship_log).await.0
    }

    /// Reports a backup, and removes the one that it replaces.
    async fn announce(&mut self, made: &Made, began: Mono) {
        (self.report)(FollowEvent::Shipped { made, began, is_continuation: made.supersedes.is_some() });
        (self.report)(FollowEvent::CaughtUp(made.summary.made));
        let name = self.session.previous.as_ref().map(|(name, _)| (name.clone(), made.summary.made));
        let Some((last, last_made)) = std::mem::replace(&mut self.last, name) else { return };
        let is_checkpoint = last_made / CHECKPOINT_SECONDS != made.summary.made / CHECKPOINT_SECONDS;
        if made.supersedes.as_ref() == Some(&last)
            && !is_checkpoint
            && let Err(error) = self.session.uploader.repository.remove(&last.path()).await
        {
            (self.report)(FollowEvent::Failed(&error));
        }
    }

    /// Also without `keep`, this removes the small pieces that larger ones have replaced.
    async fn remove_old(&mut self, keep: Option<Keep>) {
        let Some((last, _)) = &self.last else { return };
        let uploader = &self.session.uploader;
        match remove_up_to(uploader.repository, keep, last, Some(&uploader.lease.session)).await {
            Ok(removed) => (self.report)(FollowEvent::Removed(removed)),
            Err(error) => (self.report)(FollowEvent::Failed(&error)),
        }
        uploader.forget_inventory();
    }

    fn period(&self) -> Nanos {
        let pieces =
            self.session.previous.as_ref().map_or(0, |(_, previous)| previous.pieces().count() as u64);
        Nanos::from_secs(pieces / PIECES_PER_SECOND).clamp(ROUND_PERIOD, ROUND_PERIOD_MAX)
    }
}

fn has_other_base<F>(previous: &Backup, shards: &[SourceFiles<F>]) -> bool {
    previous.last_datasets().zip(shards).any(|(dataset, files)| {
        dataset.base.as_ref().map(|base| &base.name) != files.base.as_ref().map(|base| &base.entry.name)
    })
}

/// Whether the files are those of the previous backup, with no further command.
async fn has_all_writes<F: DiskFile>(previous: &Backup, shards: &[SourceFiles<F>]) -> Result<bool> {
    if previous.last_datasets().count() != shards.len() || has_other_base(previous, shards) {
        return Ok(false);
    }
    for (dataset, files) in previous.last_datasets().zip(shards) {
        if dataset.increments.len() != files.increments.len() {
            return Ok(false);
        }
        for (known, file) in dataset.increments.iter().zip(&files.increments) {
            if !begins_with(file, known).await? || file.bytes - known.bytes() > IDLE_BYTES_MAX {
                return Ok(false);
            }
            // Each command begins with a star, and no annotation has one.
            if file.read(known.bytes(), (file.bytes - known.bytes()) as usize).await?.contains(&b'*') {
                return Ok(false);
            }
        }
    }
    Ok(true)
}
