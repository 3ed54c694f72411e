//! `rdb-key-save-delay` and `key-load-delay`: a delay for each key that is saved or loaded. Tests set them to
//! observe a server in the middle of a save or a load, and reset them to let it finish.

use squall_clock::{Mono, Nanos};
use squall_commands::Engine;

use super::{Outcome, Persistence};

/// The earliest time at which work on `keys` keys may end, if it began at `start`. A delay of `-n` means one
/// n-th of a microsecond for each key.
pub(crate) fn not_before(start: Mono, keys: u64, delay_us: i32) -> Mono {
    let delay_nanos = match delay_us {
        0 => return Mono(0),
        us if us > 0 => u64::from(us.unsigned_abs()) * 1_000,
        fraction => 1_000 / u64::from(fraction.unsigned_abs()),
    };
    start + Nanos(keys.saturating_mul(delay_nanos))
}

/// A dataset that is loaded but not reported yet.
pub(super) struct DelayedLoad(Outcome);

impl Persistence {
    /// Holds back the outcome of a successful load until `key-load-delay` is over. Other outcomes pass at
    /// once.
    pub fn delay_load(&mut self, engine: &Engine, outcome: Outcome) -> Option<Outcome> {
        if !matches!(outcome, Outcome::Loaded(_)) {
            return Some(outcome);
        }
        self.delayed_load = Some(DelayedLoad(outcome));
        self.take_delayed_load(engine)
    }

    pub fn delays_load(&self) -> bool {
        self.delayed_load.is_some()
    }

    /// The delayed dataset, if its delay is over by now.
    pub fn take_delayed_load(&mut self, engine: &Engine) -> Option<Outcome> {
        let is_due = self.next_delayed_load(engine).is_some_and(|due| due <= engine.data.now.mono);
        self.delayed_load.take_if(|_| is_due).map(|DelayedLoad(outcome)| outcome)
    }

    pub(super) fn next_delayed_load(&self, engine: &Engine) -> Option<Mono> {
        self.delayed_load.as_ref()?;
        let keys = engine.data.keyspace.len() as u64;
        Some(not_before(self.loading_from, keys, engine.config.key_load_delay_us))
    }
}
