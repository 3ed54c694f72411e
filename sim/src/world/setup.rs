//! What is set before the machines of a world run: the date, and how clients reach the servers.

use std::collections::BTreeMap;

use super::World;
use crate::machine::MachineId;

/// Where the servers differ from open ones at the default port.
#[derive(Default)]
pub(crate) struct ServerAccess {
    pub(crate) ports: BTreeMap<String, u16>,
    pub(crate) login: Option<String>,
}

impl World {
    /// Says at which port the server of this machine listens.
    #[doc(hidden)]
    pub fn set_server_port(&self, machine: &str, port: u16) {
        self.state().access.ports.insert(machine.to_owned(), port);
    }

    /// Sets what [`Testbed::login`](crate::Testbed::login) returns.
    #[doc(hidden)]
    pub fn set_login(&self, user: Option<&str>) {
        self.state().access.login = user.map(str::to_owned);
    }

    /// Sets the wall clocks of all machines that exist, in microseconds since 1970.
    pub fn set_date(&self, unix_us: i64) {
        let now = self.now();
        for machine in &mut self.state().machines {
            let shown = machine.clock.read(now).unix_us.cast_signed();
            machine.clock.jump(now, unix_us.saturating_sub(shown));
        }
    }

    /// Whether a process of the machine listens at this port. Asking changes nothing in the run.
    pub fn listens_at(&self, id: MachineId, port: u16) -> bool {
        self.state().machine(id).listening.contains_key(&port)
    }
}
