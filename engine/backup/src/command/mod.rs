//! `squall-server --backup`, `--list-backups`, `--verify-backups` and `--restore`: runs them on this machine, and
//! prints the results.

mod notes;
mod options;
mod output;
pub mod time;

use std::cell::{Cell, RefCell};
use std::fs::{File, TryLockError};
use std::io::IsTerminal;
use std::pin::pin;

use futures_util::future::select;
use rustix::fs::Mode;
use squall_clock::Nanos;
use squall_net::Host;
use squall_net::real::RealHost;

use crate::cluster::{Dialer, back_up_cluster, restore_cluster};
use crate::error::{About, BackupError, Result};
use crate::follow::{FollowEvent, follow};
use crate::key::Key;
use crate::list::list;
use crate::make::back_up;
use crate::pace::{Pace, Progress};
use crate::repository::Repository;
use crate::restore::restore;
use crate::retention::{Keep, remove_old};
use crate::source::Source;
use crate::target::Target;
use crate::target::folder::Folder;
use crate::verify::verify;
pub use notes::{followed_until, last_backup};
pub use options::{Command, Task, is_about_backups, read};

/// The exit statuses.
const DONE: u8 = 0;
/// A backup is damaged, or none has what was asked for.
const NOT_THERE: u8 = 1;
/// It could not be tried, or not be finished.
const FAILED: u8 = 2;

/// A continuous backup says so when it has not caught up for this long. Its rounds are at most half as far apart.
const SILENCE_MAX: Nanos = Nanos::from_secs(20);
const SILENCE_POLL: Nanos = Nanos::from_secs(1);

/// Added to the niceness of a backup's process.
const NICENESS: i32 = 19;

/// Runs a command to its end, and returns the exit status. An error says what is wrong with the arguments.
/// `machine` is the name of this machine. `dialer_for` reads the words that name a node of a cluster.
pub fn run<D: Dialer>(
    command: &std::result::Result<Command, String>,
    machine: &str,
    dialer_for: impl Fn(&RealHost, &[String]) -> std::result::Result<D, String>,
) -> u8 {
    let command = match command {
        Ok(command) => command,
        Err(complaint) => {
            eprintln!("{complaint}");
            return FAILED;
        }
    };
    // Backups hold what the server's files hold, and those may be private.
    rustix::process::umask(Mode::RWXG | Mode::RWXO);
    let ended = RealHost::run(".", async |host| match open(&command.target) {
        Ok(AnyTarget::Folder(path)) => {
            perform(&host, &Folder::new(host.disk().clone(), &path), command, machine, &dialer_for).await
        }
        #[cfg(feature = "object-store")]
        Ok(AnyTarget::Objects(objects)) => perform(&host, &objects, command, machine, &dialer_for).await,
        Err(error) => Err(error),
    });
    let ended = ended.unwrap_or_else(|error| Err(BackupError::Failed(error.to_string())));
    ended.unwrap_or_else(|error| {
        eprintln!("{error}");
        match error {
            BackupError::Damaged(_) | BackupError::NotThere(_) => NOT_THERE,
            BackupError::Failed(_) | BackupError::Refused(_) | BackupError::Storage(..) => FAILED,
        }
    })
}

enum AnyTarget {
    Folder(String),
    #[cfg(feature = "object-store")]
    Objects(crate::target::objects::Objects),
}

fn open(target: &str) -> Result<AnyTarget> {
    if let Some(path) = target.strip_prefix("file://") {
        return Ok(AnyTarget::Folder(path.to_owned()));
    }
    if !target.contains("://") {
        return Ok(AnyTarget::Folder(target.to_owned()));
    }
    #[cfg(feature = "object-store")]
    return crate::target::objects::Objects::open(target).map(AnyTarget::Objects);
    #[cfg(not(feature = "object-store"))]
    Err(BackupError::Failed(format!("{target}: this program was built without its feature 'object-store'")))
}

async fn perform<T: Target, D: Dialer>(
    host: &RealHost,
    target: &T,
    command: &Command,
    machine: &str,
    dialer_for: &impl Fn(&RealHost, &[String]) -> std::result::Result<D, String>,
) -> Result<u8> {
    let key = command.key_file.as_deref().map(read_key).transpose()?;
    let repository = &Repository::new(host, target, key);
    let shown = Cell::new(false);
    // A continuous backup has no end to make progress to, once its first backup is made.
    let shows_progress = Cell::new(std::io::stderr().is_terminal());
    let report = |progress: Progress| {
        if shows_progress.get() {
            shown.set(output::show_progress(&progress) || shown.get());
        }
    };
    let end_progress = || {
        shows_progress.set(false);
        output::clear_progress(shown.take());
    };
    let pace = &Pace::new(host, command.bytes_per_second, &report);
    let dial = |node| dialer_for(host, node).map_err(BackupError::Failed);
    let performed = async {
        let (made, keep) = match &command.task {
            Task::BackUp { source, keep } => {
                let _lock = lock(&source.directory)?;
                let made = back_up(repository, &begin_to_copy(source, machine)?, pace).await?;
                notes::note_backup(&source.directory, &made.name);
                end_progress();
                output::made(&made, source);
                (made, keep)
            }
            Task::BackUpCluster { node, keep, is_new_dataset } => {
                let made = back_up_cluster(repository, &dial(node)?, *is_new_dataset, pace).await?;
                end_progress();
                output::made_of_cluster(&made);
                (made, keep)
            }
            Task::Follow { source, keep } => {
                return keep_following(
                    repository,
                    &begin_to_copy(source, machine)?,
                    *keep,
                    pace,
                    &end_progress,
                )
                .await;
            }
            Task::RestoreCluster { node, request } => {
                let restored = restore_cluster(repository, &dial(node)?, request, pace).await?;
                end_progress();
                output::restored_cluster(&restored);
                return Ok(DONE);
            }
            Task::Restore { directory, request } => {
                let restored = restore(repository, directory, request, pace).await?;
                end_progress();
                output::restored(&restored, directory, request);
                return Ok(DONE);
            }
            Task::List => {
                let listed = list(repository).await?;
                some(target, &listed)?;
                output::list(&listed);
                return Ok(status(listed.iter().all(|listed| listed.content.is_ok())));
            }
            Task::Verify => {
                let verified = verify(repository, pace).await?;
                end_progress();
                some(target, &verified)?;
                output::verified(&verified);
                return Ok(status(verified.iter().all(|verified| verified.result.is_ok())));
            }
        };
        if let Some(keep) = keep {
            output::removed(&remove_old(repository, *keep, &made).await?);
        }
        Ok(DONE)
    };
    let result = performed.await;
    end_progress();
    result
}

/// Lowers the priority of this process, and returns the source with the name of its server.
fn begin_to_copy(source: &Source, machine: &str) -> Result<Source> {
    let directory = std::fs::canonicalize(&source.directory).about(&source.directory)?;
    // The server goes first. The priority may already be as low as it can be.
    let _ = rustix::process::nice(NICENESS);
    Ok(Source { server: format!("{machine}:{}", directory.display()), ..source.clone() })
}

/// `--follow`. It prints what changes: the first backup, each one that begins anew, and the beginning and the end of a failure.
async fn keep_following<T: Target>(
    repository: &Repository<'_, RealHost, T>,
    source: &Source,
    keep: Option<Keep>,
    pace: &Pace<'_, RealHost>,
    end_progress: &dyn Fn(),
) -> Result<u8> {
    let note = notes::FollowNote::begin(&source.directory, repository.host.now().unix_seconds());
    let has_shipped = Cell::new(false);
    let failure = RefCell::new(None);
    let caught_up_at = Cell::new(None);
    let report = |event: FollowEvent<'_>| match event {
        FollowEvent::Shipped { made, is_continuation, .. } => {
            end_progress();
            notes::note_backup(&source.directory, &made.name);
            if failure.take().is_some() {
                output::say("The log is shipped again.");
            }
            if !has_shipped.replace(true) || !is_continuation {
                output::made(made, source);
            }
        }
        FollowEvent::CaughtUp(second) => {
            caught_up_at.set(Some(repository.host.now().mono));
            note.update(second);
        }
        FollowEvent::Failed(error) => {
            if failure.replace(Some(error.clone())).as_ref() != Some(error) {
                eprintln!("{error}. Trying again.");
            }
        }
        FollowEvent::Removed(removed) => output::removed(&removed),
    };
    // Requests to an object store are repeated for minutes before a round fails.
    let report_silence = async {
        let host = repository.host;
        loop {
            host.sleep_until(host.now().mono + SILENCE_POLL).await;
            let is_behind = caught_up_at.get().is_some_and(|at| host.now().mono >= at + SILENCE_MAX);
            if is_behind && failure.borrow().is_none() {
                let text = format!("{} is slow or does not answer, so the log waits", repository.name());
                report(FollowEvent::Failed(&BackupError::Failed(text)));
            }
        }
    };
    let following = pin!(follow(repository, source, keep, pace, &report));
    let (Err(refusal), _) = select(following, pin!(report_silence)).await.factor_first();
    note.withdraw();
    Err(refusal)
}

fn read_key(path: &str) -> Result<Key> {
    let text = std::fs::read_to_string(path).about(path)?;
    Key::parse(&text).ok_or_else(|| {
        BackupError::Failed(format!(
            "{path} is no key: it needs 64 hexadecimal digits, as 'openssl rand -hex 32' prints them"
        ))
    })
}

/// Without this, a mistyped target would look like one in which all is well.
fn some<T: Target, V>(target: &T, found: &[V]) -> Result<()> {
    let none = || BackupError::NotThere(format!("{}: there is no backup here", target.name()));
    if found.is_empty() { Err(none()) } else { Ok(()) }
}

fn status(is_whole: bool) -> u8 {
    if is_whole { DONE } else { NOT_THERE }
}

/// Backups that take longer than the interval of their timer must not pile up. The lock ends with the process.
#[allow(clippy::disallowed_methods, reason = "a lock is the process's own")]
fn lock(directory: &str) -> Result<Option<File>> {
    let Ok(directory_file) = File::open(directory) else {
        return Err(BackupError::Failed(format!("{directory} can't be opened")));
    };
    match directory_file.try_lock() {
        Ok(()) => Ok(Some(directory_file)),
        Err(TryLockError::WouldBlock) => {
            Err(BackupError::Failed(format!("another backup of {directory} is under way")))
        }
        // Some file systems have no locks.
        Err(TryLockError::Error(_)) => Ok(None),
    }
}
