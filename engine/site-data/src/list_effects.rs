//! The effects of commands on lists.
//!
//! When these functions run, the list has changed, but its [ids](crate::list_ids) have not. So the ids tell
//! how long the list was and which elements are gone. Each function brings them up to date as it writes its
//! effects.

use std::borrow::Cow;

use squall_dataset::ElementChange;
use squall_site::{Change, Content, Key, Kind, Merging, Name, Protocol};
use squall_store::{End, List};

use crate::author::Author;
use crate::list_ids;

/// The most segments of an id, which bounds its memory. Only inserts that keep falling between the last two
/// come near it.
const ID_SEGMENTS_MAX: usize = 128;

impl Author<'_> {
    /// Writes the effects of the change that a handler has reported. Returns `None` if the list has to be
    /// sent whole, which gives all its elements new ids.
    pub(crate) fn list_changed(&mut self, key: Key<'_>, change: ElementChange) -> Option<()> {
        let mark = self.mark();
        // A list that has lost its last element is missing, and counts as empty.
        let list =
            &*self.entry(key).map_or_else(|| Some(Cow::default()), |entry| entry.collection::<List>())?;
        let ids = self.shared.beside.lists.edit(key);
        let before = ids.len();
        let len = list.len();
        match change {
            ElementChange::Replaced(at, element) => {
                let id = ids.get(at)?.to_vec();
                self.put_element(key, &id, element);
            }
            ElementChange::Trimmed(start) => {
                let first = if start < 0 { start + before as i64 } else { start };
                let first = (first.max(0) as usize).min(before - len);
                self.popped(key, End::Head, first);
                self.popped(key, End::Tail, before - len - first);
            }
            ElementChange::RemovedAt(matches) => {
                let mut gone: Vec<Name> =
                    matches.iter().map(|at| ids.get(*at).map(Name::from)).collect::<Option<_>>()?;
                gone.sort_unstable();
                match &matches[..] {
                    // One id is removed in place. For several, one pass over all ids rebuilds the sequence.
                    [only] => drop(ids.remove(*only)),
                    _ => {
                        *ids = ids
                            .iter()
                            .filter(|id| gone.binary_search_by(|it| it[..].cmp(id)).is_err())
                            .collect()
                    }
                }
                self.removed(key, &gone);
            }
            ElementChange::Inserted(at, element) => match at {
                0 => self.pushed(key, list, End::Head, 1),
                at if at >= before => self.pushed(key, list, End::Tail, 1),
                at => {
                    // Before the third protocol, a site reads only ids of one segment.
                    let segments_max = if self.shared.state.ledger.protocol >= Protocol::Third {
                        ID_SEGMENTS_MAX
                    } else {
                        1
                    };
                    let id = list_ids::between(ids.get(at - 1)?, ids.get(at)?, mark, segments_max)?;
                    ids.insert(at, &id);
                    self.put_element(key, &id, element);
                }
            },
            ElementChange::AtEnd(end) if len < before => self.popped(key, end, before - len),
            ElementChange::AtEnd(end) => self.pushed(key, list, end, len - before),
            ElementChange::Rotated(count, from, to) => {
                self.popped(key, from, count);
                self.pushed(key, list, to, count);
            }
            ElementChange::RemovedMembers(_)
            | ElementChange::PutMembers(_)
            | ElementChange::Integers(_)
            | ElementChange::Produced { .. } => return None,
        }
        Some(())
    }

    /// Gives ids to the `count` outermost elements at one end of the list, which are new, and puts them.
    pub fn pushed(&mut self, key: Key<'_>, list: &List, end: End, count: usize) {
        let mark = self.mark();
        // Each id lies beyond the previous one, so the innermost element comes first.
        let other_end = if end == End::Head { End::Tail } else { End::Head };
        list.for_each(other_end, list.len().saturating_sub(count), count, |item| {
            let id = list_ids::push(self.shared.beside.lists.edit(key), end, self.now_ms, mark);
            self.put_element(key, &id, item.as_bytes(&mut itoa::Buffer::new()));
        });
    }

    /// Drops the `count` outermost ids at one end, and writes the removal of their elements.
    fn popped(&mut self, key: Key<'_>, end: End, count: usize) {
        let ids = self.shared.beside.lists.edit(key);
        let gone: Vec<_> = (0..count)
            .map_while(|_| ids.remove(if end == End::Head { 0 } else { ids.len().checked_sub(1)? }))
            .collect();
        self.removed(key, &gone);
    }

    fn removed(&mut self, key: Key<'_>, gone: &[Name]) {
        gone.iter().for_each(|id| self.note(key, Change::Remove { kind: Kind::List, element: id }));
    }

    fn put_element(&mut self, key: Key<'_>, id: &[u8], bytes: impl Into<Vec<u8>>) {
        self.put(key, Kind::List, id, &Content::of(bytes), Merging::Newest);
    }
}
