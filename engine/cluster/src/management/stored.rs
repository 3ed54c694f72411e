//! [`Membership`]: the part of management that the rest of the protocol reads. It is kept as fields of its
//! own line in nodes.conf: `cluster-id=ID`, `groups=yes`, `promise=FOUNDER/ID`, `draining=yes` or `done`,
//! `forgotten=NODE/SECONDS/NODE/SECONDS...`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Message;
use crate::wire::Header;
use crate::{ClusterId, Member, Members, NodeId};

/// Which managed cluster this node belongs to, and which nodes that has forgotten.
#[derive(Default)]
pub struct Membership {
    /// Whether this node has `cluster-seeds`. Without that, the other fields are kept but have no effect.
    pub(crate) is_managed: bool,
    /// The manager whose table this node has taken last. It is not stored.
    pub(super) table_sender: Option<NodeId>,
    pub(super) cluster_id: Option<ClusterId>,
    /// Whether the shards are groups, or are being replaced by groups.
    pub(crate) has_groups: bool,
    /// This node's promise to a founder. A founder keeps its promise to itself until it has taken the slots.
    pub(super) promise: Option<Promise>,
    pub(super) is_draining: bool,
    /// Whether this node has left a cluster by draining. A node may also be told to drain before it has had
    /// one, and then proves no cluster's existence.
    pub(super) is_drained: bool,
    /// The nodes that were forgotten last, each with the Unix time at which it was forgotten.
    pub(super) tombstones: BTreeMap<NodeId, u64>,
}

/// A node's promise to count for the founding of this cluster by this founder, and of no other.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Promise {
    pub founder: NodeId,
    pub cluster: ClusterId,
}

impl Membership {
    /// Appends the fields, each after a comma.
    pub(crate) fn write_fields(&self, line: &mut String) {
        let tombstones: Vec<String> =
            self.tombstones.iter().map(|(node, at)| format!("{node}/{at}")).collect();
        let fields = [
            self.cluster_id.map(|id| format!(",cluster-id={id}")),
            (self.cluster_id.is_some() && self.has_groups).then(|| ",groups=yes".to_owned()),
            self.promise.map(|promise| format!(",promise={}/{}", promise.founder, promise.cluster)),
            self.is_draining.then(|| format!(",draining={}", if self.is_drained { "done" } else { "yes" })),
            (!tombstones.is_empty()).then(|| format!(",forgotten={}", tombstones.join("/"))),
        ];
        line.extend(fields.into_iter().flatten());
    }

    /// Reads the fields behind an address. None if one of them is damaged.
    pub(crate) fn parse(address: &str) -> Option<Membership> {
        let mut stored = Membership::default();
        for (name, value) in address.split(',').filter_map(|field| field.split_once('=')) {
            let mut parts = value.split('/');
            match name {
                "cluster-id" => stored.cluster_id = Some(ClusterId::parse(value)?),
                "groups" => stored.has_groups = value == "yes",
                "promise" => {
                    let founder = NodeId::parse(parts.next()?.as_bytes())?;
                    stored.promise = Some(Promise { founder, cluster: ClusterId::parse(parts.next()?)? });
                }
                "draining" => {
                    stored.is_draining = matches!(value, "yes" | "done");
                    stored.is_drained = value == "done";
                }
                "forgotten" => {
                    while let Some(node) = parts.next() {
                        stored
                            .tombstones
                            .insert(NodeId::parse(node.as_bytes())?, parts.next()?.parse().ok()?);
                    }
                }
                _ => {}
            }
        }
        Some(stored)
    }

    /// Reads the fields of a node from the text of its nodes.conf, as a node with `cluster-seeds` would.
    pub fn in_file(text: &str) -> Option<Membership> {
        let own = text.lines().find_map(|line| {
            let mut words = line.split(' ').skip(1);
            let address = words.next()?;
            words.next()?.split(',').any(|flag| flag == "myself").then_some(address)
        });
        Some(Membership { is_managed: true, ..Membership::parse(own?)? })
    }

    /// Whether the shards are groups. `None` unless this node is managed and belongs to a cluster.
    pub fn has_groups(&self) -> Option<bool> {
        self.cluster_id().map(|_| self.has_groups)
    }

    /// The id of the cluster, if this node is managed and belongs to one.
    pub fn cluster_id(&self) -> Option<ClusterId> {
        self.cluster_id.filter(|_| self.is_managed)
    }

    /// The id of the cluster, unless the nodes have made it up and may still change it.
    pub fn founded_id(&self) -> Option<ClusterId> {
        self.cluster_id().filter(|id| !id.is_made_up())
    }

    /// Whether this node stays out of any cluster, until CLUSTER DRAIN CANCEL.
    pub fn is_drained(&self) -> bool {
        self.is_managed && self.is_draining && self.cluster_id.is_none()
    }

    pub(crate) fn announced_cluster_id(&self) -> ClusterId {
        self.cluster_id().unwrap_or(if self.is_managed { ClusterId::NONE_YET } else { ClusterId::UNMANAGED })
    }

    /// Whether this node has founded its cluster, and has yet to take the first slots.
    pub(crate) fn is_founder(&self) -> bool {
        self.cluster_id().is_some() && self.promise.is_some()
    }

    /// Whether this node drains now. A founder does so only after it has taken the first slots. No other node
    /// may take them, so the cluster would stay without any.
    pub(crate) fn is_draining_now(&self) -> bool {
        self.is_draining && !self.is_founder()
    }

    /// The manager, as far as this node knows: the owner of the lowest slot that has not failed, and may have
    /// `cluster-seeds`. Before there are slots, it is known only in a partial mesh, as the sender of the
    /// table.
    pub(crate) fn manager(&self, members: &Members) -> Option<NodeId> {
        let manages = |node: &Member| !node.is_failed() && (node.is_managed || node.data_received.is_none());
        members.first_owner(manages).or(self.table_sender)
    }

    /// Whether the sender may not become a member. `is_invited`: this node has asked for it with a MEET.
    pub(crate) fn is_shut_out(&self, members: &Members, header: &Header, is_invited: bool) -> bool {
        // Two nodes without a cluster do not meet:
        // 1. The new node N begins to join through the seed S, which is forgotten and reset just then.
        // 2. N and S meet, make an id up, and are a second cluster.
        let Some(own) = self.cluster_id() else {
            return self.is_managed && header.cluster_id == ClusterId::NONE_YET;
        };
        // A node without an id may be about to join another cluster, so it gets in only if this node has
        // asked for it.
        let is_undecided = header.cluster_id == ClusterId::NONE_YET && !is_invited;
        let is_foreign = header.cluster_id.if_any().is_some_and(|theirs| theirs != own);
        // Another cluster's node would merge the two clusters. A forgotten node stays out unless its claim
        // wins slots, of which it may have the only copy.
        is_undecided || is_foreign || self.has_tombstone(header.sender) && !members.has_winning_claim(header)
    }

    /// Whether the cluster has forgotten this node.
    pub(crate) fn has_tombstone(&self, id: NodeId) -> bool {
        self.is_managed && self.tombstones.contains_key(&id)
    }

    pub(crate) fn tombstones(&self) -> Message {
        Message::Tombstones(self.tombstones.iter().map(|(id, at)| (*id, *at)).collect())
    }

    pub(crate) fn tombstone_digest(&self) -> u64 {
        let tombstones = self.tombstones.iter();
        tombstones.fold(0, |digest, (id, at)| digest ^ id.prefix().wrapping_add(*at))
    }
}
