//! A story as it is being drawn: its installation, its orders, who leads after them, and what Squall promises.
//!
//! Redis has to get through the same orders, also where it has come to other roles. So a story lets time pass instead of
//! waiting until the nodes agree.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{ConfigFile, Order, ServerFiles};
use squall_sim::Span;
use squall_sim::random::below;

pub(super) const DOWN_AFTER_MS: i64 = 4_000;
pub(super) const SENTINELS: [&str; 3] = ["s1", "s2", "s3"];
/// Sentinels send INFO every ten seconds, so they may take this long to learn of a server or to correct it.
pub(super) const SENTINELS_REACT_MS: u64 = 12_000;
/// A replica connects within a second, and the datasets are small.
pub(super) const SYNC_MS: u64 = 2_500;
/// A quick restart takes at most this long, which no sentinel notices.
const QUICK_DOWNTIME_MS: u64 = 300;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Persistence {
    Nothing,
    Snapshots,
    Log,
}

/// Where the first primary has its dataset from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    Squall,
    SnapshotOfRedis,
    PrimaryOfRedis,
}

pub(super) struct Installation {
    /// The servers, with the first primary first.
    pub(super) names: &'static [&'static str],
    /// The persistence of the first primary, and that of the other servers.
    pub(super) of_primary: Persistence,
    pub(super) of_replicas: Persistence,
    pub(super) has_sentinels: bool,
    pub(super) config_file: ConfigFile,
    pub(super) origin: Origin,
}

impl Installation {
    pub(super) fn persistence_of(&self, node: &str) -> Persistence {
        if node == self.names[0] { self.of_primary } else { self.of_replicas }
    }
}

/// Which writes have to survive, from the weakest promise to the strongest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Promise {
    /// Any write may be missing from the final data.
    NoWrite,
    /// Each write that was followed by some quiet seconds, wherever in the story.
    OldWrites,
    /// Each write that has had the time to reach a replica.
    ReplicatedWrites,
    EveryWrite,
}

pub(super) struct Story<'a> {
    pub(super) rng: ChaCha8Rng,
    pub(super) installation: &'a Installation,
    /// The server that leads when the trouble begins, and the replica that would take over.
    pub(super) primary: &'static str,
    pub(super) standby: &'static str,
    pub(super) has_changed_roles: bool,
    pub(super) promise: Promise,
    /// Whether a server may have a reason to refuse in the end, or the nodes one not to recover.
    pub(super) may_end_in_refusal: bool,
    pub(super) orders: Vec<Order>,
    pub(super) titles: Vec<&'static str>,
    pub(super) waited_ms: u64,
}

impl Story<'_> {
    pub(super) fn new(rng: ChaCha8Rng, installation: &Installation) -> Story<'_> {
        Story {
            rng,
            installation,
            primary: installation.names[0],
            standby: installation.names[1],
            has_changed_roles: false,
            promise: Promise::EveryWrite,
            may_end_in_refusal: false,
            orders: Vec::new(),
            titles: Vec::new(),
            waited_ms: 0,
        }
    }

    pub(super) fn promise_at_most(&mut self, promise: Promise) {
        self.promise = self.promise.min(promise);
    }

    pub(super) fn persistence_of_primary(&self) -> Persistence {
        self.installation.persistence_of(self.primary)
    }

    pub(super) fn replicas(&self) -> Vec<&'static str> {
        self.installation.names.iter().copied().filter(|node| *node != self.primary).collect()
    }

    pub(super) fn swap_roles(&mut self) {
        std::mem::swap(&mut self.primary, &mut self.standby);
        self.has_changed_roles = true;
    }

    pub(super) fn wait(&mut self, millis: u64) {
        self.waited_ms += millis;
        self.orders.push(Order::Wait { lasting: Span::from_millis(millis) });
    }

    pub(super) fn stop(&mut self, node: &str) {
        self.orders.push(Order::Stop { node: node.to_owned(), failover: false });
    }

    pub(super) fn start(&mut self, node: &str) {
        self.orders.push(Order::Start { node: node.to_owned(), empty: false, config: None });
    }

    pub(super) fn start_empty(&mut self, node: &str) {
        self.orders.push(Order::Start { node: node.to_owned(), empty: true, config: None });
    }

    /// The second server fails, because it asks for the same port.
    pub(super) fn start_second_server(&mut self, node: &str) {
        self.orders.push(Order::StrayStart { node: node.to_owned(), config: BTreeMap::new(), lasting: None });
    }

    /// Kills a process, which starts again by itself. The next orders find it down.
    pub(super) fn kill(&mut self, node: &str, downtime_ms: u64) {
        let lasting = Span::from_millis(downtime_ms);
        self.orders.push(Order::Interrupt {
            node: node.to_owned(),
            after: Span::default(),
            lasting,
            power_loss: false,
        });
        self.wait(1);
    }

    pub(super) fn draw_quick_downtime_ms(&mut self) -> u64 {
        10 + below(&mut self.rng, QUICK_DOWNTIME_MS - 10)
    }

    /// Waits until a quick restart is over.
    pub(super) fn await_quick_restart(&mut self) {
        self.wait(QUICK_DOWNTIME_MS + 100);
    }

    pub(super) fn remove(&mut self, node: &str, files: ServerFiles) {
        self.orders.push(Order::RemoveFiles { node: node.to_owned(), files });
    }

    pub(super) fn promote(&mut self, node: &str) {
        self.orders.push(Order::Promote { node: node.to_owned() });
    }

    pub(super) fn follow_primary(&mut self, node: &str) {
        self.orders.push(Order::Replicate { node: node.to_owned(), of: self.primary.to_owned() });
    }

    /// Writes a node's present role into its configuration file.
    pub(super) fn configure_role(&mut self, node: &str) {
        let of = (node != self.primary).then(|| self.primary.to_owned());
        self.orders.push(Order::EditReplicaof { node: node.to_owned(), of });
    }

    pub(super) fn send_once(&mut self, node: &str, words: &[&str]) {
        let words = words.iter().map(|word| (*word).to_owned()).collect();
        self.orders.push(Order::SendOnce { node: node.to_owned(), words });
    }
}
