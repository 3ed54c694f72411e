//! How a change merges into the versions of one key and into the store ([`Merge`]). `key` defines the terms.
//!
//! Every author has seen what the store has without a version. So an effect may replace or remove that
//! without a further look.
//!
//! # The normal course of a merge
//!
//! 1. The histories of hash fields and the generations of the key learn of the change, if there are any.
//! 2. The key's time is held, in case the key is missing for a moment.
//! 3. The change removes what its author had seen, and adds its own value, step, edit or time.
//! 4. The store gets the element's new content, and the latest of the times.

use super::contests::Contests;
use super::edits::Stored;
use super::element::{Element, Value};
use super::generations::Event;
use super::key::{KeyVersions, parts_of_set};
use super::kinds::KindSummary;
use super::name::Name;
use super::places::Mark;
use super::survivors::Survivors;
use super::times::Time;
use super::{Author, Unordered};
use crate::effect::{Change, Kind, Merging, Step};
use crate::store::{Content, Key, Store};
use crate::version_vector::Version;

/// The cost of taking an element out of the store and putting it back, in the units of
/// [`super::Versions::ordering_steps`].
pub(super) const STEPS_PER_REBUILT_ELEMENT: usize = 4;

/// A key, with its versions and its store, while a change of a batch merges into it.
pub(super) struct Merge<'a, S> {
    pub key: Key<'a>,
    pub versions: &'a mut KeyVersions,
    pub store: &'a mut S,
    pub author: Author<'a>,
    /// The current period, which the versions that this merge touches get.
    pub period: u64,
    /// See [`super::Versions::conflicts`].
    pub conflicts: &'a mut u64,
    /// Receives the work that waits for the end of the record.
    pub unordered: &'a mut Unordered,
    /// Receives the contests that the merge opens. `None` unless generations are noted.
    pub contests: Option<&'a mut Contests>,
}

impl<S: Store> Merge<'_, S> {
    /// Merges a change into the versions and the store.
    pub fn apply(&mut self, change: Change<'_>) {
        self.apply_as(change, Event::of(change));
    }

    /// Merges a change that does `event` to the generations of the key.
    pub fn apply_as(&mut self, change: Change<'_>, event: Option<Event>) {
        if change.is_about_field_expiry() || !self.versions.fields.is_empty() {
            self.log_in_fields(change);
        }
        // A change that takes only some generations or values merges like a plain one whose author had seen
        // only those.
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

    /// Merges a change that removes all that its author had seen, and opens the contests that it causes.
    fn apply_plain(&mut self, change: Change<'_>, event: Option<Event>) {
        if let Some(event) = event {
            self.track(event);
        }
        self.apply_to_key(change);
        if let Change::Put { kind: Kind::Hash, element, .. } | Change::ProlongField { element, .. } = change {
            self.track_field(element);
        }
    }

    /// Tells the generations of the key about a change that is about to merge, and opens a contest if they
    /// ask for one.
    pub fn track(&mut self, event: Event) {
        let Some(contests) = &mut self.contests else { return };
        let shown_time = || self.store.head(self.key).map(|(_, time)| time);
        if self.versions.track_generations(event, self.author, self.period, shown_time) {
            contests.insert((self.key.db, self.key.name.into(), None), self.author.version);
        }
    }

    /// Opens a contest for a field that has got a value or a time, if the author had not seen another value
    /// of that field.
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

    /// Merges a change into the values and times of the key, without regard to histories and generations.
    fn apply_to_key(&mut self, change: Change<'_>) {
        self.versions.count_held(change);
        if self.defer(change) {
            return self.show_time();
        }
        self.versions.update_survivors(change);
        let head = self.hold_time();
        if change.is_birth() {
            self.versions.births.add(self.author, &self.versions.times, self.period);
        } else if matches!(change, Change::Prolong { is_bound: true, .. }) {
            self.versions.births.note_prolongation(self.author);
        }
        match change {
            Change::Set { bytes, expires, .. } => {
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
            Change::Expire(_) | Change::Prolong { .. } | Change::Begin { .. } => {
                self.remove_seen_times();
                self.versions.times.reserve_exact(1);
                self.versions.times.extend(Time::of(change, self.author.version));
            }
            Change::Expired(_) => return self.apply_to_key(Change::DELETE),
            Change::FieldExpired(element) => {
                return self.apply_to_key(Change::Remove { kind: Kind::Hash, element });
            }
            Change::DropExpiry => self.remove_seen_times_and_births(change),
            Change::Unite { .. } => {
                // A union replaces no time. It lies beside them, and only cancels expiries.
                self.versions.times.extend(Time::of(change, self.author.version));
                self.versions.times_period = self.period;
            }
            // These changes alter no value and no time of the key. The first three matter to its histories.
            Change::ProlongField { .. }
            | Change::IfMissing { .. }
            | Change::ExpiryCancelled { .. }
            | Change::SeenDeadline(_)
            | Change::WithinSite(_) => {}
            Change::GenerationExpired { .. }
            | Change::FieldValuesExpired { .. }
            | Change::ValuesRemoved { .. } => unreachable!("the caller has narrowed the author"),
            Change::Delete { .. } | Change::Flush => {
                self.remove_seen_times_and_births(change);
                self.delete(head.map(|(kind, _)| kind));
            }
        }
        self.show_time();
    }

    /// Does the work that has waited for the end of the record: settles a deferred kind, replays fields,
    /// unites HyperLogLogs, and gives late edits their places. Returns how many steps that took.
    pub fn put_in_order(&mut self) -> usize {
        let key = self.key;
        let mut steps = 0;
        // No entry of this key sorts before the string without a name.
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

    /// Removes the values that the author had seen. `shown` is the kind that the store has.
    fn delete(&mut self, shown: Option<Kind>) {
        // If the author has seen no survivor of the last delete, only the elements put since then can go.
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
        // What is left of a collection is cached for the next delete.
        let first_kind = self.versions.elements.keys().next().map(|(kind, _)| *kind);
        if let Some(kind @ (Kind::Hash | Kind::Set | Kind::SortedSet | Kind::List)) = first_kind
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

    /// Merges a change of one element into a key that has values of another kind. The change also removes
    /// what its author had seen of those. The key is rebuilt unless the summary shows that the author had
    /// seen none of them, and that the shown kind stays.
    fn change_among_kinds(&mut self, kind: Kind, name: &[u8], change: Change<'_>) {
        let is_edit = matches!(change, Change::Edit { .. });
        let may_use_summary = is_edit || self.versions.has_several_kinds();
        let summary = self.versions.summary.take();
        let summary =
            summary.filter(|it| may_use_summary && !it.may_know_other_kinds(kind, self.author.knew));
        if summary.is_none() {
            self.take_out(Some(kind));
            // No other kind is left, so the step merges in the store as for any key of one kind.
            if matches!(change, Change::Step { .. }) && !self.versions.has_other_kind(kind) {
                self.put_back();
                return self.change_element(kind, name, change, true);
            }
        }
        // An edit neither adds nor removes a value, so it cannot change the kind that is shown.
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
        // More edits of values that are gone may follow, such as the times of a thousand fields after the
        // hash has become a set. Each would rebuild the key, unless a summary shows that its author had seen
        // nothing of the set.
        self.put_back_summarizing(is_edit);
    }

    /// Shows the change of one element of a key with several kinds, and updates the summary. Returns false,
    /// and does nothing, if the key may have to show another kind now, or has only one left.
    fn show_element(&mut self, mut summary: Box<KindSummary>, kind: Kind, name: &[u8]) -> bool {
        let newest = summary.newest.0;
        let shown = summary.newest.1;
        let element = self.versions.elements.get(&(kind, name.into()));
        let main = element.and_then(Element::main).map(|value| value.version);
        // The shown kind can change in two ways: it loses the newest value, or another kind gets a newer one.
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
        // The versions of several kinds go together, when the last change of any is stable. So renewing the
        // period of one element keeps them all.
        let witness = self.versions.elements.get_mut(&(shown, summary.newest.2.clone()));
        witness.expect("the newest value is there").period = self.period;
        self.versions.summary = Some(summary);
        true
    }

    /// Copies a stable time from the store into the versions, until [`Merge::show_time`] finds the key in the
    /// store. Returns the kind and the time that the store shows.
    ///
    /// The store forgets the time with the last element of the key, which may be missing only at this site:
    ///
    /// 1. A set `{a, b}` has a stable time. Concurrently, fra removes `a`, nyc removes `b`, and sgp adds `c`.
    /// 2. fra merges nyc's removal first, so its key goes. Then `c` arrives.
    /// 3. Without the copy, `{c}` would never expire at fra, while it keeps its time at sgp.
    pub fn hold_time(&mut self) -> Option<(Kind, Option<u64>)> {
        let head = self.store.head(self.key);
        if let Some((_, time @ Some(_))) = head
            && self.versions.shown_times().next().is_none()
        {
            self.versions.times.push(Time::plain(Version::STABLE, time));
        }
        head
    }

    /// Removes the times that the author had seen, as a put removes values.
    fn remove_seen_times(&mut self) {
        self.versions.times.retain(|time| !self.author.knew.has(time.by));
        self.versions.times_period = self.period;
    }

    /// Removes what an author who has ended the key by `change` had seen of it, apart from its values.
    pub fn remove_seen_times_and_births(&mut self, change: Change<'_>) {
        self.remove_seen_times();
        // A key that is only sent whole keeps its births. The time of its predecessor would otherwise count again.
        if change != Change::DELETE_TO_REWRITE {
            self.versions.births.remove_seen(self.author.knew);
        }
    }

    /// Gives the key in the store the latest of its concurrent times. That time does not count if it had
    /// passed when another site began the key:
    ///
    /// 1. During a partition, fra creates a key with a short time, which passes.
    /// 2. nyc then creates a key of that name with HSET, which gives no time.
    /// 3. The sites merge. If fra's time counted, nyc's key would expire at once.
    pub fn show_time(&mut self) {
        let Some((_, shown)) = self.store.head(self.key) else {
            // The key is missing. Its times wait for an element that is concurrent with this change.
            self.versions.times_period = self.period;
            return;
        };
        let times = self.versions.shown_times().map(|time| time.at);
        let latest = times.max_by_key(|time| time.unwrap_or(u64::MAX)).flatten();
        let latest = latest.filter(|time| self.versions.beginnings().all(|by| by.unix_ms < *time));
        if latest != shown {
            self.store.set_expiry(self.key, latest);
        }
        // The store has the key, so the copy that `hold_time` has made is needed no more.
        self.versions.times.retain(|time| time.by != Version::STABLE);
    }

    /// Removes the values that the author had seen, unless they are of the kind `spared`, and deletes the key
    /// from the store. The remaining values hold their content, for [`Merge::put_back`].
    pub fn take_out(&mut self, spared: Option<Kind>) {
        self.take_out_sparing(|kind| Some(kind) == spared);
    }

    /// Does what [`Merge::take_out`] does, for any number of spared kinds.
    pub fn take_out_sparing(&mut self, is_spared: impl Fn(Kind) -> bool) {
        self.versions.summary = None;
        self.versions.survivors = None;
        // The values that remain get the current period, and so keep their versions until this removal is
        // stable too:
        //
        // 1. fra sets `x` to 100, while nyc begins it as a counter.
        // 2. fra deletes its value before it sees the counter. All sites get both values, but sgp lacks the
        //    delete.
        // 3. sgp increments fra's value. The increment has to go with that value at every site.
        // 4. If nyc had dropped the version of its counter, it would take the counter for the value that sgp
        //    meant, and add to it.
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

    /// Puts the elements of the kind of the newest value into the store, from which the key was taken out.
    pub fn put_back(&mut self) {
        self.put_back_summarizing(false);
    }

    /// Puts the key back, and gives it a summary if it has several kinds. With `always`, it gets one in any
    /// case.
    fn put_back_summarizing(&mut self, always: bool) {
        let elements = &mut self.versions.elements;
        let mains = elements.iter().filter_map(|((kind, name), it)| Some((it.main()?.version, *kind, name)));
        let Some((version, newest, name)) = mains.max() else { return };
        let mut summary = KindSummary::new((version, newest, name.clone()));
        for ((_, name), element) in elements.iter_mut().filter(|((kind, _), _)| *kind == newest) {
            element.show(&mut Stored { store: self.store, key: self.key, kind: newest, name });
        }
        if always || self.versions.has_several_kinds() {
            for ((kind, _), element) in self.versions.elements.iter() {
                element.values.iter().for_each(|value| summary.add_value(*kind, value.version));
            }
            self.versions.summary = Some(Box::new(summary));
        }
    }

    /// Merges a put, a removal, a step or an edit into one element. With `is_shown`, the store gets the
    /// result. Otherwise only the versions change, because the key is taken out or shows another kind.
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
                // A single value leaves its content to the store, unless edits may have to be applied to it
                // again.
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

    /// Merges a step that counts on the value with the version `on`. Returns true if the content has to be
    /// put together anew from the values. Where it can, the step changes the store directly, so that a long
    /// string is not copied for one bit.
    ///
    /// A step goes with its value:
    ///
    /// 1. `n` is 10. fra resets it with `SET n 0`, while nyc runs `INCR n`.
    /// 2. At nyc, fra's SET removes the 10 together with the increment.
    /// 3. If fra added the increment to the value that it shows, it would have 1, and nyc 0.
    fn step(
        &mut self,
        element: &mut Element,
        (kind, name): (Kind, &[u8]),
        (on, step): (Version, Step),
        is_shown: bool,
    ) -> bool {
        if element.edits.is_some() {
            // The author had dropped the versions of these values, and so made one content of them and the
            // edits that it had seen. This site does the same, and the step comes after those edits.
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
            // A void step changes nothing. A step that counts may do something else to the shown content than
            // to its own value, for example if that value is hidden.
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

    /// Merges a put or a removal into the versions of an element. The caller updates the store.
    fn replace(&mut self, element: &mut Element, name: &[u8], change: Change<'_>) {
        // The orphans have to be found first, because the edits that have added them go with the old value.
        let creates = matches!(change, Change::Put { merging: Merging::First, .. });
        let orphans = if creates { element.orphans_after_creation(Some(self.author.knew)) } else { None };
        element.remove_seen(self.author);
        element.keep_orphans(orphans);
        element.period = self.period;
        if let Change::Put { bytes, expires, merging, .. } = change {
            // A concurrent value that remains is about to lose its place in the store.
            element.hold(|| self.store.get(self.key, name));
            let content = Some(Box::new(Content { bytes: bytes.to_vec(), expires }));
            let is_rival = |other: &Value| other.merging == Merging::Newest && other.content != content;
            *self.conflicts += u64::from(element.values.iter().any(is_rival));
            // Nearly every element has one value, and a plain push would make room for four.
            element.values.reserve_exact(1);
            element.values.push(Value { version: self.author.version, merging, content });
        }
    }
}
