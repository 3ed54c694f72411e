//! A machine's wall clock: an offset and a drift relative to the world's time, and jumps. The monotonic clock of
//! a machine is the world's time, less the time for which it was suspended. The timer future of all sleeps is here, too.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use squall_clock::{Mono, Nanos, Now};

use crate::event_queue::{Event, EventId};
use crate::machine::MachineId;
use crate::world::{World, WorldState};

/// The initial time of all wall clocks: 2026-01-01 00:00:00 UTC, in microseconds.
const EPOCH_US: u64 = 1_767_225_600_000_000;

/// A run with more timers than this in one simulated second panics: some process wakes itself all the time, so
/// simulated time would hardly advance and the run would never end. Busy worlds need a tenth of this.
const TIMERS_PER_SECOND_MAX: u64 = 500_000;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct WallClock {
    /// Difference to the world's time at `since`, in microseconds.
    offset_us: i64,
    /// Microseconds gained per second of the world's time.
    pub(crate) drift_ppm: i64,
    since: Mono,
}

/// What faults have done to a machine's wall clock.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ClockChanges {
    /// How often it has jumped.
    pub jumps: u32,
    /// The microseconds that it now gains in a second.
    pub drift_ppm: i64,
}

impl WallClock {
    pub(crate) fn read(&self, now: Mono) -> Now {
        let unix_us = (EPOCH_US + now.0 / 1_000).saturating_add_signed(self.offset_at(now));
        Now { mono: now, unix_us }
    }

    pub(crate) fn jump(&mut self, now: Mono, by_us: i64) {
        self.offset_us = self.offset_at(now).saturating_add(by_us);
        self.since = now;
    }

    pub(crate) fn set_drift(&mut self, now: Mono, drift_ppm: i64) {
        self.jump(now, 0);
        self.drift_ppm = drift_ppm;
    }

    fn offset_at(&self, now: Mono) -> i64 {
        let elapsed_us = (now.since(self.since).0 / 1_000) as i64;
        self.offset_us.saturating_add(elapsed_us.saturating_mul(self.drift_ppm) / 1_000_000)
    }
}

/// Completes at a time of the world. Dropping it removes its event from the queue.
pub struct Sleep {
    world: World,
    deadline: Mono,
    event: Option<EventId>,
    /// Whether this counts towards the limit that detects spinning timers.
    is_counted: bool,
    /// The machine by whose clock the sleep ends, and the time of its suspensions that `deadline` includes.
    clock: Option<(MachineId, Nanos)>,
}

impl Sleep {
    pub(crate) fn new(world: World, deadline: Mono) -> Sleep {
        Sleep { world, deadline, event: None, is_counted: true, clock: None }
    }

    /// Takes the deadline as a time of this machine's monotonic clock.
    pub(crate) fn by_clock_of(mut self, machine: MachineId) -> Sleep {
        self.clock = Some((machine, Nanos::ZERO));
        self
    }

    pub(crate) fn uncounted(mut self) -> Sleep {
        self.is_counted = false;
        self
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let this = &mut *self;
        let mut state = this.world.state();
        if let Some((machine, included)) = &mut this.clock {
            let suspended = state.machine(*machine).time_suspended;
            if suspended > *included {
                this.deadline = this.deadline + Nanos(suspended.0 - included.0);
                *included = suspended;
                if let Some(event) = this.event.take() {
                    state.queue.cancel(event);
                }
            }
        }
        if state.now >= this.deadline {
            if this.is_counted {
                state.count_due_timer();
            }
            return Poll::Ready(());
        }
        match this.event {
            Some(event) => state.queue.replace_waker(event, context.waker()),
            None => {
                let at = round_up(this.deadline);
                this.event = Some(state.queue.push(at, Event::Wake(context.waker().clone())));
            }
        }
        Poll::Pending
    }
}

impl WorldState {
    fn count_due_timer(&mut self) {
        let second = self.now.since(Mono(0)).as_secs();
        let count = if self.timers_due.0 == second { self.timers_due.1 + 1 } else { 1 };
        self.timers_due = (second, count);
        assert!(
            count < TIMERS_PER_SECOND_MAX,
            "somebody's timers are due again and again, and time hardly moves"
        );
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        if let Some(event) = self.event {
            self.world.state().queue.cancel(event);
        }
    }
}

/// The world's time advances in whole microseconds.
pub(crate) fn round_up(time: Mono) -> Mono {
    Mono(time.0.div_ceil(1_000).saturating_mul(1_000))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wall_clock_jumps_and_drifts_while_the_monotonic_one_does_not() {
        let mut clock = WallClock::default();
        let start = clock.read(Mono(0));
        clock.jump(Mono(0), -5_000_000);
        assert_eq!(clock.read(Mono(0)).unix_us, start.unix_us - 5_000_000);
        clock.set_drift(Mono(0), 100);
        let later = Mono(0) + Nanos::from_secs(1_000);
        let read = clock.read(later);
        assert_eq!(read.mono, later);
        assert_eq!(read.unix_us, start.unix_us - 5_000_000 + 1_000_000_000 + 100_000);
        clock.set_drift(later, 0);
        assert_eq!(clock.read(later), read);
    }
}
