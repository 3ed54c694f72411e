//! nodes.conf: this node's view of the cluster, in the format of Redis.
//!
//! ```text
//! <id> <host>:<port>@<bus port>[,<hostname>[,shard-id=<id>]...] <flags> <primary id or -> \
//!     <ping sent> <pong received> <config epoch> <connected|disconnected> [<slot>|<first>-<last>]...
//! vars currentEpoch <epoch> lastVoteEpoch <epoch>
//! ```
//!
//! Times are Unix milliseconds. This node's own line also has `[slot->-id]` for migrating and `[slot-<-id]`
//! for importing slots. A file without the `vars` line is incomplete.
//!
//! A replica's line has the epoch of its primary. This node's own line has zero instead while its dataset may have
//! writes that a failover has given up. Redis and Valkey read such a line like any other.
//!
//! CLUSTER NODES answers with the same lines, without the fields that only the file needs.

mod parse;
mod write;

use std::fmt;

pub use parse::parse;
pub use write::{file_text, member_line};

/// Why a nodes.conf is invalid.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NodesConfError {
    Empty,
    /// The `vars` line is missing.
    Truncated,
    NotText,
    /// The line's number, and its error.
    Line(usize, &'static str),
    NoMyself,
}

impl fmt::Display for NodesConfError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NodesConfError::Empty => f.write_str("the file is empty"),
            NodesConfError::Truncated => {
                f.write_str("the file was not written to its end: there is no `vars` line")
            }
            NodesConfError::NotText => f.write_str("the file is not text"),
            NodesConfError::Line(number, what) => write!(f, "line {number}: {what}"),
            NodesConfError::NoMyself => {
                f.write_str("no line, or more than one, is this node's own (`myself`)")
            }
        }
    }
}
