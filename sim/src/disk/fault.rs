//! Disk faults: slow, stalled, full or read-only disks, failing operations, syncs of files or directories without
//! effect, and bit rot.

use std::fmt;
use std::io;

use bytes::Bytes;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_clock::{Mono, Nanos};

use super::default_latency;
use crate::quantity::{Rate, Size, Span};

/// The faults of one disk, in force until they are replaced. The default is a healthy disk.
#[derive(Clone, PartialEq, Debug, Default, JsonSchema, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct DiskFault {
    /// Added to the normal latency of each operation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency: Option<Span>,
    /// Added to the latency of each sync of a file or a directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sync_latency: Option<Span>,
    /// Speed of reads and writes; unlimited if missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bandwidth: Option<Rate>,
    /// Writes fail beyond this size with "no space left".
    #[serde(skip_serializing_if = "Option::is_none")]
    pub capacity: Option<Size>,
    /// Operations that fail with an I/O error.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub fails: Vec<DiskOp>,
    /// Limits `fails` to paths that contain this text.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub fails_on: String,
    /// A failing append still writes a part of its bytes.
    #[serde(skip_serializing_if = "is_false")]
    pub short_writes: bool,
    /// All writes fail.
    pub read_only: bool,
    /// All operations wait until the fault is over.
    #[serde(skip_serializing_if = "is_false")]
    pub stalled: bool,
    /// A sync succeeds, but makes nothing durable.
    pub lies_about_sync: bool,
    /// A sync of a directory succeeds, but makes no name durable.
    #[serde(skip_serializing_if = "is_false")]
    pub loses_names: bool,
    /// Appends to files whose path contains this text silently get one inverted bit.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub rots: String,
    /// What a power loss leaves of unsynced bytes.
    pub torn_tail: TornTail,
}

/// An operation of a disk.
#[allow(missing_docs, reason = "the names are those of the operations")]
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, JsonSchema, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskOp {
    Open,
    Len,
    Read,
    Append,
    Truncate,
    Sync,
    Rename,
    Remove,
    List,
    CreateDir,
    SyncDir,
}

/// What remains of unsynced bytes after a power loss.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, JsonSchema, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TornTail {
    /// One of the other variants, at random for each file.
    #[default]
    Any,
    /// No unsynced bytes remain.
    Lost,
    /// A prefix of the unsynced bytes remains.
    Prefix,
    /// A prefix remains, followed by garbage.
    Garbage,
    /// Blocks were written in any order: some remain, others hold garbage.
    Holes,
}

impl DiskFault {
    /// Whether the fault only makes writes and syncs wait or fail. The others damage data, or concern other operations.
    pub fn only_hinders_writes(&self) -> bool {
        let is_write = |op: &DiskOp| matches!(op, DiskOp::Append | DiskOp::Sync | DiskOp::SyncDir);
        let damages = self.short_writes || self.lies_about_sync || self.loses_names || !self.rots.is_empty();
        self.fails.iter().all(is_write) && !damages && self.torn_tail == TornTail::Any
    }

    /// Fails if the operation must fail.
    pub fn check_operation(&self, op: DiskOp, path: &str) -> io::Result<()> {
        if self.fails.contains(&op) && path.contains(&self.fails_on) {
            return Err(io::Error::other("Input/output error"));
        }
        let writes = !matches!(op, DiskOp::Len | DiskOp::Read | DiskOp::List | DiskOp::Open);
        if self.read_only && writes {
            return Err(io::ErrorKind::ReadOnlyFilesystem.into());
        }
        Ok(())
    }

    /// When an operation that begins now is complete, unless the disk is stalled.
    pub fn completion_time(&self, op: DiskOp, bytes: usize, now: Mono) -> Mono {
        let transfer = self.bandwidth.map_or(0, |rate| bytes as u64 * 1_000_000_000 / rate.bytes_per_second);
        let of_sync = self.sync_latency.filter(|_| matches!(op, DiskOp::Sync | DiskOp::SyncDir));
        let added = self.latency.unwrap_or_default().0 + of_sync.unwrap_or_default().0;
        now + default_latency(op) + added + Nanos(transfer)
    }

    /// How many of `bytes` fit on a disk that holds `used` bytes.
    pub fn writable_len(&self, bytes: usize, used: u64) -> usize {
        let free = self.capacity.map_or(u64::MAX, |capacity| capacity.0.saturating_sub(used));
        bytes.min(usize::try_from(free).unwrap_or(usize::MAX))
    }

    /// The data that an append stores, possibly with a flipped bit.
    pub(crate) fn with_bit_rot(&self, path: &str, data: Bytes) -> Bytes {
        if self.rots.is_empty() || !path.contains(&self.rots) || data.is_empty() {
            return data;
        }
        let mut kept = data.to_vec();
        let middle = kept.len() / 2;
        kept[middle] ^= 1;
        kept.into()
    }

    pub(crate) fn lies_about_sync(&self) -> bool {
        self.lies_about_sync
    }

    pub(crate) fn lies_about_dir_sync(&self) -> bool {
        self.lies_about_sync || self.loses_names
    }
}

fn is_false(flag: &bool) -> bool {
    !flag
}

impl fmt::Display for DiskFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let failing = || self.fails.iter().map(DiskOp::to_string).collect::<Vec<_>>().join(", ");
        let parts = [
            self.latency.map(|latency| format!("{latency} slower")),
            self.sync_latency.map(|latency| format!("syncs {latency} slower")),
            self.bandwidth.map(|rate| format!("bandwidth {rate}")),
            self.capacity.map(|capacity| format!("full at {capacity}")),
            (!self.fails.is_empty()).then(|| format!("{} fail", failing())),
            self.short_writes.then(|| "failing writes write a part".to_owned()),
            self.read_only.then(|| "read-only".to_owned()),
            self.stalled.then(|| "stands still".to_owned()),
            self.lies_about_sync.then(|| "lies about syncs".to_owned()),
            self.loses_names.then(|| "loses names".to_owned()),
            (!self.rots.is_empty()).then(|| format!("turns bits in {}", self.rots)),
        ];
        let parts: Vec<String> = parts.into_iter().flatten().collect();
        f.write_str(if parts.is_empty() { "healthy" } else { "" })?;
        f.write_str(&parts.join(", "))
    }
}

impl fmt::Display for DiskOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            DiskOp::Open => "open",
            DiskOp::Len => "len",
            DiskOp::Read => "read",
            DiskOp::Append => "append",
            DiskOp::Truncate => "truncate",
            DiskOp::Sync => "sync",
            DiskOp::Rename => "rename",
            DiskOp::Remove => "remove",
            DiskOp::List => "list",
            DiskOp::CreateDir => "create-dir",
            DiskOp::SyncDir => "sync-dir",
        })
    }
}
