//! Settings of a replica set, and of the whole sentinel. The file, `SENTINEL SET` and `SENTINEL CONFIG` use the same names.

use std::collections::BTreeMap;

use crate::link::Credentials;
use crate::options::Timings;

/// The settings of a replica set.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Settings {
    /// How many sentinels have to agree that the primary is down.
    pub quorum: u32,
    pub down_after_ms: u64,
    pub failover_timeout_ms: u64,
    /// How many replicas may synchronise with a new primary at the same time.
    pub parallel_syncs: u32,
    pub notification_script: String,
    pub reconfig_script: String,
    pub credentials: Credentials,
    /// How long a primary that has restarted may load its data before it counts as down; zero: as ever.
    pub reboot_down_after_ms: u64,
    /// Does without the safeguards and shorter times that redis-sentinel does not have.
    pub is_redis_compatible: bool,
    /// Other names of commands, by the usual name in capitals.
    pub renamed: BTreeMap<String, String>,
}

/// The settings of the whole sentinel.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Globals {
    pub announce_ip: String,
    pub announce_port: u16,
    pub resolve_hostnames: bool,
    pub announce_hostnames: bool,
    /// Whether clients may not change scripts with SENTINEL SET.
    pub deny_scripts_reconfig: bool,
    /// For connections to other sentinels.
    pub credentials: Credentials,
}

impl Default for Globals {
    fn default() -> Globals {
        Globals {
            announce_ip: String::new(),
            announce_port: 0,
            resolve_hostnames: false,
            announce_hostnames: false,
            deny_scripts_reconfig: true,
            credentials: Credentials::default(),
        }
    }
}

/// Why a setting is refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum SetError {
    Unknown,
    Invalid,
}

impl Settings {
    pub fn new(quorum: u32) -> Settings {
        let timings = Timings::default();
        Settings {
            quorum,
            down_after_ms: timings.default_down_after_ms,
            failover_timeout_ms: timings.default_failover_timeout_ms,
            parallel_syncs: 1,
            notification_script: String::new(),
            reconfig_script: String::new(),
            credentials: Credentials::default(),
            reboot_down_after_ms: 0,
            is_redis_compatible: false,
            renamed: BTreeMap::new(),
        }
    }

    /// How many values an option takes. `None`: there is no such option.
    pub fn values_of(option: &str) -> Option<usize> {
        match option {
            "rename-command" => Some(2),
            "quorum"
            | "down-after-milliseconds"
            | "failover-timeout"
            | "parallel-syncs"
            | "notification-script"
            | "client-reconfig-script"
            | "auth-pass"
            | "auth-user"
            | "redis-compatible"
            | "master-reboot-down-after-period"
            | "primary-reboot-down-after-period" => Some(1),
            _ => None,
        }
    }

    /// Sets an option, whose number of values fits.
    pub fn set(&mut self, option: &str, values: &[&str]) -> Result<(), SetError> {
        let value = values.first().copied().ok_or(SetError::Unknown)?;
        match option {
            "quorum" => self.quorum = positive(value)?,
            "down-after-milliseconds" => self.down_after_ms = positive(value)?,
            "failover-timeout" => self.failover_timeout_ms = positive(value)?,
            "parallel-syncs" => self.parallel_syncs = value.parse().map_err(|_| SetError::Invalid)?,
            "notification-script" => value.clone_into(&mut self.notification_script),
            "client-reconfig-script" => value.clone_into(&mut self.reconfig_script),
            "redis-compatible" => self.is_redis_compatible = yes_or_no(value)?,
            "auth-pass" => value.clone_into(&mut self.credentials.password),
            "auth-user" => value.clone_into(&mut self.credentials.user),
            "master-reboot-down-after-period" | "primary-reboot-down-after-period" => {
                self.reboot_down_after_ms = value.parse().map_err(|_| SetError::Invalid)?;
            }
            "rename-command" => {
                let (name, other) = (value.to_uppercase(), *values.get(1).ok_or(SetError::Invalid)?);
                if name.is_empty() || other.is_empty() {
                    return Err(SetError::Invalid);
                }
                match name.eq_ignore_ascii_case(other) {
                    true => self.renamed.remove(&name),
                    false => self.renamed.insert(name, other.to_owned()),
                };
            }
            _ => return Err(SetError::Unknown),
        }
        Ok(())
    }

    /// The name that a command has on the servers of this replica set.
    pub fn command<'a>(&'a self, name: &'a str) -> &'a str {
        self.renamed.get(name).map_or(name, String::as_str)
    }

    /// Names and values as in the file, and whether each is the default.
    pub fn list(&self) -> Vec<(&'static str, String, bool)> {
        let default = Settings::new(self.quorum);
        macro_rules! entry {
            ($name:literal, $($field:ident).+) => {
                ($name, self.$($field).+.to_string(), self.$($field).+ == default.$($field).+)
            };
        }
        vec![
            entry!("down-after-milliseconds", down_after_ms),
            entry!("failover-timeout", failover_timeout_ms),
            entry!("parallel-syncs", parallel_syncs),
            entry!("notification-script", notification_script),
            entry!("client-reconfig-script", reconfig_script),
            entry!("auth-user", credentials.user),
            entry!("auth-pass", credentials.password),
            entry!("master-reboot-down-after-period", reboot_down_after_ms),
            (
                "redis-compatible",
                if self.is_redis_compatible { "yes" } else { "no" }.to_owned(),
                !self.is_redis_compatible,
            ),
        ]
    }
}

impl Globals {
    pub fn set(&mut self, option: &str, value: &str) -> Result<(), SetError> {
        match option {
            "announce-ip" => value.clone_into(&mut self.announce_ip),
            "announce-port" => self.announce_port = value.parse().map_err(|_| SetError::Invalid)?,
            "resolve-hostnames" => self.resolve_hostnames = yes_or_no(value)?,
            "announce-hostnames" => self.announce_hostnames = yes_or_no(value)?,
            "deny-scripts-reconfig" => self.deny_scripts_reconfig = yes_or_no(value)?,
            "sentinel-user" => value.clone_into(&mut self.credentials.user),
            "sentinel-pass" => value.clone_into(&mut self.credentials.password),
            _ => return Err(SetError::Unknown),
        }
        Ok(())
    }

    /// Names and values as in the file, and whether each is the default.
    pub fn list(&self) -> Vec<(&'static str, String, bool)> {
        let default = Globals::default();
        let word = |flag: bool| if flag { "yes".to_owned() } else { "no".to_owned() };
        vec![
            ("announce-ip", self.announce_ip.clone(), self.announce_ip.is_empty()),
            ("announce-port", self.announce_port.to_string(), self.announce_port == 0),
            ("resolve-hostnames", word(self.resolve_hostnames), !self.resolve_hostnames),
            ("announce-hostnames", word(self.announce_hostnames), !self.announce_hostnames),
            (
                "deny-scripts-reconfig",
                word(self.deny_scripts_reconfig),
                self.deny_scripts_reconfig == default.deny_scripts_reconfig,
            ),
            ("sentinel-user", self.credentials.user.clone(), self.credentials.user.is_empty()),
            ("sentinel-pass", self.credentials.password.clone(), self.credentials.password.is_empty()),
        ]
    }
}

fn positive<T: std::str::FromStr + PartialOrd + Default>(value: &str) -> Result<T, SetError> {
    value.parse().ok().filter(|number| *number > T::default()).ok_or(SetError::Invalid)
}

fn yes_or_no(value: &str) -> Result<bool, SetError> {
    match value.to_ascii_lowercase().as_str() {
        "yes" => Ok(true),
        "no" => Ok(false),
        _ => Err(SetError::Invalid),
    }
}
