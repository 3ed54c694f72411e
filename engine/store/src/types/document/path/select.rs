//! Finding the values that a path means, in the reference's order: what a step selects in a value comes before what it
//! selects further down.

use super::super::value::{Children, JsonValue, View};
use super::expression::{Expression, Scope};
use super::{Budget, Selector, Step};

/// A search that is under way. Its functions return false when it is to stop.
pub(super) struct Selection<'s, 'a> {
    pub root: JsonValue<'a>,
    /// The place of the current value.
    pub location: Vec<u32>,
    pub visit: &'s mut dyn FnMut(&[u32], JsonValue<'a>) -> bool,
    pub budget: &'s Budget,
}

impl<'a> Selection<'_, 'a> {
    /// Follows the steps from a value.
    pub fn select(&mut self, value: JsonValue<'a>, steps: &[Step]) -> bool {
        if !self.budget.work(1) {
            return false;
        }
        let Some((step, rest)) = steps.split_first() else { return (self.visit)(&self.location, value) };
        if !self.select_here(value, step, rest) {
            return false;
        }
        // The same step again in each child.
        !step.is_deep
            || value.children().enumerate().all(|(number, (_, child))| self.enter(number, child, steps))
    }

    fn enter(&mut self, number: usize, child: JsonValue<'a>, steps: &[Step]) -> bool {
        self.location.push(number as u32);
        let goes_on = self.select(child, steps);
        self.location.pop();
        goes_on
    }

    fn select_here(&mut self, value: JsonValue<'a>, step: &Step, rest: &[Step]) -> bool {
        match &step.selector {
            Selector::Names(names) if !self.budget.work(names.len()) => false,
            Selector::Indexes(indexes) if !self.budget.work(indexes.len()) => false,
            Selector::Name(name) => self.member(value, name, rest),
            Selector::Names(names) => names.iter().all(|name| self.member(value, name, rest)),
            Selector::All => {
                value.children().enumerate().all(|(number, (_, child))| self.enter(number, child, rest))
            }
            // A value without children is tested itself, unless `..` has tested it as a child.
            Selector::Filter(filter) if !matches!(value.view(), View::Array(_) | View::Object(_)) => {
                step.is_deep || !self.accepts(filter, value) || self.select(value, rest)
            }
            Selector::Filter(filter) => {
                value.children().enumerate().all(|(number, (_, child))| match self.accepts(filter, child) {
                    true => self.enter(number, child, rest),
                    false => self.budget.work(1),
                })
            }
            Selector::Indexes(indexes) => {
                let View::Array(elements) = value.view() else { return true };
                indexes.iter().all(|index| match element(elements, *index) {
                    Some((number, child)) => self.enter(number, child, rest),
                    None => true,
                })
            }
            Selector::Slice { start, end, step } => {
                let View::Array(elements) = value.view() else { return true };
                let len = elements.len();
                let (start, end) = (from_start(*start, len), from_start(*end, len));
                (start..end)
                    .zip(elements.behind(start))
                    .step_by(*step)
                    .all(|(number, (_, child))| self.enter(number, child, rest))
            }
        }
    }

    fn accepts(&self, filter: &Expression, current: JsonValue<'a>) -> bool {
        filter.is_true(Scope { current, root: self.root, budget: self.budget })
    }

    fn member(&mut self, value: JsonValue<'a>, name: &[u8], rest: &[Step]) -> bool {
        match value.member(name) {
            Some((number, child)) => self.enter(number, child, rest),
            None => true,
        }
    }
}

fn element(elements: Children<'_>, index: i64) -> Option<(usize, JsonValue<'_>)> {
    let number = match usize::try_from(index) {
        Ok(number) => number,
        Err(_) => elements.len().checked_sub(index.unsigned_abs() as usize)?,
    };
    elements.nth_child(number).map(|child| (number, child))
}

/// A bound of a slice as a number between zero and the length.
fn from_start(bound: i64, len: usize) -> usize {
    match usize::try_from(bound) {
        Ok(bound) => bound.min(len),
        Err(_) => len.saturating_sub(bound.unsigned_abs() as usize),
    }
}
