//! `squall-server --backup`, `--list-backups`, `--verify-backups` and `--restore`: runs them on this machine, and
//! prints the results.

mod options;
mod output;
pub mod time;

use std::cell::Cell;
use std::fs::{File, TryLockError};
use std::io::IsTerminal;

use rustix::fs::Mode;
use squall_net::Host;
use squall_net::real::RealHost;

use crate::catalog::Catalog;
use crate::cluster::{Dialer, back_up_cluster, restore_cluster};
use crate::error::{BackupError, Result};
use crate::make::back_up;
use crate::pace::{Pace, Progress};
use crate::restore::restore;
use crate::retention::remove_old;
use crate::target::Target;
use crate::target::folder::Folder;
use crate::verify::verify;
pub use options::{Command, Task, is_about_backups, read};

/// The exit statuses.
const DONE: u8 = 0;
/// A backup is damaged, or none has what was asked for.
const NOT_THERE: u8 = 1;
/// It could not be tried, or not be finished.
const FAILED: u8 = 2;

/// A file in the server's directory that names the last backup. Its age is that of the last backup, which the
/// server shows in INFO.
pub const NOTE: &str = "last-backup";

/// Added to the niceness of a backup's process.
const NICENESS: i32 = 19;

/// Runs a command to its end, and returns the exit status. An error says what is wrong with the arguments.
/// `dialer_for` reads the words that name a node of a cluster.
pub fn run<D: Dialer>(
    command: &std::result::Result<Command, String>,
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
            perform(&host, &Folder::new(host.disk().clone(), &path), command, &dialer_for).await
        }
        #[cfg(feature = "object-store")]
        Ok(AnyTarget::Objects(objects)) => perform(&host, &objects, command, &dialer_for).await,
        Err(error) => Err(error),
    });
    let ended = ended.unwrap_or_else(|error| Err(BackupError::Failed(error.to_string())));
    ended.unwrap_or_else(|error| {
        eprintln!("{error}");
        match error {
            BackupError::Damaged(_) | BackupError::NotThere(_) => NOT_THERE,
            BackupError::Failed(_) => FAILED,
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
    dialer_for: &impl Fn(&RealHost, &[String]) -> std::result::Result<D, String>,
) -> Result<u8> {
    let shown = Cell::new(false);
    let is_terminal = std::io::stderr().is_terminal();
    // Backups and restores mostly run unattended, and the log of their job has to name the preview. A list or a
    // verification changes nothing, so it adds no line for cron to mail.
    let only_reads = matches!(command.task, Task::List | Task::Verify);
    if is_terminal || !only_reads {
        eprintln!("{}", squall_node::Preview::BACKUPS.notice());
    }
    let report = |progress: Progress| {
        if is_terminal {
            shown.set(output::show_progress(&progress) || shown.get());
        }
    };
    let mut pace = Pace::new(host, command.bytes_per_second, &report);
    let result = match &command.task {
        Task::BackUp { source, keep } => {
            let _lock = lock(&source.directory)?;
            // The server goes first. It may already be as low as it can be.
            let _ = rustix::process::nice(NICENESS);
            let made = back_up(host, source, target, &mut pace).await?;
            leave_note(&source.directory, &made.name);
            output::clear_progress(shown.take());
            output::made(&made, source);
            if let Some(keep) = keep {
                output::removed(&remove_old(target, *keep).await?);
            }
            Ok(DONE)
        }
        Task::BackUpCluster { node, keep, is_new_dataset } => {
            let dialer = dialer_for(host, node).map_err(BackupError::Failed)?;
            let made = back_up_cluster(&dialer, target, *is_new_dataset, &mut pace).await?;
            output::clear_progress(shown.take());
            output::made_of_cluster(&made);
            if let Some(keep) = keep {
                output::removed(&remove_old(target, *keep).await?);
            }
            Ok(DONE)
        }
        Task::RestoreCluster { node, second } => {
            let dialer = dialer_for(host, node).map_err(BackupError::Failed)?;
            let restored = restore_cluster(&dialer, target, *second, &mut pace).await?;
            output::clear_progress(shown.take());
            output::restored_cluster(&restored);
            Ok(DONE)
        }
        Task::List => {
            let listed = Catalog::read(target).await?.list(target).await?;
            some(target, &listed)?;
            output::list(&listed);
            Ok(status(listed.iter().all(|listed| listed.content.is_ok())))
        }
        Task::Verify => {
            let verified = verify(target, &mut pace).await?;
            output::clear_progress(shown.take());
            some(target, &verified)?;
            output::verified(&verified);
            Ok(status(verified.iter().all(|verified| verified.result.is_ok())))
        }
        Task::Restore { directory, second } => {
            let restored = restore(host, target, directory, *second, &mut pace).await?;
            output::clear_progress(shown.take());
            output::restored(&restored, directory, *second);
            Ok(DONE)
        }
    };
    output::clear_progress(shown.take());
    result
}

/// Another user, or a directory that is mounted for reading, can't leave one.
#[allow(clippy::disallowed_methods, reason = "the note is for the server's process, not for the backup")]
fn leave_note(directory: &str, backup: &str) {
    let _ = std::fs::write(format!("{directory}/{NOTE}"), format!("{backup}\n"));
}

/// Without this, a mistyped target would look like one in which all is well.
fn some<T: Target, V>(target: &T, found: &[V]) -> Result<()> {
    let none = || BackupError::NotThere(format!("{}: there is no backup here", target.name()));
    if found.is_empty() { Err(none()) } else { Ok(()) }
}

fn status(is_whole: bool) -> u8 {
    if is_whole { DONE } else { NOT_THERE }
}

/// Two backups of one server at a time would remove each other's pieces. The lock ends with the process.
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
