//! What the commands print. Results go to standard output, the progress to a terminal's standard error.

use std::io::Write;

use squall_clock::Nanos;

use super::time::text;
use crate::choice::{RestorePoint, RestoreRequest};
use crate::cluster::RestoredCluster;
use crate::index::Span;
use crate::list::Listed;
use crate::make::Made;
use crate::order::{PassedOver, Reason};
use crate::origin::Origin;
use crate::pace::Progress;
use crate::restore::Restored;
use crate::retention::Removed;
use crate::source::Source;
use crate::standing::Timeline;
use crate::summary::Summary;
use crate::verify::Verified;

/// A short operation shows no progress.
const QUIET: Nanos = Nanos::from_secs(2);

/// True if something was shown.
pub fn show_progress(progress: &Progress) -> bool {
    let Progress { done_bytes, total_bytes, elapsed } = *progress;
    if elapsed < QUIET {
        return false;
    }
    let percent = done_bytes * 100 / total_bytes.max(1);
    let rate = u128::from(done_bytes) * 1_000_000_000 / u128::from(elapsed.0.max(1));
    let rate = size(u64::try_from(rate).unwrap_or(u64::MAX));
    eprint!("\r{percent} % of {}, {rate} a second   ", size(total_bytes));
    true
}

pub fn clear_progress(shown: bool) {
    if shown {
        eprint!("\r{:60}\r", "");
    }
}

pub fn made(made: &Made, source: &Source) {
    let all = size(made.summary.bytes);
    say(&format!(
        "Backup {}: {all}, of which {} are new after compression.",
        made.name,
        size(made.written_bytes)
    ));
    match made.summary.spans.as_slice() {
        _ if !made.has_log => say(&format!(
            "It is {} as it was last saved. Only a server with 'appendonly yes' can be restored to a second. If \
             it has that, name its configuration file: there is no {} in use.",
            source.snapshot, source.manifest
        )),
        [] if made.summary.standing.is_primary == Some(false) => {
            say("It can be restored to its end. It is of a replica, so its seconds need --accept-replica.")
        }
        [] => match made.begins {
            Some(begins) => say(&format!(
                "It can be restored to its end. Later backups will have the seconds from {} on.",
                text(begins)
            )),
            None => say(
                "It can be restored to its end only: 'aof-timestamp-enabled yes' adds the seconds before it.",
            ),
        },
        spans => say(&format!("It can be restored to its end, or to a second: {}.", spans_text(spans))),
    }
    standing(made);
}

/// What an operator has to know about a backup among the others.
pub fn standing(made: &Made) {
    if made.begins_timeline {
        say(&format!("It begins {}.", timeline_text(&made.summary.standing.timeline)));
    }
    if let Some(passed_over) = &made.passed_over {
        say(&format!("It does not count as the newest state. It is {passed_over}."));
        if !matches!(passed_over.reason, Reason::FewerWrites | Reason::NoDataset) {
            say("If this server has the data that counts, back it up once with --new-timeline.");
        }
    }
    if let Some((from, until)) = made.gap {
        say(&format!(
            "This server's backups lack the seconds from {} to {}. If it was a running primary then, the log was rewritten \
             in between: raise 'aof-history-max-size'.",
            text(from),
            text(until)
        ));
    }
}

pub fn made_of_cluster(made: &Made) {
    say(&format!("Backup {}: {}, with all shards at one moment.", made.name, size(made.summary.bytes)));
    standing(made);
}

pub fn restored_cluster(restored: &RestoredCluster) {
    let RestoredCluster { backup, keys, expired_keys, kept_keys, shards } = restored;
    let into = if *shards == 1 { "1 shard".to_owned() } else { format!("{shards} shards") };
    say(&format!("Restored {keys} keys from backup {backup} into {into}."));
    if *expired_keys > 0 {
        say(&format!("Left out: {expired_keys} keys that have expired since. --keep-expired keeps them."));
    }
    kept(*kept_keys);
}

fn kept(keys: u64) {
    if keys > 0 {
        say(&format!(
            "Kept {keys} keys that have expired since, in whole or in part. What had expired has no time to live now."
        ));
    }
}

pub fn removed(removed: &Removed) {
    if removed.backups > 0 {
        let noun = if removed.backups == 1 { "backup" } else { "backups" };
        say(&format!("Removed {} old {noun}, {}.", removed.backups, size(removed.bytes)));
    }
}

pub fn list(listed: &[Listed]) {
    say(&format!("{:40} {:>9}  {}", "backup", "size", "seconds that it can restore, besides its end"));
    let mut shown_origin = &Origin::default();
    let mut shown_timeline = Timeline::default().number;
    for Listed { name, content, passed_over, .. } in listed {
        let summary = match content {
            Ok(summary) => summary,
            Err(error) => {
                say(&format!("{name:40} {:>9}  {error}", "DAMAGED"));
                continue;
            }
        };
        if summary.origin != *shown_origin {
            shown_origin = &summary.origin;
            say(&format!("of {shown_origin}:"));
        }
        if summary.standing.timeline.number != shown_timeline {
            shown_timeline = summary.standing.timeline.number;
            say(&format!("on {}:", timeline_text(&summary.standing.timeline)));
        }
        say(&format!(
            "{name:40} {:>9}  {}{}",
            size(summary.bytes),
            spans_text(&summary.spans),
            remarks(summary, passed_over.as_ref())
        ));
    }
}

fn remarks(summary: &Summary, passed_over: Option<&PassedOver>) -> String {
    let mut remarks = String::new();
    if !summary.replica_spans.is_empty() {
        remarks += &format!("; with --accept-replica {}", spans_text(&summary.replica_spans));
    }
    if let Some(passed_over) = passed_over {
        remarks += &format!("; {passed_over}");
    }
    remarks
}

fn timeline_text(timeline: &Timeline) -> String {
    match &timeline.branch {
        Some(branch) => format!(
            "timeline {}, which has left timeline {} after {}",
            timeline.number,
            branch.parent,
            text(branch.shared_until)
        ),
        None => format!("timeline {}", timeline.number),
    }
}

pub fn verified(verified: &[Verified]) {
    for Verified { name, result } in verified {
        match result {
            Ok(()) => say(&format!("{name} whole")),
            Err(error) => say(&format!("{name} DAMAGED: {error}")),
        }
    }
}

pub fn restored(restored: &Restored, directory: &str, request: &RestoreRequest) {
    let what = match restored.second {
        Some(second) if restored.is_of_replica => {
            format!("what a replica had at the end of {}", text(second))
        }
        Some(second) => format!("the state at the end of {}", text(second)),
        None if request.before_flush => "the state before the last flush".to_owned(),
        None if request.point == RestorePoint::Newest => "the newest state".to_owned(),
        None => "the last state".to_owned(),
    };
    let Restored { backup, timeline, left_out, .. } = restored;
    say(&format!("Restored {what} from backup {backup}, on timeline {timeline}: {}.", size(restored.bytes)));
    let noun = if left_out.commands == 1 { "write" } else { "writes" };
    if left_out.commands == 0 {
        say("Left out: nothing of this backup.");
    } else if left_out.newest == 0 {
        say(&format!("Left out: {} later {noun} of this backup.", left_out.commands));
    } else {
        say(&format!(
            "Left out: {} later {noun} of this backup, up to {}.",
            left_out.commands,
            text(left_out.newest)
        ));
    }
    kept(restored.kept_keys);
    if restored.has_nodes_conf() {
        say(&format!("It is of {}. A new nodes.conf gives the node these slots.", restored.origin));
    } else if !restored.origin.slots.is_empty() {
        say(&format!(
            "At its end it was of {}. The node takes the slots of its keys. Assign the empty slots when all shards have \
             met: redis-cli --cluster fix",
            restored.origin
        ));
    }
    say(&format!("Start a server with it: squall-server --dir {directory}{}", file_options(restored)));
}

/// The options with which a server finds the restored files.
fn file_options(restored: &Restored) -> String {
    let mut options = String::new();
    let mut add = |name: &str, value: &str, default: &str| {
        if value != default {
            options.push_str(&format!(" --{name} {value}"));
        }
    };
    if let Some((folder, manifest)) = restored.manifest.as_ref().and_then(|path| path.split_once('/')) {
        add("appendonly", "yes", "no");
        add("appenddirname", folder, "appendonlydir");
        add("appendfilename", manifest.trim_end_matches(".manifest"), "appendonly.aof");
    }
    add("cluster-enabled", if restored.origin.slots.is_empty() { "no" } else { "yes" }, "no");
    add("threads", &restored.layout.count.to_string(), "1");
    add("dbfilename", restored.snapshot.as_deref().unwrap_or("dump.rdb"), "dump.rdb");
    options
}

fn spans_text(spans: &[Span]) -> String {
    let spans: Vec<String> =
        spans.iter().map(|(from, until)| format!("{} to {}", text(*from), text(*until))).collect();
    if spans.is_empty() { "none".to_owned() } else { spans.join(", ") }
}

pub fn say(line: &str) {
    // The reader may close the pipe early.
    let _ = writeln!(std::io::stdout(), "{line}");
}

fn size(bytes: u64) -> String {
    let units = ["B", "kB", "MB", "GB", "TB"];
    let unit = (0..units.len()).rfind(|&unit| bytes >= 1000_u64.pow(unit as u32)).unwrap_or(0);
    match unit {
        0 => format!("{bytes} B"),
        _ => format!("{:.1} {}", bytes as f64 / 1000_f64.powi(unit as i32), units[unit]),
    }
}
