//! Stores and replicates the [gaps](squall_dataset::stream_readers) of streams. Otherwise:
//!
//! 1. A client of fra reads a stream up to the id 30, while nyc is away and adds the entry 20.
//! 2. fra merges that entry, and then restarts or fails over.
//! 3. The client reads on from 30, and never learns of the entry.
//!
//! ```text
//! gaps:  (database | key | first id | last id)*
//! ```

use bytes::Bytes;
use squall_dataset::Dataset;
use squall_dataset::stream_readers::Gap;
use squall_site::codec::{Put, Reader};
use squall_site::{Key, Protocol, Record, SlotRange};

use crate::elements::stream_id;
use crate::records::UNREADABLE;
use crate::site::{SiteData, SiteRange, is_in};

fn encode(gaps: impl IntoIterator<Item = Gap>) -> Bytes {
    let mut out = Vec::new();
    for Gap { db, key, first, last } in gaps {
        out.number(db as u64);
        out.string(&key);
        out.string(&first.to_be_bytes());
        out.string(&last.to_be_bytes());
    }
    out.into()
}

fn read_gap(from: &mut Reader<'_>) -> Option<Gap> {
    let (db, key) = (from.index()?, from.string()?.to_vec());
    let (first, last) = (stream_id(from.string()?)?, stream_id(from.string()?)?);
    (first <= last).then_some(Gap { db, key, first, last })
}

/// Encodes the gaps of the streams in these slots.
pub fn encode_gaps(data: &Dataset, slots: SlotRange) -> Bytes {
    encode(data.stream_readers.gaps().filter(|gap| is_in(data, slots, Key { db: gap.db, name: &gap.key })))
}

/// Adds encoded gaps to those that this server knows.
pub fn adopt_gaps(data: &mut Dataset, encoded: &[u8]) -> Result<(), String> {
    let from = &mut Reader(encoded);
    while !from.0.is_empty() {
        data.stream_readers.adopt_gap(&data.keyspace, read_gap(from).ok_or(UNREADABLE)?);
    }
    Ok(())
}

impl SiteRange {
    /// The record for encoded gaps, if there are any. Before the eighth protocol, a server of this site may run a release
    /// that cannot read it.
    pub fn record_of_gaps(&self, encoded: Bytes) -> Option<Record> {
        (!encoded.is_empty() && self.ledger()?.protocol >= Protocol::Eighth)
            .then_some(Record::StreamGaps(encoded))
    }
}

impl SiteData<'_> {
    /// The record for the gaps that the last applied record has opened, if any.
    pub fn take_new_gaps(&mut self, slots: SlotRange) -> Option<Record> {
        let gaps = std::mem::take(&mut self.data.stream_readers.new_gaps);
        self.site.range(slots)?.record_of_gaps(encode(gaps))
    }
}
