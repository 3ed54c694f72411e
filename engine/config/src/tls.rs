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

    /// Whether this server is meant to reach others by TLS, and so needs an authority for their certificates. A single
    /// server whose links are encrypted only by default needs none.
    pub fn expects_tls_links(&self) -> bool {
        let has_peers = self.replicaof.is_some()
            || self.has_cluster_bus()
            || !self.group_members.is_empty()
            || !self.site_peers.is_empty();
        (self.tls_replication && (has_peers || self.names("tls-replication")))
            || (self.tls_cluster && (has_peers || self.names("tls-cluster")))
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
