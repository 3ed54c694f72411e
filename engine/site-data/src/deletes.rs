//! Lets DEL and UNLINK name the elements of small collections.
//!
//! A merge needs no names, because the versions tell which elements the author had seen. A rebase has no such
//! versions:
//!
//! 1. fra deletes a set, while nyc adds a member.
//! 2. nyc drops the version of that member, so fra has to rebase its delete.
//! 3. A plain delete would now take nyc's member too. A delete with names removes only the members that fra
//!    had.
//!
//! No site knows in advance which of its writes it will rebase, so every delete carries the names if they
//! fit.

use squall_site::codec::Put;
use squall_site::{Change, Elements, Key, Kind};

use crate::author::Author;
use crate::elements::{kind_of, try_each_name};
use crate::site::SiteData;

/// The most bytes that the named elements of one request may take once a rebase turns them into removals.
const REMOVAL_BYTES_MAX: usize = 32 << 10;
/// The bytes that a removal takes besides the names of its key and its element.
const REMOVAL_HEAD_BYTES: usize = 8;

/// A key that is about to be deleted, its kind, and the names of its elements.
pub(crate) type Named<'a> = (Key<'a>, Kind, Vec<u8>);

impl SiteData<'_> {
    /// Collects the names of the elements of `keys`, before they are deleted. A key that does not fit is left
    /// out, and gets a plain delete. So do all keys while a site knows only the first protocol.
    pub(crate) fn name_elements<'a>(&mut self, keys: impl Iterator<Item = Key<'a>>) -> Vec<Named<'a>> {
        let Some(author) = self.author().filter(Author::is_upgraded) else { return Vec::new() };
        let mut room = REMOVAL_BYTES_MAX;
        keys.filter_map(|key| author.name_elements(key, &mut room)).collect()
    }

    /// Sends a delete with names for each of the `named` keys that the command has deleted. Other changes
    /// stay with the observer.
    pub(crate) fn send_named_deletes(&mut self, mut named: Vec<Named<'_>>) {
        if named.is_empty() {
            return;
        }
        named.sort_unstable_by_key(|(key, ..)| key.name);
        for change in self.data.observer.take_changes() {
            match (named.binary_search_by_key(&&change.key[..], |(key, ..)| key.name), self.author()) {
                (Ok(at), Some(mut author)) if named[at].0.db == change.db => {
                    let (key, kind, names) = &named[at];
                    let elements = Some(Elements { kind: *kind, names });
                    author.note(*key, Change::Delete { has_expired: false, elements, is_rewrite: false });
                }
                _ => self.data.observer.changes.push(change),
            }
        }
    }
}

impl Author<'_> {
    /// Lists the elements of one key, and charges `room` for them. Returns `None` if they do not fit, or if
    /// the key is no hash, set, sorted set or list.
    fn name_elements<'a>(&self, key: Key<'a>, room: &mut usize) -> Option<Named<'a>> {
        let entry = self.entry(key)?;
        let mut names = Vec::new();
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
