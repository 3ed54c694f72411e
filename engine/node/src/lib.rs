//! The whole server as one deterministic state machine. [`Node`] never waits. Input arrives through its `client_*`,
//! `link_*` and `disk_done` methods, and the time as an argument. What is to be done outside leaves as [`Effect`]s, and
//! as output that the driver sends straight from the node's buffers.
//!
//! `node` orders a turn. Commands run in `squall-commands`' [`Engine`](squall_commands::Engine). Each of the other
//! folders and files is one subsystem:
//! - `replication`: between the engine and the protocols of `squall-replication`;
//! - `persistence`: loading at start, snapshots, the append-only file;
//! - `slice`: the size of long work; `snapshot`, `key_copy`: the dataset and single keys, for a file or another server;
//! - `cluster`: this node's part in a cluster; `group`: its part in a group that elects its primary;
//! - `site`: the primary of a site among the other sites;
//! - `resharding`: the data of a server, divided among another number of shards;
//! - `participation`: when these parts begin;
//! - `admission`: which connections are accepted; `listeners`: addresses to listen on; `tls`: certificates;
//! - `reply_gate`: replies that wait for the disk or for the group; `links`: what waits to be sent to other servers;
//! - `peers`: the client for other servers; `migrate`: its use by MIGRATE;
//! - `proxy`: `proxy-port`, and the links over which requests and queries reach other shards;
//! - `acl_file`: the file of users; `config_rewrite`: CONFIG REWRITE; `atomic_file`: small files, replaced as a whole;
//!   `state_file`: what a protocol keeps on the disk;
//! - `metrics`: the page for Prometheus; `memory_usage`, `probes`: what tests and the simulator observe;
//! - `prefetch`: keys of a pipeline, read ahead.
//!
//! The calling contract: after any call, poll effects until there are none, then wait for input or for
//! `poll_timeout`. For a client that is woken, take its output, then call `client_data` again with the input that the
//! driver still holds.
#![forbid(unsafe_code)]

mod acl_file;
mod admission;
mod atomic_file;
mod cluster;
mod config_rewrite;
mod effect;
mod group;
mod input;
mod key_copy;
mod links;
mod listeners;
mod memory_usage;
mod metrics;
mod migrate;
mod node;
mod participation;
mod peers;
mod persistence;
mod prefetch;
mod probes;
mod proxy;
mod replication;
mod reply_gate;
pub mod resharding;
mod shards;
mod site;
mod slice;
mod snapshot;
mod state_file;
mod tls;

pub use squall_commands::config::{self, Config};
pub use squall_commands::node_control::{LogLevel, ProcessInfo};
pub use squall_commands::slow_reads::{FinishedRead, SlowRead};
pub use squall_commands::{CONFIG_READER, REDIS_VERSION, SQUALL_VERSION};
pub use squall_commands::{ClientId, DefragProgress};
pub use squall_resp::{Output, OutputBatch, OutputPosition, long_input};
pub use squall_store::{Defrag, SizeClasses};

pub use acl_file::check_users;
pub use effect::{
    DiskDone, DiskError, DiskOp, DiskOwner, DiskQueue, DiskRequest, DiskResult, DiskTicket, Effect, FileId,
    LinkId, ListenAddress, ListenFor, ListenRequest, OpenFor,
};
pub use listeners::requests as listen_requests;
pub use memory_usage::MemoryUsage;
pub use node::invariants::Observed;
pub use node::previews::Preview;
pub use node::{Exchange, Lingering, Node, NodeOptions, Restart};
pub use persistence::check;
pub use probes::{Probe, Probes};
pub use replication::ReplicationStatus;
pub use shards::ShardSignal;
pub use site::LOST_VALUES_FILE;
