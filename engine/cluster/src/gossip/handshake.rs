//! New nodes, ids and addresses. A node joins by an operator's MEET, or because members name it in gossip; an
//! address alone is never enough. The node that answers at an address proves with its id which one it is.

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
    /// The node at the other end has this node's id: this node has dialled itself.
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

    /// A MEET or a first ping reached this node, so the connection's local address is this node's own.
    /// nodes.conf may hold an outdated one.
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

    /// An unknown node sent a MEET. This node dials it, and its answer proves its id.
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
        let (id, is_member) = (node.id, node.has_joined());
        if id == header.sender {
            return true;
        }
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
                self.manage(|management, cluster| management.seeds.probe_soon(cluster.now.mono));
            }
            self.close(link);
            return false;
        }
        if kind != GossipKind::Pong {
            return true;
        }
        if let Some(known) = self.members.get(header.sender) {
            // MEET of a node that is a member already: only its address may have changed.
            let (host, ports) = (self.members.known(id).host.clone(), header.ports);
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

    /// A member names an unknown node. Its id may be damaged by a flipped bit, and no node would ever answer
    /// to it. So the node first has to answer, or a second member has to name it.
    pub(crate) fn consider_unconfirmed_node(&mut self, sender: NodeId, entry: &GossipEntry) {
        let unusable = NodeFlags::NO_ADDRESS | NodeFlags::HANDSHAKE;
        let usable = entry.flags.0 & unusable == 0 && !entry.host.is_empty() && entry.ports.bus != 0;
        if !usable || self.forgotten.contains_key(&entry.node) || self.members.len() >= MEMBERS_MAX {
            return;
        }
        if self.membership.is_buried(entry.node) || self.members.is_partial_mesh() {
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

    /// A member's ping tells its current address.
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
        let unreachable = !node.is_healthy() || node.host.is_empty();
        let moved = node.host != entry.host || node.ports.bus != entry.ports.bus;
        let usable = !entry.host.is_empty() && !entry.flags.has(NodeFlags::NO_ADDRESS);
        if unreachable && moved && usable && !self.is_my_address(&entry.host, entry.ports) {
            let address = Some(Box::new((entry.host.clone(), entry.ports)));
            match address == node.gossiped_address {
                true => self.change_address(entry.node, entry.host.clone(), entry.ports),
                false => self.members.known_mut(entry.node).gossiped_address = address,
            }
        }
    }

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
        if self.members.me().primary == Some(id) {
            self.push_follow(id, true);
        }
    }

    /// Whether an address is this node's own. Behind a proxy on this host a peer can seem to have it.
    fn is_my_address(&self, host: &str, ports: Ports) -> bool {
        self.options.ports.bus == ports.bus && self.members.me().host == host
    }

    // --- Forgetting ---

    /// Another member has forgotten a node by an operator's order, and this node is to forget it as well.
    pub(crate) fn handle_forgotten(&mut self, id: NodeId, seconds: u64) {
        const FORGET_SECONDS_MAX: u64 = 3_600;
        let until = self.now.mono + Nanos::from_secs(seconds.min(FORGET_SECONDS_MAX));
        let is_needed = id == self.my_id() || self.members.me().primary == Some(id);
        if seconds == 0 || is_needed || self.members.joined(id).is_none() {
            return;
        }
        self.forget_member(id, until);
    }

    pub(crate) fn forget_member(&mut self, id: NodeId, until: Mono) {
        self.close_links_of(id);
        self.members.remove(id);
        self.forgotten.insert(id, until);
        self.durability.save_now();
        self.update_availability();
    }
}
