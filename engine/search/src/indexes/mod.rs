//! All indexes of a server, and how they follow its keys.
//!
//! A changed key is noted, and worked off before the next query: its document is read as it is then, and compared with
//! what the indexes have. So no command needs code of its own for them.
//!
//! `expiring.rs` has the documents that change by themselves, and `walk.rs` reads those that are there already. `by_prefix.rs`
//! finds the indexes of a key, and `sizes.rs` sums up their memory.

mod by_prefix;
mod expiring;
mod sizes;
mod walk;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use squall_clock::Mono;
use squall_store::allocation::{allocation_bytes, btree_bytes};
use squall_store::{Cursor, Defrag};

use crate::error::{Result, SearchError};
use crate::fields::Snapshot;
use crate::index::Index;
use crate::meter::SLICE_STEPS;
use crate::query::Dialect;
use crate::schema::Definition;
use crate::text::TextSettings;
use crate::word_sets::WordSets;
use by_prefix::ByPrefix;
use expiring::Expiring;
use sizes::Sizes;
use walk::Walk;

#[derive(Clone, Default)]
pub struct Indexes {
    /// For the indexes that are built from now on.
    pub settings: TextSettings,
    by_name: BTreeMap<Vec<u8>, HeldIndex>,
    by_prefix: ByPrefix,
    sizes: Sizes,
    /// The names of the indexes that have a walk.
    walking: BTreeSet<Vec<u8>>,
    aliases: BTreeMap<Vec<u8>, Vec<u8>>,
    aliases_by_index: WordSets,
    /// Memory of the names in `aliases`.
    alias_bytes: usize,
    /// Lists of words for spell checks.
    pub dictionaries: WordSets,
    changed: Vec<Box<[u8]>>,
    expiring: Expiring,
    /// Indexes that are freed in slices, once no query reads them any more.
    dropped: Vec<Arc<Index>>,
    dropped_queues: Vec<Expiring>,
    /// The index whose walk had the last turn.
    last_walked: Vec<u8>,
    warnings: Vec<String>,
}

#[derive(Clone)]
pub struct HeldIndex {
    /// A query holds a clone. A change then copies the parts that it touches.
    pub index: Arc<Index>,
    /// Its memory, if it has not changed since [`Sizes`] counted it.
    bytes: Cell<Option<usize>>,
    walk: Option<Walk>,
    pub uses: u64,
    /// The dialects of its queries so far, one bit each.
    dialects: u8,
    /// The first call of [`Indexes::unused`] after its last use.
    idle_since: Option<Mono>,
}

pub enum Defined {
    Index,
    Alias,
    Dictionary,
}

type Words = Vec<Vec<u8>>;

impl Indexes {
    pub fn new(settings: TextSettings) -> Indexes {
        Indexes { settings, ..Indexes::default() }
    }

    /// Whether there is no index. Then changes need not be noted.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    pub fn names(&self) -> impl Iterator<Item = &[u8]> {
        self.by_name.keys().map(Vec::as_slice)
    }

    /// Whether an index has this name. Aliases do not count.
    pub fn contains(&self, name: &[u8]) -> bool {
        self.by_name.contains_key(name)
    }

    pub fn len(&self) -> usize {
        self.by_name.len()
    }

    pub fn iter(&self) -> impl Iterator<Item = &Index> {
        self.by_name.values().map(|held| &*held.index)
    }

    /// The name of an index, or the one that an alias stands for.
    fn resolved<'a>(&'a self, name: &'a [u8]) -> &'a [u8] {
        if self.by_name.contains_key(name) {
            name
        } else {
            self.aliases.get(name).map_or(name, Vec::as_slice)
        }
    }

    pub fn get(&self, name: &[u8]) -> Option<&HeldIndex> {
        self.by_name.get(self.resolved(name))
    }

    /// The index, for a command of a client. The idle time of a temporary index begins anew.
    pub fn use_index(&mut self, name: &[u8]) -> Option<&mut HeldIndex> {
        let name = self.resolved(name).to_vec();
        let held = self.by_name.get_mut(&name)?;
        held.idle_since = None;
        // The caller may change it.
        self.sizes.note_change(held);
        Some(held)
    }

    /// The temporary indexes that nobody has used for their time. It is to be called often, since a use notes no time.
    pub fn unused(&mut self, now: Mono) -> Vec<Vec<u8>> {
        let is_unused = |held: &mut HeldIndex| {
            let Some(seconds) = held.index.definition.temporary_s.filter(|_| held.walk.is_none()) else {
                return false;
            };
            now.0.saturating_sub(held.idle_since.get_or_insert(now).0) / 1_000_000_000 >= seconds
        };
        self.by_name.iter_mut().filter_map(|(name, held)| is_unused(held).then(|| name.clone())).collect()
    }

    /// Lets the time of all temporary indexes begin again.
    pub fn use_all(&mut self) {
        self.by_name.values_mut().for_each(|held| held.idle_since = None);
    }

    /// Memory on the heap.
    #[inline]
    pub fn heap_bytes(&self) -> usize {
        // With `maxmemory`, every write asks.
        let of_indexes = if self.by_name.is_empty() { 0 } else { self.index_bytes() };
        of_indexes + self.dictionaries.heap_bytes() + self.expiring.heap_bytes()
    }

    fn index_bytes(&self) -> usize {
        self.sizes.total_bytes(&self.by_name)
            + btree_bytes::<Vec<u8>, HeldIndex>(self.by_name.len())
            + self.by_prefix.heap_bytes()
            + btree_bytes::<Vec<u8>, Vec<u8>>(self.aliases.len())
            + self.alias_bytes
            + self.aliases_by_index.heap_bytes()
    }

    /// Moves the allocations of the indexes that no query reads.
    pub fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.each(self.by_name.values_mut(), |held, defrag| {
            if let Some(index) = defrag.arc(&mut held.index) {
                index.defragment(defrag);
            }
        });
    }

    pub fn create(&mut self, command: &[&[u8]]) -> Result<()> {
        if command.get(1).is_some_and(|name| self.by_name.contains_key(*name)) {
            return Err(SearchError::new("Index already exists"));
        }
        let definition = Definition::parse(command)?;
        let walk = (!definition.skips_initial_scan).then(Walk::default);
        if walk.is_some() {
            self.walking.insert(definition.name.clone());
        }
        self.by_prefix.add(&definition);
        self.sizes.add(&definition.name);
        let index = Arc::new(Index::new(definition, self.settings));
        let held = HeldIndex { index, bytes: Cell::new(None), walk, uses: 0, dialects: 0, idle_since: None };
        self.by_name.insert(held.index.definition.name.clone(), held);
        Ok(())
    }

    /// Adds fields to an index. All documents are read again.
    pub fn alter(&mut self, command: &[&[u8]]) -> Result<()> {
        let name = command.get(1).copied().unwrap_or_default();
        let held = self.use_index(name).ok_or_else(|| SearchError::new("Unknown index name"))?;
        let mut definition = held.index.definition.clone();
        // An alias may be gone when the command is read again.
        let name = definition.name.clone();
        definition.alter(&[&[command[0], &name], &command[2..]].concat())?;

        let skips = command.get(2).is_some_and(|word| word.eq_ignore_ascii_case(b"SKIPINITIALSCAN"));
        if !skips {
            held.walk = Some(Walk::for_new_fields(held));
        }
        held.index_mut().set_definition(definition);
        if !skips {
            self.walking.insert(name);
        }
        Ok(())
    }

    /// Removes an index with its aliases.
    pub fn remove(&mut self, name: &[u8]) -> Option<Arc<Index>> {
        let name = self.resolved(name).to_vec();
        let held = self.by_name.remove(&name)?;
        self.by_prefix.remove(&held.index.definition);
        self.sizes.remove(&held);
        self.walking.remove(&name);
        for alias in self.aliases_by_index.get(&name).into_iter().flatten() {
            self.aliases.remove(alias);
            self.alias_bytes -= alias_bytes(alias, &name);
        }
        self.aliases_by_index.remove(&name);
        if self.by_name.is_empty() {
            self.forget_changes();
        }
        self.dropped.push(Arc::clone(&held.index));
        Some(held.index)
    }

    /// Removes all indexes and dictionaries, as FLUSHALL does.
    pub fn clear(&mut self) {
        self.forget_changes();
        let Indexes { by_name, dropped, dropped_queues, settings, .. } = std::mem::take(self);
        (self.dropped, self.dropped_queues, self.settings) = (dropped, dropped_queues, settings);
        self.dropped.extend(by_name.into_values().map(|held| held.index));
    }

    fn forget_changes(&mut self) {
        self.changed = Vec::new();
        let mut queue = std::mem::take(&mut self.expiring);
        if queue.free_part() {
            self.dropped_queues.push(queue);
        }
    }

    /// Lets `alias` stand for an index. `replaces`: also if it stands for another one.
    pub fn add_alias(&mut self, alias: &[u8], name: &[u8], replaces: bool) -> Result<()> {
        let Some(held) = self.by_name.get_mut(name) else {
            return Err(SearchError::new("Unknown index name (or name is an alias itself)"));
        };
        held.idle_since = None;
        if !replaces && self.aliases.contains_key(alias) {
            return Err(SearchError::new("Alias already exists"));
        }
        self.alias_bytes += alias_bytes(alias, name);
        if let Some(before) = self.aliases.insert(alias.to_vec(), name.to_vec()) {
            self.alias_bytes -= alias_bytes(alias, &before);
            self.aliases_by_index.remove_words(&before, [alias].into_iter());
        }
        self.aliases_by_index.add(name, [alias]);
        Ok(())
    }

    pub fn remove_alias(&mut self, alias: &[u8]) -> Result<()> {
        let name = self.aliases.remove(alias).ok_or_else(|| SearchError::new("Alias does not exist"))?;
        self.alias_bytes -= alias_bytes(alias, &name);
        self.aliases_by_index.remove_words(&name, [alias].into_iter());
        Ok(())
    }

    /// The index that an alias stands for.
    pub fn aliased(&self, alias: &[u8]) -> Option<&HeldIndex> {
        self.by_name.get(self.aliases.get(alias)?)
    }

    pub fn aliases_of<'a>(&'a self, name: &'a [u8]) -> impl Iterator<Item = &'a [u8]> {
        self.aliases_by_index.get(name).into_iter().flatten().map(Vec::as_slice)
    }

    pub fn note_dialect(&mut self, name: &[u8], dialect: Dialect) {
        if self.get(name).is_some_and(|held| !held.has_dialect(dialect))
            && let Some(held) = self.use_index(name)
        {
            held.dialects |= 1 << dialect;
        }
    }

    /// Whether some index has had a query in this dialect.
    pub fn has_dialect(&self, dialect: Dialect) -> bool {
        self.by_name.values().any(|held| held.has_dialect(dialect))
    }

    pub fn has_alias(&self, alias: &[u8]) -> bool {
        self.aliases.contains_key(alias)
    }

    /// The commands that make all of this again, without documents.
    pub fn commands(&self) -> Vec<Vec<Vec<u8>>> {
        self.definitions().into_iter().map(|(.., command)| command).collect()
    }

    /// The same, each after the sort and the name of what it defines.
    pub fn definitions(&self) -> Vec<(Defined, &[u8], Words)> {
        let words = |words: &[&[u8]]| words.iter().map(|word| word.to_vec()).collect::<Vec<_>>();
        let mut commands = Vec::new();
        for held in self.by_name.values() {
            let (definition, name) = (&held.index.definition, &held.index.definition.name[..]);
            commands
                .extend(definition.commands.iter().map(|command| (Defined::Index, name, command.clone())));
            for (group, members) in held.index.synonyms.groups() {
                let mut command = words(&[b"FT.SYNUPDATE", name, group]);
                command.extend(members.iter().cloned());
                commands.push((Defined::Index, name, command));
            }
        }
        for (alias, name) in &self.aliases {
            commands.push((Defined::Alias, alias, words(&[b"FT.ALIASADD", alias, name])));
        }
        for (name, members) in self.dictionaries.iter() {
            let mut command = words(&[b"FT.DICTADD", name]);
            command.extend(members.iter().cloned());
            commands.push((Defined::Dictionary, name, command));
        }
        commands
    }

    /// Executes one of [`Indexes::commands`].
    pub fn apply(&mut self, command: &[&[u8]]) -> Result<()> {
        match command {
            [b"FT.ALIASADD", alias, name] => self.add_alias(alias, name, true),
            [b"FT.SYNUPDATE", name, group, words @ ..] => {
                let held = self.use_index(name).ok_or_else(|| SearchError::new("Unknown index name"))?;
                held.index_mut().synonyms.add(group, words);
                Ok(())
            }
            [b"FT.DICTADD", name, words @ ..] => {
                self.dictionaries.add(name, words);
                Ok(())
            }
            [name, _, ..] if name.eq_ignore_ascii_case(b"FT.ALTER") => self.alter(command),
            [_, _, ..] => self.create(command),
            _ => Err(SearchError::new("Unknown definition")),
        }
    }

    /// Whether the key has a prefix of some index.
    #[inline]
    pub fn may_have(&self, key: &[u8]) -> bool {
        self.by_prefix.of_key(key).next().is_some()
    }

    /// Notes that a key has changed. Returns whether an index may have it.
    #[inline]
    pub fn note(&mut self, key: &[u8]) -> bool {
        let is_wanted = self.may_have(key);
        if is_wanted && self.changed.last().is_none_or(|last| **last != *key) {
            self.changed.push(key.into());
        }
        is_wanted
    }

    /// All documents may have changed, for example because other keys have taken the place of all.
    pub fn note_all(&mut self) {
        self.forget_changes();
        for held in self.by_name.values_mut() {
            self.sizes.note_change(held);
            let mut empty = Index::new(held.index.definition.clone(), self.settings);
            empty.synonyms = held.index.synonyms.clone();
            self.dropped.push(std::mem::replace(&mut held.index, Arc::new(empty)));
            held.walk = Some(Walk::new(true));
            self.walking.insert(held.index.definition.name.clone());
        }
    }

    /// Brings all indexes up to date with what has changed or expired.
    pub fn catch_up(&mut self, snapshot: &Snapshot<'_>) {
        self.changed.extend(self.expiring.take_revived(snapshot.now));
        while let Some(key) = self.expiring.take_due(snapshot.now) {
            self.update(&key, snapshot);
        }
        for key in std::mem::take(&mut self.changed) {
            self.update(&key, snapshot);
        }
    }

    fn update(&mut self, key: &[u8], snapshot: &Snapshot<'_>) {
        let entry = snapshot.db.lookup(key);
        self.expiring.set(key, entry, snapshot.now);
        let mut names: Vec<&Vec<u8>> = self.by_prefix.of_key(key).collect();
        names.sort_unstable();
        names.dedup();
        for name in names {
            let held = self.by_name.get_mut(name).expect("a prefix goes with its index");
            self.sizes.note_change(held);
            held.index_mut().update(key, entry, snapshot.now);
        }
    }

    /// For tests: the first line in which an index, as the next query would see it, differs from one that is built afresh. It
    /// changes nothing. Indexes that may lack documents are ignored.
    pub fn difference_from_fresh(&self, snapshot: &Snapshot<'_>) -> Option<String> {
        let skips =
            |words: &Vec<Vec<u8>>| words.iter().any(|word| word.eq_ignore_ascii_case(b"SKIPINITIALSCAN"));
        let is_whole =
            |held: &&HeldIndex| held.walk.is_none() && !held.index.definition.commands.iter().any(skips);
        if self.is_empty() {
            return None;
        }
        let mut followed = self.clone();
        followed.catch_up(snapshot);
        followed.by_name.values().filter(is_whole).find_map(|held| {
            let mut fresh = Index::new(held.index.definition.clone(), held.index.settings);
            snapshot.db.scan(Cursor::START, usize::MAX, |entry| {
                if fresh.definition.has_prefix_of(entry.key()) {
                    fresh.update(entry.key(), Some(entry), snapshot.now);
                }
            });
            let (has, lacks) =
                held.index.contents().into_iter().zip(fresh.contents()).find(|(one, other)| one != other)?;
            Some(format!("`{has}` instead of `{lacks}`"))
        })
    }

    /// Whether [`Indexes::work_slice`] has something to do.
    #[inline(always)]
    pub fn has_work(&self) -> bool {
        self.is_walking()
            || !self.dropped_queues.is_empty()
            || self.dropped.iter().any(|index| Arc::strong_count(index) == 1)
    }

    /// Frees a part of a dropped index, and lets a new one read some documents.
    pub fn work_slice(&mut self, snapshot: &Snapshot<'_>) {
        let unused =
            self.dropped.iter_mut().enumerate().find_map(|(at, index)| Some((at, Arc::get_mut(index)?)));
        if let Some((at, index)) = unused
            && !index.free_part()
        {
            self.dropped.swap_remove(at);
        }
        self.dropped_queues.pop_if(|queue| !queue.free_part());
        self.walk(snapshot, 2 * SLICE_STEPS);
    }
}

fn alias_bytes(alias: &[u8], name: &[u8]) -> usize {
    allocation_bytes(alias.len()) + allocation_bytes(name.len())
}

impl HeldIndex {
    pub fn index_mut(&mut self) -> &mut Index {
        debug_assert!(self.bytes.get().is_none(), "`Sizes` knows of the change");
        Arc::make_mut(&mut self.index)
    }

    pub fn has_dialect(&self, dialect: Dialect) -> bool {
        self.dialects & 1 << dialect != 0
    }
}
