//! A managed cluster: one that runs itself (`cluster-seeds`).
//!
//! A new node **probes** the **seeds**, the addresses in its configuration. It joins their cluster, or takes
//! part in founding one. The node that founds it, the **founder**, takes the first slots.
//!
//! From then on the owner of the lowest slot is the **manager**. In each **round** of its **survey** it asks
//! all nodes for a **report**, gives what it learns to `squall-planner`, and sends the steps of the plan as
//! **orders**. Each order carries a **ticket** from its receiver's report, and the receiver checks that
//! nothing has changed since. So safety never depends on there being only one manager.
//!
//! A node that is **drained** gives its work away and leaves. A node that the cluster has forgotten leaves a
//! **tombstone**, by which it is recognised if it returns.
//!
//! - `seeds`: which addresses a node asks; `founding`: how it founds a cluster or joins one;
//! - `membership`: the cluster's id, whether its shards are groups, and forgotten nodes;
//! - `stored`: what nodes.conf keeps of that;
//! - `survey`: the manager's rounds; `view`: reports in the planner's terms; `table`: what it tells a partial
//!   mesh;
//! - `report`: what a node says of itself; `orders`: how it checks and takes a step;
//! - `takeover`: failover when too many primaries have lost their disks for an election, or for a manager;
//! - `message`: all that these send over the bus; `invariants`: what holds for them.

mod founding;
mod invariants;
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
use squall_clock::{Mono, Nanos, Now};

pub(crate) use self::invariants::Observed;
pub(crate) use self::membership::add_tombstone;
use self::membership::{add_members, hand_over_stuck_drain, merge_tombstones};
pub(crate) use self::message::Message;
use self::seeds::PROBES_OF_MEMBER;
pub use self::stored::Membership;
pub(crate) use self::survey::rest_period;
use self::table::take_rows;
use self::view::address_of;
use crate::cluster::Cluster;
use crate::event::{BusLink, Event};
use crate::wire::Header;
use crate::{NodeId, OrderResult, Slot};

const ASYNCHRONOUS: &str = "the shards are no groups, so a failover can lose acknowledged writes. cluster-groups yes \
    converts them, and cluster-groups no accepts that";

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
    pub groups: GroupChoice,
    /// Whether CLUSTER PLAN warns if the shards are no groups, because nothing says that the operator accepts lost writes.
    pub warns_of_losses: bool,
    /// How long the founders of a group listen for an existing one before they begin.
    pub group_listening_time: Nanos,
    /// `cluster-replace-after`.
    pub replace_after: Nanos,
    /// `cluster-rebalance-rate`.
    pub bytes_per_second: u64,
    /// `cluster-discard-lost-slots`.
    pub discards_lost_slots: bool,
    /// `cluster-manager-paused`.
    pub is_paused: bool,
    /// Whether `maxmemory-policy` evicts keys.
    pub evicts: bool,
}

/// What a node's configuration says about groups as shards.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum GroupChoice {
    Always,
    Never,
    /// The founder chooses, and a node that joins learns the choice from a member.
    AsTheCluster,
}

impl GroupChoice {
    /// Whether the node has groups, in a cluster that has chosen so.
    pub(crate) fn applied_to(self, cluster_has_groups: bool) -> bool {
        match self {
            GroupChoice::Always => true,
            GroupChoice::Never => false,
            GroupChoice::AsTheCluster => cluster_has_groups,
        }
    }
}

/// What only the server knows of this node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ServerFacts {
    pub has_keys: bool,
    /// Whether the keys of slots that this node has lost are still being deleted.
    pub is_deleting: bool,
    pub memory_bytes: u64,
    pub memory_bytes_max: Option<u64>,
    /// This node's group. `None` unless it belongs to one, or looks for one.
    pub group: Option<GroupFacts>,
}

/// A group as one of its members knows it. Addresses are `host:port`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct GroupFacts {
    /// This member's address. None while it looks for its group.
    pub address: Option<String>,
    pub leads: bool,
    pub knows_primary: bool,
    /// Whether this member leads, and the list of members is committed, so that it may change.
    pub may_change: bool,
    /// Each member, and whether it answers and votes.
    pub listed: Vec<(String, bool)>,
    /// The servers that the group awaits as new members.
    pub joining: Vec<String>,
    /// The group goes on without this member.
    pub is_removed: bool,
    /// This member has another address than the list says, and returns to its seat. A report has that as its activity.
    #[serde(skip)]
    pub has_moved: bool,
}

/// What the server has to do for the management of the cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ManagementOrder {
    /// Look the name up, then call `resolved`.
    Resolve(String),
    /// Found a group with these members. Two addresses mean: join the group of the first.
    JoinGroup(Vec<Address>),
    AddMember(Address),
    RemoveMember(Address),
    /// Take the place of the group's primary.
    LeadGroup,
    /// Make the dataset survive a loss of power at this node and at its replicas, then call `copies_secured`.
    SecureCopies,
    /// Leave the group, if there is one, call `leave_shard`, and delete the dataset.
    LeaveShard,
    /// This node was forgotten. Save its keys under another name, do as for `LeaveShard`, and call `retired`
    /// when that is durable. It is repeated until then.
    Retire,
}

/// A layer above the protocol. Its inputs come through [`Cluster::with_management`]. It acts on the cluster
/// that it is given, much as an operator does, and asks the server by [`ManagementOrder`]s.
#[derive(Default)]
pub(crate) struct Management {
    /// What the server has last said of this node. `None` until the dataset is loaded.
    facts: Option<ServerFacts>,
    pub seeds: seeds::Seeds,
    founding: founding::Founding,
    sizes: report::SlotSizes,
    orders: orders::OrderState,
    /// The manager and the round that wait for this node's report.
    owed_report: Option<(NodeId, u64)>,
    table: table::Received,
    /// The state of the rounds, while this node is the manager.
    survey: Option<Box<survey::Survey>>,
    /// The lines of the latest plan, and when they came.
    plan: Option<(Vec<String>, Mono)>,
    /// Since when this replica's primary has vanished, and no election is possible.
    without_majority_since: Option<Mono>,
    /// When such a replica of a partial mesh next pings all voters.
    next_voter_pings_tick: u64,
}

impl Management {
    fn plan(&self, cluster: &Cluster) -> Vec<String> {
        let Management { plan, founding, seeds, .. } = self;
        let stored = &cluster.membership;
        let mut lines = match (stored.cluster_id, plan) {
            (None, _) if stored.is_draining => {
                return vec![
                    "drained: this node can be stopped. CLUSTER DRAIN CANCEL lets it join again".into(),
                ];
            }
            (None, _) => vec![format!("wait: {}", founding.obstacle())],
            _ if cluster.is_forgotten() => {
                vec!["wait: this node was forgotten, and gives up its data".into()]
            }
            (_, Some((lines, _))) if self.hears_manager(cluster) => lines.clone(),
            _ if lacks_majority(cluster) => vec![format!("wait: {}", takeover::ADVICE)],
            _ => vec!["wait: this node has not heard from a manager".into()],
        };
        if stored.is_draining {
            lines.retain(|line| !line.starts_with("settled"));
            lines.insert(0, "wait: this node is draining".into());
        }
        lines.extend(
            seeds.foreign.iter().map(|seed| format!("warning: the seed {seed} belongs to another cluster")),
        );
        let policy = cluster.options.management.as_ref();
        if stored.has_groups() == Some(false) && policy.is_some_and(|policy| policy.warns_of_losses) {
            lines.push(format!("warning: {ASYNCHRONOUS}"));
        }
        lines
    }

    pub(crate) fn tick(&mut self, cluster: &mut Cluster) {
        // Until its dataset is loaded, a node does not know whether it has keys, on which nearly every
        // decision depends.
        if !cluster.is_managed() || self.facts.is_none() {
            self.survey = None;
            return;
        }
        self.poll_membership(cluster);
        hand_over_stuck_drain(cluster);
        self.poll_seeds(cluster);
        self.poll_group_search(cluster);
        self.poll_takeover(cluster);
        self.recall_members(cluster);
        self.send_owed_report(cluster);
        self.poll_survey(cluster);
    }

    pub(crate) fn receive(&mut self, cluster: &mut Cluster, link: BusLink, header: &Header, bytes: &Bytes) {
        // A later release may send messages that this one does not know.
        let Some(message) = Message::decode(bytes) else { return };
        if !cluster.is_managed() {
            return;
        }
        let is_ours = cluster.membership.cluster_id() == Some(header.cluster_id);
        // In a partial mesh there may be no gossip on this link. So this message has to show whose link it
        // is, and to bring the epoch in time for an order that takes a new one.
        if is_ours && cluster.members.is_partial_mesh() && cluster.members.joined(header.sender).is_some() {
            // A probe has a link of its own. If that counted as the member's newest, the real one would seem
            // replaced, and a FAIL on it would be dropped.
            if !matches!(message, Message::Probe(_)) {
                cluster.identify_inbound_link(link, header.sender);
            }
            cluster.raise_epoch(header.current_epoch);
        }
        match message {
            Message::Probe(hello) => self.answer_probe(cluster, link, header, &hello),
            Message::Hello(hello) => self.seeds.seed_answered(cluster, link, header, hello),
            // Probes find out who belongs to which cluster. Everything else counts only within one.
            _ if !is_ours => {}
            Message::Tombstones(tombstones) => merge_tombstones(cluster, tombstones),
            // A table is taken from an unknown sender too, because a new node learns from it who the manager
            // is.
            Message::Table(table) => self.take_table(cluster, link, header.sender, table),
            _ if cluster.members.joined(header.sender).is_none() => {}
            Message::Survey { round, plan, tombstones } => {
                self.answer_survey(cluster, header.sender, round, plan, tombstones)
            }
            Message::Report { round, report } => self.take_report(cluster, header.sender, round, *report),
            Message::Members(members) => add_members(cluster, members),
            Message::Order(ticket, order) => self.take_order(cluster, header.sender, ticket, order),
            // These rows are meant for a forgotten node only. A member gets its rows from the manager.
            Message::Owners(_) if !cluster.is_forgotten() => {}
            Message::Owners(rows) => take_rows(cluster, header.sender, &rows),
            Message::Introduced => cluster.introduction.finish(),
            Message::RejoinGroup(addresses) => self.rejoin_group(cluster, header.sender, addresses),
            Message::TableWanted => self.note_table_wanted(header.sender),
            Message::Doubts { doubted, suspected } => cluster
                .with_mesh(|mesh, cluster| mesh.collect_doubts(cluster, header.sender, &doubted, suspected)),
            Message::Doubted(nodes) => cluster.with_mesh(|mesh, cluster| mesh.probe_doubted(cluster, &nodes)),
            // As with FAIL, a message on a replaced link may have been delayed beyond the end of the failure.
            Message::Failed(_) if cluster.links.is_replaced(link) => {}
            Message::Failed(nodes) => {
                for id in nodes {
                    cluster.handle_fail(header.sender, id);
                }
            }
        }
    }
}

/// Whether most voters are silent, so that no replica can be elected. That does not hold for groups, whose
/// leaders vote in place of their former primaries.
fn lacks_majority(cluster: &Cluster) -> bool {
    let tally = cluster.members.tally();
    tally.voters > 0 && tally.healthy_voters < cluster.members.quorum() && cluster.group.is_none()
}

impl Cluster {
    /// Calls `input` with both the management and the rest of the cluster. The management is taken out
    /// meanwhile, so calls must not nest.
    pub(crate) fn with_management<R>(&mut self, input: impl FnOnce(&mut Management, &mut Cluster) -> R) -> R {
        let mut management = self.management.take().expect("inputs do not nest");
        let outcome = input(&mut management, self);
        self.management = Some(management);
        outcome
    }

    pub(crate) fn management(&self) -> &Management {
        self.management.as_ref().expect("no input is being handled")
    }

    /// Reports what only the server knows. It is called before each `timeout` of a managed node. `facts` is
    /// `None` while the dataset is being loaded. `measure` returns the bytes of a slot, and at how many keys
    /// it has looked.
    pub fn set_server_facts(
        &mut self,
        facts: Option<ServerFacts>,
        measure: impl FnMut(Slot) -> (u64, usize),
    ) {
        self.with_management(|management, cluster| {
            if let Some(facts) = &facts {
                management.sizes.measure(cluster, facts.memory_bytes, measure);
            }
            management.facts = facts;
        });
    }

    /// Reports the addresses that a name of `cluster-seeds` stands for, or none if it could not be looked up.
    pub fn resolved(&mut self, name: &str, hosts: Vec<String>, now: Now) {
        self.now = now;
        self.with_management(|management, _| management.seeds.resolved(name, hosts, now));
    }

    /// The answer to [`ManagementOrder::SecureCopies`].
    pub fn copies_secured(&mut self, now: Now) {
        self.now = now;
        self.with_management(|management, cluster| management.resume_held_order(cluster));
    }

    /// CLUSTER PLAN. Each line begins with its kind: `settled`, `step`, `wait`, `warning` or `drained`.
    pub fn plan(&self) -> Vec<String> {
        self.management().plan(self)
    }

    /// Whether this node has `cluster-seeds`.
    pub fn is_managed(&self) -> bool {
        self.options.management.is_some()
    }

    /// The address by which a group would know this node now, and those of all nodes of its group, including this one.
    pub fn addresses_of_group(&self) -> Option<(Address, Vec<Address>)> {
        let own = address_of(self.members.me())?;
        let others = self.members.of_shard(self.group?.shard).filter(|node| node.has_joined());
        let mut all: Vec<Address> = others.filter_map(address_of).chain([own.clone()]).collect();
        all.sort();
        all.dedup();
        Some((own, all))
    }

    /// Lets this node's configuration overrule what it has stored or learned about groups.
    pub(crate) fn apply_group_choice(&mut self) {
        if let Some(policy) = &self.options.management {
            self.membership.has_groups = policy.groups.applied_to(self.membership.has_groups);
        }
    }

    /// Whether the cluster goes on without this node. It then changes none of its keys until they are set
    /// aside.
    pub fn is_forgotten(&self) -> bool {
        self.membership.has_tombstone(self.my_id())
    }

    /// CLUSTER DRAIN, and its CANCEL.
    pub fn drain(&mut self, is_draining: bool, now: Now) -> OrderResult {
        self.now = now;
        if !self.is_managed() {
            return Err("ERR Only a cluster that runs itself drains nodes: set cluster-seeds".into());
        }
        let myself = self.my_id();
        let stored = &mut self.membership;
        stored.is_draining = is_draining;
        stored.is_drained &= is_draining;
        if is_draining && stored.cluster_id.is_none() {
            // It founds no cluster now, which frees those that have promised themselves to it.
            stored.promise.take_if(|promise| promise.founder == myself);
        }
        self.finish_command()
    }

    /// Reports that this forgotten node has set its data aside. It joins again under another id, unless it
    /// was drained.
    pub fn retired(&mut self, now: Now) {
        let is_draining = self.membership.is_draining;
        // A few peers are remembered across the reset. If this node is the only seed, it could not find the
        // cluster again without them.
        let peers = self.members.peers().filter(|node| node.outbound_is_open && !node.host.is_empty());
        let known =
            peers.take(PROBES_OF_MEMBER).map(|node| Address::new(&node.host, node.ports.bus)).collect();
        self.with_management(|management, _| management.seeds.known_members = known);
        self.reset(true, true, now).expect("an empty node can be reset");
        let text = if is_draining {
            "was drained, and can be stopped"
        } else {
            "was forgotten, and joins as a new one"
        };
        self.warning(format!("This node {text}"));
    }

    fn ask_server(&mut self, order: ManagementOrder) {
        self.push(Event::Management(order));
    }
}
