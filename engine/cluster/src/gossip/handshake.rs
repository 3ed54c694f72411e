//! New nodes, ids and addresses. A node joins by an operator's MEET, or because members name it in gossip; an
//! address alone is never enough.
//!
//! In a **handshake** this node dials an address under a temporary id, and the answer tells the real one.
//! Later answers at that address have to have the same id.

use std::net::IpAddr;

use squall_base::LogLevel;
use squall_clock::{Mono, Nanos};

use crate::NodeId;
use crate::cluster::Cluster;
use crate::event::BusLink;
use crate::links::Direction;
use crate::member::{JoinState, Member};
use crate::probes::ClusterProbe;
use crate::wire::{GossipEntry, GossipKind, Header, NodeFlags, Ports};

/// Most nodes in the table, so that gossip cannot make it grow without bound.
pub(crate) const MEMBERS_MAX: usize = 16_384;
/// How long a node is remembered that only one member has named.
const UNCONFIRMED_NODE_TTL: Nanos = Nanos::from_secs(60);

impl Cluster {
    /// Handles a message with this node's own id: it has dialled itself. A member's address that leads here
    /// is outdated, and is cleared. A handshake with it is dropped.
    pub(crate) fn handle_self_connection(&mut self, link: BusLink) {
        let Some(dialled) = self.links.get(link).filter(|link| link.direction == Direction::Outbound) else {
            return;
        };
        let node = dialled.node;
        self.close(link);
        match node.and_then(|node| self.members.get_mut(node)) {
            Some(node) if node.has_joined() => node.host.clear(),
            Some(node) => {
                let id = node.id;
                self.members.remove(id);
            }
            None => {}
        }
    }

    /// Takes the local address of a connection on which a MEET or a first ping has come as this node's own.
    /// The one in nodes.conf may be outdated, and clients would be sent there.
    pub(crate) fn learn_my_address(&mut self, link: BusLink, kind: GossipKind) {
        let Some(host) = self.links.get(link).map(|link| link.local_host.clone()) else { return };
        let me = self.members.me_mut();
        // A loopback address says nothing about where other hosts reach this node.
        let is_local = host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
        let is_useless = is_local && !me.host.is_empty() && me.host != host && kind != GossipKind::Meet;
        if !self.options.announced_host.is_empty() || host.is_empty() || is_useless {
            return;
        }
        self.is_address_confirmed = true;
        if me.host != host {
            me.host = host;
            self.durability.save_soon();
        }
    }

    /// Begins a handshake with the unknown sender of a message. It becomes a member only when it has answered
    /// at the address by which others will have to reach it.
    pub(crate) fn handshake_back(&mut self, link: BusLink, header: &Header) {
        let host = self.links.advertised_host(link, header);
        self.start_handshake(host, header.ports, false);
    }

    /// Dials an address to learn the id of its node. Returns false if such a handshake is running already.
    pub(crate) fn start_handshake(&mut self, host: String, ports: Ports, meet: bool) -> bool {
        let pending = |node: &Member| !node.has_joined() && node.host == host && node.ports.bus == ports.bus;
        if host.is_empty()
            || ports.bus == 0
            || self.members.len() >= MEMBERS_MAX
            || self.members.restless_peers().any(pending)
        {
            return false;
        }
        let id = NodeId::random(&mut self.rng);
        let mut node = Member::new(id, JoinState::Handshake { since: self.now.mono, meet });
        node.host = host;
        node.ports = ports;
        self.members.insert(node);
        self.dial(id);
        true
    }

    /// Checks the sender's id on a link that this node dialled. Returns false if it is not the expected node.
    pub(crate) fn check_identity(&mut self, link: BusLink, header: &Header, kind: GossipKind) -> bool {
        let Some(dialled) = self.links.get(link).filter(|link| link.direction == Direction::Outbound) else {
            return true;
        };
        let Some(node) = dialled.node.and_then(|node| self.members.get(node)) else { return false };
        let id = node.id;
        let is_member = node.has_joined();
        if id == header.sender {
            self.links.get_mut(link).expect("it was found above").is_in_doubt = false;
            return true;
        }
        // Another node answers at a member's address. Its answers must not count for the member:
        // 1. A loses its disk, and an empty node starts at its address.
        // 2. That node answers all pings for A, so A never fails, and A1 is never elected.
        if is_member {
            let theirs = header.sender;
            self.log(LogLevel::Debug, format!("{theirs} answers at the address of {id}: dropping the link"));
            let node = self.members.known_mut(id);
            node.host.clear();
            let is_news = node.replaced_by.replace(theirs) != Some(theirs);
            // Like a refused connection, this shows that the process there has ended.
            node.refused_since.get_or_insert(self.now.mono);
            if is_news && self.is_managed() {
                self.durability.save_soon();
                self.with_management(|management, cluster| management.seeds.probe_soon(cluster.now.mono));
            }
            self.close(link);
            return false;
        }
        // What remains is a handshake, which ends with the answer to this node's ping.
        if kind != GossipKind::Pong {
            return true;
        }
        if let Some(known) = self.members.get(header.sender) {
            // The handshake has found a node that is a member already. Its temporary entry goes, but the
            // address is taken over: this is how an operator's MEET tells where a member has moved.
            let host = self.members.known(id).host.clone();
            let ports = header.ports;
            let moved = known.host != host || known.ports != ports;
            self.close_links_of(id);
            self.members.remove(id);
            if moved {
                self.change_address(header.sender, host, ports);
            }
            return false;
        }
        let is_invited = matches!(node.join_state, JoinState::Handshake { meet: true, .. });
        if self.membership.is_shut_out(&self.members, header, is_invited) {
            self.close_links_of(id);
            self.members.remove(id);
            return false;
        }
        self.complete_handshake(link, id, header);
        true
    }

    /// Makes the node of a handshake a member, under its real id.
    fn complete_handshake(&mut self, link: BusLink, temporary_id: NodeId, header: &Header) {
        self.members.rename(temporary_id, header.sender);
        self.links.set_node(link, header.sender);
        let node = self.members.known_mut(header.sender);
        node.is_meet_pending = matches!(node.join_state, JoinState::Handshake { meet: true, .. });
        node.join_state = JoinState::Joined;
        node.primary = header.primary;
        node.ports = header.ports;
        self.forgotten.remove(&header.sender);
        self.durability.save_soon();
        self.notice(format!("Handshake with node {} completed", header.sender));
    }

    /// Handles gossip about an unknown node. That node first has to answer a handshake, or a second member
    /// has to name it. Otherwise:
    ///
    /// 1. A flipped bit changes an id in one of B's messages.
    /// 2. This node adds that id, and passes it on. No node ever answers to it, and it stays in all tables.
    pub(crate) fn consider_unconfirmed_node(&mut self, sender: NodeId, entry: &GossipEntry) {
        let unusable = NodeFlags::NO_ADDRESS | NodeFlags::HANDSHAKE;
        let usable = entry.flags.0 & unusable == 0 && !entry.host.is_empty() && entry.ports.bus != 0;
        // An operator sends CLUSTER FORGET to one node after the other. The gossip of those that have not got
        // it yet must not bring the node back.
        if !usable || self.forgotten.contains_key(&entry.node) || self.members.len() >= MEMBERS_MAX {
            return;
        }
        // A partial mesh learns of new nodes from the manager. A handshake of each node with each other one
        // is what it has to avoid.
        if self.membership.has_tombstone(entry.node) || self.members.is_partial_mesh() {
            return;
        }
        if self.unconfirmed_nodes.get(&entry.node).is_none_or(|(first, _)| *first == sender) {
            if self.unconfirmed_nodes.len() < MEMBERS_MAX {
                self.unconfirmed_nodes.insert(entry.node, (sender, self.now.mono + UNCONFIRMED_NODE_TTL));
                self.start_handshake(entry.host.clone(), entry.ports, false);
            }
            return;
        }
        self.unconfirmed_nodes.remove(&entry.node);
        let mut node = Member::new(entry.node, JoinState::Joined);
        node.host = entry.host.clone();
        node.ports = entry.ports;
        self.members.insert(node);
        self.durability.save_soon();
        self.dial(entry.node);
    }

    // --- Addresses ---

    /// Takes a member's current address from its ping, which comes on a link that the member has opened.
    pub(crate) fn update_address_from_ping(&mut self, link: BusLink, header: &Header) {
        let inbound = self.links.get(link).is_some_and(|link| link.direction == Direction::Inbound);
        let host = self.links.advertised_host(link, header);
        let Some(node) = self.members.get(header.sender) else { return };
        let moved = node.host != host || node.ports != header.ports;
        if inbound && moved && !host.is_empty() && !self.is_my_address(&host, header.ports) {
            self.change_address(header.sender, host, header.ports);
        }
    }

    /// Gossip names another address for a node that this node cannot reach. The address is used when a second
    /// message repeats it, since a single one may be damaged by a flipped bit.
    pub(crate) fn update_address_from_gossip(&mut self, entry: &GossipEntry) {
        let Some(node) = self.members.get(entry.node) else { return };
        // Hearsay replaces no address that works, because the sender's may be the outdated one.
        let unreachable = !node.is_healthy() || node.host.is_empty();
        let moved = node.host != entry.host || node.ports.bus != entry.ports.bus;
        let usable = !entry.host.is_empty() && !entry.flags.has(NodeFlags::NO_ADDRESS);
        if unreachable && moved && usable && !self.is_my_address(&entry.host, entry.ports) {
            let address = Some(Box::new((entry.host.clone(), entry.ports)));
            if address == node.gossiped_address {
                self.change_address(entry.node, entry.host.clone(), entry.ports)
            } else {
                self.members.known_mut(entry.node).gossiped_address = address
            }
        }
    }

    /// Gives a member another address, and reconnects the bus and, if it is this node's primary, replication.
    pub(crate) fn change_address(&mut self, id: NodeId, host: String, ports: Ports) {
        let Some(node) = self.members.get_mut(id) else { return };
        let bus_moved = node.host != host || node.ports.bus != ports.bus;
        node.host = host;
        node.ports = ports;
        node.refused_since = None;
        node.gossiped_address = None;
        let outbound = node.outbound_link;
        self.probes.insert(ClusterProbe::AddressChanged);
        self.notice(format!("Address updated for node {id}"));
        self.durability.save_soon();
        if bus_moved {
            if let Some(link) = outbound {
                self.close(link);
            }
            self.dial(id);
        }
        // Replication would otherwise go on dialling the old address.
        if self.members.me().primary == Some(id) {
            self.push_follow(id, true);
        }
    }

    /// Whether an address is this node's own. Behind a proxy on this host, a peer's connections seem to come
    /// from there. With that address, this node would dial itself instead of the peer.
    fn is_my_address(&self, host: &str, ports: Ports) -> bool {
        self.options.ports.bus == ports.bus && self.members.me().host == host
    }

    // --- Forgetting ---

    /// Forgets a node that another member has forgotten by an operator's order, so that one CLUSTER FORGET is
    /// enough.
    pub(crate) fn handle_forgotten(&mut self, id: NodeId, seconds: u64) {
        const FORGET_SECONDS_MAX: u64 = 3_600;
        let until = self.now.mono + Nanos::from_secs(seconds.min(FORGET_SECONDS_MAX));
        self.leave_forgotten_primary(id);
        // As with the command itself, a node forgets neither itself nor the primary that it replicates.
        let is_needed = id == self.my_id() || self.members.me().primary == Some(id);
        if seconds == 0 || is_needed || self.members.joined(id).is_none() {
            return;
        }
        self.forget_member(id, until);
    }

    /// Removes a node from the table, and ignores gossip about it until the given time.
    pub(crate) fn forget_member(&mut self, id: NodeId, until: Mono) {
        self.close_links_of(id);
        self.members.remove(id);
        self.forgotten.insert(id, until);
        self.durability.save_now();
        self.update_availability();
    }
}
