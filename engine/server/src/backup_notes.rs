//! Keeps the notes in `dir` that tell a backup what it cannot see in the data files: that the append-only file is not
//! in use, and that a replica has no link to its primary.

use squall_clock::Nanos;
use squall_driver::{LogLevel, LogLine, RunningServer};
use squall_net::Host;
use squall_node::{Config, Node};

const LOADING_POLL: Nanos = Nanos::from_millis(10);
const LINK_POLL: Nanos = Nanos::from_millis(200);

/// Watches a server that has started with `config`, or its first shard.
pub(crate) async fn keep<H: Host>(
    host: H,
    running: RunningServer<H>,
    mut config: Config,
    log: impl Fn(LogLine<'_>),
) {
    // A start that fails must leave no note, because the directory may be that of a server which runs. The host
    // drops this task when the server ends.
    while !running.inspect(Node::is_ready) {
        host.sleep_until(host.now().mono + LOADING_POLL).await;
    }
    let warn = |message: String| {
        log(LogLine { at: host.now(), role: 'M', level: LogLevel::Warning, message: &message })
    };
    // A client may have switched the log on or off by now. A log that this process has used needs no note.
    config.appendonly |= running.inspect(|node| node.config().appendonly);
    if let Err(error) = squall_backup::note_whether_log_is_used(host.disk(), &config).await {
        warn(format!("Backups may take the wrong files: {error}"));
    }
    let mut cut_off_since = None;
    // An earlier process may have left a note.
    let mut may_have_note = true;
    let mut has_warned = false;
    loop {
        let noted = match (running.inspect(Node::lacks_primary), cut_off_since) {
            // A link that is back by the next look, as after a start, needs no note.
            (true, None) => {
                cut_off_since = Some(host.now().unix_seconds());
                Ok(())
            }
            (true, Some(since)) => {
                may_have_note = true;
                squall_backup::note_cut_off(host.disk(), &config, since).await
            }
            (false, _) => {
                cut_off_since = None;
                match std::mem::take(&mut may_have_note) {
                    true => squall_backup::note_not_cut_off(host.disk(), &config).await,
                    false => Ok(()),
                }
            }
        };
        if let Err(error) = noted
            && !std::mem::replace(&mut has_warned, true)
        {
            warn(format!("Backups cannot tell whether this server has a link to its primary: {error}"));
        }
        host.sleep_until(host.now().mono + LINK_POLL).await;
    }
}
