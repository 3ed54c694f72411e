//! The settings of a scenario that its simulated servers accept, but ignore. A real server may well obey them, so a result
//! must not suggest that they make no difference.

use std::collections::BTreeSet;

use squall_runner::rules::why_without_effect;
use squall_scenario_format::file::Scenario;

/// A row `not tested` for each such setting.
pub fn ignored_settings(scenario: &Scenario) -> BTreeSet<String> {
    let real_servers = scenario.real_servers();
    let nodes = scenario.nodes.iter().map(toml::Spanned::get_ref);
    let simulated = nodes.filter(|node| real_servers.iter().all(|(name, _)| *name != node.name));
    let names: BTreeSet<&String> =
        simulated.flat_map(|node| scenario.server.keys().chain(node.config.keys())).collect();
    let row = |name: &String| {
        let reason = why_without_effect(name)?;
        Some(format!("{name}: it has no effect in Squall, where {reason}; --server plays a real server"))
    };
    names.into_iter().filter_map(row).collect()
}
