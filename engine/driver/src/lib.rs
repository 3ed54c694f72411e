//! The driver of a [`Node`](squall_node::Node). It moves bytes between the node and a [`Host`](squall_net::Host)'s
//! network, disk and clocks, and decides nothing. The same driver runs on real sockets (the `squall-server` binary) and
//! in the simulator.
//!
//! Everything runs on one thread, unless `threads` asks for more: [`workers`] then serve the clients' connections,
//! and this thread executes their requests. Each other connection is a task that reads, calls the node and writes
//! ([`connection`]). Other tasks accept connections ([`listeners`]), run disk operations ([`disk_queues`]) and call the
//! node at its deadlines ([`timer`]), and these get a fair [`share`]. [`driver`] holds what the tasks share and performs the node's effects. [`tls`]
//! translates the configuration for the host. [`watchdog`] answers for a busy node from a thread of its own.
//! [`sentinel`] drives a Sentinel instead of a node, and [`shards`] starts several nodes as one server.
//! [`modes`] says which parameters each way of running the program applies, and [`users`] checks the users of all of them.
#![forbid(unsafe_code)]

mod connection;
mod disk_queues;
mod driver;
mod listeners;
mod modes;
mod notify;
pub mod sentinel;
mod shards;
mod share;
mod socket;
mod timer;
mod tls;
mod users;
mod watchdog;
mod workers;

use std::rc::Rc;

use squall_clock::{Nanos, Now};
use squall_net::Host;
pub use squall_node::{
    CONFIG_READER, Cause, Config, Defrag, DefragProgress, Fact, LOST_VALUES_FILE, LogLevel, MemoryUsage,
    Node, Observed, Probe, Probes, ProcessInfo, ReplicationStatus,
};
pub use squall_node::{check, work};

use driver::Driver;
pub use modes::Mode;
pub use shards::{Launcher, check_layout, start_shards};
pub use tls::tls_settings;
pub use users::{UserLine, check_requirepass, lines_of_acl_file};

/// What a server is started with.
pub struct ServerOptions {
    pub config: Config,
    pub environment: ProcessInfo,
    /// Receives each line of the log, in order.
    pub log: Box<dyn Fn(LogLine<'_>)>,
}

/// One line of the log. The receiver formats it.
#[derive(Clone, Copy, Debug)]
pub struct LogLine<'a> {
    pub at: Now,
    /// `M` for a primary, `S` for a replica.
    pub role: char,
    pub level: LogLevel,
    pub message: &'a str,
}

/// A running server. A clone is another handle to the same server, which goes on when all handles are dropped.
pub struct RunningServer<H: Host> {
    driver: Rc<Driver<H>>,
}

/// Starts a server on `host`. It listens and loads its dataset as soon as the host polls its tasks. It ignores
/// `shards` and `threads auto`, which need [`start_shards`].
pub fn start<H: Host>(host: H, options: ServerOptions) -> RunningServer<H> {
    Launcher::default().start(host, options)
}

impl<H: Host> RunningServer<H> {
    /// Waits until clients can connect. False if the server has ended before.
    pub async fn listening(&self) -> bool {
        self.driver.listening().await
    }

    /// Waits for the exit, and returns the exit status. Nothing is served afterwards.
    pub async fn exited(&self) -> i32 {
        self.driver.exited().await
    }

    /// Asks for an orderly shutdown, as SIGTERM does. During a pause the request waits.
    pub async fn terminate(&self) {
        self.driver.turn_after_pause(|node, now| node.terminate(now)).await;
    }

    /// The same, as SIGINT does.
    pub async fn interrupt(&self) {
        self.driver.turn_after_pause(|node, now| node.interrupt(now)).await;
    }

    /// Updates what INFO shows about the process.
    pub fn set_environment(&self, environment: ProcessInfo) {
        self.driver.turn(|node, _| node.set_environment(environment));
    }

    /// Sets the function with which `CONFIG SET maxmemory` learns the present memory limit of the process.
    pub fn read_memory_limit_with(&self, read: fn() -> Option<u64>) {
        self.driver.continue_turn().0.read_memory_limit_with(read);
    }

    /// Continues a pass of defragmentation while its slice lasts. True at the end of the pass.
    pub fn defragment(&self, defrag: &mut Defrag) -> bool {
        self.driver.continue_turn().0.defragment(defrag)
    }

    /// Updates what INFO shows about defragmentation, which has run for `elapsed` since the last report.
    pub fn report_defrag(&self, progress: DefragProgress, elapsed: Nanos) {
        self.driver.continue_turn().0.report_defrag(progress, elapsed);
    }

    /// Updates the second up to which `--backup --follow` has shipped the log, from which INFO computes the lag.
    pub fn report_followed_until(&self, unix_seconds: Option<u64>) {
        self.driver.continue_turn().0.report_followed_until(unix_seconds);
    }

    /// For a simulated host: draws the threads and the order in which the requests of each round run, and panics if the
    /// result differs from that of running them one by one.
    pub fn simulate_rounds(&self) {
        self.driver.lender.is_simulated.set(true);
        self.driver.continue_turn().0.compare_rounds();
    }

    /// Reads the node between two turns.
    pub fn inspect<R>(&self, look: impl FnOnce(&Node) -> R) -> R {
        self.driver.inspect(look)
    }

    /// Shows the node and its new facts to `observer` at the end of every turn from now on. Only the first observer is kept.
    pub fn observe(&self, observer: impl Fn(&Node, Vec<Fact>, Now) + 'static) {
        self.driver.observer.get_or_init(|| Box::new(observer));
    }
}

impl<H: Host> Clone for RunningServer<H> {
    fn clone(&self) -> RunningServer<H> {
        RunningServer { driver: self.driver.clone() }
    }
}
