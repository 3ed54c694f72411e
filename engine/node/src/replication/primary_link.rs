//! The link to a server whose writes this one applies. It carries out what the replica protocol decides, and
//! knows no other part of this server: what concerns them comes out as a [`LinkEvent`]. `incoming_dataset`
//! handles a dataset that arrives over it, and `stream` the commands.

use std::collections::BTreeSet;

use squall_base::Address;
use squall_clock::{Mono, Nanos};
use squall_cluster::NodeId;
use squall_commands::config::Config;
use squall_commands::{Engine, LogLevel};
use squall_lineage::{FollowReason, Lineage, Report};
use squall_replication::{LinkState, Position, ReplId, Replica, ReplicaEvent, ReplicaOptions, ToSecure};

use super::dataset_id::Consent;
use super::incoming_dataset::{IncomingDataset, ReceivedDataset};
use super::options;
use super::rewind::{Changes, IncomingChanges};
use super::stream::StreamApplier;
use crate::effect::{Effect, Effects, LinkId};
use crate::key_copy::KeyInDb;
use crate::probes::Probe;

/// A replica's relation to one primary. It outlives the single connections to that primary.
pub(super) struct PrimaryLink {
    pub(super) replica: Replica,
    /// The primary as it was named. The link leads to another member of its group if it is out of reach.
    pub(super) primary: Address,
    /// The members of that group, if this server is not one of them.
    members: Vec<Address>,
    /// On this connection: the primary has stated a lineage, so it belongs to no group.
    pub(super) has_plain_primary: bool,
    /// The current connection, from the attempt to open it until it is closed.
    pub(super) link: Option<LinkId>,
    pub(super) incoming_dataset: Option<IncomingDataset>,
    /// The keys that differ, while they are received.
    incoming_changes: Option<IncomingChanges>,
    /// All keys that differ have been received, and have not been replaced yet.
    complete_changes: Option<Changes>,
    /// How often the keys that differ have been requested since the link was in sync.
    pub(super) rewind_attempts: u32,
    /// Whether an operator, a sentinel, a cluster or a group has named this primary, and the link has not been in sync since.
    pub(super) is_ordered: bool,
    pub(super) has_been_in_sync: bool,
    /// Whether the present history has come, at least in part, from this primary's stream.
    pub(super) has_streamed: bool,
    /// The primary's last dataset was refused: it had another id, or lacks writes of this server.
    pub(super) refuses_other_dataset: bool,
    /// The replication id of the last dataset that the primary has begun to send.
    pub(super) last_offered: Option<ReplId>,
    /// When the latest refusal was, if it ended a handshake. Such a refusal is repeated every second while the primary runs.
    pub(super) refused_at: Option<Mono>,
    /// The name that the primary has given in its last accepted answer.
    pub(super) primary_name: Option<String>,
    /// On this connection: the primary's lineage, from this server's consent until it is in sync.
    pub(super) accepted_lineage: Option<Lineage>,
    /// The chain in the primary's last answer, which begins with the primary itself.
    pub(super) primary_chain: Vec<String>,
    /// The run id of the process to which this server has returned the shared settings.
    pub(super) has_settings: Option<String>,
    /// The address under which the primary knows this server.
    pub(super) own_address: Option<Address>,
    /// On this connection: this server has writes beyond its last position in common with the primary.
    pub(super) has_own_writes: bool,
    /// The executor of the stream. It is taken out while it runs, because commands call back into the node.
    pub(super) applier: Option<StreamApplier>,
    /// The primary has asked for an acknowledgement.
    pub(super) acknowledgement_wanted: bool,
    /// The primary has asked this server to secure something.
    pub(super) securing_wanted: Option<ToSecure>,
    reason: FollowReason,
    /// In a cluster: the primary's id, and its identity on the link.
    node: Option<(NodeId, String)>,
    /// This server was a primary before, and has taken no write since. If it turns out to follow itself, it
    /// can resume under its old replication id.
    pub(super) was_primary: bool,
    /// This server's address on the link.
    local: String,
    pub(super) history: LinkHistory,
}

/// What the link has brought for the rest of the server.
pub(super) enum LinkEvent {
    /// The primary has answered with its report: call `accept` or `refuse`.
    Answered(String),
    /// The stream goes on, under another replication id if one is given. The primary may have named its lineage.
    Continued(Option<ReplId>, Option<Lineage>),
    /// The primary's history is another one, with these ids: call `request_difference`.
    Diverged(Vec<Position>),
    /// A dataset for this position follows: call `receive_dataset`.
    DatasetBegins(Position),
    /// The dataset is accepted, and the old one has to make room: drop it, then call `made_room`.
    NeedsRoom,
    /// The dataset is complete: put it in the place of the old one, then call `data_replaced`.
    DatasetComplete(Box<ReceivedDataset>),
    /// The server that was asked to take over has done so.
    FailoverAccepted,
    FailoverRefused(String),
}

/// After this many rewinds that have not brought the link in sync, the whole dataset is requested.
const REWIND_ATTEMPTS_MAX: u32 = 2;

/// How often a replica outside a group tries one member before it turns to the next. An election is over by then.
const ATTEMPTS_PER_MEMBER: u64 = 2;
/// The silence after which such a replica gives a connection up. A group's stream has two pings a second.
const MEMBER_SILENCE_MAX: Nanos = Nanos::from_secs(5);

/// Statistics of the link, for INFO.
pub(super) struct LinkHistory {
    /// Attempts to connect since the link was up, and in total.
    pub attempts: u64,
    pub attempts_total: u64,
    /// How long the link had been down before it came up last.
    down_before: Nanos,
    down_since: Option<Mono>,
}

impl LinkHistory {
    pub fn down_total(&self, now: Mono) -> Nanos {
        Nanos(self.down_before.0 + self.down_for(now).0)
    }

    /// How long the link has been down without a break.
    pub fn down_for(&self, now: Mono) -> Nanos {
        self.down_since.map_or(Nanos::ZERO, |since| now.since(since))
    }

    fn connecting(&mut self) {
        self.attempts += 1;
        self.attempts_total += 1;
    }

    fn note(&mut self, is_up: bool, now: Mono) {
        if is_up {
            self.down_before = self.down_total(now);
            self.down_since = None;
        } else if self.down_since.is_none() {
            self.down_since = Some(now);
            self.attempts = 0;
        }
    }
}

impl PrimaryLink {
    /// Begins to follow a primary from `position`, at which the stream has selected the database `db`.
    pub fn begin(
        engine: &mut Engine,
        Address { host, port }: Address,
        position: Option<Position>,
        db: usize,
        intent: FollowReason,
    ) -> PrimaryLink {
        let applier = StreamApplier::new(engine, format!("{host}:{port}"), db);
        let primary = Address::new(&host, port);
        let options = options::replica_options(&engine.config, host, port);
        let begin = match intent {
            FollowReason::Failover => Replica::with_failover,
            FollowReason::CatchUp => Replica::awaiting_sync,
            _ => Replica::new,
        };
        PrimaryLink {
            replica: begin(options, position, engine.data.now.mono),
            primary,
            members: Vec::new(),
            has_plain_primary: false,
            link: None,
            incoming_dataset: None,
            incoming_changes: None,
            complete_changes: None,
            rewind_attempts: 0,
            // A member accepts its group's dataset under any id. Otherwise a founder that restarts from a
            // snapshot older than the group would refuse that dataset, and stay out.
            is_ordered: matches!(
                intent,
                FollowReason::Edited
                    | FollowReason::Ordered
                    | FollowReason::CatchUp
                    | FollowReason::Elected { is_member: true }
            ),
            has_been_in_sync: false,
            has_streamed: false,
            refuses_other_dataset: false,
            last_offered: None,
            refused_at: None,
            primary_name: None,
            accepted_lineage: None,
            primary_chain: Vec::new(),
            has_settings: None,
            own_address: None,
            has_own_writes: false,
            applier: Some(applier),
            acknowledgement_wanted: false,
            securing_wanted: None,
            reason: intent,
            node: None,
            was_primary: false,
            local: String::new(),
            history: LinkHistory {
                attempts: 0,
                attempts_total: 0,
                down_before: Nanos::ZERO,
                down_since: Some(engine.data.now.mono),
            },
        }
    }

    pub fn set_options(&mut self, config: &Config) {
        let (host, port) = self.current_address();
        let mut options = options::replica_options(config, host.to_owned(), port);
        options.expected_node = self.node.as_ref().map(|(_, identity)| identity.clone());
        if !self.members.is_empty() {
            options.timeout = options.timeout.min(MEMBER_SILENCE_MAX);
            options.handshake_timeout = options.handshake_timeout.min(MEMBER_SILENCE_MAX);
        }
        self.replica.set_options(options);
    }

    /// Sets the members of the group that this server follows from outside.
    pub fn set_members(&mut self, config: &Config, members: Vec<Address>) {
        self.members = members;
        self.set_options(config);
    }

    /// Turns to the next member of the primary's group, or after the last one back to the primary.
    fn try_next_member(&mut self) {
        let (host, port) = self.current_address();
        let current = Address::new(host, port);
        let others = || self.members.iter().filter(|member| **member != self.primary);
        let tried = others().position(|member| *member == current).map_or(0, |place| place + 1);
        let Address { host, port } = others().nth(tried).unwrap_or(&self.primary).clone();
        self.replica.set_options(ReplicaOptions { host, port, ..self.replica.options().clone() });
    }

    /// Names the node of the cluster that has to answer at the primary's address. A node that has lost its
    /// disk returns at the same address under another id, and a sync from it would empty this replica.
    pub fn expect_node(&mut self, config: &Config, id: NodeId, identity: String) {
        self.node = Some((id, identity));
        self.set_options(config);
    }

    pub fn node_id(&self) -> Option<NodeId> {
        self.node.as_ref().map(|(id, _)| *id)
    }

    /// Which other datasets may replace this server's, when the primary offers that of this history.
    pub fn consent(&self, offered: ReplId) -> Consent {
        match self.reason {
            _ if self.is_ordered || self.accepted_lineage.is_some() => Consent::Any,
            FollowReason::Resumed if !self.has_been_in_sync => Consent::OfFirstStart,
            _ if self.refuses_other_dataset && self.last_offered == Some(offered) => Consent::Withheld,
            _ => Consent::None,
        }
    }

    /// Where the link leads now.
    pub fn current_address(&self) -> (&str, u16) {
        let options = self.replica.options();
        (&options.host, options.port)
    }

    pub fn is_streaming(&self) -> bool {
        self.replica.is_streaming()
    }

    /// Whether `peer` is this server's own end of the link. A PSYNC from there shows that the server follows
    /// itself.
    pub fn comes_from(&self, peer: &str) -> bool {
        !self.local.is_empty() && self.local == peer
    }

    /// Whether the primary comes from the configuration, without an order since.
    pub fn is_configured(&self) -> bool {
        matches!(self.reason, FollowReason::Configured | FollowReason::Edited)
    }

    /// Whether this server has asked the other one to take over, and has not been in sync with it since.
    pub fn is_handover(&self) -> bool {
        self.reason == FollowReason::Failover && !self.has_been_in_sync
    }

    /// Asks for the sync, because the primary's report allows it.
    pub fn accept(&mut self, answer: Report) {
        self.own_address = answer.receiver;
        self.has_plain_primary = true;
        self.accepted_lineage = answer.lineage;
        self.refuses_other_dataset = false;
        self.primary_name = answer.name;
        self.replica.request_sync();
    }

    /// Leaves a primary whose history must not replace this server's.
    pub fn refuse(&mut self, reason: &str, now: Mono) {
        self.refuses_other_dataset = true;
        self.refused_at = Some(now);
        self.replica.decline(reason, now);
    }

    /// Leaves the primary until a copy has the writes that the sync would discard.
    pub fn await_copy(&mut self, now: Mono) {
        self.replica.decline("this server first saves what the sync would discard", now);
    }

    /// Whether this server has begun to follow the primary, or has refused it. Otherwise the primary has been out of
    /// reach so far, or has had no sync to give.
    pub fn has_found_primary(&self) -> bool {
        let is_trying =
            matches!(self.link_state(), LinkState::Connect | LinkState::Connecting | LinkState::Handshake);
        !is_trying || self.has_been_in_sync || self.refuses_other_dataset
    }

    /// The database that the stream has selected. `None` while a command of the stream is executed.
    pub fn db(&self) -> Option<usize> {
        self.applier.as_ref().map(StreamApplier::db)
    }

    /// Whether a command of the stream is being executed.
    pub fn is_executing(&self) -> bool {
        self.applier.is_none()
    }

    pub fn link_state(&self) -> LinkState {
        self.replica.link_state()
    }

    pub fn next_timeout(&self) -> Option<Mono> {
        self.replica.poll_timeout()
    }

    /// Notes that somebody has named this primary again, and tries at once.
    pub fn take_order(&mut self, now: Mono) {
        self.is_ordered = true;
        self.replica.retry_by(now);
    }

    /// Notes that the replica is in sync. That uses up the order, or a REPLICAOF of long
    /// ago would let a primary that restarts empty wipe this replica.
    pub fn mark_in_sync(&mut self) {
        self.is_ordered = false;
        self.accepted_lineage = None;
        self.has_been_in_sync = true;
        self.refuses_other_dataset = false;
        // This link will not hear of it if the primary turns to another server.
        self.primary_chain.truncate(1);
        self.rewind_attempts = 0;
    }

    /// All keys that differ have been received. If they cannot be used, the next attempt requests the whole
    /// dataset.
    fn check_changes(&mut self, engine: &Engine, changes: IncomingChanges) {
        match changes.finish(engine) {
            Ok(changes) => self.complete_changes = Some(changes),
            Err(reason) => self.refuse_changes(&reason, engine.data.now.mono),
        }
    }

    fn refuse_changes(&mut self, reason: &str, now: Mono) {
        self.rewind_attempts = REWIND_ATTEMPTS_MAX;
        self.replica.dataset_refused(&format!("the keys that differ cannot be used: {reason}"), now);
    }

    // --- The connection ---

    /// The id of the connection, if there is one.
    pub fn id(&self) -> Option<LinkId> {
        self.link
    }

    /// The connection is open, from this server's address `local`.
    pub fn opened(&mut self, effects: &mut Effects, local: &str, now: Mono) {
        effects.log(LogLevel::Verbose, format!("connected to the primary from {local}"));
        local.clone_into(&mut self.local);
        if let Some(applier) = &mut self.applier {
            applier.connected_from(local);
        }
        self.replica.connected(now);
    }

    /// The connection could not be opened, or is lost.
    pub fn closed(&mut self, engine: &mut Engine, effects: &mut Effects, reason: &str) {
        let now = engine.data.now.mono;
        match self.replica.link_state() {
            LinkState::Connecting => {
                self.primary_chain.clear();
                self.replica.connect_failed(reason, now);
            }
            _ => {
                if self.incoming_dataset.is_some() {
                    effects.probe(Probe::SnapshotBroken);
                } else if self.is_streaming() {
                    effects.probe(Probe::StreamBroken);
                }
                self.replica.connection_closed(now);
            }
        }
        self.forget_connection(engine);
    }

    /// Closes the connection, if there is one.
    pub fn disconnect(&mut self, engine: &mut Engine, effects: &mut Effects) {
        if let Some(link) = self.link {
            effects.close_link(link);
        }
        self.forget_connection(engine);
    }

    /// Drops what belonged to the connection: partial messages, a partial dataset, a partial transaction.
    fn forget_connection(&mut self, engine: &mut Engine) {
        self.link = None;
        self.local.clear();
        self.has_plain_primary = false;
        self.acknowledgement_wanted = false;
        self.securing_wanted = None;
        self.has_own_writes = false;
        self.accepted_lineage = None;
        self.incoming_changes = None;
        self.complete_changes = None;
        if let Some(applier) = &mut self.applier {
            applier.forget_unapplied();
        }
        self.drop_dataset(engine);
    }

    /// Runs the protocol's timer. Returns false if it was not due.
    pub fn timeout(&mut self, effects: &mut Effects, now: Mono) -> bool {
        if self.next_timeout().is_none_or(|due| due > now) {
            return false;
        }
        let was_open = self.link.is_some() && self.link_state() != LinkState::Connecting;
        let attempts = self.history.attempts;
        if self.link_state() == LinkState::Connect
            && attempts > 0
            && attempts.is_multiple_of(ATTEMPTS_PER_MEMBER)
        {
            self.try_next_member();
        }
        self.replica.timeout(now);
        if was_open && self.link_state() == LinkState::Connect {
            effects.probe(Probe::LinkTimedOut);
        }
        true
    }

    // --- What the protocol decides ---

    /// Carries out what the protocol has decided, and stops at the first event that concerns the rest of the
    /// server. The caller handles that event and polls again.
    pub fn poll(&mut self, engine: &mut Engine, effects: &mut Effects) -> Option<LinkEvent> {
        while let Some(event) = self.replica.poll_event() {
            match event {
                ReplicaEvent::Connect { host, port } => {
                    let link = effects.next_link(LinkId::Primary);
                    let config = &engine.config;
                    self.link = Some(link);
                    self.history.connecting();
                    effects.connect(link, host, port, &config.bind_source_addr, config.tls_replication);
                }
                ReplicaEvent::Send(bytes) => {
                    let Some(link) = self.link else { continue };
                    if let Some(output) = effects.links.output_mut(link) {
                        output.push_bytes(bytes);
                        effects.push(Effect::WakeLink(link));
                    }
                }
                ReplicaEvent::Disconnect => self.disconnect(engine, effects),
                ReplicaEvent::Lineage(text) => return Some(LinkEvent::Answered(text)),
                ReplicaEvent::Continued { id, lineage } => {
                    self.mark_in_sync();
                    return Some(LinkEvent::Continued(id, lineage.as_deref().and_then(Lineage::parse)));
                }
                ReplicaEvent::Diverged(ids) => return Some(LinkEvent::Diverged(ids)),
                ReplicaEvent::SnapshotBegins { position, length_bytes, only_changes: true } => {
                    self.incoming_changes = IncomingChanges::new(&engine.config, position, length_bytes);
                    if self.incoming_changes.is_none() {
                        self.refuse_changes("there are too many", engine.data.now.mono);
                    }
                }
                ReplicaEvent::SnapshotBegins { position, .. } => {
                    return Some(LinkEvent::DatasetBegins(position));
                }
                ReplicaEvent::SnapshotBytes(bytes) => {
                    if let Some(changes) = &mut self.incoming_changes {
                        changes.take(&bytes);
                    } else if self.take_dataset(engine, effects, &bytes) {
                        return Some(LinkEvent::NeedsRoom);
                    }
                }
                ReplicaEvent::SnapshotEnds => match self.incoming_changes.take() {
                    Some(changes) => self.check_changes(engine, changes),
                    None => {
                        if let Some(dataset) = self.finish_dataset(engine, effects) {
                            return Some(LinkEvent::DatasetComplete(Box::new(dataset)));
                        }
                    }
                },
                ReplicaEvent::FailoverAccepted => return Some(LinkEvent::FailoverAccepted),
                ReplicaEvent::FailoverRefused(reason) => return Some(LinkEvent::FailoverRefused(reason)),
                // These lines would call the other server the primary.
                ReplicaEvent::Log { level: LogLevel::Notice, .. } if self.reason == FollowReason::CatchUp => {
                }
                ReplicaEvent::Log { level, message } => effects.log(level, message),
            }
        }
        self.history.note(self.replica.is_streaming(), engine.data.now.mono);
        None
    }

    /// The keys that differ, once all have been received.
    pub fn take_changes(&mut self) -> Option<Changes> {
        self.complete_changes.take()
    }

    /// This server has the primary's data at the position that the link has announced. Its stream begins in
    /// `db`.
    pub fn data_replaced(&mut self, db: usize, now: Mono) {
        self.mark_in_sync();
        self.applier.as_mut().expect("no command is executed").start_at(db);
        self.replica.dataset_loaded(now);
    }

    /// Asks for the keys that differ. `changed` has the last common position, and the keys that this server
    /// has changed since. If those are unknown, or after too many attempts, asks for the whole dataset.
    pub fn request_difference(&mut self, changed: Option<(Position, BTreeSet<KeyInDb>)>) {
        match changed.filter(|_| self.rewind_attempts < REWIND_ATTEMPTS_MAX) {
            None => self.replica.request_dataset(),
            Some((from, keys)) => {
                self.rewind_attempts += 1;
                let words: Vec<(String, Vec<u8>)> =
                    keys.into_iter().map(|(db, key)| (db.to_string(), key)).collect();
                let words: Vec<&[u8]> = words.iter().flat_map(|(db, key)| [db.as_bytes(), key]).collect();
                self.replica.rewind(from, &words);
            }
        }
    }
}
