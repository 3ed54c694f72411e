//! What the replies of one transaction may take together. Each command may read its keys once, so a short transaction could
//! show a large key any number of times.

use std::collections::BTreeSet;

use squall_resp::{Output, Reply};
use squall_store::budget::{Budget, OverBudget};

use crate::growth::Ceiling;
use crate::request::Call;
use crate::table::{Flag, Row};
use crate::{CommandResult, Engine, Session};

/// Shorter replies are always given: the queue of the transaction limits their number.
const SHORT_REPLY_BYTES: usize = 256;

const REPLY_DROPPED: &str =
    "ERR the command was executed, but its reply needs more memory than 'request-max-bytes' allows";

/// For the running EXEC.
pub(crate) struct TransactionBudget {
    ceiling: Ceiling,
    replies: Budget,
    /// What replies may still take before their keys are looked at.
    unwatched_bytes: usize,
    /// The keys that were read since then. A command without keys stands here by its name.
    seen: BTreeSet<Vec<u8>>,
    is_used_up: bool,
}

impl Default for TransactionBudget {
    fn default() -> TransactionBudget {
        TransactionBudget::new(usize::MAX, Ceiling::NONE)
    }
}

impl TransactionBudget {
    pub(super) fn new(reply_bytes: usize, ceiling: Ceiling) -> TransactionBudget {
        let (replies, unwatched_bytes) = (Budget::new(reply_bytes, 0), reply_bytes / 8);
        TransactionBudget { ceiling, replies, unwatched_bytes, seen: BTreeSet::new(), is_used_up: false }
    }
}

impl Engine {
    /// Once the budget is used up, reads are not executed. Writes are, as far as the memory allows.
    #[inline]
    pub(super) fn check_transaction_budget(&self, row: &Row) -> CommandResult {
        if self.transaction_budget.is_used_up && row.command.flags.has(Flag::ReadOnly) {
            return Err(OverBudget::Bytes.into());
        }
        self.check_ceiling(self.transaction_budget.ceiling, row, 0)
    }

    /// Pays for the reply that begins at `start`, or puts an error in its place.
    #[inline]
    pub(crate) fn charge_queued_reply(
        &mut self,
        call: &Call<'_>,
        session: &Session,
        output: &mut Output,
        start: usize,
    ) {
        let bytes = output.len().saturating_sub(start);
        // A subscription has a reply for each channel.
        if bytes <= SHORT_REPLY_BYTES
            || call.has(Flag::WhileSubscribed)
            || self.pay_for_reply(call, session.db, bytes)
        {
            return;
        }
        self.transaction_budget.is_used_up = true;
        output.truncate(start);
        let text = match call.has(Flag::ReadOnly) {
            true => OverBudget::Bytes.to_string(),
            false => REPLY_DROPPED.to_owned(),
        };
        self.stats.count_error(text.as_bytes());
        Reply::new(output, session.protocol).error(&text);
    }

    fn pay_for_reply(&mut self, call: &Call<'_>, db: usize, bytes: usize) -> bool {
        let budget = &mut self.transaction_budget;
        if let Some(left) = budget.unwatched_bytes.checked_sub(bytes) {
            budget.unwatched_bytes = left;
            return true;
        }
        let mut is_first =
            call.keys().is_empty() && budget.seen.insert(call.row.full_name.clone().into_bytes());
        for key in call.key_names() {
            if budget.seen.insert([&db.to_le_bytes(), key].concat()) {
                // Later commands may read the rest of the key.
                budget
                    .replies
                    .add_bytes(self.data.key_bytes(db, key).saturating_mul(2).saturating_sub(bytes));
                is_first = true;
            }
        }
        is_first || budget.replies.spend_bytes(bytes).is_ok()
    }
}
