//! The methods that [`Cluster`] had in release 0.1.0. Programs reach them through `Node::cluster()` of
//! `squall-server`, so they still work, and the compiler names their replacements.

use crate::{
    BusSecret, Cluster, ClusterId, JobStatus, Member, MigrationProtocol, NodeId, ShardId, Slot, SlotSet,
};

impl Cluster {
    /// The replicas of this primary.
    #[deprecated(note = "use `table().replicas_of(primary)`")]
    pub fn replicas_of(&self, primary: NodeId) -> impl Iterator<Item = &Member> {
        self.table().replicas_of(primary)
    }

    /// The node to which this slot is migrating.
    #[deprecated(note = "look the slot up in the first map of `open_slots()`, and pass the id to `member`")]
    pub fn migrating_to(&self, slot: Slot) -> Option<&Member> {
        let (migrating, _) = self.open_slots();
        self.member(*migrating.get(&slot)?)
    }

    /// The shard of this node.
    #[deprecated(note = "use `table().me().shard`")]
    pub fn my_shard(&self) -> Option<ShardId> {
        self.table().me().shard
    }

    /// Each shard with its nodes.
    #[deprecated(note = "use `table().shards()`")]
    pub fn shards(&self) -> Vec<(ShardId, Vec<&Member>)> {
        self.table().shards()
    }

    /// This node and the others of its shard.
    #[deprecated(note = "use `table().nodes_of_my_shard()`")]
    pub fn nodes_of_my_shard(&self) -> Vec<NodeId> {
        self.table().nodes_of_my_shard()
    }

    /// The protocol by which the node migrates slots.
    #[deprecated(note = "use `table().migration_protocol(node)`")]
    pub fn migration_protocol(&self, node: NodeId) -> MigrationProtocol {
        self.table().migration_protocol(node)
    }

    /// Whether the node is one of Redis or Valkey.
    #[deprecated(note = "use `table().is_foreign(node)`")]
    pub fn is_foreign(&self, node: NodeId) -> bool {
        self.table().is_foreign(node)
    }

    /// Whether a member has told this secret.
    #[deprecated(note = "use `table().knows_secret(secret)`")]
    pub fn knows_secret(&self, secret: BusSecret) -> bool {
        self.table().knows_secret(secret)
    }

    /// Whether all replicas understand SETSLOT in the replication stream.
    #[deprecated(note = "use `table().replicas_accept_set_slot()`")]
    pub fn replicas_accept_set_slot(&self) -> bool {
        self.table().replicas_accept_set_slot()
    }

    /// All running migrations, and at most `over_max` finished ones.
    #[deprecated(note = "use `migrations().status(over_max)`")]
    pub fn slot_migration_status(&self, over_max: usize) -> Vec<JobStatus> {
        self.migrations().status(over_max)
    }

    /// The slots of all records of migrations.
    #[deprecated(note = "use `migrations().recorded_slots()`")]
    pub fn recorded_slots(&self) -> SlotSet {
        self.migrations().recorded_slots()
    }

    /// The slots whose requests are paused until their owner is known.
    #[deprecated(note = "use `migrations().paused_slots()`")]
    pub fn paused_slots(&self) -> SlotSet {
        self.migrations().paused_slots()
    }

    /// Whether requests for the slot are paused.
    #[deprecated(note = "use `migrations().is_slot_paused(slot)`")]
    pub fn is_slot_paused(&self, slot: Slot) -> bool {
        self.migrations().is_slot_paused(slot)
    }

    /// The id of the cluster, if this node is managed and belongs to one.
    #[deprecated(note = "use `membership().cluster_id()`")]
    pub fn cluster_id(&self) -> Option<ClusterId> {
        self.membership().cluster_id()
    }
}
