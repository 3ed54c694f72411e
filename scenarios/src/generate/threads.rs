//! Gives some seeds of every swarm several threads, and lets every request that can do so run in a round.

use squall_scenario_format::file::{Scenario, Setting};
use squall_sim::random::{below, chance, seeded_rng};

use super::swarm::family_of;

const THREADS: &str = "threads";
const HEAVY_FROM: &str = "heavy-request-min-us";

pub(crate) fn add(seed: u64, scenario: &mut Scenario) {
    // Shards in a cluster refuse threads. Sites run no rounds, and their swarm draws threads by itself.
    if scenario.has_shards() || !scenario.sites.is_empty() {
        return;
    }
    let rng = &mut seeded_rng(family_of(seed), "threads", 0);
    let server = &mut scenario.server;
    if !server.contains_key("io-threads") {
        if !chance(rng, 0.25) {
            return;
        }
        server.insert(THREADS.to_owned(), Setting::Number(2 + below(rng, 3) as i64));
    }
    server.insert(HEAVY_FROM.to_owned(), Setting::Number(0));
}

/// Takes these settings out again, for real servers, which may not know them.
pub(crate) fn remove(scenario: &mut Scenario) {
    scenario.server.remove(THREADS);
    scenario.server.remove(HEAVY_FROM);
}
