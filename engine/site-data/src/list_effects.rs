//! The effects of commands on lists. The ids still say how long the list was.

use std::borrow::Cow;

use squall_dataset::ElementChange;
use squall_site::{Change, Content, Key, Kind, Merging, Name, Protocol};
use squall_store::{End, List};

use crate::author::Author;
use crate::list_ids;

/// Bounds the memory of an id. Only inserts that keep falling between the last two come near it.
const ID_SEGMENTS_MAX: usize = 128;

impl Author<'_> {
    /// `None` if the list has to be sent as a whole.
    pub(crate) fn list_changed(&mut self, key: Key<'_>, change: ElementChange) -> Option<()> {
        let mark = self.mark();
        let list =
            &*self.entry(key).map_or_else(|| Some(Cow::default()), |entry| entry.collection::<List>())?;
        let ids = self.shared.beside.lists.edit(key);
        let (before, len) = (ids.len(), list.len());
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
            ElementChange::RemovedMembers(_) | ElementChange::Produced { .. } => return None,
        }
        Some(())
    }

    /// The last `count` elements at this end are new.
    pub fn pushed(&mut self, key: Key<'_>, list: &List, end: End, count: usize) {
        let mark = self.mark();
        let outside_in: Vec<_> = match end {
            End::Head => list.iter().take(count).collect(),
            End::Tail => list.iter().rev().take(count).collect(),
        };
        for item in outside_in.into_iter().rev() {
            let id = list_ids::push(self.shared.beside.lists.edit(key), end, self.now_ms, mark);
            self.put_element(key, &id, item.as_bytes(&mut itoa::Buffer::new()));
        }
    }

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
