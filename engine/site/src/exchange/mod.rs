//! The protocol between a site's primary and the other sites, as a state machine without input or output.
//!
//! Two sites have two connections, since each dials the other. A site sends its batches, its dataset and its
//! messages of PUBLISH over the connection that it has dialled. Statuses go both ways over both connections.
//!
//! | module | decides |
//! | --- | --- |
//! | `admission` | whose connections count |
//! | `batches` | which batches are sent, and when a received one is applied |
//! | `stability` | when versions and batches are dropped |
//! | `full_sync` | how sites found a dataset, join one, and recover where batches do not suffice |
//! | `backpressure` | when clients wait for the other sites |
//! | `guard` | which writes are not accepted, because they might have to be reconciled |
//! | `messages` | how PUBLISH keeps its place among the writes |
//! | `view` | what an operator is told |
//!
//! # Calling contract
//!
//! After any call, apply each [`Exchange::next_record`] while the dataset may change, call
//! [`Exchange::send_batches`], and carry out each [`Exchange::next_action`]. A record that founds or replaces
//! the dataset ends the exchange: close its connections, and begin another one with a new writer.
//!
//! Many methods take the ledger as an `Option`, which is `None` while the site has no dataset.

mod admission;
mod backpressure;
mod batches;
mod full_sync;
mod guard;
mod invariants;
mod messages;
mod stability;
mod view;

use std::collections::{BTreeMap, VecDeque};

use squall_base::LogLevel;
use squall_clock::{Mono, Nanos, Now};

use self::batches::Pace;
pub use self::batches::run_bytes;
pub use self::full_sync::Recovery;
use self::full_sync::{CONNECTING_TIME, IncomingSync, SILENCE_MAX};
pub use self::guard::{Provenance, Risk};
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

/// The settings that an [`Exchange`] depends on.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Options {
    /// The name of this site.
    pub site: String,
    /// The names of all other sites.
    pub peers: Vec<String>,
    pub databases: usize,
    pub whole_databases: Vec<usize>,
    /// Batches are sent only when they are safe, so that other sites never see a write that a group has not
    /// committed.
    pub sends_only_safe: bool,
    /// For how many ticks in a row the writes of clients may wait for connected sites that make no progress.
    pub patience_ticks: u32,
    /// Clients cannot write while there is a [`Risk`].
    pub refuses_at_risk: bool,
}

/// A connection to another site, under a number that the caller chooses.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Connection {
    /// This site has opened the connection, and sends its data over it.
    Dialed(u64),
    /// The other site has opened the connection, and sends its data over it.
    Accepted(u64),
}

/// What the caller has to do for an [`Exchange`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Action {
    Send(Connection, Message),
    /// Closes the connection after the messages that were sent before.
    Close(Connection),
    Log {
        level: LogLevel,
        message: String,
    },
}

/// One writer's side of the protocol between sites.
#[derive(Clone, Debug, Default)]
pub struct Exchange {
    options: Options,
    writer: Writer,
    peers: BTreeMap<String, Peer>,
    actions: VecDeque<Action>,
    /// The serial number of the last status that was sent.
    serial: u64,
    /// The batches that no failover can take from this site. It is `None` while not even the dataset's origin
    /// is safe.
    safe: Option<VersionVector>,
    /// No other site has batches of this site's earlier writers that this dataset lacks, or will get any.
    /// Only then does this writer report.
    is_whole: bool,
    /// This dataset has all that one other, current site had when it met this writer. So it is no outdated
    /// backup.
    is_current: bool,
    provenance: Provenance,
    /// This writer is so old that a site which has not answered it counts as away.
    has_awaited_answers: bool,
    /// The site whose dataset an operator wants in place of this one.
    joins: Option<String>,
    /// The batches that other sites know to be agreed. This site has reported them too, so if it lacks any,
    /// it has lost data.
    agreed_elsewhere: VersionVector,
    memory: Memory,
    /// For how many ticks in a row the limit has been full of what connected sites need, without any
    /// progress.
    congested_ticks: u32,
    /// The furthest that full syncs have come during those ticks.
    synced_bytes_max: u64,
    /// The batches that this site had when the congestion began, and the fewest of them that the other sites
    /// have lacked since.
    congesting: Option<(VersionVector, u64)>,
    /// When clients last had to wait, or the log was last more than half full.
    strained_at: Option<Mono>,
    /// This site may have to rebase its batches, and so sends no new ones. See `update_fence`.
    is_fenced: bool,
    /// The full sync that this site has asked for.
    sync: Option<IncomingSync>,
    /// A full sync was interrupted, and a record has yet to discard its parts.
    has_broken_sync: bool,
    /// The reports have not been evaluated since the last tick.
    may_stabilize: bool,
    /// The batches that were stable at the last [`Record::ForcedByAll`].
    forced_by_all: VersionVector,
    pace: Pace,
    /// See [`Status::losses`].
    pub losses: (u64, u64),
    /// See [`Exchange::set_timeout_factor`].
    timeout_factor: u32,
    /// The time of the first tick.
    began: Option<Mono>,
    /// The last line that was logged on each subject, so that none is repeated.
    told: BTreeMap<String, String>,
}

/// What this writer knows of one other site, the *peer*. Nearly all of it is about the peer's current writer,
/// and is reset when another one takes its place.
#[derive(Clone, Debug, Default)]
struct Peer {
    dialed: Option<Connection>,
    /// The other end of `dialed` has been admitted.
    is_answering: bool,
    accepted: Option<Connection>,
    /// The peer's newest status, which is kept while the peer is away.
    status: Option<Box<Status>>,
    /// When the last status arrived.
    heard_at: Option<Mono>,
    /// By how much the time in that status was ahead of this site's clock.
    lead_ms: i64,
    /// The batches that are stable at the peer. They are forgotten once the peer is long gone, or a site that
    /// never returns would fence this one from the others for good.
    stable: VersionVector,
    /// The peer has announced a fork. The announcement is forgotten together with `stable`.
    will_fork: bool,
    /// The batches that were sent over `dialed`.
    sent: VersionVector,
    /// The batches in the dataset that this site sends over `dialed` as a full sync.
    served: VersionVector,
    /// The batches in the dataset that the peer is taking from any site. The vector is empty from the end of
    /// that full sync until the peer's next writer is connected.
    snapshot: Option<VersionVector>,
    /// The peer has been silent for longer than it takes to connect.
    is_long_gone: bool,
    /// The peer has been heard so recently that a silent connection would not have timed out yet.
    is_recent: bool,
    /// The number of this writer's last batch that was sent over any earlier connection, and so may have
    /// arrived.
    sent_before: u64,
    /// The batches that came over `accepted` and have not been applied yet, by their author.
    waiting: BTreeMap<Writer, VecDeque<Batch>>,
    /// Messages of PUBLISH for the peer.
    outgoing: MessageQueue,
    /// Messages of PUBLISH from the peer.
    incoming: MessageQueue,
    /// The peer has sent a batch that is late here.
    has_late_batch: bool,
    /// The batches that the peer had when it began to hear this writer. From then on it takes nothing from
    /// this site's earlier writers, and no longer goes by their reports.
    answer: Option<VersionVector>,
    /// The peer's newest report that counts.
    report: Option<Report>,
    /// A report that does not count yet, because it has overtaken batches.
    early_report: Option<Report>,
    /// The batches that the peer had at the last status whose batches have all arrived here. The peer has
    /// nothing concurrent with them that this site lacks.
    settled: VersionVector,
    /// The batches that were stable at the peer in that same status.
    settled_stable: VersionVector,
    /// The batches that this site had when it found the peer away. It is `None` while the peer is connected.
    left_at: Option<VersionVector>,
    /// Since when this site needs the peer's dataset and cannot take it, and how many of the batches that are
    /// dropped here the peer lacked at the last tick.
    stalled: Option<(Mono, u64)>,
    /// The batches that this site had when it found that it needs the peer's dataset.
    owed: Option<VersionVector>,
    /// The peer has asked for this site's dataset, and has not been served yet.
    wants_full_sync: bool,
    /// Why there is no connection, for the operator.
    trouble: Option<String>,
}

impl Peer {
    fn connections(&self) -> impl Iterator<Item = Connection> + use<> {
        self.dialed.into_iter().chain(self.accepted)
    }

    /// Whether the peer's connections have ended so recently that it is probably dialling again. A connection
    /// that is reset is no more of an absence than one that is silent, so the peer gets the same time.
    fn is_expected(&self) -> bool {
        self.connected().is_none()
            && self.is_recent
            && self.status.as_ref().is_some_and(|it| it.origin.is_some())
    }

    /// The peer's status, if both connections are admitted.
    fn connected(&self) -> Option<&Status> {
        self.status.as_deref().filter(|_| self.is_answering && self.accepted.is_some())
    }
}

impl Exchange {
    /// Begins the exchange of a new writer. With `joins`, the dataset of that site is to replace this one,
    /// whatever is lost by it.
    pub fn new(options: Options, writer: Writer, joins: Option<String>) -> Exchange {
        let peers = options.peers.iter().map(|name| (name.clone(), Peer::default())).collect();
        Exchange {
            options,
            writer,
            peers,
            joins,
            memory: Memory::of_new_writer(),
            timeout_factor: 1,
            ..Exchange::default()
        }
    }

    pub fn writer(&self) -> Writer {
        self.writer
    }

    pub fn set_options(&mut self, options: Options, ledger: Option<&Ledger>) {
        let gone = self.peers.iter().filter(|(name, _)| !options.peers.contains(name));
        for connection in gone.flat_map(|(_, peer)| peer.connections()).collect::<Vec<_>>() {
            self.close(connection);
        }
        self.peers.retain(|name, _| options.peers.contains(name));
        options.peers.iter().for_each(|name| _ = self.peers.entry(name.clone()).or_default());
        self.options = options;
        if let Some(ledger) = ledger {
            self.take_answers(ledger);
        }
    }

    /// Lengthens all waits for other sites by this factor, because the link to one of them is slow. With fixed waits:
    ///
    /// 1. fra takes the dataset of sgp, which ends their connections. New ones take ten seconds.
    /// 2. sgp takes fra for gone after five, and lets its log overflow.
    /// 3. fra needs the dataset again, and so on for ever.
    pub fn set_timeout_factor(&mut self, factor: u32) {
        self.timeout_factor = factor.max(1);
    }

    /// How long a wait lasts that takes `usual` between sites with fast links.
    fn timeout(&self, usual: Nanos) -> Nanos {
        Nanos(usual.0 * u64::from(self.timeout_factor))
    }

    /// Notes that no failover or restart can take these batches from the site any more.
    pub fn secured(&mut self, safe: VersionVector) {
        self.safe = Some(safe);
    }

    /// Whether all of these batches are safe at this site.
    pub fn is_secured(&self, seen: &VersionVector) -> bool {
        self.safe.as_ref().is_some_and(|safe| safe.covers(seen))
    }

    /// Notes that a connection to `site` has been opened, and introduces this writer over it.
    pub fn dialed(&mut self, site: &str, connection: Connection, ledger: Option<&Ledger>, now: Now) {
        let Some(peer) = self.peers.get_mut(site) else { return self.close(connection) };
        peer.dialed = Some(connection);
        self.send_status(site, connection, ledger, now);
    }

    /// Notes that a connection has ended, and forgets what was on its way over it.
    pub fn closed(&mut self, connection: Connection) {
        let Some(site) = self.owner(connection).map(str::to_owned) else { return };
        let peer = self.peers.get_mut(&site).expect("it owns the connection");
        let was_connected = peer.connected().is_some();
        if peer.dialed == Some(connection) {
            // What was sent may have arrived, which a later rebase has to take into account.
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

    /// Handles a message of another site. The messages of SITES CHECK are not the business of the exchange,
    /// and are returned with the name of their sender.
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
                // The message is delivered after the batches that came before it over this connection.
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

    /// Advances the timers, evaluates the reports, and sends statuses. To be called ten times a second.
    pub fn tick(&mut self, ledger: Option<&Ledger>, now: Now) {
        self.may_stabilize = true;
        self.pace.tick();
        let began = *self.began.get_or_insert(now.mono);
        let is_new = now.mono < began + self.timeout(CONNECTING_TIME);
        self.has_awaited_answers |= now.mono >= began + self.timeout(SILENCE_MAX);
        self.count_congestion(ledger);
        // A fork makes all other sites rebase. So the time towards it does not run while this site refuses
        // writes instead, or while the connected sites are about to drop their versions together with it.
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

    /// Sends a status over each connection. That also acknowledges batches, so the others can send more.
    pub fn send_statuses(&mut self, ledger: Option<&Ledger>, now: Now) {
        for site in self.options.peers.clone() {
            for connection in self.peers[&site].connections() {
                self.send_status(&site, connection, ledger, now);
            }
        }
    }

    /// The next change of the dataset, which the caller has to apply before it asks again.
    pub fn next_record(&mut self, ledger: Option<&Ledger>) -> Option<Record> {
        if let Some(record) = self.next_sync_record(ledger) {
            return Some(record);
        }
        let ledger = self.shared(ledger)?;
        // A site that has not been heard yet may run the oldest release that is admitted.
        let known =
            |peer: &Peer| peer.status.as_ref().map_or(Protocol::OLDEST_ADMITTED, |status| status.protocol);
        let mut protocol = self.peers.values().map(known).fold(Protocol::NEWEST, Protocol::min);
        // Another site may have merged namesakes before its upgrade to the sixth protocol, and then has not
        // kept the versions that an expiry of only one of them needs. So this site first takes the batches
        // that the others had, by the old rules.
        let has_old_batches = |peer: &Peer| peer.answer.as_ref().is_some_and(|had| ledger.seen.covers(had));
        if protocol > ledger.protocol && !self.peers.values().all(has_old_batches) {
            protocol = protocol.min(Protocol::Fifth);
        }
        if protocol > ledger.protocol {
            return Some(Record::Upgrade(protocol));
        }
        // Trimming comes first, or a steady stream of batches would keep the log above its limit.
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

    /// The connections that carry data to other sites, each with the name of its site.
    pub fn outlets(&self) -> impl Iterator<Item = (&str, Connection)> {
        let answering = self.peers.iter().filter(|(_, peer)| peer.is_answering);
        answering.filter_map(|(site, peer)| Some((site.as_str(), peer.dialed?)))
    }

    /// The site that a connection belongs to.
    pub fn owner(&self, connection: Connection) -> Option<&str> {
        let found = self.peers.iter().find(|(_, peer)| peer.connections().any(|own| own == connection));
        found.map(|(site, _)| site.as_str())
    }

    /// The ledger, unless its dataset is to be given up. A site that joins another one acts as if it had no
    /// dataset, so that nothing of it reaches the others.
    fn shared<'l>(&self, ledger: Option<&'l Ledger>) -> Option<&'l Ledger> {
        ledger.filter(|_| self.joins.is_none())
    }

    fn send_status(&mut self, to: &str, connection: Connection, ledger: Option<&Ledger>, now: Now) {
        self.serial += 1;
        let ledger = self.shared(ledger);
        let of_ledger = |part: fn(&Ledger) -> &VersionVector| ledger.map(part).cloned().unwrap_or_default();
        let heard = self.peers.values().filter(|peer| peer.accepted.is_some());
        // A writer cannot send batches that have left its own log. If this site lacks such batches, it does
        // not list the writer as heard, so that the other sites forward them.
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

    /// Ends a connection from this side.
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
