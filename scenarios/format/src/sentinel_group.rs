//! `[[sentinel]]`: the sentinels of a scenario, and their configuration file.

use std::collections::BTreeMap;
use std::fmt::Write;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_net::Address;

use crate::setting::Setting;

/// The name of the monitored group, unless the scenario names the primary.
pub const DEFAULT_GROUP: &str = "mymaster";

/// The `down-after-milliseconds` of sentinels for which the scenario gives none.
pub const DOWN_AFTER_MS: i64 = 5_000;

/// The settings that concern a sentinel as a whole, so that their lines name no monitored primary.
const SETTINGS_OF_THE_SENTINEL: [&str; 7] = [
    "resolve-hostnames",
    "announce-hostnames",
    "announce-ip",
    "announce-port",
    "deny-scripts-reconfig",
    "sentinel-user",
    "sentinel-pass",
];

/// Sentinels with the same configuration.
#[derive(Clone, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct SentinelGroup {
    /// Their machines are named after it: `s1`, `s2`, ...
    pub name: String,
    /// The number of sentinels.
    pub count: u32,
    /// The primary that they watch, under its own name. Default: the first node that is no replica, as `mymaster`.
    pub watch: Option<String>,
    /// The name under which they know it, in place of that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub monitor: Option<String>,
    /// How many have to agree that the primary is down. Default: a majority.
    pub quorum: Option<u32>,
    /// Their port in the simulator. Default: 6379.
    pub port: Option<u16>,
    /// A real server for them, in place of those of `binaries`.
    pub binary: Option<String>,
    /// Settings as in sentinel.conf. With `resolve-hostnames`, they know the primary by the name of its machine. Default:
    /// `down-after-milliseconds = 5000`, `failover-timeout = 60000`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub config: BTreeMap<String, Setting>,
}

impl Default for SentinelGroup {
    fn default() -> SentinelGroup {
        SentinelGroup {
            name: "s".to_owned(),
            count: 3,
            watch: None,
            monitor: None,
            quorum: None,
            port: None,
            binary: None,
            config: BTreeMap::new(),
        }
    }
}

impl SentinelGroup {
    pub fn machine_names(&self) -> impl Iterator<Item = String> + '_ {
        (1..=self.count).map(|number| format!("{}{number}", self.name))
    }

    /// Returns the name under which the primary is monitored.
    pub fn group(&self) -> &str {
        self.monitor.as_deref().or(self.watch.as_deref()).unwrap_or(DEFAULT_GROUP)
    }

    /// Tells whether the sentinels accept host names in place of addresses.
    pub fn resolves_names(&self) -> bool {
        self.is_on("resolve-hostnames")
    }

    /// Tells whether they also pass host names on, to clients and to the replicas that they reconfigure.
    pub fn announces_names(&self) -> bool {
        self.resolves_names() && self.is_on("announce-hostnames")
    }

    fn is_on(&self, name: &str) -> bool {
        self.config.get(name).is_some_and(|value| value.config_lines(name) == [format!("{name} yes")])
    }

    /// Returns the file with which a sentinel starts for the first time.
    pub fn file_text(&self, port: u16, primary: &Address) -> String {
        let quorum = self.quorum.unwrap_or(self.count / 2 + 1);
        let group = self.group();
        let Address { host, port: primary_port } = primary;
        // A sentinel has to know that it may resolve names before it reads the name of its primary.
        let mut own = format!("port {port}\n");
        let mut of_primary = format!("sentinel monitor {group} {host} {primary_port} {quorum}\n");
        let defaults = [("down-after-milliseconds", DOWN_AFTER_MS), ("failover-timeout", 60_000)];
        let defaults = defaults.map(|(name, value)| (name.to_owned(), Setting::Number(value)));
        let settings = BTreeMap::from(defaults).into_iter().chain(self.config.clone());
        for (name, setting) in settings.collect::<BTreeMap<String, Setting>>() {
            let (text, directive) = match name.as_str() {
                "requirepass" => (&mut own, name),
                known if SETTINGS_OF_THE_SENTINEL.contains(&known) => (&mut own, format!("sentinel {name}")),
                _ => (&mut of_primary, format!("sentinel {name} {group}")),
            };
            for line in setting.config_lines(&directive) {
                let _ = writeln!(text, "{line}");
            }
        }
        own + &of_primary
    }
}
