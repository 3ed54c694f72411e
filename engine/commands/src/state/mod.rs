//! The parts of the server's state. None of them knows the engine that holds them, a handler, or the node.

pub mod acl;
pub(crate) mod buffers;
pub mod clients;
pub(crate) mod command_log;
pub(crate) mod command_renames;
pub(crate) mod eviction;
pub(crate) mod field_sets;
pub(crate) mod frontend;
pub(crate) mod hot_keys;
pub(crate) mod latency;
pub(crate) mod message;
pub mod node_status;
pub(crate) mod pending;
pub(crate) mod process_info;
pub(crate) mod publishing;
pub(crate) mod routing;
pub(crate) mod scripts;
pub mod session;
pub(crate) mod shared;
pub(crate) mod siblings;
pub mod slow_reads;
pub mod stats;
pub(crate) mod stopwatch;
pub(crate) mod subscriptions;
pub(crate) mod transaction_budget;
pub(crate) mod waiters;
