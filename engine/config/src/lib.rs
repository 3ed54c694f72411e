//! The configuration: the typed [`Config`], and a table with one row per parameter (`parameters.rs` for those with
//! an effect, `stored.rs` for the others). CONFIG, redis.conf, the command line and CONFIG REWRITE all use it.
//!
//! - `kinds`, `choices`, `values`, `series`, `sites`, `compression`, `server_release`: types of values;
//! - `memory_limit`: `maxmemory` as a percentage; `password_files`: where passwords were read from;
//! - `passes`: what stands in for `masterauth` while a cluster's password changes;
//! - `implied`, `buffers`: defaults that follow from other parameters;
//! - `imitation`: what changes while the server imitates Redis or Valkey;
//! - `tls`: groups of parameters that are applied together;
//! - `threads`: their number, which may follow the cores; `shards`: several nodes of a cluster in one server;
//! - `file`: the syntax of redis.conf; `acl_lines`: that of an ACL file; `command_line`: options;
//! - `directives`: directives that are no parameters, ignored or refused; `modules`: arguments of `loadmodule`;
//! - `rewrite`: updates a file and keeps its comments and order.
#![forbid(unsafe_code)]

mod acl_lines;
mod buffers;
pub mod choices;
mod command_line;
mod compression;
pub mod directives;
mod events;
pub mod file;
pub mod imitation;
mod implied;
pub mod kinds;
mod memory_limit;
pub mod modules;
mod parameters;
pub mod passes;
mod password_files;
pub mod rewrite;
mod series;
pub mod server_release;
mod shards;
mod sites;
mod stored;
mod threads;
mod tls;
pub mod values;
mod words;

use std::collections::BTreeMap;
use std::sync::LazyLock;

pub use acl_lines::AclLine;
pub use choices::{
    AppendFsync, CertificateUser, Choice, ConfigSaveBehavior, DisklessLoad, EvictionPolicy, LogFormat,
    LogLevel, LogTimestampFormat, PreferredEndpoint, Protection, SearchOnTimeout, SearchScorer,
    SeriesEncoding, TlsAuthClients,
};
pub use command_line::{HIDDEN, shown_arguments, split_arguments};
pub use events::{EventClass, EventClasses};
pub use file::{CommandChecks, ConfigError, ConfigReader};
pub use kinds::{MemoryShare, Words};
pub use parameters::Config;
use parameters::PARAMETERS;
pub use password_files::PasswordFiles;
pub use series::{CompactionPolicy, DefaultRule};
pub use shards::Shard;
pub use sites::SitePeer;
use stored::STORED;
pub use values::{OutputLimit, OutputLimits, SavePoint, ShutdownWish};
pub use words::user_words;

/// The distance between the client port and the port of the cluster bus.
const BUS_PORT_OFFSET: u16 = 10_000;

/// Parameters that describe one machine, or that can fail on one, beside those with a port, a file or a secret.
const OF_ONE_SERVER: [&str; 8] = [
    "appendonly",
    "availability-zone",
    "bind-source-addr",
    "cluster-replica-no-failover",
    "io-threads",
    "maxclients",
    "replica-priority",
    "site-peers",
];

/// Properties of parameters.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Property {
    /// Cannot be changed at runtime.
    Immutable,
    /// Requires `enable-protected-configs`, because the parameter determines which files are written.
    Protected,
    /// Contains a secret, which must not be logged.
    Sensitive,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Properties(u8);

impl Properties {
    const fn of(properties: &[Property]) -> Properties {
        let mut bits = 0;
        let mut index = 0;
        while index < properties.len() {
            bits |= 1 << properties[index] as u8;
            index += 1;
        }
        Properties(bits)
    }

    pub const fn has(self, wanted: Property) -> bool {
        self.0 & (1 << wanted as u8) != 0
    }
}

/// One parameter.
#[derive(Clone, Copy)]
pub struct Parameter {
    pub name: &'static str,
    pub aliases: &'static [&'static str],
    /// Empty for a parameter without effect.
    pub meaning: &'static str,
    pub properties: Properties,
    pub has_several_words: bool,
    set: fn(&mut Config, Words<'_>) -> Result<(), String>,
    show: fn(&Config) -> String,
    /// Why the value is only stored and shown, if it is.
    pub without_effect: Option<&'static str>,
}

impl Parameter {
    /// All parameters: first those with an effect, then the others.
    pub fn all() -> &'static [Parameter] {
        static ALL: LazyLock<Vec<Parameter>> = LazyLock::new(|| {
            let mut all = [PARAMETERS, STORED].concat();
            // A row of the table sets one field, which cannot hold a percentage or `auto`, nor follow another field.
            for parameter in &mut all {
                match parameter.name {
                    "maxmemory" => {
                        parameter.set = memory_limit::set_maxmemory;
                        parameter.show = memory_limit::show_maxmemory;
                    }
                    "io-threads" => {
                        parameter.set = threads::set_threads;
                        parameter.show = threads::show_threads;
                    }
                    "client-output-buffer-limit" => parameter.show = buffers::show_output_limits,
                    _ => {}
                }
            }
            all
        });
        &ALL
    }

    /// Finds a parameter by its name or alias, ignoring case.
    pub fn by_name(name: &[u8]) -> Option<&'static Parameter> {
        static BY_NAME: LazyLock<BTreeMap<&'static str, &'static Parameter>> = LazyLock::new(|| {
            let names = |parameter: &'static Parameter| {
                let aliases = parameter.aliases.iter().copied();
                aliases.chain([parameter.name]).map(move |name| (name, parameter))
            };
            Parameter::all().iter().flat_map(names).collect()
        });
        let name = std::str::from_utf8(name).ok()?.to_ascii_lowercase();
        BY_NAME.get(name.as_str()).copied()
    }

    /// The current value, as CONFIG GET shows it.
    pub fn show(&self, config: &Config) -> String {
        (self.show)(config)
    }

    /// Sets the value from the words of a line in redis.conf.
    pub fn set_words(&self, config: &mut Config, words: Words<'_>) -> Result<(), String> {
        (self.set)(config, words)?;
        config.named.insert(self.name);
        Ok(())
    }

    /// Sets the value from the argument of CONFIG SET.
    pub fn set_value(&self, config: &mut Config, value: &[u8]) -> Result<(), String> {
        if self.has_several_words {
            let words: Vec<&[u8]> =
                value.split(|&byte| byte == b' ').filter(|word| !word.is_empty()).collect();
            self.set_words(config, &words)
        } else {
            self.set_words(config, &[value])
        }
    }

    /// Whether the servers of one deployment may have to differ in it.
    pub fn is_of_one_server(&self) -> bool {
        let name = self.name;
        [Property::Sensitive, Property::Protected, Property::Immutable]
            .iter()
            .any(|its| self.properties.has(*its))
            || Parameter::is_tls(name.as_bytes())
            || Parameter::is_listening(name.as_bytes())
            || name.ends_with("-port")
            || name.contains("-announce")
            || OF_ONE_SERVER.contains(&name)
    }

    pub fn is_default(&self, config: &Config) -> bool {
        self.show(config) == self.show(&Config::default())
    }
}

impl Config {
    /// Whether the user has set this parameter, even to its default.
    pub fn names(&self, parameter: &str) -> bool {
        self.named.contains(parameter)
    }

    /// Whether the save points and a shutdown give the append-only file a new base, in place of a snapshot. Somebody who
    /// has named save points expects a snapshot.
    pub fn saves_to_log(&self) -> bool {
        self.appendonly && !self.names("save") && self.imitated.is_none()
    }

    /// The first save point that this many changes in this time have reached.
    pub fn reached_save_point(&self, changes: u64, seconds: u64) -> Option<&SavePoint> {
        // When all shards together have enough changes, at least one has its part of them.
        let changes = changes * self.shard.map_or(1, |shard| shard.count.into());
        let is_reached = |point: &&SavePoint| changes >= point.changes && seconds > point.seconds;
        self.save.iter().find(is_reached).filter(|point| point.changes > 0)
    }

    /// From how many elements on a read goes to another thread. Without other threads none does.
    #[inline]
    pub fn slow_read_threshold(&self) -> usize {
        if self.io_threads > 1 { self.slow_read_elements_min as usize } else { usize::MAX }
    }

    /// The number of databases. In a cluster, the whole ones exist in any case.
    pub fn database_count(&self) -> usize {
        let last_whole = self.cluster_whole_databases.last().copied().unwrap_or(0);
        match self.has_cluster_bus() {
            true => (self.cluster_databases as usize).max(last_whole + 1),
            false => self.databases as usize,
        }
    }

    /// Whether a protected command is allowed. `local` is true for clients on the same host.
    pub fn is_permitted(protection: choices::Protection, local: bool) -> bool {
        match protection {
            choices::Protection::Yes => true,
            choices::Protection::No => false,
            choices::Protection::Local => local,
        }
    }

    /// Conflicts between values that are valid separately.
    fn conflicts(&self) -> Vec<String> {
        let mut conflicts = Vec::new();
        if !self.aclfile.is_empty() && !self.users.is_empty() {
            conflicts.push(
                "'aclfile' and 'user' lines in one configuration: one of the two would be ignored. Move the users into \
                 the file that 'aclfile' names"
                    .into(),
            );
        }
        if !self.preload_file.is_empty() {
            if !["rdb:/", "aof:/"].iter().any(|start| self.preload_file.starts_with(start)) {
                conflicts.push(
                    "'preload-file' needs rdb: or aof: and an absolute path, as in rdb:/backups/dump.rdb"
                        .into(),
                );
            }
            if !self.group_members.is_empty() {
                conflicts.push(
                    "'preload-file' with 'group-members': the member would forget what it has acknowledged"
                        .into(),
                );
            }
        }
        let (name, port) = self.client_port_of_members();
        if self.has_cluster_bus() && self.bus_port().is_none() {
            conflicts.push(format!(
                "{name} {port}: the port of the cluster's bus would be {BUS_PORT_OFFSET} above it, and there is none. Choose a \
                 port up to {}, or say which with 'cluster-port'",
                u16::MAX - BUS_PORT_OFFSET
            ));
        }
        conflicts.extend(self.seeds_conflict().map(str::to_owned));
        let databases = if self.has_cluster_bus() { self.cluster_databases } else { self.databases };
        if self.memcached_database >= databases {
            conflicts.push(format!(
                "'memcached-database' is {}, but the last database is {}",
                self.memcached_database,
                databases - 1
            ));
        }
        let others = [self.port, self.tls_port, self.proxy_port, self.tls_proxy_port];
        let shared = [self.memcached_port, self.tls_memcached_port]
            .into_iter()
            .filter(|port| *port != 0 && others.contains(port));
        conflicts.extend(
            shared.map(|port| format!("port {port} cannot serve both Memcached's and Redis's clients")),
        );
        conflicts.extend(self.site_conflict().map(str::to_owned));
        conflicts.extend(self.shards_conflict());
        conflicts
    }

    /// Why this node cannot be part of a cluster that runs itself.
    fn seeds_conflict(&self) -> Option<&'static str> {
        if !self.has_cluster_bus() && (self.cluster_groups || !self.cluster_seeds.is_empty()) {
            Some("'cluster-seeds' and 'cluster-groups' need 'cluster-enabled yes'")
        } else if self.cluster_groups && !implied::GROUP_REPLICAS.contains(&self.cluster_replicas) {
            Some(
                "'cluster-groups yes' needs 'cluster-replicas' 2, 4 or 6: a group has three, five or seven members",
            )
        } else if self.cluster_groups && !self.preload_file.is_empty() {
            Some("'preload-file' with 'cluster-groups': a member would forget what it has acknowledged")
        } else {
            None
        }
    }

    /// `site-peers` without this server's own site, which it may name so that all sites can use one list.
    pub fn other_sites(&self) -> impl Iterator<Item = &SitePeer> {
        self.site_peers.iter().filter(|peer| peer.site != self.site_id)
    }

    /// Why this server cannot be a site as it is configured.
    fn site_conflict(&self) -> Option<&'static str> {
        if self.site_id.is_empty() {
            (!self.site_peers.is_empty()).then_some("'site-peers' needs 'site-id', the name of this site")
        } else if self.other_sites().count() >= sites::SITES_MAX {
            Some("there are at most 8 sites, with that of 'site-id'")
        } else if !self.appendonly || !self.aof_use_rdb_preamble {
            Some(
                "'site-id' needs 'appendonly yes' and 'aof-use-rdb-preamble yes': a site must not forget what it has",
            )
        } else if self.memcached_port != 0 || self.tls_memcached_port != 0 {
            Some(
                "'site-id' cannot be combined with 'memcached-port': other sites would get the items without their flags",
            )
        } else {
            None
        }
    }

    /// The client port that this node announces to the cluster, and the name of its parameter.
    fn client_port_of_members(&self) -> (&'static str, u16) {
        if self.tls_cluster { ("tls-port", self.tls_port) } else { ("port", self.port) }
    }

    /// The port of the cluster bus: `cluster-port`, or the client port plus 10000. `None` if that exceeds
    /// 65535.
    pub fn bus_port(&self) -> Option<u16> {
        self.bus_port_of_shard(self.shard.map_or(0, |shard| shard.index))
    }

    /// Sets several parameters, or none if one fails. Returns those whose value changed. `may_protected`
    /// allows protected parameters.
    pub fn set_all(
        &mut self,
        pairs: &[(&[u8], &[u8])],
        may_protected: bool,
    ) -> Result<Vec<&'static Parameter>, SetError> {
        let (changed, parameters) = self.with_all(pairs, may_protected)?;
        *self = changed;
        Ok(parameters)
    }

    /// Like [`Config::set_all`], but returns the result as another configuration.
    pub fn with_all(
        &self,
        pairs: &[(&[u8], &[u8])],
        may_protected: bool,
    ) -> Result<(Config, Vec<&'static Parameter>), SetError> {
        let mut changed = self.clone();
        let mut changed_parameters: Vec<&'static Parameter> = Vec::new();
        for &(name, value) in pairs {
            let unknown = || SetError::Unknown(String::from_utf8_lossy(name).into_owned());
            let parameter = Parameter::by_name(name).ok_or_else(unknown)?;
            let refuse = |reason: String| SetError::Refused {
                name: String::from_utf8_lossy(name).into_owned(),
                reason,
            };
            if parameter.properties.has(Property::Immutable) {
                return Err(refuse("can't set immutable config".into()));
            }
            if parameter.properties.has(Property::Protected) && !may_protected {
                return Err(refuse("can't set protected config".into()));
            }
            if changed_parameters.iter().any(|other| other.name == parameter.name) {
                return Err(refuse("duplicate parameter".into()));
            }
            changed_parameters.push(parameter);
            parameter.set_value(&mut changed, value).map_err(refuse)?;
        }
        changed.imply_tls_on_links();
        if let Some(reason) = changed.conflicts().into_iter().next() {
            let name = changed_parameters.first().map_or_else(String::new, |parameter| parameter.name.into());
            return Err(SetError::Refused { name, reason });
        }
        if let Some(reason) = changed.maxmemory_fault() {
            return Err(SetError::Refused { name: "maxmemory".into(), reason: reason.into() });
        }
        changed_parameters.retain(|parameter| parameter.show(&changed) != parameter.show(self));
        Ok((changed, changed_parameters))
    }
}

/// Why CONFIG SET failed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SetError {
    Unknown(String),
    Refused { name: String, reason: String },
}
