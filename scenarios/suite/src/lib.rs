//! Turns an existing test suite into tests of crashes, retries and races. This crate is internal; its interface is
//! `squall test`.
//!
//! A failing test says little, since correct code also fails its tests under a fault. So the rules judge the data in
//! Redis after each *operation*, which is an outermost call from a test into the project's code.
//!
//! 1. `session` runs one test at a time in a simulated [`world`]. A plugin in the test runner (`plugins/`) reports the
//!    operations and their source lines, and a proxy in front of Redis makes a `recording` and injects a `fault`.
//! 2. `plan` finds the points of the recordings at which a fault can do harm, and keeps one for each source line.
//! 3. `rules` inject one fault for each point, and [`compare`] the data with that of runs without it.
//! 4. [`campaign`] spreads this work over several worlds, and accounts for each command that was not judged. [`report`]
//!    presents the [`outcome`].
//!
//! The test command runs in the simulator, or as an ordinary process in the [`direct`] mode.
//!
//! Only one real process runs. Where a plugin can repeat single calls of a paused test, those get the faults, and also play
//! the second client of a race and the process that crashes. Otherwise these two are replays of a recording.
#![forbid(unsafe_code)]

pub mod accepted;
pub mod campaign;
mod command;
pub mod compare;
pub mod data;
pub mod direct;
mod document;
mod fault;
pub mod finding;
pub mod mask;
pub mod outcome;
mod patterns;
mod plan;
mod recording;
pub mod report;
mod rules;
pub mod session;
pub mod world;
