//! Full syncs. A site takes one when it has no dataset, when it has lost data, and when batches cannot bring
//! it up to date.
//!
//! The site keeps the writes that the received dataset lacks, and only an operator makes it give them up. It
//! uses the first [`Recovery`] that is possible, since each can lose more than the one before:
//!
//! 1. Merging loses nothing. The received dataset must still have the versions of all concurrent writes.
//! 2. Rebasing needs this site's batches in its log, and the dataset must have all of them that any other
//!    site has.
//! 3. Rebasing with a fork also works if a third site has some of the batches that the dataset lacks.
//! 4. Comparing keys needs no batches at all, and also ends in a fork.
//!
//! `find_source` looks for a site that allows one of the first two. When none turns up for a while,
//! `find_stalled` resorts to the others.

use std::collections::VecDeque;

use bytes::Bytes;
use squall_clock::{Mono, Nanos};

use super::{Action, Connection, Exchange, Peer};
use crate::ledger::Ledger;
use crate::message::{Message, Status};
use crate::rebase::Rebase;
use crate::record::Record;
use crate::version_vector::VersionVector;

/// How long a site may take to connect, before this one stops counting on its log.
pub(super) const CONNECTING_TIME: Nanos = Nanos::from_secs(5);

/// A site that has been silent for this long is away. Its connections time out then, too.
pub(super) const SILENCE_MAX: Nanos = Nanos::from_secs(3);

/// How long a site waits for a way without a fork, and then again for each site whose turn to fork comes
/// before its own.
const TURN_SECONDS: u64 = 2;

/// What becomes of the writes that a received dataset lacks.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Recovery {
    /// There are no such writes, or an operator gives them up.
    #[default]
    Discard,
    /// The batches of those writes are merged into the dataset, like any concurrent ones.
    Merge,
    /// The batches are rebased, because versions that a merge would need are gone.
    Rebase(Rebase),
    /// The batches are rebased, although other sites have some of them too. The result is a fork, so that
    /// those sites take the rebased batches in place of the ones that they have.
    RebaseAndFork(Rebase),
    /// The batches have left the log. The keys are compared, and the result is a fork.
    Reconcile,
}

impl Recovery {
    pub fn rebase(&self) -> Option<&Rebase> {
        match self {
            Recovery::Rebase(rebase) | Recovery::RebaseAndFork(rebase) => Some(rebase),
            _ => None,
        }
    }

    pub fn forks(&self) -> bool {
        matches!(self, Recovery::RebaseAndFork(_) | Recovery::Reconcile)
    }
}

/// A full sync that this site has asked for.
#[derive(Clone, Debug, Default)]
pub(super) struct IncomingSync {
    pub from: String,
    /// The batches that the source had when it was asked. The dataset has at least these.
    pub snapshot: VersionVector,
    /// The parts that have arrived and have not become records yet.
    parts: VecDeque<Bytes>,
    /// The source has sent its last part.
    is_complete: bool,
    /// The progress that statuses tell: the bytes that have become records, plus one for each slice of the
    /// recovery.
    pub recorded_bytes: u64,
    pub(super) recovery: Recovery,
}

impl IncomingSync {
    pub fn take(&mut self, message: Message) {
        match message {
            Message::FullSyncPart(bytes) => self.parts.push_back(bytes),
            _ => self.is_complete = true,
        }
    }
}

impl Exchange {
    /// Whether the site has a dataset with all that it has once reported. If it has less, as after a restored
    /// backup, the other sites have dropped the versions of what it lacks, and its writes would be late
    /// there.
    pub fn may_write(&self, ledger: Option<&Ledger>) -> bool {
        self.shared(ledger).is_some_and(|ledger| ledger.seen.covers(&self.agreed_elsewhere))
    }

    /// Whether this site is outdated, and has batches that another site lacks and can never merge. Their
    /// authors had not seen all that is agreed there.
    pub fn is_outdated_with_late_batches(&self, ledger: Option<&Ledger>) -> bool {
        let Some(ledger) = self.shared(ledger) else { return false };
        let mut statuses = self.peers.values().filter_map(|peer| peer.status.as_ref());
        statuses.any(|status| !ledger.seen.covers(&status.agreed) && !status.seen.covers(&ledger.seen))
    }

    /// The batches whose versions other sites have dropped. A write whose author has not seen them cannot be
    /// merged there.
    fn stable_elsewhere(&self) -> VersionVector {
        let mut stable = self.agreed_elsewhere.clone();
        self.peers.values().for_each(|peer| stable.unite(&peer.stable));
        stable
    }

    /// The batches whose versions are dropped at the sites that can merge this site's next batch. A contest
    /// among them must not be resolved again.
    ///
    /// A site with stable batches that this one lacks does not count, since a resolution is late there and
    /// does no harm. If it counted:
    ///
    /// 1. fra resolves a contest between sgp's expired list and nyc's new one, and forces that stable.
    /// 2. sgp comes back. It gets nyc's list from nyc, but fra's resolution only with a full sync.
    /// 3. Until that has ended, sgp's clients would see the expired elements again.
    pub fn stable_where_mergeable(&self, ledger: &Ledger) -> VersionVector {
        let mut stable = self.agreed_elsewhere.clone();
        for peer in self.peers.values().filter(|peer| ledger.seen.covers(&peer.stable)) {
            stable.unite(&peer.stable);
        }
        stable
    }

    pub(super) fn lacks_stable_values(&self, ledger: &Ledger) -> bool {
        let mut stable = self.peers.values().map(|peer| &peer.stable).chain([&self.agreed_elsewhere]);
        stable.any(|stable| !ledger.seen.covers(stable))
    }

    pub(super) fn rebases(&self) -> bool {
        self.sync.as_ref().is_some_and(|sync| sync.recovery.rebase().is_some())
    }

    /// Fences a site that lacks stable values or is giving up its dataset: it sends no new batch. Otherwise:
    ///
    /// 1. nyc lacks a batch that fra has forced stable, and goes on sending its own batches.
    /// 2. sgp, which still has the versions, merges one of them as it is.
    /// 3. nyc rebases that batch on fra's dataset. Now two different batches have one version.
    ///
    /// Batches that are already on their way are the same danger. So the site dials all sites again when the
    /// fence goes up, and the statuses over the new connections tell for good which of its batches they have.
    pub(super) fn update_fence(&mut self, ledger: &Ledger) {
        let is_fenced = self.rebases() || self.joins.is_some() || self.lacks_stable_values(ledger);
        let was_fenced = std::mem::replace(&mut self.is_fenced, is_fenced);
        if is_fenced && !was_fenced {
            let dialed: Vec<Connection> = self.peers.values().filter_map(|peer| peer.dialed).collect();
            dialed.into_iter().for_each(|connection| self.close(connection));
        }
    }

    /// Whether this site announces a fork in its statuses.
    pub(super) fn will_fork(&self) -> bool {
        self.memory.needs_fork()
            || self.sync.as_ref().is_some_and(|sync| sync.recovery.forks())
            || self.peers.values().any(|peer| peer.stalled.is_some())
    }

    /// Whether new batches are held back, because this site is fenced or another one is about to fork.
    /// Without the second condition, four sites might never come together:
    ///
    /// 1. fra forks, and nyc takes its dataset. Meanwhile sgp and a fourth site exchange new batches.
    /// 2. The fork lacks those batches, and neither of the two can rebase them alone. So one of them forks
    ///    too.
    /// 3. That fork lacks what fra and nyc have exchanged meanwhile, and so on for ever.
    pub(super) fn holds_batches(&self) -> bool {
        self.is_fenced || self.peers.values().any(|peer| peer.will_fork)
    }

    /// What a dataset must have so that this site's remaining batches can be rebased on it. Returns `None` if
    /// the site is not fenced, or if each of its batches may already be at another site.
    fn plan_rebase(&self, ledger: &Ledger) -> Option<Rebase> {
        let mut delivered = VersionVector::default();
        for peer in self.peers.values() {
            delivered.unite(&peer.served);
            match peer.connected() {
                Some(status) => delivered.unite(&status.seen),
                // A peer that is away may have anything, except the batches of this writer that were never
                // sent to it.
                None => ledger.seen.iter().for_each(|(writer, number)| {
                    delivered.raise(writer, if writer == self.writer { peer.sent_before } else { number })
                }),
            }
        }
        delivered.intersect(&ledger.seen);
        let has_others = self.is_fenced && !delivered.covers(&ledger.seen);
        if !has_others {
            return None;
        }
        Some(Rebase { onto: self.stable_elsewhere(), delivered })
    }

    /// The sites that may still drop versions without this writer's report. These are the peers that have not
    /// answered it, and the sites that a peer lists and this site does not. A site that has lost data takes
    /// no dataset while there are any. Otherwise:
    ///
    /// 1. fra reports a batch of sgp, and then loses its disk.
    /// 2. fra takes the dataset of nyc, which has not got that batch yet, and writes.
    /// 3. nyc gets the batch and reports it. sgp still goes by fra's old report, and drops the versions.
    /// 4. fra's new write is late at sgp.
    pub(super) fn unaware_sites(&self) -> Vec<String> {
        let mut sites = Vec::new();
        for (site, peer) in &self.peers {
            match peer.connected().filter(|_| peer.answer.is_some()) {
                Some(status) => sites.extend(status.peers.iter().filter(|it| !self.counts(it)).cloned()),
                None => sites.push(site.clone()),
            }
        }
        sites
    }

    /// Whether the peer has batches that can come here in no other way than with its dataset.
    pub(super) fn needs_full_sync_from(&self, peer: &Peer, ledger: &Ledger) -> bool {
        let Some(status) = peer.connected() else { return false };
        let is_logged = |writer, number| {
            let has = |other: &Status| {
                other.dropped.of(writer) <= ledger.seen.of(writer) && other.seen.of(writer) >= number
            };
            self.peers.values().filter_map(Peer::connected).any(has)
        };
        // There are three such cases. A batch of the peer is late here. Or each of the two sites lacks what
        // is stable at the other, so that their new batches are late. Or the peer has dropped batches that
        // this site lacks, and no connected site has them in its log.
        peer.has_late_batch
            || !ledger.seen.covers(&status.stable) && !status.seen.covers(&ledger.stable)
            || status.dropped.beyond(&ledger.seen).iter().any(|(writer, number)| !is_logged(writer, number))
    }

    /// Whether a site is about to connect whose log may make a full sync needless. Without this wait:
    ///
    /// 1. fra takes a dataset, which ends all its connections. It reaches nyc again before the distant sgp.
    /// 2. nyc's full log has dropped the newest batches of sgp, so fra takes nyc's dataset.
    /// 3. That ends all connections again, and fra never gets to hear sgp.
    fn awaits_a_log(&self, now: Mono) -> bool {
        let is_recent = |peer: &Peer| {
            peer.heard_at.or(self.began).is_some_and(|at| now < at + self.timeout(CONNECTING_TIME))
        };
        self.peers.values().any(|peer| peer.connected().is_none() && is_recent(peer))
    }

    /// Notes which peers are away, and asks one for its dataset if this site needs that. It is called once a
    /// tick.
    pub(super) fn request_full_sync(&mut self, ledger: Option<&Ledger>, now: Mono) {
        let connecting_time = self.timeout(CONNECTING_TIME);
        let silence_max = self.timeout(SILENCE_MAX);
        for peer in self.peers.values_mut() {
            peer.is_long_gone = peer.heard_at.is_some_and(|at| now >= at + connecting_time);
            peer.is_recent = peer.heard_at.is_some_and(|at| now < at + silence_max);
            if peer.is_long_gone {
                peer.stable = VersionVector::default();
                peer.will_fork = false;
            }
        }
        if let Some(ledger) = self.shared(ledger) {
            self.update_fence(ledger);
        }
        self.break_deadlock();
        // A site that has lost data, or has none, must first be known to all others. Any other site only
        // waits a moment for their logs.
        let waits =
            if self.may_write(ledger) { self.awaits_a_log(now) } else { !self.unaware_sites().is_empty() };
        if self.sync.is_some() || waits {
            self.peers.values_mut().for_each(|peer| peer.stalled = None);
            return;
        }
        let ledger = self.shared(ledger);
        let found = self
            .find_source(ledger)
            .or_else(|| self.find_stalled(ledger.filter(|ledger| ledger.is_upgraded())?, now));
        if let Some((from, recovery)) = found
            && let Some(connection) = self.peers[&from].accepted
        {
            self.actions.push_back(Action::Send(connection, Message::FullSyncWanted));
            let snapshot = self.peers[&from].connected().map(|it| it.seen.clone()).unwrap_or_default();
            self.sync = Some(IncomingSync { from, snapshot, recovery, ..IncomingSync::default() });
        }
    }

    /// Finds a site whose dataset this one needs, and can take without a fork.
    fn find_source(&mut self, ledger: Option<&Ledger>) -> Option<(String, Recovery)> {
        let rebase = ledger.and_then(|ledger| self.plan_rebase(ledger));
        let stable = self.stable_elsewhere();
        for site in self.options.peers.clone() {
            let needs = ledger.is_some_and(|ledger| self.needs_full_sync_from(&self.peers[&site], ledger));
            let peer = self.peers.get_mut(&site).expect("it is listed");
            // `owed` stays as it was when the need arose. Clients go on writing, so the peer might never have
            // all that this site has now.
            peer.owed = ledger
                .filter(|_| needs)
                .map(|ledger| peer.owed.take().unwrap_or_else(|| ledger.seen.clone()));
            let Some(status) = peer.connected() else { continue };
            // The source must have the batches that this site will not add to its dataset: those that it owes
            // the source, or for a rebase those that other sites have, and in any case the dropped ones.
            let is_source = match (ledger, &peer.owed) {
                (None, _) => self.joins.as_ref().is_none_or(|named| *named == site),
                (Some(ledger), Some(owed)) => {
                    let owed = rebase.as_ref().map_or(owed, |rebase| &rebase.delivered);
                    status.seen.covers(owed) && status.seen.covers(&ledger.dropped)
                }
                (Some(_), None) => false,
            };
            // A dataset without all that is stable anywhere would leave this site fenced again.
            if is_source && status.origin.is_some() && status.seen.covers(&stable) {
                let keeps_own = ledger.is_some();
                let recovery = rebase.map_or(Recovery::Merge, Recovery::Rebase);
                return Some((site, if keeps_own { recovery } else { Recovery::Discard }));
            }
        }
        None
    }

    /// Finds a site whose dataset this one needs, and that for some time has come no nearer to being a
    /// source. The recovery then ends in a fork.
    fn find_stalled(&mut self, ledger: &Ledger, now: Mono) -> Option<(String, Recovery)> {
        // No fork is prepared while another site takes a dataset, since the result of that may help all.
        let is_taking = |peer: &Peer| {
            peer.wants_full_sync || peer.connected().is_some_and(|status| status.synced_bytes > 0)
        };
        let is_quiet = !self.peers.values().any(is_taking);
        let holds_batches = self.holds_batches();
        for peer in self.peers.values_mut() {
            let is_stalled = |status: &&Status| {
                // A peer that can still merge this site's batches is on its way to becoming a source.
                let takes_batches = !holds_batches && !status.is_stuck && status.seen.covers(&ledger.dropped);
                is_quiet && peer.owed.is_some() && !takes_batches
            };
            let lacked = peer.connected().filter(is_stalled).map(|it| ledger.dropped.count_beyond(&it.seen));
            // The wait begins anew whenever the peer has got some of the dropped batches from elsewhere.
            peer.stalled = lacked.map(|lacked| match peer.stalled {
                Some((since, before)) if lacked >= before => (since, lacked),
                _ => (now, lacked),
            });
        }
        // A site that yields to one of the stalled sites waits for that one before it forks from any. Otherwise:
        //
        // 1. fra, nyc and sgp have all parted. nyc and sgp yield to fra, whose turn is the last of the three.
        // 2. sgp forks from nyc's dataset, and nyc then from that of sgp, since neither has fra's stable values.
        // 3. Each of these full syncs makes fra's wait begin anew, so they go on for ever.
        let stalled = self.peers.values().filter(|peer| peer.stalled.is_some()).filter_map(Peer::connected);
        let mut turn = stalled.clone().map(|status| self.turn(ledger, status)).max()?;
        // A fork helps only if it unites datasets that have parted. Otherwise:
        //
        // 1. fra and nyc have parted, and sgp has forked from fra's dataset.
        // 2. nyc forks from fra's dataset too, or fra forks from that of nyc. Neither result includes sgp's fork.
        // 3. Again two sites have parted and the third is behind one of them, and so on for ever.
        //
        // So nyc chooses sgp's dataset, and fra waits until the turns of all others are over, including those that yield.
        let fewest_left_out = stalled.map(|status| self.sites_left_out(ledger, status)).min()?;
        if fewest_left_out > 0 && self.is_superseded(ledger) {
            turn += 2 * (self.peers.len() as u64 + 1);
        }
        let is_best_source = |(_, peer): &(&String, &Peer)| {
            peer.connected().is_some_and(|status| self.sites_left_out(ledger, status) == fewest_left_out)
        };
        let is_due = |(_, peer): &(&String, &Peer)| {
            peer.stalled
                .is_some_and(|(since, _)| now >= since + self.timeout(Nanos::from_secs(TURN_SECONDS * turn)))
        };
        let (site, peer) = self.peers.iter().filter(is_best_source).find(is_due)?;
        let mut delivered = peer.connected()?.seen.clone();
        delivered.intersect(&ledger.seen);
        // Comparing keys loses concurrent increments, so it is only for batches that have left the log.
        let can_rebase = delivered.covers(&ledger.dropped);
        let recovery = if can_rebase {
            Recovery::RebaseAndFork(Rebase { onto: VersionVector::default(), delivered })
        } else {
            Recovery::Reconcile
        };
        Some((site.clone(), recovery))
    }

    /// How many connected sites have stable batches that a fork from the dataset of `source` would lack.
    fn sites_left_out(&self, ledger: &Ledger, source: &Status) -> usize {
        let mut united = ledger.seen.clone();
        united.unite(&source.seen);
        self.peers.values().filter_map(Peer::connected).filter(|other| !united.covers(&other.stable)).count()
    }

    /// Whether a connected site has all that is stable here, and further stable batches that this site lacks.
    fn is_superseded(&self, ledger: &Ledger) -> bool {
        let mut others = self.peers.values().filter_map(Peer::connected);
        others.any(|other| other.seen.covers(&ledger.stable) && !ledger.seen.covers(&other.stable))
    }

    /// How many turns of `TURN_SECONDS` this site waits before it forks from the dataset of `other`.
    ///
    /// Two forks that are made at once would have to reconcile again. So sites fork one at a time, the last
    /// name first. But a site lets the other one go first in two cases:
    ///
    /// - Only the other site still has its writes in its log. It can rebase them, where this site would have
    ///   to compare keys.
    /// - The logs do not decide, and the other site lacks more than twice as many batches as this one. If the
    ///   same site always forked while the logs keep overflowing, the other would never get any writes.
    fn turn(&self, ledger: &Ledger, other: &Status) -> u64 {
        let is_logged_here = other.seen.covers(&ledger.dropped);
        let is_logged_there = ledger.seen.covers(&other.dropped);
        let yields = if is_logged_here != is_logged_there {
            is_logged_there
        } else {
            ledger.seen.count_beyond(&other.seen) > 2 * other.seen.count_beyond(&ledger.seen)
        };
        let later_names = self.peers.keys().filter(|site| **site > self.options.site).count();
        (1 + later_names + if yields { self.peers.len() + 1 } else { 0 }) as u64
    }

    /// Withdraws this site's request for a dataset if it may be part of a deadlock. A site that rebases
    /// serves no full sync, so two such sites that ask each other would wait for ever. The one with the later
    /// name gives way.
    fn break_deadlock(&mut self) {
        let is_awaited =
            self.peers.iter().any(|(site, peer)| peer.wants_full_sync && *site < self.options.site);
        let unanswered = self.sync.as_ref().filter(|sync| sync.recorded_bytes == 0 && sync.parts.is_empty());
        if let Some(connection) = unanswered.and_then(|sync| self.peers.get(&sync.from)?.accepted)
            && is_awaited
            && self.rebases()
        {
            self.close(connection);
        }
    }

    /// The next record that receives, discards or founds a dataset.
    pub(super) fn next_sync_record(&mut self, ledger: Option<&Ledger>) -> Option<Record> {
        if std::mem::take(&mut self.has_broken_sync) {
            return Some(Record::FullSyncBroken);
        }
        let Some(sync) = &mut self.sync else {
            if ledger.is_none() && self.is_founder() {
                return Some(Record::Found(self.writer.0));
            }
            return None;
        };
        let part = sync.parts.pop_front()?;
        sync.recorded_bytes += part.len() as u64;
        Some(Record::FullSyncPart(part))
    }

    /// What is to be done with the received dataset before it replaces this one. Returns `None` until all
    /// parts of a full sync are recorded.
    pub fn recovery(&self) -> Option<&Recovery> {
        self.sync.as_ref().filter(|sync| sync.is_complete && sync.parts.is_empty()).map(|sync| &sync.recovery)
    }

    /// Notes that a slice of the recovery is done. The slice counts as a byte of the full sync, so that the
    /// other sites see progress and keep their batches.
    pub fn recovered_slice(&mut self) {
        self.sync.iter_mut().for_each(|sync| sync.recorded_bytes += 1);
    }

    /// Whether this site founds the dataset. Two founders would choose different origins and could never
    /// merge. So a site founds only if it knows that no site has data, and if it is the first by name.
    fn is_founder(&self) -> bool {
        let is_empty = |peer: &Peer| peer.connected().is_some_and(|status| status.origin.is_none());
        self.peers.iter().all(|(site, peer)| *site > self.options.site && is_empty(peer))
            && self.unaware_sites().is_empty()
    }

    /// Ends the full sync, because one of its records could not be applied.
    pub fn refuse_full_sync(&mut self, reason: &str) {
        let Some(peer) = self.sync.as_ref().and_then(|sync| self.peers.get_mut(&sync.from)) else { return };
        peer.owed = None;
        if let Some(connection) = peer.accepted {
            self.fail(connection, &format!("the dataset cannot be used: {reason}"));
        }
    }

    /// Returns a connection over which the dataset is to be sent now.
    ///
    /// The origin has to be safe first, since a founder that lost it would choose another one. A site that
    /// rebases serves nobody, since its dataset has batches that it is about to rewrite.
    pub fn take_full_sync_request(&mut self, ledger: &Ledger) -> Option<Connection> {
        let may_serve = self.safe.is_some() && !self.rebases();
        let peer = self.peers.values_mut().find(|peer| peer.wants_full_sync && may_serve)?;
        peer.wants_full_sync = false;
        peer.served = ledger.seen.clone();
        peer.snapshot = Some(ledger.seen.clone());
        peer.dialed
    }

    /// How much of a full sync has been taken at the other end. Returns `None` if the connection has ended.
    pub fn synced_bytes(&self, connection: Connection) -> Option<u64> {
        Some(self.peers[self.owner(connection)?].status.as_ref()?.synced_bytes)
    }
}
