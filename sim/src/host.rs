//! The host of a simulated machine: implements `squall_net::Host` on a simulated world.

use std::cell::Cell;
use std::future::Future;
use std::io;
use std::rc::Rc;
use std::task::Waker;

use madsim::runtime::Handle;
use rand_core::Rng;
use send_wrapper::SendWrapper;
use squall_clock::{Mono, Nanos, Now};
use squall_net::{Address, DetachedStream, Endpoint, Host};

use crate::clock::ClockChanges;
use crate::connection::Side;
use crate::disk::SimDisk;
use crate::machine::{MachineId, Process};
use crate::stream::{SimListener, SimStream};
use crate::world::World;

/// The host of one process, from the start of a machine until the process ends.
#[derive(Clone)]
pub struct SimHost {
    world: World,
    machine: MachineId,
    disk: SimDisk,
    spawned: Rc<Cell<u32>>,
}

/// The executor keeps an entry for each finished task until its tasks are counted.
const SPAWNS_BETWEEN_COUNTS: u32 = 1_024;

impl SimHost {
    pub(crate) fn new(world: &World, machine: MachineId) -> SimHost {
        let disk = SimDisk::new(world.clone(), machine);
        SimHost { world: world.clone(), machine, disk, spawned: Rc::new(Cell::new(0)) }
    }

    /// The simulated world.
    pub fn world(&self) -> &World {
        &self.world
    }

    /// The machine.
    pub fn machine(&self) -> MachineId {
        self.machine
    }

    /// The name of the machine.
    pub fn name(&self) -> String {
        self.world.machine_name(self.machine)
    }

    /// How far the machine's monotonic clock is behind the world's time.
    pub fn time_suspended(&self) -> Nanos {
        self.world.state().machine(self.machine).time_suspended
    }

    /// The changes of the wall clock so far. The next one wakes `waker`, in place of any earlier waker.
    #[doc(hidden)]
    pub fn watch_clock(&self, waker: &Waker) -> ClockChanges {
        let mut state = self.world.state();
        let machine = state.machine(self.machine);
        machine.clock_watcher = Some(waker.clone());
        ClockChanges { jumps: machine.clock_jumps, drift_ppm: machine.clock.drift_ppm }
    }

    /// Like [`Host::connect`], which panics if a machine calls another one hundreds of times in a second.
    #[doc(hidden)]
    pub fn connect_unlimited(
        &self,
        address: &Address,
    ) -> impl Future<Output = io::Result<SimStream>> + use<> {
        self.dial(address, false)
    }

    /// Takes all tasks as one type, because the executor's code would otherwise be compiled for each kind of task.
    fn spawn_boxed(&self, task: Process) {
        madsim::task::spawn_local(task);
        self.spawned.set(self.spawned.get() + 1);
        if self.spawned.get().is_multiple_of(SPAWNS_BETWEEN_COUNTS) {
            Handle::current().metrics().num_tasks();
        }
    }

    fn dial(
        &self,
        address: &Address,
        is_limited: bool,
    ) -> impl Future<Output = io::Result<SimStream>> + use<> {
        let (world, machine, address) = (self.world.clone(), self.machine, address.clone());
        async move {
            let id = world.clone().connect(machine, address, is_limited).await?;
            Ok(SimStream::new(world, id, Side::Initiator))
        }
    }
}

impl Host for SimHost {
    type Listener = SimListener;
    type Stream = SimStream;
    type Disk = SimDisk;

    fn now(&self) -> Now {
        let mut state = self.world.state();
        let now = state.now;
        let machine = state.machine(self.machine);
        Now { mono: Mono(now.0 - machine.time_suspended.0), ..machine.clock.read(now) }
    }

    fn sleep_until(&self, deadline: Mono) -> impl Future<Output = ()> + 'static {
        self.world.sleep_until(deadline).by_clock_of(self.machine)
    }

    fn listen(
        &self,
        endpoint: &Endpoint,
        backlog: u32,
    ) -> impl Future<Output = io::Result<SimListener>> + 'static {
        let listening = self.world.state().listen(self.machine, endpoint, backlog);
        let (world, machine) = (self.world.clone(), self.machine);
        let listener =
            listening.map(|(endpoint, port, serial)| SimListener { world, machine, endpoint, port, serial });
        std::future::ready(listener)
    }

    /// `source` has no effect, because a machine has only one address.
    fn connect(
        &self,
        address: &Address,
        _source: Option<&str>,
    ) -> impl Future<Output = io::Result<SimStream>> + 'static {
        self.dial(address, true)
    }

    fn resolve(&self, name: &str) -> impl Future<Output = io::Result<Vec<String>>> + 'static {
        std::future::ready(self.world.state().addresses_of(self.machine, name))
    }

    fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.spawn_boxed(Box::pin(task));
    }

    /// The worker is one more task of the machine.
    fn start_worker<F: Future<Output = ()> + 'static>(
        &self,
        _name: &str,
        body: impl FnOnce(SimHost) -> F + Send + 'static,
    ) -> io::Result<()> {
        self.spawn(body(self.clone()));
        Ok(())
    }

    fn adopt(&self, stream: DetachedStream) -> io::Result<SimStream> {
        Ok(stream.into_content::<SendWrapper<SimStream>>()?.take())
    }

    fn entropy(&self, buffer: &mut [u8]) {
        self.world.state().machine(self.machine).rng.fill_bytes(buffer);
    }

    fn disk(&self) -> &SimDisk {
        &self.disk
    }
}
