//! What this node keeps for its part in a cluster. The protocol itself is `squall-cluster`; `node::cluster` carries out
//! what the protocol decides.
//!
//! - `bus`: messages that wait to be sent;
//! - `commands`, `replies`: CLUSTER's arguments and replies; `set_slot`: CLUSTER SETSLOT;
//! - `slot_migration`: slots that move as a whole;
//! - `options`: redis.conf in the protocol's terms; `routes`: the protocol's slots in the engine's terms.

pub(crate) mod bus;
pub(crate) mod commands;
pub(crate) mod options;
pub(crate) mod replies;
pub(crate) mod routes;
pub(crate) mod set_slot;
pub(crate) mod slot_migration;

use std::collections::{BTreeMap, VecDeque};

use squall_cluster::Cluster;
use squall_commands::{ClientId, Engine};
use squall_group::GroupId;
use squall_store::Slot;

use self::set_slot::SetSlotRequests;
use crate::participation::Participation;
use crate::state_file::StateFile;

/// This node's part in a cluster, which begins when nodes.conf has been read.
pub(crate) type ClusterPart = Participation<StateFile, ClusterState>;

pub(crate) struct ClusterState {
    pub cluster: Cluster,
    pub file: StateFile,
    /// How many links were closed because too much waited to be sent over them.
    pub overfull_links: u64,
    pub set_slot: SetSlotRequests,
    /// The role that the cluster protocol has assigned. It is applied once the dataset is loaded.
    pub assigned_role: Option<AssignedRole>,
    /// The dataset is the one of the primary's shard: it was so at start, or the primary's stream has arrived since.
    pub has_synced: bool,
    /// nodes.conf and the dataset have been read, and the protocol knows.
    pub is_dataset_reported: bool,
    /// Slots whose keys are to be deleted, in slices.
    pub lost_slots: VecDeque<Slot>,
    /// Clients that wait until the nodes.conf of that generation is durable.
    pub waiting_for_save: Vec<(u64, ClientId)>,
    pub routes_version: Option<(u64, bool, bool)>,
    /// The group that is this node's shard, and whether this node leads it, as the protocol was told last.
    pub told_group: Option<(GroupId, bool)>,
    /// The records of slot migrations that the protocol was told last.
    pub told_notes: BTreeMap<String, String>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum AssignedRole {
    Primary,
    /// A primary without a dataset.
    EmptyPrimary,
    Replica {
        host: String,
        port: u16,
    },
}

impl ClusterPart {
    /// Gives the protocol the records that the stream has brought.
    pub fn report_records(&mut self, engine: &Engine) {
        let Some(state) = self.running_mut() else { return };
        if state.told_notes == engine.slot_migration_notes {
            return;
        }
        state.told_notes.clone_from(&engine.slot_migration_notes);
        let notes = engine
            .slot_migration_notes
            .iter()
            .filter_map(|(job, rest)| slot_migration::records::parse(job, rest));
        state.cluster.set_migration_records(notes.collect::<BTreeMap<_, _>>());
    }
}

impl AssignedRole {
    /// The address of the primary that this node replicates.
    pub fn primary(&self) -> Option<(String, u16)> {
        match self {
            AssignedRole::Primary | AssignedRole::EmptyPrimary => None,
            AssignedRole::Replica { host, port } => Some((host.clone(), *port)),
        }
    }
}

impl ClusterState {
    pub fn new(engine: &Engine, cluster: Cluster, file: StateFile) -> ClusterState {
        ClusterState {
            cluster,
            file,
            overfull_links: 0,
            set_slot: SetSlotRequests::default(),
            assigned_role: None,
            has_synced: !engine.data.loading && !engine.data.keyspace.is_empty(),
            is_dataset_reported: false,
            lost_slots: VecDeque::new(),
            waiting_for_save: Vec::new(),
            routes_version: None,
            told_group: None,
            told_notes: BTreeMap::new(),
        }
    }
}
