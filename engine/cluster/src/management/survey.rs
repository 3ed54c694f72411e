//! The manager's rounds: it asks all nodes for a report, plans, and sends the orders. The manager is the owner of the
//! lowest slot that has not failed, or the founder while there are no slots. It remembers only for how long things have
//! been as they are.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use squall_base::LogLevel;
use squall_clock::{Mono, Nanos};
use squall_planner::{Plan, Step};

use super::message::{Message, Order, Ranges, Report, Ticket};
use super::table::Sent;
use super::view::Census;
use crate::NodeId;
use crate::cluster::{Cluster, TICK};
use crate::member::Member;
use crate::slots::SLOT_COUNT;
use crate::wire::{Body, GossipKind};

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
}

impl Cluster {
    fn work_period(&self) -> Nanos {
        Nanos(TICK.0 * (1 + self.members.len() as u64 / NODES_PER_TICK))
    }

    pub(crate) fn rest_period(&self) -> Nanos {
        Nanos(self.options.node_timeout.0 / 4).clamp(REST_MIN, REST_MAX).max(Nanos(self.work_period().0 * 4))
    }

    pub(super) fn hears_manager(&self) -> bool {
        let patience = self.options.node_timeout + self.rest_period();
        self.management.plan.as_ref().is_some_and(|(_, at)| self.now.mono.since(*at) <= patience)
    }

    fn is_manager(&self) -> bool {
        let me = self.members.me();
        if self.members.assigned_slots() == 0 {
            // Without the founder, somebody has to say so.
            let stands_in = self.management.survey.is_some() || !self.hears_manager();
            let is_first =
                || self.members.iter().find(|node| node.is_healthy()).is_some_and(|node| node.id == me.id);
            return self.is_founder() || stands_in && self.members.len() > 1 && is_first();
        }
        me.is_voter() && self.manager() == Some(me.id)
    }

    /// Before there are slots, only a partial mesh knows it.
    pub(crate) fn manager(&self) -> Option<NodeId> {
        let manages = |node: &Member| !node.is_failed() && (node.is_managed || node.data_received.is_none());
        self.members.first_owner(manages).or(self.management.table.sender)
    }

    pub(crate) fn is_surveying(&self) -> bool {
        self.management.survey.is_some()
    }

    pub(super) fn poll_survey(&mut self) {
        if self.cluster_id().is_none() || self.is_forgotten() || !self.is_manager() {
            return self.management.survey = None;
        }
        let (now, work_period) = (self.now.mono, self.work_period());
        let survey = self.management.survey.get_or_insert_default();
        if let Some((node, ticket, order)) = survey.paced.pop_front() {
            return self.send_order(node, ticket, order);
        }
        let has_news = survey.version != self.durability.version && now.since(survey.began) >= work_period;
        match survey.awaited {
            Some(_) if now.since(survey.began).0 > self.options.node_timeout.0 / 2 => self.end_round(),
            None if now >= survey.next_round || has_news => self.begin_round(),
            _ => {}
        }
    }

    fn begin_round(&mut self) {
        let is_asked = |node: &Member| node.is_managed && node.is_healthy() && node.any_link().is_some();
        if self.is_partial_mesh() {
            self.send_table(is_asked);
        }
        let asked = self.members.peers().filter(|node| node.has_joined() && is_asked(node)).count();
        let plan = match &self.management.plan {
            Some((lines, _)) => lines.clone(),
            None => vec!["wait: the manager has just begun".to_owned()],
        };
        let (now, tombstones) = (self.now.mono, self.tombstone_digest());
        let survey = self.management.survey.as_mut().expect("this node is the manager");
        (survey.round, survey.began, survey.awaited) = (now.0, now, Some(asked));
        self.broadcast(
            &Body::Management(Message::Survey { round: now.0, plan, tombstones }.encode()),
            is_asked,
        );
        if asked == 0 {
            self.end_round();
        }
    }

    pub(super) fn take_report(&mut self, sender: NodeId, round: u64, report: Report) {
        let (known_nodes, tombstones) = (report.known_nodes, report.tombstones);
        let Some(survey) = self.management.survey.as_mut().filter(|survey| survey.round == round) else {
            return;
        };
        let Some(awaited) = survey.awaited else { return };
        survey.reports.insert(sender, report);
        let is_complete = survey.reports.len() >= awaited;
        if tombstones != self.tombstone_digest() {
            self.tell(sender, &self.tombstones());
        }
        if known_nodes < self.members.tally().joined && !self.is_partial_mesh() {
            let joined = self.members.iter().filter(|node| node.has_joined());
            let members = joined.map(|node| (node.id, node.host.clone(), node.ports)).collect();
            self.tell(sender, &Message::Members(members));
        }
        if is_complete {
            self.end_round();
        }
    }

    fn end_round(&mut self) {
        let (now, own) = (self.now.mono, self.report());
        let mut survey = self.management.survey.take().expect("this node is the manager");
        survey.reports.extend(own.map(|report| (self.my_id(), report)));
        survey.reports.retain(|id, _| self.members.joined(*id).is_some());
        survey.since.get_or_insert(now);
        let has_unowned = self.members.assigned_slots() < SLOT_COUNT;
        survey.unowned_since = survey.unowned_since.or(Some(now)).filter(|_| has_unowned);
        if survey.reports.values().any(|report| report.has_open_slots) {
            survey.open_slots_at = Some(now);
        }
        self.introduce_nodes(&mut survey);
        let outdated = self.outdated_members(&survey.reports);
        let (lines, is_working) = match self.obstacle(&survey, &outdated) {
            Some(reason) => (vec![format!("wait: {reason}")], false),
            None => {
                let census = self.census(&survey);
                let plan = squall_planner::plan(&census.view);
                self.note_durations(&mut survey, &plan, &census);
                plan.steps.iter().for_each(|step| self.order_step(step, &census, &mut survey));
                (lines_of(&plan, &census, &survey.reports), !plan.steps.is_empty())
            }
        };
        outdated.iter().for_each(|id| self.ping(*id, GossipKind::Ping));
        let before = self.management.plan.take().map(|(lines, _)| lines).unwrap_or_default();
        for line in lines.iter().filter(|line| !before.contains(line)) {
            let level = if line.starts_with("warning") { LogLevel::Warning } else { LogLevel::Notice };
            self.log(if outdated.is_empty() { level } else { LogLevel::Verbose }, format!("Manager: {line}"));
        }
        let period = match lines[0].starts_with("settled") {
            _ if is_working || lines != before => self.work_period(),
            true => self.rest_period(),
            false => Nanos(self.rest_period().0 / 2),
        };
        (survey.awaited, survey.next_round, survey.version) =
            (None, survey.began + period, self.durability.version);
        survey.table.reported = std::mem::take(&mut survey.reports).into_keys().collect();
        (self.management.plan, self.management.survey) = (Some((lines, now)), Some(survey));
    }

    /// Tells new nodes when all reports show the whole table. They never learn of a member without an address.
    fn introduce_nodes(&mut self, survey: &mut Survey) {
        let Survey { reports, introduced, .. } = survey;
        introduced.retain(|id| self.members.joined(*id).is_some());
        let new: Vec<NodeId> = reports.keys().filter(|id| !introduced.contains(id)).copied().collect();
        if new.is_empty() || self.is_alone() {
            return;
        }
        let with_address =
            self.members.iter().filter(|node| node.has_joined() && !node.host.is_empty()).count();
        let wanted = |id| if introduced.contains(id) { self.members.tally().joined } else { with_address };
        if reports.iter().all(|(id, report)| report.known_nodes >= wanted(id)) {
            for id in new {
                introduced.insert(id);
                match id == self.my_id() {
                    true => self.introduction.finish(),
                    false => self.tell(id, &Message::Introduced),
                }
            }
        }
    }

    fn note_durations(&self, survey: &mut Survey, plan: &Plan, census: &Census) {
        let now = self.now.mono;
        if plan.is_outage {
            survey.outage_at = Some(now);
        }
        survey.gives_up_failovers_since =
            survey.gives_up_failovers_since.or(Some(now)).filter(|_| plan.gives_up_failovers);
        if census.view.shards.iter().any(|shard| shard.delays_moves) {
            return;
        }
        survey.uneven_since = survey.uneven_since.or(Some(now)).filter(|_| plan.is_uneven);
        survey.is_rebalancing = plan.steps.iter().any(|step| matches!(step, Step::Move { .. }))
            || self.has_lasted(survey.uneven_since)
            || survey.is_rebalancing && !plan.is_settled();
    }

    pub(super) fn has_lasted(&self, since: Option<Mono>) -> bool {
        since.is_some_and(|at| {
            self.now.mono.since(at).0 / PATIENCE_NODE_TIMEOUTS >= self.options.node_timeout.0
        })
    }

    fn order_step(&mut self, step: &Step, census: &Census, survey: &mut Survey) {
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
            Step::Forget { node } => return self.bury(census.ids[*node]),
        };
        for (node, order) in orders {
            let id = census.ids[node];
            let Some(ticket) = reports.get(&id).map(|report| report.ticket) else { continue };
            if !self.is_partial_mesh() || !matches!(order, Order::Import { .. } | Order::TakeOver) {
                self.send_order(id, ticket, order);
            } else if paced.len() as u64 * TICK.0 < self.options.node_timeout.0 / 2 {
                // Later ones would come with an expired ticket. The next plan has them again.
                paced.push_back((id, ticket, order));
            }
        }
    }

    fn send_order(&mut self, node: NodeId, ticket: Ticket, order: Order) {
        match node == self.my_id() {
            true => self.take_order(node, ticket, order),
            false => self.tell(node, &Message::Order(ticket, order)),
        }
    }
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
