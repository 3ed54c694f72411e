//! What one request may take, in bytes and in work.
//!
//! Reading data once is free, however large it is. A budget pays for what multiplies: a value that is named again and
//! again, empty buckets, columns, marks. A handler spends before it allocates or changes anything, and passes the error on.
//!
//! Work is counted in steps of about ten nanoseconds and not in time, so a request ends at the same place on every machine.

use std::cell::Cell;
use std::fmt;

use crate::work::{self, Work};

pub const STEPS_PER_MS: usize = 100_000;

/// What a request may make of each byte that it reads once. Text is longer than packed values.
const BYTES_PER_READ_BYTE: usize = 8;

/// What each command of a transaction brings along, so that many ordinary ones use up nothing.
const QUEUED_BYTES: usize = 16 << 10;
const QUEUED_STEPS: usize = 2 * STEPS_PER_MS;

/// The part of a budget that is used up.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OverBudget {
    Bytes,
    Work,
}

impl fmt::Display for OverBudget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            OverBudget::Bytes => "ERR the request needs more memory than 'request-max-bytes' allows",
            OverBudget::Work => "ERR the request needs more work than 'request-max-work' allows",
        })
    }
}

#[derive(Clone, Debug)]
pub struct Budget {
    bytes: Account,
    steps: Account,
}

#[derive(Clone, Debug)]
struct Account {
    left: Cell<usize>,
    /// The most that the next command of a transaction may have left: what data has added serves one command.
    own: usize,
}

impl Account {
    #[inline]
    fn new(amount: usize) -> Account {
        Account { left: Cell::new(amount), own: amount }
    }

    #[inline]
    fn take(&self, amount: usize) -> Option<()> {
        self.left.get().checked_sub(amount).map(|left| self.left.set(left))
    }

    #[inline]
    fn add(&self, amount: usize) {
        self.left.set(self.left.get().saturating_add(amount));
    }
}

impl Budget {
    #[inline]
    pub fn new(bytes: usize, steps: usize) -> Budget {
        Budget { bytes: Account::new(bytes), steps: Account::new(steps) }
    }

    #[inline]
    pub fn unlimited() -> Budget {
        Budget::new(usize::MAX, usize::MAX)
    }

    /// Passes what is left to the next command of a transaction.
    #[inline]
    pub fn carry_over(&mut self) {
        for (account, share) in [(&mut self.bytes, QUEUED_BYTES), (&mut self.steps, QUEUED_STEPS)] {
            *account = Account::new(account.own.min(account.left.get()));
            account.add(share);
        }
    }

    /// Takes back all that was spent and added since `earlier` was cloned from this budget.
    pub fn restore(&self, earlier: &Budget) {
        self.bytes.left.set(earlier.bytes_left());
        self.steps.left.set(earlier.steps_left());
    }

    /// What fails is not spent.
    #[inline]
    pub fn spend_bytes(&self, bytes: usize) -> Result<(), OverBudget> {
        self.bytes.take(bytes).ok_or(OverBudget::Bytes)
    }

    #[inline]
    pub fn spend_steps(&self, steps: usize) -> Result<(), OverBudget> {
        self.steps.take(steps).ok_or(OverBudget::Work)?;
        work::count(Work::Step, steps);
        Ok(())
    }

    /// Spends steps, or all that are left. False once there are none: for a search that asks afterwards why it has stopped.
    #[inline]
    pub fn work(&self, steps: usize) -> bool {
        work::count(Work::Step, steps.min(self.steps_left()));
        self.steps.left.set(self.steps_left().saturating_sub(steps));
        self.steps_left() > 0
    }

    /// Whether something of this size could be paid for.
    #[inline]
    pub fn check_bytes(&self, bytes: usize) -> Result<(), OverBudget> {
        if bytes <= self.bytes_left() { Ok(()) } else { Err(OverBudget::Bytes) }
    }

    /// Something that was paid for is freed, or is covered by a fixed allowance.
    #[inline]
    pub fn add_bytes(&self, bytes: usize) {
        self.bytes.add(bytes);
    }

    /// Adds what it takes to go through data of this size once, and to show it.
    #[inline]
    pub fn allow_reading(&self, data_bytes: usize) {
        self.bytes.add(data_bytes.saturating_mul(BYTES_PER_READ_BYTE));
        self.steps.add(data_bytes.saturating_mul(BYTES_PER_READ_BYTE));
    }

    #[inline]
    pub fn bytes_left(&self) -> usize {
        self.bytes.left.get()
    }

    #[inline]
    pub fn steps_left(&self) -> usize {
        self.steps.left.get()
    }
}
