//! The machine on which `squall test` runs the user's test command, or their repair command.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::process::ExitStatus;
use std::rc::Rc;

use squall_guest::{Command, Surroundings, Tap};
use squall_scenario_format::programs::ProgramSpec;
use squall_sim::{ConnectionId, MachineId, Process, SimHost, World};
use squall_suite::session::{Additions, Machine, PROXY_PORT, Variable};

use super::Guests;

const LINES_KEPT: usize = 100;
/// Compose files and CI services usually give Redis one of these names.
const USUAL_NAMES: [&str; 2] = ["redis", "valkey"];
/// Nothing listens here, so a connection to it is refused.
const NOWHERE: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::LOCALHOST, 1);

/// Where connections to Redis lead.
#[derive(Clone)]
pub(crate) struct RedisRoute {
    pub(crate) node: MachineId,
    /// The ports at which programs look for it.
    pub(crate) ports: Vec<u16>,
    pub(crate) destination: SocketAddrV4,
}

#[derive(Clone)]
struct SuiteMachine(Rc<State>);

struct State {
    guests: Guests,
    machine: MachineId,
    spec: ProgramSpec,
    environment: BTreeMap<String, String>,
    redis: RedisRoute,
    output: RefCell<VecDeque<String>>,
    exit_status: Cell<Option<ExitStatus>>,
}

impl RedisRoute {
    /// The same route, but through the proxy on this machine.
    pub(crate) fn through(&self, proxy: Ipv4Addr) -> RedisRoute {
        RedisRoute { destination: SocketAddrV4::new(proxy, PROXY_PORT), ..self.clone() }
    }
}

impl Guests {
    /// Adds a machine for the command of `spec`.
    pub(crate) fn suite_machine(
        &self,
        spec: &ProgramSpec,
        environment: BTreeMap<String, String>,
        redis: RedisRoute,
    ) -> Rc<dyn Machine> {
        Rc::new(SuiteMachine(Rc::new(State {
            guests: self.clone(),
            machine: self.0.world.add_machine(&spec.name),
            spec: spec.clone(),
            environment,
            redis,
            output: RefCell::default(),
            exit_status: Cell::new(None),
        })))
    }
}

impl SuiteMachine {
    fn world(&self) -> &World {
        &self.0.guests.0.world
    }

    fn command(&self, additions: Additions) -> Command {
        let mut environment = self.0.environment.clone();
        for Variable { name, separator, value } in additions.variables {
            let own = environment.get(name).filter(|own| !own.is_empty());
            let joined = own.zip(separator).map(|(own, separator)| format!("{own}{separator}{value}"));
            environment.insert(name.to_owned(), joined.unwrap_or(value));
        }
        Command {
            arguments: vec!["/bin/sh".to_owned(), "-c".to_owned(), self.0.spec.run.clone()],
            environment: environment.into_iter().collect(),
            has_own_folder: false,
            files: additions.files,
            stuck_after: self.0.spec.stuck_after.0,
            shares_entropy: false,
        }
    }

    async fn run(self, host: SimHost, command: Command) {
        // `Guests::run` would begin with a random delay, and each run of a test has to see the same times.
        match self.0.guests.0.tracer.run(&host, &command, Rc::new(self.clone())).await {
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
        let command = self.command(additions);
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
        self.0.guests.0.tracer.reseed(self.0.machine, stream);
    }

    fn output(&self) -> Vec<String> {
        self.0.output.borrow().iter().cloned().collect()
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
        for (alias, machine) in &self.0.guests.0.scenario.hosts {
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
            self.0.guests.0.scenario.program_machines().filter_map(|(name, _)| world.machine_by_name(&name));
        let mut machines = std::iter::once(self.0.machine).chain(services);
        let listener =
            machines.find(|id| world.listens_at(*id, to.port())).filter(|id| *id != self.0.machine);
        Some(listener.map_or(to, |id| SocketAddrV4::new(world.address(id), to.port())))
    }

    fn route_datagram(&self, to: SocketAddrV4) -> Option<SocketAddrV4> {
        Some(if self.0.guests.machine_at(to).is_some() { to } else { NOWHERE })
    }

    fn connected(&self, _: SocketAddrV4, _: SocketAddrV4, _: Option<ConnectionId>) -> Option<Box<dyn Tap>> {
        None
    }
}
