//! The file sentinel.conf. It holds the operator's settings and this sentinel's memory: its id, its votes, the epochs,
//! and the servers and sentinels that it has found.
//!
//! ```text
//! port 26379                                            general parameters, as in redis.conf: not read here
//! sentinel monitor <name> <host> <port> <quorum>        comes before the other lines of its replica set
//! sentinel down-after-milliseconds <name> <ms>          settings of a replica set (`settings`)
//! sentinel myid <40 hex digits>                         from here on written by the sentinel itself
//! sentinel current-epoch <epoch>
//! sentinel config-epoch <name> <epoch>                  of the failover that made this server the primary
//! sentinel leader-epoch <name> <epoch>                  of the last vote
//! sentinel known-replica <name> <host> <port>           `known-slave` until 5.0
//! sentinel known-sentinel <name> <host> <port> <id>
//! # stale-replica <name> <host:port>                    a comment, since Redis refuses unknown directives
//! # keeps-no-files <name> <host:port>                   a server without persistence
//! ```
//!
//! Files that `include` names may hold settings, such as passwords, but nothing that the sentinel rewrites.
//!
//! `parse` reads it, `write` brings its lines up to date.

mod parse;
mod settings;
mod write;

use std::fmt;

use squall_base::Address;

pub(crate) use parse::{is_id, is_replica_set_name};
pub(crate) use settings::{Globals, SetError, Settings};
pub(crate) use write::rewritten;

const STALE_REPLICA: &str = "# stale-replica ";
const KEEPS_NO_FILES: &str = "# keeps-no-files ";
/// The form in which 0.5.0 notes a stale former primary.
const REPLACED_PRIMARY: &str = "# replaced-primary ";
/// The comments that a rewrite replaces. Only files of 0.5.0 have the last three.
const NOTES: [&str; 5] =
    [STALE_REPLICA, KEEPS_NO_FILES, REPLACED_PRIMARY, "# known-dataset ", "# known-restore "];

/// A parsed file.
#[derive(Clone, Debug, Default)]
pub struct SentinelConfig {
    /// The text, for the parts that a rewrite keeps.
    pub(crate) text: Vec<u8>,
    /// The words after `sentinel` in the lines of included files.
    pub(crate) included: Vec<Vec<String>>,
    pub(crate) my_id: Option<String>,
    pub(crate) epoch: u64,
    pub(crate) globals: Globals,
    pub(crate) replica_sets: Vec<ReplicaSetConfig>,
}

#[derive(Clone, Debug)]
pub(crate) struct ReplicaSetConfig {
    pub name: String,
    pub primary: Address,
    pub settings: Settings,
    pub config_epoch: u64,
    pub vote_epoch: u64,
    pub stale_replicas: Vec<Address>,
    pub servers_without_files: Vec<Address>,
    pub replicas: Vec<Address>,
    /// Ids and addresses.
    pub sentinels: Vec<(String, Address)>,
}

impl ReplicaSetConfig {
    /// A replica set that is monitored from now on.
    pub fn new(name: &str, primary: Address, quorum: u32) -> ReplicaSetConfig {
        ReplicaSetConfig {
            name: name.to_owned(),
            primary,
            settings: Settings::new(quorum),
            config_epoch: 0,
            vote_epoch: 0,
            stale_replicas: Vec::new(),
            servers_without_files: Vec::new(),
            replicas: Vec::new(),
            sentinels: Vec::new(),
        }
    }
}

/// A line that is not understood.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConfigError {
    /// The included file that has the line, or `None` for sentinel.conf itself.
    pub file: Option<String>,
    pub line_number: usize,
    pub line: String,
    pub message: String,
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: '{}': {}", self.line_number, self.line, self.message)
    }
}

impl std::error::Error for ConfigError {}

/// Whether a line of the file is read here, and not as a general parameter.
pub fn is_sentinel_line(line: &[u8]) -> bool {
    let line = line.trim_ascii_start();
    let word = line.split(u8::is_ascii_whitespace).next().unwrap_or_default();
    word.eq_ignore_ascii_case(b"sentinel")
}
