//! Runs a scenario in any testbed: starts its machines, plays its orders, and records what happens.

pub mod bootstrap;
pub mod breakpoint;
pub(crate) mod cancellation;
pub mod cause;
mod command_trigger;
mod config_file;
mod decision_review;
pub mod detail;
pub mod inspection;
mod machine_room;
pub mod operator;
pub mod processes;
pub mod program;
pub mod rehearsal;
pub mod replay;
pub(crate) mod reshard;
pub mod run_record;
pub mod runner;
pub mod seeds;
pub(crate) mod sentinel_process;
pub mod simulation;
mod site_review;
pub(crate) mod start_order;
pub mod trace_clock;
pub mod worker_pool;
