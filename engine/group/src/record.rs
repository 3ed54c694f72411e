//! What a group writes into the replication stream, and positions in it.

use std::fmt;
use std::str::FromStr;

use crate::MemberList;

/// The number of an election.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Hash)]
pub struct Term(pub u64);

/// How far a term may be ahead of a member's own. A member that was away for ten years, while the others held elections
/// without a pause, is no further behind. A message with a later term is none of a healthy member.
const TERMS_AHEAD_MAX: u64 = 1 << 32;

impl Term {
    /// The term of the next election. The last term of all is its own successor, so that nothing overflows.
    pub fn next(self) -> Term {
        Term(self.0.saturating_add(1))
    }

    /// Whether a member in this term may have to adopt `other`.
    pub fn can_lead_to(self, other: Term) -> bool {
        other.0 <= self.0.saturating_add(TERMS_AHEAD_MAX)
    }
}

/// Names one group for good.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub struct GroupId(pub u128);

/// How far a member's data goes. Terms are compared first: a long end of an earlier term, which was never committed, is
/// behind a shorter history of a later one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Hash)]
pub struct LogEnd {
    /// Of the last record that was applied.
    pub term: Term,
    pub offset: u64,
}

/// An entry of the stream: the first one of a term, or a changed list of members. It is one argument of `REPLCONF
/// GETACK`, which other servers take for a question.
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
