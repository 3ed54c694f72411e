//! What a backup consists of, as JSON. The name of an index is the time of the backup and the beginning of the
//! SHA-256 of its text: `20261220T140305Z-0123456789abcdef`.

use jiff::Timestamp;
use ring::digest::{Context, SHA256};
use serde::{Deserialize, Serialize};
use squall_node::check::{LogProgress, Timeline};

use crate::error::{BackupError, Result};
use crate::origin::Origin;

/// The formats that this version writes. Earlier releases would take the backup of a cluster for an empty one, and
/// restore only one shard of a server.
const FORMAT: u32 = 1;
const CLUSTER_FORMAT: u32 = 2;
const SHARDED_FORMAT: u32 = 3;
/// Hexadecimal digits of the hash in a name.
const HASH_DIGITS: usize = 16;
/// Hashing this takes about 0.1 ms.
const HASH_STEP_BYTES: usize = 128 << 10;

/// Seconds since 1970, the first and the last.
pub type Span = (u64, u64);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Backup {
    pub format: u32,
    /// When it was made, in seconds since 1970.
    pub made: u64,
    /// For each shard in order of time. Its last one leads to the newest state.
    pub datasets: Vec<Dataset>,
    #[serde(default)]
    pub origin: Origin,
    /// In the backup of a cluster, which has no `datasets`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shards: Vec<Shard>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sharding: Option<Sharding>,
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
    /// Those that had keys shortly before.
    pub databases: Vec<usize>,
    pub whole_databases: Vec<usize>,
    pub pieces: Vec<Piece>,
}

/// A base and the log that follows it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Dataset {
    /// That of its shard. Empty at a server that has one.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub folder: String,
    /// The manifest of the append-only file, relative to that folder. None for an RDB file alone.
    pub manifest: Option<String>,
    pub base: Option<StoredFile>,
    pub increments: Vec<StoredFile>,
    /// Everything that was written up to the end of this second is in the log.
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

/// A part of a file. Its name in the target is its hash.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Piece {
    pub sha256: String,
    pub bytes: u64,
    /// What the log holds up to the end of this piece. None in a base, and if the log could not end here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log: Option<Log>,
}

/// `LogProgress`, as it is stored.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Log {
    pub commands: u64,
    pub newest: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<u64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub closed: Vec<Span>,
}

impl Backup {
    pub fn new(made: u64, datasets: Vec<Dataset>, origin: Origin, sharding: Option<Sharding>) -> Backup {
        let format = if sharding.is_some() { SHARDED_FORMAT } else { FORMAT };
        Backup { format, made, datasets, origin, shards: Vec::new(), sharding }
    }

    pub fn of_cluster(made: u64, shards: Vec<Shard>, origin: Origin) -> Backup {
        Backup { format: CLUSTER_FORMAT, made, datasets: Vec::new(), origin, shards, sharding: None }
    }

    /// The name and the text of the index.
    pub fn render(&self) -> (String, Vec<u8>) {
        let text = serde_json::to_vec(self).expect("these types have a form in JSON");
        let seconds = i64::try_from(self.made).unwrap_or(i64::MAX);
        let at = Timestamp::from_second(seconds).unwrap_or(Timestamp::MAX).strftime("%Y%m%dT%H%M%SZ");
        (format!("{at}-{}", &hash(&text)[..HASH_DIGITS]), text)
    }

    pub fn parse(name: &str, text: &[u8]) -> Result<Backup> {
        let complain = |what: &str| BackupError::Damaged(format!("backup {name}: {what}"));
        let hash = hash(text);
        if name.rsplit('-').next() != Some(&hash[..HASH_DIGITS]) {
            return Err(complain("its index is not the one that was written"));
        }
        let backup: Backup =
            serde_json::from_slice(text).map_err(|error| complain(&format!("its index: {error}")))?;
        match backup.format {
            1..=SHARDED_FORMAT => Ok(backup),
            newer => Err(complain(&format!("its format {newer} needs a newer version of this program"))),
        }
    }

    /// All seconds that it can restore, in order.
    pub fn spans(&self) -> Vec<Span> {
        let of_shard = |datasets: &[Dataset]| {
            let mut spans: Vec<Span> = datasets.iter().flat_map(Dataset::spans).collect();
            spans.sort_unstable();
            merged(spans)
        };
        self.by_shard().map(of_shard).reduce(|one, other| intersection(&one, &other)).unwrap_or_default()
    }

    fn by_shard(&self) -> impl Iterator<Item = &[Dataset]> {
        self.datasets.chunk_by(|one, other| one.folder == other.folder)
    }

    /// This backup with one dataset for each shard: the last one that has the second, if all shards have it.
    pub(crate) fn at(&self, second: Option<u64>) -> Option<Backup> {
        let has = |dataset: &&Dataset| {
            second.is_none_or(|second| dataset.spans().iter().any(|span| (span.0..=span.1).contains(&second)))
        };
        let datasets: Vec<_> =
            self.by_shard().map(|all| all.iter().rfind(has).cloned()).collect::<Option<_>>()?;
        (!datasets.is_empty())
            .then(|| Backup::new(self.made, datasets, self.origin.clone(), self.sharding.clone()))
    }

    /// The first second from which on the times in a log are known.
    pub fn begins(&self) -> Option<u64> {
        let begin = |dataset: &Dataset| {
            let log = dataset.log();
            log.closed.first().map(|span| span.0).or(log.since)
        };
        let of_shards: Option<Vec<u64>> = self.by_shard().map(|all| all.iter().find_map(begin)).collect();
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
}

impl Dataset {
    pub fn files(&self) -> impl Iterator<Item = &StoredFile> {
        self.base.iter().chain(&self.increments)
    }

    /// What its log holds.
    pub fn log(&self) -> Log {
        let last = self.increments.iter().rev().find_map(|file| file.pieces.last());
        last.and_then(|piece| piece.log.clone()).unwrap_or_default()
    }

    pub fn spans(&self) -> Vec<Span> {
        LogProgress::from(self.log()).timeline.spans(self.complete_until)
    }
}

impl StoredFile {
    pub fn bytes(&self) -> u64 {
        self.pieces.iter().map(|piece| piece.bytes).sum()
    }
}

impl From<Log> for LogProgress {
    fn from(log: Log) -> LogProgress {
        let Log { commands, newest, since, closed } = log;
        LogProgress { commands, timeline: Timeline { newest, since, closed } }
    }
}

impl From<&LogProgress> for Log {
    fn from(progress: &LogProgress) -> Log {
        let Timeline { newest, since, closed } = progress.timeline.clone();
        Log { commands: progress.commands, newest, since, closed }
    }
}

fn intersection(one: &[Span], other: &[Span]) -> Vec<Span> {
    let overlaps = one.iter().flat_map(|a| other.iter().map(|b| (a.0.max(b.0), a.1.min(b.1))));
    overlaps.filter(|(from, until)| from <= until).collect()
}

/// Joins spans that overlap or touch. They are in order.
pub fn merged(spans: Vec<Span>) -> Vec<Span> {
    let mut joined: Vec<Span> = Vec::new();
    for (from, until) in spans {
        match joined.last_mut().filter(|last| from <= last.1.saturating_add(1)) {
            Some(last) => last.1 = last.1.max(until),
            None => joined.push((from, until)),
        }
    }
    joined
}

/// SHA-256, in hexadecimal digits. It is most of what a restore does. On processors without instructions for it `ring`
/// is twice as fast as `sha2`.
pub fn hash(bytes: &[u8]) -> String {
    let mut context = Context::new(&SHA256);
    for step in bytes.chunks(HASH_STEP_BYTES) {
        context.update(step);
        // A kernel may let a process compute for 4 ms while others wait for the processor, whatever its priority.
        std::thread::yield_now();
    }
    context.finish().as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}
