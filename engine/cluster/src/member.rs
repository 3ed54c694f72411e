//! What is known of one node of the cluster; this node has such an entry, too.

use std::collections::BTreeMap;
use std::sync::Arc;

use squall_clock::Mono;

use crate::announced::Announced;
use crate::event::BusLink;
use crate::login::Standing;
use crate::slots::SlotSet;
use crate::wire::{Header, NodeFlags, Ports};
use crate::{BusSecret, Epoch, NodeId, ShardId};

/// Whether a node answers, as seen by this node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Health {
    #[default]
    Ok,
    /// PFAIL: this node gets no answer from the member.
    Suspected,
    /// FAIL: a majority of the voters gets no answer from the member.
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

/// A vote of this node, remembered at the primary that the candidate wants to replace.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Vote {
    pub candidate: NodeId,
    pub granted_at: Mono,
    /// An operator or a group has chosen the candidate, so no earlier vote could exclude it.
    pub is_forced: bool,
    /// How often the vote was renewed while another candidate was waiting.
    pub renewals: u32,
    /// How many votes this node has given before this one, since the primary failed.
    pub earlier_votes: u32,
    /// The latest candidate that was refused because of this vote, and when.
    pub other_candidate: Option<(NodeId, Mono)>,
}

/// Which gossip extensions a node can read. Other nodes drop messages with unknown extensions.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Dialect {
    /// No extensions.
    Plain,
    /// Extensions that Redis and Valkey read alike.
    Redis,
    /// Valkey's own extensions as well.
    Valkey,
}

impl Dialect {
    /// Valkey nodes read the light header, Redis nodes do not.
    fn new(reads_extensions: bool, is_squall: bool, reads_light: bool) -> Dialect {
        if !reads_extensions {
            Dialect::Plain
        } else if is_squall || reads_light {
            Dialect::Valkey
        } else {
            Dialect::Redis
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

/// An entry of the table. Every node has one for each other node, so fields that are large and rarely set are
/// behind a pointer.
#[derive(Clone, Debug, Default)]
pub struct Member {
    pub id: NodeId,
    pub join_state: JoinState,
    /// The member's shard, as it has announced itself or as nodes.conf says. It is never guessed.
    pub shard: Option<ShardId>,
    /// The primary that the member replicates, or `None` if it is a primary.
    pub primary: Option<NodeId>,
    pub health: Health,
    /// The member's IP address, or empty if that is unknown.
    pub host: String,
    pub ports: Ports,
    /// Whether the next connection goes to the announced hostname. Attempts alternate between it and `host`,
    /// so that nodes find each other after all addresses have changed.
    pub is_dialled_by_name: bool,
    /// Another address of this node in gossip; it is used once gossip repeats it.
    pub gossiped_address: Option<Box<(String, Ports)>>,
    pub announced: Arc<Announced>,
    /// Whether the member has `cluster-replica-no-failover`, and so never stands by itself.
    pub no_failover: bool,
    /// Whether this primary has had replicas, so that others may move to it when it has lost them all.
    pub migrate_to: bool,
    /// This node sent the member a MEET, and has no sign yet that the member knows this node.
    pub is_meet_pending: bool,
    /// The epoch of the member's claim. A replica has that of its primary.
    pub config_epoch: Epoch,
    /// The current epoch in the member's latest message. A message with a lower one is older.
    pub latest_epoch: Epoch,
    /// The member's replication offset. Zero means that it has no copy of its shard's data.
    pub repl_offset: u64,
    /// When the node itself last reported its offset.
    pub offset_reported_at: Option<Mono>,
    pub slots: SlotSet,
    /// When the ping was sent that has no answer yet.
    pub ping_sent: Option<Mono>,
    pub pong_received: Option<Mono>,
    /// When any message has last come from the member. `None` if none has since this node's start.
    pub data_received: Option<Mono>,
    /// The voters that report the member as failing, each with the time of its latest report.
    pub failure_reports: BTreeMap<NodeId, Mono>,
    /// The connection opened by this node.
    pub outbound_link: Option<BusLink>,
    pub outbound_is_open: bool,
    /// The connection opened by the other node.
    pub inbound_link: Option<BusLink>,
    /// The latest of its connections from which a published message was delivered.
    pub publishing_link: Option<BusLink>,
    /// Since when the member's host refuses connections, which means that its process has ended.
    pub refused_since: Option<Mono>,
    pub is_squall: bool,
    /// Whether the member has `cluster-seeds`.
    pub is_managed: bool,
    /// Whether the member is a primary, and says that it leads its group.
    pub leads_group: bool,
    /// Whether the member is a replica that is loading its files, so that its offset says nothing yet.
    pub is_loading: bool,
    /// Whether the member is a replica whose process has lately received its shard's stream.
    pub has_recent_copy: bool,
    /// When another node has last called this failed member merely suspected. That node has missed the FAIL.
    pub suspected_elsewhere: Option<Mono>,
    /// The secret in the member's latest gossip, if it runs Redis 8.
    pub secret: Option<BusSecret>,
    /// Since when the digest in the member's messages differs from that of this node's table.
    pub view_differs_since: Option<Mono>,
    /// The node reads extensions, as a message on its inbound link says. Published messages do not say it.
    pub reads_extensions: bool,
    /// The node reads published messages with a light header (Valkey).
    pub reads_light: bool,
    /// This node's last vote for a replica of the member.
    pub last_vote: Option<Box<Vote>>,
    /// Since when this primary has no healthy replica.
    pub orphaned_since: Option<Mono>,
    /// Another node that has answered at the member's address.
    pub replaced_by: Option<NodeId>,
    /// Whether nodes.conf has listed the member when this node started.
    pub is_from_file: bool,
    /// This node, its primary, has restarted and resumed service without it. Its offset belongs to the history before that.
    pub is_left_behind: bool,
    /// Which password the member has to prove, if this node requires one.
    pub standing: Standing,
    /// The pass that the member offers, because it has a newer password than this node.
    pub offered_pass: Option<Box<BusSecret>>,
    /// The pass of this node that the member has returned, and so accepts.
    pub taken_pass: Option<Box<BusSecret>>,
}

impl Member {
    pub fn new(id: NodeId, join_state: JoinState) -> Member {
        Member { id, join_state, ..Member::default() }
    }

    /// The host to which the next connection goes, or empty if none is known.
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

    /// Clears FAIL, because the member's role or configuration epoch has changed since. Otherwise:
    ///
    /// 1. A2 holds A1 for failed. A1 returns, and wins an election.
    /// 2. A2 learns of that from another node, and follows A1.
    /// 3. A2's new primary counts as failed, so A2 stands against it at once.
    pub fn clear_outdated_failure(&mut self) {
        if self.is_failed() {
            self.health = Health::Ok;
            self.failure_reports.clear();
        }
    }

    /// Whether a tick can skip this member: it is a healthy Squall node that is connected and owes no answer,
    /// so no timeout concerns it. In a partial mesh it needs no link for that, and a failed member is skipped
    /// too, because few nodes go on dialling it.
    pub(crate) fn is_quiet(&self, is_partial_mesh: bool) -> bool {
        if is_partial_mesh {
            return self.has_joined() && (self.is_failed() || self.is_healthy() && self.ping_sent.is_none());
        }
        let is_waited_for =
            self.outbound_link.is_none() || self.ping_sent.is_some() || self.refused_since.is_some();
        self.has_joined() && self.is_healthy() && self.is_squall && !is_waited_for
    }

    /// Whether the member is probably gone for good: another node has answered at its address, which was
    /// therefore cleared, and it has not been heard from elsewhere.
    pub(crate) fn has_vanished(&self) -> bool {
        self.host.is_empty() && !self.is_healthy()
    }

    /// Whether the member is neither suspected nor failed.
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
        let handshake = matches!(self.join_state, JoinState::Handshake { .. });
        let meet = matches!(self.join_state, JoinState::Handshake { meet: true, .. });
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
