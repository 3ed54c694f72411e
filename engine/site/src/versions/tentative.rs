//! The part of [`Versions`] that deals with tentative expiries.
//!
//! An expiry is tentative until it is stable, because a concurrent prolongation may still cancel it
//! (`times`).
//!
//! # The normal course
//!
//! 1. A key expires here or at another site. If the author had seen all of a small key, the row keeps little
//!    more than the old value (`expired_key`). Otherwise the key gets a history (`history`).
//! 2. Each further effect on the key is logged in its history, and merges as usual.
//! 3. If an effect may cancel an expiry, or does not commute with a cancellation, the key becomes **stale**.
//!    At the end of the record it is computed anew from its history (`replay`).
//! 4. When the last expiry or replay is stable, a sweep drops the history and the old value.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::history::{Checkpoint, History};
use super::one_field::OneField;
use super::replay::{Replay, Scope};
use super::row::Form;
use super::times::{origins_after, origins_of};
use super::{Author, Versions};
use crate::edit::Stamp;
use crate::effect::{Change, Kind};
use crate::store::{Content, Key, Saved, Store};
use crate::version_vector::{Version, VersionVector};

impl Versions {
    /// The row of a key, if the key or one of its fields may have an expiry that can be cancelled.
    #[inline]
    fn with_expiries(&self, key: Key<'_>) -> Option<&Form> {
        // Such rows count in `edit_bytes`, so most datasets need no lookup.
        if self.edit_bytes == 0 {
            return None;
        }
        self.find(key).filter(|form| form.follows_expiries())
    }

    /// Whether an expired value of the key or of one of its fields may yet come back.
    #[inline]
    pub(super) fn follows_expiries(&self, key: Key<'_>) -> bool {
        self.with_expiries(key).is_some()
    }

    /// The history of the key, or of one of its fields. A key whose expiry has the small form has none.
    fn history(&self, key: Key<'_>, field: Option<&[u8]>) -> Option<&History> {
        let Form::General(versions) = self.with_expiries(key)? else { return None };
        match field {
            None => versions.history.as_deref(),
            Some(field) => versions.fields.history(field),
        }
    }

    /// Whether the key as a whole has an expiry that is not stable, be it cancelled or in force.
    #[inline]
    pub fn has_tentative_expiry(&self, key: Key<'_>) -> bool {
        match self.with_expiries(key) {
            Some(Form::General(versions)) => versions.history.is_some(),
            // The only other form with expiries is the small one.
            form => form.is_some(),
        }
    }

    /// Whether an expiry of the key, or of this field, is cancelled.
    pub fn has_cancelled_expiry(&self, key: Key<'_>, field: &[u8]) -> bool {
        [None, Some(field)]
            .into_iter()
            .filter_map(|field| self.history(key, field))
            .any(|it| it.cancelled > 0)
    }

    /// The cancelled expiries of the key or of a field that a late write could still put back in force.
    pub fn revocable_cancellations(&self, key: Key<'_>, field: Option<&[u8]>) -> Vec<Version> {
        self.history(key, field).map(|history| history.revocable.clone()).unwrap_or_default()
    }

    /// Whether an expiry of the key is in force, so that the old value may yet come back. Each element that
    /// the key shows has a version then.
    pub fn hides_a_value(&self, key: Key<'_>) -> bool {
        match self.with_expiries(key) {
            Some(Form::General(versions)) => versions.history.as_deref().is_some_and(History::hides_a_value),
            form => form.is_some(),
        }
    }

    /// Whether an expiry of this field is in force, so that its old value may yet come back.
    pub fn hides_field(&self, key: Key<'_>, field: &[u8]) -> bool {
        self.history(key, Some(field)).is_some_and(History::hides_a_value)
    }

    /// Whether any field of the key has an expiry that is not stable.
    pub fn has_expired_fields(&self, key: Key<'_>) -> bool {
        matches!(self.with_expiries(key), Some(Form::General(versions)) if versions.fields.have_history())
    }

    /// The origins for a [`Change::Prolong`] of this site: the batches that have begun the key.
    pub fn origins(&self, key: Key<'_>, now_ms: u64, stable: &VersionVector) -> VersionVector {
        self.current(key).map(|it| origins_after(it.shown_times(), now_ms, stable)).unwrap_or_default()
    }

    /// The origins for a [`Change::ProlongField`] of this site: the batches that have put the field's values.
    pub fn field_origins(&self, key: Key<'_>, field: &[u8], stable: &VersionVector) -> VersionVector {
        let values = self.with_element(key, Kind::Hash, field, |element| {
            element.values.iter().map(|it| (it.version.writer, it.version.number)).collect()
        });
        origins_of(values.unwrap_or_default(), stable)
    }

    /// Records an expiry by this site, which has `seen` these batches before. `value` is what the key had.
    pub(crate) fn note_expiry(
        &mut self,
        key: Key<'_>,
        value: Saved,
        stamp: Stamp,
        version: Version,
        seen: &VersionVector,
    ) {
        let mut knew = seen.clone();
        knew.raise(version.writer, version.number);
        if !self.add_small_expiry(key, stamp, Author { version, knew: &knew }, &knew, || Arc::clone(&value)) {
            self.begin_history(key, value, &knew);
            self.note_in_history(key, Change::Expired(stamp), version, seen);
        }
    }

    /// Gives a key a history before an expiry, unless it has one. The checkpoint is `value`, which the key
    /// has after the batches `seen`.
    pub(super) fn begin_history(&mut self, key: Key<'_>, value: Saved, seen: &VersionVector) {
        self.edit(key, |versions| {
            if versions.history.is_none() {
                let checkpoint =
                    Checkpoint { value: Some(value), versions: versions.clone(), seen: seen.clone() };
                versions.history = Some(Arc::new(History::after(checkpoint)));
            }
        });
    }

    /// Gives a field a history, unless it has one, before a [`Change::FieldExpired`] of this site removes
    /// this content.
    pub fn begin_field_history(&mut self, key: Key<'_>, field: &[u8], content: Content) {
        let shown = OneField { content: Some(content), is_incomplete: false };
        self.edit(key, |versions| versions.begin_field_history(key, field, shown));
    }

    /// Records an effect of this site in the histories and the versions of its key. The site has seen all
    /// that is here, so the effect needs no replay.
    pub(super) fn note_in_history(
        &mut self,
        key: Key<'_>,
        change: Change<'_>,
        version: Version,
        seen: &VersionVector,
    ) {
        let period = self.period;
        let mut knew = seen.clone();
        knew.raise(version.writer, version.number);
        let author = Author { version, knew: &knew };
        self.edit(key, |versions| {
            if let Some(history) = &mut versions.history {
                Arc::make_mut(history).add(change, author, period);
            }
            versions.fields.log(change, author, period, |_| {});
            versions.note_in_generations(change, version, seen);
            versions.note(change, version, period);
        });
    }

    /// Records a flush of this site. Histories outlast it and log it as a delete, as they do for DEL, so that
    /// a replay has the same effects at every site.
    pub(super) fn note_flush(&mut self, db: usize, version: Version, seen: &VersionVector) {
        let kept = self.keys.iter().filter(|row| row.db == db && row.form.follows_expiries());
        let names = BTreeSet::from_iter(kept.map(|row| row.name.clone()));
        self.retain(|key| key.db != db || !names.is_empty() && names.contains(&key.name.into()));
        names.iter().for_each(|name| self.note_in_history(Key { db, name }, Change::DELETE, version, seen));
    }

    /// Adds an effect to the history of its key, if there is one. Returns true if the key needs a replay,
    /// which then follows at the end of the record.
    #[inline]
    pub(super) fn log(&mut self, key: Key<'_>, change: Change<'_>, author: Author<'_>) -> bool {
        let period = self.period;
        let add = |history: &mut Arc<History>| Arc::make_mut(history).add(change, author, period);
        let needs_replay = self.has_tentative_expiry(key)
            && self.edit(key, |versions| versions.history.as_mut().is_some_and(add));
        if needs_replay {
            self.stale.insert((key.db, key.name.into()));
        }
        needs_replay
    }

    /// Computes a stale key anew from its history, in the versions and in the store.
    pub(super) fn replay(&mut self, key: Key<'_>, store: &mut impl Store) {
        let row = self.take(key).map(Form::into_general).unwrap_or_default();
        let mut history = Arc::unwrap_or_clone(row).history.expect("only such keys are stale");
        let replay =
            Replay { key, scope: Scope::Key, period: self.period, has_generations: self.has_generations };
        let (mut versions, steps) = Arc::make_mut(&mut history).replay(replay, store);
        // A generation that has come back may have passed since, or may live beside another one.
        if let Some(cause) = history.log.last().filter(|_| versions.generations.is_some()) {
            self.contests.insert((key.db, key.name.into(), None), cause.version);
        }
        versions.history = Some(history);
        self.ordering_steps += steps;
        self.keep(key, Arc::new(versions));
    }
}
