//! The user's program beside the servers. Its environment names the nodes, and its connections pass the proxies as a
//! machine of its own, so faults affect them.

#![allow(clippy::disallowed_methods, reason = "the program is a real process in real time")]

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process_group};
use squall_analysis::traffic::SharedTraffic;
use squall_clock::{Mono, Nanos};
use squall_runner::programs::environment;
use squall_runner::run::program::{Guest, ProgramEnd, ProgramRun};
use squall_scenario_format::file::Scenario;
use squall_scenario_format::programs::{PROGRAM, ProgramSpec};
use squall_sim::{MachineId, Testbed};

use super::services::RealServices;
use super::world::RealWorld;

/// What works beside the scenario's clients.
#[derive(Clone, Debug)]
pub enum GuestProgram {
    /// A command for the shell. Without a zone it is the machine `program`.
    Exec { command: String, zone: Option<String> },
    /// The nodes are open to any program until the user ends the run.
    Serve,
}

/// A program on its machine. Without a command, the nodes are open to any program.
pub(super) struct PlacedProgram {
    machine: String,
    spec: ProgramSpec,
    serves: bool,
}

/// Gives each program of the command line a machine, and adds that to its zone. `--exec` replaces the command of the
/// file's program that is called `program`.
pub(super) fn place_guests(
    scenario: &mut Scenario,
    programs: Vec<GuestProgram>,
) -> Result<Vec<PlacedProgram>, String> {
    let known: Vec<String> = scenario.zones.iter().map(|zone| zone.get_ref().name.clone()).collect();
    let declared = scenario.program_machines().map(|(machine, spec)| PlacedProgram {
        machine,
        spec: spec.clone(),
        serves: false,
    });
    let mut placed: Vec<PlacedProgram> = declared.collect();
    for (number, program) in (1..).zip(programs) {
        let (command, zone, serves) = match program {
            GuestProgram::Exec { command, zone } => (command, zone, false),
            GuestProgram::Serve => (String::new(), None, true),
        };
        let machine = zone.as_ref().map_or(PROGRAM.to_owned(), |zone| format!("{PROGRAM}{number}@{zone}"));
        if let Some(wanted) = &zone {
            let Some(position) = known.iter().position(|zone| zone == wanted) else {
                let known = if known.is_empty() { "no [[zone]]".to_owned() } else { known.join(", ") };
                return Err(format!("there is no zone called `{wanted}`; the scenario has {known}"));
            };
            scenario.zones[position].get_mut().machines.push(machine.clone());
        }
        let mut same = placed.iter_mut().filter(|other| other.spec.name == machine).peekable();
        if same.peek().is_some() {
            same.for_each(|other| (other.spec.run, other.serves) = (command.clone(), serves));
        } else {
            placed.push(PlacedProgram { spec: ProgramSpec::new(&machine, &command, zone), machine, serves });
        }
    }
    Ok(placed)
}

pub(super) struct RealGuest {
    machine: MachineId,
    program: PlacedProgram,
    world: RealWorld,
    services: RealServices,
    /// The program's command, with the values of its variables.
    command: String,
    environment: BTreeMap<String, String>,
    patience: Nanos,
    child: RefCell<Option<Child>>,
    begun: Cell<Option<Mono>>,
    end: RefCell<Option<(Mono, ProgramEnd)>>,
    traffic: SharedTraffic,
}

impl RealGuest {
    pub(super) fn new(
        world: &RealWorld,
        scenario: &Scenario,
        program: PlacedProgram,
        services: &RealServices,
    ) -> RealGuest {
        let machine =
            world.machine_by_name(&program.machine).unwrap_or_else(|| world.add_machine(&program.machine));
        let traffic = world.guests().add(machine);
        RealGuest {
            machine,
            command: scenario.variables.fill_command(&program.spec.run),
            environment: environment(world, scenario, &services.addresses, (&program.machine, &program.spec)),
            program,
            services: services.clone(),
            patience: scenario.recovery.within.0,
            child: RefCell::default(),
            begun: Cell::new(None),
            end: RefCell::default(),
            traffic,
            world: world.clone(),
        }
    }

    /// Ends a run that serves; returns false if it has ended before, or runs a program.
    pub(super) fn finish_serving(&self) -> bool {
        let is_open = self.program.serves && self.end.borrow().is_none();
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
        self.begun.set(Some(self.world.now()));
        self.services.endpoint.iter().for_each(|(endpoint, roles)| endpoint.follow(&self.world, roles));
        if self.program.serves {
            eprintln!(
                "The nodes are ready. The faults begin with the first command; ^C ends them and prints the report.\n"
            );
            self.environment.iter().for_each(|(name, value)| eprintln!("export {name}={value}"));
            return;
        }
        let mut shell = Command::new("sh");
        shell.args(["-c", &self.command]).envs(&self.environment).stdin(Stdio::null());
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

    fn is_background(&self) -> bool {
        self.program.spec.background
    }

    fn has_started(&self) -> bool {
        self.begun.get().is_some()
    }

    fn is_ready(&self) -> bool {
        match self.has_ended() {
            true => matches!(*self.end.borrow(), Some((_, ProgramEnd::Passed))),
            false => self.has_started() && self.is_background(),
        }
    }

    fn has_sent(&self) -> bool {
        self.traffic.borrow().first_sent().is_some()
    }

    fn traffic(&self) -> SharedTraffic {
        self.traffic.clone()
    }

    fn has_ended(&self) -> bool {
        if let Some(child) = &mut *self.child.borrow_mut()
            && let Ok(Some(status)) = child.try_wait()
        {
            self.set_end(ProgramEnd::of(status, self.is_background()));
        }
        self.end.borrow().is_some()
    }

    fn stop(&self) {
        // A service is meant to run until now. Any other program should have ended by itself.
        if !self.has_ended() {
            self.set_end(if self.is_background() { ProgramEnd::Passed } else { ProgramEnd::stopped() });
        }
        if let Some(mut child) = self.child.borrow_mut().take() {
            // Also the processes that it left behind.
            let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
            let _ = child.wait();
        }
    }

    fn patience(&self) -> Option<Nanos> {
        (!self.program.serves).then_some(self.patience)
    }

    fn result(&self) -> ProgramRun {
        let (at, end) = self.end.borrow().clone().unwrap_or((self.world.now(), ProgramEnd::Passed));
        ProgramRun {
            machine: self.world.machine_name(self.machine),
            zone: self.program.spec.zone.clone(),
            command: (!self.program.serves).then(|| self.program.spec.run.clone()),
            is_background: self.is_background(),
            output: Vec::new(),
            lines_omitted: 0,
            first_sent: self.traffic.borrow().first_sent(),
            offline_since: None,
            hint: None,
            end,
            ended: at,
            lasted: at.since(self.begun.get().unwrap_or(at)),
            traffic: self.traffic.borrow().clone().into(),
        }
    }
}

impl Drop for RealGuest {
    fn drop(&mut self) {
        self.stop();
    }
}
