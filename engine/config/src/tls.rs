//! Groups of parameters that are applied together, because they depend on files or ports that may not be
//! available.

use crate::{Config, Parameter};

impl Config {
    /// Whether TLS is used for any connection, which requires certificates.
    pub fn uses_tls(&self) -> bool {
        self.tls_port != 0
            || self.tls_proxy_port != 0
            || self.tls_memcached_port != 0
            || self.tls_replication
            || self.tls_cluster
    }
}

impl Parameter {
    /// Whether the parameter concerns TLS. Setting such a parameter to its current value reloads the files.
    pub fn is_tls(name: &[u8]) -> bool {
        name.get(..4).is_some_and(|start| start.eq_ignore_ascii_case(b"tls-"))
    }

    /// Whether the parameter determines the addresses and ports on which the server listens.
    pub fn is_listening(name: &[u8]) -> bool {
        let names = ["bind", "metrics-bind", "metrics-port", "port", "tls-port"];
        names.iter().any(|known| name.eq_ignore_ascii_case(known.as_bytes()))
    }
}
