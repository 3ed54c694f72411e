//! A story while it is written: a group whose first primary is `a`, servers outside it, clients, faults, and the steps of
//! the operator. Each step follows the one before it, while faults have fixed times.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{ClientGroup, Condition, Order, Scenario, Setting};
use squall_sim::random::{below, seeded_rng};
use squall_sim::{Fault, Span, Workload, WorkloadKind};

use crate::generate::faults::steps::{order_at, step, words};
use crate::generate::lasting::set;
use crate::generate::swarm::{expect_zero, family_of, links, node, scenario_of_course, unspanned};

pub(super) type Node = &'static str;
pub(super) const PRIMARY: &str = "primary of the group";
pub(super) const THREE: [Node; 3] = ["a", "b", "c"];
pub(super) const FIVE: [Node; 5] = ["a", "b", "c", "d", "e"];

/// Clients have written for a while by then.
pub(super) const FIRST_STEP_MS: u64 = 1_000;
/// A group has replaced its primary after this time, and has committed writes without the members that are away.
pub(super) const GOES_ON_WITHIN_MS: u64 = 2_000;
/// Members that could elect a wrong primary, or found a second group, have done so after this time.
pub(super) const TEMPTATION_MS: u64 = 3_500;
/// All steps together have to be done within this time.
const STEPS_TIME_MAX: Span = Span::from_secs(45);

pub(super) struct Story {
    pub(super) seed: u64,
    pub(super) rng: ChaCha8Rng,
    pub(super) scenario: Scenario,
    /// No further step is taken before this time.
    pub(super) next_step_ms: u64,
}

impl Story {
    pub(super) fn begin(seed: u64) -> Story {
        let lasting = Span::from_millis(FIRST_STEP_MS);
        let mut scenario =
            scenario_of_course(seed, Vec::new(), Vec::new(), Vec::new(), lasting, STEPS_TIME_MAX);
        scenario.links = links(&mut seeded_rng(family_of(seed), "group story's links", 0));
        // A retransmission could let a step overtake the one before it, or cost the first primary its role.
        scenario.links.loss = 0.0;
        let zeros =
            ["lost-writes", "unfinished-orders", "stale-reads", "withdrawn-reads", "non-linearizable-keys"];
        scenario.expectations = zeros.map(expect_zero).map(unspanned).into();
        Story { seed, rng: seeded_rng(seed, "group story", 0), scenario, next_step_ms: FIRST_STEP_MS }
    }

    pub(super) fn into_scenario(mut self) -> Scenario {
        self.scenario.faults.sort_by_key(|step| step.get_ref().at);
        self.scenario
    }

    /// Adds the members, further servers that follow `a` from outside, and two clients that append at any of them.
    pub(super) fn set_up(&mut self, members: &[Node], outsiders: &[Node]) {
        set(&mut self.scenario, "group-members", line(members));
        self.scenario.nodes.extend(members.iter().map(|name| unspanned(node(name))));
        for name in outsiders {
            let mut spec = node(name);
            spec.config = as_outsider("a");
            self.scenario.nodes.push(unspanned(spec));
        }
        self.add_clients("w", 2, work(WorkloadKind::Appends, &[members, outsiders].concat()));
    }

    /// Sets up a group of three or five, and returns its members.
    pub(super) fn set_up_any_size(&mut self, outsiders: &[Node]) -> &'static [Node] {
        let members: &[Node] = if self.between(0, 3) == 0 { &FIVE } else { &THREE };
        self.set_up(members, outsiders);
        members
    }

    pub(super) fn add_clients(&mut self, name: &str, count: u32, work: Workload) {
        self.scenario.clients.push(unspanned(ClientGroup { name: name.to_owned(), count, work }));
    }

    /// Adds clients that read and write registers and counters at these members.
    pub(super) fn add_readers(&mut self, members: &[Node]) {
        for (name, kind) in [("r", WorkloadKind::Registers), ("i", WorkloadKind::Counters)] {
            self.add_clients(name, 2, Workload { reads: 0.5, keys: 4, ..work(kind, members) });
        }
    }

    pub(super) fn between(&mut self, least: u64, most: u64) -> u64 {
        least + below(&mut self.rng, most - least + 1)
    }

    pub(super) fn shuffled<const N: usize>(&mut self, mut nodes: [Node; N]) -> [Node; N] {
        for last in 1..N {
            nodes.swap(last, below(&mut self.rng, last as u64 + 1) as usize);
        }
        nodes
    }

    /// Adds a fault, and lets the time of faults last until its end.
    pub(super) fn fault(&mut self, at_ms: u64, lasting_ms: u64, fault: Fault) {
        self.scenario.faults.push(unspanned(step(at_ms, lasting_ms, fault)));
        self.last_until(at_ms + lasting_ms);
    }

    pub(super) fn last_until(&mut self, end_ms: u64) {
        let duration = &mut self.scenario.fault_phase.duration;
        *duration = Span::from_millis(end_ms).max(*duration);
    }

    pub(super) fn order(&mut self, order: Order) {
        self.scenario.operator.push(unspanned(order_at(self.next_step_ms, order)));
    }

    pub(super) fn wait(&mut self, millis: u64) {
        self.order(Order::Wait { lasting: Span::from_millis(millis) });
    }

    pub(super) fn send(&mut self, node: &str, command: &[&str]) {
        self.order(Order::Send { node: node.to_owned(), words: words(command) });
    }

    pub(super) fn send_in_vain(&mut self, node: &str, command: &[&str]) {
        self.order(Order::SendInVain { node: node.to_owned(), words: words(command) });
    }

    pub(super) fn await_state(&mut self, node: &str, until: Condition) {
        self.order(Order::Await { node: node.to_owned(), until });
    }

    /// Waits until all these servers vote, and adds those that the group lacks.
    pub(super) fn make_members(&mut self, members: &[Node]) {
        self.order(Order::CreateGroup { nodes: names(members) });
    }

    pub(super) fn stop(&mut self, node: &str) {
        self.order(Order::Stop { node: node.to_owned(), failover: false });
    }

    pub(super) fn start(&mut self, node: &str) {
        self.order(Order::Start { node: node.to_owned(), empty: false, config: None });
    }

    pub(super) fn start_empty(&mut self, node: &str) {
        self.order(Order::Start { node: node.to_owned(), empty: true, config: None });
    }

    /// Starts a stopped server with these addresses in its `group-members`.
    pub(super) fn start_with_line(&mut self, node: &str, members: &[Node], empty: bool) {
        let config = settings([("group-members", line(members)), ("replicaof", text("no one"))]);
        self.order(Order::Start { node: node.to_owned(), empty, config: Some(config) });
    }

    pub(super) fn interrupt(&mut self, node: &str, lasting_ms: u64, power_loss: bool) {
        let lasting = Span::from_millis(lasting_ms);
        self.order(Order::Interrupt { node: node.to_owned(), after: Span::default(), lasting, power_loss });
    }

    /// Makes an empty replica of `member` out of a server that the group no longer needs, so that all agree in the end.
    pub(super) fn retire(&mut self, node: &str, member: &str) {
        self.stop(node);
        self.order(Order::Start { node: node.to_owned(), empty: true, config: Some(as_outsider(member)) });
    }
}

/// The work of a few operations a second at these nodes.
pub(super) fn work(kind: WorkloadKind, nodes: &[Node]) -> Workload {
    Workload { rate: 10.0, ..Workload::on_nodes(kind, names(nodes), 1_000) }
}

pub(super) fn names(nodes: &[Node]) -> Vec<String> {
    words(nodes)
}

pub(super) fn without(nodes: &[Node], excluded: &[Node]) -> Vec<Node> {
    nodes.iter().copied().filter(|node| !excluded.contains(node)).collect()
}

pub(super) fn apart(left: &[Node], right: &[Node]) -> Fault {
    Fault::Partition { left: names(left), right: names(right) }
}

pub(super) fn address(node: &str) -> String {
    format!("{node}:6379")
}

pub(super) fn text(text: &str) -> Setting {
    Setting::Text(text.to_owned())
}

pub(super) fn settings<const N: usize>(lines: [(&str, Setting); N]) -> BTreeMap<String, Setting> {
    lines.map(|(name, value)| (name.to_owned(), value)).into()
}

/// The settings of a member that asks for this password, and sends it to the others.
pub(super) fn password(password: &str) -> BTreeMap<String, Setting> {
    settings([("requirepass", text(password)), ("masterauth", text(password))])
}

fn line(members: &[Node]) -> Setting {
    Setting::Text(Vec::from_iter(members.iter().map(|node| address(node))).join(" "))
}

fn as_outsider(member: &str) -> BTreeMap<String, Setting> {
    settings([("group-members", text("")), ("replicaof", text(&format!("{member} 6379")))])
}
