//! The effects of increments.
//!
//! An increment must not travel as its result. If fra and nyc each increment 10 and send 11, one increment is
//! lost. So the effect carries the amount:
//!
//! - Whole numbers and decimal text are added exactly, so their increments commute and travel as steps.
//! - Other scores are floats, whose sum depends on the order. They travel as edits, which every site adds in
//!   the order of their stamps.
//! - An increment that creates its element puts a counter, which is added to concurrent values.

use squall_dataset::arguments::float::parse_float;
use squall_site::{Content, Key, Kind, Merging, Number, Operation, Step};

use crate::author::Author;

/// The greatest magnitude of a counter. The sum of eight sites' counters of this size does not overflow.
pub(crate) const COUNTER_MAX: u128 = 1 << 59;
/// Whole scores below this magnitude count as counters, because a float holds the sum of eight of them
/// exactly.
const SCORE_COUNTER_MAX: u64 = 1 << 47;

/// An element before and after a command.
type Changed<'a> = (Option<&'a Content>, &'a Content);

impl Author<'_> {
    /// Writes the effect of INCR, HINCRBY, ZINCRBY and the like. `amount` is the argument that ZINCRBY adds,
    /// and is ignored for other kinds. If no increment describes the change, the result is sent as a new
    /// value.
    pub(crate) fn number_changed(
        &mut self,
        key: Key<'_>,
        kind: Kind,
        element: &[u8],
        (old, new): Changed<'_>,
        amount: &[u8],
    ) {
        let counts = |number: &i64| kind != Kind::SortedSet || number.unsigned_abs() < SCORE_COUNTER_MAX;
        match (old.map(|old| old.number().filter(counts)), new.number().filter(counts)) {
            (None, Some(_)) => self.put(key, kind, element, new, Merging::Counter),
            (Some(Some(old)), Some(sum))
                if self.step(key, kind, element, Step::Add(sum.wrapping_sub(old))) => {}
            _ if kind == Kind::SortedSet
                && self.score_changed(key, element, (old, new), amount).is_some() => {}
            _ => self.put(key, kind, element, new, Merging::Newest),
        }
    }

    /// Writes the increment of a score as an edit. Returns `None` if the result has to be sent instead.
    fn score_changed(
        &mut self,
        key: Key<'_>,
        member: &[u8],
        (old, new): Changed<'_>,
        amount: &[u8],
    ) -> Option<()> {
        let from = old.map_or(Some(0.0), Content::score)?;
        let by = parse_float(amount)?;
        // The other sites have to be able to read the edit, and to arrive at the score that this site has
        // stored.
        if !self.is_upgraded() || !(from + by).is_finite() || Content::of_score(from + by) != *new {
            return None;
        }
        // An edit needs a value to act on. As a counter, this zero does not replace a concurrent score.
        if old.is_none() {
            self.put(key, Kind::SortedSet, member, &Content::of("0"), Merging::Counter);
        }
        let operation = Operation::Increment { from: Number::Float(from), by: Number::Float(by) };
        self.edit_element(key, Kind::SortedSet, member, operation);
        Some(())
    }

    /// Writes the effect of INCRBYFLOAT or HINCRBYFLOAT. The step is the exact difference between the old
    /// text and the new one, so no site rounds again.
    pub(crate) fn decimal_changed(
        &mut self,
        key: Key<'_>,
        kind: Kind,
        element: &[u8],
        (old, new): Changed<'_>,
    ) {
        let counts = |content: &Content| {
            content.decimal().filter(|it| it.unsigned_abs() < COUNTER_MAX * Content::ONE as u128)
        };
        let zero = Content { expires: new.expires, ..Content::of("0") };
        let from = old.unwrap_or(&zero);
        let step = counts(from).zip(counts(new)).map(|(from, sum)| Step::AddDecimal(sum - from));
        // The step has to reproduce the very text that this site has stored, or the sites would differ.
        match step.filter(|step| self.is_upgraded() && leads_to(from, *step, new)) {
            Some(_) if old.is_none() => self.put(key, kind, element, new, Merging::Counter),
            Some(step) if self.step(key, kind, element, step) => {}
            _ => self.put(key, kind, element, new, Merging::Newest),
        }
    }

    /// Sends only the expiry time of a field that has kept its value, and returns whether that was the case.
    ///
    /// 1. fra runs HEXPIRE on a counter, while nyc increments it.
    /// 2. If fra put the field anew, that would replace the value on which nyc's increment counts, and lose
    ///    the increment.
    ///
    /// A put would also outlast a concurrent delete, and so undo a logout. A text is still put if the command
    /// `writes_value`, as a new login does. It is also put before the seventh protocol, because an earlier
    /// release removes an expired text for good, and only a put brings it back.
    pub(crate) fn time_changed(
        &mut self,
        key: Key<'_>,
        field: &[u8],
        (old, new): Changed<'_>,
        writes_value: bool,
    ) -> bool {
        let keeps_value = old.is_some_and(|old| old.bytes == new.bytes);
        let spares_text = self.binds_times() && !writes_value;
        let is_enough = self.is_upgraded() && keeps_value && (spares_text || new.decimal().is_some());
        if is_enough {
            self.set_field_time(key, field, new.expires);
            self.prolong_field(key, field, new.expires);
        }
        is_enough
    }
}

/// Whether `step` turns `old` into exactly `new`.
fn leads_to(old: &Content, step: Step, new: &Content) -> bool {
    let mut content = old.clone();
    content.take_step(step);
    content == *new
}
