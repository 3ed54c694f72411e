//! Reconciles by comparing keys: this site's changes go into the dataset of another one key by key, because
//! their batches have left the log.
//!
//! | the key was changed | result |
//! | --- | --- |
//! | at one site | that site's value, or none if it has deleted the key |
//! | at both, and has expired at one | the value of the other site |
//! | at both, as a hash, a set, a sorted set or a stream | the union. For equal names the later site wins |
//! | at both, otherwise | the value of the site that has changed it last. A value outlasts a delete |
//!
//! A site knows its changes from its log and its [`ChangedKeys`]. Deletes need no tombstones: a key that the
//! other site has not changed, and that is missing here, was deleted here. A key that both may have changed
//! counts as a loss.
//!
//! To *carry* a key is to write this site's state of it into the other dataset. One pass goes over the keys
//! of both datasets, and the keys from this site's log follow. Clients keep writing meanwhile, so each slice
//! first reads what is new in the log. When no key is left, the result becomes a fork.

use std::collections::{BTreeMap, BTreeSet};

use squall_dataset::Dataset;
use squall_site::{
    Batch, Change, ChangedKeys, Effect, Key, Kind, Loser, Operation, Patch, Record, State, Store, Undo,
    Version, VersionVector, Writer,
};
use squall_store::{Cursor, Entry};

use crate::author::Author;
use crate::definitions::DEFINITIONS_DB;
use crate::elements::{content_of, expiry_of, kind_of};
use crate::eviction::id;
use crate::recovery::{Changes, SLICE_LOG_BYTES};
use crate::site::{BesideKeys, Garbage, Shared, is_in};

/// The number of keys that a slice examines, besides those that clients have written since the last one.
const SLICE_KEYS: usize = 500;
const KEYS_PER_SCAN: usize = 50;
/// The number of pages of changed keys that a slice searches for removals.
const SLICE_PAGES: usize = 16;

/// A database and a name.
type OwnedKey = (usize, Vec<u8>);

/// The progress of a comparison of keys.
pub(crate) struct Reconciler {
    /// The writer of the batches that carry keys over.
    writer: Writer,
    /// The batches that the other dataset had when it came.
    their_batches: VersionVector,
    /// The changed keys of the other dataset, from before any key was carried. `None` until its log is
    /// dropped.
    their_keys: Option<ChangedKeys>,
    /// This site's batches whose keys are in `pending`, or have been carried over.
    read: VersionVector,
    /// The keys that wait until the pass has ended, each with the newest batch in the log that has changed
    /// it.
    pending: BTreeMap<OwnedKey, Version>,
    /// The keys to which those batches have appended.
    appended: BTreeSet<OwnedKey>,
    /// The [`id`] of each key to which those batches have given birth.
    born: BTreeSet<u64>,
    /// The keys that both sites have changed, and at which this site's value has replaced the other one.
    won: BTreeSet<OwnedKey>,
    /// The removals in this site's log of which the other dataset has not been told yet.
    logged_removals: ChangedKeys,
    /// The same for the batches that have left the log, as encoded pages.
    dropped_removals: Box<dyn Iterator<Item = Vec<u8>> + Send + Sync>,
    /// The position of the pass. The number counts this site's databases first, and then those of the other
    /// dataset.
    scan: (usize, Cursor),
}

impl Reconciler {
    pub fn new(writer: Writer, own: &Shared, changes: &Changes<'_>) -> Reconciler {
        // The pass over the keyspaces does not find definitions, so all of them are pending from the start.
        let definitions = [own, &changes.received.shared].map(|shared| shared.beside.definitions.keys());
        Reconciler {
            writer,
            their_batches: changes.ledger().seen.clone(),
            their_keys: None,
            read: changes.ledger().seen.clone(),
            pending: definitions
                .into_iter()
                .flatten()
                .map(|name| ((DEFINITIONS_DB, name.clone()), Version::STABLE))
                .collect(),
            appended: BTreeSet::new(),
            born: BTreeSet::new(),
            won: BTreeSet::new(),
            logged_removals: ChangedKeys::default(),
            dropped_removals: Box::new(std::iter::empty()),
            scan: (0, Cursor::START),
        }
    }

    pub fn into_garbage(self) -> Garbage {
        let keys = self.pending.into_keys().chain(self.appended).chain(self.won);
        let their_keys = self.their_keys.into_iter().flat_map(ChangedKeys::into_pieces);
        let born = self.born.into_iter().map(|_| Vec::new());
        Box::new(keys.map(|(_, name)| name).chain(born).chain(their_keys).chain(self.dropped_removals))
    }

    /// Does one slice. Returns true when the other dataset has all that `data` has changed until now, and has
    /// become a fork.
    pub fn step(&mut self, data: &Dataset, own: &Shared, changes: &mut Changes<'_>) -> Result<bool, String> {
        // Without a common past, a key that is missing here would be taken for one that was deleted here.
        if changes.ledger().origin != own.state.ledger.origin {
            return Err("it comes from another dataset".to_owned());
        }
        let pending_before = self.pending.len();
        if !self.read_log(data, own) || !self.drop_their_log(changes)? || !self.pass_on_removals(changes)? {
            return Ok(false);
        }
        // The budget grows with the keys that clients have written since the last slice. Otherwise the
        // reconciliation might never gain on them.
        let mut budget = SLICE_KEYS + (self.pending.len() - pending_before);
        let mut scratch = Shared {
            state: State::new(0, 0),
            beside: BesideKeys::new(own.beside.slots, 0),
            home: String::new(),
        };
        while budget > 0 && !changes.is_full() {
            let (keys, looked_at) = match self.scan_keys(data, &changes.received.data) {
                Some((keys, scanned)) => {
                    (keys.into_iter().map(|key| (key, Version::STABLE)).collect(), scanned)
                }
                // The losing values have to reach the disk before the fork gives them up.
                None if self.pending.is_empty() && !changes.request_end() => break,
                None if self.pending.is_empty() => {
                    return changes.fork(own, self.writer).map(|()| true);
                }
                None => (Vec::from_iter(self.pending.pop_first()), 1),
            };
            budget = budget.saturating_sub(looked_at.max(1));
            for ((db, name), version) in
                keys.iter().filter(|((db, name), _)| is_in(data, own.beside.slots, Key { db: *db, name }))
            {
                self.carry(Key { db: *db, name }, *version, (data, own, &mut scratch), changes)?;
            }
        }
        // No site will merge the batches that carry keys, since the result is a fork. So their log and their
        // versions go at once, and do not grow with the dataset.
        let seen = changes.ledger().seen.clone();
        if seen != changes.ledger().dropped {
            changes.make(Record::Stable { stable: VersionVector::default(), dropped: seen.clone() })?;
            changes.make(Record::ForcedStable(seen))?;
        }
        Ok(false)
    }

    /// Adds the keys of a slice of this site's log to `pending`. Returns true at the end of the log.
    fn read_log(&mut self, data: &Dataset, own: &Shared) -> bool {
        let ledger = &own.state.ledger;
        if !self.read.covers(&ledger.dropped) {
            // Unread batches have left the log and become changed keys. The pass may be beyond those keys
            // already, so it begins again.
            self.read.unite(&ledger.dropped);
            self.dropped_removals =
                Box::new(own.state.changed.clone().into_removals(self.their_batches.clone()));
            self.scan = (0, Cursor::START);
        }
        let read = self.read.clone();
        let mut bytes = 0;
        for batch in ledger.batches_beyond(&read).into_iter().flatten() {
            for effect @ Effect { key, change } in batch.effects() {
                let is_gone = || match key.db {
                    DEFINITIONS_DB => !own.beside.definitions.contains_key(key.name),
                    db => is_in(data, own.beside.slots, key) && !data.keyspace.db(db).contains(key.name),
                };
                self.logged_removals.note_removal(effect, batch.version, is_gone);
                if change.is_append() {
                    self.appended.insert((key.db, key.name.to_vec()));
                }
                if change.is_birth() {
                    self.born.insert(id(key));
                }
                match change {
                    Change::WithinSite(_) => {}
                    _ if change.is_remark() => {}
                    // A flush names no keys. Only a new pass finds those that are missing now.
                    Change::Flush => self.scan = (0, Cursor::START),
                    _ => {
                        let version =
                            self.pending.entry((key.db, key.name.to_vec())).or_insert(batch.version);
                        *version = batch.version.max(*version);
                    }
                }
            }
            self.read.raise(batch.version.writer, batch.version.number);
            bytes += batch.bytes.len();
            if bytes >= SLICE_LOG_BYTES {
                break;
            }
        }
        self.read.covers(&ledger.seen)
    }

    /// Turns a slice of the other dataset's log into changed keys. Returns true once the log is empty.
    fn drop_their_log(&mut self, changes: &mut Changes<'_>) -> Result<bool, String> {
        if self.their_keys.is_none() && !changes.drop_log()? {
            return Ok(false);
        }
        self.their_keys.get_or_insert_with(|| changes.received.shared.state.changed.clone());
        Ok(true)
    }

    /// Tells the other dataset a slice of what this site remembers of its deletes, flushes and expiries. Returns
    /// true when nothing is left to tell. A key that neither dataset has is never carried, so without this:
    ///
    /// 1. While sgp is away, fra creates a session, which reaches nyc. fra then deletes it, and nyc prolongs it.
    /// 2. fra compares its keys with those of sgp. The fork counts the delete as applied, but has no trace of it.
    /// 3. In the comparison with nyc, the session seems to be a new key. It comes back, and no loss is reported.
    fn pass_on_removals(&mut self, changes: &mut Changes<'_>) -> Result<bool, String> {
        let dropped = Vec::from_iter(self.dropped_removals.by_ref().take(SLICE_PAGES));
        let is_done = dropped.len() < SLICE_PAGES;
        let logged = std::mem::take(&mut self.logged_removals).into_pieces();
        for rows in logged.chain(dropped).filter(|rows| !rows.is_empty()) {
            changes.make(Record::Removals(rows.into()))?;
        }
        Ok(is_done)
    }

    /// Returns the next keys of the pass, and how many entries it has examined for them. `None` at the end of
    /// the pass.
    fn scan_keys(&mut self, own: &Dataset, theirs: &Dataset) -> Option<(Vec<OwnedKey>, usize)> {
        let (at, cursor) = &mut self.scan;
        let databases = own.keyspace.databases();
        let data = [own, theirs].get(*at / databases).copied()?;
        let db = *at % databases;
        let mut keys = Vec::new();
        let mut scanned = 0;
        *cursor = data.keyspace.db(db).scan(*cursor, KEYS_PER_SCAN, |entry| {
            scanned += 1;
            // The first half of the pass has had the keys that both sites have.
            if *at < databases || !own.keyspace.db(db).contains(entry.key()) {
                keys.push((db, entry.key().to_vec()));
            }
        });
        *at += usize::from(*cursor == Cursor::START);
        Some((keys, scanned))
    }

    /// Decides one key by the table of this module, reports a possible loss, and carries the key if this
    /// site's state of it counts. `logged` is the newest batch in this site's log that has changed the key,
    /// if one is known.
    ///
    /// In the names below, `has_…` is said of this site, and `have_…` of the other one. Only changes that the
    /// opposite site lacks count.
    fn carry(
        &mut self,
        key: Key<'_>,
        logged: Version,
        (data, own, scratch): (&Dataset, &Shared, &mut Shared),
        changes: &mut Changes<'_>,
    ) -> Result<(), String> {
        // First, find the last change of the key at each site.
        let is_new_there = |version| !self.their_batches.has(version);
        let own_change =
            own.state.changed.newest(key, is_new_there).max(Some(logged).filter(|it| is_new_there(*it)));
        let is_new_here = |version| !own.state.ledger.seen.has(version);
        let their_change = self.their_keys.as_ref().and_then(|keys| keys.newest(key, is_new_here));
        let (definition, entry) = match key.db {
            DEFINITIONS_DB => (own.beside.definitions.get(key.name), None),
            db => (None, data.keyspace.db(db).lookup(key.name)),
        };
        let have_evicted = changes.received.shared.beside.evictions.has_evicted();
        let (their_state, theirs) = changes.received.state_and_keys();
        // A site that lacks batches which all sites had reported has lost data, as by a restored backup. No
        // changed keys tell which keys those batches wrote.
        let is_current = own.state.ledger.seen.covers(&their_state.ledger.agreed);
        // Whether a key that is missing here counts as deleted here. If this site has lost or evicted it
        // instead, carrying a delete would destroy the other site's value. For an eviction that is accepted
        // if the other site has evicted keys too, since a cache may lose any key.
        let has_all = is_current && (have_evicted || !own.beside.evictions.has_evicted());
        let now = data.now.unix_ms();
        let has_passed = |expires: Option<u64>| expires.is_some_and(|at| at <= now.0);
        let their_head = theirs.head(key);
        let their_kind = their_head.map(|(kind, _)| kind);
        // If both sites have changed the key and it has expired at one, the living value wins, whichever is
        // newer:
        //
        // 1. nyc creates a key with a long time to live.
        // 2. fra later creates one of that name, which expires.
        // 3. As the later change, fra's key would end nyc's. In a union, its elements would come back with
        //    nyc's time.
        let has_own_passed = entry.is_some_and(|entry| entry.is_expired(now));
        let has_their_passed = their_head.is_some_and(|(_, expires)| has_passed(expires));
        let only_one_lives = own_change.is_some()
            && their_change.is_some()
            && entry.is_some()
            && their_head.is_some()
            && has_own_passed != has_their_passed;
        let is_newer = if only_one_lives { has_their_passed } else { own_change > their_change };
        // Nothing tells which site has added or removed an element, so all stay. Lists have no names to unite
        // by.
        let unites = their_change.is_some()
            && !only_one_lives
            && entry.map(kind_of) == their_kind
            && matches!(their_kind, Some(Kind::Hash | Kind::Set | Kind::SortedSet | Kind::Stream));
        let exists = definition.is_some() || entry.is_some();
        let is_carried = if exists {
            // An older value still adds its elements to a union, and outlasts a delete.
            own_change.is_some() && (is_newer || unites || their_kind.is_none())
        } else if their_change.is_some() {
            // Even a later delete must not take what its author has never seen:
            //
            // 1. fra adds a job to a set.
            // 2. nyc, which lacks that job, has done all of its own and deletes the set.
            // 3. If the delete were carried, fra's job would be gone without having been done.
            //
            // But where this site's value has won in an earlier slice, that value is all that the delete takes.
            their_kind.is_some() && self.won.contains(&(key.db, key.name.to_vec()))
        } else {
            // The delete is in the log, or is the only way in which the key can have gone.
            their_kind.is_some() && (own_change.is_some() || has_all)
        };
        let has_expired =
            own.state.versions.hides_a_value(key) || own.state.changed.may_have_expired(key, is_new_there);
        // The following decides only whether a loss is reported, and in doubt it is.
        //
        // The changed keys forget a key that is gone, so an expiry or an eviction may hide a change:
        //
        // 1. fra prolongs a session, while nyc adds a field to it.
        // 2. The old time passes at nyc, which deletes the session to free memory. Then both logs overflow.
        // 3. fra's session stays, without the field that a merge would have kept.
        //
        // That cannot be if the site that has the key has created it, and the opposite one has never seen it.
        let is_data = key.db != DEFINITIONS_DB;
        let has_forgotten = is_data
            && !exists
            && their_change.is_some()
            && (has_expired || own.beside.evictions.has_evicted())
            && self.their_keys.as_ref().is_some_and(|keys| !keys.has_birth(key, is_new_here));
        let have_forgotten = is_data
            && their_kind.is_none()
            && (have_evicted
                || self.their_keys.as_ref().is_some_and(|keys| keys.may_have_expired(key, is_new_here)))
            && !own.state.changed.has_birth(key, is_new_there)
            && !self.born.contains(&id(key));
        let has_changed = own_change.is_some()
            || has_forgotten
            || !exists && own.state.changed.may_have_deleted(key, is_new_there);
        let have_deleted =
            || self.their_keys.as_ref().is_some_and(|keys| keys.may_have_deleted(key, is_new_here));
        let have_changed =
            their_change.is_some() || have_forgotten || !is_current || their_kind.is_none() && have_deleted();
        let has_appended = own.state.changed.has_appended(key, is_new_there)
            || !self.appended.is_empty() && self.appended.contains(&(key.db, key.name.to_vec()));
        let have_appended = || {
            !is_current || self.their_keys.as_ref().is_some_and(|keys| keys.has_appended(key, is_new_here))
        };
        let is_same = match (entry, their_kind) {
            // If fra and nyc each append "x", their strings are equal, but a merge would have kept both
            // appends.
            (Some(_), _) if has_appended && have_appended() => false,
            (Some(entry), Some(Kind::String)) => is_same_text(entry, key, &theirs),
            _ => !exists && their_kind.is_none(),
        };
        if has_changed && have_changed && !is_same {
            // In a union, the later site wins the elements that both have.
            let wins = is_carried && (is_newer || !unites);
            changes.lose(key, if wins { Loser::OtherSite } else { Loser::ThisSite }, data);
        } else if has_changed && !exists && their_kind.is_some() && !is_carried {
            // A cache cannot tell whether it has deleted or evicted this key. The key stays, which may undo a delete.
            changes.lose(key, Loser::ThisSite, data);
        }
        let yields_as_expired = !is_carried && has_expired && their_change.is_some();
        if only_one_lives || yields_as_expired {
            changes.note_left_out(key, (self.writer, &own.home), now.0)?;
        }
        if !is_carried {
            return Ok(());
        }
        if their_change.is_some() && !unites {
            self.won.insert((key.db, key.name.to_vec()));
        }
        // Finally, describe the key by the effects that would send it whole, and apply those that count.
        let (their_state, theirs) = changes.received.state_and_keys();
        let whole = Author::describe(data, scratch, self.writer, |author| match definition {
            Some(bytes) => author.note(key, Change::Set { bytes, expires: None, is_birth: false }),
            None if entry.is_none() => author.note(key, Change::DELETE),
            None => write_key(author, key, has_expired, has_appended),
        });
        // A union deletes nothing. The older site adds only the elements that are missing, and no expiry
        // time. Of two values of a field, one that has expired yields to one that lives.
        let effects = whole.effects().filter(|effect| match effect.change {
            _ if !unites => true,
            Change::Delete { .. } | Change::Begin { .. } => false,
            Change::Put { element, expires, .. } => match theirs.get(key, element) {
                None => true,
                Some(other) if has_passed(expires) != has_passed(other.expires) => has_passed(other.expires),
                Some(_) => is_newer,
            },
            _ => is_newer,
        });
        let seen = &their_state.ledger.seen;
        // The batch has the time of the change that it carries. With the present time, it would win against a
        // later change of a third site in the next reconciliation.
        let unix_ms = own_change.max(their_change).map_or(0, |it| it.unix_ms);
        let version = Version { unix_ms, writer: self.writer, number: seen.of(self.writer) + 1 };
        // A writer's first batch names its site and all that it has seen. This one learns nothing afterwards.
        let batch = match version.number {
            1 => Batch::new(version, &own.home, seen, effects),
            _ => Batch::new(version, "", &VersionVector::default(), effects),
        };
        changes.make(Record::Batch(batch))
    }
}

/// Sends a key whole, with two marks that a later reconciliation with a third site needs to report its
/// losses.
///
/// With `has_expired`, a delete says that the old value has expired, which the third site may have prolonged.
/// With `has_appended`, an empty append says that the string was appended to, as the third site may have done
/// with the same bytes.
fn write_key(author: &mut Author<'_>, key: Key<'_>, has_expired: bool, has_appended: bool) {
    if has_expired {
        author.note(key, Change::DELETE_EXPIRED);
    }
    author.replace(key);
    if let Some(string) = author.entry(key).and_then(Entry::string).filter(|_| has_appended) {
        let undo = Undo { len: string.len(), overwritten: b"" };
        author.edit_element(key, Kind::String, b"", Operation::Patch(Patch::Append(b""), undo));
    }
}

/// Whether both sites have the same string with the same time, so that neither write is lost. Numbers never
/// count as the same: if fra and nyc each increment 10, both have 11, and a merge would have given 12.
fn is_same_text(entry: &Entry, key: Key<'_>, theirs: &impl Store) -> bool {
    let text = entry.string().and_then(|_| content_of(entry, b"")).filter(|it| it.decimal().is_none());
    text.is_some()
        && text == theirs.get(key, b"")
        && theirs.head(key) == Some((Kind::String, expiry_of(entry)))
}
