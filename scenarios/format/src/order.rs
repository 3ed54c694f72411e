//! `[[operator]]`: the orders that a scenario can give.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::setting::Setting;

/// An order of the operator.
#[derive(Clone, PartialEq, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(tag = "do", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Order {
    /// Makes a replica a primary: `REPLICAOF NO ONE`.
    Promote {
        /// The replica.
        node: String,
    },
    /// Makes a node a replica of another one: `REPLICAOF`.
    Replicate {
        /// The node that follows.
        node: String,
        /// The node that it follows from then on.
        of: String,
    },
    /// A planned failover outside a cluster, which loses no write: `FAILOVER TO`. It is repeated until the replica leads,
    /// and the time of `[faults]` lasts until then.
    HandOver {
        /// The replica that takes over.
        node: String,
        /// Its primary, which follows it from then on.
        of: String,
    },
    /// Sends any command until the node accepts it.
    #[serde(alias = "command")]
    Send {
        /// The node.
        node: String,
        /// The command. `{id a2}` stands for the node ID of `a2`, `{ip a2}` for its address.
        words: Vec<String>,
    },
    /// Sends any command once, whatever the reply.
    #[serde(alias = "try")]
    SendOnce {
        /// The node.
        node: String,
        /// The command, as for `send`.
        words: Vec<String>,
    },
    /// As `send`, to the port above the node's own. That is its proxy port with `proxy-port = 6380`.
    SendToProxy {
        /// The node.
        node: String,
        /// The command.
        words: Vec<String>,
    },
    /// Kills the process and starts it again.
    Restart {
        /// The node.
        node: String,
        /// Additional lines of redis.conf.
        #[serde(default)]
        config: BTreeMap<String, Setting>,
    },
    /// Restarts nodes one after the other, as a rolling update does: the next one as soon as the last one answers
    /// `READY` with `OK`. The time of `[faults]` lasts until all are ready.
    RollingRestart {
        /// The nodes, in this order.
        nodes: Vec<String>,
    },
    /// Replaces a real server by another binary: sends `SHUTDOWN`, starts that binary on the same disk, and waits until
    /// it is ready. The time of `[faults]` lasts until then.
    Upgrade {
        /// A node or a sentinel that runs a real server.
        node: String,
        /// The server that it runs from then on.
        binary: String,
    },
    /// Promotes a replica of a cluster: CLUSTER FAILOVER.
    Failover {
        /// The replica.
        node: String,
        /// With its primary's agreement, or without.
        #[serde(default)]
        how: FailoverMode,
    },
    /// Moves a range of slots key by key, as redis-cli does. After an error it continues until all slots have moved.
    Reshard {
        /// The owner of the slots.
        from: String,
        /// Their next owner.
        to: String,
        /// The first and the last slot.
        slots: [u16; 2],
    },
    /// Closes a slot at every node that has it open, until the run ends. Later orders are not executed.
    Close {
        /// The slot.
        slot: u16,
    },
    /// Sends several commands in one transaction.
    Transaction {
        /// The node.
        node: String,
        /// The commands between MULTI and EXEC.
        commands: Vec<Vec<String>>,
    },
    /// Waits for a condition before the next order, at most until the run ends.
    Await {
        /// The node.
        node: String,
        /// What it must report.
        until: Condition,
    },
    /// Ends all faults now.
    Heal,
}

/// How a replica takes over.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, JsonSchema, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum FailoverMode {
    /// The primary waits until the replica has everything.
    #[default]
    Agreed,
    /// The replica asks the other primaries for their votes, and not its own primary.
    Force,
    /// The replica asks nobody.
    Takeover,
}

/// What a node reports.
#[derive(Clone, Copy, PartialEq, Eq, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Condition {
    /// The node reports itself as a primary.
    Primary,
    /// The node reports itself as a replica whose link is up.
    Linked,
    /// The node is receiving a snapshot.
    Syncing,
    /// The node reports `cluster_state:ok`.
    ClusterOk,
    /// The node reports `cluster_state:fail`.
    ClusterDown,
}

impl Order {
    /// Returns the nodes in the order's fields.
    pub fn node_names(&self) -> Vec<&str> {
        match self {
            Order::Promote { node }
            | Order::Send { node, .. }
            | Order::SendOnce { node, .. }
            | Order::SendToProxy { node, .. }
            | Order::Restart { node, .. }
            | Order::Upgrade { node, .. }
            | Order::Transaction { node, .. }
            | Order::Failover { node, .. }
            | Order::Await { node, .. } => vec![node],
            Order::Replicate { node, of } | Order::HandOver { node, of } => vec![node, of],
            Order::Reshard { from, to, .. } => vec![from, to],
            Order::RollingRestart { nodes } => nodes.iter().map(String::as_str).collect(),
            Order::Close { .. } | Order::Heal => Vec::new(),
        }
    }
}
