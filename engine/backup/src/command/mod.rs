//! `squall-server --backup`, `--list-backups`, `--verify-backups`, `--prune-backups` and `--restore`: runs them on this
//! machine, and prints the results.
//!
//! `options` reads the command line. `following` is the process of a continuous backup. Each result is a `report`, which
//! `output` prints for people and `json` for programs. `notes` tells the server of its backups, and `saving` has it save.

mod following;
mod json;
mod notes;
mod options;
mod output;
mod report;
mod saving;
pub mod time;

use std::fs::{File, TryLockError};

use rustix::fs::Mode;
use squall_base::text::decode_string;
use squall_net::Host;
use squall_net::real::{RealHost, platform};

use crate::catalog::names_in;
use crate::cluster::{
    Dialer, back_up_cluster, is_of_one_server, plan_cluster_restore, restore_cluster, spread_over_cluster,
};
use crate::cut_off::cut_off_since;
use crate::error::{About, BackupError, Result};
use crate::key::Key;
use crate::list::list;
use crate::make::{Made, back_up};
use crate::ownership::with_names_in_use;
use crate::pace::{Pace, Progress};
use crate::repository::Repository;
use crate::restore::{count_keys, plan_restore, restore};
use crate::retention::{Keep, plan_pruning, prune, remove_old};
use crate::source::Source;
use crate::target::Target;
use crate::target::folder::Folder;
use crate::verify::verify;
use following::keep_following;
pub use notes::{followed_until, last_backup};
pub use options::{Command, Server, Task, is_about_backups, read};
use report::{Printer, Report, advise_pruning};

/// The exit statuses.
const DONE: u8 = 0;
/// A backup is damaged, or none has what was asked for.
const NOT_THERE: u8 = 1;
/// It could not be tried, or not be finished.
const FAILED: u8 = 2;

/// Added to the niceness of a single backup. A continuous one keeps its priority: it would starve beside a busy server,
/// just when there is most to lose.
const NICENESS: i32 = 19;
/// Counting keys may take this part of the memory, since a server may be running on the same machine.
const COUNTING_MEMORY_DIVISOR: u64 = 4;

/// Reads the words that name a node of a cluster. An error says what is wrong with them.
pub type DialerFor = fn(&RealHost, &[String]) -> std::result::Result<Box<dyn Dialer>, String>;

/// Runs a command to its end, and returns the exit status. An error says what is wrong with the arguments.
/// `machine` is the name of this machine.
pub fn run(command: &std::result::Result<Command, String>, machine: &str, dialer_for: DialerFor) -> u8 {
    let command = match command {
        Ok(command) => command,
        Err(complaint) => {
            eprintln!("{complaint}");
            return FAILED;
        }
    };
    // Backups hold what the server's files hold, and those may be private.
    rustix::process::umask(Mode::RWXG | Mode::RWXO);
    let printer = &Printer::new(command.prints_json);
    let ended = RealHost::run(".", async |host| {
        let target = open(&host, &command.target)?;
        perform(&host, &*target, command, printer, machine, dialer_for).await
    });
    let ended = ended.unwrap_or_else(|error| Err(BackupError::Failed(error.to_string())));
    ended.unwrap_or_else(|error| {
        printer.print(&Report::Failed(&error));
        match error {
            BackupError::Damaged(_) | BackupError::NotThere(_) => NOT_THERE,
            BackupError::Failed(_) | BackupError::Refused(_) | BackupError::Storage(..) => FAILED,
        }
    })
}

fn open(host: &RealHost, target: &str) -> Result<Box<dyn Target>> {
    let path = target.strip_prefix("file://").or((!target.contains("://")).then_some(target));
    if let Some(path) = path {
        return Ok(Box::new(Folder::new(host.disk().clone(), path)));
    }
    #[cfg(feature = "object-store")]
    return Ok(Box::new(crate::target::objects::Objects::open(target)?));
    #[cfg(not(feature = "object-store"))]
    Err(BackupError::Failed(format!("{target}: this program was built without its feature 'object-store'")))
}

async fn perform(
    host: &RealHost,
    target: &dyn Target,
    command: &Command,
    printer: &Printer,
    machine: &str,
    dialer_for: DialerFor,
) -> Result<u8> {
    let key = command.key_file.as_deref().map(read_key).transpose()?;
    let mut repository = Repository::new(host, target, key);
    if matches!(command.task, Task::Prune { is_exclusive: true, .. }) {
        repository = repository.exclusive();
    }
    let repository = &repository;
    let show_progress = |progress: Progress| printer.show_progress(&progress);
    let pace = &Pace::new(host, command.bytes_per_second, &show_progress);
    let dial = |node| dialer_for(host, node).map_err(BackupError::Failed);
    let apply_keep = async |keep: Option<Keep>, made: &Made| -> Result<()> {
        if let Some(keep) = keep {
            printer.print(&Report::Removed(remove_old(repository, keep, made).await?));
        }
        Ok(())
    };
    match &command.task {
        Task::BackUp { source, keep } => {
            let lock = lock(&source.directory)?;
            let source = &with_own_files(host, source, &command.server).await;
            saving::save_if_needed(host, source, &command.server, dialer_for).await?;
            // The server goes first. The priority may already be as low as it can be.
            let _ = rustix::process::nice(NICENESS);
            // The link may come back while the files, which were opened before, are copied.
            let cut_off = cut_off_since(host.disk(), source).await;
            let made =
                back_up(repository, &on_machine(source, machine)?, pace).await.map_err(advise_pruning)?;
            drop(lock);
            notes::note_backup(&source.directory, &made.name);
            printer.print(&Report::Made(&made, Some(source)));
            if let Some(since) = cut_off {
                printer.print(&Report::CutOff { since, now: made.summary.made });
                // The backup is kept, since the primary may be lost. But it must not count as current, or displace others.
                return Ok(FAILED);
            }
            apply_keep(*keep, &made).await?;
        }
        Task::BackUpCluster { node, keep, is_new_dataset } => {
            let made = back_up_cluster(repository, &*dial(node)?, *is_new_dataset, pace)
                .await
                .map_err(advise_pruning)?;
            printer.print(&Report::Made(&made, None));
            apply_keep(*keep, &made).await?;
        }
        Task::Follow { source, options } => {
            let source = &with_own_files(host, source, &command.server).await;
            keep_following(repository, &on_machine(source, machine)?, *options, pace, printer).await?;
        }
        Task::Prune { keep, .. } => {
            expect_backups(target, names_in(repository).await?.len())?;
            if command.is_dry_run {
                printer.print(&Report::WouldPrune(&plan_pruning(repository, *keep).await?));
            } else {
                printer.print(&Report::Pruned(prune(repository, *keep).await?));
            }
        }
        Task::RestoreCluster { node, request } if command.is_dry_run => {
            let planned = plan_cluster_restore(repository, &*dial(node)?, request).await?;
            printer.print(&Report::WouldRestoreCluster(&planned));
        }
        Task::RestoreCluster { node, request } => {
            let dialer = dial(node)?;
            let restored = if is_of_one_server(repository, request).await? {
                let scratch = tempfile::tempdir().about("a temporary directory")?;
                spread_over_cluster(repository, &*dialer, request, &scratch.path().to_string_lossy(), pace)
                    .await?
            } else {
                restore_cluster(repository, &*dialer, request, pace).await?
            };
            printer.print(&Report::RestoredCluster(&restored));
        }
        Task::Restore { directory, request, .. } if command.is_dry_run => {
            let restored = &plan_restore(repository, directory, request).await?;
            printer.print(&Report::WouldRestore { restored, directory, request });
        }
        Task::Restore { directory, request, counts_keys } => {
            let restored = &restore(repository, directory, request, pace).await?;
            // The count takes as long as the start of a server, for which the operator need not wait.
            printer.print(&Report::Restored { restored, directory, request });
            if *counts_keys {
                let limit_bytes = platform::memory_limit_bytes();
                let keys = count_keys(host, directory, restored, &|| check_memory(limit_bytes)).await;
                printer.print(&Report::Counted(&keys));
            }
        }
        Task::List => {
            let listed = list(repository).await?;
            expect_backups(target, listed.len())?;
            printer.print(&Report::Listed(&listed));
            return Ok(status(listed.iter().all(|listed| listed.content.is_ok())));
        }
        Task::Verify => {
            let verified = verify(repository, pace).await?;
            expect_backups(target, verified.len())?;
            printer.print(&Report::Verified(&verified));
            return Ok(status(verified.iter().all(|verified| verified.result.is_ok())));
        }
    }
    Ok(DONE)
}

/// The source with the names that its server has taken, if it shares its directory with another one.
async fn with_own_files(host: &RealHost, source: &Source, server: &Server) -> Source {
    let config = with_names_in_use(host.disk(), server.config.clone()).await;
    let Source { manifest, snapshot, nodes_conf, .. } = Source::of(&config, None);
    Source { manifest, snapshot, nodes_conf, ..source.clone() }
}

/// The source with the name of its server.
fn on_machine(source: &Source, machine: &str) -> Result<Source> {
    let directory = std::fs::canonicalize(&source.directory).about(&source.directory)?;
    Ok(Source { server: format!("{machine}:{}", directory.display()), ..source.clone() })
}

fn check_memory(limit_bytes: Option<u64>) -> std::result::Result<(), String> {
    match platform::resident_bytes().zip(limit_bytes) {
        Some((resident, limit)) if resident > limit / COUNTING_MEMORY_DIVISOR => {
            Err("that would take more than a quarter of the memory".to_owned())
        }
        _ => Ok(()),
    }
}

#[allow(clippy::disallowed_methods, reason = "the key is in a file of the user, outside the target")]
fn read_key(path: &str) -> Result<Key> {
    let text = std::fs::read(path).and_then(|file| decode_string(&file)).about(path)?;
    Key::parse(&text).ok_or_else(|| {
        BackupError::Failed(format!(
            "{path} is no key: it needs 64 hexadecimal digits, as 'openssl rand -hex 32' prints them"
        ))
    })
}

/// Without this, a mistyped target would look like one in which all is well.
fn expect_backups(target: &dyn Target, count: usize) -> Result<()> {
    let none = || BackupError::NotThere(format!("{}: there is no backup here", target.name()));
    if count == 0 { Err(none()) } else { Ok(()) }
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
