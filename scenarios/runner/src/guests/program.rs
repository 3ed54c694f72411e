//! A `[[program]]` on a simulated machine.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::rc::Rc;

use squall_analysis::traffic::SharedTraffic;
use squall_clock::{Mono, Nanos};
use squall_guest::{Command, Surroundings, Tap};
use squall_net::{Address, Endpoint as ListenAt, Host, Listener};
use squall_scenario_format::access::DEFAULT_PORT;
use squall_scenario_format::programs::{ENDPOINT_NAMES, ProgramSpec, last_line};
use squall_sim::{ConnectionId, MachineId, MachineStatus, Process, SimHost, Testbed, World};

use super::Guests;
use super::supervision::Supervision;
use super::wiretap::{Peer, Wiretap};
use crate::nodes::roles::RoleDirectory;
use crate::nodes::sampler::Samples;
use crate::programs::endpoint::{Endpoint, Purpose};
use crate::programs::sentinel::Sentinel;
use crate::programs::{Services, environment, url};
use crate::run::processes::restart_after_exit;
use crate::run::program::{Guest, OUTPUT_MARK, ProgramEnd, ProgramRun};

/// The names and addresses of `[endpoint]`. No machine has such an address.
const ENDPOINTS: [(Purpose, &str, Ipv4Addr); 2] = [
    (Purpose::Writes, ENDPOINT_NAMES[0], Ipv4Addr::new(10, 255, 255, 1)),
    (Purpose::Reads, ENDPOINT_NAMES[1], Ipv4Addr::new(10, 255, 255, 2)),
];
const SENTINEL_MACHINE: &str = "sentinel.endpoint";
/// A report keeps the last lines of a program, and a page the first.
const LINES_KEPT: usize = 5_000;

#[derive(Clone)]
struct SimulatedProgram(Rc<State>);

struct State {
    guests: Guests,
    machine: MachineId,
    spec: ProgramSpec,
    services: Services,
    endpoint: Option<Endpoint>,
    roles: RoleDirectory,
    wiretap: Wiretap,
    supervision: Supervision,
    output: RefCell<VecDeque<(Mono, String)>>,
    lines: Cell<usize>,
    has_dialed_localhost: Cell<bool>,
    begun: Cell<Option<Mono>>,
    end: RefCell<Option<(Mono, ProgramEnd)>>,
}

impl Guests {
    /// The scenario's programs, whose machines exist. They can ask `sentinel` for the primary.
    pub(crate) fn programs(
        &self,
        samples: &Samples,
        sentinel: Option<Sentinel<World>>,
    ) -> Vec<Rc<dyn Guest>> {
        let (world, scenario) = (&self.0.world, &self.0.scenario);
        let endpoint = scenario.endpoint.map(|spec| Endpoint::new(spec, &scenario.first_primary().name));
        let address = |name: &str| Address {
            host: name.to_owned(),
            port: scenario.port_of(&scenario.first_primary().name),
        };
        let services = Services {
            sentinel: sentinel
                .filter(|_| !scenario.programs.is_empty())
                .map(|sentinel| serve(world, sentinel)),
            endpoint: endpoint.as_ref().map(|_| ENDPOINT_NAMES.map(address)),
        };
        let program = |(name, spec): (String, &ProgramSpec)| {
            Rc::new(SimulatedProgram(Rc::new(State {
                guests: self.clone(),
                machine: world.machine_by_name(&name).expect("the machines have been added"),
                spec: spec.clone(),
                services: services.clone(),
                endpoint: endpoint.clone(),
                roles: samples.roles.clone(),
                wiretap: Wiretap::new(world),
                supervision: Supervision::default(),
                output: RefCell::default(),
                lines: Cell::new(0),
                has_dialed_localhost: Cell::new(false),
                begun: Cell::new(None),
                end: RefCell::default(),
            }))) as Rc<dyn Guest>
        };
        scenario.program_machines().map(program).collect()
    }
}

/// Runs the Sentinel on a machine of its own.
fn serve(world: &World, sentinel: Sentinel<World>) -> Address {
    let program = move |host: SimHost| {
        let sentinel = sentinel.clone();
        Box::pin(async move {
            let here = ListenAt::Tcp(Address { host: "*".to_owned(), port: DEFAULT_PORT });
            let mut listener = host.listen(&here, 511).await.expect("the machine is its own");
            while let Ok(stream) = listener.accept().await {
                host.spawn(sentinel.clone().converse(host.clone(), stream));
            }
        }) as Process
    };
    world.start(world.add_machine(SENTINEL_MACHINE), Rc::new(program));
    world.address_of(SENTINEL_MACHINE)
}

impl SimulatedProgram {
    fn world(&self) -> &World {
        &self.0.guests.0.world
    }

    fn name(&self) -> String {
        self.world().machine_name(self.0.machine)
    }

    /// Runs one process of the program. The end of a fault starts the machine again, but a program that has ended
    /// is not run again.
    async fn run(self, host: SimHost) {
        if self.has_ended() {
            return;
        }
        let State { guests, spec, services, .. } = &*self.0;
        let mut variables = guests.0.inherited.clone();
        variables.extend(self.tls_url().map(|url| ("REDIS_TLS_URL".to_owned(), url)));
        variables.extend(environment(self.world(), &guests.0.scenario, services, (&self.name(), spec)));
        let command = Command {
            arguments: self.0.supervision.start(spec, &guests.0.scenario.variables),
            environment: variables.into_iter().collect(),
            has_own_folder: spec.load.is_some(),
            files: guests.0.loads.get(&spec.name).cloned().unwrap_or_default(),
            stuck_after: spec.stuck_after.0,
        };
        self.0.wiretap.started();
        let who = format!("the program `{}`", last_line(&spec.description()));
        let status = guests.run(&host, &who, &command, Rc::new(self.clone())).await;
        // Under a supervisor, a single exit is no failure. `malfunction` reports a program that keeps ending.
        if spec.restart {
            self.0.supervision.exited(self.world().now());
            restart_after_exit(&host);
        } else {
            self.set_end(ProgramEnd::of(status, spec.background));
        }
    }

    fn tls_url(&self) -> Option<String> {
        let scenario = &self.0.guests.0.scenario;
        let primary = &scenario.nodes.first().map(|_| scenario.first_primary())?.name;
        let host = if self.0.endpoint.is_some() { ENDPOINT_NAMES[0] } else { primary };
        Some(url(scenario, &Address { host: host.to_owned(), port: scenario.tls_port(primary)? }, true))
    }

    fn unmet_readiness(&self) -> Option<String> {
        self.0.supervision.unmet(&self.0.spec, self.world(), self.0.machine)
    }

    /// Why the program is not in working order. It need not be ready while a fault has stopped or paused its
    /// machine.
    fn malfunction(&self) -> Option<String> {
        if self.0.supervision.keeps_ending(self.world().now()) {
            return Some("keeps ending, and being restarted".to_owned());
        }
        let is_running = self.world().status(self.0.machine) == MachineStatus::Running;
        self.unmet_readiness().filter(|_| is_running).map(|unmet| format!("is not ready ({unmet})"))
    }

    fn hint(&self) -> Option<&'static str> {
        let is_about_dates = |line: &str| {
            ["not yet valid", "NotYetValid", "NotValidYet", "certificate has expired"]
                .iter()
                .any(|text| line.contains(text))
        };
        if self.0.has_dialed_localhost.get() {
            Some("it tried localhost:6379, where nothing listens; REDIS_URL names the server")
        } else if self.0.output.borrow().iter().any(|(_, line)| is_about_dates(line)) {
            Some(
                "a certificate is not valid at the simulated date, by default 2026-01-01; `date` sets another",
            )
        } else {
            self.0.supervision.was_restarted().then_some("it ended by itself, and was restarted")
        }
    }

    fn set_end(&self, end: ProgramEnd) {
        self.0.end.borrow_mut().get_or_insert((self.world().now(), end));
    }

    fn peer_at(&self, address: SocketAddrV4) -> Option<Peer> {
        let machine = self.world().machine_name(self.0.guests.machine_at(address)?);
        Some(Peer { machine, port: address.port() })
    }

    /// Where a connection really leads. `None` if the address lies outside the simulated world.
    fn destination(&self, to: SocketAddrV4) -> Option<SocketAddrV4> {
        let Some((endpoint, purpose)) = self.purpose_of(to) else {
            return (to.ip().is_loopback() || self.0.guests.machine_at(to).is_some()).then_some(to);
        };
        let node = self.world().machine_by_name(&endpoint.target(purpose))?;
        Some(SocketAddrV4::new(self.world().address(node), to.port()))
    }

    fn purpose_of(&self, address: SocketAddrV4) -> Option<(&Endpoint, Purpose)> {
        let (purpose, ..) = ENDPOINTS.iter().find(|(.., ip)| ip == address.ip())?;
        Some((self.0.endpoint.as_ref()?, *purpose))
    }
}

impl Guest for SimulatedProgram {
    fn start(&self) {
        self.0.begun.set(Some(self.world().now()));
        self.0.endpoint.iter().for_each(|endpoint| endpoint.follow(self.world(), &self.0.roles));
        let program = self.clone();
        self.world()
            .start(self.0.machine, Rc::new(move |host| Box::pin(program.clone().run(host)) as Process));
    }

    fn is_background(&self) -> bool {
        self.0.spec.background
    }

    fn has_started(&self) -> bool {
        self.0.begun.get().is_some()
    }

    fn is_ready(&self) -> bool {
        match &*self.0.end.borrow() {
            Some((_, end)) => *end == ProgramEnd::Passed,
            None => {
                // Without `ready`, a program that ends by itself, such as a migration, is ready only at its end.
                self.has_started()
                    && (self.is_background() || self.0.spec.ready.is_some())
                    && self.unmet_readiness().is_none()
            }
        }
    }

    fn is_recovering(&self) -> bool {
        let was_just_restarted = !self.0.supervision.is_stable(self.world().now());
        self.is_background() && !self.has_ended() && (was_just_restarted || self.malfunction().is_some())
    }

    /// A service with `ready` counts as having sent, because its readiness shows that it is at work.
    fn has_sent(&self) -> bool {
        self.0.wiretap.has_sent() || self.is_background() && self.0.spec.ready.is_some()
    }

    fn traffic(&self) -> SharedTraffic {
        self.0.wiretap.traffic()
    }

    fn has_ended(&self) -> bool {
        self.0.end.borrow().is_some()
    }

    fn stop(&self) {
        // A service has no exit status to tell that it never found its server, so it would pass without having been
        // tested. One that runs its own server at that port may only have dialed too early.
        let has_only_tried_localhost = self.0.has_dialed_localhost.get()
            && self.traffic().borrow().commands.is_empty()
            && !self.world().listens_at(self.0.machine, DEFAULT_PORT);
        self.set_end(match self.world().status(self.0.machine) {
            _ if self.is_background() && has_only_tried_localhost => {
                ProgramEnd::Failed("looked for Redis at localhost, and never reached a node".to_owned())
            }
            _ if self.is_background() => self.malfunction().map_or(ProgramEnd::Passed, ProgramEnd::Failed),
            MachineStatus::Off | MachineStatus::Stopped => {
                ProgramEnd::Failed("was killed for good, and never finished".to_owned())
            }
            MachineStatus::Running | MachineStatus::Paused => ProgramEnd::stopped(),
        });
        self.world().crash(self.0.machine);
    }

    fn patience(&self) -> Option<Nanos> {
        Some(self.0.guests.0.scenario.recovery.within.0)
    }

    fn result(&self) -> ProgramRun {
        let (ended, end) = self.0.end.borrow().clone().expect("it has been stopped");
        let hint = self.hint();
        ProgramRun {
            machine: self.name(),
            zone: self.0.spec.zone.clone(),
            command: Some(self.0.spec.description()),
            is_background: self.is_background(),
            end,
            ended,
            lasted: ended.since(self.0.begun.get().unwrap_or(ended)),
            output: self.0.output.take().into(),
            lines_omitted: self.0.lines.get().saturating_sub(LINES_KEPT),
            hint,
            ..self.0.wiretap.result()
        }
    }
}

impl Surroundings for SimulatedProgram {
    fn output(&self, line: &str) {
        let Some(line) = self.0.supervision.read(&self.0.spec, line) else { return };
        let line = self.0.guests.0.secrets.hide(line);
        let mut output = self.0.output.borrow_mut();
        if self.0.lines.replace(self.0.lines.get() + 1) < LINES_KEPT {
            self.world().annotate(&self.name(), format_args!("{OUTPUT_MARK}{line}"));
        } else {
            self.world().trace(&self.name(), format_args!("{OUTPUT_MARK}{line}"));
            output.pop_front();
        }
        output.push_back((self.world().now(), line));
    }

    fn hosts(&self) -> Vec<(String, Ipv4Addr)> {
        let endpoints = ENDPOINTS.iter().filter(|_| self.0.endpoint.is_some());
        let (mut hosts, scenario) = (self.0.guests.hosts(), &self.0.guests.0.scenario);
        hosts.extend(endpoints.map(|(_, name, ip)| ((*name).to_owned(), *ip)));
        for (alias, machine) in &scenario.hosts {
            let found = hosts.iter().find(|(name, _)| name == machine);
            hosts.extend(found.map(|(_, ip)| (alias.clone(), *ip)));
        }
        hosts
    }

    fn forbids_other_names(&self) -> bool {
        true
    }

    fn route(&self, to: SocketAddrV4) -> Option<SocketAddrV4> {
        let reached = self.destination(to)?;
        self.peer_at(reached).iter().for_each(|peer| self.0.wiretap.dialed(peer));
        Some(reached)
    }

    fn route_datagram(&self, to: SocketAddrV4) -> Option<SocketAddrV4> {
        self.0.wiretap.sent_datagram();
        self.destination(to)
    }

    fn connected(
        &self,
        dialed: SocketAddrV4,
        reached: SocketAddrV4,
        id: Option<ConnectionId>,
    ) -> Option<Box<dyn Tap>> {
        let is_default = dialed.ip().is_loopback() && dialed.port() == DEFAULT_PORT;
        self.0.has_dialed_localhost.update(|before| before || is_default && id.is_none());
        let peer = self.peer_at(reached)?;
        if let (Some(id), Some((endpoint, purpose))) = (id, self.purpose_of(dialed)) {
            endpoint.connected(id, purpose, peer.machine.clone());
        }
        let tap = self.0.wiretap.connected(peer, id)?;
        Some(self.0.guests.0.tls.decrypting(tap, id?, (self.0.guests.machine_at(reached)?, reached.port())))
    }

    fn accepted(&self, from: SocketAddrV4) -> Option<Box<dyn Tap>> {
        (!from.ip().is_loopback()).then(|| self.0.wiretap.accepted())
    }
}
