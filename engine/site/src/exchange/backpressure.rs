//! Backpressure. At its limit, a site drops nothing that a connected site still needs for merging. It makes
//! the writes of its clients wait instead. Otherwise a burst of writes could lose data without any failure:
//!
//! 1. fra and nyc both write faster than the link between them carries.
//! 2. Both logs overflow, and drop batches that the other site has not got yet.
//! 3. The sites have to compare keys, and lose increments.
//!
//! The wait lasts for as long as the other site makes progress. A site that takes nothing for
//! [`Options::patience_ticks`](super::Options::patience_ticks) is treated like one that is away.

use super::{Exchange, Peer};
use crate::ledger::Ledger;
use crate::message::Protocol;
use crate::version_vector::VersionVector;

impl Peer {
    /// The batches that the peer has, or is getting by a full sync. Returns `None` for a peer that is not
    /// waited for. The end of a full sync closes the peer's connections for a moment, so a peer that is
    /// taking one counts even while it is not connected.
    fn will_have(&self) -> Option<VersionVector> {
        let is_syncing = self.snapshot.is_some() && !self.is_long_gone;
        let status = self.connected().filter(|it| it.origin.is_some());
        let mut seen =
            status.or(self.status.as_deref().filter(|_| is_syncing || self.is_expected()))?.seen.clone();
        self.snapshot.iter().for_each(|snapshot| seen.unite(snapshot));
        Some(seen)
    }
}

impl Exchange {
    /// Whether the writes of clients have to wait.
    pub fn holds_writes(&self, ledger: Option<&Ledger>) -> bool {
        self.awaits_confirmation() || self.applies_backpressure(ledger)
    }

    pub(super) fn applies_backpressure(&self, ledger: Option<&Ledger>) -> bool {
        self.is_patient() && self.is_congested(ledger)
    }

    /// Whether this site still waits for connected sites, instead of dropping what they need.
    pub(super) fn is_patient(&self) -> bool {
        self.congested_ticks < self.options.patience_ticks.saturating_mul(self.timeout_factor)
    }

    /// Counts a tick of congestion, unless another site has made progress.
    ///
    /// The wait begins anew while a full sync advances: if the batches since its snapshot were dropped,
    /// another full sync would have to follow, and so on for ever. The wait also begins anew while a slow
    /// site takes batches, since giving that site up would make it reconcile.
    pub(super) fn count_congestion(&mut self, ledger: Option<&Ledger>) {
        let own = self.sync.as_ref().map_or(0, |sync| sync.recorded_bytes);
        let statuses = self.peers.values().filter_map(|peer| peer.status.as_ref());
        let synced_bytes = statuses.map(|status| status.synced_bytes).fold(own, u64::saturating_add);
        let is_congested = self.is_congested(ledger);
        let have_taken_batches = self.note_progress(ledger.filter(|_| is_congested));
        if synced_bytes > self.synced_bytes_max || have_taken_batches || !is_congested {
            self.congested_ticks = 0;
            self.synced_bytes_max = synced_bytes;
        } else {
            self.congested_ticks = self.congested_ticks.saturating_add(1);
        }
    }

    /// Whether other sites have taken more of the batches that were here when the congestion began. Later
    /// batches do not count, or the traffic between two other sites could hold this site's clients for ever.
    /// `ledger` is `None` without a congestion.
    fn note_progress(&mut self, ledger: Option<&Ledger>) -> bool {
        let Some(ledger) = ledger else {
            self.congesting = None;
            return false;
        };
        let (batches, fewest_lacked) = self.congesting.get_or_insert_with(|| (ledger.seen.clone(), u64::MAX));
        let statuses = self.peers.values().filter_map(|peer| peer.status.as_ref());
        let lacked = statuses.map(|status| batches.count_beyond(&status.seen)).fold(0, u64::saturating_add);
        let has_advanced = lacked < *fewest_lacked;
        *fewest_lacked = lacked.min(*fewest_lacked);
        has_advanced
    }

    /// Whether a site is about to connect again, and is waited for.
    pub(super) fn expects_a_site(&self) -> bool {
        self.peers.values().any(Peer::is_expected)
    }

    /// Whether the log or the versions are full of what has to stay for the sake of connected sites.
    pub(super) fn is_congested(&self, ledger: Option<&Ledger>) -> bool {
        let Some(ledger) = self.shared(ledger) else { return false };
        let bytes_max = self.memory.log_room_bytes() / 4 * 3;
        let log_bytes = ledger.log_and_backlog_bytes();
        // The first comparison only saves the work of the second.
        if log_bytes > bytes_max && log_bytes - ledger.bytes_within(&self.delivered(ledger)) > bytes_max {
            return true;
        }
        if self.awaits_room(ledger) {
            return true;
        }
        // A primary that has just started drops no versions, so nothing else would bound them meanwhile.
        if self.memory.awaits_sites && self.memory.has_excess() {
            return true;
        }
        // Edits are dropped only after a batch that each absent site surely lacks (`is_excluded` in
        // `next_forcing_record`). If nothing was written since a site left, holding the clients back would
        // prevent the very write that ends the congestion.
        let needs_a_write = |peer: &Peer| peer.left_at.as_ref().is_some_and(|had| had.covers(&ledger.seen));
        (self.awaits_stability(ledger) || self.is_about_to_drop_versions(ledger))
            && !self.peers.values().any(needs_a_write)
    }

    /// Whether the versions are above the limit, and will go by forced stability, a fork or a full sync. Clients wait
    /// for that even if no site is connected. Otherwise:
    ///
    /// 1. fra gives up waiting for nyc. All writes that were held run before the next tick, and take twice the limit.
    /// 2. nyc connects again, so fra keeps those versions for its sake, and nyc gets them with fra's dataset.
    /// 3. fra drops them first, and writes on. nyc then holds three times the limit.
    fn is_about_to_drop_versions(&self, ledger: &Ledger) -> bool {
        self.memory.has_excess() && ledger.protocol >= Protocol::Third && !self.keeps_all(ledger)
    }

    /// Whether the versions are above the limit, and will go once the connected sites have answered.
    pub(super) fn awaits_stability(&self, ledger: &Ledger) -> bool {
        self.memory.has_excess()
            && ledger.protocol >= Protocol::Third
            && (self.keeping_up(ledger).next().is_some() || self.expects_a_site())
    }

    /// The batches that can leave the log without harm to a site that is waited for. These are all batches,
    /// except:
    ///
    /// - those of this site that have yet to reach a peer which takes them from the log;
    /// - those that this site will have to add to the dataset which it is taking.
    pub(super) fn delivered(&self, ledger: &Ledger) -> VersionVector {
        let own = || ledger.writers_of(&self.options.site);
        // A peer that already lacks dropped batches needs a full sync anyway, so keeping more does not help
        // it.
        let is_reached = |has: &VersionVector| own().all(|it| has.of(it) >= ledger.dropped.of(it));
        let mut delivered = ledger.seen.clone();
        // Over a slow link, the log could overflow between each full sync and the first status that follows it.
        // So a peer that has not been heard yet is taken to need the whole log.
        let awaits_status = self.timeout_factor > 1 && self.memory.awaits_sites;
        let will_have = |peer: &Peer| match peer.status {
            None if awaits_status => Some(ledger.dropped.clone()),
            _ => peer.will_have(),
        };
        for mut has in self.peers.values().filter_map(will_have).filter(is_reached) {
            // The batches of other sites are for their authors to keep.
            let others = ledger.seen.iter().filter(|(it, _)| ledger.site_of(*it) != Some(&self.options.site));
            others.for_each(|(writer, number)| has.raise(writer, number));
            delivered.intersect(&has);
        }
        let snapshot = self.sync.as_ref().map(|sync| &sync.snapshot).filter(|it| it.covers(&ledger.dropped));
        if let Some(snapshot) = snapshot {
            delivered.intersect(snapshot);
        }
        delivered
    }
}
