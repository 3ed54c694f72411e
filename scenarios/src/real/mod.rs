//! Runs a scenario with real server processes on the loopback interface, for Squall's server and for any other that
//! accepts the same configuration. Clients, samplers, faults and checkers are the same as in the simulator, so its
//! results can be compared with reality.
//!
//! Start with [`world`] (the machines), then [`network`] and [`proxy`] (the paths between them), [`process`] and
//! [`server`] (the servers), [`unsupported`] (what needs the simulator) and
//! [`compare`] (the table of results).

pub mod addresses;
mod callers;
pub mod compare;
mod guest;
pub mod host;
mod network;
pub mod process;
mod proxy;
pub mod server;
mod services;
pub mod unsupported;
pub mod world;

use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::{fmt, io};

use squall_clock::Nanos;
use squall_net::real::RealHost;
use squall_net::{Address, Host};
use squall_runner::nodes::node_client::{NodeClient, TIMEOUT};
use squall_runner::nodes::poller::poll_state;
use squall_runner::nodes::sampler::{Samples, sample_periodically};
use squall_runner::run::bootstrap::{NodesConfFormat, first_files};
use squall_runner::run::detail::Detail;
use squall_runner::run::processes::ReachedProbes;
use squall_runner::run::program::Guest;
use squall_runner::run::run_record::RunRecord;
use squall_runner::run::runner::Runner;
use squall_runner::run::worker_pool::StopSignal;
use squall_scenario_format::file::{NodeSpec, Scenario};
use squall_scenario_format::sentinel_group::SentinelGroup;
use squall_sim::{Process, Program, Run, Testbed, TestbedHost, TraceSummary};

use crate::generate::threads;
use crate::report::html_report::page_data;
use crate::report::{Report, jepsen};
use addresses::Addresses;
use guest::{PlacedProgram, RealGuest, place_guests};
use host::RealMachine;
use process::{KillOnDrop, Processes};
use services::RealServices;
use world::{RealWorld, RealWorldOptions};

pub use guest::GuestProgram;
pub use squall_runner::nodes::binary::ServerProgram;
pub use unsupported::UnsupportedFault;

pub struct RealOptions<'a> {
    /// Seed of the clients' operations. Their timing is real, so runs differ.
    pub seed: u64,
    pub server: &'a ServerProgram,
    /// Whether to collect the data of the HTML report.
    pub html_report: bool,
    /// Whether to export the history in Jepsen's format.
    pub history: bool,
    /// Receives the time of the run, in nanoseconds.
    pub progress: Option<Arc<AtomicU64>>,
    /// Programs of the user's beside the scenario's clients.
    pub guests: Vec<GuestProgram>,
    pub addresses: Addresses,
    /// Ends the run and its processes when requested.
    pub stop: StopSignal,
}

/// Why there is no report.
#[derive(Debug)]
pub enum RealError {
    /// The scenario needs faults that are impossible with real processes.
    Unsupported(Vec<UnsupportedFault>),
    /// This computer lacks something that a run needs.
    Environment(String),
    /// A server exited by itself, or a client panicked.
    ServerFailed(String),
    Interrupted,
}

/// The interval at which the end of the run is checked.
const POLL_INTERVAL: Nanos = Nanos::from_millis(10);

/// The maximum age of a node's known state, apart from the time of a reply.
const STATE_INTERVAL: Nanos = Nanos::from_millis(20);

/// Runs `scenario`, whose name for the report is `name`, and checks the results.
pub fn play_real(name: &str, scenario: &Scenario, options: RealOptions<'_>) -> Result<Report, RealError> {
    let unsupported_parts = unsupported::unsupported_faults(scenario);
    if !unsupported_parts.is_empty() {
        return Err(RealError::Unsupported(unsupported_parts));
    }
    if !scenario.backups.is_empty() {
        return Err(RealError::Environment("[[backup]] needs the simulator: use `squall run`".to_owned()));
    }
    if !scenario.aims.is_empty() {
        return Err(RealError::Environment("[[aim]] needs the simulator: use `squall run`".to_owned()));
    }
    if let Some(lack) = scenario.variables.lack() {
        return Err(RealError::Environment(lack));
    }
    // Other servers do not know the settings that make Squall behave like them.
    let compatible = scenario.compatible.filter(|_| options.server.is_squall);
    let mut scenario = Scenario { compatible, ..scenario.clone() };
    if !options.server.is_squall {
        threads::remove(&mut scenario);
    }
    let guests = place_guests(&mut scenario, options.guests).map_err(RealError::Environment)?;
    let scenario = &scenario;
    let environment = |error: io::Error| RealError::Environment(error.to_string());
    let directory = tempfile::Builder::new().prefix("squall-real-").tempdir().map_err(environment)?;
    let processes = Processes::default();
    let _kill_on_drop = KillOnDrop(processes.clone());
    let outcome = RealHost::run(directory.path(), async |host| {
        let world_options = RealWorldOptions {
            seed: options.seed,
            addresses: options.addresses,
            server: options.server,
            processes: &processes,
            root: directory.path(),
            links: &scenario.links,
            login: scenario.login(),
            servers: scenario.server_names(),
            progress: options.progress,
        };
        let world = RealWorld::new(&host, world_options).map_err(environment)?;
        let outcome = run(&world, scenario, guests, &options.stop).await;
        world.shut_down();
        outcome
    });
    let run = outcome.map_err(environment)??;
    // Real processes report no probes, so the scenario's `covers` cannot be judged.
    let checked = Scenario { covers: Vec::new(), ..scenario.clone() };
    let mut report = Report::new(name, &checked, options.seed, &run, Detail::Full);
    report.unjudged_probes.clone_from(&scenario.covers);
    report.compatible = report.compatible.filter(|_| options.server.is_squall);
    report.server = Some(options.server.clone());
    report.page_data = options.html_report.then(|| page_data(scenario, &run, &report));
    report.history = options.history.then(|| jepsen::history(scenario, &run.outcome));
    Ok(report.without_secrets(scenario))
}

async fn run(
    world: &RealWorld,
    scenario: &Scenario,
    guests: Vec<PlacedProgram>,
    stop: &StopSignal,
) -> Result<Run<RunRecord>, RealError> {
    let (samples, reached) = (Samples::new(&scenario.observe), ReachedProbes::default());
    let shared = (scenario.clone(), samples.clone());
    let program = move |spec: &NodeSpec| server(&shared.0, spec, &shared.1);
    let mut runner = Runner::prepare(world.clone(), scenario, &samples, &reached, program);
    runner.real_servers = vec![world.server().clone()];
    runner.start_sentinels(|group, _| sentinel(scenario, group));
    let services = match guests.is_empty() {
        true => Ok(RealServices::default()),
        false => RealServices::open(world, scenario, &runner.orders, &samples.roles),
    };
    let services =
        services.map_err(|error| RealError::Environment(format!("an address for programs: {error}")))?;
    let invite = |guest| Rc::new(RealGuest::new(world, scenario, guest, &services));
    let guests: Vec<Rc<RealGuest>> = guests.into_iter().map(invite).collect();
    runner.guests = guests.iter().map(|guest| Rc::clone(guest) as Rc<dyn Guest>).collect();
    let running = tokio::task::spawn_local(runner.run());
    while !running.is_finished() {
        if stop.is_requested() {
            // The first ^C is the regular end of `squall serve`, and the run goes on to its report.
            if guests.iter().any(|guest| guest.finish_serving()) {
                stop.withdraw();
                continue;
            }
            return Err(RealError::Interrupted);
        }
        if let Some(what) = world.failure() {
            // Without any sample, no server has ever answered; perhaps it rejects its configuration.
            let never_answered = samples.is_empty();
            return Err(if never_answered {
                RealError::Environment(what)
            } else {
                RealError::ServerFailed(what)
            });
        }
        world.sleep(POLL_INTERVAL).await;
    }
    let outcome = running.await.map_err(|panic| RealError::ServerFailed(panic.to_string()))?;
    let trace = TraceSummary { lines: 0, hash: 0 };
    let simulated = Nanos(world.now().0);
    Ok(Run { outcome, trace, timeline: world.take_timeline(), events: 0, simulated })
}

/// The program of a node's machine: a server process, and a sampler of its state.
fn server(scenario: &Scenario, spec: &NodeSpec, samples: &Samples) -> Program<RealMachine> {
    let (scenario, spec, samples) = (Rc::new(scenario.clone()), Rc::new(spec.clone()), samples.clone());
    Rc::new(move |host: RealMachine| {
        let (scenario, spec, samples) = (Rc::clone(&scenario), Rc::clone(&spec), samples.clone());
        Box::pin(async move {
            let (world, id) = (host.world().clone(), host.machine());
            let (address, directory) = (world.server_address(id), world.directory(id));
            // All machines have an address by now.
            let primary = spec.replica_of.as_ref().map(|primary| world.address_of(primary));
            let text = server::config_text(&scenario, &spec, &address, primary.as_ref(), &directory);
            let text = world.server().fit_config(text);
            let mut files = first_files(&world, &scenario, &spec, &samples.roles, NodesConfFormat::Plain);
            // A restart has to find the files as the last process has left them.
            if world.start_count(id) > 1 {
                files.clear();
            }
            if let Err(error) = process::write_files(&directory, &text, &files) {
                world.record_failure(format!("{}: {error}", directory.display()));
                return;
            }
            let here = Address { host: address.ip.to_string(), port: address.server_port };
            let _registration = poll_state(&host, &scenario, here.clone(), &samples.roles, STATE_INTERVAL);
            let inspector = NodeClient::local(&host, &scenario, here, TIMEOUT);
            host.spawn(sample_periodically(host.clone(), inspector, samples));
            world.run_server(id).await;
        }) as Process
    })
}

/// The program of a sentinel's machine: the server program in its other role. A restart finds the file that it wrote.
fn sentinel(scenario: &Scenario, group: &SentinelGroup) -> Program<RealMachine> {
    let more = scenario.compatible.unwrap_or_default().sentinel_config(group.group())
        + &scenario.sentinel_access_config(group);
    let (primary, group) = (scenario.watched_primary(group), group.clone());
    let variables = scenario.variables.clone();
    Rc::new(move |host: RealMachine| {
        let (primary, group, more) = (primary.clone(), group.clone(), more.clone());
        let variables = variables.clone();
        Box::pin(async move {
            let (world, id) = (host.world().clone(), host.machine());
            let (address, directory) = (world.server_address(id), world.directory(id));
            let own = server::sentinel_text(&group, &address, &world.address_of(&primary), &directory);
            let text = variables.fill_config(&own) + &more;
            if let Err(error) = process::write_sentinel_file(&directory, &world.server().fit_config(text)) {
                return world.record_failure(format!("{}: {error}", directory.display()));
            }
            world.run_server(id).await;
        }) as Process
    })
}

impl fmt::Display for RealError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RealError::Unsupported(refusals) => {
                f.write_str("real processes cannot run this scenario; nothing was started")?;
                refusals.iter().try_for_each(|refusal| write!(f, "\n  {refusal}"))
            }
            RealError::Environment(what) | RealError::ServerFailed(what) => f.write_str(what),
            RealError::Interrupted => f.write_str("interrupted; all processes have been stopped"),
        }
    }
}

impl std::error::Error for RealError {}
