//! The long blocks of an output that it shares with a stored value or with other outputs. They take no memory of their own.
//!
//! Only the owner of the keys can tell whether a key still has its value, so it reviews the loans from time to time.

use std::collections::VecDeque;

/// What a loan takes itself: its record, and the short block before it.
const OVERHEAD_BYTES: usize = 640;

/// One shared block.
pub struct Loan {
    /// The key whose value it was; `None` for a message.
    pub key: Option<Box<[u8]>>,
    /// Equal for all loans of the same bytes.
    pub address: usize,
    pub(crate) len: usize,
    /// Where it ends, counted as [`Loans::taken`] is.
    pub(crate) end: usize,
    /// The last review has found that the block's memory counts somewhere else.
    pub(crate) is_free: bool,
}

impl Loan {
    fn saved_bytes(&self) -> usize {
        let own = OVERHEAD_BYTES + self.key.as_ref().map_or(0, |key| key.len());
        if self.is_free { self.len.saturating_sub(own) } else { 0 }
    }
}

#[derive(Default)]
pub(crate) struct Loans {
    /// In the order of their blocks.
    list: VecDeque<Loan>,
    pub saved_bytes: usize,
    /// Bytes that have left the output since the first loan: they were sent, or moved to another thread.
    pub taken: usize,
}

impl Loans {
    pub fn push(&mut self, loan: Loan) {
        self.saved_bytes += loan.saved_bytes();
        self.list.push_back(loan);
    }

    /// Takes over the loans of an output that is appended after so many waiting bytes.
    pub fn append(&mut self, other: Loans, at: usize) {
        for loan in other.list {
            self.push(Loan { end: self.taken + at + loan.end.saturating_sub(other.taken), ..loan });
        }
    }

    /// Ends the loans whose blocks were sent. False if none is left.
    pub fn end_sent(&mut self, unsent: usize) -> bool {
        while let Some(loan) = self.list.pop_front_if(|loan| loan.end + unsent <= self.taken) {
            self.saved_bytes -= loan.saved_bytes();
        }
        !self.list.is_empty()
    }

    /// Only so many waiting bytes are kept.
    pub fn truncate(&mut self, len: usize) {
        while let Some(loan) = self.list.pop_back_if(|loan| loan.end > self.taken + len) {
            self.saved_bytes -= loan.saved_bytes();
        }
    }

    /// `count` bytes were inserted after the first `at` waiting ones.
    pub fn shift(&mut self, at: usize, count: usize) {
        let behind = self.list.iter_mut().rev().take_while(|loan| loan.end > self.taken + at);
        behind.for_each(|loan| loan.end += count);
    }

    pub fn review(&mut self, mut is_free: impl FnMut(&Loan) -> bool) {
        self.list.iter_mut().rev().for_each(|loan| loan.is_free = is_free(loan));
        self.saved_bytes = self.list.iter().map(Loan::saved_bytes).sum();
    }
}
