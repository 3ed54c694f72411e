//! The generation of a history, outside clusters and groups: how many promotions it has seen, and whether its
//! primary has restarted from a snapshot that may lack writes. It is a short form of the lineage, by which backups
//! rank the histories that they hold.
//!
//! The replication id travels with the data everywhere, also through Redis. So the
//! generation is written into the end of each new id. The 26 digits before it stay random.
//!
//! ```text
//!   <26 random digits> <7 digits: MARKER> <6 digits: promotions> <1 digit: 1 if restarted from a snapshot>
//! ```
//!
//! A restore goes back to fewer promotions, and yet its history has to outrank all earlier ones. So from a
//! restore on, its Unix time takes the place of the last 8 random digits, and the last digit is higher by 2.

use squall_commands::Engine;
use squall_replication::ReplId;
use squall_store::rdb::Aux;

use super::{Replication, fresh_id};
use crate::participation::is_plain;
use crate::persistence::Mark;

const RANDOM_DIGITS: usize = 26;
const RESTORE_DIGITS: usize = 8;
/// Tells ids with a generation from wholly random ones, of which one in 268 million has these digits.
const MARKER: &str = "5c0a11d";
const PROMOTIONS_MAX: u32 = 0xff_ffff;

#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(super) struct Generation {
    /// The Unix second of the latest restore in this history, or zero. Each restore raises it.
    pub restored_at: u32,
    promotions: u32,
    /// The primary began this history from a snapshot. Any writes after that snapshot are lost at the primary,
    /// but its replicas may have them.
    follows_snapshot: bool,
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
        Some(Generation { restored_at, promotions, follows_snapshot: matches!(flag, "1" | "3") })
    }

    /// The generation of a primary that starts with this file.
    pub fn of_file(aux: &Aux) -> Generation {
        let earlier = history_of_file(aux).and_then(Generation::of).unwrap_or_default();
        earlier.after_restart(Mark::OpenLog.of(aux).is_none())
    }

    pub fn after_restart(self, may_lack_writes: bool) -> Generation {
        Generation { follows_snapshot: may_lack_writes, ..self }
    }

    /// The generation that begins when data of this one is restored at that time.
    pub fn restored(self, unix_seconds: u64) -> Generation {
        let time = u32::try_from(unix_seconds).unwrap_or(u32::MAX);
        let restored_at = time.max(self.restored_at.saturating_add(1));
        Generation { restored_at, follows_snapshot: false, ..self }
    }

    pub fn rank(self) -> (u32, u32) {
        (self.restored_at, self.promotions)
    }

    /// The digits that all replication ids have in common since the latest restore.
    pub fn restore_stamp(self) -> Option<String> {
        (self.restored_at > 0).then(|| format!("{:08x}", self.restored_at))
    }

    pub fn promoted(self) -> Generation {
        Generation { promotions: (self.promotions + 1).min(PROMOTIONS_MAX), follows_snapshot: false, ..self }
    }

    /// A new replication id of this generation.
    pub fn new_id(self, engine: &mut Engine) -> ReplId {
        let random = fresh_id(engine);
        if is_plain(engine) { self.stamp(random) } else { random }
    }

    fn stamp(self, random: ReplId) -> ReplId {
        let restore = self.restore_stamp().unwrap_or_default();
        let digits = &random.as_str()[..RANDOM_DIGITS - restore.len()];
        let flag = u8::from(self.follows_snapshot) + 2 * u8::from(self.restored_at > 0);
        let text = format!("{digits}{restore}{MARKER}{:06x}{flag}", self.promotions);
        ReplId::parse(text.as_bytes()).expect("these are forty digits")
    }
}

/// The replication id of a file, even if it has no offset.
pub(super) fn history_of_file(aux: &Aux) -> Option<ReplId> {
    let id = aux.replication.as_ref().map(|position| position.id.as_str()).or(Mark::History.of(aux))?;
    ReplId::parse(id.as_bytes())
}

/// The time of the latest restore and the number of promotions in the history with this replication id, if
/// the id tells them. A history with a greater pair outranks one with a smaller pair.
pub fn rank_of_history(id: &str) -> Option<(u64, u32)> {
    let generation = Generation::of(ReplId::parse(id.as_bytes())?)?;
    Some((u64::from(generation.restored_at), generation.promotions))
}

impl Replication {
    /// The generation of this server's history, for an id that continues it.
    pub(super) fn generation(&self) -> Generation {
        Generation { follows_snapshot: false, ..self.generation_to_serve() }
    }

    /// The generation for the id with which this server begins to count its offset, when its first replica
    /// attaches. It keeps the flag of a start from a snapshot, by which that replica learns that this server may
    /// have lost writes in its restart.
    pub(super) fn generation_to_serve(&self) -> Generation {
        Generation::of(self.primary.history().id).unwrap_or_default()
    }

    /// Adds the replication id to a snapshot that has no replication offset. Such a snapshot normally has no
    /// id either, so a restart from it would forget the promotions and restores.
    pub(super) fn mark_generation(&self, aux: &mut Aux) {
        if aux.replication.is_none() && self.generation() != Generation::default() {
            Mark::History.put(aux, self.primary.history().id.as_str());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_carries_its_generation() {
        let random = ReplId::from_random([0xab; 20]);
        assert_eq!(Generation::of(random), None);
        let twice = Generation::default().promoted().promoted();
        for generation in [
            Generation::default(),
            twice,
            twice.after_restart(true),
            twice.restored(7),
            twice.restored(7).after_restart(true),
        ] {
            assert_eq!(Generation::of(generation.stamp(random)), Some(generation));
        }
        let last = Generation { promotions: PROMOTIONS_MAX, ..Generation::default() };
        assert_eq!(last.promoted(), last, "the count does not wrap around to an ancestor's");
    }
}
