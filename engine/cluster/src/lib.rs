//! Redis Cluster as one deterministic state machine ([`Cluster`]). Its input is the time and the bytes of the
//! cluster bus; its output is messages and decisions ([`Event`]). It knows nothing of keys, and of replication only
//! what [`ReplicationInfo`] says.
//!
//! - `cluster`: the state machine and its calls; `event`: its output;
//! - `identity`, `member`, `members`: ids; what is known of one node; the table of all nodes; `summary`: its
//!   counts and indexes;
//! - `slots`: sets and owners of hash slots, the rules for claims, SETSLOT;
//! - `wire`: format of the bus messages; `links`: the bus connections; `gossip`: which node is sent what;
//! - `failure`: PFAIL and FAIL; `availability`: `cluster_state`; `introduction`: whether the others know this node;
//! - `election`: votes, automatic and manual failover; `replica_migration`: replicas that move to orphaned
//!   primaries;
//! - `shard_group`: shards whose nodes elect their primary among themselves;
//! - `management`: a cluster that founds, grows and repairs itself; `partial_mesh`: what differs when it is large;
//! - `durability`: what must be on disk before it is announced; `nodes_conf`: the file nodes.conf;
//! - `slot_migration`: atomic migration of whole slots (CLUSTER MIGRATESLOTS);
//! - `admin`: orders of operators; `status`: answers to CLUSTER INFO, NODES and the like; `probes`: rare events that
//!   test runs should reach;
//! - `old_names`: methods of release 0.1.0 that now belong to the parts of a cluster.
//!
//! How to call it: after any call, poll events until there are none, then wait for input, or until
//! `poll_timeout`. The behaviour is that of Redis Cluster as documented, and as observed of redis-server 7.0.
//!
//! Invariants, of which `invariants` has the checks:
//! - **One owner per slot**: a claim counts with its epoch, is accepted from primaries only, and never from a
//!   message older than the latest one of its sender.
//! - **One vote per epoch**, on disk before it is sent. An epoch, a role and a slot are on disk before they
//!   are claimed.
//! - **Replicas follow primaries only**, never a replica or themselves.
//! - **Membership is closed**: a node joins by a MEET, an operator's or its own at a seed, or because members name it.
#![forbid(unsafe_code)]

mod admin;
mod announced;
mod availability;
mod cluster;
mod durability;
mod election;
mod event;
mod failure;
mod gossip;
mod identity;
mod introduction;
mod invariants;
mod links;
mod management;
mod member;
mod members;
mod nodes_conf;
mod old_names;
mod options;
mod partial_mesh;
mod probes;
mod replica_migration;
mod shard_group;
mod slot_migration;
pub mod slots;
mod status;
mod summary;
pub mod wire;

pub use admin::OrderResult;
pub use announced::Announced;
pub use cluster::Cluster;
pub use election::FailoverKind;
pub use event::{BusLink, Event, ReplicationInfo};
pub use identity::{BusSecret, ClusterId, Epoch, JobId, NodeId, ShardId};
pub use invariants::Observed;
pub use links::{CloseReason, Direction, Link};
pub use management::{GroupFacts, ManagementOptions, ManagementOrder, Membership, ServerFacts};
pub use member::{Health, JoinState, Member};
pub use members::Members;
pub use nodes_conf::NodesConfError;
pub use options::Options;
pub use partial_mesh::needs_partial_mesh;
pub use probes::{ClusterProbe, ClusterProbes};
pub use shard_group::ShardGroup;
pub use slot_migration::{
    JobState, JobStatus, MigrationLink, MigrationMessage, MigrationOrder, MigrationProtocol, MigrationRecord,
    Operation, RecordKind, SlotMigrations, parse_slots,
};
pub use slots::{SetSlot, Slot, SlotSet};
pub use squall_base::Address;
pub use status::ClusterInfo;
