//! Real programs and servers as machines of a simulated world. `squall-guest` runs them; this module says what they are
//! started with, and what they can reach.
//!
//! Such a process is a *guest*. A *halt* ends the run without a verdict, because a guest cannot start, is stuck, or has
//! done something that the simulator cannot model.

mod program;
pub mod project;
mod server;
mod supervision;
mod wiretap;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::Path;
use std::process::ExitStatus;
use std::rc::Rc;
use std::task::{Poll, Waker};

use squall_clock::Nanos;
use squall_guest::{Command, Halt, HaltKind, MachineFiles, Surroundings, Tracer, TracerOptions, Watchdog};
use squall_net::Host;
use squall_scenario_format::file::Scenario;
use squall_scenario_format::variables::secrets::Secrets;
use squall_sim::{MachineId, SimHost, World};

use crate::nodes::binary::{InstalledServers, ServerProgram, find_on_path};
use crate::nodes::crash_report::Crash;
use crate::run::run_record::GuestRecord;
use crate::tls::TlsPorts;

/// Programs seed their random numbers with the time and their process ID. Sentinels that start in the same microsecond
/// would split every vote.
const START_DELAY_MAX: Nanos = Nanos::from_millis(20);

/// What a run with guests needs from this computer. It is looked up before the world begins.
pub struct GuestSetup {
    options: TracerOptions,
    watchdog: Watchdog,
    inherited: BTreeMap<String, String>,
    /// By machine.
    servers: BTreeMap<String, ServerProgram>,
    loads: LoadFiles,
    secrets: Secrets,
}

/// The script and the other files of each program with `load`, by the program's name.
type LoadFiles = BTreeMap<String, Vec<(String, Vec<u8>)>>;

/// The guests of one run.
#[derive(Clone)]
pub struct Guests(Rc<Shared>);

struct Shared {
    world: World,
    scenario: Scenario,
    inherited: BTreeMap<String, String>,
    installed: InstalledServers,
    loads: LoadFiles,
    secrets: Secrets,
    tracer: Tracer,
    tls: TlsPorts,
    record: RefCell<GuestRecord>,
    /// Waits for a halt or a crash.
    waker: RefCell<Option<Waker>>,
}

pub fn cannot_run(text: String) -> Halt {
    Halt { kind: HaltKind::CannotRun, text }
}

impl GuestSetup {
    pub fn find(scenario: &Scenario, notes_inputs: bool) -> Result<GuestSetup, Halt> {
        if let Some(lack) = scenario.variables.lack() {
            return Err(cannot_run(lack));
        }
        let mut servers = BTreeMap::new();
        for (machine, binary) in scenario.real_servers() {
            servers.insert(machine, ServerProgram::find(binary).map_err(cannot_run)?);
        }
        let upgrades = scenario.upgrades().map(|(_, binary)| ServerProgram::find(binary));
        let upgrades = upgrades.collect::<Result<Vec<_>, _>>().map_err(cannot_run)?;
        if !scenario.sites.is_empty() && servers.values().chain(&upgrades).any(|server| !server.is_squall) {
            return Err(cannot_run("only Squall's own server has [[site]]".to_owned()));
        }
        if let Some(reason) =
            scenario.fault_plan().steps.iter().find_map(|step| scenario.misapplied(&step.fault))
        {
            return Err(cannot_run(reason));
        }
        let folder =
            std::env::current_dir().map_err(|error| cannot_run(format!("the current folder: {error}")))?;
        let loads = load_files(scenario, &folder).map_err(cannot_run)?;
        let options = TracerOptions { hidden: project::results_in(&folder), project: folder, notes_inputs };
        Ok(GuestSetup {
            options,
            watchdog: Watchdog::start(),
            inherited: project::inherited_variables(),
            servers,
            loads,
            secrets: scenario.secrets(),
        })
    }
}

fn load_files(scenario: &Scenario, project: &Path) -> Result<LoadFiles, String> {
    let mut files = LoadFiles::new();
    for program in scenario.programs.iter().map(toml::Spanned::get_ref) {
        let Some(mut spec) = program.load.clone() else { continue };
        for text in spec.requests.iter_mut().chain(spec.headers.values_mut()) {
            *text = scenario.variables.fill(text);
        }
        let name = &program.name;
        find_on_path("curl")
            .ok_or(format!("the load of `{name}` needs curl, which is not on this computer"))?;
        let requests =
            squall_http_load::read(&spec).map_err(|error| format!("the load of `{name}`: {error}"))?;
        files.insert(name.clone(), squall_http_load::script::files(&requests, &spec, project));
    }
    Ok(files)
}

impl Guests {
    pub fn new(world: &World, scenario: &Scenario, setup: GuestSetup) -> Result<Guests, Halt> {
        let GuestSetup { options, watchdog, inherited, servers, loads, secrets } = setup;
        let tracer = Tracer::new(options, watchdog)?;
        let installed = InstalledServers::default();
        servers.iter().for_each(|(machine, server)| installed.install(machine, server.clone()));
        let servers = servers.into_iter().map(|(machine, server)| (machine, vec![server])).collect();
        let record = RefCell::new(GuestRecord { servers, ..GuestRecord::default() });
        let (world, scenario) = (world.clone(), scenario.clone());
        Ok(Guests(Rc::new(Shared {
            world,
            scenario,
            inherited,
            installed,
            loads,
            secrets,
            tracer,
            record,
            tls: TlsPorts::default(),
            waker: RefCell::default(),
        })))
    }

    /// Completes when a guest has made it impossible to go on, or a server has crashed.
    pub async fn halted(&self) {
        poll_fn(|context| {
            self.0.waker.replace(Some(context.waker().clone()));
            if self.0.record.borrow().is_cut_short() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    pub fn world(&self) -> &World {
        &self.0.world
    }

    pub fn scenario(&self) -> &Scenario {
        &self.0.scenario
    }

    pub fn tracer(&self) -> &Tracer {
        &self.0.tracer
    }

    pub(crate) fn tls(&self) -> TlsPorts {
        self.0.tls.clone()
    }

    pub(crate) fn files(&self, id: MachineId) -> Option<MachineFiles> {
        self.0.tracer.files(&self.0.world, id)
    }

    /// A file in the folder in which the machine's guest has started.
    #[allow(clippy::disallowed_methods, reason = "guests have real files")]
    pub(crate) fn read_file(&self, id: MachineId, name: &str) -> Option<Vec<u8>> {
        std::fs::read(self.files(id)?.folder.join(name)).ok()
    }

    pub(crate) fn installed(&self) -> InstalledServers {
        self.0.installed.clone()
    }

    pub fn record(&self) -> GuestRecord {
        GuestRecord { inputs: self.0.tracer.inputs(), ..self.0.record.borrow().clone() }
    }

    fn halt(&self, halt: Halt) {
        self.0.record.borrow_mut().halt.get_or_insert(halt);
        self.0.waker.take().into_iter().for_each(Waker::wake);
    }

    /// Ends the run. A restarted server would mostly repeat its crash, and all else would follow from the first one.
    fn end_with_crash(&self, crash: Crash) {
        self.0.record.borrow_mut().crash.get_or_insert(crash);
        self.0.waker.take().into_iter().for_each(Waker::wake);
    }

    /// `who` names the guest that has caused it.
    pub fn halt_of(&self, who: &str, Halt { kind, text }: Halt) {
        let text = if kind == HaltKind::CannotRun { text } else { format!("{who} {text}") };
        self.halt(Halt { kind, text });
    }

    /// Runs a command on the host's machine. It never completes after a halt. `who` names the guest in its message.
    async fn run(
        &self,
        host: &SimHost,
        who: &str,
        command: &Command,
        around: Rc<dyn Surroundings>,
    ) -> ExitStatus {
        let mut drawn = [0; 4];
        host.entropy(&mut drawn);
        host.world().sleep(Nanos(u64::from(u32::from_le_bytes(drawn)) % START_DELAY_MAX.0)).await;
        if self.0.record.borrow().halt.is_none() {
            match self.0.tracer.run(host, command, around).await {
                Ok(status) => return status,
                Err(halt) => self.halt_of(who, halt),
            }
        }
        std::future::pending().await
    }

    /// The names that every guest can resolve.
    pub fn hosts(&self) -> Vec<(String, Ipv4Addr)> {
        let world = &self.0.world;
        let machines = world.machine_ids().into_iter().map(|id| (world.machine_name(id), world.address(id)));
        [("localhost".to_owned(), Ipv4Addr::LOCALHOST)].into_iter().chain(machines).collect()
    }

    /// The machine that has this address, or had it before a `change-address`.
    pub fn machine_at(&self, address: SocketAddrV4) -> Option<MachineId> {
        // A change of address alters only the second octet.
        let lasting = |ip: Ipv4Addr| [0, 2, 3].map(|at| ip.octets()[at]);
        let mut machines = self.0.world.machine_ids().into_iter();
        machines.find(|id| lasting(self.0.world.address(*id)) == lasting(*address.ip()))
    }
}
