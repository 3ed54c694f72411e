//! How a change merges into one key.
//!
//! What the store has without a version, every author has seen. A key shows one kind, that of its newest value. While
//! it has values of several kinds, all of them have versions and hold their content.

use std::collections::BTreeMap;
use std::sync::Arc;

use squall_base::allocation::{box_bytes, btree_bytes};

use super::contests::Contests;
use super::edits::{EDIT_BYTES, Edits, Stored};
use super::element::{Element, Value};
use super::fields::Fields;
use super::generations::{Event, Generations};
use super::history::History;
use super::kinds::KindSummary;
use super::name::Name;
use super::places::Mark;
use super::survivors::Survivors;
use super::times::{BEGUN, Time};
use super::{Author, Unordered};
use crate::codec::{Put, Reader};
use crate::effect::{Change, Kind, Merging, Step};
use crate::store::{Content, Key, Store};
use crate::version_vector::{Version, VersionVector};

/// Unpacking more elements for each write would take too long.
const PLAIN_ELEMENTS_MAX: usize = 8;
/// Added to the kind of a stored element that has edits.
const HAS_EDITS: u8 = 64;
/// Added to the stored number of times if their origins and the histories follow.
const HAS_ORIGINS: u64 = 1 << 13;
/// Added to that number if the generations follow.
const HAS_GENERATIONS: u64 = 1 << 14;
/// Taking an element out of the store and putting it back, in [`super::Versions::ordering_steps`].
pub(super) const STEPS_PER_REBUILT_ELEMENT: usize = 4;

#[derive(Clone, Debug, Default)]
pub(super) struct KeyVersions {
    pub elements: BTreeMap<(Kind, Name), Element>,
    /// Concurrent expiry times. They outlast the key, since an element may be on its way.
    pub times: Vec<Time>,
    times_period: u64,
    /// About what the contents of its values take, and what its edits take.
    pub held_bytes: usize,
    pub edit_bytes: usize,
    /// Only while there are several kinds, or while edits of a kind that is gone arrive, and not always then.
    pub summary: Option<Box<KindSummary>>,
    pub survivors: Option<Box<Survivors>>,
    /// While it has a tentative expiry.
    pub history: Option<Arc<History>>,
    pub fields: Fields,
    /// While its values may belong to different generations.
    pub generations: Option<Box<Generations>>,
}

impl KeyVersions {
    /// The versions of a key of which only a history is left.
    pub fn of_history(history: History) -> KeyVersions {
        KeyVersions { history: Some(Arc::new(history)), ..KeyVersions::default() }
    }

    pub fn is_empty(&self) -> bool {
        self.elements.is_empty()
            && self.times.is_empty()
            && !self.follows_expiries()
            && self.generations.is_none()
    }

    /// Whether its effects have to be logged.
    #[inline]
    pub fn follows_expiries(&self) -> bool {
        self.history.is_some() || !self.fields.is_empty()
    }

    #[inline]
    pub fn heap_bytes(&self) -> usize {
        let elements = self.elements.len();
        btree_bytes::<(Kind, Name), Element>(elements)
            + elements * box_bytes::<Value>()
            + self.held_bytes
            + self.generations.as_ref().map_or(0, |generations| generations.memory_bytes())
            + self.unbounded_bytes()
    }

    /// What grows with the number of writes.
    #[inline]
    pub fn unbounded_bytes(&self) -> usize {
        self.edit_bytes + self.fields.bytes + self.history.as_ref().map_or(0, |history| history.bytes)
    }

    pub fn has_several_kinds(&self) -> bool {
        let mut kinds = self.elements.keys().map(|(kind, _)| *kind);
        kinds.next().zip(kinds.next_back()).is_some_and(|(first, last)| first != last)
    }

    pub fn has_other_kind(&self, kind: Kind) -> bool {
        self.has_several_kinds() || self.elements.keys().next().is_some_and(|first| first.0 != kind)
    }

    /// Whether it is small, and the store has the content of each of its values.
    pub fn is_plain(&self) -> bool {
        let is_stored = |element: &Element| matches!(element.values[..], [Value { content: None, .. }]);
        self.elements.len() <= PLAIN_ELEMENTS_MAX
            && self.elements.values().all(is_stored)
            && self.has_single_values()
    }

    /// Whether it has neither concurrent values, nor edits, nor a history, nor generations.
    pub fn has_single_values(&self) -> bool {
        let is_single = |element: &Element| element.values.len() == 1 && element.edits.is_none();
        !self.follows_expiries()
            && self.generations.is_none()
            && !self.has_several_kinds()
            && self.elements.values().all(is_single)
    }

    pub fn beginnings(&self) -> impl Iterator<Item = Version> {
        self.times.iter().filter(|time| time.at == BEGUN).map(|time| time.by)
    }

    /// The times of which the key shows the latest.
    pub fn shown_times(&self) -> impl Iterator<Item = &Time> {
        self.times.iter().filter(|time| !time.is_union)
    }

    pub fn deferred(&self) -> Option<&Survivors> {
        self.survivors.as_deref().filter(|survivors| survivors.are_deferred)
    }

    fn update_survivors(&mut self, change: Change<'_>) {
        let Some(survivors) = &mut self.survivors else { return };
        let Some((kind, name)) = change.element() else { return };
        survivors.paused_in = None;
        if kind != survivors.kind || survivors.put_since.len() > self.elements.len() {
            self.survivors = None;
        } else if matches!(change, Change::Put { .. }) {
            survivors.put_since.insert(name.into());
        }
    }

    fn count_held(&mut self, change: Change<'_>) {
        match change {
            Change::Put { kind: Kind::Whole, bytes, .. } => {
                self.held_bytes = bytes.len();
                self.edit_bytes = 0;
            }
            Change::Edit { edit, .. } => self.edit_bytes += edit.len() + EDIT_BYTES,
            _ => {}
        }
    }

    /// Counts what its contents and edits take.
    pub fn count_bytes(&mut self) {
        let contents = self.elements.values().flat_map(|it| &it.values).filter_map(|it| it.content.as_ref());
        self.held_bytes = contents.map(|content| content.bytes.len()).sum();
        self.edit_bytes = self.elements.values().flat_map(|it| &it.edits).map(|it| it.memory_bytes()).sum();
    }

    /// The first period whose end drops something.
    pub fn oldest_period(&self) -> u64 {
        let of_times = (!self.times.is_empty()).then_some(self.times_period);
        self.elements.values().map(|element| element.period).chain(of_times).min().unwrap_or(0)
    }

    /// Tells the generations of a change of this site, which has `seen` all of them.
    pub fn note_in_generations(&mut self, change: Change<'_>, version: Version, seen: &VersionVector) {
        let Some(generations) = &mut self.generations else { return };
        match Event::of(change) {
            Some(Event::Writes) => generations.add_own_write(version, seen),
            Some(Event::Begins | Event::Deletes | Event::Expires) => self.generations = None,
            Some(Event::Unites) | None => {}
        }
    }

    /// A change of this site, which has seen everything here. The store shows it already.
    pub fn note(&mut self, change: Change<'_>, version: Version, period: u64) {
        self.summary = None;
        self.count_held(change);
        self.update_survivors(change);
        if let Some((kind, _)) = change.element()
            && self.has_other_kind(kind)
        {
            self.elements.retain(|(other, _), _| *other == kind);
        }
        match change {
            Change::Set { bytes, expires } => {
                parts_of_set(bytes, expires).into_iter().for_each(|part| self.note(part, version, period));
            }
            Change::Put { kind, element: name, bytes, merging, .. } => {
                let mut element = Element::of(version, merging, period);
                // Once this site has edited it, the store has the first content no more.
                element.hold(|| if kind == Kind::Whole { Some(Content::of(bytes)) } else { None });
                if merging == Merging::First
                    && let Some(old) = self.elements.get_mut(&(kind, name.into()))
                {
                    element.keep_orphans(old.orphans_after_creation(None));
                }
                self.elements.insert((kind, name.into()), element);
            }
            Change::Edit { kind, element, stamp, edit } => {
                let element = self.elements.entry((kind, element.into())).or_default();
                element.note_edit(edit, Mark { stamp, version, period });
            }
            Change::Step { kind, element, on, step } => {
                if let Some(element) = self.elements.get_mut(&(kind, element.into())) {
                    element.take_step(on, step);
                }
            }
            Change::Remove { kind, element } => drop(self.elements.remove(&(kind, element.into()))),
            Change::Expire(_) | Change::Prolong { .. } | Change::Begin => {
                self.times = Vec::from_iter(Time::of(change, version));
                self.times_period = period;
            }
            Change::DropExpiry => self.times.clear(),
            Change::FieldExpired(element) => {
                self.note(Change::Remove { kind: Kind::Hash, element }, version, period)
            }
            Change::ProlongField { .. }
            | Change::IfMissing { .. }
            | Change::ExpiryCancelled { .. }
            | Change::WithinSite(_) => {}
            Change::GenerationExpired { .. }
            | Change::FieldValuesExpired { .. }
            | Change::FieldValuesRemoved { .. }
            | Change::Unite { .. } => {
                unreachable!("a primary merges its resolutions like the effects of others")
            }
            Change::Delete { .. } | Change::Expired(_) | Change::Flush => {
                *self = KeyVersions {
                    history: self.history.take(),
                    fields: std::mem::take(&mut self.fields),
                    ..KeyVersions::default()
                }
            }
        }
    }

    /// Drops the versions of the periods up to `period`, unless it has a history or generations. What is not
    /// shown goes with them.
    pub fn drop_until(&mut self, period: u64) {
        if self.history.is_some() || self.generations.is_some() {
            return;
        }
        if !self.has_several_kinds() || self.elements.values().all(|element| element.period <= period) {
            self.elements.retain(|_, element| element.drop_until(period));
            self.summary = None;
            self.survivors.take_if(|it| it.paused_in.is_none_or(|paused| paused <= period));
        }
        if self.times_period <= period {
            self.times.clear();
        }
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        out.list(&self.elements, |out, ((kind, name), element)| {
            out.push(*kind as u8 + element.edits.as_ref().map_or(0, |_| HAS_EDITS));
            out.string(name);
            element.write(out);
            element.edits.iter().for_each(|edits| edits.write(out));
        });
        let has_origins = self.follows_expiries() || self.times.iter().any(|time| time.origins.is_some());
        let origins_flag = if has_origins { HAS_ORIGINS } else { 0 };
        let generations_flag = if self.generations.is_some() { HAS_GENERATIONS } else { 0 };
        out.number(self.times.len() as u64 + origins_flag + generations_flag);
        for time in &self.times {
            time.by.write(out);
            out.time(time.at);
        }
        out.number(self.times_period);
        if has_origins {
            self.times.iter().for_each(|time| time.write_origins(out));
            out.list(&self.history, |out, history| history.write(out));
            self.fields.write(out);
        }
        if let Some(generations) = &self.generations {
            generations.write(out);
        }
    }

    /// `depth` counts the checkpoints around it.
    pub fn read(from: &mut Reader<'_>, depth: usize) -> Option<KeyVersions> {
        let element = |from: &mut Reader<'_>| {
            let kind = *from.0.split_off_first()?;
            let name = from.string()?;
            let mut element = Element::read(from)?;
            if kind & HAS_EDITS != 0 {
                element.edits = Some(Box::new(Edits::read(from)?));
            }
            Some(((Kind::numbered(usize::from(kind & !HAS_EDITS))?, name.into()), element))
        };
        let elements = from.list(element)?;
        let count = from.number()?;
        let times =
            (0..count & !(HAS_ORIGINS | HAS_GENERATIONS)).map(|_| Time::read(from)).collect::<Option<_>>()?;
        let mut versions =
            KeyVersions { elements, times, times_period: from.number()?, ..KeyVersions::default() };
        if count & HAS_ORIGINS != 0 {
            for time in &mut versions.times {
                time.read_origins(from)?;
            }
            versions.history = from.option(|from| History::read(from, depth))?.map(Arc::new);
            versions.fields = Fields::read(from, depth)?;
        }
        if count & HAS_GENERATIONS != 0 {
            versions.generations = Some(Box::new(Generations::read(from)?));
        }
        Some(versions)
    }
}

/// A key while a change of a batch merges into it.
pub(super) struct Merge<'a, S> {
    pub key: Key<'a>,
    pub versions: &'a mut KeyVersions,
    pub store: &'a mut S,
    pub author: Author<'a>,
    pub period: u64,
    pub conflicts: &'a mut u64,
    pub unordered: &'a mut Unordered,
    /// `None` unless generations are noted.
    pub contests: Option<&'a mut Contests>,
}

impl<S: Store> Merge<'_, S> {
    pub fn apply(&mut self, change: Change<'_>) {
        self.apply_as(change, Event::of(change));
    }

    /// Merges a change that does `event` to the generations of the key.
    pub fn apply_as(&mut self, change: Change<'_>, event: Option<Event>) {
        if change.is_about_field_expiry() || !self.versions.fields.is_empty() {
            self.log_in_fields(change);
        }
        let Some((plain, context)) = change.narrowed() else { return self.apply_plain(change, event) };
        let mut narrowed = Merge {
            key: self.key,
            versions: self.versions,
            store: self.store,
            author: Author { version: self.author.version, knew: &context },
            period: self.period,
            conflicts: self.conflicts,
            unordered: self.unordered,
            contests: self.contests.as_deref_mut(),
        };
        narrowed.apply_plain(plain, event);
    }

    fn apply_plain(&mut self, change: Change<'_>, event: Option<Event>) {
        if let Some(event) = event {
            self.track(event);
        }
        self.apply_to_key(change);
        if let Change::Put { kind: Kind::Hash, element, .. } | Change::ProlongField { element, .. } = change {
            self.track_field(element);
        }
    }

    /// Tells the generations of the key about a change that is about to merge.
    pub fn track(&mut self, event: Event) {
        let Some(contests) = &mut self.contests else { return };
        let shown_time = || self.store.head(self.key).map(|(_, time)| time);
        if self.versions.track_generations(event, self.author, self.period, shown_time) {
            contests.insert((self.key.db, self.key.name.into(), None), self.author.version);
        }
    }

    /// Opens a contest for a field that has got a value or a time, if its author had not seen another value of it.
    fn track_field(&mut self, field: &[u8]) {
        let Some(contests) = &mut self.contests else { return };
        let Some(element) = self.versions.elements.get_mut(&(Kind::Hash, field.into())) else { return };
        if element.is_known_to(self.author) {
            return;
        }
        // Any site may answer with an expiry of one value, which needs the versions of all.
        element.period = self.period;
        if self.versions.is_field_contested(field) {
            contests.insert((self.key.db, self.key.name.into(), Some(field.into())), self.author.version);
        }
    }

    fn apply_to_key(&mut self, change: Change<'_>) {
        self.versions.count_held(change);
        if self.defer(change) {
            return self.show_time();
        }
        self.versions.update_survivors(change);
        let head = self.hold_time();
        match change {
            Change::Set { bytes, expires } => {
                return parts_of_set(bytes, expires).into_iter().for_each(|part| self.apply_to_key(part));
            }
            Change::Put { kind, element, .. }
            | Change::Step { kind, element, .. }
            | Change::Edit { kind, element, .. }
            | Change::Remove { kind, element } => {
                if self.versions.has_other_kind(kind) || head.is_some_and(|(shown, _)| shown != kind) {
                    self.change_among_kinds(kind, element, change);
                    *self.conflicts += u64::from(self.versions.has_several_kinds());
                } else {
                    self.versions.summary = None;
                    self.change_element(kind, element, change, true);
                }
            }
            Change::Expire(_) | Change::Prolong { .. } | Change::Begin => {
                self.remove_seen_times();
                self.versions.times.extend(Time::of(change, self.author.version));
            }
            Change::Expired(_) => return self.apply_to_key(Change::DELETE),
            Change::FieldExpired(element) => {
                return self.apply_to_key(Change::Remove { kind: Kind::Hash, element });
            }
            Change::DropExpiry => self.remove_seen_times(),
            Change::Unite { .. } => {
                self.versions.times.extend(Time::of(change, self.author.version));
                self.versions.times_period = self.period;
            }
            Change::ProlongField { .. }
            | Change::IfMissing { .. }
            | Change::ExpiryCancelled { .. }
            | Change::WithinSite(_) => {}
            Change::GenerationExpired { .. }
            | Change::FieldValuesExpired { .. }
            | Change::FieldValuesRemoved { .. } => unreachable!("the caller has narrowed the author"),
            Change::Delete { .. } | Change::Flush => {
                self.remove_seen_times();
                self.delete(head.map(|(kind, _)| kind));
            }
        }
        self.show_time();
    }

    /// Gives the edits that have come late their places, unites HyperLogLogs, and replays fields. Returns how many steps
    /// that took.
    pub fn put_in_order(&mut self) -> usize {
        let key = self.key;
        let mut steps = 0;
        let first = (key.db, Name::from(key.name), (Kind::String, Name::from(&b""[..])));
        let is_of_key = |(db, name, _): &&(usize, Name, _)| Key { db: *db, name } == key;
        let mut places = Vec::new();
        while let Some(next) = self.unordered.range(&first..).next().map(|it| it.0).filter(is_of_key).cloned()
        {
            let is_ununited = self.unordered.remove(&next) == Some(true);
            places.push((next.2, is_ununited));
        }
        if !places.is_empty() && self.versions.deferred().is_some() {
            steps += self.versions.elements.len() * STEPS_PER_REBUILT_ELEMENT;
            self.pause_deferring();
        }
        steps += self.replay_fields(places.iter().map(|((_, name), _)| name));
        for (place, is_ununited) in places {
            let Some(element) = self.versions.elements.get_mut(&place) else { continue };
            let is_shown = self.store.head(key).is_some_and(|(shown, _)| shown == place.0);
            let stored = &mut Stored { store: self.store, key, kind: place.0, name: &place.1 };
            if is_ununited && is_shown && element.is_held() {
                element.show(stored);
            }
            steps += element.edits.as_mut().map_or(0, |edits| edits.put_in_order(stored));
        }
        steps
    }

    /// Removes what the author had seen.
    fn delete(&mut self, shown: Option<Kind>) {
        let cached = self.versions.survivors.take();
        if let Some(mut survivors) =
            cached.filter(|it| Some(it.kind) == shown && it.are_unknown_to(self.author.knew))
        {
            let kind = survivors.kind;
            for name in std::mem::take(&mut survivors.put_since) {
                self.change_element(kind, &name, Change::Remove { kind, element: &name }, true);
                self.versions.elements.get(&(kind, name)).into_iter().for_each(|it| survivors.add(it));
            }
            self.versions.survivors = Some(survivors);
            return;
        }
        let had_several_kinds = self.versions.has_several_kinds();
        if had_several_kinds && self.defer_delete(shown) {
            return;
        }
        self.take_out(None);
        self.put_back();
        if let Some(&(kind @ (Kind::Hash | Kind::Set | Kind::SortedSet | Kind::List), _)) =
            self.versions.elements.keys().next()
            && shown.is_some()
            && !self.versions.has_other_kind(kind)
        {
            let survivors = self.versions.survivors.insert(Box::new(Survivors::new(kind)));
            self.versions.elements.values().for_each(|element| survivors.add(element));
            if had_several_kinds {
                self.begin_deferring();
            }
        }
    }

    /// Takes the whole key out of the store and puts it back only if another kind may have to be shown.
    fn change_among_kinds(&mut self, kind: Kind, name: &[u8], change: Change<'_>) {
        let is_edit = matches!(change, Change::Edit { .. });
        let may_use_summary = is_edit || self.versions.has_several_kinds();
        let summary = self.versions.summary.take();
        let summary =
            summary.filter(|it| may_use_summary && !it.may_know_other_kinds(kind, self.author.knew));
        if summary.is_none() {
            self.take_out(Some(kind));
            if matches!(change, Change::Step { .. }) && !self.versions.has_other_kind(kind) {
                self.put_back();
                return self.change_element(kind, name, change, true);
            }
        }
        if is_edit && let Some(summary) = summary {
            self.change_element(kind, name, change, kind == summary.newest.1);
            self.versions.summary = Some(summary);
            return;
        }
        self.change_element(kind, name, change, false);
        if let Some(summary) = summary {
            if self.show_element(summary, kind, name) {
                return;
            }
            self.take_out(Some(kind));
        }
        // More edits of values that are gone may follow, such as the times of a thousand fields after the hash has become a
        // set. Each would rebuild the key, unless a summary shows that its author had seen nothing of the set.
        self.put_back_summarizing(is_edit);
    }

    /// Shows the change of one element. False, and nothing is done, unless the kind that is shown stays the same.
    fn show_element(&mut self, mut summary: Box<KindSummary>, kind: Kind, name: &[u8]) -> bool {
        let newest = summary.newest.0;
        let shown = summary.newest.1;
        let element = self.versions.elements.get(&(kind, name.into()));
        let main = element.and_then(Element::main).map(|value| value.version);
        let stays = if kind == shown {
            *summary.newest.2 != *name || main >= Some(newest)
        } else {
            main < Some(newest)
        };
        if !stays || !self.versions.has_several_kinds() {
            return false;
        }
        summary.add_value(kind, self.author.version);
        if kind == shown {
            match self.versions.elements.get_mut(&(kind, name.into())) {
                Some(element) => element.show(&mut Stored { store: self.store, key: self.key, kind, name }),
                None => self.store.remove(self.key, name),
            }
            if let Some(main) = main.filter(|main| *main > newest) {
                summary.newest = (main, kind, name.into());
            }
        }
        // The versions of several kinds go together, when the last change of any is stable.
        let witness = self.versions.elements.get_mut(&(shown, summary.newest.2.clone()));
        witness.expect("the newest value is there").period = self.period;
        self.versions.summary = Some(summary);
        true
    }

    /// Keeps a stable time until [`Merge::show_time`], in case the key goes. Returns its kind and time.
    pub fn hold_time(&mut self) -> Option<(Kind, Option<u64>)> {
        let head = self.store.head(self.key);
        if let Some((_, time @ Some(_))) = head
            && self.versions.shown_times().next().is_none()
        {
            self.versions.times.push(Time { by: Version::STABLE, at: time, origins: None, is_union: false });
        }
        head
    }

    pub fn remove_seen_times(&mut self) {
        self.versions.times.retain(|time| !self.author.knew.has(time.by));
        self.versions.times_period = self.period;
    }

    /// Of concurrent times the latest counts, unless it had passed when another site began the key.
    pub fn show_time(&mut self) {
        let Some((_, shown)) = self.store.head(self.key) else {
            self.versions.times_period = self.period;
            return;
        };
        let times = self.versions.shown_times().map(|time| time.at);
        let latest = times.max_by_key(|time| time.unwrap_or(u64::MAX)).flatten();
        let latest = latest.filter(|time| self.versions.beginnings().all(|by| by.unix_ms < *time));
        if latest != shown {
            self.store.set_expiry(self.key, latest);
        }
        self.versions.times.retain(|time| time.by != Version::STABLE);
    }

    /// Removes what the author had seen, unless it is of the kind `spared`, and takes the rest out of the store.
    pub fn take_out(&mut self, spared: Option<Kind>) {
        self.take_out_sparing(|kind| Some(kind) == spared);
    }

    pub fn take_out_sparing(&mut self, is_spared: impl Fn(Kind) -> bool) {
        self.versions.summary = None;
        self.versions.survivors = None;
        self.versions.elements.retain(|(kind, name), element| {
            if !is_spared(*kind) {
                element.remove_seen(self.author);
            }
            element.hold(|| self.store.get(self.key, name));
            element.period = self.period;
            element.hide();
            !element.values.is_empty()
        });
        self.store.delete(self.key);
    }

    /// Shows the elements of the kind of the newest value.
    pub fn put_back(&mut self) {
        self.put_back_summarizing(false);
    }

    /// With `always`, the key gets a summary even if it has only one kind.
    fn put_back_summarizing(&mut self, always: bool) {
        let elements = &mut self.versions.elements;
        let mains = elements.iter().filter_map(|((kind, name), it)| Some((it.main()?.version, *kind, name)));
        let Some((version, newest, name)) = mains.max() else { return };
        let mut summary = KindSummary::new((version, newest, name.clone()));
        for ((_, name), element) in elements.iter_mut().filter(|((kind, _), _)| *kind == newest) {
            element.show(&mut Stored { store: self.store, key: self.key, kind: newest, name });
        }
        if always || self.versions.has_several_kinds() {
            for ((kind, _), element) in &self.versions.elements {
                element.values.iter().for_each(|value| summary.add_value(*kind, value.version));
            }
            self.versions.summary = Some(Box::new(summary));
        }
    }

    /// `is_shown`: the store has the key, and has to show the result.
    pub fn change_element(&mut self, kind: Kind, name: &[u8], change: Change<'_>, is_shown: bool) {
        let place = (kind, Name::from(name));
        let mut element = self.versions.elements.remove(&place).unwrap_or_default();
        let is_outdated = match change {
            Change::Edit { stamp, edit, .. } => {
                let mark = Mark { stamp, version: self.author.version, period: self.period };
                let stored = &mut Stored { store: self.store, key: self.key, kind, name };
                *self.conflicts +=
                    u64::from(!element.merge_edit((edit, mark, self.author.knew), stored, is_shown));
                if element.edits.as_ref().is_some_and(|edits| !edits.is_in_order()) {
                    self.unordered.entry((self.key.db, self.key.name.into(), place.clone())).or_default();
                }
                false
            }
            Change::Step { on, step, .. } => self.step(&mut element, (kind, name), (on, step), is_shown),
            _ => {
                self.replace(&mut element, name, change);
                true
            }
        };
        if is_shown && is_outdated {
            match &mut element.values[..] {
                [] => self.store.remove(self.key, name),
                [only] if kind != Kind::Whole && element.edits.is_none() => {
                    only.content.take().inspect(|content| self.store.put(self.key, kind, name, content));
                }
                // Uniting takes far longer than a PFADD, so it is done once for all of a record.
                _ if matches!(change, Change::Put { merging: Merging::Sketch, .. })
                    && self.store.head(self.key).is_some() =>
                {
                    self.store.touch(self.key);
                    self.unordered.insert((self.key.db, self.key.name.into(), place.clone()), true);
                }
                _ => element.show(&mut Stored { store: self.store, key: self.key, kind, name }),
            }
        }
        if !element.is_empty() {
            self.versions.elements.insert(place, element);
        }
    }

    /// True if the element has to be shown anew. A long string is not put together anew for one bit.
    fn step(
        &mut self,
        element: &mut Element,
        (kind, name): (Kind, &[u8]),
        (on, step): (Version, Step),
        is_shown: bool,
    ) -> bool {
        if element.edits.is_some() {
            // Stable values are one with the edits that the author had seen, and the step comes after those.
            if is_shown && on == Version::STABLE && element.is_known_to(self.author) {
                element.drop_values();
                self.versions.survivors = None;
            }
            element.hold(|| self.store.get(self.key, name));
        }
        if !element.values.is_empty() {
            let on =
                if on == Version::STABLE { element.fold_seen(self.author, self.store) } else { Some(on) };
            let counts = on.is_some_and(|on| element.take_step(on, step));
            *self.conflicts += u64::from(!counts);
            if !counts || element.carrier_of(step) != on && !element.shows_bits_of(on, step) {
                return counts;
            }
        }
        if is_shown {
            element.merge_step(
                step,
                self.author.knew,
                &mut Stored { store: self.store, key: self.key, kind, name },
            );
        }
        false
    }

    /// A put or a removal.
    fn replace(&mut self, element: &mut Element, name: &[u8], change: Change<'_>) {
        let creates = matches!(change, Change::Put { merging: Merging::First, .. });
        let orphans = if creates { element.orphans_after_creation(Some(self.author.knew)) } else { None };
        element.remove_seen(self.author);
        element.keep_orphans(orphans);
        element.period = self.period;
        if let Change::Put { bytes, expires, merging, .. } = change {
            element.hold(|| self.store.get(self.key, name));
            let content = Some(Box::new(Content { bytes: bytes.to_vec(), expires }));
            let is_rival = |other: &Value| other.merging == Merging::Newest && other.content != content;
            *self.conflicts += u64::from(element.values.iter().any(is_rival));
            element.values.reserve_exact(1);
            element.values.push(Value { version: self.author.version, merging, content });
        }
    }
}

fn parts_of_set(bytes: &[u8], expires: Option<u64>) -> [Change<'_>; 2] {
    let put =
        Change::Put { kind: Kind::String, element: b"", bytes, expires: None, merging: Merging::Newest };
    [put, Change::Expire(expires)]
}
