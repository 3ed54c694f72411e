//! The machines of a world and their faults: a process is started, killed or paused, a machine loses power, a disk is
//! replaced, a wall clock jumps.
//!
//! A machine has three layers that fail separately: the process (its tasks), the kernel (sockets, page cache) and the
//! disk. A crash ends the process, and the kernel closes its sockets. A pause affects the process only: the kernel
//! accepts data until the windows are full. A power loss ends process and kernel at once, without notice to any peer.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::net::Ipv4Addr;
use std::pin::Pin;
use std::rc::Rc;
use std::task::Waker;

use madsim::runtime::Handle;
use madsim::task::NodeId;
use rand_chacha::ChaCha8Rng;
use send_wrapper::SendWrapper;
use squall_clock::{Mono, Nanos};

use crate::clock::WallClock;
use crate::connection::{Connection, ConnectionId, EndState, Side};
use crate::datagram::DatagramQueue;
use crate::disk::{DiskFault, DiskState};
use crate::handshake::ListeningSocket;
use crate::host::SimHost;
use crate::random::seeded_rng;
use crate::world::{World, WorldState};

/// The number of a machine, in the order in which they were added.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct MachineId(pub(crate) u32);

/// One run of a program.
pub type Process = Pin<Box<dyn Future<Output = ()>>>;

/// The program of a machine. It is called with the machine's host at each start, and runs until its process ends.
pub type Program<H = SimHost> = Rc<dyn Fn(H) -> Process>;

/// The state of a machine.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MachineStatus {
    /// Without power: no answer to anything.
    Off,
    /// The kernel runs, the process does not: connections are refused.
    Stopped,
    /// The process runs.
    Running,
    /// The process is paused; the kernel runs.
    Paused,
}

pub(crate) struct Machine {
    pub(crate) name: String,
    pub(crate) ip: Ipv4Addr,
    pub(crate) status: MachineStatus,
    /// Counts starts, so that events of an ended process do not reach its successor.
    pub(crate) start_count: u32,
    power_losses: Vec<Mono>,
    disk_replacements: u32,
    has_unfaithful_disk: bool,
    pub(crate) clock: WallClock,
    /// How far the monotonic clock is behind the world's time, because the machine has been suspended.
    pub(crate) time_suspended: Nanos,
    suspended_since: Option<Mono>,
    pub(crate) clock_jumps: u32,
    pub(crate) clock_watcher: Option<Waker>,
    pub(crate) datagrams: DatagramQueue,
    pub(crate) disk: Rc<RefCell<DiskState>>,
    pub(crate) rng: ChaCha8Rng,
    pub(crate) listening: BTreeMap<u16, ListeningSocket>,
    pub(crate) last_port: u16,
    program: Option<Program>,
    node: NodeId,
}

impl MachineId {
    /// The machine that was added as number `index`, counted from 0.
    pub fn from_index(index: usize) -> MachineId {
        MachineId(u32::try_from(index).expect("a world has fewer machines than that"))
    }

    /// The machine's number within its world, counted from 0.
    pub fn index(self) -> usize {
        self.0 as usize
    }
}

impl Machine {
    pub(crate) fn has_power(&self) -> bool {
        self.status != MachineStatus::Off
    }

    /// Removes the program, which holds a reference to the world.
    pub(crate) fn take_program(&mut self) -> Option<Program> {
        self.program.take()
    }
}

impl World {
    /// Adds a machine with an address of its own. It does nothing until it is started.
    pub fn add_machine(&self, name: &str) -> MachineId {
        let id = MachineId::from_index(self.state().machines.len());
        let world = SendWrapper::new(self.downgrade());
        // The executor calls this whenever it creates or restarts a node.
        let init = move || {
            let running = World::upgrade(&world).and_then(|world| world.program_of(id));
            async move {
                if let Some((world, program, start)) = running {
                    program.await;
                    world.process_ended(id, start);
                }
            }
        };
        let node = Handle::current().create_node().name(name).init(init).build().id();
        let mut state = self.state();
        let [high, low] = (id.0 as u16 + 1).to_be_bytes();
        let machine = Machine {
            name: name.to_owned(),
            ip: Ipv4Addr::new(10, 0, high, low),
            status: MachineStatus::Stopped,
            start_count: 0,
            power_losses: Vec::new(),
            disk_replacements: 0,
            has_unfaithful_disk: false,
            clock: WallClock::default(),
            time_suspended: Nanos::ZERO,
            suspended_since: None,
            clock_jumps: 0,
            clock_watcher: None,
            datagrams: DatagramQueue::default(),
            disk: Rc::new(RefCell::new(DiskState::empty(state.seed, u64::from(id.0)))),
            rng: seeded_rng(state.seed, "entropy", u64::from(id.0)),
            listening: BTreeMap::new(),
            last_port: 0,
            program: None,
            node,
        };
        state.machines.push(machine);
        state.paths.add_machine();
        id
    }

    /// Sets the machine's program and starts it.
    pub fn start(&self, id: MachineId, program: Program) {
        self.state().machine(id).program = Some(program);
        self.restart(id);
    }

    /// Starts the machine's program again, after a crash or a power loss.
    pub fn restart(&self, id: MachineId) {
        let node = {
            let mut state = self.state();
            let machine = state.machine(id);
            if matches!(machine.status, MachineStatus::Running | MachineStatus::Paused) {
                return;
            }
            machine.start_count += 1;
            machine.disk.borrow_mut().clear_hang();
            let (node, start) = (machine.node, machine.start_count);
            state.set_status(id, MachineStatus::Running);
            state.annotate(id, format_args!("start {start}"));
            node
        };
        Handle::current().restart(node);
    }

    /// Kills the process. Its kernel closes its sockets, and the page cache survives.
    pub fn crash(&self, id: MachineId) {
        if self.end_process(id, MachineStatus::Stopped, "crash") {
            self.state().close_sockets(id);
        }
    }

    /// Ends process and kernel at once. Peers get no notice, and data that was not durable is lost.
    pub fn lose_power(&self, id: MachineId) {
        if self.end_process(id, MachineStatus::Off, "power loss") {
            let mut state = self.state();
            state.forget_sockets(id);
            let now = state.now;
            state.machine(id).power_losses.push(now);
            let disk = Rc::clone(&state.machine(id).disk);
            for loss in disk.borrow_mut().lose_power() {
                state.annotate(id, format_args!("lost {loss}"));
            }
        }
    }

    /// The times at which the machine has lost power.
    pub fn power_losses(&self, id: MachineId) -> Vec<Mono> {
        self.state().machine(id).power_losses.clone()
    }

    /// Pauses the process; its kernel keeps running.
    pub fn pause(&self, id: MachineId) {
        self.change_status(id, MachineStatus::Running, MachineStatus::Paused, "pause");
    }

    /// Pauses the process, and stops the machine's monotonic clock for as long as that lasts.
    pub fn suspend(&self, id: MachineId) {
        self.change_status(id, MachineStatus::Running, MachineStatus::Paused, "suspend");
        let mut state = self.state();
        let now = state.now;
        let machine = state.machine(id);
        if machine.status == MachineStatus::Paused {
            machine.suspended_since.get_or_insert(now);
        }
    }

    /// Resumes a paused process.
    pub fn resume(&self, id: MachineId) {
        self.change_status(id, MachineStatus::Paused, MachineStatus::Running, "resume");
    }

    /// Replaces the disk by an empty one. The process must have ended.
    pub fn replace_disk(&self, id: MachineId) {
        self.note_removal(id, "");
        let mut state = self.state();
        let mut empty = DiskState::empty(state.seed, u64::from(id.0));
        empty.last_inode = state.machine(id).disk.borrow().last_inode;
        *state.machine(id).disk.borrow_mut() = empty;
        state.machine(id).disk_replacements += 1;
        state.annotate(id, format_args!("empty disk"));
    }

    /// How often the disk has been replaced.
    pub fn disk_replacements(&self, id: MachineId) -> u32 {
        self.state().machine(id).disk_replacements
    }

    /// Gives the machine an unused address. The process must have ended.
    pub fn change_address(&self, id: MachineId) {
        let mut state = self.state();
        let machine = state.machine(id);
        let [_, generation, high, low] = machine.ip.octets();
        machine.ip = Ipv4Addr::new(10, generation.wrapping_add(1), high, low);
        let ip = machine.ip;
        state.annotate(id, format_args!("address {ip}"));
    }

    /// The IP address of the machine.
    pub fn address(&self, id: MachineId) -> Ipv4Addr {
        self.state().machine(id).ip
    }

    /// Sets the disk's faults; the default is a healthy disk.
    pub fn set_disk_fault(&self, id: MachineId, fault: DiskFault) {
        let waiting = {
            let mut state = self.state();
            state.annotate(id, format_args!("disk fault {fault:?}"));
            state.machine(id).has_unfaithful_disk |=
                fault.lies_about_sync || fault.loses_names || !fault.rots.is_empty();
            state.machine(id).disk.borrow_mut().set_fault(fault)
        };
        waiting.into_iter().for_each(Waker::wake);
    }

    /// Makes syncs wait, or lets them go on. Other operations complete meanwhile, as they do when the kernel caches the
    /// writes to a volume that has stopped answering.
    pub fn hold_syncs(&self, id: MachineId, are_held: bool) {
        let waiting = {
            let mut state = self.state();
            state.annotate(id, format_args!("disk {} syncs", if are_held { "holds" } else { "resumes" }));
            state.machine(id).disk.borrow_mut().hold_syncs(are_held)
        };
        waiting.into_iter().for_each(Waker::wake);
    }

    /// The faults that the machine's disk has now.
    pub fn disk_fault(&self, id: MachineId) -> DiskFault {
        self.state().machine(id).disk.borrow().faults.clone()
    }

    /// Whether a fault so far may have changed or lost a part of what the machine's disk had synced.
    pub fn has_unfaithful_disk(&self, id: MachineId) -> bool {
        self.state().machine(id).has_unfaithful_disk
    }

    /// Counts the operations on the machine's disk.
    pub fn disk_operations(&self, id: MachineId) -> u64 {
        self.state().machine(id).disk.borrow().operations()
    }

    /// From the operation with number `from` on, the disk completes none until the machine starts again. So a process
    /// that loses power afterwards has acknowledged nothing that depends on them. With `carried_out`, the first of
    /// these operations still takes effect.
    pub fn hang_disk_from(&self, id: MachineId, from: u64, carried_out: bool) {
        self.state().machine(id).disk.borrow_mut().hang_from(from, carried_out);
    }

    /// Whether the disk has reached the operation from which it hangs.
    pub fn disk_is_hanging(&self, id: MachineId) -> bool {
        self.state().machine(id).disk.borrow().is_hanging()
    }

    /// Inverts one bit of a stored file.
    pub fn flip_bit(&self, id: MachineId, path: &str, offset: u64) -> io::Result<()> {
        let mut state = self.state();
        state.annotate(id, format_args!("bit flip in {path} at {offset}"));
        state.machine(id).has_unfaithful_disk = true;
        state.machine(id).disk.borrow_mut().flip_bit(path, offset)
    }

    /// Moves the machine's wall clock.
    pub fn jump_clock(&self, id: MachineId, by_us: i64) {
        let mut state = self.state();
        let now = state.now;
        state.machine(id).clock.jump(now, by_us);
        state.machine(id).clock_jumps += 1;
        state.machine(id).clock_watcher.iter().for_each(Waker::wake_by_ref);
        state.annotate(id, format_args!("clock jumps {by_us}us"));
    }

    /// Makes the machine's wall clock fast (positive) or slow (negative), in parts per million.
    pub fn set_clock_drift(&self, id: MachineId, drift_ppm: i64) {
        let mut state = self.state();
        let now = state.now;
        state.machine(id).clock.set_drift(now, drift_ppm);
        state.machine(id).clock_watcher.iter().for_each(Waker::wake_by_ref);
        state.annotate(id, format_args!("clock drifts {drift_ppm}ppm"));
    }

    /// The state of the machine.
    pub fn status(&self, id: MachineId) -> MachineStatus {
        self.state().machine(id).status
    }

    /// How often the machine's program was started.
    pub fn start_count(&self, id: MachineId) -> u32 {
        self.state().machine(id).start_count
    }

    /// What the machine's kernel is called until the next loss of power, like `/proc/sys/kernel/random/boot_id`.
    pub fn boot_id(&self, id: MachineId) -> String {
        format!("boot-{}", self.state().machine(id).power_losses.len() + 1)
    }

    /// The name of the machine.
    pub fn machine_name(&self, id: MachineId) -> String {
        self.state().machine(id).name.clone()
    }

    /// The machine with this name.
    pub fn machine_by_name(&self, name: &str) -> Option<MachineId> {
        self.state().machines.iter().position(|machine| machine.name == name).map(MachineId::from_index)
    }

    /// The name of the machine with this address or name.
    pub fn machine_name_at(&self, host: &str) -> Option<String> {
        let state = self.state();
        let ip = host.parse::<Ipv4Addr>().ok();
        let here = |machine: &&Machine| machine.name == host || Some(machine.ip) == ip;
        state.machines.iter().find(here).map(|machine| machine.name.clone())
    }

    /// The IP address of the machine with this name.
    pub fn ip_of(&self, name: &str) -> String {
        self.machine_by_name(name).map_or_else(|| name.to_owned(), |id| self.address(id).to_string())
    }

    /// Creates a durable file on the machine's disk, as an installer would before the first start.
    pub fn install_file(&self, id: MachineId, path: &str, content: &[u8]) {
        self.note_removal(id, path);
        let mut state = self.state();
        state.machine(id).disk.borrow_mut().install_file(path, content);
    }

    /// The number of a file's inode.
    pub fn inode_of(&self, id: MachineId, path: &str) -> Option<u64> {
        Some(self.state().machine(id).disk.borrow().identify(path).ok()?.inode)
    }

    /// Gives an installed file the inode of its original, as the snapshot of a volume does. Nothing on such a disk shows
    /// that it may lack what the original has synced since, so it counts as unfaithful.
    pub fn forge_inode(&self, id: MachineId, path: &str, number: u64) {
        let mut state = self.state();
        state.machine(id).has_unfaithful_disk = true;
        state.machine(id).disk.borrow_mut().renumber_inode(path, number);
    }

    /// Removes a file, or a directory with all that is in it, for good. A process that has it open can go on using it.
    pub fn remove_from_disk(&self, id: MachineId, path: &str) {
        self.note_removal(id, path);
        let mut state = self.state();
        state.annotate(id, format_args!("{path} is removed"));
        state.machine(id).disk.borrow_mut().remove_tree(path);
    }

    /// The content of a file on the machine's disk. Reading it changes nothing in the run.
    pub fn read_file(&self, id: MachineId, path: &str) -> Option<Vec<u8>> {
        self.state().machine(id).disk.borrow().read_file(path)
    }

    /// All machines, in the order in which they were added.
    pub fn machine_ids(&self) -> Vec<MachineId> {
        (0..self.state().machines.len()).map(MachineId::from_index).collect()
    }

    pub(crate) fn kill_tasks(&self, id: MachineId) {
        let node = self.state().machine(id).node;
        Handle::current().kill(node);
    }

    fn program_of(&self, id: MachineId) -> Option<(World, Process, u32)> {
        let (program, start) = {
            let mut state = self.state();
            // Missing during the first start, because the executor starts a node while it creates it.
            let machine = state.machines.get_mut(id.index())?;
            (machine.program.clone()?, machine.start_count)
        };
        Some((self.clone(), program(SimHost::new(self, id)), start))
    }

    /// Handles the return of the program: its process has ended.
    fn process_ended(&self, id: MachineId, start: u32) {
        let mut state = self.state();
        if state.machine(id).start_count == start && state.machine(id).status == MachineStatus::Running {
            state.set_status(id, MachineStatus::Stopped);
            state.annotate(id, format_args!("exit"));
            state.close_sockets(id);
        }
    }

    fn end_process(&self, id: MachineId, status: MachineStatus, how: &str) -> bool {
        {
            let mut state = self.state();
            let current = state.machine(id).status;
            if current == MachineStatus::Off || current == status {
                return false;
            }
            state.set_status(id, status);
            state.annotate(id, format_args!("{how}"));
        }
        self.kill_tasks(id);
        true
    }

    fn change_status(&self, id: MachineId, from: MachineStatus, to: MachineStatus, how: &str) {
        let node = {
            let mut state = self.state();
            if state.machine(id).status != from {
                return;
            }
            state.set_status(id, to);
            state.annotate(id, format_args!("{how}"));
            state.machine(id).node
        };
        match to {
            MachineStatus::Paused => Handle::current().pause(node),
            _ => Handle::current().resume(node),
        }
    }
}

impl WorldState {
    pub(crate) fn machine(&mut self, id: MachineId) -> &mut Machine {
        &mut self.machines[id.index()]
    }

    /// Records an event of a machine in the trace, and in the timeline if one is kept.
    pub(crate) fn annotate(&mut self, id: MachineId, what: std::fmt::Arguments<'_>) {
        self.trace_line(id, what);
        let WorldState { timeline, machines, now, .. } = self;
        if let Some(timeline) = timeline {
            timeline.annotate(*now, &machines[id.index()].name, what);
        }
    }

    /// Records a frequent event of a machine in the trace only.
    pub(crate) fn trace_line(&mut self, id: MachineId, what: std::fmt::Arguments<'_>) {
        let WorldState { trace, machines, now, .. } = self;
        trace.line(*now, &machines[id.index()].name, what);
    }

    fn set_status(&mut self, id: MachineId, status: MachineStatus) {
        let now = self.now;
        let machine = self.machine(id);
        machine.status = status;
        if let Some(since) = machine.suspended_since.take() {
            machine.time_suspended = machine.time_suspended + now.since(since);
        }
        if let Some(timeline) = &mut self.timeline {
            timeline.add_status(now, id, status);
        }
    }

    /// Closes the sockets of an ended process, as the kernel does.
    fn close_sockets(&mut self, id: MachineId) {
        self.machine(id).datagrams.close();
        self.machine(id).listening.clear();
        for (connection, side) in self.sockets_of(id) {
            self.close(connection, side);
        }
    }

    fn forget_sockets(&mut self, id: MachineId) {
        self.machine(id).datagrams.close();
        self.machine(id).listening.clear();
        for (connection, side) in self.sockets_of(id) {
            self.forget(connection, side);
        }
    }

    fn sockets_of(&self, id: MachineId) -> Vec<(ConnectionId, Side)> {
        let ends = |connection: &Connection, side: Side| {
            let end = connection.end(side);
            end.machine == id && end.state != EndState::Forgotten
        };
        let sides = self.connections.iter().flat_map(|(conn, connection)| {
            Side::BOTH.into_iter().filter(|&side| ends(connection, side)).map(move |side| (conn, side))
        });
        sides.collect()
    }
}
