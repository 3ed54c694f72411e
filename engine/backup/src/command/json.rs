//! `--json`: each report as one object. The fields are part of the stable interface, and `docs/backup-reference.md` lists
//! them.

use serde_json::{Value, json};

use super::report::Report;
use crate::error::BackupError;
use crate::list::Listed;
use crate::restore::{Flushes, Restored};
use crate::summary::Summary;
use crate::verify::Verified;

pub(super) fn of(report: &Report<'_>) -> Value {
    let (event, mut object) = match report {
        Report::Made(made, _) => {
            let mut object = of_summary(&made.summary);
            object["name"] = json!(made.name);
            object["written_bytes"] = json!(made.written_bytes);
            object["gap"] = json!(made.gap);
            object["passed_over"] = json!(made.passed_over);
            ("backup", object)
        }
        Report::CutOff { since, now } => {
            ("cut_off", json!({ "since": since, "age_seconds": now.saturating_sub(*since) }))
        }
        Report::Removed(removed) | Report::Pruned(removed) => (
            "removed",
            json!({ "backups": removed.backups, "pieces": removed.pieces, "bytes": removed.bytes }),
        ),
        Report::WouldPrune(names) => ("would_remove", json!({ "names": names })),
        Report::Listed(listed) => {
            ("list", json!({ "backups": Vec::from_iter(listed.iter().map(of_listed)) }))
        }
        Report::Verified(verified) => {
            ("verified", json!({ "backups": Vec::from_iter(verified.iter().map(of_verified)) }))
        }
        Report::Restored { restored, .. } => {
            let mut object = of_restore(restored);
            object["left_out_writes"] = json!(restored.left_out.commands);
            object["kept_keys"] = json!(restored.kept_keys);
            ("restored", object)
        }
        Report::WouldRestore { restored, .. } => ("would_restore", of_restore(restored)),
        Report::Counted(keys) => {
            ("counted", json!({ "keys": keys.as_ref().ok(), "error": keys.as_ref().err() }))
        }
        Report::RestoredCluster(restored) => {
            let object = json!({
                "backup": restored.backup,
                "shards": restored.shards,
                "keys": restored.keys,
                "expired_keys": restored.expired_keys,
                "kept_keys": restored.kept_keys,
            });
            ("restored", object)
        }
        Report::WouldRestoreCluster(planned) => {
            ("would_restore", json!({ "backup": planned.backup, "shards": planned.shards }))
        }
        Report::Retrying(error) => ("retrying", of_error(error)),
        Report::Recovered => ("recovered", json!({})),
        Report::Stopping => ("stopping", json!({})),
        Report::Stopped => ("stopped", json!({})),
        Report::Failed(error) => ("failed", of_error(error)),
    };
    object["event"] = json!(event);
    object
}

fn of_summary(summary: &Summary) -> Value {
    json!({
        "time": summary.made,
        "bytes": summary.bytes,
        "server": Some(&summary.standing.server).filter(|server| !server.is_empty()),
        "dataset": summary.origin.dataset_ids.first(),
        "slots": summary.origin.slots,
        "cluster": summary.is_of_cluster,
        "encrypted": summary.is_encrypted,
        "timeline": summary.standing.timeline.number,
        "seconds": summary.spans,
        "replica_seconds": summary.replica_spans,
    })
}

fn of_listed(listed: &Listed) -> Value {
    let mut object = listed.content.as_ref().map_or_else(of_error, of_summary);
    object["name"] = json!(listed.name);
    object["newest"] = json!(listed.is_newest);
    object["passed_over"] = json!(listed.passed_over);
    object
}

fn of_verified(verified: &Verified) -> Value {
    let error = verified.result.as_ref().err().map(BackupError::to_string);
    json!({ "name": verified.name, "whole": error.is_none(), "error": error })
}

fn of_restore(restored: &Restored) -> Value {
    json!({
        "backup": restored.backup,
        "timeline": restored.timeline,
        "second": restored.second,
        "of_replica": restored.is_of_replica,
        "bytes": restored.bytes,
        "appendonly": restored.manifest.is_some(),
        "user_files": restored.users.as_ref().map(|users| Vec::from_iter(users.all().map(|file| &file.name))),
        "flushes": restored.flushes.as_ref().map(of_flushes),
        "alternatives": restored.alternatives,
    })
}

fn of_flushes(flushes: &Flushes) -> Vec<Value> {
    let objects = flushes.all.iter().enumerate().map(|(place, flush)| {
        json!({
            "number": place + 1,
            "chosen": place == flushes.chosen,
            "database": flush.database,
            "second": flush.second,
            "writes_before": flush.writes_before,
        })
    });
    objects.collect()
}

fn of_error(error: &BackupError) -> Value {
    json!({ "error": error.to_string() })
}
