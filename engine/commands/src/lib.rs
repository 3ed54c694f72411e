//! Redis commands: a table with one row per command, their handlers in one folder or file per family, and the
//! state that they act on.
//!
//! [`Dataset`] is the keys and all that acts on them, [`Engine`] the whole server: the dataset, configuration,
//! sessions, users, scripts and statistics. [`NodeControl`] is what commands request from the node: replication,
//! persistence, shutdown. [`Engine::dispatch`] executes one request: look-up, checks, handler, propagation,
//! statistics.
//!
//! No function here blocks or reads a clock. The node sets `engine.data.now` once per turn.
#![forbid(unsafe_code)]

pub mod access_clock;
pub mod acl;
pub mod administration;
pub mod arrays;
mod attachments;
pub mod bitmaps;
mod bless;
pub mod blocking;
mod client_id;
pub mod clients;
pub mod cluster;
pub mod command_info;
mod command_renames;
pub mod config;
pub mod connection;
pub mod context;
mod counts;
pub mod dataset;
mod disk_replies;
pub mod dispatch;
mod element_expiry;
pub mod engine;
pub mod error;
mod eviction;
mod expire_options;
#[doc(hidden)]
pub mod float;
mod functions;
pub mod generic;
pub mod geo;
pub mod group;
mod handler_call;
pub mod hash_import;
pub mod hashes;
pub mod hyperloglog;
pub mod json;
pub mod lists;
pub mod node_control;
pub mod node_status;
pub mod probabilistic;
mod process_info;
pub mod propagation;
pub mod pubsub;
mod registry;
pub mod scripts;
pub mod search;
pub mod session;
pub mod sets;
pub mod sites;
pub mod slow_reads;
pub mod sorted_sets;
pub mod stats;
mod stopwatch;
pub mod streams;
pub mod strings;
pub mod table;
pub mod time_series;
pub mod tracking;
pub mod transactions;
pub mod vector_sets;

pub use clients::{Client, Clients};
pub use config::{Config, ConfigError};
pub use context::{Context, Handler};
pub use dataset::{Change, DataContext, Dataset, JournalPosition, Role};
pub use disk_replies::{DiskReplies, Requester};
pub use dispatch::Dispatched;
pub use engine::Engine;
pub use error::{CommandError, CommandResult};
pub use node_control::{FailoverRequest, LogLevel, NodeControl, ProcessInfo, ShutdownOptions};
pub use propagation::Propagation;
pub use session::{BlockedOn, ClientId, ReplyMode, Session};
pub use table::{Command, Flag, KeySpec};

/// The version of Redis that this server reports. Clients decide by it which features they use.
pub const REDIS_VERSION: &str = "8.10.2";
/// The version of Squall.
pub const SQUALL_VERSION: &str = env!("CARGO_PKG_VERSION");
