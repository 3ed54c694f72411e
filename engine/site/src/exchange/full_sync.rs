//! Full syncs. A site takes one when it has no dataset, when it has lost data, and when batches cannot bring it up to date.
//! Only an operator makes it take one that lacks writes which it has.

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
const CONNECTING_TIME: Nanos = Nanos::from_secs(5);

#[derive(Clone, Debug, Default)]
pub(super) struct IncomingSync {
    pub from: String,
    parts: VecDeque<Bytes>,
    is_complete: bool,
    pub recorded_bytes: u64,
    rebase: Option<Rebase>,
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
    /// Whether the site has all values whose versions others have dropped. A write without them could not be merged.
    pub fn may_write(&self, ledger: Option<&Ledger>) -> bool {
        self.shared(ledger).is_some_and(|ledger| ledger.seen.covers(&self.stable_elsewhere))
    }

    /// An outdated site sends no batch, since it may have to rebase them. It dials all sites again, so that their
    /// statuses tell for good which of its batches they have.
    pub(super) fn update_fence(&mut self, ledger: &Ledger) {
        let rebases = self.sync.as_ref().is_some_and(|sync| sync.rebase.is_some());
        let was_fenced =
            std::mem::replace(&mut self.is_fenced, rebases || !ledger.seen.covers(&self.stable_elsewhere));
        if self.is_fenced && !was_fenced {
            let dialed: Vec<Connection> = self.peers.values().filter_map(|peer| peer.dialed).collect();
            dialed.into_iter().for_each(|connection| self.close(connection));
        }
    }

    /// What a dataset must have so that this site's other batches can be rebased on it. `None` if there are no others.
    fn plan_rebase(&self, ledger: &Ledger) -> Option<Rebase> {
        let mut delivered = VersionVector::default();
        self.peers.values().filter_map(Peer::connected).for_each(|status| delivered.unite(&status.seen));
        delivered.intersect(&ledger.seen);
        let has_others = self.is_fenced && !delivered.covers(&ledger.seen);
        has_others.then(|| Rebase { onto: self.stable_elsewhere.clone(), delivered })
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
        self.shared(ledger).into_iter().for_each(|ledger| self.update_fence(ledger));
        let waits =
            if self.may_write(ledger) { self.awaits_a_log(now) } else { !self.unaware_sites().is_empty() };
        if self.sync.is_some() || waits {
            return;
        }
        let rebase = self.shared(ledger).and_then(|ledger| self.plan_rebase(ledger));
        for site in self.options.peers.clone() {
            let ledger = self.shared(ledger);
            let needs = ledger.is_some_and(|ledger| self.needs_full_sync_from(&self.peers[&site], ledger));
            let peer = self.peers.get_mut(&site).expect("it is listed");
            peer.owed = ledger
                .filter(|_| needs)
                .map(|ledger| peer.owed.take().unwrap_or_else(|| ledger.seen.clone()));
            let (Some(status), Some(connection)) = (peer.connected(), peer.accepted) else { continue };
            let is_source = match (ledger, &peer.owed) {
                (None, _) => self.joins.as_ref().is_none_or(|named| *named == site),
                (Some(ledger), Some(owed)) => {
                    let owed = rebase.as_ref().map_or(owed, |rebase| &rebase.delivered);
                    status.seen.covers(owed) && status.seen.covers(&ledger.dropped)
                }
                (Some(_), None) => false,
            };
            if is_source && status.origin.is_some() && status.seen.covers(&self.stable_elsewhere) {
                self.actions.push_back(Action::Send(connection, Message::FullSyncWanted));
                self.sync = Some(IncomingSync { from: site, rebase, ..IncomingSync::default() });
                return;
            }
        }
    }

    pub(super) fn next_sync_record(&mut self, ledger: Option<&Ledger>) -> Option<Record> {
        if std::mem::take(&mut self.has_broken_sync) {
            return Some(Record::FullSyncBroken);
        }
        let keeps_own = self.shared(ledger).is_some();
        let Some(sync) = &mut self.sync else {
            return (ledger.is_none() && self.is_founder()).then_some(Record::Found(self.writer.0));
        };
        match sync.parts.pop_front() {
            Some(part) => {
                sync.recorded_bytes += part.len() as u64;
                Some(Record::FullSyncPart(part))
            }
            None => std::mem::take(&mut sync.is_complete)
                .then(|| Record::FullSyncEnd { keeps_own, rebase: sync.rebase.clone() }),
        }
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
    pub fn take_full_sync_request(&mut self) -> Option<Connection> {
        let peer = self.peers.values_mut().find(|peer| peer.wants_full_sync && self.safe.is_some())?;
        peer.wants_full_sync = false;
        peer.dialed
    }

    /// How much of a full sync has been taken at the other end. `None` if the connection has ended.
    pub fn synced_bytes(&self, connection: Connection) -> Option<u64> {
        Some(self.peers[self.owner(connection)?].status.as_ref()?.synced_bytes)
    }
}
