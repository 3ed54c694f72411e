//! `compatible`: the settings with which Squall's servers do what a release of Redis or Valkey does, where they would do better.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Whose timing and behaviour the servers have.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, JsonSchema, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Compatible {
    /// Squall's own.
    #[default]
    Squall,
    /// Those of Redis 8.10 and its Sentinel. `redis-8.10` means the same.
    #[serde(alias = "redis-8.10")]
    Redis,
    /// Those of Valkey 9.1 and its Sentinel. `valkey-9.1` means the same.
    #[serde(alias = "valkey-9.1")]
    Valkey,
}

/// A release of Redis or Valkey, written as `redis-7.2`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(try_from = "String", into = "String")]
pub struct Release {
    /// The imitation that comes closest.
    pub(crate) imitation: Compatible,
    major: u16,
    minor: u16,
}

impl Release {
    /// Says that this is not the imitated release, unless it is.
    pub fn caveat(self) -> Option<String> {
        let imitated = self.imitation.release().filter(|imitated| *imitated != self.to_string())?;
        Some(format!("{self} was never compared with the simulated servers, which imitate {imitated}"))
    }

    pub fn is_redis_since(self, major: u16, minor: u16) -> bool {
        self.imitation == Compatible::Redis && (self.major, self.minor) >= (major, minor)
    }

    /// Whether this is Redis 6 or older. That has no diskless syncs by default, and copies what a replica has missed from the
    /// backlog into the replica's buffer, whose limit it does not raise.
    pub fn is_before_redis_7(self) -> bool {
        self.imitation == Compatible::Redis && self.major < 7
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let product = if self.imitation == Compatible::Valkey { "Valkey" } else { "Redis" };
        write!(f, "{product} {}.{}", self.major, self.minor)
    }
}

impl TryFrom<String> for Release {
    type Error = String;

    /// A third number, as in `redis-7.2.4`, is passed over.
    fn try_from(name: String) -> Result<Release, String> {
        let read = || {
            let (imitation, version) = match name.split_once('-')? {
                ("redis", version) => (Compatible::Redis, version),
                ("valkey", version) => (Compatible::Valkey, version),
                _ => return None,
            };
            let mut numbers = version.split('.').map(|number| number.parse().ok());
            Some(Release { imitation, major: numbers.next()??, minor: numbers.next()?? })
        };
        read().ok_or_else(|| format!("`{name}` is no release such as redis-7.2 or valkey-8.1"))
    }
}

impl From<Release> for String {
    fn from(release: Release) -> String {
        release.to_string().to_lowercase().replace(' ', "-")
    }
}

/// The lines of redis.conf that turn Squall's improvements off, followed by those of one release.
macro_rules! imitation {
    ($($line:literal),*) => {
        concat!(
            "cluster-full-gossip-nodes-max 1000000\n",
            "cluster-config-save-behavior sync\n",
            "repl-rewind no\n",
            "repl-throttle-writes no\n",
            "replica-keep-dataset no\n",
            "stop-writes-when-cut-off no\n",
            "activedefrag no\n",
            "active-defrag-cycle-max 25\n",
            "active-defrag-ignore-bytes 100mb\n",
            "active-defrag-threshold-lower 10\n",
            "active-defrag-threshold-upper 100\n",
            $($line, "\n"),*
        )
    };
}

impl Compatible {
    /// Returns the lines of redis.conf that select this behaviour, with the defaults of the release that are not Squall's.
    /// Those of the scenario follow, and override them.
    pub(crate) fn server_config(self) -> &'static str {
        match self {
            Compatible::Squall => "",
            Compatible::Redis => imitation!("imitate redis-8.10", "repl-rdb-channel yes"),
            Compatible::Valkey => imitation!(
                "imitate valkey-9.1",
                "lazyfree-lazy-eviction yes",
                "lazyfree-lazy-expire yes",
                "lazyfree-lazy-server-del yes",
                "lazyfree-lazy-user-del yes",
                "lazyfree-lazy-user-flush yes",
                "replica-lazy-flush yes",
                "repl-backlog-size 10mb",
                "hide-user-data-from-log yes",
                "syslog-ident valkey"
            ),
        }
    }

    /// Returns the release's default of a parameter, unless that is also Squall's.
    pub(crate) fn default_of(self, parameter: &str) -> Option<&'static str> {
        self.server_config().lines().find_map(|line| line.strip_prefix(parameter)?.strip_prefix(' '))
    }

    /// Returns the lines of sentinel.conf for a monitored primary.
    pub fn sentinel_config(self, primary: &str) -> String {
        self.release().map_or_else(String::new, |_| format!("sentinel redis-compatible {primary} yes\n"))
    }

    /// The release that the servers imitate, if any.
    pub fn release(self) -> Option<&'static str> {
        match self {
            Compatible::Squall => None,
            Compatible::Redis => Some("Redis 8.10"),
            Compatible::Valkey => Some("Valkey 9.1"),
        }
    }

    /// The usual name of the program that the servers imitate, if any.
    pub fn program(self) -> Option<&'static str> {
        match self {
            Compatible::Squall => None,
            Compatible::Redis => Some("redis-server"),
            Compatible::Valkey => Some("valkey-server"),
        }
    }

    /// Names the servers in a cell of a table.
    pub fn label(self) -> &'static str {
        match self {
            Compatible::Squall => "Squall",
            Compatible::Redis => "as Redis 8.10",
            Compatible::Valkey => "as Valkey 9.1",
        }
    }

    /// Says for a report which servers ran.
    pub fn description(self) -> &'static str {
        match self {
            Compatible::Squall => "Squall, with its own timing and behaviour",
            Compatible::Redis => "Squall, with the timing and behaviour of Redis 8.10",
            Compatible::Valkey => "Squall, with the timing and behaviour of Valkey 9.1",
        }
    }
}
