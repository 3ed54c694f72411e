//! Paces the deletion of expired keys.
//!
//! 1. A million keys share one deadline.
//! 2. Each tentative expiry keeps its old value until it is stable.
//! 3. If a site deleted all at once, those values would fill `site-log-max-size`, and the sites would have to
//!    reconcile.
//!
//! A site therefore has only a *window* of unstable expiries in flight, as TCP has of bytes. Expired keys are
//! hidden, so clients do not notice that they wait.

use std::collections::VecDeque;

use squall_site::{Ledger, Version};

/// The least number of keys and fields in the window. If an expiry takes 300 ms to become stable, two sites
/// then delete as many keys a second as a single server does.
const WINDOW_KEYS_MIN: usize = 32_768;
/// The window grows to this fraction of the keys that have a time to live. So expiry keeps up with any rate
/// of writes and over any distance, at a fixed share of the dataset's memory.
const VOLATILE_PARTS: usize = 32;
/// The values in the window take at most this fraction of `site-log-max-size`, so that the windows of eight
/// sites fill half of it.
const LIMIT_PARTS: u64 = 16;

/// A number of expired keys and fields, and the memory that their tentative expiries take.
#[derive(Clone, Copy, Default)]
pub(crate) struct Amount {
    pub keys: usize,
    pub bytes: usize,
}

impl Amount {
    /// The window of a site that has so many keys with a time to live, and this `site-log-max-size`.
    pub fn window(volatile_keys: usize, limit_bytes: u64) -> Amount {
        Amount {
            keys: WINDOW_KEYS_MIN.max(volatile_keys / VOLATILE_PARTS),
            bytes: usize::try_from(limit_bytes / LIMIT_PARTS).unwrap_or(usize::MAX).max(1),
        }
    }

    /// Whether either of the two limits is used up.
    pub fn is_empty(self) -> bool {
        self.keys == 0 || self.bytes == 0
    }

    pub fn subtract(&mut self, other: Amount) {
        self.keys = self.keys.saturating_sub(other.keys);
        self.bytes = self.bytes.saturating_sub(other.bytes);
    }
}

/// The batches of a range's writer that have deleted expired keys and are not stable yet, oldest first.
#[derive(Default)]
pub(crate) struct UnstableExpiries(VecDeque<(Version, Amount)>);

impl UnstableExpiries {
    /// Charges `amount` to a batch, which is the open one.
    pub fn add(&mut self, batch: Version, amount: Amount) {
        match self.0.back_mut() {
            Some((last, sum)) if *last == batch => {
                sum.keys += amount.keys;
                sum.bytes += amount.bytes;
            }
            _ => self.0.push_back((batch, amount)),
        }
    }

    /// Forgets the batches that have become stable, and takes the others from the window.
    pub fn subtract_from(&mut self, window: &mut Amount, ledger: &Ledger) {
        self.0.retain(|(batch, _)| !ledger.stable.has(*batch));
        for (_, amount) in &self.0 {
            window.subtract(*amount);
        }
    }
}
