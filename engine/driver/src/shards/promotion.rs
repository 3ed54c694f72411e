//! A server with `shards` is one node while it is a replica. After its promotion that node stops, and the shards start
//! with its data. The ports stay open meanwhile, so new clients wait.

use std::cell::{Cell, OnceCell};
use std::rc::Rc;

use squall_clock::Nanos;
use squall_net::Host;
use squall_node::resharding::{Layout, Part};
use squall_node::{Config, LogLevel};

use super::resharding::{Failure, Resharder};
use super::{Launch, launch_all, layout};
use crate::driver::Driver;
use crate::listeners;
use crate::notify::Notify;

const POLL: Nanos = Nanos::from_millis(1);

/// What becomes of a replica's driver.
pub(crate) struct Succession<H: Host> {
    /// The node executes no more requests.
    pub has_begun: Cell<bool>,
    pub notify: Notify,
    /// The driver of the first shard.
    pub next: OnceCell<Rc<Driver<H>>>,
}

impl<H: Host> Succession<H> {
    pub fn new() -> Succession<H> {
        Succession { has_begun: Cell::new(false), notify: Notify::default(), next: OnceCell::new() }
    }

    pub async fn settled(&self, host: &H) {
        while self.has_begun.get() && self.next.get().is_none() {
            host.sleep_until(host.now().mono + POLL).await;
        }
    }
}

pub(super) async fn run<H: Host>(driver: Rc<Driver<H>>, count: u16, launch: impl Launch<H>) {
    driver.succession.notify.notified().await;
    let (host, listeners) = (&driver.host, listeners::release(&driver).await);
    loop {
        // The last replies leave first.
        host.sleep_until(host.now().mono + POLL).await;
        if driver.close_connections() && driver.disk_queues.close_if_idle() {
            break;
        }
    }
    driver.pause_for_good();
    let config = Config { preload_file: String::new(), ..driver.node().config().clone() };
    let part = driver.continue_turn().0.take_part();
    let (resharder, new) = (Resharder::new(host, &config, &*driver.log), Layout::of(&config, count));
    let divided = match layout::check_new_layout(host.disk(), &config, &Layout::SINGLE, &new).await {
        Ok(()) => divide(&resharder, part, &new).await,
        Err(reason) => Ok(stay(&resharder, &reason, vec![part])),
    };
    match divided
        .and_then(|(folders, parts)| launch_all(host, config.clone(), folders, parts, listeners, &launch))
    {
        Ok(first) => _ = driver.succession.next.set(first.driver),
        Err(reason) => {
            resharder.say(LogLevel::Warning, &format!("Can't go on after the resharding: {reason}"))
        }
    }
    driver.exit(1);
}

/// The folders and the data of the next nodes.
type Shards = (Vec<String>, Vec<Part>);

async fn divide<H: Host>(
    resharder: &Resharder<'_, H>,
    mut part: Part,
    new: &Layout,
) -> Result<Shards, String> {
    let mut resharding = resharder.begin(new);
    if let Err(reason) = resharder.pour(&mut part, &mut resharding).await {
        return Ok(stay(resharder, &reason, vec![part]));
    }
    let mut parts = resharding.finish();
    match resharder.store(&Layout::SINGLE, new, &mut parts).await {
        Ok(folders) => Ok((folders, parts)),
        Err(Failure::Incomplete(reason)) => Err(reason),
        Err(Failure::Uncommitted(reason)) => {
            let mut merging = resharder.begin(&Layout::SINGLE);
            for part in &mut parts {
                resharder.pour(part, &mut merging).await?;
            }
            Ok(stay(resharder, &reason, merging.finish()))
        }
    }
}

fn stay<H: Host>(resharder: &Resharder<'_, H>, reason: &str, mut parts: Vec<Part>) -> Shards {
    resharder.say(LogLevel::Warning, &format!("Can't reshard: {reason}. The server goes on with one shard"));
    parts.iter_mut().for_each(|part| part.is_unsaved = true);
    (Layout::SINGLE.folders(), parts)
}
