//! Tentative expiries of the fields of a hash. Prolonging a text writes it anew, which outlasts a concurrent expiry. A number
//! keeps its value, so that concurrent increments count. Such a field has times and a history as if it were a key.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Author;
use super::edits::Stored;
use super::history::{Checkpoint, History};
use super::key::{KeyVersions, Merge};
use super::name::Name;
use super::one_field::OneField;
use super::replay::Scope;
use super::times::Time;
use crate::codec::{Put, Reader};
use crate::edit::Stamp;
use crate::effect::{Change, Kind};
use crate::store::{Key, Store};
use crate::version_vector::VersionVector;

/// About what a field takes besides its history.
const FIELD_BYTES: usize = 200;

#[derive(Clone, Debug, Default)]
pub(super) struct Fields {
    by_name: BTreeMap<Name, Field>,
    pub bytes: usize,
}

#[derive(Clone, Debug, Default)]
struct Field {
    times: Vec<Time>,
    period: u64,
    history: Option<Arc<History>>,
    needs_replay: bool,
}

impl Field {
    fn bytes(&self) -> usize {
        FIELD_BYTES + self.history.as_ref().map_or(0, |history| history.bytes)
    }

    /// Returns by how many bytes it has grown.
    fn log(&mut self, change: Change<'_>, author: Author<'_>, period: u64) -> usize {
        let before = self.bytes();
        if matches!(change, Change::Prolong { .. } | Change::Expired(_)) {
            self.times.retain(|time| !author.knew.has(time.by));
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

    pub fn have_history(&self) -> bool {
        self.bytes > self.by_name.len() * FIELD_BYTES
    }

    fn entry(&mut self, name: &[u8]) -> &mut Field {
        self.by_name.entry(name.into()).or_insert_with(|| {
            self.bytes += FIELD_BYTES;
            Field::default()
        })
    }

    /// Tells the fields what an effect on the key does to them. `stale` gets those that need a replay.
    pub fn log(&mut self, change: Change<'_>, author: Author<'_>, period: u64, mut stale: impl FnMut(&[u8])) {
        let (name, change) = match (change, change.element()) {
            (Change::FieldExpired(name), _) => (name, Change::Expired(Stamp(0))),
            (Change::ProlongField { element, expires, origins }, _) => {
                (element, Change::Prolong { expires, origins })
            }
            (_, Some((Kind::Hash, name))) if self.history(name).is_some() => (name, change),
            (_, Some((Kind::Hash, _))) => return,
            (Change::Set { .. } | Change::Delete { .. } | Change::Expired(_), _) | (_, Some(_))
                if self.have_history() =>
            {
                for (element, field) in &mut self.by_name {
                    self.bytes += field.log(Change::Remove { kind: Kind::Hash, element }, author, period);
                    field.needs_replay.then(|| stale(element));
                }
                return;
            }
            _ => return,
        };
        let field = self.entry(name);
        let grown = field.log(change, author, period);
        field.needs_replay.then(|| stale(name));
        self.bytes += grown;
    }

    pub fn drop_until(&mut self, period: u64) {
        self.by_name.retain(|_, field| {
            History::drop_until(&mut field.history, period);
            field.history.is_some() || field.period > period
        });
        self.bytes = self.by_name.values().map(Field::bytes).sum();
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        out.list(&self.by_name, |out, (name, field)| {
            out.string(name);
            out.list(&field.times, |out, time| {
                time.by.write(out);
                out.time(time.at);
                out.list(&time.origins, |out, origins| origins.write(out));
            });
            out.number(field.period);
            out.list(&field.history, |out, history| history.write(out));
        });
    }

    pub fn read(from: &mut Reader<'_>, depth: usize) -> Option<Fields> {
        let time = |from: &mut Reader<'_>| {
            let time = Time::read(from)?;
            Some(Time { origins: from.option(VersionVector::read)?, ..time })
        };
        let by_name: BTreeMap<Name, Field> = from.list(|from| {
            let (name, times, period) = (from.string()?, from.list(time)?, from.number()?);
            let history = from.option(|from| History::read(from, depth))?.map(Arc::new);
            Some((name.into(), Field { times, period, history, needs_replay: false }))
        })?;
        Some(Fields { bytes: by_name.values().map(Field::bytes).sum(), by_name })
    }
}

impl KeyVersions {
    /// Before a field expires. `shown` has no content if the key shows another kind.
    pub fn begin_field_history(&mut self, key: Key<'_>, name: &[u8], mut shown: OneField) {
        let field = self.fields.entry(name);
        if field.history.is_some() {
            return;
        }
        let (mut versions, mut seen) = (KeyVersions::default(), VersionVector::default());
        versions.times.clone_from(&field.times);
        field.times.iter().for_each(|time| seen.raise(time.by.writer, time.by.number));
        if let Some(mut element) = self.elements.get(&(Kind::Hash, name.into())).cloned() {
            element.values.iter().for_each(|value| seen.raise(value.version.writer, value.version.number));
            if shown.content.is_none() {
                element.show(&mut Stored { store: &mut shown, key, kind: Kind::Hash, name });
            }
            versions.elements.insert((Kind::Hash, name.into()), element);
        }
        let history = History::after(Checkpoint { value: Some(shown.save(key)), versions, seen });
        let bytes = field.history.insert(Arc::new(history)).bytes;
        self.fields.bytes += bytes;
    }
}

impl<S: Store> Merge<'_, S> {
    /// Before the change merges.
    pub fn log_in_fields(&mut self, change: Change<'_>) {
        let key = self.key;
        if let Change::FieldExpired(name) = change {
            let is_shown = self.store.head(key).is_some_and(|(shown, _)| shown == Kind::Hash);
            let content = is_shown.then(|| self.store.get(key, name)).flatten();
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

    /// Replays the field if it needs that, and shows the result. Returns how many steps it took.
    pub fn replay_field(&mut self, name: &[u8]) -> Option<usize> {
        let field = self.versions.fields.by_name.get_mut(&name.into()).filter(|it| it.needs_replay)?;
        let (key, place, mut result) = (self.key, (Kind::Hash, Name::from(name)), OneField::default());
        let history = Arc::make_mut(field.history.as_mut()?);
        let (mut versions, steps) = history.replay((key, Scope::Field), &mut result, self.period);
        (field.times, field.needs_replay) = (versions.times, false);
        let (element, is_incomplete) =
            (versions.elements.remove(&place), result.is_incomplete || self.store.may_lack(key));
        let head = self.hold_time();
        if !self.versions.has_other_kind(Kind::Hash) && head.is_none_or(|(shown, _)| shown == Kind::Hash) {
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
            self.take_out_sparing(|_| true);
            self.versions.elements.remove(&place);
            if let Some(mut element) = element.filter(|it| !it.values.is_empty()) {
                element.hold(|| result.content);
                element.hide();
                element.period = self.period;
                self.versions.elements.insert(place, element);
            }
            self.put_back();
        }
        self.show_time();
        if is_incomplete {
            self.store.evict(key);
        }
        Some(steps)
    }
}
