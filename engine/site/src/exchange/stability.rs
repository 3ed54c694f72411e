//! Causal stability: versions are dropped when every site has reported their batches as safe. The batches stay in the
//! backlog for a while: a site that turns out to lack them merges them like any others, and the rest take its dataset.
//!
//! While a site is away, the log and the versions grow up to their common limit. Then, as far as needed:
//!
//! 1. Batches leave the log. That site will need a full sync, and merges its writes into it.
//! 2. When edits take three quarters of the limit, versions are forced stable, and the connected sites follow. Once all of
//!    them have, none will merge a concurrent batch, so they drop their edits too. The site that is away has to rebase.
//! 3. If versions stay above the limit, this site forks. All others will have to rebase, so only one of those that are
//!    connected does it.
//!
//! For the sake of connected sites, `backpressure` comes before steps 1 and 3.

use super::{Exchange, Peer};
use crate::ledger::Ledger;
use crate::message::{Protocol, Status};
use crate::record::Record;
use crate::version_vector::{VersionVector, Writer};

/// How much leaves the log with one record.
const DROPPED_BYTES_MAX: u64 = 1 << 20;
/// The same for batches that a site lacks, whose keys have to be looked up.
const TRIMMED_BYTES_MAX: u64 = 64 << 10;
/// A smaller limit is that of the log alone.
const COMMON_LIMIT_BYTES_MIN: u64 = 1 << 20;
/// Versions may exceed the limit for so many ticks before the site announces a fork.
const EXCESS_TICKS_MAX: u32 = 10;
/// The announcement has so many ticks to reach the others.
const ANNOUNCING_TICKS: u32 = 10;

/// Versions that count for more than this part of the limit are forced stable.
pub fn version_share_bytes(limit_bytes: u64) -> u64 {
    limit_bytes.max(COMMON_LIMIT_BYTES_MIN) / 4 * 3
}

#[derive(Clone, Debug)]
pub(super) struct Report {
    /// `None` if its sender reports nothing yet.
    pub(super) safe: Option<VersionVector>,
    /// The report counts when these batches are here. Some of them are concurrent with `safe`.
    after: VersionVector,
    stable: VersionVector,
    unix_ms: u64,
    /// The sites from which its sender still took batches.
    pub(super) peers: Vec<String>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Memory {
    /// For the log and the versions together.
    pub bytes_max: u64,
    pub log_bytes_max: u64,
    pub version_bytes: u64,
    /// The same, also while some are being dropped.
    last_version_bytes: u64,
    pub backlog_bytes_max: u64,
    /// How many ticks have found the versions above the limit.
    excess_ticks: u32,
    /// Versions are forced stable once in a tick.
    may_force: bool,
}

impl Memory {
    pub fn unlimited() -> Memory {
        Memory { bytes_max: u64::MAX, log_bytes_max: u64::MAX, ..Memory::default() }
    }

    pub fn is_half_full(&self, log_bytes: u64) -> bool {
        log_bytes + self.version_bytes > self.bytes_max / 2 || log_bytes > self.log_bytes_max / 2
    }

    pub fn has_excess(&self) -> bool {
        self.last_version_bytes > self.bytes_max
    }

    /// What the versions leave to the log.
    pub fn log_room_bytes(&self) -> u64 {
        self.room_beside(self.last_version_bytes)
    }

    /// The log keeps an eighth of the limit in any case, or no batch would stay until it is sent.
    fn room_beside(&self, version_bytes: u64) -> u64 {
        self.log_bytes_max.min(self.bytes_max - version_bytes.min(self.bytes_max / 8 * 7))
    }

    /// A new writer may have taken a dataset with more versions than its limit. If it dropped them before the others have
    /// connected, it would need that dataset again.
    pub fn tick(&mut self, may_fork: bool, is_new: bool, has_heard_all: bool) {
        self.excess_ticks += u32::from(self.version_bytes > self.bytes_max && may_fork && !is_new);
        self.may_force = !is_new || has_heard_all;
    }

    pub fn needs_fork(&self) -> bool {
        self.excess_ticks > EXCESS_TICKS_MAX
    }
}

impl Report {
    fn of(status: &Status) -> Report {
        let Status { safe, seen, stable, unix_ms, peers, .. } = status;
        Report {
            safe: safe.clone(),
            after: seen.clone(),
            stable: stable.clone(),
            unix_ms: *unix_ms,
            peers: peers.clone(),
        }
    }
}

impl Exchange {
    /// A new writer reports nothing while a batch of an earlier one may still turn up.
    pub(super) fn own_report(&self, ledger: Option<&Ledger>) -> Option<&VersionVector> {
        self.safe.as_ref().filter(|_| self.is_whole && self.may_write(ledger))
    }

    pub(super) fn take_reports(&mut self, ledger: &Ledger) {
        let is_here = |seen: &VersionVector| ledger.seen.covers(seen);
        // An answer has all that its site will ever get from this site's earlier writers.
        self.is_whole |= self.peers.values().all(|peer| peer.answer.as_ref().is_some_and(is_here));
        // Each site has all that is stable at any, so one current site shows that this dataset is no old one.
        let mut current =
            self.peers.values().filter(|peer| peer.status.as_ref().is_some_and(|it| !it.may_be_outdated));
        self.is_current |= current.any(|peer| peer.answer.as_ref().is_some_and(is_here));
        for peer in self.peers.values_mut() {
            if peer.connected().is_some() {
                peer.left_at = None;
            } else if peer.left_at.is_none() {
                peer.left_at = Some(ledger.seen.clone());
            }
            // Under load the newest report is always early, so an older one has to be kept.
            let newest = peer.status.as_deref().map(Report::of);
            for report in peer.early_report.take().into_iter().chain(newest) {
                if is_here(&report.after) {
                    peer.settled.clone_from(&report.after);
                    peer.settled_stable.clone_from(&report.stable);
                    if report.safe.is_some() {
                        peer.report = Some(report);
                    }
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

    /// The limit of the log and the versions, and the size of the versions unless some are being dropped. To be called
    /// before each [`Exchange::next_record`].
    pub fn set_memory(&mut self, limit_bytes: u64, version_bytes: Option<u64>) {
        let bytes_max = limit_bytes.max(COMMON_LIMIT_BYTES_MIN);
        self.memory.bytes_max = bytes_max;
        self.memory.log_bytes_max = limit_bytes;
        self.memory.version_bytes = version_bytes.unwrap_or(0);
        self.memory.last_version_bytes = version_bytes.unwrap_or(self.memory.last_version_bytes);
        if version_bytes.is_some_and(|bytes| bytes <= bytes_max) {
            self.memory.excess_ticks = 0;
        }
    }

    pub fn set_backlog(&mut self, bytes_max: u64) {
        self.memory.backlog_bytes_max = bytes_max;
    }

    /// Why a write that is made now might have to be reconciled later.
    pub fn risk_of_loss(&self, ledger: &Ledger) -> Option<&'static str> {
        let Memory { bytes_max, log_bytes_max, version_bytes, .. } = self.memory;
        let log_bytes = ledger.log_bytes();
        if log_bytes + version_bytes >= version_share_bytes(bytes_max) || log_bytes > log_bytes_max / 4 * 3 {
            Some("has used three quarters of site-log-max-size")
        } else if !self.is_whole && !self.is_current {
            Some("has not heard from another site whether its dataset is current")
        } else {
            None
        }
    }

    /// A site that refuses writes gives up nothing, although its last request may have passed the limit. That ends when other
    /// sites, which do not refuse them, have sent more than their own limits hold.
    pub(super) fn keeps_all(&self, ledger: &Ledger) -> bool {
        if !self.options.refuses_at_risk {
            return false;
        }
        let mut own = ledger.agreed.clone();
        ledger.writers_of(&self.options.site).for_each(|it| own.raise(it, ledger.seen.of(it)));
        let of_others = ledger.log_and_backlog_bytes() - ledger.bytes_within(&own);
        of_others <= self.memory.log_bytes_max.saturating_mul(self.peers.len() as u64)
    }

    /// Stable is what is safe at every site. It advances once in a tick, since each record ends a period of versions.
    pub(super) fn next_stable_record(&mut self, ledger: &Ledger) -> Option<Record> {
        let mut stable = ledger.agreed.clone();
        if std::mem::take(&mut self.may_stabilize)
            && let Some(own) = self.own_report(Some(ledger))
            && let Some(reports) = self.reports()
        {
            let mut safe = own.clone();
            reports.iter().filter_map(|report| report.safe.as_ref()).for_each(|other| safe.intersect(other));
            stable.unite(&safe);
        }
        let dropped = ledger.keeping(&stable, self.memory.backlog_bytes_max, DROPPED_BYTES_MAX);
        if stable == ledger.agreed && dropped == ledger.dropped {
            return None;
        }
        Some(Record::Stable {
            dropped: dropped.beyond(&ledger.dropped),
            stable: stable.beyond(&ledger.agreed),
        })
    }

    /// The connected sites that have all that is stable here, and so go on merging with this one.
    pub(super) fn keeping_up<'e>(
        &'e self,
        ledger: &'e Ledger,
    ) -> impl Iterator<Item = (&'e Peer, &'e Status)> {
        let connected = self.peers.values().filter_map(|peer| Some((peer, peer.connected()?)));
        connected.filter(|(_, status)| status.seen.covers(&ledger.stable))
    }

    /// Step 2, once in a tick.
    fn next_forcing_record(&mut self, ledger: &Ledger) -> Option<Record> {
        // Around a fork, sites dial anew. They must not take each other for absent then.
        if !self.memory.may_force || !ledger.is_upgraded() || self.holds_batches() {
            return None;
        }
        let acts_together = ledger.protocol >= Protocol::Third;
        // Versions were forced stable, and their edits are still here.
        let is_pending =
            acts_together && ledger.stable != ledger.agreed && ledger.stable != self.forced_by_all;
        // The connected sites have forced the same, and all that they wrote before that has arrived.
        let have_followed =
            self.keeping_up(ledger).all(|(peer, _)| peer.settled_stable.covers(&ledger.stable));
        // A site that is away must not merge what is written afterwards: it lacks a batch that no log has.
        let is_excluded = |peer: &Peer| peer.left_at.as_ref().is_none_or(|had| !had.covers(&ledger.stable));
        if is_pending && have_followed && self.peers.values().all(is_excluded) {
            self.forced_by_all.clone_from(&ledger.stable);
            return Some(Record::ForcedByAll);
        }
        self.memory.may_force = false;
        let mut stable = VersionVector::default();
        // One round at a time: if this site forced more before the others had followed, they might never catch up.
        if self.memory.version_bytes > version_share_bytes(self.memory.bytes_max)
            && !self.keeps_all(ledger)
            && !(self.is_patient() && self.expects_a_site())
            && (have_followed || !is_pending)
        {
            stable.clone_from(&ledger.seen);
        }
        // This site follows what others have forced. It forces only what each connected site had when it had sent all
        // its concurrent batches, because those could not be merged afterwards.
        let forcing = self.keeping_up(ledger).filter(|(_, it)| acts_together && it.stable != it.agreed);
        forcing.for_each(|(peer, _)| stable.unite(&peer.settled_stable));
        self.keeping_up(ledger).for_each(|(peer, _)| stable.intersect(&peer.settled));
        if ledger.stable.covers(&stable) {
            return None;
        }
        Some(Record::ForcedStable(stable))
    }

    /// A fork empties the log. If two connected sites forked, neither could rebase its last writes. So the last name goes
    /// first, and the others get rid of their versions by taking its dataset.
    fn is_fork_due(&self, ledger: &Ledger) -> bool {
        let Memory { bytes_max, version_bytes, excess_ticks, .. } = self.memory;
        // Another dataset is about to replace this one. The wait ends at twice the limit, so that memory stays bounded.
        let waits = || {
            self.sync.is_some()
                || self.lacks_stable_values(ledger)
                || self.peers.iter().any(|(site, peer)| peer.will_fork && *site > self.options.site)
        };
        excess_ticks > EXCESS_TICKS_MAX + ANNOUNCING_TICKS
            && version_bytes > bytes_max
            && (!waits() || version_bytes / 2 > bytes_max)
    }

    /// What all sites have that the log still reaches.
    fn seen_by_all(&self, ledger: &Ledger) -> VersionVector {
        let mut seen = ledger.seen.clone();
        let statuses = self.peers.values().filter_map(|peer| peer.status.as_ref());
        statuses.filter(|it| it.seen.covers(&ledger.dropped)).for_each(|it| seen.intersect(&it.seen));
        seen
    }

    /// What keeps the log and the versions within their limit.
    pub(super) fn next_trimming_record(&mut self, ledger: &Ledger) -> Option<Record> {
        let Memory { log_bytes_max, version_bytes, .. } = self.memory;
        let forks = self.is_fork_due(ledger);
        let log_bytes = ledger.log_and_backlog_bytes();
        // A fork looks up the keys of the whole log, so the log is first trimmed in slices. The batch of `nobody` is
        // one that no other site has or can get.
        if forks && log_bytes <= TRIMMED_BYTES_MAX {
            let nobody = Writer::new(0, !self.writer.0);
            self.memory.excess_ticks = 0;
            return Some(Record::Fork(vec![(nobody, self.options.site.clone(), ledger.seen.of(nobody) + 1)]));
        }
        // What was forced stable leaves the log, so that an absent site takes a full sync and does not merge it.
        if ledger.protocol >= Protocol::Third
            && ledger.stable != ledger.agreed
            && !ledger.dropped.covers(&ledger.stable)
        {
            let dropped = ledger.dropping(&ledger.stable, &self.options.site, TRIMMED_BYTES_MAX);
            return Some(Record::Stable { stable: VersionVector::default(), dropped });
        }
        if let Some(record) = self.next_forcing_record(ledger) {
            return Some(record);
        }
        let room = if forks { 0 } else { self.memory.room_beside(version_bytes) };
        // A sixteenth more than needed, so that not every write causes a record.
        let excess = log_bytes.checked_sub(room).filter(|excess| *excess > 0)? + log_bytes_max / 16;
        // What may go. The least harmful part goes first: the backlog, then what all sites have, then the rest.
        let spare = if self.is_patient() && !forks { self.delivered(ledger) } else { ledger.seen.clone() };
        let spare = if self.keeps_all(ledger) && !forks { ledger.agreed.clone() } else { spare };
        let mut seen_by_all = self.seen_by_all(ledger);
        seen_by_all.intersect(&spare);
        let within =
            [&ledger.agreed, &seen_by_all, &spare].into_iter().find(|it| !ledger.dropped.covers(it))?;
        let dropped = ledger.dropping(within, &self.options.site, excess.min(TRIMMED_BYTES_MAX));
        Some(Record::Stable { stable: VersionVector::default(), dropped })
    }
}
