//! A number with unstable increments.
//!
//! Floats round, so their sum depends on the order of the additions. If each site added increments as they
//! arrive, the sites would differ in the last digits. So every site adds them in the order of their ranks.

use super::ordered::Ordered;
use super::places::Mark;
use crate::codec::{Put, Reader};
use crate::edit::Number;
use crate::version_vector::VersionVector;

#[derive(Clone, Debug)]
pub(super) struct Sum {
    pub increments: Ordered<Increment>,
    /// The result of the increments in their present order, which the store shows.
    pub total: Number,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Increment {
    /// The sum before this increment. Subtracting the amount would not restore it exactly.
    before: Number,
    amount: Number,
}

impl Sum {
    pub fn of(base: Number) -> Sum {
        Sum { increments: Ordered::default(), total: base }
    }

    /// Adds an increment as the last one, even if it is late, and returns the new total.
    pub fn add(&mut self, amount: Number, mark: Mark) -> Number {
        self.increments.push(mark, Increment { before: self.total, amount });
        self.total = self.total.plus(amount);
        self.total
    }

    /// Gives late increments their places, and returns how many increments were added again.
    pub fn put_in_order(&mut self) -> usize {
        let Some(first) = self.increments.first_misplaced() else { return 0 };
        self.add_up(first, self.increments[first].1.before);
        self.increments.len() - first
    }

    /// Adds the amount of a step, which has no stamp, and returns the new total.
    ///
    /// A site sends a step only while it has no unstable increments of the number. So those that the author
    /// `knew` are stable and become part of the base, and the step comes before all others.
    pub fn add_first(&mut self, amount: Number, knew: &VersionVector) -> Number {
        self.put_in_order();
        self.increments.drop_while(|mark| knew.has(mark.version));
        self.add_up(0, self.base().plus(amount));
        self.total
    }

    /// The number before the first increment that is kept.
    fn base(&self) -> Number {
        self.increments.first().map_or(self.total, |(_, first)| first.before)
    }

    /// Sorts the increments from `first` on, and adds them again to `before`.
    fn add_up(&mut self, first: usize, before: Number) {
        self.total = self.increments.sort_from(first).iter_mut().fold(before, |sum, (_, increment)| {
            increment.before = sum;
            sum.plus(increment.amount)
        });
    }

    /// Forgets the stable increments, as far as no unstable one comes before them. Returns true if none is
    /// left.
    pub fn drop_until(&mut self, period: u64) -> bool {
        self.increments.drop_while(|mark| mark.period <= period);
        self.increments.is_empty()
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        self.base().write(out);
        out.list(self.increments.iter(), |out, (mark, increment)| {
            mark.write(out);
            increment.amount.write(out);
        });
        self.total.write(out);
    }

    /// Decodes a sum. Snapshots are taken between records, so increments that are out of order mean damage.
    pub fn read(from: &mut Reader<'_>) -> Option<Sum> {
        let mut sum = Sum::of(Number::read(from)?);
        for _ in 0..from.number()? {
            let mark = Mark::read(from)?;
            sum.add(Number::read(from)?, mark);
        }
        sum.total = Number::read(from)?;
        sum.increments.is_in_order().then_some(sum)
    }
}
