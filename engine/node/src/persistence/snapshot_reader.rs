//! Turns an RDB file into commands that copy its keys to a running server, to restore a cluster's backup.

use bytes::{Bytes, BytesMut};
use squall_clock::UnixMs;
use squall_commands::memcached::with_flags_command;
use squall_commands::readers::portable::{for_each_command, put_as_commands};
use squall_resp::encode_command;
use squall_store::rdb::{Attachments, Loader, Loading};
use squall_store::{Entry, Keyspace, slot_of};

use super::check::{ExpiredBetween, loader_and_keyspace};
use crate::key_copy::{Form, put_entry};

/// The largest key that is sent in one piece. Servers limit the length of an argument.
const SMALL_BYTES_MAX: usize = 8 << 20;

pub struct SnapshotReader {
    loader: Box<Loader>,
    entries: Box<Keyspace>,
    input: BytesMut,
    /// The functions, indexes and other data beside the keys. `None` until the whole file has been read.
    attachments: Option<Attachments>,
    /// The interval whose expiry times are removed, so that the restore keeps what has expired in it.
    pub keeps_expired: Option<ExpiredBetween>,
    /// The number of keys that `keeps_expired` has changed.
    pub kept_keys: u64,
}

/// A key, and the commands that replace it. Sending all of them a second time does no harm.
pub struct CopiedKey {
    pub db: usize,
    pub name: Vec<u8>,
    pub commands: Bytes,
    pub command_count: usize,
    /// The earliest expiry time of the key, or of a field or member.
    pub first_expiry: Option<UnixMs>,
}

/// The slot of a key in a cluster with these whole databases.
pub fn slot_in(whole_databases: &[usize], db: usize, key: &[u8]) -> u16 {
    if whole_databases.contains(&db) { squall_store::slot_of_database(db) } else { slot_of(key) }.number()
}

impl Default for SnapshotReader {
    fn default() -> SnapshotReader {
        let (loader, entries) = loader_and_keyspace();
        SnapshotReader {
            loader,
            entries,
            input: BytesMut::new(),
            attachments: None,
            keeps_expired: None,
            kept_keys: 0,
        }
    }
}

impl SnapshotReader {
    /// Returns the keys that are complete with these bytes, database by database.
    pub fn take(&mut self, bytes: &[u8]) -> Result<Vec<CopiedKey>, String> {
        if self.is_done() {
            return Err("more follows the end of a snapshot".to_owned());
        }
        self.input.extend_from_slice(bytes);
        let loading =
            self.loader.feed(&mut self.input, &mut self.entries).map_err(|error| error.to_string())?;
        if let Loading::Done(loaded) = loading {
            self.attachments = Some(loaded.aux.attachments);
        }
        if let Some(between) = self.keeps_expired {
            self.kept_keys += between.persist_in(&mut self.entries);
        }
        let mut keys = Vec::new();
        for db in 0..self.entries.databases() {
            if !self.entries.db(db).is_empty() {
                keys.extend(self.entries.db(db).iter().map(|entry| copy(db, entry)));
                drop(self.entries.flush(db));
            }
        }
        Ok(keys)
    }

    pub fn is_done(&self) -> bool {
        self.attachments.is_some()
    }

    /// The commands that load the libraries and define the indexes. These precede the first key.
    pub fn definitions(&self) -> Vec<Vec<Vec<u8>>> {
        let attachments = self.attachments.as_ref().unwrap_or(&self.loader.progress().aux.attachments);
        let load = |code: &Bytes| [&b"FUNCTION"[..], b"LOAD", b"REPLACE", code].map(<[u8]>::to_vec).to_vec();
        attachments.functions.iter().map(load).chain(attachments.indexes.iter().cloned()).collect()
    }
}

fn copy(db: usize, entry: &Entry) -> CopiedKey {
    let mut commands = BytesMut::new();
    if entry.expanded_bytes() > SMALL_BYTES_MAX {
        put_as_commands(entry, &mut commands);
    } else {
        put_entry(entry, Form::Portable, &mut commands);
    }
    with_flags_command(entry, |command| encode_command(&mut commands, command.iter().copied()));
    let mut command_count = 0;
    for_each_command(&commands, |_| command_count += 1);
    let first_expiry = entry.expire_at().into_iter().chain(entry.next_field_expiry()).min();
    CopiedKey { db, name: entry.key().to_vec(), commands: commands.freeze(), command_count, first_expiry }
}
