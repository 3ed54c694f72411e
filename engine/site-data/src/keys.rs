//! The keyspace as the [`Store`] into which effects merge.
//!
//! `squall-site` decides what a key shows, and this module carries that out. Each change is recorded like
//! that of a command, so watching, blocked, caching and subscribed clients learn of it.
//!
//! Contents come from other sites, so none is trusted to be well-formed. One that cannot be decoded is
//! ignored.

use squall_clock::UnixMs;
use squall_config::EventClass;
use squall_dataset::removal::Removal;
use squall_dataset::{Dataset, hyperloglog};
use squall_site::codec::Reader;
use squall_site::{
    Change, Content, Edit, Effect, Key, Kind, Merging, Number, Operation, Saved, Segment, Step, Store,
};
use squall_store::document::Document;
use squall_store::stream::{Group, References};
use squall_store::{
    Collection, EncodingLimits, End, Entry, FIELD_EXPIRY_MAX, Hash, List, Set, Stream, ZSet, rdb,
};

use crate::checkpoints::Checkpoint;
use crate::definitions::{DEFINITIONS_DB, library_name};
use crate::edits;
use crate::elements::{ENTRY, content_of, expiry_of, kind_of, stream_id};
use crate::list_ids::is_id;
use crate::site::{BesideKeys, is_in};

/// The keys of one range, together with the ids of its lists and its definitions.
pub(crate) struct Keys<'a> {
    pub data: &'a mut Dataset,
    pub beside: &'a mut BesideKeys,
    /// The keyspace event of the last change of a list. An effect names only an id, so the event follows from
    /// where that id lies in this site's list.
    pub(crate) list_event: &'static str,
}

impl Keys<'_> {
    /// The stored entry of a key, even if it has expired. A definition has none.
    fn entry(&self, key: Key<'_>) -> Option<&Entry> {
        if key.db == DEFINITIONS_DB {
            return None;
        }
        self.data.keyspace.db(key.db).lookup(key.name)
    }

    /// Changes a collection, which is created if it is missing. A key of another type stays as it is.
    fn change<T: Collection>(&mut self, key: Key<'_>, change: impl FnOnce(&mut T, &EncodingLimits)) {
        if self.data.edit_or_create(key.db, key.name, change).is_ok() {
            self.data.record_change(key.db, key.name);
        }
    }

    /// Replaces the element with this id, or inserts one where the id belongs.
    fn put_in_list(&mut self, key: Key<'_>, id: &[u8], bytes: &[u8]) {
        let ids = self.beside.lists.edit(key);
        let place = ids.search(id);
        self.list_event = match place {
            Ok(_) => "lset",
            Err(at) if at == ids.len() => "rpush",
            Err(0) => "lpush",
            Err(_) => "linsert",
        };
        if let Err(at) = place {
            ids.insert(at, id);
        }
        self.change(key, |list: &mut List, limits| match place {
            Ok(at) => _ = list.set(at, bytes, limits),
            Err(at) if at >= list.len() => list.push(End::Tail, bytes, limits),
            Err(0) => list.push(End::Head, bytes, limits),
            Err(at) => list.insert(at, bytes, limits),
        });
    }

    /// Removes the element with this id. If a concurrent pop has taken it, no other element goes in its
    /// place.
    fn remove_from_list(&mut self, key: Key<'_>, id: &[u8]) {
        let Some(at) = self.beside.lists.index(key, id) else { return };
        let ids = self.beside.lists.edit(key);
        ids.remove(at);
        self.list_event = match at {
            0 => "lpop",
            _ if at == ids.len() => "rpop",
            _ => "lrem",
        };
        if ids.is_empty() {
            self.beside.lists.forget(key);
        }
        self.change(key, |list: &mut List, limits| list.remove_range(at, 1, limits));
    }

    /// Publishes the keyspace event of an effect that has changed something. The command is not known here,
    /// so the event is that of the plainest command with this effect.
    pub fn announce(&mut self, effect: &Effect<'_>) {
        let Key { db, name } = effect.key;
        // The names are those for a new value, for a step, and for a removal. `which` below chooses among
        // them.
        let events = |kind| match kind {
            Kind::String => (EventClass::String, ["set", "incrby", "del"]),
            Kind::Hash => (EventClass::Hash, ["hset", "hincrby", "hdel"]),
            Kind::Set => (EventClass::Set, ["sadd", "sadd", "srem"]),
            Kind::SortedSet => (EventClass::ZSet, ["zadd", "zincr", "zrem"]),
            Kind::List => (EventClass::List, [self.list_event; 3]),
            Kind::Stream => (EventClass::Stream, ["xadd", "xadd", "xdel"]),
            Kind::Whole => (EventClass::Generic, ["restore"; 3]),
        };
        let (kind, element, which) = match effect.change {
            // The patch that follows the empty string has the event.
            Change::Put { merging: Merging::Bits, bytes: [], .. } => return,
            Change::Step { step: Step::SetBit(_), .. } | Change::Put { merging: Merging::Bits, .. } => {
                return self.data.notify(EventClass::String, "setbit", db, name);
            }
            Change::Put { merging: Merging::Sketch, .. } => {
                return self.data.notify(EventClass::String, "pfadd", db, name);
            }
            Change::Edit { edit, .. } if edits::is_emptying(edit) => {
                if self.entry(effect.key).is_none() {
                    self.data.notify(EventClass::Generic, "del", db, name);
                }
                return;
            }
            Change::Edit { kind, element, edit, .. } => {
                let Some((class, event)) = edits::event_of(kind, edit) else { return };
                self.data.name_subkeys((kind == Kind::Hash).then_some(element));
                return self.data.notify_edited(db, name, class, event);
            }
            Change::Set { .. } => (Kind::String, &[][..], 0),
            Change::Put { kind, element, merging, .. } => {
                (kind, element, usize::from(merging == Merging::Counter))
            }
            Change::Step { kind, element, .. } => (kind, element, 1),
            Change::Remove { kind, element } => (kind, element, 2),
            Change::FieldExpired(element) => (Kind::Hash, element, 2),
            // The field stays, with the values that are left.
            Change::FieldValuesExpired { element, .. }
            | Change::ValuesRemoved { kind: Kind::Hash, element, .. } => (Kind::Hash, element, 0),
            // These values of a string were hidden where they were removed.
            Change::ValuesRemoved { .. } => return,
            Change::Expire(Some(_)) | Change::Prolong { expires: Some(_), .. } => {
                return self.data.notify(EventClass::Generic, "expire", db, name);
            }
            Change::Expire(None) | Change::Prolong { .. } => {
                return self.data.notify(EventClass::Generic, "persist", db, name);
            }
            // A concurrent write has outlasted the delete, so clients must not hear that the key is gone.
            Change::Delete { .. } | Change::Expired(_) | Change::GenerationExpired { .. }
                if self.entry(effect.key).is_some() =>
            {
                return;
            }
            Change::Delete { has_expired: false, .. } => {
                return self.data.notify(EventClass::Generic, "del", db, name);
            }
            Change::Delete { has_expired: true, .. }
            | Change::Expired(_)
            | Change::GenerationExpired { .. } => {
                self.data.stats.expired_keys += 1;
                return self.data.notify(EventClass::Expired, "expired", db, name);
            }
            Change::DropExpiry
            | Change::Begin { .. }
            | Change::ProlongField { .. }
            | Change::Unite { .. }
            | Change::IfMissing { .. }
            | Change::ExpiryCancelled { .. }
            | Change::SeenDeadline(_)
            | Change::Flush
            | Change::WithinSite(_) => return,
        };
        // Of the elements of a stream, only entries have events.
        if kind != Kind::Stream || element.first() == Some(&ENTRY) {
            let (class, names) = events(kind);
            self.data.name_subkeys((kind == Kind::Hash).then_some(element));
            self.data.notify_edited(db, name, class, names[which]);
        }
        if let Change::Set { expires: Some(_), .. } = effect.change {
            self.data.notify(EventClass::Generic, "expire", db, name);
        }
    }
}

impl Store for Keys<'_> {
    #[inline]
    fn owns(&self, key: Key<'_>) -> bool {
        is_in(self.data, self.beside.slots, key)
    }

    fn head(&self, key: Key<'_>) -> Option<(Kind, Option<u64>)> {
        match key.db {
            DEFINITIONS_DB => self.beside.definitions.contains_key(key.name).then_some((Kind::String, None)),
            _ => self.entry(key).map(|entry| (kind_of(entry), expiry_of(entry))),
        }
    }

    fn get(&self, key: Key<'_>, element: &[u8]) -> Option<Content> {
        if key.db == DEFINITIONS_DB {
            return self.beside.definitions.get(key.name).cloned().map(Content::of);
        }
        let entry = self.entry(key)?;
        match entry.collection::<List>() {
            Some(list) => Some(Content::of(list.get(self.beside.lists.index(key, element)?)?)),
            None => content_of(entry, element),
        }
    }

    fn has(&self, key: Key<'_>, element: &[u8]) -> bool {
        // The content of a whole value is its dump, which is too costly to make just for this answer.
        self.head(key).is_some_and(|(kind, _)| kind == Kind::Whole || self.get(key, element).is_some())
    }

    fn put(&mut self, key: Key<'_>, kind: Kind, element: &[u8], content: &Content) {
        let bytes = &content.bytes[..];
        match kind {
            _ if key.db == DEFINITIONS_DB => self.set_string(key, bytes, None),
            Kind::String => self.set_string(key, bytes, self.entry(key).and_then(expiry_of)),
            Kind::Hash => self.change(key, |hash: &mut Hash, limits| {
                hash.set(element, bytes, limits);
                hash.set_expiry(element, content.expires.map(|at| UnixMs(at).min(FIELD_EXPIRY_MAX)), limits);
            }),
            Kind::Set => self.change(key, |set: &mut Set, limits| _ = set.add(element, limits)),
            Kind::SortedSet => {
                let Some(score) = content.score() else { return };
                self.change(key, |zset: &mut ZSet, limits| {
                    // Zero and minus zero are equal, so one would not replace the other.
                    if score == 0.0 {
                        zset.remove(element);
                    }
                    zset.insert(element, score, limits);
                });
            }
            Kind::List if is_id(element) => self.put_in_list(key, element, bytes),
            Kind::List => {}
            Kind::Stream => {
                if let Some(id) = element.strip_prefix(&[ENTRY]).and_then(stream_id) {
                    self.data.stream_readers.note_arrival(&self.data.keyspace, key.db, key.name, id);
                }
                self.change(key, |stream, limits| _ = put_in_stream(stream, element, bytes, limits))
            }
            Kind::Whole => {
                let Ok(value) = rdb::restore(bytes, self.data.keyspace.limits()) else { return };
                self.data.insert(key.db, key.name, value, self.entry(key).and_then(Entry::expire_at));
            }
        }
    }

    fn step(&mut self, key: Key<'_>, kind: Kind, element: &[u8], step: Step) {
        if self.entry(key).map(kind_of) != Some(kind) {
            return;
        }
        match (kind, step) {
            (Kind::String, Step::SetBit(bit)) => {
                if let Some(mut entry) = self.data.lookup_write(key.db, key.name) {
                    let byte = bit as usize / 8;
                    entry.edit_string(std::slice::from_ref(&(byte..byte + 1)), |bytes| {
                        bytes[byte] |= 0x80 >> (bit % 8)
                    });
                }
                self.data.record_change(key.db, key.name);
            }
            (Kind::SortedSet, Step::Add(amount)) => self.change(key, |zset: &mut ZSet, limits| {
                if let Some(score) = zset.score(element) {
                    zset.insert(element, score + amount as f64, limits);
                }
            }),
            _ => {
                let Some(mut content) = self.get(key, element) else { return };
                content.take_step(step);
                self.put(key, kind, element, &content);
            }
        }
    }

    fn edit(&mut self, key: Key<'_>, element: &[u8], edit: &Edit<'_>, remains: &mut Vec<u8>) -> bool {
        match (self.head(key), edit.operation) {
            // The only edit of a field sets its expiry time.
            (Some((Kind::Hash, _)), Operation::Set(time)) => {
                let Some((content, expires)) = self.get(key, element).zip(Reader(time).time()) else {
                    return false;
                };
                self.put(key, Kind::Hash, element, &Content { expires, ..content });
                true
            }
            _ => key.db != DEFINITIONS_DB && edits::apply_edit(self.data, key, edit, remains).is_some(),
        }
    }

    fn hide_empty(&mut self, key: Key<'_>, remains: &mut Vec<u8>) {
        if self.entry(key).is_some_and(edits::is_empty_object) {
            self.delete(key);
            *remains = edits::EMPTY_OBJECT.to_vec();
        }
    }

    fn show_empty(&mut self, key: Key<'_>, remains: &mut Vec<u8>) {
        if remains == edits::EMPTY_OBJECT && key.db != DEFINITIONS_DB && self.entry(key).is_none() {
            self.data.insert(key.db, key.name, Document::empty(true).into_value(), None);
            remains.clear();
        }
    }

    fn has_place(&self, key: Key<'_>, path: &[Segment<'_>]) -> bool {
        self.entry(key).and_then(|entry| edits::has_place(entry, path)).unwrap_or(true)
    }

    fn edits_to_unite(&self, key: Key<'_>, value: &[u8]) -> Option<Vec<Vec<u8>>> {
        edits::to_unite(self.entry(key)?, rdb::restore(value, self.data.keyspace.limits()).ok()?)
    }

    fn touch(&mut self, key: Key<'_>) {
        if key.db != DEFINITIONS_DB {
            self.data.record_change(key.db, key.name);
        }
    }

    fn edit_string(&mut self, key: Key<'_>, change: impl FnOnce(&mut Vec<u8>)) {
        if self.entry(key).map(kind_of) == Some(Kind::String) {
            if let Some(mut entry) = self.data.lookup_write(key.db, key.name) {
                change(entry.string_bytes_mut(0));
            }
            self.data.record_change(key.db, key.name);
        }
    }

    fn number(&self, key: Key<'_>, element: &[u8], path: &[Segment<'_>]) -> Option<Number> {
        match self.entry(key)?.collection::<ZSet>() {
            Some(zset) => zset.score(element).filter(|score| score.is_finite()).map(Number::Float),
            None => edits::number_at(self.data, key, path),
        }
    }

    fn set_number(&mut self, key: Key<'_>, element: &[u8], path: &[Segment<'_>], number: Number) {
        match self.entry(key).map(kind_of) {
            Some(Kind::SortedSet) => {
                self.put(key, Kind::SortedSet, element, &Content::of_score(number.to_f64()))
            }
            Some(Kind::Whole) => edits::set_number_at(self.data, key, path, number),
            _ => {}
        }
    }

    fn remove(&mut self, key: Key<'_>, element: &[u8]) {
        let Some((kind, _)) = self.head(key).filter(|_| self.has(key, element)) else { return };
        match kind {
            Kind::String | Kind::Whole => self.delete(key),
            Kind::Hash => self.change(key, |hash: &mut Hash, _| _ = hash.remove(element)),
            Kind::Set => self.change(key, |set: &mut Set, _| _ = set.remove(element)),
            Kind::SortedSet => self.change(key, |zset: &mut ZSet, _| _ = zset.remove(element)),
            Kind::List => self.remove_from_list(key, element),
            Kind::Stream => self.change(key, |stream: &mut Stream, _| match element.split_first() {
                Some((&ENTRY, id)) => _ = stream_id(id).map(|id| stream.delete(id, References::Keep)),
                Some((_, group)) => _ = stream.remove_group(group),
                None => {}
            }),
        }
    }

    fn set_string(&mut self, key: Key<'_>, bytes: &[u8], expires: Option<u64>) {
        self.beside.lists.forget(key);
        match key.db {
            DEFINITIONS_DB => {
                self.beside.definitions.insert(key.name.to_vec(), bytes.to_vec());
                self.beside.changed_libraries.extend(library_name(key.name).map(<[u8]>::to_vec));
            }
            db => self.data.set_string(db, key.name, bytes, expires.map(UnixMs)),
        }
    }

    fn set_expiry(&mut self, key: Key<'_>, expires: Option<u64>) {
        if self.entry(key).is_some() {
            self.data.set_expire(key.db, key.name, expires.map(UnixMs));
        }
    }

    fn delete(&mut self, key: Key<'_>) {
        self.beside.lists.forget(key);
        match key.db {
            DEFINITIONS_DB => {
                self.beside.definitions.remove(key.name);
                self.beside.changed_libraries.extend(library_name(key.name).map(<[u8]>::to_vec));
            }
            db => _ = self.data.remove(db, key.name, Removal::Command),
        }
    }

    fn flush(&mut self, db: usize) {
        if db == DEFINITIONS_DB {
            return self.beside.definitions.clear();
        }
        self.beside.lists.flush(db);
        // The other ranges of this shard merge the flush at their own pace, and may have later writes
        // already.
        if !self.beside.slots.is_all() {
            let entries =
                self.beside.slots.slots().flat_map(|slot| self.data.keyspace.db(db).slot_iter(slot));
            let names: Vec<Vec<u8>> = entries.map(|entry| entry.key().to_vec()).collect();
            return names.iter().for_each(|name| _ = self.data.remove(db, name, Removal::Command));
        }
        self.data.dirty += self.data.keyspace.db(db).len() as u64;
        self.data.signal_modified_where(db, |keyspace, key, _| keyspace.db(db).contains(key));
        self.data.flush_database(db);
        self.data.invalidate_everything();
        // Search indexes cover only the first database.
        if db == 0 {
            self.data.rebuild_indexes();
        }
    }

    fn may_lack(&self, key: Key<'_>) -> bool {
        let evictions = &self.beside.evictions;
        evictions.has_evicted()
            && (evictions.is_merging(key) || self.head(key).is_none() && evictions.may_have_evicted(key))
    }

    fn evict(&mut self, key: Key<'_>) {
        if key.db != DEFINITIONS_DB {
            self.data.remove(key.db, key.name, Removal::Evicted);
            self.beside.note_evicted(key);
        }
    }

    fn save(&self, key: Key<'_>) -> Saved {
        Checkpoint::of(self.entry(key), self.beside.lists.shared_ids(key), self.may_lack(key))
    }

    fn restore(&mut self, key: Key<'_>, checkpoint: Option<&Saved>) {
        self.delete(key);
        let checkpoint = checkpoint.and_then(|it| Checkpoint::open(it, self.data.keyspace.limits()));
        if let Some(Checkpoint { value: Some(value), expires, ids, .. }) = checkpoint {
            self.data.insert(key.db, key.name, value, expires.map(UnixMs));
            ids.into_iter().for_each(|ids| self.beside.lists.edit(key).clone_from(&ids));
        }
    }

    fn finish_replay(&mut self, key: Key<'_>, checkpoint: Option<&Saved>, shown: &Saved) {
        // A replay that lacks an evicted value yields only a part of the key, which a cache must never show.
        if checkpoint.into_iter().chain([shown]).any(Checkpoint::is_incomplete)
            || self.beside.evictions.may_have_evicted(key)
        {
            self.evict(key);
        } else if let Some(before) = Checkpoint::stream_in(shown) {
            // The rollback has also moved this site's consumer groups back, and they would deliver entries
            // again.
            _ = self.data.edit(key.db, key.name, |stream: &mut Stream, _| stream.resume_groups(before));
        }
    }

    fn unite(&self, merging: Merging, values: &[&[u8]]) -> Option<Vec<u8>> {
        match merging {
            Merging::Sketch => hyperloglog::union(values).ok(),
            _ => edits::unite(values, self.data.keyspace.limits()),
        }
    }
}

/// Puts one [element](crate::elements) of a stream. Returns `None` if its name or its content is malformed.
fn put_in_stream(stream: &mut Stream, name: &[u8], bytes: &[u8], limits: &EncodingLimits) -> Option<()> {
    match name.split_first() {
        // The last id never goes back, or this site could generate an id a second time.
        None => stream.last_id = stream.last_id.max(stream_id(bytes)?),
        Some((&ENTRY, id)) => {
            let mut from = Reader(bytes);
            let fields: Vec<_> = std::iter::from_fn(|| from.string().zip(from.string())).collect();
            stream.insert(stream_id(id).filter(|_| !fields.is_empty())?, &fields, limits);
        }
        Some((_, group)) => _ = stream.add_group(group, Group::starting_after(stream_id(bytes)?, None)),
    }
    Some(())
}
