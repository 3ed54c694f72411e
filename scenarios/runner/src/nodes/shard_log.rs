//! When each node of a cluster that runs itself had which copy and which slots. Steps follow each other faster than
//! samples, so a simulated node is observed after every turn.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use squall_clock::{Mono, Now};
use squall_cluster::{NodeId, ShardId, SlotSet};
use squall_driver::Node;

/// The shard, copy and slots that a node has from `at` until its next `Part`.
#[derive(Clone, Debug)]
pub struct Part {
    pub at: Mono,
    pub node: String,
    pub id: NodeId,
    pub shard: ShardId,
    /// Whether this process has been the shard's primary or a synchronized replica, and so has had all its data.
    pub has_copy: bool,
    pub slots: SlotSet,
    pub is_forgotten: bool,
    pub is_in_group: bool,
    /// Whether a migration of slots to the node's shard is under way.
    pub is_importing: bool,
}

/// The parts of all nodes, in the order of time.
#[derive(Clone, Default)]
pub(crate) struct ShardLog(Rc<RefCell<Vec<Part>>>);

impl ShardLog {
    /// Records every change of the part of one process.
    pub(crate) fn observer(&self, node: String) -> impl Fn(&Node, Now) + use<> {
        let (log, latest) = (self.clone(), Cell::new(None::<usize>));
        move |server, now| {
            let Some(cluster) = server.cluster().filter(|cluster| cluster.is_managed()) else { return };
            let Some(shard) = cluster.myself().shard else { return };
            let me = cluster.myself();
            let mut parts = log.0.borrow_mut();
            let before = latest.get().and_then(|place| parts.get(place));
            let before = before.filter(|part| (part.id, part.shard) == (me.id, shard));
            let has_copy = before.is_some_and(|part| part.has_copy)
                || server.replication_status().is_some_and(|status| status.is_primary || status.link_is_up);
            // A node that knows no other member is a cluster of its own, so its slots do not count for this one.
            let none = SlotSet::default();
            let is_alone = cluster.members().all(|node| node.id == me.id || !node.has_joined());
            let slots = if is_alone { &none } else { &me.slots };
            let is_forgotten = cluster.is_forgotten();
            let is_importing = cluster.migrations().is_importing();
            if before.is_none_or(|it| {
                (it.has_copy, &it.slots, it.is_forgotten, it.is_importing)
                    != (has_copy, slots, is_forgotten, is_importing)
            }) {
                let (node, slots, is_in_group) = (node.clone(), slots.clone(), cluster.group().is_some());
                latest.set(Some(parts.len()));
                parts.push(Part {
                    at: now.mono,
                    node,
                    id: me.id,
                    shard,
                    has_copy,
                    slots,
                    is_forgotten,
                    is_in_group,
                    is_importing,
                });
            }
        }
    }

    pub(crate) fn take(&self) -> Vec<Part> {
        self.0.take()
    }
}
