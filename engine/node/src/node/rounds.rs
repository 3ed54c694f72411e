//! The driver's calls for rounds, in which heavy requests run side by side. `squall_commands::rounds` explains them.
//!
//! 1. The driver announces how many clients have input, and offers that input with [`Node::exchange`].
//! 2. An exchange that `awaits_round` has stopped before a heavy request.
//! 3. The driver calls [`Node::run_round`] until no request is gathered, and then offers the rest of each such input
//!    again. A request that no round has answered runs then, like any other.
//!
//! A driver that never announces clients gets no rounds.

use squall_clock::Now;
use squall_commands::rounds::{Answered, Loan, Repayment};

use super::Node;
use super::turn::Due;

impl Node {
    /// Announces that the next exchanges have the input of so many clients, and that rounds will follow. Zero
    /// ends that.
    pub fn expect_clients(&mut self, count: usize) {
        self.subsystems.rounds.expect_clients(count);
    }

    pub fn has_gathered_requests(&self) -> bool {
        self.subsystems.rounds.has_gathered()
    }

    /// Runs one round. `run_loans` has to give each loan to a borrower, on any threads and in any order.
    pub fn run_round(&mut self, run_loans: &mut dyn FnMut(Vec<Loan>) -> Vec<Repayment>, now: Now) {
        self.turn(now, Due::AFTER_REQUESTS, |engine, subsystems| {
            // A write after the shutdown's snapshot has begun would be acknowledged and lost. And a round
            // must not execute a request of a client that has been told that no further one is executed.
            if subsystems.shutdown.is_some() || subsystems.send_off.is_some() {
                return subsystems.rounds.decline_all();
            }
            let answered = subsystems.rounds.run(engine, run_loans);
            subsystems.flush_writes(engine, None);
            // The writes are flushed now, so the end of a client's batch would not know that its reply has to
            // wait for the append-only file or the group.
            for Answered { client, has_written } in answered {
                let Some(mut client) = engine.clients.take(client) else { continue };
                subsystems.release_replies(engine, &mut client.session, has_written);
                engine.clients.put_back(client);
            }
            super::output_limits::evict_if_over_limit(engine, subsystems);
        });
    }

    /// Compares every further round with a serial run of its requests, and panics if they differ.
    pub fn compare_rounds(&mut self) {
        self.subsystems.rounds.compares = true;
    }
}
