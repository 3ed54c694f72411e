//! Which stored pieces a backup may reuse. A rule of a bucket can archive an object, which then stays listed but cannot be
//! read. So a backup reuses a piece only if its own process has written or probed a copy of it.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, TryStreamExt, stream};

use crate::error::Result;
use crate::index::{Backup, Piece};
use crate::inventory::{Inventory, StoredCopy};
use crate::repository::{REQUESTS_AT_A_TIME, Repository};

/// A continuous backup probes each of its pieces again within this many rounds.
const ROUNDS_PER_RECHECK: usize = 500;

#[derive(Default)]
pub(crate) struct ReusablePieces {
    /// The copies that are listed, less those that could not be read or that a collector may remove.
    inventory: RefCell<Inventory>,
    /// The names of the copies that were written or probed, each with the value of `confirmations` at that time.
    readable: RefCell<BTreeMap<String, u64>>,
    /// Counts the successful writes and probes. It serves as a clock that tells which copy was confirmed longest
    /// ago.
    confirmations: Cell<u64>,
    /// The names of the copies whose probes have failed. A later listing must not bring them back.
    unreadable: RefCell<BTreeSet<String>>,
}

impl ReusablePieces {
    pub fn replace_inventory(&self, mut inventory: Inventory) {
        self.readable.borrow_mut().retain(|name, _| inventory.has_copy(name));
        self.unreadable.borrow_mut().retain(|name| inventory.has_copy(name));
        inventory.forget(&self.unreadable.borrow());
        self.inventory.replace(inventory);
    }

    /// Enters a copy that this process has written.
    pub fn add(&self, name: String, bytes: u64) {
        self.note_readable(&name);
        self.inventory.borrow_mut().add(name, bytes, false);
    }

    /// Whether the piece is listed, and not known to be unreadable. This sends no request.
    pub fn may_have(&self, piece: &Piece) -> bool {
        self.inventory.borrow().has(piece)
    }

    pub async fn can_read(&self, repository: &Repository<'_>, piece: &Piece) -> Result<bool> {
        if self.last_confirmation(piece).is_some() {
            return Ok(true);
        }
        self.probe(repository, piece).await
    }

    /// Whether all pieces of a backup can be read. It goes on after the first one that cannot, so that the next attempt of
    /// the backup sends all of those again.
    pub async fn can_read_all(&self, repository: &Repository<'_>, backup: &Backup) -> Result<bool> {
        let unconfirmed = backup.pieces().filter(|piece| self.last_confirmation(piece).is_none());
        self.probe_all(repository, unconfirmed).await
    }

    /// Probes the pieces of a backup that were confirmed longest ago. A continuous backup runs for months, and would
    /// otherwise never notice that its base has been archived or lost.
    pub async fn recheck_oldest(&self, repository: &Repository<'_>, backup: &Backup) -> Result<()> {
        let confirmed = backup.pieces().filter_map(|piece| Some((self.last_confirmation(piece)?, piece)));
        let mut oldest: Vec<(u64, &Piece)> = confirmed.collect();
        oldest.sort_by_key(|(confirmation, _)| *confirmation);
        oldest.truncate(oldest.len().div_ceil(ROUNDS_PER_RECHECK));
        if !self.probe_all(repository, oldest.into_iter().map(|(_, piece)| piece)).await? {
            // Whatever has happened to this piece has probably happened to others.
            self.readable.borrow_mut().clear();
        }
        Ok(())
    }

    async fn probe_all(
        &self,
        repository: &Repository<'_>,
        pieces: impl Iterator<Item = &Piece>,
    ) -> Result<bool> {
        let probes = stream::iter(pieces).map(|piece| self.probe(repository, piece));
        let results: Vec<bool> = probes.buffer_unordered(REQUESTS_AT_A_TIME).try_collect().await?;
        Ok(!results.contains(&false))
    }

    /// Probes the copies of a piece until one can be read.
    async fn probe(&self, repository: &Repository<'_>, piece: &Piece) -> Result<bool> {
        let copies: Vec<StoredCopy> = self.inventory.borrow().intact_copies(piece).cloned().collect();
        for copy in copies {
            if copy.probe(repository).await?.is_none() {
                self.note_readable(&copy.name);
                return Ok(true);
            }
            self.inventory.borrow_mut().forget_copy(&copy.name);
            self.unreadable.borrow_mut().insert(copy.name);
        }
        Ok(false)
    }

    fn last_confirmation(&self, piece: &Piece) -> Option<u64> {
        let readable = self.readable.borrow();
        self.inventory
            .borrow()
            .intact_copies(piece)
            .filter_map(|copy| readable.get(&copy.name).copied())
            .max()
    }

    fn note_readable(&self, name: &str) {
        self.confirmations.update(|count| count + 1);
        self.readable.borrow_mut().insert(name.to_owned(), self.confirmations.get());
    }
}
