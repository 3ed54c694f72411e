//! What a group writes into the replication stream, and positions in it.

use std::fmt;
use std::str::FromStr;

use crate::MemberList;

/// The number of an election.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Hash)]
pub struct Term(pub u64);

/// How far a term in a message may be ahead of a member's own. A member that was away for years, while the
/// others held elections without a pause, is no further behind. So a later term cannot come from a healthy
/// member.
const TERMS_AHEAD_MAX: u64 = 1 << 32;

/// How many terms make an era. A group needs months of uninterrupted elections for so many.
const ERA_TERMS: u64 = 1 << 24;

impl Term {
    /// The number of the era, which `GROUP RECOVER` raises.
    pub(crate) fn era(self) -> u64 {
        self.0 / ERA_TERMS
    }

    /// An early term of the next era. It is random because a term names a history, and two survivors that cannot reach
    /// each other may both be told to go on.
    pub(crate) fn in_next_era(self, random: u64) -> Term {
        Term((self.era() + 1).saturating_mul(ERA_TERMS).saturating_add(random % (ERA_TERMS / 16)))
    }

    /// The term of the next election. The last term of all is its own successor, so that nothing overflows.
    pub fn next(self) -> Term {
        Term(self.0.saturating_add(1))
    }

    /// Whether elections can plausibly have led from this term to `other`.
    pub fn can_lead_to(self, other: Term) -> bool {
        other.0 <= self.0.saturating_add(TERMS_AHEAD_MAX)
    }
}

/// A random number that the founder draws, and that identifies the group for good.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub struct GroupId(pub u128);

/// The end of a member's log. Terms are compared first, because offsets alone would lose writes:
///
/// 1. A, the primary of term 1, is cut off and writes up to offset 500. None of it is committed.
/// 2. B is elected in term 2, commits other writes up to offset 200 with C, and fails.
/// 3. A returns with the higher offset. C elects it, and discards the committed writes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Hash)]
pub struct LogEnd {
    /// The term of the last record that was applied.
    pub term: Term,
    pub offset: u64,
}

/// An entry of the stream: the opening of a term, or a changed list of members. It travels as the argument of
/// `REPLCONF GETACK`, so a replica outside the group merely answers with an acknowledgement.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct Record {
    pub group: GroupId,
    pub term: Term,
    pub list: MemberList,
}

impl fmt::Display for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl FromStr for GroupId {
    type Err = ();

    fn from_str(text: &str) -> Result<GroupId, ()> {
        match text.len() {
            32 => u128::from_str_radix(text, 16).map(GroupId).map_err(|_| ()),
            _ => Err(()),
        }
    }
}

/// `group:<id>:<term>:<list>`
impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "group:{}:{}:{}", self.group, self.term.0, self.list)
    }
}

impl FromStr for Record {
    type Err = ();

    fn from_str(text: &str) -> Result<Record, ()> {
        let mut parts = text.splitn(4, ':');
        if parts.next() != Some("group") {
            return Err(());
        }
        let group = parts.next().ok_or(())?.parse()?;
        let term = Term(parts.next().and_then(|term| term.parse().ok()).ok_or(())?);
        Ok(Record { group, term, list: parts.next().ok_or(())?.parse()? })
    }
}
