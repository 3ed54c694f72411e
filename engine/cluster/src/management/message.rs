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
    /// To a seed, which answers with `Hello`.
    Probe(Hello),
    Hello(Hello),
    /// Forgotten nodes, each with the Unix time of that.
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
    /// For a node that knows fewer than the manager.
    Members(Vec<(NodeId, String, Ports)>),
    Order(Ticket, Order),
    /// In a partial mesh: what the manager knows of other nodes.
    Table(Table),
    /// To the manager, from a node whose table differs.
    TableWanted,
    /// To the collectors: the nodes that answer late, and those that are suspected.
    Doubts {
        doubted: Vec<NodeId>,
        suspected: Vec<NodeId>,
    },
    /// From a collector to the voters.
    Doubted(Vec<NodeId>),
    /// FAIL for many nodes.
    Failed(Vec<NodeId>),
    /// To a forgotten node, which gets no table: the owners of the slots that it claims.
    Owners(Vec<Row>),
    /// From the manager: all nodes that have reported know the receiver.
    Introduced,
    /// From a member of a group without a primary, while no manager can act: its address, and the receiver's in its list.
    RejoinGroup(Vec<String>),
}

/// What the header does not say of a node that may found a cluster.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Hello {
    /// It is on disk.
    pub promise: Option<Promise>,
    pub may_found: bool,
    /// It has belonged to a cluster, and was drained.
    pub is_drained: bool,
}

/// What an order assumes: the state of its node, as that node has reported it. A ticket is good for one order.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ticket {
    /// Changes with each order that the node takes, and with each start.
    pub turn: u64,
    /// By the node's own clock.
    pub issued: u64,
    pub epoch: Epoch,
    pub primary: Option<NodeId>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Report {
    pub ticket: Ticket,
    pub facts: ServerFacts,
    pub shard: Option<ShardId>,
    pub slot_count: usize,
    /// The slots that have keys, with their bytes.
    pub slot_bytes: Vec<(u16, u64)>,
    pub known_nodes: usize,
    pub tombstones: u64,
    pub is_founder: bool,
    pub is_paused: bool,
    pub is_draining: bool,
    pub is_steady: bool,
    pub has_copy: bool,
    pub is_linked: bool,
    pub has_open_slots: bool,
    pub delays_moves: bool,
    /// What it does, if it can take no order now.
    pub activity: Option<String>,
    /// Why the last slots did not arrive.
    pub failure: Option<String>,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Order {
    Replicate(NodeId),
    JoinGroup(Vec<String>),
    /// To the primary of a group.
    AddMember(String),
    RemoveMember(String),
    /// To a primary, which alone knows how many replicas it has. It passes `Dismiss` on.
    Release {
        replica: NodeId,
        ticket: Ticket,
        is_copy: bool,
    },
    Dismiss,
    Leave,
    TakeOver,
    Claim(Ranges),
    /// To the target, which has to have so many copies.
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
        Body::Management(postcard::to_allocvec(self).expect("all lengths are known").into())
    }

    pub fn decode(bytes: &[u8]) -> Option<Message> {
        postcard::from_bytes(bytes).ok()
    }
}
