//! The files that a server locks, and the other names that it can give them.

use squall_node::check::GROUP_CONF;
use squall_node::{Config, LOST_VALUES_FILE, decisions_file};

/// A file whose name is a parameter.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Named {
    Snapshot,
    /// All parts of the append-only file.
    Log,
    NodesConf,
    SharedSettings,
}

impl Named {
    /// The snapshot comes first, because the others follow it to other names.
    pub const ALL: [Named; 4] = [Named::Snapshot, Named::Log, Named::NodesConf, Named::SharedSettings];

    /// The first one is what a message offers.
    pub fn parameters(self) -> &'static [&'static str] {
        match self {
            Named::Snapshot => &["dbfilename"],
            Named::Log => &["appenddirname", "appendfilename"],
            Named::NodesConf => &["cluster-config-file"],
            Named::SharedSettings => &["shared-settings-file"],
        }
    }

    pub fn is_named_by_user(self, config: &Config) -> bool {
        self.parameters().iter().any(|parameter| config.names(parameter))
    }

    /// A line that repeats the default, as the sample files of Redis have, changes nothing.
    pub fn has_default_name(self, config: &Config) -> bool {
        self.lock_file(config) == self.lock_file(&Config::default())
    }

    /// Whether the server may give the file another name than the configured one.
    pub fn may_have_label(self, config: &Config) -> bool {
        !self.is_used(config) || self.has_default_name(config)
    }

    /// Whether the configuration makes the server keep something there.
    pub fn is_used(self, config: &Config) -> bool {
        match self {
            Named::Snapshot => !config.save.is_empty(),
            Named::Log => config.appendonly,
            Named::NodesConf => config.cluster_enabled,
            Named::SharedSettings => config.proxy_port != 0 || config.tls_proxy_port != 0,
        }
    }

    /// Any server may load a snapshot, a log or shared settings that it finds, and be told to write them.
    pub fn is_locked(self, config: &Config) -> bool {
        self != Named::NodesConf || self.is_used(config)
    }

    /// Its entry in `dir`.
    pub fn name(self, config: &Config) -> &str {
        match self {
            Named::Snapshot => &config.dbfilename,
            Named::Log => &config.appenddirname,
            Named::NodesConf => &config.cluster_config_file,
            Named::SharedSettings => &config.shared_settings_file,
        }
    }

    pub fn lock_file(self, config: &Config) -> String {
        match self {
            // Servers can share the folder if the files in it have different names.
            Named::Log if config.appendfilename != "appendonly.aof" => {
                lock_file_of(&format!("{}.{}", config.appenddirname, config.appendfilename))
            }
            _ => lock_file_of(self.name(config)),
        }
    }

    /// The configuration in which this file has a label in its name, as `dump-6380.rdb` has.
    pub fn with_label(self, config: &Config, label: &str) -> Config {
        let mut config = config.clone();
        let names = match self {
            Named::Snapshot => vec![&mut config.dbfilename],
            Named::Log => {
                vec![&mut config.appenddirname, &mut config.appendfilename, &mut config.backupdirname]
            }
            Named::NodesConf => vec![&mut config.cluster_config_file],
            Named::SharedSettings => vec![&mut config.shared_settings_file],
        };
        for name in names {
            let extension = name.rfind('.').filter(|at| !name[*at..].contains('/'));
            name.insert_str(extension.unwrap_or(name.len()), &format!("-{label}"));
        }
        config
    }
}

/// The configuration in which the log is named after the snapshot: `appendonlydir-jobs` for `jobs.rdb`, and
/// `appendonlydir-6380` for `dump-6380.rdb`.
pub(super) fn with_log_of_snapshot(config: &Config) -> Config {
    let stem = config.dbfilename.strip_suffix(".rdb").unwrap_or(&config.dbfilename);
    Named::Log.with_label(config, stem.strip_prefix("dump-").unwrap_or(stem))
}

/// Whether the server needs anything in its directory at the next start.
pub(super) fn keeps_data(config: &Config) -> bool {
    Named::ALL.iter().any(|file| file.is_used(config))
}

/// The files of this server whose names no parameter changes.
pub(super) fn with_fixed_names(config: &Config, is_member: bool) -> Vec<String> {
    // The record of a role is named after the port, which servers on different addresses can share.
    let has_port = config.port != 0 || config.tls_port != 0;
    let files = [
        is_member.then(|| GROUP_CONF.to_owned()),
        (!config.site_id.is_empty()).then(|| LOST_VALUES_FILE.to_owned()),
        (has_port && keeps_data(config)).then(|| decisions_file(config)),
    ];
    files.into_iter().flatten().collect()
}

/// A server replaces its files by renaming, so the lock is on a file beside them.
pub(crate) fn lock_file_of(name: &str) -> String {
    format!("{name}{LOCK_EXTENSION}")
}

pub(super) const LOCK_EXTENSION: &str = ".lock";
