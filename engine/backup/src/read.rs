//! Reads pieces and checks them.

use std::io::ErrorKind;

use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use squall_net::Host;

use crate::error::{About, BackupError, Result};
use crate::index::Piece;
use crate::inventory::{Inventory, StoredCopy};
use crate::key::{Key, piece_id};
use crate::lease::Lease;
use crate::names::{DAMAGED, PIECES};
use crate::repository::{Repository, decode_piece};
use crate::target::Target;

/// Pieces that are read and checked at a time.
pub(crate) const PIECES_AT_A_TIME: usize = 6;

/// Reads the pieces of one backup.
pub(crate) struct PieceReader<'a, H, T> {
    pub repository: &'a Repository<'a, H, T>,
    pub inventory: &'a Inventory,
    /// The name of the backup, and its key.
    pub backup: &'a str,
    pub key: Option<Key>,
    /// That of a restore, which is renewed while pieces are read.
    pub lease: Option<&'a Lease>,
}

/// What a stored copy of a piece has turned out to be.
pub(crate) enum Found {
    Content(Bytes),
    Missing,
    Damaged,
}

impl<H: Host, T: Target> PieceReader<'_, H, T> {
    /// The contents of pieces, in order. The next ones are read while the caller works on one.
    pub fn read_all<'s>(&'s self, pieces: &'s [Piece]) -> impl Stream<Item = Result<Bytes>> + Unpin + 's {
        stream::iter(pieces).map(|piece| self.read(piece)).buffered(PIECES_AT_A_TIME)
    }

    /// The content of a piece, from the first copy that has it.
    async fn read(&self, piece: &Piece) -> Result<Bytes> {
        if let Some(lease) = self.lease {
            lease.try_to_hold(self.repository).await;
        }
        let mut what = "is missing";
        for copy in self.inventory.intact_copies(piece) {
            match self.read_copy(piece, copy).await? {
                Found::Content(content) => return Ok(content),
                Found::Missing => {}
                Found::Damaged => {
                    what = "is damaged";
                    self.mark_damaged(copy).await;
                }
            }
        }
        Err(BackupError::Damaged(format!("backup {}: piece {} {what}", self.backup, piece.id)))
    }

    /// Notes the damage in the target, so that the next backup sends the piece again instead of building on this copy. A
    /// target that is read-only takes no mark, which is no error: the caller reports the damage all the same.
    pub async fn mark_damaged(&self, copy: &StoredCopy) {
        if self.repository.put(&format!("{DAMAGED}/{}", copy.name), Bytes::new()).await.is_ok() {
            let _ = self.repository.finish().await;
        }
    }

    /// An error means that the target cannot be read.
    pub async fn read_copy(&self, piece: &Piece, copy: &StoredCopy) -> Result<Found> {
        let about = format!("backup {}: piece {}", self.backup, piece.id);
        // One byte more, so that a longer piece is noticed.
        let stored =
            match self.repository.target.get(&format!("{PIECES}/{}", copy.name), copy.bytes + 1).await {
                Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Found::Missing),
                Err(error) if error.kind() == ErrorKind::InvalidData => return Ok(Found::Damaged),
                stored => stored.about(&about)?,
            };
        let is_encoded = copy.encoded_bytes.is_some();
        let key = self.key.clone();
        let Piece { id, bytes, .. } = piece.clone();
        let decode = move || {
            let content = if is_encoded { decode_piece(&stored, key.as_ref(), &id, bytes)? } else { stored };
            (piece_id(&content, key.as_ref()) == id).then_some(content)
        };
        let content = self.repository.host.offload(decode).await.about(&about)?;
        Ok(content.map_or(Found::Damaged, Found::Content))
    }
}
