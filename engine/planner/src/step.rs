//! The planner's output, and its words.

use crate::view::View;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Step {
    /// Nodes without work become a shard. The first is its primary.
    Form {
        nodes: Vec<usize>,
    },
    /// A node without work gets a copy of the shard.
    Add {
        node: usize,
        shard: usize,
    },
    /// The shard's primary lets a replica go, which deletes its copy.
    Release {
        node: usize,
        shard: usize,
    },
    /// A node leaves a shard that does not count on it: one without slots, or a group that does not list it.
    Leave {
        node: usize,
    },
    /// A group stops waiting for an address.
    Unlist {
        shard: usize,
        address: String,
    },
    /// A replica takes its primary's place, and no write is lost.
    HandOver {
        node: usize,
        shard: usize,
    },
    /// The shard takes slots without their keys: those of a new cluster, or lost ones.
    Claim {
        shard: usize,
        slots: Vec<u16>,
    },
    Move {
        from: usize,
        to: usize,
        slots: Vec<u16>,
        bytes: u64,
    },
    Forget {
        node: usize,
    },
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Plan {
    pub steps: Vec<Step>,
    /// What has to happen before further steps.
    pub waits: Vec<String>,
    /// What stays amiss until an operator acts.
    pub warnings: Vec<String>,
    /// So many nodes are silent that only failovers happen.
    pub is_outage: bool,
    /// The shards differ by over a fifth, and a move would help.
    pub is_uneven: bool,
    /// Shards leave, and too few stay for failovers.
    pub gives_up_failovers: bool,
}

impl Plan {
    /// Whether nothing more will happen.
    pub fn is_settled(&self) -> bool {
        self.steps.is_empty() && self.waits.is_empty()
    }
}

impl Step {
    pub fn describe(&self, view: &View) -> String {
        let name = |node: &usize| view.nodes[*node].name.as_str();
        let primary = |shard: &usize| name(&view.shards[*shard].primary);
        match self {
            Step::Form { nodes } => {
                format!("form a shard of {}", nodes.iter().map(name).collect::<Vec<_>>().join(", "))
            }
            Step::Add { node, shard } => format!("add {} to the shard of {}", name(node), primary(shard)),
            Step::Release { node, shard } => {
                format!("take {} out of the shard of {}", name(node), primary(shard))
            }
            Step::Leave { node } => format!("let {} leave its former shard", name(node)),
            Step::Unlist { shard, address } => {
                format!("remove {address} from the group of {}", primary(shard))
            }
            Step::HandOver { node, shard } => format!("hand over from {} to {}", primary(shard), name(node)),
            Step::Claim { shard, slots } => format!("give {} empty slots to {}", slots.len(), primary(shard)),
            Step::Move { from, to, slots, bytes } => {
                format!(
                    "move {} slots with {bytes} bytes from {} to {}",
                    slots.len(),
                    primary(from),
                    primary(to)
                )
            }
            Step::Forget { node } => format!("forget {}", name(node)),
        }
    }
}
