//! A target as backups use it: with the host that reaches it, the user's key, and the encoding of indexes and pieces.
//!
//! A piece is compressed with zstd, and then sealed if there is a key. So is an index, except that a short one stays plain
//! JSON, from which earlier releases can tell that they are too old for it.

use std::io::{self, ErrorKind, Read, Write};
use std::pin::pin;

use bytes::Bytes;
use futures_util::future::select;
use serde::{Deserialize, Serialize};
use squall_clock::Nanos;

use crate::error::{About, BackupError, Result, StorageFault};
use crate::host::DynHost;
use crate::index::{Backup, FORMAT};
use crate::key::{Key, SALT_BYTES, STEP_BYTES, Unreadable, is_sealed};
use crate::names::IndexName;
use crate::target::{Listing, NameFilter, Target, ignore_missing};

/// Higher levels save little on a dataset, and take the processor from the server.
const COMPRESSION_LEVEL: i32 = 1;
const ZSTD_MAGIC: &[u8] = &[0x28, 0xb5, 0x2f, 0xfd];
const PLAIN_INDEX_BYTES_MAX: usize = 16 << 10;
/// The index of tens of terabytes.
pub(crate) const INDEX_BYTES_MAX: u64 = 4 << 30;
/// What an index is sealed for. A piece is sealed for its id.
const INDEX_PURPOSE: &str = "index";
/// Requests for small objects that are under way at a time.
pub(crate) const REQUESTS_AT_A_TIME: usize = 16;

pub struct Repository<'a> {
    pub(crate) host: &'a dyn DynHost,
    pub(crate) target: &'a dyn Target,
    /// New backups are encrypted with it.
    pub(crate) key: Option<Key>,
    /// The operator has promised that no backup to this target is running.
    pub(crate) is_exclusive: bool,
}

/// An encrypted index also holds its sequence number, because the encryption does not protect the name. Earlier releases
/// ignore this field.
#[derive(Serialize)]
struct NumberedIndex<'a> {
    #[serde(flatten)]
    backup: &'a Backup,
    #[serde(skip_serializing_if = "Option::is_none")]
    sequence: Option<u64>,
}

/// Reads only the number of a [`NumberedIndex`].
#[derive(Deserialize)]
struct IndexNumber {
    sequence: Option<u64>,
}

impl<'a> Repository<'a> {
    pub fn new(host: &'a dyn DynHost, target: &'a dyn Target, key: Option<Key>) -> Repository<'a> {
        Repository { host, target, key, is_exclusive: false }
    }

    /// Promises that no backup to this target is running. Pieces can then be removed from a target that takes no writes.
    pub fn exclusive(self) -> Repository<'a> {
        Repository { is_exclusive: true, ..self }
    }

    /// Names the target in one of its errors.
    fn failure(&self, error: &io::Error) -> BackupError {
        BackupError::Storage(StorageFault::of(error), format!("{}: {error}", self.name()))
    }

    /// Sends requests that the caller can do without. An object store repeats a failed request for minutes, so they are
    /// given up after `patience`.
    pub(crate) async fn best_effort(&self, patience: Nanos, requests: impl Future<Output = Result<()>>) {
        let timeout = self.host.sleep_until(self.host.now().mono + patience);
        select(pin!(requests), pin!(timeout)).await;
    }

    pub(crate) fn name(&self) -> &str {
        self.target.name()
    }

    /// The key of a backup's pieces.
    pub(crate) fn key_of(&self, backup: &Backup) -> Option<Key> {
        self.key.clone().filter(|_| backup.is_encrypted)
    }

    pub(crate) async fn put(&self, path: &str, data: Bytes) -> Result<()> {
        let Err(error) = self.target.put(path, data.clone()).await else { return Ok(()) };
        // A write-once bucket refuses an object that it has already. That happens when a request is repeated because its
        // answer was lost, and when two processes make the same backup.
        if StorageFault::of(&error) == StorageFault::Forbidden
            && self.get(path).await.is_ok_and(|stored| stored == Some(data))
        {
            return Ok(());
        }
        Err(self.failure(&error))
    }

    pub(crate) async fn finish(&self) -> Result<()> {
        self.target.finish().await.map_err(|error| self.failure(&error))
    }

    pub(crate) async fn list(&self, folder: &str, is_wanted: NameFilter) -> Result<Listing> {
        self.target.list(folder, is_wanted).await.map_err(|error| self.failure(&error))
    }

    /// None if there is no such object.
    pub(crate) async fn get(&self, path: &str) -> Result<Option<Bytes>> {
        match self.target.get(path, INDEX_BYTES_MAX).await {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            found => found.map(Some).map_err(|error| self.failure(&error)),
        }
    }

    /// It is no error if another process was first.
    pub(crate) async fn remove(&self, path: &str) -> Result<()> {
        ignore_missing(self.target.remove(path).await).map_err(|error| self.failure(&error))
    }

    pub(crate) async fn remove_all(&self, folder: &str, names: impl Iterator<Item = &String>) -> Result<()> {
        let paths: Vec<String> = names.map(|name| format!("{folder}/{name}")).collect();
        self.target.remove_all(&paths).await.map_err(|error| self.failure(&error))
    }

    /// None if the backup has been removed.
    pub(crate) async fn load(&self, name: &IndexName) -> Result<Option<Backup>> {
        match self.get(&name.path()).await {
            // Like damage, this concerns one backup, and must not stop the work with the others.
            Err(error) if error.is(StorageFault::Archived) => Err(BackupError::Damaged(format!(
                "backup {}: its index is archived, and cannot be read until you retrieve it",
                name.text
            ))),
            stored => stored?.map(|stored| self.decode_index(name, &stored)).transpose(),
        }
    }

    pub(crate) fn encode_index(&self, backup: &Backup, sequence: u64) -> Result<Bytes> {
        let index = NumberedIndex { backup, sequence: self.key.is_some().then_some(sequence) };
        let text = serde_json::to_vec(&index).expect("these types have a form in JSON");
        if self.key.is_none() && text.len() <= PLAIN_INDEX_BYTES_MAX {
            return Ok(text.into());
        }
        encode(&text, self.key.as_ref(), INDEX_PURPOSE, self.salt()).about("an index")
    }

    fn decode_index(&self, name: &IndexName, stored: &[u8]) -> Result<Backup> {
        let damaged = |what: &str| BackupError::Damaged(format!("backup {}: {what}", name.text));
        let refused =
            |what: &str| BackupError::Refused(format!("{}: backup {} {what}", self.name(), name.text));
        // The name ends with a hash of the stored bytes.
        if !name.fits(stored) {
            return Err(damaged("its index is not the one that was written"));
        }
        let is_encrypted = is_sealed(stored);
        let mut text = stored.to_vec();
        if is_encrypted {
            let key =
                self.key.as_ref().ok_or_else(|| refused("is encrypted. Name its key with --key-file"))?;
            text = key.open(stored, INDEX_PURPOSE).map_err(|why| match why {
                Unreadable::OtherKey => refused("is encrypted with another key"),
                Unreadable::Damaged => damaged("its index was not written with this key"),
            })?;
        }
        if text.starts_with(ZSTD_MAGIC) {
            text = decompress_index(&text).map_err(|error| damaged(&format!("its index: {error}")))?;
        }
        let backup: Backup =
            serde_json::from_slice(&text).map_err(|error| damaged(&format!("its index: {error}")))?;
        if backup.format > FORMAT {
            return Err(refused(&format!(
                "has format {}, which needs a newer version of this program",
                backup.format
            )));
        }
        // Whoever can write to an unencrypted target could otherwise make a restore replace any file.
        if let Some(path) = backup.paths().find(|path| path.split('/').any(|part| part == "..")) {
            return Err(damaged(&format!("its index names {path:?}, which leads out of the folder")));
        }
        // Under a later name, an old index would pass for the newest state. Only an encrypted index holds its
        // number, since whoever can rename a plain one can also rewrite it. Those of release 0.3.0 hold none.
        let has_other_number =
            is_encrypted && sequence_in(&text).is_some_and(|sequence| sequence != name.sequence);
        if has_other_number || !name.has_time(backup.made) {
            return Err(damaged("its index was written under another name"));
        }
        Ok(Backup { is_encrypted, ..backup })
    }

    pub(crate) fn salt(&self) -> [u8; SALT_BYTES] {
        let mut salt = [0; SALT_BYTES];
        self.host.entropy(&mut salt);
        salt
    }
}

/// What is stored for this content.
pub(crate) fn encode(
    content: &[u8],
    key: Option<&Key>,
    purpose: &str,
    salt: [u8; SALT_BYTES],
) -> io::Result<Bytes> {
    let mut encoder = zstd::Encoder::new(Vec::new(), COMPRESSION_LEVEL)?;
    encoder.set_pledged_src_size(Some(content.len() as u64))?;
    for (number, step) in content.chunks(STEP_BYTES).enumerate() {
        if number > 0 {
            std::thread::yield_now();
        }
        encoder.write_all(step)?;
    }
    let compressed = encoder.finish()?;
    Ok(match key {
        Some(key) => key.seal(&compressed, purpose, salt).into(),
        None => compressed.into(),
    })
}

/// The content of a piece of `bytes`. None if it is damaged.
pub(crate) fn decode_piece(stored: &[u8], key: Option<&Key>, id: &str, bytes: u64) -> Option<Bytes> {
    let capacity = usize::try_from(bytes).ok()?;
    let content = match key {
        Some(key) => zstd::bulk::decompress(&key.open(stored, id).ok()?, capacity),
        None => zstd::bulk::decompress(stored, capacity),
    };
    content.ok().map(Bytes::from)
}

fn sequence_in(index: &[u8]) -> Option<u64> {
    serde_json::from_slice::<IndexNumber>(index).ok()?.sequence
}

fn decompress_index(compressed: &[u8]) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    zstd::Decoder::with_buffer(compressed)?.take(INDEX_BYTES_MAX).read_to_end(&mut text)?;
    Ok(text)
}
