//! Reads a simulated node's view of its cluster from memory. A view holds much text and seldom changes, so it is made
//! only when one of its facts has changed.

use std::sync::Arc;

use squall_cluster::wire::NodeFlags;
use squall_cluster::{Cluster, Member, NodeId, Slot, SlotSet};
use squall_sim::checkers::{self, ClusterView};

#[derive(Default)]
pub(crate) struct ViewReader {
    last: Option<(Facts, Arc<ClusterView>)>,
}

/// All that a view is made of.
#[derive(PartialEq)]
struct Facts {
    myself: NodeId,
    ok: bool,
    current_epoch: u64,
    open_slots: Vec<u16>,
    members: Vec<MemberFacts>,
}

#[derive(PartialEq)]
struct MemberFacts {
    id: NodeId,
    host: String,
    port: u16,
    primary: Option<NodeId>,
    flags: NodeFlags,
    epoch: u64,
    slots: SlotSet,
}

impl ViewReader {
    pub(crate) fn read(&mut self, cluster: &Cluster) -> Arc<ClusterView> {
        let facts = Facts::of(cluster);
        let view = match &self.last {
            Some((known, view)) if *known == facts => Arc::clone(view),
            _ => Arc::new(facts.view()),
        };
        self.last = Some((facts, Arc::clone(&view)));
        view
    }
}

impl Facts {
    fn of(cluster: &Cluster) -> Facts {
        let myself = cluster.myself().id;
        let facts_of = |member: &Member| MemberFacts {
            id: member.id,
            host: member.host.clone(),
            port: member.ports.client,
            primary: member.primary,
            flags: member.flags(member.id == myself),
            epoch: cluster.visible_epoch(member).0,
            slots: cluster.slots_of_visible_epoch(member),
        };
        let open_slots = cluster.known_open_slots().into_iter().flatten();
        Facts {
            myself,
            ok: cluster.is_ok(),
            current_epoch: cluster.current_epoch().0,
            open_slots: open_slots.map(|(slot, _)| slot.number()).collect(),
            members: cluster.members().map(facts_of).collect(),
        }
    }

    fn view(&self) -> ClusterView {
        let members = self.members.iter().map(|member| (member.id.to_string(), self.member_view(member)));
        ClusterView {
            myself: self.myself.to_string(),
            ok: self.ok,
            current_epoch: self.current_epoch,
            members: members.collect(),
        }
    }

    fn member_view(&self, member: &MemberFacts) -> checkers::Member {
        let range = |(first, last): &(Slot, Slot)| (first.number(), last.number());
        checkers::Member {
            address: format!("{}:{}", member.host, member.port),
            is_primary: member.primary.is_none(),
            primary: member.primary.map(|primary| primary.to_string()),
            is_suspected: member.flags.has(NodeFlags::SUSPECTED),
            is_failed: member.flags.has(NodeFlags::FAILED),
            is_unconfirmed: member.flags.has(NodeFlags::HANDSHAKE) || member.flags.has(NodeFlags::NO_ADDRESS),
            epoch: member.epoch,
            slots: member.slots.ranges().iter().map(range).collect(),
            open_slots: if member.id == self.myself { self.open_slots.clone() } else { Vec::new() },
        }
    }
}
