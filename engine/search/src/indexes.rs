//! All indexes of a server, and how they follow its keys.
//!
//! A changed key is noted, and worked off before the next query: its document is read as it is then, and compared with
//! what the indexes have. So no command needs code of its own for them. Documents that expire stand in a queue by time,
//! since nothing changes their keys in time.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use squall_clock::{Mono, UnixMs};
use squall_store::{Cursor, Entry};

use crate::error::{Result, SearchError};
use crate::fields::Snapshot;
use crate::index::{DocumentView, Index};
use crate::meter::SLICE_STEPS;
use crate::query::Dialect;
use crate::schema::Definition;
use crate::text::TextSettings;

/// Keys that a walk takes from the database at once, and the steps for each.
const WALKED_KEYS: usize = 128;
const KEY_STEPS: usize = 10;

#[derive(Clone, Default)]
pub struct Indexes {
    /// For the indexes that are built from now on.
    pub settings: TextSettings,
    by_name: BTreeMap<Vec<u8>, HeldIndex>,
    aliases: BTreeMap<Vec<u8>, Vec<u8>>,
    /// Lists of words for spell checks.
    pub dictionaries: BTreeMap<Vec<u8>, BTreeSet<Vec<u8>>>,
    changed: Vec<Box<[u8]>>,
    expiring: Expiring,
    /// Indexes that are freed in slices, once no query reads them any more.
    dropped: Vec<Arc<Index>>,
}

#[derive(Clone)]
pub struct HeldIndex {
    /// A query holds a clone. A change then copies the parts that it touches.
    pub index: Arc<Index>,
    walk: Option<Walk>,
    pub uses: u64,
    /// The dialects of its queries so far, one bit each.
    dialects: u8,
    /// The first call of [`Indexes::unused`] after its last use.
    idle_since: Option<Mono>,
}

/// The walk over all keys with which an index begins.
#[derive(Clone, Default)]
struct Walk {
    next: Cursor,
    /// Keys that it has visited, and whose documents are not read yet.
    unread: VecDeque<Box<[u8]>>,
    visited: usize,
    has_visited_all: bool,
    /// The index was complete before a restart, or on the primary.
    restores: bool,
}

/// When documents change by themselves.
#[derive(Clone, Default)]
struct Expiring {
    queue: BTreeSet<(u64, Arc<[u8]>)>,
    by_key: HashMap<Arc<[u8]>, u64, FixedState>,
    /// Keys that were read after a time of theirs had come, and the latest time at which that was. They are there until they are
    /// deleted, and a clock that is set back shows them again.
    overdue: BTreeSet<Box<[u8]>>,
    latest: u64,
}

impl Expiring {
    /// Notes when a key changes next without a command.
    fn set(&mut self, key: &[u8], entry: Option<&Entry>, now: UnixMs) {
        let times = || {
            entry.into_iter().flat_map(|entry| entry.expire_at().into_iter().chain(entry.next_field_expiry()))
        };
        if times().any(|at| at <= now) {
            self.overdue.insert(key.into());
            self.latest = self.latest.max(now.0);
        } else {
            self.overdue.remove(key);
        }
        let at = entry.and_then(|entry| next_change(entry, now));
        if at.is_none() && self.by_key.is_empty() {
            return;
        }
        if let Some((known, before)) = self.by_key.remove_entry(key) {
            self.queue.remove(&(before, known));
        }
        if let Some(UnixMs(at)) = at {
            let key: Arc<[u8]> = key.into();
            self.by_key.insert(Arc::clone(&key), at);
            self.queue.insert((at, key));
        }
    }

    fn take_due(&mut self, now: UnixMs) -> Option<Arc<[u8]>> {
        if self.queue.first()?.0 > now.0 {
            return None;
        }
        let (_, key) = self.queue.pop_first()?;
        self.by_key.remove(&key);
        Some(key)
    }
}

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
    pub fn heap_bytes(&self) -> usize {
        self.by_name.values().map(|held| held.index.heap_bytes()).sum()
    }

    pub fn create(&mut self, command: &[&[u8]]) -> Result<()> {
        if command.get(1).is_some_and(|name| self.by_name.contains_key(*name)) {
            return Err(SearchError::new("Index already exists"));
        }
        let definition = Definition::parse(command)?;
        let walk = (!definition.skips_initial_scan).then(Walk::default);
        let index = Arc::new(Index::new(definition, self.settings));
        let held = HeldIndex { index, walk, uses: 0, dialects: 0, idle_since: None };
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
        held.index_mut().set_definition(definition);
        let skips = command.get(2).is_some_and(|word| word.eq_ignore_ascii_case(b"SKIPINITIALSCAN"));
        if !skips {
            held.walk = Some(Walk { restores: held.is_restoring(), ..Walk::default() });
        }
        Ok(())
    }

    /// Removes an index with its aliases.
    pub fn remove(&mut self, name: &[u8]) -> Option<Arc<Index>> {
        let name = self.resolved(name).to_vec();
        let held = self.by_name.remove(&name)?;
        self.aliases.retain(|_, index| *index != name);
        if self.by_name.is_empty() {
            self.changed = Vec::new();
            self.expiring = Expiring::default();
        }
        self.dropped.push(Arc::clone(&held.index));
        Some(held.index)
    }

    /// Removes all indexes and dictionaries, as FLUSHALL does.
    pub fn clear(&mut self) {
        let Indexes { by_name, dropped, settings, .. } = std::mem::take(self);
        (self.dropped, self.settings) = (dropped, settings);
        self.dropped.extend(by_name.into_values().map(|held| held.index));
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
        self.aliases.insert(alias.to_vec(), name.to_vec());
        Ok(())
    }

    pub fn remove_alias(&mut self, alias: &[u8]) -> Result<()> {
        self.aliases.remove(alias).map(drop).ok_or_else(|| SearchError::new("Alias does not exist"))
    }

    /// The index that an alias stands for.
    pub fn aliased(&self, alias: &[u8]) -> Option<&HeldIndex> {
        self.by_name.get(self.aliases.get(alias)?)
    }

    pub fn aliases_of<'a>(&'a self, name: &'a [u8]) -> impl Iterator<Item = &'a [u8]> {
        self.aliases.iter().filter(move |(_, index)| *index == name).map(|(alias, _)| alias.as_slice())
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
        let words = |words: &[&[u8]]| words.iter().map(|word| word.to_vec()).collect::<Vec<_>>();
        let mut commands = Vec::new();
        for held in self.by_name.values() {
            let definition = &held.index.definition;
            commands.extend(definition.commands.iter().cloned());
            for (group, members) in held.index.synonyms.groups() {
                let mut command = words(&[b"FT.SYNUPDATE", &definition.name, group]);
                command.extend(members.iter().cloned());
                commands.push(command);
            }
        }
        let aliases = self.aliases.iter();
        commands.extend(aliases.map(|(alias, name)| words(&[b"FT.ALIASADD", alias, name])));
        for (name, members) in &self.dictionaries {
            let mut command = words(&[b"FT.DICTADD", name]);
            command.extend(members.iter().cloned());
            commands.push(command);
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
                let known = self.dictionaries.entry(name.to_vec()).or_default();
                known.extend(words.iter().map(|word| word.to_vec()));
                Ok(())
            }
            [name, _, ..] if name.eq_ignore_ascii_case(b"FT.ALTER") => self.alter(command),
            [_, _, ..] => self.create(command),
            _ => Err(SearchError::new("Unknown definition")),
        }
    }

    /// Notes that a key has changed. Returns whether an index may have it.
    #[inline]
    pub fn note(&mut self, key: &[u8]) -> bool {
        let is_wanted = self.by_name.values().any(|held| held.index.definition.has_prefix_of(key));
        if is_wanted && self.changed.last().is_none_or(|last| **last != *key) {
            self.changed.push(key.into());
        }
        is_wanted
    }

    /// All documents may have changed, for example because other keys have taken the place of all.
    pub fn note_all(&mut self) {
        self.changed = Vec::new();
        self.expiring = Expiring::default();
        for held in self.by_name.values_mut() {
            let mut empty = Index::new(held.index.definition.clone(), self.settings);
            empty.synonyms = held.index.synonyms.clone();
            self.dropped.push(std::mem::replace(&mut held.index, Arc::new(empty)));
            held.walk = Some(Walk { restores: true, ..Walk::default() });
        }
    }

    /// Brings all indexes up to date with what has changed or expired.
    pub fn catch_up(&mut self, snapshot: &Snapshot<'_>) {
        if snapshot.now.0 < self.expiring.latest {
            self.expiring.latest = 0;
            self.changed.extend(std::mem::take(&mut self.expiring.overdue));
        }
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
        for held in self.by_name.values_mut() {
            if held.index.definition.has_prefix_of(key) {
                held.index_mut().update(key, entry, snapshot.now);
            }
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

    /// Whether an index has not visited all keys yet.
    pub fn is_walking(&self) -> bool {
        self.by_name.values().any(|held| held.walk.is_some())
    }

    /// Whether [`Indexes::work_slice`] has something to do.
    pub fn has_work(&self) -> bool {
        self.is_walking() || self.dropped.iter().any(|index| Arc::strong_count(index) == 1)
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
        self.walk(snapshot, 2 * SLICE_STEPS);
    }

    /// Lets new indexes read documents for about so many steps.
    pub fn walk(&mut self, snapshot: &Snapshot<'_>, mut steps: usize) {
        for held in self.by_name.values_mut() {
            while let Some(walk) = held.walk.as_mut().filter(|_| steps > 0) {
                if let Some(key) = walk.unread.pop_front() {
                    let entry = snapshot.db.lookup(&key);
                    self.expiring.set(&key, entry, snapshot.now);
                    held.index_mut().update(&key, entry, snapshot.now);
                    steps = steps.saturating_sub(held.index.update_steps());
                } else if walk.has_visited_all {
                    held.walk = None;
                } else {
                    walk.visit(snapshot, &held.index.definition);
                    steps = steps.saturating_sub(WALKED_KEYS * KEY_STEPS);
                }
            }
        }
    }
}

impl Walk {
    fn visit(&mut self, snapshot: &Snapshot<'_>, definition: &Definition) {
        self.next = snapshot.db.scan(self.next, WALKED_KEYS, |entry| {
            self.visited += 1;
            let is_document = DocumentView::of(entry, definition.kind, snapshot.now).is_some();
            if is_document && definition.has_prefix_of(entry.key()) {
                self.unread.push_back(entry.key().into());
            }
        });
        self.has_visited_all = self.next == Cursor::START;
    }
}

impl HeldIndex {
    pub fn index_mut(&mut self) -> &mut Index {
        Arc::make_mut(&mut self.index)
    }

    pub fn has_dialect(&self, dialect: Dialect) -> bool {
        self.dialects & 1 << dialect != 0
    }

    /// Which part of the keys a new index has visited.
    pub fn progress(&self, keys: usize) -> f64 {
        self.walk.as_ref().map_or(1.0, |walk| (walk.visited as f64 / keys.max(1) as f64).min(0.99))
    }

    /// Whether the index lacks documents that queries have found before.
    pub fn is_restoring(&self) -> bool {
        self.walk.as_ref().is_some_and(|walk| walk.restores)
    }
}

/// When a document will change without a command.
fn next_change(entry: &Entry, now: UnixMs) -> Option<UnixMs> {
    // The first field to expire may have expired, and not be deleted yet.
    let overdue = entry.hash().filter(|hash| hash.next_expiry().is_some_and(|at| at <= now));
    let of_fields = overdue
        .into_iter()
        .flat_map(|hash| hash.iter().filter_map(move |(field, _)| hash.expiry(&field.to_vec())));
    let times = entry.expire_at().into_iter().chain(entry.next_field_expiry()).chain(of_fields);
    times.filter(|at| at.0 > now.0).min()
}
