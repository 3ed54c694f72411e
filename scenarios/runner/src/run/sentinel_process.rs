//! The processes of `[[sentinel]]` in a simulated world: the production driver of `squall-server --sentinel`.

use std::rc::Rc;

use squall_clock::Nanos;
use squall_driver::sentinel::{
    SentinelOptions, no_scripts, parse_sentinel_file, read_sentinel_file, start_sentinel,
};
use squall_driver::{LogLevel, LogLine};
use squall_net::Address;
use squall_resp::Value;
use squall_scenario_format::file::Scenario;
use squall_scenario_format::sentinel_group::SentinelGroup;
use squall_sim::{Process, Program, SimHost, Testbed, TestbedHost, World};

use crate::nodes::node_client::client;
use crate::nodes::node_state::NodeState;
use crate::run::config_file::SENTINEL_CONFIG_PATH as FILE;
use crate::tls::{ServerHost, TlsPorts};

/// How long a sentinel may take to say what it knows.
const ANSWER_TIMEOUT: Nanos = Nanos::from_secs(1);

/// The program of a sentinel's machine. It reads the file that it has written before, if there is one.
pub(crate) fn sentinel_program(
    scenario: &Scenario,
    group: &SentinelGroup,
    name: &str,
    tls: TlsPorts,
) -> Program {
    let primary = scenario.watched_primary(group);
    let more = scenario.compatible.unwrap_or_default().sentinel_config(group.group())
        + &scenario.sentinel_access_config(group);
    let (group, name) = (group.clone(), name.to_owned());
    let variables = scenario.variables.clone();
    Rc::new(move |host: SimHost| {
        let world = host.world();
        let address = monitored_address(world, &group, &primary);
        let first = variables.fill_config(&group.file_text(world.address_of(&name).port, &address)) + &more;
        Box::pin(run(host, first, tls.clone())) as Process
    })
}

/// The address by which these sentinels know their first primary.
pub(crate) fn monitored_address(world: &World, group: &SentinelGroup, primary: &str) -> Address {
    let host = if group.resolves_names() { primary.to_owned() } else { world.ip_of(primary) };
    Address { host, port: world.address_of(primary).port }
}

async fn run(host: SimHost, first: String, tls: TlsPorts) {
    let (world, name) = (host.world().clone(), host.name());
    let text = match read_sentinel_file(&host, FILE).await {
        Ok(text) => text.unwrap_or_else(|| first.into_bytes()),
        Err(error) => return world.annotate(&name, format_args!("{FILE} cannot be read: {error}")),
    };
    // The operator sends its orders from another machine, and often without a password.
    let options = ["--protected-mode", "no"].map(str::to_owned);
    let (config, sentinel) = match parse_sentinel_file(FILE, &text, &options) {
        Ok(parsed) => parsed,
        Err(error) => return world.annotate(&name, format_args!("{error}")),
    };
    let log = move |line: LogLine<'_>| match line.level {
        LogLevel::Notice | LogLevel::Warning => world.annotate(&name, format_args!("log X {}", line.message)),
        _ => world.trace(&name, format_args!("log X {}", line.message)),
    };
    let options = SentinelOptions {
        config,
        sentinel,
        file: FILE.to_owned(),
        process_id: 1,
        run_script: no_scripts(),
        log: Box::new(log),
    };
    let running =
        start_sentinel(ServerHost::new(&host, &tls), options).expect("the only user is the testbed's");
    running.exited().await;
}

/// Why the sentinels do not agree with the nodes, if they do not: each has to name the primary, and know its replicas
/// and all other sentinels.
pub(crate) async fn sentinel_disagreement<H: TestbedHost>(
    host: &H,
    scenario: &Scenario,
    states: &[(String, NodeState)],
) -> Option<String> {
    let groups = || scenario.sentinels.iter().map(|group| group.get_ref());
    for group in groups() {
        let others = groups().filter(|other| other.group() == group.group() && other.watch == group.watch);
        let count: u32 = others.map(|other| other.count).sum();
        for name in group.machine_names() {
            let mut client = client(host, &name, ANSWER_TIMEOUT);
            let reply = client.call(&[b"INFO", b"sentinel"]).await;
            let Ok(Value::Bulk(text)) = reply else { return Some(format!("{name} does not answer")) };
            let text = String::from_utf8_lossy(&text).into_owned();
            let known = text.lines().find_map(|line| line.strip_prefix("master0:")).unwrap_or_default();
            let field = |wanted: &str| {
                let found = known.split(',').find_map(|field| field.strip_prefix(wanted)?.strip_prefix('='));
                found.unwrap_or_default().to_owned()
            };
            let address = field("address");
            let named = host.world().machine_name_at(address.split(':').next().unwrap_or_default());
            let is_primary =
                states.iter().any(|(node, state)| state.is_primary && Some(node) == named.as_ref());
            // A sentinel looks for replicas only every ten seconds, and a distant or slow one connects after the first look.
            // If the primary failed before the second, the sentinel would have nobody to promote.
            let follows = |state: &NodeState| {
                !state.is_primary && host.world().machine_name_at(&state.primary) == named
            };
            let misses_replicas = field("slaves").parse().unwrap_or(0)
                < states.iter().filter(|(_, state)| follows(state)).count();
            if field("status") != "ok"
                || !is_primary
                || misses_replicas
                || field("sentinels") != count.to_string()
            {
                return Some(format!("{name} says: {known}"));
            }
        }
    }
    None
}
