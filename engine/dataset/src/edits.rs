//! Edits: changes of one place within a document, a series or another type of a module. A handler reports them while it
//! changes the value. They borrow from it, so the observer's consumer encodes them at once.

use std::ops::Range;

use squall_store::document::{Document, Number};
use squall_store::probabilistic::BloomFilter;
use squall_store::time_series::TimeSeries;
use squall_store::{Array, VectorSet};

use crate::Dataset;

/// After a command that would make more edits by a range or a wildcard, the whole value counts as changed.
pub const MATCHES_MAX: usize = 4096;

/// Removals and the edits of documents are reported before the change, the others after it.
pub enum Edit<'a> {
    /// An edit at this location.
    Document(&'a Document, &'a [u32], DocumentEdit<'a>),
    /// The sample with this time. The consumer may align the state of a series' rules with its samples.
    PutSample(&'a mut TimeSeries, u64),
    RemoveSamples(&'a TimeSeries, u64, u64),
    /// Follows the removal, with the number of samples.
    RemovedSamples(&'a mut TimeSeries, usize),
    /// Anything but samples and the retention.
    PutSettings(&'a mut TimeSeries),
    AddToFilter(&'a BloomFilter, &'a [u8]),
    Count(&'a [u8], u64),
    /// With the EF of VADD.
    PutVector(&'a VectorSet, &'a [u8], usize),
    SetAttributes(&'a [u8], &'a [u8]),
    RemoveVector(&'a [u8]),
    PutInArray(u64, &'a [u8]),
    RemoveFromArray(&'a Array, u64, u64),
    PutLastInserted(&'a Array),
}

pub enum DocumentEdit<'a> {
    Replace(&'a Document),
    Increment { amount: Number, sum: Number },
    Splice(Range<usize>, &'a [(&'a [u8], Document)]),
}

pub type EditEncoder = fn(&mut Edits, Edit<'_>);

/// What a command has changed within one value.
#[derive(Default)]
pub struct Edits {
    encoder: Option<EditEncoder>,
    /// `None` if nobody needs them, or if the whole value counts as changed.
    pub list: Option<Vec<Vec<u8>>>,
    /// They are right only for the value that the command has changed, not for a concurrent one.
    pub fit_one_value: bool,
}

impl Edits {
    #[inline]
    pub fn new(encoder: Option<EditEncoder>) -> Edits {
        Edits { encoder, list: encoder.map(|_| Vec::new()), fit_one_value: false }
    }

    #[inline(always)]
    pub fn report(&mut self, edit: Edit<'_>) {
        if let (Some(encode), Some(_)) = (self.encoder, &self.list) {
            encode(self, edit);
        }
    }

    /// The change is such that edits cannot tell it.
    pub fn give_up(&mut self) {
        self.list = None;
    }

    /// Whether so many matches have to be changed one by one, so that each is an edit.
    pub fn need_each_of(&mut self, matches: usize) -> bool {
        self.list.take_if(|_| matches > MATCHES_MAX);
        self.list.is_some()
    }
}

impl Dataset {
    /// Where a handler reports its edits of one value. It gives them to [`Dataset::record_edits`].
    #[inline]
    pub fn edits(&self) -> Edits {
        Edits::new(self.observer.edit_encoder)
    }

    /// A command that calls this for a key has to tell all its changes of that key so.
    #[inline]
    pub fn record_edits(&mut self, db: usize, key: &[u8], edits: Edits) {
        if let encoder @ Some(_) = self.observer.edit_encoder {
            let all = self.observer.edits.entry((db, key.to_vec())).or_insert(Edits::new(encoder));
            all.fit_one_value |= edits.fit_one_value;
            match (&mut all.list, edits.list) {
                (Some(earlier), Some(later)) => earlier.extend(later),
                _ => all.give_up(),
            }
        }
    }
}
