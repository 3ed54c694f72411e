//! The process of `--follow`: its signals, and what it prints. It prints only what changes: the first backup, each one that
//! begins anew, and the beginning and the end of a failure.
//!
//! A *round* is one of the backups that the process makes in turn; see `follow`.

use std::cell::{Cell, RefCell};
use std::pin::pin;

use futures_util::future::{Either, select};
use squall_clock::{Mono, Nanos};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::Notify;

use super::notes::{FollowNote, note_backup};
use super::report::{Printer, Report, advise_pruning};
use crate::error::{About, BackupError, Result, StorageFault};
use crate::follow::{FollowEvent, FollowOptions, follow_until};
use crate::host::DynHost;
use crate::order::Reason;
use crate::pace::Pace;
use crate::repository::Repository;
use crate::source::Source;

/// The process says so when a round is overdue by this time.
const SILENCE_MAX: Nanos = Nanos::from_secs(20);
const WATCH_PERIOD: Nanos = Nanos::from_secs(1);
/// The process ends when the store has refused its credentials for this long. They come from its environment, so only a
/// restart can bring new ones.
const REFUSAL_MAX: Nanos = Nanos::from_secs(30);
/// The time for the last round. systemd kills a process 90 seconds after it has asked it to stop.
const LAST_ROUND_MAX: Nanos = Nanos::from_secs(60);

struct Observer<'a> {
    host: &'a dyn DynHost,
    source: &'a Source,
    printer: &'a Printer,
    note: FollowNote,
    has_shipped: Cell<bool>,
    /// Why the last backup was passed over, unless its server only lags.
    passed_over: Cell<Option<Reason>>,
    caught_up_at: Cell<Option<Mono>>,
    /// The error of the last round, and since when the rounds have failed with errors of that kind.
    failure: RefCell<Option<(BackupError, Mono)>>,
    removal_failure: RefCell<Option<BackupError>>,
}

struct StopSignals {
    terminate: Signal,
    interrupt: Signal,
}

pub(super) async fn keep_following(
    repository: &Repository<'_>,
    source: &Source,
    options: FollowOptions,
    pace: &Pace<'_>,
    printer: &Printer,
) -> Result<()> {
    let host = repository.host;
    let mut signals = StopSignals {
        terminate: signal(SignalKind::terminate()).about("SIGTERM")?,
        interrupt: signal(SignalKind::interrupt()).about("SIGINT")?,
    };
    let observer = Observer {
        host,
        source,
        printer,
        note: FollowNote::begin(&source.directory, host.now().unix_seconds()),
        has_shipped: Cell::new(false),
        passed_over: Cell::new(None),
        caught_up_at: Cell::new(None),
        failure: RefCell::new(None),
        removal_failure: RefCell::new(None),
    };
    let stop = Notify::new();
    let obey_signals = pin!(async {
        signals.next().await;
        printer.print(&Report::Stopping);
        stop.notify_one();
        select(pin!(signals.next()), pin!(host.sleep_until(host.now().mono + LAST_ROUND_MAX))).await;
        BackupError::Failed(format!(
            "the last round was not finished, so {} may lack writes",
            repository.name()
        ))
    });
    let watch = pin!(observer.watch(repository.name(), options.interval));
    let report = |event: FollowEvent<'_>| observer.take(&event);
    let following = pin!(follow_until(repository, source, options, pace, &report, stop.notified()));
    let ended = match select(following, select(obey_signals, watch)).await {
        Either::Left((ended, _)) => ended,
        Either::Right((given_up, _)) => Err(given_up.factor_first().0),
    };
    match &ended {
        Ok(()) => printer.print(&Report::Stopped),
        // A process that was started with the wrong target must not leave the server with a lag that grows forever.
        Err(BackupError::Refused(_)) if !observer.has_shipped.get() => observer.note.withdraw(),
        Err(_) => {}
    }
    ended
}

impl StopSignals {
    async fn next(&mut self) {
        select(pin!(self.terminate.recv()), pin!(self.interrupt.recv())).await;
    }
}

impl Observer<'_> {
    fn take(&self, event: &FollowEvent<'_>) {
        match *event {
            FollowEvent::Shipped { made, is_continuation, .. } => {
                note_backup(&self.source.directory, &made.name);
                // A replica is often a few writes behind its primary's backup, which is not worth a message.
                let reason =
                    made.passed_over.as_ref().map(|it| it.reason).filter(|it| *it != Reason::FewerWrites);
                let has_other_reason = reason.is_some() && self.passed_over.replace(reason) != reason;
                if !self.has_shipped.replace(true) || !is_continuation || has_other_reason {
                    self.printer.print(&Report::Made(made, Some(self.source)));
                }
            }
            FollowEvent::CaughtUp(second) => {
                if self.failure.take().is_some() {
                    self.printer.print(&Report::Recovered);
                }
                self.caught_up_at.set(Some(self.host.now().mono));
                self.note.update(second);
            }
            FollowEvent::Failed(error) => self.note_failure(error),
            FollowEvent::Removed(removed) => self.printer.print(&Report::Removed(removed)),
            FollowEvent::NotRemoved(error) => {
                let earlier = self.removal_failure.replace(Some(error.clone()));
                if earlier.is_none_or(|earlier| !earlier.is_same_kind_as(error)) {
                    let error = BackupError::Failed(format!("old backups cannot be removed: {error}"));
                    self.printer.print(&Report::Retrying(&error));
                }
            }
        }
    }

    fn note_failure(&self, error: &BackupError) {
        let mut failure = self.failure.borrow_mut();
        if failure.as_ref().is_none_or(|(earlier, _)| !earlier.is_same_kind_as(error)) {
            *failure = Some((error.clone(), self.host.now().mono));
            self.printer.print(&Report::Retrying(&advise_pruning(error.clone())));
        }
    }

    /// Reports a target that is silent, since requests to an object store are repeated for minutes before a round fails.
    /// Returns when the process has to end.
    async fn watch(&self, target: &str, interval: Nanos) -> BackupError {
        loop {
            self.host.sleep_until(self.host.now().mono + WATCH_PERIOD).await;
            let now = self.host.now().mono;
            let failure = self.failure.borrow().clone();
            match failure {
                // With a long interval, another round gets its chance first.
                Some((error, since))
                    if error.is(StorageFault::Credentials) && now >= since + interval + REFUSAL_MAX =>
                {
                    let advice =
                        "The store keeps refusing these credentials. Start this process with new ones";
                    return BackupError::Failed(format!("{error}. {advice}"));
                }
                None if self.caught_up_at.get().is_some_and(|at| now >= at + interval + SILENCE_MAX) => {
                    let text = format!("{target} is slow or does not answer, so the log waits");
                    self.note_failure(&BackupError::Failed(text));
                }
                _ => {}
            }
        }
    }
}
