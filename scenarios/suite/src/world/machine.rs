//! The machine on which `squall test` runs the user's test command, or their repair command.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::process::ExitStatus;
use std::rc::Rc;

use bytes::BytesMut;
use squall_guest::{Command, Surroundings, Tap, Variable};
use squall_resp::{Limits, Parsed, RequestParser};
use squall_runner::guests::Guests;
use squall_scenario_format::programs::ProgramSpec;
use squall_sim::{ConnectionId, MachineId, Process, SimHost, World};

use crate::session::{Additions, Machine, OtherConnections, PROXY_PORT};

const LINES_KEPT: usize = 100;
/// Compose files and CI services usually give Redis one of these names.
const USUAL_NAMES: [&str; 2] = ["redis", "valkey"];
/// Nothing listens here, so a connection to it is refused.
const NOWHERE: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::LOCALHOST, 1);

/// Where connections to Redis lead.
#[derive(Clone)]
pub(super) struct RedisRoute {
    pub(super) node: MachineId,
    /// The ports at which programs look for it.
    pub(super) ports: Vec<u16>,
    pub(super) destination: SocketAddrV4,
}

#[derive(Clone)]
struct SuiteMachine(Rc<State>);

struct State {
    guests: Guests,
    machine: MachineId,
    spec: ProgramSpec,
    environment: BTreeMap<String, String>,
    /// What each of its programs gets in addition, since the last start.
    variables: RefCell<Vec<Variable>>,
    redis: RedisRoute,
    other_connections: RefCell<OtherConnections>,
    output: RefCell<VecDeque<String>>,
    exit_status: Cell<Option<ExitStatus>>,
}

/// Counts the Redis commands on a connection that does not lead to the proxy.
struct CommandCounter {
    machine: SuiteMachine,
    port: u16,
    /// The bytes of an incomplete command. `None` once the connection has turned out to speak another protocol.
    input: RefCell<Option<BytesMut>>,
    /// It goes on where the last chunk has ended, so that a long command is read only once.
    parser: RefCell<RequestParser>,
}

impl RedisRoute {
    /// The same route, but through the proxy on this machine.
    pub(super) fn through(&self, proxy: Ipv4Addr) -> RedisRoute {
        RedisRoute { destination: SocketAddrV4::new(proxy, PROXY_PORT), ..self.clone() }
    }
}

/// Adds a machine for the command of `spec`.
pub(super) fn add(
    guests: &Guests,
    spec: &ProgramSpec,
    environment: BTreeMap<String, String>,
    redis: RedisRoute,
) -> Rc<dyn Machine> {
    Rc::new(SuiteMachine(Rc::new(State {
        guests: guests.clone(),
        machine: guests.world().add_machine(&spec.name),
        spec: spec.clone(),
        environment,
        variables: RefCell::default(),
        redis,
        other_connections: RefCell::default(),
        output: RefCell::default(),
        exit_status: Cell::new(None),
    })))
}

impl SuiteMachine {
    fn world(&self) -> &World {
        self.0.guests.world()
    }

    fn command(&self, files: Vec<(String, Vec<u8>)>) -> Command {
        Command {
            arguments: vec!["/bin/sh".to_owned(), "-c".to_owned(), self.0.spec.run.clone()],
            environment: self.0.environment.clone().into_iter().collect(),
            has_own_folder: false,
            files,
            stuck_after: self.0.spec.stuck_after.0,
        }
    }

    async fn run(self, host: SimHost, command: Command) {
        // `Guests::run` would begin with a random delay, and each run of a test has to see the same times.
        match self.0.guests.tracer().run(&host, &command, Rc::new(self.clone())).await {
            Ok(status) => self.0.exit_status.set(Some(status)),
            Err(halt) => self.0.guests.halt_of(&format!("`{}`", self.0.spec.run), halt),
        }
    }
}

impl Machine for SuiteMachine {
    fn start(&self, additions: Additions) {
        self.stop();
        self.0.output.take();
        self.0.exit_status.set(None);
        // What the last start has written is thrown away.
        self.world().replace_disk(self.0.machine);
        self.0.variables.replace(additions.variables);
        let command = self.command(additions.files);
        let machine = self.clone();
        let program = move |host| Box::pin(machine.clone().run(host, command.clone())) as Process;
        self.world().start(self.0.machine, Rc::new(program));
    }

    fn stop(&self) {
        self.world().crash(self.0.machine);
    }

    fn exit_status(&self) -> Option<ExitStatus> {
        self.0.exit_status.get()
    }

    fn reseed(&self, stream: u64) {
        self.0.guests.tracer().reseed(self.0.machine, stream);
    }

    fn output(&self) -> Vec<String> {
        self.0.output.borrow().iter().cloned().collect()
    }

    fn take_other_connections(&self) -> OtherConnections {
        self.0.other_connections.take()
    }
}

impl Surroundings for SuiteMachine {
    fn output(&self, line: &str) {
        let mut output = self.0.output.borrow_mut();
        if output.len() == LINES_KEPT {
            output.pop_front();
        }
        output.push_back(line.to_owned());
    }

    fn hosts(&self) -> Vec<(String, Ipv4Addr)> {
        let mut hosts = self.0.guests.hosts();
        let node = self.world().address(self.0.redis.node);
        for (alias, machine) in &self.0.guests.scenario().hosts {
            // Nothing fails over here, so an endpoint always stands for the node.
            let ip = self.world().machine_by_name(machine).map_or(node, |id| self.world().address(id));
            hosts.push((alias.clone(), ip));
        }
        for name in USUAL_NAMES {
            if hosts.iter().all(|(known, _)| known != name) {
                hosts.push((name.to_owned(), node));
            }
        }
        hosts
    }

    /// The machine is simply offline. A test that needs the network fails, and the others can still be judged.
    fn forbids_other_names(&self) -> bool {
        false
    }

    fn route(&self, to: SocketAddrV4) -> Option<SocketAddrV4> {
        let world = self.world();
        let RedisRoute { node, ports, destination } = &self.0.redis;
        let is_local = to.ip().is_loopback();
        if ports.contains(&to.port()) && (is_local || *to.ip() == world.address(*node)) {
            return Some(*destination);
        }
        if !is_local {
            return Some(if self.0.guests.machine_at(to).is_some() { to } else { NOWHERE });
        }
        // Tests expect a service at localhost, as if its container had published the port.
        let services =
            self.0.guests.scenario().program_machines().filter_map(|(name, _)| world.machine_by_name(&name));
        let mut machines = std::iter::once(self.0.machine).chain(services);
        let listener =
            machines.find(|id| world.listens_at(*id, to.port())).filter(|id| *id != self.0.machine);
        Some(listener.map_or(to, |id| SocketAddrV4::new(world.address(id), to.port())))
    }

    fn route_datagram(&self, to: SocketAddrV4) -> Option<SocketAddrV4> {
        Some(if self.0.guests.machine_at(to).is_some() { to } else { NOWHERE })
    }

    fn variables(&self) -> Vec<Variable> {
        self.0.variables.borrow().clone()
    }

    fn connected(
        &self,
        dialed: SocketAddrV4,
        reached: SocketAddrV4,
        connection: Option<ConnectionId>,
    ) -> Option<Box<dyn Tap>> {
        // The machine of the proxy also has the port for the plugins.
        if reached.ip() == self.0.redis.destination.ip() {
            return None;
        }
        if connection.is_none() && dialed.ip().is_loopback() {
            self.0.other_connections.borrow_mut().refused_ports.insert(dialed.port());
        }
        let input = RefCell::new(Some(BytesMut::new()));
        Some(Box::new(CommandCounter {
            machine: self.clone(),
            port: dialed.port(),
            input,
            parser: RefCell::default(),
        }))
    }
}

impl Tap for CommandCounter {
    fn sent(&self, bytes: &[u8]) {
        let mut state = self.input.borrow_mut();
        let Some(input) = state.as_mut() else { return };
        input.extend_from_slice(bytes);
        // Any line of text is an inline command, so only arrays count, which all client libraries send.
        while input.starts_with(b"*") {
            match self.parser.borrow_mut().parse(input, &Limits::default()) {
                Ok(Parsed::Incomplete) => return,
                Ok(Parsed::Command { consumed } | Parsed::Empty { consumed }) => {
                    drop(input.split_to(consumed))
                }
                Err(_) => break,
            }
            *self.machine.0.other_connections.borrow_mut().commands_by_port.entry(self.port).or_default() +=
                1;
        }
        // What is left is no array of RESP, so the connection speaks another protocol.
        state.take_if(|input| !input.is_empty());
    }

    fn received(&self, _: &[u8]) {}
}
