//! Counts the work of a query, so that it pauses after each slice and ends at its timeout.
//!
//! Work is counted in steps and not in time, so a query pauses at the same places on every machine. A step is the visit of one
//! entry of a list, and takes about ten nanoseconds. The work of a query has no other limit, since it lets others run.

use std::cell::Cell;

use squall_store::budget::Budget;
pub use squall_store::budget::STEPS_PER_MS;
use squall_store::work::{self, Work};

pub const SLICE_STEPS: usize = STEPS_PER_MS / 5;

pub struct Meter<'m> {
    left_in_slice: Cell<usize>,
    left_until_timeout: Cell<usize>,
    spent_in_slices: Cell<usize>,
    pause: &'m dyn Fn(),
    /// Pays for the memory of rows, groups and shown documents.
    pub budget: Budget,
}

impl<'m> Meter<'m> {
    /// `pause` returns when the next slice may begin. A timeout of zero is none.
    pub fn new(timeout_ms: u64, pause: &'m dyn Fn()) -> Meter<'m> {
        let steps = match usize::try_from(timeout_ms) {
            Ok(0) | Err(_) => usize::MAX,
            Ok(ms) => ms.saturating_mul(STEPS_PER_MS),
        };
        Meter {
            left_in_slice: Cell::new(SLICE_STEPS),
            left_until_timeout: Cell::new(steps),
            spent_in_slices: Cell::new(0),
            pause,
            budget: Budget::unlimited(),
        }
    }

    pub fn with_budget(self, budget: Budget) -> Meter<'m> {
        Meter { budget, ..self }
    }

    #[inline]
    pub fn spend(&self, steps: usize) {
        work::count(Work::Step, steps);
        match self.left_in_slice.get().checked_sub(steps) {
            Some(left) => self.left_in_slice.set(left),
            None => self.end_slice(steps),
        }
    }

    #[cold]
    fn end_slice(&self, steps: usize) {
        let spent = SLICE_STEPS - self.left_in_slice.replace(SLICE_STEPS) + steps;
        self.left_until_timeout.set(self.left_until_timeout.get().saturating_sub(spent));
        self.spent_in_slices.set(self.spent_in_slices.get().saturating_add(spent));
        (self.pause)();
    }

    /// The steps so far.
    pub fn spent(&self) -> usize {
        self.spent_in_slices.get().saturating_add(SLICE_STEPS - self.left_in_slice.get())
    }

    #[inline]
    pub fn has_timed_out(&self) -> bool {
        self.left_until_timeout.get() == 0
    }

    /// Spends `steps` for each item.
    pub fn each<I: IntoIterator>(&self, steps: usize, items: I) -> impl Iterator<Item = I::Item> {
        items.into_iter().inspect(move |_| self.spend(steps))
    }

    /// A stable sort. Unlike those of the standard library it accepts any `compare`: texts and numbers in one column have no
    /// total order.
    pub fn sort<T>(&self, items: &mut Vec<T>, compare: &impl Fn(&T, &T) -> std::cmp::Ordering) {
        if items.len() < 2 {
            return;
        }
        let mut second = items.split_off(items.len() / 2);
        self.sort(items, compare);
        self.sort(&mut second, compare);
        let first = std::mem::replace(items, Vec::with_capacity(items.len() + second.len()));
        let mut second = self.each(4, second).peekable();
        for item in self.each(4, first) {
            items.extend(std::iter::from_fn(|| second.next_if(|other| compare(other, &item).is_lt())));
            items.push(item);
        }
        items.extend(second);
    }
}
