//! `compatible`: the settings with which Squall's servers do what Redis does, where they would do better.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Whose timing and behaviour the servers have.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, JsonSchema, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Compatible {
    /// Squall's own.
    #[default]
    Squall,
    /// Those of redis-server and redis-sentinel.
    Redis,
}

const AS_REDIS: &str = "\
cluster-quick-failover no
cluster-full-gossip-nodes-max 1000000
cluster-config-save-behavior sync
repl-rewind no
repl-throttle-writes no
replica-keep-dataset no
";

impl Compatible {
    /// Returns the lines of redis.conf that select this behaviour. Those of the scenario follow, and override them.
    pub(crate) fn server_config(self) -> &'static str {
        match self {
            Compatible::Squall => "",
            Compatible::Redis => AS_REDIS,
        }
    }

    /// Returns the lines of sentinel.conf for a monitored primary.
    pub fn sentinel_config(self, primary: &str) -> String {
        match self {
            Compatible::Squall => String::new(),
            Compatible::Redis => format!("sentinel redis-compatible {primary} yes\n"),
        }
    }

    /// Says for a report which servers ran.
    pub fn description(self) -> &'static str {
        match self {
            Compatible::Squall => "Squall, with its own timing and behaviour",
            Compatible::Redis => "Squall, with Redis's timing and behaviour",
        }
    }
}
