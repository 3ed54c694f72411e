//! What a node of a cluster knows of the owners of slots, and of whole databases.

use std::collections::{BTreeMap, BTreeSet};

use squall_store::{SLOT_COUNT, Slot};

use crate::config::Config;
use crate::{CommandError, CommandResult, Session};

/// How a client is connected. Redirections must name an address and port of the same kind.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct EndpointKind {
    pub uses_tls: bool,
    pub uses_ipv6: bool,
}

impl EndpointKind {
    /// In the order of `EndpointKind::index`.
    pub const ALL: [EndpointKind; 4] = [
        EndpointKind { uses_tls: false, uses_ipv6: false },
        EndpointKind { uses_tls: true, uses_ipv6: false },
        EndpointKind { uses_tls: false, uses_ipv6: true },
        EndpointKind { uses_tls: true, uses_ipv6: true },
    ];

    /// Determines the kind from the local address of the connection.
    pub fn of(session: &Session, config: &Config) -> EndpointKind {
        let (host, port) = session.local_address.rsplit_once(':').unwrap_or_default();
        let uses_tls = config.tls_port != 0 && port.parse() == Ok(config.tls_port);
        EndpointKind { uses_tls, uses_ipv6: host.contains(':') }
    }

    pub(super) fn index(self) -> usize {
        usize::from(self.uses_tls) + 2 * usize::from(self.uses_ipv6)
    }
}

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
    /// The numbers of the other nodes that are healthy replicas, each with that of its primary.
    pub other_replicas: Vec<(u16, u16)>,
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
            other_replicas: Vec::new(),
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
        self.slots_ceased_since(before, Routing::is_of_shard)
    }

    /// The slots that this node or its primary serves.
    pub(crate) fn slots_of_shard(&self) -> impl Iterator<Item = Slot> {
        (0..SLOT_COUNT).filter(|slot| self.is_of_shard(self.owners[*slot])).map(Slot::at)
    }

    #[inline]
    fn is_of_shard(&self, owner: u16) -> bool {
        owner == THIS_NODE || self.my_primary == Some(owner)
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

    pub(crate) fn migrating_to(&self, slot: Slot) -> Option<u16> {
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

    /// The first slot after `first` that this node does not have all keys of. A script that scans skips foreign slots.
    pub(crate) fn end_of_own_slots(&self, first: u16) -> usize {
        let (_, last, owner) =
            self.ranges_within(first, SLOT_COUNT as u16 - 1).next().expect("at least one slot");
        let open = self.migrating.iter().map(|(slot, _)| slot.number());
        let open =
            open.filter(|slot| owner == SlotOwner::ThisNode && (first + 1..=last).contains(slot)).min();
        usize::from(open.unwrap_or(last + 1))
    }

    /// The redirection for a slot that this node does not serve. `None` if it does.
    pub(crate) fn redirect_error(
        &self,
        slot: Slot,
        reads_here: bool,
        endpoint_kind: EndpointKind,
    ) -> Option<String> {
        match self.owner(slot) {
            SlotOwner::ThisNode => None,
            SlotOwner::Unassigned => Some("CLUSTERDOWN Hash slot not served".to_owned()),
            SlotOwner::OtherNode(number) if reads_here && self.my_primary == Some(number) => None,
            SlotOwner::OtherNode(_) if self.importing.contains(&slot) => None,
            SlotOwner::OtherNode(number) => Some(self.redirect_line("MOVED", slot, number, endpoint_kind)),
        }
    }

    /// Whether this node owns the slot, and none of its keys is on its way.
    pub fn has_all_of(&self, slot: Slot, config: &Config) -> bool {
        self.owner(slot) == SlotOwner::ThisNode
            && (self.cluster_is_up || config.cluster_allow_reads_when_down)
            && !self.is_open(slot)
            && !self.paused_slots.contains(&slot)
    }
}

/// The name of the note, which is kept and replicated with those of slot migrations.
pub const WHOLE_DATABASES_NOTE: &str = "whole-databases";
pub(crate) const PARAMETER: &str = "cluster-whole-databases";
#[derive(Default)]
pub(crate) struct WholeDatabases {
    /// The parameter, as the note would have it.
    pub configured: String,
    /// A database that the primary has selected, and that this node lacks.
    pub missing: Option<usize>,
    /// Whole databases of this node, each with a primary that spreads it.
    pub(crate) disputed: BTreeMap<usize, NodeAddress>,
    pub(crate) is_compared: bool,
}

impl WholeDatabases {
    pub fn of(config: &Config) -> WholeDatabases {
        let numbers = config.cluster_whole_databases.iter().map(usize::to_string);
        WholeDatabases { configured: numbers.collect::<Vec<_>>().join(" "), ..WholeDatabases::default() }
    }

    /// Refuses the keys of a database that clients of another node would write to other slots.
    #[inline]
    pub fn check_undisputed(&self, db: usize) -> CommandResult {
        let Some((host, port)) = self.disputed.get(&db) else { return Ok(()) };
        Err(CommandError::line(format!(
            "CLUSTERDOWN Node {host}:{port} spreads database {db} over all slots. All nodes need the same {PARAMETER}"
        )))
    }

    /// The parameter under which the keys were written, if that is not the configured one.
    #[inline]
    pub fn differing_note<'n>(&self, notes: &'n BTreeMap<String, String>) -> Option<&'n str> {
        let noted = notes.get(WHOLE_DATABASES_NOTE).map_or("", String::as_str);
        // Each write asks. Comparing the bytes of two empty strings is slow on some processors, as their pointers dangle.
        let is_same = noted.is_empty() && self.configured.is_empty() || noted == self.configured;
        (!is_same).then_some(noted)
    }
}
