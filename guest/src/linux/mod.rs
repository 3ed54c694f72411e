//! The tracer for Linux on x86-64. `sys.rs` has all unsafe code, `x86_64.rs` all that knows registers.

#![allow(clippy::disallowed_methods, reason = "guests are real processes with real files")]

mod calls;
mod dns;
mod filter;
mod fixed_files;
mod kernel;
mod network;
mod output;
mod processes;
mod sandbox;
#[allow(unsafe_code)]
mod sys;
mod tracee;
mod vdso;
mod watchdog;
mod x86_64;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::rc::Rc;
use std::sync::{Mutex, PoisonError};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::thread::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use squall_sim::{MachineId, SimHost, World};

use crate::{Command, Halt, HaltKind, Inputs, MachineFiles, Surroundings, TracerOptions};
use kernel::Kernel;
pub use processes::cpu_time;
use sandbox::Sandbox;
pub use watchdog::Watchdog;

/// Runs the guests of one world. It belongs to that world's thread. Its processes end with it, or with the thread.
#[derive(Clone)]
pub struct Tracer {
    tracing: Rc<Tracing>,
    machines: Rc<RefCell<BTreeMap<MachineId, Machine>>>,
}

/// What all traced threads share.
struct Tracing {
    options: TracerOptions,
    /// Events of other threads that came while the tracer waited for one.
    events: RefCell<BTreeMap<sys::Tid, sys::Status>>,
    watchdog: Watchdog,
    inputs: RefCell<BTreeSet<PathBuf>>,
    uncontrolled: RefCell<BTreeSet<PathBuf>>,
    _core: Core,
}

/// A machine with guests. Its sandbox has its files, and outlives a crash.
struct Machine {
    /// The number of the start, and its processes.
    running: Option<(u32, Kernel)>,
    sandbox: Rc<Sandbox>,
    disk: u32,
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
            _core: Core::take(),
        };
        Ok(Tracer { tracing: Rc::new(tracing), machines: Rc::default() })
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
        // The task of the last start may not have been dropped yet.
        let earlier = self.machines.borrow_mut().remove(&id);
        let sandbox = match earlier.filter(|machine| machine.disk == disk).map(|machine| machine.sandbox) {
            Some(sandbox) => sandbox,
            None => Rc::new(Sandbox::create(&self.tracing, &host.name(), world.address(id))?),
        };
        let kernel = Kernel::start(host.clone(), Rc::clone(&sandbox), command, surroundings)?;
        self.machines.borrow_mut().insert(id, Machine { running: Some((start, kernel)), sandbox, disk });
        let _guard = KillOnDrop(self, id, start);
        poll_fn(|context| {
            let mut machines = self.machines.borrow_mut();
            let running = machines.get_mut(&id).and_then(|machine| machine.running.as_mut());
            running.expect("a crashed task is not polled").1.poll(context)
        })
        .await
    }

    /// The files of a machine as they are now, also after a crash. Reading them changes nothing in the run. `None` if no
    /// guest has run with its disk.
    pub fn files(&self, world: &World, id: MachineId) -> Option<MachineFiles> {
        let machines = self.machines.borrow();
        let machine = machines.get(&id).filter(|machine| machine.disk == world.disk_replacements(id))?;
        Some(machine.sandbox.locate_files())
    }

    pub fn inputs(&self) -> Inputs {
        let list = |paths: &RefCell<BTreeSet<PathBuf>>| paths.borrow().iter().cloned().collect();
        Inputs { files: list(&self.tracing.inputs), uncontrolled: list(&self.tracing.uncontrolled) }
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
