//! The checks of a scenario that need the server's own parsers. The caller supplies them, so that this crate compiles
//! beside the engine, and is not compiled again after an edit of the server.

use crate::measure_table::MeasureTable;

/// All that reading a scenario needs from the caller: the measures, and what the servers accept.
pub trait Rules: MeasureTable {
    /// Checks the text of a node's redis.conf.
    fn check_node_config(&self, node: &str, text: &str) -> Result<(), RefusedLine>;

    /// Checks the text of a sentinel.conf. The error is a message for the user.
    fn check_sentinel_config(&self, text: &str) -> Result<(), String>;

    /// Checks the `keep` of a `[[backup]]`. The error is a message for the user.
    fn check_retention(&self, keep: &str) -> Result<(), String>;

    /// Returns the names of the coverage probes, which `covers` may list.
    fn probe_names(&self) -> Vec<String>;
}

/// A line of redis.conf with which the server would not start.
pub struct RefusedLine {
    /// The line as written, with stars for passwords.
    pub line: String,
    /// Why the server refuses the line.
    pub message: String,
    /// A parameter with a similar name.
    pub suggestion: Option<&'static str>,
}
