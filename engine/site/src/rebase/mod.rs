//! Rebasing: the reconciliation of batches whose concurrent versions are gone. They are written again, on top of what is
//! stable at the other sites.
//!
//! That is left for a site that lacks more than the backlog has, or that was away while the others forced versions stable.
//! Its batches keep their numbers, but say that their author had seen the stable values. At a key that the others have not
//! changed, that is true. At any other key:
//!
//! | effect | becomes | may lose |
//! | --- | --- | --- |
//! | an increment, a new element, an append, an item of a sketch | the same | nothing |
//! | it begins a counter, a bitmap, a HyperLogLog, or a value with edits | effects that add to what is there | nothing |
//! | the expiry of a key or a field that the others have prolonged | nothing | nothing |
//! | it prolongs a key that the others have deleted as expired | the same | this site's value |
//! | it prolongs a key that the others have replaced by a new one | nothing | this site's time |
//! | an edit by index; SET or DEL of a string with a later change | nothing | this site's write |
//! | a delete that names its elements | their removals | the other site's write |
//! | any other | the same | the other site's write |
//!
//! `expired` has the exceptions for keys that have expired on one side.

mod context;
mod expired;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use self::context::ContextSearch;
use self::expired::OwnExpiries;
pub use self::expired::Present;
use crate::changed_keys::ChangedKeys;
use crate::edit::{Edit, Operation, Patch, Stamp};
use crate::effect::{Change, Effect, Kind, Merging};
use crate::ledger::{Batch, Ledger};
use crate::message::Protocol;
use crate::state::State;
use crate::store::{Content, Key, Store};
use crate::version_vector::{Version, VersionVector, Writer};

/// The number of deltas of causal contexts that one slice reads. The effects of their batches are not decoded.
const SLICE_DELTAS: usize = 8_192;

/// What the other sites had when this one stopped sending.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Rebase {
    /// What is stable at any of them.
    pub onto: VersionVector,
    /// This site's batches that any of them has. They must not be written again.
    pub delivered: VersionVector,
}

/// Whose write of a key a reconciliation may lose.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Loser {
    ThisSite,
    OtherSite,
    /// The other site's, of any key in the database.
    OtherDatabase,
}

/// The version, the database, the key and the element of a value.
type Place = (Version, usize, Vec<u8>, Vec<u8>);

/// Rebases the batches of one dataset, in an order in which they can be merged.
pub struct Rebaser {
    onto: VersionVector,
    /// What each writer had really seen at its last batch.
    knew: BTreeMap<Writer, VersionVector>,
    /// The searches that have yet to correct `knew`.
    searches: Vec<ContextSearch>,
    /// Values with which a counter or a bitmap began, and which were added to another.
    steps: BTreeSet<Place>,
    /// Values that were left out.
    replaced: BTreeSet<Place>,
    /// Keys that this site has begun, although they exist.
    begun: BTreeSet<(usize, Vec<u8>)>,
    /// Keys that this site has emptied, although they may have other elements.
    emptied: BTreeSet<(usize, Vec<u8>)>,
    /// Keys that both sides had, and that this site has emptied or deleted. Its next key of that name is a successor.
    ended: BTreeSet<(usize, Vec<u8>)>,
    /// Keys that have nothing but what was rebased.
    own: BTreeSet<(usize, Vec<u8>)>,
    /// Keys that were missing when this site's first write came, and that it has not begun.
    absent: BTreeSet<(usize, Vec<u8>)>,
    /// The keys of the batches that were forced stable, and the batches whose keys are among them.
    changed: ChangedKeys,
    read: VersionVector,
    own_expiries: OwnExpiries,
    /// Database, key and loser. The caller takes them before it merges the batch.
    pub losses: Vec<(usize, Vec<u8>, Loser)>,
}

/// A batch while it is written again. The store does not show its effects yet.
struct Rewrite<'a, S> {
    state: &'a State,
    store: &'a S,
    present: Present<'a>,
    version: Version,
    /// What its author had seen, and what it now says to have seen.
    knew: VersionVector,
    claims: VersionVector,
    bytes: Vec<u8>,
    clock: Stamp,
    /// What it has replaced so far, and the missing keys that it has written.
    keys: BTreeSet<(usize, &'a [u8])>,
    elements: BTreeSet<(usize, &'a [u8], &'a [u8])>,
    has_flushed: bool,
    missing: BTreeSet<(usize, &'a [u8])>,
}

impl Rebaser {
    /// `state` is that of the other site's dataset, and `own` is the ledger of this site.
    pub fn new(rebase: &Rebase, state: &State, own: &Ledger) -> Rebaser {
        let mut onto = rebase.onto.clone();
        onto.unite(&state.ledger.stable);
        let mut read = state.ledger.dropped.clone();
        read.unite(&state.ledger.agreed);
        // Each ledger gives an upper bound of what a writer had seen. `find_contexts` narrows that down.
        let claimed_for = |writer| {
            let mut knew = state.ledger.knew(writer);
            knew.intersect(&own.knew(writer));
            (writer, knew)
        };
        Rebaser {
            onto,
            knew: own.seen.iter().map(|(writer, _)| claimed_for(writer)).collect(),
            searches: own
                .seen
                .iter()
                .filter_map(|(writer, _)| ContextSearch::new(writer, &state.ledger, own))
                .collect(),
            steps: BTreeSet::new(),
            replaced: BTreeSet::new(),
            begun: BTreeSet::new(),
            emptied: BTreeSet::new(),
            ended: BTreeSet::new(),
            own: BTreeSet::new(),
            absent: BTreeSet::new(),
            changed: state.changed.clone(),
            read,
            own_expiries: OwnExpiries::after(&state.ledger.seen),
            losses: Vec::new(),
        }
    }

    /// Takes the rebaser apart. Each item frees one entry or page of its tables, so the caller can free them in slices.
    pub fn into_garbage(self) -> impl Iterator<Item = Vec<u8>> {
        let places = self.steps.into_iter().chain(self.replaced).map(|(_, _, name, _)| name);
        let keys = [self.begun, self.emptied, self.ended, self.own, self.absent]
            .into_iter()
            .flatten()
            .map(|(_, name)| name);
        places.chain(keys).chain(self.changed.into_pieces()).chain(self.own_expiries.into_garbage())
    }

    /// Reads about `bytes` of the other site's log. True once that is done, which has to be before the first batch is rebased.
    pub fn prepare(&mut self, state: &State, store: &impl Store, mut bytes: usize) -> bool {
        for (writer, last) in self.onto.iter() {
            for batch in
                (self.read.of(writer) + 1..=last).map_while(|number| state.ledger.batch(writer, number))
            {
                self.changed.note(&batch, store);
                self.read.raise(writer, batch.version.number);
                let Some(left) = bytes.checked_sub(batch.bytes.len()) else { return false };
                bytes = left;
            }
        }
        true
    }

    /// Searches a slice of this site's log for what its writers had really seen. Returns true once that is known,
    /// which has to be before the first batch is rebased.
    pub fn find_contexts(&mut self, own: &Ledger) -> bool {
        let mut budget = SLICE_DELTAS;
        while let Some(search) = self.searches.last_mut() {
            if !search.read(own, &mut budget) {
                return false;
            }
            self.knew.entry(search.writer).and_modify(|knew| *knew = search.correct(knew));
            self.searches.pop();
        }
        true
    }

    /// The batch as it is to be merged next into `state` and `store`.
    pub fn rebase(
        &mut self,
        batch: &Batch,
        state: &State,
        store: &impl Store,
        present: Present<'_>,
    ) -> Batch {
        let Version { writer, number, .. } = batch.version;
        let knew = self.knew.entry(writer).or_insert_with(|| state.ledger.knew(writer));
        knew.unite(&batch.learned);
        knew.raise(writer, number);
        let mut learned = batch.learned.clone();
        let mut claims = state.ledger.knew(writer);
        // With these claims `Ledger::fit` calls the batch the next one, and not a late one.
        learned.unite(&self.onto);
        learned.raise(writer, number - 1);
        claims.unite(&learned);
        let mut out = Rewrite {
            state,
            store,
            present,
            version: batch.version,
            knew: knew.clone(),
            claims,
            bytes: Vec::with_capacity(batch.bytes.len()),
            clock: state.clock,
            keys: BTreeSet::new(),
            elements: BTreeSet::new(),
            has_flushed: false,
            missing: BTreeSet::new(),
        };
        Batch::write_head(&mut out.bytes, batch.version, &batch.site, &learned);
        for effect in batch.effects() {
            // Files of the first release have only the batches as they were, and count on its rebasing.
            if !state.ledger.is_upgraded() || !self.reconcile(effect, &mut out) {
                self.carry_over(effect, &mut out);
            }
        }
        Batch::read(Bytes::from(out.bytes)).expect("it was written here")
    }

    /// Whether a stable batch that the author had not seen may have changed the key. Nothing is left of those that every
    /// site had reported.
    fn may_differ<S: Store>(&self, key: Key<'_>, out: &Rewrite<'_, S>) -> bool {
        let is_unseen = |other| self.onto.has(other) && !out.knew.has(other);
        !out.knew.covers(&out.state.ledger.agreed)
            || self.changed.newest(key, is_unseen).is_some()
            || out.store.head(key).is_none() && self.changed.may_have_deleted(key, is_unseen)
            || self.may_have_hidden_change(key, out)
    }

    /// Whether a later change of the key may hide a stable one that the author had not seen:
    ///
    /// 1. While sgp is away, fra creates a counter, and forces that stable.
    /// 2. fra increments the counter. That batch leaves the log without being stable, and takes the key's row.
    /// 3. If the rebase took the key for unchanged, it would add sgp's expired counter of that name to fra's.
    ///
    /// A key that was begun after the stable batches holds nothing of theirs, and merges by its versions.
    fn may_have_hidden_change<S: Store>(&self, key: Key<'_>, out: &Rewrite<'_, S>) -> bool {
        self.changed.newest(key, |last| self.may_hide_unseen(last, out)).is_some()
            && out.state.versions.origins(key, 0, &self.onto).is_empty()
    }

    /// Whether `last` or an earlier batch of its writer is stable, and was not seen by the author. A row of the changed
    /// keys has only a writer's last version, so it stands for any of these.
    fn may_hide_unseen<S: Store>(&self, last: Version, out: &Rewrite<'_, S>) -> bool {
        self.onto.of(last.writer).min(last.number) > out.knew.of(last.writer)
    }

    /// Whether the key may hold a write that the author had not seen, and no rebased effect has replaced it yet.
    fn is_open<S: Store>(&self, key: Key<'_>, out: &Rewrite<'_, S>) -> bool {
        !out.has_replaced(key)
            && self.may_differ(key, out)
            && !self.own.contains(&(key.db, key.name.to_vec()))
    }

    /// The newest change of the key among the stable batches that the author had not seen.
    fn newest_unseen_change<S: Store>(&self, key: Key<'_>, out: &Rewrite<'_, S>) -> Option<Version> {
        self.changed.newest(key, |other| self.onto.has(other) && !out.knew.has(other))
    }

    /// Whether one of those batches may have deleted the key as expired, which nothing can cancel any more.
    fn may_have_expired<S: Store>(&self, key: Key<'_>, out: &Rewrite<'_, S>) -> bool {
        let is_unseen = |other| self.onto.has(other) && !out.knew.has(other);
        !out.knew.covers(&out.state.ledger.agreed)
            || self.changed.may_have_expired(key, |last| self.may_hide_unseen(last, out))
                && (out.store.head(key).is_none()
                    || self.absent.contains(&(key.db, key.name.to_vec()))
                    || self.changed.newest(key, is_unseen).is_some()
                    || self.may_have_hidden_change(key, out))
    }

    /// Whether one of those batches has given birth to the stored key, so that it is not the one that the author had.
    fn has_unseen_birth<S: Store>(&self, key: Key<'_>, out: &Rewrite<'_, S>) -> bool {
        self.changed.has_birth(key, |birth| self.onto.has(birth) && !out.knew.has(birth))
    }

    fn prolongs_too_late<S: Store>(&self, Effect { key, change }: Effect<'_>, out: &Rewrite<'_, S>) -> bool {
        match change {
            Change::Prolong { .. } => self.may_have_expired(key, out),
            Change::ProlongField { .. } => {
                self.may_differ(key, out) || self.own.contains(&(key.db, key.name.to_vec()))
            }
            _ => false,
        }
    }

    fn lose(&mut self, key: Key<'_>, loser: Loser) {
        self.losses.push((key.db, key.name.to_vec(), loser));
    }

    /// Notes what the effect may lose. True if it is left out, or others are written in its place.
    fn reconcile<'a, S: Store>(&mut self, effect: Effect<'a>, out: &mut Rewrite<'a, S>) -> bool {
        let Effect { key, change } = effect;
        let store = out.store;
        if change == Change::Flush && !out.knew.covers(&self.onto) {
            self.lose(key, Loser::OtherDatabase);
        }
        if matches!(change, Change::Flush | Change::WithinSite(_)) || !store.owns(key) {
            return false;
        }
        // Where the versions are gone, the primary finds the contest again in the result, and resolves it anew.
        if change.names_versions() {
            self.own_expiries.note_end_of_generations(effect, out.version);
            return !self.finds_named_versions(effect, out);
        }
        if self.leaves_out_expired(effect, out) {
            return true;
        }
        if change.is_remark() {
            return false;
        }
        if self.prolongs_too_late(effect, out) {
            self.lose(key, Loser::ThisSite);
        }
        let is_open = self.is_open(key, out);
        let Some((shown, time)) = store.head(key) else {
            // The author took the key for one that exists, so it may have left an expiry time that some sites still know.
            if out.missing.insert((key.db, key.name)) {
                out.write(key, Change::DropExpiry);
                self.own.extend(is_open.then(|| (key.db, key.name.to_vec())));
                self.absent.extend(change.element().map(|_| (key.db, key.name.to_vec())));
                // These need a value to act on, which the other site has deleted.
                if is_open
                    && matches!(
                        change,
                        Change::Expire(_)
                            | Change::Prolong { .. }
                            | Change::Step { .. }
                            | Change::Edit { .. }
                    )
                {
                    self.lose(key, Loser::ThisSite);
                }
            }
            return false;
        };
        if !is_open {
            return false;
        }
        if matches!(change, Change::Expired(_)) && time.is_none_or(|time| time > out.version.unix_ms) {
            self.own_expiries.note_outlived(key);
            return true;
        }
        // The others have prolonged the field, or have begun it anew. A merge would not take their value either.
        if let Change::FieldExpired(field) = change
            && shown == Kind::Hash
            && let Some(stored) = store.get(key, field)
            && stored.expires.is_none_or(|time| time > out.version.unix_ms)
        {
            return true;
        }
        if self.is_overtaken(effect, out) {
            self.lose(key, Loser::ThisSite);
            return true;
        }
        let owned_key = (key.db, key.name.to_vec());
        let is_begun = self.begun.contains(&owned_key);
        if !is_begun && matches!(change, Change::DropExpiry | Change::Delete { elements: Some(_), .. }) {
            self.ended.insert(owned_key.clone());
        }
        let is_lossless = match change {
            // The author has created a successor of the stored key. Its birth stays in the batch and removes the old
            // time, as in a merge. That time is reported, since the stored key may have a birth that was not recorded.
            Change::Begin { is_birth: true }
                if self.ended.contains(&owned_key) && !self.has_unseen_birth(key, out) =>
            {
                self.begun.insert(owned_key.clone());
                time.is_none()
            }
            // The author has begun or emptied the key. The time belongs to elements that it had not seen.
            Change::DropExpiry | Change::Begin { .. } => {
                // A key that the author has emptied and created again is about to take the time of the stored one.
                if change == Change::DropExpiry {
                    self.emptied.insert(owned_key.clone());
                } else if time.is_some() && self.emptied.contains(&owned_key) {
                    self.lose(key, Loser::ThisSite);
                }
                self.begun.insert(owned_key);
                return true;
            }
            // An element of another type replaces the whole key.
            _ if change.element().is_some_and(|(kind, _)| kind != shown) => false,
            Change::Put { bytes, merging, .. } if self.unite(key, (bytes, merging), out) => return true,
            Change::Put {
                kind,
                element,
                bytes,
                merging: merging @ (Merging::Greatest | Merging::Least),
                ..
            } if !out.has_replaced(key)
                && !out.elements.contains(&(key.db, key.name, element))
                && let Some(stored) = store.get(key, element) =>
            {
                let best = merging.better_score(Content::of(bytes), &stored);
                out.write(key, Change::Put { kind, element, bytes: &best.bytes, expires: None, merging });
                return true;
            }
            Change::Put { kind, element, merging: Merging::Counter, .. }
                if out.has_number(key, kind, element) =>
            {
                true
            }
            // These overwrite no content: a stream's head, a step, a member of a set, the removal of a unique id.
            Change::Put { kind: Kind::Stream, element: [], .. } | Change::Step { .. } => true,
            Change::Put { kind: Kind::Set, .. } | Change::Remove { kind: Kind::List | Kind::Stream, .. } => {
                true
            }
            Change::Put { element, .. } | Change::Remove { element, .. } | Change::FieldExpired(element) => {
                !store.has(key, element) || shown == Kind::Hash && out.has_field_passed(key, element)
            }
            Change::Edit { edit, .. } => Edit::read(edit).is_some_and(|edit| match edit.operation {
                Operation::Put(_) | Operation::Add(..) => !store.has_place(key, &edit.path),
                Operation::Set(_)
                | Operation::Remove
                | Operation::Patch(Patch::Range(..) | Patch::Bit(_, false), _) => false,
                Operation::Patch(Patch::Integer { adds, .. }, _) => adds,
                _ => true,
            }),
            // The time was given to a predecessor of the stored key, and is left out. It is reported, because the birth
            // may instead be that of a namesake, with which a merge would have shared the time.
            Change::Prolong { expires, is_bound: true, .. }
                if !is_begun && self.has_unseen_birth(key, out) =>
            {
                if expires != time {
                    self.lose(key, Loser::ThisSite);
                }
                return true;
            }
            // The stored key may be a successor all the same, which has to keep even a shorter time. Nothing records the
            // births that an old backup lacks.
            Change::Prolong { expires, is_bound: true, .. } if !is_begun => expires == time,
            // Of concurrent times the later one counts, so only an earlier one takes something away.
            Change::Expire(expires) | Change::Prolong { expires, .. } => {
                expires.unwrap_or(u64::MAX) >= time.unwrap_or(u64::MAX)
            }
            _ => false,
        };
        if !is_lossless {
            self.lose(key, Loser::OtherSite);
        }
        if matches!(change, Change::Set { .. } | Change::DELETE | Change::DELETE_TO_REWRITE) {
            self.own.insert(owned_key);
        }
        false
    }

    /// Whether an effect would replace a later value that this site had not seen, counts on one that did, or names an item
    /// by an index that may now be another one's.
    fn is_overtaken<S: Store>(&mut self, Effect { key, change }: Effect<'_>, out: &Rewrite<'_, S>) -> bool {
        let place = |version| (version, key.db, key.name.to_vec(), Vec::new());
        let is_later = || self.newest_unseen_change(key, out) > Some(out.version);
        match change {
            Change::Set { .. } if is_later() => _ = self.replaced.insert(place(out.version)),
            Change::Delete { .. } | Change::Expired(_)
                if is_later() && out.store.head(key).is_some_and(|it| it.0 == Kind::String) => {}
            Change::Step { kind: Kind::String, on, .. } if self.replaced.contains(&place(on)) => {}
            // The time that SET KEEPTTL repeats goes with its value, or it would end the later one.
            Change::Prolong { .. } if self.replaced.contains(&place(out.version)) => {}
            Change::Edit { edit, .. } if Edit::read(edit).is_some_and(|edit| edit.has_index()) => {}
            _ => return false,
        }
        true
    }

    /// Adds a value to the one that the key has. False if it does not merge so.
    fn unite<S: Store>(
        &mut self,
        key: Key<'_>,
        (bytes, merging): (&[u8], Merging),
        out: &mut Rewrite<'_, S>,
    ) -> bool {
        let stored = || out.store.get(key, b"").map(|content| content.bytes).unwrap_or_default();
        match merging {
            Merging::Sketch => {
                let Some(united) = out.store.unite(merging, &[bytes, &stored()]) else { return false };
                out.write(
                    key,
                    Change::Put { kind: Kind::String, element: b"", bytes: &united, expires: None, merging },
                );
            }
            Merging::First => {
                let Some(edits) = out.store.edits_to_unite(key, bytes) else { return false };
                for edit in &edits {
                    if Edit::read(edit).is_some_and(|edit| out.store.has_place(key, &edit.path)) {
                        self.lose(key, Loser::OtherSite);
                    }
                    out.edit(key, Kind::Whole, b"", Stamp(0).next(out.version.unix_ms), edit);
                }
            }
            // Only in a bitmap that this site has begun is every set bit a write of its own.
            Merging::Bits if self.begun.contains(&(key.db, key.name.to_vec())) => {
                let stored = stored();
                for patch in Patch::uniting(&stored, bytes) {
                    let edit = Edit {
                        path: Vec::new(),
                        operation: Operation::Patch(patch, patch.undo_for(&stored)),
                    };
                    out.edit(key, Kind::String, b"", Stamp(0).next(out.version.unix_ms), &edit.to_bytes());
                }
                // A later value of a short bitmap may have cleared a bit.
                if !bytes.is_empty()
                    && !self.steps.insert((Version::STABLE, key.db, key.name.to_vec(), Vec::new()))
                {
                    self.lose(key, Loser::ThisSite);
                }
                self.steps.insert((out.version, key.db, key.name.to_vec(), Vec::new()));
            }
            _ => return false,
        }
        true
    }

    /// Writes the effect so that it counts on the stable values.
    fn carry_over<'a, S: Store>(&mut self, Effect { key, change }: Effect<'a>, out: &mut Rewrite<'a, S>) {
        let place = |version, element: &[u8]| (version, key.db, key.name.to_vec(), element.to_vec());
        let change = match change {
            // The value on which the step counted has no version any more, or has itself become a step.
            Change::Step { kind, element, on, step }
                if self.onto.has(on) || self.steps.contains(&place(on, element)) =>
            {
                Change::Step { kind, element, on: Version::STABLE, step }
            }
            // The author has found no counter, since it lacked the one that is here.
            Change::Put { kind, element, bytes, merging: Merging::Counter, .. }
                if out.has_number(key, kind, element)
                    && let Some(step) = Content::of(bytes).as_step() =>
            {
                self.steps.insert(place(out.version, element));
                Change::Step { kind, element, on: Version::STABLE, step }
            }
            // A delete would now take all, so it removes only what it names. A key of another type stays, unless this
            // batch has written it.
            Change::Delete { elements: Some(named), .. } if let Some((shown, time)) = out.store.head(key) => {
                if shown == named.kind {
                    named.removals().for_each(|change| out.write(key, change));
                    out.keys.insert((key.db, key.name));
                    // Elements that are left keep the time that they have here.
                    time.map_or(Change::DropExpiry, |_| Change::Expire(time))
                } else if out.has_elements(key) || out.has_replaced(key) {
                    change
                } else {
                    return;
                }
            }
            // The birth of the author's key was left out, so that of a namesake would make this time outdated.
            Change::Prolong { expires, origins, .. } if self.begun.contains(&(key.db, key.name.to_vec())) => {
                Change::Prolong { expires, origins, is_bound: false }
            }
            Change::Edit { kind, element, stamp, edit } => return out.edit(key, kind, element, stamp, edit),
            Change::Expired(stamp) => {
                out.clock = stamp.max(out.clock.next(0));
                Change::Expired(out.clock)
            }
            Change::GenerationExpired { stamp, deadline_ms, context } => {
                out.clock = stamp.max(out.clock.next(0));
                Change::GenerationExpired { stamp: out.clock, deadline_ms, context }
            }
            other => other,
        };
        match change {
            Change::Put { element, .. } | Change::Remove { element, .. } | Change::FieldExpired(element) => {
                out.elements.insert((key.db, key.name, element));
                self.steps.remove(&place(out.version, element));
            }
            Change::Set { .. } | Change::Delete { .. } | Change::Expired(_) => {
                out.keys.insert((key.db, key.name));
                self.steps.remove(&place(out.version, b""));
                self.begun.remove(&(key.db, key.name.to_vec()));
            }
            Change::Flush => out.has_flushed = true,
            _ => {}
        }
        out.write(key, change);
    }
}

impl<'a, S: Store> Rewrite<'a, S> {
    fn write(&mut self, key: Key<'_>, change: Change<'_>) {
        Effect { key, change }.write(&mut self.bytes);
    }

    /// The edit comes after all that are stable.
    fn edit(&mut self, key: Key<'_>, kind: Kind, element: &[u8], stamp: Stamp, edit: &[u8]) {
        self.clock = stamp.max(self.clock.next(0));
        self.write(key, Change::Edit { kind, element, stamp: self.clock, edit });
    }

    /// Expires the stored key, before the author's own generation takes its name.
    fn expire(&mut self, key: Key<'a>) {
        if self.state.ledger.protocol >= Protocol::Fifth {
            self.clock = self.clock.next(self.version.unix_ms);
            self.write(key, Change::Expired(self.clock));
        } else {
            self.write(key, Change::DELETE_EXPIRED);
        }
        self.keys.insert((key.db, key.name));
    }

    fn has_field_passed(&self, key: Key<'_>, field: &[u8]) -> bool {
        let expires = self.store.get(key, field).and_then(|content| content.expires);
        expires.is_some_and(|time| time <= self.present.now_ms)
    }

    fn has_replaced(&self, key: Key<'_>) -> bool {
        self.has_flushed || self.keys.contains(&(key.db, key.name))
    }

    fn has_elements(&self, key: Key<'_>) -> bool {
        let first = self.elements.range((key.db, key.name, &b""[..])..).next();
        first.is_some_and(|&(db, name, _)| Key { db, name } == key)
    }

    /// Whether the element has a number that a step of this batch would count on.
    fn has_number(&self, key: Key<'_>, kind: Kind, element: &[u8]) -> bool {
        let is_number = |content: Content| {
            content.number().is_some() || self.state.ledger.is_upgraded() && content.decimal().is_some()
        };
        !self.has_replaced(key)
            && !self.elements.contains(&(key.db, key.name, element))
            && self.store.head(key).is_some_and(|(shown, _)| shown == kind)
            && self.store.get(key, element).is_some_and(is_number)
            && !self.has_field_passed(key, element)
            && self.state.versions.has_seen_a_value(key, kind, element, &self.claims)
    }
}
