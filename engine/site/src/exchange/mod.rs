//! A site's primary and the other sites. It dials each of them, and sends its batches over that connection. Statuses go
//! both ways over both connections.
//!
//! - `admission`: whose connections count; `batches`: which batches leave, and when one that came is applied;
//! - `stability`: when versions and batches are dropped; `full_sync`: founding, joining, and sites that the log does not reach;
//! - `backpressure`: when clients wait for the other sites; `messages`: PUBLISH; `view`: what an operator is told.
//!
//! The calling contract: after any call, apply each [`Exchange::next_record`] while the dataset may change, call
//! [`Exchange::send_batches`], and carry out each [`Exchange::next_action`]. A record that founds or replaces the dataset
//! ends the exchange: close its connections, and begin another one with a new writer.

mod admission;
mod backpressure;
mod batches;
mod full_sync;
mod invariants;
mod messages;
mod stability;
mod view;

use std::collections::{BTreeMap, VecDeque};

use squall_base::LogLevel;
use squall_clock::{Mono, Now};

use self::batches::Pace;
pub use self::batches::run_bytes;
pub use self::full_sync::Recovery;
use self::full_sync::{CONNECTING_TIME, IncomingSync};
pub use self::invariants::Observed;
use self::messages::MessageQueue;
pub use self::messages::Published;
pub use self::stability::version_share_bytes;
use self::stability::{Memory, Report};
pub use self::view::{PeerState, PeerView, Standing};
use crate::ledger::{Batch, Ledger};
use crate::message::{Message, Protocol, Status};
use crate::record::Record;
use crate::version_vector::{VersionVector, Writer};

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Options {
    pub site: String,
    pub peers: Vec<String>,
    pub databases: usize,
    pub whole_databases: Vec<usize>,
    /// Batches leave only when they are safe. So other sites never see a write that a group has not committed.
    pub sends_only_safe: bool,
    /// For how many ticks in a row the writes of clients may wait for connected sites.
    pub patience_ticks: u32,
    /// Clients cannot write while there is a [`Exchange::risk_of_loss`].
    pub refuses_at_risk: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Connection {
    Dialed(u64),
    Accepted(u64),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Action {
    Send(Connection, Message),
    /// After what was sent.
    Close(Connection),
    Log {
        level: LogLevel,
        message: String,
    },
}

#[derive(Clone, Debug, Default)]
pub struct Exchange {
    options: Options,
    writer: Writer,
    peers: BTreeMap<String, Peer>,
    actions: VecDeque<Action>,
    serial: u64,
    /// What no failover can take. `None` while that is not even true of the dataset's origin.
    safe: Option<VersionVector>,
    /// No other site has batches of this site's earlier writers that this one lacks.
    is_whole: bool,
    /// This site has had all that one other had when it met this writer.
    is_current: bool,
    /// The site whose dataset an operator wants in place of this one.
    joins: Option<String>,
    /// What other sites know to be at every site. A site that lacks some of it has lost data.
    agreed_elsewhere: VersionVector,
    memory: Memory,
    /// How many ticks in a row have found the limit full of what connected sites need.
    congested_ticks: u32,
    /// The furthest that full syncs have come during those ticks.
    synced_bytes_max: u64,
    /// What this site had when the congestion began, and the fewest of those batches that connected sites have lacked since.
    congesting: Option<(VersionVector, u64)>,
    /// When clients last had to wait, or the log was last more than half full.
    strained_at: Option<Mono>,
    /// No new batch leaves, since this site lacks values whose versions another one has dropped.
    is_fenced: bool,
    sync: Option<IncomingSync>,
    /// Parts of a full sync were recorded whose end will not come.
    has_broken_sync: bool,
    may_stabilize: bool,
    /// What was stable at the last [`Record::ForcedByAll`].
    forced_by_all: VersionVector,
    pace: Pace,
    /// See [`Status::losses`].
    pub losses: (u64, u64),
    /// The first tick.
    began: Option<Mono>,
    /// The last line of the log on each subject, so that none is repeated.
    told: BTreeMap<String, String>,
}

#[derive(Clone, Debug, Default)]
struct Peer {
    dialed: Option<Connection>,
    /// The other end of `dialed` has been admitted.
    is_answering: bool,
    accepted: Option<Connection>,
    status: Option<Box<Status>>,
    heard_at: Option<Mono>,
    lead_ms: i64,
    /// What is stable there, until it has been away for a while. It must not fence this site from the others for good.
    stable: VersionVector,
    /// From its status, for as long as `stable`.
    will_fork: bool,
    /// What went over `dialed`.
    sent: VersionVector,
    /// What a full sync over `dialed` has.
    served: VersionVector,
    /// What its full sync from any site has. Empty from the end of that until its next writer is connected.
    snapshot: Option<VersionVector>,
    /// It has been silent for longer than it takes to connect.
    is_long_gone: bool,
    /// It has been heard so recently that a link would not have timed out.
    is_recent: bool,
    /// The last batch of this writer that went over any earlier connection.
    sent_before: u64,
    /// Batches that came over `accepted` and wait for their causes.
    waiting: BTreeMap<Writer, VecDeque<Batch>>,
    outgoing: MessageQueue,
    incoming: MessageQueue,
    /// It has sent a batch that cannot be merged any more.
    has_late_batch: bool,
    /// What it had when it began to hear this writer in place of earlier ones.
    answer: Option<VersionVector>,
    report: Option<Report>,
    /// A report that has overtaken batches.
    early_report: Option<Report>,
    /// What it had at a moment of which all its batches are here.
    settled: VersionVector,
    /// What was stable there at that moment.
    settled_stable: VersionVector,
    /// What this site had when it found the other one away.
    left_at: Option<VersionVector>,
    /// Since when this site needs its dataset and cannot take it, and how many dropped batches it lacked then.
    stalled: Option<(Mono, u64)>,
    /// What this site had when it found that it needs the other's dataset.
    owed: Option<VersionVector>,
    wants_full_sync: bool,
    /// Why there is no connection.
    trouble: Option<String>,
}

impl Peer {
    fn connections(&self) -> impl Iterator<Item = Connection> + use<> {
        self.dialed.into_iter().chain(self.accepted)
    }

    /// Whether its connections have ended so recently that it is probably dialling again. A connection that is reset is no
    /// more of an absence than one that is silent, so the site gets the same time.
    fn is_expected(&self) -> bool {
        self.connected().is_none()
            && self.is_recent
            && self.status.as_ref().is_some_and(|it| it.origin.is_some())
    }

    /// Its status, while messages go both ways.
    fn connected(&self) -> Option<&Status> {
        self.status.as_deref().filter(|_| self.is_answering && self.accepted.is_some())
    }
}

impl Exchange {
    /// With `joins`, the dataset of that site is to replace this one, whatever is lost by it.
    pub fn new(options: Options, writer: Writer, joins: Option<String>) -> Exchange {
        let peers = options.peers.iter().map(|name| (name.clone(), Peer::default())).collect();
        Exchange { options, writer, peers, joins, memory: Memory::unlimited(), ..Exchange::default() }
    }

    pub fn writer(&self) -> Writer {
        self.writer
    }

    pub fn set_options(&mut self, options: Options) {
        let gone = self.peers.iter().filter(|(name, _)| !options.peers.contains(name));
        for connection in gone.flat_map(|(_, peer)| peer.connections()).collect::<Vec<_>>() {
            self.close(connection);
        }
        self.peers.retain(|name, _| options.peers.contains(name));
        options.peers.iter().for_each(|name| _ = self.peers.entry(name.clone()).or_default());
        self.options = options;
    }

    /// No failover or restart can take these batches from the site any more.
    pub fn secured(&mut self, safe: VersionVector) {
        self.safe = Some(safe);
    }

    pub fn is_secured(&self, seen: &VersionVector) -> bool {
        self.safe.as_ref().is_some_and(|safe| safe.covers(seen))
    }

    /// A connection to `site` is open.
    pub fn dialed(&mut self, site: &str, connection: Connection, ledger: Option<&Ledger>, now: Now) {
        let Some(peer) = self.peers.get_mut(site) else { return self.close(connection) };
        peer.dialed = Some(connection);
        self.send_status(site, connection, ledger, now);
    }

    pub fn closed(&mut self, connection: Connection) {
        let Some(site) = self.owner(connection).map(str::to_owned) else { return };
        let peer = self.peers.get_mut(&site).expect("it owns the connection");
        let was_connected = peer.connected().is_some();
        if peer.dialed == Some(connection) {
            let served = std::mem::take(&mut peer.served).of(self.writer);
            peer.sent_before = peer.sent_before.max(peer.sent.of(self.writer)).max(served);
            peer.dialed = None;
            peer.is_answering = false;
            peer.sent = VersionVector::default();
            peer.wants_full_sync = false;
            peer.outgoing = MessageQueue::default();
        } else {
            peer.accepted = None;
            peer.waiting = BTreeMap::new();
            peer.has_late_batch = false;
            peer.incoming = MessageQueue::default();
            self.has_broken_sync |= self.sync.take_if(|sync| sync.from == site).is_some();
        }
        if was_connected {
            self.tell(&site, LogLevel::Warning, format!("The site {site} is away"));
        }
    }

    /// Returns a message that is not about batches, datasets and channels, with the name of its sender.
    pub fn receive(
        &mut self,
        connection: Connection,
        message: Message,
        ledger: Option<&Ledger>,
        now: Now,
    ) -> Option<(String, Message)> {
        if let Message::Status(status) = message {
            self.take_status(connection, status, ledger, now);
            return None;
        }
        let found = self.peers.iter_mut().find(|(_, peer)| peer.connections().any(|own| own == connection));
        let Some((site, peer)) = found else {
            self.close(connection);
            return None;
        };
        match (message, connection) {
            (Message::Refused(reason), _) => self.fail(connection, &reason),
            (Message::FullSyncWanted, Connection::Dialed(_)) => peer.wants_full_sync = peer.is_answering,
            (_, Connection::Dialed(_)) => self.fail(connection, "it sends data over the wrong connection"),
            (Message::Batch(bytes), _) => match Batch::read(bytes) {
                Some(batch) => {
                    self.pace.arrived(&batch);
                    peer.waiting.entry(batch.version.writer).or_default().push_back(batch);
                }
                None => self.fail(connection, "a batch is not understood"),
            },
            (Message::Publish { channel, message }, _) => {
                let mut after = VersionVector::default();
                let last = peer.waiting.values().filter_map(|batches| Some(batches.back()?.version));
                last.for_each(|version| after.raise(version.writer, version.number));
                peer.incoming.push(after, (channel, message));
            }
            (part @ (Message::FullSyncPart(_) | Message::FullSyncEnd), _) => {
                match self.sync.as_mut().filter(|sync| sync.from == *site) {
                    Some(sync) => sync.take(part),
                    None => self.fail(connection, "it sends a dataset that nobody asked for"),
                }
            }
            (other, _) => return Some((site.clone(), other)),
        }
        None
    }

    /// To be called ten times a second.
    pub fn tick(&mut self, ledger: Option<&Ledger>, now: Now) {
        self.may_stabilize = true;
        self.pace.tick();
        let is_new = now.mono < *self.began.get_or_insert(now.mono) + CONNECTING_TIME;
        self.count_congestion(ledger);
        let waits = |ledger| self.keeps_all(ledger) || self.is_patient() && self.awaits_stability(ledger);
        let may_fork = self.shared(ledger).is_some_and(|ledger| ledger.is_upgraded() && !waits(ledger));
        let has_heard_all = self.peers.values().all(|peer| peer.connected().is_some());
        self.memory.tick(may_fork, is_new, has_heard_all);
        if let Some(ledger) = ledger {
            self.take_reports(ledger);
        }
        self.close_overrun_connections();
        self.request_full_sync(ledger, now.mono);
        self.tell_changes(ledger, now);
        self.send_statuses(ledger, now);
    }

    /// Tells the others what is here, so that they send more.
    pub fn send_statuses(&mut self, ledger: Option<&Ledger>, now: Now) {
        for site in self.options.peers.clone() {
            for connection in self.peers[&site].connections() {
                self.send_status(&site, connection, ledger, now);
            }
        }
    }

    /// The next change of the dataset.
    pub fn next_record(&mut self, ledger: Option<&Ledger>) -> Option<Record> {
        if let Some(record) = self.next_sync_record(ledger) {
            return Some(record);
        }
        let ledger = self.shared(ledger)?;
        let known = |peer: &Peer| peer.status.as_ref().map_or(Protocol::First, |status| status.protocol);
        let mut protocol = self.peers.values().map(known).fold(Protocol::NEWEST, Protocol::min);
        // A site may have merged namesakes before its upgrade, and has not kept their versions for an expiry of one of them.
        // So this site takes those batches first, by the old rules.
        let has_old_batches = |peer: &Peer| peer.answer.as_ref().is_some_and(|had| ledger.seen.covers(had));
        if protocol > ledger.protocol && !self.peers.values().all(has_old_batches) {
            protocol = protocol.min(Protocol::Fifth);
        }
        if protocol > ledger.protocol {
            return Some(Record::Upgrade(protocol));
        }
        let trimming = self.next_trimming_record(ledger);
        trimming.or_else(|| self.next_batches(ledger)).or_else(|| self.next_stable_record(ledger))
    }

    pub fn next_action(&mut self) -> Option<Action> {
        self.actions.pop_front()
    }

    /// The other sites, each with its [`Status::losses`].
    pub fn losses_elsewhere(&self) -> impl Iterator<Item = (&str, (u64, u64))> {
        self.peers.iter().filter_map(|(site, peer)| Some((site.as_str(), peer.status.as_ref()?.losses)))
    }

    /// The connections that carry data to other sites, with the names of those.
    pub fn outlets(&self) -> impl Iterator<Item = (&str, Connection)> {
        let answering = self.peers.iter().filter(|(_, peer)| peer.is_answering);
        answering.filter_map(|(site, peer)| Some((site.as_str(), peer.dialed?)))
    }

    /// The site that a connection belongs to.
    pub fn owner(&self, connection: Connection) -> Option<&str> {
        let found = self.peers.iter().find(|(_, peer)| peer.connections().any(|own| own == connection));
        found.map(|(site, _)| site.as_str())
    }

    /// The ledger, unless its dataset is to be given up.
    fn shared<'l>(&self, ledger: Option<&'l Ledger>) -> Option<&'l Ledger> {
        ledger.filter(|_| self.joins.is_none())
    }

    fn send_status(&mut self, to: &str, connection: Connection, ledger: Option<&Ledger>, now: Now) {
        self.serial += 1;
        let ledger = self.shared(ledger);
        let of_ledger = |part: fn(&Ledger) -> &VersionVector| ledger.map(part).cloned().unwrap_or_default();
        let heard = self.peers.values().filter(|peer| peer.accepted.is_some());
        // What has left a writer's own log has to come from the others.
        let reaches = |it: &&Status| {
            it.site == to || ledger.is_none_or(|own| own.seen.of(it.writer) >= it.dropped.of(it.writer))
        };
        let status = Status {
            site: self.options.site.clone(),
            writer: self.writer,
            serial: self.serial,
            peers: self.options.peers.clone(),
            databases: self.options.databases,
            origin: ledger.map(|ledger| ledger.origin),
            seen: of_ledger(|ledger| &ledger.seen),
            stable: of_ledger(|ledger| &ledger.stable),
            dropped: of_ledger(|ledger| &ledger.dropped),
            safe: self.own_report(ledger).cloned(),
            hears: heard.filter_map(|peer| Some(peer.status.as_deref().filter(reaches)?.writer)).collect(),
            unix_ms: now.unix_ms().0,
            lead_ms: self.peers[to].lead_ms,
            synced_bytes: self.sync.as_ref().map_or(0, |sync| sync.recorded_bytes),
            is_stuck: self.peers[to].has_late_batch,
            protocol: Protocol::NEWEST,
            losses: self.losses,
            agreed: of_ledger(|ledger| &ledger.agreed),
            whole_databases: self.options.whole_databases.clone(),
            will_fork: self.will_fork(),
            snapshot: self.sync.as_ref().map(|sync| sync.snapshot.clone()),
            may_be_outdated: !self.is_whole && !self.is_current,
        };
        self.actions.push_back(Action::Send(connection, Message::Status(Box::new(status))));
    }

    pub fn close(&mut self, connection: Connection) {
        self.closed(connection);
        self.actions.push_back(Action::Close(connection));
    }

    /// Writes a line to the log, unless it is the last one on this subject.
    fn tell(&mut self, subject: &str, level: LogLevel, message: String) {
        if self.told.get(subject) != Some(&message) {
            self.told.insert(subject.to_owned(), message.clone());
            self.actions.push_back(Action::Log { level, message });
        }
    }
}
