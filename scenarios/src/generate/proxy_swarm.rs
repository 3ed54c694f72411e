//! The scenarios of the other swarms, with plain clients at `proxy-port` in place of theirs. All expectations stay, so a
//! group has to be linearizable behind one address, too.

use super::{cluster_group_swarm, cluster_swarm, group_swarm, managed_swarm, sentinel_swarm};
use crate::format::file::Scenario;

/// Generates the scenario of a seed.
pub fn draw(seed: u64) -> Scenario {
    let swarms = [
        group_swarm::draw,
        cluster_swarm::draw,
        cluster_group_swarm::draw,
        managed_swarm::draw,
        sentinel_swarm::draw,
    ];
    let mut scenario = swarms[(seed % swarms.len() as u64) as usize](seed);
    for group in &mut scenario.clients {
        let work = &mut group.get_mut().work;
        (work.proxy, work.replica_reads) = (true, false);
    }
    scenario
}
