//! The manager's rounds: it asks all nodes for a report, plans, and sends the orders. The manager is the owner of the
//! lowest slot that has not failed, or the founder while there are no slots. It remembers only for how long things have
//! been as they are.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use squall_base::LogLevel;
use squall_clock::{Mono, Nanos};
use squall_planner::{Plan, Step};

use super::Management;
use super::membership::bury;
use super::message::{Message, Order, Ranges, Report, Ticket};
use super::table::Sent;
use super::view::Census;
use crate::NodeId;
use crate::cluster::{Cluster, TICK};
use crate::member::Member;
use crate::slots::SLOT_COUNT;
use crate::wire::GossipKind;

/// Rounds take a tick longer for so many nodes.
const NODES_PER_TICK: u64 = 200;
/// The time between the rounds of a settled cluster is a quarter of the node timeout, within these bounds.
const REST_MIN: Nanos = Nanos::from_millis(500);
const REST_MAX: Nanos = Nanos::from_secs(2);
/// For so many node timeouts shards are uneven, or too few for failovers, before slots move.
const PATIENCE_NODE_TIMEOUTS: u64 = 4;
/// Lines of each kind in a plan.
const LINES_MAX: usize = 8;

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
    /// When there was an outage last. Nodes that return from it get their time anew.
    pub outage_at: Option<Mono>,
    pub unowned_since: Option<Mono>,
    pub open_slots_at: Option<Mono>,
    uneven_since: Option<Mono>,
    pub is_rebalancing: bool,
    pub gives_up_failovers_since: Option<Mono>,
    pub table: Sent,
    /// The nodes that have been told that all others know them.
    introduced: BTreeSet<NodeId>,
    /// In a partial mesh: orders that take a new epoch. One is sent in each tick, since two would take the same.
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
    /// Tells new nodes when all reports show the whole table. They never learn of a member without an address.
    fn introduce_nodes(&mut self, cluster: &mut Cluster) {
        let Survey { reports, introduced, .. } = self;
        introduced.retain(|id| cluster.members.joined(*id).is_some());
        let new: Vec<NodeId> = reports.keys().filter(|id| !introduced.contains(id)).copied().collect();
        if new.is_empty() || cluster.members.is_alone() {
            return;
        }
        let with_address =
            cluster.members.iter().filter(|node| node.has_joined() && !node.host.is_empty()).count();
        let wanted = |id| if introduced.contains(id) { cluster.members.tally().joined } else { with_address };
        if reports.iter().all(|(id, report)| report.known_nodes >= wanted(id)) {
            for id in new {
                introduced.insert(id);
                match id == cluster.my_id() {
                    true => cluster.introduction.finish(),
                    false => cluster.tell(id, &Message::Introduced),
                }
            }
        }
    }

    fn note_durations(&mut self, cluster: &Cluster, plan: &Plan, census: &Census) {
        let now = cluster.now.mono;
        if plan.is_outage {
            self.outage_at = Some(now);
        }
        self.gives_up_failovers_since =
            self.gives_up_failovers_since.or(Some(now)).filter(|_| plan.gives_up_failovers);
        if census.view.shards.iter().any(|shard| shard.delays_moves) {
            return;
        }
        self.uneven_since = self.uneven_since.or(Some(now)).filter(|_| plan.is_uneven);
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
            // Without the founder, somebody has to say so.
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

    pub(super) fn poll_survey(&mut self, cluster: &mut Cluster) {
        if cluster.membership.cluster_id().is_none() || cluster.is_forgotten() || !self.is_manager(cluster) {
            return self.survey = None;
        }
        let (now, work_period) = (cluster.now.mono, work_period(cluster));
        let survey = self.survey.get_or_insert_default();
        if let Some((node, ticket, order)) = survey.paced.pop_front() {
            return self.send_order(cluster, node, ticket, order);
        }
        let has_news = survey.version != cluster.durability.version && now.since(survey.began) >= work_period;
        match survey.awaited {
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
        let (now, tombstones) = (cluster.now.mono, cluster.membership.tombstone_digest());
        (survey.round, survey.began, survey.awaited) = (now.0, now, Some(asked));
        cluster.broadcast(&Message::Survey { round: now.0, plan, tombstones }.body(), is_asked);
        if asked == 0 {
            self.end_round(cluster);
        }
    }

    pub(super) fn take_report(&mut self, cluster: &mut Cluster, sender: NodeId, round: u64, report: Report) {
        let (known_nodes, tombstones) = (report.known_nodes, report.tombstones);
        let Some(survey) = self.survey.as_mut().filter(|survey| survey.round == round) else {
            return;
        };
        let Some(awaited) = survey.awaited else { return };
        survey.reports.insert(sender, report);
        let is_complete = survey.reports.len() >= awaited;
        if tombstones != cluster.membership.tombstone_digest() {
            cluster.tell(sender, &cluster.membership.tombstones());
        }
        if known_nodes < cluster.members.tally().joined && !cluster.members.is_partial_mesh() {
            let joined = cluster.members.iter().filter(|node| node.has_joined());
            let members = joined.map(|node| (node.id, node.host.clone(), node.ports)).collect();
            cluster.tell(sender, &Message::Members(members));
        }
        if is_complete {
            self.end_round(cluster);
        }
    }

    fn end_round(&mut self, cluster: &mut Cluster) {
        let (now, own) = (cluster.now.mono, self.report(cluster));
        let mut survey = self.survey.take().expect("this node is the manager");
        survey.reports.extend(own.map(|report| (cluster.my_id(), report)));
        survey.reports.retain(|id, _| cluster.members.joined(*id).is_some());
        survey.since.get_or_insert(now);
        let has_unowned = cluster.members.assigned_slots() < SLOT_COUNT;
        survey.unowned_since = survey.unowned_since.or(Some(now)).filter(|_| has_unowned);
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
                plan.steps.iter().for_each(|step| self.order_step(cluster, step, &census, &mut survey));
                let reports = std::mem::take(&mut survey.reports);
                let outcome = (lines_of(&plan, &census, &reports), !plan.steps.is_empty());
                survey.decision = Some(Decision { at: now, reports, census, plan });
                outcome
            }
        };
        outdated.iter().for_each(|id| cluster.ping(*id, GossipKind::Ping));
        let before = self.plan.take().map(|(lines, _)| lines).unwrap_or_default();
        for line in lines.iter().filter(|line| !before.contains(line)) {
            let level = if line.starts_with("warning") { LogLevel::Warning } else { LogLevel::Notice };
            cluster
                .log(if outdated.is_empty() { level } else { LogLevel::Verbose }, format!("Manager: {line}"));
        }
        let period = match lines[0].starts_with("settled") {
            _ if is_working || lines != before => work_period(cluster),
            true => rest_period(cluster),
            false => Nanos(rest_period(cluster).0 / 2),
        };
        (survey.awaited, survey.next_round, survey.version) =
            (None, survey.began + period, cluster.durability.version);
        survey.reports.clear();
        (self.plan, self.survey) = (Some((lines, now)), Some(survey));
    }

    fn order_step(&mut self, cluster: &mut Cluster, step: &Step, census: &Census, survey: &mut Survey) {
        let Survey { reports, paced, .. } = survey;
        let (view, address) = (&census.view, |node: usize| census.addresses[node].clone());
        let primary = |shard: &usize| view.shards[*shard].primary;
        let orders = match step {
            Step::Form { nodes } if view.policy.has_groups => {
                let addresses: Vec<String> = nodes.iter().copied().map(address).collect();
                nodes.iter().map(|node| (*node, Order::JoinGroup(addresses.clone()))).collect()
            }
            Step::Form { nodes } => {
                nodes[1..].iter().map(|node| (*node, Order::Replicate(census.ids[nodes[0]]))).collect()
            }
            Step::Add { node, shard } if view.policy.has_groups => {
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
            Step::Release { node, shard } if view.policy.has_groups => {
                vec![(primary(shard), Order::RemoveMember(address(*node)))]
            }
            Step::Release { node, shard } => {
                let (replica, is_copy) = (census.ids[*node], view.nodes[*node].is_in_sync);
                vec![(primary(shard), Order::Release { replica, ticket: reports[&replica].ticket, is_copy })]
            }
            Step::Leave { node } => vec![(*node, Order::Leave)],
            Step::Unlist { shard, address } => vec![(primary(shard), Order::RemoveMember(address.clone()))],
            Step::HandOver { node, .. } => vec![(*node, Order::TakeOver)],
            Step::Claim { shard, slots } => vec![(primary(shard), Order::Claim(Ranges::of(slots)))],
            Step::Move { from, to, slots, bytes } => {
                let copies =
                    view.shards[*from].members.iter().filter(|node| view.nodes[**node].is_in_sync).count();
                let (source, copies) = (census.ids[primary(from)], copies.min(view.policy.copies));
                vec![(primary(to), Order::Import { source, slots: Ranges::of(slots), bytes: *bytes, copies })]
            }
            Step::Forget { node } => return bury(cluster, census.ids[*node]),
        };
        for (node, order) in orders {
            let id = census.ids[node];
            let Some(ticket) = reports.get(&id).map(|report| report.ticket) else { continue };
            if !cluster.members.is_partial_mesh() || !matches!(order, Order::Import { .. } | Order::TakeOver)
            {
                self.send_order(cluster, id, ticket, order);
            } else if paced.len() as u64 * TICK.0 < cluster.options.node_timeout.0 / 2 {
                // Later ones would come with an expired ticket. The next plan has them again.
                paced.push_back((id, ticket, order));
            }
        }
    }

    fn send_order(&mut self, cluster: &mut Cluster, node: NodeId, ticket: Ticket, order: Order) {
        match node == cluster.my_id() {
            true => self.take_order(cluster, node, ticket, order),
            false => cluster.tell(node, &Message::Order(ticket, order)),
        }
    }
}

fn work_period(cluster: &Cluster) -> Nanos {
    Nanos(TICK.0 * (1 + cluster.members.len() as u64 / NODES_PER_TICK))
}

pub(crate) fn rest_period(cluster: &Cluster) -> Nanos {
    Nanos(cluster.options.node_timeout.0 / 4).clamp(REST_MIN, REST_MAX).max(Nanos(work_period(cluster).0 * 4))
}

pub(super) fn has_lasted(cluster: &Cluster, since: Option<Mono>) -> bool {
    since.is_some_and(|at| {
        cluster.now.mono.since(at).0 / PATIENCE_NODE_TIMEOUTS >= cluster.options.node_timeout.0
    })
}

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
