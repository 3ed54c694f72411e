//! What the commands print. Results go to standard output, the progress to a terminal's standard error.

use std::io::Write;

use squall_clock::Nanos;

use super::time::text;
use crate::catalog::{Content, Listed};
use crate::cluster::RestoredCluster;
use crate::index::Span;
use crate::make::Made;
use crate::origin::Origin;
use crate::pace::Progress;
use crate::restore::Restored;
use crate::retention::Removed;
use crate::source::Source;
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
    let (all, written) = (size(made.bytes), size(made.written_bytes));
    say(&format!("Backup {}: {all}, of which {written} are new.", made.name));
    match made.spans.as_slice() {
        _ if !made.has_log => say(&format!(
            "It is {} as it was last saved. Only a server with 'appendonly yes' can be restored to a second.",
            source.snapshot
        )),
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
    if let Some((from, until)) = made.gap {
        say(&format!(
            "No backup has the seconds from {} to {}: the log was rewritten in between. Back up more often, or raise \
             'aof-history-max-size'.",
            text(from),
            text(until)
        ));
    }
}

pub fn made_of_cluster(made: &Made) {
    say(&format!("Backup {}: {}, with all shards at one moment.", made.name, size(made.bytes)));
}

pub fn restored_cluster(RestoredCluster { backup, keys, shards }: &RestoredCluster) {
    let into = if *shards == 1 { "1 shard".to_owned() } else { format!("{shards} shards") };
    say(&format!("Restored {keys} keys from backup {backup} into {into}."));
}

pub fn removed(removed: &Removed) {
    if removed.backups > 0 {
        say(&format!("Removed {} old backups, {}.", removed.backups, size(removed.bytes)));
    }
}

pub fn list(listed: &[Listed]) {
    say(&format!("{:34} {:>9}  {}", "backup", "size", "seconds that it can restore, besides its end"));
    let mut shown_origin = &Origin::default();
    for Listed { name, content } in listed {
        match content {
            Ok(Content { bytes, spans, origin }) => {
                if std::mem::replace(&mut shown_origin, origin) != origin {
                    say(&format!("of {origin}:"));
                }
                say(&format!("{name:34} {:>9}  {}", size(*bytes), spans_text(spans)));
            }
            Err(error) => say(&format!("{name:34} {:>9}  {error}", "DAMAGED")),
        }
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

pub fn restored(restored: &Restored, directory: &str, second: Option<u64>) {
    let what = match second {
        Some(second) => format!("the state at the end of {}", text(second)),
        None => "the newest state".to_owned(),
    };
    say(&format!("Restored {what} from backup {}: {}.", restored.backup, size(restored.bytes)));
    let left_out = restored.left_out;
    if left_out.commands > 0 {
        let newest = text(left_out.newest);
        say(&format!("Left out: {} later writes of this backup, up to {newest}.", left_out.commands));
    } else {
        say("Left out: nothing of this backup.");
    }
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
    add("shards", &restored.layout.count.to_string(), "1");
    let whole: Vec<String> = restored.layout.whole_databases.iter().map(usize::to_string).collect();
    add("cluster-whole-databases", &whole.join(" "), "");
    add("dbfilename", restored.snapshot.as_deref().unwrap_or("dump.rdb"), "dump.rdb");
    options
}

fn spans_text(spans: &[Span]) -> String {
    let spans: Vec<String> =
        spans.iter().map(|(from, until)| format!("{} to {}", text(*from), text(*until))).collect();
    if spans.is_empty() { "none".to_owned() } else { spans.join(", ") }
}

fn say(line: &str) {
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
