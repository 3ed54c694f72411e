//! What the operator does at simulated machines: stopping and starting servers, removing and editing their
//! files, shortening their logs, holding up their disks, and running the production code of `--backup` and `--restore`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use squall_analysis::node_config::parsed_config;
use squall_backup::{Folder, Pace, Repository, RestorePoint, RestoreRequest, Source, back_up, restore};
use squall_clock::{Mono, Nanos};
use squall_driver::Config;
use squall_driver::check::{self, FileCheck, FileKind};
use squall_net::{Disk, Host};
use squall_scenario_format::file::{LogShortening, Scenario, ServerFiles};
use squall_sim::{MachineId, MachineStatus, SimHost, World};

use crate::guests::Guests;
use crate::nodes::node_client::{POLL_INTERVAL, client, send_until_accepted};
use crate::run::config_file::{CONFIG_PATH, REAL_CONFIG_PATH, SENTINEL_CONFIG_PATH, with_replicaof};
use crate::run::server_directory::ServerDirectory;
use crate::run::stray_start::start_stray_server;

/// SHUTDOWN gives the replicas ten seconds by default.
const SHUTDOWN_TIMEOUT: Nanos = Nanos::from_secs(30);

/// What [`LogShortening::Cut`] takes: a few small writes, which only the most recent record of the position covers.
const CUT_BYTES: usize = 200;

pub(crate) struct MachineRoom {
    /// The operator's own machine.
    pub(crate) host: SimHost,
    pub(crate) scenario: Rc<Scenario>,
    pub(crate) node_hosts: Rc<RefCell<BTreeMap<String, SimHost>>>,
    pub(crate) guests: Option<Guests>,
    /// The name of the last backup in each target.
    pub(crate) last_backups: RefCell<BTreeMap<String, String>>,
    /// No command is repeated after this time.
    pub(crate) deadline: Mono,
}

impl MachineRoom {
    /// Sends SHUTDOWN until the process has ended.
    pub(crate) async fn stop(&self, node: &str, fails_over: bool) -> Result<(), String> {
        let request: &[&[u8]] = if fails_over { &[b"SHUTDOWN", b"FAILOVER"] } else { &[b"SHUTDOWN"] };
        while self.is_running(node) {
            let reply = client(&self.host, node, SHUTDOWN_TIMEOUT).call(request).await;
            if self.world().now() >= self.deadline {
                return Err(format!("the last reply was {reply:?}"));
            }
            self.world().sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    pub(crate) fn start(&self, node: &str, is_empty: bool) -> Result<(), String> {
        if is_empty {
            self.empty_directory(node)?;
        }
        self.world().restart(self.machine_of(node));
        Ok(())
    }

    pub(crate) fn remove_files(&self, node: &str, files: ServerFiles) -> Result<(), String> {
        let directory = self.directory_of_stopped(node)?;
        let paths = match files {
            ServerFiles::Data => vec![self.config_of(node).dbfilename, self.config_of(node).appenddirname],
            ServerFiles::Snapshot => vec![self.config_of(node).dbfilename],
            ServerFiles::Log => vec![self.config_of(node).appenddirname],
            ServerFiles::Decisions => vec![format!("decisions-{}.conf", self.scenario.port_of(node))],
            ServerFiles::Config => vec![self.config_path(node).to_owned()],
        };
        paths.iter().try_for_each(|path| directory.remove(path))
    }

    pub(crate) fn edit_replicaof(&self, node: &str, primary: Option<&str>) -> Result<(), String> {
        let directory = self.directory_of(node);
        let path = self.config_path(node);
        let text = directory.read(path).ok_or("the node has no configuration file")?;
        let line = primary.map(|primary| {
            // Sentinels would correct a replica that knows its primary by name.
            let host = if self.scenario.sentinels.is_empty() {
                primary.to_owned()
            } else {
                self.world().ip_of(primary)
            };
            format!("replicaof {host} {}", self.scenario.port_of(primary))
        });
        directory.write(path, with_replicaof(&String::from_utf8_lossy(&text), line).as_bytes())
    }

    pub(crate) async fn start_stray_server(&self, node: &str) -> Result<(), String> {
        if !self.is_running(node) {
            return Err(format!("{node} is not running"));
        }
        if self.guests_on(node).is_some() {
            return Ok(());
        }
        start_stray_server(&self.host_of(node), self.scenario.port_of(node)).await
    }

    pub(crate) async fn hold_syncs(&self, nodes: &[String], lasting: Nanos) {
        let machines = Vec::from_iter(nodes.iter().map(|node| self.machine_of(node)));
        machines.iter().for_each(|machine| self.world().hold_syncs(*machine, true));
        self.world().sleep(lasting).await;
        machines.iter().for_each(|machine| self.world().hold_syncs(*machine, false));
    }

    /// Kills the process, shortens its log, and starts it again.
    pub(crate) fn shorten_log(&self, node: &str, how: LogShortening) -> Result<(), String> {
        let world = self.world();
        let machine = self.machine_of(node);
        let config = self.config_of(node);
        let directory = &config.appenddirname;
        let manifest = world.read_file(machine, &format!("{directory}/{}.manifest", config.appendfilename));
        let files = check::files_of_manifest(&manifest.ok_or("the node has no append-only file")?)?;
        let last_path = format!("{directory}/{}", files.last().ok_or("the manifest names no file")?);
        let last_file = world.read_file(machine, &last_path).ok_or("the last file is missing")?;
        let first_half = &last_file[..last_file.len() / 2];
        world.crash(machine);
        match how {
            LogShortening::Cut => {
                world.install_file(
                    machine,
                    &last_path,
                    &last_file[..last_file.len().saturating_sub(CUT_BYTES)],
                );
            }
            LogShortening::Repair => {
                if let Some(text) = world.read_file(machine, check::GROUP_CONF) {
                    let text = check::group_conf_without_vote(&String::from_utf8_lossy(&text))?;
                    world.install_file(machine, check::GROUP_CONF, text.as_bytes());
                }
                let mut reader = FileCheck::begin(FileKind::Log);
                reader.take(FileKind::Log, first_half);
                let whole_bytes = reader.finish(first_half.len() as u64).whole_bytes;
                world.install_file(machine, &last_path, &first_half[..whole_bytes as usize]);
            }
            LogShortening::Remove => world.remove_from_disk(machine, directory),
        }
        world.restart(machine);
        Ok(())
    }

    pub(crate) async fn back_up(&self, node: &str) -> Result<(), String> {
        let config = self.config_of(node);
        // Without a log, a backup has only the last snapshot.
        if !config.appendonly && !send_until_accepted(&self.host, node, &[&["SAVE"]], self.deadline).await {
            return Err("the node does not save".to_owned());
        }
        let mut source = Source::of(&config, Some(config.appendonly));
        source.server = node.to_owned();
        source.directory = ".".to_owned();
        let path = self.target_of(node);
        self.host.disk().create_dir(&path).await.map_err(|error| error.to_string())?;
        let target = Folder::new(self.host.disk().clone(), &path);
        let host = self.host_of(node);
        let repository = Repository::new(&host, &target, None);
        let made = back_up(&repository, &source, &Pace::new(&host, None, &|_| ())).await;
        self.last_backups.borrow_mut().insert(path, made.map_err(|error| error.to_string())?.name);
        Ok(())
    }

    /// Restores the last backup into a new folder, and makes that the directory of a stopped node.
    pub(crate) async fn restore(&self, node: &str, before_flush: bool) -> Result<(), String> {
        let path = self.target_of(node);
        let name = self.last_backups.borrow().get(&path).cloned().ok_or("no `back-up` has come before it")?;
        let target = Folder::new(self.host.disk().clone(), &path);
        let repository = Repository::new(&self.host, &target, None);
        let folder = format!("restored-{}", self.world().now().0);
        let mut request = RestoreRequest::to(RestorePoint::Backup(name));
        request.before_flush = before_flush;
        let restored = restore(&repository, &folder, &request, &Pace::new(&self.host, None, &|_| ())).await;
        restored.map_err(|error| error.to_string())?;
        self.empty_directory(node)?;
        self.copy_to_node(&format!("{folder}/"), node).await.map_err(|error| error.to_string())
    }

    /// The folder of the operator's machine that has a node's backups. The shards of a cluster cannot share one.
    fn target_of(&self, node: &str) -> String {
        if self.scenario.cluster.is_some() { format!("backups-{node}") } else { "backups".to_owned() }
    }

    /// Copies what lies below `prefix` on the operator's disk, and makes it durable.
    async fn copy_to_node(&self, prefix: &str, node: &str) -> std::io::Result<()> {
        let destination = self.host_of(node);
        for path in self.world().paths_on_disk(self.host.machine()) {
            let Some(name) = path.strip_prefix(prefix) else { continue };
            match self.world().read_file(self.host.machine(), &path) {
                Some(content) => self.world().install_file(destination.machine(), name, &content),
                None => destination.disk().create_dir(name).await?,
            }
        }
        destination.disk().sync_dir(".").await
    }

    /// The configuration file stays as it is, because a real one lies outside the data directory.
    fn empty_directory(&self, node: &str) -> Result<(), String> {
        self.directory_of_stopped(node)?.remove_all_but(self.config_path(node))
    }

    fn directory_of_stopped(&self, node: &str) -> Result<ServerDirectory, String> {
        if self.is_running(node) {
            return Err(format!("{node} has not been stopped"));
        }
        Ok(self.directory_of(node))
    }

    fn directory_of(&self, node: &str) -> ServerDirectory {
        let machine = self.machine_of(node);
        // A real server that has not yet run with its disk has no folder. Its simulated disk is just as empty.
        match self.guests_on(node).and_then(|guests| guests.files(machine)) {
            Some(files) => ServerDirectory::Real(files.folder),
            None => ServerDirectory::Simulated(self.world().clone(), machine),
        }
    }

    fn config_path(&self, machine: &str) -> &'static str {
        let is_node = self.scenario.nodes.iter().any(|node| node.get_ref().name == machine);
        match self.guests_on(machine) {
            _ if !is_node => SENTINEL_CONFIG_PATH,
            Some(_) => REAL_CONFIG_PATH,
            None => CONFIG_PATH,
        }
    }

    /// The guests of the run, if this machine has a real server.
    fn guests_on(&self, machine: &str) -> Option<&Guests> {
        self.guests.as_ref().filter(|guests| guests.installed().on(machine).is_some())
    }

    fn config_of(&self, node: &str) -> Config {
        let mut specs = self.scenario.nodes.iter().map(toml::Spanned::get_ref);
        let spec = specs.find(|spec| spec.name == node).expect("the scenario has been checked");
        parsed_config(&self.scenario, spec)
    }

    fn is_running(&self, node: &str) -> bool {
        matches!(self.world().status(self.machine_of(node)), MachineStatus::Running | MachineStatus::Paused)
    }

    fn machine_of(&self, node: &str) -> MachineId {
        self.world().machine_by_name(node).expect("the scenario has been checked")
    }

    fn host_of(&self, node: &str) -> SimHost {
        self.node_hosts.borrow()[node].clone()
    }

    fn world(&self) -> &World {
        self.host.world()
    }
}
