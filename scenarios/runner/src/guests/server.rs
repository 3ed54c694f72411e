//! A real server, such as redis-server, as a node or a sentinel of a simulated world.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::unix::process::ExitStatusExt;
use std::rc::Rc;

use squall_clock::{Mono, Nanos};
use squall_guest::{Command, Surroundings, Tap};
use squall_net::{Address, Host};
use squall_scenario_format::access::config_words;
use squall_scenario_format::file::{ConfigFile, NodeSpec, Scenario};
use squall_scenario_format::programs::stuck_after;
use squall_scenario_format::sentinel_group::SentinelGroup;
use squall_sim::{Client, ConnectionId, DiskFault, Process, Program, SimHost, Testbed};

use super::{Guests, cannot_run};
use crate::nodes::binary::ServerProgram;
use crate::nodes::crash_report::CrashReport;
use crate::nodes::exits::{LastLines, ServerExits};
use crate::nodes::node_client::READ_TIMEOUT;
use crate::nodes::offset_probe::OffsetProbe;
use crate::nodes::poller::poll_and_sample;
use crate::nodes::sampler::Samples;
use crate::run::bootstrap::{NodesConfFormat, first_files};
use crate::run::config_file::{REAL_CONFIG_PATH, SENTINEL_CONFIG_PATH, first_spec_and_overrides};
use crate::run::processes::restart_after_exit;
use crate::run::sentinel_process::monitored_address;

/// The exit status of a Rust program that has panicked.
const PANIC_STATUS: i32 = 101;
/// A server that exits before this time has not accepted its configuration.
const STARTED_BY: Mono = Mono(Nanos::from_millis(500).0);

/// One process of a server.
struct ServerProcess {
    guests: Guests,
    host: SimHost,
    last_lines: LastLines,
    crash_report: CrashReport,
    /// Only a node that can have a replica or a primary has one, and only with `exact_lag`.
    probe: Option<OffsetProbe>,
}

impl Guests {
    /// The program of a node's machine, if that is a real server.
    pub(crate) fn node_program(&self, spec: &NodeSpec, samples: &Samples) -> Option<Program> {
        self.0.installed.on(&spec.name)?;
        let (guests, spec, samples) = (self.clone(), spec.clone(), samples.clone());
        // Sentinels that announce addresses would correct a replica that knows its primary by name.
        let keeps_name = self.0.scenario.sentinels.iter().all(|group| group.get_ref().announces_names());
        let by_address = |primary: String| if keeps_name { primary } else { self.0.world.ip_of(&primary) };
        let config_file = self.0.scenario.config_file;
        let (first, overrides) = match config_file {
            Some(_) => first_spec_and_overrides(&self.0.scenario, &spec),
            None => (&spec, Vec::new()),
        };
        let configured = NodeSpec { replica_of: first.replica_of.clone().map(by_address), ..first.clone() };
        let arguments = node_arguments(config_file, &overrides);
        Some(Rc::new(move |host: SimHost| {
            let server = guests.server_to_start(&spec.name);
            // Other servers do not know the settings that make Squall behave like them.
            let compatible = guests.0.scenario.compatible.filter(|_| server.is_squall);
            let text = Scenario { compatible, ..guests.0.scenario.clone() }.config_text(&configured);
            let keeps_file =
                config_file.is_some() && guests.read_file(host.machine(), REAL_CONFIG_PATH).is_some();
            let mut files = Vec::from_iter(
                (!keeps_file).then(|| (REAL_CONFIG_PATH, server.fit_config(text).into_bytes())),
            );
            if host.world().start_count(host.machine()) == 1 {
                let (scenario, format) = (&guests.0.scenario, NodesConfFormat::Plain);
                files.extend(first_files(host.world(), scenario, &spec, &samples.roles, format));
            }
            let command = guests.server_command(&server, arguments.clone(), files);
            let (guests, samples) = (guests.clone(), samples.clone());
            Box::pin(async move {
                let here = Address {
                    host: "localhost".to_owned(),
                    port: host.world().address_of(&host.name()).port,
                };
                let scenario = &guests.0.scenario;
                let _registration = poll_and_sample(&host, scenario, &here, &samples);
                let probe =
                    (scenario.nodes.len() > 1 && scenario.observe.exact_lag).then(OffsetProbe::default);
                if let Some(probe) = probe.clone() {
                    let client = Client::logged_in(&host, vec![here.clone()], READ_TIMEOUT);
                    host.spawn(probe.run(host.clone(), client, samples.offsets.clone()));
                }
                guests.serve(host, server, command, probe, samples.exits).await;
            }) as Process
        }))
    }

    /// The same for a sentinel. A restart finds the file that it has written.
    pub(crate) fn sentinel_program(
        &self,
        group: &SentinelGroup,
        name: &str,
        samples: &Samples,
    ) -> Option<Program> {
        self.0.installed.on(name)?;
        let exits = samples.exits.clone();
        let guests = self.clone();
        let group = group.clone();
        Some(Rc::new(move |host: SimHost| {
            let server = guests.server_to_start(&host.name());
            let (world, primary) = (host.world(), guests.0.scenario.watched_primary(&group));
            let address = monitored_address(world, &group, &primary);
            let own = group.file_text(world.address_of(&host.name()).port, &address);
            let text = guests.0.scenario.variables.fill_config(&own)
                + "protected-mode no\n"
                + &guests.0.scenario.sentinel_access_config(&group);
            // Writing the file again would erase the sentinel's votes and its current primary.
            let lacks_file = guests.read_file(host.machine(), SENTINEL_CONFIG_PATH).is_none();
            let file = lacks_file.then_some((SENTINEL_CONFIG_PATH, text.into_bytes()));
            let arguments = vec![format!("./{SENTINEL_CONFIG_PATH}"), "--sentinel".to_owned()];
            let command = guests.server_command(&server, arguments, Vec::from_iter(file));
            Box::pin(guests.clone().serve(host, server, command, None, exits.clone())) as Process
        }))
    }

    /// Records that the machine has run it.
    fn server_to_start(&self, machine: &str) -> ServerProgram {
        let server = self.0.installed.on(machine).expect("the machine has a real server");
        let mut record = self.0.record.borrow_mut();
        let started = record.servers.entry(machine.to_owned()).or_default();
        started.push(server.clone());
        started.dedup();
        server
    }

    fn server_command(
        &self,
        server: &ServerProgram,
        arguments: Vec<String>,
        files: Vec<(&str, Vec<u8>)>,
    ) -> Command {
        let path = server.path.to_string_lossy();
        Command {
            arguments: [path.into_owned()].into_iter().chain(arguments).collect(),
            // No variable of the user's, so that a seed replays in any shell.
            environment: vec![
                ("PATH".to_owned(), "/usr/bin:/bin".to_owned()),
                ("TZ".to_owned(), "UTC".to_owned()),
            ],
            has_own_folder: true,
            files: files.into_iter().map(|(name, content)| (name.to_owned(), content)).collect(),
            stuck_after: stuck_after().0,
        }
    }

    async fn serve(
        self,
        host: SimHost,
        server: ServerProgram,
        command: Command,
        probe: Option<OffsetProbe>,
        exits: ServerExits,
    ) {
        let who = format!("{} on {}", server.name, host.name());
        let process = Rc::new(ServerProcess {
            guests: self.clone(),
            host: host.clone(),
            last_lines: LastLines::default(),
            crash_report: CrashReport::default(),
            probe,
        });
        exits.note_start(&host);
        let status = self.run(&host, &who, &command, process.clone()).await;
        // A fault ends this task together with the process, so a signal here is the server's own crash, which fails the
        // run. A later exit with an error may be the right answer to a fault, and is only noted.
        if status.signal().is_some() || server.is_squall && status.code() == Some(PANIC_STATUS) {
            return self.end_with_crash(process.crash_report.crash(&who, status));
        }
        if !status.success() && host.now().mono < STARTED_BY {
            let said = process.last_lines.text();
            return self.halt(cannot_run(format!("{who} does not start: {said}")));
        }
        if !status.success() {
            exits.note_failure(&host, &who, &status.to_string(), &process.last_lines);
        }
        // After a clean exit the server stays down, unless an upgrade has installed another one meanwhile.
        if !status.success() || self.0.installed.on(&host.name()) != Some(server) {
            restart_after_exit(&host);
        }
    }
}

/// The command line of a node. Each of the `overrides` is a line of redis.conf, and becomes an option.
fn node_arguments(config_file: Option<ConfigFile>, overrides: &[String]) -> Vec<String> {
    let mut arguments = Vec::new();
    if config_file == Some(ConfigFile::ReadOnly) {
        // Permissions would not stop a server that runs as root. But CONFIG REWRITE fails where the file is only included.
        arguments.push("--include".to_owned());
    }
    arguments.push(format!("./{REAL_CONFIG_PATH}"));
    arguments.extend(overrides.iter().filter_map(|line| config_words(&format!("--{line}"))).flatten());
    arguments
}

impl ServerProcess {
    /// The tap for a connection with `peer`. Those over loopback are the testbed's own, and only read.
    fn tap(&self, peer: SocketAddrV4) -> Option<Box<dyn Tap>> {
        let probe = self.probe.clone().filter(|_| !peer.ip().is_loopback())?;
        Some(Box::new(probe))
    }
}

impl Surroundings for ServerProcess {
    /// Notes a line of the log as that of a simulated server: `7:M 01 Jan 2026 00:00:00.001 * Ready`.
    fn output(&self, line: &str) {
        let (world, name, parts) =
            (self.host.world(), self.host.name(), line.splitn(7, ' ').collect::<Vec<_>>());
        let role = parts[0].split_once(':').map(|(_, role)| role);
        match (role, &parts[..]) {
            (Some("X"), [.., "*" | "#", text]) => world.annotate(&name, format_args!("log X {text}")),
            (Some(role), [.., "*", text]) => world.annotate(&name, format_args!("log {role} Notice {text}")),
            (Some(role), [.., "#", text]) => world.annotate(&name, format_args!("log {role} Warning {text}")),
            _ => world.trace(&name, format_args!("log {line}")),
        }
        self.last_lines.push(line);
        self.crash_report.read(line);
    }

    fn disk_fault(&self) -> Option<DiskFault> {
        Some(self.host.world().disk_fault(self.host.machine()))
    }

    fn hosts(&self) -> Vec<(String, Ipv4Addr)> {
        self.guests.hosts()
    }

    /// A scenario may tell a server of a name or an address that nobody has.
    fn forbids_other_names(&self) -> bool {
        false
    }

    fn route(&self, to: SocketAddrV4) -> Option<SocketAddrV4> {
        Some(to)
    }

    fn connected(
        &self,
        _: SocketAddrV4,
        peer: SocketAddrV4,
        _: Option<ConnectionId>,
    ) -> Option<Box<dyn Tap>> {
        self.tap(peer)
    }

    fn accepted(&self, peer: SocketAddrV4) -> Option<Box<dyn Tap>> {
        self.tap(peer)
    }
}
