//! The consumer groups of a stream, by name. Clones share them, because a site clones a stream for each command.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use bytes::Bytes;

use super::Group;
use crate::allocation::{arc_bytes, btree_bytes};
use crate::defrag::Defrag;

type ByName = BTreeMap<Bytes, Arc<Group>>;

/// A map that is copied before a change if a clone shares it. It takes no memory until its first change.
#[derive(Clone, Default, Debug)]
pub struct Groups(Option<Arc<ByName>>);

impl Groups {
    /// True if neither has changed since one was cloned from the other.
    pub(super) fn is_shared_with(&self, other: &Groups) -> bool {
        std::ptr::eq::<ByName>(&**self, &**other)
    }

    /// The memory of the map, without the groups and their names.
    pub(super) fn heap_bytes(&self) -> usize {
        self.0
            .as_ref()
            .map_or(0, |map| arc_bytes(size_of::<ByName>()) + btree_bytes::<Bytes, Arc<Group>>(map.len()))
    }

    pub(super) fn defragment(&mut self, defrag: &mut Defrag) {
        let Some(map) = &mut self.0 else { return };
        defrag.shared(map, |map, defrag| {
            defrag.btree(map, |name, defrag| defrag.bytes(name));
            defrag.each(map.values_mut(), |group, defrag| defrag.shared(group, Group::defragment));
        });
    }

    /// Frees a part of a group; returns false when the rest can be dropped. What a clone shares is freed with that clone.
    pub(super) fn free_part(&mut self) -> bool {
        let Some(mut last) = self.0.as_mut().and_then(Arc::get_mut).and_then(ByName::last_entry) else {
            return false;
        };
        if !Arc::get_mut(last.get_mut()).is_some_and(Group::free_part) {
            last.remove();
        }
        true
    }
}

impl Deref for Groups {
    type Target = ByName;

    #[inline]
    fn deref(&self) -> &ByName {
        static NONE: ByName = BTreeMap::new();
        self.0.as_deref().unwrap_or(&NONE)
    }
}

impl DerefMut for Groups {
    #[inline]
    fn deref_mut(&mut self) -> &mut ByName {
        Arc::make_mut(self.0.get_or_insert_default())
    }
}
