//! The file sentinel.conf. It holds the operator's settings and this sentinel's memory: its id, its votes, the epochs,
//! and the servers and sentinels that it has found.
//!
//! ```text
//! port 26379                                            general parameters, as in redis.conf: not read here
//! sentinel monitor <group> <host> <port> <quorum>       comes before the other lines of its group
//! sentinel down-after-milliseconds <group> <ms>         settings of a group (`settings`)
//! sentinel myid <40 hex digits>                         from here on written by the sentinel itself
//! sentinel current-epoch <epoch>
//! sentinel config-epoch <group> <epoch>                 of the failover that made this server the primary
//! sentinel leader-epoch <group> <epoch>                 of the last vote
//! sentinel known-replica <group> <host> <port>          `known-slave` until 5.0
//! sentinel known-sentinel <group> <host> <port> <id>
//! # known-dataset <group> <id>                          a comment, since Redis refuses unknown directives
//! # known-restore <group> <stamp>
//! ```
//!
//! `parse` reads it, `write` brings its lines up to date.

mod parse;
mod settings;
mod write;

use std::fmt;

use squall_base::Address;

pub(crate) use parse::{is_group_name, is_id};
pub(crate) use settings::{Globals, SetError, Settings};
pub(crate) use write::rewritten;

const KNOWN_DATASET: &str = "# known-dataset ";
const KNOWN_RESTORE: &str = "# known-restore ";

pub(crate) fn is_restore_stamp(text: &str) -> bool {
    text.len() == 8 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// A parsed file.
#[derive(Clone, Debug, Default)]
pub struct SentinelConfig {
    /// The text, for the parts that a rewrite keeps.
    pub(crate) text: Vec<u8>,
    pub(crate) my_id: Option<String>,
    pub(crate) epoch: u64,
    pub(crate) globals: Globals,
    pub(crate) groups: Vec<GroupConfig>,
}

#[derive(Clone, Debug)]
pub(crate) struct GroupConfig {
    pub name: String,
    pub primary: Address,
    pub settings: Settings,
    pub config_epoch: u64,
    pub vote_epoch: u64,
    pub dataset: Option<String>,
    pub restore_stamp: Option<String>,
    pub replicas: Vec<Address>,
    /// Ids and addresses.
    pub sentinels: Vec<(String, Address)>,
}

impl GroupConfig {
    /// A group that is monitored from now on.
    pub fn new(name: &str, primary: Address, quorum: u32) -> GroupConfig {
        GroupConfig {
            name: name.to_owned(),
            primary,
            settings: Settings::new(quorum),
            config_epoch: 0,
            vote_epoch: 0,
            dataset: None,
            restore_stamp: None,
            replicas: Vec::new(),
            sentinels: Vec::new(),
        }
    }
}

/// A line that is not understood.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConfigError {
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
