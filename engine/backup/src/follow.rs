//! Continuous backups: ships the log as it grows. Each round is an ordinary backup, which replaces that of the round before.
//!
//! Nothing is buffered. While the target fails, the log waits in the server's own files. The server also keeps the
//! files that a rewrite has replaced, until [`FollowEvent::CaughtUp`] has told it that they are shipped.
//!
//! Nothing slow may hold up the rounds. So old backups are removed beside them, and while a new base is uploaded, a second
//! session, the **bridge**, ships the log as a continuation of the old base.

use std::cell::Cell;
use std::convert::Infallible;
use std::future::pending;
use std::pin::pin;
use std::rc::Rc;

use futures_util::future::{Either, select};
use squall_clock::{Mono, Nanos};
use tokio::sync::Notify;

use crate::copy::begins_with;
use crate::error::{BackupError, Result, StorageFault};
use crate::index::Backup;
use crate::lease::Lease;
use crate::make::{Extent, Made, Session};
use crate::names::IndexName;
use crate::pace::Pace;
use crate::repository::Repository;
use crate::retention::{Keep, Removed, remove_up_to};
use crate::source::{Source, SourceFiles};

const DEFAULT_INTERVAL: Nanos = Nanos::from_secs(1);
/// Each round writes a whole index. So the rounds of a large dataset are further apart: one second for this many
/// pieces.
const PIECES_PER_SECOND: u64 = 2_500;
const ROUND_PERIOD_MAX: Nanos = Nanos::from_secs(10);
/// A log without new writes is shipped at this interval, for the seconds that it has noted.
const IDLE_PERIOD: Nanos = Nanos::from_secs(30);
/// An idle server adds only time notes and offsets to its log, far less than this in one `IDLE_PERIOD`. A log that
/// has grown by more is shipped without a look at the new bytes.
const IDLE_BYTES_MAX: u64 = 4096;
const RETENTION_PERIOD: Nanos = Nanos::from_secs(600);
/// While the target is full, retention runs at this interval.
const RETENTION_PERIOD_WHEN_FULL: Nanos = Nanos::from_secs(60);
/// The last backup of each hour is not replaced, so that there are earlier states even if the log has no times.
const CHECKPOINT_SECONDS: u64 = 3_600;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FollowOptions {
    pub keep: Option<Keep>,
    /// The least time from the beginning of one round to that of the next.
    pub interval: Nanos,
}

/// What a continuous backup has to tell.
#[derive(Debug)]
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
    /// Old backups could not be removed. The log is shipped all the same.
    NotRemoved(&'a BackupError),
}

/// What the parts of one continuous backup share.
struct Follower<'a> {
    repository: &'a Repository<'a>,
    options: FollowOptions,
    pace: &'a Pace<'a>,
    report: &'a dyn Fn(FollowEvent<'_>),
    is_stopping: Flag,
    /// When the latest round began that has caught up.
    caught_up: Cell<Mono>,
    /// The removal that is to run next, and the signal for it.
    removal: Cell<Option<Removal>>,
    is_removal_due: Notify,
}

struct Removal {
    /// The backup that has just been made. None if the target is full.
    last: Option<IndexName>,
    /// The lease under which the rounds have uploaded until now.
    lease: Rc<Lease>,
}

/// Makes backups of one server, and removes those that the next one has made needless.
struct Shipper<'a> {
    follower: &'a Follower<'a>,
    session: Session<'a>,
    /// Its last backup, and when that was made. The backups of other processes are never replaced.
    last: Option<(IndexName, u64)>,
    /// The last backup of the bridge in the previous round.
    bridged: Option<(IndexName, Backup)>,
}

/// How a round has ended that has not failed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Idle,
    Shipped,
    /// The bridge has made the last round, and the upload of the new base was given up.
    Stopped,
}

/// A condition that stays true once it is, and can be waited for.
#[derive(Default)]
struct Flag {
    is_set: Cell<bool>,
    changed: Notify,
}

impl Default for FollowOptions {
    fn default() -> FollowOptions {
        FollowOptions { keep: None, interval: DEFAULT_INTERVAL }
    }
}

impl Flag {
    fn get(&self) -> bool {
        self.is_set.get()
    }

    fn set(&self) {
        self.is_set.set(true);
        self.changed.notify_waiters();
    }

    async fn wait(&self) {
        if !self.get() {
            self.changed.notified().await;
        }
    }
}

/// Ships the log every second, until the process ends. It returns only if the target refuses the first backup.
pub async fn follow(
    repository: &Repository<'_>,
    source: &Source,
    keep: Option<Keep>,
    pace: &Pace<'_>,
    report: &dyn Fn(FollowEvent<'_>),
) -> Result<Infallible> {
    let options = FollowOptions { keep, ..FollowOptions::default() };
    follow_until(repository, source, options, pace, report, pending()).await?;
    pending().await
}

/// Ships the log until `stop` is ready, and then makes a last round, which has all that was written before. An error is
/// that of the last round, or the target's refusal of the first one.
pub async fn follow_until(
    repository: &Repository<'_>,
    source: &Source,
    options: FollowOptions,
    pace: &Pace<'_>,
    report: &dyn Fn(FollowEvent<'_>),
    stop: impl Future<Output = ()>,
) -> Result<()> {
    let follower = Follower {
        repository,
        options,
        pace,
        report,
        is_stopping: Flag::default(),
        caught_up: Cell::new(Mono(0)),
        removal: Cell::new(None),
        is_removal_due: Notify::new(),
    };
    let watch_for_stop = async {
        stop.await;
        follower.is_stopping.set();
    };
    let mut shipper = Shipper::new(&follower);
    let rounds = with_background(shipper.run(source.clone()), follower.remove_when_due());
    let ended = with_background(rounds, watch_for_stop).await;
    shipper.session.uploader.lease.release(repository).await;
    ended
}

/// Runs `background` for as long as `work` takes.
async fn with_background<R>(work: impl Future<Output = R>, background: impl Future<Output = ()>) -> R {
    match select(Box::pin(work), Box::pin(background)).await {
        Either::Left((result, _)) => result,
        Either::Right(((), work)) => work.await,
    }
}

impl Follower<'_> {
    /// Also without `keep`, this removes the small pieces that larger ones have replaced.
    async fn remove_when_due(&self) {
        loop {
            self.is_removal_due.notified().await;
            let Some(Removal { last, lease }) = self.removal.take() else { continue };
            lease.release(self.repository).await;
            match remove_up_to(self.repository, self.options.keep, last.as_ref(), Some(&lease.session)).await
            {
                Ok(removed) => (self.report)(FollowEvent::Removed(removed)),
                Err(error) => (self.report)(FollowEvent::NotRemoved(&error)),
            }
        }
    }

    /// Waits until the next round is due. The last one is due at once.
    async fn pause_until(&self, deadline: Mono) {
        select(pin!(self.repository.host.sleep_until(deadline)), pin!(self.is_stopping.wait())).await;
    }

    fn note_caught_up(&self, began: Mono, second: u64) {
        // The upload of a base ends after the later rounds of the bridge, and must not make the lag grow again.
        if began >= self.caught_up.get() {
            self.caught_up.set(began);
            (self.report)(FollowEvent::CaughtUp(second));
        }
    }
}

impl<'a> Shipper<'a> {
    fn new(follower: &'a Follower<'a>) -> Shipper<'a> {
        let session = Session::new(follower.repository, follower.pace);
        Shipper { follower, session, last: None, bridged: None }
    }

    async fn run(&mut self, mut source: Source) -> Result<()> {
        let follower = self.follower;
        let mut idle_until = Mono(0);
        let mut last_removal: Option<Mono> = None;
        loop {
            let began = follower.repository.host.now().mono;
            // A round that was under way at the signal may lack writes from before it, so another one follows.
            let is_last = follower.is_stopping.get();
            let is_removal_due = move |period| last_removal.is_none_or(|last| began >= last + period);
            match self.round(&source, began < idle_until && !is_last).await {
                outcome if is_last => return outcome.map(drop),
                Ok(Outcome::Stopped) => return Ok(()),
                Ok(Outcome::Idle) => {}
                Ok(Outcome::Shipped) => {
                    idle_until = began + IDLE_PERIOD;
                    // The operator has given these flags for the dataset that the server has now. If they stayed
                    // set, a later loss of the data would be accepted as well.
                    source.is_new_dataset = false;
                    source.begins_timeline = false;
                    if is_removal_due(RETENTION_PERIOD) {
                        last_removal = Some(began);
                        self.begin_removal(self.last.as_ref().map(|(name, _)| name.clone()));
                    }
                }
                // A refusal at the start is a mistake in the set-up. Later, it may end when the server gets its
                // data back.
                Err(error @ BackupError::Refused(_)) if self.last.is_none() => return Err(error),
                Err(error) => {
                    (follower.report)(FollowEvent::Failed(&error));
                    if error.is(StorageFault::Full) && is_removal_due(RETENTION_PERIOD_WHEN_FULL) {
                        last_removal = Some(began);
                        self.begin_removal(None);
                    }
                }
            }
            follower.pause_until(began + self.period()).await;
        }
    }

    /// Makes one backup. With `may_idle`, it makes none if the log has no new command.
    async fn round(&mut self, source: &Source, may_idle: bool) -> Result<Outcome> {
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
            self.follower.note_caught_up(began, shards[0].opened_at);
            return Ok(Outcome::Idle);
        }
        let has_other_base = previous.is_some_and(|previous| has_other_base(previous, &shards));
        drop(shards);
        // The log was rewritten again while a base was uploaded. The server has given up the increments that the bridge has
        // shipped meanwhile, so only the bridge's backup can be continued.
        if let Some(bridged) = self.bridged.take().filter(|_| has_other_base) {
            self.session.previous = Some(bridged);
            self.session.uploader.forget_inventory();
        }
        if has_other_base {
            self.back_up_with_bridge(source, began).await
        } else {
            self.back_up(source, began).await
        }
    }

    async fn back_up(&mut self, source: &Source, began: Mono) -> Result<Outcome> {
        let made = self.session.back_up(source).await?;
        self.announce(&made, began).await;
        Ok(Outcome::Shipped)
    }

    /// A new base may take minutes to send. Meanwhile the bridge keeps shipping the log behind the old base.
    async fn back_up_with_bridge(&mut self, source: &Source, began: Mono) -> Result<Outcome> {
        let mut bridge = Shipper::new(self.follower);
        bridge.session.catalog = self.session.catalog.clone();
        bridge.session.previous = self.session.previous.clone();
        let is_over = Flag::default();
        let base = Box::pin(self.back_up(source, began));
        let outcome = match select(base, Box::pin(bridge.bridge(source, &is_over))).await {
            Either::Left((outcome, bridging)) => {
                is_over.set();
                bridging.await;
                outcome
            }
            // All writes are shipped, so a process that was told to stop need not wait for the base.
            Either::Right((true, _)) => Ok(Outcome::Stopped),
            Either::Right((false, base)) => base.await,
        };
        bridge.session.uploader.lease.release(self.follower.repository).await;
        self.bridged = bridge.session.previous.filter(|_| bridge.last.is_some());
        outcome
    }

    /// Makes the rounds of a bridge. Returns true if it has shipped the last round of the process.
    async fn bridge(&mut self, source: &Source, is_over: &Flag) -> bool {
        let follower = self.follower;
        let host = follower.repository.host;
        let mut began = host.now().mono;
        loop {
            select(pin!(follower.pause_until(began + self.period())), pin!(is_over.wait())).await;
            if is_over.get() {
                return false;
            }
            began = host.now().mono;
            let is_last = follower.is_stopping.get();
            let attempt = self.session.attempt(source, Extent::LogBehindOldBase).await;
            match &attempt {
                Ok(Some(made)) => self.announce(made, began).await,
                Ok(None) => {}
                Err(error) => (follower.report)(FollowEvent::Failed(error)),
            }
            if is_last {
                return matches!(attempt, Ok(Some(_)));
            }
        }
    }

    /// Reports a backup, and removes the one that it replaces.
    async fn announce(&mut self, made: &Made, began: Mono) {
        (self.follower.report)(FollowEvent::Shipped {
            made,
            began,
            is_continuation: made.supersedes.is_some(),
        });
        self.follower.note_caught_up(began, made.summary.made);
        let name = self.session.previous.as_ref().map(|(name, _)| (name.clone(), made.summary.made));
        let Some((last, last_made)) = std::mem::replace(&mut self.last, name) else { return };
        let is_checkpoint = last_made / CHECKPOINT_SECONDS != made.summary.made / CHECKPOINT_SECONDS;
        // The last backup may go only if the new one can restore every second that it can.
        if made.supersedes.as_ref() == Some(&last)
            && !is_checkpoint
            && let Err(error) = self.session.uploader.repository.remove(&last.path()).await
        {
            (self.follower.report)(FollowEvent::NotRemoved(&error));
        }
    }

    /// Starts retention beside the rounds. These go on under a new lease, which protects their uploads, while the needless
    /// pieces of the old one can be removed.
    fn begin_removal(&mut self, last: Option<IndexName>) {
        let uploader = &mut self.session.uploader;
        let lease =
            std::mem::replace(&mut uploader.lease, Rc::new(Lease::for_backup(self.follower.repository.host)));
        uploader.forget_inventory();
        self.follower.removal.set(Some(Removal { last, lease }));
        self.follower.is_removal_due.notify_one();
    }

    fn period(&self) -> Nanos {
        let pieces =
            self.session.previous.as_ref().map_or(0, |(_, previous)| previous.pieces().count() as u64);
        Nanos::from_secs(pieces / PIECES_PER_SECOND).min(ROUND_PERIOD_MAX).max(self.follower.options.interval)
    }
}

fn has_other_base(previous: &Backup, shards: &[SourceFiles]) -> bool {
    previous.last_datasets().zip(shards).any(|(dataset, files)| {
        dataset.base.as_ref().map(|base| &base.name) != files.base.as_ref().map(|base| &base.entry.name)
    })
}

/// Whether the files are those of the previous backup, with no further command.
async fn has_all_writes(previous: &Backup, shards: &[SourceFiles]) -> Result<bool> {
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
