//! Decides, once at the start, how many nodes and threads a server has, and brings its files into that layout.
//!
//! Outside a cluster there is one node. In a cluster, `shards` gives the server several ordinary nodes, each with a
//! thread and a driver of its own. The first one accepts all clients, and its exit is the server's.
//!
//! - `mailbox`: what the threads of those nodes hand each other; `memory_stream`: their links;
//! - `layout`: which folders there are; `resharding`: changing that, with `files` and `journal`. This also merges the
//!   shards that release 0.2.0 had outside a cluster, which `late_merge` completes if the disk is full.

mod files;
mod journal;
pub(crate) mod late_merge;
mod layout;
pub(crate) mod mailbox;
mod memory_stream;
mod resharding;

use std::rc::Rc;

use squall_net::{Disk, Host};
use squall_node::resharding::{Layout, Part};
use squall_node::{Config, LogLevel, Node, NodeOptions};
use tokio::sync::mpsc::UnboundedReceiver;

use self::late_merge::Unmerged;
pub use self::layout::check_layout;
use self::mailbox::{Mail, Mailboxes};
use self::resharding::{Failure, Resharder};
use crate::driver::Driver;
use crate::listeners::{self, Held};
use crate::{LogLine, RunningServer, ServerOptions};

/// Starts one node of a server. The default is for a server that has no other.
#[derive(Default)]
pub struct Launcher {
    /// Within `dir`, or empty.
    folder: String,
    mail: Option<(Mailboxes, UnboundedReceiver<Mail>)>,
    /// The merged data of shards, with which the node starts in place of its files.
    part: Option<Part>,
    unmerged: Option<Box<Unmerged>>,
    /// The server has more shards than cores.
    shares_core: bool,
    /// The cores that the process may use, if they are known.
    cores: Option<usize>,
}

/// Starts a server with the nodes and threads that `config` asks for on a machine with these `cores`, and returns its
/// first node. `launch` runs on the thread of each node, and starts it. `log` gets the lines from before there is a node.
pub async fn start_shards<H: Host>(
    host: H,
    mut config: Config,
    cores: usize,
    log: &dyn Fn(LogLine<'_>),
    launch: impl Fn(H, Config, Launcher) -> RunningServer<H> + Clone + Send + 'static,
) -> Result<RunningServer<H>, String> {
    config.set_cores(cores);
    let disk = host.disk();
    let resharder = Resharder::new(&host, &config, log);
    if journal::complete(disk).await.map_err(|reason| format!("Can't complete the resharding: {reason}"))? {
        resharder.say(LogLevel::Notice, "Cleaned up after an interrupted resharding");
    }
    let new = Layout::of(&config);
    let old = layout::checked(disk, &config, &new).await?;
    // A shard routes keys by their slots, and has a folder of its own. A single node with that configuration would
    // refuse commands across slots, and would not find its files.
    let first_config = if new.count == 1 { config.clone() } else { config.for_shard(0, new.count) };
    let mut first = Launcher::default();
    let mut held = Held::<H>::new();
    // The ports are opened before any file changes, so that clients wait during a long merge instead of being
    // refused.
    if old != new {
        // Opening them fails if a server of any release still runs with this configuration. Its files must
        // not be replaced under it.
        held = listeners::hold(&host, &first_config).await?;
        first = change_layout(&resharder, &config, old, &new).await?;
    } else if new.count > 1 {
        // A member that has lost its folder joins anew. The nodes report a directory that cannot be written.
        for folder in new.folders().iter().skip(1) {
            let _ = disk.create_dir(folder).await;
        }
        // A loss of power must not bring back a journal that a killed process has removed, since its steps
        // would delete files that the shards write from now on. They sync only their own folders. A single node
        // needs no such help: it syncs this directory itself when it saves, or begins an append-only file.
        let _ = disk.sync_dir(".").await;
    }

    let shares_core = usize::from(new.count) > cores;
    // A single node has nobody to exchange mail with, so it gets no mailbox.
    let mut mail = Mailboxes::for_each_of(if new.count > 1 { new.count } else { 0 });
    let first = Launcher { mail: mail.next(), shares_core, cores: Some(cores), ..first };
    for index in 1..new.count {
        let launcher = Launcher {
            folder: new.folder(index),
            mail: mail.next(),
            shares_core,
            cores: Some(cores),
            ..Launcher::default()
        };
        let launch = launch.clone();
        let config = config.for_shard(index, new.count);
        let run = move |host| async move { _ = launch(host, config, launcher).exited().await };
        host.start_worker(&format!("shard-{index}"), run)
            .map_err(|error| format!("can't start the thread of shard {index}: {error}"))?;
    }
    let running = launch(host.clone(), first_config, first);
    running.driver.held_listeners.replace(held);
    Ok(running)
}

/// Replaces the layout on the disk, and returns the launcher of the first node.
async fn change_layout<H: Host>(
    resharder: &Resharder<'_, H>,
    config: &Config,
    old: Layout,
    new: &Layout,
) -> Result<Launcher, String> {
    let refusal = |reason| format!("Can't reshard: {reason}. The data stays as it was");
    let mut first = Launcher::default();
    // In a cluster the manager moves the keys, while the nodes run.
    if !config.has_cluster_bus() {
        first.part = Some(resharder.merge_files(&old).await.map_err(refusal)?);
    }
    match resharder.store(&old, new, first.part.as_mut()).await {
        Ok(()) => {}
        Err(Failure::Incomplete(reason)) => return Err(format!("Can't complete the resharding: {reason}")),
        Err(Failure::Uncommitted(reason)) => {
            // Merged data can be served from memory until `late_merge` stores it. A cluster has no such data,
            // and its new members must not run while the layout on the disk does not list them.
            let Some(part) = &mut first.part else { return Err(refusal(reason)) };
            let line = format!("The files of the shards stay until the next save succeeds: {reason}");
            resharder.say(LogLevel::Warning, &line);
            part.mark_unsaved();
            first.unmerged = Some(Box::new(Unmerged { layout: old, config: config.clone() }));
        }
    }
    Ok(first)
}

impl Launcher {
    /// The node listens and loads its dataset as soon as the host polls its tasks.
    // With this attribute, a crate that starts a node on `RealHost` calls the copy of the driver that the library
    // `squall-server` has, and does not compile its own.
    #[inline(never)]
    pub fn start<H: Host>(self, host: H, options: ServerOptions) -> RunningServer<H> {
        let mut seed = [0; 32];
        host.entropy(&mut seed);
        let ServerOptions { config, environment, mut log } = options;
        // All shards write to one log, so each line has to say whose it is.
        if let Some(shard) = config.shard {
            log = Box::new(move |line| {
                log(LogLine { message: &format!("[shard {}] {}", shard.index, line.message), ..line })
            });
        }
        let node = Node::with_part(NodeOptions { config, seed, environment }, self.part, host.now());
        let (mailboxes, inbox) = self.mail.unzip();
        let mut driver = Driver::new(host, node, log, self.folder, mailboxes.unwrap_or_default());
        *driver.late_merge.get_mut() = self.unmerged;
        if let Some(cores) = self.cores {
            driver.workers.set_cores(cores);
        }
        let driver = Rc::new(driver);
        driver.start();
        if let Some(inbox) = inbox {
            driver.host.spawn(mailbox::receive(driver.clone(), inbox, self.shares_core));
        }
        RunningServer { driver }
    }
}
