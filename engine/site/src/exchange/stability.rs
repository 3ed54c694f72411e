//! Causal stability, and the limit of the log and the versions.
//!
//! Versions are dropped when every site has reported their batches as safe. The batches then stay in the
//! backlog for a while. A site that turns out to have lost them merges them like any others. If it has
//! written meanwhile, the other sites take its dataset.
//!
//! While a site is away, the log and the versions grow up to their common limit. Unless `guard` stops the
//! writes before that, this site then gives up as little as it has to:
//!
//! 1. Batches leave the log. The absent site will need a full sync, and merges its writes into that dataset.
//! 2. When edits take three quarters of the limit, versions are forced stable, and the connected sites
//!    follow. Once all of them have, none will merge a concurrent batch, so they drop their edits too. The
//!    absent site will have to rebase.
//! 3. If the versions stay above the limit, this site forks. All others will have to rebase, so only one of
//!    the connected sites does it.
//!
//! For the sake of connected sites, `backpressure` comes before steps 1 and 3.

use super::{Exchange, Peer};
use crate::ledger::Ledger;
use crate::message::{Protocol, Status};
use crate::record::Record;
use crate::version_vector::{VersionVector, Writer};

/// How many bytes leave the backlog with one record, which bounds the work of a turn.
const DROPPED_BYTES_MAX: u64 = 1 << 20;
/// How many bytes leave the log with one record when it is over its limit. The bound is lower than that of
/// the backlog, because the keys of batches that a site lacks have to be looked up.
const TRIMMED_BYTES_MAX: u64 = 64 << 10;
/// The least limit of the log and the versions together. A smaller setting limits only the log, or a few
/// hundred writes would force a rebase.
const COMMON_LIMIT_BYTES_MIN: u64 = 1 << 20;
/// For how many ticks the versions may exceed the limit before the site announces a fork.
const EXCESS_TICKS_MAX: u32 = 10;
/// How many ticks the announcement of a fork has to reach the other sites.
const ANNOUNCING_TICKS: u32 = 10;

/// The share of the limit above which versions are forced stable.
pub fn version_share_bytes(limit_bytes: u64) -> u64 {
    limit_bytes.max(COMMON_LIMIT_BYTES_MIN) / 4 * 3
}

/// The part of another site's status that decides about stability.
#[derive(Clone, Debug)]
pub(super) struct Report {
    /// The batches that are safe at the sender, or `None` if the sender does not report yet.
    pub(super) safe: Option<VersionVector>,
    /// All batches that the sender had. The report counts only when they are here, because some of them may
    /// be concurrent with `safe`.
    after: VersionVector,
    /// The batches that were stable at the sender.
    stable: VersionVector,
    unix_ms: u64,
    /// The sites from which the sender still took batches.
    pub(super) peers: Vec<String>,
}

/// The limits of the log and the versions, and how the versions stand against them.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Memory {
    /// The limit of the log and the versions together.
    pub bytes_max: u64,
    /// The limit of the log alone, including the backlog.
    pub log_bytes_max: u64,
    /// The size of the versions that count for the limit. It is zero while a sweep is dropping some, so that
    /// nothing is given up for memory that is about to be freed.
    pub version_bytes: u64,
    /// The last known size of those versions, which is kept during a sweep.
    last_version_bytes: u64,
    pub backlog_bytes_max: u64,
    /// How many ticks have found the versions above the limit while a fork was allowed.
    excess_ticks: u32,
    /// Whether versions may still be forced stable in this tick.
    may_force: bool,
    /// Whether a new writer keeps all versions, because other sites may yet connect.
    pub awaits_sites: bool,
}

impl Memory {
    /// The state of a new writer, which has heard from no site and has not been told its limit yet.
    pub fn of_new_writer() -> Memory {
        Memory { bytes_max: u64::MAX, log_bytes_max: u64::MAX, awaits_sites: true, ..Memory::default() }
    }

    pub fn is_half_full(&self, log_bytes: u64) -> bool {
        log_bytes + self.version_bytes > self.bytes_max / 2 || log_bytes > self.log_bytes_max / 2
    }

    pub fn has_excess(&self) -> bool {
        self.last_version_bytes > self.bytes_max
    }

    /// The room that the versions leave to the log.
    pub fn log_room_bytes(&self) -> u64 {
        self.room_beside(self.last_version_bytes)
    }

    /// The room of the log beside versions of this size. The log keeps an eighth of the limit in any case, or
    /// no batch would stay until it is sent.
    fn room_beside(&self, version_bytes: u64) -> u64 {
        self.log_bytes_max.min(self.bytes_max - version_bytes.min(self.bytes_max / 8 * 7))
    }

    /// Counts a tick towards a fork, and allows one more round of forcing.
    ///
    /// A new writer does neither before the other sites have had time to connect. Otherwise:
    ///
    /// 1. nyc takes the dataset of fra, which has more versions than nyc's limit allows.
    /// 2. nyc's new writer drops them before fra has connected.
    /// 3. fra's next batch is late at nyc, which has to take the dataset again.
    pub fn tick(&mut self, may_fork: bool, is_new: bool, has_heard_all: bool) {
        self.excess_ticks += u32::from(self.version_bytes > self.bytes_max && may_fork && !is_new);
        self.may_force = !is_new || has_heard_all;
        self.awaits_sites = !self.may_force;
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
    /// The batches that this site reports as safe, if it may report.
    ///
    /// A report promises that no concurrent batch of this site will follow. So a new writer reports nothing
    /// while a batch of an earlier one may still turn up. Otherwise:
    ///
    /// 1. fra's primary writes a batch that is concurrent with one of sgp, and is replaced while that batch
    ///    is on its way to nyc.
    /// 2. fra's new primary and nyc both report the batch of sgp, and sgp drops its versions.
    /// 3. The old primary's batch reaches nyc, which forwards it. It is late at sgp.
    pub(super) fn own_report(&self, ledger: Option<&Ledger>) -> Option<&VersionVector> {
        self.safe.as_ref().filter(|_| self.is_whole && self.may_write(ledger))
    }

    /// Finds out whether the answers of the other sites confirm this dataset.
    pub(super) fn take_answers(&mut self, ledger: &Ledger) {
        let is_here = |seen: &VersionVector| ledger.seen.covers(seen);
        // An answer has all that its site will ever get directly from this site's earlier writers.
        self.is_whole |= self.peers.values().all(|peer| peer.answer.as_ref().is_some_and(is_here));
        // Each site has all that is agreed at any, so one current site shows that this dataset is no old one.
        // That site must know itself to be current, or two sites that were restored from backups would vouch
        // for each other.
        let mut current =
            self.peers.values().filter(|peer| peer.status.as_ref().is_some_and(|it| !it.may_be_outdated));
        self.is_current |= current.any(|peer| peer.answer.as_ref().is_some_and(is_here));
    }

    /// Evaluates the newest status of each site. It is called once a tick.
    pub(super) fn take_reports(&mut self, ledger: &Ledger) {
        self.take_answers(ledger);
        let is_here = |seen: &VersionVector| ledger.seen.covers(seen);
        for peer in self.peers.values_mut() {
            if peer.connected().is_some() {
                peer.left_at = None;
            } else if peer.left_at.is_none() {
                peer.left_at = Some(ledger.seen.clone());
            }
            // Under load the newest report is always ahead of the batches. So an older one is kept until its
            // batches are here, or no report would ever count.
            let newest = peer.status.as_deref().map(Report::of);
            for report in peer.early_report.take().into_iter().chain(newest) {
                // A report counts only after all batches that its sender had. Otherwise:
                //
                // 1. fra and nyc write one key concurrently.
                // 2. nyc merges fra's batch and reports it. The status overtakes nyc's own batch.
                // 3. fra drops the version of its value, and nyc's batch is late when it arrives.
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

    /// The reports of all other sites, or `None` if one is missing or does not count.
    ///
    /// A report does not count while its sender lists a site that this one does not. Otherwise:
    ///
    /// 1. An operator removes sgp at fra, but not yet at nyc.
    /// 2. nyc reports a batch of fra, and fra drops its versions.
    /// 3. nyc takes a concurrent batch from sgp, which is late at fra.
    fn reports(&self) -> Option<Vec<&Report>> {
        let counts = |report: &&Report| report.peers.iter().all(|site| self.counts(site));
        self.peers.values().map(|peer| peer.report.as_ref().filter(counts)).collect()
    }

    /// Whether `site` is this site or one of its peers.
    pub(super) fn counts(&self, site: &str) -> bool {
        site == self.options.site || self.peers.contains_key(site)
    }

    /// The time up to which all writes of all other sites have arrived, by the clocks of those sites. A key
    /// that has expired by then, and that has no versions, cannot have been prolonged. The horizon is zero
    /// while a report is missing.
    pub fn expiry_horizon_ms(&self) -> u64 {
        let earliest = |reports: Vec<&Report>| reports.iter().fold(u64::MAX, |time, it| time.min(it.unix_ms));
        self.reports().map_or(0, earliest)
    }

    /// Sets the limit of the log and the versions, and the size of the versions. The size is `None` while
    /// some are being dropped. To be called before each [`Exchange::next_record`].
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

    /// Sets how many bytes of agreed batches are kept as the backlog.
    pub fn set_backlog(&mut self, bytes_max: u64) {
        self.memory.backlog_bytes_max = bytes_max;
    }

    /// For each site that is not away, the batches with which none of its concurrent ones is still to come.
    pub fn settled(&self, ledger: &Ledger) -> Vec<VersionVector> {
        let settled_at = |peer: &Peer| {
            let Some(status) = &peer.status else {
                return (!self.has_awaited_answers).then(VersionVector::default);
            };
            // A site that is taking a dataset counts too, because it writes before its next status can arrive.
            let is_writing = peer.connected().is_some() || peer.is_recent;
            let mut settled =
                if ledger.seen.covers(&status.seen) { &status.seen } else { &peer.settled }.clone();
            // The site's own batches arrive in their order.
            settled.raise(status.writer, u64::MAX);
            is_writing.then_some(settled)
        };
        self.peers.values().filter_map(settled_at).collect()
    }

    /// The record that makes agreed what is safe at every site, and trims the backlog. Stability advances
    /// only once a tick, since each record ends a period of versions.
    pub(super) fn next_stable_record(&mut self, ledger: &Ledger) -> Option<Record> {
        let mut stable = ledger.agreed.clone();
        if std::mem::take(&mut self.may_stabilize)
            && let Some(own) = self.own_report(Some(ledger))
            && let Some(reports) = self.reports()
        {
            // Every report has to have the batch. A site that has not reported it may still write a
            // concurrent one, which would be late here.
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

    /// The next record of step 2, which forces versions stable. At most one [`Record::ForcedStable`] is made
    /// in a tick.
    fn next_forcing_record(&mut self, ledger: &Ledger) -> Option<Record> {
        // Around a fork, sites dial anew. They must not take each other for absent then, or they would drop
        // versions that the others still need.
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
        // A site that is away must not merge what is written after the edits are dropped, since it would
        // merge that differently. It cannot if a batch from after its departure is forced stable: that batch
        // leaves the log, so the site has to take a full sync.
        let is_excluded = |peer: &Peer| peer.left_at.as_ref().is_none_or(|had| !had.covers(&ledger.stable));
        if is_pending && have_followed && self.peers.values().all(is_excluded) {
            self.forced_by_all.clone_from(&ledger.stable);
            return Some(Record::ForcedByAll);
        }
        self.memory.may_force = false;
        let mut stable = VersionVector::default();
        // A site that is only dialling again is waited for, since forcing would make it rebase. And rounds go
        // one at a time: if this site forced more before the others had followed, they might never catch up.
        if self.memory.version_bytes > version_share_bytes(self.memory.bytes_max)
            && !self.keeps_all(ledger)
            && !(self.is_patient() && self.expects_a_site())
            && (have_followed || !is_pending)
        {
            stable.clone_from(&ledger.seen);
        }
        // This site follows what others have forced, so that all connected sites can drop their edits.
        let forcing = self.keeping_up(ledger).filter(|(_, it)| acts_together && it.stable != it.agreed);
        forcing.for_each(|(peer, _)| stable.unite(&peer.settled_stable));
        // Only batches that each connected site had at its last settled status are forced. That site's
        // concurrent batches are then all here. One that came afterwards would be late.
        self.keeping_up(ledger).for_each(|(peer, _)| stable.intersect(&peer.settled));
        if ledger.stable.covers(&stable) {
            return None;
        }
        Some(Record::ForcedStable(stable))
    }

    /// Whether this site takes step 3 now. Only one of the connected sites may do so. Otherwise:
    ///
    /// 1. While sgp is away, edits fill the limits of fra and nyc at the same moment.
    /// 2. Both fork, which empties both logs.
    /// 3. Neither can rebase its last writes, so they compare keys and lose increments.
    ///
    /// So the last name goes first, and the others get rid of their versions by taking its dataset.
    fn is_fork_due(&self, ledger: &Ledger) -> bool {
        let Memory { bytes_max, version_bytes, excess_ticks, .. } = self.memory;
        // In these cases another dataset is about to replace this one. The wait ends at twice the limit, so
        // that memory stays bounded.
        let waits = || {
            self.sync.is_some()
                || self.lacks_stable_values(ledger)
                || self.peers.iter().any(|(site, peer)| peer.will_fork && *site > self.options.site)
        };
        excess_ticks > EXCESS_TICKS_MAX + ANNOUNCING_TICKS
            && version_bytes > bytes_max
            && (!waits() || version_bytes / 2 > bytes_max)
    }

    /// The batches that all sites have, leaving out the sites that already lack dropped batches.
    fn seen_by_all(&self, ledger: &Ledger) -> VersionVector {
        let mut seen = ledger.seen.clone();
        let statuses = self.peers.values().filter_map(|peer| peer.status.as_ref());
        statuses.filter(|it| it.seen.covers(&ledger.dropped)).for_each(|it| seen.intersect(&it.seen));
        seen
    }

    /// The next record that keeps the log and the versions within their limit, by one of the three steps.
    pub(super) fn next_trimming_record(&mut self, ledger: &Ledger) -> Option<Record> {
        let Memory { log_bytes_max, version_bytes, .. } = self.memory;
        let forks = self.is_fork_due(ledger);
        let log_bytes = ledger.log_and_backlog_bytes();
        // A fork looks up the keys of the whole log, so the log is first trimmed in slices, further below.
        // The fork counts a batch of `nobody`, which no other site has or can get. So this site's later
        // batches wait everywhere, and the others have to take its dataset.
        if forks && log_bytes <= TRIMMED_BYTES_MAX {
            let nobody = Writer::new(0, !self.writer.0);
            self.memory.excess_ticks = 0;
            return Some(Record::Fork(vec![(nobody, self.options.site.clone(), ledger.seen.of(nobody) + 1)]));
        }
        // What was forced stable leaves the log, so that an absent site takes a full sync and does not merge
        // it.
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
        // A sixteenth of the limit more than needed is dropped, so that not every write causes a record.
        let excess = log_bytes.checked_sub(room).filter(|excess| *excess > 0)? + log_bytes_max / 16;
        // `spare` is what may be dropped at all. Before a fork that is everything.
        let spare = if self.is_patient() && !forks { self.delivered(ledger) } else { ledger.seen.clone() };
        let spare = if self.keeps_all(ledger) && !forks { ledger.agreed.clone() } else { spare };
        let mut seen_by_all = self.seen_by_all(ledger);
        seen_by_all.intersect(&spare);
        // The least harmful part goes first: the backlog, then what all sites have, then the rest.
        let within =
            [&ledger.agreed, &seen_by_all, &spare].into_iter().find(|it| !ledger.dropped.covers(it))?;
        let dropped = ledger.dropping(within, &self.options.site, excess.min(TRIMMED_BYTES_MAX));
        Some(Record::Stable { stable: VersionVector::default(), dropped })
    }
}
