//! The configuration file on the disk of a node, if the scenario has `config_file`, and that of a sentinel.

use squall_driver::{CONFIG_READER, Config};
use squall_scenario_format::file::{NodeSpec, Scenario};
use squall_sim::SimHost;

/// The file lies beside the node's data.
pub(crate) const CONFIG_PATH: &str = "squall.conf";

/// The same for a real server.
pub(crate) const REAL_CONFIG_PATH: &str = "server.conf";
pub(crate) const SENTINEL_CONFIG_PATH: &str = "sentinel.conf";

/// The node as its machine is set up, and the lines that the order `restart` has added to make `spec` of it.
pub(crate) fn first_spec_and_overrides<'a>(
    scenario: &'a Scenario,
    spec: &'a NodeSpec,
) -> (&'a NodeSpec, Vec<String>) {
    let mut nodes = scenario.nodes.iter().map(toml::Spanned::get_ref);
    let first = nodes.find(|node| node.name == spec.name).unwrap_or(spec);
    let added = spec.config.iter().filter(|(name, value)| first.config.get(*name) != Some(*value));
    let lines = added.flat_map(|(name, value)| value.config_lines(name));
    (first, lines.map(|line| line.replace("{node}", &spec.name)).collect())
}

/// A configuration with `line` in place of its `replicaof`.
pub(crate) fn with_replicaof(text: &str, line: Option<String>) -> String {
    let names_primary = |line: &&str| matches!(line.split(' ').next(), Some("replicaof" | "slaveof"));
    let kept = text.lines().filter(|line| !names_primary(line)).map(str::to_owned);
    kept.chain(line).map(|line| line + "\n").collect()
}

/// Where each process of a node gets its configuration.
pub(crate) struct ConfigOnDisk {
    /// The file with which the machine is set up.
    first_text: String,
    /// These lines override the file, as options on the command line do.
    overrides: String,
}

impl ConfigOnDisk {
    /// `spec` may have settings that the order `restart` has added to those of the scenario.
    pub(crate) fn new(scenario: &Scenario, spec: &NodeSpec) -> ConfigOnDisk {
        let (first, lines) = first_spec_and_overrides(scenario, spec);
        // A simulated machine has no Unix sockets.
        let overrides = format!("\n{}\nunixsocket \"\"\n", lines.join("\n"));
        ConfigOnDisk { first_text: scenario.config_text(first), overrides }
    }

    /// Reads the file for a process that starts. A new disk first gets the file with which the machine was set up.
    pub(crate) fn read(&self, host: &SimHost) -> Result<Config, String> {
        let world = host.world();
        let mut text = world.read_file(host.machine(), CONFIG_PATH).unwrap_or_else(|| {
            world.install_file(host.machine(), CONFIG_PATH, self.first_text.as_bytes());
            self.first_text.clone().into_bytes()
        });
        text.extend_from_slice(self.overrides.as_bytes());
        let mut config = CONFIG_READER.text(CONFIG_PATH, &text).map_err(|error| error.to_string())?;
        CONFIG_PATH.clone_into(&mut config.config_file);
        Ok(config)
    }
}
