//! Measurements that need many nodes or many seeds: the traffic of gossip, the time to replace a failed primary, and
//! the number of needless failovers.

use rand_core::Rng;
use squall_clock::Nanos;

use crate::world::{MS, World};

/// A cluster with one replica for each primary, and its configuration.
#[derive(Clone, Copy, Debug)]
pub struct ClusterSetup {
    pub nodes: usize,
    pub node_timeout_ms: u64,
    /// Whether a node of a large cluster is monitored by a few nodes only. Otherwise every node pings every other
    /// node, as in Redis.
    pub is_sparse: bool,
    /// `cluster-quick-failover`.
    pub is_quick: bool,
}

/// The traffic of an idle cluster, per node and second.
#[derive(Clone, Copy, Debug)]
pub struct GossipCost {
    pub bytes: f64,
    pub messages: f64,
}

/// How a primary fails.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PrimaryFailure {
    /// The process ends: its connections are reset, and new ones refused.
    ProcessKilled,
    /// The machine loses power: peers get no answer at all.
    PowerLost,
}

/// Longer than any cluster needs to become ok, or to replace a primary.
const TIMEOUT_MS: u64 = 120_000;
/// Node timeouts to wait after the start, until the traffic and suspicions of the start have ended.
const SETTLING_TIMEOUTS: u64 = 3;

impl ClusterSetup {
    /// Starts the cluster and waits until it is idle.
    pub fn start(&self, seed: u64) -> World {
        let mut world = World::empty(seed, self.nodes);
        world.options.node_timeout = Nanos::from_millis(self.node_timeout_ms);
        world.options.quick_failover = self.is_quick;
        world.options.quick_elections = self.is_quick;
        world.options.full_gossip_nodes_max = if self.is_sparse { 0 } else { usize::MAX };
        world.start_from_nodes_conf(self.nodes / 2);
        world.run_until("all find the cluster ok", TIMEOUT_MS, all_ok);
        world.run_ms(self.node_timeout_ms * SETTLING_TIMEOUTS);
        world
    }
}

fn all_ok(world: &World) -> bool {
    world.running().all(squall_cluster::Cluster::is_ok)
}

/// Counts the traffic while nothing happens.
pub fn measure_gossip_cost(world: &mut World, seconds: u64) -> GossipCost {
    let (bytes, messages) = (world.bytes_sent, world.messages_sent);
    world.run_ms(seconds * 1_000);
    let node_seconds = (world.machines.len() as u64 * seconds) as f64;
    GossipCost {
        bytes: (world.bytes_sent - bytes) as f64 / node_seconds,
        messages: (world.messages_sent - messages) as f64 / node_seconds,
    }
}

/// Fails the primary on machine `victim`. Returns the milliseconds until all other nodes know the new owner of its
/// slots; by then the cluster is ok again.
pub fn failover_time_ms(world: &mut World, victim: usize, failure: PrimaryFailure) -> u64 {
    let dead = world.node_id(victim);
    let slot = world.cluster(victim).myself().slots.iter().next().expect("a primary owns slots");
    match failure {
        PrimaryFailure::ProcessKilled => world.kill(victim),
        PrimaryFailure::PowerLost => world.power_off(victim),
    }
    let died = world.now;
    world.run_until("the dead primary is replaced", TIMEOUT_MS, |world| {
        world.running().all(|cluster| cluster.owner(slot).is_some_and(|node| node.id != dead))
    });
    let replaced = (world.now - died) / MS;
    world.run_until("all find the cluster ok again", TIMEOUT_MS, all_ok);
    replaced
}

/// Disturbances that are no failures, so the cluster should tolerate them.
#[derive(Clone, Copy, Debug)]
pub struct TransientFaults {
    /// Messages in a million that must be sent again, which delays all messages behind them.
    pub lost_per_million: u32,
    /// The interval at which some machine is paused, for up to `pause_ms_max`.
    pub pause_every_ms: u64,
    pub pause_ms_max: u64,
    /// The interval at which some process is restarted; it is down for up to `restart_ms_max`. Zero: never.
    pub restart_every_ms: u64,
    pub restart_ms_max: u64,
}

/// Counts the primaries that were replaced although only transient faults occurred.
pub fn count_false_failovers(world: &mut World, faults: TransientFaults, seconds: u64) -> usize {
    let promotions = |world: &World| world.machines.iter().map(|machine| machine.promotions).sum::<usize>();
    let before = promotions(world);
    world.settings.lost_per_million = faults.lost_per_million;
    let end = world.now + seconds * 1_000 * MS;
    let (mut next_pause, mut next_restart) = (world.now, world.now + faults.restart_every_ms * MS);
    let mut away: Option<(u64, usize)> = None;
    while world.now < end {
        if world.now >= next_pause {
            let (machine, ms) = draw(world, faults.pause_ms_max);
            world.pause(machine, ms);
            next_pause += faults.pause_every_ms * MS;
        }
        if faults.restart_every_ms > 0 && world.now >= next_restart && away.is_none() {
            let (machine, ms) = draw(world, faults.restart_ms_max);
            world.kill(machine);
            away = Some((world.now + ms * MS, machine));
            next_restart += faults.restart_every_ms * MS;
        }
        if let Some((_, machine)) = away.take_if(|(until, _)| *until <= world.now) {
            world.start(machine);
        }
        world.run_ms(10);
    }
    promotions(world) - before
}

fn draw(world: &mut World, ms_max: u64) -> (usize, u64) {
    let machine = world.rng.next_u64() % world.machines.len() as u64;
    (machine as usize, world.rng.next_u64() % ms_max.max(1))
}
