//! The connections of the cluster bus. Each pair of nodes has two: each node opens one, sends its pings
//! there, and gets the answers on the same connection. In a partial mesh a node opens its one when it has
//! something to send. Unknown senders may only send small messages.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use squall_base::Address;
use squall_clock::{Mono, Nanos, Now};

use crate::cluster::{Cluster, TICK};
use crate::event::{BusLink, Event};
use crate::login::LinkLogin;
use crate::management::Message;
use crate::member::{JoinState, Member};
use crate::wire::{
    Body, HEADER_BYTES, Header, LoginMessage, MESSAGE_BYTES_MAX, MessageKind, WireError, decode, encode,
    message_bytes,
};
use crate::{NodeId, wire};

/// Largest message of a sender that is not yet known as a member: a MEET with gossip about the whole cluster
/// fits.
const UNKNOWN_SENDER_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Least time that a handshake may take.
const HANDSHAKE_TIMEOUT_MIN: Nanos = Nanos::from_secs(1);
/// How many messages, and how many bytes, may wait for a link to open. Further ones are dropped.
const WAITING_MESSAGES_MAX: usize = 4_096;
const WAITING_BYTES_MAX: usize = 16 << 20;

/// A connection of the bus.
#[derive(Debug)]
pub struct Link {
    /// Whether this node has opened the link.
    pub direction: Direction,
    /// The node at the other end. An inbound link has it from the first header of a member. An outbound link
    /// has it from the start, unless it only probes a seed.
    pub node: Option<NodeId>,
    /// The sender of the last header on this link, even if it was no member then.
    last_sender: Option<NodeId>,
    pub created: Now,
    /// When the link has last carried a message.
    pub used: Mono,
    /// The sender's role in the last header on this link, which holds for the light messages behind it.
    pub is_from_primary: bool,
    /// The addresses of both ends; `local_host` is only known for inbound links.
    pub peer_host: String,
    pub local_host: String,
    pub(crate) login: LinkLogin,
    /// This outbound link may lead to another member, and carries no published messages until its ping is answered.
    pub(crate) is_in_doubt: bool,
}

impl Link {
    /// The node that has opened this inbound link. It may have become a member only after its first ping, and
    /// its next header, which sets `node`, can be half a node timeout away.
    pub(crate) fn dialler(&self) -> Option<NodeId> {
        self.node.or(self.last_sender).filter(|_| self.direction == Direction::Inbound)
    }

    /// The node at the other end, whichever side has opened the link. It need not be a member.
    pub(crate) fn peer(&self) -> Option<NodeId> {
        self.node.or(self.dialler())
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Direction {
    Outbound,
    Inbound,
}

/// Why a connection ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CloseReason {
    /// The host answers, but no process listens on the port.
    Refused,
    /// Closed or reset by the peer, or lost by the network.
    Lost,
}

#[derive(Default)]
pub(crate) struct Links {
    by_id: BTreeMap<BusLink, Link>,
    last_id: u64,
    waiting: BTreeMap<BusLink, Waiting>,
}

/// The messages for a link that is not open yet.
#[derive(Default)]
struct Waiting {
    messages: Vec<(MessageKind, Bytes)>,
    bytes: usize,
}

impl Waiting {
    fn push(&mut self, kind: MessageKind, bytes: Bytes) {
        if self.messages.len() < WAITING_MESSAGES_MAX && self.bytes < WAITING_BYTES_MAX {
            self.bytes += bytes.len();
            self.messages.push((kind, bytes));
        }
    }
}

impl Links {
    fn add(&mut self, direction: Direction, peer_host: String, local_host: String, created: Now) -> BusLink {
        let used = created.mono;
        let link = Link {
            direction,
            node: None,
            last_sender: None,
            created,
            used,
            is_from_primary: false,
            peer_host,
            local_host,
            login: LinkLogin::default(),
            is_in_doubt: false,
        };
        self.last_id += 1;
        self.by_id.insert(BusLink(self.last_id), link);
        BusLink(self.last_id)
    }

    fn remove(&mut self, id: BusLink) -> Option<Link> {
        self.waiting.remove(&id);
        self.by_id.remove(&id)
    }

    pub fn get(&self, id: BusLink) -> Option<&Link> {
        self.by_id.get(&id)
    }

    pub fn get_mut(&mut self, id: BusLink) -> Option<&mut Link> {
        self.by_id.get_mut(&id)
    }

    /// Whether the node that dialled this link has given it up, and has dialled another one.
    pub fn is_replaced(&self, id: BusLink) -> bool {
        let Some(dialler) = self.get(id).and_then(Link::dialler) else { return false };
        // A newer link counts only once the node has spoken on it as a member, which sets `node`. Until then it may
        // be a mere probe of a seed, which must not silence the link that is in use.
        let mut newer = self.by_id.range(id..).skip(1);
        newer.any(|(_, link)| link.direction == Direction::Inbound && link.node == Some(dialler))
    }

    pub fn iter(&self) -> impl Iterator<Item = (BusLink, &Link)> {
        self.by_id.iter().map(|(id, link)| (*id, link))
    }

    /// The host at which the sender of a header is reached: the one that it announces, or else the one that
    /// its link comes from.
    pub fn advertised_host(&self, link: BusLink, header: &Header) -> String {
        if header.host.is_empty() {
            self.get(link).map(|link| link.peer_host.clone()).unwrap_or_default()
        } else {
            header.host.clone()
        }
    }

    /// Replaces the id of the node at the other end.
    pub fn set_node(&mut self, id: BusLink, node: NodeId) {
        if let Some(link) = self.by_id.get_mut(&id) {
            link.node = Some(node);
        }
    }
}

impl Cluster {
    /// Reports that a connection to the bus port has been accepted.
    pub fn link_accepted(&mut self, peer_host: String, local_host: String, now: Now) -> BusLink {
        self.now = now;
        self.links.add(Direction::Inbound, peer_host, local_host, now)
    }

    /// Closes the oldest connections on which no node has spoken, until at most `max` are left. A node speaks at once.
    pub fn limit_strangers(&mut self, max: usize) {
        if self.links.by_id.len() <= max {
            return;
        }
        let is_stranger = |link: &Link| link.direction == Direction::Inbound && link.peer().is_none();
        let strangers: Vec<BusLink> =
            self.links.iter().filter(|(_, link)| is_stranger(link)).map(|(id, _)| id).collect();
        for id in &strangers[..strangers.len().saturating_sub(max)] {
            self.close(*id);
        }
    }

    /// Reports that the connection of an [`Event::Connect`] is open.
    pub fn link_opened(&mut self, id: BusLink, now: Now) {
        self.now = now;
        if !self.log_in_first(id) {
            self.begin_to_use(id);
        }
    }

    /// Sends what has waited for a link that this node has opened.
    pub(crate) fn begin_to_use(&mut self, id: BusLink) {
        let Some(node) = self.links.get(id).and_then(|link| link.node) else {
            return self.with_management(|management, cluster| management.seed_link_opened(cluster, id));
        };
        let is_in_doubt = self.members.get(node).is_some_and(|node| self.has_given_up_address(node));
        self.links.get_mut(id).expect("it was found above").is_in_doubt = is_in_doubt;
        let Some(node) = self.members.get_mut(node) else { return };
        node.outbound_is_open = true;
        node.refused_since = None;
        let node_id = node.id;
        let unanswered = node.ping_sent;
        let meet = matches!(node.join_state, JoinState::Handshake { meet: true, .. });
        // The waiting messages go first. They are older than the ping, and the peer would drop them after a
        // header with a later epoch.
        for (kind, bytes) in self.links.waiting.remove(&id).unwrap_or_default().messages {
            self.transmit(id, kind, bytes);
        }
        if unanswered.is_some() || is_in_doubt || !self.members.is_partial_mesh() {
            self.ping(node_id, if meet { wire::GossipKind::Meet } else { wire::GossipKind::Ping });
        }
        // A ping that was lost with an earlier connection still counts. Otherwise a hung process whose host
        // accepts connections would get a new timeout with each link, and never be suspected.
        let node = self.members.get_mut(node_id);
        if let Some(before) = unanswered
            && let Some(node) = node
        {
            node.ping_sent = Some(before);
        }
        self.save_if_due(false);
    }

    /// Reports that a connection has ended, or could not be opened.
    pub fn link_closed(&mut self, id: BusLink, reason: CloseReason, now: Now) {
        self.now = now;
        let Some(link) = self.links.remove(id) else { return };
        let Some(node) = link.node.and_then(|node| self.members.get_mut(node)) else { return };
        // The node may have a newer link by now, which the end of this one must not remove.
        if node.inbound_link == Some(id) {
            node.inbound_link = None;
        }
        if node.outbound_link == Some(id) {
            let was_open = node.outbound_is_open;
            node.outbound_link = None;
            node.outbound_is_open = false;
            // No ping can be sent without a link, so the silence counts from now.
            node.ping_sent.get_or_insert(now.mono);
            node.is_dialled_by_name = !was_open && !node.is_dialled_by_name;
            if reason == CloseReason::Refused {
                node.refused_since.get_or_insert(now.mono);
            } else if was_open && now.mono.since(link.created.mono) >= TICK {
                // Dial again at once to learn whether the process has ended. A process that is still loading
                // its files accepts connections and drops them; without the check of the age it would be
                // dialled all the time.
                let node = node.id;
                self.dial(node);
            }
        }
        self.save_if_due(false);
    }

    /// Handles the complete messages in `input`; an incomplete one stays there.
    pub fn data(&mut self, id: BusLink, input: &mut BytesMut, now: Now) {
        self.now = now;
        while let Some(link) = self.links.by_id.get_mut(&id) {
            link.used = now.mono;
            // Any program can connect to the port. It must not make this node buffer half a gigabyte.
            let is_member = link.peer().is_some_and(|node| self.members.joined(node).is_some());
            let bytes_max = if is_member { MESSAGE_BYTES_MAX } else { UNKNOWN_SENDER_BYTES_MAX };
            let len = match message_bytes(input, bytes_max) {
                Ok(Some(len)) if len <= input.len() => len,
                Ok(_) => break,
                Err(error) => {
                    self.reject_message(id, error);
                    break;
                }
            };
            let frame = input.split_to(len).freeze();
            if let Some(login) = LoginMessage::decode(&frame) {
                match login {
                    Ok(login) => self.receive_login(id, login),
                    Err(error) => self.reject_message(id, error),
                }
                continue;
            }
            match decode(&frame) {
                Ok(message) if !self.admit(id, &message) => {}
                Ok(message) => {
                    if let wire::Message::Full { header, .. } = &message
                        && let Some(link) = self.links.get_mut(id)
                    {
                        link.is_from_primary = header.primary.is_none();
                        link.last_sender = Some(header.sender);
                    }
                    self.receive(id, message)
                }
                Err(error) => self.reject_message(id, error),
            }
        }
        // A message may have reported the primary's failure, or the offset of another replica.
        self.poll_election();
        self.save_if_due(false);
    }

    fn reject_message(&mut self, id: BusLink, error: WireError) {
        let link = &self.links.by_id[&id];
        let from = match link.node {
            Some(node) => node.to_string(),
            None => link.peer_host.clone(),
        };
        self.warning(format!("Bad message on the cluster bus from {from}: {error}"));
        self.close(id);
    }

    // --- Internal ---

    /// Stores which node is at the other end of an inbound link.
    pub(crate) fn identify_inbound_link(&mut self, id: BusLink, node: NodeId) {
        let Some(link) = self.links.by_id.get_mut(&id).filter(|link| link.direction == Direction::Inbound)
        else {
            return;
        };
        let is_partial_mesh = self.members.is_partial_mesh();
        let Some(known) = self.members.get_mut(node) else { return };
        // A vote goes back over the link that spoke last. Another link of the node may have spoken in
        // between, and be closed by now.
        if is_partial_mesh {
            known.inbound_link = Some(id);
        }
        if link.node == Some(node) {
            // The peer keeps using this link only if it knows this node.
            known.is_meet_pending = false;
        } else {
            link.node = Some(node);
            known.inbound_link = Some(id);
            // The node may have restarted as another version.
            known.reads_extensions = false;
        }
    }

    /// Closes a link.
    pub(crate) fn close(&mut self, id: BusLink) {
        self.note_unanswered_login(id);
        let Some(link) = self.links.remove(id) else { return };
        if let Some(node) = link.node.and_then(|node| self.members.get_mut(node)) {
            if node.outbound_link == Some(id) {
                node.outbound_link = None;
                node.outbound_is_open = false;
                // Nobody answers there, or somebody else does. So the next attempt tries the other of address
                // and hostname.
                node.is_dialled_by_name = !node.is_dialled_by_name;
            }
            // As in `link_closed`, a newer link of the node stays.
            if node.inbound_link == Some(id) {
                node.inbound_link = None;
            }
        }
        self.push(Event::Close { link: id });
    }

    /// Closes all links of a node that is forgotten or has a new address.
    pub(crate) fn close_links_of(&mut self, node: NodeId) {
        let ids = self.links.iter().filter(|(_, link)| link.node == Some(node)).map(|(id, _)| id);
        let ids: Vec<BusLink> = ids.collect();
        for id in ids {
            self.close(id);
        }
    }

    /// Opens a link to a node that has none, and expects an answer from it.
    pub(crate) fn dial(&mut self, id: NodeId) {
        let now = self.now;
        let Some(node) = self.members.get_mut(id) else { return };
        if node.outbound_link.is_some() {
            return;
        }
        // A node that cannot be reached counts as silent from the first attempt, also one without an address.
        node.ping_sent.get_or_insert(now.mono);
        self.open_link(id);
    }

    /// The link that this node has opened to a member, or else a new one. `None` without an address.
    fn open_link(&mut self, id: NodeId) -> Option<BusLink> {
        let node = self.members.get(id)?;
        if node.outbound_link.is_some() || node.dialled_host().is_empty() || self.leads_to_replacement(node) {
            return node.outbound_link;
        }
        let address = Address::new(node.dialled_host(), node.ports.bus);
        let link = self.dial_address(&address);
        self.links.set_node(link, id);
        self.members.known_mut(id).outbound_link = Some(link);
        Some(link)
    }

    /// Whether this member has only a hostname left, at which the member that has replaced it is connected. That one would
    /// take a second link for the successor of its first, and drop or repeat the messages that are published meanwhile.
    fn leads_to_replacement(&self, node: &Member) -> bool {
        let replacement =
            node.replaced_by.filter(|_| node.host.is_empty()).and_then(|id| self.members.get(id));
        replacement.is_some_and(|other| {
            other.outbound_is_open
                && (&other.announced.hostname, other.ports.bus) == (&node.announced.hostname, node.ports.bus)
        })
    }

    /// Whether another member has been heard at this one's address since it was itself. A link to it may then lead to that
    /// member, which would get each published message twice:
    ///
    /// 1. A loses its disk. B dials it in vain, and published messages wait for that link.
    /// 2. A returns under a new id, and gets later messages over a link to that id.
    /// 3. The first link opens, and brings all messages again.
    fn has_given_up_address(&self, node: &Member) -> bool {
        let is_same = |one: &str, other: &str| !one.is_empty() && one == other;
        // A name that this node announces too is that of a load balancer, and says nothing about the address.
        let hostname = &node.announced.hostname;
        let has_own_name = *hostname != self.members.me().announced.hostname;
        let linked = self.links.iter().filter(|(_, link)| link.direction == Direction::Outbound);
        linked.filter_map(|(_, link)| self.members.joined(link.node?)).any(|other| {
            other.data_received > node.data_received
                && other.ports.bus == node.ports.bus
                && (is_same(&other.host, &node.host)
                    || has_own_name && is_same(&other.announced.hostname, hostname))
        })
    }

    pub(crate) fn dial_address(&mut self, Address { host, port }: &Address) -> BusLink {
        let link = self.links.add(Direction::Outbound, host.clone(), String::new(), self.now);
        self.push(Event::Connect { link, host: host.clone(), port: *port });
        link
    }

    pub(crate) fn dial_unlinked(&mut self) {
        let unlinked = self.members.restless_peers().filter(|node| node.outbound_link.is_none());
        let unlinked: Vec<NodeId> = unlinked.map(|node| node.id).collect();
        for id in unlinked {
            self.dial(id);
        }
    }

    /// How long a handshake or a login may take.
    pub(crate) fn handshake_timeout(&self) -> Nanos {
        self.options.node_timeout.max(HANDSHAKE_TIMEOUT_MIN)
    }

    /// Gives up handshakes that got no answer in time, so that a wrong address is not dialled for ever.
    pub(crate) fn drop_unanswered_handshakes(&mut self) {
        let timeout = self.handshake_timeout();
        let now = self.now.mono;
        let overdue = self.members.restless_peers().filter(|node| match node.join_state {
            JoinState::Handshake { since, .. } => now.since(since) > timeout,
            JoinState::Joined => false,
        });
        for id in overdue.map(|node| node.id).collect::<Vec<_>>() {
            self.close_links_of(id);
            self.members.remove(id);
        }
    }

    /// Sends on the link, if it is still open.
    pub(crate) fn send_on(&mut self, link: BusLink, header: &Header, body: &Body) {
        let bytes = encode(header, body);
        assert!(bytes.len() >= HEADER_BYTES);
        self.transmit(link, body.kind(), bytes);
    }

    fn transmit(&mut self, link: BusLink, kind: MessageKind, bytes: Bytes) {
        if let Some(link) = self.links.by_id.get_mut(&link) {
            if link.is_in_doubt && matches!(kind, MessageKind::Publish | MessageKind::PublishSharded) {
                return;
            }
            link.used = self.now.mono;
        }
        *self.messages_sent.entry(kind).or_default() += 1;
        self.push(Event::Send { link, bytes });
    }

    /// Sends on any open link of the node. Without one a partial mesh opens one, and a full mesh drops the
    /// message.
    pub(crate) fn send_to(&mut self, node: NodeId, header: &Header, body: &Body) {
        match self.members.get(node).and_then(Member::any_link) {
            Some(link) => self.send_on(link, header, body),
            None => self.send_encoded(node, body.kind(), encode(header, body)),
        }
    }

    /// Sends an encoded message to a node, opening a link if that is needed.
    ///
    /// In a full mesh most messages may take either link. A partial mesh uses only the link that this node
    /// opens, since the peer may close its own at any time. So do published messages in any mesh, because
    /// over two links they could overtake each other.
    fn send_encoded(&mut self, id: NodeId, kind: MessageKind, bytes: Bytes) {
        let Some(node) = self.members.get(id) else { return };
        let is_published = matches!(kind, MessageKind::Publish | MessageKind::PublishSharded);
        if node.outbound_is_open || !self.members.is_partial_mesh() && !is_published {
            if let Some(link) = node.any_link() {
                self.transmit(link, kind, bytes.clone());
            }
            return;
        }
        let may_be_up =
            if self.members.is_partial_mesh() { !node.is_failed() } else { node.inbound_link.is_some() };
        if may_be_up && let Some(link) = self.open_link(id) {
            // The peer takes a light or a long message only when it knows whose link this is. So the first
            // published message is preceded by a PONG.
            let header = self.header().filter(|_| is_published && !self.links.waiting.contains_key(&link));
            let greeting = header.map(|header| encode(&header, &self.bare_pong()));
            let waiting = self.links.waiting.entry(link).or_default();
            if let Some(pong) = greeting {
                waiting.push(MessageKind::Pong, pong);
            }
            waiting.push(kind, bytes);
        }
    }

    /// Sends one message to each of these members.
    pub(crate) fn multicast(&mut self, body: &Body, receivers: impl IntoIterator<Item = NodeId>) {
        if let Some(bytes) = self.header().map(|header| encode(&header, body)) {
            for id in receivers {
                self.send_encoded(id, body.kind(), bytes.clone());
            }
        }
    }

    /// Sends one message to each member for which `wanted` is true.
    pub(crate) fn broadcast(&mut self, body: &Body, wanted: impl Fn(&Member) -> bool) {
        let encoded = |cluster: &Cluster| Some(encode(&cluster.header()?, body));
        self.send_to_members(body.kind(), wanted, encoded);
    }

    /// Sends one message to each member for which `wanted` is true. `encoded` is called only if there is a
    /// receiver.
    pub(crate) fn send_to_members(
        &mut self,
        kind: MessageKind,
        wanted: impl Fn(&Member) -> bool,
        encoded: impl FnOnce(&Cluster) -> Option<Bytes>,
    ) {
        let receivers = self.members.peers().filter(|node| node.has_joined() && wanted(node));
        let receivers: Vec<NodeId> = receivers.map(|node| node.id).collect();
        if !receivers.is_empty()
            && let Some(bytes) = encoded(self)
        {
            for id in receivers {
                self.send_encoded(id, kind, bytes.clone());
            }
        }
    }

    /// How long the node has owed an answer to a ping without sending any data.
    pub(crate) fn silence_of(&self, node: &Member) -> Nanos {
        let Some(pinged) = node.ping_sent else { return Nanos::ZERO };
        // Any message is a sign of life. The answer to the ping may be queued behind a lot of other data.
        let heard = node.data_received.unwrap_or(Mono(0));
        // Without quick failover, a killed node is suspected no sooner than a silent one, as in redis-server:
        // its silence counts from when the next ping was due.
        let awaits_timeout = !self.options.quick_failover && node.refused_since.is_some();
        let ping_due = node
            .pong_received
            .filter(|_| awaits_timeout)
            .map_or(Mono(0), |pong| pong + Nanos(self.options.node_timeout.0 / 2));
        // After a long command the answer may be waiting in the socket. If that time counted, this node would suspect
        // all peers that it had pinged, take itself for a minority, and refuse its clients.
        self.listened_until().since(pinged.max(heard).max(ping_due))
    }

    /// Sends a message of `management` to a node.
    pub(crate) fn send_management(&mut self, node: NodeId, message: &Message) {
        if let Some(header) = self.header() {
            self.send_to(node, &header, &message.body());
        }
    }

    /// Sends a message of `management` on a link.
    pub(crate) fn send_management_on(&mut self, link: BusLink, message: &Message) {
        if let Some(header) = self.header() {
            self.send_on(link, &header, &message.body());
        }
    }
}
