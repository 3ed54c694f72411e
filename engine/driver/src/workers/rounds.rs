//! Shares the loans of a round among the threads.
//!
//! All threads take loans from one list, the command thread too. So it never waits for a worker that wakes late,
//! but only for loans that are already running. It does nothing else meanwhile, because the node must get no input
//! while keys are lent.

use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Mutex, mpsc};

use squall_net::Host;
use squall_node::{Borrower, Loan, Repayment, work};

use super::Workers;
use super::batch::ToWorker;

/// Each thread should get at least this much work, since waking it costs about a tenth of that.
const MICROSECONDS_PER_THREAD_MIN: u64 = 100;

/// The loans of one round that no thread has taken yet, and the way back for a worker's repayments.
pub(crate) struct SharedLoans {
    untaken: Mutex<std::vec::IntoIter<Loan>>,
    repaid: mpsc::Sender<std::thread::Result<Vec<Repayment>>>,
}

impl SharedLoans {
    fn run_untaken(&self, borrower: &mut Borrower) -> Vec<Repayment> {
        let take = || self.untaken.lock().expect("nothing panics under this lock").next();
        std::iter::from_fn(take).map(|loan| borrower.run(loan)).collect()
    }

    /// A worker's part in the round.
    pub(super) fn help(&self, borrower: &mut Borrower) {
        // A panic has to reach the command thread, which would otherwise wait for ever.
        let outcome = catch_unwind(AssertUnwindSafe(|| self.run_untaken(borrower)));
        // Nobody receives this if the round had ended before the worker woke.
        let _ = self.repaid.send(outcome);
    }
}

/// The command thread's part in rounds.
#[derive(Default)]
pub(crate) struct Lender {
    /// The command thread's own borrower, and in a simulation those of the other threads.
    borrowers: RefCell<Vec<Borrower>>,
    /// Simulated workers cannot run while the command thread does, so the seed plays their part.
    pub is_simulated: Cell<bool>,
}

impl Lender {
    pub(super) fn run(&self, host: &impl Host, workers: &Workers, loans: Vec<Loan>) -> Vec<Repayment> {
        let mut borrowers = self.borrowers.borrow_mut();
        borrowers.resize_with(workers.count() + 1, Borrower::default);
        if self.is_simulated.get() {
            let threads = borrowers.len().min(loans.len());
            return work::shared_among(threads, || run_as_drawn(host, &mut borrowers, loans));
        }
        let count = loans.len();
        let total_us: u64 = loans.iter().map(Loan::expected_us).sum();
        // The node has found the round worth a second thread, and begins none without a loan.
        let threads = ((total_us / MICROSECONDS_PER_THREAD_MIN) as usize).max(2).min(count);
        let (repaid, from_workers) = mpsc::channel();
        let shared = Arc::new(SharedLoans { untaken: Mutex::new(loans.into_iter()), repaid });
        for worker in 0..workers.count().min(threads - 1) {
            workers.send(worker, ToWorker::Help(Arc::clone(&shared)));
        }
        let mut repayments = shared.run_untaken(&mut borrowers[0]);
        while repayments.len() < count {
            let outcome = from_workers.recv().expect("`shared` holds the sender");
            repayments.extend(outcome.unwrap_or_else(|panic| resume_unwind(panic)));
        }
        repayments
    }
}

/// Runs the loans in a random order, each in a random borrower.
fn run_as_drawn(host: &impl Host, borrowers: &mut [Borrower], mut loans: Vec<Loan>) -> Vec<Repayment> {
    let draw_below = |count: usize| {
        let mut bytes = [0; 4];
        host.entropy(&mut bytes);
        u32::from_le_bytes(bytes) as usize % count
    };
    let mut repayments = Vec::new();
    while !loans.is_empty() {
        let loan = loans.swap_remove(draw_below(loans.len()));
        repayments.push(borrowers[draw_below(borrowers.len())].run(loan));
    }
    repayments
}
