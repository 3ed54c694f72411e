//! What a sentinel is started with besides its file, and its periods.

use squall_base::LogLevel;
use squall_clock::Nanos;

/// What a client on another machine may do without a password.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RemoteAccess {
    /// `protected-mode yes`: while the user `default` has no password, such a client cannot connect.
    Denied,
    /// The default: it may look up primaries, subscribe to events, and send what sentinels send each other.
    LookUp,
    /// `protected-mode no`: it may also administer this sentinel.
    Full,
}

/// What the driver knows from the general part of the configuration.
#[derive(Clone, Debug)]
pub struct Options {
    /// The port at which clients and other sentinels reach this one.
    pub port: u16,
    /// Whether connections to servers and sentinels use TLS (`tls-replication`).
    pub tls: bool,
    /// `requirepass`: the password of the default user.
    pub password: String,
    /// The words of the `user` lines: a name and its rules.
    pub users: Vec<Vec<Vec<u8>>>,
    /// Whether the users come from an `aclfile`, which ACL LOAD reads again.
    pub has_acl_file: bool,
    /// `acl-pubsub-default`: whether a user without rules about channels may use all of them.
    pub all_channels: bool,
    pub remote_access: RemoteAccess,
    /// The `rename-command` lines, in lower case: a name, and the new one, which is empty for a disabled command.
    pub renamed_commands: Vec<(String, String)>,
    pub clients_max: usize,
    /// `timeout`: how long a client without subscriptions may be idle.
    pub idle_max: Option<Nanos>,
    pub log_level: LogLevel,
    /// Path of the configuration file, for INFO.
    pub config_file: String,
    pub process_id: u32,
    /// The commit of the build, for INFO. None in simulation.
    pub commit: Option<&'static str>,
    /// Seed of everything random.
    pub seed: [u8; 32],
}

impl Default for Options {
    fn default() -> Options {
        Options {
            port: 26379,
            tls: false,
            password: String::new(),
            users: Vec::new(),
            has_acl_file: false,
            all_channels: false,
            remote_access: RemoteAccess::LookUp,
            renamed_commands: Vec::new(),
            clients_max: 10_000,
            idle_max: None,
            log_level: LogLevel::Notice,
            config_file: String::new(),
            process_id: 0,
            commit: None,
            seed: [0; 32],
        }
    }
}

macro_rules! timings {
    ($($field:ident $name:literal $default:literal,)*) => {
        /// Periods in milliseconds, which `SENTINEL DEBUG` shows and changes.
        #[derive(Clone, Debug)]
        pub struct Timings {
            $(pub $field: u64,)*
        }

        impl Default for Timings {
            fn default() -> Timings {
                Timings { $($field: $default,)* }
            }
        }

        impl Timings {
            /// Names and values, in the order of `SENTINEL DEBUG`.
            pub(crate) fn list(&self) -> Vec<(&'static str, u64)> {
                vec![$(($name, self.$field)),*]
            }

            pub(crate) fn by_name(&mut self, name: &str) -> Option<&mut u64> {
                $(if name.eq_ignore_ascii_case($name) { return Some(&mut self.$field) })*
                None
            }
        }
    };
}

timings! {
    info_period_ms "INFO-PERIOD" 10_000,
    ping_period_ms "PING-PERIOD" 1_000,
    ask_period_ms "ASK-PERIOD" 1_000,
    publish_period_ms "PUBLISH-PERIOD" 2_000,
    default_down_after_ms "DEFAULT-DOWN-AFTER" 30_000,
    default_failover_timeout_ms "DEFAULT-FAILOVER-TIMEOUT" 180_000,
    tilt_trigger_ms "TILT-TRIGGER" 2_000,
    tilt_period_ms "TILT-PERIOD" 30_000,
    replica_reconf_timeout_ms "SLAVE-RECONF-TIMEOUT" 10_000,
    reconnect_period_min_ms "MIN-LINK-RECONNECT-PERIOD" 15_000,
    election_timeout_ms "ELECTION-TIMEOUT" 10_000,
    script_runtime_max_ms "SCRIPT-MAX-RUNTIME" 60_000,
    script_retry_delay_ms "SCRIPT-RETRY-DELAY" 30_000,
}

impl Timings {
    pub(crate) fn info_period(&self) -> Nanos {
        Nanos::from_millis(self.info_period_ms)
    }

    pub(crate) fn ping_period(&self) -> Nanos {
        Nanos::from_millis(self.ping_period_ms)
    }

    pub(crate) fn ask_period(&self) -> Nanos {
        Nanos::from_millis(self.ask_period_ms)
    }

    pub(crate) fn publish_period(&self) -> Nanos {
        Nanos::from_millis(self.publish_period_ms)
    }
}
