//! What the swarm of sites draws about expiry: names that are used again, many keys with one deadline, and the bound on memory.

use rand_chacha::ChaCha8Rng;
use squall_clock::Nanos;
use squall_scenario_format::file::{Bound, ClientGroup, OperatorStep, Order, Scenario};
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{Fault, Span, Workload, WorkloadKind};

use super::site_swarm::configure;
use super::swarm::{at_most, pick, unspanned};

/// `site-log-max-size` while many keys expire together. Their tentative expiries would not fit into it at once.
const MASS_EXPIRY_LIMIT: &str = "2mb";

/// Gives each site a client that uses names again after they have expired. Its checks need clocks that agree, so a
/// seed with faults of clocks gets none.
pub(super) fn reuse_names(seed: u64, scenario: &mut Scenario, has_proxy: bool) {
    let is_of_clock = |fault: &Fault| matches!(fault, Fault::ClockJump { .. } | Fault::ClockDrift { .. });
    if scenario.faults.iter().any(|step| is_of_clock(&step.get_ref().fault)) {
        return;
    }
    let rng = &mut seeded_rng(seed, "site swarm namesakes", 0);
    let lease = Span::from_millis(*pick(rng, &[300, 700, 1_500]));
    add_client_at_each_site(scenario, WorkloadKind::Namesakes, 10.0, lease, has_proxy);
}

/// Gives each site a client that prolongs keys while those of other sites delete them and create them again.
pub(super) fn replace_prolonged_keys(seed: u64, scenario: &mut Scenario, has_proxy: bool) {
    let rng = &mut seeded_rng(seed, "site swarm successors", 0);
    let lease = Span::from_millis(*pick(rng, &[300, 1_500, 4_000]));
    add_client_at_each_site(scenario, WorkloadKind::Successors, 5.0, lease, has_proxy);
}

pub(super) fn add_client_at_each_site(
    scenario: &mut Scenario,
    kind: WorkloadKind,
    rate: f64,
    lease: Span,
    has_proxy: bool,
) {
    for site in &scenario.sites {
        let mut work = Workload::on_nodes(kind, site.nodes.clone(), 500);
        work.rate = rate;
        work.lease = lease;
        work.proxy = has_proxy;
        work.cluster = site.shards.map(|_| true);
        scenario.clients.push(unspanned(ClientGroup {
            name: format!("{}-{}", site.name, kind.name_and_meaning().0),
            count: 1,
            work,
        }));
    }
}

/// The first site takes thousands of keys or fields with one deadline, and each change takes time. The sites stay connected,
/// so they have to stay within their limit, and neither may need the other's dataset.
pub(super) fn expire_many_together(rng: &mut ChaCha8Rng, scenario: &mut Scenario) {
    scenario.faults.retain(|step| matches!(step.get_ref().fault, Fault::Reset { .. }));
    let cost = Nanos(*pick(rng, &[20_000, 100_000, 400_000]));
    scenario.change_cost = Some(Span(cost));
    let nodes = Vec::from_iter(scenario.sites.iter().flat_map(|site| site.nodes.clone()));
    configure(scenario, &nodes, &[("site-log-max-size", MASS_EXPIRY_LIMIT)]);
    // A field with a number takes several times the memory of a key.
    let (write, count) = match chance(rng, 0.3) {
        true => ("'HSETEX', 'quotas', 'PXAT', deadline, 'FIELDS', 1, ARGV[1] .. n, 1", 300),
        false => ("'SET', 'quota:' .. ARGV[1] .. n, 1, 'PXAT', deadline", 1_000),
    };
    let lifetime_ms = 5_000 + below(rng, 3_000);
    let script = format!(
        "redis.call('SET', 'midnight', redis.call('TIME')[1] * 1000 + {lifetime_ms}, 'NX') \
         local deadline = redis.call('GET', 'midnight') \
         for n = 1, {count} do redis.call({write}) end"
    );
    send_in_turns(scenario, &script, 200, 8, 500);
    expect_memory_at_most(scenario, MASS_EXPIRY_LIMIT.to_owned());
}

/// The first site is short of memory for small sessions while the last one is away. Deleting the expired ones takes memory for
/// their tentative expiries, and all of it has to stay within the rule of the manual: twice `site-log-max-size`, beside
/// `maxmemory`. At the limit the sites give up merging, so they may reconcile.
pub(super) fn fill_with_sessions(scenario: &mut Scenario) {
    let nodes = Vec::from_iter(scenario.sites.iter().flat_map(|site| site.nodes.clone()));
    configure(scenario, &nodes, &[("site-log-max-size", "1mb")]);
    let first_site = scenario.sites[0].nodes.clone();
    configure(scenario, &first_site, &[("maxmemory", "1mb")]);
    let script = "for n = 1, 400 do redis.call('SET', 'session:' .. ARGV[1] .. n, string.rep('x', 200), 'PX', 100) end";
    send_in_turns(scenario, script, 1_500, 24, 250);
    expect_memory_at_most(scenario, "3mb".to_owned());
}

/// Sends a script to the first site several times, with the number of the turn as its argument.
fn send_in_turns(scenario: &mut Scenario, script: &str, from_ms: u64, turns: u64, every_ms: u64) {
    for turn in 0..turns {
        // Only the primary of the site accepts it.
        for node in scenario.sites[0].nodes.clone() {
            let words = vec!["EVAL".to_owned(), script.to_owned(), "0".to_owned(), format!("{turn}:")];
            let at = Span::from_millis(from_ms + every_ms * turn);
            scenario.operator.push(unspanned(OperatorStep { at, order: Order::SendOnce { node, words } }));
        }
    }
}

fn expect_memory_at_most(scenario: &mut Scenario, size: String) {
    scenario.expectations.push(unspanned(at_most("site-memory", Bound::Text(size))));
}
