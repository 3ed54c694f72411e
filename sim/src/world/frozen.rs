//! A world that has been stopped for good, so that its machines can be inspected.

use std::io;

use squall_net::Address;

use super::{World, WorldState};
use crate::connection::ConnectionId;
use crate::host::SimHost;
use crate::machine::MachineId;
use crate::stream::SimStream;

impl World {
    /// Pauses all processes, stops their wall clocks and cuts all paths. Scheduled actions are dropped, and existing
    /// connections deliver nothing more. A process that is resumed hears only [`World::connect_locally`].
    #[doc(hidden)]
    pub fn freeze(&self) {
        let next = self.state().connections.next_id();
        self.state().frozen_before = Some(next);
        let machines = self.machine_ids();
        for &id in &machines {
            self.pause(id);
            // A clock that is slow by a million parts per million stands still.
            self.set_clock_drift(id, -1_000_000);
            machines.iter().filter(|other| **other != id).for_each(|other| self.cut(id, *other));
        }
    }

    /// Connects to a port of the machine from that machine.
    #[doc(hidden)]
    pub async fn connect_locally(&self, id: MachineId, port: u16) -> io::Result<SimStream> {
        SimHost::new(self, id).connect_unlimited(&Address { host: "localhost".to_owned(), port }).await
    }

    /// The paths of all files and directories on the machine's disk.
    pub fn paths_on_disk(&self, id: MachineId) -> Vec<String> {
        self.state().machine(id).disk.borrow().paths()
    }
}

impl WorldState {
    pub(crate) fn is_frozen(&self, connection: ConnectionId) -> bool {
        self.frozen_before.is_some_and(|next| connection < next)
    }
}
