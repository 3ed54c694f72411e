//! Redis Cluster as one deterministic state machine ([`Cluster`]). Its input is the time and the bytes of the
//! cluster bus, and its output is messages and decisions ([`Event`]). It knows nothing of keys, and of
//! replication only what [`ReplicationInfo`] says. The behaviour is that of Redis Cluster as documented, and
//! as observed of redis-server 7.0.
//!
//! # Terms
//!
//! - Each key belongs to one of 16,384 **slots**. A **shard** is a **primary**, which owns slots, and its
//!   **replicas**.
//! - The **bus** is the connections between nodes. Each message begins with a **header**, in which the sender
//!   describes itself. **Gossip** is what a ping or its answer says about other nodes.
//! - The **table** ([`Members`]) is what this node knows of all nodes. **nodes.conf** is the file that keeps
//!   it.
//! - An **epoch** is a number that orders changes. The **current epoch** is the highest one that a node has
//!   seen. A primary's **configuration epoch** is the one under which it last got slots.
//! - A **claim** is the slots in a primary's header, with its configuration epoch. Of two claims for a slot,
//!   the one with the higher epoch wins.
//! - A **voter** is a primary that owns slots. A **majority** is always one of the voters.
//! - A node is **suspected** (PFAIL) by a node that gets no answer from it, and **failed** (FAIL) once a
//!   majority suspects it. It has **vanished** if another node answers at its address, as after the loss of
//!   its disk.
//! - A slot is **open** while an operator moves it key by key with CLUSTER SETSLOT.
//! - A **tick** is the periodic work, every 100 ms. The **node timeout** is `cluster-node-timeout`.
//!
//! Three things go beyond Redis. A shard may be a **group**, which elects its primary itself (`shard_group`).
//! A **managed** cluster founds, grows and repairs itself, directed by one node, the **manager**
//! (`management`). A large managed cluster is a **partial mesh**, whose nodes open links only when they need
//! them (`partial_mesh`).
//!
//! # The normal course
//!
//! 1. A node joins by a MEET, and gossip makes it known to all others (`gossip`, `links`).
//! 2. Nodes ping each other. From the claims in the headers, each learns who owns which slot (`slots`).
//! 3. When a primary stops answering, the voters suspect it. With a majority of reports it has failed
//!    (`failure`), and `cluster_state` says that its slots are not served (`availability`).
//! 4. Its best replica asks the voters for their votes in a new epoch. With a majority it becomes the
//!    primary, and claims the slots under that epoch (`election`).
//! 5. The former primary returns, sees the higher claim, and becomes a replica of its successor.
//!
//! Slots also move between shards, key by key (`slots`) or as a whole (`slot_migration`). `admin` and
//! `status` serve the CLUSTER commands. `wire` is the format of the bus, and `nodes_conf` that of the file.
//!
//! # Invariants
//!
//! `invariants` has the checks.
//!
//! - **One owner per slot.** A claim counts with its epoch, is accepted from primaries only, and never from a
//!   message older than the latest one of its sender.
//! - **One vote per epoch**, on disk before it is sent. An epoch, a role and a slot are on disk before they
//!   are claimed (`durability`).
//! - **Replicas follow primaries only**, never a replica or themselves.
//! - **Membership is closed.** A node joins by a MEET, an operator's or its own at a seed, or because members
//!   name it. Where there is a password, it has to prove that first (`login`).
//!
//! In the comments, A, B and C are primaries, and A1 and A2 are replicas of A. Numbered events show what
//! would happen *without* the rule beside which they stand.
//!
//! # Calling contract
//!
//! After any call, poll events until there are none. Then wait for input, or until `poll_timeout`.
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
mod login;
mod management;
mod member;
mod members;
mod nodes_conf;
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
pub use login::{BUS_PASSWORDS_MAX, BusPasswords, Standing};
pub use management::{GroupChoice, GroupFacts, ManagementOptions, ManagementOrder, Membership, ServerFacts};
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
