//! Bursts of operators' commands, drawn from the servers' own list, among restarts and faults of disks.
//!
//! Nobody could say what the right outcome of such a burst is. But no server may crash, and each has to start again from its
//! own files. Plain replicas also have to equal their primary once an operator has set the roles again.

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::Order;
use squall_scenario_format::sentinel_group::DEFAULT_GROUP;
use squall_sim::random::{below, chance};
use squall_sim::{Fault, FaultKind, Span};

use super::arguments::{draw_command, one_of};
use super::data_commands::DataCommands;
use super::description::{Argument, Command, Servers};
use super::settings::switches;
use crate::generate::faults::plan::Plan;
use crate::generate::faults::steps::{self, crash, words};
use crate::generate::swarm::{pick, promote_and_repoint};

/// The administrative commands that no burst has.
const LEFT_OUT: [&str; 17] = [
    // They end a server on purpose, or lock the testbed out. Settings are drawn apart.
    "shutdown",
    "debug",
    "module",
    "acl",
    "config",
    // Only servers send these to each other.
    "sync",
    "psync",
    "replconf",
    "cluster|syncslots",
    // They change nothing.
    "monitor",
    "slowlog",
    "latency",
    "commandlog",
    "lastsave",
    "role",
    "pfselftest",
    "client|list",
];
/// A server's documentation has no commands of Sentinel. `NAME` stands for the monitored primary, and `HOST` for a node.
const OF_SENTINELS: [&str; 9] = [
    "FAILOVER NAME",
    "FAILOVER NAME",
    "RESET NAME",
    "REMOVE NAME",
    "MONITOR NAME HOST 6379 2",
    "SET NAME quorum 1",
    "SET NAME down-after-milliseconds 100",
    "CKQUORUM NAME",
    "FLUSHCONFIG",
];
const FAULTS: [FaultKind; 6] = [
    FaultKind::Isolate,
    FaultKind::Pause,
    FaultKind::SlowDisk,
    FaultKind::StalledDisk,
    FaultKind::FullDisk,
    FaultKind::FailingDisk,
];

/// What the operators of one seed send, and to whom. Few kinds and few nodes make it likely that commands meet.
struct Repertoire<'a> {
    servers: &'a Servers,
    /// A command that is here several times is drawn more often.
    commands: Vec<&'a Command>,
    all_nodes: Vec<String>,
    favoured_nodes: Vec<String>,
    slots: [u16; 2],
}

/// Adds the bursts. With `sets_roles_again`, an operator then makes one node the primary of all others.
pub(super) fn add_course(
    plan: &mut Plan<'_>,
    servers: &Servers,
    data: &mut DataCommands<'_>,
    sets_roles_again: bool,
) {
    let repertoire = Repertoire::draw(plan, servers, data.busiest_slot());
    let begin = plan.now;
    let has_faults = plan.chance(0.6);
    // A command costs far less than the time between two of them, in which all servers tick.
    let bursts_at_once = *pick(&mut plan.rng, &[1, 3, 5]);
    for _ in 0..plan.between(15, 30) {
        plan.now += *pick(&mut plan.rng, &[5, 30, 100, 300, 700]);
        let node = repertoire.node(&mut plan.rng);
        match plan.between(0, 15) {
            0 if has_faults => {
                let lasting = plan.between(10, 1_500);
                let moves = !sets_roles_again && plan.chance(0.2);
                plan.add_fault(if moves { Fault::ChangeAddress { node } } else { crash(&node) }, lasting);
            }
            1 if has_faults => {
                let fault = steps::one_of(&mut plan.rng, &FAULTS, &node);
                let lasting = plan.between(100, 2_500);
                plan.add_fault(fault, lasting);
            }
            2..8 if !plan.setup.sentinels.is_empty() => repertoire.add_command_of_sentinel(plan),
            _ => {
                for _ in 0..bursts_at_once {
                    let node = repertoire.node(&mut plan.rng);
                    repertoire.add_burst(plan, node);
                    plan.now += plan.between(0, 20);
                }
            }
        }
    }
    data.spread(10, begin, plan.now);
    plan.now = plan.end() + 500;
    if plan.setup.cluster.is_some() {
        // A node that keeps a broken table often crashes only when somebody reads it.
        let commands = ["NODES", "SLOTS", "SHARDS", "LINKS"].map(|name| words(&["CLUSTER", name])).to_vec();
        plan.nodes()
            .into_iter()
            .for_each(|node| plan.add_order(Order::Pipeline { node, commands: commands.clone() }));
    }
    if sets_roles_again {
        set_roles_again(plan);
    } else if plan.chance(0.5) {
        let node = repertoire.node(&mut plan.rng);
        plan.add_fault(crash(&node), 10);
        plan.now += 300;
    }
}

/// Ends what the bursts may have left in force, and makes one node the primary.
fn set_roles_again(plan: &mut Plan<'_>) {
    // By then, the last pipeline has had its replies or is given up.
    plan.now += 2_000;
    let nodes = plan.nodes();
    let endings = [&["FAILOVER", "ABORT"][..], &["CLIENT", "UNPAUSE"], &["CONFIG", "SET", "maxmemory", "0"]];
    for node in &nodes {
        plan.add_order(Order::Pipeline { node: node.clone(), commands: endings.map(words).to_vec() });
    }
    plan.now += 100;
    let primary = pick(&mut plan.rng, &nodes);
    promote_and_repoint(&mut plan.orders, Span::from_millis(plan.now), primary, nodes.iter().collect());
    plan.now += 500;
}

impl<'a> Repertoire<'a> {
    fn draw(plan: &mut Plan<'_>, servers: &'a Servers, slot: u16) -> Repertoire<'a> {
        let is_clustered = plan.setup.cluster.is_some();
        let mut commands = Vec::new();
        for command in servers.commands.values().filter(|it| !it.has_keys() && !it.is_among(&LEFT_OUT)) {
            let weight =
                match (command.group == "cluster", command.has_flag("admin") || command.has_flag("write")) {
                    (false, false) => 0,
                    // These read the table of nodes while it changes.
                    (true, false) => usize::from(is_clustered),
                    (true, true) => 4 * usize::from(is_clustered),
                    (false, true) => 1,
                };
            if plan.chance(0.5) {
                commands.extend(std::iter::repeat_n(command, weight));
            }
        }
        let all_nodes = plan.nodes();
        let mut favoured_nodes = all_nodes.clone();
        let count = plan.between(2, 3) as usize;
        while favoured_nodes.len() > count {
            favoured_nodes.remove(below(&mut plan.rng, favoured_nodes.len() as u64) as usize);
        }
        let slots = [slot, plan.between(0, 16_383) as u16];
        Repertoire { servers, commands, all_nodes, favoured_nodes, slots }
    }

    fn node(&self, rng: &mut ChaCha8Rng) -> String {
        let nodes = if chance(rng, 0.8) { &self.favoured_nodes } else { &self.all_nodes };
        pick(rng, nodes).clone()
    }

    /// A node that a command to `receiver` names. Most commands refuse the receiver itself, so that is seldom drawn.
    fn other_node(&self, rng: &mut ChaCha8Rng, receiver: &str) -> String {
        let drawn = [(); 3].map(|()| self.node(rng));
        drawn.into_iter().find(|node| node != receiver).unwrap_or_else(|| receiver.to_owned())
    }

    /// A few commands for one node: one after the other, in a transaction, or over several connections at once.
    fn add_burst(&self, plan: &mut Plan<'_>, node: String) {
        let subject = self.other_node(&mut plan.rng, &node);
        let mut commands =
            Vec::from_iter((0..plan.between(1, 4)).map(|_| self.draw_command(&mut plan.rng, &subject)));
        match plan.between(0, 5) {
            0 | 1 => {
                // A busy server finds the requests of several connections in one pass of its event loop.
                plan.add_fault(Fault::Pause { node: node.clone() }, 10);
                for command in commands {
                    plan.now += 1;
                    plan.add_order(Order::Pipeline { node: node.clone(), commands: vec![command] });
                }
                plan.now += 10;
                return;
            }
            2 => {
                let write = words(&["INCR", "counter"]);
                let [first, last] = ["MULTI", "EXEC"].map(|name| vec![words(&[name])]);
                commands.insert(plan.between(0, commands.len() as u64) as usize, write);
                commands = [first, commands, last].concat();
            }
            _ => {}
        }
        plan.add_order(Order::Pipeline { node, commands });
    }

    /// If the command names a node, that is `subject`.
    fn draw_command(&self, rng: &mut ChaCha8Rng, subject: &str) -> Vec<String> {
        let settings = Vec::from_iter(switches(self.servers));
        match below(rng, 20) {
            0 if !settings.is_empty() => {
                let (name, choices) = *pick(rng, &settings);
                words(&["CONFIG", "SET", name, pick::<String>(rng, choices)])
            }
            1 => words(&["CONFIG", "SET", "appendonly", &one_of(rng, "yes no")]),
            2 => words(&["CONFIG", "SET", "maxmemory", &one_of(rng, "0 0 1 3mb")]),
            // Older servers do not document this form.
            3 => words(&["REPLICAOF", "NO", "ONE"]),
            _ if self.commands.is_empty() => words(&["BGSAVE"]),
            _ => {
                let command = *pick(rng, &self.commands);
                draw_command(rng, command, |rng, argument| self.draw_value(rng, argument, subject))
            }
        }
    }

    /// A value that fits the argument, as far as its name tells.
    fn draw_value(&self, rng: &mut ChaCha8Rng, argument: &Argument, subject: &str) -> String {
        let has =
            |parts: &str| parts.split(' ').any(|part| argument.name.split('-').any(|word| word == part));
        let list = match argument.kind.as_str() {
            _ if has("slot slots") => return pick(rng, &self.slots).to_string(),
            _ if has("bus") => "16379",
            _ if has("port") => "6379",
            _ if has("timeout milliseconds") => "10 300 1500",
            "integer" => "0 1 1 2 9",
            _ if has("ip host") => return format!("{{ip {subject}}}"),
            _ if has("node") => return format!("{{id {subject}}}"),
            _ => "default yes no",
        };
        one_of(rng, list)
    }

    fn add_command_of_sentinel(&self, plan: &mut Plan<'_>) {
        let node = pick(&mut plan.rng, &plan.setup.sentinel_names()).clone();
        let host = format!("{{ip {}}}", self.node(&mut plan.rng));
        let line = *pick(&mut plan.rng, &OF_SENTINELS);
        let filled = line.split(' ').map(|word| word.replace("NAME", DEFAULT_GROUP).replace("HOST", &host));
        let command = ["SENTINEL".to_owned()].into_iter().chain(filled).collect();
        if plan.chance(0.15) {
            plan.add_fault(crash(&node), 100);
        } else {
            plan.add_order(Order::Pipeline { node, commands: vec![command] });
        }
    }
}
