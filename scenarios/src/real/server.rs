//! The server program under test: its path, its name and version, and the configuration of each node. Every node has
//! an address of its own on loopback. Peers and clients use the port of its proxy; the node connects from its own
//! address, by which the proxies recognise it.

#![allow(clippy::disallowed_methods, reason = "real programs lie on a real disk")]

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;

use squall_net::Address;

use super::process::find_on_path;
use crate::format::file::{NodeSpec, Scenario};
use crate::format::sentinel_group::SentinelGroup;
use crate::report::ServerProgram;
use crate::run::bootstrap::BUS_PORT_OFFSET;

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

impl ServerProgram {
    /// Finds a program by its path, in the directory of this program, or on PATH.
    pub fn find(given: &str) -> Result<ServerProgram, String> {
        let beside = || {
            let file = std::env::current_exe().ok()?.parent()?.join(given);
            file.is_file().then_some(file)
        };
        let path = match given.contains('/') {
            true => Some(PathBuf::from(given)).filter(|path| path.is_file()),
            false => beside().or_else(|| find_on_path(given)),
        };
        let path = path.ok_or_else(|| format!("{given}: no such program, here or on PATH"))?;
        // Symbolic links are kept, because some programs decide by their name what they do.
        let path = std::path::absolute(path).map_err(|error| format!("{given}: {error}"))?;
        let output = Command::new(&path).arg("--version").output();
        let output = output.map_err(|error| format!("{}: {error}", path.display()))?;
        let output = String::from_utf8_lossy(&output.stdout);
        Ok(ServerProgram {
            name: name_of(&path, &output),
            is_squall: output.to_lowercase().contains("squall"),
            path,
        })
    }
}

/// The program's name, and the first word of its output that looks like a version.
pub fn name_of(path: &Path, output: &str) -> String {
    let file = path.file_name().unwrap_or_default().to_string_lossy();
    let is_version = |word: &&str| word.contains('.') && word.starts_with(|c: char| c.is_ascii_digit());
    // Squall names the version of Redis first, for scripts that read it.
    let output = output.split_once("(Squall ").map_or(output, |(_, own)| own);
    let mut words = output.split([' ', '=', ',', ')', '\n']).map(|word| word.trim_start_matches('v'));
    match words.find(is_version) {
        Some(version) => format!("{file} {version}"),
        None => file.into_owned(),
    }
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
    if *bus_offset != BUS_PORT_OFFSET {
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
