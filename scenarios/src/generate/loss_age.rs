//! Bounds the age of lost writes in a generated scenario by what its persistence promises.
//!
//! Asynchronous replication may lose the last writes before a fault, so most scenarios cannot expect that none is lost. But
//! a write that has had seconds to reach the disks and the replicas has to survive.

use squall_runner::measures::subject::Subject;
use squall_scenario_format::file::{Bound, Expectation, Order, Scenario};
use squall_sim::{DiskFault, Fault};

use super::swarm::{at_most, unspanned};

/// The age of the oldest write that may be lost with a sync or a snapshot each second. A write that just misses one
/// waits a second for the next, which gets another second to finish. The third second is for replicas that lag.
pub(super) const EVERY_SECOND_MS: u64 = 3_000;
/// The same where a running replica has the write, so that only its lag counts.
pub(super) const REPLICATED_MS: u64 = 1_000;

pub(super) fn oldest_lost_write(at_most_ms: u64) -> Expectation {
    at_most("oldest-lost-write", Bound::Text(format!("{at_most_ms}ms")))
}

/// Adds the bound, if the set-up promises one.
pub(crate) fn bounded(mut scenario: Scenario) -> Scenario {
    let has_bound = scenario.expects("oldest-lost-write");
    if !has_bound && Subject::KEPT_WRITES.is_in(&scenario) && keeps_old_writes(&scenario) {
        scenario.expectations.push(unspanned(oldest_lost_write(EVERY_SECOND_MS)));
    }
    scenario
}

fn keeps_old_writes(scenario: &Scenario) -> bool {
    let is = |name: &str, wanted: &str| {
        scenario
            .server
            .get(name)
            .is_some_and(|value| value.config_lines(name) == [format!("{name} {wanted}")])
    };
    let faults = || scenario.all_faults();
    let loses_power = faults().any(|fault| matches!(fault, Fault::PowerLoss { .. }));
    // The simulated kernel writes nothing back by itself, so a power loss can take all of a log that is never synced.
    let is_logged = is("appendonly", "yes") && !(is("appendfsync", "no") && loses_power);
    let is_saved = !is("appendonly", "yes") && is("save", "1 1");
    let destroys_files = |fault: &Fault| match fault {
        Fault::PowerLoss { empty_disk, .. } => *empty_disk,
        Fault::FlipBit { .. } => true,
        Fault::Disk { state, .. } => {
            // A disk that is slow, full or failing keeps what it has synced. One that lies, rots, tears or shortens
            // writes may not. A stalled disk damages nothing, but it can hold up the sync of earlier writes for any
            // time.
            let DiskFault { latency, capacity, read_only, fails, .. } = state.clone();
            *state != DiskFault { latency, capacity, read_only, fails, ..DiskFault::default() }
        }
        _ => false,
    };
    // An operator who chooses another primary may choose one that has long been cut off, and lacks old writes.
    let first = &scenario.first_primary().name;
    let chooses_primary = scenario.operator.iter().any(|step| match &step.get_ref().order {
        Order::Promote { node } => node != first,
        Order::Replicate { node, .. } => node == first,
        _ => false,
    });
    // With `maxmemory` a key of any age may be evicted, which looks like the loss of all its writes.
    (is_logged || is_saved)
        && !scenario.server.contains_key("maxmemory")
        && !faults().any(destroys_files)
        && !chooses_primary
}
