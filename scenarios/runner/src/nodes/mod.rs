//! What the testbed knows of the nodes: their state, roles and offsets, and whether they agree.

pub mod binary;
pub mod busy_log;
pub(crate) mod contents;
pub mod convergence;
pub(crate) mod cpu;
pub(crate) mod dataset_log;
pub(crate) mod direct_inspector;
pub(crate) mod exits;
pub(crate) mod final_state;
pub mod health_log;
pub mod invariants;
pub(crate) mod loss_log;
pub mod node_client;
pub mod node_state;
pub mod offset_log;
pub(crate) mod offset_probe;
pub mod poller;
pub(crate) mod recovery_watch;
pub mod roles;
pub mod sampler;
pub(crate) mod server_disk;
pub(crate) mod shard_log;
pub(crate) mod site_state;
pub(crate) mod sites;
pub(crate) mod state_history;
pub(crate) mod view_reader;
