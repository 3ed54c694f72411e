//! Runs a scenario, and measures what has happened in it. This crate is internal.
//!
//! It has the code that works for every event of a run, so the development build optimises it. What only prepares a run
//! or presents its result belongs in `squall-scenarios`, which that build leaves unoptimised.
//!
//! - [`run`]: runs a scenario in any testbed, and in a simulated world; [`nodes`]: what a run observes of the servers;
//! - [`programs`]: what the user's programs find around them; [`guests`]: real programs in a simulated world;
//! - `tls`: TLS between those programs and simulated servers;
//! - `backups`: backups and restores in a simulated world, and their check;
//! - [`measures`]: what a run means; [`excuses`]: what the checkers let pass;
//! - [`comparison`]: how a run compares with that of another server;
//! - [`rules`]: the measures and the checks of configurations with which a scenario is read.
#![deny(unsafe_code)]

mod backups;
pub mod comparison;
pub mod excuses;
pub mod guests;
pub mod measures;
pub mod nodes;
pub mod programs;
pub mod rules;
pub mod run;
mod tls;

/// A hunt runs thousands of worlds, each on a thread of its own. With the C library's allocator, fragmentation
/// triples the memory of the process within minutes; with this one it stays constant.
///
/// Every allocation passes through the crate that names the allocator, so it stands here and not in the unoptimised program.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;
