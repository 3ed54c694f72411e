//! What a query reads: an index and its documents, as they were when the query began.

use squall_clock::UnixMs;
use squall_store::StoredDocument;

use crate::index::{DocumentView, Index};
use crate::meter::Meter;

/// Looking up a key misses the processor's cache several times.
const LOAD_STEPS: usize = 100;

/// Says of a key whether its document counts.
pub type KeyFilter<'f> = &'f dyn Fn(&[u8]) -> bool;

#[derive(Clone, Copy)]
pub struct IndexView<'v> {
    pub index: &'v Index,
    pub meter: &'v Meter<'v>,
    pub now: UnixMs,
    /// Copies the document that a key had then.
    pub load: &'v dyn Fn(&[u8]) -> Option<StoredDocument>,
    /// While slots move, a node has documents for which another node answers.
    pub filter: Option<KeyFilter<'v>>,
}

impl IndexView<'_> {
    pub fn stored(&self, document: u32) -> Option<StoredDocument> {
        self.meter.spend(LOAD_STEPS);
        (self.load)(self.index.documents.key(document))
    }

    /// The same for a document that is read once: the budget grows by what it takes to show it.
    pub fn stored_to_show(&self, document: u32) -> Option<StoredDocument> {
        self.stored(document).inspect(|stored| {
            self.meter.budget.allow_reading(match stored {
                StoredDocument::Hash(hash) => squall_store::Collection::heap_bytes(hash),
                StoredDocument::Json(document) => document.value().stored_bytes(),
            })
        })
    }

    pub fn read<'d>(&self, stored: &'d StoredDocument) -> DocumentView<'d> {
        match stored {
            StoredDocument::Hash(hash) => DocumentView::Hash(hash.view(), self.now),
            StoredDocument::Json(document) => DocumentView::Json(document),
        }
    }

    #[inline]
    pub fn counts(&self, document: u32) -> bool {
        self.filter.is_none_or(|accepts| {
            self.meter.spend(8);
            accepts(self.index.documents.key(document))
        })
    }

    /// How many documents count.
    pub fn documents_len(&self) -> usize {
        let documents = &self.index.documents;
        match self.filter {
            None => documents.len(),
            Some(_) => {
                (0..documents.end()).filter(|one| documents.is_live(*one) && self.counts(*one)).count()
            }
        }
    }
}
