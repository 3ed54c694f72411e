//! Which member leads a recovery: the election that takes place when no majority is whole, as after a power
//! cut without synced logs.
//!
//! When *every* member answers, all of them vote, and the winner is the one that has most of the newest
//! history. Nothing is committed until all of them have its opening. From then on none is short.
//!
//! The **newest history** is the one that the latest record in any `group.conf` describes. That file is
//! always synced, so it remembers terms that the log has lost. Comparing the ends of the logs, as an ordinary
//! election does, would be wrong:
//!
//! 1. A writes x in term 1. B, which lacks x, is elected in term 2, and writes an opening that reaches
//!    nobody.
//! 2. A is elected in term 3, and commits x together with its opening, at A and C.
//! 3. In a power cut A and C lose that opening, but keep x. Their logs end in term 1 again.
//! 4. B's log ends in term 2, so B wins, and x is discarded although two members have it.

use crate::{LogEnd, Record, Term};

/// The terms of a member's history, each with the offset at which it begins. They come from `group.conf`, and
/// may reach further than the member's log.
#[derive(Clone, PartialEq, Eq, Debug, Default, Hash)]
pub struct Past(pub Vec<(Term, u64)>);

/// What a member has left: the end of its log, and the history that it remembers.
#[derive(Clone, Debug)]
pub(crate) struct SurvivingLog {
    pub end: LogEnd,
    pub past: Past,
}

impl Past {
    pub(crate) fn of(records: &[(Record, u64, u64)]) -> Past {
        let mut past: Vec<(Term, u64)> = Vec::new();
        for (record, begin, _) in records {
            // Only the first record of a term is its beginning. The others change the list of members.
            if past.last().is_none_or(|(term, _)| *term < record.term) {
                past.push((record.term, *begin));
            }
        }
        Past(past)
    }

    fn newest(&self) -> Option<Term> {
        self.0.last().map(|(term, _)| *term)
    }

    /// Whether this history is known not to lead through `position`. One that is too long to be remembered in full
    /// says nothing about its first terms.
    pub(crate) fn lacks(&self, position: LogEnd) -> bool {
        match self.end_of(position.term) {
            Some(end) => end < position.offset,
            // A later term that begins before the position has replaced it.
            None => self.0.iter().any(|(term, begin)| *term > position.term && *begin < position.offset),
        }
    }

    /// The offset at which `term` ends, if this history has the term. The last term ends at `u64::MAX`.
    fn end_of(&self, term: Term) -> Option<u64> {
        let index = self.0.iter().position(|(other, _)| *other == term)?;
        Some(self.0.get(index + 1).map_or(u64::MAX, |(_, begin)| *begin))
    }
}

impl SurvivingLog {
    /// Whether the member has neither a part of the group's stream nor data from before it.
    pub(crate) fn is_blank(&self) -> bool {
        self.end.offset == 0
    }

    /// Ranks this log; higher is better. The first part is the length of the prefix that it shares with the
    /// history `newest`. Among equals, the log with fewer bytes outside that history wins, since those were
    /// never committed.
    fn rank(&self, newest: &Past) -> (u64, std::cmp::Reverse<u64>) {
        // A term has one writer. So the two agree up to the last term that both have, as far as both have
        // that term.
        let own = self.past.0.iter().rev().filter(|(term, _)| *term <= self.end.term);
        let common = own.map(|(term, _)| *term).find_map(|term| {
            let own_end = if term == self.end.term { self.end.offset } else { self.past.end_of(term)? };
            Some(own_end.min(newest.end_of(term)?))
        });
        // Without a common term, no part of the log is known to belong to the newest history.
        let common = common.unwrap_or(0);
        (common, std::cmp::Reverse(self.end.offset.saturating_sub(common)))
    }
}

/// Whether none of the others has more of the newest history than `candidate`.
pub(crate) fn is_best<'a>(
    candidate: &'a SurvivingLog,
    others: impl Iterator<Item = &'a SurvivingLog> + Clone,
) -> bool {
    let pasts = others.clone().chain([candidate]).map(|member| &member.past);
    let Some(newest) = pasts.max_by_key(|past| past.newest()) else { return false };
    // The data that a group was founded with may lie before every offset, and still beats no data.
    others.clone().all(|other| other.is_blank() || candidate.rank(newest) >= other.rank(newest))
}
