//! Where a server is reached, and what the text of a connection's address tells.

use std::fmt;
use std::str::FromStr;

/// Longer names are none that the network knows.
const HOST_BYTES_MAX: usize = 255;

/// An address to connect to: a host name or an IP literal, and a port.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct Address {
    /// A host name or an IP literal.
    pub host: String,
    /// The TCP port.
    pub port: u16,
}

impl Address {
    /// The address of this host and port.
    pub fn new(host: impl Into<String>, port: u16) -> Address {
        Address { host: host.into(), port }
    }

    /// Reads the two words that commands and files have for an address.
    pub fn from_words(host: &str, port: &str) -> Option<Address> {
        let port = port.parse().ok().filter(|port| *port != 0)?;
        (!host.is_empty()).then(|| Address::new(host, port))
    }

    /// `host port`
    pub fn words(&self) -> impl fmt::Display {
        fmt::from_fn(|f| write!(f, "{} {}", self.host, self.port))
    }
}

impl fmt::Display for Address {
    /// `host:port`, with brackets around an IPv6 literal.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}

impl FromStr for Address {
    type Err = ();

    /// Reads `host:port`, with or without brackets.
    fn from_str(text: &str) -> Result<Address, ()> {
        let (host, port) = text.rsplit_once(':').ok_or(())?;
        let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        let is_foreign = |letter: char| letter.is_whitespace() || letter.is_control() || letter == ',';
        if host.len() > HOST_BYTES_MAX || host.contains(is_foreign) {
            return Err(());
        }
        Address::from_words(host, port).ok_or(())
    }
}

/// The host of `ip:port` or `[ip]:port`.
pub fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']'])
}

/// Whether a peer with this address is on the same machine: a loopback address, or a Unix socket.
pub fn is_local(peer: &str) -> bool {
    peer.starts_with("127.") || peer.starts_with("[::1]") || peer.starts_with('/')
}
