//! A real server, such as redis-server, as a node or a sentinel of a simulated world.

use std::cell::Cell;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::unix::process::ExitStatusExt;
use std::rc::Rc;

use squall_clock::{Mono, Nanos};
use squall_guest::{Command, Surroundings, Tap};
use squall_net::{Address, Host};
use squall_scenario_format::file::{NodeSpec, Scenario};
use squall_scenario_format::programs::stuck_after;
use squall_scenario_format::sentinel_group::SentinelGroup;
use squall_sim::{Client, ConnectionId, Process, Program, SimHost, Testbed};

use super::{Guests, cannot_run};
use crate::nodes::binary::ServerProgram;
use crate::nodes::exits::{LastLines, ServerExits};
use crate::nodes::node_client::{NodeClient, READ_TIMEOUT, TIMEOUT};
use crate::nodes::offset_probe::OffsetProbe;
use crate::nodes::poller::poll_state;
use crate::nodes::sampler::{Samples, sample_periodically};
use crate::run::bootstrap::{NodesConfFormat, first_files};
use crate::run::processes::restart_after_exit;

/// Each request to a guest costs as much as hundreds of simulated events.
const POLL_INTERVAL: Nanos = Nanos::from_millis(250);
/// The exit status of a Rust program that has panicked.
const PANIC_STATUS: i32 = 101;
/// A server that exits before this time has not accepted its configuration.
const STARTED_BY: Mono = Mono(Nanos::from_millis(500).0);

/// One process of a server.
struct ServerProcess {
    guests: Guests,
    host: SimHost,
    last_lines: LastLines,
    /// Only a node that can have a replica or a primary has one.
    probe: Option<OffsetProbe>,
}

impl Guests {
    /// The program of a node's machine, if that is a real server.
    pub(crate) fn node_program(&self, spec: &NodeSpec, samples: &Samples) -> Option<Program> {
        self.0.installed.on(&spec.name)?;
        let (guests, spec, samples) = (self.clone(), spec.clone(), samples.clone());
        // Sentinels would correct a replica that knows its primary by name.
        let by_address = |primary: String| {
            if self.0.scenario.sentinels.is_empty() { primary } else { self.0.world.ip_of(&primary) }
        };
        let configured = NodeSpec { replica_of: spec.replica_of.clone().map(by_address), ..spec.clone() };
        Some(Rc::new(move |host: SimHost| {
            let server = guests.server_to_start(&spec.name);
            // Other servers do not know the settings that make Squall behave like them.
            let compatible = guests.0.scenario.compatible.filter(|_| server.is_squall);
            let text = Scenario { compatible, ..guests.0.scenario.clone() }.config_text(&configured);
            let mut files = vec![("server.conf", server.fit_config(text).into_bytes())];
            if host.world().start_count(host.machine()) == 1 {
                let (scenario, format) = (&guests.0.scenario, NodesConfFormat::Plain);
                files.extend(first_files(host.world(), scenario, &spec, &samples.roles, format));
            }
            let command = guests.server_command(&server, &["./server.conf"], files);
            let (guests, samples) = (guests.clone(), samples.clone());
            Box::pin(async move {
                let here = Address {
                    host: "localhost".to_owned(),
                    port: host.world().address_of(&host.name()).port,
                };
                let _registration =
                    poll_state(&host, &guests.0.scenario, here.clone(), &samples.roles, POLL_INTERVAL);
                let probe = (guests.0.scenario.nodes.len() > 1).then(OffsetProbe::default);
                if let Some(probe) = probe.clone() {
                    let client = Client::logged_in(&host, vec![here.clone()], READ_TIMEOUT);
                    host.spawn(probe.run(host.clone(), client, samples.offsets.clone()));
                }
                let exits = samples.exits.clone();
                let inspector = NodeClient::local(&host, &guests.0.scenario, here, TIMEOUT);
                host.spawn(sample_periodically(host.clone(), inspector, samples));
                guests.serve(host, server, command, probe, exits).await;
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
        let (guests, group, written_to) = (self.clone(), group.clone(), Cell::new(None));
        Some(Rc::new(move |host: SimHost| {
            let server = guests.server_to_start(&host.name());
            let (world, primary) = (host.world(), guests.0.scenario.watched_primary(&group));
            let address = Address { host: world.ip_of(&primary), port: world.address_of(&primary).port };
            let text = group.file_text(world.address_of(&host.name()).port, &address)
                + "protected-mode no\n"
                + &guests.0.scenario.sentinel_access_config(&group);
            // Each disk gets the file once. Writing it again would erase the sentinel's votes and its current primary.
            let disk = Some(world.disk_replacements(host.machine()));
            let file = (written_to.replace(disk) != disk).then_some(("sentinel.conf", text.into_bytes()));
            let command =
                guests.server_command(&server, &["./sentinel.conf", "--sentinel"], Vec::from_iter(file));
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
        arguments: &[&str],
        files: Vec<(&str, Vec<u8>)>,
    ) -> Command {
        let path = server.path.to_string_lossy();
        Command {
            arguments: [&*path].iter().chain(arguments).map(|word| (*word).to_owned()).collect(),
            // No variable of the user's, so that a seed replays in any shell.
            environment: vec![
                ("PATH".to_owned(), "/usr/bin:/bin".to_owned()),
                ("TZ".to_owned(), "UTC".to_owned()),
            ],
            has_own_folder: true,
            shares_entropy: true,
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
            probe,
        });
        exits.note_start(&host);
        let status = self.run(&host, &who, &command, process.clone()).await;
        // A fault ends this task together with the process, so a signal here is the server's own crash, which fails the
        // run. A later exit with an error may be the right answer to a fault, and is only noted.
        if status.signal().is_some() || server.is_squall && status.code() == Some(PANIC_STATUS) {
            self.0.record.borrow_mut().crashes.push(format!("{who} crashed ({status})"));
        } else if !status.success() && host.now().mono < STARTED_BY {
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
