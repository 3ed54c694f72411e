//! What a server writes into its lock files, for other servers and for backups.

use std::fmt;

use squall_node::Config;

use super::files::keeps_data;
use crate::host::DynDisk;
use crate::source::read_small_file;

/// One line for each field, with its name and its value.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Owner {
    /// See [`label_of`].
    pub label: String,
    /// The label of a server that keeps nothing, and has started after the one with `label`.
    pub visitor: Option<String>,
    /// A server has kept data under this name, so the lock file stays when it stops.
    pub has_data: bool,
    /// `dbfilename`. The records of 0.6 lack it.
    pub snapshot: Option<String>,
    /// `aclfile`, which may be empty.
    pub acl_file: String,
    pub shared_settings_file: String,
}

impl Owner {
    /// The record of a server that has found the `earlier` one.
    ///
    /// A cache leaves the files to the server that has kept data in them. If that one returned while the cache runs, and
    /// did not know them as its own, it would begin empty under other names.
    pub fn after(earlier: Option<&Owner>, config: &Config) -> Owner {
        let keeper = earlier.filter(|earlier| earlier.has_data && !keeps_data(config));
        Owner {
            label: keeper.map_or_else(|| label_of(config), |keeper| keeper.label.clone()),
            visitor: keeper.map(|_| label_of(config)),
            has_data: keeper.is_some() || keeps_data(config),
            snapshot: keeper
                .map_or_else(|| Some(config.dbfilename.clone()), |keeper| keeper.snapshot.clone()),
            acl_file: config.aclfile.clone(),
            shared_settings_file: config.shared_settings_file.clone(),
        }
    }

    /// Whether the record has this server's port, and no other server's snapshot.
    pub fn is(&self, config: &Config) -> bool {
        self.label == label_of(config) && self.snapshot.as_ref().is_none_or(|name| *name == config.dbfilename)
    }

    /// None unless the lock file has a whole record.
    pub async fn read(disk: &dyn DynDisk, lock_file: &str) -> Option<Owner> {
        let text = read_small_file(disk, lock_file).await.ok()??;
        let text = std::str::from_utf8(&text).ok()?.strip_suffix('\n')?;
        let value = |name: &str| text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        Some(Owner {
            label: value("server")?.to_owned(),
            visitor: value("visitor").map(str::to_owned),
            has_data: value("reserved")? == "yes",
            snapshot: value("dbfilename").map(str::to_owned),
            acl_file: value("aclfile")?.to_owned(),
            shared_settings_file: value("shared-settings-file")?.to_owned(),
        })
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "server {}", self.label)?;
        writeln!(f, "reserved {}", if self.has_data { "yes" } else { "no" })?;
        if let Some(visitor) = &self.visitor {
            writeln!(f, "visitor {visitor}")?;
        }
        if let Some(snapshot) = &self.snapshot {
            writeln!(f, "dbfilename {snapshot}")?;
        }
        writeln!(f, "aclfile {}", self.acl_file)?;
        writeln!(f, "shared-settings-file {}", self.shared_settings_file)
    }
}

/// What tells a server from the others in its directory: its port, or else the name of its Unix socket.
pub(super) fn label_of(config: &Config) -> String {
    match [config.port, config.tls_port].into_iter().find(|port| *port != 0) {
        Some(port) => port.to_string(),
        None => config.unixsocket.rsplit('/').next().unwrap_or_default().to_owned(),
    }
}
