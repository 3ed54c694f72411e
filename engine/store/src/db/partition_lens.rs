//! The number of entries in each partition. It is a list of its own with sums over groups, so that the partition of a random entry
//! is found in a few steps, also among the 16,384 of a cluster.

use std::ops::Deref;

use crate::SLOT_COUNT;
use crate::allocation::Buffer;

const GROUP_LEN: usize = 128;
const GROUPS_MAX: usize = SLOT_COUNT / GROUP_LEN;
/// So many numbers are summed at once, with vector instructions.
const LANES: usize = 8;

pub(super) struct PartitionLens {
    lens: Vec<u32>,
    sums: [u32; GROUPS_MAX],
}

impl Default for PartitionLens {
    fn default() -> PartitionLens {
        PartitionLens::new(0)
    }
}

impl PartitionLens {
    pub fn new(count: usize) -> PartitionLens {
        PartitionLens { lens: vec![0; count], sums: [0; GROUPS_MAX] }
    }

    #[inline]
    pub fn add(&mut self, partition: usize, change: i32) {
        for len in [&mut self.lens[partition], &mut self.sums[partition / GROUP_LEN % GROUPS_MAX]] {
            *len = len.wrapping_add_signed(change);
        }
    }

    /// The partition of the entry with this index among all, and its index there.
    #[inline]
    pub fn locate(&self, index: usize) -> (usize, usize) {
        let (group, index) = locate_in(&self.sums, index);
        let (offset, index) = locate_in(&self.lens[group * GROUP_LEN..], index);
        (group * GROUP_LEN + offset, index)
    }

    pub fn heap_bytes(&self) -> usize {
        self.lens.buffer_bytes()
    }
}

impl Deref for PartitionLens {
    type Target = [u32];

    #[inline]
    fn deref(&self) -> &[u32] {
        &self.lens
    }
}

fn locate_in(lens: &[u32], mut index: usize) -> (usize, usize) {
    let mut at = 0;
    for lanes in lens.as_chunks::<LANES>().0 {
        let sum = lanes.iter().fold(0, |sum: usize, len| sum.wrapping_add(*len as usize));
        let Some(rest) = index.checked_sub(sum) else { break };
        (at, index) = (at + LANES, rest);
    }
    while let Some(rest) = index.checked_sub(lens[at] as usize) {
        (at, index) = (at + 1, rest);
    }
    (at, index)
}
