//! Simulates whole clusters at the level of messages: one event queue, no sockets, no bytes in flight, no keys.
//! Each machine runs `squall_cluster::Cluster`, as servers do. Its messages arrive whole, in order and after a
//! latency, unless a machine or a path has failed. That suffices for gossip, elections and epochs, and is cheap
//! enough for a thousand nodes or thousands of seeds. Everything follows from the seed.
//!
//! This crate is internal: it serves Squall's own tests and studies.
//!
//! - `world`: time and the event queue;
//! - `machine`: a process and its disk: start, kill, pause, loss of power;
//! - `network`: connections, latencies and partitions;
//! - `bootstrap`: clusters formed by commands or started from nodes.conf files; `managed`: those that run
//!   themselves;
//! - `slot_migration`: atomic slot migrations, and the writes to the migrated slots;
//! - `invariants`: convergence and what must always hold; `transcript`: messages as text;
//! - `gossip_cost`: the traffic of gossip, failover times and needless failovers.
#![forbid(unsafe_code)]

mod bootstrap;
pub mod gossip_cost;
mod invariants;
mod machine;
mod managed;
mod network;
mod slot_migration;
mod transcript;
mod world;

pub use bootstrap::shard_slots;
pub use invariants::slot_owners;
pub use machine::Machine;
pub use slot_migration::{SlotData, write_counts};
pub use world::{MS, Settings, World};
