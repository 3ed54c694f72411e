//! Scenarios for Squall's servers. This crate is internal; its interface is the `squall` command.
//!
//! - [`catalog`], [`generate`]: built-in scenarios, and scenarios generated from a seed;
//! - [`import`]: a scenario from a compose file, a Procfile or a running server;
//! - [`play()`]: plays a scenario in a simulated world; [`real`]: with real server processes;
//! - [`report`]: how a run is reported;
//! - [`hunt`], [`shrink`], [`study`]: search for failures, reduce them, and run parameter studies;
//! - [`shards`]: the files through which several machines share a hunt or a study;
//! - [`sizing`]: sizes the backlog and the buffers of a measured system;
//! - [`planted`]: the bugs with which the scenarios themselves are tested.
//!
//! [`squall_scenario_format`] reads and writes scenario files, [`squall_runner`] runs and measures them, and
//! [`squall_analysis`] judges the traffic of programs.
//!
//! The development build leaves this crate unoptimised, so code that works for every event of a run belongs in
//! [`squall_runner`].
#![forbid(unsafe_code)]

pub mod catalog;
pub mod generate;
pub mod hunt;
pub mod import;
pub mod planted;
mod play;
pub mod real;
pub mod report;
pub mod shards;
pub mod shrink;
pub mod sizing;
pub mod study;

pub use play::play;
pub use report::seed_figures::SeedFigures;
pub use report::signature::Signature;
pub use report::{Failure, NothingTested, Report, WallTime};
pub use squall_guest::{Halt, HaltKind};
pub use squall_runner::measures::harm::Harm;
pub use squall_runner::measures::{MEASURES, Measures};
pub use squall_runner::rules::SquallRules;
pub use squall_runner::run::detail::Detail;
pub use squall_runner::run::replay::{ReplayCheck, Replayed};
pub use squall_runner::run::simulation::RunOptions;
pub use squall_scenario_format::amount::{Amount, Unit};
pub use squall_scenario_format::file::Scenario;
pub use squall_scenario_format::scenario_error::ScenarioError;
