//! The auxiliary fields of an RDB file: which server wrote it, when, and its position in the replication stream.

use bytes::{Bytes, BytesMut};
use squall_clock::UnixMs;

use super::graphs::{GRAPH_FIELD, Graphs};
use super::long_fields::{Fields, LongFields};
use super::write::{put_aux, put_string};
use super::{opcode, put_plain_start};
use crate::number::parse_i64;

/// The dataset id that Squall writes while it has never had a dataset.
pub const NO_DATASET_ID: &str = "-";

const SITE_FIELD: &[u8] = b"squall-site";

/// The metadata of an RDB file, as its auxiliary fields and function libraries hold it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Aux {
    /// The server's version, from the field `redis-ver`.
    pub server_version: String,
    /// When the file was written, in seconds since 1970.
    pub created_s: u64,
    pub used_memory_bytes: u64,
    /// Whether the file is the base of an append-only file.
    pub aof_base: bool,
    /// The replication position from which a replica continues after loading the file.
    pub replication: Option<ReplicationAux>,
    /// The id of the dataset and the id of the dataset that it replaced. Unlike replication ids, a dataset id
    /// outlives failovers. Only Squall writes this field; it is [`NO_DATASET_ID`] if the server has never had
    /// a dataset.
    pub dataset_id: Option<String>,
    /// The seed of the keyspace: with it, a server that loads the file returns keys in the same order, and
    /// clients go on with their scans there. Only Squall writes this field.
    pub hash_seed: Option<u64>,
    pub attachments: Attachments,
    /// Descriptions of module data that the loader skipped. Never written.
    pub skipped: Vec<String>,
}

/// What belongs to a dataset beside its keys, and travels wherever they go.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Attachments {
    /// The code of each function library.
    pub functions: Vec<Bytes>,
    /// Ongoing slot migrations: the name of a job and its record. Only Squall writes this field.
    pub slot_migrations: Vec<String>,
    /// The records of a group's protocol. Only Squall writes this field.
    pub group_records: Vec<String>,
    /// The stored parts and the decisions of requests across shards. Only Squall writes these fields, one for each record.
    pub cross_shard: Vec<Bytes>,
    /// The commands that define indexes, each as its words. Only Squall writes these fields, one for each command.
    pub indexes: Vec<Vec<Vec<u8>>>,
    /// The vector graphs of these indexes. Only Squall writes these fields.
    pub graphs: Graphs,
    /// What a site keeps beside its keys. Only Squall writes these fields.
    pub site: LongFields,
    /// The encoded ids with which a site's readers may have missed late entries of streams. Only Squall writes this field.
    pub stream_gaps: Bytes,
    pub author: Author,
    /// Only Squall writes this field.
    pub delayed_flush: Option<DelayedFlush>,
}

/// A `flush_all` of a Memcached client that waits for its time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DelayedFlush {
    pub db: usize,
    pub at: UnixMs,
}

impl DelayedFlush {
    /// The command that tells a replica which flush is waiting now, if any. It is a read, so that Redis and Valkey
    /// execute it without an effect. Its last argument is negative, unlike that of an item's metadata.
    pub fn with_command<R>(flush: Option<DelayedFlush>, send: impl FnOnce(&[&[u8]]) -> R) -> R {
        let (at, db) = flush.map_or((0, 0), |flush| (flush.at.0, flush.db));
        send(&[b"SUBSTR", b"", at.to_string().as_bytes(), format!("-{}", db + 1).as_bytes()])
    }

    /// From the two numbers of [`DelayedFlush::with_command`].
    pub fn of_command(at: i64, negated_db: i64) -> Option<DelayedFlush> {
        let at = u64::try_from(at).ok().filter(|at| *at != 0)?;
        Some(DelayedFlush { db: usize::try_from(!negated_db).ok()?, at: UnixMs(at) })
    }

    fn of_field(text: &str) -> Option<DelayedFlush> {
        let (db, at) = text.split_once(' ')?;
        Some(DelayedFlush { db: db.parse().ok()?, at: UnixMs(at.parse().ok()?) })
    }
}

/// The server whose commands follow a snapshot, in a log or in the replication stream. A few commands have different
/// effects in different servers, and a replay has to give them their author's. Squall writes only forms on which all agree,
/// so its snapshots name the author of the dataset that it has loaded.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Author {
    /// Squall, or Redis before 8.
    #[default]
    Other,
    Redis8,
    Valkey,
}

const AUTHORS: [(Author, &[u8]); 2] = [(Author::Redis8, b"redis-8"), (Author::Valkey, b"valkey")];

/// A position in the replication stream.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ReplicationAux {
    /// The database that is selected at this position, if any.
    pub stream_db: Option<u64>,
    pub id: String,
    pub offset: u64,
}

impl Aux {
    /// Whether the file has one of the fields that only Squall writes.
    pub fn is_written_by_squall(&self) -> bool {
        self.dataset_id.is_some() || self.hash_seed.is_some()
    }

    pub(super) fn write(&self, out: &mut BytesMut) {
        put_aux(out, b"redis-ver", self.server_version.as_bytes());
        put_aux(out, b"redis-bits", b"64");
        put_aux(out, b"ctime", self.created_s.to_string().as_bytes());
        put_aux(out, b"used-mem", self.used_memory_bytes.to_string().as_bytes());
        if let Some(replication) = &self.replication {
            let stream_db = replication.stream_db.map_or(-1, |db| db as i64);
            put_aux(out, b"repl-stream-db", stream_db.to_string().as_bytes());
            put_aux(out, b"repl-id", replication.id.as_bytes());
            put_aux(out, b"repl-offset", replication.offset.to_string().as_bytes());
        }
        if let Some(dataset_id) = &self.dataset_id {
            put_aux(out, b"squall-lineage", dataset_id.as_bytes());
        }
        if let Some(hash_seed) = self.hash_seed {
            put_aux(out, b"squall-hash-seed", format!("{hash_seed:016x}").as_bytes());
        }
        if !self.attachments.slot_migrations.is_empty() {
            put_aux(out, b"squall-migrations", self.attachments.slot_migrations.join("\n").as_bytes());
        }
        if !self.attachments.group_records.is_empty() {
            put_aux(out, b"squall-group", self.attachments.group_records.join("\n").as_bytes());
        }
        for record in &self.attachments.cross_shard {
            put_aux(out, b"squall-cross-shard", record);
        }
        for command in &self.attachments.indexes {
            put_aux(out, b"squall-index", &joined(command));
        }
        if let Some((_, name)) = AUTHORS.iter().find(|(author, _)| *author == self.attachments.author) {
            put_aux(out, b"squall-author", name);
        }
        if let Some(DelayedFlush { db, at }) = self.attachments.delayed_flush {
            put_aux(out, b"squall-delayed-flush", format!("{db} {}", at.0).as_bytes());
        }
        if !self.attachments.stream_gaps.is_empty() {
            put_aux(out, b"squall-stream-gaps", &self.attachments.stream_gaps);
        }
        put_aux(out, b"aof-base", if self.aof_base { b"1" } else { b"0" });
    }

    /// The fields that may be too long to be written in one step, without a copy.
    pub(crate) fn long_fields(&self) -> Fields {
        Box::new(self.attachments.site.iter().flat_map(|value| {
            let mut head = BytesMut::from(&[opcode::AUX][..]);
            put_string(&mut head, SITE_FIELD, false);
            put_plain_start(&mut head, value.len());
            [head.freeze(), value]
        }))
    }

    /// Reads one field. Unknown fields are ignored, as the format demands.
    pub(super) fn read_field(&mut self, name: &[u8], value: &[u8]) {
        let text = || String::from_utf8_lossy(value).into_owned();
        let number = || parse_i64(value).and_then(|n| u64::try_from(n).ok());
        match name {
            b"redis-ver" => self.server_version = text(),
            b"valkey-ver" => (self.server_version, self.attachments.author) = (text(), Author::Valkey),
            b"squall-author" => {
                let found = AUTHORS.iter().find(|(_, name)| *name == value);
                self.attachments.author = found.map_or(Author::Other, |(author, _)| *author);
            }
            b"ctime" => self.created_s = number().unwrap_or(0),
            b"used-mem" => self.used_memory_bytes = number().unwrap_or(0),
            b"aof-base" | b"aof-preamble" => self.aof_base = value == b"1",
            b"repl-stream-db" => self.replication().stream_db = number(),
            b"repl-id" => self.replication().id = text(),
            b"repl-offset" => self.replication().offset = number().unwrap_or(0),
            b"squall-migrations" => {
                self.attachments.slot_migrations = text().lines().map(str::to_owned).collect()
            }
            b"squall-group" => self.attachments.group_records = text().lines().map(str::to_owned).collect(),
            b"squall-cross-shard" => self.attachments.cross_shard.push(Bytes::copy_from_slice(value)),
            b"squall-index" => self.attachments.indexes.extend(words_of(value)),
            b"squall-delayed-flush" => self.attachments.delayed_flush = DelayedFlush::of_field(&text()),
            b"squall-stream-gaps" => self.attachments.stream_gaps = Bytes::copy_from_slice(value),
            GRAPH_FIELD => self.attachments.graphs.loaded.push(Bytes::copy_from_slice(value)),
            SITE_FIELD => self.attachments.site.loaded.push(Bytes::copy_from_slice(value)),
            b"squall-lineage" => self.dataset_id = Some(text()),
            b"squall-hash-seed" => self.hash_seed = u64::from_str_radix(&text(), 16).ok(),
            _ => {}
        }
    }

    /// To be called after the last field. Squall names a version of Redis too, which only its own fields reveal.
    pub(super) fn settle_author(&mut self) {
        let major = self.server_version.split('.').next().and_then(|major| major.parse::<u32>().ok());
        if !self.is_written_by_squall() && self.attachments.author == Author::Other && major >= Some(8) {
            self.attachments.author = Author::Redis8;
        }
    }

    pub(super) fn note_skipped(&mut self, description: String) {
        if !self.skipped.contains(&description) {
            self.skipped.push(description);
        }
    }

    fn replication(&mut self) -> &mut ReplicationAux {
        self.replication.get_or_insert_default()
    }
}

/// Words as one string: each after its length in four bytes.
fn joined(words: &[Vec<u8>]) -> Vec<u8> {
    let mut joined = Vec::new();
    for word in words {
        joined.extend((word.len() as u32).to_le_bytes());
        joined.extend(word);
    }
    joined
}

/// `None` if the lengths do not fit.
fn words_of(mut joined: &[u8]) -> Option<Vec<Vec<u8>>> {
    let mut words = Vec::new();
    while !joined.is_empty() {
        let (len, rest) = joined.split_first_chunk()?;
        let (word, rest) = rest.split_at_checked(u32::from_le_bytes(*len) as usize)?;
        words.push(word.to_vec());
        joined = rest;
    }
    Some(words)
}
