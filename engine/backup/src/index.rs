//! What a backup consists of. Its index holds this as JSON.
//!
//! A *base* is a snapshot, and the *increments* after it are the files of its *log*. With `aof-timestamp-enabled`,
//! the log has notes of the time. A *run* is a stretch in which the server has written these without a break and in
//! one role. Only the seconds of a run can be restored.

use serde::{Deserialize, Serialize};
use squall_node::check::{LogHistory, LogProgress, LogStop, LogTimes};

use crate::host::DynHost;
use crate::names::fresh_session;
use crate::origin::Origin;
use crate::standing::Standing;
use crate::users::UserFiles;

/// The format that this version writes. Formats 1 to 3 are those of one server, a cluster and a server with shards, with
/// pieces that are not compressed, and without a `standing`.
pub const FORMAT: u32 = 4;

/// Seconds since 1970, the first and the last.
pub type Span = (u64, u64);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Backup {
    pub format: u32,
    /// When it was made, in seconds since 1970.
    pub made: u64,
    /// The datasets of each shard in order of time. A shard has two if its log was rewritten since the previous
    /// backup, and its last one leads to the newest state.
    pub datasets: Vec<Dataset>,
    #[serde(default)]
    pub origin: Origin,
    /// In the backup of a cluster, which has no `datasets`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shards: Vec<Shard>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sharding: Option<Sharding>,
    #[serde(default)]
    pub standing: Standing,
    /// None in the backup of a cluster, and in one of release 0.5.0 or earlier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub users: Option<UserFiles>,
    /// Random digits that no other index has; empty in those of earlier releases. The name of an index is a hash of
    /// its content, so two processes that copy the same files at once would otherwise share a name. One of them could
    /// then remove the backup that the other has confirmed, or bring it back after retention has removed its pieces.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub nonce: String,
    /// Whether the index and all pieces are encrypted. This is not stored, but follows from how the index is
    /// stored.
    #[serde(skip)]
    pub is_encrypted: bool,
}

/// What a server with several shards has beside their folders.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Sharding {
    /// The text of shards.conf.
    pub layout: String,
    /// `dbfilename`, under which a placeholder lies.
    pub snapshot: String,
}

/// The snapshot of one primary of a cluster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Shard {
    /// Ranges with both ends included.
    pub slots: Vec<(u16, u16)>,
    /// Slots of other shards that it was importing key by key.
    pub importing: Vec<u16>,
    /// The databases that had keys shortly before the snapshot.
    pub databases: Vec<usize>,
    pub whole_databases: Vec<usize>,
    pub pieces: Vec<Piece>,
}

/// A base and the log that follows it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Dataset {
    /// The folder of the shard. It is empty for a server without `shards`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub folder: String,
    /// The manifest of the append-only file, relative to that folder. None for an RDB file alone.
    pub manifest: Option<String>,
    pub base: Option<StoredFile>,
    pub increments: Vec<StoredFile>,
    /// Everything that was written up to the end of this second is in the log, even if no later second is noted
    /// there. It is zero unless a rewrite has ended the log at a known time.
    pub complete_until: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StoredFile {
    pub name: String,
    /// The number in the manifest.
    pub sequence: u64,
    pub pieces: Vec<Piece>,
    /// Tells whether a file still begins with what was copied.
    pub mark: String,
}

/// A part of a file.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Piece {
    /// The SHA-256 of its content. In an encrypted backup it is an HMAC, so that it tells nothing about the content.
    #[serde(rename = "sha256")]
    pub id: String,
    /// Its size before compression.
    pub bytes: u64,
    /// What the log holds up to the end of this piece. None in a base, and if the log could not end here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log: Option<Log>,
}

/// A summary of a log from its start up to some place in it: the stored form of [`LogProgress`].
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Log {
    /// The number of commands other than SELECT, MULTI and EXEC.
    pub commands: u64,
    /// The latest second of the last run.
    pub newest: u64,
    /// The first second of the current run. None if the time of the last command is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<u64>,
    /// The earlier runs, except those of a replica.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub closed: Vec<Span>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub closed_as_replica: Vec<Span>,
    /// The server's role in the last run. None if the log does not say, like those of Redis.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub is_primary: Option<bool>,
    /// The number of FLUSHALL and FLUSHDB commands.
    #[serde(default)]
    pub flushes: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history: Option<History>,
}

/// The replication id and offset that a log has reached: the stored form of [`LogHistory`].
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct History {
    pub id: Option<String>,
    pub offset: Option<u64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_ids: Vec<String>,
}

impl Backup {
    /// A backup that has no files yet.
    pub fn new(host: &dyn DynHost, made: u64, origin: Origin, is_encrypted: bool) -> Backup {
        Backup {
            format: FORMAT,
            made,
            datasets: Vec::new(),
            origin,
            shards: Vec::new(),
            sharding: None,
            standing: Standing::default(),
            users: None,
            nonce: fresh_session(host),
            is_encrypted,
        }
    }

    /// The seconds that the backup can restore for all its shards, in order. With `as_replica` these are the
    /// seconds in which its server was a replica, and otherwise all the others.
    pub fn spans(&self, as_replica: bool) -> Vec<Span> {
        let of_shard = |datasets: &[Dataset]| {
            merged(datasets.iter().flat_map(|dataset| dataset.spans(as_replica)).collect())
        };
        self.by_shard().map(of_shard).reduce(|one, other| intersection(&one, &other)).unwrap_or_default()
    }

    /// The datasets of each shard.
    pub fn by_shard(&self) -> impl Iterator<Item = &[Dataset]> {
        self.datasets.chunk_by(|one, other| one.folder == other.folder)
    }

    /// For each shard, the dataset that leads to its newest state.
    pub fn last_datasets(&self) -> impl Iterator<Item = &Dataset> {
        self.by_shard().filter_map(<[Dataset]>::last)
    }

    /// For each shard, the last dataset that has the second. None unless all shards have it.
    pub fn datasets_at(&self, second: u64, as_replica: bool) -> Option<Vec<Dataset>> {
        let has_second = |dataset: &&Dataset| span_around(&dataset.spans(as_replica), second).is_some();
        self.by_shard().map(|datasets| datasets.iter().rfind(has_second).cloned()).collect()
    }

    /// The first second from which on the times in a primary's log are known.
    pub fn begins(&self) -> Option<u64> {
        let begin = |dataset: &Dataset| {
            let times = LogProgress::from(dataset.log()).times;
            let open = times.since.filter(|_| !times.is_replica());
            times.closed.first().map(|span| span.0).or(open)
        };
        let of_shards: Option<Vec<u64>> = self.by_shard().map(|all| all.iter().find_map(begin)).collect();
        // A restore needs the second in every shard, so the shard that begins last decides.
        of_shards?.into_iter().max()
    }

    /// The size of all its files.
    pub fn bytes(&self) -> u64 {
        self.pieces().map(|piece| piece.bytes).sum()
    }

    pub fn pieces(&self) -> impl Iterator<Item = &Piece> {
        let of_files = self.datasets.iter().flat_map(Dataset::files).flat_map(|file| &file.pieces);
        of_files.chain(self.shards.iter().flat_map(|shard| &shard.pieces))
    }

    /// The names of all files and folders that a restore takes from the index.
    pub fn paths(&self) -> impl Iterator<Item = &String> {
        let of_datasets = self.datasets.iter().flat_map(|dataset| {
            dataset.files().map(|file| &file.name).chain(&dataset.manifest).chain([&dataset.folder])
        });
        let of_users = self.users.iter().flat_map(UserFiles::all).map(|file| &file.name);
        of_datasets.chain(of_users).chain(self.sharding.iter().map(|sharding| &sharding.snapshot))
    }
}

impl Dataset {
    pub fn files(&self) -> impl Iterator<Item = &StoredFile> {
        self.base.iter().chain(&self.increments)
    }

    /// What its log holds.
    pub fn log(&self) -> Log {
        log_through(&self.increments)
    }

    pub fn spans(&self, as_replica: bool) -> Vec<Span> {
        LogProgress::from(self.log()).times.spans(self.complete_until, as_replica)
    }
}

impl StoredFile {
    pub fn bytes(&self) -> u64 {
        self.pieces.iter().map(|piece| piece.bytes).sum()
    }
}

impl Piece {
    /// Whether the log goes beyond a stop by the end of this piece.
    pub fn passes(&self, stop: LogStop) -> bool {
        self.log.clone().is_some_and(|log| stop.is_within(&log.into()))
    }
}

impl From<Log> for LogProgress {
    fn from(log: Log) -> LogProgress {
        let Log { commands, newest, since, closed, closed_as_replica, is_primary, flushes, history } = log;
        LogProgress {
            commands,
            flushes,
            times: LogTimes { newest, since, is_primary, closed, closed_as_replica },
            history: history.map(|History { id, offset, earlier_ids }| LogHistory {
                id,
                offset,
                earlier_ids,
            }),
        }
    }
}

impl From<&LogProgress> for Log {
    fn from(progress: &LogProgress) -> Log {
        let LogProgress { commands, flushes, times, history } = progress.clone();
        let LogTimes { newest, since, is_primary, closed, closed_as_replica } = times;
        let history =
            history.map(|LogHistory { id, offset, earlier_ids }| History { id, offset, earlier_ids });
        Log { commands, newest, since, closed, closed_as_replica, is_primary, flushes, history }
    }
}

/// What a log holds that consists of these increments.
pub fn log_through(increments: &[StoredFile]) -> Log {
    let last = increments.iter().rev().find_map(|file| file.pieces.last());
    last.and_then(|piece| piece.log.clone()).unwrap_or_default()
}

pub fn span_around(spans: &[Span], second: u64) -> Option<Span> {
    spans.iter().copied().find(|(from, until)| (*from..=*until).contains(&second))
}

fn intersection(one: &[Span], other: &[Span]) -> Vec<Span> {
    let overlaps = one.iter().flat_map(|a| other.iter().map(|b| (a.0.max(b.0), a.1.min(b.1))));
    overlaps.filter(|(from, until)| from <= until).collect()
}

/// Sorts spans, and joins those that overlap or touch.
pub fn merged(mut spans: Vec<Span>) -> Vec<Span> {
    spans.sort_unstable();
    let mut joined: Vec<Span> = Vec::new();
    for (from, until) in spans {
        match joined.last_mut().filter(|last| from <= last.1.saturating_add(1)) {
            Some(last) => last.1 = last.1.max(until),
            None => joined.push((from, until)),
        }
    }
    joined
}
