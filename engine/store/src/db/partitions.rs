//! The dictionaries of a database, by partition number. A cluster node has one partition for each slot, and often few
//! keys. So dictionaries are made in groups, when the first key of a group is stored.

use std::ops::{Index, IndexMut};

use crate::allocation::{Buffer, box_bytes};
use crate::defrag::Defrag;
use crate::dict::Dict;

const GROUP_LEN: usize = 16;
const GROUP_BYTES: usize = box_bytes::<[Dict; GROUP_LEN]>();

/// Indexing panics for a partition that was not created.
#[derive(Default)]
pub(super) struct Partitions {
    groups: Vec<Option<Box<[Dict; GROUP_LEN]>>>,
}

impl Partitions {
    /// Room for `count` partitions, none of which is created.
    pub fn new(count: usize) -> Partitions {
        Partitions { groups: (0..count.div_ceil(GROUP_LEN)).map(|_| None).collect() }
    }

    #[inline]
    pub fn get(&self, number: usize) -> Option<&Dict> {
        Some(&self.groups.get(number / GROUP_LEN)?.as_ref()?[number % GROUP_LEN])
    }

    #[inline]
    pub fn get_mut(&mut self, number: usize) -> Option<&mut Dict> {
        Some(&mut self.groups.get_mut(number / GROUP_LEN)?.as_mut()?[number % GROUP_LEN])
    }

    /// Adds the memory of a new group to `bytes`.
    #[inline]
    pub fn get_or_create(&mut self, number: usize, bytes: &mut usize) -> &mut Dict {
        let group = self.groups[number / GROUP_LEN].get_or_insert_with(|| {
            *bytes += GROUP_BYTES;
            Box::new([const { Dict::empty() }; GROUP_LEN])
        });
        &mut group[number % GROUP_LEN]
    }

    /// The created partitions, in the order of their numbers.
    pub fn iter(&self) -> impl Iterator<Item = &Dict> {
        self.groups.iter().flatten().flat_map(|group| group.iter())
    }

    pub fn into_dicts(self) -> impl Iterator<Item = Dict> {
        self.groups.into_iter().flatten().flat_map(|group| *group)
    }

    pub fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.each(&mut self.groups, |group, defrag| {
            if let Some(group) = group {
                defrag.boxed(group);
                defrag.each(group.iter_mut(), Dict::defragment);
            }
        });
    }

    /// Memory of all dictionaries' tables.
    pub fn recounted_bytes(&self) -> usize {
        let dicts: usize = self.iter().map(Dict::recounted_bytes).sum();
        self.groups.buffer_bytes() + self.groups.iter().flatten().count() * GROUP_BYTES + dicts
    }
}

impl Index<usize> for Partitions {
    type Output = Dict;

    #[inline]
    fn index(&self, number: usize) -> &Dict {
        self.get(number).expect("the partition was created for its first key")
    }
}

impl IndexMut<usize> for Partitions {
    #[inline]
    fn index_mut(&mut self, number: usize) -> &mut Dict {
        self.get_mut(number).expect("the partition was created for its first key")
    }
}
