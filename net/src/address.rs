//! Addresses to listen on and to connect to. The host resolves names, not its caller, so a simulated world can map a
//! name to an address of its own.

use std::fmt;
use std::path::PathBuf;

pub use squall_base::Address;

/// An address to listen on.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub enum Endpoint {
    /// TCP: a bind address (a name or an IP literal; `*` means every IPv4 interface, `::*` every IPv6 one) and a
    /// port.
    Tcp(Address),
    /// TLS over TCP, with the settings of the last successful [`Host::configure_tls`](crate::Host::configure_tls).
    Tls(Address),
    /// The same for other servers: whoever connects must have a valid certificate, whatever
    /// [`TlsSettings::client_certificates`](crate::TlsSettings::client_certificates) says.
    MutualTls(Address),
    /// A Unix socket: its path, its file mode (0 keeps the mode that the umask gives), and its group, by name or
    /// number (empty: the group of the process).
    Unix {
        /// The path of the socket's file.
        path: PathBuf,
        /// The mode of the file.
        mode: u32,
        /// The group of the file.
        group: String,
    },
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Endpoint::Tcp(address) | Endpoint::Tls(address) | Endpoint::MutualTls(address) => address.fmt(f),
            Endpoint::Unix { path, .. } => path.display().fmt(f),
        }
    }
}
