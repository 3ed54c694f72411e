//! The effects of increments. Whole numbers and decimal text are added exactly, so their steps commute. Other scores
//! round, and are added in the order of edits.

use squall_dataset::arguments::float::parse_float;
use squall_site::{Content, Key, Kind, Merging, Number, Operation, Step};

use crate::author::Author;

/// No sum of eight sites' counters below this overflows.
pub(crate) const COUNTER_MAX: u128 = 1 << 59;
/// No such sum of scores is rounded.
const SCORE_COUNTER_MAX: u64 = 1 << 47;

/// An element before and after a command.
type Changed<'a> = (Option<&'a Content>, &'a Content);

impl Author<'_> {
    /// `amount` is the argument that ZINCRBY adds.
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

    /// `None` if the result has to be sent.
    fn score_changed(
        &mut self,
        key: Key<'_>,
        member: &[u8],
        (old, new): Changed<'_>,
        amount: &[u8],
    ) -> Option<()> {
        let (from, by) = (old.map_or(Some(0.0), Content::score)?, parse_float(amount)?);
        if !self.is_upgraded() || !(from + by).is_finite() || Content::of_score(from + by) != *new {
            return None;
        }
        if old.is_none() {
            self.put(key, Kind::SortedSet, member, &Content::of("0"), Merging::Counter);
        }
        let operation = Operation::Increment { from: Number::Float(from), by: Number::Float(by) };
        self.edit_element(key, Kind::SortedSet, member, operation);
        Some(())
    }

    /// INCRBYFLOAT and HINCRBYFLOAT send the difference of the two texts.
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
        match step.filter(|step| self.is_upgraded() && leads_to(from, *step, new)) {
            Some(_) if old.is_none() => self.put(key, kind, element, new, Merging::Counter),
            Some(step) if self.step(key, kind, element, step) => {}
            _ => self.put(key, kind, element, new, Merging::Newest),
        }
    }

    /// Sends only the time if a field has kept its number, so that concurrent increments count.
    pub(crate) fn time_changed(&mut self, key: Key<'_>, field: &[u8], (old, new): Changed<'_>) -> bool {
        let is_enough =
            self.is_upgraded() && old.is_some_and(|old| old.bytes == new.bytes) && new.decimal().is_some();
        if is_enough {
            self.set_field_time(key, field, new.expires);
            self.prolong_field(key, field, new.expires);
        }
        is_enough
    }
}

fn leads_to(old: &Content, step: Step, new: &Content) -> bool {
    let mut content = old.clone();
    content.take_step(step);
    content == *new
}
