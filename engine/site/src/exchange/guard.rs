//! The guard against reconciliation: a site accepts no write that the other sites might be unable to merge.
//!
//! There are two such risks. The log and the versions may be nearly full, or the dataset may be older than the
//! backlogs of the other sites. While the other sites are about to end the risk, writes wait. Otherwise they
//! are refused.
//!
//! A site that has restarted from its own log goes on alone after that wait, since its log has all that it has
//! reported. It waits all the same, because it may have been replaced meanwhile:
//!
//! 1. fra's primary crashes, and its replica takes over.
//! 2. The old primary restarts, and takes a write before nyc has told it what it lacks.
//! 3. nyc has dropped the versions of the concurrent writes, so that write has to be rebased.

use super::Exchange;
use super::stability::version_share_bytes;
use crate::ledger::Ledger;

/// What a server knows about the age of its dataset, apart from what other sites tell it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Provenance {
    /// The dataset has all that this site has reported.
    #[default]
    Current,
    /// The primary has restarted from its own append-only file.
    OwnLog,
    /// The dataset is that of a snapshot, a backup, a copied log or a replica, and may have any age.
    Copy,
}

/// Why the other sites might be unable to merge a write that is made now.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Risk {
    FullLog,
    OldDataset,
}

impl Risk {
    /// The error with which writes are refused.
    pub fn refusal(self) -> &'static str {
        match self {
            Risk::FullLog => {
                "MASTERDOWN This site has used three quarters of site-log-max-size for writes that another site \
                 lacks. Reconnect that site, raise the limit, give the site up with SITES REMOVE, or accept lost \
                 writes with site-refuse-writes-at-risk no."
            }
            Risk::OldDataset => {
                "MASTERDOWN This site has the data of a replica, a backup or a copy, and has not heard from another site \
                 whether its dataset is current. Reconnect the other sites, give them up with SITES REMOVE, or \
                 accept lost writes with site-refuse-writes-at-risk no."
            }
        }
    }
}

impl Exchange {
    /// Tells a new writer where its dataset has come from.
    pub fn set_provenance(&mut self, provenance: Provenance) {
        self.provenance = provenance;
    }

    /// Whether the dataset may lack what this site has reported, for all that this writer knows.
    pub fn doubts_dataset(&self) -> bool {
        let is_doubtful = match self.provenance {
            Provenance::Current => false,
            Provenance::OwnLog => !self.has_awaited_answers,
            Provenance::Copy => true,
        };
        is_doubtful && !self.is_whole && !self.is_current
    }

    /// The risk for which the writes of clients are refused, if there is one.
    pub fn refused_risk(&self, ledger: &Ledger) -> Option<Risk> {
        if !self.options.refuses_at_risk {
            None
        } else if self.is_nearly_full(ledger) && !(self.is_patient() && self.has_all_sites()) {
            Some(Risk::FullLog)
        } else if self.doubts_dataset() && self.has_awaited_answers {
            Some(Risk::OldDataset)
        } else {
            None
        }
    }

    /// Whether writes wait for another site to confirm the dataset.
    pub(super) fn awaits_confirmation(&self) -> bool {
        self.options.refuses_at_risk && self.doubts_dataset() && !self.has_awaited_answers
    }

    /// Whether writes wait for the reports that will make room. None come while a site is away.
    pub(super) fn awaits_room(&self, ledger: &Ledger) -> bool {
        self.options.refuses_at_risk && self.is_nearly_full(ledger) && self.has_all_sites()
    }

    fn has_all_sites(&self) -> bool {
        let is_connecting = |peer: &super::Peer| peer.status.is_none() && !self.has_awaited_answers;
        self.peers
            .values()
            .all(|peer| peer.connected().is_some() || peer.is_expected() || is_connecting(peer))
    }

    fn is_nearly_full(&self, ledger: &Ledger) -> bool {
        let memory = &self.memory;
        let fills = |log_bytes: u64| {
            log_bytes + memory.version_bytes >= version_share_bytes(memory.bytes_max)
                || log_bytes > memory.log_bytes_max / 4 * 3
        };
        // The first comparison only saves the work of the second.
        fills(ledger.log_and_backlog_bytes()) && fills(ledger.log_bytes())
    }

    /// Whether this site gives up neither batches nor versions, because it refuses writes instead. Its last
    /// request may have passed the limit, and must not be lost for that.
    ///
    /// The refusal does not stop other sites from writing. So to bound its memory, the site keeps all only
    /// until they have sent more than one limit each.
    pub(super) fn keeps_all(&self, ledger: &Ledger) -> bool {
        if !self.options.refuses_at_risk {
            return false;
        }
        let mut own = ledger.agreed.clone();
        ledger.writers_of(&self.options.site).for_each(|it| own.raise(it, ledger.seen.of(it)));
        let of_others = ledger.log_and_backlog_bytes() - ledger.bytes_within(&own);
        of_others <= self.memory.log_bytes_max.saturating_mul(self.peers.len() as u64)
    }
}
