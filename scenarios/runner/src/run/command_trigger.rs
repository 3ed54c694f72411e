//! `at_command` of `[faults]`: finds the moment at which a node has executed a command of a program, while its reply
//! is still on the way.

use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;

use squall_clock::{Mono, Nanos};
use squall_sim::Testbed;

use crate::run::program::Guest;

/// Without replies, the programs are looked at this often, because they may have ended or fallen idle.
const POLL_INTERVAL: Nanos = Nanos::from_millis(100);

/// Completes at the first reply after the programs have sent `number` commands and `are_at_work` holds. It gives up at
/// the deadline, and when the programs have ended.
pub(crate) async fn await_command(
    world: &impl Testbed,
    guests: &[Rc<dyn Guest>],
    number: u64,
    are_at_work: impl Fn() -> bool,
    deadline: Mono,
) {
    let sent = || guests.iter().map(|guest| guest.traffic().borrow().commands.len() as u64).sum::<u64>();
    while world.now() < deadline && guests.iter().any(|guest| !guest.has_ended()) {
        await_reply(world, guests).await;
        if sent() >= number && are_at_work() {
            return;
        }
    }
}

/// Completes when a server writes to one of the programs, or after the interval.
async fn await_reply(world: &impl Testbed, guests: &[Rc<dyn Guest>]) {
    let mut interval = pin!(world.sleep(POLL_INTERVAL));
    let mut is_waiting = false;
    poll_fn(|context| {
        // A reply takes the waker away.
        let has_reply = guests.iter().any(|guest| guest.traffic().borrow().reply_waker.is_none());
        if is_waiting && has_reply {
            return Poll::Ready(());
        }
        is_waiting = true;
        for guest in guests {
            guest.traffic().borrow_mut().reply_waker = Some(context.waker().clone());
        }
        interval.as_mut().poll(context)
    })
    .await;
    for guest in guests {
        guest.traffic().borrow_mut().reply_waker = None;
    }
}
