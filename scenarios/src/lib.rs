//! Scenarios for Squall's servers. This crate is internal; its interface is the `squall` command.
//!
//! - [`catalog`], [`generate`]: built-in scenarios, and scenarios generated from a seed;
//! - `rules`: the measures and the checks of configurations with which a scenario is read;
//! - [`import`]: a scenario from a compose file or a Procfile; `load`: HTTP requests for its programs;
//! - [`run`]: runs a scenario in a simulated world; [`real`]: with real server processes; [`nodes`]: what both observe;
//! - [`programs`]: what the user's programs find around them; `guests`: real programs in a simulated world;
//! - `backups`: backups and restores in a simulated world, and their check;
//! - [`suite_world`]: the world in which `squall test` runs a test suite;
//! - `tls`: TLS between those programs and simulated servers;
//! - [`measures`], [`report`]: what a run means, and how it is reported; [`excuses`]: what the checkers let pass;
//! - [`hunt`], [`shrink`], [`study`]: search for failures, reduce them, and run parameter studies.
//!
//! [`squall_scenario_format`] reads and writes scenario files, and [`squall_analysis`] judges the traffic of programs.
#![forbid(unsafe_code)]

mod backups;
pub mod catalog;
pub mod excuses;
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
mod rules;
pub mod run;
pub mod shrink;
pub mod study;
pub mod suite_world;
mod tls;

pub use measures::harm::Harm;
pub use measures::{MEASURES, Measures};
pub use report::seed_figures::SeedFigures;
pub use report::{Detail, Failure, NothingTested, Report, WallTime};
pub use rules::SquallRules;
pub use run::play::{RunOptions, play};
pub use run::replay::{ReplayCheck, Replayed};
pub use squall_guest::{Halt, HaltKind};
pub use squall_scenario_format::amount::{Amount, Unit};
pub use squall_scenario_format::file::Scenario;
pub use squall_scenario_format::scenario_error::ScenarioError;
