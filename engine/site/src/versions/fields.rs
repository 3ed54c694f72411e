//! Tentative expiries of the fields of a hash.
//!
//! Prolonging a field does not write its value, so that concurrent increments still count on it, and a
//! concurrent delete still removes it. But a concurrent expiry would remove it too:
//!
//! 1. During a partition, fra prolongs a field that holds a counter.
//! 2. The old time runs out at nyc, which removes the field.
//! 3. The sites merge. nyc had seen the value, so the counter would be lost.
//!
//! So a field has times and a history as if it were a key.
//!
//! # The normal course
//!
//! 1. A prolongation gives the field a time, and an expiry gives it a history.
//! 2. [`Fields::log`] translates each effect on the key into what it does to the field, and logs that.
//! 3. At the end of the record, each field that needs it is replayed apart from the others, in a
//!    [`OneField`]. The result replaces the field in the hash.
//! 4. The times and the history go when they are stable.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Author;
use super::edits::Stored;
use super::history::{Checkpoint, History};
use super::key::KeyVersions;
use super::merge::{Merge, STEPS_PER_REBUILT_ELEMENT};
use super::name::Name;
use super::one_field::OneField;
use super::removals::Removals;
use super::replay::{Replay, Scope};
use super::times::Time;
use crate::codec::{Put, Reader};
use crate::edit::Stamp;
use crate::effect::{Change, Kind};
use crate::store::{Key, Store};
use crate::version_vector::{Version, VersionVector};

/// An estimate of the memory that a field takes besides its history.
const FIELD_BYTES: usize = 200;

/// The fields of one hash that have unstable prolongations or expiries.
#[derive(Clone, Debug, Default)]
pub(super) struct Fields {
    by_name: BTreeMap<Name, Field>,
    /// An estimate of the memory of all these fields and their histories.
    pub bytes: usize,
    /// Which fields the next delete has to visit. This exists only after the whole key has been removed while
    /// a field had a history.
    removals: Option<Box<Removals>>,
}

#[derive(Clone, Debug, Default)]
struct Field {
    /// The concurrent prolongations of the field.
    times: Vec<Time>,
    /// The period in which the times have changed last.
    period: u64,
    history: Option<Arc<History>>,
    needs_replay: bool,
}

impl Field {
    fn bytes(&self) -> usize {
        FIELD_BYTES + self.history.as_ref().map_or(0, |history| history.bytes)
    }

    /// Applies a translated change to the times and the history of the field. Returns by how many bytes the
    /// field has grown.
    fn log(&mut self, change: Change<'_>, author: Author<'_>, period: u64) -> usize {
        let before = self.bytes();
        if matches!(change, Change::Prolong { .. } | Change::Expired(_) | Change::GenerationExpired { .. }) {
            let narrowed = change.narrowed();
            let context = narrowed.as_ref().map_or(author.knew, |(_, context)| context);
            self.times.retain(|time| !context.has(time.by));
            self.times.extend(Time::of(change, author.version));
            self.times.shrink_to_fit();
            self.period = period;
        }
        if let Some(history) = self.history.as_mut().filter(|it| !it.repeats_removal(change, author)) {
            self.needs_replay |= Arc::make_mut(history).add(change, author, period);
        }
        self.bytes() - before
    }
}

impl Fields {
    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    pub fn history(&self, name: &[u8]) -> Option<&History> {
        self.by_name.get(&name.into())?.history.as_deref()
    }

    /// The concurrent times that prolongations have given a field.
    pub fn times(&self, name: &[u8]) -> &[Time] {
        self.by_name.get(&name.into()).map_or(&[], |field| &field.times)
    }

    /// Whether any field has a history. Only histories take more than [`FIELD_BYTES`], so no field has to be
    /// visited.
    pub fn have_history(&self) -> bool {
        self.bytes > self.by_name.len() * FIELD_BYTES
    }

    fn entry(&mut self, name: &[u8]) -> &mut Field {
        self.by_name.entry(name.into()).or_insert_with(|| {
            self.bytes += FIELD_BYTES;
            Field::default()
        })
    }

    /// Tells the fields what an effect on the key does to them. `stale` is called with each field that needs
    /// a replay.
    pub fn log(&mut self, change: Change<'_>, author: Author<'_>, period: u64, mut stale: impl FnMut(&[u8])) {
        // In its own history a field stands for the whole key, so effects on fields become their counterparts
        // for keys.
        let (name, change) = match change {
            Change::FieldExpired(name) => (name, Change::Expired(Stamp(0))),
            Change::FieldValuesExpired { element, context } => {
                (element, Change::GenerationExpired { stamp: Stamp(0), deadline_ms: 0, context })
            }
            Change::ProlongField { element, expires, origins } => {
                (element, Change::Prolong { expires, origins, is_bound: false })
            }
            Change::ExpiryCancelled { field: Some(name), expiry } => {
                (name, Change::ExpiryCancelled { field: None, expiry })
            }
            Change::ValuesRemoved { kind: Kind::Hash, element, .. }
            | Change::IfMissing { kind: Kind::Hash, element } => (element, change),
            Change::GenerationExpired { context, .. } => {
                return self.log_removal_of_values(context, author, period, stale);
            }
            Change::Set { .. } | Change::Delete { .. } | Change::Expired(_) => {
                return self.log_removal(author, period, stale);
            }
            _ => match change.element() {
                Some((Kind::Hash, name)) => (name, change),
                // A write of another kind removes the fields that its author had seen.
                Some(_) => return self.log_removal(author, period, stale),
                None => return,
            },
        };
        let has_history = self.history(name).is_some();
        // Without a history, only the times of a field are tracked.
        if !has_history && !matches!(change, Change::Prolong { .. } | Change::Expired(_)) {
            return;
        }
        if has_history && let Some(removals) = &mut self.removals {
            removals.note_change(name, author.version);
        }
        let field = self.entry(name);
        let grown = field.log(change, author, period);
        if field.needs_replay {
            stale(name);
        }
        self.bytes += grown;
    }

    /// Logs that an author has removed all fields that it had seen.
    fn log_removal(&mut self, author: Author<'_>, period: u64, mut stale: impl FnMut(&[u8])) {
        if !self.have_history() {
            return;
        }
        let remover = author.version.writer;
        let removals = self.removals.get_or_insert_default();
        let names = removals.take_fields(remover, author.knew).unwrap_or_else(|| {
            let mut unseen = BTreeSet::new();
            for (name, field) in &self.by_name {
                let changes = field.history.iter().flat_map(|history| history.changes());
                let unseen_changes = changes.filter(|version| !author.knew.has(*version));
                unseen.extend(unseen_changes.map(|version| (version.writer, version.number, name.clone())));
            }
            removals.add_remover(remover, unseen);
            self.by_name.keys().cloned().collect()
        });
        for element in &names {
            let Some(field) = self.by_name.get_mut(element) else { continue };
            self.bytes += field.log(Change::Remove { kind: Kind::Hash, element }, author, period);
            if field.needs_replay {
                stale(element);
            }
        }
    }

    /// Logs that an expiry of some generations of the key has removed the values among the batches `context`.
    fn log_removal_of_values(
        &mut self,
        context: &[u8],
        author: Author<'_>,
        period: u64,
        mut stale: impl FnMut(&[u8]),
    ) {
        for (element, field) in &mut self.by_name {
            self.bytes +=
                field.log(Change::ValuesRemoved { kind: Kind::Hash, element, context }, author, period);
            if field.needs_replay {
                stale(element);
            }
        }
    }

    /// Drops the times and histories of the periods up to `period`, and prunes the other histories.
    pub fn drop_until(&mut self, period: u64) {
        self.by_name.retain(|_, field| {
            History::drop_until(&mut field.history, period, Scope::Field);
            field.history.is_some() || field.period > period
        });
        let bytes = self.by_name.values().map(Field::bytes).sum();
        if bytes < self.bytes {
            // The cached removals may name changes that are gone, and would otherwise only grow.
            self.removals = None;
        }
        self.bytes = bytes;
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        out.list(&self.by_name, |out, (name, field)| {
            out.string(name);
            out.list(&field.times, |out, time| {
                time.by.write(out);
                out.time(time.at);
                time.write_origins(out);
            });
            out.number(field.period);
            out.list(&field.history, |out, history| history.write(out));
        });
    }

    pub fn read(from: &mut Reader<'_>, depth: usize) -> Option<Fields> {
        let time = |from: &mut Reader<'_>| {
            let mut time = Time::read(from)?;
            time.read_origins(from)?;
            Some(time)
        };
        let by_name: BTreeMap<Name, Field> = from.list(|from| {
            let name = from.string()?;
            let times = from.list(time)?;
            let period = from.number()?;
            let history = from.option(|from| History::read(from, depth))?.map(Arc::new);
            Some((name.into(), Field { times, period, history, needs_replay: false }))
        })?;
        Some(Fields { bytes: by_name.values().map(Field::bytes).sum(), by_name, removals: None })
    }
}

impl KeyVersions {
    /// Gives a field a history before it expires, unless it has one. `shown` has the field as it is in the
    /// store, and no content if the key shows another kind.
    pub fn begin_field_history(&mut self, key: Key<'_>, name: &[u8], mut shown: OneField) {
        let field = self.fields.entry(name);
        if field.history.is_some() {
            return;
        }
        let mut versions = KeyVersions::default();
        let mut seen = VersionVector::default();
        versions.times.clone_from(&field.times);
        field.times.iter().for_each(|time| seen.raise(time.by.writer, time.by.number));
        if let Some(mut element) = self.elements.get(&(Kind::Hash, name.into())).cloned() {
            element.values.iter().for_each(|value| seen.raise(value.version.writer, value.version.number));
            // A hidden field is put together from the contents that its values hold.
            if shown.content.is_none() {
                element.show(&mut Stored { store: &mut shown, key, kind: Kind::Hash, name });
            }
            versions.elements.insert((Kind::Hash, name.into()), element);
        }
        let history = History::after(Checkpoint { value: Some(shown.save(key)), versions, seen });
        let history = Arc::clone(field.history.insert(Arc::new(history)));
        self.fields.bytes += history.bytes;
        let Some(removals) = &mut self.fields.removals else { return };
        // Every writer has seen a value without a version, and the checkpoint may have one.
        for version in history.changes().chain([Version::STABLE]) {
            removals.note_change(name, version);
        }
    }
}

impl<S: Store> Merge<'_, S> {
    /// Logs a change in the histories of the fields. This has to precede the merge of the change, because the
    /// checkpoint of an expiring field needs its old content.
    pub fn log_in_fields(&mut self, change: Change<'_>) {
        let key = self.key;
        if let Change::FieldExpired(name) | Change::FieldValuesExpired { element: name, .. } = change {
            let is_shown = self.store.head(key).is_some_and(|(shown, _)| shown == Kind::Hash);
            let content = if is_shown { self.store.get(key, name) } else { None };
            self.versions.begin_field_history(
                key,
                name,
                OneField { content, is_incomplete: self.store.may_lack(key) },
            );
        }
        self.versions.fields.log(change, self.author, self.period, |name| {
            self.unordered.entry((key.db, key.name.into(), (Kind::Hash, name.into()))).or_default();
        });
    }

    /// Replays those of these fields that need it, and shows the results. Returns how many steps it took.
    pub fn replay_fields<'n>(&mut self, names: impl Iterator<Item = &'n Name>) -> usize {
        let key = self.key;
        let replay = Replay {
            key,
            scope: Scope::Field,
            period: self.period,
            has_generations: self.contests.is_some(),
        };
        let mut steps = 0;
        let mut is_incomplete = false;
        // Beside another kind, the key is rebuilt. That happens once for all fields, or it would take
        // quadratic time.
        let mut is_taken_out = false;
        for name in names {
            let Some(field) = self.versions.fields.by_name.get_mut(name).filter(|it| it.needs_replay) else {
                continue;
            };
            let Some(history) = &mut field.history else { continue };
            let mut result = OneField::default();
            let (mut versions, field_steps) = Arc::make_mut(history).replay(replay, &mut result);
            steps += field_steps;
            field.times = versions.times;
            field.needs_replay = false;
            let place = (Kind::Hash, name.clone());
            let element = versions.elements.remove(&place);
            // A cache that has evicted the key has only a part of it after the replay, and must not show
            // that. While the key is taken out, its absence says nothing about an eviction.
            is_incomplete |= result.is_incomplete || !is_taken_out && self.store.may_lack(key);
            let head = self.hold_time();
            if !self.versions.has_other_kind(Kind::Hash) && head.is_none_or(|(shown, _)| shown == Kind::Hash)
            {
                // The key is a plain hash or is missing, so the result goes straight into the store.
                self.versions.summary = None;
                self.versions.survivors = None;
                self.versions.elements.remove(&place);
                self.versions.elements.extend(element.map(|element| (place, element)));
                match &result.content {
                    Some(content) => self.store.put(key, Kind::Hash, name, content),
                    None => self.store.remove(key, name),
                }
            } else if self.versions.has_other_kind(Kind::Hash)
                && (element.is_some() || self.versions.elements.contains_key(&place))
            {
                // The result may change which kind has the newest value, so it goes into the versions, and
                // the key is put back below.
                if !is_taken_out {
                    steps += self.versions.elements.len() * STEPS_PER_REBUILT_ELEMENT;
                    self.take_out_sparing(|_| true);
                    is_taken_out = true;
                }
                self.versions.elements.remove(&place);
                if let Some(mut element) = element.filter(|it| !it.values.is_empty()) {
                    element.hold(|| result.content);
                    element.hide();
                    element.period = self.period;
                    self.versions.elements.insert(place, element);
                }
            }
            if !is_taken_out {
                self.show_time();
            }
        }
        if is_taken_out {
            self.put_back();
            self.show_time();
        }
        if is_incomplete {
            self.store.evict(key);
        }
        steps
    }
}
