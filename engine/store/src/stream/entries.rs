//! The entries of a stream: an ordered map of blocks. New entries go into the last block; trimming removes
//! the first blocks, as a whole if possible.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::StreamId;
use super::block::{Block, StreamEntry};
use crate::cow_map::CowMap;
use crate::defrag::Defrag;
use crate::limits::EncodingLimits;
use crate::listpack::{Item, LISTPACK_BYTES_MAX, Listpack, Malformed};

/// The most entries in a block, whatever the configuration says: reading backwards goes through all of them.
const BLOCK_ENTRIES_MAX: u64 = 10_000;
/// The most bytes of a field with its value in a listpack, besides their texts.
const FIELD_OVERHEAD_BYTES: usize = 20;
/// The most entries in a block that has got one between older ones.
const LATE_BLOCK_ENTRIES: usize = 32;

/// Which entries trimming keeps.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Bound {
    /// The newest entries, this many.
    Len(u64),
    /// Entries from this id on.
    Id(StreamId),
}

/// How a stream is trimmed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Trim {
    pub bound: Bound,
    /// Only whole blocks are removed, so some more entries may stay.
    pub approximate: bool,
    /// Most entries to remove; zero: no limit.
    pub entries_max: u64,
}

/// Entries in the order of their ids.
#[derive(Clone, Default, Debug)]
pub struct Entries {
    /// By the original id of each block's first entry.
    blocks: CowMap<StreamId, Arc<Block>>,
    len: u64,
    block_bytes: usize,
}

impl Entries {
    pub fn len(&self) -> u64 {
        self.len
    }

    pub fn heap_bytes(&self) -> usize {
        self.block_bytes + self.blocks.heap_bytes()
    }

    pub(super) fn defragment(&mut self, defrag: &mut Defrag) {
        self.blocks.defragment(defrag, |block, defrag| defrag.shared(block, Block::defragment));
    }

    /// Appends an entry; its id must be larger than the last one.
    pub fn push<'f>(
        &mut self,
        id: StreamId,
        fields: impl ExactSizeIterator<Item = (&'f [u8], &'f [u8])> + Clone,
        limits: &EncodingLimits,
    ) {
        let text_bytes: usize = fields.clone().map(|(field, value)| field.len() + value.len()).sum();
        let bytes_at_most = text_bytes + (fields.len() + 3) * FIELD_OVERHEAD_BYTES;
        let fits = |block: &Block| {
            let (bytes_max, entries_max) = (limits.stream_node_bytes_max, limits.stream_node_entries_max);
            block.byte_len() + bytes_at_most <= LISTPACK_BYTES_MAX
                && block.total_len() < BLOCK_ENTRIES_MAX
                && (bytes_max == 0 || block.byte_len() + text_bytes <= bytes_max)
                && (entries_max == 0 || block.total_len() < entries_max as u64)
        };
        if !self.blocks.last().is_some_and(|(_, block)| fits(block)) {
            let block = Block::begin(id, fields.clone().map(|(field, _)| Item::of(field)));
            self.block_bytes += block.heap_bytes();
            self.blocks.insert(id, Arc::new(block));
        }
        let block = self.blocks.last_mut().expect("there is a block");
        // Computed before the block is copied, since a copy has no spare capacity.
        let before = block.heap_bytes();
        let block = Arc::make_mut(block);
        block.push(id, fields);
        self.block_bytes = self.block_bytes + block.heap_bytes() - before;
        self.len += 1;
    }

    /// Adds or replaces an entry anywhere, by writing its block anew.
    pub fn insert(&mut self, id: StreamId, fields: &[(&[u8], &[u8])], limits: &EncodingLimits) {
        let around = self.blocks.iter_from_floor(id).next().map(|(first, _)| first);
        let mut entries = BTreeMap::<StreamId, Vec<(Vec<u8>, Vec<u8>)>>::new();
        if let Some(block) = around.and_then(|first| self.blocks.remove(first)) {
            self.len -= block.live_len();
            self.block_bytes -= block.heap_bytes();
            for entry in block.iter() {
                entries.insert(
                    entry.id,
                    entry.fields().map(|(field, value)| (field.to_vec(), value.to_vec())).collect(),
                );
            }
        }
        entries.insert(id, fields.iter().map(|(field, value)| (field.to_vec(), value.to_vec())).collect());
        // More late entries will follow, and short blocks are quickly written.
        let entries = Vec::from_iter(entries);
        for part in entries.chunks(entries.len().div_ceil(entries.len().div_ceil(LATE_BLOCK_ENTRIES))) {
            let mut written = Entries::default();
            for (id, fields) in part {
                written.push(*id, fields.iter().map(|(field, value)| (&field[..], &value[..])), limits);
            }
            self.len += written.len;
            self.block_bytes += written.block_bytes;
            written.blocks.iter().for_each(|(first, block)| drop(self.blocks.insert(first, block.clone())));
        }
    }

    /// Deletes an entry; returns false if it does not exist.
    pub fn delete(&mut self, id: StreamId) -> bool {
        let Some((first, block)) = self.blocks.rev_from(id).next() else { return false };
        if block.find(id).is_none() {
            return false;
        }
        self.change(first, |block| assert!(block.delete(id), "the entry exists"));
        true
    }

    pub fn find(&self, id: StreamId) -> Option<StreamEntry<'_>> {
        self.blocks.rev_from(id).next().and_then(|(_, block)| block.find(id))
    }

    /// The entries from `from` to `to`, both included.
    pub fn range(&self, from: StreamId, to: StreamId) -> impl Iterator<Item = StreamEntry<'_>> + Clone {
        let blocks = self.blocks.iter_from_floor(from).take_while(move |(first, _)| *first <= to);
        let entries = blocks.flat_map(|(_, block)| block.iter());
        entries.skip_while(move |entry| entry.id < from).take_while(move |entry| entry.id <= to)
    }

    /// The entries from `from` down to `to`, both included.
    pub fn range_back(&self, from: StreamId, to: StreamId) -> impl Iterator<Item = StreamEntry<'_>> + Clone {
        let entries = self.blocks.rev_from(from).flat_map(|(_, block)| block.iter_back());
        entries.skip_while(move |entry| entry.id > from).take_while(move |entry| entry.id >= to)
    }

    /// Removes old entries, except those for which `spares` is true; returns their number.
    pub fn trim(&mut self, trim: Trim, mut spares: Option<&mut dyn FnMut(StreamId) -> bool>) -> u64 {
        let mut removed = 0;
        let mut from = StreamId::MIN;
        while let Some((first, block)) = self.blocks.at_or_after(from) {
            let live = block.live_len();
            if matches!(trim.bound, Bound::Len(len) if self.len <= len)
                || (trim.entries_max > 0 && removed + live > trim.entries_max)
            {
                break;
            }
            let is_whole = match trim.bound {
                Bound::Len(len) => self.len - live >= len,
                Bound::Id(id) => block.iter_back().next().is_some_and(|last| last.id < id),
            };
            if is_whole && spares.is_none() {
                self.block_bytes -= block.heap_bytes();
                self.len -= live;
                self.blocks.remove(first);
                removed += live;
                continue;
            }
            if !is_whole && trim.approximate {
                break;
            }
            let ids = block.iter().map(|entry| entry.id);
            let ids: Vec<StreamId> = match trim.bound {
                Bound::Len(len) if spares.is_none() => ids.take((self.len - len) as usize).collect(),
                Bound::Len(_) => ids.collect(),
                Bound::Id(bound) => ids.take_while(|id| *id < bound).collect(),
            };
            for id in ids {
                let is_enough = matches!(trim.bound, Bound::Len(len) if self.len <= len);
                if !is_enough && !spares.as_mut().is_some_and(|spares| spares(id)) {
                    self.change(first, |block| assert!(block.delete(id), "the entry exists"));
                    removed += 1;
                }
            }
            if !is_whole {
                break;
            }
            let Some(next) = first.next() else { break };
            from = next;
        }
        removed
    }

    pub fn blocks_len(&self) -> usize {
        self.blocks.len()
    }

    /// Begins to load the first entries.
    #[inline]
    pub(crate) fn prefetch_first_block(&self) {
        if let Some((_, block)) = self.blocks.first() {
            block.prefetch();
        }
    }

    /// Number of runs of blocks, for iterating in steps.
    pub fn runs_len(&self) -> usize {
        self.blocks.chunks_len()
    }

    /// The blocks of a run, with their first ids, as RDB files have them.
    pub fn run(&self, index: usize) -> impl Iterator<Item = (StreamId, Listpack)> {
        self.blocks.chunk(index).iter().map(|(first, block)| (*first, block.to_listpack()))
    }

    /// Appends a block from a file; its entries have to follow the others.
    pub fn push_block(&mut self, first: StreamId, listpack: &[u8]) -> Result<(), Malformed> {
        let Some(block) = Block::from_listpack(first, listpack)? else { return Ok(()) };
        let first = block.first();
        let last = self.range_back(StreamId::MAX, StreamId::MIN).next().map(|entry| entry.id);
        let follows = block.iter().next().is_some_and(|entry| last.is_none_or(|last| last < entry.id))
            && self.blocks.last().is_none_or(|(last, _)| last < first);
        if !follows {
            return Err(Malformed);
        }
        self.len += block.live_len();
        self.block_bytes += block.heap_bytes();
        self.blocks.insert(first, Arc::new(block));
        Ok(())
    }

    /// The value of [`Entries::heap_bytes`], computed anew.
    pub fn recounted_bytes(&self) -> usize {
        self.blocks.heap_bytes() + self.blocks.iter().map(|(_, block)| block.heap_bytes()).sum::<usize>()
    }

    /// Frees some blocks; returns false if there are none left.
    pub fn free_part(&mut self) -> bool {
        self.blocks.drop_chunk()
    }

    /// Changes a block by removing one entry.
    fn change(&mut self, first: StreamId, remove: impl FnOnce(&mut Block)) {
        let block = self.blocks.get_mut(first).expect("the block exists");
        let before = block.heap_bytes();
        let block = Arc::make_mut(block);
        remove(block);
        let (after, live) = (block.heap_bytes(), block.live_len());
        self.block_bytes = self.block_bytes + after - before;
        self.len -= 1;
        if live == 0 {
            self.block_bytes -= after;
            self.blocks.remove(first);
        }
    }
}
