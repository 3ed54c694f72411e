//! How a node checks an order of the manager, and takes it. The manager's view may be old, and there may be two. So all
//! that changes the copies of a shard passes its primary, which takes one such order at a time: it lets a replica go
//! only if enough stay, and takes slots only with enough replicas and enough memory.

use rand_core::Rng;
use squall_base::{Address, LogLevel};
use squall_clock::{Mono, Nanos, Now};

use super::message::{Message, Order, Ticket};
use super::{GroupFacts, ManagementOptions, ManagementOrder, ServerFacts};
use crate::cluster::Cluster;
use crate::slots::SlotSet;
use crate::{Epoch, FailoverKind, NodeId};

/// How long a node looks for the group that it was told to found or join, beside a quarter of the node timeout.
const GROUP_SEARCH_TIME: Nanos = Nanos::from_secs(2);

#[derive(Default)]
pub(super) struct Duties {
    turn: Option<u64>,
    /// A replica that this primary has dismissed, and until when it may still obey.
    dismissed: Option<(NodeId, Mono)>,
    /// No further slots are taken before this, for `cluster-rebalance-rate`.
    rests_until: Mono,
    group_search_until: Mono,
}

/// The error says which assumption does not hold.
type Checked = Result<(), std::borrow::Cow<'static, str>>;

fn assume(is_so: bool, otherwise: &'static str) -> Checked {
    if is_so { Ok(()) } else { Err(otherwise.into()) }
}

fn parse_address(text: &str) -> Result<Address, &'static str> {
    text.parse().map_err(|()| "it names no address")
}

impl Cluster {
    pub(super) fn ticket(&mut self) -> Ticket {
        let turn = *self.management.duties.turn.get_or_insert_with(|| self.rng.next_u64());
        let me = self.members.me();
        // Without slots an epoch says nothing, and new nodes change theirs often.
        let epoch = if me.slots.is_empty() { Epoch::ZERO } else { me.config_epoch };
        Ticket { turn, issued: self.now.mono.0, epoch, primary: me.primary }
    }

    pub(super) fn is_resting(&self) -> bool {
        self.now.mono < self.management.duties.rests_until
    }

    pub(super) fn is_releasing(&self) -> bool {
        self.management.duties.dismissed.is_some_and(|(replica, until)| {
            self.now.mono <= until
                && self.members.get(replica).is_some_and(|node| node.primary == Some(self.my_id()))
        })
    }

    pub(super) fn poll_duties(&mut self) {
        let group = self.management.facts.as_ref().and_then(|facts| facts.group.as_ref());
        let is_searching = group.is_some_and(|group| group.address.is_none()) && self.group.is_none();
        if is_searching
            && self.policy().has_groups
            && self.now.mono >= self.management.duties.group_search_until
        {
            self.ask_server(ManagementOrder::LeaveShard);
        }
    }

    pub(super) fn take_order(&mut self, sender: NodeId, ticket: Ticket, order: Order) {
        match self.check_ticket(ticket).and_then(|()| self.obey(sender, order)) {
            Ok(()) => self.management.duties.turn = Some(ticket.turn.wrapping_add(1)),
            Err(reason) => self.log(LogLevel::Verbose, format!("An order of {sender} is refused: {reason}")),
        }
    }

    /// It needs no ticket: only a node without work obeys, and it gives up unless the group takes it in.
    pub(super) fn rejoin_group(&mut self, sender: NodeId, addresses: Vec<String>) {
        if !self.is_forgotten() {
            _ = self.obey(sender, Order::JoinGroup(addresses));
        }
    }

    fn check_ticket(&mut self, ticket: Ticket) -> Checked {
        let current = Ticket { issued: ticket.issued, ..self.ticket() };
        assume(ticket == current, "this node has changed since its report")?;
        assume(self.now.mono.since(Mono(ticket.issued)) <= self.options.node_timeout, "it comes too late")?;
        assume(!self.policy().is_paused && !self.is_forgotten(), "this node takes no orders")?;
        assume(self.activity().is_none(), "this node is busy")
    }

    fn obey(&mut self, sender: NodeId, order: Order) -> Checked {
        let facts = self.management.facts.clone().ok_or("the dataset is being loaded")?;
        let (now, group) = (self.now, facts.group.as_ref());
        let leading =
            || group.filter(|group| group.may_change).ok_or("this node does not lead a settled group");
        match order {
            Order::Replicate(primary) => {
                self.check_free(&facts)?;
                // Its answer names its shard, which it may have changed before it knew this node.
                self.reach(primary);
                let knows_shard = self.members.get(primary).is_some_and(|node| node.shard.is_some());
                assume(knows_shard, "this node does not know that shard yet")?;
                self.replicate(primary, true, now)?;
            }
            Order::JoinGroup(addresses) => {
                self.check_free(&facts)?;
                assume(self.policy().has_groups, "this node lacks cluster-groups")?;
                assume(addresses.len() > 1, "it names no other member")?;
                let addresses = addresses.iter().map(|text| parse_address(text)).collect::<Result<_, _>>()?;
                self.management.duties.group_search_until =
                    now.mono + Nanos(self.options.node_timeout.0 / 4) + GROUP_SEARCH_TIME;
                self.management.facts = Some(ServerFacts { group: Some(GroupFacts::default()), ..facts });
                self.ask_server(ManagementOrder::JoinGroup(addresses));
            }
            Order::AddMember(address) => {
                leading()?;
                self.ask_server(ManagementOrder::AddMember(parse_address(&address)?));
            }
            Order::RemoveMember(address) => {
                let is_copy = leading()?.listed.contains(&(address.clone(), true));
                assume(!is_copy || self.can_spare_copy(&facts), "too few members would stay")?;
                self.ask_server(ManagementOrder::RemoveMember(parse_address(&address)?));
            }
            Order::Release { replica, ticket, is_copy } => {
                let is_mine =
                    self.members.get(replica).is_some_and(|node| node.primary == Some(self.my_id()));
                assume(is_mine && self.members.me().is_primary(), "that is no replica of this node")?;
                assume(!is_copy || self.can_spare_copy(&facts), "too few replicas would stay")?;
                self.management.duties.dismissed = Some((replica, now.mono + self.options.node_timeout));
                self.tell(replica, &Message::Order(ticket, Order::Dismiss));
            }
            Order::Dismiss => {
                assume(self.members.me().primary == Some(sender), "only its primary dismisses a replica")?;
                self.ask_server(ManagementOrder::LeaveShard);
            }
            Order::Leave => {
                assume(self.is_dispensable(group), "its shard counts on this node")?;
                self.ask_server(ManagementOrder::LeaveShard);
            }
            Order::TakeOver if group.is_some() => self.ask_server(ManagementOrder::LeadGroup),
            Order::TakeOver => {
                assume(self.replication.link_up, "this replica is not in sync")?;
                self.failover(FailoverKind::Coordinated, now)?;
            }
            Order::Claim(slots) => self.claim(&slots.slots())?,
            Order::Import { source, slots, bytes, copies } => {
                let slots = slots.slots();
                assume(
                    !self.follows_in_group() && self.copies(&facts) >= copies,
                    "this shard has too few copies",
                )?;
                assume(self.members.slots_owned_by(&slots, source) == slots, "the slots have another owner")?;
                // Only a drain moves slots to a full shard, which evicts to make room.
                let fits = self.policy().evicts
                    || facts
                        .memory_bytes_max
                        .is_none_or(|max| facts.memory_bytes.saturating_add(bytes) < max);
                assume(fits && !self.is_resting(), "this node has no room, or has just taken slots")?;
                self.import_slots(slots, now)?;
                let millis =
                    (bytes.saturating_mul(1_000) / self.policy().bytes_per_second).min(u64::from(u32::MAX));
                self.management.duties.rests_until = now.mono + Nanos::from_millis(millis);
            }
        }
        Ok(())
    }

    fn check_free(&self, facts: &ServerFacts) -> Checked {
        let me = self.members.me();
        assume(me.is_primary() && me.slots.is_empty() && facts.group.is_none(), "this node has work")?;
        assume(!facts.has_keys, "this node has keys")?;
        assume(!self.gives_work_away(), "this node is draining")
    }

    /// Whether the manager has yet to give this node a shard. Slots that it took would have a single copy.
    pub(crate) fn awaits_work(&self) -> bool {
        let me = self.members.me();
        let is_alone = self.group.is_none() && self.members.replicas_of(me.id).next().is_none();
        let wants_copies = |policy: &ManagementOptions| policy.replicas > 0 && !policy.is_paused;
        me.slots.is_empty() && is_alone && self.options.management.as_ref().is_some_and(wants_copies)
    }

    /// The nodes of this primary's shard that have all data.
    fn copies(&self, facts: &ServerFacts) -> usize {
        let answering = self.members.replicas_of(self.my_id()).filter(|node| node.is_healthy()).count();
        match &facts.group {
            Some(group) => group.listed.iter().filter(|(_, is_online)| *is_online).count(),
            None => 1 + self.replication.replicas_online.min(answering),
        }
    }

    /// Slots that are on their way to the shard need their copies, too.
    fn can_spare_copy(&self, facts: &ServerFacts) -> bool {
        !self.shard_has_slots() && self.recorded_slots().is_empty()
            || self.copies(facts) > self.policy().replicas + 1
    }

    fn shard_has_slots(&self) -> bool {
        let me = self.members.me();
        let is_ours = |id: NodeId| Some(id) == me.primary || self.members.same_shard(id, me.id);
        self.members.owners().any(|owner| is_ours(owner.id))
    }

    fn is_dispensable(&self, group: Option<&GroupFacts>) -> bool {
        let me = self.members.me();
        let is_deserted = match group {
            Some(group) if group.is_removed => return me.slots.is_empty(),
            Some(group) => !group.knows_primary || group.listed.len() == 1,
            // It has left its group, and was stopped before nodes.conf said so.
            None if self.policy().has_groups => return me.slots.is_empty(),
            None => {
                me.primary.and_then(|id| self.members.get(id)).is_none_or(|primary| !primary.is_healthy())
            }
        };
        is_deserted && !self.shard_has_slots() && !self.may_get_recorded_slots()
    }

    fn claim(&mut self, slots: &SlotSet) -> Checked {
        assume(self.members.me().is_primary() && !self.follows_in_group(), "this node is no primary")?;
        let is_first = self.is_founder() && self.members.assigned_slots() == 0;
        let are_lost =
            self.members.owner_ranges(slots).all(|(_, owner)| owner.is_none_or(|owner| owner.is_failed()));
        assume(
            is_first || are_lost && self.policy().discards_lost_slots,
            "the slots may have keys elsewhere",
        )?;
        if !is_first {
            self.log(
                LogLevel::Warning,
                format!("{} slots have lost all copies, and are empty now", slots.len()),
            );
        }
        self.management.stored.promise = None;
        self.members.assign(slots, Some(self.my_id()));
        self.take_next_epoch();
        self.finish_command()
    }

    /// This node, which has no slots, becomes a primary in a shard of its own. The server deletes the dataset.
    pub fn leave_shard(&mut self, now: Now) {
        self.now = now;
        self.group = None;
        self.management.facts = None;
        self.abandon_slot_migrations();
        self.become_empty_primary();
        // The others know it by the epoch of its former primary.
        self.take_next_epoch();
        self.save_if_due(false);
    }
}
