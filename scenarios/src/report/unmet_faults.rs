//! The faults and ordered failovers that no operation has met. A run says nothing about them, however many operations it has.
//!
//! A client or a program *meets* a fault if it is at work at that time, and uses the data of a node that the fault concerns.
//! That data is a shard in a cluster, the node's replica set among independent primaries, and otherwise all data. So the
//! crash of a replica or of a sentinel is met by whoever writes to the primary.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;
use std::ops::RangeInclusive;

use squall_analysis::observed_run::CompletedOrder;
use squall_clock::{Mono, Nanos};
use squall_runner::run::program::ProgramRun;
use squall_runner::run::run_record::RunRecord;
use squall_scenario_format::amount::Seconds;
use squall_scenario_format::clients::slots_of_shard;
use squall_scenario_format::file::{OperatorStep, Order, Scenario};
use squall_sim::{Action, Fault, InjectedFault, slot_of};
use toml::Spanned;

const NEVER: Mono = Mono(u64::MAX);
const ALWAYS: RangeInclusive<Mono> = Mono(0)..=NEVER;
/// With real processes, a fault begins a little later than it is planned.
const REAL_DELAY_MAX: Nanos = Nanos::from_millis(500);

/// What a run has left unmet.
pub(super) struct UnmetFaults {
    /// The first fault that matters, and why nothing has met it.
    pub(super) first: String,
    pub(super) count: usize,
    /// Whether the run has missed its subject: a fault that its author wrote down, or all that the seed has drawn. Chance
    /// may well put some drawn faults where nothing happens.
    pub(super) is_decisive: bool,
}

/// A simulated client or a program: when it was at work, and what it has used.
struct User<'a> {
    at_work: RangeInclusive<Mono>,
    nodes: BTreeSet<&'a str>,
    slots: BTreeSet<u16>,
    /// Its messages reach every node, or its traffic cannot be seen.
    may_use_any_node: bool,
}

/// What a node has held at any time of the run. Roles change and slots move, and a fault can disturb just that.
#[derive(Default)]
struct Holdings<'a> {
    replication_ids: BTreeSet<&'a str>,
    slots: BTreeSet<(u16, u16)>,
}

/// The nodes that have had the same data, and their slots in a cluster.
struct Shard<'a> {
    nodes: Vec<&'a str>,
    slots: BTreeSet<(u16, u16)>,
}

/// A fault, or an order to fail over.
struct Trouble<'a> {
    at: Mono,
    text: String,
    /// The nodes that it concerns. Without any, as for the fault of a sentinel, it concerns all.
    nodes: Vec<&'a str>,
    /// The time in which a user has to be at work to meet it.
    window: RangeInclusive<Mono>,
    /// Its time in the file, unless a seed has drawn it.
    planned: Option<Nanos>,
}

impl UnmetFaults {
    /// `None` if all were met. A scenario with nothing but servers is about those, and has no operations to miss.
    pub(super) fn of(scenario: &Scenario, record: &RunRecord) -> Option<UnmetFaults> {
        if record.never_began() || scenario.clients.is_empty() && record.programs.is_empty() {
            return None;
        }
        let faults = record.injected_faults.iter().map(|fault| Trouble::of_fault(scenario, record, fault));
        let orders = record.completed_orders.iter().zip(&scenario.operator);
        let failovers = orders.filter_map(|(order, step)| Trouble::of_order(scenario, order, step));
        let mut troubles: Vec<Trouble<'_>> = faults.chain(failovers).collect();
        if troubles.is_empty() {
            return None;
        }
        troubles.sort_by_key(|trouble| trouble.at);
        let (users, holdings) = (users(scenario, record), holdings(scenario, record));
        let (mut unmet, mut met) = (Vec::new(), Vec::new());
        for trouble in &troubles {
            match trouble.why_unmet(scenario, &users, &holdings) {
                Some(reason) => unmet.push((trouble, reason)),
                None => met.push(trouble),
            }
        }
        // Faults that begin together are one event, such as the loss of a majority of the primaries.
        unmet.retain(|(trouble, _)| {
            trouble.planned.is_none() || met.iter().all(|other| other.planned != trouble.planned)
        });
        let written = unmet.iter().find(|(trouble, _)| trouble.planned.is_some());
        let (trouble, reason) = written.or(unmet.first())?;
        Some(UnmetFaults {
            first: format!(
                "no operation has met {} at {}, because {reason}",
                trouble.text,
                Seconds(trouble.at.since(record.begin))
            ),
            count: unmet.len(),
            is_decisive: written.is_some() || met.is_empty() && record.completed_orders.is_empty(),
        })
    }
}

impl<'a> Trouble<'a> {
    fn of_fault(scenario: &'a Scenario, record: &RunRecord, injected: &InjectedFault) -> Trouble<'a> {
        let InjectedFault { fault, from, until, .. } = injected;
        // These put at risk what was written before them.
        let endangers_data = matches!(
            fault,
            Fault::Crash { .. }
                | Fault::PowerLoss { .. }
                | Fault::ChangeAddress { .. }
                | Fault::FlipBit { .. }
        );
        // A fault without a duration, or a silent connection, is met by whatever comes next.
        let end = until.filter(|until| until > from && !matches!(fault, Fault::Blackhole { .. }));
        let delay_max = if record.is_in_real_time { REAL_DELAY_MAX } else { Nanos::ZERO };
        let steps = scenario.faults.iter().filter(|step| is_written(scenario, step)).map(Spanned::get_ref);
        let of_its_kind = steps.filter(|step| discriminant(&step.fault) == discriminant(fault));
        let is_its_time = |at: &Nanos| (*at..=*at + delay_max).contains(&from.since(record.begin));
        Trouble {
            at: *from,
            text: format!("the fault `{fault}`"),
            nodes: concerned_nodes(scenario, fault),
            window: if endangers_data { Mono(0) } else { *from }..=end.unwrap_or(NEVER),
            planned: of_its_kind.map(|step| step.at.0).filter(is_its_time).max(),
        }
    }

    fn of_order(
        scenario: &'a Scenario,
        completed: &CompletedOrder,
        step: &Spanned<OperatorStep>,
    ) -> Option<Trouble<'a>> {
        let is_failover = completed.promoted().is_some() || matches!(completed.order, Order::Failover { .. });
        is_failover.then(|| Trouble {
            at: completed.began,
            text: format!("the order `{}`", completed.order),
            nodes: node_names(scenario)
                .filter(|node| completed.machines.iter().any(|it| it == node))
                .collect(),
            window: ALWAYS,
            planned: is_written(scenario, step).then_some(step.get_ref().at.0),
        })
    }

    fn why_unmet(
        &self,
        scenario: &Scenario,
        users: &[User<'_>],
        holdings: &BTreeMap<&str, Holdings<'_>>,
    ) -> Option<String> {
        let is_in_time = |user: &&User<'_>| {
            user.at_work.start() <= self.window.end() && self.window.start() <= user.at_work.end()
        };
        let present: Vec<&User<'_>> = users.iter().filter(is_in_time).collect();
        if present.is_empty() {
            return Some("no client or program was at work then".to_owned());
        }
        // A node without a shard of its own, such as a spare, may matter to any.
        let shards = self.nodes.iter().map(|node| Shard::of(scenario, node, holdings));
        let shards: Vec<Shard<'_>> = shards.collect::<Option<_>>()?;
        if shards.is_empty() || shards.iter().any(|shard| present.iter().any(|user| shard.is_used_by(user))) {
            return None;
        }
        let names: BTreeSet<String> = shards.iter().map(|shard| shard.name(scenario)).collect();
        Some(format!("nothing used {} then", Vec::from_iter(names).join(" or ")))
    }
}

impl<'a> Shard<'a> {
    /// `None` if the node's data is not told apart from that of the others.
    fn of(scenario: &Scenario, node: &str, holdings: &BTreeMap<&'a str, Holdings<'_>>) -> Option<Shard<'a>> {
        let own = holdings.get(node)?;
        let mates =
            holdings.iter().filter(|(_, other)| !other.replication_ids.is_disjoint(&own.replication_ids));
        let shard = Shard {
            nodes: mates.clone().map(|(name, _)| *name).collect(),
            slots: mates.flat_map(|(_, mate)| mate.slots.iter().copied()).collect(),
        };
        let is_apart =
            !shard.slots.is_empty() || scenario.has_independent_primaries() && !scenario.is_managed();
        (is_apart && !shard.nodes.is_empty()).then_some(shard)
    }

    fn is_used_by(&self, user: &User<'_>) -> bool {
        user.may_use_any_node
            || self.nodes.iter().any(|node| user.nodes.contains(node))
            || self.slots.iter().any(|(first, last)| user.slots.range(first..=last).next().is_some())
    }

    /// The shard as a scenario calls it, with the slots that `slots` of a workload would need.
    fn name(&self, scenario: &Scenario) -> String {
        let nodes = self.nodes.join(", ");
        let Some((first, last)) = self.slots.iter().max_by_key(|(first, last)| last - first) else {
            return format!("the data of {nodes}");
        };
        let primaries = scenario.cluster.map_or(0, |cluster| cluster.primaries);
        let number = (1..=primaries).find(|number| {
            let (from, to) = slots_of_shard(primaries, *number);
            (*first..=*last).contains(&from.midpoint(to))
        });
        let name = number.map_or_else(|| "the shard".to_owned(), |number| format!("shard {number}"));
        format!("{name} ({nodes}; slots {first} to {last})")
    }
}

/// Whether the author has written this step. One that `[random_faults]` has drawn has no place in the file, while
/// `--random-faults` writes a new file, in which the author's steps cannot be told from the others.
fn is_written<T>(scenario: &Scenario, step: &Spanned<T>) -> bool {
    !step.span().is_empty() && !scenario.options.contains("--random-faults")
}

fn node_names(scenario: &Scenario) -> impl Iterator<Item = &str> {
    scenario.nodes.iter().map(|node| node.get_ref().name.as_str())
}

/// A fault between two sides is about the one with fewer nodes, which it takes away from the rest. Traffic among the rest
/// does not test it.
fn concerned_nodes<'a>(scenario: &'a Scenario, fault: &Fault) -> Vec<&'a str> {
    // A message of the bus may be about any shard, as a vote or a report of a failure is.
    if matches!(fault, Fault::Bus { .. }) {
        return Vec::new();
    }
    let (left, right) = fault.sides();
    let nodes_of = |side: &[&str], other: &[&str]| -> Vec<&'a str> {
        let is_on_it = |node: &&str| side.contains(node) || side.contains(&"*") && !other.contains(node);
        node_names(scenario).filter(is_on_it).collect()
    };
    let mut sides = [nodes_of(&left, &right), nodes_of(&right, &left)];
    sides.sort_by_key(Vec::len);
    let [fewer, more] = sides;
    if fewer.is_empty() || fewer.len() == more.len() {
        return [fewer, more].concat();
    }
    fewer
}

/// Empty if all nodes have the same data.
fn holdings<'a>(scenario: &Scenario, record: &'a RunRecord) -> BTreeMap<&'a str, Holdings<'a>> {
    let mut holdings: BTreeMap<&str, Holdings<'_>> = BTreeMap::new();
    let is_split = scenario.has_independent_primaries();
    let samples = record.samples.iter().filter(|sample| is_split || sample.state.view.is_some());
    for sample in samples {
        let held = holdings.entry(&sample.node).or_default();
        held.replication_ids.extend(Some(sample.state.replid.as_str()).filter(|id| !id.is_empty()));
        if let Some(member) = sample.state.view.as_ref().map(|view| view.own_member()) {
            held.slots.extend(&member.slots);
            held.slots.extend(member.open_slots.iter().map(|slot| (*slot, *slot)));
        }
    }
    holdings
}

fn users<'a>(scenario: &Scenario, record: &'a RunRecord) -> Vec<User<'a>> {
    let has_slots = scenario.cluster.is_some() || scenario.has_cluster_sites();
    let mut clients: BTreeMap<&str, User<'_>> = BTreeMap::new();
    for operation in &record.history {
        let user = clients.entry(&operation.client).or_insert_with(|| User::new(operation.invoked..=Mono(0)));
        let end = operation.completed.unwrap_or(NEVER);
        user.at_work = *user.at_work.start()..=end.max(*user.at_work.end());
        user.nodes.insert(&operation.node);
        user.slots.extend(has_slots.then(|| slot_of(operation.key.as_bytes())));
        user.may_use_any_node |= operation.action == Action::Publish;
    }
    let programs = record.programs.iter().filter(|program| !scenario.is_setup(&program.machine));
    clients.into_values().chain(programs.map(User::of_program)).collect()
}

impl<'a> User<'a> {
    fn new(at_work: RangeInclusive<Mono>) -> User<'a> {
        User { at_work, nodes: BTreeSet::new(), slots: BTreeSet::new(), may_use_any_node: false }
    }

    /// A program is at work for as long as it runs, since it may be waiting for a job or a message.
    fn of_program(program: &'a ProgramRun) -> User<'a> {
        let (traffic, mut user) = (&program.traffic, User::new(Mono(0)..=program.ended));
        // Beside real processes, not all traffic is seen.
        user.may_use_any_node = traffic.starts.is_empty();
        let unreadable = traffic.connections.iter().filter(|link| link.unreadable.is_some());
        user.nodes.extend(unreadable.map(|link| link.peer.as_str()));
        // A cluster client also greets the nodes that have none of its keys.
        for command in traffic.commands.iter().filter(|command| command.access.uses_keys_or_channels()) {
            user.slots.extend(command.keys.iter().map(|key| slot_of(key)));
            if command.error().is_none_or(|error| !error.starts_with("MOVED")) {
                user.nodes.insert(&traffic.connections[command.connection].peer);
            }
        }
        user
    }
}
