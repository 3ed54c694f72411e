//! The generation of a history, outside clusters and groups: how many promotions it has seen, and its latest restore.
//! It is a short form of the lineage, by which backups rank the histories that they hold.
//!
//! The replication id travels with the data everywhere, also through Redis. So the
//! generation is written into the end of each new id. The 26 digits before it stay random.
//!
//! ```text
//!   <26 random digits> <7 digits: MARKER> <6 digits: promotions> <1 digit: 0>
//! ```
//!
//! A restore goes back to fewer promotions, and yet its history has to outrank all earlier ones. So from a
//! restore on, its Unix time takes the place of the last 8 random digits, and the last digit is 2. Stored ids may
//! also end in 1 or 3, which count as 0 and 2.

use squall_replication::ReplId;

const RANDOM_DIGITS: usize = 26;
const RESTORE_DIGITS: usize = 8;
/// Tells ids with a generation from wholly random ones, of which one in 268 million has these digits.
const MARKER: &str = "5c0a11d";
const PROMOTIONS_MAX: u32 = 0xff_ffff;

#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Generation {
    /// The Unix second of the latest restore in this history, or zero. Each restore raises it.
    pub restored_at: u32,
    promotions: u32,
}

impl Generation {
    /// Reads the generation from an id. Returns `None` for an id that Redis, an earlier release, a cluster or
    /// a group has made.
    pub fn of(id: ReplId) -> Option<Generation> {
        let (promotions, flag) = id.as_str()[RANDOM_DIGITS..].strip_prefix(MARKER)?.split_at(6);
        let promotions = u32::from_str_radix(promotions, 16).ok()?;
        let restored_at = match flag {
            "2" | "3" => {
                u32::from_str_radix(&id.as_str()[RANDOM_DIGITS - RESTORE_DIGITS..RANDOM_DIGITS], 16).ok()?
            }
            _ => 0,
        };
        Some(Generation { restored_at, promotions })
    }

    /// The generation that begins when data of this one is restored at that time.
    pub fn restored(self, unix_seconds: u64) -> Generation {
        let time = u32::try_from(unix_seconds).unwrap_or(u32::MAX);
        let restored_at = time.max(self.restored_at.saturating_add(1));
        Generation { restored_at, ..self }
    }

    pub fn rank(self) -> (u32, u32) {
        (self.restored_at, self.promotions)
    }

    /// The digits that all replication ids have in common since the latest restore.
    pub fn restore_stamp(self) -> Option<String> {
        (self.restored_at > 0).then(|| format!("{:08x}", self.restored_at))
    }

    pub fn promoted(self) -> Generation {
        Generation { promotions: (self.promotions + 1).min(PROMOTIONS_MAX), ..self }
    }

    /// Makes a replication id of this generation from a random one.
    pub fn stamp(self, random: ReplId) -> ReplId {
        let restore = self.restore_stamp().unwrap_or_default();
        let digits = &random.as_str()[..RANDOM_DIGITS - restore.len()];
        let flag = 2 * u8::from(self.restored_at > 0);
        let text = format!("{digits}{restore}{MARKER}{:06x}{flag}", self.promotions);
        ReplId::parse(text.as_bytes()).expect("these are forty digits")
    }
}

/// The time of the latest restore and the number of promotions in the history with this replication id, if
/// the id tells them. A history with a greater pair outranks one with a smaller pair.
pub fn rank_of_history(id: &str) -> Option<(u64, u32)> {
    let generation = Generation::of(ReplId::parse(id.as_bytes())?)?;
    Some((u64::from(generation.restored_at), generation.promotions))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_carries_its_generation() {
        let random = ReplId::from_random([0xab; 20]);
        assert_eq!(Generation::of(random), None);
        let twice = Generation::default().promoted().promoted();
        for generation in [Generation::default(), twice, twice.restored(7)] {
            assert_eq!(Generation::of(generation.stamp(random)), Some(generation));
        }
        let stored = format!("{}1", &twice.stamp(random).as_str()[..39]);
        assert_eq!(rank_of_history(&stored), Some((0, 2)));
        let last = Generation { promotions: PROMOTIONS_MAX, ..Generation::default() };
        assert_eq!(last.promoted(), last, "the count does not wrap around to an ancestor's");
    }
}
