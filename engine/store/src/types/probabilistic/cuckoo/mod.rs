//! Cuckoo filters: as Bloom filters, but items can be deleted and counted. A filter keeps a fingerprint of each item in one
//! of two buckets; a full one moves fingerprints to their other buckets, and gets another layer if that does not help.

pub(crate) mod rdb;

use bytes::BytesMut;

use super::murmur::murmur64;
use super::pages::Pages;
use super::{BYTES_MAX, TooLarge};
use crate::Defrag;
use crate::allocation::{Buffer, box_bytes};
use crate::digest::Mixer;
use crate::types::{ModuleType, ModuleValue};

const LAYERS_MAX: usize = 1024;
/// A filter is compacted when the items that were deleted since are more than this share of those that it has.
const DELETED_SHARE_MAX: f64 = 0.1;

/// What is fixed when a filter is created.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CuckooOptions {
    /// For about how many items the first layer is made.
    pub capacity: u64,
    /// Fingerprints in a bucket.
    pub bucket_size: u8,
    /// How often a fingerprint may be moved before the filter grows.
    pub iterations_max: u16,
    /// How many times as large as the first layer the next one is, and so on; a power of two. Zero: it does not grow.
    pub expansion: u16,
}

#[derive(Clone)]
pub struct CuckooFilter {
    layers: Vec<Pages>,
    /// Buckets of the first layer, a power of two.
    buckets: u64,
    bucket_size: u8,
    iterations_max: u16,
    expansion: u16,
    items: u64,
    deleted: u64,
    /// Memory on the heap of all layers.
    layer_bytes: usize,
}

/// Why an item was not added.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CuckooFull {
    /// The filter may not grow.
    Fixed,
    /// It cannot grow further.
    TooLarge,
    /// There is no memory for another layer.
    NoRoom,
}

/// A fingerprint, and a number that leads to the first of its two buckets.
#[derive(Clone, Copy)]
struct Print {
    byte: u8,
    place: u64,
}

impl Print {
    fn of(item: &[u8]) -> Print {
        let place = murmur64(item, 0);
        Print { byte: (place % 255) as u8 + 1, place }
    }

    /// The same fingerprint in its other bucket.
    fn moved(self) -> Print {
        Print { place: self.place ^ (u64::from(self.byte) * 0x5bd1_e995), ..self }
    }

    fn places(self) -> [Print; 2] {
        [self, self.moved()]
    }
}

impl CuckooFilter {
    pub fn new(options: CuckooOptions) -> Result<CuckooFilter, TooLarge> {
        let CuckooOptions { capacity, bucket_size, iterations_max, expansion } = options;
        let buckets = (capacity / u64::from(bucket_size)).max(1).checked_next_power_of_two();
        let mut filter = CuckooFilter {
            layers: Vec::new(),
            buckets: buckets.ok_or(TooLarge)?,
            bucket_size,
            iterations_max,
            expansion,
            items: 0,
            deleted: 0,
            layer_bytes: 0,
        };
        filter.grow()?;
        Ok(filter)
    }

    /// How many items it has, each as often as it was added.
    pub fn items(&self) -> u64 {
        self.items
    }

    /// How many items were deleted since it was last compacted.
    pub fn deleted(&self) -> u64 {
        self.deleted
    }

    /// Buckets of the first layer.
    pub fn buckets(&self) -> u64 {
        self.buckets
    }

    pub fn layers_len(&self) -> usize {
        self.layers.len()
    }

    pub fn bucket_size(&self) -> u8 {
        self.bucket_size
    }

    pub fn iterations_max(&self) -> u16 {
        self.iterations_max
    }

    pub fn expansion(&self) -> u16 {
        self.expansion
    }

    /// The length of all buckets in bytes, whether they take memory or not.
    pub fn data_bytes(&self) -> u64 {
        self.layers.iter().map(|layer| layer.len() as u64).sum()
    }

    pub fn contains(&self, item: &[u8]) -> bool {
        let places = Print::of(item).places();
        self.layers
            .iter()
            .any(|layer| places.iter().any(|place| self.find(layer, *place, place.byte).is_some()))
    }

    /// How often the item may have been added.
    pub fn count(&self, item: &[u8]) -> u64 {
        let places = Print::of(item).places();
        let in_bucket = |layer: &Pages, place: Print| {
            let slots = self.slots(layer, place);
            slots.filter(|slot| layer.byte(*slot) == place.byte).count() as u64
        };
        let in_layer = |layer| places.iter().map(|place| in_bucket(layer, *place)).sum::<u64>();
        self.layers.iter().map(in_layer).sum()
    }

    /// Adds an item. The filter grows to at most `layers_max` layers, and to about `bytes_max` on the heap.
    pub fn add(&mut self, item: &[u8], layers_max: usize, bytes_max: usize) -> Result<(), CuckooFull> {
        let print = Print::of(item);
        while !self.place_in_free_slot(print) && !self.place_by_moving(print) {
            if self.expansion == 0 {
                return Err(CuckooFull::Fixed);
            }
            if self.layers.len() >= layers_max {
                return Err(CuckooFull::TooLarge);
            }
            let bytes = self.next_layer_bytes().map_err(|TooLarge| CuckooFull::TooLarge)?;
            if self.heap_bytes() + bytes > bytes_max {
                return Err(CuckooFull::NoRoom);
            }
            self.grow().map_err(|TooLarge| CuckooFull::TooLarge)?;
        }
        self.items = self.items.saturating_add(1);
        Ok(())
    }

    /// Deletes an item once. Returns false if the filter does not have it.
    pub fn delete(&mut self, item: &[u8]) -> bool {
        let places = Print::of(item).places();
        for number in (0..self.layers.len()).rev() {
            let layer = &self.layers[number];
            let Some(slot) = places.iter().find_map(|place| self.find(layer, *place, place.byte)) else {
                continue;
            };
            self.set(number, slot, 0);
            self.items = self.items.saturating_sub(1);
            self.deleted = self.deleted.saturating_add(1);
            if self.layers.len() > 1 && self.deleted as f64 > self.items as f64 * DELETED_SHARE_MAX {
                self.compact(false);
            }
            return true;
        }
        false
    }

    /// Moves fingerprints to older layers, and removes layers that this empties. Without `all` it ends at the first layer
    /// that keeps some.
    pub fn compact(&mut self, all: bool) {
        for number in (1..self.layers.len()).rev() {
            let is_emptied = self.empty_layer(number);
            if is_emptied && number + 1 == self.layers.len() {
                let layer = self.layers.pop().expect("it has this number");
                self.layer_bytes -= layer.heap_bytes();
            }
            if !is_emptied && !all {
                break;
            }
        }
        self.deleted = 0;
    }

    /// Returns whether nothing is left in the layer.
    fn empty_layer(&mut self, number: usize) -> bool {
        let mut is_emptied = true;
        for slot in 0..self.layers[number].len() {
            let byte = self.layers[number].byte(slot);
            if byte == 0 {
                continue;
            }
            let places = Print { byte, place: slot as u64 / u64::from(self.bucket_size) }.places();
            let free = self.layers[..number].iter().enumerate().find_map(|(older, layer)| {
                places.iter().find_map(|place| Some((older, self.find(layer, *place, 0)?)))
            });
            match free {
                Some((older, free)) => {
                    self.set(older, free, byte);
                    self.set(number, slot, 0);
                }
                None => is_emptied = false,
            }
        }
        is_emptied
    }

    fn next_layer_bytes(&self) -> Result<usize, TooLarge> {
        let factor = u64::from(self.expansion).checked_pow(self.layers.len() as u32);
        let buckets = factor.and_then(|factor| self.buckets.checked_mul(factor)).ok_or(TooLarge)?;
        let bytes = buckets.checked_mul(self.bucket_size.into()).ok_or(TooLarge)?;
        if bytes == 0 || self.layers.len() == LAYERS_MAX || bytes > BYTES_MAX - self.data_bytes() {
            return Err(TooLarge);
        }
        Ok(bytes as usize)
    }

    /// Adds a layer.
    fn grow(&mut self) -> Result<(), TooLarge> {
        let layer = Pages::empty(self.next_layer_bytes()?);
        self.layer_bytes += layer.heap_bytes();
        self.layers.push(layer);
        Ok(())
    }

    fn place_in_free_slot(&mut self, print: Print) -> bool {
        let places = print.places();
        for number in (0..self.layers.len()).rev() {
            let layer = &self.layers[number];
            if let Some(slot) = places.iter().find_map(|place| self.find(layer, *place, 0)) {
                self.set(number, slot, print.byte);
                return true;
            }
        }
        false
    }

    /// Moves fingerprints of the newest layer to their other buckets until there is room for one more. If there is none, it
    /// undoes that and returns false.
    fn place_by_moving(&mut self, print: Print) -> bool {
        let newest = self.layers.len() - 1;
        let (mut moved, mut swaps) = (print, Vec::new());
        for round in 0..usize::from(self.iterations_max) {
            let mut slots = self.slots(&self.layers[newest], moved);
            let slot = slots.nth(round % usize::from(self.bucket_size)).expect("a bucket has this many");
            let evicted = self.layers[newest].byte(slot);
            self.set(newest, slot, moved.byte);
            swaps.push((slot, evicted));
            let place = slot as u64 / u64::from(self.bucket_size);
            moved = Print { byte: evicted, place }.moved();
            if let Some(free) = self.find(&self.layers[newest], moved, 0) {
                self.set(newest, free, evicted);
                return true;
            }
        }
        swaps.into_iter().rev().for_each(|(slot, evicted)| self.set(newest, slot, evicted));
        false
    }

    /// The slots of a fingerprint's bucket in a layer.
    #[inline]
    fn slots(&self, layer: &Pages, place: Print) -> std::ops::Range<usize> {
        let bucket_size = usize::from(self.bucket_size);
        // The number of buckets is a power of two.
        let mask = (layer.len() / bucket_size) as u64 - 1;
        let first = (place.place & mask) as usize * bucket_size;
        first..first + bucket_size
    }

    /// The first slot of a bucket with this content.
    #[inline]
    fn find(&self, layer: &Pages, place: Print, byte: u8) -> Option<usize> {
        self.slots(layer, place).find(|slot| layer.byte(*slot) == byte)
    }

    fn set(&mut self, layer: usize, slot: usize, byte: u8) {
        *self.layers[layer].get_mut(slot) = byte;
    }
}

impl ModuleValue for CuckooFilter {
    fn module_type(&self) -> ModuleType {
        ModuleType::CuckooFilter
    }

    fn heap_bytes(&self) -> usize {
        box_bytes::<CuckooFilter>() + self.layers.buffer_bytes() + self.layer_bytes
    }

    fn unwritten_bytes(&self) -> usize {
        self.layers.iter().map(Pages::unwritten_bytes).sum()
    }

    fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.vec(&mut self.layers);
        defrag.each(&mut self.layers, |layer, defrag| layer.defragment(defrag, |_, _| {}));
    }

    fn is_empty(&self) -> bool {
        false
    }

    fn free_part(&mut self) -> bool {
        if self.layers.last_mut().is_some_and(|layer| !layer.free_part()) {
            self.layers.pop();
        }
        !self.layers.is_empty()
    }

    fn put_piece(&self, number: usize, out: &mut BytesMut, compress_strings: bool) -> bool {
        rdb::put_piece(self, number, out, compress_strings)
    }

    fn mix_into(&self, digest: &mut Mixer) {
        digest.mix(&rdb::header(self));
        self.layers.iter().for_each(|layer| layer.mix_into(digest));
    }
}

/// How much memory equal bytes take may differ.
impl PartialEq for CuckooFilter {
    fn eq(&self, other: &CuckooFilter) -> bool {
        rdb::header(self) == rdb::header(other) && self.layers == other.layers
    }
}

/// Without a layer, only to be replaced.
impl Default for CuckooFilter {
    fn default() -> CuckooFilter {
        CuckooFilter {
            layers: Vec::new(),
            buckets: 1,
            bucket_size: 1,
            iterations_max: 1,
            expansion: 0,
            items: 0,
            deleted: 0,
            layer_bytes: 0,
        }
    }
}

impl std::fmt::Debug for CuckooFilter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let layers: Vec<usize> = self.layers.iter().map(Pages::len).collect();
        f.debug_struct("CuckooFilter").field("items", &self.items).field("layers", &layers).finish()
    }
}
