//! The messages of management, as postcard encodes them. Variants and fields are added at the end only.

use serde::{Deserialize, Serialize};

use super::ServerFacts;
use super::stored::Promise;
use super::table::{Row, Table};
use crate::slots::{Slot, SlotSet};
use crate::wire::{Body, Ports};
use crate::{Epoch, NodeId, ShardId};

#[derive(Serialize, Deserialize)]
pub(crate) enum Message {
    /// A node asks a seed about its cluster. The seed answers with `Hello`.
    Probe(Hello),
    Hello(Hello),
    /// The forgotten nodes, each with the Unix time at which it was forgotten.
    Tombstones(Vec<(NodeId, u64)>),
    /// The manager asks for a report. It tells its last plan, and a digest of its tombstones.
    Survey {
        round: u64,
        plan: Vec<String>,
        tombstones: u64,
    },
    Report {
        round: u64,
        report: Box<Report>,
    },
    /// The addresses of members, for a node that knows fewer than the sender.
    Members(Vec<(NodeId, String, Ports)>),
    Order(Ticket, Order),
    /// The manager of a partial mesh tells what it knows of other nodes.
    Table(Table),
    /// A node whose table differs asks the manager for all rows.
    TableWanted,
    /// A node tells the collectors which nodes answer late, and which it suspects.
    Doubts {
        doubted: Vec<NodeId>,
        suspected: Vec<NodeId>,
    },
    /// A collector asks the voters to ping these nodes.
    Doubted(Vec<NodeId>),
    /// FAIL for many nodes.
    Failed(Vec<NodeId>),
    /// A forgotten node, which gets no table, is told the owners of the slots that it claims.
    Owners(Vec<Row>),
    /// The manager says that all nodes that have reported know the receiver.
    Introduced,
    /// A member of a group without a primary recalls a member that has returned empty, while no manager can.
    /// It names its own address and the receiver's.
    RejoinGroup(Vec<String>),
}

/// What the header does not say of a node that may found a cluster.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Hello {
    /// The sender's promise, which is on its disk.
    pub promise: Option<Promise>,
    /// Whether the sender can be a founder: it has `cluster-expect`, is empty, and is not draining.
    pub may_found: bool,
    /// Whether the sender has belonged to a cluster, and was drained from it.
    pub is_drained: bool,
}

/// What an order assumes: the state of its node, as that node has reported it. A ticket is good for one
/// order.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ticket {
    /// A number that changes with each order that the node takes, and with each start.
    pub turn: u64,
    /// When the node made the ticket, by its own clock.
    pub issued: u64,
    pub epoch: Epoch,
    pub primary: Option<NodeId>,
}

/// What a node tells the manager of itself.
#[derive(Serialize, Deserialize)]
pub(crate) struct Report {
    pub ticket: Ticket,
    pub facts: ServerFacts,
    pub shard: Option<ShardId>,
    pub slot_count: usize,
    /// The slots that have keys, with their bytes.
    pub slot_bytes: Vec<(u16, u64)>,
    pub known_nodes: usize,
    /// A digest of the node's tombstones.
    pub tombstones: u64,
    pub is_founder: bool,
    pub is_paused: bool,
    pub is_draining: bool,
    /// Whether the node has run for long enough to be made a primary without need.
    pub is_steady: bool,
    /// Whether the node has its shard's data, which may be old.
    pub has_copy: bool,
    /// Whether the node is a primary, or its link to the primary is up.
    pub is_linked: bool,
    pub has_open_slots: bool,
    /// Whether the node is not ready to give or take slots.
    pub delays_moves: bool,
    /// What the node is doing, if it can take no order now.
    pub activity: Option<String>,
    /// Why the last slots did not arrive.
    pub failure: Option<String>,
    /// Whether the node would refuse to join a group. Release 0.6 does not say that.
    pub lacks_groups: bool,
}

/// A step of the plan, for one node.
#[derive(Serialize, Deserialize)]
pub(crate) enum Order {
    Replicate(NodeId),
    JoinGroup(Vec<String>),
    /// The leader of a group is to add the server at this address.
    AddMember(String),
    RemoveMember(String),
    /// A primary is to let a replica go. Only the primary knows whether enough others stay. If so, it sends
    /// `Dismiss` with the replica's `ticket`. `is_copy` says that the replica is in sync.
    Release {
        replica: NodeId,
        ticket: Ticket,
        is_copy: bool,
    },
    /// The receiver's primary lets it go: it is to leave the shard and delete its data.
    Dismiss,
    /// The receiver is to leave a shard that has no use for it, and no primary that could dismiss it.
    Leave,
    /// The receiver is to become its shard's primary, by a failover that loses nothing.
    TakeOver,
    /// The receiver is to take these slots without any keys: the first ones, or lost ones.
    Claim(Ranges),
    /// The receiver is to import these slots, if its shard has at least `copies` copies.
    Import {
        source: NodeId,
        slots: Ranges,
        bytes: u64,
        copies: usize,
    },
}

/// Slots, as the first and the last of each range.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Ranges(Vec<(u16, u16)>);

impl Ranges {
    pub fn of(slots: &[u16]) -> Ranges {
        let ranges = slots.chunk_by(|one, next| one + 1 == *next);
        Ranges(ranges.map(|range| (range[0], range[range.len() - 1])).collect())
    }

    pub fn of_set(slots: &SlotSet) -> Ranges {
        Ranges(slots.ranges().iter().map(|(first, last)| (first.number(), last.number())).collect())
    }

    pub fn slots(&self) -> SlotSet {
        let slot = |number: &u16| Slot::checked(u64::from(*number));
        let ranges = self.0.iter().filter_map(|(first, last)| slot(first).zip(slot(last)));
        ranges.filter(|(first, last)| first <= last).collect()
    }
}

impl Message {
    pub fn body(&self) -> Body {
        Body::Management(postcard::to_vec(self).expect("all lengths are known").into())
    }

    pub fn decode(bytes: &[u8]) -> Option<Message> {
        // The previous release lacks the last field of a report, which then reads as false.
        postcard::from_bytes(bytes).or_else(|_| postcard::from_bytes(&[bytes, &[0u8][..]].concat())).ok()
    }
}
