//! The form of a site in snapshots: auxiliary fields, which are written and read one at a time, so that a
//! large state needs neither a long pause nor a second copy in memory.
//!
//! ```text
//! range:  head | parts of a received dataset | its changes | whether it has a dataset | rest, in pieces
//! head:   format | number of parts | first and last slot | number of changes | last installed slot
//! rest:   first part of the state | ids of lists | definitions | name of the site | second part | evictions
//! ```
//!
//! An empty field separates two ranges. In files of the first release of sites, the head ends after the
//! number of parts, and the rest ends after the name of the site.

use std::sync::Arc;

use bytes::{Buf, Bytes, BytesMut};
use squall_site::codec::{Put, Reader, piece};
use squall_site::{FORMAT, Protocol, SlotRange, StateReader, Version};
use squall_store::Slot;
use squall_store::rdb::{FieldSource, Fields, LongFields};

use crate::copy::IncomingCopy;
use crate::site::{BesideKeys, Shared, Site, SiteRange};

/// Pieces are joined into one field until it has this size.
const FIELD_BYTES: usize = 64 << 10;

impl Shared {
    /// Encodes the state lazily, in small pieces. Their concatenation is the `rest` of the format.
    pub(crate) fn into_pieces(self) -> impl Iterator<Item = Vec<u8>> + Send + Sync {
        let Shared { state, beside: BesideKeys { lists, definitions, evictions, .. }, home } = self;
        let (first, second) = state.into_pieces();
        let middle = piece(|out| {
            out.list(&definitions, |out, (name, commands)| {
                out.string(name);
                out.string(commands);
            });
            out.string(home.as_bytes());
        });
        first.chain(lists.into_pieces()).chain(middle).chain(second).chain(evictions.into_pieces())
    }
}

/// A range as it was at one moment. It shares nearly all its memory with the live range, by copy-on-write.
#[derive(Clone)]
struct StoredRange {
    /// The head, followed by the parts and the changes of a dataset that is being received.
    fields: Vec<Bytes>,
    shared: Option<Shared>,
}

impl StoredRange {
    fn of(range: &SiteRange, copy: &IncomingCopy) -> StoredRange {
        let mut head = vec![FORMAT];
        head.number(copy.parts.len() as u64);
        [range.slots.first, range.slots.last].iter().for_each(|slot| head.number(slot.number().into()));
        head.number(copy.changes.len() as u64);
        head.list(copy.installed_until, |out, slot| out.number(slot.number().into()));
        let fields = [head.into()].into_iter().chain(copy.parts.iter().chain(&copy.changes).cloned());
        StoredRange { fields: fields.collect(), shared: range.shared.clone() }
    }

    fn into_fields(self) -> impl Iterator<Item = Bytes> + Send + Sync {
        let has_dataset = piece(|out| out.flag(self.shared.is_some()));
        let mut pieces = has_dataset.chain(self.shared.into_iter().flat_map(Shared::into_pieces)).fuse();
        self.fields.into_iter().chain(std::iter::from_fn(move || {
            let mut field = pieces.next()?;
            while field.len() < FIELD_BYTES
                && let Some(next) = pieces.next()
            {
                field.extend(next);
            }
            // An empty field would be read as the end of the range.
            if field.is_empty() { None } else { Some(Bytes::from(field)) }
        }))
    }
}

struct StoredSite(Vec<StoredRange>);

impl FieldSource for StoredSite {
    fn fields(&self) -> Fields {
        let ranges = self.0.clone().into_iter();
        Box::new(ranges.flat_map(|range| [Bytes::new()].into_iter().chain(range.into_fields())).skip(1))
    }
}

impl SiteRange {
    /// Encodes the range for a full sync of another site. The backlog is included, because this dataset
    /// replaces the other site's, and with it that site's own backlog. Before the third protocol it is left
    /// out.
    pub fn to_fields_with_backlog(&self) -> LongFields {
        if self.ledger().is_none_or(|ledger| ledger.protocol < Protocol::Third) {
            return self.to_fields();
        }
        LongFields::of(Arc::new(StoredSite(vec![StoredRange::of(self, &IncomingCopy::default())])))
    }

    /// Encodes the range for another shard, without the backlog and without a dataset that is being received.
    pub fn to_fields(&self) -> LongFields {
        let mut stored = StoredRange::of(self, &IncomingCopy::default());
        stored.shared.iter_mut().for_each(|shared| shared.state.ledger.drop_backlog());
        LongFields::of(Arc::new(StoredSite(vec![stored])))
    }
}

impl Site {
    /// Encodes all ranges for a snapshot. A dataset that is being received is included, because the records
    /// after the snapshot go on with it.
    pub fn to_fields(&self) -> LongFields {
        let ranges = self.ranges.iter().map(|range| StoredRange::of(range, &range.copy));
        LongFields::of(Arc::new(StoredSite(ranges.collect())))
    }
}

/// Decodes the ranges of a snapshot. Returns `None` if the fields are damaged, or of another format.
pub(crate) fn read_ranges(fields: impl Iterator<Item = Bytes>, seed: u64) -> Option<Vec<SiteRange>> {
    let mut fields = fields.peekable();
    let mut ranges = Vec::<SiteRange>::new();
    while fields.peek().is_some() {
        let mut reader = RangeReader::new(seed);
        fields.by_ref().take_while(|field| !field.is_empty()).try_for_each(|field| reader.feed(&field))?;
        // A site finds its ranges by binary search, so they have to be in order and must not overlap.
        let follows =
            |range: &SiteRange| ranges.last().is_none_or(|last| last.slots.last < range.slots.first);
        ranges.push(reader.finish().filter(follows)?);
    }
    Some(ranges)
}

/// An incremental decoder of one range. An item may span several fields.
pub(crate) struct RangeReader {
    next: Item,
    copy: IncomingCopy,
    state: StateReader,
    beside: BesideKeys,
    home: String,
    /// The bytes that have arrived, but do not make a whole item yet.
    input: BytesMut,
    /// The length of `input` at which decoding is tried again. Waiting until the input has doubled keeps the
    /// time for a long item linear.
    awaited_bytes: usize,
}

/// What the reader expects next. The numbers say how many such items are left.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Item {
    Head,
    Copy {
        parts: u64,
        changes: u64,
    },
    FirstPart,
    Lists(u64),
    /// The beginning of the second part of the state. A file of the first release of sites ends here.
    SecondPart,
    RestOfSecondPart,
    /// The rows of a cache's memory. In files of the third and fourth protocols, rows about keys that were
    /// written again follow the last one. The reader skips those.
    Evictions(u64),
    NoDataset,
}

impl RangeReader {
    pub fn new(seed: u64) -> RangeReader {
        RangeReader {
            next: Item::Head,
            copy: IncomingCopy::default(),
            state: StateReader::new(seed),
            beside: BesideKeys::new(SlotRange::all(), seed),
            home: String::new(),
            input: BytesMut::new(),
            awaited_bytes: 0,
        }
    }

    /// Takes the next field. Returns `None` if the head is damaged. Other damage shows in
    /// [`RangeReader::finish`].
    pub fn feed(&mut self, field: &Bytes) -> Option<()> {
        match &mut self.next {
            Item::Head => self.next = self.read_head(&mut Reader(field.strip_prefix(&[FORMAT])?))?,
            Item::Copy { parts: left @ 1.., .. } => {
                *left -= 1;
                self.copy.parts.push(field.clone());
            }
            Item::Copy { changes: left @ 1.., .. } => {
                *left -= 1;
                self.copy.changes.push(field.clone());
            }
            _ => {
                self.input.extend_from_slice(field);
                if self.input.len() >= self.awaited_bytes {
                    self.read_items();
                }
            }
        }
        Some(())
    }

    /// Returns the range after its last field, or `None` if it is incomplete or damaged.
    pub fn finish(mut self) -> Option<SiteRange> {
        self.read_items();
        let RangeReader { next, copy, state: StateReader { mut state, .. }, beside, home, input, .. } = self;
        let has_dataset = match next {
            _ if !input.is_empty() => return None,
            Item::NoDataset => false,
            Item::Evictions(0) => true,
            // The first release of sites kept no changed keys, so they are derived from the versions.
            Item::SecondPart => {
                state.recover_changed_keys();
                true
            }
            _ => return None,
        };
        let range = SiteRange::new(beside.slots);
        Some(SiteRange { shared: has_dataset.then_some(Shared { state, beside, home }), copy, ..range })
    }

    /// What has been read so far. It is good for nothing but to be freed.
    pub fn into_incomplete(self) -> Shared {
        Shared { state: self.state.state, beside: self.beside, home: self.home }
    }

    fn read_head(&mut self, from: &mut Reader<'_>) -> Option<Item> {
        let parts = from.number()?;
        // The first release of sites had one range with all slots, and a shorter head.
        if from.0.is_empty() {
            return Some(Item::Copy { parts, changes: 0 });
        }
        self.beside.slots = SlotRange::of(from.number()?, from.number()?)?;
        let changes = from.number()?;
        self.copy.installed_until = from.option(|from| Slot::checked(from.number()?))?;
        Some(Item::Copy { parts, changes })
    }

    /// Decodes all complete items of the input, and keeps the remainder.
    fn read_items(&mut self) {
        let mut input = std::mem::take(&mut self.input);
        let mut rest = Reader(&input);
        // Each attempt reads from a copy of the position, so an incomplete item consumes nothing.
        while let mut from = rest
            && let Some(next) = self.read_item(&mut from)
        {
            self.next = next;
            rest = from;
        }
        self.awaited_bytes = 2 * rest.0.len();
        input.advance(input.len() - self.awaited_bytes / 2);
        self.input = input;
    }

    /// Decodes one item, and returns what follows it. If the item is incomplete or damaged, this returns
    /// `None` and changes nothing.
    fn read_item(&mut self, from: &mut Reader<'_>) -> Option<Item> {
        Some(match self.next {
            Item::Head | Item::NoDataset => return None,
            Item::Copy { .. } if from.flag()? => Item::FirstPart,
            Item::Copy { .. } => Item::NoDataset,
            Item::FirstPart if self.state.is_at_end_of_part() => Item::Lists(from.number()?),
            Item::FirstPart => self.state.step(from).map(|()| Item::FirstPart)?,
            Item::Lists(0) => {
                let definitions =
                    from.list(|from| Some((from.string()?.to_vec(), from.string()?.to_vec())))?;
                self.home = from.text()?;
                self.beside.definitions = definitions;
                Item::SecondPart
            }
            Item::Lists(left) => self.beside.lists.read_row(from).map(|()| Item::Lists(left - 1))?,
            Item::RestOfSecondPart if self.state.is_at_end_of_part() => {
                Item::Evictions(self.beside.evictions.read_head(from)?)
            }
            Item::Evictions(0) => {
                // Skips a row of the third or fourth protocol.
                from.number()?;
                from.string()?;
                Version::read(from)?;
                Version::read(from)?;
                self.next
            }
            Item::Evictions(left) => {
                self.beside.evictions.read_row(from).map(|()| Item::Evictions(left - 1))?
            }
            Item::SecondPart | Item::RestOfSecondPart => {
                self.state.step(from).map(|()| Item::RestOfSecondPart)?
            }
        })
    }
}
