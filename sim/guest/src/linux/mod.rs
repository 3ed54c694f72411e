//! The tracer for Linux on x86-64. `sys.rs` has all unsafe code, `x86_64.rs` all that knows registers.

#![allow(clippy::disallowed_methods, reason = "guests are real processes with real files")]

mod calls;
mod disk;
mod dns;
mod environment;
mod file_table;
mod filter;
mod fixed_files;
mod kernel;
mod network;
mod output;
mod paths;
mod processes;
mod sandbox;
mod sys;
mod tracee;
mod vdso;
mod watchdog;
mod x86_64;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::rc::Rc;
use std::sync::{Mutex, PoisonError};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::thread::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use squall_sim::random::seeded_rng;
use squall_sim::{MachineId, SimHost, World};

use crate::{Command, Halt, HaltKind, Inputs, MachineFiles, Surroundings, TracerOptions};
pub use calls::{modelled_calls, refused_calls};
use kernel::{BOOT, Kernel};
pub use processes::cpu_time;
use sandbox::Sandbox;
pub use watchdog::Watchdog;

/// After a power loss, the trace and the page name this many losses.
const LOSSES_NAMED: usize = 10;

/// Runs the guests of one world. It belongs to that world's thread. Its processes end with it, or with the thread.
#[derive(Clone)]
pub struct Tracer {
    tracing: Rc<Tracing>,
    machines: Rc<RefCell<BTreeMap<MachineId, Machine>>>,
    /// What [`Tracer::reseed`] was last given for each machine.
    streams: Rc<RefCell<BTreeMap<MachineId, u64>>>,
}

/// What all traced threads share.
struct Tracing {
    options: TracerOptions,
    /// Events of other threads that came while the tracer waited for one.
    events: RefCell<BTreeMap<sys::Tid, sys::Status>>,
    watchdog: Watchdog,
    inputs: RefCell<BTreeSet<PathBuf>>,
    uncontrolled: RefCell<BTreeSet<PathBuf>>,
    shows_processor: Cell<bool>,
    _core: Core,
}

/// A machine with guests. Its sandbox has its files, and outlives a crash.
struct Machine {
    /// The number of the start, and its processes.
    running: Option<(u32, Kernel)>,
    sandbox: Rc<Sandbox>,
    disk: u32,
    /// How often it had lost power when its files were last brought up to date.
    power_losses: usize,
    /// What they have lost since its last start.
    losses: Vec<String>,
}

impl Machine {
    /// No task of a machine runs when it loses power, so this is done before its files are next used.
    fn apply_power_loss(&mut self, world: &World, id: MachineId) {
        let times = world.power_losses(id);
        if let Some(at) = times.get(self.power_losses) {
            let number = (id.index() as u64) << 32 | self.power_losses as u64;
            let mut rng = seeded_rng(world.seed(), "files of a guest", number);
            self.losses.extend(self.sandbox.lose_power(BOOT + at.0, &mut rng));
            self.power_losses = times.len();
        }
    }

    fn restart(mut self, host: &SimHost) -> Rc<Sandbox> {
        // The task of the last start may not have been dropped yet.
        self.running = None;
        self.apply_power_loss(host.world(), host.machine());
        let others = self.losses.split_off(self.losses.len().min(LOSSES_NAMED)).len();
        self.losses.extend((others > 0).then(|| format!("{others} more changes of files")));
        for loss in self.losses {
            host.world().annotate(&host.name(), format_args!("lost {}", loss.replace(char::is_control, " ")));
        }
        self.sandbox
    }
}

/// Kills the processes of a start when its task ends for any reason.
struct KillOnDrop<'a>(&'a Tracer, MachineId, u32);

impl Tracer {
    /// Must be called on the world's thread, which gets its own table of file descriptors: a file that it closes stays
    /// open for the other threads.
    pub fn new(options: TracerOptions, watchdog: Watchdog) -> Result<Tracer, Halt> {
        // Otherwise a fork for another world would hold this world's sockets open for a moment.
        sys::unshare_descriptors().map_err(|error| sandbox::forbidden("unshare", &error))?;
        let files = getrlimit(Resource::Nofile);
        let _ = setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files });
        let tracing = Tracing {
            options,
            events: RefCell::default(),
            watchdog,
            inputs: RefCell::default(),
            uncontrolled: RefCell::default(),
            shows_processor: Cell::new(false),
            _core: Core::take(),
        };
        Ok(Tracer { tracing: Rc::new(tracing), machines: Rc::default(), streams: Rc::default() })
    }

    /// Runs `command` on the host's machine, until its first process ends. Dropping the future kills all its processes.
    pub async fn run(
        &self,
        host: &SimHost,
        command: &Command,
        surroundings: Rc<dyn Surroundings>,
    ) -> Result<ExitStatus, Halt> {
        let (world, id) = (host.world(), host.machine());
        let (start, disk) = (world.start_count(id), world.disk_replacements(id));
        let earlier = self.machines.borrow_mut().remove(&id);
        let sandbox = match earlier.filter(|machine| machine.disk == disk) {
            Some(machine) => machine.restart(host),
            None => Rc::new(Sandbox::create(&self.tracing, &host.name(), world.address(id))?),
        };
        let stream = self.streams.borrow().get(&id).copied();
        let kernel = Kernel::start(host.clone(), Rc::clone(&sandbox), command, stream, surroundings)?;
        let (running, power_losses) = (Some((start, kernel)), world.power_losses(id).len());
        self.machines
            .borrow_mut()
            .insert(id, Machine { running, sandbox, disk, power_losses, losses: Vec::new() });
        let _guard = KillOnDrop(self, id, start);
        poll_fn(|context| {
            let mut machines = self.machines.borrow_mut();
            let running = machines.get_mut(&id).and_then(|machine| machine.running.as_mut());
            running.expect("a crashed task is not polled").1.poll(context)
        })
        .await
    }

    /// From now on, the machine's entropy and the order of its threads follow from the seed and from `stream`, and no
    /// longer from what has happened before. The same holds at each later start of the machine.
    pub fn reseed(&self, id: MachineId, stream: u64) {
        self.streams.borrow_mut().insert(id, stream);
        let mut machines = self.machines.borrow_mut();
        if let Some((_, kernel)) = machines.get_mut(&id).and_then(|machine| machine.running.as_mut()) {
            kernel.reseed(stream);
        }
    }

    /// The files of a machine as they are now, also after a crash. Reading them changes nothing in the run. `None` if no
    /// guest has run with its disk.
    pub fn files(&self, world: &World, id: MachineId) -> Option<MachineFiles> {
        let mut machines = self.machines.borrow_mut();
        let machine = machines.get_mut(&id).filter(|machine| machine.disk == world.disk_replacements(id))?;
        machine.apply_power_loss(world, id);
        Some(machine.sandbox.locate_files())
    }

    pub fn inputs(&self) -> Inputs {
        let list = |paths: &RefCell<BTreeSet<PathBuf>>| paths.borrow().iter().cloned().collect();
        Inputs {
            files: list(&self.tracing.inputs),
            uncontrolled: list(&self.tracing.uncontrolled),
            saw_processor: self.tracing.shows_processor.get(),
        }
    }
}

impl Drop for KillOnDrop<'_> {
    fn drop(&mut self) {
        if let Some(machine) = self.0.machines.borrow_mut().get_mut(&self.1) {
            machine.running.take_if(|(start, _)| *start == self.2);
        }
    }
}

impl Halt {
    fn new(kind: HaltKind, text: impl Into<String>) -> Halt {
        Halt { kind, text: text.into() }
    }

    fn not_modelled(what: impl std::fmt::Display) -> Halt {
        Halt::new(HaltKind::NotModelled, format!("used {what}, which the simulator does not model"))
    }
}

/// The core of a tracer and its guests. They take turns, and waking another core would cost more than a call.
struct Core(usize);

/// The cores that tracers of this process are using.
static CORES: Mutex<Vec<usize>> = Mutex::new(Vec::new());

impl Core {
    fn take() -> Core {
        let mut taken = CORES.lock().unwrap_or_else(PoisonError::into_inner);
        let (allowed, here) = (sched_getaffinity(None).unwrap_or_default(), sched_getcpu());
        let cores = (0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core));
        let users = |core: usize| taken.iter().filter(|other| **other == core).count();
        let core = cores.min_by_key(|core| (users(*core), *core != here)).unwrap_or(here);
        let mut only = CpuSet::new();
        only.set(core);
        let _ = sched_setaffinity(None, &only);
        taken.push(core);
        Core(core)
    }
}

impl Drop for Core {
    fn drop(&mut self) {
        let mut taken = CORES.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(position) = taken.iter().position(|core| *core == self.0) {
            taken.swap_remove(position);
        }
    }
}
