//! Has a running server without a log save a snapshot before its backup. Its last one may be an hour old.

use squall_clock::Nanos;
use squall_net::real::RealHost;

use super::DialerFor;
use super::options::Server;
use crate::cluster::Link;
use crate::error::{BackupError, Result};
use crate::host::DynHost;
use crate::ownership::{Owner, lock_file_of};
use crate::source::Source;

const POLL: Nanos = Nanos::from_millis(50);
/// How long the server may be loading, or busy with another snapshot.
const BUSY_MAX: Nanos = Nanos::from_secs(600);

/// Does nothing if no server holds the snapshot's lock, or if its log has all writes.
pub(super) async fn save_if_needed(
    host: &RealHost,
    source: &Source,
    server: &Server,
    dialer_for: DialerFor,
) -> Result<()> {
    // A server that has never saved has no files to open.
    if source.open_shards(host).await.is_ok_and(|(_, shards)| shards[0].manifest.is_some()) {
        return Ok(());
    }
    let disk = host.disk();
    let lock_file = source.path_of(&lock_file_of(&source.snapshot));
    if !disk.is_locked(&lock_file).await.unwrap_or(false) {
        return Ok(());
    }
    let mut words = server.words.clone();
    let names_place = ["port", "tls-port", "unixsocket"].iter().any(|name| server.config.names(name));
    let port = Owner::read(disk, &lock_file)
        .await
        .and_then(|owner| owner.visitor.unwrap_or(owner.label).parse::<u16>().ok());
    match port {
        _ if names_place => {}
        Some(port) => words.extend(["--port".to_owned(), port.to_string()]),
        None => return Err(unsaved(source, "its port is unknown")),
    }
    let saved = async {
        let dialer = dialer_for(host, &words).map_err(BackupError::Failed)?;
        let mut link = Link::open(&*dialer, None).await?;
        let path = source.path_of(&source.snapshot);
        let before = disk.identify(&path).await.ok();
        save(host, &mut link).await?;
        if disk.identify(&path).await.ok() == before {
            return Err(link.failed(&format!("it has not replaced {path}")));
        }
        Ok(())
    };
    saved.await.map_err(|error: BackupError| unsaved(source, &error.to_string()))
}

/// A save that is under way lacks the writes since it began, so this waits for one of its own.
async fn save(host: &dyn DynHost, link: &mut Link) -> Result<()> {
    let deadline = host.now().mono + BUSY_MAX;
    while let Err(error) = link.ask(&["BGSAVE"]).await {
        let text = error.to_string();
        let is_busy = ["in progress", "Another child process", "LOADING"].iter().any(|it| text.contains(it));
        if !is_busy || host.now().mono > deadline {
            return Err(error);
        }
        host.sleep_until(host.now().mono + POLL).await;
    }
    loop {
        let info = link.info().await?;
        match (info.get("rdb_bgsave_in_progress"), info.get("rdb_last_bgsave_status")) {
            ("1", _) => host.sleep_until(host.now().mono + POLL).await,
            (_, "ok") => return Ok(()),
            _ => return Err(link.failed("the save has failed, and its log says why")),
        }
    }
}

fn unsaved(source: &Source, why: &str) -> BackupError {
    BackupError::Failed(format!(
        "the server in {} has no append-only file, and could not be made to save its latest writes: {why}. Give the \
         backup the server's configuration file, or its --port and --requirepass",
        source.directory
    ))
}
