//! Reads pieces and checks them.

use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use squall_clock::Nanos;

use crate::error::{About, Result};
use crate::index::Piece;
use crate::inventory::{Defect, Inventory, StoredCopy};
use crate::key::{Key, piece_id};
use crate::names::DAMAGED;
use crate::repository::{Repository, decode_piece};

/// Pieces that are read and checked at a time.
pub(crate) const PIECES_AT_A_TIME: usize = 6;
/// How long a store gets to take the mark of a damaged copy.
const MARK_PATIENCE: Nanos = Nanos::from_secs(5);

/// Reads the pieces of one backup.
pub(crate) struct PieceReader<'a> {
    pub repository: &'a Repository<'a>,
    pub inventory: &'a Inventory,
    /// The name of the backup, and its key.
    pub backup: &'a str,
    pub key: Option<Key>,
}

impl PieceReader<'_> {
    /// The contents of pieces, in order. The next ones are read while the caller works on one.
    pub fn read_all<'s>(&'s self, pieces: &'s [Piece]) -> impl Stream<Item = Result<Bytes>> + Unpin + 's {
        stream::iter(pieces).map(|piece| self.read(piece)).buffered(PIECES_AT_A_TIME)
    }

    /// The content of a piece, from the first copy that has it.
    async fn read(&self, piece: &Piece) -> Result<Bytes> {
        let mut defect = Defect::Missing;
        for copy in self.inventory.intact_copies(piece) {
            match read_copy(self.repository, piece, copy, self.key.as_ref()).await? {
                Ok(content) => return Ok(content),
                Err(of_copy) => defect = defect.max(of_copy),
            }
        }
        Err(defect.error(self.backup, piece))
    }
}

/// Reads all copies of a piece, so that each damaged one is marked. None if one of them has the right content.
pub(crate) async fn check_all_copies(
    repository: &Repository<'_>,
    inventory: &Inventory,
    piece: &Piece,
    key: Option<&Key>,
) -> Result<Option<Defect>> {
    let mut defect = inventory.defect_of(piece);
    let mut has_intact_copy = false;
    for copy in inventory.intact_copies(piece) {
        match read_copy(repository, piece, copy, key).await? {
            Ok(_) => has_intact_copy = true,
            Err(of_copy) => defect = defect.max(Some(of_copy)),
        }
    }
    Ok(defect.filter(|_| !has_intact_copy))
}

/// Reads one copy, and marks it if it is damaged. The outer error means that the target cannot be read.
async fn read_copy(
    repository: &Repository<'_>,
    piece: &Piece,
    copy: &StoredCopy,
    key: Option<&Key>,
) -> Result<std::result::Result<Bytes, Defect>> {
    // One byte more, so that a longer piece is noticed.
    let content = match repository.target.get(&copy.path(), copy.bytes + 1).await {
        Ok(stored) => {
            // Releases before 0.3.0 stored pieces as they were, without compression or encryption.
            let is_encoded = copy.encoded_bytes.is_some();
            let key = key.cloned();
            let Piece { id, bytes, .. } = piece.clone();
            let decode = move || {
                let content =
                    if is_encoded { decode_piece(&stored, key.as_ref(), &id, bytes)? } else { stored };
                (piece_id(&content, key.as_ref()) == id).then_some(content)
            };
            repository.host.offload(decode).await.about("a piece")?.ok_or(Defect::Damaged)
        }
        Err(error) => Err(Defect::shown_by(&error).ok_or_else(|| copy.failure(repository, &error))?),
    };
    // An archived copy gets no mark, which would keep it from being used after its owner has retrieved it.
    if content == Err(Defect::Damaged) {
        mark_damaged(repository, copy).await;
    }
    Ok(content)
}

/// Notes the damage in the target, so that the next backup sends the piece again instead of building on this copy. A
/// target that is read-only takes no mark, which is no error: the caller reports the damage all the same.
async fn mark_damaged(repository: &Repository<'_>, copy: &StoredCopy) {
    let mark = async {
        repository.put(&format!("{DAMAGED}/{}", copy.name), Bytes::new()).await?;
        repository.finish().await
    };
    repository.best_effort(MARK_PATIENCE, mark).await;
}
