//! Short forms for several machines in a scenario file: a pattern (`ce*`), the name of a group of clients, and steps
//! that repeat for one machine after the other. They are written out when the file is read.

use serde::Deserialize;
use squall_clock::Nanos;
use squall_sim::{FaultStep, Span, is_role};
use toml::Spanned;

use crate::file::{OperatorStep, Order, Scenario, Setting, SiteSpec};

/// The machines to which short forms can refer.
struct Names {
    nodes: Vec<String>,
    /// Each group of clients, sentinels or programs with its machines.
    groups: Vec<(String, Vec<String>)>,
    sites: Vec<SiteSpec>,
    shards: u16,
}

/// The field `every` of the steps in a file. The steps themselves have no place for it.
#[derive(Deserialize, Default)]
pub(crate) struct Intervals {
    #[serde(default)]
    fault: Vec<Interval>,
    #[serde(default)]
    operator: Vec<Interval>,
}

#[derive(Deserialize, Default)]
struct Interval {
    every: Option<Span>,
}

impl Scenario {
    /// Gives each group of clients without a name the first one that is free.
    pub(crate) fn name_clients(&mut self) {
        while let Some(unnamed) = self.clients.iter().position(|group| group.get_ref().name.is_empty()) {
            let nodes = self.nodes.iter().map(|node| &node.get_ref().name);
            let groups = self.clients.iter().map(|group| &group.get_ref().name);
            let groups = groups.chain(self.sentinels.iter().map(|group| &group.get_ref().name));
            let count = self.clients[unnamed].get_ref().count;
            // The clients of `c` are called `c1`, `c2` and so on, and so are the second replicas of a
            // cluster. Two machines with one name would be refused.
            let is_free = |name: &String| {
                let mut numbers =
                    nodes.clone().filter_map(|node| node.strip_prefix(name)?.parse::<u32>().ok());
                !numbers.any(|number| (1..=count).contains(&number))
                    && !groups.clone().any(|group| group == name)
            };
            let mut names = ["c", "client"]
                .map(str::to_owned)
                .into_iter()
                .chain((2_u32..).map(|number| format!("client{number}-")));
            self.clients[unnamed].get_mut().name = names.find(is_free).expect("the names have no end");
        }
    }

    /// Writes out `group = true`: all nodes are members, the primary first, and the sentinels are gone.
    pub(crate) fn form_group(&mut self) {
        self.nodes.sort_by_key(|node| node.get_ref().replica_of.is_some());
        let members: Vec<String> =
            self.nodes.iter().map(|node| self.peer_address(&node.get_ref().name)).collect();
        self.server.insert("group-members".to_owned(), Setting::Text(members.join(" ")));
        self.nodes.iter_mut().for_each(|node| node.get_mut().replica_of = None);
        let sentinels = std::mem::take(&mut self.sentinels);
        let gone: Vec<String> = sentinels.iter().flat_map(|group| group.get_ref().machine_names()).collect();
        // A zone or fault that still named a removed sentinel would be refused for an unknown machine.
        let is_gone = |name: &str| gone.iter().any(|other| other == name);
        let zones = self.zones.iter_mut().map(|zone| &mut zone.get_mut().machines);
        for list in zones.chain(self.random_faults.iter_mut().map(|random| &mut random.nodes)) {
            list.retain(|name| !is_gone(name));
        }
        self.faults.retain(|step| !step.get_ref().fault.machine().is_some_and(is_gone));
        for step in &mut self.faults {
            step.get_mut().fault.expand(|name| is_gone(name).then(Vec::new));
        }
    }

    /// Writes out all short forms. Names that match nothing stay, so that they are reported.
    pub(crate) fn expand_names(&mut self, intervals: &Intervals) {
        let names = Names::of(self);
        for zone in &mut self.zones {
            names.expand(&mut zone.get_mut().machines, true);
        }
        if let Some(random) = &mut self.random_faults {
            names.expand(&mut random.nodes, true);
        }
        names.expand(&mut self.recovery.without, false);
        for group in &mut self.clients {
            let work = &mut group.get_mut().work;
            names.expand(&mut work.write_to, false);
            names.expand(&mut work.read_from, false);
            if work.write_to.is_empty() {
                work.write_to.clone_from(&names.nodes);
            }
        }
        let every = |steps: &[Interval], number: usize| steps.get(number).and_then(|step| step.every);
        let faults = std::mem::take(&mut self.faults).into_iter().enumerate();
        self.faults = faults
            .flat_map(|(number, step)| {
                let mut first = step.get_ref().clone();
                first.fault.expand(|name| names.matches(name, true));
                let machines = first.fault.machine().and_then(|name| {
                    names
                        .in_place_of_one(name)
                        .or_else(|| self.zone(name).filter(|zone| !zone.is_empty()).map(<[String]>::to_vec))
                });
                let one_each =
                    machines.and_then(|all| all.iter().map(|name| first.fault.of_machine(name)).collect());
                in_turn(
                    first.at,
                    every(&intervals.fault, number),
                    one_each.unwrap_or(vec![first.fault.clone()]),
                )
                .map(|(at, fault)| Spanned::new(step.span(), FaultStep { at, fault, ..first.clone() }))
                .collect::<Vec<_>>()
            })
            .collect();
        let orders = std::mem::take(&mut self.operator).into_iter().enumerate();
        self.operator = orders
            .flat_map(|(number, step)| {
                let mut first = step.get_ref().clone();
                let node = first.order.node_mut().cloned();
                let machines = node.and_then(|name| names.in_place_of_one(&name));
                let one_each =
                    machines.and_then(|all| all.iter().map(|name| first.order.of_node(name)).collect());
                in_turn(
                    first.at,
                    every(&intervals.operator, number),
                    one_each.unwrap_or(vec![first.order.clone()]),
                )
                .map(|(at, order)| Spanned::new(step.span(), OperatorStep { at, order }))
                .collect::<Vec<_>>()
            })
            .collect();
    }
}

/// Gives each thing its time: all at once, or one after the other.
fn in_turn<T>(first: Span, every: Option<Span>, things: Vec<T>) -> impl Iterator<Item = (Span, T)> {
    let interval = every.unwrap_or_default().0.0;
    let at = move |number: usize| Span(Nanos(first.0.0 + number as u64 * interval));
    things.into_iter().enumerate().map(move |(number, thing)| (at(number), thing))
}

impl Names {
    fn of(scenario: &Scenario) -> Names {
        let groups = scenario.clients.iter().map(|group| {
            let group = group.get_ref();
            (group.name.clone(), group.machine_names().collect())
        });
        let sentinels = scenario.sentinels.iter().map(|group| {
            let group = group.get_ref();
            (group.name.clone(), group.machine_names().collect())
        });
        let programs = scenario.programs.iter().map(Spanned::get_ref);
        let programs = programs.map(|spec| (spec.name.clone(), spec.machine_names().collect()));
        Names {
            nodes: scenario.nodes.iter().map(|node| node.get_ref().name.clone()).collect(),
            groups: groups.chain(sentinels).chain(programs).collect(),
            sites: scenario.sites.clone(),
            shards: scenario.cluster.map_or(0, |spec| spec.primaries),
        }
    }

    fn expand(&self, list: &mut Vec<String>, with_clients: bool) {
        let mut expanded: Vec<String> = Vec::new();
        for name in std::mem::take(list) {
            match self.matches(&name, with_clients) {
                // A machine may match two patterns of one list.
                // It is listed once all the same, or it would count as two machines, for example where random
                // faults draw from the list.
                Some(found) => found.into_iter().for_each(|name| {
                    if !expanded.contains(&name) {
                        expanded.push(name);
                    }
                }),
                None => expanded.push(name),
            }
        }
        *list = expanded;
    }

    /// Returns the machines that a short form stands for; `None` if the name is none, or matches nothing.
    fn matches(&self, name: &str, with_clients: bool) -> Option<Vec<String>> {
        // A lone `*` stays, because a fault reads it as everyone whom its other side does not name. A node's
        // name stays too, so that a group of the same name does not take its place.
        if name == "*" || self.nodes.iter().any(|node| node == name) {
            return None;
        }
        // Only the shard can be written out here. Which node has a role is decided during the run.
        if is_role(name) {
            let role = name.strip_suffix(" of shard *")?;
            return Some((1..=self.shards).map(|shard| format!("{role} of shard {shard}")).collect());
        }
        if let Some(site) = self.sites.iter().find(|site| site.name == name) {
            return Some(site.nodes.clone());
        }
        // Lists such as `write_to` accept only nodes, so `c*` must not match clients there.
        let groups = self.groups.iter().filter(|_| with_clients);
        if let Some((_, machines)) = groups.clone().find(|(group, _)| group == name) {
            return Some(machines.clone());
        }
        let machines = self.nodes.iter().chain(groups.flat_map(|(_, machines)| machines));
        let found: Vec<String> =
            machines.filter(|machine| name.contains('*') && is_match(name, machine)).cloned().collect();
        (!found.is_empty()).then_some(found)
    }

    /// Returns the machines of a short form where one machine stands. Nodes come first, so `*` is every node if there
    /// is any.
    fn in_place_of_one(&self, name: &str) -> Option<Vec<String>> {
        // `matches` leaves a lone `*` alone, while `**` is an ordinary pattern for every name.
        let pattern = if name == "*" { "**" } else { name };
        self.matches(pattern, false).or_else(|| self.matches(pattern, true))
    }
}

/// Tells whether the text matches a pattern in which `*` stands for any letters.
pub fn is_match(pattern: &str, text: &str) -> bool {
    match pattern.split_once('*') {
        None => pattern == text,
        Some((start, rest)) => text.strip_prefix(start).is_some_and(|text| {
            text.char_indices().map(|(at, _)| at).chain([text.len()]).any(|at| is_match(rest, &text[at..]))
        }),
    }
}

impl Order {
    /// Returns the node of an order that can be given to several nodes in turn.
    fn node_mut(&mut self) -> Option<&mut String> {
        match self {
            Order::Promote { node }
            | Order::Replicate { node, .. }
            | Order::HandOver { node, .. }
            | Order::Send { node, .. }
            | Order::SendOnce { node, .. }
            | Order::Pipeline { node, .. }
            | Order::SendInVain { node, .. }
            | Order::SendToProxy { node, .. }
            | Order::Restart { node, .. }
            | Order::Upgrade { node, .. }
            | Order::Failover { node, .. }
            | Order::Transaction { node, .. }
            | Order::Demote { node, .. }
            | Order::Stop { node, .. }
            | Order::Start { node, .. }
            | Order::Interrupt { node, .. }
            | Order::SwitchOver { node }
            | Order::BackUp { node }
            | Order::Restore { node }
            | Order::ShortenLog { node, .. }
            | Order::RemoveFiles { node, .. }
            | Order::TakeFiles { node }
            | Order::PutFiles { node, .. }
            | Order::StrayStart { node, .. }
            | Order::MoveFromRedis { node }
            | Order::EditReplicaof { node, .. }
            | Order::Await { node, .. } => Some(node),
            Order::RollingRestart { .. }
            | Order::HoldSyncs { .. }
            | Order::CreateGroup { .. }
            | Order::RecoverGroup { .. }
            | Order::Reshard { .. }
            | Order::Close { .. }
            | Order::Heal
            | Order::Wait { .. }
            | Order::Settle => None,
        }
    }

    /// Returns the same order for another node.
    fn of_node(&self, name: &str) -> Option<Order> {
        let mut order = self.clone();
        name.clone_into(order.node_mut()?);
        Some(order)
    }
}
