//! Checkpoints: keys as they were before a tentative expiry. If the expiry is cancelled, the key is rolled
//! back to its checkpoint, and its later effects are replayed. A large value is not copied, but shares its
//! memory with the one that is deleted.
//!
//! `squall-site` holds a checkpoint as an opaque [`Saved`]. That is a [`Checkpoint`] if this process has made
//! it, and the following bytes if it comes from a snapshot:
//!
//! ```text
//! whether it is incomplete | expiry time | what DUMP returns, if the key existed | the ids of a list
//! ```

use std::any::Any;
use std::sync::Arc;

use squall_site::codec::{Put, Reader};
use squall_site::{Key, Saved, SavedKey};
use squall_store::rdb::{self, Dialect};
use squall_store::{EncodingLimits, Entry, Stream, Value};

use crate::author::Author;
use crate::elements::expiry_of;
use crate::list_ids::is_id;
use crate::sorted_ids::{Segment, SortedIds};

#[derive(Clone)]
pub(crate) struct Checkpoint {
    /// The value, or `None` if the key was missing.
    pub value: Option<Value>,
    pub expires: Option<u64>,
    /// The ids of the elements, if the value is a list.
    pub ids: Option<Arc<SortedIds>>,
    /// Whether this site may have evicted the key, so that a replay would yield only a part of it.
    is_incomplete: bool,
    /// The memory that the value takes.
    entry_bytes: usize,
}

impl Checkpoint {
    pub fn of(entry: Option<&Entry>, ids: Option<Arc<SortedIds>>, is_incomplete: bool) -> Saved {
        let value = entry.map(Entry::clone_value);
        let entry_bytes = entry.map_or(0, Entry::memory_bytes);
        Arc::new(Checkpoint { value, expires: entry.and_then(expiry_of), ids, is_incomplete, entry_bytes })
    }

    /// Returns the checkpoint in either form of `saved`, or `None` if its bytes are damaged.
    pub fn open(saved: &Saved, limits: &EncodingLimits) -> Option<Checkpoint> {
        let Some(bytes) = downcast::<Vec<u8>>(saved) else { return downcast(saved).cloned() };
        let from = &mut Reader(bytes);
        Some(Checkpoint {
            is_incomplete: from.flag()?,
            expires: from.time()?,
            value: from.option(|from| rdb::restore(from.string()?, limits).ok())?,
            ids: from.option(|from| from.list(|from| from.string().filter(|id| is_id(id))))?.map(Arc::new),
            entry_bytes: bytes.len(),
        })
    }

    /// Whether the checkpoint may lack an evicted value. This decodes only the flag of one from a snapshot.
    pub fn is_incomplete(saved: &Saved) -> bool {
        let stored = || Reader(downcast::<Vec<u8>>(saved)?).flag();
        downcast::<Checkpoint>(saved).map(|it| it.is_incomplete).or_else(stored) == Some(true)
    }

    /// The stream in a checkpoint that this process has made, if it holds one.
    pub fn stream_in(saved: &Saved) -> Option<&Stream> {
        let Some(Value::Stream(stream)) = &downcast::<Checkpoint>(saved)?.value else { return None };
        Some(stream)
    }
}

fn downcast<T: Any>(saved: &Saved) -> Option<&T> {
    (&**saved as &dyn Any).downcast_ref()
}

/// Takes the value out of a checkpoint, so that it can be freed in slices. Returns `None` if a snapshot still
/// shares the checkpoint, or if it holds no decoded value.
pub(crate) fn into_value(mut saved: Saved) -> Option<Value> {
    (Arc::get_mut(&mut saved)? as &mut dyn Any).downcast_mut::<Checkpoint>()?.value.take()
}

impl SavedKey for Checkpoint {
    fn memory_bytes(&self) -> usize {
        size_of::<Checkpoint>()
            + self.entry_bytes
            + self.ids.as_ref().map_or(0, |ids| ids.len() * size_of::<Segment>())
    }

    fn to_bytes(&self) -> Vec<u8> {
        let mut out = Vec::new();
        out.flag(self.is_incomplete);
        out.time(self.expires);
        out.list(&self.value, |out, value| out.string(&rdb::dump_value(value.clone(), Dialect::COMMON)));
        out.list(&self.ids, |out, ids| {
            out.number(ids.len() as u64);
            ids.iter().for_each(|id| out.string(id));
        });
        out
    }
}

impl std::fmt::Debug for Checkpoint {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Checkpoint").field("expires", &self.expires).finish_non_exhaustive()
    }
}

impl Author<'_> {
    /// Makes a checkpoint of a key as it is stored now.
    pub fn save(&self, key: Key<'_>) -> Saved {
        Checkpoint::of(self.entry(key), self.shared.beside.lists.shared_ids(key), false)
    }
}
