//! Says in each generated scenario what its servers keep on their disks, or leaves that to their defaults.
//!
//! The generators name only the persistence that their servers have: no `appendonly` means no log, and no `save` means
//! no save points. A server would take that silence for a wish to keep everything. A group is the exception: it cannot be
//! founded without a log, and syncs each write unless its generator says otherwise.

use squall_scenario_format::file::{Scenario, Setting};
use squall_sim::random::{chance, seeded_rng};

/// Of the seeds whose servers have the log that is their default, this share does not name it.
const SHARE_OF_DEFAULTS: f64 = 0.75;

/// The seed's expectations stay as they are, so the defaults have to keep what the named settings promise.
pub(super) fn name_or_leave_to_defaults(seed: u64, scenario: &mut Scenario) {
    let is_group = scenario.has_any_group();
    let usual_sync = Setting::Text(if is_group { "always" } else { "everysec" }.to_owned());
    let mut of_nodes = scenario.nodes.iter().flat_map(|node| node.get_ref().config.keys());
    let has_save_points =
        (scenario.nodes.iter().map(|node| &node.get_ref().config).chain([&scenario.server]))
            .any(|config| config.get("save").is_some_and(|points| *points != Setting::Text(String::new())));
    let server = &mut scenario.server;
    if is_group {
        server.entry("appendonly".to_owned()).or_insert(Setting::Flag(true));
        server.entry("appendfsync".to_owned()).or_insert(usual_sync.clone());
    }
    let has_default_log = matches!(server.get("appendonly"), Some(it) if it.config_lines("") == [" yes"])
        && server.get("appendfsync").is_none_or(|sync| *sync == usual_sync)
        && !server.contains_key("save")
        && !of_nodes.any(|name| name == "save" || name.starts_with("append"));
    if has_default_log && chance(&mut seeded_rng(seed, "swarm default persistence", 0), SHARE_OF_DEFAULTS) {
        server.remove("appendonly");
        server.remove("appendfsync");
        return;
    }
    if has_save_points && scenario.sites.is_empty() {
        server.entry("appendonly".to_owned()).or_insert(Setting::Flag(false));
    }
    server.entry("save".to_owned()).or_insert(Setting::Text(String::new()));
}
