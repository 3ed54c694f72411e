//! Starts the machines of a scenario. In a simulated world, a node's machine runs the production server and a sampler
//! of its state. In every testbed, a client's machine runs a client of the workload.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;

use send_wrapper::SendWrapper;
use squall_analysis::node_config::parsed_config;
use squall_backup::ownership::{Place, claim_files};
use squall_clock::{Nanos, Now};
use squall_driver::{
    Config, Launcher, LogLevel, LogLine, Node, Probes, ProcessInfo, RunningServer, ServerOptions,
    start_shards, work,
};
use squall_net::Host;
use squall_scenario_format::file::{ConfigFile, NodeSpec, Scenario, Setting};
use squall_sim::{History, MachineId, MachineStatus, Process, Program, SimHost, Testbed, WorkloadClient};

use crate::nodes::binary::InstalledServers;
use crate::nodes::cpu::{Core, CpuSettings};
use crate::nodes::dataset_log::DatasetObserver;
use crate::nodes::direct_inspector::DirectInspector;
use crate::nodes::exits::LastLines;
use crate::nodes::invariants;
use crate::nodes::roles::Registration;
use crate::nodes::sampler::{Samples, sample_periodically};
use crate::run::config_file::{CONFIG_PATH, ConfigOnDisk};
use crate::tls::{ServerHost, TlsPorts};

/// Counts the running clients, and tells them to stop.
#[derive(Clone, Default)]
pub(crate) struct ClientPool {
    running: Rc<Cell<u32>>,
    stopped: Rc<Cell<bool>>,
}

/// The coverage probes that nodes have reached, including those of ended processes.
#[derive(Clone, Default)]
pub struct ReachedProbes(Rc<Cell<Probes>>);

impl ReachedProbes {
    pub(crate) fn probes(&self) -> Probes {
        self.0.get()
    }
}

/// What `threads auto` finds on a simulated machine.
const CORES: usize = 4;

struct ServerProcess {
    host: SimHost,
    samples: Samples,
    probes: ReachedProbes,
    has_cluster_sites: bool,
    has_programs: bool,
    nodes: RefCell<Vec<Rc<ObservedNode>>>,
    last_warnings: Rc<LastLines>,
}

/// Its probes are saved when its process ends for any reason.
struct ObservedNode {
    running: RunningServer<ServerHost>,
    probes: ReachedProbes,
    _registration: Option<Registration>,
    _dataset: Option<Rc<DatasetObserver>>,
}

impl Drop for ObservedNode {
    fn drop(&mut self) {
        // A panic may leave the node in an inconsistent state, and the run has failed anyway.
        if !std::thread::panicking() {
            let mut probes = self.probes.0.get();
            probes.join(self.running.inspect(|node| node.probes()));
            self.probes.0.set(probes);
        }
    }
}

/// Returns the program of a node's machine.
type NodeProgram<W> = dyn Fn(&NodeSpec) -> Program<<W as Testbed>::Host>;

/// Starts and restarts the processes of nodes.
pub(crate) struct NodeStarter<W: Testbed> {
    world: W,
    nodes: Vec<NodeSpec>,
    pub(crate) installed: InstalledServers,
    program: Rc<NodeProgram<W>>,
}

/// A process that exits by itself is restarted after this time, as by a service manager.
const SUPERVISOR_RESTART_DELAY: Nanos = Nanos::from_secs(1);

impl<W: Testbed> NodeStarter<W> {
    /// `program` returns the program of a node's machine.
    pub(crate) fn new(
        world: &W,
        scenario: &Scenario,
        program: impl Fn(&NodeSpec) -> Program<W::Host> + 'static,
    ) -> NodeStarter<W> {
        let nodes = scenario.nodes.iter().map(|node| node.get_ref().clone()).collect();
        NodeStarter {
            world: world.clone(),
            nodes,
            installed: InstalledServers::default(),
            program: Rc::new(program),
        }
    }

    /// The command that a node accepts once it is ready. Only Squall's nodes have READY.
    pub(crate) fn readiness_probe(&self, name: &str) -> &'static str {
        let is_node = self.nodes.iter().any(|spec| spec.name == name);
        if is_node && self.installed.on(name).is_none_or(|server| server.is_squall) {
            "READY"
        } else {
            "PING"
        }
    }

    /// Adds and starts a machine for each node. A replica may start before its primary, and retries then.
    pub(crate) fn start_all(&self) -> Vec<MachineId> {
        let machines: Vec<MachineId> =
            self.nodes.iter().map(|spec| self.world.add_machine(&spec.name)).collect();
        for (spec, machine) in self.nodes.iter().zip(&machines) {
            self.world.start(*machine, (self.program)(spec));
        }
        machines
    }

    /// Kills a node's process, and starts it with additional lines of configuration.
    pub(crate) fn restart(&self, name: &str, more: &BTreeMap<String, Setting>) {
        let spec = self.nodes.iter().find(|spec| spec.name == name).expect("the scenario has been checked");
        let machine = self.world.machine_by_name(name).expect("a node has a machine");
        self.world.crash(machine);
        self.world.start(machine, (self.program)(&spec.with_config(more)));
    }
}

impl<W: Testbed> Clone for NodeStarter<W> {
    fn clone(&self) -> NodeStarter<W> {
        let (world, nodes, program) = (self.world.clone(), self.nodes.clone(), Rc::clone(&self.program));
        NodeStarter { world, nodes, installed: self.installed.clone(), program }
    }
}

/// Adds a machine for each client; all run until the pool is stopped.
pub(crate) fn start_clients<W: Testbed>(
    world: &W,
    scenario: &Scenario,
    history: &History,
    pool: &ClientPool,
) {
    for (name, work, assignment) in scenario.client_assignments() {
        let machine = world.machine_by_name(&name).expect("the machines have been added");
        let (work, history, pool) = (work.clone(), history.clone(), pool.clone());
        pool.running.set(pool.running.get() + 1);
        let program = move |host: W::Host| {
            let client = WorkloadClient::new(&host, &assignment, &work, &history);
            let (pool, drain_time) = (pool.clone(), work.drain_time());
            Box::pin(async move {
                let stopped = Rc::clone(&pool.stopped);
                client.run(move || stopped.get()).await;
                pool.running.set(pool.running.get() - 1);
                if let Some(time) = drain_time {
                    host.sleep_until(host.now().mono + time).await;
                }
            }) as Process
        };
        world.start(machine, Rc::new(program));
    }
}

impl ClientPool {
    pub(crate) fn stop(&self) {
        self.stopped.set(true);
    }

    /// Whether all clients have finished their last operation.
    pub(crate) fn is_idle(&self) -> bool {
        self.running.get() == 0
    }
}

/// The server of a node, as a simulated machine runs it.
pub(crate) fn server_program(
    scenario: &Scenario,
    spec: &NodeSpec,
    samples: &Samples,
    reached: &ReachedProbes,
    tls: TlsPorts,
) -> Program {
    let config = parsed_config(scenario, spec);
    let on_disk = scenario.config_file.map(|_| ConfigOnDisk::new(scenario, spec));
    let read_only_file = (scenario.config_file == Some(ConfigFile::ReadOnly)).then_some(CONFIG_PATH);
    let has_procedures = scenario.has_procedures();
    let (samples, reached, has_cluster_sites) =
        (samples.clone(), reached.clone(), scenario.has_cluster_sites());
    let (has_programs, has_shards) = (!scenario.programs.is_empty(), scenario.has_shards());
    let change_cost = scenario.change_cost_of(spec);
    // With `[system]`, the cost of a change stands for all work, and includes the speed.
    let speed = scenario.cpu_speed_of(spec).filter(|_| scenario.system.is_none());
    let cpu = CpuSettings { speed, change_cost };
    Rc::new(move |host: SimHost| {
        let config = on_disk.as_ref().map_or_else(|| Ok(config.clone()), |file| file.read(&host));
        let with_tls = ServerHost::new(&host, &tls).with_read_only_file(read_only_file);
        if has_procedures {
            samples.hosts.borrow_mut().insert(host.name(), host.clone());
        }
        let process = Rc::new(ServerProcess {
            host: host.clone(),
            samples: samples.clone(),
            probes: reached.clone(),
            has_cluster_sites,
            has_programs,
            nodes: RefCell::default(),
            last_warnings: Rc::default(),
        });
        Box::pin(async move {
            process.samples.exits.note_start(&host);
            let mut config = match config {
                Ok(config) => config,
                Err(complaint) => return process.refuse_start(&complaint),
            };
            config.set_cores(CORES);
            let _ownership = match claim_files(&host, &mut config, Place::WorkingDirectory).await {
                Ok(ownership) => ownership,
                Err(complaint) => return process.refuse_start(&complaint),
            };
            if process.samples.held_states.is_some() || has_procedures {
                // As in `squall-server`, a failure does not prevent the start.
                let _ = squall_backup::note_whether_log_is_used(host.disk(), &config).await;
            }
            let core = cpu.takes_time().then(|| Core::start(&host, cpu, &process.samples.busy));
            let with_tls = with_tls.with_core(core.clone());
            let running = if has_shards {
                let shared = SendWrapper::new(process.clone());
                let launch = move |host, config, launcher| shared.start_node(host, config, launcher);
                start_shards(with_tls, config, CORES, &|line| _ = log(&host, line), launch).await
            } else {
                Ok(process.start_node(with_tls, config, Launcher::default()))
            };
            let status = match running {
                Ok(running) => running.exited().await,
                Err(complaint) => return process.refuse_start(&complaint.to_string()),
            };
            if let Some(core) = core {
                // The turn that has decided on the exit takes its time too, and its output still leaves.
                core.run(Box::pin(async {})).await;
            }
            process.exit(status);
        }) as Process
    })
}

impl ServerProcess {
    fn refuse_start(&self, complaint: &str) {
        self.host.world().annotate(&self.host.name(), format_args!("log M Warning {complaint}"));
        self.last_warnings.push(complaint);
        self.exit(1);
    }

    /// A service manager restarts only a process that has failed.
    fn exit(&self, status: i32) {
        drop(self.nodes.take());
        if status != 0 {
            let who = format!("the server on {}", self.host.name());
            let status = format!("exit status: {status}");
            self.samples.exits.note_failure(&self.host, &who, &status, &self.last_warnings);
            restart_after_exit(&self.host);
        }
    }

    /// Starts the server's node, or one of its shards, with all that observes it.
    fn start_node(
        &self,
        with_tls: ServerHost,
        config: Config,
        launcher: Launcher,
    ) -> RunningServer<ServerHost> {
        let ServerProcess { host, samples, .. } = self;
        let (has_logged, is_first, is_shard) =
            (Rc::new(Cell::new(false)), config.is_first_shard(), config.shard.is_some());
        let (logs, logging_host) = (Rc::clone(&has_logged), host.clone());
        let last_warnings = Rc::clone(&self.last_warnings);
        let log = move |line: LogLine<'_>| {
            if matches!(line.level, LogLevel::Warning) {
                last_warnings.push(line.message);
            }
            logs.set(log(&logging_host, line) || logs.get());
        };
        let boot_id = host.world().boot_id(host.machine());
        let environment = ProcessInfo { process_id: 1, boot_id, ..ProcessInfo::default() };
        let core = with_tls.core();
        let charge = core.clone().and_then(Core::change_observer);
        let running = launcher.start(with_tls, ServerOptions { config, environment, log: Box::new(log) });
        running.simulate_rounds();
        // These follow one replication stream for each machine.
        let mut offsets =
            samples.offsets.as_ref().filter(|_| !is_shard).map(|offsets| offsets.observer(host));
        let parts = (!is_shard).then(|| samples.shards.observer(host.name()));
        let dataset = (self.has_programs && !is_shard).then(|| samples.datasets.observer(host));
        let (observer, world) =
            (dataset.as_ref().map(Rc::downgrade).unwrap_or_default(), host.world().clone());
        let check = invariants::observer(&samples.invariants, host);
        let held_states = samples.held_states.as_ref().map(|history| RefCell::new(history.observer(host)));
        // If work takes time, an offset is reached only at the end of its turn. Otherwise the lag of a replica
        // would leave out the time that it needs to apply a write.
        let offsets_at_turn_end = offsets.take_if(|_| core.is_some());
        let machine = host.clone();
        let observe = move |server: &Node, facts, now: Now| {
            // The records of a run have the world's time.
            let now = Now { mono: now.mono + machine.time_suspended(), ..now };
            check(server, facts);
            if let Some(charge) = &charge {
                charge(server);
            }
            if let Some(observer) = observer.upgrade() {
                observer.observe(server, world.now(), has_logged.take());
            }
            offsets.iter().for_each(|observe| observe(server, now));
            parts.iter().for_each(|observe| observe(server, now));
            held_states.iter().for_each(|observer| observer.borrow_mut().observe(server, now));
        };
        running.observe(move |server, facts, now| work::uncounted(|| observe(server, facts, now)));
        let inspector =
            DirectInspector::new(running.clone(), samples.roles.is_clustered() || self.has_cluster_sites);
        let watched = inspector.clone();
        let registration =
            is_first.then(|| samples.roles.register(host.name(), Rc::new(move || watched.read_state())));
        let node = Rc::new(ObservedNode {
            running: running.clone(),
            probes: self.probes.clone(),
            _registration: registration,
            _dataset: dataset,
        });
        let alive = Rc::downgrade(&node);
        if let Some((core, observe)) = core.zip(offsets_at_turn_end) {
            let alive = alive.clone();
            let host = host.clone();
            core.observe_turn_ends(move || {
                if let Some(node) = alive.upgrade() {
                    node.running
                        .inspect(|server| observe(server, Now { mono: host.world().now(), ..host.now() }));
                }
            });
        }
        self.nodes.borrow_mut().push(node);
        let mut sampling = Box::pin(sample_periodically(host.clone(), inspector, samples.clone()));
        host.spawn(poll_fn(move |cx| {
            if alive.strong_count() > 0 { sampling.as_mut().poll(cx) } else { Poll::Ready(()) }
        }));
        running
    }
}

/// Returns whether the line is one for reports, and not only for the trace.
fn log(host: &SimHost, line: LogLine<'_>) -> bool {
    let text = format_args!("log {} {:?} {}", line.role, line.level, line.message);
    let is_notable = matches!(line.level, LogLevel::Notice | LogLevel::Warning);
    match is_notable {
        true => host.world().annotate(&host.name(), text),
        false => host.world().trace(&host.name(), text),
    }
    is_notable
}

/// Restarts the machine's process after the delay, unless it has been started by then.
pub(crate) fn restart_after_exit(host: &SimHost) {
    let (world, machine) = (host.world(), host.machine());
    let start = world.start_count(machine);
    world.schedule(world.now() + SUPERVISOR_RESTART_DELAY, move |world| {
        if world.start_count(machine) == start && world.status(machine) == MachineStatus::Stopped {
            world.restart(machine);
        }
    });
}
