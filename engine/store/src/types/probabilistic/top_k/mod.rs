//! The items that were counted most, found by HeavyKeeper: each item has a cell in every row, and cells that it shares with
//! others forget their count by and by. The items with the highest counts are in a heap.
//!
//! Whether a cell forgets is drawn from the number of draws before. It is a part of the value, so replicas draw alike.

pub(crate) mod rdb;

use std::cmp::Reverse;
use std::sync::Arc;

use bytes::BytesMut;

use super::murmur::murmur32;
use super::pages::Pages;
use super::{BYTES_MAX, TooLarge};
use crate::Defrag;
use crate::allocation::{arc_bytes, box_bytes};
use crate::digest::Mixer;
use crate::types::{ModuleType, ModuleValue};

const PRINT_SEED: u32 = 1919;

#[derive(Clone, PartialEq)]
pub struct TopK {
    width: u32,
    depth: u32,
    decay: f64,
    /// Rows of cells, each a fingerprint and a count of 32 bits.
    cells: Pages,
    /// The lowest count is at the root. Places without an item are part of the heap.
    heap: Pages<Ranked>,
    draws: u32,
    /// Memory of all items in the heap.
    item_bytes: usize,
}

/// A place in the heap.
#[derive(Clone, Default, PartialEq, Debug)]
struct Ranked {
    pub item: Option<Arc<[u8]>>,
    pub print: u32,
    pub count: u32,
}

impl TopK {
    /// Keeps the `k` first items. `decay` is the chance of a cell with one count to forget it.
    pub fn new(k: u32, width: u32, depth: u32, decay: f64) -> Result<TopK, TooLarge> {
        let cell_bytes = (u64::from(width) * u64::from(depth)).checked_mul(8);
        let cell_bytes = cell_bytes.filter(|bytes| *bytes <= BYTES_MAX).ok_or(TooLarge)?;
        if u64::from(k) * rdb::RANKED_BYTES as u64 > BYTES_MAX {
            return Err(TooLarge);
        }
        let (cells, heap) = (Pages::empty(cell_bytes as usize), Pages::empty(k as usize));
        Ok(TopK { width, depth, decay, cells, heap, draws: 0, item_bytes: 0 })
    }

    pub fn k(&self) -> usize {
        self.heap.len()
    }

    pub fn width(&self) -> u32 {
        self.width
    }

    pub fn depth(&self) -> u32 {
        self.depth
    }

    pub fn decay(&self) -> f64 {
        self.decay
    }

    /// Counts an item. Returns the one whose place it took among the first, if any.
    pub fn add(&mut self, item: &[u8], by: u32) -> Option<Arc<[u8]>> {
        let print = murmur32(item, PRINT_SEED);
        let mut highest = 0;
        for row in 0..self.depth {
            let cell = self.cell(item, row);
            if let Some(count) = self.count_in_cell(cell, print, by) {
                highest = highest.max(count);
            }
        }
        if highest < self.lowest_ranked() {
            return None;
        }
        if let Some(place) = self.rank(item, print) {
            self.heap.get_mut(place).count = highest;
            self.sift_down(place);
            return None;
        }
        let ranked = Ranked { item: Some(item.into()), print, count: highest };
        let expelled = std::mem::replace(self.heap.get_mut(0), ranked).item;
        self.item_bytes += item_bytes(item.len());
        self.item_bytes -= expelled.as_ref().map_or(0, |item| item_bytes(item.len()));
        self.sift_down(0);
        expelled
    }

    /// Whether the item is among the first.
    pub fn contains(&self, item: &[u8]) -> bool {
        self.rank(item, murmur32(item, PRINT_SEED)).is_some()
    }

    /// How often the item was counted, as far as cells still know.
    pub fn count(&self, item: &[u8]) -> u32 {
        let print = murmur32(item, PRINT_SEED);
        let least = if self.rank(item, print).is_some() { self.lowest_ranked() } else { 0 };
        let cells = (0..self.depth).map(|row| self.cell(item, row));
        let own = cells.filter(|cell| self.cells.word(2 * cell) == print);
        own.map(|cell| self.cells.word(2 * cell + 1)).filter(|count| *count >= least).max().unwrap_or(0)
    }

    /// The first items with their counts, from the highest.
    pub fn ranking(&self) -> Vec<(&[u8], u32)> {
        let ranked = self.heap.written().filter(|(_, ranked)| ranked.count > 0);
        let mut ranking: Vec<(&[u8], u32)> =
            ranked.filter_map(|(_, ranked)| Some((&**ranked.item.as_ref()?, ranked.count))).collect();
        ranking.sort_by_key(|(_, count)| Reverse(*count));
        ranking
    }

    fn cell(&self, item: &[u8], row: u32) -> usize {
        row as usize * self.width as usize + (murmur32(item, row) % self.width) as usize
    }

    /// Returns the new count if the cell belongs to this fingerprint now.
    fn count_in_cell(&mut self, cell: usize, print: u32, by: u32) -> Option<u32> {
        let (owner, count) = (self.cells.word(2 * cell), self.cells.word(2 * cell + 1));
        let count = match owner == print || count == 0 {
            true => count.saturating_add(by),
            false => {
                let (left, unused) = self.decayed(count, print, by);
                if left > 0 {
                    self.cells.set_word(2 * cell + 1, left);
                    return None;
                }
                unused
            }
        };
        self.cells.set_word(2 * cell, print);
        self.cells.set_word(2 * cell + 1, count);
        Some(count)
    }

    /// What `by` increments of another item leave of a count, and how many of them remain if that is nothing.
    fn decayed(&mut self, mut count: u32, print: u32, mut by: u32) -> (u32, u32) {
        while by > 0 {
            let chance = libm::pow(self.decay, count.into());
            // The number of increments until the next one that takes effect.
            let effective = match chance < 1.0 {
                true => libm::floor(libm::log(self.draw(print)) / libm::log1p(-chance)) + 1.0,
                false => 1.0,
            };
            // It is no number if the chance is next to nothing.
            if effective.is_nan() || effective > f64::from(by) {
                break;
            }
            by -= effective as u32 - 1;
            count -= 1;
            if count == 0 {
                return (0, by);
            }
            by -= 1;
        }
        (count, 0)
    }

    /// A number above zero and at most one.
    fn draw(&mut self, print: u32) -> f64 {
        self.draws = self.draws.wrapping_add(1);
        // SplitMix64.
        let seed = u64::from(print) << 32 | u64::from(self.draws);
        let mixed = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let mixed = (mixed ^ mixed >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ mixed >> 31) >> 11) as f64 / (1u64 << 53) as f64 + f64::EPSILON / 2.0
    }

    fn lowest_ranked(&self) -> u32 {
        self.count_at(0)
    }

    fn count_at(&self, place: usize) -> u32 {
        self.heap.get(place).map_or(0, |ranked| ranked.count)
    }

    fn rank(&self, item: &[u8], print: u32) -> Option<usize> {
        let is_item = |ranked: &Ranked| ranked.print == print && ranked.item.as_deref() == Some(item);
        self.heap.written().find(|(_, ranked)| is_item(ranked)).map(|(place, _)| place)
    }

    /// Moves what is at a place down until no count below it is lower. Of equal counts the first step passes one, further ones
    /// do not: so the order is RedisBloom's.
    fn sift_down(&mut self, mut place: usize) {
        let mut is_first = true;
        while let Some(below) = self.lower_child(place) {
            let (above, lower) = (self.count_at(place), self.count_at(below));
            if lower > above || lower == above && !is_first {
                break;
            }
            let moved = std::mem::take(self.heap.get_mut(below));
            let sunk = std::mem::replace(self.heap.get_mut(place), moved);
            *self.heap.get_mut(below) = sunk;
            (place, is_first) = (below, false);
        }
    }

    fn lower_child(&self, place: usize) -> Option<usize> {
        let left = 2 * place + 1;
        let is_right_lower = left + 1 < self.k() && self.count_at(left) > self.count_at(left + 1);
        (left < self.k()).then_some(left + usize::from(is_right_lower))
    }
}

/// Memory of an item in the heap.
fn item_bytes(len: usize) -> usize {
    arc_bytes(len)
}

impl ModuleValue for TopK {
    fn module_type(&self) -> ModuleType {
        ModuleType::TopK
    }

    fn heap_bytes(&self) -> usize {
        box_bytes::<TopK>() + self.cells.heap_bytes() + self.heap.heap_bytes() + self.item_bytes
    }

    fn unwritten_bytes(&self) -> usize {
        self.cells.unwritten_bytes() + self.heap.unwritten_bytes()
    }

    fn defragment(&mut self, defrag: &mut Defrag) {
        self.cells.defragment(defrag, |_, _| {});
        self.heap.defragment(defrag, |places, defrag| {
            places
                .iter_mut()
                .filter_map(|ranked| ranked.item.as_mut())
                .for_each(|item| defrag.arc_slice(item))
        });
    }

    fn is_empty(&self) -> bool {
        false
    }

    fn free_part(&mut self) -> bool {
        self.cells.free_part() || self.heap.free_part()
    }

    fn put_piece(&self, number: usize, out: &mut BytesMut, compress_strings: bool) -> bool {
        rdb::put_piece(self, number, out, compress_strings)
    }

    fn mix_into(&self, digest: &mut Mixer) {
        let numbers = [self.heap.len() as u64, self.width.into(), self.depth.into(), self.draws.into()];
        digest.mix(&numbers.map(u64::to_le_bytes).concat());
        digest.mix(&self.decay.to_le_bytes());
        self.cells.mix_into(digest);
        for (place, ranked) in self.heap.written() {
            if let Some(item) = &ranked.item {
                digest.mix(&[&place.to_le_bytes()[..], &ranked.count.to_le_bytes(), item].concat());
            }
        }
    }
}

/// Without cells, only to be replaced.
impl Default for TopK {
    fn default() -> TopK {
        let (cells, heap) = (Pages::empty(0), Pages::empty(1));
        TopK { width: 1, depth: 0, decay: 1.0, cells, heap, draws: 0, item_bytes: 0 }
    }
}

impl std::fmt::Debug for TopK {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let ranking = self.ranking().into_iter();
        f.debug_map().entries(ranking.map(|(item, count)| (item.escape_ascii().to_string(), count))).finish()
    }
}
