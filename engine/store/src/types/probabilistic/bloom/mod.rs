//! Bloom filters: sets with false positives. A full filter gets another layer, with half the rate of the one before.

pub(crate) mod rdb;

use bytes::BytesMut;

use super::logarithm::ln;
use super::murmur::murmur64;
use super::pages::Pages;
use super::{BYTES_MAX, TooLarge};
use crate::Defrag;
use crate::allocation::{Buffer, box_bytes};
use crate::digest::Mixer;
use crate::types::{ModuleType, ModuleValue};

/// The square of the natural logarithm of two, with RedisBloom's digits.
const LN2_SQUARED: f64 = 0.480_453_013_918_201;
/// The false positive rate of each layer, as a share of that of the one before.
const TIGHTENING: f64 = 0.5;
/// A layer has a multiple of this many bits.
const BITS_STEP: u64 = 64;
/// Errors are not halved below the smallest positive number.
const ERROR_MIN: f64 = f64::from_bits(1);
const HASH_SEED: u64 = 0xc6a4_a793_5bd1_e995;

/// What a full filter does.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Growth {
    /// It refuses new items.
    Refused,
    /// It gets a layer for this many times as many items.
    By(u32),
}

#[derive(Clone)]
pub struct BloomFilter {
    layers: Vec<BloomLayer>,
    items: u64,
    growth: Growth,
    /// Memory on the heap of all layers.
    layer_bytes: usize,
}

#[derive(Clone, PartialEq)]
pub struct BloomLayer {
    bits: Pages,
    /// For how many items it keeps its promise.
    pub capacity: u64,
    pub items: u64,
    /// The false positive rate when it is full.
    pub error: f64,
    bits_per_item: f64,
    /// How many bits an item sets.
    pub hashes: u32,
    /// The bytes and the stored pieces of all layers before it. A filter can have thousands.
    first_byte: u64,
    first_piece: usize,
}

/// Why an item was not added.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BloomFull {
    /// The filter may not grow.
    Fixed,
    /// It cannot grow further.
    TooLarge,
}

/// The two numbers from which an item's bits follow.
#[derive(Clone, Copy)]
struct ItemHash(u64, u64);

impl BloomFilter {
    /// An empty filter for `capacity` items. `error` lies between zero and one.
    pub fn new(error: f64, capacity: u64, growth: Growth) -> Result<BloomFilter, TooLarge> {
        let error = if growth == Growth::Refused { error } else { error * TIGHTENING };
        let layer = BloomLayer::new(error, capacity, BYTES_MAX)?;
        let mut filter = BloomFilter { growth, ..BloomFilter::default() };
        filter.push(layer);
        Ok(filter)
    }

    fn push(&mut self, mut layer: BloomLayer) {
        layer.first_byte = self.data_bytes();
        layer.first_piece = self.layers.last().map_or(0, |last| last.first_piece + last.bits.pieces());
        self.layer_bytes += layer.bits.heap_bytes();
        self.layers.push(layer);
    }

    /// How many items were added.
    pub fn items(&self) -> u64 {
        self.items
    }

    pub fn growth(&self) -> Growth {
        self.growth
    }

    /// From the oldest to the newest.
    pub fn layers(&self) -> &[BloomLayer] {
        &self.layers
    }

    pub fn contains(&self, item: &[u8]) -> bool {
        let hash = ItemHash::of(item);
        self.layers.iter().rev().any(|layer| layer.contains(hash))
    }

    /// Returns false if the filter already seems to have the item.
    pub fn add(&mut self, item: &[u8]) -> Result<bool, BloomFull> {
        let hash = ItemHash::of(item);
        if self.layers.iter().rev().any(|layer| layer.contains(hash)) {
            return Ok(false);
        }
        let items = self.items.checked_add(1).ok_or(BloomFull::TooLarge)?;
        let last = self.layers.last().expect("a filter has a layer");
        if last.items >= last.capacity {
            self.grow()?;
        }
        self.layers.last_mut().expect("a filter has a layer").insert(hash);
        self.items = items;
        Ok(true)
    }

    /// Adds an item where another filter has put it, or to the last layer that this one can have. Such additions commute.
    pub fn add_to_layer(&mut self, layer: usize, item: &[u8]) {
        const LAYERS_MAX: usize = 1 << 16;
        let layer = layer.min(LAYERS_MAX);
        while self.layers.len() <= layer && self.grow().is_ok() {}
        if let Some(items) = self.items.checked_add(1) {
            let layer = layer.min(self.layers.len() - 1);
            self.layers[layer].insert(ItemHash::of(item));
            self.items = items;
        }
    }

    fn grow(&mut self) -> Result<(), BloomFull> {
        let Growth::By(factor) = self.growth else { return Err(BloomFull::Fixed) };
        let last = self.layers.last().expect("a filter has a layer");
        let (error, capacity) = (last.error * TIGHTENING, last.capacity.checked_mul(factor.into()));
        let room = BYTES_MAX - self.data_bytes();
        let layer = capacity.ok_or(TooLarge).and_then(|capacity| BloomLayer::new(error, capacity, room));
        self.push(layer.map_err(|TooLarge| BloomFull::TooLarge)?);
        Ok(())
    }

    /// The filter before its first item.
    pub fn blank(&self) -> BloomFilter {
        let (first, mut blank) =
            (&self.layers[0], BloomFilter { growth: self.growth, ..BloomFilter::default() });
        blank.push(BloomLayer { bits: Pages::empty(first.bits.len()), items: 0, ..*first });
        blank
    }

    /// How many layers, and about how many bytes, so many new items add.
    pub fn growth_for(&self, items: u64) -> (usize, u64) {
        let last = self.layers.last().expect("a filter has a layer");
        let mut left = items.saturating_sub(last.capacity.saturating_sub(last.items));
        let (mut error, mut capacity, mut layers, mut bytes) = (last.error, last.capacity, 0, 0);
        while let (Growth::By(factor), 1..) = (self.growth, left) {
            (error, capacity) = (error * TIGHTENING, capacity.saturating_mul(factor.into()));
            let room = BYTES_MAX.saturating_sub(self.data_bytes() + bytes);
            let Ok((_, bits)) = BloomLayer::size(error, capacity, room) else { break };
            (layers, bytes) = (layers + 1, bytes + bits / 8 + size_of::<BloomLayer>() as u64);
            left = left.saturating_sub(capacity.max(1));
        }
        (layers, bytes)
    }

    /// The length of all bits in bytes, whether they take memory or not.
    pub fn data_bytes(&self) -> u64 {
        self.layers.last().map_or(0, |last| last.first_byte + last.bits.len() as u64)
    }
}

impl BloomLayer {
    /// The bits for an item, and for all.
    fn size(error: f64, capacity: u64, bytes_max: u64) -> Result<(f64, u64), TooLarge> {
        let bits_per_item = -(ln(error.max(ERROR_MIN)) / LN2_SQUARED);
        let bits = capacity as f64 * bits_per_item;
        if !bits.is_finite() || bits / 8.0 > bytes_max as f64 {
            return Err(TooLarge);
        }
        let bits = (bits as u64).max(1).next_multiple_of(BITS_STEP);
        if bits / 8 > bytes_max { Err(TooLarge) } else { Ok((bits_per_item, bits)) }
    }

    fn new(error: f64, capacity: u64, bytes_max: u64) -> Result<BloomLayer, TooLarge> {
        let error = error.max(ERROR_MIN);
        let (bits_per_item, bits) = BloomLayer::size(error, capacity, bytes_max)?;
        let hashes = libm::ceil(std::f64::consts::LN_2 * bits_per_item).max(1.0) as u32;
        let bits = Pages::empty((bits / 8) as usize);
        Ok(BloomLayer {
            bits,
            capacity,
            items: 0,
            error,
            bits_per_item,
            hashes,
            first_byte: 0,
            first_piece: 0,
        })
    }

    /// Its length in bytes, whether it takes memory or not.
    pub fn data_bytes(&self) -> usize {
        self.bits.len()
    }

    fn contains(&self, hash: ItemHash) -> bool {
        let bits = self.bits.len() as u64 * 8;
        (0..self.hashes).all(|number| {
            let bit = hash.bit(number, bits);
            self.bits.byte((bit / 8) as usize) >> (bit % 8) & 1 == 1
        })
    }

    fn insert(&mut self, hash: ItemHash) {
        let bits = self.bits.len() as u64 * 8;
        for number in 0..self.hashes {
            let bit = hash.bit(number, bits);
            *self.bits.get_mut((bit / 8) as usize) |= 1 << (bit % 8);
        }
        self.items += 1;
    }
}

impl ItemHash {
    fn of(item: &[u8]) -> ItemHash {
        let first = murmur64(item, HASH_SEED);
        ItemHash(first, murmur64(item, first))
    }

    #[inline]
    fn bit(self, number: u32, bits: u64) -> u64 {
        self.0.wrapping_add(u64::from(number).wrapping_mul(self.1)) % bits
    }
}

impl ModuleValue for BloomFilter {
    fn module_type(&self) -> ModuleType {
        ModuleType::BloomFilter
    }

    fn heap_bytes(&self) -> usize {
        box_bytes::<BloomFilter>() + self.layers.buffer_bytes() + self.layer_bytes
    }

    fn unwritten_bytes(&self) -> usize {
        self.layers.iter().map(|layer| layer.bits.unwritten_bytes()).sum()
    }

    fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.vec(&mut self.layers);
        defrag.each(&mut self.layers, |layer, defrag| layer.bits.defragment(defrag, |_, _| {}));
    }

    fn is_empty(&self) -> bool {
        false
    }

    fn free_part(&mut self) -> bool {
        if self.layers.last_mut().is_some_and(|layer| !layer.bits.free_part()) {
            self.layers.pop();
        }
        !self.layers.is_empty()
    }

    fn put_piece(&self, number: usize, out: &mut BytesMut, compress_strings: bool) -> bool {
        rdb::put_piece(self, number, out, compress_strings)
    }

    fn mix_into(&self, digest: &mut Mixer) {
        digest.mix(&rdb::header(self));
        self.layers.iter().for_each(|layer| layer.bits.mix_into(digest));
    }
}

/// How much memory equal bits take may differ.
impl PartialEq for BloomFilter {
    fn eq(&self, other: &BloomFilter) -> bool {
        rdb::header(self) == rdb::header(other) && self.layers == other.layers
    }
}

/// Without a layer, only to be replaced.
impl Default for BloomFilter {
    fn default() -> BloomFilter {
        BloomFilter { layers: Vec::new(), items: 0, growth: Growth::Refused, layer_bytes: 0 }
    }
}

impl std::fmt::Debug for BloomFilter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let layers: Vec<_> =
            self.layers.iter().map(|layer| (layer.capacity, layer.items, layer.error)).collect();
        f.debug_struct("BloomFilter").field("growth", &self.growth).field("layers", &layers).finish()
    }
}
