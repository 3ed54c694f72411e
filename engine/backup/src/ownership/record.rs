//! What a server writes into its lock files, for other servers and for backups.

use std::fmt;

use squall_node::Config;

use crate::host::DynDisk;
use crate::source::read_small_file;

/// One line for each field, with its name and its value.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Owner {
    /// See [`label_of`].
    pub label: String,
    /// The server keeps data under this name, so the name stays its own while it is stopped.
    pub reserves_name: bool,
    /// `aclfile`, which may be empty.
    pub acl_file: String,
    pub shared_settings_file: String,
}

impl Owner {
    pub fn of(config: &Config, reserves_name: bool) -> Owner {
        Owner {
            label: label_of(config),
            reserves_name,
            acl_file: config.aclfile.clone(),
            shared_settings_file: config.shared_settings_file.clone(),
        }
    }

    /// None unless the lock file has a whole record.
    pub async fn read(disk: &dyn DynDisk, lock_file: &str) -> Option<Owner> {
        let text = read_small_file(disk, lock_file).await.ok()??;
        let text = std::str::from_utf8(&text).ok()?.strip_suffix('\n')?;
        let value = |name: &str| text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        Some(Owner {
            label: value("server")?.to_owned(),
            reserves_name: value("reserved")? == "yes",
            acl_file: value("aclfile")?.to_owned(),
            shared_settings_file: value("shared-settings-file")?.to_owned(),
        })
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "server {}", self.label)?;
        writeln!(f, "reserved {}", if self.reserves_name { "yes" } else { "no" })?;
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
