//! Full syncs. A site takes one when it has no dataset, when it has lost data, and when batches cannot bring it up to date.
//! The writes that the other dataset lacks are kept: see [`Recovery`]. Only an operator makes a site give them up.

use std::collections::VecDeque;

use bytes::Bytes;
use squall_clock::{Mono, Nanos};

use super::{Action, Connection, Exchange, Peer};
use crate::ledger::Ledger;
use crate::message::{Message, Status};
use crate::rebase::Rebase;
use crate::record::Record;
use crate::version_vector::VersionVector;

/// How long a site may take to connect, before its log is given up on.
pub(super) const CONNECTING_TIME: Nanos = Nanos::from_secs(5);

/// A site that has been silent for this long is away. Its links time out then, too.
const SILENCE_MAX: Nanos = Nanos::from_secs(3);

/// How long sites wait for a way without a fork, and then for each site whose turn to fork comes before their own.
const TURN_SECONDS: u64 = 2;

/// What becomes of the writes that a received dataset lacks.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Recovery {
    /// There are none, or an operator gives them up.
    #[default]
    Discard,
    /// Their batches are merged into it.
    Merge,
    Rebase(Rebase),
    /// Other sites have some of their batches too. The result is a fork, so that those sites take it in place of them.
    RebaseAndFork(Rebase),
    /// Their batches are gone. The keys are compared, and the result is a fork.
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

#[derive(Clone, Debug, Default)]
pub(super) struct IncomingSync {
    pub from: String,
    /// The dataset has at least these batches.
    pub snapshot: VersionVector,
    parts: VecDeque<Bytes>,
    is_complete: bool,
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
    /// Whether the site has all that it has once reported.
    pub fn may_write(&self, ledger: Option<&Ledger>) -> bool {
        self.shared(ledger).is_some_and(|ledger| ledger.seen.covers(&self.agreed_elsewhere))
    }

    /// The batches whose versions other sites have dropped. A write without them cannot be merged there.
    pub fn stable_elsewhere(&self) -> VersionVector {
        let mut stable = self.agreed_elsewhere.clone();
        self.peers.values().for_each(|peer| stable.unite(&peer.stable));
        stable
    }

    pub(super) fn lacks_stable_values(&self, ledger: &Ledger) -> bool {
        let mut stable = self.peers.values().map(|peer| &peer.stable).chain([&self.agreed_elsewhere]);
        stable.any(|stable| !ledger.seen.covers(stable))
    }

    pub(super) fn rebases(&self) -> bool {
        self.sync.as_ref().is_some_and(|sync| sync.recovery.rebase().is_some())
    }

    /// A site that lacks stable values sends no new batch, since it may have to rebase them. It dials all sites again, so
    /// that their statuses tell for good which of its batches they have.
    pub(super) fn update_fence(&mut self, ledger: &Ledger) {
        let is_fenced = self.rebases() || self.joins.is_some() || self.lacks_stable_values(ledger);
        let was_fenced = std::mem::replace(&mut self.is_fenced, is_fenced);
        if is_fenced && !was_fenced {
            let dialed: Vec<Connection> = self.peers.values().filter_map(|peer| peer.dialed).collect();
            dialed.into_iter().for_each(|connection| self.close(connection));
        }
    }

    pub(super) fn will_fork(&self) -> bool {
        self.memory.needs_fork()
            || self.sync.as_ref().is_some_and(|sync| sync.recovery.forks())
            || self.peers.values().any(|peer| peer.stalled.is_some())
    }

    /// No new batch leaves before a fork either. Sites that had exchanged what the fork lacks would need another one, and
    /// two pairs of sites would go on like that for ever.
    pub(super) fn holds_batches(&self) -> bool {
        self.is_fenced || self.peers.values().any(|peer| peer.will_fork)
    }

    /// What a dataset must have so that this site's other batches can be rebased on it. `None` if there are no others.
    fn plan_rebase(&self, ledger: &Ledger) -> Option<Rebase> {
        let mut delivered = VersionVector::default();
        for peer in self.peers.values() {
            delivered.unite(&peer.served);
            match peer.connected() {
                Some(status) => delivered.unite(&status.seen),
                // It may have anything but the batches of this writer that were never sent.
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

    /// The sites that may still drop versions without this writer's word.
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
        peer.has_late_batch
            || !ledger.seen.covers(&status.stable) && !status.seen.covers(&ledger.stable)
            || status.dropped.beyond(&ledger.seen).iter().any(|(writer, number)| !is_logged(writer, number))
    }

    /// Whether a site is about to connect, whose log may make a full sync needless. Each full sync ends all connections,
    /// so a site that did not wait would take the dataset of its nearest peer over and over.
    fn awaits_a_log(&self, now: Mono) -> bool {
        let is_recent =
            |peer: &Peer| peer.heard_at.or(self.began).is_some_and(|at| now < at + CONNECTING_TIME);
        self.peers.values().any(|peer| peer.connected().is_none() && is_recent(peer))
    }

    pub(super) fn request_full_sync(&mut self, ledger: Option<&Ledger>, now: Mono) {
        for peer in self.peers.values_mut() {
            peer.is_long_gone = peer.heard_at.is_some_and(|at| now >= at + CONNECTING_TIME);
            peer.is_recent = peer.heard_at.is_some_and(|at| now < at + SILENCE_MAX);
            if peer.is_long_gone {
                peer.stable = VersionVector::default();
                peer.will_fork = false;
            }
        }
        if let Some(ledger) = self.shared(ledger) {
            self.update_fence(ledger);
        }
        self.break_deadlock();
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

    /// A site whose dataset this one needs, and can take without the loss of a write.
    fn find_source(&mut self, ledger: Option<&Ledger>) -> Option<(String, Recovery)> {
        let rebase = ledger.and_then(|ledger| self.plan_rebase(ledger));
        let stable = self.stable_elsewhere();
        for site in self.options.peers.clone() {
            let needs = ledger.is_some_and(|ledger| self.needs_full_sync_from(&self.peers[&site], ledger));
            let peer = self.peers.get_mut(&site).expect("it is listed");
            peer.owed = ledger
                .filter(|_| needs)
                .map(|ledger| peer.owed.take().unwrap_or_else(|| ledger.seen.clone()));
            let Some(status) = peer.connected() else { continue };
            let is_source = match (ledger, &peer.owed) {
                (None, _) => self.joins.as_ref().is_none_or(|named| *named == site),
                (Some(ledger), Some(owed)) => {
                    let owed = rebase.as_ref().map_or(owed, |rebase| &rebase.delivered);
                    status.seen.covers(owed) && status.seen.covers(&ledger.dropped)
                }
                (Some(_), None) => false,
            };
            if is_source && status.origin.is_some() && status.seen.covers(&stable) {
                let keeps_own = ledger.is_some();
                let recovery = rebase.map_or(Recovery::Merge, Recovery::Rebase);
                return Some((site, if keeps_own { recovery } else { Recovery::Discard }));
            }
        }
        None
    }

    /// A site whose dataset this one needs, and that for some time has come no nearer to being a source.
    fn find_stalled(&mut self, ledger: &Ledger, now: Mono) -> Option<(String, Recovery)> {
        // What a site makes of a dataset that it is taking may help all.
        let is_taking = |peer: &Peer| {
            peer.wants_full_sync || peer.connected().is_some_and(|status| status.synced_bytes > 0)
        };
        let is_quiet = !self.peers.values().any(is_taking);
        let holds_batches = self.holds_batches();
        for peer in self.peers.values_mut() {
            let is_stalled = |status: &&Status| {
                let takes_batches = !holds_batches && !status.is_stuck && status.seen.covers(&ledger.dropped);
                is_quiet && peer.owed.is_some() && !takes_batches
            };
            let lacked = peer.connected().filter(is_stalled).map(|it| ledger.dropped.count_beyond(&it.seen));
            peer.stalled = lacked.map(|lacked| match peer.stalled {
                Some((since, before)) if lacked >= before => (since, lacked),
                _ => (now, lacked),
            });
        }
        let is_due = |(_, peer): &(&String, &Peer)| match (peer.stalled, peer.connected()) {
            (Some((since, _)), Some(status)) => {
                now >= since + Nanos::from_secs(TURN_SECONDS * self.turn(ledger, status))
            }
            _ => false,
        };
        let (site, peer) = self.peers.iter().find(is_due)?;
        let mut delivered = peer.connected()?.seen.clone();
        delivered.intersect(&ledger.seen);
        let can_rebase = delivered.covers(&ledger.dropped);
        let recovery = if can_rebase {
            Recovery::RebaseAndFork(Rebase { onto: VersionVector::default(), delivered })
        } else {
            Recovery::Reconcile
        };
        Some((site.clone(), recovery))
    }

    /// Sites fork one at a time, the last name first. But a site lets the other one go first if only that one has its
    /// writes in its log, or else if that one lacks far more: it would never get anything while the logs keep overflowing.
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

    /// A site that rebases serves no full sync. Of sites that wait for each other, one with a later name gives way.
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

    /// Once all parts of a full sync are recorded: what is to be done before the dataset replaces this one.
    pub fn recovery(&self) -> Option<&Recovery> {
        self.sync.as_ref().filter(|sync| sync.is_complete && sync.parts.is_empty()).map(|sync| &sync.recovery)
    }

    /// A slice of the recovery is done. It counts as a byte, so that the other sites see progress.
    pub fn recovered_slice(&mut self) {
        self.sync.iter_mut().for_each(|sync| sync.recorded_bytes += 1);
    }

    /// Of sites that all have no data, the first by name begins.
    fn is_founder(&self) -> bool {
        let is_empty = |peer: &Peer| peer.connected().is_some_and(|status| status.origin.is_none());
        self.peers.iter().all(|(site, peer)| *site > self.options.site && is_empty(peer))
            && self.unaware_sites().is_empty()
    }

    /// A record of the full sync could not be applied.
    pub fn refuse_full_sync(&mut self, reason: &str) {
        let Some(peer) = self.sync.as_ref().and_then(|sync| self.peers.get_mut(&sync.from)) else { return };
        peer.owed = None;
        if let Some(connection) = peer.accepted {
            self.fail(connection, &format!("the dataset cannot be used: {reason}"));
        }
    }

    /// A connection over which the dataset is to be sent now. Its origin has to be safe: a founder that lost it would
    /// choose another one.
    pub fn take_full_sync_request(&mut self, ledger: &Ledger) -> Option<Connection> {
        let may_serve = self.safe.is_some() && !self.rebases();
        let peer = self.peers.values_mut().find(|peer| peer.wants_full_sync && may_serve)?;
        peer.wants_full_sync = false;
        peer.served = ledger.seen.clone();
        peer.snapshot = Some(ledger.seen.clone());
        peer.dialed
    }

    /// How much of a full sync has been taken at the other end. `None` if the connection has ended.
    pub fn synced_bytes(&self, connection: Connection) -> Option<u64> {
        Some(self.peers[self.owner(connection)?].status.as_ref()?.synced_bytes)
    }
}
