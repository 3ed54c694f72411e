//! Replication within a cluster: the roles that it assigns, and what it has to know about a restarted primary.

use squall_cluster::Cluster;
use squall_commands::Engine;
use squall_lineage::{Conflict, ConflictKind, FollowReason, History, Order};
use squall_replication::SyncRequest;
use squall_store::rdb::{Aux, Loaded};

use super::Replication;
use super::dataset_id::Origin;
use super::primary_link::PrimaryLink;
use crate::cluster::{AssignedPrimary, AssignedRole};
use crate::effect::Effects;
use crate::persistence::{Mark, Persistence};

pub(super) struct ClusterSide {
    /// The role that this node has yet to take.
    pub assigned: Option<AssignedRole>,
    /// The origin of a dataset that this process creates.
    origin: Origin,
    /// A failover is under way. A replica has been told the final offset, so a further write could be lost.
    is_failing_over: bool,
    /// The offset of the dataset at the start: zero if no stream had begun, and `None` if its file names a history but
    /// no offset.
    offset_at_start: Option<u64>,
    /// That dataset has keys, and was saved while there was no stream.
    keys_predate_stream: bool,
    /// Replicas that are ahead of `offset_at_start` are refused a sync. They keep their data, because one of
    /// them may replace this server.
    keeps_replicas_ahead: bool,
    /// Why the cluster keeps this node from serving its shard.
    pub wait: Option<Conflict>,
}

impl Default for ClusterSide {
    fn default() -> ClusterSide {
        ClusterSide {
            assigned: None,
            origin: Origin::Restart,
            is_failing_over: false,
            offset_at_start: None,
            keys_predate_stream: false,
            keeps_replicas_ahead: true,
            wait: None,
        }
    }
}

impl ClusterSide {
    pub fn files_loaded(&mut self, loaded: Option<&Loaded>) {
        self.offset_at_start = match loaded {
            Some(Loaded { aux: Aux { replication: Some(aux), .. }, .. }) => Some(aux.offset),
            Some(loaded) if loaded.keys > 0 && Mark::History.of(&loaded.aux).is_some() => None,
            // The file was written before the first replica came, or is a log that has lost all that followed its base.
            // If its offset were unknown, this primary would not wait for its replicas, and would overwrite their writes.
            Some(_) | None => Some(0),
        };
        self.keys_predate_stream = self.offset_at_start == Some(0)
            && loaded.is_some_and(|loaded| loaded.keys > 0 && loaded.aux.replication.is_none());
    }
}

impl Replication {
    fn cluster_side(&mut self) -> &mut ClusterSide {
        self.authority.cluster_mut().expect("only a node of a cluster gets here")
    }

    /// The origin of a dataset that this process creates.
    pub(super) fn origin(&self) -> Origin {
        self.authority.cluster().map_or(Origin::Unknown, |side| side.origin)
    }

    /// Notes that nodes.conf gives this node no slots and no primary. It has then lost nothing if it starts
    /// without data.
    pub fn starts_without_shard(&mut self) {
        self.cluster_side().origin = Origin::FirstStart;
        self.dataset_id = self.dataset_id.map(|id| id.created_at(Origin::FirstStart));
    }

    pub fn offset_at_start(&self) -> Option<u64> {
        self.authority.cluster()?.offset_at_start
    }

    pub fn keys_predate_stream(&self) -> bool {
        self.authority.cluster().is_some_and(|side| side.keys_predate_stream)
    }

    /// Sets whether replicas that are ahead keep their data. The cluster asks for that while this primary may
    /// have lost writes in its restart.
    pub fn keep_replicas_ahead(&mut self, keeps: bool) {
        self.cluster_side().keeps_replicas_ahead = keeps;
    }

    /// Whether a replica has to keep its data, because it asks for what follows writes that this server has lost in a restart.
    pub(super) fn is_replica_ahead(&self, request: &SyncRequest) -> bool {
        let side = self.authority.cluster().filter(|side| side.keeps_replicas_ahead && !self.is_following());
        let Some(started_from) = side.and_then(|side| side.offset_at_start) else { return false };
        let (SyncRequest::Psync(Some(wanted)) | SyncRequest::Rewind(wanted)) = request else { return false };
        wanted.offset.0 > started_from && !self.primary.history().contains(*wanted)
    }

    /// A cluster failover of this shard begins or ends.
    pub fn set_cluster_failover(&mut self, engine: &mut Engine, is_failing_over: bool) {
        self.cluster_side().is_failing_over = is_failing_over;
        self.decide_on_writes(engine);
    }

    #[inline]
    pub fn is_in_cluster_failover(&self) -> bool {
        self.authority.cluster().is_some_and(|side| side.is_failing_over)
    }

    /// Notes the role that the cluster has assigned. It comes into effect at the end of the request.
    pub fn set_cluster_role(&mut self, role: AssignedRole) {
        let is_followed = matches!(&role, AssignedRole::Replica(primary)
            if self.link_to(primary).is_some_and(|link| link.primary == primary.address));
        if self.has_role_change() || !is_followed {
            self.cluster_side().assigned = Some(role);
        }
    }

    pub(super) fn take_assigned_role(
        &mut self,
        engine: &mut Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
        assigned: AssignedRole,
    ) {
        match assigned {
            AssignedRole::Replica(primary) => {
                // Neither a restart nor a new address of the same primary is an order to take another
                // dataset:
                // 1. P and R lose power, and P returns without its data.
                // 2. R finds P in its nodes.conf, and loads P's empty dataset over the last copy.
                let link = self.link_to(&primary);
                let is_ordered = link.map_or(!primary.is_from_file, |link| link.is_ordered);
                let reason = if is_ordered { FollowReason::Ordered } else { FollowReason::Resumed };
                self.obey(engine, effects, Order::Follow(primary.address, reason));
                if let Some(link) = self.role.link_mut() {
                    link.expect_node(&engine.config, primary.id, primary.identity);
                }
            }
            _ if !self.is_following() => self.obey(engine, effects, Order::Stay),
            AssignedRole::Primary => self.obey(engine, effects, Order::Lead(History::Promoted)),
            AssignedRole::EmptyPrimary => {
                self.drop_dataset(engine, persistence, effects);
                let side = self.cluster_side();
                side.origin = Origin::FirstStart;
                side.files_loaded(None);
                persistence.dataset_dropped(engine, effects);
                self.obey(engine, effects, Order::Lead(History::Empty));
            }
        }
    }

    /// The link, if it leads to this node of the cluster. The address alone would not show that, since another node may
    /// have taken it.
    fn link_to(&self, primary: &AssignedPrimary) -> Option<&PrimaryLink> {
        self.role.link().filter(|link| link.node_id() == Some(primary.id))
    }

    /// Notes whether the cluster leaves this node's shard unserved, in the hope that a better copy returns.
    pub fn note_wait_in_cluster(&mut self, effects: &mut Effects, cluster: &Cluster) {
        let wait = &mut self.cluster_side().wait;
        let (kind, command) = if cluster.awaits_failed_primary() {
            (ConflictKind::StaleReplica, "CLUSTER FAILOVER FORCE")
        } else if cluster.awaits_last_copy() {
            (ConflictKind::AbsentReplica, "CONFIG SET cluster-discard-lost-slots yes")
        } else {
            *wait = None;
            return;
        };
        if wait.as_ref().is_none_or(|known| known.kind != kind) {
            let conflict = Conflict { kind, with: None, send_to: None, command: command.to_owned() };
            effects.warning(conflict.explanation());
            *wait = Some(conflict);
        }
    }

    /// Such a wait, or else the conflict of a replica that refuses the primary of its shard. A group takes no orders, so it
    /// has no such command.
    pub(super) fn conflict_in_cluster(&self, engine: &Engine) -> Option<Conflict> {
        if let Some(wait) = &self.authority.cluster()?.wait {
            return Some(wait.clone());
        }
        let link = self.role.link().filter(|link| link.refuses_other_dataset)?;
        let primary = link.node_id().filter(|_| engine.config.group_members.is_empty())?;
        Some(Conflict {
            kind: ConflictKind::RefusedDataset,
            with: Some(link.primary.clone()),
            send_to: None,
            command: format!("CLUSTER REPLICATE {primary}"),
        })
    }
}
