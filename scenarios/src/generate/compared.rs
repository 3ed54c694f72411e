//! Has Redis judge the seeds of a swarm: none may end worse than it does with Redis.

use squall_scenario_format::file::Scenario;

/// The name under which `.ci/peers` installs the release that Squall is held against.
pub(super) const REDIS: &str = "redis-server-8.10";

/// Adds the comparison to all that the scenario already demands. Its nodes still have to recover by themselves, whatever
/// Redis does.
pub(crate) fn compared(mut scenario: Scenario) -> Scenario {
    scenario.never_worse_than = Some(REDIS.to_owned());
    scenario.recovery.unconditional = true;
    scenario
}
