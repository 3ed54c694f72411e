//! The user's program beside the servers. Its environment names the nodes, and its connections pass the proxies as a
//! machine of its own, so faults affect them.

#![allow(clippy::disallowed_methods, reason = "the program is a real process in real time")]

use std::cell::{Cell, RefCell};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process_group};
use squall_clock::{Mono, Nanos};
use squall_sim::{MachineId, Testbed};

use super::command_log::ProgramCommands;
use super::world::RealWorld;
use crate::format::file::{PROGRAM, Scenario};
use crate::run::program::{Guest, ProgramEnd, ProgramRun};

/// What works beside the scenario's clients.
#[derive(Clone, Debug)]
pub enum GuestProgram {
    /// A command for the shell. Without a zone it is the machine `program`.
    Exec { command: String, zone: Option<String> },
    /// The nodes are open to any program until the user ends the run.
    Serve,
}

/// Gives each program a machine, and adds that to its zone.
pub(super) fn place_guests(
    scenario: &mut Scenario,
    programs: Vec<GuestProgram>,
) -> Result<Vec<(String, GuestProgram)>, String> {
    let known: Vec<String> = scenario.zones.iter().map(|zone| zone.get_ref().name.clone()).collect();
    let place = |(number, program): (u32, GuestProgram)| {
        let GuestProgram::Exec { zone: Some(wanted), .. } = &program else {
            return Ok((PROGRAM.to_owned(), program));
        };
        let Some(position) = known.iter().position(|zone| zone == wanted) else {
            let known = if known.is_empty() { "no [[zone]]".to_owned() } else { known.join(", ") };
            return Err(format!("there is no zone called `{wanted}`; the scenario has {known}"));
        };
        let machine = format!("{PROGRAM}{number}@{wanted}");
        scenario.zones[position].get_mut().machines.push(machine.clone());
        Ok((machine, program))
    };
    (1..).zip(programs).map(place).collect()
}

pub(super) struct RealGuest {
    machine: MachineId,
    program: GuestProgram,
    world: RealWorld,
    environment: Vec<(String, String)>,
    patience: Nanos,
    child: RefCell<Option<Child>>,
    begun: Cell<Mono>,
    end: RefCell<Option<(Mono, ProgramEnd)>>,
    commands: ProgramCommands,
}

impl RealGuest {
    pub(super) fn new(
        world: &RealWorld,
        scenario: &Scenario,
        (machine, program): (String, GuestProgram),
        sentinel: Option<String>,
    ) -> RealGuest {
        let machine = world.machine_by_name(&machine).unwrap_or_else(|| world.add_machine(&machine));
        let commands = world.guests().add(machine);
        RealGuest {
            machine,
            program,
            environment: environment(world, scenario, sentinel),
            patience: scenario.recovery.within.0,
            child: RefCell::default(),
            begun: Cell::new(world.now()),
            end: RefCell::default(),
            commands,
            world: world.clone(),
        }
    }

    /// Ends a run that serves; returns false if it has ended before, or runs a program.
    pub(super) fn finish_serving(&self) -> bool {
        let is_open = matches!(self.program, GuestProgram::Serve) && self.end.borrow().is_none();
        if is_open {
            self.set_end(ProgramEnd::Passed);
        }
        is_open
    }

    fn set_end(&self, end: ProgramEnd) {
        self.end.borrow_mut().get_or_insert((self.world.now(), end));
    }
}

impl Guest for RealGuest {
    fn start(&self) {
        self.begun.set(self.world.now());
        let GuestProgram::Exec { command, zone } = &self.program else {
            eprintln!(
                "The nodes are ready. The faults begin with the first command; ^C ends them and prints the report.\n"
            );
            self.environment.iter().for_each(|(name, value)| eprintln!("export {name}={value}"));
            return;
        };
        let mut shell = Command::new("sh");
        shell.args(["-c", command]).envs(self.environment.iter().cloned()).stdin(Stdio::null());
        shell.envs(zone.iter().map(|zone| ("SQUALL_ZONE", zone)));
        // Standard output is for the report. With a group of its own, all its processes can be ended together.
        shell.stdout(std::io::stderr()).process_group(0);
        match shell.spawn() {
            Ok(child) => {
                self.world.guests().started(self.machine, child.id());
                *self.child.borrow_mut() = Some(child);
            }
            Err(error) => self.set_end(ProgramEnd::Failed(format!("cannot be started: {error}"))),
        }
    }

    fn has_sent(&self) -> bool {
        !self.commands.borrow().is_empty()
    }

    fn has_ended(&self) -> bool {
        if let Some(child) = &mut *self.child.borrow_mut()
            && let Ok(Some(status)) = child.try_wait()
        {
            self.set_end(match (status.code(), status.signal()) {
                (Some(0), _) => ProgramEnd::Passed,
                (Some(code), _) => ProgramEnd::Failed(format!("ended with status {code}")),
                (None, signal) => ProgramEnd::Failed(format!("was ended by signal {}", signal.unwrap_or(0))),
            });
        }
        self.end.borrow().is_some()
    }

    fn stop(&self) {
        if !self.has_ended() {
            self.set_end(ProgramEnd::Failed(
                "still ran when everything else was over, and was stopped".to_owned(),
            ));
        }
        if let Some(mut child) = self.child.borrow_mut().take() {
            // Also the processes that it left behind.
            let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
            let _ = child.wait();
        }
    }

    fn patience(&self) -> Option<Nanos> {
        matches!(self.program, GuestProgram::Exec { .. }).then_some(self.patience)
    }

    fn result(&self) -> ProgramRun {
        let (at, end) = self.end.borrow().clone().unwrap_or((self.world.now(), ProgramEnd::Passed));
        let (command, zone) = match self.program.clone() {
            GuestProgram::Exec { command, zone } => (Some(command), zone),
            GuestProgram::Serve => (None, None),
        };
        ProgramRun {
            machine: self.world.machine_name(self.machine),
            zone,
            command,
            end,
            ended: at,
            lasted: at.since(self.begun.get()),
            commands: self.commands.borrow().clone(),
        }
    }
}

impl Drop for RealGuest {
    fn drop(&mut self) {
        self.stop();
    }
}

/// The variables that client libraries and test suites read, and one for each node.
fn environment(world: &RealWorld, scenario: &Scenario, sentinel: Option<String>) -> Vec<(String, String)> {
    let address = |name: &str| {
        let address = world.address_of(name);
        (address.host, address.port)
    };
    let nodes: Vec<_> = scenario.nodes.iter().map(toml::Spanned::get_ref).collect();
    let (host, port) = address(&scenario.first_primary().name);
    let all: Vec<String> = nodes
        .iter()
        .map(|node| {
            let (host, port) = address(&node.name);
            format!("{host}:{port}")
        })
        .collect();
    let mut variables = vec![
        ("REDIS_URL".to_owned(), format!("redis://{host}:{port}")),
        ("REDIS_HOST".to_owned(), host),
        ("REDIS_PORT".to_owned(), port.to_string()),
        ("REDIS_NODES".to_owned(), all.join(",")),
        ("SQUALL_FAULTS_SECONDS".to_owned(), scenario.fault_phase.duration.0.as_secs().to_string()),
    ];
    if scenario.cluster.is_some() {
        variables.push(("REDIS_CLUSTER_NODES".to_owned(), all.join(",")));
    }
    if let Some(sentinel) = sentinel {
        variables.push(("REDIS_SENTINELS".to_owned(), sentinel));
        variables.push(("REDIS_SENTINEL_MASTER".to_owned(), super::sentinel::MASTER_NAME.to_owned()));
    }
    variables.extend(nodes.iter().zip(all).map(|(node, address)| {
        let name: String = node
            .name
            .chars()
            .map(|c| if c.is_ascii_alphanumeric() { c.to_ascii_uppercase() } else { '_' })
            .collect();
        (format!("SQUALL_NODE_{name}"), address)
    }));
    variables
}
