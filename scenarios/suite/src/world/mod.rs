//! The worlds in which `squall test` runs a suite: a node, the services of a scenario, and a machine for the tests.

mod machine;

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddrV4;
use std::path::PathBuf;
use std::pin::pin;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::future::{Either, select};
use squall_clock::Nanos;
use squall_guest::Halt;
use squall_net::Address;
use squall_resp::Value;
use squall_runner::guests::{GuestSetup, Guests, cannot_run};
use squall_runner::nodes::sampler::Samples;
use squall_runner::programs::{Services, environment};
use squall_runner::rules::SquallRules;
use squall_runner::run::operator::run_on_machine;
use squall_runner::run::program::{Guest, ProgramEnd};
use squall_runner::run::runner::Runner;
use squall_runner::run::start_order::start_in_order;
use squall_scenario_format::access::DEFAULT_PORT;
use squall_scenario_format::file::Scenario;
use squall_scenario_format::programs::{ENDPOINT_NAMES, PROGRAM, ProgramSpec};
use squall_sim::{Client, Latency, LinkChange, MachineId, SimHost, Span, Testbed, World, WorldOptions};

use crate::campaign::{Worker, Worlds};
use crate::direct::{Machines, RealTime, Setup, current_minute, is_occupied};
use crate::session::{SECOND_NODE, Stage};
use machine::RedisRoute;

const ONE_NODE: &str = "[[node]]\nname = \"redis\"\n";
/// These differ from shell to shell, and would shift the memory of the suite's processes.
const SHELL_VARIABLES: [&str; 4] = ["_", "OLDPWD", "SHLVL", "PWD"];
const POLL_INTERVAL: Nanos = Nanos::from_millis(10);
/// Collecting a large suite computes for long without a system call.
const STUCK_AFTER: Span = Span(Nanos::from_secs(30));
/// 2026-01-01 01:00 UTC, which is an hour after the simulator's clocks begin.
const FIRST_DATE: Duration = Duration::from_secs(1_767_229_200);
/// Whole weeks, so that the tests always run on the same weekday.
const DATE_STEP: Duration = Duration::from_secs(28 * 86_400);
const FILES_DATED_MAX: usize = 20_000;

/// All that a world for a suite is made from.
#[derive(Clone)]
pub struct SuiteWorlds {
    /// It has neither faults nor the suite among its programs.
    scenario: Scenario,
    suite: ProgramSpec,
    repair: Option<String>,
    /// The user's environment. Unlike other programs, a test command gets all of it.
    variables: BTreeMap<String, String>,
    ports: Vec<u16>,
    /// The date at which the command starts, in microseconds since 1970.
    date_micros: u64,
    seed: u64,
}

/// What `squall test` was asked for.
pub struct SuiteRequest {
    /// A line for the shell.
    pub command: String,
    pub repair: Option<String>,
    pub scenario: Option<Scenario>,
    /// The binary of a real server.
    pub server: Option<String>,
    /// Further local ports at which the tests find Redis.
    pub ports: Vec<u16>,
    pub seed: u64,
}

impl SuiteWorlds {
    /// The error says what the scenario has that `squall test` cannot work with.
    pub fn new(request: SuiteRequest) -> Result<SuiteWorlds, String> {
        let plain = Scenario::read("the default scenario", ONE_NODE, &SquallRules)
            .map_err(|error| error.to_string())?;
        let mut scenario = request.scenario.unwrap_or_else(|| plain.clone());
        if scenario.nodes.is_empty() {
            scenario.nodes = plain.nodes;
        }
        let primary = scenario.first_primary().name.clone();
        if scenario.elects_primaries() || !scenario.sites.is_empty() || scenario.has_shards() {
            return Err(
                "a suite runs against one server, without a cluster, a group, sentinels, sites or shards"
                    .to_owned(),
            );
        }
        if scenario.prefers_tls(&primary) {
            return Err(
                "a suite needs a port without TLS, since the faults have to read its commands".to_owned()
            );
        }
        if let Some(server) = request.server {
            scenario.binaries = vec![server];
            scenario.nodes.iter_mut().for_each(|node| node.get_mut().binary = None);
        }
        // As with --exec, the command takes the place of the program that has no name.
        let named = scenario.programs.iter().position(|spec| spec.get_ref().name == PROGRAM);
        let mut suite = ProgramSpec {
            stuck_after: STUCK_AFTER,
            ..ProgramSpec::new("suite.squall", &request.command, None)
        };
        suite.env =
            named.map(|position| scenario.programs.remove(position).into_inner().env).unwrap_or_default();
        scenario.faults.clear();
        scenario.random_faults = None;
        // Without failovers, the names of the endpoint always lead to the primary.
        scenario.endpoint = None;
        for machine in
            scenario.hosts.values_mut().filter(|machine| ENDPOINT_NAMES.contains(&machine.as_str()))
        {
            machine.clone_from(&primary);
        }
        // Nobody looks at the samples of the nodes.
        scenario.observe.every = Span::from_secs(3_600);
        scenario.observe.digest_every = scenario.observe.every;
        let variables = std::env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        let variables = variables.filter(|(name, _)| !SHELL_VARIABLES.contains(&name.as_str())).collect();
        let SuiteRequest { repair, ports, seed, .. } = request;
        Ok(SuiteWorlds { scenario, suite, repair, variables, ports, date_micros: first_date(), seed })
    }

    /// Adds the server on which calls are repeated. No program is told of it. A real server gets no second one.
    fn scenario_with_second_node(&self) -> Scenario {
        let mut scenario = self.scenario.clone();
        let primary = scenario.nodes.iter().find(|node| node.get_ref().replica_of.is_none()).cloned();
        if let Some(mut node) = primary.filter(|_| self.scenario.real_servers().into_iter().next().is_none())
        {
            SECOND_NODE.clone_into(&mut node.get_mut().name);
            scenario.nodes.push(node);
        }
        scenario
    }

    async fn play(self, world: World, setup: GuestSetup, worker: Worker) -> Result<(), Halt> {
        let guests = Guests::new(&world, &self.scenario, setup)?;
        let samples = Samples::new(&self.scenario.observe);
        let scenario = self.scenario_with_second_node();
        let runner = Runner::with_guests(world.clone(), &scenario, &samples, Some(guests.clone()));
        let work = pin!(self.serve(&world, &guests, &runner.guests, worker));
        match select(work, pin!(guests.halted())).await {
            Either::Left((result, _)) => result.map_err(cannot_run),
            Either::Right(_) => guests.record().halt.map_or(Ok(()), Err),
        }
    }

    async fn serve(
        &self,
        world: &World,
        guests: &Guests,
        services: &[Rc<dyn Guest>],
        worker: Worker,
    ) -> Result<(), String> {
        let (node, proxy) = self.add_proxy(world).await?;
        let address = world.address_of(&self.scenario.first_primary().name);
        self.start_services(world, services).await?;

        let direct = RedisRoute {
            node,
            ports: self.redis_ports(&address),
            destination: SocketAddrV4::new(world.address(node), address.port),
        };
        let machine =
            |spec: &ProgramSpec, route| machine::add(guests, spec, self.environment(world, spec), route);
        let suite = machine(&self.suite, direct.through(world.address(proxy)));
        // Tests with short TTLs count on a server that is as near as one on their own machine.
        let local =
            LinkChange { latency: Some(Latency::Fixed(Span::from_micros(100))), ..LinkChange::default() };
        let tests = world.machine_by_name(&self.suite.name).ok_or("the tests have no machine")?;
        world.change_link(tests, proxy, &local);
        world.change_link(proxy, tests, &local);
        let repair = self.repair.as_ref().map(|command| {
            machine(
                &ProgramSpec { name: "repair.squall".to_owned(), run: command.clone(), ..self.suite.clone() },
                direct,
            )
        });
        let has_services = services.iter().any(|service| service.is_background());
        let machines = Machines { suite, repair, contact: None };
        self.run_session(world, proxy, machines, has_services, worker).await;
        Ok(())
    }

    /// Returns the machines of the node and of the proxy, once the node answers.
    async fn add_proxy(&self, world: &World) -> Result<(MachineId, MachineId), String> {
        let primary = &self.scenario.first_primary().name;
        let node = world.machine_by_name(primary).ok_or("the node has no machine")?;
        let proxy = world.add_machine("proxy.squall");
        // The data is read after each request, and that must not slow the tests down.
        make_adjacent(world, proxy, node);
        let second_node = world.machine_by_name(SECOND_NODE).inspect(|it| make_adjacent(world, proxy, *it));
        for name in [primary.as_str()].into_iter().chain(second_node.map(|_| SECOND_NODE)) {
            let asked = name.to_owned();
            if !run_on_machine(world, proxy, move |host| answers(host, asked.clone())).await {
                return Err(format!("the node `{name}` does not answer"));
            }
        }
        Ok((node, proxy))
    }

    fn redis_ports(&self, node: &Address) -> Vec<u16> {
        let mut ports = [&[DEFAULT_PORT, node.port], &self.ports[..]].concat();
        ports.dedup();
        ports
    }

    async fn run_session(
        &self,
        world: &World,
        proxy: MachineId,
        machines: Machines,
        has_services: bool,
        worker: Worker,
    ) {
        let node = world.address_of(&self.scenario.first_primary().name);
        let ports = self.redis_ports(&node);
        let date_micros = self.date_micros;
        run_on_machine(world, proxy, move |host| {
            let Machines { suite, repair, contact } = machines.clone();
            worker.clone().serve(Stage {
                host,
                node: node.clone(),
                redis_ports: ports.clone(),
                date_micros,
                has_services,
                suite,
                repair,
                contact,
            })
        })
        .await;
    }

    /// Completes when the services are ready, and all other programs, such as migrations, have ended well.
    async fn start_services(&self, world: &World, programs: &[Rc<dyn Guest>]) -> Result<(), String> {
        let order = start_in_order(world, &self.scenario, programs).await;
        let deadline = world.now() + self.scenario.recovery.within.0;
        let is_unfinished = |program: &Rc<dyn Guest>| !program.is_background() && !program.has_ended();
        while order.is_ok() && programs.iter().any(is_unfinished) && world.now() < deadline {
            world.sleep(POLL_INTERVAL).await;
        }
        for program in programs.iter().filter(|program| program.has_started() && !program.is_ready()) {
            program.stop();
            let run = program.result();
            if run.end != ProgramEnd::Passed {
                return Err(run.failure().unwrap_or_default());
            }
        }
        order
    }

    fn environment(&self, world: &World, spec: &ProgramSpec) -> BTreeMap<String, String> {
        let mut variables = self.variables.clone();
        // A password in the user's shell is that of another server.
        variables.remove("REDIS_PASSWORD");
        variables.extend(environment(world, &self.scenario, &Services::default(), (&spec.name, spec)));
        variables.insert("npm_config_update_notifier".to_owned(), "false".to_owned());
        variables
    }
}

impl Worlds for SuiteWorlds {
    fn open(&self, worker: Worker) -> Result<(), Halt> {
        let setup = GuestSetup::find(&self.scenario, false)?;
        let own = self.clone();
        run_world(self.seed, move |world| own.play(world, setup, worker))
    }
}

/// The worlds of the direct mode. They have the same node, but the tests run outside of them as ordinary processes.
#[derive(Clone)]
pub struct DirectWorlds {
    common: SuiteWorlds,
    /// The first world looks for a real Redis. Two that looked at once could take each other for one.
    occupied_port: Arc<OnceLock<Option<u16>>>,
}

impl DirectWorlds {
    /// The error names what only the simulator can do.
    pub fn new(worlds: &SuiteWorlds) -> Result<DirectWorlds, &'static str> {
        if worlds.scenario.real_servers().into_iter().next().is_some() {
            return Err("another server than Squall's own needs the simulator, which moves its clock");
        }
        if !worlds.scenario.programs.is_empty() {
            return Err(
                "the programs of a scenario need the simulator. Without it, start the services yourself",
            );
        }
        let common = SuiteWorlds { date_micros: current_minute(), ..worlds.clone() };
        Ok(DirectWorlds { common, occupied_port: Arc::default() })
    }

    async fn play(self, world: World, real_time: RealTime, worker: Worker) -> Result<(), Halt> {
        let common = &self.common;
        let samples = Samples::new(&common.scenario.observe);
        let scenario = common.scenario_with_second_node();
        let _runner = Runner::with_guests(world.clone(), &scenario, &samples, None);
        let (node, proxy) = common.add_proxy(&world).await.map_err(cannot_run)?;
        let bridge = world.add_machine(&common.suite.name);
        make_adjacent(&world, bridge, proxy);
        make_adjacent(&world, bridge, node);
        let address = world.address_of(&common.scenario.first_primary().name);
        let redis_ports = common.redis_ports(&address);
        let find_occupied = || redis_ports.iter().copied().find(|port| is_occupied(*port));
        let setup = Setup {
            command: common.suite.run.clone(),
            repair: common.repair.clone(),
            environment: common.environment(&world, &common.suite),
            node: address,
            proxy: world.machine_name(proxy),
            occupied_port: *self.occupied_port.get_or_init(find_occupied),
            redis_ports,
            seed: common.seed,
            real_time,
        };
        let own = common.clone();
        // The bridge is a task of this machine, so the machine's program has to last as long as the session.
        let serve = move |host: SimHost| {
            let machines = setup.start(&host).map_err(|error| cannot_run(error.to_string()));
            let own = own.clone();
            let worker = worker.clone();
            async move {
                own.run_session(host.world(), proxy, machines?, false, worker).await;
                Ok(())
            }
        };
        run_on_machine(&world, bridge, serve).await
    }
}

impl Worlds for DirectWorlds {
    fn open(&self, worker: Worker) -> Result<(), Halt> {
        let real_time = RealTime::start();
        let own = self.clone();
        run_world(self.common.seed, move |world| own.play(world, real_time, worker))
    }
}

fn run_world<F: Future<Output = Result<(), Halt>> + 'static>(
    seed: u64,
    play: impl FnOnce(World) -> F + Send + 'static,
) -> Result<(), Halt> {
    let options = WorldOptions { untraced: true, ..WorldOptions::default() };
    let run = squall_sim::run(seed, options, play);
    run.map_err(|failure| cannot_run(format!("the simulation has failed: {failure}")))?.outcome
}

fn make_adjacent(world: &World, one: MachineId, other: MachineId) {
    let adjacent =
        LinkChange { latency: Some(Latency::Fixed(Span::from_micros(1))), ..LinkChange::default() };
    world.change_link(one, other, &adjacent);
    world.change_link(other, one, &adjacent);
}

/// The first of the dates `FIRST_DATE`, `FIRST_DATE + DATE_STEP` and so on that is later than the files of the project. Build
/// tools warn of files from the future, and the real date would give each day's runs other timestamps.
#[allow(clippy::disallowed_methods, reason = "the project is a real folder")]
fn first_date() -> u64 {
    let mut newest = Duration::ZERO;
    let mut folders = VecDeque::from([PathBuf::from(".")]);
    let mut files_left = FILES_DATED_MAX;
    while let Some(folder) = folders.pop_front() {
        for entry in std::fs::read_dir(folder).into_iter().flatten().flatten().take(files_left) {
            let name = entry.file_name();
            // Version control, caches and installed packages change without the project.
            if name.as_encoded_bytes().starts_with(b".") || name == "node_modules" || name == "__pycache__" {
                continue;
            }
            files_left -= 1;
            match entry.metadata() {
                Ok(metadata) if metadata.is_dir() => folders.push_back(entry.path()),
                metadata => {
                    let modified = metadata.and_then(|metadata| metadata.modified()).unwrap_or(UNIX_EPOCH);
                    // A file from the real future must not drag the tests there.
                    if modified <= SystemTime::now() {
                        newest = newest.max(modified.duration_since(UNIX_EPOCH).unwrap_or_default());
                    }
                }
            }
        }
    }
    let steps = newest.saturating_sub(FIRST_DATE).as_secs().div_ceil(DATE_STEP.as_secs());
    (FIRST_DATE.as_secs() + steps * DATE_STEP.as_secs()) * 1_000_000
}

/// Waits until the node has started.
async fn answers(host: SimHost, node: String) -> bool {
    let mut client = Client::logged_in(&host, vec![host.world().address_of(&node)], Nanos::from_secs(1));
    for _ in 0..1_000 {
        if matches!(client.call(&[b"PING"]).await, Ok(Value::Simple(_))) {
            return true;
        }
        host.world().sleep(POLL_INTERVAL).await;
    }
    false
}
