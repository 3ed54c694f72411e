//! Decides whether a command's keys are served here or which node the client is redirected to. Follows the
//! cluster specification: a command accesses one slot, and a slot that is being migrated can be accessed at
//! both nodes.

use std::collections::BTreeSet;

use squall_resp::Args;
use squall_store::{SLOT_COUNT, Slot, parse_i64, slot_of};

use super::EndpointKind;
use crate::admission::Admission;
use crate::node_status::GroupService;
use crate::request::{Call, Request};
use crate::session::Session;
use crate::table::{Flag, Row};
use crate::{CommandError, Engine};

/// The host and the port at which nodes reach a node as its clients.
pub type NodeAddress = (String, u16);

/// The slot table. The node updates it.
pub struct Routing {
    /// The cluster state is `ok`.
    pub cluster_is_up: bool,
    owners: Box<[u16]>,
    /// This node has been made the owner of a slot in this table.
    pub(crate) has_own_slots: bool,
    /// `host:port` of other nodes, by node number and kind of endpoint.
    endpoints: Vec<[String; EndpointKind::ALL.len()]>,
    /// By node number.
    pub addresses: Vec<NodeAddress>,
    /// Each with whether it has slots.
    pub other_primaries: Vec<(NodeAddress, bool)>,
    /// The other nodes that have joined and have not failed.
    pub other_nodes: Vec<NodeAddress>,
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
            has_own_slots: false,
            endpoints: Vec::new(),
            addresses: Vec::new(),
            other_primaries: Vec::new(),
            other_nodes: Vec::new(),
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
        self.has_own_slots |= owner == SlotOwner::ThisNode;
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
    pub fn ranges_within(&self, first: u16, last: u16) -> impl Iterator<Item = (u16, u16, SlotOwner)> {
        let runs = self.owners[first.into()..=last.into()].chunk_by(u16::eq);
        runs.scan(first, |next, run| {
            let first = std::mem::replace(next, *next + run.len() as u16);
            Some((first, *next - 1, self.owner(Slot::at(first.into()))))
        })
    }

    /// Equal at two nodes if they agree on the slots of this owner.
    pub fn digest_of(&self, owner: SlotOwner) -> i64 {
        let ranges = self.ranges_within(0, SLOT_COUNT as u16 - 1).filter(|range| range.2 == owner);
        ranges.fold(0, |digest, (first, last, _)| Routing::digest_with(digest, first, last))
    }

    /// The digest with one more range of slots.
    pub fn digest_with(digest: i64, first: u16, last: u16) -> i64 {
        (digest.rotate_left(23) ^ (i64::from(first) << 16 | i64::from(last) | 1 << 32))
            .wrapping_mul(0x2545_f491_4f6c_dd1d)
    }

    pub fn address(&self, node: u16) -> NodeAddress {
        self.addresses[usize::from(node)].clone()
    }

    fn migrating_to(&self, slot: Slot) -> Option<u16> {
        self.migrating.iter().find(|(migrating, _)| *migrating == slot).map(|(_, to)| *to)
    }

    /// Whether the slot's keys are moving to or from this node.
    pub(crate) fn is_open(&self, slot: Slot) -> bool {
        self.migrating_to(slot).is_some() || self.importing.contains(&slot)
    }

    /// The error `MOVED 3999 10.0.0.2:6379`, or the same with `ASK`.
    pub(crate) fn redirect_line(
        &self,
        code: &str,
        slot: Slot,
        to: u16,
        endpoint_kind: EndpointKind,
    ) -> String {
        format!("{code} {} {}", slot.number(), self.endpoints[usize::from(to)][endpoint_kind.index()])
    }
}

/// A request belongs to another node.
pub(crate) struct Redirect {
    kind: RedirectKind,
    slot: Slot,
    /// The node's number.
    to: u16,
}

enum RedirectKind {
    Moved,
    /// Only this request, because the slot is on its way.
    Ask,
}

impl Redirect {
    /// The number of the node to ask, if the slot is on its way there.
    pub fn ask_target(&self) -> Option<u16> {
        matches!(self.kind, RedirectKind::Ask).then_some(self.to)
    }
}

/// What the routing decision needs to know of a request's keys.
struct RoutedKeys {
    slot: Slot,
    /// The database of the first key.
    db: usize,
    /// The slot's keys are moving to or from this node.
    is_open: bool,
    /// Counts duplicates, too.
    count: usize,
    /// Zero unless the slot is open: no other decision depends on it.
    missing: usize,
}

const TRY_AGAIN: &str = "TRYAGAIN Multiple keys request during rehashing of slot";

impl Admission {
    /// Whether routing has stopped a request because keys of a moving slot may be at the other node.
    pub(crate) fn is_for_missing_keys(&self) -> bool {
        match self {
            Admission::Redirect(redirect) => matches!(redirect.kind, RedirectKind::Ask),
            Admission::Refuse(error) => error.text().starts_with(TRY_AGAIN.as_bytes()),
            _ => false,
        }
    }
}

impl Engine {
    /// Checks that this node serves the keys of a request in the database `db`, and returns their slot. `asking`: the
    /// client has sent ASKING.
    pub(crate) fn route(
        &self,
        request: &Request<'_>,
        session: &Session,
        db: usize,
        asking: bool,
    ) -> Result<Option<Slot>, Admission> {
        let Some(routing) = &self.routing else { return Ok(None) };
        let row = request.call.row;
        let asking = asking || row.command.flags.has(Flag::Asking);
        let Some(keys) = self.routed_keys(request, db)? else { return Ok(None) };
        let slot = keys.slot;
        let owner = routing.owner(slot);
        if owner == SlotOwner::Unassigned {
            return Err(CommandError::line("CLUSTERDOWN Hash slot not served").into());
        }
        let reads = request.only_reads();
        if !routing.cluster_is_up {
            self.check_cluster_down(row, reads)?;
        }
        if row.command.flags.has(Flag::SendsKeys) && keys.is_open {
            return Ok(Some(slot));
        }
        if owner == SlotOwner::ThisNode && !self.leads_shard() {
            // Another member of the group is about to take the slots.
            return Err(CommandError::line("CLUSTERDOWN Hash slot not served").into());
        }
        if owner == SlotOwner::ThisNode && !row.command.flags.has(Flag::PubSub) {
            self.check_undisputed(keys.db)?;
        }
        let redirect = |kind, to| Err(Admission::Redirect(Redirect { kind, slot, to }));
        // Every node of a shard serves its shard channels.
        let may_be_here = session.read_only && reads || row.command.flags.has(Flag::PubSub);
        match owner {
            SlotOwner::ThisNode if keys.missing == 0 => Ok(Some(slot)),
            SlotOwner::ThisNode => match routing.migrating_to(slot) {
                Some(_) if keys.missing < keys.count => Err(CommandError::line(TRY_AGAIN).into()),
                Some(to) => redirect(RedirectKind::Ask, to),
                None => Ok(Some(slot)),
            },
            SlotOwner::OtherNode(_) if asking && routing.importing.contains(&slot) => {
                match keys.count > 1 && keys.missing > 0 {
                    true => Err(CommandError::line(TRY_AGAIN).into()),
                    false => Ok(Some(slot)),
                }
            }
            SlotOwner::OtherNode(number) if may_be_here && routing.my_primary == Some(number) => {
                Ok(Some(slot))
            }
            SlotOwner::OtherNode(number) => redirect(RedirectKind::Moved, number),
            SlotOwner::Unassigned => unreachable!("rejected above"),
        }
    }

    pub(crate) fn redirect_error(&self, redirect: Redirect, session: &Session) -> CommandError {
        let routing = self.routing.as_ref().expect("only a node of a cluster redirects");
        let code = match redirect.kind {
            RedirectKind::Moved => "MOVED",
            RedirectKind::Ask => "ASK",
        };
        let endpoint_kind = EndpointKind::of(session, &self.config);
        CommandError::line(routing.redirect_line(code, redirect.slot, redirect.to, endpoint_kind))
    }

    /// False if the shard is a group that this node does not lead.
    pub(crate) fn leads_shard(&self) -> bool {
        !matches!(self.node_status.group, Some(GroupService::Replica { .. } | GroupService::Removed))
    }

    /// Whether requests for some slots are postponed.
    pub fn has_paused_slots(&self) -> bool {
        self.routing.as_ref().is_some_and(|routing| !routing.paused_slots.is_empty())
    }

    /// The slot for whose new owner the request has to wait. A flush waits for any.
    pub(crate) fn awaited_slot(&self, request: &Request<'_>, db: usize) -> Option<Slot> {
        let paused = &self.routing.as_ref()?.paused_slots;
        let (first, call) = (*paused.first()?, &request.call);
        match self.routed_keys(request, db).ok()? {
            Some(keys) => paused.contains(&keys.slot).then_some(keys.slot),
            None => {
                let is_about_all = call.has(Flag::WholeDatabase) || call.has(Flag::AllDatabases);
                (is_about_all && call.has(Flag::Write)).then_some(first)
            }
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

    /// The common slot of a request's keys. For EXEC, that of all queued requests. `None` without keys. A script belongs
    /// to the slot of a whole database even if it names none.
    fn routed_keys(&self, request: &Request<'_>, mut db: usize) -> Result<Option<RoutedKeys>, CommandError> {
        let mut keys = None;
        let starts_scan = |call: &Call<'_>| call.has(Flag::ScansCluster) && call.args.at(1) == b"0";
        for call in request.calls().iter().filter(|call| !starts_scan(call)) {
            db = self.database_selected_by(call.args).unwrap_or(db);
            // Shard channels and cursors are no keys of a database.
            let whole = self
                .slot_of_database(db)
                .filter(|_| !call.has(Flag::PubSub) && !call.has(Flag::ScansCluster));
            if let Some(slot) = whole.filter(|_| call.has(Flag::NoMandatoryKeys)) {
                self.add_slot(&mut keys, slot, db)?;
            }
            for key in call.key_names() {
                let keys = self.add_slot(&mut keys, whole.unwrap_or_else(|| slot_of(key)), db)?;
                keys.count += 1;
                if keys.is_open && !call.has(Flag::PubSub) {
                    let entry = self.data.keyspace.db(db).lookup(key);
                    keys.missing +=
                        usize::from(entry.is_none_or(|entry| entry.is_expired(self.data.now.unix_ms())));
                }
            }
        }
        Ok(keys)
    }

    #[inline]
    fn add_slot<'k>(
        &self,
        keys: &'k mut Option<RoutedKeys>,
        slot: Slot,
        db: usize,
    ) -> Result<&'k mut RoutedKeys, CommandError> {
        let keys = keys.get_or_insert_with(|| {
            let is_open = self.routing.as_ref().is_some_and(|routing| routing.is_open(slot));
            RoutedKeys { slot, db, is_open, count: 0, missing: 0 }
        });
        if keys.slot != slot {
            return Err(CommandError::line("CROSSSLOT Keys in request don't hash to the same slot"));
        }
        Ok(keys)
    }

    /// The database that is selected after this request, if it is a SELECT that succeeds.
    #[inline]
    pub fn database_selected_by(&self, args: Args<'_>) -> Option<usize> {
        if args.len() != 2 || !args.at(0).eq_ignore_ascii_case(b"select") {
            return None;
        }
        usize::try_from(parse_i64(args.at(1))?).ok().filter(|db| *db < self.data.keyspace.databases())
    }
}
