//! Finds what a writer had really seen at its first batch that a rebase writes again.
//!
//! A batch has only the delta of its causal context, and both ledgers may overstate the rest:
//!
//! 1. sgp has the first of nyc's batches, and rebases them onto fra's dataset. There they now claim to have seen
//!    all of fra's writes.
//! 2. nyc prolongs a key, and only afterwards merges fra's expiry of it. Its own ledger has just the context of its
//!    last batch, which includes that expiry.
//! 3. nyc rebases its remaining batches onto the dataset of sgp. If it believed either ledger, it would take the
//!    prolongation for one that follows the expiry, and would not report that the old value is lost.
//!
//! So the deltas in the rebasing site's own log decide.

use crate::ledger::Ledger;
use crate::version_vector::{VersionVector, Writer};

/// A search through the log of one writer, which can be done in slices.
pub(super) struct ContextSearch {
    pub writer: Writer,
    /// The number of the first batch that the other dataset lacks.
    first_rebased: u64,
    /// The number of the last batch that has been read or skipped.
    position: u64,
    /// The number of the last batch that had left the log before it could be read, or zero.
    last_skipped: u64,
    /// The batches that every site has reported, according to either ledger.
    agreed: VersionVector,
    /// The union of the deltas up to the first rebased batch. The writer had certainly seen these batches.
    learned_before: VersionVector,
    /// Has an entry for each writer of whose batches `learned_before` is known to lack none.
    exact: VersionVector,
    /// The union of the later deltas.
    learned_later: VersionVector,
    /// For each writer, the first batch that a later delta names as new.
    unseen: VersionVector,
}

impl ContextSearch {
    /// Returns `None` unless the other dataset has some of the writer's batches and lacks others. Otherwise one of
    /// the two ledgers has the right context.
    pub fn new(writer: Writer, theirs: &Ledger, own: &Ledger) -> Option<ContextSearch> {
        let delivered = theirs.seen.of(writer);
        if delivered == 0 || delivered >= own.seen.of(writer) {
            return None;
        }
        let mut agreed = own.agreed.clone();
        agreed.unite(&theirs.agreed);
        Some(ContextSearch {
            writer,
            first_rebased: delivered + 1,
            position: 0,
            last_skipped: 0,
            agreed,
            learned_before: VersionVector::default(),
            exact: VersionVector::default(),
            learned_later: VersionVector::default(),
            unseen: VersionVector::default(),
        })
    }

    /// Reads up to `budget` deltas, and subtracts their number from it. Returns true at the end of the log.
    pub fn read(&mut self, own: &Ledger, budget: &mut usize) -> bool {
        let dropped = own.dropped.of(self.writer);
        if dropped > self.position {
            // A skipped batch may have added to what the earlier deltas say.
            if self.position < self.first_rebased {
                self.last_skipped = dropped;
                self.exact = VersionVector::default();
            }
            self.position = dropped;
        }
        while let Some(learned) = own.learned_at(self.writer, self.position + 1) {
            if *budget == 0 {
                return false;
            }
            *budget -= 1;
            self.position += 1;
            self.note(&learned);
        }
        true
    }

    /// Notes the delta of the batch at `position`.
    fn note(&mut self, learned: &VersionVector) {
        // An earlier rebase has added the batch's own writer to the delta, and stable batches whether they were
        // new to the author or not. Only an original delta tells exactly what was new.
        let is_original = learned.of(self.writer) == 0;
        if self.position <= self.first_rebased {
            self.learned_before.unite(learned);
            if is_original {
                self.exact.unite(learned);
            }
            return;
        }
        self.learned_later.unite(learned);
        for (other, number) in learned.iter() {
            if is_original && self.unseen.of(other) == 0 {
                self.unseen.raise(other, number);
            }
        }
    }

    /// Takes what the writer has learned only later out of `claimed`, which is the context that both ledgers allow.
    pub fn correct(&self, claimed: &VersionVector) -> VersionVector {
        let mut context = VersionVector::default();
        for (other, number) in claimed.iter() {
            context.raise(other, number.min(self.seen_at_most(other, number)));
        }
        context
    }

    /// How many batches of `other` may count as seen, if the ledgers claim so many.
    fn seen_at_most(&self, other: Writer, claimed: u64) -> u64 {
        // If the writer has learned nothing more of `other`, this site's ledger is right.
        if other == self.writer || self.learned_later.of(other) == 0 {
            return claimed;
        }
        let certain = self.learned_before.of(other);
        if self.last_skipped == 0 || self.exact.of(other) > 0 {
            return certain;
        }
        // The delta that would tell has left the log. If every site has reported its batch, they have also reported
        // all that the author had seen. Otherwise the claim stands unless a later delta refutes it, because too
        // small a context makes the rebase leave out writes that are in no conflict.
        let possible = self.unseen.of(other).checked_sub(1).unwrap_or(claimed);
        if self.last_skipped <= self.agreed.of(self.writer) || possible < claimed {
            return certain.max(self.agreed.of(other)).min(possible);
        }
        claimed
    }
}
