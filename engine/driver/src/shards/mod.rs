//! `shards`: one server of several ordinary nodes, each with a thread and a driver of its own. The first one accepts all
//! clients, and its exit is the server's.
//!
//! - `mailbox`: what the threads hand each other; `memory_stream`: their links;
//! - `layout`: their folders.

mod layout;
pub(crate) mod mailbox;
mod memory_stream;

use std::rc::Rc;

use squall_net::Host;
use squall_node::{Config, Node, NodeOptions};
use tokio::sync::mpsc::UnboundedReceiver;

use self::mailbox::{Mail, Mailboxes};
use crate::driver::Driver;
use crate::{LogLine, RunningServer, ServerOptions};

/// Starts one node of a server. The default is for a server that has no other.
#[derive(Default)]
pub struct Launcher {
    /// Within `dir`, or empty.
    folder: String,
    mail: Option<(Mailboxes, UnboundedReceiver<Mail>)>,
}

/// Starts a server with as many shards as `config` asks for on a machine with these `cores`, and returns the first one.
/// `launch` runs on the thread of each, and starts its node. `log` gets the lines from before there is a node.
pub async fn start_shards<H: Host>(
    host: H,
    config: Config,
    cores: usize,
    log: &dyn Fn(LogLine<'_>),
    launch: impl Fn(H, Config, Launcher) -> RunningServer<H> + Clone + Send + 'static,
) -> Result<RunningServer<H>, String> {
    let folders = layout::prepare(&host, &config, config.shard_count(cores), log).await?;
    let count = folders.len() as u16;
    let mut launchers = folders
        .into_iter()
        .zip(Mailboxes::for_each_of(count))
        .map(|(folder, mail)| Launcher { folder, mail: Some(mail) });
    let Some(first) = launchers.next() else { return Ok(launch(host, config, Launcher::default())) };
    for (index, launcher) in (1..).zip(launchers) {
        let (launch, config) = (launch.clone(), config.for_shard(index, count));
        let run = move |host| async move { _ = launch(host, config, launcher).exited().await };
        host.start_worker(&format!("shard-{index}"), run)
            .map_err(|error| format!("can't start the thread of shard {index}: {error}"))?;
    }
    Ok(launch(host, config.for_shard(0, count), first))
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
        let node = Node::new(NodeOptions { config, seed, environment }, host.now());
        let (mailboxes, inbox) = self.mail.unzip();
        let driver = Rc::new(Driver::new(host, node, log, self.folder, mailboxes.unwrap_or_default()));
        driver.start();
        if let Some(inbox) = inbox {
            driver.host.spawn(mailbox::receive(driver.clone(), inbox));
        }
        RunningServer { driver }
    }
}
