//! The tests of `squall test` that run the command. Cargo gives a program only to the tests of its own package, so this
//! module is compiled as a part of `scenarios/tests/suite`.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![allow(clippy::disallowed_methods, reason = "suites are real processes with real files")]

mod node_runners;
mod python_races;
mod slight_harms;
mod suite_verdicts;
pub(crate) mod test_suites;
