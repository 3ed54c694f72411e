//! The comparison with fixed seeds, a test that it can fail, a test of reported changes, and the conformance suite.

mod changes;
#[path = "../../../crates/node/common/mod.rs"]
mod common;
mod comparison;
mod conformance;
#[path = "../../../crates/commands/oracle/in_process.rs"]
#[allow(dead_code, clippy::disallowed_methods, reason = "only its node is used here")]
mod in_process;
#[path = "../../../crates/node/mesh/mod.rs"]
mod mesh;
mod recordings;
mod sites;
