//! What the commands print. Results go to standard output, and errors to standard error.

use std::io::Write;

use super::report::Report;
use super::time::text;
use crate::choice::{RestorePoint, RestoreRequest};
use crate::cluster::RestoredCluster;
use crate::index::Span;
use crate::list::Listed;
use crate::make::Made;
use crate::order::{PassedOver, Reason};
use crate::origin::Origin;
use crate::restore::{Flushes, Restored};
use crate::retention::Removed;
use crate::source::Source;
use crate::standing::Timeline;
use crate::summary::Summary;
use crate::verify::Verified;

/// Of the flushes of a log, so many are shown on each side of the chosen one.
const SHOWN_FLUSHES: usize = 5;

pub(super) fn print(report: &Report<'_>) {
    match *report {
        Report::Made(backup, Some(source)) => made(backup, source),
        Report::Made(backup, None) => made_of_cluster(backup),
        Report::CutOff { since, now } => eprintln!(
            "This replica has had no link to its primary since {}. The state in the backup is at least {} old, and \
             lacks the primary's later writes.",
            text(since),
            counted(now.saturating_sub(since), "second")
        ),
        Report::Removed(Removed { backups: 0, .. }) => {}
        Report::Removed(removed) | Report::Pruned(removed) => {
            say(&format!(
                "Removed {}, {}.",
                counted(removed.backups as u64, "old backup"),
                size(removed.bytes)
            ));
        }
        Report::WouldPrune(names) => {
            say(&format!("Would remove {}.", counted(names.len() as u64, "old backup")));
            names.iter().for_each(|name| say(name));
        }
        Report::Listed(listed) => list(listed),
        Report::Verified(results) => verified(results),
        Report::Restored { restored: result, directory, request } => restored(result, directory, request),
        Report::WouldRestore { restored, directory, request } => {
            let state = state_text(restored, request);
            say(&format!("Would restore {state}: at most {}, into {directory}.", size(restored.bytes)));
            other_choices(restored);
        }
        Report::Counted(Ok(0)) => {
            say("It has NO KEYS. --list-backups shows other backups, and --before-flush undoes a flush.")
        }
        Report::Counted(Ok(keys)) => say(&format!("It has {}.", counted(*keys, "key"))),
        Report::Counted(Err(why)) => {
            say(&format!("Its keys were not counted: {why}. A server shows them in INFO keyspace."));
        }
        Report::RestoredCluster(restored) => restored_cluster(restored),
        Report::WouldRestoreCluster(planned) => {
            let shards = counted(planned.shards as u64, "shard");
            say(&format!("Would restore backup {} into {shards}.", planned.backup));
        }
        Report::Retrying(error) => eprintln!("{error}. Trying again."),
        Report::Recovered => say("The log is shipped again."),
        Report::Stopping => say("Shipping the last writes. Another signal ends this process at once."),
        Report::Stopped => say("All writes are shipped."),
        Report::Failed(error) => eprintln!("{error}"),
    }
}

fn made(made: &Made, source: &Source) {
    let all = size(made.summary.bytes);
    say(&format!(
        "Backup {}: {all}, of which {} are new after compression.",
        made.name,
        size(made.written_bytes)
    ));
    match made.summary.spans.as_slice() {
        _ if !made.has_log => say(&format!(
            "It is {} as it was last saved{}. Only a server with 'appendonly yes' can be restored to a second. If \
             it has that, name its configuration file: there is no {} in use.",
            source.snapshot,
            saved_at(&made.summary),
            source.manifest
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

fn saved_at(summary: &Summary) -> String {
    match summary.standing.written {
        0 => String::new(),
        second => format!(", at {}", text(second)),
    }
}

/// What an operator has to know about a backup among the others.
fn standing(made: &Made) {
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

fn made_of_cluster(made: &Made) {
    say(&format!("Backup {}: {}, with all shards at one moment.", made.name, size(made.summary.bytes)));
    standing(made);
}

fn restored_cluster(restored: &RestoredCluster) {
    let RestoredCluster { backup, keys, expired_keys, kept_keys, shards } = restored;
    let into = counted(*shards as u64, "shard");
    say(&format!("Restored {keys} keys from backup {backup} into {into}."));
    if *expired_keys > 0 {
        say(&format!("Left out: {expired_keys} keys that have expired since. --keep-expired keeps them."));
    }
    kept(*kept_keys);
    say("Not restored: users and settings. This cluster keeps its own.");
}

fn kept(keys: u64) {
    if keys > 0 {
        say(&format!(
            "Kept {keys} keys that have expired since, in whole or in part. What had expired has no time to live now."
        ));
    }
}

fn list(listed: &[Listed]) {
    say(&format!("{:40} {:>9}  {}", "backup", "size", "seconds that it can restore, besides its end"));
    let mut shown_origin = String::new();
    let mut shown_timeline = Timeline::default().number;
    for Listed { name, content, passed_over, .. } in listed {
        let summary = match content {
            Ok(summary) => summary,
            Err(error) => {
                say(&format!("{name:40} {:>9}  {error}", "DAMAGED"));
                continue;
            }
        };
        // The servers of one dataset differ in ids that are not shown, such as that of a dataset which a replica has given up.
        if summary.origin != Origin::default() && summary.origin.to_string() != shown_origin {
            shown_origin = summary.origin.to_string();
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

fn verified(verified: &[Verified]) {
    for Verified { name, result } in verified {
        match result {
            Ok(()) => say(&format!("{name} whole")),
            Err(error) => say(&format!("{name} DAMAGED: {error}")),
        }
    }
}

/// Which state a restore takes, and from where.
fn state_text(restored: &Restored, request: &RestoreRequest) -> String {
    let what = match restored.second {
        Some(second) if restored.is_of_replica => {
            format!("what a replica had at the end of {}", text(second))
        }
        Some(second) => format!("the state at the end of {}", text(second)),
        None if request.before_flush => match request.flush {
            Some(number) => format!("the state before flush {number}"),
            None => "the state before the last flush".to_owned(),
        },
        None if request.point == RestorePoint::Newest => "the newest state".to_owned(),
        None => "the last state".to_owned(),
    };
    format!("{what} from backup {}, on timeline {}", restored.backup, restored.timeline)
}

/// The backups and flushes that the operator may have meant instead.
fn other_choices(restored: &Restored) {
    for (name, passed_over) in &restored.alternatives {
        let advice =
            if passed_over.reason == Reason::UnreadableIndex { "" } else { ", which --restore-to takes" };
        say(&format!("Passed over: backup {name}{advice}. It is {passed_over}."));
    }
    let Some(Flushes { all, chosen }) = restored.flushes.as_ref().filter(|it| it.all.len() > 1) else {
        return;
    };
    say(&format!("The log has {} flushes. --before-flush NUMBER chooses another one:", all.len()));
    for (place, flush) in all.iter().enumerate().filter(|(place, _)| place.abs_diff(*chosen) <= SHOWN_FLUSHES)
    {
        let command = flush.database.map_or("FLUSHALL".to_owned(), |db| format!("FLUSHDB of database {db}"));
        let time = flush.second.map(|second| format!(" at {}", text(second))).unwrap_or_default();
        let writes = counted(flush.writes_before, "write");
        let mark = if place == *chosen { " (chosen)" } else { "" };
        say(&format!("{:>4}  {command}{time}, after {writes}{mark}", place + 1));
    }
}

fn restored(restored: &Restored, directory: &str, request: &RestoreRequest) {
    say(&format!("Restored {}: {}.", state_text(restored, request), size(restored.bytes)));
    let left_out = restored.left_out;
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
    users(restored);
    kept(restored.kept_keys);
    other_choices(restored);
    if restored.has_nodes_conf() {
        say(&format!("It is of {}. A new nodes.conf gives the node these slots.", restored.origin));
    } else if !restored.origin.slots.is_empty() {
        say(&format!(
            "At its end it was of {}. The node takes the slots of its keys. Assign the empty slots when all shards have \
             met: redis-cli --cluster fix",
            restored.origin
        ));
    }
    if restored.manifest.is_some() {
        say(
            "Keep your other settings. Without 'aof-timestamp-enabled yes', later writes cannot be restored to a second.",
        );
    }
    say(&format!("Start a server with it: squall-server --dir {directory}{}", file_options(restored)));
}

/// What decides who may read the restored data.
fn users(restored: &Restored) {
    let Some(users) = &restored.users else {
        return say(
            "Not in this backup: the configuration, the ACL file and the shared settings, and so no user or password.",
        );
    };
    if let Some(file) = &users.acl_file {
        say(&format!("The users of 'aclfile' are in {}, as they were when the backup was made.", file.name));
    }
    if let Some(file) = &users.shared_settings {
        say(&format!(
            "The shared settings are in {}, as they were when the backup was made. Their users and passwords win over \
             those of the configuration.",
            file.name
        ));
    }
    say("Not in any backup: the configuration, with its 'requirepass' and its 'user' lines.");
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
    if let Some(file) = restored.users.as_ref().and_then(|users| users.acl_file.as_ref()) {
        add("aclfile", &file.name, "");
    }
    if let Some(file) = restored.users.as_ref().and_then(|users| users.shared_settings.as_ref()) {
        add("shared-settings-file", &file.name, "shared-settings.dat");
        add("proxy-port", "PORT", "");
    }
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

fn counted(count: u64, noun: &str) -> String {
    if count == 1 { format!("1 {noun}") } else { format!("{count} {noun}s") }
}

fn size(bytes: u64) -> String {
    let units = ["B", "kB", "MB", "GB", "TB"];
    let unit = (0..units.len()).rfind(|&unit| bytes >= 1000_u64.pow(unit as u32)).unwrap_or(0);
    match unit {
        0 => format!("{bytes} B"),
        _ => format!("{:.1} {}", bytes as f64 / 1000_f64.powi(unit as i32), units[unit]),
    }
}
