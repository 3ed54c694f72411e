//! How a node checks an order of the manager, and carries it out.
//!
//! The manager's view may be old, and there may be two managers. So everything that changes the copies of a
//! shard passes through its primary, which takes one such order at a time. Otherwise:
//!
//! 1. A has one replica more than it needs. One manager tells A1 to leave, and another tells A2.
//! 2. Both obey and delete their data, and the shard has too few copies.
//!
//! A primary lets a replica go only if enough stay, and these have the data on disk. It takes slots only with
//! enough replicas and enough memory.

use rand_core::Rng;
use squall_base::{Address, LogLevel};
use squall_clock::{Mono, Nanos};

use super::message::{Message, Order, Ticket};
use super::{GroupFacts, Management, ManagementOrder, ServerFacts};
use crate::cluster::Cluster;
use crate::slots::SlotSet;
use crate::{Epoch, FailoverKind, NodeId};

/// How long a node looks for the group that it was told to found or join, in addition to a quarter of the
/// node timeout and the time for which founders only listen. A shorter search would end before any group could begin.
const GROUP_SEARCH_TIME: Nanos = Nanos::from_secs(2);

/// What a node remembers of the orders that it has taken.
#[derive(Default)]
pub(super) struct OrderState {
    /// The number in this node's tickets. It begins at random, so that no ticket outlives a restart.
    turn: Option<u64>,
    /// A replica that this primary has dismissed, and until when it may still obey.
    dismissed: Option<(NodeId, Mono)>,
    /// No further slots are taken before this, for `cluster-rebalance-rate`.
    pub(super) rests_until: Mono,
    group_search_until: Mono,
    /// An order that waits until the shard's copies are secured, with its sender and its ticket.
    held_order: Option<(NodeId, Ticket, Order)>,
}

/// The error says which assumption does not hold.
type Checked = Result<(), std::borrow::Cow<'static, str>>;

fn assume(is_so: bool, otherwise: &'static str) -> Checked {
    if is_so { Ok(()) } else { Err(otherwise.into()) }
}

fn parse_address(text: &str) -> Result<Address, &'static str> {
    text.parse().map_err(|()| "it names no address")
}

impl OrderState {
    /// A ticket for this node's present state.
    pub(super) fn ticket(&mut self, cluster: &mut Cluster) -> Ticket {
        let turn = *self.turn.get_or_insert_with(|| cluster.rng.next_u64());
        let me = cluster.members.me();
        // Without slots an epoch says nothing. New nodes change theirs often to resolve collisions, which
        // would void all their tickets.
        let epoch = if me.slots.is_empty() { Epoch::ZERO } else { me.config_epoch };
        Ticket { turn, issued: cluster.now.mono.0, epoch, primary: me.primary }
    }

    pub(super) fn is_resting(&self, cluster: &Cluster) -> bool {
        cluster.now.mono < self.rests_until
    }

    /// Whether a dismissed replica may still leave. It still counts as a copy then, so no further order is
    /// taken.
    pub(super) fn is_releasing(&self, cluster: &Cluster) -> bool {
        self.dismissed.is_some_and(|(replica, until)| {
            cluster.now.mono <= until
                && cluster.members.get(replica).is_some_and(|node| node.primary == Some(cluster.my_id()))
        })
    }
}

impl Management {
    /// Gives up the search for a group that does not come about, so that this node is free for another order.
    pub(super) fn poll_group_search(&mut self, cluster: &mut Cluster) {
        let group = self.facts.as_ref().and_then(|facts| facts.group.as_ref());
        let is_searching = group.is_some_and(|group| group.address.is_none()) && cluster.group.is_none();
        if is_searching && cluster.membership.has_groups && cluster.now.mono >= self.orders.group_search_until
        {
            cluster.ask_server(ManagementOrder::LeaveShard);
        }
    }

    /// Carries an order out, or holds it back until the shard's copies are secured.
    pub(super) fn take_order(&mut self, cluster: &mut Cluster, sender: NodeId, ticket: Ticket, order: Order) {
        if self.needs_secured_copies(&order) && self.check_ticket(cluster, ticket).is_ok() {
            self.orders.held_order = Some((sender, ticket, order));
            return cluster.ask_server(ManagementOrder::SecureCopies);
        }
        self.check_and_execute(cluster, sender, ticket, order);
    }

    /// Carries the held order out, now that the copies are secured. If that took so long that the ticket has
    /// expired, the manager repeats its order, and the second time little is left to write.
    pub(super) fn resume_held_order(&mut self, cluster: &mut Cluster) {
        if let Some((sender, ticket, order)) = self.orders.held_order.take() {
            self.check_and_execute(cluster, sender, ticket, order);
        }
    }

    /// Whether the shard's other copies have to be on disk before this order. Otherwise:
    ///
    /// 1. A1 has the shard's only saved copy. A, and the new replica A2, have the keys in memory alone.
    /// 2. A1 is released, and deletes its files.
    /// 3. The power fails, and keys that were saved long ago are lost.
    fn needs_secured_copies(&self, order: &Order) -> bool {
        let group = self.facts.as_ref().and_then(|facts| facts.group.as_ref());
        match order {
            // After a power cut the new primary would return empty, and its replicas would follow it. A group
            // elects the member with the most data instead.
            Order::TakeOver => group.is_none(),
            // The node that leaves deletes its files.
            Order::Release { is_copy, .. } => *is_copy,
            Order::RemoveMember(address) => {
                group.is_some_and(|it| it.listed.contains(&(address.clone(), true)))
            }
            _ => false,
        }
    }

    fn check_and_execute(&mut self, cluster: &mut Cluster, sender: NodeId, ticket: Ticket, order: Order) {
        match self.check_ticket(cluster, ticket).and_then(|()| self.execute_order(cluster, sender, order)) {
            // The ticket is used up, so that no second order can rest on the same report.
            Ok(()) => self.orders.turn = Some(ticket.turn.wrapping_add(1)),
            Err(reason) => {
                cluster.log(LogLevel::Verbose, format!("An order of {sender} is refused: {reason}"))
            }
        }
    }

    /// Follows the recall of a group's member. That needs no ticket: only an empty node without work obeys,
    /// and it gives up unless the group takes it in.
    pub(super) fn rejoin_group(&mut self, cluster: &mut Cluster, sender: NodeId, addresses: Vec<String>) {
        if !cluster.is_forgotten() {
            _ = self.execute_order(cluster, sender, Order::JoinGroup(addresses));
        }
    }

    /// Checks that this node is still as it was in the report from which the order was planned, and is free
    /// to act.
    fn check_ticket(&mut self, cluster: &mut Cluster, ticket: Ticket) -> Checked {
        let current = Ticket { issued: ticket.issued, ..self.orders.ticket(cluster) };
        assume(ticket == current, "this node has changed since its report")?;
        // A late order may rest on a view of the other nodes that is long outdated. The bound also tells a
        // primary for how long a dismissed replica may still obey.
        assume(
            cluster.now.mono.since(Mono(ticket.issued)) <= cluster.options.node_timeout,
            "it comes too late",
        )?;
        assume(!cluster.options.policy().is_paused && !cluster.is_forgotten(), "this node takes no orders")?;
        assume(self.activity(cluster).is_none(), "this node is busy")
    }

    /// Checks what this kind of order assumes, and carries it out.
    fn execute_order(&mut self, cluster: &mut Cluster, sender: NodeId, order: Order) -> Checked {
        let facts = self.facts.clone().ok_or("the dataset is being loaded")?;
        let now = cluster.now;
        let group = facts.group.as_ref();
        let leading =
            || group.filter(|group| group.may_change).ok_or("this node does not lead a settled group");
        match order {
            Order::Replicate(primary) => {
                check_free(cluster, &facts)?;
                // A replica copies its primary's shard id, so it has to know that first. The answer to this
                // ping brings it, in time for the manager's next attempt.
                cluster.ping_even_if_failed(primary);
                let knows_shard = cluster.members.get(primary).is_some_and(|node| node.shard.is_some());
                assume(knows_shard, "this node does not know that shard yet")?;
                cluster.replicate(primary, true, now)?;
            }
            Order::JoinGroup(addresses) => {
                check_free(cluster, &facts)?;
                assume(cluster.membership.has_groups, "this node lacks cluster-groups")?;
                assume(addresses.len() > 1, "it names no other member")?;
                let addresses = addresses.iter().map(|text| parse_address(text)).collect::<Result<_, _>>()?;
                let listening_ends = now.mono + cluster.options.policy().group_listening_time;
                self.orders.group_search_until =
                    listening_ends + Nanos(cluster.options.node_timeout.0 / 4) + GROUP_SEARCH_TIME;
                self.facts = Some(ServerFacts { group: Some(GroupFacts::default()), ..facts });
                cluster.ask_server(ManagementOrder::JoinGroup(addresses));
            }
            Order::AddMember(address) => {
                leading()?;
                cluster.ask_server(ManagementOrder::AddMember(parse_address(&address)?));
            }
            Order::RemoveMember(address) => {
                let is_copy = leading()?.listed.contains(&(address.clone(), true));
                assume(!is_copy || can_spare_copy(cluster, &facts), "too few members would stay")?;
                cluster.ask_server(ManagementOrder::RemoveMember(parse_address(&address)?));
            }
            Order::Release { replica, ticket, is_copy } => {
                let is_mine =
                    cluster.members.get(replica).is_some_and(|node| node.primary == Some(cluster.my_id()));
                assume(is_mine && cluster.members.me().is_primary(), "that is no replica of this node")?;
                assume(!is_copy || can_spare_copy(cluster, &facts), "too few replicas would stay")?;
                self.orders.dismissed = Some((replica, now.mono + cluster.options.node_timeout));
                cluster.send_management(replica, &Message::Order(ticket, Order::Dismiss));
            }
            Order::Dismiss => {
                assume(cluster.members.me().primary == Some(sender), "only its primary dismisses a replica")?;
                cluster.ask_server(ManagementOrder::LeaveShard);
            }
            Order::Leave => {
                assume(is_dispensable(cluster, group), "its shard counts on this node")?;
                cluster.ask_server(ManagementOrder::LeaveShard);
            }
            Order::TakeOver if group.is_some() => cluster.ask_server(ManagementOrder::LeadGroup),
            Order::TakeOver => {
                assume(cluster.replication.link_up, "this replica is not in sync")?;
                cluster.failover(FailoverKind::Coordinated, now)?;
            }
            Order::Claim(slots) => claim(cluster, &slots.slots())?,
            Order::Import { source, slots, bytes, copies: wanted } => {
                let slots = slots.slots();
                assume(
                    !cluster.follows_in_group() && copies(cluster, &facts) >= wanted,
                    "this shard has too few copies",
                )?;
                assume(
                    cluster.members.slots_owned_by(&slots, source) == slots,
                    "the slots have another owner",
                )?;
                // Without eviction, a move beyond `maxmemory` would fill this node's memory, and then fail.
                // With it, only a drain moves slots to a full shard, which then makes room.
                let fits = cluster.options.policy().evicts
                    || facts
                        .memory_bytes_max
                        .is_none_or(|max| facts.memory_bytes.saturating_add(bytes) < max);
                assume(
                    fits && !self.orders.is_resting(cluster),
                    "this node has no room, or has just taken slots",
                )?;
                cluster.import_slots(slots, now)?;
                let millis = (bytes.saturating_mul(1_000) / cluster.options.policy().bytes_per_second)
                    .min(u64::from(u32::MAX));
                self.orders.rests_until = now.mono + Nanos::from_millis(millis);
            }
        }
        Ok(())
    }
}

/// Checks that this node can join a shard. That replaces its dataset, so it must have no keys.
fn check_free(cluster: &Cluster, facts: &ServerFacts) -> Checked {
    let me = cluster.members.me();
    assume(me.is_primary() && me.slots.is_empty() && facts.group.is_none(), "this node has work")?;
    assume(!facts.has_keys, "this node has keys")?;
    assume(!cluster.membership.is_draining_now(), "this node is draining")
}

/// How many nodes of this primary's shard have all data, including itself. A replica counts only if it is
/// both online and healthy, since either alone may be outdated.
fn copies(cluster: &Cluster, facts: &ServerFacts) -> usize {
    let answering = cluster.members.replicas_of(cluster.my_id()).filter(|node| node.is_healthy()).count();
    match &facts.group {
        Some(group) => group.listed.iter().filter(|(_, is_online)| *is_online).count(),
        None => 1 + cluster.replication.replicas_online.min(answering),
    }
}

/// Whether this shard may lose a copy: it has more than it needs, or no data at all. Slots that are on their
/// way to the shard need their copies too.
fn can_spare_copy(cluster: &Cluster, facts: &ServerFacts) -> bool {
    !shard_has_slots(cluster) && cluster.migrations.recorded_slots().is_empty()
        || copies(cluster, facts) > cluster.options.policy().replicas + 1
}

fn shard_has_slots(cluster: &Cluster) -> bool {
    let me = cluster.members.me();
    let is_ours = |id: NodeId| Some(id) == me.primary || cluster.members.same_shard(id, me.id);
    cluster.members.owners().any(|owner| is_ours(owner.id))
}

/// Whether this node may leave its shard without a primary's consent. Either its group has removed it, or the
/// shard has no working primary, no slots, and none that may still come.
fn is_dispensable(cluster: &Cluster, group: Option<&GroupFacts>) -> bool {
    let me = cluster.members.me();
    let is_deserted = match group {
        Some(group) if group.is_removed => return me.slots.is_empty(),
        Some(group) => !group.knows_primary || group.listed.len() == 1,
        // This node has left its group, and was stopped before nodes.conf said so. The replica of an asynchronous shard
        // has no group either, but its primary counts on it.
        None if cluster.membership.has_groups
            && cluster.members.my_primary().is_none_or(|primary| primary.leads_group) =>
        {
            return me.slots.is_empty();
        }
        None => cluster.members.my_primary().is_none_or(|primary| !primary.is_healthy()),
    };
    is_deserted && !shard_has_slots(cluster) && !cluster.migrations.may_get_recorded_slots(&cluster.members)
}

/// Takes slots without any keys.
fn claim(cluster: &mut Cluster, slots: &SlotSet) -> Checked {
    assume(cluster.members.me().is_primary() && !cluster.follows_in_group(), "this node is no primary")?;
    // That is safe only for the founder's first slots, or where the operator has allowed it for lost ones.
    // Otherwise:
    // 1. All nodes of a shard are away for a while, with their disks intact.
    // 2. B claims their slots under a higher epoch, and serves them empty.
    // 3. The shard returns, loses its slots to that claim, and deletes the keys.
    let is_first = cluster.membership.is_founder() && cluster.members.assigned_slots() == 0;
    let are_lost =
        cluster.members.owner_ranges(slots).all(|(_, owner)| owner.is_none_or(|owner| owner.is_failed()));
    assume(
        is_first || are_lost && cluster.options.policy().discards_lost_slots,
        "the slots may have keys elsewhere",
    )?;
    if !is_first {
        cluster.warning(format!("{} slots have lost all copies, and are empty now", slots.len()));
    }
    cluster.membership.promise = None;
    cluster.members.assign(slots, Some(cluster.my_id()));
    cluster.take_next_epoch();
    cluster.finish_command()
}
