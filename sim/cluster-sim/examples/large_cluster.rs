//! Lets empty nodes in three zones form a cluster, lose a zone, and get it back: `cargo run --release -p
//! squall-cluster-sim --example large_cluster -- 300`. The CPU time is that of all nodes and their simulated world.

use rustix::time::{ClockId, clock_gettime};
use squall_cluster::Options;
use squall_cluster_sim::World;
use squall_cluster_sim::gossip_cost::measure_gossip_cost;

const NODE_TIMEOUT_MS: u64 = 15_000;
const LIMIT_MS: u64 = 1_800_000;
const REST_SECONDS: u64 = 20;

fn main() {
    let nodes = std::env::args().nth(1).and_then(|word| word.parse().ok()).unwrap_or(300);
    let mut world = World::with_seeds(1, nodes, Options { formats_nodes_conf: false, ..Options::default() });
    println!("{:<28} {:>12} {:>8} {:>12}", format!("{nodes} nodes"), "simulated s", "CPU s", "messages");
    phase(&mut world, "form", |world| _ = world.run_until("it is formed", LIMIT_MS, World::is_settled));
    world.run_ms(NODE_TIMEOUT_MS);
    let cpu_us = phase(&mut world, "rest", |world| {
        let cost = measure_gossip_cost(world, REST_SECONDS);
        println!("a node at rest sends {:.0} bytes in {:.1} messages per second", cost.bytes, cost.messages);
    });
    println!("a node at rest takes {} us of CPU per second", cpu_us / (nodes as u64 * REST_SECONDS));
    let shards = world.primaries_by_zone().iter().sum();
    let zone: Vec<usize> = world.machines_in_zone(0).collect();
    phase(&mut world, "lose a zone, serve again", |world| {
        zone.iter().for_each(|machine| world.power_off(*machine));
        world.run_until("all slots are served", LIMIT_MS, |world| world.serves_with(shards));
    });
    phase(&mut world, "get it back, settle", |world| {
        zone.iter().for_each(|machine| world.start(*machine));
        world.run_until("it is settled", LIMIT_MS, World::is_settled);
    });
    world.check_invariants();
}

/// Returns the microseconds of CPU time.
fn phase(world: &mut World, name: &str, run: impl FnOnce(&mut World)) -> u64 {
    let cpu_us = || {
        let time = clock_gettime(ClockId::ProcessCPUTime);
        time.tv_sec as u64 * 1_000_000 + time.tv_nsec as u64 / 1_000
    };
    let (began, before, sent) = (world.now, cpu_us(), world.messages_sent);
    run(world);
    let used = cpu_us() - before;
    println!(
        "{name:<28} {:>12.1} {:>8.1} {:>12}",
        (world.now - began) as f64 / 1e9,
        used as f64 / 1e6,
        world.messages_sent - sent
    );
    println!("    primaries in the zones: {:?}", world.primaries_by_zone());
    used
}
