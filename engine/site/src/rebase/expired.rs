//! A rebase takes an expired generation for missing, on either side.
//!
//! Merging tells namesakes apart by their versions, but a rebase has none for the other sites' values. It adds this site's
//! writes to whatever the name holds, which would go wrong in two ways:
//!
//! - fra's list expires during a partition, and nyc creates a list of that name. nyc's elements are rebased into fra's
//!   list, and vanish with it. So a rebased creation first expires a stored key whose time has passed.
//! - nyc's counter expires, and fra creates one of that name. nyc's increments are added to it, and nyc's time ends it. So
//!   the writes of a generation that has expired at this site are left out where they would meet another one.

use std::collections::{BTreeMap, BTreeSet};

use super::{Loser, Rebaser, Rewrite};
use crate::effect::{Change, Effect, Kind, Merging};
use crate::ledger::{Batch, Ledger};
use crate::store::{Key, Store};
use crate::version_vector::{Version, VersionVector, Writer};
use crate::versions::{Element, Value, Versions};

/// The database and the name of a key, and one of its fields unless the whole key is meant.
type Subject = (usize, Vec<u8>, Option<Vec<u8>>);

fn subject(key: Key<'_>, field: Option<&[u8]>) -> Subject {
    (key.db, key.name.to_vec(), field.map(<[u8]>::to_vec))
}

/// Tells whether a key, or one of its fields, is stored at the rebasing site and has expired.
pub type HasExpired<'a> = &'a dyn Fn(Key<'_>, Option<&[u8]>) -> bool;

/// The rebasing site at the moment of the rebase.
#[derive(Clone, Copy)]
pub struct Present<'a> {
    pub now_ms: u64,
    pub has_expired: HasExpired<'a>,
    /// The versions of its own dataset.
    pub versions: Option<&'a Versions>,
}

impl Present<'_> {
    /// For a rebase that replicas repeat by themselves, and that therefore must not depend on a clock.
    pub const TIMELESS: Present<'static> = Present { now_ms: 0, has_expired: &|_, _| false, versions: None };

    /// Whether the field has values here, and all of them were unknown to an author who `knew` these batches.
    fn has_replaced_field(&self, key: Key<'_>, field: &[u8], knew: &VersionVector) -> bool {
        let is_unknown = |field: &Element| {
            !field.values.is_empty() && !field.values.iter().any(|value| knew.has(value.version))
        };
        self.versions.and_then(|versions| versions.with_element(key, Kind::Hash, field, is_unknown))
            == Some(true)
    }
}

/// What a rebase knows about the expired generations of its own site.
#[derive(Default)]
pub(super) struct OwnExpiries {
    /// The batches of this site's log that have been searched for expiries.
    read: VersionVector,
    has_read_all_once: bool,
    /// What each writer had seen at the last of those batches.
    knew: BTreeMap<Writer, VersionVector>,
    /// For each key and each field, the batches whose writes its expiries have taken.
    taken: BTreeMap<Subject, VersionVector>,
    /// The generations of the keys and fields that have met a value of the other sites.
    beginnings: BTreeMap<Subject, Beginnings>,
    /// The keys whose expiry was left out, because the other sites have given them a longer time.
    outlived: BTreeSet<Subject>,
    /// The keys of which a generation was left out, until the caller takes them.
    left_out: Vec<(usize, Vec<u8>)>,
}

/// The batches that have begun the generations of one key or field, by writer and number.
///
/// A log may have several writers, whose generations overlap. So the order of the rebase does not tell to which
/// generation an effect belongs, and only what its author had seen does:
///
/// 1. fra and sgp each create `visits` while nyc is away. fra's expires, and sgp's lives.
/// 2. The rebase onto nyc's dataset leaves out fra's creation.
/// 3. If it left out all that follows, sgp's later increments would be lost.
#[derive(Default)]
struct Beginnings(BTreeMap<(Writer, u64), Beginning>);

struct Beginning {
    version: Version,
    /// What its author had seen, and has therefore replaced.
    knew: VersionVector,
    is_left_out: bool,
}

impl Beginnings {
    fn add(&mut self, version: Version, knew: &VersionVector, is_left_out: bool) {
        self.0
            .insert((version.writer, version.number), Beginning { version, knew: knew.clone(), is_left_out });
    }

    /// Whether an author has written only into generations that are left out.
    fn are_left_out_for(&self, knew: &VersionVector) -> bool {
        let last_of = |(writer, number)| self.0.range((writer, 0)..=(writer, number)).next_back();
        let known = Vec::from_iter(knew.iter().filter_map(last_of).map(|(_, beginning)| beginning));
        let is_replaced = |beginning: &Beginning| {
            known.iter().any(|other| other.version != beginning.version && other.knew.has(beginning.version))
        };
        !known.is_empty() && known.iter().all(|beginning| beginning.is_left_out || is_replaced(beginning))
    }
}

impl OwnExpiries {
    pub fn after(batches: &VersionVector) -> OwnExpiries {
        OwnExpiries { read: batches.clone(), ..OwnExpiries::default() }
    }

    /// See [`Rebaser::into_garbage`].
    pub fn into_garbage(self) -> impl Iterator<Item = Vec<u8>> {
        let subjects = self.taken.into_keys().chain(self.beginnings.into_keys()).chain(self.outlived);
        subjects.map(|(_, name, _)| name).chain(self.left_out.into_iter().map(|(_, name)| name))
    }

    pub fn note_outlived(&mut self, key: Key<'_>) {
        self.outlived.insert(subject(key, None));
    }

    /// Whether the generation into which this batch writes has expired by now.
    fn has_passed(&self, key: Key<'_>, field: Option<&[u8]>, write: Version, present: Present<'_>) -> bool {
        let was_taken = self.taken.get(&subject(key, field)).is_some_and(|taken| taken.has(write));
        was_taken || (present.has_expired)(key, field)
    }

    /// Notes what the expiries of a batch have taken. Those of one writer have to come in their order.
    fn read_batch(&mut self, batch: &Batch) {
        let Version { writer, number, .. } = batch.version;
        // This lacks the batch itself, in which a write may follow the expiry and begin the next generation.
        let knew = self.knew.entry(writer).or_default();
        knew.unite(&batch.learned);
        knew.raise(writer, number - 1);
        for Effect { key, change } in batch.effects() {
            let narrowed = change.narrowed();
            let field = match (change, &narrowed) {
                (Change::Expired(_) | Change::GenerationExpired { .. }, _) => None,
                (Change::FieldExpired(field), _) | (_, &Some((Change::FieldExpired(field), _))) => {
                    Some(field)
                }
                _ => continue,
            };
            let taken = narrowed.as_ref().map_or(&*knew, |(_, context)| context);
            self.taken.entry(subject(key, field)).or_default().unite(taken);
        }
        self.read.raise(writer, number);
    }

    /// Notes an expiry of some generations. Whoever writes after it does so into the others.
    pub fn note_end_of_generations(&mut self, Effect { key, change }: Effect<'_>, version: Version) {
        let field = match change {
            Change::GenerationExpired { .. } => None,
            Change::FieldValuesExpired { element, .. } => Some(element),
            _ => return,
        };
        if let Some(beginnings) = self.beginnings.get_mut(&subject(key, field))
            && let Some((_, context)) = change.narrowed()
        {
            beginnings.add(version, &context, false);
        }
    }

    /// Whether the author of an effect has written into a key or a field that is left out.
    fn is_left_out(&self, key: Key<'_>, field: Option<&[u8]>, knew: &VersionVector) -> bool {
        self.beginnings.get(&subject(key, field)).is_some_and(|beginnings| beginnings.are_left_out_for(knew))
    }
}

impl Rebaser {
    /// Searches about `bytes_max` of this site's log for expiries. True once it is at the end, which has to be before a batch
    /// is rebased. After that it reads all that is new, since the rebase would otherwise never gain on the clients.
    pub fn read_own_log(&mut self, own: &Ledger, bytes_max: usize) -> bool {
        let expiries = &mut self.own_expiries;
        let already_read = expiries.read.clone();
        let mut bytes = 0;
        for batch in own.batches_beyond(&already_read).into_iter().flatten() {
            expiries.read_batch(&batch);
            bytes += batch.bytes.len();
            if bytes >= bytes_max && !expiries.has_read_all_once {
                return false;
            }
        }
        expiries.has_read_all_once = true;
        true
    }

    /// Takes the database and the name of a key whose creation was left out, because it has expired.
    pub fn take_left_out(&mut self) -> Option<(usize, Vec<u8>)> {
        self.own_expiries.left_out.pop()
    }

    /// True if the effect belongs to a generation that has expired at this site, and is left out. If it creates a key whose
    /// namesake has expired at the other sites, an expiry of that one is written first.
    pub(super) fn leaves_out_expired<'a, S: Store>(
        &mut self,
        effect: Effect<'a>,
        out: &mut Rewrite<'a, S>,
    ) -> bool {
        let Effect { key, change } = effect;
        let begins_key = matches!(change, Change::Begin { .. } | Change::Set { .. });
        let field = match change {
            Change::ProlongField { element, .. } | Change::FieldExpired(element) => Some(element),
            _ => change.element().filter(|(kind, _)| *kind == Kind::Hash).map(|(_, element)| element),
        };
        let expiries = &mut self.own_expiries;
        if !expiries.beginnings.is_empty() {
            let begins_field = matches!(change, Change::Put { .. }) && field.is_some();
            if begins_key || begins_field {
                let begun = subject(key, field.filter(|_| begins_field));
                if let Some(beginnings) = expiries.beginnings.get_mut(&begun) {
                    beginnings.add(out.version, &out.knew, false);
                }
            }
            let is_left_out =
                expiries.is_left_out(key, None, &out.knew) || expiries.is_left_out(key, field, &out.knew);
            // An author who has seen all of the stored key has written into that one too, or has ended it.
            if is_left_out && self.may_differ(key, out) {
                return true;
            }
        }
        if !begins_key && change.element().is_none() || !self.is_open(key, out) {
            return false;
        }
        // An increment belongs to the value that it was applied to, and this site has seen that value go. An expiry of
        // its own does not count, since the others may have prolonged the field. If the increment were rebased:
        //
        // 1. sgp is away, and increments a field that then expires. fra and nyc begin the field anew.
        // 2. sgp gets that from nyc and shows the new value, but then has to rebase onto fra's dataset.
        // 3. The increment of the expired field would be added to the new one.
        if let Change::Step { kind: Kind::Hash, element, .. } = change
            && out.present.has_replaced_field(key, element, &out.knew)
            && ![None, field]
                .iter()
                .any(|it| self.own_expiries.has_passed(key, *it, out.version, out.present))
        {
            return true;
        }
        let passed = match out.store.head(key) {
            Some((_, stored_time)) if begins_key => {
                let is_left_out = self.begin_beside(effect, stored_time, out);
                let beginnings = self.own_expiries.beginnings.entry(subject(key, None)).or_default();
                beginnings.add(out.version, &out.knew, is_left_out);
                if is_left_out {
                    self.own_expiries.left_out.push((key.db, key.name.to_vec()));
                }
                return is_left_out;
            }
            // An increment that found no field has begun one. Any other put may have replaced a value that both sides had.
            Some((Kind::Hash, _)) if matches!(change, Change::Put { merging: Merging::Counter, .. }) => {
                let meets_field = field.is_some_and(|field| out.store.has(key, field));
                let has_passed =
                    meets_field && self.own_expiries.has_passed(key, field, out.version, out.present);
                has_passed.then_some(field)
            }
            // The field has expired here. The others may have prolonged it, or may have begun another one, to which
            // this increment does not belong. Nothing tells which, so it is kept, and the key is counted.
            Some((Kind::Hash, _))
                if let Change::Step { kind: Kind::Hash, element, .. } = change
                    && out.store.has(key, element)
                    && !out.has_field_passed(key, element)
                    && self.own_expiries.has_passed(key, field, out.version, out.present) =>
            {
                self.lose(key, Loser::OtherSite);
                None
            }
            // The others have deleted the key with its time, so this write would never expire.
            None if !begins_key && (out.present.has_expired)(key, None) => Some(None),
            _ => None,
        };
        let passed = passed.or_else(|| (!begins_key && self.is_late_for_namesake(key, out)).then_some(None));
        let Some(field) = passed else { return false };
        self.own_expiries.beginnings.entry(subject(key, field)).or_default().add(
            out.version,
            &out.knew,
            true,
        );
        true
    }

    /// Whether an effect that [names versions](Change::names_versions) still finds them, and nothing else.
    ///
    /// A stable value has no version, so such an effect would take it for one of those that it names. But where the
    /// rebase itself has brought the namesakes together, the effect is needed:
    ///
    /// 1. fra's `roles = {admin}` has expired when fra merges sgp's `{guest}`. fra expires its own generation.
    /// 2. fra adds `editor`. Both sites' writes are then rebased onto the dataset of nyc, which has no such key.
    /// 3. Without the expiry, that write would make one generation of both, and `admin` would be back.
    ///
    /// Each site drops stable versions at a time of its own, so those that this dataset still has do not count:
    ///
    /// 1. sgp rebases onto fra's dataset, and expires its own value of a field beside fra's.
    /// 2. fra has meanwhile forced its value stable. sgp rebases again, onto a dataset that still has that version.
    /// 3. fra drops the version before the expiry arrives. The expiry would take fra's value there, but not at sgp.
    pub(super) fn finds_named_versions<S: Store>(&self, effect: Effect<'_>, out: &Rewrite<'_, S>) -> bool {
        let Effect { key, change } = effect;
        let versions = &out.state.versions;
        let context = change.narrowed().map(|(_, context)| context).unwrap_or_default();
        // A value that the effect names goes at every site, with or without its version.
        let is_told_apart = |value: &Value| {
            value.version != Version::STABLE && (context.has(value.version) || !self.onto.has(value.version))
        };
        match change {
            Change::GenerationExpired { .. } | Change::Unite { .. } => {
                versions.has_unsettled_generations(key, &self.onto) && !self.is_open(key, out)
            }
            // The value that has hidden these may have expired since, and they must stay away all the same.
            Change::ValuesRemoved { kind: Kind::String, element, .. } => {
                let is_versioned =
                    |string: &Element| !string.values.is_empty() && string.values.iter().all(is_told_apart);
                versions.with_element(key, Kind::String, element, is_versioned) == Some(true)
            }
            Change::FieldValuesExpired { element, .. } | Change::ValuesRemoved { element, .. } => {
                let takes_only_some = versions.with_element(key, Kind::Hash, element, |field| {
                    let is_versioned = field.values.iter().all(is_told_apart);
                    is_versioned && field.values.iter().any(|value| !context.has(value.version))
                });
                takes_only_some == Some(true)
            }
            _ => false,
        }
    }

    /// Whether the other sites may have expired the key that the author knew, so that the stored one is a namesake.
    ///
    /// An expiry that is not stable yet counts as well:
    ///
    /// 1. During a partition, fra and nyc both add to a list that they share. fra forces its write stable.
    /// 2. The list expires at both sites, and fra begins a new one with a longer time. None of that is stable.
    /// 3. If nyc's rebase took the new list for the old one, prolonged, it would keep nyc's element and leave out nyc's
    ///    expiry. The expired element would be back.
    fn may_be_namesake<S: Store>(&self, key: Key<'_>, out: &Rewrite<'_, S>) -> bool {
        if self.may_have_expired(key, out) {
            return true;
        }
        let versions = &out.state.versions;
        if !versions.hides_a_value(key) {
            return false;
        }
        // An author who has seen the stored key begin has written into that one, and not into the expired one.
        let origins = versions.origins(key, out.present.now_ms, &self.onto);
        origins.iter().all(|(writer, number)| out.knew.of(writer) < number)
    }

    /// Whether a write went into a key that both sides had, and that has expired at both, while the others have begun it anew.
    /// The write would come back with their key. They may also have prolonged the old one, which the few rows that stand for all
    /// expired keys cannot rule out, so the key is counted.
    fn is_late_for_namesake<S: Store>(&mut self, key: Key<'_>, out: &Rewrite<'_, S>) -> bool {
        let is_stored_alive =
            out.store.head(key).is_some_and(|(_, time)| time.is_none_or(|at| at > out.present.now_ms));
        if !is_stored_alive
            || !self.may_be_namesake(key, out)
            || !self.own_expiries.has_passed(key, None, out.version, out.present)
            || self.begun.contains(&(key.db, key.name.to_vec()))
        {
            return false;
        }
        self.lose(key, Loser::ThisSite);
        // After an old backup nothing is known of the others' expiries, and the write is kept.
        out.knew.covers(&out.state.ledger.agreed)
    }

    /// Decides about an effect that begins a key which the other sites have changed, and which has `stored_time` there. True
    /// if its generation is left out.
    fn begin_beside<'a, S: Store>(
        &mut self,
        Effect { key, change }: Effect<'a>,
        stored_time: Option<u64>,
        out: &mut Rewrite<'a, S>,
    ) -> bool {
        let has_stored_passed = stored_time.is_some_and(|time| time <= out.present.now_ms);
        if !self.own_expiries.has_passed(key, None, out.version, out.present) {
            if has_stored_passed {
                out.expire(key);
                self.own.insert((key.db, key.name.to_vec()));
            }
            return false;
        }
        if has_stored_passed {
            return true;
        }
        // The stored key may be the one that both sides had, and no namesake. This site has then replaced it by a SET, or
        // has added to it because the others had prolonged it. Where that cannot be ruled out, the loss is counted.
        let is_set = matches!(change, Change::Set { .. });
        let is_outlived = self.own_expiries.outlived.contains(&subject(key, None));
        if is_set && self.newest_unseen_change(key, out).is_none() {
            return false;
        }
        if !is_set && is_outlived && !self.may_be_namesake(key, out) {
            return false;
        }
        if is_set || is_outlived {
            self.lose(key, Loser::ThisSite);
        }
        true
    }
}
