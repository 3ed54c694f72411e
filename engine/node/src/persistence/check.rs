//! `--check-rdb` and `--check-aof`: checks files for damage without a server, using the parsers that load
//! them. The caller reads the files piece by piece. [`LogReader`] and the functions at the end are for
//! backups.

use bytes::{Buf, BytesMut};
use squall_clock::Now;
use squall_cluster::{Cluster, Options, SlotSet};
use squall_group::Stored;
use squall_replication::ReplId;
use squall_store::access_clock::AccessClock;
use squall_store::rdb::{Aux, LoadOptions, Loader, Loading, NO_DATASET_ID};
use squall_store::{Keyspace, Partitioning, Slot};

use super::Mark;
pub use super::aof::SILENCE_SECONDS_MAX;
pub use super::aof::flushes::{Flush, FlushFinder};
pub use super::aof::manifest::{LogFile, Manifest, ManifestError};
pub use super::aof::reader::{
    LogCut, LogHistory, LogProgress, LogReader, LogStop, LogTimes, log_began_at, log_ended_at,
};
use super::aof::{Item, Scanned, Scanner};
pub use super::backup_status::{BACKED_UP, LAST_BACKUP_NOTE};
pub use super::expired_keys::ExpiredBetween;
pub use super::snapshot_reader::{CopiedKey, SnapshotReader, slot_in};
pub use crate::group::files::{GROUP_ENDED, resume_cluster_groups, resume_membership, stay_out_of_group};

/// The highest number of databases that a configuration allows.
pub const DATABASES_MAX: usize = 1 << 14;
const LOAD_OPTIONS: LoadOptions =
    LoadOptions { drop_expired_at: None, verify_checksum: true, access_clock: AccessClock::Off };

/// One file that is checked: an RDB file, commands, or an RDB file followed by commands.
pub struct FileCheck {
    input: BytesMut,
    content: Content,
    read_bytes: u64,
    keys: u64,
    commands: u64,
    /// The file offset of the open transaction's MULTI.
    unit: Option<u64>,
    /// The length of the prefix that holds only complete commands and transactions.
    whole_bytes: u64,
    fault: Option<String>,
}

enum Content {
    Unknown,
    Dataset {
        loader: Box<Loader>,
        entries: Box<Keyspace>,
    },
    Commands(Box<Scanner>),
    /// A complete RDB file after which nothing may follow.
    Ended,
}

/// Result of a check.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FileReport {
    pub keys: u64,
    pub commands: u64,
    pub size_bytes: u64,
    /// Length of the front part that can be loaded.
    pub whole_bytes: u64,
    /// A description of the damage that follows `whole_bytes`, if there is any.
    pub fault: Option<String>,
}

/// The kind of file to check.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FileKind {
    Rdb,
    Log,
}

impl FileCheck {
    pub fn begin(kind: FileKind) -> FileCheck {
        let content = match kind {
            FileKind::Rdb => dataset(),
            FileKind::Log => Content::Unknown,
        };
        FileCheck {
            input: BytesMut::new(),
            content,
            read_bytes: 0,
            keys: 0,
            commands: 0,
            unit: None,
            whole_bytes: 0,
            fault: None,
        }
    }

    /// Checks the next bytes of the file. Returns false once more input cannot change the result.
    pub fn take(&mut self, kind: FileKind, bytes: &[u8]) -> bool {
        self.read_bytes += bytes.len() as u64;
        if self.fault.is_none() {
            self.input.extend_from_slice(bytes);
            self.read_dataset(kind);
            self.read_commands();
        }
        self.fault.is_none()
    }

    /// Ends the check of a file whose length is `size_bytes`.
    pub fn finish(mut self, size_bytes: u64) -> FileReport {
        if self.fault.is_none() {
            self.fault = match &self.content {
                Content::Dataset { loader, .. } => Some(loader.truncated().to_string()),
                Content::Ended if !self.input.is_empty() => {
                    Some(format!("more follows the end at byte {}", self.whole_bytes))
                }
                Content::Commands(scanner) if scanner.frame_start().is_some() => {
                    Some(format!("it ends within the group of commands at byte {}", self.whole_bytes))
                }
                _ if self.whole_bytes < size_bytes => {
                    let what = if self.unit.is_some() { "transaction" } else { "command" };
                    Some(format!("it ends within the {what} at byte {}", self.whole_bytes))
                }
                _ => None,
            };
        }
        FileReport {
            keys: self.keys,
            commands: self.commands,
            size_bytes,
            whole_bytes: self.whole_bytes,
            fault: self.fault,
        }
    }

    fn read_dataset(&mut self, kind: FileKind) {
        if matches!(self.content, Content::Unknown) && self.input.len() >= b"VALKEY".len() {
            let is_rdb = self.input.starts_with(b"REDIS") || self.input.starts_with(b"VALKEY");
            self.content =
                if is_rdb { dataset() } else { Content::Commands(Box::new(Scanner::starting_at(0))) };
        }
        let Content::Dataset { loader, entries } = &mut self.content else { return };
        match loader.feed(&mut self.input, entries) {
            Ok(Loading::NeedMore) => {
                // Decoded keys are dropped at once, so that the dataset need not fit into memory.
                for db in 0..entries.databases() {
                    if !entries.db(db).is_empty() {
                        drop(entries.flush(db));
                    }
                }
            }
            Ok(Loading::Done(loaded)) => {
                self.keys = loaded.keys;
                self.whole_bytes = loader.offset();
                self.content = match kind {
                    FileKind::Rdb => Content::Ended,
                    FileKind::Log => Content::Commands(Box::new(Scanner::starting_at(loader.offset()))),
                };
            }
            Err(error) => self.fault = Some(error.to_string()),
        }
    }

    fn read_commands(&mut self) {
        let Content::Commands(scanner) = &mut self.content else { return };
        let mut passed = 0;
        loop {
            let rest = &self.input[passed..];
            match scanner.look(rest) {
                Ok(Scanned::Incomplete) => break,
                Ok(Scanned::Item { item, len }) => {
                    if item == Item::Command {
                        self.commands += 1;
                        let name = scanner.args(rest).at(0);
                        if name.eq_ignore_ascii_case(b"multi") {
                            self.unit = Some(scanner.offset());
                        } else if name.eq_ignore_ascii_case(b"exec") {
                            self.unit = None;
                        }
                    }
                    scanner.pass(item, &rest[..len]);
                    passed += len;
                    // The loader refuses a file that ends within a transaction or before a frame's checksum.
                    if self.unit.is_none() && scanner.frame_start().is_none() {
                        self.whole_bytes = scanner.offset();
                    }
                }
                Err(damage) => {
                    // A wrong checksum shows only at the end of a frame, whose commands are already counted.
                    self.whole_bytes = self.whole_bytes.min(damage.offset);
                    self.fault = Some(damage.to_string());
                    break;
                }
            }
        }
        self.input.advance(passed);
    }
}

/// The files that a manifest names, in order, or what is wrong with it.
pub fn files_of_manifest(text: &[u8]) -> Result<Vec<String>, String> {
    let manifest = Manifest::parse(text).map_err(|error| error.to_string())?;
    Ok(manifest.files().map(|file| file.name.clone()).collect())
}

/// The name of the file in which a member of a group records its votes.
pub const GROUP_CONF: &str = crate::group::FILE_NAME;

/// Returns the text of `group.conf` for a member whose data is about to be cut. Such a member has no vote until it has
/// caught up, or it could help to elect a primary that lacks acknowledged writes.
pub fn group_conf_without_vote(text: &str) -> Result<String, String> {
    Ok(Stored { is_short: true, ..text.parse()? }.render())
}

fn dataset() -> Content {
    let (loader, entries) = loader_and_keyspace();
    Content::Dataset { loader, entries }
}

/// A loader, and a keyspace with enough databases for the RDB file of any configuration.
pub(super) fn loader_and_keyspace() -> (Box<Loader>, Box<Keyspace>) {
    (Box::new(Loader::new(LOAD_OPTIONS)), Box::new(Keyspace::new(DATABASES_MAX, 0, Partitioning::ByHash)))
}

/// What a snapshot, or a base of the append-only file, says about itself.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct BaseHeader {
    /// The id of the dataset, and that of the dataset which it replaced.
    pub dataset_ids: Vec<String>,
    /// The server says that it has no dataset id, as a replica does before its first synchronisation.
    pub denies_dataset: bool,
    /// In a cluster: whether a node has created the dataset because it restarted without its shard's data.
    /// None if the file does not say how the dataset began.
    pub follows_loss: Option<bool>,
    /// The Unix second in which the file was written, or zero if that is unknown.
    pub created: u64,
    /// The replication id and offset.
    pub position: Option<(String, u64)>,
    /// The replication id of a promoted server that counts no offset, because it has no replicas.
    pub id_without_offset: Option<String>,
    /// Whether the file is a snapshot of a server that also had an append-only file in use.
    pub is_beside_log: bool,
    /// For a snapshot of a server that had switched its append-only file off: the sequence number of the first file
    /// of that log.
    pub abandoned_log: Option<u64>,
}

impl BaseHeader {
    /// Reads the first and the last bytes of the file. A base that consists of commands has its position at
    /// its end.
    pub fn read(front: &[u8], tail: &[u8]) -> BaseHeader {
        if let Some(rest) = front.strip_prefix(b"#LINEAGE:") {
            let line = rest.split(|byte| *byte == b'\r').next().unwrap_or_default();
            let header = BaseHeader::of_dataset(Some(&String::from_utf8_lossy(line)));
            let position = position_in_last_frame(tail);
            let id_without_offset = id_in_first_frame(front).filter(|_| position.is_none());
            let created = leading_annotation(front, b"#CREATED:").and_then(parse_seconds).unwrap_or(0);
            return BaseHeader { created, position, id_without_offset, ..header };
        }
        let aux = aux_in(front);
        BaseHeader {
            is_beside_log: Mark::BesideLog.of(&aux).is_some(),
            abandoned_log: Mark::AfterLog.of(&aux).and_then(|sequence| sequence.parse().ok()),
            id_without_offset: Mark::History.of(&aux).map(str::to_owned),
            created: aux.created_s,
            position: aux.replication.map(|position| (position.id, position.offset)),
            ..BaseHeader::of_dataset(aux.dataset_id.as_deref())
        }
    }

    fn of_dataset(field: Option<&str>) -> BaseHeader {
        let words = field.iter().flat_map(|text| text.split(|letter: char| !letter.is_ascii_hexdigit()));
        let ids = words.filter(|word| ReplId::parse(word.as_bytes()).is_some() && *word != NO_DATASET_ID);
        BaseHeader {
            dataset_ids: ids.map(str::to_owned).collect(),
            denies_dataset: field == Some(NO_DATASET_ID),
            follows_loss: field.iter().flat_map(|text| text.split(' ')).find_map(|word| match word {
                "restart" => Some(true),
                "first-start" => Some(false),
                _ => None,
            }),
            ..BaseHeader::default()
        }
    }
}

/// The auxiliary fields that lie within the first bytes of an RDB file.
pub(super) fn aux_in(front: &[u8]) -> Aux {
    // The header precedes all keys, so it does not matter that those of other databases are refused.
    let mut entries = Keyspace::new(1, 0, Partitioning::ByHash);
    let mut loader = Loader::new(LOAD_OPTIONS);
    match loader.feed(&mut BytesMut::from(front), &mut entries) {
        Ok(Loading::Done(loaded)) => loaded.aux,
        _ => loader.progress().aux.clone(),
    }
}

/// The value of the first annotation with this prefix, among those that precede the first command.
pub(super) fn leading_annotation<'a>(front: &'a [u8], prefix: &[u8]) -> Option<&'a [u8]> {
    let mut annotations = front.split(|byte| *byte == b'\n').take_while(|line| line.starts_with(b"#"));
    annotations.find_map(|line| line.trim_ascii_end().strip_prefix(prefix))
}

fn parse_seconds(digits: &[u8]) -> Option<u64> {
    std::str::from_utf8(digits).ok()?.parse().ok()
}

fn id_in_first_frame(front: &[u8]) -> Option<String> {
    ReplId::parse(leading_annotation(front, b"#ID:")?).map(|id| id.to_string())
}

fn position_in_last_frame(tail: &[u8]) -> Option<(String, u64)> {
    let start = memchr::memmem::rfind(tail, b"#SYNCED:")?;
    let mut reader = LogReader::new(0, LogProgress::default());
    reader.take(&tail[start..], None).ok()?;
    let history = reader.whole().1.history.clone()?;
    history.id.zip(history.offset)
}

/// The id and the slots of the shard whose node has this nodes.conf.
pub fn shard_in(nodes_conf: &str) -> Option<(String, Vec<(u16, u16)>)> {
    let cluster = Cluster::restore(Options::default(), [0; 32], nodes_conf, Now::default()).ok()?;
    let shard = cluster.myself().shard?;
    let members = cluster.members().filter(|member| member.shard == Some(shard));
    let ranges = members.flat_map(|member| member.slots.ranges());
    Some((shard.to_string(), ranges.map(|(first, last)| (first.number(), last.number())).collect()))
}

/// Whether the node with this nodes.conf has no slots and knows no other: it was drained, or has never
/// joined.
pub fn is_in_no_cluster(nodes_conf: &str) -> bool {
    let cluster = Cluster::restore(Options::default(), [0; 32], nodes_conf, Now::default());
    cluster.is_ok_and(|cluster| cluster.members().count() == 1 && cluster.myself().slots.is_empty())
}

/// The nodes.conf of a new node that knows no other, and has these slots.
pub fn nodes_conf_with(ranges: &[(u16, u16)], seed: [u8; 32], now: Now) -> String {
    let mut slots = SlotSet::default();
    let numbers = ranges.iter().flat_map(|(first, last)| u64::from(*first)..=u64::from(*last));
    for slot in numbers.filter_map(Slot::checked) {
        _ = slots.insert(slot);
    }
    let mut cluster = Cluster::create(Options::default(), seed, now);
    cluster.add_slots(&slots, now).expect("a new node knows no owners");
    cluster.nodes_conf_text()
}
