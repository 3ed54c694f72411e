//! The manager's table of nodes and their reports, in the planner's terms. The table says who belongs where,
//! also of nodes that are silent. A plan is made only if the reports confirm it.

use std::collections::{BTreeMap, BTreeSet};

use squall_base::Address;
use squall_clock::{Mono, Nanos};
use squall_planner::{Node, Policy, Presence, Shard, View};

use super::GroupFacts;
use super::lacks_majority;
use super::message::Report;
use super::survey::{Survey, has_lasted};
use crate::cluster::Cluster;
use crate::member::{Health, Member};
use crate::slots::{SLOT_COUNT, Slot};
use crate::{NodeId, ShardId};

/// One move takes at most what `cluster-rebalance-rate` allows in this many seconds.
const SECONDS_PER_MOVE: u64 = 2;

/// The size at which a reported slot is capped, so that a wrong report cannot make a sum overflow.
const SLOT_BYTES_MAX: u64 = 1 << 46;

type Reports = BTreeMap<NodeId, Report>;

/// The planner's view, in which a node is an index, and what turns such an index back into a node.
pub(super) struct Census {
    pub view: View,
    /// The id of each node of the view.
    pub ids: Vec<NodeId>,
    /// The address by which a group knows each node of the view.
    pub addresses: Vec<String>,
}

/// What the nodes of one shard have in common.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ShardKey {
    Group(ShardId),
    Primary(NodeId),
}

/// The address of a node in groups. A hostname is preferred, because it outlasts a change of the IP address.
pub(super) fn address_of(node: &Member) -> Option<Address> {
    let host = [&node.announced.hostname, &node.host].into_iter().find(|host| !host.is_empty())?;
    Some(Address::new(host, node.ports.client))
}

/// The name of a node in plans and in groups.
pub(super) fn name_of(node: &Member) -> String {
    address_of(node).map_or_else(|| node.id.to_string(), |address| address.to_string())
}

fn group_of(reports: &Reports, id: NodeId) -> Option<&GroupFacts> {
    reports.get(&id)?.facts.group.as_ref()
}

/// The shards that are known to be no groups: a node reports that it has slots or a primary there, and none reports a
/// group. A cluster of groups has them while it is converted.
fn asynchronous_shards(reports: &Reports) -> BTreeSet<ShardId> {
    let with_work =
        reports.values().filter(|report| report.slot_count > 0 || report.ticket.primary.is_some());
    let mut shards: BTreeSet<ShardId> = with_work.filter_map(|report| report.shard).collect();
    for shard in reports.values().filter(|report| report.facts.group.is_some()).filter_map(|it| it.shard) {
        shards.remove(&shard);
    }
    shards
}

impl Survey {
    /// The nodes whose reports differ from this node's table.
    pub(super) fn outdated_members(&self, cluster: &Cluster) -> Vec<NodeId> {
        let differs = |(id, report): &(&NodeId, &Report)| {
            let node = cluster.members.known(**id);
            (node.primary, node.shard, node.slots.len())
                != (report.ticket.primary, report.shard, report.slot_count)
        };
        self.reports.iter().filter(differs).map(|(id, _)| *id).collect()
    }

    /// Why no plan is made.
    pub(super) fn obstacle(&self, cluster: &Cluster, outdated: &[NodeId]) -> Option<String> {
        let reports = &self.reports;
        let has_groups = cluster.membership.has_groups;
        let named = |is_so: &dyn Fn(&Member, Option<&Report>) -> bool| {
            cluster
                .members
                .iter()
                .find(|node| node.has_joined() && is_so(node, reports.get(&node.id)))
                .map(name_of)
        };
        let reporting = |is_so: &dyn Fn(&Report) -> bool| named(&|_, report| report.is_some_and(is_so));
        let voters = cluster.members.owners().filter(|node| reports.contains_key(&node.id)).count();
        if let Some(name) = reporting(&|report| report.is_paused) {
            Some(format!("{name} has cluster-manager-paused"))
        } else if let Some(name) =
            named(&|node, _| !node.is_managed && node.data_received.is_some() && node.is_healthy())
        {
            Some(format!("{name} has no cluster-seeds, or is another server or an older release"))
        } else if self
            .open_slots_at
            .is_some_and(|at| cluster.now.mono.since(at) <= cluster.options.node_timeout)
        {
            // The manager would undo the operator's work. It waits for a node timeout, because no slot is
            // open between two of the operator's moves.
            Some("an operator moves slots with CLUSTER SETSLOT".to_owned())
        } else if let Some(name) = reporting(&|report| report.facts.group.is_some() && !has_groups) {
            // This manager would treat the members as plain replicas, and take them away from their group.
            Some(format!("{name} belongs to a group, and the manager lacks cluster-groups yes"))
        } else if lacks_majority(cluster) {
            Some(super::takeover::ADVICE.to_owned())
        } else if cluster.members.assigned_slots() > 0 && voters < cluster.members.quorum() {
            // This node may be in a minority, where the other side has another manager and the silent nodes
            // are healthy.
            Some(
                "the manager does not reach a majority of the primaries, so only failovers happen".to_owned(),
            )
        } else if let Some(name) =
            reporting(&|report| report.facts.group.as_ref().is_some_and(|it| it.address.is_none()))
        {
            Some(format!("{name} looks for its group"))
        } else {
            // A plan from a table that the reports contradict could count a copy or a slot twice, or not at
            // all.
            let is_changing = !outdated.is_empty() || cluster.members.pending_successors() > 0;
            let is_founding =
                !cluster.membership.is_founder() && reports.values().any(|report| report.is_founder);
            // Without the founder there is no plan. It may have taken the slots and serve behind a partition.
            // And if the others forgot it, no node would be left that may take the first slots.
            let lacks_founder = cluster.members.assigned_slots() == 0 && !cluster.membership.is_founder();
            let reason = if is_changing || is_founding {
                Some("roles or slots are changing")
            } else if lacks_founder && !cluster.options.policy().discards_lost_slots {
                Some(
                    "no node answers that has slots or has founded the cluster. Start it, or set \
                     cluster-discard-lost-slots yes at all nodes",
                )
            } else {
                None
            };
            reason.map(str::to_owned)
        }
    }

    /// Builds the planner's view from the table and the reports.
    pub(super) fn census(&self, cluster: &Cluster) -> Census {
        let options = cluster.options.policy();
        let reports = &self.reports;
        let members: Vec<&Member> = cluster.members.iter().filter(|node| node.has_joined()).collect();
        let address = |node: &&Member| {
            group_of(reports, node.id)
                .and_then(|group| group.address.clone())
                .unwrap_or_else(|| name_of(node))
        };
        let has_founder = cluster.members.assigned_slots() == 0 && cluster.membership.is_founder();
        // Slots without an owner are offered to the planner only after `cluster-replace-after`. Until then
        // their owner's claim may just be late.
        let is_overdue =
            self.unowned_since.is_some_and(|since| cluster.now.mono.since(since) >= options.replace_after);
        let slots = (0..if is_overdue && !has_founder { SLOT_COUNT } else { 0 }).map(Slot::at);
        // The planner waits for `cluster-expect` nodes before it forms the first shards. That wait is
        // bounded, because a node that has promised may never come.
        let is_young = self.since.is_none_or(|since| cluster.now.mono.since(since) < options.replace_after);
        let view = View {
            policy: Policy {
                founding_nodes: if is_young { options.founding_nodes } else { 0 },
                copies: options.replicas + 1,
                has_groups: cluster.membership.has_groups,
                evicts: options.evicts,
                discards_lost_slots: options.discards_lost_slots,
                move_bytes_max: options.bytes_per_second.saturating_mul(SECONDS_PER_MOVE),
            },
            nodes: members.iter().map(|node| self.node_in_view(cluster, node)).collect(),
            shards: self.shards_in_view(cluster, &members),
            founder: members.iter().position(|node| has_founder && node.id == cluster.my_id()),
            unowned_slots: slots
                .filter(|slot| cluster.members.owner(*slot).is_none())
                .map(Slot::number)
                .collect(),
            is_rebalancing: self.is_rebalancing,
            is_wavering: self.wavered_at.is_some() && !has_lasted(cluster, self.wavered_at),
            delays_giving_up_failovers: !has_lasted(cluster, self.gives_up_failovers_since),
        };
        let ids = members.iter().map(|node| node.id).collect();
        let mut census = Census { view, ids, addresses: members.iter().map(address).collect() };
        if cluster.membership.has_groups {
            census.compare_groups(reports);
        }
        census
    }

    fn node_in_view(&self, cluster: &Cluster, node: &Member) -> Node {
        let is_zone_named = !node.announced.zone.is_empty();
        let zone = if is_zone_named { &node.announced.zone } else { &node.host };
        let port = node.announced.first_shard_port;
        let process = (port != 0).then(|| format!("{}:{port}", node.host));
        let known =
            Node { name: name_of(node), zone: zone.clone(), is_zone_named, process, ..Node::default() };
        let Some(report) = self.reports.get(&node.id) else {
            return Node { presence: self.presence_of(cluster, node), ..known };
        };
        Node {
            is_draining: report.is_draining,
            is_in_sync: report.has_copy && report.is_linked,
            has_copy: report.has_copy,
            has_keys: report.facts.has_keys,
            is_steady: report.is_steady,
            lacks_groups: report.lacks_groups,
            memory_bytes: report.facts.memory_bytes,
            memory_bytes_max: report.facts.memory_bytes_max,
            ..known
        }
    }

    /// The presence of a node that has not reported. It is more than silent only if a majority has found it
    /// failed, so that a manager that is cut off replaces nobody. Before there are slots there is no
    /// majority, and the manager's own pings count.
    fn presence_of(&self, cluster: &Cluster, node: &Member) -> Presence {
        let silence = match node.health {
            Health::Failed { since } => cluster.now.mono.since(since),
            _ if cluster.members.assigned_slots() == 0 => cluster.silence_of(node),
            _ => Nanos::ZERO,
        };
        let replacement = node
            .replaced_by
            .filter(|id| self.reports.contains_key(id))
            .and_then(|id| cluster.members.get(id));
        // A node at the same address and with the same hostname is the same machine with an empty disk. The
        // former one cannot return, so it need not be awaited.
        let is_replaced =
            replacement.is_some_and(|replacement| replacement.announced.hostname == node.announced.hostname);
        let since_outage = self.outage_at.map_or(silence, |at: Mono| cluster.now.mono.since(at));
        // A new manager may have an old FAIL for a node that has long recovered. It first tries to reach the
        // node for a node timeout.
        let has_tried =
            self.since.is_some_and(|since| cluster.now.mono.since(since) >= cluster.options.node_timeout);
        if is_replaced && node.host.is_empty() && silence > Nanos::ZERO {
            Presence::Superseded
        } else if has_tried && silence.min(since_outage) >= cluster.options.policy().replace_after {
            Presence::Overdue
        } else {
            Presence::Silent
        }
    }

    /// Sorts the nodes into shards.
    fn shards_in_view(&self, cluster: &Cluster, members: &[&Member]) -> Vec<Shard> {
        let reports = &self.reports;
        let owners: BTreeMap<ShardId, NodeId> =
            cluster.members.owners().filter_map(|node| Some((node.shard?, node.id))).collect();
        let asynchronous = asynchronous_shards(reports);
        let is_asynchronous =
            |shard: Option<ShardId>| shard.is_some_and(|shard| asynchronous.contains(&shard));
        let key = |node: &Member| {
            let head = cluster.members.primary_or_self(cluster.members.primary_or_self(node));
            match (node.shard, head.shard.and_then(|shard| owners.get(&shard))) {
                (Some(shard), _) if cluster.membership.has_groups && !is_asynchronous(node.shard) => {
                    ShardKey::Group(shard)
                }
                // This replica was away while its shard was dissolved, and its primary has joined a group since. It counts as a
                // member that the group does not list, and so is told to leave. Otherwise the group would wait for its sync.
                _ if cluster.membership.has_groups
                    && let Some(shard) = head.shard.filter(|_| group_of(reports, head.id).is_some()) =>
                {
                    ShardKey::Group(shard)
                }
                // A primary that was replaced and has not returned yet keeps its place in its successor's
                // shard.
                (_, Some(owner)) if !head.is_voter() && !reports.contains_key(&head.id) => {
                    ShardKey::Primary(*owner)
                }
                _ => ShardKey::Primary(head.id),
            }
        };
        let mut shards: BTreeMap<ShardKey, Vec<usize>> = BTreeMap::new();
        for (place, node) in members.iter().enumerate() {
            shards.entry(key(node)).or_default().push(place);
        }
        let shard = |(key, places): (ShardKey, Vec<usize>)| {
            let rank = |place: &usize| {
                let node = members[*place];
                let group = group_of(reports, members[*place].id);
                let leads = group.is_some_and(|group| group.leads) || key == ShardKey::Primary(node.id);
                (node.is_voter().then_some(node.config_epoch), leads, group.is_some())
            };
            let primary = places.iter().copied().max_by_key(rank).expect("a shard has a node");
            let report = reports.get(&members[primary].id);
            let mut sizes = report.iter().flat_map(|report| &report.slot_bytes).peekable();
            let with_bytes = |slot: Slot| {
                while sizes.next_if(|(number, _)| *number < slot.number()).is_some() {}
                let size = sizes.next_if(|(number, _)| *number == slot.number());
                (slot.number(), size.map_or(0, |(_, bytes)| SLOT_BYTES_MAX.min(*bytes)))
            };
            let of_members = || places.iter().filter_map(|place| reports.get(&members[*place].id));
            let is_astray = |report: &Report| report.ticket.primary != Some(members[primary].id);
            let followers = places.iter().filter(|place| **place != primary);
            let mut followers = followers.filter_map(|place| reports.get(&members[*place].id));
            let is_led =
                report.is_some_and(|report| report.facts.group.as_ref().is_some_and(|group| group.leads));
            let is_disordered =
                is_led && followers.any(|report| is_astray(report) && report.facts.group.is_some());
            let disorder = || is_disordered.then(|| "gathers behind its primary".to_owned());
            Shard {
                primary,
                slots: members[primary].slots.iter().map(with_bytes).collect(),
                is_group: of_members().any(|report| report.facts.group.is_some()),
                is_being_replaced: cluster.membership.has_groups && is_asynchronous(members[primary].shard),
                vacant_addresses: Vec::new(),
                activity: of_members().find_map(|report| report.activity.clone()).or_else(disorder),
                delays_moves: report.is_some_and(|report| report.delays_moves),
                members: places,
            }
        };
        shards.into_iter().map(shard).collect()
    }
}

impl Census {
    /// Compares the nodes of each shard with the list of its group.
    fn compare_groups(&mut self, reports: &Reports) {
        let Census { view: View { nodes, shards, .. }, ids, addresses } = self;
        let is_free = |shard: &&Shard| {
            let node = &nodes[shard.primary];
            let is_willing = node.presence == Presence::Present && !node.is_draining && !node.has_keys;
            is_willing && shard.members.len() == 1 && shard.slots.is_empty() && !shard.is_group
        };
        let free: BTreeMap<&str, usize> = shards
            .iter()
            .filter(is_free)
            .map(|shard| (addresses[shard.primary].as_str(), shard.primary))
            .collect();
        for (number, shard) in shards.iter_mut().enumerate().filter(|(_, shard)| !shard.is_being_replaced) {
            let group = |node: usize| group_of(reports, ids[node]);
            let known = group(shard.primary).or(shard.members.iter().find_map(|node| group(*node)));
            let leader = group(shard.primary).filter(|group| group.may_change);
            let is_whole = shard.members.iter().all(|node| nodes[*node].presence == Presence::Present);
            let listed = || known.iter().flat_map(|group| &group.listed).map(|(address, _)| address);
            let awaited = || listed().chain(leader.iter().flat_map(|group| &group.joining));
            // Such a group has too few members left to elect a primary, and so can never add any. It has no
            // slots to lose, so it is dissolved.
            let is_defunct =
                shard.slots.is_empty() && is_whole && shard.members.len() * 2 <= listed().count();
            let is_defunct = is_defunct && !known.is_some_and(|group| group.knows_primary);
            for place in shard.members.iter().copied().filter(|_| shard.is_group || shard.members.len() > 1) {
                let node = &mut nodes[place];
                let address = &addresses[place];
                let is_online = |group: &GroupFacts| group.listed.contains(&(address.clone(), true));
                node.is_in_sync = reports.contains_key(&ids[place]) && known.is_some_and(is_online);
                node.has_copy = group(place).is_some();
                // A member that has moved is busy until the list has its new address, and keeps its copy meanwhile.
                let is_busy = reports.get(&ids[place]).is_some_and(|report| report.activity.is_some());
                let is_dropped = leader.is_some() && !is_busy && !awaited().any(|listed| listed == address);
                node.is_unlisted =
                    is_dropped || node.presence == Presence::Present && (!node.has_copy || is_defunct);
            }
            for address in awaited().filter(|address| {
                shard.members.iter().all(|node| addresses[*node] != **address || group(*node).is_none())
            }) {
                match free.get(address.as_str()) {
                    Some(node) => nodes[*node].listed_in = Some(number),
                    None if is_whole && leader.is_some() => shard.vacant_addresses.push(address.clone()),
                    None => {}
                }
            }
            if shard.is_group && leader.is_none() {
                shard.activity.get_or_insert_with(|| "has no primary, or changes its members".to_owned());
            }
        }
    }
}
