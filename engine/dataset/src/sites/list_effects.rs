//! The effects of commands on lists. The ids still say how long the list was.

use std::borrow::Cow;

use squall_resp::Args;
use squall_site::{Change, Content, Key, Kind, Merging, Name, Protocol};
use squall_store::{End, List, parse_i64};

use super::author::Author;
use super::list_ids;

/// Bounds the memory of an id. Only inserts that keep falling between the last two come near it.
const ID_SEGMENTS_MAX: usize = 128;

/// Where the elements are that LREM or LINSERT will find, in the order in which they find them.
pub(super) fn matches(name: &str, args: Args<'_>, list: &List) -> Vec<usize> {
    let count = match name {
        "linsert" => 1,
        "lrem" => parse_i64(args.at(2)).unwrap_or(1),
        _ => return Vec::new(),
    };
    let wanted = if count == 0 { usize::MAX } else { count.unsigned_abs() as usize };
    let found = |(at, item): (usize, squall_store::listpack::Item<'_>)| item.is(args.at(3)).then_some(at);
    match count < 0 {
        true => (0..list.len()).rev().zip(list.iter().rev()).filter_map(found).take(wanted).collect(),
        false => list.iter().enumerate().filter_map(found).take(wanted).collect(),
    }
}

/// The end at which a command removes elements, and the one at which it adds some.
fn ends(name: &str, args: Args<'_>) -> Option<(End, End)> {
    let end =
        |at: usize| Some(if args.get(at)?.eq_ignore_ascii_case(b"left") { End::Head } else { End::Tail });
    let after_keys = |at: usize| end(at + 1 + usize::try_from(parse_i64(args.at(at))?).ok()?);
    Some(match name {
        "lpush" | "lpushx" | "lpop" | "blpop" => (End::Head, End::Head),
        "rpush" | "rpushx" | "rpop" | "brpop" => (End::Tail, End::Tail),
        "rpoplpush" | "brpoplpush" => (End::Tail, End::Head),
        "lmove" | "blmove" | "lmovem" | "blmovem" => (end(3)?, end(4)?),
        "lmpop" => (after_keys(1)?, End::Tail),
        "blmpop" => (after_keys(2)?, End::Tail),
        _ => return None,
    })
}

/// How many elements a command asks to move.
fn moved_count(name: &str, args: Args<'_>) -> Option<usize> {
    let count = match name {
        "lmovem" => args.get(6),
        "blmovem" => args.get(7),
        _ => None,
    };
    count.map_or(Some(1), parse_i64)?.try_into().ok()
}

impl Author<'_> {
    /// `None` if the list has to be sent as a whole.
    pub(crate) fn list_changed(
        &mut self,
        key: Key<'_>,
        name: &str,
        args: Args<'_>,
        matches: &[usize],
    ) -> Option<()> {
        let mark = self.mark();
        let list =
            &*self.entry(key).map_or_else(|| Some(Cow::default()), |entry| entry.collection::<List>())?;
        let ids = self.shared.beside.lists.edit(key);
        let (before, len) = (ids.len(), list.len());
        let index =
            || parse_i64(args.at(2)).map(|at| if at < 0 { (at + before as i64).max(0) } else { at } as usize);
        match name {
            "lset" => {
                let id = ids.get(index()?)?.to_vec();
                self.put_element(key, &id, args.at(3));
            }
            "ltrim" => {
                let first = index()?.min(before - len);
                self.popped(key, End::Head, first);
                self.popped(key, End::Tail, before - len - first);
            }
            "lrem" => {
                let mut gone: Vec<Name> =
                    matches.iter().map(|at| ids.get(*at).map(Name::from)).collect::<Option<_>>()?;
                gone.sort_unstable();
                match matches {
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
            "linsert" => match matches.first()? + usize::from(args.at(2).eq_ignore_ascii_case(b"after")) {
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
                    self.put_element(key, &id, args.at(4));
                }
            },
            _ => {
                let (from, to) = ends(name, args)?;
                let turned = if before == len { moved_count(name, args)?.min(len) } else { 0 };
                self.popped(key, from, before.saturating_sub(len) + turned);
                self.pushed(key, list, to, len.saturating_sub(before) + turned);
            }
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

    fn put_element(&mut self, key: Key<'_>, id: &[u8], bytes: &[u8]) {
        self.put(key, Kind::List, id, &Content::of(bytes), Merging::Newest);
    }
}
