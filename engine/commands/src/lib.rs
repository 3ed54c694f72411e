//! The server's commands: the table of all of them, the dispatcher, and the families that need more than the keys. Commands
//! on keys alone are in `squall-core-commands` and `squall-module-commands`.
//!
//! [`Dataset`] is the keys and all that acts on them, [`Engine`] the whole server: the dataset, configuration,
//! sessions, users, scripts and statistics. [`NodeControl`] is what commands request from the node: replication,
//! persistence, shutdown. [`Engine::dispatch`] executes one request: look-up, admission, handler, propagation,
//! statistics.
//!
//! No function here blocks or reads a clock. The node sets `engine.data.now` once per turn.
#![forbid(unsafe_code)]

pub mod acl;
pub mod administration;
mod admission;
mod attachments;
mod bless;
pub mod clients;
pub mod cluster;
pub mod command_info;
mod command_renames;
pub mod connection;
pub mod context;
pub mod dispatch;
pub mod engine;
mod eviction;
mod functions;
pub mod generic;
pub mod group;
mod growth;
mod handler_call;
pub mod hash_import;
pub mod memcached;
mod memory;
pub mod node_control;
pub mod node_status;
mod pending;
mod process_info;
pub mod proxy;
pub mod pubsub;
mod registry;
mod request;
pub mod scripts;
pub mod search;
pub mod session;
pub mod shared;
pub mod sites;
pub mod slow_reads;
pub mod stats;
mod stopwatch;
pub mod table;
pub mod tasks;
mod time_series;
pub mod tracking;
pub mod transactions;
mod unblock;
mod waiters;

pub use clients::{Client, Clients};
pub use context::{Context, Handler};
pub use dispatch::Dispatched;
pub use engine::Engine;
pub use growth::Arrival;
pub use memory::DefragProgress;
pub use node_control::{FailoverRequest, LogLevel, NodeControl, ProcessInfo, ShutdownOptions};
pub use pending::{PendingReplies, ReplyTicket};
pub use registry::CONFIG_READER;
pub use session::{BlockedOn, ClientId, ReplyMode, Session, Via};
pub use squall_config::{self as config, Config, ConfigError};
pub use squall_dataset::{
    Change, CommandError, CommandResult, DataContext, Dataset, Hold, JournalPosition, Role, Writer,
    access_clock,
};
pub use table::{Command, Flag, KeySpec};
pub use waiters::Waiters;

/// The version of Redis that this server reports. Clients decide by it which features they use.
pub const REDIS_VERSION: &str = "8.10.2";
/// The version of Squall.
pub const SQUALL_VERSION: &str = env!("CARGO_PKG_VERSION");
