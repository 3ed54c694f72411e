//! A number with increments that are not stable. Floats round, so every site adds them in the order of their stamps.

use super::ordered::Ordered;
use super::places::Mark;
use crate::codec::{Put, Reader};
use crate::edit::Number;
use crate::version_vector::VersionVector;

#[derive(Clone, Debug)]
pub(super) struct Sum {
    pub increments: Ordered<Increment>,
    pub total: Number,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Increment {
    before: Number,
    amount: Number,
}

impl Sum {
    pub fn of(base: Number) -> Sum {
        Sum { increments: Ordered::default(), total: base }
    }

    /// Returns the new total.
    pub fn add(&mut self, amount: Number, mark: Mark) -> Number {
        self.increments.push(mark, Increment { before: self.total, amount });
        self.total = self.total.plus(amount);
        self.total
    }

    /// Returns how many increments were added again.
    pub fn put_in_order(&mut self) -> usize {
        let Some(first) = self.increments.first_misplaced() else { return 0 };
        self.add_up(first, self.increments[first].1.before);
        self.increments.len() - first
    }

    /// An amount without a stamp. Its author had seen only stable increments, so it comes before all others.
    pub fn add_first(&mut self, amount: Number, knew: &VersionVector) -> Number {
        self.put_in_order();
        self.increments.drop_while(|mark| knew.has(mark.version));
        self.add_up(0, self.base().plus(amount));
        self.total
    }

    fn base(&self) -> Number {
        self.increments.first().map_or(self.total, |(_, first)| first.before)
    }

    fn add_up(&mut self, first: usize, before: Number) {
        self.total = self.increments.sort_from(first).iter_mut().fold(before, |sum, (_, increment)| {
            increment.before = sum;
            sum.plus(increment.amount)
        });
    }

    /// Forgets the stable increments, as far as no other comes before them. True if none is left.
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
