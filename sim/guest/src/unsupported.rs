//! The tracer of systems that have none.

use std::process::ExitStatus;
use std::rc::Rc;

use squall_sim::{MachineId, SimHost, World};

use crate::{Command, Halt, HaltKind, Inputs, MachineFiles, Surroundings, TracerOptions};

#[derive(Clone)]
pub struct Tracer;

pub struct Watchdog;

pub fn cpu_time() -> std::time::Duration {
    std::time::Duration::ZERO
}

impl Watchdog {
    pub fn start() -> Watchdog {
        Watchdog
    }
}

impl Tracer {
    pub fn new(_: TracerOptions, _: Watchdog) -> Result<Tracer, Halt> {
        let text =
            "programs run in the simulator only on Linux on x86-64; `squall real` runs them in real time"
                .to_owned();
        Err(Halt { kind: HaltKind::CannotRun, text })
    }

    pub async fn run(&self, _: &SimHost, _: &Command, _: Rc<dyn Surroundings>) -> Result<ExitStatus, Halt> {
        unreachable!("no tracer exists")
    }

    pub fn reseed(&self, _: MachineId, _: u64) {}

    pub fn files(&self, _: &World, _: MachineId) -> Option<MachineFiles> {
        None
    }

    pub fn inputs(&self) -> Inputs {
        Inputs::default()
    }
}
