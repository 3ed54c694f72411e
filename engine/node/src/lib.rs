//! The whole server as one deterministic state machine. [`Node`] does no I/O, reads no clock and never waits,
//! so the same code runs in production and in the simulator.
//!
//! # Terms
//!
//! - The **driver** is the caller of [`Node`]. It owns the sockets, the files and the clocks.
//! - An **effect** ([`Effect`]) is an operation that the node asks of the driver, such as a write to a file.
//! - The **engine** ([`Engine`](squall_commands::Engine)) holds the dataset and the sessions, and executes
//!   commands. The **subsystems** are the rest of the node: replication, persistence, the cluster and so on.
//! - A **client** is an accepted connection that sends requests. Replicas connect to their primary as
//!   clients. A **link** ([`LinkId`]) is any other connection, such as a replica's own end of that
//!   connection.
//! - A **turn** is one call with one input, together with the follow-up work that the input causes.
//! - The **stream** is the replication stream, and an **offset** counts its bytes. In names, **log** mostly
//!   stands for the append-only file.
//! - A **flush** passes the latest writes to the stream and to the append-only file. It is not an fsync.
//! - The **reply gate** holds a reply back until the data that the reply shows is safe.
//! - To **wake** a client or a link is to tell the driver that there is output, or that input is welcome
//!   again.
//! - A **job** is long work, such as a snapshot. It runs in short **slices**, with requests between them.
//!
//! `docs/architecture.md` has the glossary of the whole project, which includes groups and sites.
//!
//! # The normal course
//!
//! 1. A new node loads its users and certificates, asks the driver to listen, and loads its dataset.
//! 2. The driver passes a client's bytes to [`Node::client_data`], and the engine executes the requests.
//! 3. The node flushes their writes. With an append-only file, it asks for a disk write, and the replies wait
//!    at the reply gate.
//! 4. The driver reports [`Node::disk_done`]. The gate releases the replies, in a group only once the writes
//!    are committed too, and the driver sends them straight from the node's buffers.
//! 5. Between inputs, [`Node::timeout`] fires the timers that are due and runs one slice of one job.
//! 6. A shutdown lets the replicas catch up, saves the data, and ends with [`Effect::Exit`].
//!
//! # Calling contract
//!
//! After any call, poll effects until there are none, then wait for input or for `poll_timeout`. For a client
//! that is woken, take its output, then call `client_data` again with the input that the driver still holds.
//!
//! # Modules
//!
//! - `node` runs a turn and coordinates the subsystems. `effect` defines what they can ask of the driver.
//! - `replication` connects the engine to the protocols of `squall-replication`.
//! - `persistence` loads the data at the start, and writes snapshots and the append-only file.
//! - `snapshot` and `key_copy` serve copies of the whole dataset and of single keys. `slice` sizes long work.
//! - `cluster`, `group` and `site` hold this node's state in those protocols. `participation` tracks whether
//!   the first two have started.
//! - `shards` and `resharding` serve a process that divides its data among several nodes.
//! - `listeners`, `tls` and `admission` decide where and how clients connect, and which are refused.
//! - `input` and `prefetch` prepare requests for execution. `reply_gate` and `links` deal with pending
//!   output.
//! - `peers` is the client for other servers, which `migrate` uses for MIGRATE.
//! - `proxy` serves `proxy-port`, and forwards requests and queries to other shards.
//! - `atomic_file` replaces small files safely, for `acl_file`, `config_rewrite` and `state_file` among
//!   others.
//! - [`metrics`] serves `metrics-port`. `facts`, `memory_usage` and `probes` inform tests and the simulator.
#![forbid(unsafe_code)]

mod acl_file;
mod admission;
mod atomic_file;
mod cluster;
mod config_rewrite;
mod effect;
mod facts;
mod group;
mod input;
mod key_copy;
mod links;
mod listeners;
mod memory_usage;
pub mod metrics;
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

pub use squall_base::{FileIdentity, work};
pub use squall_commands::config::{self, Config};
pub use squall_commands::cross_shard::wire::SETTLE_OPTION;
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
pub use facts::{AttemptId, Cause, Fact, RoleName, Round, Step};
pub use listeners::requests as listen_requests;
pub use memory_usage::MemoryUsage;
pub use node::busy::{Audience, SignOfLife};
pub use node::invariants::Observed;
pub use node::previews::Preview;
pub use node::{Exchange, Lingering, Node, NodeOptions, Restart};
pub use persistence::NOT_LOADED_PREFIX;
pub use persistence::check;
pub use probes::{Probe, Probes};
pub use replication::ReplicationStatus;
pub use replication::decisions_file;
pub use shards::ShardSignal;
pub use site::LOST_VALUES_FILE;
pub use squall_commands::rounds::{Borrower, Loan, Repayment};
pub use squall_lineage::rank_of_history;
