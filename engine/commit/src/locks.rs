//! An index of claims, which finds those that conflict with a given one.

use std::collections::BTreeMap;

use crate::{AttemptId, Connection, SlotNumber};

/// A key or a whole slot that a request is going to access.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Claim {
    pub slot: SlotNumber,
    /// A hash of the key's name, or `None` for all keys of the slot. Two keys with one hash merely wait for each other.
    pub key: Option<u64>,
    /// Whether the request writes. Two claims conflict only if one of them does.
    pub is_exclusive: bool,
}

/// A place in the order of conflicting requests. A lower rank is older, and goes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) struct Rank {
    pub age: u64,
    pub attempt: AttemptId,
    /// Set for an ordinary request, which stands just behind that attempt.
    pub follower: Option<Connection>,
}

impl Rank {
    pub const FIRST: Rank = Rank { age: 0, attempt: AttemptId { proxy: 0, number: 0 }, follower: None };
    const LAST: Rank = Rank {
        age: u64::MAX,
        attempt: AttemptId { proxy: u64::MAX, number: u64::MAX },
        follower: Some(Connection::MAX),
    };

    pub fn of(age: u64, attempt: AttemptId) -> Rank {
        Rank { age, attempt, follower: None }
    }
}

/// The claims of several requests, each with whether it is exclusive.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct Locks(BTreeMap<(SlotNumber, Option<u64>, Rank), bool>);

impl Locks {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn insert(&mut self, rank: Rank, claims: &[Claim]) {
        for claim in claims {
            *self.0.entry((claim.slot, claim.key, rank)).or_default() |= claim.is_exclusive;
        }
    }

    pub fn remove(&mut self, rank: Rank, claims: &[Claim]) {
        for claim in claims {
            self.0.remove(&(claim.slot, claim.key, rank));
        }
    }

    /// The requests that have a claim in conflict with this one. A request may come more than once.
    pub fn rivals(&self, claim: Claim) -> impl Iterator<Item = Rank> {
        let Claim { slot, key, is_exclusive } = claim;
        let between = |first, last| self.0.range((slot, first, Rank::FIRST)..=(slot, last, Rank::LAST));
        let of_slot = between(None, if key.is_some() { None } else { Some(u64::MAX) });
        let entries = of_slot.chain(key.map(|_| between(key, key)).into_iter().flatten());
        entries.filter(move |(_, excludes)| is_exclusive || **excludes).map(|((.., rank), _)| *rank)
    }

    pub fn rivals_of_all(&self, claims: &[Claim]) -> impl Iterator<Item = Rank> {
        claims.iter().take_while(|_| !self.is_empty()).flat_map(|claim| self.rivals(*claim))
    }
}
