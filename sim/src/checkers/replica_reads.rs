//! Reads with READONLY at `proxy-port`, which may show any committed state of the last second. Such a read is judged as
//! if it had begun that much earlier. The check of linearizability then finds one that is staler, or that shows a write
//! which never takes effect, and it judges all other operations on the key as strictly as ever.

use std::borrow::Cow;
use std::collections::BTreeSet;

use squall_clock::{Mono, Nanos};

use crate::history::{Action, Operation};

/// One second on the clock of a proxy, which may be one per cent slow.
const STALENESS_MAX: Nanos = Nanos::from_millis(1_010);

/// The history with earlier starts for the reads of these clients.
pub fn backdate_reads<'h>(history: &'h [Operation], clients: &BTreeSet<String>) -> Cow<'h, [Operation]> {
    let mut backdated = Cow::from(history);
    for (index, read) in history.iter().enumerate() {
        if read.action == Action::Read && clients.contains(&read.client) {
            backdated.to_mut()[index].invoked = Mono(read.invoked.0.saturating_sub(STALENESS_MAX.0));
        }
    }
    backdated
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::test_histories::{count, history};
    use crate::checkers::{Linearizability, linearizable};

    /// Whether a read may show `shown` at a time after the only increment, if its client has or has not sent READONLY.
    fn is_accepted(shown: i64, after: Nanos, is_read_only: bool) -> bool {
        let mut history =
            history(&[(0, 10, Action::Increment, count(1)), (20, 30, Action::Read, count(shown))]);
        let begin = history[0].completed.expect("the increment has its reply") + after;
        (history[1].invoked, history[1].completed) = (begin, Some(begin + Nanos(1)));
        let clients = is_read_only.then(|| history[1].client.clone()).into_iter().collect();
        linearizable(&backdate_reads(&history, &clients)) == Linearizability::Linearizable
    }

    #[test]
    fn only_a_read_with_readonly_may_be_stale_and_only_by_a_second() {
        assert!(is_accepted(0, Nanos::from_millis(900), true));
        assert!(!is_accepted(0, Nanos::from_millis(1_100), true));
        assert!(!is_accepted(0, Nanos::from_millis(900), false));
        assert!(!is_accepted(2, Nanos::from_millis(900), true), "no write has made that value");
    }
}
