//! The faults and orders of one seed while they are drawn. All times are milliseconds since the beginning.

use std::ops::RangeInclusive;

use rand_chacha::ChaCha8Rng;
use squall_clock::Nanos;
use squall_runner::run::rehearsal::{Rehearsal, RehearsedCommand};
use squall_scenario_format::clients::slots_of_shard;
use squall_scenario_format::file::{OperatorStep, Order, Scenario};
use squall_scenario_format::topology::{Leadership, ReplicaSet, Shard};
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{Fault, FaultStep, Span, is_role};

use super::steps::{open_step, order_at, step};
use crate::generate::swarm::pick;

/// A service first has to show how it normally works, so the first fault comes between these two times.
const WARM_UP_MS: [u64; 2] = [2_000, 5_000];
/// A cluster that runs itself is formed after the beginning, within this time.
const FORMATION_MS: u64 = 10_000;
/// Sentinels may need twice their `failover-timeout`.
const RECOVERY_OF_SENTINELS: Span = Span::from_secs(180);
/// Servers give up a silent connection after `repl-timeout`, which is a minute by default.
const RECOVERY_FROM_SILENCE: Span = Span::from_secs(90);

/// A plan that grows by one episode after the other.
pub(crate) struct Plan<'a> {
    pub(crate) setup: &'a Scenario,
    pub(crate) rehearsal: &'a Rehearsal,
    pub(crate) sets: &'a [ReplicaSet],
    pub(crate) rng: ChaCha8Rng,
    pub(crate) faults: Vec<FaultStep>,
    pub(crate) orders: Vec<OperatorStep>,
    /// When the next episode may begin.
    pub(crate) now: u64,
    /// The command with whose execution the plan begins, if it is tied to one.
    pub(crate) at_command: Option<u64>,
    /// The program that sends this command.
    pub(crate) first_victim: Option<String>,
    /// When the first program would end without faults; `None` if the traffic lasts as long as the plan.
    pub(crate) traffic_ends: Option<u64>,
    /// The roles may differ from those in the file, which a node takes up again when it restarts.
    pub(crate) roles_have_changed: bool,
    /// No single fault restarts a node that would need an operator to find its place again.
    pub(crate) spares_configured_roles: bool,
    /// The node that a permanent fault takes away.
    pub(crate) lost_node: Option<String>,
}

impl<'a> Plan<'a> {
    pub(crate) fn new(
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
            spares_configured_roles: true,
            lost_node: None,
        }
    }

    /// A plan whose episodes know nothing of each other. Any node may lead at any time, and any may be restarted.
    pub(crate) fn amid_faults(
        setup: &'a Scenario,
        rehearsal: &'a Rehearsal,
        sets: &'a [ReplicaSet],
        seed: u64,
    ) -> Plan<'a> {
        Plan {
            rng: seeded_rng(seed, "random faults", 0),
            roles_have_changed: true,
            spares_configured_roles: false,
            ..Plan::new(setup, rehearsal, sets, seed)
        }
    }

    /// Lets the plan begin between a command of a program and its reply. However short a test is, it then meets the
    /// first fault, and at the moment at which it cannot know whether its command was executed.
    pub(crate) fn begin_amid_traffic(&mut self) {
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
    pub(crate) fn begin_after_warm_up(&mut self) {
        self.now = match self.traffic_ends {
            Some(end) => self.between(0, (end / 4).min(WARM_UP_MS[1])),
            None if self.setup.forms_by_itself() => FORMATION_MS + self.between(0, WARM_UP_MS[0]),
            None => self.between(WARM_UP_MS[0], WARM_UP_MS[1]),
        };
    }

    /// A random number from `least` to `most`, both included.
    pub(crate) fn between(&mut self, least: u64, most: u64) -> u64 {
        least + below(&mut self.rng, most - least + 1)
    }

    pub(crate) fn chance(&mut self, probability: f64) -> bool {
        chance(&mut self.rng, probability)
    }

    /// Whether an episode of this length would be over while the programs still have a good part of their work to do.
    pub(crate) fn has_time_for(&self, length: u64) -> bool {
        self.traffic_ends.is_none_or(|end| self.now + length <= end * 2 / 3)
    }

    /// Adds a fault that begins now. One that is over at once, such as a reset, lasts for zero milliseconds.
    pub(crate) fn add_fault(&mut self, fault: Fault, lasting: u64) {
        self.faults.push(if lasting > 0 {
            step(self.now, lasting, fault)
        } else {
            open_step(self.now, fault)
        });
    }

    /// Adds a fault that begins now and never ends. Its victim belongs into `lost_node`.
    pub(crate) fn add_permanent_fault(&mut self, fault: Fault) {
        self.faults.push(open_step(self.now, fault));
    }

    /// How long new connections still reach the old primary after a promotion.
    pub(crate) fn endpoint_delay(&self) -> u64 {
        self.setup.endpoint.map_or(0, |endpoint| endpoint.moves_after.0.as_millis())
    }

    /// Adds an order that is given now, or as soon as the earlier ones have been carried out.
    pub(crate) fn add_order(&mut self, order: Order) {
        self.orders.push(order_at(self.now, order));
    }

    /// When the last episode is over.
    pub(crate) fn end(&self) -> u64 {
        let ends =
            self.faults.iter().map(|step| (step.at.0 + step.lasting.unwrap_or_default().0).as_millis());
        ends.fold(self.now, u64::max)
    }

    /// How long the nodes may need to recover from this plan.
    pub(crate) fn recovery_time(&self) -> Span {
        let of_set = |set: &ReplicaSet| {
            // A cluster forgets a failure after twice its timeout, and a lost election takes as long again.
            let usual = Span::from_millis(4 * set.detection_ms);
            if matches!(set.leadership, Leadership::Sentinels { .. }) {
                usual.max(RECOVERY_OF_SENTINELS)
            } else {
                usual
            }
        };
        let has_blackhole = self.faults.iter().any(|step| matches!(step.fault, Fault::Blackhole { .. }));
        let of_silence = (has_blackhole || self.lost_node.is_some()).then_some(RECOVERY_FROM_SILENCE);
        self.sets.iter().map(of_set).chain(of_silence).max().unwrap_or_default()
    }

    /// The faults and the orders, each in the order of their times.
    pub(crate) fn into_steps(mut self) -> (Vec<FaultStep>, Vec<OperatorStep>) {
        self.faults.sort_by_key(|step| step.at);
        self.orders.sort_by_key(|step| step.at);
        (self.faults, self.orders)
    }

    /// The set that has this node, or to which this role belongs.
    fn set_of(&self, name: &String) -> Option<&'a ReplicaSet> {
        let has_role =
            |set: &ReplicaSet| is_role(name) && [set.primary_role(), set.replica_role()].contains(name);
        self.sets.iter().find(|set| set.members.contains(name) || has_role(set))
    }

    /// The node that has this role according to the file. Any other name stands for itself.
    pub(crate) fn first_holder_of(&self, name: &String) -> String {
        match self.set_of(name).filter(|_| is_role(name)) {
            Some(set) if *name == set.primary_role() => set.members[0].clone(),
            Some(set) => set.successors[0].clone(),
            None => name.clone(),
        }
    }

    /// Whether the machine finds its place again after a restart. Clusters and groups store their roles, but other nodes
    /// go back to those of the file, and the replicas of a node that comes back empty wait for an operator.
    pub(crate) fn restarts_in_its_role(&self, machine: &String) -> bool {
        let Some(set) = self.set_of(machine).filter(|set| set.has_configured_roles() && set.has_replica())
        else {
            return true;
        };
        let machine = self.first_holder_of(machine);
        let has_replicas = set.members.iter().any(|it| self.setup.configured_primary(it) == Some(&machine));
        !has_replicas && !self.roles_have_changed
    }

    /// Whether any of the first machines opens connections to any of the second.
    pub(crate) fn talks(&self, from: &[String], to: &[String]) -> bool {
        let nodes = self.nodes();
        let sentinels = self.setup.sentinel_names();
        let is_meshed =
            self.setup.cluster.is_some() || !self.setup.sites.is_empty() || self.setup.has_group();
        let connects = |from: &String, to: &String| {
            if sentinels.contains(from) {
                nodes.contains(to) || sentinels.contains(to)
            } else if !nodes.contains(from) {
                // Without a rehearsal, a client or a program may use any server or service.
                let links = &self.rehearsal.links;
                let is_server =
                    || nodes.contains(to) || sentinels.contains(to) || self.services().contains(to);
                links.contains(&(from.clone(), to.clone())) || links.is_empty() && is_server()
            } else if is_meshed {
                nodes.contains(to)
            } else if self.roles_have_changed {
                self.set_of(from).is_some_and(|set| set.members.contains(to))
            } else {
                self.setup.configured_primary(from) == Some(to)
            }
        };
        let [from, to] =
            [from, to].map(|names| Vec::from_iter(names.iter().map(|name| self.first_holder_of(name))));
        from.iter().any(|from| to.iter().any(|to| from != to && connects(from, to)))
    }

    /// Whether the rehearsal has seen traffic to this set.
    pub(crate) fn carries_traffic(&self, set: &ReplicaSet) -> bool {
        let is_dialed = self.rehearsal.links.iter().any(|(_, server)| set.members.contains(server));
        match &set.leadership {
            // Clients of a cluster connect to every node, also to those that have none of their keys.
            Leadership::Shard(shard) => {
                is_dialed && self.rehearsal.slots.range(slots_of(shard)).next().is_some()
            }
            _ => is_dialed,
        }
    }

    pub(crate) fn nodes(&self) -> Vec<String> {
        self.setup.nodes.iter().map(|node| node.get_ref().name.clone()).collect()
    }

    /// The machines of the programs that run in the background.
    pub(crate) fn services(&self) -> Vec<String> {
        self.setup.program_machines().filter(|(_, spec)| spec.background).map(|(name, _)| name).collect()
    }

    /// The machines of the clients and programs that talk to a node.
    pub(crate) fn users_of_nodes(&self) -> Vec<String> {
        let nodes = self.nodes();
        let links = self.rehearsal.links.iter().filter(|(_, server)| nodes.contains(server));
        let mut users: Vec<String> = links.map(|(user, _)| user.clone()).collect();
        users.dedup();
        users
    }
}

/// The slots that a shard has at the start.
pub(crate) fn slots_of(shard: &Shard) -> RangeInclusive<u16> {
    let (first, last) = slots_of_shard(shard.primaries, shard.number);
    first..=last
}
