//! The direct mode: the test command is an ordinary child process, so it needs neither ptrace nor namespaces.
//!
//! The server, the proxy and the session still live in a simulated world, which runs on any Unix. Only the machine of the
//! tests is replaced:
//!
//! - `bridge` carries real connections into the world, and `clock` keeps the world's time in step with real time.
//! - `workspace` is the folder with the plugins, and `machine` starts and ends the command.
//! - The plugins do what the simulator would do from outside: they set the date and the entropy, tell when time can be
//!   skipped, and keep the process away from real servers. `plugins/direct` has these parts.

#![allow(
    clippy::disallowed_methods,
    reason = "the tests run in real processes, on real sockets and in real time"
)]

mod bridge;
mod clock;
mod link;
mod machine;
mod own_server;
mod workspace;

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::rc::Rc;

use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketType, bind, socket, sockopt};
use serde_json::json;
use squall_net::{Address, Host};
use squall_sim::SimHost;

pub use clock::{RealTime, current_minute};

use crate::session::{CONTROL_PORT, Contact, Machine, PROXY_PORT};
use bridge::{Bridge, Destination};
use clock::Clock;
use machine::DirectMachine;
use workspace::Workspace;

const LOCALHOST: &str = "127.0.0.1";

/// What the machines of one world are made from.
#[derive(Clone)]
pub struct Setup {
    /// Lines for the shell.
    pub command: String,
    pub repair: Option<String>,
    /// The addresses in it are those of the simulated world.
    pub environment: BTreeMap<String, String>,
    pub node: Address,
    /// The name of the session's machine.
    pub proxy: String,
    /// The ports at which the tests look for Redis, and one of them at which a real server listens.
    pub redis_ports: Vec<u16>,
    pub occupied_port: Option<u16>,
    pub seed: u64,
    pub real_time: RealTime,
}

/// The parts of a stage in which the two modes differ.
#[derive(Clone)]
pub struct Machines {
    pub suite: Rc<dyn Machine>,
    pub repair: Option<Rc<dyn Machine>>,
    pub contact: Option<Contact>,
}

impl Setup {
    /// From now on, the world of `host` runs in real time. It fails if a command could reach a real Redis.
    pub fn start(&self, host: &SimHost) -> io::Result<Machines> {
        let clock = Rc::new(Clock::new(host, self.real_time.clone()));
        let mut bridge = Bridge::new(host, &clock);
        let of_session = |port| Address { host: self.proxy.clone(), port };
        let proxy_port = bridge.listen(Destination::World(of_session(PROXY_PORT)))?;
        let control_port = bridge.listen(Destination::World(of_session(CONTROL_PORT)))?;
        let clock_port = bridge.listen(Destination::Clock)?;
        let machine = |command: &str, redis_port: u16| {
            let settings = json!({
                "redis_port": redis_port,
                "control_port": control_port,
                "clock_port": clock_port,
                "redis_ports": self.redis_ports,
                "occupied_port": self.port_to_guard(),
                "vetted_ports": self.vetted_ports(),
                "seed": self.seed.to_string(),
            });
            let workspace = Workspace::create(settings, self.environment_for(redis_port))?;
            if let Some(port) = self.port_to_guard() {
                workspace.vet(command, port)?;
            }
            clock.publish_in(&workspace.plugins().join("clock"))?;
            io::Result::Ok(Rc::new(DirectMachine::new(command, workspace, &clock)))
        };
        let suite = machine(&self.command, proxy_port)?;
        let mut repair: Option<Rc<dyn Machine>> = None;
        if let Some(command) = &self.repair {
            repair = Some(machine(command, bridge.listen(Destination::World(self.node.clone()))?)?);
        }
        let folder = suite.workspace.plugins().display().to_string();
        let contact = Contact { folder, host: LOCALHOST.to_owned(), control_port, proxy_port };
        host.spawn(bridge.run());
        Ok(Machines { suite, repair, contact: Some(contact) })
    }

    fn port_to_guard(&self) -> Option<u16> {
        self.occupied_port.or(*own_server::OCCUPIED_PORT)
    }

    /// The first argument of `vet.sh`: the occupied port, or a question mark and the ports that may be taken later.
    fn vetted_ports(&self) -> String {
        let free: Vec<String> =
            self.redis_ports.iter().chain(&*own_server::PORTS).map(u16::to_string).collect();
        self.port_to_guard().map_or_else(|| format!("? {}", free.join(" ")), |port| port.to_string())
    }

    /// The environment of a command that finds Redis at this real port.
    fn environment_for(&self, port: u16) -> BTreeMap<String, String> {
        let mut environment = self.environment.clone();
        for value in environment.values_mut() {
            *value = value.replace(&self.node.to_string(), &format!("{LOCALHOST}:{port}"));
        }
        environment.insert("REDIS_HOST".to_owned(), LOCALHOST.to_owned());
        environment.insert("REDIS_PORT".to_owned(), port.to_string());
        // Otherwise the order of a set, and so of the commands, would differ between two starts of Python.
        environment.entry("PYTHONHASHSEED".to_owned()).or_insert((self.seed as u32).to_string());
        environment
    }
}

/// Whether a server of this computer may be listening at the port. It is not contacted: the port is only bound for a moment.
pub fn is_occupied(port: u16) -> bool {
    // macOS reports a conflict only for the very address that the server has bound.
    let addresses: [IpAddr; 4] = [
        Ipv4Addr::LOCALHOST.into(),
        Ipv4Addr::UNSPECIFIED.into(),
        Ipv6Addr::LOCALHOST.into(),
        Ipv6Addr::UNSPECIFIED.into(),
    ];
    let try_to_bind = |ip: IpAddr| {
        let family = if ip.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
        let probe = socket(family, SocketType::STREAM, None)?;
        // The closed connections of a server that has just been stopped do not count.
        sockopt::set_socket_reuseaddr(&probe, true)?;
        bind(&probe, &SocketAddr::new(ip, port))
    };
    // A privileged port cannot be probed, so it counts as occupied. Other errors mean that the address does not
    // exist here, as on a computer without IPv6.
    addresses.into_iter().any(|ip| matches!(try_to_bind(ip), Err(Errno::ADDRINUSE | Errno::ACCESS)))
}
