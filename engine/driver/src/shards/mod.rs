//! `shards`: one server of several ordinary nodes, each with a thread and a driver of its own. The first one accepts all
//! clients, and its exit is the server's.
//!
//! - `mailbox`: what the threads hand each other; `memory_stream`: their links;
//! - `layout`: which folders they have; `resharding`: changing that, with `files` and `journal`;
//! - `promotion`: from a replica to several shards.

mod files;
mod journal;
mod layout;
pub(crate) mod mailbox;
mod memory_stream;
pub(crate) mod promotion;
mod resharding;

use std::rc::Rc;

use squall_net::{Disk, Host};
use squall_node::resharding::Part;
use squall_node::{Config, LogLevel, Node, NodeOptions};
use tokio::sync::mpsc::UnboundedReceiver;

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
    part: Option<Part>,
    /// The server has more shards than cores.
    shares_core: bool,
}

/// Starts a server with as many shards as `config` asks for on a machine with these `cores`, and returns the first one.
/// `launch` runs on the thread of each, and starts its node. `log` gets the lines from before there is a node.
///
/// A replica is one node. At its promotion `launch` runs again for each shard, and the returned handle passes to the first.
pub async fn start_shards<H: Host>(
    host: H,
    config: Config,
    cores: usize,
    log: &dyn Fn(LogLine<'_>),
    launch: impl Fn(H, Config, Launcher) -> RunningServer<H> + Clone + Send + 'static,
) -> Result<RunningServer<H>, String> {
    let shares_core = usize::from(config.shard_count(cores)) > cores;
    let launch = move |host, config, launcher| launch(host, config, Launcher { shares_core, ..launcher });
    let (disk, resharder) = (host.disk(), Resharder::new(&host, &config, log));
    if journal::complete(disk).await.map_err(|reason| format!("Can't complete the resharding: {reason}"))? {
        resharder.say(LogLevel::Notice, "Cleaned up after an interrupted resharding");
    }
    let new = layout::wanted(&config, cores);
    let old = layout::checked(disk, &config, &new).await?;
    let (mut folders, mut parts, mut held) = (new.folders(), Vec::new(), Held::<H>::new());
    if layout::differs(&config, &old, &new) {
        // This also fails if the server is still running, in whichever release.
        held = listeners::hold(&host, &config_of_node(&config, 0, new.count)).await?;
        let refusal = |reason| format!("Can't reshard: {reason}. The data stays as it was");
        if !config.has_cluster_bus() {
            parts = resharder.divide_files(&old, &new).await.map_err(refusal)?;
        }
        folders = resharder.store(&old, &new, &mut parts).await.map_err(|failure| match failure {
            Failure::Uncommitted(reason) => refusal(reason),
            Failure::Incomplete(reason) => format!("Can't complete the resharding: {reason}"),
        })?;
    } else if new.count > 1 {
        if let Some(folder) = layout::folder_without_data(disk, &config, &new).await {
            resharder.say(
                LogLevel::Warning,
                &format!("{folder} has no data file, unlike other shards: it starts empty"),
            );
        }
        // A member that has lost its folder joins anew. The nodes report a directory that cannot be written.
        for folder in folders.iter().skip(1).filter(|_| new.is_in_cluster) {
            let _ = disk.create_dir(folder).await;
        }
        // A loss of power must not bring back a journal that a killed process has removed.
        let _ = disk.sync_dir(".").await;
    }
    let (count, first) =
        (config.shard_count(cores), launch_all(&host, config.clone(), folders, parts, held, &launch)?);
    if count != new.count {
        resharder
            .say(LogLevel::Notice, &format!("A replica has one shard. REPLICAOF NO ONE gives it {count}"));
        first.driver.continue_turn().0.exit_at_promotion();
        host.spawn(promotion::run(first.driver.clone(), count, launch));
    }
    Ok(RunningServer { follows: true, ..first })
}

trait Launch<H: Host>: Fn(H, Config, Launcher) -> RunningServer<H> + Clone + Send + 'static {}

impl<H: Host, F: Fn(H, Config, Launcher) -> RunningServer<H> + Clone + Send + 'static> Launch<H> for F {}

fn config_of_node(server: &Config, index: u16, count: u16) -> Config {
    if count == 1 { server.clone() } else { server.for_shard(index, count) }
}

/// Starts a node for each folder, and returns the first. Without `parts` they load their files.
fn launch_all<H: Host>(
    host: &H,
    config: Config,
    folders: Vec<String>,
    parts: Vec<Part>,
    held: Held<H>,
    launch: &impl Launch<H>,
) -> Result<RunningServer<H>, String> {
    let (count, mut parts) = (folders.len() as u16, parts.into_iter());
    let mut mail = Mailboxes::for_each_of(if count > 1 { count } else { 0 });
    let mut launchers = folders.into_iter().map(|folder| Launcher {
        folder,
        mail: mail.next(),
        part: parts.next(),
        shares_core: false,
    });
    let first = launchers.next().expect("a server has a shard");
    for (index, launcher) in (1..).zip(launchers) {
        let (launch, config) = (launch.clone(), config.for_shard(index, count));
        let run = move |host| async move { _ = launch(host, config, launcher).exited().await };
        host.start_worker(&format!("shard-{index}"), run)
            .map_err(|error| format!("can't start the thread of shard {index}: {error}"))?;
    }
    let first = launch(host.clone(), config_of_node(&config, 0, count), first);
    first.driver.held_listeners.replace(Some(held));
    Ok(first)
}

impl Launcher {
    /// The node listens and loads its dataset as soon as the host polls its tasks.
    pub fn start<H: Host>(self, host: H, options: ServerOptions) -> RunningServer<H> {
        let mut seed = [0; 32];
        host.entropy(&mut seed);
        let ServerOptions { config, environment, mut log } = options;
        if let Some(shard) = config.shard {
            log = Box::new(move |line| {
                log(LogLine { message: &format!("[shard {}] {}", shard.index, line.message), ..line })
            });
        }
        let node = Node::with_part(NodeOptions { config, seed, environment }, self.part, host.now());
        let (mailboxes, inbox) = self.mail.unzip();
        let driver = Rc::new(Driver::new(host, node, log, self.folder, mailboxes.unwrap_or_default()));
        driver.start();
        if let Some(inbox) = inbox {
            driver.host.spawn(mailbox::receive(driver.clone(), inbox, self.shares_core));
        }
        RunningServer { driver, follows: false }
    }
}
