//! Decides whether a command's keys are served here or which node the client is redirected to. Follows the
//! cluster specification: a command accesses one slot, and a slot that is being migrated can be accessed at
//! both nodes.

use std::collections::BTreeSet;

use squall_resp::Args;
use squall_store::{SLOT_COUNT, Slot, slot_of};

use super::EndpointKind;
use crate::node_status::GroupService;
use crate::session::Session;
use crate::table::{CommandLookup, Flag, Row};
use crate::{CommandError, Engine};

/// The host and the port at which nodes reach a node as its clients.
pub type NodeAddress = (String, u16);

/// The slot table. The node updates it.
pub struct Routing {
    /// The cluster state is `ok`.
    pub cluster_is_up: bool,
    owners: Box<[u16]>,
    /// `host:port` of other nodes, by node number and kind of endpoint.
    endpoints: Vec<[String; EndpointKind::ALL.len()]>,
    /// By node number.
    pub addresses: Vec<NodeAddress>,
    /// Each with whether it has slots.
    pub other_primaries: Vec<(NodeAddress, bool)>,
    /// The number of this replica's primary.
    pub my_primary: Option<u16>,
    /// Migrating slots, and the number of the destination node.
    pub migrating: Vec<(Slot, u16)>,
    pub importing: BTreeSet<Slot>,
    /// Slots whose requests are postponed because their owner is about to change.
    pub paused_slots: BTreeSet<Slot>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SlotOwner {
    Unassigned,
    ThisNode,
    /// A node, by its number.
    OtherNode(u16),
}

const UNASSIGNED: u16 = u16::MAX;
const THIS_NODE: u16 = u16::MAX - 1;

impl Default for Routing {
    fn default() -> Routing {
        Routing {
            cluster_is_up: false,
            owners: vec![UNASSIGNED; SLOT_COUNT].into_boxed_slice(),
            endpoints: Vec::new(),
            addresses: Vec::new(),
            other_primaries: Vec::new(),
            my_primary: None,
            migrating: Vec::new(),
            importing: BTreeSet::new(),
            paused_slots: BTreeSet::new(),
        }
    }
}

impl Routing {
    /// Registers a node by its `host:port` and returns its number.
    pub fn add_endpoint(&mut self, endpoint: impl Fn(EndpointKind) -> String) -> u16 {
        self.endpoints.push(EndpointKind::ALL.map(endpoint));
        u16::try_from(self.endpoints.len() - 1).expect("fewer nodes than slots")
    }

    pub fn set_owner(&mut self, slot: Slot, owner: SlotOwner) {
        self.set_owner_of_range(slot, slot, owner);
    }

    /// Sets the owner of the slots from `first` to `last`, both included.
    pub fn set_owner_of_range(&mut self, first: Slot, last: Slot, owner: SlotOwner) {
        self.owners[first.index()..=last.index()].fill(match owner {
            SlotOwner::Unassigned => UNASSIGNED,
            SlotOwner::ThisNode => THIS_NODE,
            SlotOwner::OtherNode(number) => number,
        });
    }

    /// The slots that this node served in `before` and does not serve now.
    pub fn slots_lost_since(&self, before: &Routing) -> Vec<Slot> {
        self.slots_ceased_since(before, |_, owner| owner == THIS_NODE)
    }

    /// The slots that this node's shard served in `before` and does not serve now.
    pub fn shard_slots_lost_since(&self, before: &Routing) -> Vec<Slot> {
        self.slots_ceased_since(before, |routing, owner| {
            owner == THIS_NODE || routing.my_primary == Some(owner)
        })
    }

    /// The slots for which `has` was true of the previous owner and is false of the current one.
    fn slots_ceased_since(&self, before: &Routing, has: impl Fn(&Routing, u16) -> bool) -> Vec<Slot> {
        const PIECE: usize = 256;
        let mut ceased = Vec::new();
        let pieces = before.owners.chunks(PIECE).zip(self.owners.chunks(PIECE));
        for (first, (then, now)) in (0..).step_by(PIECE).zip(pieces) {
            let is_lost = |(then, now): (&u16, &u16)| has(before, *then) & !has(self, *now);
            // Most pieces have no such slot. A test without branches is done for many slots at once.
            if then.iter().zip(now).fold(false, |any, owners| any | is_lost(owners)) {
                let slots = (first..).zip(then.iter().zip(now)).filter(|(_, owners)| is_lost(*owners));
                ceased.extend(slots.map(|(slot, _)| Slot::at(slot)));
            }
        }
        ceased
    }

    pub fn owner(&self, slot: Slot) -> SlotOwner {
        match self.owners[slot.index()] {
            UNASSIGNED => SlotOwner::Unassigned,
            THIS_NODE => SlotOwner::ThisNode,
            number => SlotOwner::OtherNode(number),
        }
    }

    /// The ranges of slots with one owner, from `first` to `last`: the first slot of each, its last one, and the owner.
    pub(crate) fn ranges_within(&self, first: u16, last: u16) -> impl Iterator<Item = (u16, u16, SlotOwner)> {
        let runs = self.owners[first.into()..=last.into()].chunk_by(u16::eq);
        runs.scan(first, |next, run| {
            let first = std::mem::replace(next, *next + run.len() as u16);
            Some((first, *next - 1, self.owner(Slot::at(first.into()))))
        })
    }

    pub(crate) fn address(&self, node: u16) -> NodeAddress {
        self.addresses[usize::from(node)].clone()
    }

    fn migrating_to(&self, slot: Slot) -> Option<u16> {
        self.migrating.iter().find(|(migrating, _)| *migrating == slot).map(|(_, to)| *to)
    }

    /// Whether the slot's keys are moving to or from this node.
    fn is_open(&self, slot: Slot) -> bool {
        self.migrating_to(slot).is_some() || self.importing.contains(&slot)
    }

    /// The error `MOVED 3999 10.0.0.2:6379`, or the same with `ASK`.
    pub(super) fn redirect_line(
        &self,
        word: &str,
        slot: Slot,
        to: u16,
        endpoint_kind: EndpointKind,
    ) -> String {
        format!("{word} {} {}", slot.number(), self.endpoints[usize::from(to)][endpoint_kind.index()])
    }
}

/// What the routing decision needs to know of a request's keys.
struct RoutedKeys {
    slot: Slot,
    /// The slot's keys are moving to or from this node.
    is_open: bool,
    /// Counts duplicates, too.
    count: usize,
    /// Zero unless the slot is open: no other decision depends on it.
    missing: usize,
}

impl Engine {
    /// Checks that this node serves the keys of a request. Returns their slot, or the redirection as an
    /// error.
    pub(crate) fn route(
        &self,
        row: &'static Row,
        session: &mut Session,
        args: Args<'_>,
    ) -> Result<Option<Slot>, CommandError> {
        let Some(routing) = &self.routing else { return Ok(None) };
        let asking = std::mem::take(&mut session.asking) || row.command.flags.has(Flag::Asking);
        let Some(keys) = self.routed_keys(row, session, args)? else { return Ok(None) };
        let slot = keys.slot;
        let owner = routing.owner(slot);
        if owner == SlotOwner::Unassigned {
            return Err(CommandError::line("CLUSTERDOWN Hash slot not served"));
        }
        let reads = self.only_reads(row, session);
        if !routing.cluster_is_up {
            self.check_cluster_down(row, reads)?;
        }
        let is_migrate = row.full_name == "migrate";
        if is_migrate && keys.is_open {
            return Ok(Some(slot));
        }
        if owner == SlotOwner::ThisNode && !self.leads_shard() {
            // Another member of the group is about to take the slots.
            return Err(CommandError::line("CLUSTERDOWN Hash slot not served"));
        }
        let redirect = |word, to| {
            let endpoint_kind = EndpointKind::of(session, &self.config);
            Err(CommandError::line(routing.redirect_line(word, slot, to, endpoint_kind)))
        };
        // Every node of a shard serves its shard channels.
        let may_be_here = session.read_only && reads || row.command.flags.has(Flag::PubSub);
        const TRY_AGAIN: &str = "TRYAGAIN Multiple keys request during rehashing of slot";
        match owner {
            SlotOwner::ThisNode if keys.missing == 0 => Ok(Some(slot)),
            SlotOwner::ThisNode => match routing.migrating_to(slot) {
                Some(_) if keys.missing < keys.count => Err(CommandError::line(TRY_AGAIN)),
                Some(to) => redirect("ASK", to),
                None => Ok(Some(slot)),
            },
            SlotOwner::OtherNode(_) if asking && routing.importing.contains(&slot) => {
                match keys.count > 1 && keys.missing > 0 {
                    true => Err(CommandError::line(TRY_AGAIN)),
                    false => Ok(Some(slot)),
                }
            }
            SlotOwner::OtherNode(number) if may_be_here && routing.my_primary == Some(number) => {
                Ok(Some(slot))
            }
            SlotOwner::OtherNode(number) => redirect("MOVED", number),
            SlotOwner::Unassigned => unreachable!("rejected above"),
        }
    }

    /// False if the shard is a group that this node does not lead.
    pub(crate) fn leads_shard(&self) -> bool {
        !matches!(self.node_status.group, Some(GroupService::Replica { .. } | GroupService::Removed))
    }

    /// Whether requests for some slots are postponed.
    pub fn has_paused_slots(&self) -> bool {
        self.routing.as_ref().is_some_and(|routing| !routing.paused_slots.is_empty())
    }

    pub(crate) fn is_slot_paused(&self, slot: Slot) -> bool {
        self.routing.as_ref().is_some_and(|routing| routing.paused_slots.contains(&slot))
    }

    /// Whether the request has to wait until the owner of its slot is known. A request for all keys waits,
    /// too.
    pub(crate) fn must_wait_for_slot(&self, row: &'static Row, session: &Session, args: Args<'_>) -> bool {
        let Some(routing) = self.routing.as_ref().filter(|routing| !routing.paused_slots.is_empty()) else {
            return false;
        };
        match self.routed_keys(row, session, args) {
            Ok(Some(keys)) => routing.paused_slots.contains(&keys.slot),
            Ok(None) => matches!(row.full_name.as_str(), "flushall" | "flushdb"),
            Err(_) => false,
        }
    }

    fn check_cluster_down(&self, row: &Row, reads: bool) -> Result<(), CommandError> {
        let down = |text: &'static str| Err(CommandError::line(text));
        if row.command.flags.has(Flag::PubSub) {
            return match self.config.cluster_allow_pubsubshard_when_down {
                true => Ok(()),
                false => down("CLUSTERDOWN The cluster is down"),
            };
        }
        match (self.config.cluster_allow_reads_when_down, reads) {
            (false, _) => down("CLUSTERDOWN The cluster is down"),
            (true, false) => down("CLUSTERDOWN The cluster is down and only accepts read commands"),
            (true, true) => Ok(()),
        }
    }

    /// The common slot of a request's keys. For EXEC, that of all queued requests. `None` without keys.
    fn routed_keys(
        &self,
        row: &'static Row,
        session: &Session,
        args: Args<'_>,
    ) -> Result<Option<RoutedKeys>, CommandError> {
        let mut keys = None;
        match session.transaction.as_ref().filter(|_| row.full_name == "exec") {
            None => self.add_keys(row, session.db, args, &mut keys)?,
            Some(transaction) => {
                for request in &transaction.queued {
                    if let CommandLookup::Row(row) = self.table.find(request.as_args()) {
                        self.add_keys(row, session.db, request.as_args(), &mut keys)?;
                    }
                }
            }
        }
        Ok(keys)
    }

    fn add_keys(
        &self,
        row: &Row,
        db: usize,
        args: Args<'_>,
        keys: &mut Option<RoutedKeys>,
    ) -> Result<(), CommandError> {
        // Any node can answer the first call of a scan over the cluster.
        if row.full_name == "clusterscan" && args.at(1) == b"0" {
            return Ok(());
        }
        // The command itself reports invalid arguments.
        let Some(found) = row.command.find_keys(args) else { return Ok(()) };
        for key in found {
            let key = args.at(key.index);
            let slot = slot_of(key);
            let keys = keys.get_or_insert_with(|| {
                let is_open = self.routing.as_ref().is_some_and(|routing| routing.is_open(slot));
                RoutedKeys { slot, is_open, count: 0, missing: 0 }
            });
            if keys.slot != slot {
                return Err(CommandError::line("CROSSSLOT Keys in request don't hash to the same slot"));
            }
            keys.count += 1;
            if keys.is_open && !row.command.flags.has(Flag::PubSub) {
                let entry = self.data.keyspace.db(db).lookup(key);
                keys.missing +=
                    usize::from(entry.is_none_or(|entry| entry.is_expired(self.data.now.unix_ms())));
            }
        }
        Ok(())
    }

    fn only_reads(&self, row: &Row, session: &Session) -> bool {
        match session.transaction.as_ref().filter(|_| row.full_name == "exec") {
            None => row.command.flags.has(Flag::ReadOnly),
            Some(transaction) => transaction.queued.iter().all(|request| {
                matches!(self.table.find(request.as_args()), CommandLookup::Row(row) if !row.command.flags.has(Flag::Write))
            }),
        }
    }
}
