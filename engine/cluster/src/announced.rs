//! What a node announces of itself beyond the message header: its hostname, its human-readable name, and the
//! address for clients where it differs from the one for peers (Valkey's `cluster-announce-client-*`). It is
//! sent as gossip extensions and stored as fields of nodes.conf.

use std::fmt::Write;

use crate::wire::Extension;

/// The announced names and addresses of one node. An empty text and port zero mean "not set".
#[derive(Clone, Eq, Debug, Default)]
pub struct Announced {
    /// `cluster-announce-hostname`.
    pub hostname: String,
    /// `cluster-announce-human-nodename`.
    pub human_name: String,
    /// `cluster-announce-client-ipv4` and `cluster-announce-client-ipv6`.
    pub client_ipv4: String,
    pub client_ipv6: String,
    /// `cluster-announce-client-port` and `cluster-announce-client-tls-port`.
    pub client_port: u16,
    pub client_tls_port: u16,
    /// `availability-zone`, with `cluster-seeds`.
    pub zone: String,
    /// The port of the first node in the same process, for a server with `shards`. Nodes of one host with the
    /// same value fail together, so the manager keeps copies apart.
    pub first_shard_port: u16,
}

/// Each message is compared, and its texts are mostly empty. `==` passes the dangling pointer of an empty
/// string to `memcmp`, which is slow with it on processors with AVX-512. So bytes are compared one by one.
impl PartialEq for Announced {
    fn eq(&self, other: &Announced) -> bool {
        let Announced {
            hostname,
            human_name,
            client_ipv4,
            client_ipv6,
            client_port,
            client_tls_port,
            zone,
            first_shard_port,
        } = self;
        let same = |mine: &str, theirs: &str| mine.bytes().eq(theirs.bytes());
        same(hostname, &other.hostname)
            && same(human_name, &other.human_name)
            && *first_shard_port == other.first_shard_port
            && same(zone, &other.zone)
            && same(client_ipv4, &other.client_ipv4)
            && same(client_ipv6, &other.client_ipv6)
            && (*client_port, *client_tls_port) == (other.client_port, other.client_tls_port)
    }
}

impl Announced {
    /// Stores the value of one extension.
    pub(crate) fn apply_extension(&mut self, extension: &Extension) {
        match extension {
            Extension::Hostname(text) => self.hostname.clone_from(text),
            Extension::HumanName(text) => self.human_name.clone_from(text),
            Extension::ClientIpv4(text) => self.client_ipv4.clone_from(text),
            Extension::ClientIpv6(text) => self.client_ipv6.clone_from(text),
            Extension::Zone(text) => self.zone.clone_from(text),
            Extension::FirstShardPort(port) => self.first_shard_port = *port,
            Extension::ClientPort(port) => self.client_port = *port,
            Extension::ClientTlsPort(port) => self.client_tls_port = *port,
            Extension::Forgotten { .. }
            | Extension::Shard(_)
            | Extension::Secret(_)
            | Extension::Pass(_)
            | Extension::TakenPass(_)
            | Extension::Unknown(_) => {}
        }
    }

    pub(crate) fn extensions(&self) -> impl Iterator<Item = Extension> {
        let set_text = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
        let set_port = |port: u16| Some(port).filter(|port| *port != 0);
        let extensions = [
            set_text(&self.hostname).map(Extension::Hostname),
            set_text(&self.human_name).map(Extension::HumanName),
            set_text(&self.client_ipv4).map(Extension::ClientIpv4),
            set_text(&self.client_ipv6).map(Extension::ClientIpv6),
            set_port(self.client_port).map(Extension::ClientPort),
            set_port(self.client_tls_port).map(Extension::ClientTlsPort),
            set_text(&self.zone).map(Extension::Zone),
            set_port(self.first_shard_port).map(Extension::FirstShardPort),
        ];
        extensions.into_iter().flatten()
    }

    /// Appends the fields of nodes.conf, each after a comma. The hostname has its own place in the line.
    pub(crate) fn write_fields(&self, line: &mut String) {
        let texts = [
            ("nodename", &self.human_name),
            ("client-ipv4", &self.client_ipv4),
            ("client-ipv6", &self.client_ipv6),
            ("availability-zone", &self.zone),
        ];
        let ports = [
            ("client-tcp-port", self.client_port),
            ("client-tls-port", self.client_tls_port),
            ("first-shard-port", self.first_shard_port),
        ];
        for (name, text) in texts.into_iter().filter(|(_, text)| !text.is_empty()) {
            write!(line, ",{name}={text}").expect("a string takes everything");
        }
        for (name, port) in ports.into_iter().filter(|(_, port)| *port != 0) {
            write!(line, ",{name}={port}").expect("a string takes everything");
        }
    }

    /// Reads one field of nodes.conf. Unknown fields are ignored, since newer servers may write more.
    pub(crate) fn parse_field(&mut self, name: &str, value: &str) -> Result<(), &'static str> {
        let port = || value.parse::<u16>().map_err(|_| "invalid port");
        match name {
            "nodename" => value.clone_into(&mut self.human_name),
            "client-ipv4" => value.clone_into(&mut self.client_ipv4),
            "client-ipv6" => value.clone_into(&mut self.client_ipv6),
            "availability-zone" => value.clone_into(&mut self.zone),
            "client-tcp-port" => self.client_port = port()?,
            "client-tls-port" => self.client_tls_port = port()?,
            "first-shard-port" => self.first_shard_port = port()?,
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_field_counts_for_equality() {
        let texts = [
            Extension::Hostname,
            Extension::HumanName,
            Extension::ClientIpv4,
            Extension::ClientIpv6,
            Extension::Zone,
        ];
        let ports = [Extension::ClientPort(1), Extension::ClientTlsPort(1), Extension::FirstShardPort(1)];
        for extension in texts.map(|text| text("a".to_owned())).into_iter().chain(ports) {
            let mut announced = Announced::default();
            announced.apply_extension(&extension);
            assert_eq!(announced, announced.clone());
            assert_ne!(announced, Announced::default());
        }
    }
}
