//! What a session needs from the simulated world around it. The module `world` provides it.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitStatus;
use std::rc::Rc;

use squall_clock::Mono;
use squall_guest::Variable;
use squall_net::Address;
use squall_sim::SimHost;

/// The port of the proxy, to which all of the suite's connections to Redis have to lead.
pub const PROXY_PORT: u16 = 6379;
/// The port at which plugins reach the session.
pub const CONTROL_PORT: u16 = 6378;

/// The machine of the server on which calls are repeated. In a world without it, each fault gets a run of its whole test.
pub const SECOND_NODE: &str = "second.squall";

/// A world whose server and services are running.
pub struct Stage {
    /// The machine of the session and its proxy.
    pub host: SimHost,
    pub node: Address,
    /// The local ports that lead to the proxy. A plugin also leads the clients that it knows there from any other address.
    pub redis_ports: Vec<u16>,
    /// The date at which the command starts, in microseconds since 1970. It is the same in each world.
    pub date_micros: u64,
    /// Other programs reach the node directly, so its data can change unseen.
    pub has_services: bool,
    pub suite: Rc<dyn Machine>,
    /// The machine for the command of `--repair`.
    pub repair: Option<Rc<dyn Machine>>,
    /// Present if the command runs outside of the world.
    pub contact: Option<Contact>,
}

/// Where a command finds the plugins, and how those reach the session.
#[derive(Clone)]
pub struct Contact {
    pub folder: String,
    pub host: String,
    pub control_port: u16,
    pub proxy_port: u16,
}

/// A machine that runs one command of the user's.
pub trait Machine {
    /// Starts the command, with the project's files as they are on disk.
    fn start(&self, additions: Additions);

    /// Kills all its processes.
    fn stop(&self);

    /// How the command has ended since its last start.
    fn exit_status(&self) -> Option<ExitStatus>;

    /// From now on, its entropy and the order of its threads follow from this number.
    fn reseed(&self, stream: u64);

    /// The last lines that it has printed since its last start.
    fn output(&self) -> Vec<String>;

    /// What its connections that do not lead to the proxy have done since the last call.
    fn take_other_connections(&self) -> OtherConnections;

    /// Until this time, the session expects nothing of the command. A machine in real time need not wait for it.
    fn hurry_until(&self, _time: Mono) {}

    /// The date that a program without a plugin sees, if the session cannot set it.
    fn real_date_micros(&self) -> Option<u64> {
        None
    }

    /// Why the command cannot be tested on this machine.
    fn problem(&self) -> Option<String> {
        None
    }
}

#[derive(Debug, Default)]
pub struct OtherConnections {
    /// How many Redis commands each port has been sent.
    pub commands_by_port: BTreeMap<u16, usize>,
    /// The local ports at which nobody was listening.
    pub refused_ports: BTreeSet<u16>,
}

/// What a command gets besides the user's environment.
#[derive(Clone, Debug, Default)]
pub struct Additions {
    /// Files for [`squall_guest::OWN_FOLDER`].
    pub files: Vec<(String, Vec<u8>)>,
    pub variables: Vec<Variable>,
}
