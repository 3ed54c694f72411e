//! A testbed of real processes on the loopback interface: each machine of a scenario has its own address, servers are
//! processes behind proxies, clients and samplers are tasks of this program. Unsupported faults are reported before
//! it is created, so their methods are unreachable.

use std::cell::{RefCell, RefMut};
use std::collections::BTreeMap;
use std::future::Future;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{fmt, io};

use rustix::process::Signal;
use squall_analysis::traffic::connection_log::ConnectionLog;
use squall_clock::{Mono, Nanos};
use squall_net::real::RealHost;
use squall_net::{Address, Host};
use squall_runner::nodes::binary::ServerProgram;
use squall_scenario_format::programs::PROGRAM;
use squall_sim::{
    BusFault, BusMessage, ConnectionId, DiskFault, LinkChange, LinkSettings, MachineId, MachineStatus,
    Message, NetworkPaths, Program, Testbed, Timeline,
};
use tokio::task::AbortHandle;

use super::addresses::Addresses;
use super::callers::GuestMachines;
use super::host::RealMachine;
use super::network::{self, Connection};
use super::process::{Processes, log_tail};
use super::server::ServerAddress;

/// A handle to the testbed; a clone is a handle to the same one.
#[derive(Clone)]
pub struct RealWorld(Rc<Shared>);

struct Shared {
    login: Option<&'static str>,
    host: RealHost,
    seed: u64,
    addresses: Addresses,
    first_ip: Ipv4Addr,
    server: ServerProgram,
    processes: Processes,
    /// Contains a directory for each server.
    root: PathBuf,
    progress: Option<Arc<AtomicU64>>,
    state: RefCell<State>,
}

struct State {
    /// The names of the machines that will run servers.
    servers: Vec<String>,
    machines: Vec<Machine>,
    paths: NetworkPaths,
    connections: BTreeMap<ConnectionId, Connection>,
    last_connection: u64,
    link_changes: u64,
    timeline: Timeline,
    guests: GuestMachines,
    /// Why the run must end early.
    failure: Option<String>,
}

struct Machine {
    name: String,
    /// Clients only use its IP address.
    address: ServerAddress,
    is_server: bool,
    status: MachineStatus,
    start_count: u32,
    program: Option<Program<RealMachine>>,
    tasks: Vec<AbortHandle>,
    /// The tasks that accept connections for its proxies.
    proxy_listeners: Vec<AbortHandle>,
    /// Tasks that wait until the machine is resumed.
    waiting: Vec<std::task::Waker>,
}

/// The interval at which a server's process is checked for its exit.
const PROCESS_POLL_INTERVAL: Nanos = Nanos::from_millis(20);

/// The parameters of a testbed of real processes.
pub struct RealWorldOptions<'a> {
    pub seed: u64,
    pub addresses: Addresses,
    pub server: &'a ServerProgram,
    pub processes: &'a Processes,
    pub root: &'a Path,
    pub links: &'a LinkSettings,
    pub login: Option<&'static str>,
    pub servers: Vec<String>,
    pub progress: Option<Arc<AtomicU64>>,
}

impl RealWorld {
    /// Fails if the computer has only one loopback address.
    pub fn new(host: &RealHost, options: RealWorldOptions<'_>) -> io::Result<RealWorld> {
        let RealWorldOptions { seed, server, processes, root, links, servers, progress, addresses, login } =
            options;
        let first_ip =
            addresses.first.map_or(Ipv4Addr::new(127, 1 + draw(host) as u8 % 254, 0, 1), |first| first.0);
        network::check_loopback(first_ip)?;
        let state = State {
            servers,
            machines: Vec::new(),
            paths: NetworkPaths::new(seed, links.clone()),
            connections: BTreeMap::new(),
            last_connection: 0,
            link_changes: 0,
            timeline: Timeline::default(),
            guests: GuestMachines::default(),
            failure: None,
        };
        Ok(RealWorld(Rc::new(Shared {
            login,
            host: host.clone(),
            addresses,
            first_ip,
            seed,
            server: server.clone(),
            processes: processes.clone(),
            root: root.to_owned(),
            progress,
            state: RefCell::new(state),
        })))
    }

    pub(super) fn host(&self) -> &RealHost {
        &self.0.host
    }

    fn state(&self) -> RefMut<'_, State> {
        self.0.state.borrow_mut()
    }

    pub fn server_address(&self, id: MachineId) -> ServerAddress {
        self.state().machine(id).address.clone()
    }

    pub(super) fn ip(&self, id: MachineId) -> Ipv4Addr {
        self.state().machine(id).address.ip
    }

    /// The directory of a machine's server.
    pub(super) fn directory(&self, id: MachineId) -> PathBuf {
        self.0.root.join(id.index().to_string())
    }

    pub(super) fn machine_by_ip(&self, ip: IpAddr) -> Option<MachineId> {
        let state = self.state();
        state
            .machines
            .iter()
            .position(|machine| IpAddr::V4(machine.address.ip) == ip)
            .map(MachineId::from_index)
    }

    pub(super) fn status(&self, id: MachineId) -> MachineStatus {
        self.state().machine(id).status
    }

    pub(super) fn has_power(&self, id: MachineId) -> bool {
        self.status(id) != MachineStatus::Off
    }

    /// Whether a segment that arrives now is received.
    pub(super) fn is_reachable(&self, from: MachineId, to: MachineId) -> bool {
        self.has_power(to) && self.state().paths.is_open(from, to)
    }

    pub(super) fn arrival_time(
        &self,
        now: Mono,
        from: MachineId,
        to: MachineId,
        bytes: usize,
    ) -> Option<Mono> {
        self.state().paths.arrival_time(now, from, to, bytes)
    }

    pub(super) fn transfer_len(&self, from: MachineId, to: MachineId, len: usize) -> usize {
        self.state().paths.transfer_len(from, to, len)
    }

    pub(super) fn window(&self, from: MachineId, to: MachineId) -> usize {
        let now = self.now();
        self.state().paths.window(now, from, to)
    }

    pub(super) fn record_message(&self, message: Message) {
        self.state().timeline.add_message(message);
    }

    pub(super) fn guests(&self) -> RefMut<'_, GuestMachines> {
        RefMut::map(self.state(), |state| &mut state.guests)
    }

    /// The machine of the user's program that has opened this connection.
    pub(super) fn calling_program(&self, caller: SocketAddr, called: SocketAddr) -> Option<MachineId> {
        let found = self.guests().caller(caller, called);
        found.or_else(|| self.machine_by_name(PROGRAM))
    }

    pub(super) fn free_address(&self, ip: Ipv4Addr) -> Result<ServerAddress, String> {
        self.0.addresses.of_server(ip, draw(self.host()))
    }

    /// The log of a connection, if the user's program has opened it.
    pub(super) fn connection_log(&self, from: MachineId, to: MachineId) -> Option<Rc<ConnectionLog>> {
        let commands = self.guests().commands_of(from)?;
        Some(Rc::new(ConnectionLog::new(&commands, self.now(), &self.machine_name(to), 0)))
    }

    pub(super) fn next_connection(&self) -> ConnectionId {
        let mut state = self.state();
        state.last_connection += 1;
        ConnectionId(state.last_connection)
    }

    pub(super) fn add_connection(&self, id: ConnectionId, connection: Connection) {
        self.state().connections.insert(id, connection);
    }

    /// Records the end of one direction; removes the connection when both have ended.
    pub(super) fn finish_direction(&self, id: ConnectionId) {
        let mut state = self.state();
        let is_over = state.connections.get(&id).is_some_and(Connection::finish);
        let over = if is_over { state.connections.remove(&id) } else { None };
        drop(state);
        drop(over);
    }

    pub(super) fn reset(&self, id: ConnectionId) {
        let connection = self.state().connections.remove(&id);
        if let Some(connection) = connection {
            connection.reset();
        }
    }

    /// Registers a task of a machine's process, which is aborted with it.
    pub(super) fn track_task(&self, id: MachineId, task: AbortHandle) {
        let mut state = self.state();
        let tasks = &mut state.machine(id).tasks;
        tasks.retain(|task| !task.is_finished());
        tasks.push(task);
    }

    /// Whether the machine is paused. If so, `waker` is woken when it resumes.
    pub(super) fn is_paused(&self, id: MachineId, waker: &std::task::Waker) -> bool {
        let mut state = self.state();
        let machine = state.machine(id);
        let paused = machine.status == MachineStatus::Paused;
        if paused {
            machine.waiting.push(waker.clone());
        }
        paused
    }

    /// Starts the machine's server, and completes when its process has exited by itself.
    pub(super) async fn run_server(&self, id: MachineId) {
        let (directory, name) = (self.directory(id), self.machine_name(id));
        if let Err(error) = self.0.processes.start(id, &self.0.server.path, &directory) {
            self.record_failure(format!("{} cannot be started: {error}", self.0.server.path.display()));
            return;
        }
        let status: ExitStatus = loop {
            if let Some(status) = self.0.processes.ended(id) {
                break status;
            }
            self.sleep(PROCESS_POLL_INTERVAL).await;
        };
        self.annotate(&name, format_args!("the process ended: {status}"));
        // A fault aborts this task before it kills the process, so this failure is the server's own.
        if !status.success() {
            self.record_failure(format!(
                "the server of {name} ended: {status}\n    {}",
                log_tail(&directory)
            ));
        }
    }

    /// The program that all servers run.
    pub(super) fn server(&self) -> &ServerProgram {
        &self.0.server
    }

    /// Records a failure outside the scenario, which ends the run.
    pub(super) fn record_failure(&self, what: String) {
        self.state().failure.get_or_insert(what);
    }

    pub(super) fn failure(&self) -> Option<String> {
        self.state().failure.clone()
    }

    /// The timeline for the HTML report.
    pub(super) fn take_timeline(&self) -> Timeline {
        let mut state = self.state();
        let mut timeline = std::mem::take(&mut state.timeline);
        timeline.machines = state.machines.iter().map(|machine| machine.name.clone()).collect();
        timeline
    }

    /// Ends all tasks and processes that hold a reference to the testbed.
    pub fn shut_down(&self) {
        for id in self.machine_ids() {
            self.crash(id);
        }
        let mut state = self.state();
        let connections = std::mem::take(&mut state.connections);
        let programs: Vec<_> = state.machines.iter_mut().map(|machine| machine.program.take()).collect();
        drop(state);
        // Destructors may access the state, so the borrow must end first.
        drop((connections, programs));
    }

    fn set_status(&self, id: MachineId, status: MachineStatus) {
        let now = self.now();
        let mut state = self.state();
        state.machine(id).status = status;
        state.timeline.add_status(now, id, status);
    }

    /// Kills the machine's process. The proxy is closed too, except after a power loss, when it stays open without
    /// answering.
    fn end_process(&self, id: MachineId, status: MachineStatus, how: &str) {
        if matches!(self.status(id), MachineStatus::Stopped | MachineStatus::Off) {
            return;
        }
        self.set_status(id, status);
        self.annotate(&self.machine_name(id), format_args!("{how}"));
        let tasks = std::mem::take(&mut self.state().machine(id).tasks);
        tasks.into_iter().for_each(|task| task.abort());
        if status == MachineStatus::Stopped {
            self.close_proxy_listeners(id);
        }
        self.0.processes.kill(id);
    }

    fn close_proxy_listeners(&self, id: MachineId) {
        let listeners = std::mem::take(&mut self.state().machine(id).proxy_listeners);
        listeners.into_iter().for_each(|listener| listener.abort());
    }

    fn process_ended(&self, id: MachineId, start: u32) {
        let is_current = self.start_count(id) == start && self.status(id) == MachineStatus::Running;
        if is_current {
            self.set_status(id, MachineStatus::Stopped);
            self.close_proxy_listeners(id);
        }
    }

    fn change_status(
        &self,
        id: MachineId,
        (from, to): (MachineStatus, MachineStatus),
        signal: Signal,
        how: &str,
    ) {
        if self.status(id) != from {
            return;
        }
        self.set_status(id, to);
        self.annotate(&self.machine_name(id), format_args!("{how}"));
        self.0.processes.signal(id, signal);
        let waiting = std::mem::take(&mut self.state().machine(id).waiting);
        waiting.into_iter().for_each(std::task::Waker::wake);
    }
}

impl State {
    fn machine(&mut self, id: MachineId) -> &mut Machine {
        &mut self.machines[id.index()]
    }
}

impl Testbed for RealWorld {
    type Host = RealMachine;

    fn login(&self) -> Option<String> {
        self.0.login.map(str::to_owned)
    }

    fn seed(&self) -> u64 {
        self.0.seed
    }

    fn now(&self) -> Mono {
        let now = self.host().now().mono;
        if let Some(progress) = &self.0.progress {
            progress.store(now.0, Ordering::Relaxed);
        }
        now
    }

    fn sleep_until(&self, deadline: Mono) -> impl Future<Output = ()> + 'static {
        self.host().sleep_until(deadline)
    }

    fn schedule(&self, at: Mono, act: impl FnOnce(&RealWorld) + 'static) {
        let world = self.clone();
        self.host().spawn(async move {
            world.sleep_until(at).await;
            act(&world);
        });
    }

    /// Real runs cannot be repeated, so there is no trace.
    fn trace(&self, _who: &str, _what: fmt::Arguments<'_>) {}

    fn annotate(&self, source: &str, what: fmt::Arguments<'_>) {
        let now = self.now();
        self.state().timeline.annotate(now, source, what);
    }

    fn add_machine(&self, name: &str) -> MachineId {
        let index = self.state().machines.len();
        let ip = Ipv4Addr::from_bits(self.0.first_ip.to_bits() + index as u32);
        let is_server = self.state().servers.iter().any(|server| server == name);
        let free =
            is_server.then(|| self.free_address(ip).map_err(|reason| self.record_failure(reason)).ok());
        let address = free.flatten().unwrap_or(ServerAddress { ip, port: 0, server_port: 0, bus_offset: 0 });
        let machine = Machine {
            name: name.to_owned(),
            address,
            is_server,
            status: MachineStatus::Stopped,
            start_count: 0,
            program: None,
            tasks: Vec::new(),
            proxy_listeners: Vec::new(),
            waiting: Vec::new(),
        };
        let mut state = self.state();
        state.machines.push(machine);
        state.paths.add_machine();
        MachineId::from_index(index)
    }

    fn start(&self, id: MachineId, program: Program<RealMachine>) {
        self.state().machine(id).program = Some(program);
        self.restart(id);
    }

    fn machine_name(&self, id: MachineId) -> String {
        self.state().machine(id).name.clone()
    }

    fn machine_by_name(&self, name: &str) -> Option<MachineId> {
        self.state().machines.iter().position(|machine| machine.name == name).map(MachineId::from_index)
    }

    fn machine_name_at(&self, host: &str) -> Option<String> {
        let state = self.state();
        let here = |machine: &&Machine| machine.name == host || machine.address.ip.to_string() == host;
        state.machines.iter().find(here).map(|machine| machine.name.clone())
    }

    fn machine_ids(&self) -> Vec<MachineId> {
        (0..self.state().machines.len()).map(MachineId::from_index).collect()
    }

    fn start_count(&self, id: MachineId) -> u32 {
        self.state().machine(id).start_count
    }

    fn address_of(&self, name: &str) -> Address {
        let id = self.machine_by_name(name).expect("the scenario has been checked");
        let ServerAddress { ip, port, .. } = self.server_address(id);
        Address { host: ip.to_string(), port }
    }

    fn bus_port_of(&self, name: &str) -> u16 {
        let address = self.server_address(self.machine_by_name(name).expect("the scenario has been checked"));
        address.port + address.bus_offset
    }

    fn cut(&self, from: MachineId, to: MachineId) {
        self.state().paths.cut(from, to);
    }

    fn heal(&self, from: MachineId, to: MachineId) {
        self.state().paths.heal(from, to);
        let pipes: Vec<_> =
            self.state().connections.values().flat_map(|connection| connection.pipes.clone()).collect();
        pipes.iter().for_each(|pipe| pipe.retry_acknowledgement(self));
    }

    fn change_link(&self, from: MachineId, to: MachineId, change: &LinkChange) -> u64 {
        let mut state = self.state();
        state.link_changes += 1;
        let number = state.link_changes;
        state.paths.change(from, to, number, change);
        number
    }

    fn undo_link_change(&self, from: MachineId, to: MachineId, number: u64) {
        self.state().paths.undo_change(from, to, number);
    }

    fn connections(&self, initiator: MachineId, acceptor: MachineId) -> Vec<ConnectionId> {
        let state = self.state();
        let between =
            |connection: &Connection| connection.initiator == initiator && connection.acceptor == acceptor;
        state.connections.iter().filter(|(_, connection)| between(connection)).map(|(id, _)| *id).collect()
    }

    fn reset_connection(&self, id: ConnectionId) {
        self.reset(id);
    }

    fn blackhole_connection(&self, id: ConnectionId, answers: bool) {
        if let Some(connection) = self.state().connections.get(&id) {
            connection.pipes[usize::from(answers)].blackholed.set(true);
        }
    }

    fn add_source_nat(&self, _: MachineId, _: MachineId) {
        unreachable!("proxies have been refused")
    }

    fn remove_source_nat(&self, _: MachineId, _: MachineId) {
        unreachable!("proxies have been refused")
    }

    fn add_bus_fault(&self, _: MachineId, _: MachineId, _: &[BusMessage], _: BusFault) -> u64 {
        unreachable!("faults of the bus have been refused")
    }

    fn remove_bus_fault(&self, _: u64) {
        unreachable!("faults of the bus have been refused")
    }

    fn crash(&self, id: MachineId) {
        self.end_process(id, MachineStatus::Stopped, "killed");
    }

    fn restart(&self, id: MachineId) {
        if matches!(self.status(id), MachineStatus::Running | MachineStatus::Paused)
            || self.failure().is_some()
        {
            return;
        }
        let Some(program) = self.state().machine(id).program.clone() else { return };
        self.state().machine(id).start_count += 1;
        let start = self.start_count(id);
        self.set_status(id, MachineStatus::Running);
        self.annotate(&self.machine_name(id), format_args!("start {start}"));
        let is_closed = self.state().machine(id).proxy_listeners.is_empty();
        if self.state().machine(id).is_server && is_closed {
            match network::open_proxy(self, id) {
                Ok(listeners) => self.state().machine(id).proxy_listeners = listeners,
                Err(error) => self.record_failure(format!("the proxy of {}: {error}", self.machine_name(id))),
            }
        }
        let host = RealMachine::new(self, id);
        let (world, process) = (self.clone(), program(host.clone()));
        host.spawn(async move {
            process.await;
            world.process_ended(id, start);
        });
    }

    fn pause(&self, id: MachineId) {
        self.change_status(id, (MachineStatus::Running, MachineStatus::Paused), Signal::STOP, "paused");
    }

    fn suspend(&self, _: MachineId) {
        unreachable!("suspensions have been refused")
    }

    fn resume(&self, id: MachineId) {
        self.change_status(id, (MachineStatus::Paused, MachineStatus::Running), Signal::CONT, "goes on");
    }

    fn lose_power(&self, id: MachineId) {
        // The machine's kernel did not close its connections. Peers learn of it when they send data after the
        // restart.
        for pipe in self.state().connections.values().flat_map(|connection| &connection.pipes) {
            pipe.blackholed.set(pipe.blackholed.get() || pipe.from == id);
            pipe.forgotten.set(pipe.forgotten.get() || pipe.to == id);
        }
        self.end_process(id, MachineStatus::Off, "without power");
    }

    #[allow(clippy::disallowed_methods, reason = "the disk of a server is a directory here")]
    fn replace_disk(&self, id: MachineId) {
        let directory = self.directory(id);
        let emptied = std::fs::remove_dir_all(&directory).and_then(|()| std::fs::create_dir(&directory));
        if let Err(error) = emptied {
            self.record_failure(format!("{}: {error}", directory.display()));
        }
    }

    fn change_address(&self, _: MachineId) {
        unreachable!("moves have been refused")
    }

    fn set_disk_fault(&self, _: MachineId, _: DiskFault) {
        unreachable!("faults of the disk have been refused")
    }

    #[allow(clippy::disallowed_methods, reason = "the disk of a server is a directory here")]
    fn flip_bit(&self, id: MachineId, path: &str, offset: u64) -> io::Result<()> {
        let file = self.directory(id).join(path);
        let mut bytes = std::fs::read(&file)?;
        let byte = usize::try_from(offset).ok().and_then(|index| bytes.get_mut(index));
        *byte.ok_or(io::ErrorKind::UnexpectedEof)? ^= 1;
        std::fs::write(&file, bytes)
    }

    fn jump_clock(&self, _: MachineId, _: i64) {
        unreachable!("faults of the clock have been refused")
    }

    fn set_clock_drift(&self, _: MachineId, _: i64) {
        unreachable!("faults of the clock have been refused")
    }
}

fn draw(host: &RealHost) -> u16 {
    let mut bytes = [0; 2];
    host.entropy(&mut bytes);
    u16::from_le_bytes(bytes)
}
