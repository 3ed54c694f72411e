//! Keeps a busy node alive in its cluster. A command may run longer than `cluster-node-timeout`, and the node then
//! answers no pings. The node leaves its last heartbeat message here, and reports regularly that it is running. If the
//! reports stop, a thread sends the message on the links that other nodes have opened. It does so for a limited time,
//! after which the other nodes should replace this one. It does not run during DEBUG SLEEP, or while the process is
//! stopped.

use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use bytes::Bytes;
use squall_clock::Nanos;
use squall_net::{Host, RawWriter};
use squall_node::Node;

use crate::driver::Driver;

/// How often the reports are checked, and a heartbeat is sent while they are missing: this part of the node timeout.
const CHECKS_PER_NODE_TIMEOUT: u64 = 8;
/// The longest pause between two checks. The timeout can be lowered while the node runs, and a long command may follow
/// at once.
const CHECK_INTERVAL_MAX: Nanos = Nanos::from_millis(250);
/// For how many node timeouts the watchdog replaces the node.
const NODE_TIMEOUTS_MAX: u64 = 4;

#[derive(Default)]
pub(crate) struct BusWatchdog(Arc<Shared>);

#[derive(Default)]
struct Shared {
    /// Counts the node's reports.
    turns: AtomicU64,
    heartbeat: Mutex<Heartbeat>,
}

#[derive(Default)]
struct Heartbeat {
    message: Bytes,
    check_interval: Nanos,
    /// How many heartbeats the watchdog may send before the node reports again.
    checks_max: u64,
    links: Vec<Weak<SharedWriter>>,
}

/// The writing side of a link that the node and the watchdog share.
pub(crate) struct SharedWriter(Mutex<WriterGuard>);

/// Exclusive access to the link.
pub(crate) struct WriterGuard {
    writer: Box<dyn RawWriter>,
    /// The node has written a part of a message.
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

impl BusWatchdog {
    /// Adds a link on which another node waits for a heartbeat.
    pub fn share_writer(&self, writer: Box<dyn RawWriter>) -> Arc<SharedWriter> {
        let shared_writer = Arc::new(SharedWriter(Mutex::new(WriterGuard { writer, is_mid_message: false })));
        let links = &mut lock(&self.0.heartbeat).links;
        links.retain(|link| link.strong_count() > 0);
        links.push(Arc::downgrade(&shared_writer));
        shared_writer
    }

    /// Reports that the node is running. Returns when the next report is due.
    fn report_alive(&self, node: &Node) -> Nanos {
        let timeout = Nanos::from_millis(node.config().cluster_node_timeout_ms);
        let interval =
            Nanos(timeout.0 / CHECKS_PER_NODE_TIMEOUT).clamp(Nanos::from_millis(1), CHECK_INTERVAL_MAX);
        let mut heartbeat = lock(&self.0.heartbeat);
        heartbeat.message = node.heartbeat_message().unwrap_or_default();
        heartbeat.check_interval = interval;
        heartbeat.checks_max = timeout.0.saturating_mul(NODE_TIMEOUTS_MAX) / interval.0;
        self.0.turns.fetch_add(1, Ordering::Relaxed);
        Nanos(interval.0 / 2)
    }
}

/// Reports for as long as the server runs.
pub(crate) fn start<H: Host>(driver: &Rc<Driver<H>>) {
    let pause = driver
        .inspect(|node| node.config().has_cluster_bus().then(|| driver.bus_watchdog.report_alive(node)));
    if let Some(pause) = pause
        && driver.host.spawn_watchdog(watch_thread(Arc::downgrade(&driver.bus_watchdog.0)))
    {
        driver.host.spawn(report_alive_periodically(driver.clone(), pause));
    }
}

async fn report_alive_periodically<H: Host>(driver: Rc<Driver<H>>, mut pause: Nanos) {
    loop {
        driver.host.sleep_until(driver.host.now().mono + pause).await;
        pause = driver.inspect(|node| driver.bus_watchdog.report_alive(node));
    }
}

fn watch_thread(shared: Weak<Shared>) -> impl FnMut() -> Option<Nanos> + Send + 'static {
    let (mut last_turns, mut silent_checks) = (0, 0);
    move || {
        let shared = shared.upgrade()?;
        let turns = shared.turns.load(Ordering::Relaxed);
        silent_checks = if turns == last_turns { silent_checks + 1 } else { 0 };
        last_turns = turns;
        let heartbeat = lock(&shared.heartbeat);
        // At zero the node is running and answers for itself. Beyond the limit it may hang for good, and
        // further heartbeats would prevent its failover.
        if (1..=heartbeat.checks_max).contains(&silent_checks) && !heartbeat.message.is_empty() {
            let links = heartbeat.links.iter().filter_map(Weak::upgrade);
            links.for_each(|link| link.write_message(&heartbeat.message));
        }
        Some(heartbeat.check_interval)
    }
}

/// A panic cannot leave the guarded values half changed.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
