//! Keeps a busy node alive in its cluster and in its group.
//!
//! A command may run for longer than `cluster-node-timeout` or `group-timeout`, and the node sends nothing meanwhile.
//! So it leaves a [`SignOfLife`] here, and reports regularly that it is running. If the reports stop, a thread sends
//! that message on the node's links. It does so for a limited time, after which the other servers should replace this
//! one. It sends nothing during DEBUG SLEEP, or while the process is stopped.
//!
//! The links that this node has opened matter most. A peer that misses an answer replaces its own link, and a busy
//! node cannot accept the new one.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use squall_clock::Nanos;
use squall_net::{Host, RawWriter, Stream};
use squall_node::{Audience, DiskOwner, LinkId, Node, SignOfLife};

use crate::driver::Driver;

/// How often the reports are checked within the peers' timeout. From the second check that finds none, each sends
/// the message. The node can then report less often than it is checked, which matters because each report wakes an idle one.
const CHECKS_PER_TIMEOUT: u64 = 8;
/// The longest pause between two checks. The timeout can be lowered while the node runs, and a long command may follow
/// at once.
const CHECK_INTERVAL_MAX: Nanos = Nanos::from_millis(250);

/// A watchdog for each audience, since a member of a group in a cluster has both, with different timeouts.
#[derive(Default)]
pub(crate) struct Watchdogs {
    cluster: Watchdog,
    group: Watchdog,
    /// Whether one of them has spoken for the node since its last turn began.
    has_spoken: Arc<AtomicBool>,
}

#[derive(Default)]
struct Watchdog {
    is_running: Cell<bool>,
    shared: Arc<Mutex<Shared>>,
}

/// What the node's thread and a watchdog's thread share.
#[derive(Default)]
struct Shared {
    sign: SignOfLife,
    checks_since_report: u64,
    links: Vec<Weak<SharedWriter>>,
}

/// The writing side of a link that the node and a watchdog share.
pub(crate) struct SharedWriter(Mutex<WriterGuard>);

/// Exclusive access to the link.
pub(crate) struct WriterGuard {
    writer: Box<dyn RawWriter>,
    /// The node has written a part of a message, or the login on this link is not done.
    pub is_mid_message: bool,
}

impl SharedWriter {
    pub fn lock(&self) -> MutexGuard<'_, WriterGuard> {
        lock(&self.0)
    }

    fn write_message(&self, message: &[u8]) {
        // A heartbeat in the middle of one of the node's messages would corrupt both. The lock is held while
        // the node writes.
        if let Ok(guard) = self.0.try_lock()
            && !guard.is_mid_message
        {
            guard.writer.try_write(message);
        }
    }
}

impl Watchdogs {
    /// Lets a watchdog write to a new link, if its peer waits for signs of life.
    pub fn share_writer(&self, link: LinkId, stream: &impl Stream) -> Option<Arc<SharedWriter>> {
        let watchdog = match link {
            LinkId::Bus(_) => &self.cluster,
            LinkId::Member(_) => &self.group,
            _ => return None,
        };
        if !watchdog.is_running.get() {
            return None;
        }
        let guard = WriterGuard { writer: stream.raw_writer()?, is_mid_message: true };
        let shared_writer = Arc::new(SharedWriter(Mutex::new(guard)));
        let links = &mut lock(&watchdog.shared).links;
        links.retain(|link| link.strong_count() > 0);
        links.push(Arc::downgrade(&shared_writer));
        Some(shared_writer)
    }

    /// Whether a watchdog has spoken for the node since the last call.
    #[inline(always)]
    pub fn take_has_spoken(&self) -> bool {
        // Every turn asks, and a load is much cheaper than a swap.
        let is_watched = self.cluster.is_running.get() || self.group.is_running.get();
        is_watched
            && self.has_spoken.load(Ordering::Relaxed)
            && self.has_spoken.swap(false, Ordering::Relaxed)
    }

    /// Renews a message after an operation on the file that holds the node's role. Otherwise a node that becomes busy
    /// just after its election would go on announcing its former role, which the peers ignore.
    pub fn disk_done(&self, owner: DiskOwner, node: &Node) {
        let audience = match owner {
            DiskOwner::NodesConf => Audience::Cluster,
            DiskOwner::GroupConf => Audience::Group,
            _ => return,
        };
        if self.of(audience).is_running.get() {
            self.report_alive(audience, node);
        }
    }

    /// Reports that the node is running. Returns the time until the next report.
    fn report_alive(&self, audience: Audience, node: &Node) -> Nanos {
        let mut shared = lock(&self.of(audience).shared);
        match node.sign_of_life(audience) {
            Some(sign) => shared.sign = sign,
            // The node has left its group.
            None => shared.sign.message = None,
        }
        shared.checks_since_report = 0;
        Nanos(shared.check_interval().0 / 2 * 3)
    }

    fn of(&self, audience: Audience) -> &Watchdog {
        match audience {
            Audience::Cluster => &self.cluster,
            Audience::Group => &self.group,
        }
    }
}

impl Shared {
    fn check_interval(&self) -> Nanos {
        Nanos(self.sign.timeout.0 / CHECKS_PER_TIMEOUT).clamp(Nanos::from_millis(1), CHECK_INTERVAL_MAX)
    }

    /// Sends the message if the node has not reported since the last check but one. Returns the time until the next check.
    fn check(&mut self, has_spoken: &AtomicBool) -> Nanos {
        let interval = self.check_interval();
        let silence = Nanos(interval.0.saturating_mul(self.checks_since_report));
        self.checks_since_report += 1;
        // Beyond the limit the node may hang for good, and further messages would prevent its failover.
        let is_busy = silence > interval && silence <= self.sign.busy_time_max;
        if is_busy && let Some(message) = &self.sign.message {
            has_spoken.store(true, Ordering::Relaxed);
            self.links.iter().filter_map(Weak::upgrade).for_each(|link| link.write_message(message));
        }
        interval
    }
}

/// Starts the watchdogs that this node needs and lacks. They run for as long as the server does.
pub(crate) fn start<H: Host>(driver: &Rc<Driver<H>>) {
    let watchdogs = &driver.watchdogs;
    for audience in [Audience::Cluster, Audience::Group] {
        if watchdogs.of(audience).is_running.get() || driver.node().sign_of_life(audience).is_none() {
            continue;
        }
        watchdogs.report_alive(audience, &driver.node());
        let shared = Arc::downgrade(&watchdogs.of(audience).shared);
        let has_spoken = Arc::clone(&watchdogs.has_spoken);
        let check = move || shared.upgrade().map(|shared| lock(&shared).check(&has_spoken));
        if driver.host.spawn_watchdog(check) {
            watchdogs.of(audience).is_running.set(true);
            driver.host.spawn(report_alive_periodically(driver.clone(), audience));
        }
    }
}

async fn report_alive_periodically<H: Host>(driver: Rc<Driver<H>>, audience: Audience) {
    loop {
        let pause = driver.inspect(|node| driver.watchdogs.report_alive(audience, node));
        driver.host.sleep_until(driver.host.now().mono + pause).await;
    }
}

/// A panic cannot leave the guarded values half changed.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
