//! A number with increments that are not stable. Floats round, so every site adds them in the order of their stamps.

use super::places::Mark;
use crate::codec::{Put, Reader};
use crate::edit::Number;
use crate::version_vector::VersionVector;

#[derive(Clone, Debug)]
pub(super) struct Sum {
    base: Number,
    amounts: Vec<(Mark, Number)>,
    total: Number,
}

impl Sum {
    pub fn of(base: Number) -> Sum {
        Sum { base, amounts: Vec::new(), total: base }
    }

    /// Returns the new total.
    pub fn add(&mut self, amount: Number, mark: Mark) -> Number {
        let at = self.amounts.partition_point(|(other, _)| other.rank() <= mark.rank());
        let commutes = matches!((self.total, amount), (Number::Int(_), Number::Int(_)));
        self.amounts.insert(at, (mark, amount));
        self.total = match commutes || at + 1 == self.amounts.len() {
            true => self.total.plus(amount),
            false => self.added_up(),
        };
        self.total
    }

    /// An amount without a stamp. Its author had seen only stable increments, so it comes before all others.
    pub fn add_first(&mut self, amount: Number, knew: &VersionVector) -> Number {
        self.fold_while(|mark| knew.has(mark.version));
        self.base = self.base.plus(amount);
        self.total = self.added_up();
        self.total
    }

    fn added_up(&self) -> Number {
        self.amounts.iter().fold(self.base, |sum, (_, amount)| sum.plus(*amount))
    }

    fn fold_while(&mut self, is_stable: impl Fn(&Mark) -> bool) {
        let stable = self.amounts.iter().take_while(|(mark, _)| is_stable(mark)).count();
        self.base = self.amounts.drain(..stable).fold(self.base, |sum, (_, amount)| sum.plus(amount));
    }

    /// Adds the stable increments to the base, as far as no other comes before them. True if none is left.
    pub fn drop_until(&mut self, period: u64) -> bool {
        self.fold_while(|mark| mark.period <= period);
        self.amounts.is_empty()
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        self.base.write(out);
        out.list(&self.amounts, |out, (mark, amount)| {
            mark.write(out);
            amount.write(out);
        });
        self.total.write(out);
    }

    pub fn read(from: &mut Reader<'_>) -> Option<Sum> {
        Some(Sum {
            base: Number::read(from)?,
            amounts: from.list(|from| Some((Mark::read(from)?, Number::read(from)?)))?,
            total: Number::read(from)?,
        })
    }
}
