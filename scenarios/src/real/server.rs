//! The configuration of each real server. Every node has
//! an address of its own on loopback. Peers and clients use the port of its proxy; the node connects from its own
//! address, by which the proxies recognise it.

use std::net::Ipv4Addr;
use std::path::Path;

use squall_net::Address;
use squall_runner::run::bootstrap::BUS_PORT_OFFSET;
use squall_scenario_format::access::DEFAULT_PORT;
use squall_scenario_format::file::{NodeSpec, Scenario};
use squall_scenario_format::sentinel_group::SentinelGroup;

pub(super) const CONFIG_FILE: &str = "server.conf";
/// The file whose presence makes the process a sentinel.
pub(super) const SENTINEL_FILE: &str = "sentinel.conf";

/// The address that peers know, and the port on which the server itself listens.
#[derive(Clone, Debug)]
pub struct ServerAddress {
    pub ip: Ipv4Addr,
    pub port: u16,
    pub server_port: u16,
    /// Both have their port for the cluster bus this much higher.
    pub bus_offset: u16,
}

/// The redis.conf of a node: that of the scenario, followed by addresses and ports, which override it.
pub(super) fn config_text(
    scenario: &Scenario,
    spec: &NodeSpec,
    address: &ServerAddress,
    primary: Option<&Address>,
    directory: &Path,
) -> String {
    let ServerAddress { ip, port, server_port: behind, bus_offset } = address;
    let mut text = scenario.config_text(&NodeSpec { replica_of: None, ..spec.clone() });
    let mut say = |name: &str, value: &dyn std::fmt::Display| text.push_str(&format!("{name} {value}\n"));
    say("bind", ip);
    say("port", behind);
    say("dir", &directory.display());
    say("bind-source-addr", ip);
    say("replica-announce-ip", ip);
    say("replica-announce-port", port);
    say("cluster-announce-ip", ip);
    say("cluster-announce-port", port);
    say("cluster-announce-bus-port", &(port + bus_offset));
    if *bus_offset != BUS_PORT_OFFSET || scenario.port_of(&spec.name) != DEFAULT_PORT {
        say("cluster-port", &(behind + bus_offset));
    }
    if let Some(Address { host, port }) = primary {
        say("replicaof", &format!("{host} {port}"));
    }
    text
}

/// The sentinel.conf of a sentinel that starts for the first time.
pub(super) fn sentinel_text(
    group: &SentinelGroup,
    address: &ServerAddress,
    primary: &Address,
    directory: &Path,
) -> String {
    let ServerAddress { ip, port, server_port: behind, .. } = address;
    let directory = directory.display();
    format!(
        "{}bind {ip}\ndir {directory}\nbind-source-addr {ip}\nsentinel announce-ip {ip}\nsentinel announce-port {port}\n",
        group.file_text(*behind, primary)
    )
}
