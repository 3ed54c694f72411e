//! The schedule of a client with `in_flight`: each operation starts when it is due, in a session that is free.

use std::cell::RefCell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, Waker};

use squall_clock::{Mono, Nanos};

use super::Workload;
use super::arrivals::Gaps;
use super::client::WorkloadClient;
use crate::testbed::TestbedHost;

struct Sessions<H: TestbedHost> {
    /// The last one to finish is used first, so a client has only as many sessions as it has needed at once.
    idle: Vec<WorkloadClient<H>>,
    busy: u32,
    scheduler: Option<Waker>,
}

/// Starts the operations that are due within `schedule`, until `stop` returns true, and waits for the last of them.
/// All sessions are siblings of `client`.
pub(super) async fn run<H: TestbedHost>(
    host: &H,
    workload: &Workload,
    client: &WorkloadClient<H>,
    schedule: std::ops::Range<Mono>,
    mut gaps: Gaps,
    stop: impl Fn() -> bool,
) {
    let sessions = Rc::new(RefCell::new(Sessions { idle: Vec::new(), busy: 0, scheduler: None }));
    let mut due = schedule.start;
    'schedule: while due < schedule.end {
        sleep_unless_stopped(host, due, &stop).await;
        for _ in 0..workload.batch {
            wait_for_fewer_than(&sessions, workload.in_flight).await;
            if stop() {
                break 'schedule;
            }
            let mut session = sessions.borrow_mut().take(client);
            let sessions = Rc::clone(&sessions);
            host.spawn(async move {
                session.run_operation_due_at(due).await;
                sessions.borrow_mut().give_back(session);
            });
        }
        due = due + gaps.draw();
    }
    wait_for_fewer_than(&sessions, 1).await;
}

/// The next batch or the start of a spike may be far away, and must not keep the run from ending.
pub(super) async fn sleep_unless_stopped(host: &impl TestbedHost, until: Mono, stop: &impl Fn() -> bool) {
    const POLL_INTERVAL: Nanos = Nanos::from_millis(250);
    while host.now().mono < until && !stop() {
        host.sleep_until(until.min(host.now().mono + POLL_INTERVAL)).await;
    }
}

async fn wait_for_fewer_than<H: TestbedHost>(sessions: &RefCell<Sessions<H>>, busy: u32) {
    poll_fn(|context| {
        let mut sessions = sessions.borrow_mut();
        if sessions.busy < busy {
            return Poll::Ready(());
        }
        sessions.scheduler = Some(context.waker().clone());
        Poll::Pending
    })
    .await
}

impl<H: TestbedHost> Sessions<H> {
    fn take(&mut self, client: &WorkloadClient<H>) -> WorkloadClient<H> {
        self.busy += 1;
        // If none is idle, all sessions are busy, so their count is a number that none of them has yet.
        self.idle.pop().unwrap_or_else(|| client.sibling(self.busy))
    }

    fn give_back(&mut self, session: WorkloadClient<H>) {
        self.busy -= 1;
        self.idle.push(session);
        if let Some(scheduler) = self.scheduler.take() {
            scheduler.wake();
        }
    }
}
