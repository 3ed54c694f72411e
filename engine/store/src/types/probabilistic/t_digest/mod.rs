//! t-digests: quantiles and ranks of many numbers, known best at both ends. Neighbouring numbers are merged into centroids,
//! the more the nearer they are to the median; new numbers wait until there are enough to be merged at once.

pub(crate) mod rdb;

use std::f64::consts::PI;
use std::sync::{Arc, OnceLock};

use bytes::BytesMut;

use super::TooLarge;
use super::logarithm::ln;
use crate::Defrag;
use crate::allocation::{Buffer, arc_bytes, box_bytes};
use crate::digest::Mixer;
use crate::types::{ModuleType, ModuleValue};

/// More would make a merge take long.
const COMPRESSION_MAX: u64 = 1 << 16;

/// How many numbers a merge of digests may have. Weights below twice this are added exactly, in any order.
const MERGED_WEIGHT_MAX: f64 = (1u64 << 52) as f64;

#[derive(Clone, Debug)]
pub struct TDigest {
    pub(super) compression: u64,
    pub(super) min: f64,
    pub(super) max: f64,
    /// How often numbers were merged.
    pub(super) merges: u64,
    /// In order of their means.
    pub(super) merged: Arc<Vec<Centroid>>,
    pub(super) unmerged: Arc<Vec<Centroid>>,
    pub(super) merged_weight: f64,
    pub(super) unmerged_weight: f64,
    /// What a merge would make of all centroids, from the first read until the next write. It is neither stored nor counted as
    /// memory, so that a server that has answered reads stays equal to one that has not. It is no larger than what is counted.
    read: OnceLock<Arc<Vec<Centroid>>>,
}

/// Some numbers by their mean and count.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Centroid {
    pub mean: f64,
    pub weight: f64,
}

impl Centroid {
    /// The mean of both centroids. `next` has no smaller mean.
    fn mean_with(self, next: Centroid) -> f64 {
        let weight = self.weight + next.weight;
        let mean = match self.mean + (next.mean - self.mean) * next.weight / weight {
            mean if mean.is_finite() => mean,
            _ => self.mean * (self.weight / weight) + next.mean * (next.weight / weight),
        };
        mean.max(self.mean).min(next.mean)
    }
}

impl TDigest {
    /// Keeps about `compression` centroids. They are positive.
    pub fn new(compression: u64) -> Result<TDigest, TooLarge> {
        if compression > COMPRESSION_MAX {
            return Err(TooLarge);
        }
        Ok(TDigest {
            compression,
            min: f64::MAX,
            max: -f64::MAX,
            merges: 0,
            merged: Arc::default(),
            unmerged: Arc::default(),
            merged_weight: 0.0,
            unmerged_weight: 0.0,
            read: OnceLock::new(),
        })
    }

    pub fn compression(&self) -> u64 {
        self.compression
    }

    /// How many centroids it can have.
    pub fn capacity(&self) -> usize {
        6 * self.compression as usize + 10
    }

    pub fn merges(&self) -> u64 {
        self.merges
    }

    /// The number of centroids and their weight: of merged ones, and of those that wait.
    pub fn sizes(&self) -> [(usize, f64); 2] {
        [(self.merged.len(), self.merged_weight), (self.unmerged.len(), self.unmerged_weight)]
    }

    /// How many numbers were added.
    pub fn weight(&self) -> f64 {
        self.merged_weight + self.unmerged_weight
    }

    pub fn is_empty(&self) -> bool {
        self.merged.is_empty() && self.unmerged.is_empty()
    }

    /// The smallest and the largest number; `None` if there is none.
    pub fn extremes(&self) -> Option<(f64, f64)> {
        (!self.is_empty()).then_some((self.min, self.max))
    }

    pub fn add(&mut self, mean: f64, weight: f64) {
        if self.merged.len() + self.unmerged.len() + 1 >= self.capacity() {
            self.merge();
        }
        self.read.take();
        self.min = self.min.min(mean);
        self.max = self.max.max(mean);
        Arc::make_mut(&mut self.unmerged).push(Centroid { mean, weight });
        self.unmerged_weight += weight;
    }

    /// A clone for [`TDigest::absorb`]. The centroids are merged before, so that the original keeps them for the next time.
    pub fn to_source(&self) -> TDigest {
        self.centroids();
        self.clone()
    }

    /// Adds the numbers of another digest.
    pub fn absorb(&mut self, other: &TDigest) -> Result<(), TooLarge> {
        if self.weight() + other.weight() > MERGED_WEIGHT_MAX {
            return Err(TooLarge);
        }
        self.merge();
        other.centroids().iter().for_each(|centroid| self.add(centroid.mean, centroid.weight));
        self.min = self.min.min(other.min);
        self.max = self.max.max(other.max);
        Ok(())
    }

    /// All centroids in order of their means. Those of equal ones stay in the order in which they came.
    pub(super) fn sorted(&self) -> Vec<Centroid> {
        let mut centroids: Vec<Centroid> = self.merged.iter().chain(self.unmerged.iter()).copied().collect();
        centroids.sort_by(|one, other| one.mean.total_cmp(&other.mean));
        centroids
    }

    /// The centroids as they would be after a merge.
    pub(super) fn centroids(&self) -> &[Centroid] {
        if !self.has_numbers_to_merge() {
            return if self.merged.is_empty() { &self.unmerged } else { &self.merged };
        }
        self.read.get_or_init(|| {
            let mut centroids = self.compressed();
            centroids.shrink_to_fit();
            Arc::new(centroids)
        })
    }

    fn has_numbers_to_merge(&self) -> bool {
        !self.unmerged.is_empty() && self.merged.len() + self.unmerged.len() > 1
    }

    /// Merges the numbers that wait into the centroids.
    pub fn merge(&mut self) {
        if !self.has_numbers_to_merge() {
            return;
        }
        self.read.take();
        (self.merged, self.unmerged) = (Arc::new(self.compressed()), Arc::default());
        (self.merged_weight, self.unmerged_weight) = (self.weight(), 0.0);
        self.merges = self.merges.saturating_add(1);
    }

    /// All centroids in order, with neighbours joined as far as the compression allows.
    fn compressed(&self) -> Vec<Centroid> {
        let total = self.weight();
        let mut centroids = self.sorted();
        let scale = self.compression as f64 / (2.0 * PI * total * ln(total));
        let (mut kept, mut weight_before) = (0, 0.0);
        for index in 1..centroids.len() {
            let next = centroids[index];
            let last = &mut centroids[kept];
            let weight = last.weight + next.weight;
            let (first, end) = (weight_before / total, (weight_before + weight) / total);
            if weight * scale <= first * (1.0 - first) && weight * scale <= end * (1.0 - end) {
                *last = Centroid { mean: last.mean_with(next), weight };
            } else {
                weight_before += last.weight;
                kept += 1;
                centroids[kept] = next;
            }
        }
        centroids.truncate(kept + 1);
        centroids
    }
}

impl ModuleValue for TDigest {
    fn module_type(&self) -> ModuleType {
        ModuleType::TDigest
    }

    fn heap_bytes(&self) -> usize {
        let lists = 2 * arc_bytes(size_of::<Vec<Centroid>>());
        box_bytes::<TDigest>() + lists + self.merged.buffer_bytes() + self.unmerged.buffer_bytes()
    }

    fn defragment(&mut self, defrag: &mut Defrag) {
        for centroids in [&mut self.merged, &mut self.unmerged].into_iter().chain(self.read.get_mut()) {
            if let Some(centroids) = defrag.arc(centroids) {
                defrag.vec(centroids);
            }
        }
    }

    fn is_empty(&self) -> bool {
        false
    }

    fn free_part(&mut self) -> bool {
        false
    }

    fn put_piece(&self, number: usize, out: &mut BytesMut, _compress_strings: bool) -> bool {
        rdb::put_piece(self, number, out)
    }

    fn mix_into(&self, digest: &mut Mixer) {
        let waits = if self.unmerged.is_empty() { 0.0 } else { 1.0 };
        let numbers = [self.compression as f64, self.min, self.max, waits];
        digest.mix(&numbers.map(f64::to_le_bytes).concat());
        for centroid in self.sorted() {
            digest.mix(&[centroid.mean, centroid.weight].map(f64::to_le_bytes).concat());
        }
    }
}

/// Digests are equal if they answer alike, now and after equal additions.
impl PartialEq for TDigest {
    fn eq(&self, other: &TDigest) -> bool {
        (self.compression, self.extremes()) == (other.compression, other.extremes())
            && self.unmerged.is_empty() == other.unmerged.is_empty()
            && self.sorted() == other.sorted()
    }
}

/// For a hundred centroids.
impl Default for TDigest {
    fn default() -> TDigest {
        TDigest::new(100).expect("it is small")
    }
}
