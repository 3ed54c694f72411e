//! The state of a node: its role in replication and, in a cluster, its view of all members. There are two ways to read
//! it: `node_client` asks a node over the network, and `direct_inspector` reads a simulated node from memory.

use std::sync::Arc;

use squall_commands::Trouble;
use squall_resp::Value;
use squall_sim::checkers::{ClusterView, DatasetSample, MemorySample, info_fields};

use crate::nodes::site_state::SiteState;

/// The replication state from INFO.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct NodeState {
    pub is_primary: bool,
    /// The address of the node's primary.
    pub primary: String,
    pub link_up: bool,
    /// The node is receiving a snapshot.
    pub syncing: bool,
    /// A live majority has overruled the node's `GROUP RECOVER`. Only INFO tells this.
    pub is_overruled: bool,
    pub replid: String,
    pub offset: u64,
    pub full_syncs: u64,
    pub partial_syncs: u64,
    pub refused_partial_syncs: u64,
    pub backlog_bytes: u64,
    pub backlog_bytes_max: u64,
    /// The number of its replicas.
    pub replicas: u64,
    /// In a cluster: the node's view of all members.
    pub view: Option<Arc<ClusterView>>,
    pub site: Option<Box<SiteState>>,
    /// Of a simulated node with `cluster-seeds`.
    pub managed: Option<Box<ManagedState>>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ManagedState {
    /// The primary and `cluster-replicas`.
    pub copies: usize,
    /// The first line of CLUSTER PLAN, if something is left to do.
    pub pending: Option<String>,
    pub is_drained: bool,
    /// The names of the search indexes.
    pub indexes: Vec<String>,
}

/// Reads the state of a node.
#[allow(async_fn_in_trait, reason = "nobody else implements it")]
pub trait NodeInspector {
    /// The node's role in replication and, in a cluster, its view of all members.
    async fn state(&mut self) -> Option<NodeState>;

    /// The node's memory usage apart from the backlog, and its limits.
    async fn memory(&mut self) -> Option<MemorySample>;

    /// The digest of the node's data, with its replication ID and offset.
    async fn dataset(&mut self, name: &str) -> Option<DatasetSample>;

    /// What the node says of its health. `None` if it cannot be asked, or takes no connections yet.
    fn health(&self) -> Option<Result<(), Trouble>> {
        None
    }
}

impl NodeState {
    /// Parses the sections `replication` and `stats`.
    pub fn parse_info(text: &str) -> NodeState {
        let mut state = NodeState::default();
        state.read_replication(text);
        state.read_sync_counts(text);
        state
    }

    pub(crate) fn read_replication(&mut self, text: &str) {
        for (name, value) in info_fields(text) {
            let number = || value.parse().unwrap_or(0);
            match name {
                "role" => self.is_primary = value == "master",
                "master_host" => value.clone_into(&mut self.primary),
                "master_link_status" => self.link_up = value == "up",
                "master_sync_in_progress" => self.syncing = value == "1",
                "group_state" => self.is_overruled = value == "overruled",
                "master_replid" => value.clone_into(&mut self.replid),
                // Such a primary is behind its replicas in the history that it names.
                "catching_up" => self.replid.clear(),
                "master_repl_offset" => self.offset = number(),
                "connected_slaves" => self.replicas = number(),
                "repl_backlog_size" => self.backlog_bytes_max = number(),
                "repl_backlog_histlen" => self.backlog_bytes = number(),
                _ => {}
            }
        }
    }

    /// The section has dozens of other fields, which are skipped.
    pub(crate) fn read_sync_counts(&mut self, text: &str) {
        let counts = text.find("sync_full:").map_or("", |begin| &text[begin..]);
        for (name, value) in info_fields(counts).take_while(|(name, _)| name.starts_with("sync_")) {
            let number = value.parse().unwrap_or(0);
            match name {
                "sync_full" => self.full_syncs = number,
                "sync_partial_ok" => self.partial_syncs = number,
                "sync_partial_err" => self.refused_partial_syncs = number,
                _ => {}
            }
        }
    }
}

/// The text of a bulk or verbatim reply.
pub(crate) fn reply_text(reply: Value) -> Option<String> {
    match reply {
        Value::Bulk(bytes) => match String::from_utf8(bytes.into()) {
            Ok(text) => Some(text),
            Err(bytes) => Some(String::from_utf8_lossy(bytes.as_bytes()).into_owned()),
        },
        Value::Verbatim { text, .. } | Value::Simple(text) => Some(text),
        _ => None,
    }
}
