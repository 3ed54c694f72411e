//! Measures the duration of commands with the clock in `ProcessInfo::stopwatch`. INFO, SLOWLOG and LATENCY
//! report it, and groups and clusters interrupt long pipelines by it. Simulated nodes have no such clock.
//!
//! A command begins when the previous one in the same turn ends. This way each command costs one reading of
//! the clock, and each turn one more.

use squall_clock::{Mono, Nanos};

/// The last reading, and the turn in which it was taken.
#[derive(Default)]
pub(crate) struct Stopwatch {
    last: Mono,
    turn: Option<Mono>,
    /// The reading when the node was last given a new time. Several turns can share one.
    time_given_at: Mono,
}

impl Stopwatch {
    /// Begins a turn and its first command.
    #[inline]
    pub(crate) fn begin_turn(&mut self, read: fn() -> Mono, turn: Mono) -> Mono {
        self.last = read();
        if self.turn.replace(turn) != Some(turn) {
            self.time_given_at = self.last;
        }
        self.last
    }

    /// For how long the node has run commands since it was given the time. Always zero in the simulator.
    #[inline]
    pub(crate) fn busy_time(&self) -> Nanos {
        self.last.since(self.time_given_at)
    }

    /// Begins a command and returns its start time. `turn` identifies the turn.
    #[inline]
    pub fn start(&mut self, read: fn() -> Mono, turn: Mono) -> Mono {
        if self.turn == Some(turn) { self.last } else { self.begin_turn(read, turn) }
    }

    /// Ends a command or a turn and returns its duration.
    #[inline]
    pub fn stop(&mut self, read: fn() -> Mono, started: Mono) -> Nanos {
        self.last = read();
        self.last.since(started)
    }
}
