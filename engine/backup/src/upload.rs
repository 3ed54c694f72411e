//! Sends pieces to a target, several at a time, and publishes the index that names them.
//!
//! A *collector* is a process that removes unneeded pieces, and announces them in `removals` first. `garbage`
//! explains why that makes a published backup safe. The *inventory* is the listing of the stored pieces.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::LocalBoxFuture;
use futures_util::stream::FuturesUnordered;

use crate::error::{About, Result, StorageFault};
use crate::garbage::announced;
use crate::index::{Backup, Piece};
use crate::inventory::Inventory;
use crate::key::piece_id;
use crate::lease::Lease;
use crate::names::{IndexName, PIECES, PieceName, REMOVALS, is_session};
use crate::repository::{Repository, encode};
use crate::reuse::ReusablePieces;
use crate::target::Listing;

/// Pieces that are hashed and compressed at a time, and pieces that are under way at all. These two bound the memory of a
/// backup, however slow its target is.
const ENCODINGS_MAX: usize = 2;
const UPLOADS_MAX: usize = 8;

/// What one process knows of the pieces in a target, and adds to them.
pub(crate) struct Uploader<'a> {
    pub repository: &'a Repository<'a>,
    pub lease: Rc<Lease>,
    reusable: ReusablePieces,
    /// The listing of `removals` before the inventory was read. None if it has to be read.
    removals: RefCell<Option<Listing>>,
    uploads: Cell<u64>,
    /// What was written to the target.
    pub written_bytes: Cell<u64>,
}

/// Pieces on their way.
pub(crate) struct Uploads<'a> {
    uploader: &'a Uploader<'a>,
    /// Each ends with its place in `ids`, and its id.
    running: FuturesUnordered<LocalBoxFuture<'a, Result<(usize, String)>>>,
    encodings: Rc<Cell<usize>>,
    ids: Vec<String>,
}

impl<'a> Uploader<'a> {
    pub fn new(repository: &'a Repository<'a>) -> Uploader<'a> {
        Uploader {
            repository,
            lease: Rc::new(Lease::for_backup(repository.host)),
            reusable: ReusablePieces::default(),
            removals: RefCell::default(),
            uploads: Cell::new(0),
            written_bytes: Cell::new(0),
        }
    }

    /// Reads the inventory unless it is known.
    pub async fn prepare(&self) -> Result<()> {
        let is_known = self.removals.borrow().is_some();
        if is_known { Ok(()) } else { self.update_inventory().await }
    }

    /// The next backup lists the pieces again, and so notices those that were lost or found damaged.
    pub fn forget_inventory(&self) {
        self.removals.take();
    }

    /// Reads the inventory, unless no collector has been at work since it was read. No upload may be under way.
    async fn update_inventory(&self) -> Result<()> {
        let removals = self.repository.list(REMOVALS, is_session).await?;
        if self.removals.borrow().as_ref() == Some(&removals) {
            return Ok(());
        }
        // A collector empties its record after its removals. So a piece is either announced, or missing from the inventory
        // that is read afterwards.
        let announced = announced(self.repository, &removals).await?;
        let mut inventory = Inventory::read(self.repository).await?;
        inventory.forget(&announced);
        self.reusable.replace_inventory(inventory);
        self.removals.replace(Some(removals));
        Ok(())
    }

    /// Whether the target seems to have these pieces. `publish` makes sure that they can be read.
    pub fn has_all<'p>(&self, pieces: impl IntoIterator<Item = &'p Piece>) -> bool {
        pieces.into_iter().all(|piece| self.reusable.may_have(piece))
    }

    /// Writes the index. None if some of the pieces cannot be read, or another process is removing them: then there is no
    /// such backup, and the next attempt sends them again.
    pub async fn publish(&self, backup: &Backup, sequence: u64) -> Result<Option<IndexName>> {
        let stored = self.repository.encode_index(backup, sequence)?;
        let name = IndexName::of(backup.made, sequence, &stored);
        // The pieces are durable before the index that names them.
        self.repository.finish().await?;
        self.reusable.recheck_oldest(self.repository, backup).await?;
        // The check after the index would suffice. This one keeps a doomed backup out of the list.
        if !self.confirm(backup).await? {
            return Ok(None);
        }
        self.repository.put(&name.path(), stored).await?;
        self.repository.finish().await?;
        // From now on a collector sees the index. One that has read the indexes before has announced what it removes.
        if !self.confirm(backup).await? {
            self.withdraw(&name).await?;
            return Ok(None);
        }
        Ok(Some(name))
    }

    async fn withdraw(&self, name: &IndexName) -> Result<()> {
        match self.repository.remove(&name.path()).await {
            // A write-once bucket keeps the index. That must not prevent the next attempt.
            Err(error) if error.is(StorageFault::Forbidden) => Ok(()),
            removed => removed,
        }
    }

    /// Whether each piece of the backup has a copy that can be read, and that no collector has announced.
    async fn confirm(&self, backup: &Backup) -> Result<bool> {
        self.update_inventory().await?;
        self.reusable.can_read_all(self.repository, backup).await
    }

    /// Returns the id of the piece, and what has to be stored for it unless the target has it.
    async fn encode(&self, content: Bytes) -> Result<(String, Option<Bytes>)> {
        let host = self.repository.host;
        let key = self.repository.key.clone();
        let hashed = content.clone();
        let id = host.offload(move || piece_id(&hashed, key.as_ref())).await.about("a piece")?;
        let piece = Piece { id: id.clone(), bytes: content.len() as u64, log: None };
        if self.reusable.can_read(self.repository, &piece).await? {
            return Ok((id, None));
        }
        let key = self.repository.key.clone();
        let salt = self.repository.salt();
        let purpose = id.clone();
        let encoded = host.offload(move || encode(&content, key.as_ref(), &purpose, salt)).await;
        Ok((id, Some(encoded.flatten().about("a piece")?)))
    }

    async fn store(&self, id: &str, stored: Bytes) -> Result<()> {
        self.uploads.update(|uploads| uploads + 1);
        let name = PieceName::text(id, &self.lease.session, self.uploads.get(), stored.len());
        let bytes = stored.len() as u64;
        let path = format!("{PIECES}/{name}");
        self.repository.put(&path, stored).await?;
        self.reusable.add(name, bytes);
        self.written_bytes.update(|written| written + bytes);
        Ok(())
    }
}

impl<'a> Uploads<'a> {
    pub fn new(uploader: &'a Uploader<'a>) -> Uploads<'a> {
        Uploads { uploader, running: FuturesUnordered::new(), encodings: Rc::default(), ids: Vec::new() }
    }

    /// Begins to send a piece, as soon as there is room for one more.
    pub async fn begin(&mut self, content: Bytes) -> Result<()> {
        self.run_until(|uploads| {
            uploads.encodings.get() < ENCODINGS_MAX && uploads.running.len() < UPLOADS_MAX
        })
        .await?;
        let uploader = self.uploader;
        let place = self.ids.len();
        self.ids.push(String::new());
        let encodings = Rc::clone(&self.encodings);
        encodings.update(|count| count + 1);
        self.running.push(Box::pin(async move {
            let (id, stored) = uploader.encode(content).await?;
            encodings.update(|count| count - 1);
            if let Some(stored) = stored {
                uploader.store(&id, stored).await?;
            }
            Ok((place, id))
        }));
        Ok(())
    }

    /// Waits for `work`, while the uploads go on.
    pub async fn beside<R>(&mut self, work: impl Future<Output = R>) -> Result<R> {
        let mut work = pin!(work);
        let result = poll_fn(|context| {
            self.advance(context)?;
            work.as_mut().poll(context).map(Ok)
        })
        .await;
        self.drain_if_full(result).await
    }

    /// Waits for all uploads, and returns the ids of the pieces in the order in which they were begun.
    pub async fn end(mut self) -> Result<Vec<String>> {
        self.run_until(|uploads| uploads.running.is_empty()).await?;
        Ok(self.ids)
    }

    async fn run_until(&mut self, condition: impl Fn(&Self) -> bool) -> Result<()> {
        let result = poll_fn(|context| {
            self.advance(context)?;
            if condition(self) { Poll::Ready(Ok(())) } else { Poll::Pending }
        })
        .await;
        self.drain_if_full(result).await
    }

    /// Lets the other uploads end if one has found the target full. An upload that is dropped leaves its unfinished file
    /// in a folder, where it would take the last space.
    async fn drain_if_full<R>(&mut self, result: Result<R>) -> Result<R> {
        if result.as_ref().is_err_and(|error| error.is(StorageFault::Full)) {
            while self.running.next().await.is_some() {}
        }
        result
    }

    fn advance(&mut self, context: &mut Context<'_>) -> Result<()> {
        while let Poll::Ready(Some(ended)) = self.running.poll_next_unpin(context) {
            let (place, id) = ended?;
            self.ids[place] = id;
        }
        Ok(())
    }
}
