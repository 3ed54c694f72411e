//! The comparison with fixed seeds, a test that it can fail, and a test of reported changes.

mod changes;
mod comparison;
#[path = "../../../engine/commands/tests/suite/oracle/in_process.rs"]
#[allow(dead_code, clippy::disallowed_methods, reason = "only its node is used here")]
mod in_process;
mod recordings;
mod sites;
