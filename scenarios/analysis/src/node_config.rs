//! The configuration of a scenario's node as the server understands it. The format knows only its text.

use squall_commands::{CONFIG_READER, Config};
use squall_scenario_format::file::{NodeSpec, Scenario};

/// Returns the configuration of a simulated server. Nothing else runs on its machine, so it needs no Unix socket.
pub fn parsed_config(scenario: &Scenario, node: &NodeSpec) -> Config {
    // In a scenario, `replica_of` gives the role of every start, and existing files rely on that. The
    // scenario's own `remember-role` comes later, and overrides this line.
    let mut text = "remember-role no\n".to_owned() + &scenario.config_text(node);
    text.extend(scenario.directive(&node.name, "unixsocket").map(|_| "unixsocket \"\"\n"));
    CONFIG_READER.text(&node.name, text.as_bytes()).expect("the scenario has been checked")
}
