//! A target as backups use it: with the host that reaches it, the user's key, and the encoding of indexes and pieces.
//!
//! A piece is compressed with zstd, and then sealed if there is a key. So is an index, except that a short one stays plain
//! JSON, from which earlier releases can tell that they are too old for it.

use std::io::{self, ErrorKind, Read, Write};

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use squall_net::Host;

use crate::error::{About, BackupError, Result};
use crate::index::{Backup, FORMAT};
use crate::key::{Key, SALT_BYTES, STEP_BYTES, Unreadable, is_sealed};
use crate::names::IndexName;
use crate::target::{Listing, Target};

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

pub struct Repository<'a, H, T> {
    pub(crate) host: &'a H,
    pub(crate) target: &'a T,
    /// New backups are encrypted with it.
    pub(crate) key: Option<Key>,
}

impl<'a, H: Host, T: Target> Repository<'a, H, T> {
    pub fn new(host: &'a H, target: &'a T, key: Option<Key>) -> Repository<'a, H, T> {
        Repository { host, target, key }
    }

    pub(crate) fn name(&self) -> &str {
        self.target.name()
    }

    /// The key of a backup's pieces.
    pub(crate) fn key_of(&self, backup: &Backup) -> Option<Key> {
        self.key.clone().filter(|_| backup.is_encrypted)
    }

    pub(crate) async fn put(&self, path: &str, data: Bytes) -> Result<()> {
        self.target.put(path, data).await.about(self.name())
    }

    pub(crate) async fn finish(&self) -> Result<()> {
        self.target.finish().await.about(self.name())
    }

    pub(crate) async fn list(&self, folder: &str, is_wanted: fn(&str) -> bool) -> Result<Listing> {
        self.target.list(folder, is_wanted).await.about(self.name())
    }

    /// None if there is no such object.
    pub(crate) async fn get(&self, path: &str) -> Result<Option<Bytes>> {
        match self.target.get(path, INDEX_BYTES_MAX).await {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            found => found.map(Some).about(self.name()),
        }
    }

    /// It is no error if another process was first.
    pub(crate) async fn remove(&self, path: &str) -> Result<()> {
        match self.target.remove(path).await {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.about(self.name()),
        }
    }

    pub(crate) async fn remove_all(&self, folder: &str, names: impl Iterator<Item = &String>) -> Result<()> {
        let removals = stream::iter(names).map(async |name| self.remove(&format!("{folder}/{name}")).await);
        removals.buffer_unordered(REQUESTS_AT_A_TIME).try_collect().await
    }

    /// None if the backup has been removed.
    pub(crate) async fn load(&self, name: &IndexName) -> Result<Option<Backup>> {
        let stored = self.get(&name.path()).await?;
        stored.map(|stored| self.decode_index(name, &stored)).transpose()
    }

    pub(crate) fn encode_index(&self, backup: &Backup) -> Result<Bytes> {
        let text = serde_json::to_vec(backup).expect("these types have a form in JSON");
        if self.key.is_none() && text.len() <= PLAIN_INDEX_BYTES_MAX {
            return Ok(text.into());
        }
        encode(&text, self.key.as_ref(), INDEX_PURPOSE, self.salt()).about("an index")
    }

    fn decode_index(&self, name: &IndexName, stored: &[u8]) -> Result<Backup> {
        let damaged = |what: &str| BackupError::Damaged(format!("backup {}: {what}", name.text));
        let refused =
            |what: &str| BackupError::Refused(format!("{}: backup {} {what}", self.name(), name.text));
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

fn decompress_index(compressed: &[u8]) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    zstd::Decoder::with_buffer(compressed)?.take(INDEX_BYTES_MAX).read_to_end(&mut text)?;
    Ok(text)
}
