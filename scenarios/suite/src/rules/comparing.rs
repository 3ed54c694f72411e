//! How a trial compares an operation under a fault with one without: their data, and what their callers were told.
//!
//! Two values that are equal only because both are masked prove nothing. Where a mask could conceal the harm that a rule
//! looks for, the point is not judged.
//!
//! `once` is the operation in the recording without a fault, `self.base`, and `found` is the same operation under
//! the fault. The *effects* of a call are its callbacks into the test, and its changes of its receiver and
//! arguments.

use std::collections::BTreeSet;

use super::{Abort, Judged, Trial};
use crate::compare::{Concealed, Difference, are_alike};
use crate::data::{Entry, Key};
use crate::patterns::{derived_keys, statistics, unread_counters};
use crate::recording::{End, Operation, Recording};

const MASKED: &str = "the value is random as a whole, or has a random amount, so two runs cannot be compared";
pub(super) const ONLY_A_COUNTER: &str =
    "only a counter beside the real work is off, and no test reads it, so it may merely count attempts";
pub(super) const ONLY_OVERWRITTEN: &str =
    "only an overwritten key with a TTL differs, which may be a heartbeat or may hold a result";

/// Whether the caller of an operation can tell that it has met a fault.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Told {
    Yes,
    /// Something differs that the caller could look at, but that does not clearly report a failure.
    Perhaps,
    No,
}

impl Trial<'_> {
    /// What other threads or programs have changed meanwhile is left out, and so is each key for which `ignores` holds.
    pub(super) fn difference(
        &self,
        found: Judged<'_>,
        expected: Judged<'_>,
        ignores: impl Fn(&Key, &Entry) -> bool,
    ) -> Difference {
        let is_foreign =
            |key: &Key| [found, expected].iter().any(|it| it.operation.foreign_keys.contains(key));
        self.noise.compare(found.after, expected.after, |key, entry| is_foreign(key) || ignores(key, entry))
    }

    /// Makes sure that the agreement of two runs means something. The point is not judged if one of the keys is
    /// equal only through masks that could conceal `level` or more.
    pub(super) fn check_masks<'k>(
        &self,
        found: Judged<'_>,
        expected: Judged<'_>,
        keys: impl IntoIterator<Item = &'k Key>,
        level: Concealed,
    ) -> Result<(), Abort> {
        // Values that are equal byte for byte need no mask, and no mask can hide that a key is missing.
        let is_concealed = |key: &Key| match (found.after.get(key), expected.after.get(key)) {
            (Some(found), Some(expected)) => {
                !found.is_like(expected) && self.noise.concealed(key, found) >= level
            }
            _ => false,
        };
        if keys.into_iter().any(is_concealed) { Err(Abort::NotJudged(MASKED)) } else { Ok(()) }
    }

    /// Checks the masks of the keys whose new value builds on the old one. Only those can be wrong after a repeated
    /// write. A repetition may rightly store a fresh token, so only a masked amount or long text is a reason for
    /// doubt.
    pub(super) fn check_derived_values(
        &self,
        run: &Recording,
        found: Judged<'_>,
        expected: Judged<'_>,
    ) -> Result<(), Abort> {
        self.check_masks(found, expected, derived_keys(run, found.operation), Concealed::Content)
    }

    /// The masked names of the counters for statistics that any of these calls has written. They count attempts and
    /// failures too, so they are right whatever they say.
    pub(super) fn statistics_of(&self, calls: &[(&Recording, &Operation)]) -> BTreeSet<Vec<u8>> {
        let keys = calls.iter().flat_map(|(run, operation)| statistics(run, operation));
        keys.map(|key| self.noise.key_name(&key)).collect()
    }

    /// Whether nothing else is wrong than counters beside the real work, which the test never reads.
    pub(super) fn is_of_unread_counters(&self, difference: &Difference, operation: &Operation) -> bool {
        let counters = unread_counters(self.base, operation);
        difference.wrong_fields().iter().all(|(key, _)| counters.contains(key))
    }

    /// Whether two calls of the operation have returned the same, apart from what varies without faults.
    pub(super) fn have_same_result(&self, one: &Operation, other: &Operation) -> bool {
        match (one.result(), other.result()) {
            (Some(result), Some(other_result)) => {
                are_alike(result, other_result, self.samples(&one.id, Operation::result))
            }
            // The plugins do not report which error was raised, so any two count as the same.
            _ => one.end == End::Raised && other.end == End::Raised,
        }
    }

    /// Compares all that the caller can see: the result, the calls of its callbacks, and the objects that it has passed.
    pub(super) fn was_told(&self, once: &Operation, found: &Operation) -> Told {
        // A call without an answer has raised an error, which no caller can overlook.
        let (Some(usual), Some(answer)) = (once.answer(), found.answer()) else { return Told::Yes };
        if !self.have_same_result(once, found) {
            return Told::Yes;
        }
        let is_usual = |name: &String, text: &String| {
            let samples = self.samples(&once.id, |it| Some(it.answer()?.effects.get(name)?));
            usual.effects.get(name).is_some_and(|usual| are_alike(usual, text, samples))
        };
        let unusual: Vec<&String> = answer
            .effects
            .iter()
            .filter(|(name, text)| !is_usual(name, text))
            .map(|(_, text)| text)
            .collect();
        // A new text, such as an error that is passed to a callback, tells the caller. A changed number may be a
        // mere statistic, and a callback that is never called is easily overlooked. An opaque result, into which the
        // plugin could not look, may or may not carry the error.
        let lacks_an_effect = usual.effects.keys().any(|name| !answer.effects.contains_key(name));
        if unusual.iter().any(|text| text.parse::<f64>().is_err()) {
            Told::Yes
        } else if !unusual.is_empty() || lacks_an_effect || answer.is_opaque {
            Told::Perhaps
        } else {
            Told::No
        }
    }

    /// A text about an operation, from two runs without faults.
    fn samples<'s>(
        &'s self,
        id: &str,
        text_of: impl Fn(&'s Operation) -> Option<&'s str>,
    ) -> Option<(&'s str, &'s str)> {
        let sample = |run: &'s Recording| text_of(run.operation(id)?);
        sample(self.base).zip(sample(self.control.as_ref().map_or(self.other, |control| &control.recording)))
    }
}
