//! A cluster that runs itself (`cluster-seeds`). One node is the manager: it asks all others for a report, gives what
//! it learns to `squall-planner`, and sends the steps of the plan as orders. Safety never depends on there being one
//! manager, because the node that takes an order checks it.
//!
//! - `seeds`: which addresses a node asks; `founding`: how it founds a cluster or joins one;
//! - `membership`: the cluster's id, forgotten nodes, and CLUSTER DRAIN; `stored`: what nodes.conf keeps of that;
//! - `survey`: the manager's rounds; `view`: reports in the planner's terms; `table`: what it tells a partial mesh;
//! - `report`: what a node says of itself; `orders`: how it checks and takes a step;
//! - `takeover`: failover when too many primaries have lost their disks for an election, or for a manager;
//! - `message`: all that these send over the bus.

mod founding;
mod membership;
mod message;
mod orders;
mod report;
mod seeds;
mod stored;
mod survey;
mod table;
mod takeover;
mod view;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use squall_base::Address;
use squall_clock::{Mono, Nanos};

pub(crate) use self::message::Message;
pub(crate) use self::stored::Stored;
use crate::NodeId;
use crate::cluster::Cluster;
use crate::event::{BusLink, Event};
use crate::wire::{Body, Header};

/// The parameters of a cluster that runs itself.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ManagementOptions {
    /// `cluster-seeds`, with the ports of the bus.
    pub seeds: Vec<Address>,
    /// `cluster-expect`.
    pub founding_nodes: usize,
    /// `cluster-replicas`.
    pub replicas: usize,
    /// `cluster-groups`.
    pub has_groups: bool,
    /// `cluster-replace-after`.
    pub replace_after: Nanos,
    /// `cluster-rebalance-rate`.
    pub bytes_per_second: u64,
    /// `cluster-discard-lost-slots`.
    pub discards_lost_slots: bool,
    /// `cluster-manager-paused`.
    pub is_paused: bool,
    /// `maxmemory-policy` evicts keys.
    pub evicts: bool,
}

/// What only the server knows of this node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ServerFacts {
    pub has_keys: bool,
    /// The keys of slots that it has lost are being deleted.
    pub is_deleting: bool,
    pub memory_bytes: u64,
    pub memory_bytes_max: Option<u64>,
    /// None unless it belongs to a group, or looks for one.
    pub group: Option<GroupFacts>,
}

/// A group as one of its members knows it. Addresses are `host:port`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct GroupFacts {
    /// This member's address. None while it looks for its group.
    pub address: Option<String>,
    pub leads: bool,
    pub knows_primary: bool,
    /// It leads, and the list of members is committed.
    pub may_change: bool,
    /// Each member, and whether it answers and votes.
    pub listed: Vec<(String, bool)>,
    pub joining: Vec<String>,
    /// The group goes on without this member.
    pub is_removed: bool,
}

/// What the server has to do for the management of the cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ManagementOrder {
    /// Look the name up, then call `resolved`.
    Resolve(String),
    /// Found a group with these members; with two addresses, join that of the first.
    JoinGroup(Vec<Address>),
    AddMember(Address),
    RemoveMember(Address),
    /// Take the place of the group's primary.
    LeadGroup,
    /// Leave the group, if there is one, call `leave_shard`, and delete the dataset.
    LeaveShard,
    /// This node was forgotten. Save its keys under another name, do as for `LeaveShard`, and call `retired` when that is
    /// durable. It is repeated until then.
    Retire,
}

#[derive(Default)]
pub(crate) struct Management {
    pub stored: Stored,
    /// None until the dataset is loaded.
    facts: Option<ServerFacts>,
    seeds: seeds::Seeds,
    founding: founding::Founding,
    sizes: report::SlotSizes,
    duties: orders::Duties,
    /// The manager and the round that wait for this node's report.
    owed_report: Option<(NodeId, u64)>,
    table: table::Received,
    /// At the manager.
    survey: Option<Box<survey::Survey>>,
    /// The lines of the latest plan, and when they came.
    plan: Option<(Vec<String>, Mono)>,
    /// At a replica whose primary has vanished: since when no election is possible.
    without_majority_since: Option<Mono>,
    next_roll_call_tick: u64,
}

impl Cluster {
    /// Whether this node has `cluster-seeds`.
    pub fn is_managed(&self) -> bool {
        self.options.management.is_some()
    }

    /// To call before each `timeout` of a managed node. None while the dataset is being loaded.
    pub fn set_server_facts(&mut self, facts: Option<ServerFacts>) {
        self.management.facts = facts;
    }

    /// CLUSTER PLAN. Each line begins with its kind: `settled`, `step`, `wait`, `warning` or `drained`.
    pub fn plan(&self) -> Vec<String> {
        let Management { stored, plan, founding, seeds, .. } = &self.management;
        let mut lines = match (stored.cluster_id, plan) {
            (None, _) if stored.is_draining => {
                return vec![
                    "drained: this node can be stopped. CLUSTER DRAIN CANCEL lets it join again".into(),
                ];
            }
            (None, _) => vec![format!("wait: {}", founding.obstacle())],
            _ if self.is_forgotten() => vec!["wait: this node was forgotten, and gives up its data".into()],
            (_, Some((lines, _))) if self.hears_manager() => lines.clone(),
            _ if self.lacks_majority() => vec![format!("wait: {}", takeover::ADVICE)],
            _ => vec!["wait: this node has not heard from a manager".into()],
        };
        if stored.is_draining {
            lines.retain(|line| !line.starts_with("settled"));
            lines.insert(0, "wait: this node is draining".into());
        }
        lines.extend(
            seeds.foreign.iter().map(|seed| format!("warning: the seed {seed} belongs to another cluster")),
        );
        lines
    }

    /// Whether most primaries are silent, and it takes their votes to replace one. Groups vote for their own.
    fn lacks_majority(&self) -> bool {
        let tally = self.members.tally();
        tally.voters > 0 && tally.healthy_voters < self.members.quorum() && self.group.is_none()
    }

    pub(crate) fn poll_management(&mut self) {
        if !self.is_managed() || self.management.facts.is_none() {
            return self.management.survey = None;
        }
        self.poll_membership();
        self.hand_over_stuck_drain();
        self.poll_seeds();
        self.poll_duties();
        self.poll_takeover();
        self.recall_members();
        self.send_owed_report();
        self.poll_survey();
    }

    pub(crate) fn receive_management(&mut self, link: BusLink, header: &Header, bytes: &Bytes) {
        // A later release may send messages that this one does not know.
        let Some(message) = Message::decode(bytes).filter(|_| self.is_managed()) else { return };
        let is_ours = self.cluster_id() == Some(header.cluster_id);
        if is_ours && self.is_partial_mesh() && self.members.joined(header.sender).is_some() {
            // There may be no other message on this link, and none that tells the epoch in time for an order. A probe
            // has a link of its own, which does not replace the member's.
            if !matches!(message, Message::Probe(_)) {
                self.identify_inbound_link(link, header.sender);
            }
            self.raise_epoch(header.current_epoch);
        }
        match message {
            Message::Probe(hello) => self.answer_probe(link, header, &hello),
            Message::Hello(hello) => self.seed_answered(link, header, hello),
            _ if !is_ours => {}
            Message::Tombstones(tombstones) => self.merge_tombstones(tombstones),
            // A new node learns from it who the manager is.
            Message::Table(table) => self.take_table(link, header.sender, table),
            _ if self.members.joined(header.sender).is_none() => {}
            Message::Survey { round, plan, tombstones } => {
                self.answer_survey(header.sender, round, plan, tombstones)
            }
            Message::Report { round, report } => self.take_report(header.sender, round, *report),
            Message::Members(members) => self.add_members(members),
            Message::Order(ticket, order) => self.take_order(header.sender, ticket, order),
            Message::Owners(_) if !self.is_forgotten() => {}
            Message::Owners(rows) => self.take_rows(header.sender, &rows),
            Message::Introduced => self.introduction.finish(),
            Message::RejoinGroup(addresses) => self.rejoin_group(header.sender, addresses),
            Message::TableWanted => self.note_table_wanted(header.sender),
            Message::Doubts { doubted, suspected } => self.collect_doubts(header.sender, &doubted, suspected),
            Message::Doubted(nodes) => self.probe_doubted(&nodes),
            Message::Failed(_) if self.links.is_replaced(link) => {}
            Message::Failed(nodes) => nodes.into_iter().for_each(|id| self.handle_fail(header.sender, id)),
        }
    }

    fn policy(&self) -> &ManagementOptions {
        self.options.management.as_ref().expect("only a managed node gets here")
    }

    fn ask_server(&mut self, order: ManagementOrder) {
        self.push(Event::Management(order));
    }

    fn tell(&mut self, node: NodeId, message: &Message) {
        if let Some(header) = self.header() {
            self.send_to(node, &header, &Body::Management(message.encode()));
        }
    }

    fn tell_on(&mut self, link: BusLink, message: &Message) {
        if let Some(header) = self.header() {
            self.send_on(link, &header, &Body::Management(message.encode()));
        }
    }
}
