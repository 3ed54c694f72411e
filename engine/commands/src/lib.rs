//! The server's commands: the table of all of them, the dispatcher, and the families that need more than the keys. Commands
//! on keys alone are in `squall-core-commands` and `squall-module-commands`.
//!
//! [`Dataset`] is the keys and all that acts on them, [`Engine`] the whole server: the dataset, configuration,
//! sessions, users, scripts and statistics. [`NodeControl`] is what commands request from the node: replication,
//! persistence, shutdown. [`Engine::dispatch`] executes one request: look-up, admission, handler, propagation,
//! statistics.
//!
//! The modules form layers, and each imports only from those before it:
//!
//! 1. `table`, which describes commands, and `state`, the parts of the server;
//! 2. `engine`, `context`, `node_control` and `tasks`. They need each other: the engine holds handlers and tasks, and
//!    these take the engine;
//! 3. `admission` and `dispatch`;
//! 4. the families of commands, and `registry`, which collects them.
//!
//! No function here blocks or reads a clock. The node sets `engine.data.now` once per turn.
#![forbid(unsafe_code)]

pub mod acl;
pub mod administration;
mod admission;
mod attachments;
mod bless;
mod client_info;
pub mod cluster;
pub mod command_info;
mod config_change;
pub mod connection;
pub mod context;
pub mod cross_shard;
mod databases;
pub mod dispatch;
pub mod engine;
mod eviction;
mod functions;
pub mod generic;
pub mod group;
mod growth;
pub mod hash_import;
pub mod memcached;
mod memory;
mod modules;
mod monitor;
pub mod node_control;
pub mod proxy;
pub mod pubsub;
pub mod readers;
mod registry;
pub mod release;
mod request;
pub mod rounds;
pub mod scripts;
pub mod search;
pub mod shards;
pub mod shared;
pub mod sites;
mod state;
pub mod table;
pub mod tasks;
mod time_series;
pub mod tracking;
pub mod transactions;
mod unblock;

pub use admission::TOO_MANY_CLIENTS;
pub use attachments::check_libraries;
pub use context::{Command, Context};
pub use dispatch::Dispatched;
pub use engine::Engine;
pub use growth::Arrival;
pub use node_control::{FailoverRequest, NodeControl, ShutdownOptions};
pub use registry::CONFIG_READER;
pub use request::database_selected_by;
pub use squall_config::{self as config, Config, ConfigError, LogLevel};
pub use squall_dataset::budgets::request_bytes_max;
pub use squall_dataset::propagation::Subject;
pub use squall_dataset::{
    Change, ClientId, CommandError, CommandResult, DataContext, Dataset, Hold, JournalPosition, Role, Writer,
    access_clock, facts,
};
pub use state::client::Client;
pub use state::clients::Clients;
pub use state::frontend::Frontend;
pub use state::pending::{PendingReplies, ReplyTicket};
pub use state::process_info::ProcessInfo;
pub use state::reply_segments::ReplySegments;
pub use state::session::{BlockedOn, ReplyMode, RoundStage, Session};
pub use state::stats::DefragProgress;
pub use state::trouble::{Impact, Trouble};
pub use state::waiters::Waiters;
pub use state::{clients, node_status, session, slow_reads, stats};
pub use table::{Flag, Handler, KeySpec};

/// The version of Redis that this server reports. Clients decide by it which features they use.
pub const REDIS_VERSION: &str = "8.10.2";
/// The version of Squall.
pub const SQUALL_VERSION: &str = env!("CARGO_PKG_VERSION");
