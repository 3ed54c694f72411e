//! `compatible`: the settings with which Squall's servers do what a release of Redis or Valkey does, where they would do better.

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

/// The lines of redis.conf that turn Squall's improvements off, followed by those of one release.
macro_rules! imitation {
    ($($line:literal),*) => {
        concat!(
            "cluster-quick-failover no\n",
            "cluster-full-gossip-nodes-max 1000000\n",
            "cluster-config-save-behavior sync\n",
            "repl-rewind no\n",
            "repl-throttle-writes no\n",
            "replica-keep-dataset no\n",
            "stop-writes-when-cut-off no\n",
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
                "replica-lazy-flush yes"
            ),
        }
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
