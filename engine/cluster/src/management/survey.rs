//! The manager's rounds: it asks all nodes for a report, plans, and sends the orders. The manager is the
//! owner of the lowest slot that has not failed, or the founder while there are no slots. It remembers only
//! for how long things have been as they are.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use squall_base::LogLevel;
use squall_clock::{Mono, Nanos};
use squall_planner::{Plan, Step};

use super::Management;
use super::membership::add_tombstone;
use super::message::{Message, Order, Ranges, Report, Ticket};
use super::table::Sent;
use super::view::Census;
use crate::NodeId;
use crate::cluster::{Cluster, TICK};
use crate::member::Member;
use crate::slots::SLOT_COUNT;
use crate::wire::GossipKind;

/// The time between rounds grows by a tick for each this many nodes.
const NODES_PER_TICK: u64 = 200;
/// The time between the rounds of a settled cluster is a quarter of the node timeout, within these bounds.
const REST_MIN: Nanos = Nanos::from_millis(500);
const REST_MAX: Nanos = Nanos::from_secs(2);
/// For how many node timeouts the shards have to be uneven before slots move. A drain that leaves too few
/// shards for a failover waits as long.
const PATIENCE_NODE_TIMEOUTS: u64 = 4;
/// How many lines of each kind CLUSTER PLAN shows.
const LINES_MAX: usize = 8;

/// The state of the manager.
#[derive(Default)]
pub(super) struct Survey {
    round: u64,
    began: Mono,
    /// When the first round ended.
    pub since: Option<Mono>,
    /// How many reports the running round waits for.
    awaited: Option<usize>,
    next_round: Mono,
    /// The version of this node's view when the last round ended.
    version: u64,
    pub reports: BTreeMap<NodeId, Report>,
    /// When a plan has last found an outage: so many silent nodes that only failovers happen.
    /// `cluster-replace-after` counts anew from then, or nodes that return a little later than the others
    /// would be replaced at once.
    pub outage_at: Option<Mono>,
    /// Since when some slots have no owner.
    pub unowned_since: Option<Mono>,
    /// When a report has last shown a slot that an operator moves.
    pub open_slots_at: Option<Mono>,
    uneven_since: Option<Mono>,
    /// When the shards have last ceased to be uneven without a move.
    pub wavered_at: Option<Mono>,
    pub is_rebalancing: bool,
    /// Since when the plans would leave too few shards for a failover.
    pub gives_up_failovers_since: Option<Mono>,
    pub table: Sent,
    /// The nodes that have been told that all others know them.
    introduced: BTreeSet<NodeId>,
    /// The waiting orders of a partial mesh that make their receiver take a new epoch. One is sent in each
    /// tick, since two at once would take the same epoch.
    paced: VecDeque<(NodeId, Ticket, Order)>,
    pub decision: Option<Decision>,
}

/// The last plan and what it was made from, for `invariants`.
pub(super) struct Decision {
    pub at: Mono,
    pub reports: BTreeMap<NodeId, Report>,
    pub census: Census,
    pub plan: Plan,
}

impl Survey {
    /// Tells new nodes that all others know them, once each report shows the whole table. A new node never
    /// learns of a member without an address, so that is not expected of it.
    fn introduce_nodes(&mut self, cluster: &mut Cluster) {
        let Survey { reports, introduced, .. } = self;
        introduced.retain(|id| cluster.members.joined(*id).is_some());
        let new: Vec<NodeId> = reports.keys().filter(|id| !introduced.contains(id)).copied().collect();
        // A founder that is still alone is not ready: the nodes that have promised have yet to join it.
        if new.is_empty() || cluster.members.is_alone() {
            return;
        }
        let with_address =
            cluster.members.iter().filter(|node| node.has_joined() && !node.host.is_empty()).count();
        let wanted = |id| if introduced.contains(id) { cluster.members.tally().joined } else { with_address };
        if reports.iter().all(|(id, report)| report.known_nodes >= wanted(id)) {
            for id in new {
                introduced.insert(id);
                if id == cluster.my_id() {
                    cluster.introduction.finish()
                } else {
                    cluster.send_management(id, &Message::Introduced)
                }
            }
        }
    }

    /// Notes for how long the plan's findings have held. The planner has no memory, and gets that with the
    /// next view.
    fn note_durations(&mut self, cluster: &Cluster, plan: &Plan, census: &Census) {
        let now = cluster.now.mono;
        if plan.is_outage {
            self.outage_at = Some(now);
        }
        self.gives_up_failovers_since =
            true_since(self.gives_up_failovers_since, plan.gives_up_failovers, now);
        // While a shard moves or measures its slots, the sizes say nothing about the balance.
        if census.view.shards.iter().any(|shard| shard.delays_moves) {
            return;
        }
        if self.uneven_since.is_some() && !plan.is_uneven && !self.is_rebalancing {
            self.wavered_at = Some(now);
        }
        self.uneven_since = true_since(self.uneven_since, plan.is_uneven, now);
        self.is_rebalancing = plan.steps.iter().any(|step| matches!(step, Step::Move { .. }))
            || has_lasted(cluster, self.uneven_since)
            || self.is_rebalancing && !plan.is_settled();
    }
}

impl Management {
    pub(super) fn hears_manager(&self, cluster: &Cluster) -> bool {
        let patience = cluster.options.node_timeout + rest_period(cluster);
        self.plan.as_ref().is_some_and(|(_, at)| cluster.now.mono.since(*at) <= patience)
    }

    fn is_manager(&self, cluster: &Cluster) -> bool {
        let me = cluster.members.me();
        if cluster.members.assigned_slots() == 0 {
            // Without the founder, the healthy node with the smallest id stands in, so that CLUSTER PLAN can
            // say what is missing.
            let stands_in = self.survey.is_some() || !self.hears_manager(cluster);
            let is_first =
                || cluster.members.iter().find(|node| node.is_healthy()).is_some_and(|node| node.id == me.id);
            return cluster.membership.is_founder() || stands_in && cluster.members.len() > 1 && is_first();
        }
        me.is_voter() && cluster.membership.manager(&cluster.members) == Some(me.id)
    }

    pub(crate) fn is_surveying(&self) -> bool {
        self.survey.is_some()
    }

    /// Begins and ends the rounds, if this node is the manager.
    pub(super) fn poll_survey(&mut self, cluster: &mut Cluster) {
        if cluster.membership.cluster_id().is_none() || cluster.is_forgotten() || !self.is_manager(cluster) {
            self.survey = None;
            return;
        }
        let now = cluster.now.mono;
        let work_period = work_period(cluster);
        let survey = self.survey.get_or_insert_default();
        if let Some((node, ticket, order)) = survey.paced.pop_front() {
            return self.send_order(cluster, node, ticket, order);
        }
        let has_news = survey.version != cluster.durability.version && now.since(survey.began) >= work_period;
        match survey.awaited {
            // A silent node must not hold the round up for longer, or the tickets of the others would expire.
            Some(_) if now.since(survey.began).0 > cluster.options.node_timeout.0 / 2 => {
                self.end_round(cluster)
            }
            None if now >= survey.next_round || has_news => self.begin_round(cluster),
            _ => {}
        }
    }

    fn begin_round(&mut self, cluster: &mut Cluster) {
        let is_asked = |node: &Member| node.is_managed && node.is_healthy() && node.any_link().is_some();
        let survey = self.survey.as_mut().expect("this node is the manager");
        if cluster.members.is_partial_mesh() {
            survey.send_table(cluster, is_asked);
        }
        let asked = cluster.members.peers().filter(|node| node.has_joined() && is_asked(node)).count();
        let plan = match &self.plan {
            Some((lines, _)) => lines.clone(),
            None => vec!["wait: the manager has just begun".to_owned()],
        };
        let now = cluster.now.mono;
        let tombstones = cluster.membership.tombstone_digest();
        survey.round = now.0;
        survey.began = now;
        survey.awaited = Some(asked);
        cluster.broadcast(&Message::Survey { round: now.0, plan, tombstones }.body(), is_asked);
        if asked == 0 {
            self.end_round(cluster);
        }
    }

    /// Takes a report for the running round. A late one of an earlier round is dropped, because it describes
    /// a state that may be over.
    pub(super) fn take_report(&mut self, cluster: &mut Cluster, sender: NodeId, round: u64, report: Report) {
        let known_nodes = report.known_nodes;
        let tombstones = report.tombstones;
        let Some(survey) = self.survey.as_mut().filter(|survey| survey.round == round) else {
            return;
        };
        let Some(awaited) = survey.awaited else { return };
        survey.reports.insert(sender, report);
        let is_complete = survey.reports.len() >= awaited;
        if tombstones != cluster.membership.tombstone_digest() {
            cluster.send_management(sender, &cluster.membership.tombstones());
        }
        // Gossip would bring the missing nodes too, but slowly, and orders that name them would be refused
        // meanwhile.
        if known_nodes < cluster.members.tally().joined && !cluster.members.is_partial_mesh() {
            let joined = cluster.members.iter().filter(|node| node.has_joined());
            let members = joined.map(|node| (node.id, node.host.clone(), node.ports)).collect();
            cluster.send_management(sender, &Message::Members(members));
        }
        if is_complete {
            self.end_round(cluster);
        }
    }

    /// Makes a plan from the reports, unless something forbids that, and sends its orders.
    fn end_round(&mut self, cluster: &mut Cluster) {
        let now = cluster.now.mono;
        let own = self.report(cluster);
        let mut survey = self.survey.take().expect("this node is the manager");
        survey.reports.extend(own.map(|report| (cluster.my_id(), report)));
        survey.reports.retain(|id, _| cluster.members.joined(*id).is_some());
        survey.since.get_or_insert(now);
        let has_unowned = cluster.members.assigned_slots() < SLOT_COUNT;
        survey.unowned_since = true_since(survey.unowned_since, has_unowned, now);
        if survey.reports.values().any(|report| report.has_open_slots) {
            survey.open_slots_at = Some(now);
        }
        survey.introduce_nodes(cluster);
        survey.table.reported = survey.reports.keys().copied().collect();
        let outdated = survey.outdated_members(cluster);
        let (lines, is_working) = match survey.obstacle(cluster, &outdated) {
            Some(reason) => (vec![format!("wait: {reason}")], false),
            None => {
                let census = survey.census(cluster);
                let plan = squall_planner::plan(&census.view);
                survey.note_durations(cluster, &plan, &census);
                for step in &plan.steps {
                    self.order_step(cluster, step, &census, &mut survey);
                }
                let reports = std::mem::take(&mut survey.reports);
                let outcome = (lines_of(&plan, &census, &reports), !plan.steps.is_empty());
                survey.decision = Some(Decision { at: now, reports, census, plan });
                outcome
            }
        };
        // The answer to a ping brings the table up to date for the next round.
        for id in &outdated {
            cluster.ping(*id, GossipKind::Ping);
        }
        let before = self.plan.take().map(|(lines, _)| lines).unwrap_or_default();
        for line in lines.iter().filter(|line| !before.contains(line)) {
            let level = if line.starts_with("warning") { LogLevel::Warning } else { LogLevel::Notice };
            cluster
                .log(if outdated.is_empty() { level } else { LogLevel::Verbose }, format!("Manager: {line}"));
        }
        let is_settled = lines[0].starts_with("settled");
        let period = if is_working || lines != before {
            work_period(cluster)
        } else if is_settled {
            rest_period(cluster)
        } else {
            Nanos(rest_period(cluster).0 / 2)
        };
        survey.awaited = None;
        survey.next_round = survey.began + period;
        survey.version = cluster.durability.version;
        survey.reports.clear();
        self.plan = Some((lines, now));
        self.survey = Some(survey);
    }

    /// Turns a step of the plan into orders, and sends them.
    fn order_step(&mut self, cluster: &mut Cluster, step: &Step, census: &Census, survey: &mut Survey) {
        let Survey { reports, paced, .. } = survey;
        let view = &census.view;
        let address = |node: usize| census.addresses[node].clone();
        let primary = |shard: &usize| view.shards[*shard].primary;
        let orders = match step {
            Step::Form { nodes } if view.policy.has_groups => {
                let addresses: Vec<String> = nodes.iter().copied().map(address).collect();
                nodes.iter().map(|node| (*node, Order::JoinGroup(addresses.clone()))).collect()
            }
            Step::Form { nodes } => {
                nodes[1..].iter().map(|node| (*node, Order::Replicate(census.ids[nodes[0]]))).collect()
            }
            Step::Add { node, shard } if view.counts_as_group(*shard) => {
                let present = view.shards[*shard]
                    .members
                    .iter()
                    .copied()
                    .find(|node| reports.contains_key(&census.ids[*node]));
                let contact =
                    Some(primary(shard)).filter(|node| reports.contains_key(&census.ids[*node])).or(present);
                let join = Order::JoinGroup(contact.into_iter().chain([*node]).map(address).collect());
                vec![(primary(shard), Order::AddMember(address(*node))), (*node, join)]
            }
            Step::Add { node, shard } => vec![(*node, Order::Replicate(census.ids[primary(shard)]))],
            Step::Release { node, shard } if view.counts_as_group(*shard) => {
                vec![(primary(shard), Order::RemoveMember(address(*node)))]
            }
            Step::Release { node, shard } => {
                let replica = census.ids[*node];
                let is_copy = view.nodes[*node].is_in_sync;
                vec![(primary(shard), Order::Release { replica, ticket: reports[&replica].ticket, is_copy })]
            }
            Step::Leave { node } => vec![(*node, Order::Leave)],
            Step::Unlist { shard, address } => vec![(primary(shard), Order::RemoveMember(address.clone()))],
            Step::HandOver { node, .. } => vec![(*node, Order::TakeOver)],
            Step::Claim { shard, slots } => vec![(primary(shard), Order::Claim(Ranges::of(slots)))],
            Step::Move { from, to, slots, bytes } => {
                let copies =
                    view.shards[*from].members.iter().filter(|node| view.nodes[**node].is_in_sync).count();
                let source = census.ids[primary(from)];
                let copies = copies.min(view.policy.copies);
                vec![(primary(to), Order::Import { source, slots: Ranges::of(slots), bytes: *bytes, copies })]
            }
            Step::Forget { node } => return add_tombstone(cluster, census.ids[*node]),
        };
        for (node, order) in orders {
            let id = census.ids[node];
            // A node that has not reported has given no ticket, and gets no order.
            let Some(ticket) = reports.get(&id).map(|report| report.ticket) else { continue };
            if !cluster.members.is_partial_mesh() || !matches!(order, Order::Import { .. } | Order::TakeOver)
            {
                self.send_order(cluster, id, ticket, order);
            } else if paced.len() as u64 * TICK.0 < cluster.options.node_timeout.0 / 2 {
                // The queue holds half a node timeout of orders. Later ones would come with an expired
                // ticket, and the next plan has them again.
                paced.push_back((id, ticket, order));
            }
        }
    }

    fn send_order(&mut self, cluster: &mut Cluster, node: NodeId, ticket: Ticket, order: Order) {
        if node == cluster.my_id() {
            self.take_order(cluster, node, ticket, order)
        } else {
            cluster.send_management(node, &Message::Order(ticket, order))
        }
    }
}

/// Since when a condition has been true without a break, given the earlier answer and whether it is true now.
fn true_since(earlier: Option<Mono>, is_true: bool, now: Mono) -> Option<Mono> {
    if is_true { earlier.or(Some(now)) } else { None }
}

/// The time between two rounds while something is going on.
fn work_period(cluster: &Cluster) -> Nanos {
    Nanos(TICK.0 * (1 + cluster.members.len() as u64 / NODES_PER_TICK))
}

/// The time between two rounds of a settled cluster.
pub(crate) fn rest_period(cluster: &Cluster) -> Nanos {
    Nanos(cluster.options.node_timeout.0 / 4).clamp(REST_MIN, REST_MAX).max(Nanos(work_period(cluster).0 * 4))
}

/// Whether something has held for `PATIENCE_NODE_TIMEOUTS`.
pub(super) fn has_lasted(cluster: &Cluster, since: Option<Mono>) -> bool {
    since.is_some_and(|at| {
        cluster.now.mono.since(at).0 / PATIENCE_NODE_TIMEOUTS >= cluster.options.node_timeout.0
    })
}

/// The lines of CLUSTER PLAN.
fn lines_of(plan: &Plan, census: &Census, reports: &BTreeMap<NodeId, Report>) -> Vec<String> {
    let view = &census.view;
    let shards = view.shards.iter().filter(|shard| !shard.slots.is_empty()).count();
    let settled =
        plan.is_settled().then(|| format!("settled: {shards} shards on {} nodes", view.nodes.len()));
    let mut lines: Vec<String> = settled.into_iter().collect();
    let failures = census.ids.iter().zip(&view.nodes).filter_map(|(id, node)| {
        Some(format!("{} could not take slots: {}", node.name, reports.get(id)?.failure.as_ref()?))
    });
    let steps = plan.steps.iter().map(|step| step.describe(view)).collect();
    let warnings = plan.warnings.iter().cloned().chain(failures).collect();
    for (kind, texts) in [("step", &steps), ("wait", &plan.waits), ("warning", &warnings)] {
        lines.extend(texts.iter().take(LINES_MAX).map(|text| format!("{kind}: {text}")));
        if texts.len() > LINES_MAX {
            lines.push(format!("{kind}: and {} more", texts.len() - LINES_MAX));
        }
    }
    lines
}
