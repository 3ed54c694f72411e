//! What is known of one node of the cluster; this node has such an entry, too.

use std::collections::BTreeMap;
use std::sync::Arc;

use squall_clock::Mono;

use crate::announced::Announced;
use crate::event::BusLink;
use crate::slots::SlotSet;
use crate::wire::{Header, NodeFlags, Ports};
use crate::{BusSecret, Epoch, NodeId, ShardId};

/// Whether a node answers, as seen by this node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Health {
    #[default]
    Ok,
    /// PFAIL: this node gets no answer from it.
    Suspected,
    /// FAIL: the majority of primaries gets no answer from it.
    Failed { since: Mono },
}

/// Whether a node belongs to the cluster yet.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum JoinState {
    /// Only its address is known, not its id. `meet`: an operator asked for it with CLUSTER MEET.
    Handshake { since: Mono, meet: bool },
    #[default]
    Joined,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Vote {
    pub candidate: NodeId,
    pub granted_at: Mono,
    /// An operator or a group has chosen the candidate, so no earlier vote could exclude it.
    pub is_forced: bool,
    /// How often the vote was renewed while another candidate was waiting.
    pub renewals: u32,
    /// Earlier votes of this node since the primary failed.
    pub earlier_votes: u32,
    /// The latest candidate that was refused because of this vote, and when.
    pub other_candidate: Option<(NodeId, Mono)>,
}

/// Which gossip extensions a node can read. Other nodes drop messages with unknown extensions.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Dialect {
    Plain,
    /// Extensions that Redis and Valkey read alike.
    Redis,
    /// Valkey's own extensions as well.
    Valkey,
}

impl Dialect {
    /// Valkey nodes read the light header, Redis nodes do not.
    fn new(reads_extensions: bool, is_squall: bool, reads_light: bool) -> Dialect {
        match reads_extensions {
            false => Dialect::Plain,
            true if is_squall || reads_light => Dialect::Valkey,
            true => Dialect::Redis,
        }
    }

    /// The dialect of the message's sender.
    pub(crate) fn of(header: &Header) -> Dialect {
        Dialect::new(
            header.message_flags.extensions,
            header.is_squall,
            header.flags.has(NodeFlags::READS_LIGHT),
        )
    }
}

/// Every node has one for each other node, so what is large and rarely set is behind a pointer.
#[derive(Clone, Debug, Default)]
pub struct Member {
    pub id: NodeId,
    pub join_state: JoinState,
    /// Said by the node itself or by nodes.conf; never guessed.
    pub shard: Option<ShardId>,
    /// The primary that it replicates; `None`: it is a primary.
    pub primary: Option<NodeId>,
    pub health: Health,
    /// Empty: the address is unknown.
    pub host: String,
    pub ports: Ports,
    /// The address did not answer: the next attempt resolves the announced hostname, which may lead to a new one.
    pub is_dialled_by_name: bool,
    /// Another address of this node in gossip; it is used once gossip repeats it.
    pub gossiped_address: Option<Box<(String, Ports)>>,
    pub announced: Arc<Announced>,
    pub no_failover: bool,
    /// Replicas of other primaries may move to it when it has lost all of its own.
    pub migrate_to: bool,
    /// This node sent the member a MEET, and has no sign yet that the member knows this node.
    pub is_meet_pending: bool,
    pub config_epoch: Epoch,
    /// The cluster's epoch in its latest message; a message with a lower one is older.
    pub latest_epoch: Epoch,
    pub repl_offset: u64,
    /// When the node itself last reported its offset.
    pub offset_reported_at: Option<Mono>,
    pub slots: SlotSet,
    /// When the ping was sent that has no answer yet.
    pub ping_sent: Option<Mono>,
    pub pong_received: Option<Mono>,
    pub data_received: Option<Mono>,
    /// Primaries that report it as failing, each with the time of its latest report.
    pub failure_reports: BTreeMap<NodeId, Mono>,
    /// The connection opened by this node.
    pub outbound_link: Option<BusLink>,
    pub outbound_is_open: bool,
    /// The connection opened by the other node.
    pub inbound_link: Option<BusLink>,
    /// Since when its host refuses connections, which means that the process has ended.
    pub refused_since: Option<Mono>,
    pub is_squall: bool,
    /// It has `cluster-seeds`.
    pub is_managed: bool,
    /// It is a primary, and says that it leads its group.
    pub leads_group: bool,
    /// It is a replica, and says that it is loading its files.
    pub is_loading: bool,
    /// When another node has last called it suspected, although it has failed.
    pub suspected_elsewhere: Option<Mono>,
    /// The secret in its latest gossip (Redis 8).
    pub secret: Option<BusSecret>,
    /// Since when the digest in its messages differs from this node's view of the cluster.
    pub view_differs_since: Option<Mono>,
    /// The node reads extensions, as a message on its inbound link says. Published messages do not say it.
    pub reads_extensions: bool,
    /// The node reads published messages with a light header (Valkey).
    pub reads_light: bool,
    /// This node's last vote for a replica of the member.
    pub last_vote: Option<Box<Vote>>,
    /// Since when it has no healthy replica.
    pub orphaned_since: Option<Mono>,
    /// Another node that has answered at its address.
    pub replaced_by: Option<NodeId>,
}

impl Member {
    pub fn new(id: NodeId, join_state: JoinState) -> Member {
        Member { id, join_state, ..Member::default() }
    }

    /// Where the next connection goes; empty: nowhere.
    pub(crate) fn dialled_host(&self) -> &str {
        let has_name = !self.announced.hostname.is_empty();
        let by_name = has_name && (self.is_dialled_by_name || self.host.is_empty());
        if by_name { &self.announced.hostname } else { &self.host }
    }

    pub fn has_joined(&self) -> bool {
        self.join_state == JoinState::Joined
    }

    pub fn is_primary(&self) -> bool {
        self.primary.is_none()
    }

    /// Voters are the primaries that own slots.
    pub fn is_voter(&self) -> bool {
        self.has_joined() && self.is_primary() && !self.slots.is_empty()
    }

    pub fn is_failed(&self) -> bool {
        matches!(self.health, Health::Failed { .. })
    }

    /// To call when the role or the configuration epoch has changed: the node was found failed in its former
    /// role, and it must be alive to have won an election.
    pub fn clear_outdated_failure(&mut self) {
        if self.is_failed() {
            self.health = Health::Ok;
            self.failure_reports.clear();
        }
    }

    /// A healthy Squall node that is connected and owes no answer. The passing of time changes nothing about it.
    /// In a partial mesh a node needs no link for that, and few nodes wait for one that has failed.
    pub(crate) fn is_quiet(&self, is_partial_mesh: bool) -> bool {
        if is_partial_mesh {
            return self.has_joined() && (self.is_failed() || self.is_healthy() && self.ping_sent.is_none());
        }
        let is_waited_for =
            self.outbound_link.is_none() || self.ping_sent.is_some() || self.refused_since.is_some();
        self.has_joined() && self.is_healthy() && self.is_squall && !is_waited_for
    }

    /// Another node has answered at its address, and it has not been heard from elsewhere.
    pub(crate) fn has_vanished(&self) -> bool {
        self.host.is_empty() && !self.is_healthy()
    }

    /// Neither suspected nor failed.
    pub fn is_healthy(&self) -> bool {
        self.health == Health::Ok
    }

    /// The connection opened by this node, or else the one opened by the peer. After a restart a node dials
    /// all peers at once, while their own connections still wait for a host that was down.
    pub(crate) fn any_link(&self) -> Option<BusLink> {
        self.outbound_link.filter(|_| self.outbound_is_open).or(self.inbound_link)
    }

    pub(crate) fn dialect(&self) -> Dialect {
        Dialect::new(self.reads_extensions, self.is_squall, self.reads_light)
    }

    /// The flags in gossip and in the message header.
    pub fn flags(&self, is_myself: bool) -> NodeFlags {
        let (handshake, meet) = match self.join_state {
            JoinState::Handshake { meet, .. } => (true, meet),
            JoinState::Joined => (false, false),
        };
        NodeFlags::default()
            .with(NodeFlags::PRIMARY, self.is_primary())
            .with(NodeFlags::REPLICA, !self.is_primary())
            .with(NodeFlags::SUSPECTED, self.health == Health::Suspected)
            .with(NodeFlags::FAILED, self.is_failed())
            .with(NodeFlags::MYSELF, is_myself)
            .with(NodeFlags::HANDSHAKE, handshake)
            .with(NodeFlags::MEET, meet)
            .with(NodeFlags::NO_ADDRESS, self.host.is_empty() && !is_myself)
            .with(NodeFlags::MIGRATE_TO, self.migrate_to)
            .with(NodeFlags::NO_FAILOVER, self.no_failover)
            .with(NodeFlags::READS_LIGHT, is_myself)
    }
}
