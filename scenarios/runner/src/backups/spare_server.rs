//! Starts the production server with restored files, to see what data they hold.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use squall_clock::Nanos;
use squall_driver::{Config, LogLevel, LogLine, Node, ProcessInfo, RunningServer, ServerOptions, start};
use squall_net::{Disk, Host};
use squall_sim::{MachineId, MachineStatus, Process, SimHost, World};

use crate::nodes::state_history::Digest;
use crate::tls::{ServerHost, TlsPorts};

const POLL_INTERVAL: Nanos = Nanos::from_millis(5);
/// With this configuration, the server refuses a log with a torn end, which no restore may leave.
const CONFIG: &str =
    "bind *\nprotected-mode no\nsave \"\"\naof-load-truncated no\naof-load-corrupt-tail-max-size 0\n";

/// The files of a server, by their paths within its directory.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(super) struct Files(pub(super) BTreeMap<String, Vec<u8>>);

impl Files {
    /// Reads all files below a folder of a machine.
    pub(super) fn read(world: &World, machine: MachineId, folder: &str) -> Files {
        let prefix = format!("{folder}/");
        let read =
            |path: String| Some((path.strip_prefix(&prefix)?.to_owned(), world.read_file(machine, &path)?));
        Files(world.paths_on_disk(machine).into_iter().filter_map(read).collect())
    }

    /// Ends the machine's process, and gives it a new disk with these files.
    pub(super) fn install(&self, world: &World, machine: MachineId) {
        world.crash(machine);
        world.replace_disk(machine);
        for (path, content) in &self.0 {
            world.install_file(machine, path, content);
        }
    }

    /// Installed files can be opened only once their folders exist.
    pub(super) async fn create_folders(&self, host: &SimHost) {
        for (folder, _) in self.0.keys().filter_map(|path| path.rsplit_once('/')) {
            host.disk().create_dir(folder).await.expect("a new disk has no faults");
        }
    }

    pub(super) fn has_log(&self) -> bool {
        self.0.keys().any(|path| path.ends_with(".manifest"))
    }
}

/// A server that is ready.
pub(super) struct SpareServer(RunningServer<ServerHost>);

impl SpareServer {
    /// Starts a server with these files, and waits until it is ready. If it exits instead, the error has its last
    /// warning.
    pub(super) async fn start(
        world: &World,
        machine: MachineId,
        files: &Files,
    ) -> Result<SpareServer, String> {
        files.install(world, machine);
        let mut config = Config::from_text("spare", CONFIG.as_bytes()).expect("the configuration is valid");
        config.appendonly = files.has_log();
        let server = Rc::new(RefCell::new(None));
        let last_warning = Rc::new(RefCell::new(String::new()));
        let shared_server = Rc::downgrade(&server);
        let shared_warning = Rc::clone(&last_warning);
        let files = Rc::new(files.clone());
        let program = move |host: SimHost| {
            let last_warning = Rc::clone(&shared_warning);
            let log = move |line: LogLine<'_>| {
                if line.level == LogLevel::Warning {
                    last_warning.replace(line.message.to_owned());
                }
            };
            let options = ServerOptions {
                config: config.clone(),
                environment: ProcessInfo::default(),
                log: Box::new(log),
            };
            let shared_server = shared_server.clone();
            let files = Rc::clone(&files);
            Box::pin(async move {
                files.create_folders(&host).await;
                // The nodes run on this type of host, so the driver is compiled only once.
                let running = start(ServerHost::new(&host, &TlsPorts::default()), options);
                if let Some(server) = shared_server.upgrade() {
                    server.replace(Some(running.clone()));
                }
                running.exited().await;
            }) as Process
        };
        world.start(machine, Rc::new(program));
        while world.status(machine) == MachineStatus::Running {
            world.sleep(POLL_INTERVAL).await;
            if let Some(running) = server.borrow_mut().take_if(|running| running.inspect(Node::is_ready)) {
                return Ok(SpareServer(running));
            }
        }
        Err(format!("no server starts with its files: {}", last_warning.take()))
    }

    pub(super) fn digest(&self) -> Digest {
        self.0.inspect(Node::dataset_digest).expect("a server that is ready has a dataset")
    }
}
