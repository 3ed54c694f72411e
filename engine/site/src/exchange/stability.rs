//! Causal stability: versions are dropped, and batches leave the log, when every site has reported them as safe.

use super::Exchange;
use crate::ledger::Ledger;
use crate::message::Status;
use crate::record::Record;
use crate::version_vector::VersionVector;

#[derive(Clone, Debug)]
pub(super) struct Report {
    safe: VersionVector,
    /// The report counts when these batches are here. Some of them are concurrent with `safe`.
    after: VersionVector,
    unix_ms: u64,
    /// The sites from which its sender still took batches.
    peers: Vec<String>,
}

impl Report {
    fn of(status: &Status) -> Option<Report> {
        let Status { safe, seen, unix_ms, peers, .. } = status;
        Some(Report { safe: safe.clone()?, after: seen.clone(), unix_ms: *unix_ms, peers: peers.clone() })
    }
}

impl Exchange {
    /// A new writer reports nothing while a batch of an earlier one may still turn up.
    pub(super) fn own_report(&self, ledger: Option<&Ledger>) -> Option<&VersionVector> {
        self.safe.as_ref().filter(|_| self.is_whole && self.may_write(ledger))
    }

    pub(super) fn take_reports(&mut self, ledger: &Ledger) {
        let is_here = |seen: &VersionVector| ledger.seen.covers(seen);
        self.is_whole |= self.peers.values().all(|peer| peer.answer.as_ref().is_some_and(is_here));
        for peer in self.peers.values_mut() {
            // Under load the newest report is always early, so an older one has to be kept.
            let newest = peer.status.as_deref().and_then(Report::of);
            for report in peer.early_report.take().into_iter().chain(newest) {
                if is_here(&report.after) {
                    peer.report = Some(report);
                } else {
                    peer.early_report.get_or_insert(report);
                }
            }
        }
    }

    /// The reports of all other sites. A site that another one still counts may still bring writes there.
    fn reports(&self) -> Option<Vec<&Report>> {
        let counts = |report: &&Report| report.peers.iter().all(|site| self.counts(site));
        self.peers.values().map(|peer| peer.report.as_ref().filter(counts)).collect()
    }

    pub(super) fn counts(&self, site: &str) -> bool {
        site == self.options.site || self.peers.contains_key(site)
    }

    /// The time that the clocks of all other sites had passed when they had sent all that they had written. A key that
    /// has expired by then, and that has no versions, cannot have been prolonged.
    pub fn expiry_horizon_ms(&self) -> u64 {
        let earliest = |reports: Vec<&Report>| reports.iter().fold(u64::MAX, |time, it| time.min(it.unix_ms));
        self.reports().map_or(0, earliest)
    }

    pub(super) fn next_stable_record(&mut self, ledger: &Ledger) -> Option<Record> {
        if std::mem::take(&mut self.may_stabilize)
            && let (Some(own), Some(reports)) = (self.own_report(Some(ledger)), self.reports())
        {
            let mut stable = own.clone();
            reports.iter().for_each(|report| stable.intersect(&report.safe));
            if !ledger.stable.covers(&stable) {
                let stable = stable.beyond(&ledger.stable);
                return Some(Record::Stable { dropped: stable.clone(), stable });
            }
        }
        let bytes_max = self.options.log_bytes_max;
        (ledger.log_bytes() > bytes_max).then(|| Record::Stable {
            stable: VersionVector::default(),
            dropped: ledger.overflow(&self.options.site, bytes_max - bytes_max / 16),
        })
    }
}
