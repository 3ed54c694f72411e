//! Scenarios for Squall's servers. This crate is internal; its interface is the `squall` command.
//!
//! - [`format`]: scenario files; [`catalog`], [`generate`]: built-in scenarios, and scenarios generated from a seed;
//! - [`import`]: a scenario from a compose file or a Procfile; `load`: HTTP requests for its programs;
//! - [`run`]: runs a scenario in a simulated world; [`real`]: with real server processes; [`nodes`]: what both observe;
//! - [`programs`]: what the user's programs find around them; `guests`: real programs in a simulated world;
//! - `backups`: backups and restores in a simulated world, and their check;
//! - [`suite_world`]: the world in which `squall test` runs a test suite;
//! - `tls`: TLS between those programs and simulated servers;
//! - [`traffic`]: what those programs send and receive; `anomalies`: what the checkers find in it;
//! - [`measures`], [`report`]: what a run means, and how it is reported; [`excuses`]: what the checkers let pass;
//! - [`hunt`], [`shrink`], [`study`]: search for failures, reduce them, and run parameter studies.
#![forbid(unsafe_code)]

mod anomalies;
mod backups;
pub mod catalog;
pub mod excuses;
pub mod format;
pub mod generate;
mod guests;
pub mod hunt;
pub mod import;
mod load;
pub mod measures;
pub mod nodes;
pub mod planted;
pub mod programs;
pub mod real;
pub mod report;
pub mod run;
pub mod shrink;
pub mod study;
pub mod suite_world;
mod tls;
pub mod traffic;

pub use format::file::Scenario;
pub use format::scenario_error::ScenarioError;
pub use measures::amount::{Amount, Unit};
pub use measures::harm::Harm;
pub use measures::{MEASURES, Measures};
pub use report::seed_figures::SeedFigures;
pub use report::{Detail, Failure, NothingTested, Report, WallTime};
pub use run::play::{RunOptions, play};
pub use run::replay::{ReplayCheck, Replayed};
pub use squall_guest::{Halt, HaltKind};
