//! The swarms for `--server`. They work with any server that speaks Redis's protocol, because they draw from what it says of
//! itself, and check only what Redis promises.
//!
//! A real server costs a hundred times as much as a simulated one, so each seed has a small [set-up](setups) with drawn
//! [`settings`], and a short course with one [`Theme`]. [`description`] asks the servers, and [`arguments`] turns their
//! documentation into the [`data_commands`] of clients and the [`bursts`] of operators.

mod arguments;
mod bursts;
mod data_commands;
mod description;
mod procedures;
mod promises;
mod settings;
mod setups;

use rand_chacha::ChaCha8Rng;
use squall_runner::run::rehearsal::Rehearsal;
use squall_scenario_format::file::{Bound, Order, Scenario};
use squall_sim::Span;
use squall_sim::random::{chance, seeded_rng};

use self::data_commands::DataCommands;
pub use self::description::Servers;
use self::promises::Promise;
use super::faults::plan::Plan;
use super::swarm::{at_most, expect_zero, pick, unspanned};

/// A replica may ask for a partial resync this often for each fault, order of an operator, or large value. More is a loop.
const RESYNCS_PER_DISTURBANCE: u64 = 3;

/// Who replaces a primary.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Layout {
    Operator,
    Sentinels,
    Cluster,
}

/// What a seed does, and therefore what it can check.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Theme {
    /// Many commands and no fault, so that no full sync covers up a replica that differs.
    Commands,
    /// Clients and commands go on through failovers, moves of slots and faults. The nodes have to recover.
    Procedures,
    /// Operators send whatever they can. No server may crash.
    Bursts,
    /// The clients use a promise of the server, and must lose no write.
    Promise(Promise),
}

impl Layout {
    /// The layout of the swarm with this name, or why it cannot run on other servers.
    pub(crate) fn of_swarm(name: &str) -> Result<Layout, String> {
        match name {
            "swarm" => Ok(Layout::Operator),
            "sentinel-swarm" => Ok(Layout::Sentinels),
            "cluster-swarm" => Ok(Layout::Cluster),
            _ => Err("it needs Squall's simulated servers; --server works with swarm, sentinel-swarm and cluster-swarm"
                .to_owned()),
        }
    }
}

/// Generates the scenario of a seed.
pub(crate) fn draw(layout: Layout, seed: u64, servers: &Servers) -> Scenario {
    let rng = &mut seeded_rng(seed, "portable swarm", 0);
    let theme = draw_theme(rng, layout, servers);
    let mut scenario = setups::draw(rng, layout, theme, servers);
    scenario.title = format!("What seed {seed} draws: {}", theme.description());
    let tuning = settings::draw(rng, theme, servers, &mut scenario);
    let mut data = DataCommands::new(seed, servers, &scenario, tuning.limits);
    match theme {
        Theme::Procedures => procedures::add_clients(rng, servers, data.busiest_slot(), &mut scenario),
        Theme::Promise(promise) => promise.prepare(rng, servers, data.busiest_slot(), &mut scenario),
        Theme::Commands | Theme::Bursts => {}
    }
    scenario.add_cluster_nodes();

    let setup = scenario.clone();
    let sets = setup.replica_sets();
    let traffic = expected_traffic(&setup, data.busiest_slot());
    let mut plan = Plan::new(&setup, &traffic, &sets, seed);
    if !tuning.commands.is_empty() {
        for node in plan.nodes() {
            plan.add_order(Order::Pipeline { node, commands: tuning.commands.clone() });
        }
    }
    plan.now = 20;
    // The pipelines of the data disturb no replica, so they are counted apart from the other orders.
    match theme {
        Theme::Commands => procedures::add_calm_course(&mut plan, servers, &mut data),
        Theme::Procedures => procedures::add_course(&mut plan, &mut data),
        Theme::Bursts => {
            scenario.recovery.only_alive =
                layout != Layout::Operator || !servers.share_format() || chance(rng, 0.4);
            bursts::add_course(&mut plan, servers, &mut data, !scenario.recovery.only_alive);
        }
        Theme::Promise(promise) => {
            promise.add_course(&mut plan, &data);
            scenario.expectations.push(unspanned(expect_zero("lost-writes")));
        }
    }
    if matches!(theme, Theme::Commands | Theme::Procedures) {
        let disturbances = plan.faults.len() + plan.orders.len() + data.large_values() + 1;
        let replicas = sets.iter().map(|set| set.members.len() - 1).max().unwrap_or(0);
        let resyncs = RESYNCS_PER_DISTURBANCE * (disturbances * replicas) as u64;
        scenario.expectations.push(unspanned(at_most("partial-resyncs", Bound::Count(resyncs))));
    }
    plan.orders.extend(data.into_orders());
    let last_order = plan.orders.iter().map(|step| step.at.0.as_millis()).max().unwrap_or(0);
    scenario.fault_phase.duration = Span::from_millis(plan.end().max(last_order) + 100);
    let (faults, orders) = plan.into_steps();
    scenario.faults = faults.into_iter().map(unspanned).collect();
    scenario.operator = orders.into_iter().map(unspanned).collect();
    scenario
}

fn draw_theme(rng: &mut ChaCha8Rng, layout: Layout, servers: &Servers) -> Theme {
    // An older server cannot load the snapshot of a newer one, so a change of roles may rightly leave it behind.
    if !servers.share_format() {
        return *pick(rng, &[Theme::Commands, Theme::Bursts]);
    }
    let promise = Theme::Promise(Promise::draw(rng, layout));
    let (commands, procedures, bursts) = (Theme::Commands, Theme::Procedures, Theme::Bursts);
    match layout {
        Layout::Operator => *pick(rng, &[commands, commands, procedures, bursts, bursts, promise, promise]),
        // Sentinels do not change what a command does, and `swarm` tries commands at less cost.
        Layout::Sentinels => *pick(rng, &[procedures, procedures, bursts, bursts, promise]),
        Layout::Cluster => *pick(rng, &[commands, commands, procedures, bursts, bursts, bursts, promise]),
    }
}

/// What a rehearsal would show, which would cost as much as the seed itself.
fn expected_traffic(setup: &Scenario, slot: u16) -> Rehearsal {
    let mut traffic = Rehearsal { slots: [slot].into(), ..Rehearsal::default() };
    for client in setup.clients.iter().flat_map(|group| group.get_ref().machine_names()) {
        traffic.links.extend(setup.nodes.iter().map(|node| (client.clone(), node.get_ref().name.clone())));
    }
    traffic
}

impl Theme {
    fn description(self) -> &'static str {
        match self {
            Theme::Commands => "many commands, and no fault",
            Theme::Procedures => "clients and commands through procedures and faults",
            Theme::Bursts => "bursts of operators' commands",
            Theme::Promise(promise) => promise.description(),
        }
    }
}
