//! What the user's programs find around them, in the simulator and beside real processes: environment variables, an
//! address that follows the primary, and a Sentinel to ask.

pub mod endpoint;
pub mod sentinel;

use std::collections::BTreeMap;

use squall_analysis::node_config::parsed_config;
use squall_net::Address;
use squall_scenario_format::file::Scenario;
use squall_scenario_format::programs::ProgramSpec;
use squall_scenario_format::sentinel_group::DEFAULT_GROUP;
use squall_scenario_format::variables::secrets::url_encoded;
use squall_sim::Testbed;

/// The addresses that the testbed provides in addition to those of the scenario's machines.
#[derive(Clone, Default)]
pub struct Services {
    pub sentinel: Option<Address>,
    /// Those of `[endpoint]`: the primary's, and the replicas'.
    pub endpoint: Option<[Address; 2]>,
}

/// The variables that client libraries and test suites read, one for each node, and those of `spec`.
pub fn environment(
    world: &impl Testbed,
    scenario: &Scenario,
    services: &Services,
    (machine, spec): (&str, &ProgramSpec),
) -> BTreeMap<String, String> {
    let own = [
        ("SQUALL_FAULTS_SECONDS", scenario.fault_phase.duration.0.as_secs().to_string()),
        ("SQUALL_MACHINE", machine.to_owned()),
    ];
    let own = own
        .into_iter()
        .chain(spec.zone.clone().map(|zone| ("SQUALL_ZONE", zone)))
        .map(|(name, value)| (name.to_owned(), value));
    let given = spec.env.iter().map(|(name, value)| (name.clone(), scenario.variables.fill(value)));
    own.chain(addresses_of_servers(world, scenario, services)).chain(given).collect()
}

/// The part of a URL before its host.
pub fn url_login(password: &str) -> String {
    format!("default:{}@", url_encoded(password))
}

/// Returns the password of the first primary's default user, if the scenario has it in clear.
fn password(scenario: &Scenario) -> Option<String> {
    let config = parsed_config(scenario, scenario.first_primary());
    let default = config.users.iter().find(|words| words.first().is_some_and(|name| name == b"default"));
    let of_user = default.and_then(|rules| rules.iter().find_map(|rule| rule.strip_prefix(b">")));
    let password = of_user.map_or(config.requirepass.as_str().into(), String::from_utf8_lossy);
    (!password.is_empty()).then(|| password.into_owned())
}

/// The URL of the default user, with its password.
pub(crate) fn url(scenario: &Scenario, address: &Address, is_tls: bool) -> String {
    let login = password(scenario).as_deref().map(url_login);
    format!("{}://{}{address}", if is_tls { "rediss" } else { "redis" }, login.unwrap_or_default())
}

fn addresses_of_servers(
    world: &impl Testbed,
    scenario: &Scenario,
    services: &Services,
) -> Vec<(String, String)> {
    if scenario.nodes.is_empty() {
        return Vec::new();
    }
    let url = |address| url(scenario, address, scenario.prefers_tls(&scenario.first_primary().name));
    let list =
        |addresses: Vec<Address>| addresses.iter().map(Address::to_string).collect::<Vec<_>>().join(",");
    let nodes = scenario.nodes.iter().map(|node| &node.get_ref().name);
    let all = list(nodes.clone().map(|node| world.address_of(node)).collect());
    let first = world.address_of(&scenario.first_primary().name);
    let primary = services.endpoint.as_ref().map_or(&first, |[primary, _]| primary);
    let mut variables = vec![
        ("REDIS_URL", url(primary)),
        ("REDIS_HOST", primary.host.clone()),
        ("REDIS_PORT", primary.port.to_string()),
        ("REDIS_NODES", all.clone()),
    ];
    variables.extend(services.endpoint.as_ref().map(|[_, readers]| ("REDIS_READER_URL", url(readers))));
    variables.extend(password(scenario).map(|password| ("REDIS_PASSWORD", password)));
    variables.extend(scenario.cluster.map(|_| ("REDIS_CLUSTER_NODES", all)));
    let groups = scenario.sentinels.iter().map(toml::Spanned::get_ref);
    let sentinels =
        groups.clone().flat_map(|group| group.machine_names()).map(|name| world.address_of(&name));
    let sentinels: Vec<Address> = sentinels.chain(services.sentinel.clone()).collect();
    if !sentinels.is_empty() {
        variables.push(("REDIS_SENTINELS", list(sentinels)));
        let name = groups.map(|group| group.group()).next().unwrap_or(DEFAULT_GROUP);
        variables.push(("REDIS_SENTINEL_MASTER", name.to_owned()));
    }
    let of_nodes = nodes.map(|node| {
        let name = node.to_ascii_uppercase().replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
        (format!("SQUALL_NODE_{name}"), world.address_of(node).to_string())
    });
    let variables = variables.into_iter().map(|(name, value)| (name.to_owned(), value));
    variables.chain(of_nodes).collect()
}
