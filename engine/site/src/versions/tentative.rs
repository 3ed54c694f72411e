//! The keys with tentative expiries among the [`Versions`]: their histories begin, get the effects, and are replayed.

use std::sync::Arc;

use super::history::{Checkpoint, History};
use super::times::origins_after;
use super::{Author, Form, Versions};
use crate::effect::Change;
use crate::store::{Key, Saved, Store};
use crate::version_vector::VersionVector;

impl Versions {
    #[inline]
    fn history(&self, key: Key<'_>) -> Option<&History> {
        // Histories count as edits, so most datasets need no lookup.
        (self.edit_bytes > 0).then(|| self.find(key)?.history())?
    }

    #[inline]
    pub fn has_tentative_expiry(&self, key: Key<'_>) -> bool {
        self.history(key).is_some()
    }

    pub(crate) fn has_cancelled_expiry(&self, key: Key<'_>) -> bool {
        self.history(key).is_some_and(|history| history.cancelled > 0)
    }

    /// Whether an expired value of the key may yet come back. Then each element that the key shows has a version.
    pub fn hides_a_value(&self, key: Key<'_>) -> bool {
        self.history(key).is_some_and(History::hides_a_value)
    }

    /// Those of a [`Change::Prolong`] of this site.
    pub fn origins(&self, key: Key<'_>, now_ms: u64, stable: &VersionVector) -> VersionVector {
        let versions = self.find(key).cloned().map(Form::into_general);
        versions.map(|it| origins_after(&it.times, now_ms, stable)).unwrap_or_default()
    }

    /// Before an expiry. The key has this value, after the batches `seen`.
    pub(crate) fn begin_history(&mut self, key: Key<'_>, value: Saved, seen: &VersionVector) {
        let mut row = self.take(key).map(Form::into_general).unwrap_or_default();
        let versions = Arc::make_mut(&mut row);
        if versions.history.is_none() {
            let checkpoint =
                Checkpoint { value: Some(value), versions: versions.clone(), seen: seen.clone() };
            versions.history = Some(Arc::new(History::after(checkpoint)));
        }
        self.keep(key, row);
    }

    /// Adds an effect to the history of its key, if there is one. True if that needs a replay.
    #[inline]
    pub(super) fn log(&mut self, key: Key<'_>, change: Change<'_>, author: Author<'_>) -> bool {
        if !self.has_tentative_expiry(key) {
            return false;
        }
        let mut row = self.take(key).map(Form::into_general).unwrap_or_default();
        let history = Arc::make_mut(&mut row).history.as_mut().expect("it has one");
        let needs_replay = Arc::make_mut(history).add(change, author, self.period);
        self.keep(key, row);
        self.stale.extend(needs_replay.then(|| (key.db, key.name.into())));
        needs_replay
    }

    pub(super) fn replay(&mut self, key: Key<'_>, store: &mut impl Store) {
        let row = self.take(key).map(Form::into_general).unwrap_or_default();
        let mut history = Arc::unwrap_or_clone(row).history.expect("only such keys are stale");
        let (mut versions, steps) = Arc::make_mut(&mut history).replay(key, store, self.period);
        versions.history = Some(history);
        self.ordering_steps += steps;
        self.keep(key, Arc::new(versions));
    }
}
