//! The faults and orders of one seed while they are drawn. All times are milliseconds since the beginning.

use rand_chacha::ChaCha8Rng;
use squall_clock::Nanos;
use squall_runner::run::rehearsal::{Rehearsal, RehearsedCommand};
use squall_scenario_format::file::{OperatorStep, Order, Scenario};
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{Fault, FaultStep, Span};

use super::topology::ReplicaSet;
use crate::generate::swarm::pick;

/// A service first has to show how it normally works, so the first fault comes between these two times.
const WARM_UP_MS: [u64; 2] = [2_000, 5_000];
/// A cluster that runs itself is formed after the beginning, within this time.
const FORMATION_MS: u64 = 10_000;

/// A plan that grows by one episode after the other.
pub(super) struct Plan<'a> {
    pub(super) setup: &'a Scenario,
    pub(super) rehearsal: &'a Rehearsal,
    pub(super) sets: &'a [ReplicaSet],
    pub(super) rng: ChaCha8Rng,
    pub(super) faults: Vec<FaultStep>,
    pub(super) orders: Vec<OperatorStep>,
    /// When the next episode may begin.
    pub(super) now: u64,
    /// The command with whose execution the plan begins, if it is tied to one.
    pub(super) at_command: Option<u64>,
    /// The program that sends this command.
    pub(super) first_victim: Option<String>,
    /// When the first program would end without faults; `None` if the traffic lasts as long as the plan.
    pub(super) traffic_ends: Option<u64>,
    /// The roles may differ from those in the file, which a node takes up again when it restarts.
    pub(super) roles_have_changed: bool,
    /// The node that a permanent fault takes away.
    pub(super) lost_node: Option<String>,
}

impl<'a> Plan<'a> {
    pub(super) fn new(
        setup: &'a Scenario,
        rehearsal: &'a Rehearsal,
        sets: &'a [ReplicaSet],
        seed: u64,
    ) -> Plan<'a> {
        Plan {
            setup,
            rehearsal,
            sets,
            rng: seeded_rng(seed, "faults for a set-up", 0),
            faults: Vec::new(),
            orders: Vec::new(),
            now: 0,
            at_command: None,
            first_victim: None,
            traffic_ends: rehearsal.ends_after.map(Nanos::as_millis),
            roles_have_changed: false,
            lost_node: None,
        }
    }

    /// Lets the plan begin between a command of a program and its reply. However short a test is, it then meets the
    /// first fault, and at the moment at which it cannot know whether its command was executed.
    pub(super) fn begin_amid_traffic(&mut self) {
        let phase = &self.setup.fault_phase;
        let has_own_beginning =
            phase.from_start || phase.at_command.is_some() || self.setup.forms_by_itself();
        let [earliest, latest] = match self.traffic_ends {
            Some(end) => [0, (end / 3).min(WARM_UP_MS[1])],
            None => WARM_UP_MS,
        };
        let is_in_time =
            |command: &&RehearsedCommand| (earliest..=latest).contains(&command.after.as_millis());
        let mut candidates: Vec<&RehearsedCommand> =
            self.rehearsal.commands.iter().filter(is_in_time).collect();
        if self.traffic_ends.is_some() {
            // Another seed may make the programs send fewer commands, so the last ones might never come.
            candidates.truncate(self.rehearsal.commands.len().div_ceil(2));
        }
        if has_own_beginning || candidates.is_empty() {
            return self.begin_after_warm_up();
        }
        if candidates.iter().any(|command| command.may_write) && self.chance(0.8) {
            candidates.retain(|command| command.may_write);
        }
        let command = *pick(&mut self.rng, &candidates);
        self.at_command = Some(command.number);
        self.first_victim = Some(command.program.clone());
        self.traffic_ends = self.traffic_ends.map(|end| end.saturating_sub(command.after.as_millis()));
    }

    /// Lets the first episode begin at a time at which the traffic flows.
    pub(super) fn begin_after_warm_up(&mut self) {
        self.now = match self.traffic_ends {
            Some(end) => self.between(0, (end / 4).min(WARM_UP_MS[1])),
            None if self.setup.forms_by_itself() => FORMATION_MS + self.between(0, WARM_UP_MS[0]),
            None => self.between(WARM_UP_MS[0], WARM_UP_MS[1]),
        };
    }

    /// A random number from `least` to `most`, both included.
    pub(super) fn between(&mut self, least: u64, most: u64) -> u64 {
        least + below(&mut self.rng, most - least + 1)
    }

    pub(super) fn chance(&mut self, probability: f64) -> bool {
        chance(&mut self.rng, probability)
    }

    /// Whether an episode of this length would be over while the programs still have a good part of their work to do.
    pub(super) fn has_time_for(&self, length: u64) -> bool {
        self.traffic_ends.is_none_or(|end| self.now + length <= end * 2 / 3)
    }

    /// Adds a fault that begins now. One that is over at once, such as a reset, lasts for zero milliseconds.
    pub(super) fn add_fault(&mut self, fault: Fault, lasting: u64) {
        let at = Span::from_millis(self.now);
        let lasting = (lasting > 0).then(|| Span::from_millis(lasting));
        self.faults.push(FaultStep { at, lasting, fault });
    }

    /// Adds a fault that begins now and never ends. Its victim belongs into `lost_node`.
    pub(super) fn add_permanent_fault(&mut self, fault: Fault) {
        self.faults.push(FaultStep { at: Span::from_millis(self.now), lasting: None, fault });
    }

    /// How long new connections still reach the old primary after a promotion.
    pub(super) fn endpoint_delay(&self) -> u64 {
        self.setup.endpoint.map_or(0, |endpoint| endpoint.moves_after.0.as_millis())
    }

    /// Adds an order that is given now, or as soon as the earlier ones have been carried out.
    pub(super) fn add_order(&mut self, order: Order) {
        self.orders.push(OperatorStep { at: Span::from_millis(self.now), order });
    }

    /// When the last episode is over.
    pub(super) fn end(&self) -> u64 {
        let ends =
            self.faults.iter().map(|step| (step.at.0 + step.lasting.unwrap_or_default().0).as_millis());
        ends.fold(self.now, u64::max)
    }

    pub(super) fn nodes(&self) -> Vec<String> {
        self.setup.nodes.iter().map(|node| node.get_ref().name.clone()).collect()
    }

    pub(super) fn sentinels(&self) -> Vec<String> {
        self.setup.sentinels.iter().flat_map(|group| group.get_ref().machine_names()).collect()
    }

    /// The machines of the programs that run in the background.
    pub(super) fn services(&self) -> Vec<String> {
        self.setup.program_machines().filter(|(_, spec)| spec.background).map(|(name, _)| name).collect()
    }

    /// The machines of the clients and programs that talk to a node.
    pub(super) fn users_of_nodes(&self) -> Vec<String> {
        let nodes = self.nodes();
        let links = self.rehearsal.links.iter().filter(|(_, server)| nodes.contains(server));
        let mut users: Vec<String> = links.map(|(user, _)| user.clone()).collect();
        users.dedup();
        users
    }
}
