//! The interface that a scenario needs from its environment: time, machines that run programs, notes in the trace,
//! and faults of machines and paths. The simulated [`World`] implements all of it. A testbed of real processes
//! implements a part, and rejects scenarios that need more before they start.
//!
//! Clients, workloads and fault plans use only [`Testbed`] and [`TestbedHost`], so they are the same in every
//! environment.

use std::future::Future;
use std::io;

use squall_clock::{Mono, Nanos};
use squall_net::{Address, Host};

use crate::cluster_bus::{BusFault, BusMessage, Vote};
use crate::connection::ConnectionId;
use crate::disk::DiskFault;
use crate::host::SimHost;
use crate::link::LinkChange;
use crate::machine::{MachineId, Program};
use crate::world::World;

/// The default port of a server.
const SERVER_PORT: u16 = 6379;

/// A handle to a testbed; a clone is a handle to the same one.
pub trait Testbed: Clone + 'static {
    /// The host of the testbed's machines.
    type Host: TestbedHost<Testbed = Self>;

    /// The seed of all random decisions, as far as the testbed controls them.
    fn seed(&self) -> u64;

    /// The current time.
    fn now(&self) -> Mono;

    /// Completes at `deadline`.
    fn sleep_until(&self, deadline: Mono) -> impl Future<Output = ()> + 'static;

    /// Completes after `duration`.
    fn sleep(&self, duration: Nanos) -> impl Future<Output = ()> + 'static {
        self.sleep_until(self.now() + duration)
    }

    /// Calls `act` at the time `at`.
    fn schedule(&self, at: Mono, act: impl FnOnce(&Self) + 'static);

    /// Calls `look` with the time at regular intervals, until it returns false. In a simulated world this cannot change
    /// the run.
    fn watch(&self, interval: Nanos, look: impl FnMut(Mono) -> bool + 'static) {
        self.schedule(self.now() + interval, move |world| {
            let mut look = look;
            if look(world.now()) {
                world.watch(interval, look);
            }
        });
    }

    /// Records a frequent event in the trace.
    fn trace(&self, source: &str, what: std::fmt::Arguments<'_>);

    /// Records an event in the trace and in the timeline of the HTML report.
    fn annotate(&self, source: &str, what: std::fmt::Arguments<'_>);

    /// Adds a machine. It does nothing until it is started.
    fn add_machine(&self, name: &str) -> MachineId;

    /// Sets the machine's program and starts it.
    fn start(&self, id: MachineId, program: Program<Self::Host>);

    /// The name of the machine.
    fn machine_name(&self, id: MachineId) -> String;

    /// The machine with this name.
    fn machine_by_name(&self, name: &str) -> Option<MachineId>;

    /// All machines, in the order in which they were added.
    fn machine_ids(&self) -> Vec<MachineId>;

    /// How often the machine's program was started.
    fn start_count(&self, id: MachineId) -> u32;

    /// The address of the server on the machine with this name, as its peers know it.
    fn address_of(&self, name: &str) -> Address {
        Address { host: name.to_owned(), port: SERVER_PORT }
    }

    /// The ACL user of the testbed's clients, if the servers ask for one. Its name is also its password.
    fn login(&self) -> Option<String> {
        None
    }

    /// The IP address of the machine with this name.
    fn ip_of(&self, name: &str) -> String {
        self.address_of(name).host
    }

    /// The port at which other nodes of a cluster reach the bus of this machine.
    fn bus_port_of(&self, _name: &str) -> u16 {
        crate::cluster_bus::BUS_PORT
    }

    /// The name of the machine with this address or name.
    fn machine_name_at(&self, host: &str) -> Option<String>;

    /// Cuts the path in one direction, without notice to either side. Cuts are counted: each needs its own `heal`.
    fn cut(&self, from: MachineId, to: MachineId);

    /// Undoes one `cut`.
    fn heal(&self, from: MachineId, to: MachineId);

    /// Changes the path in one direction; returns the number for `undo_link_change`.
    fn change_link(&self, from: MachineId, to: MachineId, change: &LinkChange) -> u64;

    /// Undoes a change of `change_link`.
    fn undo_link_change(&self, from: MachineId, to: MachineId, number: u64);

    /// The connections that `initiator` has opened to `acceptor`.
    fn connections(&self, initiator: MachineId, acceptor: MachineId) -> Vec<ConnectionId>;

    /// Resets the connection at both ends.
    fn reset_connection(&self, id: ConnectionId);

    /// From now on, silently drops all data that the initiator (with `answers`, the acceptor) sends on this
    /// connection.
    fn blackhole_connection(&self, id: ConnectionId, answers: bool);

    /// From now on, new connections from `from` to `to` seem to come from the address of `to`. Calls are counted, as
    /// cuts are.
    fn add_source_nat(&self, from: MachineId, to: MachineId);

    /// Undoes one call of `add_source_nat`.
    fn remove_source_nat(&self, from: MachineId, to: MachineId);

    /// Adds a fault for cluster bus messages of these types; returns its number.
    fn add_bus_fault(
        &self,
        from: MachineId,
        to: MachineId,
        messages: &[BusMessage],
        meddling: BusFault,
    ) -> u64;

    /// Removes a fault of `add_bus_fault`.
    fn remove_bus_fault(&self, number: u64);

    /// All votes on the cluster bus so far; empty if the testbed cannot see them.
    fn votes(&self) -> Vec<Vote> {
        Vec::new()
    }

    /// Kills the machine's process.
    fn crash(&self, id: MachineId);

    /// Starts the machine's program again.
    fn restart(&self, id: MachineId);

    /// Pauses the machine's process.
    fn pause(&self, id: MachineId);

    /// Pauses the process, and stops the machine's monotonic clock until it is resumed.
    fn suspend(&self, id: MachineId);

    /// Resumes the machine's process.
    fn resume(&self, id: MachineId);

    /// Ends process and kernel at once, without notice to any peer.
    fn lose_power(&self, id: MachineId);

    /// Replaces the disk by an empty one.
    fn replace_disk(&self, id: MachineId);

    /// Gives the machine an unused address.
    fn change_address(&self, id: MachineId);

    /// Sets the faults of the disk; the default is a healthy disk.
    fn set_disk_fault(&self, id: MachineId, fault: DiskFault);

    /// Inverts one bit of a stored file.
    fn flip_bit(&self, id: MachineId, path: &str, offset: u64) -> io::Result<()>;

    /// Moves the machine's wall clock.
    fn jump_clock(&self, id: MachineId, by_us: i64);

    /// Makes the machine's wall clock fast (positive) or slow (negative), in parts per million.
    fn set_clock_drift(&self, id: MachineId, drift_ppm: i64);
}

/// A host that knows its machine and its testbed.
pub trait TestbedHost: Host {
    /// The type of the testbed.
    type Testbed: Testbed<Host = Self>;

    /// The testbed.
    fn world(&self) -> &Self::Testbed;

    /// The host's machine.
    fn machine(&self) -> MachineId;

    /// The name of the host's machine.
    fn name(&self) -> String {
        self.world().machine_name(self.machine())
    }

    /// Like [`Host::connect`], for a client that connects hundreds of times in a second on purpose. The simulator takes
    /// that for a bug otherwise.
    fn connect_without_limit(&self, address: &Address) -> impl Future<Output = io::Result<Self::Stream>> {
        self.connect(address, None)
    }
}

impl TestbedHost for SimHost {
    type Testbed = World;

    fn world(&self) -> &World {
        self.world()
    }

    fn machine(&self) -> MachineId {
        self.machine()
    }

    fn connect_without_limit(&self, address: &Address) -> impl Future<Output = io::Result<Self::Stream>> {
        self.connect_unlimited(address)
    }
}

/// Forwards each method to the method of `World` with the same name.
macro_rules! own {
    ($(fn $name:ident(&self $(, $argument:ident: $type:ty)*) $(-> $result:ty)?;)*) => {$(
        fn $name(&self $(, $argument: $type)*) $(-> $result)? {
            World::$name(self $(, $argument)*)
        }
    )*};
}

impl Testbed for World {
    type Host = SimHost;

    fn address_of(&self, name: &str) -> Address {
        let port = self.state().access.ports.get(name).copied();
        Address { host: name.to_owned(), port: port.unwrap_or(SERVER_PORT) }
    }

    fn login(&self) -> Option<String> {
        self.state().access.login.clone()
    }

    fn sleep_until(&self, deadline: Mono) -> impl Future<Output = ()> + 'static {
        World::sleep_until(self, deadline)
    }

    fn schedule(&self, at: Mono, act: impl FnOnce(&World) + 'static) {
        World::schedule(self, at, act);
    }

    fn watch(&self, interval: Nanos, look: impl FnMut(Mono) -> bool + 'static) {
        World::watch(self, interval, look);
    }

    own! {
        fn seed(&self) -> u64;
        fn now(&self) -> Mono;
        fn trace(&self, source: &str, what: std::fmt::Arguments<'_>);
        fn annotate(&self, source: &str, what: std::fmt::Arguments<'_>);
        fn add_machine(&self, name: &str) -> MachineId;
        fn start(&self, id: MachineId, program: Program);
        fn machine_name(&self, id: MachineId) -> String;
        fn machine_by_name(&self, name: &str) -> Option<MachineId>;
        fn machine_ids(&self) -> Vec<MachineId>;
        fn machine_name_at(&self, host: &str) -> Option<String>;
        fn ip_of(&self, name: &str) -> String;
        fn votes(&self) -> Vec<Vote>;
        fn start_count(&self, id: MachineId) -> u32;
        fn cut(&self, from: MachineId, to: MachineId);
        fn heal(&self, from: MachineId, to: MachineId);
        fn change_link(&self, from: MachineId, to: MachineId, change: &LinkChange) -> u64;
        fn undo_link_change(&self, from: MachineId, to: MachineId, number: u64);
        fn connections(&self, initiator: MachineId, acceptor: MachineId) -> Vec<ConnectionId>;
        fn reset_connection(&self, id: ConnectionId);
        fn blackhole_connection(&self, id: ConnectionId, answers: bool);
        fn add_source_nat(&self, from: MachineId, to: MachineId);
        fn remove_source_nat(&self, from: MachineId, to: MachineId);
        fn add_bus_fault(&self, from: MachineId, to: MachineId, messages: &[BusMessage], meddling: BusFault) -> u64;
        fn remove_bus_fault(&self, number: u64);
        fn crash(&self, id: MachineId);
        fn restart(&self, id: MachineId);
        fn pause(&self, id: MachineId);
        fn suspend(&self, id: MachineId);
        fn resume(&self, id: MachineId);
        fn lose_power(&self, id: MachineId);
        fn replace_disk(&self, id: MachineId);
        fn change_address(&self, id: MachineId);
        fn set_disk_fault(&self, id: MachineId, fault: DiskFault);
        fn flip_bit(&self, id: MachineId, path: &str, offset: u64) -> io::Result<()>;
        fn jump_clock(&self, id: MachineId, by_us: i64);
        fn set_clock_drift(&self, id: MachineId, drift_ppm: i64);
    }
}
