//! A shard's side of requests across shards. `squall-commit` has the protocol, and this folder runs its parts as commands.
//!
//! - `wire`: the messages on a proxy's link;
//! - `parts`: checks and runs a part, and answers other shards;
//! - `records`: the table in the replication stream and in snapshots.
//!
//! `admission/held_keys.rs` makes ordinary requests wait, and the node's proxy drives the rounds.

mod parts;
mod records;
pub mod wire;

pub use records::{record_command, record_in};
pub use squall_commit as protocol;
