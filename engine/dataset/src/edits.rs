//! Edits: changes of one place within a JSON document, a time series, a filter, a sketch, a vector set or an array.
//!
//! A site sends edits to the other sites instead of the whole value, so that concurrent changes of different places
//! all survive. A command handler reports each edit while it changes the value. An edit borrows from that value, so it
//! is encoded at once, by a function that the site has given to the observer. Other servers have no such function, and
//! ignore the reports.

use std::ops::Range;

use squall_store::document::{Document, Number};
use squall_store::probabilistic::BloomFilter;
use squall_store::time_series::TimeSeries;
use squall_store::{Array, VectorSet};

use crate::Dataset;

/// One change within a value.
///
/// The encoder may read the value that an edit refers to. So a handler reports a removal or an edit of a document
/// before it makes the change, and any other edit that refers to the value afterwards. A series is mutable because the
/// encoder aligns the state of its compaction rules with its samples, as the receiving sites do.
pub enum Edit<'a> {
    /// The JSON value at `location`, which lists the position of a child for each level, is about to change.
    Document { document: &'a Document, location: &'a [u32], edit: DocumentEdit<'a> },
    /// The sample at `time` has been added or overwritten.
    PutSample { series: &'a mut TimeSeries, time: u64 },
    /// The samples with times in `from..=to` are about to be removed.
    RemoveSamples { series: &'a TimeSeries, from: u64, to: u64 },
    /// The removal that `RemoveSamples` announced is done.
    RemovedSamples { series: &'a mut TimeSeries },
    /// The labels, the rules or an option other than the retention have changed.
    PutSettings { series: &'a mut TimeSeries },
    /// An item has been added to the last layer of a Bloom filter.
    AddToFilter { filter: &'a BloomFilter, item: &'a [u8] },
    /// The count of an item in a count-min sketch grows by `amount`.
    Count { item: &'a [u8], amount: u64 },
    /// A vector has been added or replaced. `candidates` is the option EF of VADD.
    PutVector { set: &'a VectorSet, name: &'a [u8], candidates: usize },
    /// The attributes of a vector are replaced.
    SetAttributes { name: &'a [u8], attributes: &'a [u8] },
    /// A vector is removed.
    RemoveVector { name: &'a [u8] },
    /// An element of an array is added or overwritten.
    PutInArray { index: u64, value: &'a [u8] },
    /// The elements with indexes in `from..=to` are about to be removed.
    RemoveFromArray { array: &'a Array, from: u64, to: u64 },
    /// [`Array::last_inserted`] has changed.
    PutLastInserted { array: &'a Array },
}

/// What happens to one value within a JSON document.
pub enum DocumentEdit<'a> {
    /// The value is replaced by this one.
    Replace(&'a Document),
    /// A number grows by `amount`, and becomes `sum`.
    Increment { amount: Number, sum: Number },
    /// In an array or an object, `children` take the place of those at the positions `replaced`. Each new child comes
    /// with the name that it gets in an object.
    Splice { replaced: Range<usize>, children: &'a [(&'a [u8], Document)] },
}

/// A write of BITFIELD: it sets the integer of `width` bits that begins at `bit`, or adds to it.
pub struct IntegerWrite {
    pub bit: u64,
    pub width: u32,
    pub number: i64,
    pub adds: bool,
    /// The bytes in which the integer lies, before the write. Those behind the end of the string are zero.
    pub old_bytes: Vec<u8>,
}

/// Adds the encoding of an edit to [`Edits::list`], or calls [`Edits::give_up`].
pub type EditEncoder = fn(&mut Edits, Edit<'_>);

/// What a command has changed within one value.
#[derive(Default)]
pub struct Edits {
    encoder: Option<EditEncoder>,
    /// The encoded edits, in order. `None` if there is no encoder, or if the whole value has to be sent.
    pub list: Option<Vec<Vec<u8>>>,
}

impl Edits {
    #[inline]
    pub fn new(encoder: Option<EditEncoder>) -> Edits {
        Edits { encoder, list: encoder.map(|_| Vec::new()) }
    }

    /// Encodes an edit, unless no list of edits is being kept.
    #[inline(always)]
    pub fn report(&mut self, edit: Edit<'_>) {
        if let (Some(encode), Some(_)) = (self.encoder, &self.list) {
            encode(self, edit);
        }
    }

    /// Has the whole value sent, because edits cannot express the change.
    pub fn give_up(&mut self) {
        self.list = None;
    }

    /// Whether the caller has to report an edit for each of its matches. If not, it may change them all in one step.
    pub fn are_wanted(&self) -> bool {
        self.list.is_some()
    }
}

impl Dataset {
    /// Begins a list for a handler's edits of one value. The handler passes it to [`Dataset::record_edits`] afterwards.
    #[inline]
    pub fn edits(&self) -> Edits {
        Edits::new(self.observer.edit_encoder)
    }

    /// Adds edits to those that the observer has for this key.
    ///
    /// Once a command records one edit of a key, it must record every change of that key as an edit. Other sites
    /// receive only the edits, so they would miss any other change.
    #[inline]
    pub fn record_edits(&mut self, db: usize, key: &[u8], edits: Edits) {
        if let encoder @ Some(_) = self.observer.edit_encoder {
            let all = self.observer.edits.entry((db, key.to_vec())).or_insert(Edits::new(encoder));
            match (&mut all.list, edits.list) {
                (Some(earlier), Some(later)) => earlier.extend(later),
                _ => all.give_up(),
            }
        }
    }
}
