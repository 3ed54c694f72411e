//! DEL and UNLINK name the elements of small collections. If the write has to be rebased, it removes only those, and
//! leaves what other sites have added meanwhile.

use squall_resp::Args;
use squall_site::codec::Put;
use squall_site::{Change, Elements, Key, Kind};

use super::author::Author;
use super::elements::{kind_of, try_each_name};
use crate::{CommandResult, Dataset};

/// What the elements of one request may take as separate removals.
const REMOVAL_BYTES_MAX: usize = 32 << 10;
/// What a removal takes besides the names of its key and its element.
const REMOVAL_HEAD_BYTES: usize = 8;

/// A key that is about to be deleted, its kind, and the names of its elements.
type Named<'a> = (Key<'a>, Kind, Vec<u8>);

/// Calls `run`, the handler of DEL or UNLINK.
pub(super) fn run_delete<S: AsMut<Dataset>>(
    server: &mut S,
    db: usize,
    args: Args<'_>,
    run: impl FnOnce(&mut S) -> CommandResult,
) -> CommandResult {
    let named = server.as_mut().name_elements(args.iter().skip(1).map(|name| Key { db, name }));
    let result = run(server);
    server.as_mut().send_named_deletes(named);
    result
}

impl Dataset {
    fn name_elements<'a>(&mut self, keys: impl Iterator<Item = Key<'a>>) -> Vec<Named<'a>> {
        let Some(author) = self.author().filter(Author::is_upgraded) else { return Vec::new() };
        let mut room = REMOVAL_BYTES_MAX;
        keys.filter_map(|key| author.name_elements(key, &mut room)).collect()
    }

    /// Sends the deletes of those keys that the command has deleted.
    fn send_named_deletes(&mut self, mut named: Vec<Named<'_>>) {
        if named.is_empty() {
            return;
        }
        named.sort_unstable_by_key(|(key, ..)| key.name);
        for (db, name) in self.take_changed() {
            match (named.binary_search_by_key(&&name[..], |(key, ..)| key.name), self.author()) {
                (Ok(at), Some(mut author)) if named[at].0.db == db => {
                    let (key, kind, names) = &named[at];
                    let elements = Some(Elements { kind: *kind, names });
                    author.note(*key, Change::Delete { has_expired: false, elements });
                }
                _ => self.site_mut().changed.push((db, name)),
            }
        }
    }
}

impl Author<'_> {
    fn name_elements<'a>(&self, key: Key<'a>, room: &mut usize) -> Option<Named<'a>> {
        let (entry, mut names) = (self.entry(key)?, Vec::new());
        let add = |name: &[u8]| {
            *room = room.checked_sub(key.name.len() + name.len() + REMOVAL_HEAD_BYTES)?;
            names.string(name);
            Some(())
        };
        let kind = kind_of(entry);
        match kind {
            Kind::Hash | Kind::Set | Kind::SortedSet => try_each_name(entry, add)?,
            Kind::List => self.shared.beside.lists.ids(key)?.iter().try_for_each(add)?,
            Kind::String | Kind::Whole | Kind::Stream => return None,
        }
        Some((key, kind, names))
    }
}
