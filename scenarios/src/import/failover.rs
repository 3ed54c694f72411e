//! Gives a stack's only Redis a replica, and lets its host name follow the primary. Compose files describe development,
//! while production usually has a managed service that fails over, and that is what programs are least tested for.

use squall_scenario_format::file::{NodeSpec, Setting};
use squall_scenario_format::programs::{ENDPOINT_NAMES, EndpointSpec};
use toml::Spanned;

use super::Stack;

/// Returns the name of the server, if the stack has exactly one, and programs that could use it.
pub(super) fn single_server(stack: &Stack) -> Option<String> {
    let scenario = &stack.scenario;
    let [node] = &scenario.nodes[..] else { return None };
    let is_alone = scenario.sentinels.is_empty() && scenario.cluster.is_none();
    (is_alone && !scenario.programs.is_empty()).then(|| node.get_ref().name.clone())
}

/// Replaces the server by a primary and a replica with its settings. Its name goes to the endpoint.
pub(super) fn add_replica(stack: &mut Stack) {
    let scenario = &mut stack.scenario;
    let machines = scenario.machine_names();
    let speaks_only_tls = scenario.prefers_tls(&scenario.first_primary().name);
    let mut server = scenario.nodes.remove(0).into_inner();
    let host = server.name.clone();
    let mut names = (1..).map(|number| format!("{host}-{number}")).filter(|name| !machines.contains(name));
    let [primary, replica] = [(); 2].map(|()| names.next().expect("some number is free"));

    scenario.server = std::mem::take(&mut server.config);
    if speaks_only_tls {
        scenario.server.insert("tls-replication".to_owned(), Setting::Flag(true));
    }
    for (name, replica_of) in [(primary.clone(), None), (replica.clone(), Some(primary.clone()))] {
        scenario.nodes.push(Spanned::new(0..0, NodeSpec { name, replica_of, ..server.clone() }));
    }
    scenario.endpoint = Some(EndpointSpec::default());
    scenario.hosts.insert(host.clone(), ENDPOINT_NAMES[0].to_owned());
    stack.note(
        &host,
        format!(
            "added a replica and an [endpoint], so that hunts play failovers: the name `{host}` follows the primary of \
             {primary} and {replica}. To keep the single server, run `squall new` with --single-server"
        ),
    );
}
