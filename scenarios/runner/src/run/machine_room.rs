//! What the operator does at simulated machines: stopping and starting servers, removing, copying and editing
//! their files, shortening their logs, holding up their disks, and running the production code of `--backup` and `--restore`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use squall_analysis::node_config::parsed_config;
use squall_backup::{Folder, Pace, Repository, RestorePoint, RestoreRequest, Source, back_up, restore};
use squall_clock::{Mono, Nanos};
use squall_driver::Config;
use squall_driver::check::{self, FileCheck, FileKind};
use squall_net::{Disk, Host};
use squall_scenario_format::file::{LogShortening, Scenario, ServerFiles, Setting};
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

/// The content of each file below a directory, by its path there. A folder has none.
type DirectoryCopy = BTreeMap<String, Option<Vec<u8>>>;

/// A copy of a node's directory, and the inode of each original.
type TakenFiles = (DirectoryCopy, BTreeMap<String, u64>);

pub(crate) struct MachineRoom {
    /// The operator's own machine.
    pub(crate) host: SimHost,
    pub(crate) scenario: Rc<Scenario>,
    pub(crate) node_hosts: Rc<RefCell<BTreeMap<String, SimHost>>>,
    pub(crate) guests: Option<Guests>,
    /// The name of the last backup in each target.
    pub(crate) last_backups: RefCell<BTreeMap<String, String>>,
    /// What `take-files` has last copied from each node.
    pub(crate) copied_directories: RefCell<BTreeMap<String, TakenFiles>>,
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

    pub(crate) fn start(&self, node: &str) {
        self.world().restart(self.machine_of(node));
    }

    pub(crate) fn remove_files(&self, node: &str, files: ServerFiles) -> Result<(), String> {
        let directory = self.directory_of(node);
        self.names_among(directory.names(), node, files).iter().try_for_each(|name| directory.remove(name))
    }

    pub(crate) fn take_files(&self, node: &str) {
        let machine = self.machine_of(node);
        let copy = self.copy_of(machine, "");
        let with_inode = |path: &String| Some((path.clone(), self.world().inode_of(machine, path)?));
        let inodes = copy.keys().filter_map(with_inode).collect();
        self.copied_directories.borrow_mut().insert(node.to_owned(), (copy, inodes));
    }

    pub(crate) async fn put_files(
        &self,
        node: &str,
        files: ServerFiles,
        source: &str,
        same_inodes: bool,
    ) -> Result<(), String> {
        let copy = self.copied_directories.borrow().get(source).cloned();
        let (mut copy, inodes) = copy.ok_or("no `take-files` has come before it")?;
        let names = self.names_among(copy.keys().cloned().collect(), source, files);
        copy.retain(|path, _| names.iter().any(|name| path.split('/').next() == Some(name.as_str())));
        self.remove_files(node, files)?;
        self.install(node, &copy).await.map_err(|error| error.to_string())?;
        for (path, inode) in inodes.iter().filter(|(path, _)| same_inodes && copy.contains_key(*path)) {
            self.world().forge_inode(self.machine_of(node), path, *inode);
        }
        Ok(())
    }

    /// Those of the names in a server's directory that `files` stands for.
    fn names_among(&self, mut names: Vec<String>, node: &str, files: ServerFiles) -> Vec<String> {
        let is_snapshot = |name: &String| *name == self.config_of(node).dbfilename;
        let is_log = |name: &String| *name == self.config_of(node).appenddirname;
        names.retain(|name| match files {
            ServerFiles::Directory => name != self.config_path(node),
            ServerFiles::Data => is_snapshot(name) || is_log(name),
            ServerFiles::Snapshot => is_snapshot(name),
            ServerFiles::Log => is_log(name),
            ServerFiles::Decisions => *name == format!("decisions-{}.conf", self.scenario.port_of(node)),
            ServerFiles::Config => name == self.config_path(node),
        });
        names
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

    pub(crate) async fn start_stray_server(
        &self,
        node: &str,
        config: &BTreeMap<String, Setting>,
        lasting: Option<Nanos>,
    ) -> Result<(), String> {
        if !self.is_running(node) {
            return Err(format!("{node} is not running"));
        }
        if self.guests_on(node).is_some() {
            return Ok(());
        }
        start_stray_server(&self.host_of(node), self.scenario.port_of(node), config, lasting).await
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
        let copy = self.copy_of(self.host.machine(), &format!("{folder}/"));
        self.install(node, &copy).await.map_err(|error| error.to_string())
    }

    /// The folder of the operator's machine that has a node's backups. The shards of a cluster cannot share one.
    fn target_of(&self, node: &str) -> String {
        if self.scenario.cluster.is_some() { format!("backups-{node}") } else { "backups".to_owned() }
    }

    /// Copies what lies below `prefix` on a machine's disk.
    fn copy_of(&self, machine: MachineId, prefix: &str) -> DirectoryCopy {
        let read = |path: String| {
            Some((path.strip_prefix(prefix)?.to_owned(), self.world().read_file(machine, &path)))
        };
        self.world().paths_on_disk(machine).into_iter().filter_map(read).collect()
    }

    /// Writes a copy into the directory of a node, and makes it durable.
    async fn install(&self, node: &str, copy: &DirectoryCopy) -> std::io::Result<()> {
        let destination = self.host_of(node);
        for (path, content) in copy {
            match content {
                Some(content) => self.world().install_file(destination.machine(), path, content),
                None => destination.disk().create_dir(path).await?,
            }
        }
        // The folders of shards have folders of their own.
        let folders = copy.iter().filter(|(_, content)| content.is_none());
        for (parent, _) in folders.filter_map(|(path, _)| path.rsplit_once('/')) {
            destination.disk().sync_dir(parent).await?;
        }
        destination.disk().sync_dir(".").await
    }

    /// The configuration file stays as it is, because a real one lies outside the data directory.
    pub(crate) fn empty_directory(&self, node: &str) -> Result<(), String> {
        if self.is_running(node) {
            return Err(format!("{node} has not been stopped"));
        }
        self.directory_of(node).remove_all_but(self.config_path(node))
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

    pub(crate) fn is_running(&self, node: &str) -> bool {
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
