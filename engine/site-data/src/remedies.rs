//! Finds the effects that do to a rewrite what a late write would have done to the old value.

use std::sync::Arc;

use squall_dataset::Dataset;
use squall_site::{
    Change, Content, Edit, Effect, Effects, Element, Key, Kind, Merging, Name, Number, Operation, Patch,
    SlotRange, Step, Store, Value, Version, VersionVector,
};

use crate::elements::{content_of, kind_of};
use crate::folded_counters::{Carry, Folded, step_of};
use crate::keys::Keys;
use crate::late_writes::{LateWrite, Occasion, Source};
use crate::origins::{Origin, Origins, Part, Place};
use crate::records::merging_caller;
use crate::rewrite_notes::Note;
use crate::rewrites::{Rewrite, RewrittenKey};
use crate::site::{BesideKeys, Shared, is_in};

/// What a batch does for one late write.
#[derive(Default)]
pub(crate) struct Plan {
    effects: Vec<u8>,
    pub notes: Vec<Note>,
    /// The rewrites whose histories an edit has to pass before [`Plan::add_edit`].
    pub passed: Vec<Version>,
    /// If the batch is a rewrite itself: the delete that it undoes, and its time.
    pub rewrites: Option<(Version, u64)>,
    pub is_lost: bool,
    /// What is lost in place of the write: the counters that it hides.
    pub lost_step: Option<Step>,
}

/// What brings a late write into one element.
enum Remedy {
    Step(Step, Vec<Note>),
    /// An edit in place of a step.
    Increment(Operation<'static>),
    /// See [`Plan::passed`].
    Edit(Vec<Version>),
    Remove,
    /// A rewrite of this element alone, with this time.
    Value(Content, Merging, Origins, u64),
    /// It is decided when the rewrite is stable.
    Wait,
    Lost,
}

/// An element that shows a value of this site's rewrite, and a write that had not seen that.
struct Meeting<'a> {
    data: &'a Dataset,
    own: &'a Shared,
    late: &'a LateWrite,
    occasion: Occasion,
    rewritten: &'a RewrittenKey,
    place: Place<'a>,
    element: &'a Element,
    rewrite: &'a Rewrite,
    again: &'a Value,
    /// See [`RewrittenKey::was_shown_to`].
    had_origin: Option<bool>,
}

/// `None` if the write has to wait.
pub(crate) fn plan_for(data: &Dataset, own: &Shared, late: &LateWrite, occasion: Occasion) -> Option<Plan> {
    let (effect @ Effect { key, change }, mut plan) = (late.effect(), Plan::default());
    if key.db >= data.keyspace.databases() || !is_in(data, own.beside.slots, key) {
        return Some(plan);
    }
    let (rewritten, places) = (own.beside.rewrites.get(key)?, places_of(own, effect));
    let shown = data.keyspace.db(key.db).lookup(key.name).map(kind_of);
    let unseen = |value: &Value| {
        rewritten.rewrites.get(&value.version).filter(|it| own.has_made(it) && !late.knew().has(it.version))
    };
    let mut removals = 0;
    for place in places.iter().map(|(kind, name)| (*kind, &name[..])) {
        let is_erased =
            late.is_erased && late.source == Source::Client && shown.is_none_or(|it| it == place.0);
        if is_erased && plan.put_again((data, own), late, part_of(change, place)).is_some() {
            return Some(if occasion == Occasion::Loss {
                Plan { is_lost: true, ..Plan::default() }
            } else {
                plan
            });
        }
        let add = |element: &Element| {
            let found = element.shown_values().filter_map(|value| Some((value, unseen(value)?)));
            let found = found.max_by_key(|(value, _)| value.version);
            let Some((again, rewrite)) = found.filter(|_| shown.is_none_or(|shown| shown == place.0)) else {
                // A key that has lost to a newer one comes back if that is deleted in time.
                let is_hidden = found.is_some()
                    || place.1.is_empty() && element.values.iter().any(|it| unseen(it).is_some());
                let rewrites =
                    element.values.iter().filter(|it| rewritten.rewrites.contains_key(&it.version));
                let newest =
                    rewrites.max_by_key(|it| it.version).filter(|it| found.is_none() && unseen(it).is_some());
                let carry = newest.and_then(|hidden| rewritten.carry((element, hidden), place, late));
                let waits = (is_hidden || carry.is_some()) && occasion == Occasion::Arrival;
                let is_able = occasion != Occasion::Loss && late.is_exact && !late.is_in_doubt;
                match carry.filter(|_| shown == Some(place.0)) {
                    Some(Carry::Step(step)) if is_able => {
                        plan.push(Change::Step { kind: place.0, element: place.1, on: late.version(), step })
                    }
                    Some(Carry::Step(step)) => (plan.is_lost, plan.lost_step) = (true, Some(step)),
                    Some(Carry::Lost) => plan.is_lost = true,
                    None => {}
                }
                return waits;
            };
            let had_origin = rewritten.was_shown_to(rewrite, place, late).filter(|had| *had || late.is_exact);
            let meeting =
                Meeting { data, own, late, occasion, rewritten, place, element, rewrite, again, had_origin };
            let is_known = late.is_exact || late.version().writer == rewrite.delete.writer;
            let is_able =
                occasion != Occasion::Loss && rewrite.origins.is_some() && is_known && !late.is_in_doubt;
            let Some(remedy) = meeting.remedy(part_of(change, place)) else { return false };
            removals += usize::from(is_able && matches!(remedy, Remedy::Remove));
            !plan.add(&meeting, if is_able { remedy } else { Remedy::Lost })
        };
        if own.state.versions.with_element(key, place.0, place.1, add) == Some(true) {
            return None;
        }
    }
    if matches!(change, Change::Delete { .. }) && removals == places.len() && removals > 0 {
        plan.effects.clear();
        plan.push(Change::DELETE);
    }
    // A cache may have evicted the key.
    plan.is_lost &= shown.is_some();
    Some(plan)
}

impl Plan {
    pub fn is_empty(&self) -> bool {
        self.effects.is_empty() && self.passed.is_empty()
    }

    pub fn changes(&self) -> impl Iterator<Item = Change<'_>> {
        Effects::of(&self.effects).map(|effect| effect.change)
    }

    fn push(&mut self, change: Change<'_>) {
        Effect { key: Key { db: 0, name: b"" }, change }.write(&mut self.effects);
    }

    /// False if the write has to wait.
    fn add(&mut self, meeting: &Meeting<'_>, remedy: Remedy) -> bool {
        let (kind, element) = meeting.place;
        match remedy {
            Remedy::Step(step, notes) => {
                self.push(Change::Step { kind, element, on: meeting.again.version, step });
                self.notes.extend(notes);
            }
            Remedy::Increment(operation) => {
                let edit = &Edit { path: Vec::new(), operation }.to_bytes();
                self.push(Change::Edit { kind, element, stamp: meeting.own.state.clock.next(0), edit });
            }
            Remedy::Edit(passed) => (self.passed, self.is_lost) = (passed, meeting.replaces_later_edits()),
            // Only a delete removes a stream itself.
            Remedy::Remove if meeting.place == (Kind::Stream, b"") => {}
            Remedy::Remove => self.push(Change::Remove { kind, element }),
            Remedy::Value(Content { bytes, expires }, merging, origins, unix_ms) => {
                self.push(Change::Put { kind, element, bytes: &bytes, expires, merging });
                match self.notes.first_mut() {
                    Some(Note::Origins(others)) => others.elements.extend(origins.elements),
                    _ => self.notes.insert(0, Note::Origins(origins)),
                }
                self.rewrites =
                    Some((meeting.rewrite.delete, unix_ms.max(self.rewrites.map_or(0, |it| it.1))));
            }
            Remedy::Wait => return false,
            Remedy::Lost => self.is_lost = true,
        }
        true
    }

    /// Merges an erased value into a copy of its element, and writes the result. `None` if it would not be shown, or if it
    /// only has to replace a rewrite.
    fn put_again(
        &mut self,
        (data, own): (&Dataset, &Shared),
        late: &LateWrite,
        change: Change<'_>,
    ) -> Option<()> {
        let Change::Put { kind, element, bytes, expires, merging } = change else { return None };
        let (key, place, version) = (late.effect().key, (kind, element), late.version());
        let rewritten = own.beside.rewrites.get(key)?;
        let delete = rewritten.rewrites.values().find(|it| own.has_made(it))?.delete;
        let mut copy =
            own.state.versions.with_element(key, kind, element, Element::clone).unwrap_or_default();
        let rewrite = |value: &Value| rewritten.rewrites.get(&value.version);
        let is_there = copy.values.iter().any(|it| {
            it.version == version || rewrite(it).is_some_and(|it| !own.has_made(it) && it.has_seen(late))
        });
        if is_there || merging == Merging::Newest && copy.shown_values().any(|it| rewrite(it).is_some()) {
            return None;
        }
        copy.hold(|| content_of(data.keyspace.db(key.db).lookup(key.name)?, element));
        copy.values
            .retain(|it| rewrite(it).is_none_or(|it| rewritten.was_shown_to(it, place, late) != Some(true)));
        copy.values.push(Value {
            version,
            merging,
            content: Some(Box::new(Content { bytes: bytes.to_vec(), expires })),
        });
        copy.shown_values().find(|it| it.version == version)?;
        let (Content { bytes, expires }, main) =
            (content_in(data, (key, place), &mut copy, |_, _| true)?, copy.main()?);
        // Another site may do the same, and two counters would add up.
        let merging = if main.merging == Merging::Counter { Merging::Newest } else { main.merging };
        let origin = Origin::of(&copy, &VersionVector::default());
        self.push(Change::Put { kind, element, bytes: &bytes, expires, merging });
        self.notes.push(Note::Origins(Origins::of_one(&own.state.ledger.seen, place, origin)));
        self.rewrites = Some((delete, main.version.unix_ms));
        Some(())
    }

    /// `edit` is for the value of the last rewrite with its repetitions. It still has to pass the other edits of that value.
    pub fn add_edit(&mut self, own: &Shared, late: &LateWrite, edit: Vec<u8>) -> Option<()> {
        let Effect { key, change: Change::Edit { kind, element, stamp, .. } } = late.effect() else {
            return None;
        };
        let rewritten = own.beside.rewrites.get(key)?;
        let repeated = rewritten.rewrites.get(self.passed.last()?)?.origin((kind, element))?.repeated_edits;
        let knew = |by| rewritten.repetitions.contains(&by) || late.knew().has(by);
        let edit = &own.state.versions.with_element(key, kind, element, |it| {
            match it.edits_len() == repeated {
                true => Some(edit),
                false => it.transform(&edit, (stamp, late.version()), &knew),
            }
        })??;
        self.push(Change::Edit { kind, element, stamp: stamp.max(own.state.clock.next(0)), edit });
        Some(())
    }
}

impl Meeting<'_> {
    fn is_rewrite(&self, version: Version) -> bool {
        self.rewritten.rewrites.contains_key(&version)
    }

    /// The other rewrites that are shown united with this one.
    fn rivals(&self) -> impl Iterator<Item = Version> {
        let shown = self.element.shown_values().map(|it| it.version);
        shown.filter(|it| *it != self.again.version && self.is_rewrite(*it))
    }

    /// This rewrite, and the earlier ones of this site that it has taken in. The newest comes first.
    fn lineage(&self) -> impl Iterator<Item = &Rewrite> {
        let earlier = |rewrite: &&Rewrite| {
            let parts = rewrite.parts(self.place).iter();
            parts.filter_map(|it| self.rewritten.rewrites.get(&it.version)).find(|it| self.own.has_made(it))
        };
        std::iter::successors(Some(self.rewrite), earlier).take(self.rewritten.rewrites.len())
    }

    /// Whether it has taken in the rewrite of another site, whose repetitions are unknown here.
    fn has_foreign_part(&self) -> bool {
        let mut parts = self.lineage().flat_map(|it| it.parts(self.place));
        parts.any(|part| self.rewritten.rewrites.get(&part.version).is_some_and(|it| !self.own.has_made(it)))
    }

    fn content(&self) -> Option<Content> {
        let key = self.late.effect().key;
        let stored = || content_of(self.data.keyspace.db(key.db).lookup(key.name)?, self.place.1);
        self.again.content.as_deref().cloned().or_else(stored)
    }

    /// `None` if it hides counters.
    fn number(&self) -> Option<Content> {
        self.content().filter(|it| self.again.merging == Merging::Decimal || it.number().is_some())
    }

    fn is_old(&self) -> bool {
        !self.late.knew().has(self.rewrite.delete)
    }

    /// Values share their edits. So of the sites that have written a key again, only the last one may do this.
    fn once(&self, remedy: impl FnOnce() -> Option<Remedy>) -> Option<Remedy> {
        match self.occasion {
            _ if self.rivals().any(|rival| rival > self.again.version) => None,
            Occasion::Arrival => Some(Remedy::Wait),
            _ => remedy(),
        }
    }

    /// `None` if the element shows what it would if the key had stayed.
    fn remedy(&self, change: Change<'_>) -> Option<Remedy> {
        if self.late.source != Source::Client {
            return self.meet_rewriter(change);
        }
        let is_part = |it: &Rewrite| {
            it.follows(self.late) && it.parts(self.place).iter().any(|it| it.version == self.late.version())
        };
        match change {
            Change::Step { on, step, .. } => self.late_step(on, step),
            Change::Edit { edit, .. } => self.edit(&Edit::read(edit)?),
            Change::Put { .. } if self.lineage().any(is_part) => None,
            Change::Put { merging: Merging::Counter, bytes, .. }
                if bytes == b"0" || self.number().is_some() =>
            {
                None
            }
            // Text hides a concurrent counter in any merge.
            Change::Put { merging: Merging::Counter, kind: Kind::String | Kind::Hash, .. }
                if self.content().is_some_and(|it| it.decimal().is_none()) =>
            {
                None
            }
            Change::Put { merging: Merging::Counter, bytes, kind, .. } => {
                let amount = Content::of(bytes).number().filter(|_| kind == Kind::SortedSet);
                amount.map_or(Some(Remedy::Lost), |amount| self.step(Step::Add(amount), Vec::new()))
            }
            Change::Put { merging, .. } if merging != Merging::Newest && merging == self.again.merging => {
                None
            }
            // The new value has lost to one that is united with the rewrite.
            Change::Put { .. } if self.is_united() && self.element.shown_values().count() > 1 => {
                self.remove()
            }
            Change::Put { kind, bytes, expires, merging, .. } if kind != Kind::Stream => {
                self.put(Content { bytes: bytes.to_vec(), expires }, merging)
            }
            Change::Remove { .. } => self.remove(),
            _ => None,
        }
    }

    fn is_united(&self) -> bool {
        matches!(self.again.merging, Merging::Bits | Merging::Sketch | Merging::First)
    }

    /// Each site that has written a key again gets all late writes, and needs only the others' counters.
    fn meet_rewriter(&self, change: Change<'_>) -> Option<Remedy> {
        if let Change::Put { bytes, merging, .. } = change {
            if merging != Merging::First {
                return self.take_counters(&Content::of(bytes));
            }
            // The rival would bring back what this site had removed.
            let is_delete = |it: &LateWrite| {
                matches!(it.effect().change, Change::Delete { .. }) && !it.knew().has(self.rewrite.delete)
            };
            self.rivals().find(|rival| *rival == self.late.version())?;
            return self.once(|| {
                let is_due = !self.rewritten.queue.values().any(is_delete);
                is_due.then(|| self.without(&Vec::from_iter(self.rivals())))
            });
        }
        let is_doubled = matches!(change, Change::Edit { .. }) && self.again.merging == Merging::First;
        let is_lost = match self.late.source {
            Source::OlderRewriter => self.is_old() || is_doubled,
            _ => self.has_foreign_part(),
        };
        is_lost.then_some(Remedy::Lost)
    }

    /// Adds the counters that only a hidden rewrite has, whose value is `content`.
    fn take_counters(&self, content: &Content) -> Option<Remedy> {
        let Some(rival) = self.rewritten.rewrites.get(&self.late.version()) else {
            return Some(Remedy::Lost);
        };
        let is_new = |part: &Part| {
            let first = self.lineage().last().and_then(|it| it.origins.as_ref());
            first.is_none_or(|it| !it.seen.has(part.version))
                && self.lineage().flat_map(|it| it.parts(self.place)).all(|it| it.version != part.version)
        };
        let folded = Folded::among(rival.parts(self.place), content.decimal(), is_new)?;
        let parts = self.rewrite.parts_or_stable(self.place).iter().chain(&folded.counters).copied();
        self.change_share(
            |old| old.checked_add(folded.sum()?),
            vec![self.note_parts(self.rewrite.version, parts)],
        )
    }

    fn note_parts(&self, rewrite: Version, parts: impl Iterator<Item = Part>) -> Note {
        Note::Parts(rewrite, (self.place.0, self.place.1.into()), parts.collect())
    }

    fn late_step(&self, on: Version, step: Step) -> Option<Remedy> {
        let holder = self.lineage().find(|it| it.parts(self.place).iter().any(|part| part.version == on));
        let is_undone = match (self.element.shown_values().find(|it| it.version == on), holder) {
            (Some(base), _) => base.merging == Merging::Counter && self.number().is_none(),
            (None, Some(holder)) => !holder.follows(self.late),
            (None, None) => self.is_rewrite(on) || self.is_old() && self.had_origin != Some(false),
        };
        let added = match step {
            Step::Add(amount) => i128::from(amount) * Content::ONE,
            Step::AddDecimal(amount) => amount,
            Step::SetBit(_) => 0,
        };
        let grows = |part: &Part| part.version == on && part.amount.is_some();
        let grown = |it: &Part| Part {
            amount: it.amount.map(|old| old.wrapping_add(added * i128::from(grows(it)))),
            ..*it
        };
        let holder = holder.filter(|it| it.parts(self.place).iter().any(grows));
        let note = holder.map(|it| self.note_parts(it.version, it.parts(self.place).iter().map(grown)));
        is_undone.then(|| self.step(step, Vec::from_iter(note)))?
    }

    fn step(&self, step: Step, notes: Vec<Note>) -> Option<Remedy> {
        let (on, is_score) = (self.again.version, self.place.0 == Kind::SortedSet);
        let is_united = self.element.shows_bits_of(Some(on), step) && self.element.edits_len() == 0;
        let commutes = is_united || self.element.base_of(step) == Some(on);
        match step {
            Step::Add(amount) if is_score && (!commutes || self.number().is_none()) => self.once(|| {
                let (from, by) = (Number::Float(0.0), Number::Float(amount as f64));
                Some(Remedy::Increment(Operation::Increment { from, by }))
            }),
            _ if commutes => Some(Remedy::Step(step, notes)),
            Step::SetBit(bit) if self.element.edits_len() > 0 => {
                let patch = Patch::Bit(bit, true);
                Some(Remedy::Increment(Operation::Patch(patch, patch.undo_for(b""))))
            }
            _ => Some(Remedy::Lost),
        }
    }

    /// Changes the rewrite's share of a sum, and leaves the counters beside it.
    fn change_share(&self, share: impl FnOnce(i128) -> Option<i128>, notes: Vec<Note>) -> Option<Remedy> {
        let old = self.number().and_then(|it| it.decimal());
        match old.and_then(|old| share(old)?.checked_sub(old)) {
            None => Some(Remedy::Lost),
            Some(amount) => self.step(step_of(amount), notes),
        }
    }

    /// A rewrite has the time of its newest element, so it may hide a value that would have won.
    fn put(&self, content: Content, merging: Merging) -> Option<Remedy> {
        let version = self.late.version();
        let old = self.content();
        let folded = self.rewritten.unseen_counters((self.rewrite, old.as_ref()), self.place, self.late);
        if let Some(folded) = folded.filter(|_| content.number().is_some()) {
            let parts = self.rewritten.parts_for(self.rewrite, self.place, self.late)?;
            parts.iter().all(|(it, _, had)| *had || it.is_counter || it.version < version).then_some(())?;
            let parts = folded.counters.iter().copied().chain([Part::of(version)]);
            let note = self.note_parts(self.rewrite.version, parts);
            return self.change_share(|_| content.decimal()?.checked_add(folded.sum()?), vec![note]);
        }
        let is_newer =
            self.rewrite.parts(self.place).iter().all(|part| part.is_counter || part.version < version);
        let wins = self.had_origin != Some(false) || is_newer && self.is_old();
        let is_shown =
            version > self.again.version && !self.rewrite.follows(self.late) && !self.late.is_erased;
        if !wins || is_shown || old.is_some_and(|it| it.bytes == content.bytes) {
            return None;
        }
        let parts = vec![Part::of(version)];
        match (self.element.shown_values().count(), &self.rewrite.origins) {
            (1, Some(old)) if is_newer || self.had_origin == Some(true) => {
                let origins = Origins::of_one(&old.seen, self.place, Origin { parts, ..Origin::default() });
                Some(Remedy::Value(content, merging, origins, version.unix_ms))
            }
            (1, _) => Some(Remedy::Lost),
            _ => self.change_share(
                |_| content.decimal(),
                vec![self.note_parts(self.rewrite.version, parts.into_iter())],
            ),
        }
    }

    fn remove(&self) -> Option<Remedy> {
        let had = |by: &Version| {
            let rewrite = self.rewritten.rewrites.get(by);
            rewrite.is_some_and(|it| self.rewritten.was_shown_to(it, self.place, self.late) != Some(false))
        };
        let gone: Vec<_> = self.element.values.iter().map(|it| it.version).filter(had).collect();
        let is_counter = |value: &Value| value.merging == Merging::Counter;
        match self.had_origin {
            Some(false) => None,
            None => self.remove_parts(),
            Some(true) if gone.len() == self.element.values.len() => Some(Remedy::Remove),
            Some(true) if self.again.merging == Merging::First => self.once(|| Some(self.without(&gone))),
            Some(true) if self.number().is_some() && self.element.shown_values().any(is_counter) => {
                self.change_share(|_| Some(0), Vec::new())
            }
            Some(true) if self.place.1.is_empty() && self.place.0 != Kind::Stream => {
                Some(self.without(&gone))
            }
            Some(true) if self.element.values.iter().all(|it| self.is_rewrite(it.version)) => {
                Some(Remedy::Remove)
            }
            Some(true) if self.place.0 != Kind::Stream => Some(self.without(&gone)),
            Some(true) => Some(Remedy::Lost),
        }
    }

    /// Takes out of a sum the counters that the author had.
    fn remove_parts(&self) -> Option<Remedy> {
        let has_edits = self.lineage().filter_map(|it| it.origin(self.place)).any(|it| !it.edits.is_empty());
        let is_sum = self.late.is_exact && !(has_edits && self.place.0 == Kind::SortedSet);
        let Some(parts) = self.rewritten.parts_for(self.rewrite, self.place, self.late).filter(|_| is_sum)
        else {
            return Some(Remedy::Lost);
        };
        // The main value has no amount, since it has taken the increments since the rewrite.
        let sum = |had| {
            parts.iter().filter(|it| it.2 == had).try_fold(0_i128, |sum, it| sum.checked_add(it.0.amount?))
        };
        let stays = |part: &Part| !parts.iter().any(|it| it.2 && it.0.version == part.version);
        let notes = self
            .lineage()
            .map(|it| self.note_parts(it.version, it.parts(self.place).iter().copied().filter(stays)));
        self.change_share(
            |old| sum(true).map_or(sum(false), |removed| old.checked_sub(removed)),
            notes.collect(),
        )
    }

    /// No effect removes one of several values. So the others are written again.
    fn without(&self, gone: &[Version]) -> Remedy {
        let keeps_edit = |by, knew: &VersionVector| match gone.contains(&self.again.version) {
            true => !self.rewritten.repetitions.contains(&by),
            // Edits of a rival alone are in the queue.
            false => knew.has(self.again.version) || !gone.iter().any(|rival| knew.has(*rival)),
        };
        let (key, mut rest) = (self.late.effect().key, self.element.clone());
        rest.values.retain(|value| !gone.contains(&value.version));
        let Some((content, main)) =
            content_in(self.data, (key, self.place), &mut rest, keeps_edit).zip(rest.main())
        else {
            return Remedy::Remove;
        };
        let origins = Origins::of_one(
            &self.own.state.ledger.seen,
            self.place,
            Origin::of(&rest, &VersionVector::default()),
        );
        Remedy::Value(content, main.merging, origins, main.version.unix_ms)
    }

    fn edit(&self, edit: &Edit<'_>) -> Option<Remedy> {
        let knew = self.late.knew();
        let mut passed: Vec<_> =
            self.lineage().map(|it| it.version).take_while(|it| !knew.has(*it)).collect();
        let is_rival = |it: &Version| knew.has(*it) && self.lineage().all(|own| !knew.has(own.version));
        let follows_rival = self.rewritten.rewrites.keys().any(is_rival);
        if self.element.shown_values().any(|it| knew.has(it.version)) {
            return None;
        }
        if self.has_foreign_part() || self.rewrite.origins.is_none() {
            (self.had_origin != Some(false) || follows_rival).then_some(())?;
            if edit.has_index() || self.rewrite.follows(self.late) {
                return Some(Remedy::Lost);
            }
        } else if !follows_rival {
            let parts = self.rewritten.parts_for(self.rewrite, self.place, self.late);
            let Some(parts) = parts.filter(|it| self.late.is_exact || it.iter().any(|it| it.2)) else {
                return Some(Remedy::Lost);
            };
            let first = passed.iter().position(|by| parts.iter().any(|it| it.2 && it.1 == *by))?;
            passed.truncate(first + 1);
        }
        passed.reverse();
        // These may be repeated twice.
        match (self.place.0, edit.operation) {
            (Kind::Hash, _) | (_, Operation::Patch(Patch::Bit(..) | Patch::Range(..), _)) => {
                Some(Remedy::Edit(passed))
            }
            _ => self.once(|| Some(Remedy::Edit(passed))),
        }
    }

    /// A rival has shown the result of the late edit while that waited. Whether it has been edited further meanwhile.
    fn replaces_later_edits(&self) -> bool {
        let Change::Edit { edit, .. } = self.late.effect().change else { return false };
        let has_shown = |rival| self.rewritten.rewrites[&rival].follows(self.late);
        let puts = |edit: &Edit<'_>| matches!(edit.operation, Operation::Put(_) | Operation::Add(..));
        self.rivals().any(has_shown)
            && Edit::read(edit).filter(puts).is_some_and(|it| self.element.has_edits_within(&it.path))
    }
}

/// What a copy of an element would show. See [`Element::show_in`].
fn content_in(
    data: &Dataset,
    (key, place): (Key<'_>, Place<'_>),
    copy: &mut Element,
    keeps_edit: impl Fn(Version, &VersionVector) -> bool,
) -> Option<Content> {
    if let ([only], 0) = (&copy.values[..], copy.edits_len()) {
        return only.content.as_deref().cloned();
    }
    let (data, beside) = (
        &mut Dataset::new(Arc::clone(&data.config), [0; 32], data.now),
        &mut BesideKeys::new(SlotRange::all(), 0),
    );
    data.caller = merging_caller();
    let store = &mut Keys { data, beside, list_event: "" };
    copy.show_in(store, (key, place), keeps_edit);
    store.get(key, place.1)
}

/// The elements that an effect may change.
fn places_of(own: &Shared, Effect { key, change }: Effect<'_>) -> Vec<(Kind, Name)> {
    let mut places = Vec::new();
    match change {
        Change::Set { .. } => places.push((Kind::String, b""[..].into())),
        Change::Delete { .. } => {
            own.state.versions.for_each_element(key, |kind, name, _| places.push((kind, Name::from(name))));
        }
        _ => places.extend(change.element().map(|(kind, name)| (kind, name.into()))),
    }
    places
}

/// What a change does to one of those.
fn part_of<'a>(change: Change<'a>, (kind, element): Place<'a>) -> Change<'a> {
    match change {
        Change::Set { bytes, .. } => {
            Change::Put { kind, element, bytes, expires: None, merging: Merging::Newest }
        }
        Change::Delete { .. } => Change::Remove { kind, element },
        _ => change,
    }
}
