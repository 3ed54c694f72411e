//! What the replies of one transaction may take together. Each command may read its keys once, so a short transaction could
//! show a large key any number of times.

use std::collections::BTreeSet;

use squall_store::budget::{Budget, OverBudget};

use crate::Dataset;
use crate::table::{Call, Flag, Row};

/// For the running EXEC.
pub(crate) struct TransactionBudget {
    ceiling: Ceiling,
    replies: Budget,
    /// What replies may still take before their keys are looked at.
    unwatched_bytes: usize,
    /// The keys that were read since then. A command without keys stands here by its name.
    seen: BTreeSet<Vec<u8>>,
    pub(crate) is_used_up: bool,
}

impl Default for TransactionBudget {
    fn default() -> TransactionBudget {
        TransactionBudget::new(usize::MAX, Ceiling::NONE)
    }
}

impl TransactionBudget {
    pub(crate) fn new(reply_bytes: usize, ceiling: Ceiling) -> TransactionBudget {
        let (replies, unwatched_bytes) = (Budget::new(reply_bytes, 0), reply_bytes / 8);
        TransactionBudget { ceiling, replies, unwatched_bytes, seen: BTreeSet::new(), is_used_up: false }
    }

    /// Once the budget is used up, reads are not executed. Writes are, as far as the returned ceiling allows.
    #[inline]
    pub fn check(&self, row: &Row) -> Result<Ceiling, OverBudget> {
        let is_refused = self.is_used_up && row.command.flags.has(Flag::ReadOnly);
        if is_refused { Err(OverBudget::Bytes) } else { Ok(self.ceiling) }
    }

    pub(crate) fn pay_for_reply(&mut self, data: &Dataset, call: &Call<'_>, db: usize, bytes: usize) -> bool {
        if let Some(left) = self.unwatched_bytes.checked_sub(bytes) {
            self.unwatched_bytes = left;
            return true;
        }
        let mut is_first =
            call.keys().is_empty() && self.seen.insert(call.row.full_name.clone().into_bytes());
        for key in call.key_names() {
            if self.seen.insert([&db.to_le_bytes(), key].concat()) {
                // Later commands may read the rest of the key.
                self.replies
                    .add_bytes(data.expanded_key_bytes(db, key).saturating_mul(2).saturating_sub(bytes));
                is_first = true;
            }
        }
        is_first || self.replies.spend_bytes(bytes).is_ok()
    }
}

/// The counted memory beyond which a transaction or a script adds no more data.
#[derive(Clone, Copy)]
pub(crate) struct Ceiling(pub Option<usize>);

impl Ceiling {
    pub const NONE: Ceiling = Ceiling(None);

    pub fn at_least(self, bytes: usize) -> Ceiling {
        Ceiling(self.0.map(|own| own.max(bytes)))
    }
}
