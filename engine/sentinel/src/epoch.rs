//! Epochs number the elections. Each has one more than the one before, so a number that is far away comes from no
//! election. It is refused: after the last number there is there could be no other failover.

use squall_base::LogLevel;

use crate::config::SentinelConfig;
use crate::core::Core;

/// More elections than sentinels hold in a hundred years.
const EPOCHS_AHEAD_MAX: u64 = 1 << 32;
/// No sentinel gets here by elections.
const EPOCH_MAX: u64 = 1 << 62;

impl Core {
    /// Whether a message may name this epoch. A far one is logged once.
    pub fn believes_epoch(&mut self, epoch: u64, sender: &str) -> bool {
        let is_believed = epoch <= self.epoch.saturating_add(EPOCHS_AHEAD_MAX);
        if !is_believed && self.refused_epoch != epoch {
            self.refused_epoch = epoch;
            let message =
                format!("{sender} names the epoch {epoch}, and this sentinel's is {}: ignored", self.epoch);
            self.log(LogLevel::Warning, message);
        }
        is_believed
    }
}

/// Gives up what a wrong message has left in the file of an earlier release.
pub(crate) fn forget_impossible_epochs(config: &mut SentinelConfig) {
    let replica_sets = config.replica_sets.iter_mut();
    let epochs =
        replica_sets.flat_map(|replica_set| [&mut replica_set.config_epoch, &mut replica_set.vote_epoch]);
    for epoch in epochs.chain([&mut config.epoch]).filter(|epoch| **epoch > EPOCH_MAX) {
        *epoch = 0;
    }
}
