//! The connections over which requests reach other servers.
//!
//! Clients share one link to each server for requests that are answered at once. A request that may block, a
//! client with state, and a query each have a link of their own, so that they delay nobody. Such a link is
//! used again afterwards. Reads at a replica share a further link, which can be given up at any time because it
//! carries nothing else. So do the rounds of requests across shards.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

use squall_base::Address;
use squall_clock::{Mono, Nanos};
use squall_commands::cross_shard::protocol;
use squall_commands::proxy::forwarded::{ANYWHERE, SYNC};
use squall_commands::scripts::ScriptDigest;
use squall_commands::tasks::CallId;
use squall_commands::{ClientId, Engine};
use squall_store::Slot;

use super::frames::Framer;
use super::positions::Question;
use super::queue::ProxyClient;
use super::routes::{Routes, ServerId, THIS_SERVER};
use super::sending::put;
use crate::effect::{Effects, LinkId};
use crate::peers::{PeerLink, Purpose};

/// A link that nobody uses is closed after this time.
pub(super) const IDLE_MAX: Nanos = Nanos::from_secs(10);
/// How long a server that could not be reached is left alone.
const RECONNECT_DELAY: Nanos = Nanos::from_millis(50);
/// How long a replica that has failed a read gets no further one.
const REPLICA_REST: Nanos = Nanos::from_secs(1);
/// A link takes no further request while this many bytes wait to be sent.
const WAITING_BYTES_MAX: usize = 4 << 20;
/// A link takes no further request while this many have no reply.
const UNANSWERED_MAX: usize = 1 << 16;

#[derive(Default)]
pub(super) struct ShardLinks {
    links: BTreeMap<LinkId, ShardLink>,
    shared: BTreeMap<ServerId, LinkId>,
    for_replica_reads: BTreeMap<ServerId, LinkId>,
    for_rounds: BTreeMap<ServerId, LinkId>,
    /// Replicas that have failed a read, and when they may get the next one.
    resting_until: BTreeMap<ServerId, Mono>,
    /// The open links that nobody uses, by server. The server is `None` for links of queries.
    idle: BTreeSet<(Option<ServerId>, LinkId)>,
    /// Servers whose last link has failed before its login, and when the next attempt may be.
    unreachable_until: BTreeMap<ServerId, Mono>,
}

/// A link, with what the proxy knows of the state at its other end.
pub(super) struct ShardLink {
    pub peer: PeerLink,
    /// The server that the link forwards to. `None` for a link of queries, which run with the rights of
    /// `masteruser`.
    pub server: Option<ServerId>,
    /// The client whose own link it is.
    pub holder: Option<ClientId>,
    pub framer: Framer,
    /// The requests without a reply, oldest first.
    pub awaited: VecDeque<Awaited>,
    /// Until the login has succeeded: the client of each part, and its place among the bytes that the link holds.
    pub held_parts: Vec<(ClientId, Range<usize>)>,
    /// When the server was last heard, or was given work after it had none.
    pub last_active: Mono,
    /// When the link last carried a message for an attempt across shards.
    pub spoke_at: Mono,
    /// The client that the server takes requests for, and the version of its context.
    pub context: Option<(ClientId, u32)>,
    /// The scripts that have been sent.
    pub scripts: BTreeSet<ScriptDigest>,
    /// The server refuses requests until it is told to resume.
    pub is_refusing: bool,
    /// The server has said that the last request has blocked.
    pub has_blocked: bool,
    /// The server has said that it is shutting down, so the link must not resume.
    pub is_ending: bool,
    /// The server pushes messages that the holder must not miss.
    pub is_listening: bool,
    /// The server tracks the keys that the holder has read.
    pub is_tracking: bool,
    /// The version of the routes when the tracking began.
    pub tracks_since: u64,
    /// The server watches keys for the holder.
    pub is_watching: bool,
    /// The server has been a primary while this link was open.
    pub was_primary: bool,
    /// The link carries only reads that its server gets as a replica.
    pub is_for_replica_reads: bool,
    /// The link carries only the messages of requests across shards.
    pub is_for_rounds: bool,
    /// The questions of this server's shard that wait for the login, or for the answers to earlier ones.
    pub unasked: BTreeSet<protocol::Question>,
    /// The server has been asked for its position, and has not answered yet.
    pub awaits_position: bool,
}

/// What a reply on a link will answer.
#[derive(Clone, Copy)]
pub(super) enum Awaited {
    Call(CallId),
    Part {
        ticket: Ticket,
        may_block: bool,
    },
    Heartbeat,
    /// The heartbeat for which the messages of a slot are held.
    Handover(Slot),
    /// The heartbeat after an order to release a blocked client, with the number of that release.
    Release(u64),
    Position(Question),
    /// A message about one part of an attempt across shards.
    Round {
        client: ClientId,
        attempt: u64,
        part: usize,
    },
    /// The heartbeat before which this client begins no attempt.
    Probe(ClientId),
    /// The questions of this server's shard about attempts.
    Answers,
}

/// Names a part of an entry in a client's queue.
#[derive(Clone, Copy)]
pub(super) struct Ticket {
    pub client: ClientId,
    pub entry: u64,
    pub part: usize,
}

impl ShardLink {
    /// Notes that a request has been sent, whose reply follows those that are already awaited.
    pub fn expect(&mut self, awaited: Awaited, now: Mono) {
        // The time in which the server owed nothing does not count as silence.
        if self.awaited.is_empty() {
            self.last_active = now;
        }
        self.has_blocked = false;
        self.awaited.push_back(awaited);
    }

    /// Sends a request that does nothing. Its reply shows that the server has handled all that came before
    /// it.
    pub fn send_heartbeat(&mut self, effects: &mut Effects, awaited: Awaited, now: Mono) {
        self.peer.write(effects, |out| {
            put(out, &[ANYWHERE]);
            put(out, &[SYNC]);
        });
        self.expect(awaited, now);
    }

    /// Notes that the server tracks keys from now on, if it gets requests of a tracking client.
    #[inline]
    pub fn note_tracking(&mut self, client: &ProxyClient, routes_version: u64) {
        if client.is_tracking && !std::mem::replace(&mut self.is_tracking, true) {
            self.tracks_since = routes_version;
        }
    }

    /// Whether a part of this client waits for the login.
    pub fn holds_part_of(&self, client: ClientId) -> bool {
        self.held_parts.iter().any(|(owner, _)| *owner == client)
    }

    /// Sends what has waited for the login, without the parts of clients that have gone meanwhile.
    pub fn send_held(&mut self, effects: &mut Effects, is_gone: impl Fn(ClientId) -> bool) {
        let abandoned = std::mem::take(&mut self.held_parts).into_iter().filter(|(owner, _)| is_gone(*owner));
        self.peer.withdraw_held(abandoned.map(|(_, place)| place));
        self.awaited
            .retain(|awaited| !matches!(awaited, Awaited::Part { ticket, .. } if is_gone(ticket.client)));
        self.peer.send_held(effects);
    }

    /// Whether the last request on the link is one that blocks.
    pub fn may_block(&self) -> bool {
        matches!(self.awaited.back(), Some(Awaited::Part { may_block: true, .. }))
    }

    /// Whether the link can take another request. A link that refuses has to answer all its requests first:
    ///
    /// 1. The server refuses a request of one client, and therefore also the SET of a second client.
    /// 2. The first refusal arrives, and the link resumes.
    /// 3. The second client, which does not know of its refusal yet, sends a GET. It runs before the SET.
    #[inline]
    pub fn has_room(&self, effects: &Effects) -> bool {
        self.awaited.is_empty()
            || !self.is_refusing
                && self.awaited.len() < UNANSWERED_MAX
                && self.peer.waiting_bytes(effects) < WAITING_BYTES_MAX
    }

    /// How long the server has owed a reply without a word.
    pub fn silence(&self, now: Mono) -> Nanos {
        if self.awaited.is_empty() { Nanos::ZERO } else { now.since(self.last_active) }
    }
}

impl ShardLinks {
    #[inline]
    pub fn get_mut(&mut self, id: LinkId) -> Option<&mut ShardLink> {
        self.links.get_mut(&id)
    }

    pub fn get(&self, id: LinkId) -> Option<&ShardLink> {
        self.links.get(&id)
    }

    pub fn iter(&self) -> impl Iterator<Item = &ShardLink> {
        self.links.values()
    }

    /// The links that can carry the client's parts: its own ones, and the shared ones.
    pub fn of<'l>(&'l self, client: &'l ProxyClient) -> impl Iterator<Item = &'l ShardLink> {
        client.own_links.values().chain(self.shared.values()).filter_map(|id| self.links.get(id))
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut ShardLink> {
        self.links.values_mut()
    }

    /// The shared link to a server, which is opened if necessary. `None` if the server cannot be reached now.
    #[inline]
    pub fn shared(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        routes: &Routes,
        server: ServerId,
    ) -> Option<LinkId> {
        if let Some(id) = self.shared.get(&server) {
            return Some(*id);
        }
        let id = self.borrow(engine, effects, routes, server, None)?;
        self.shared.insert(server, id);
        Some(id)
    }

    /// The same for the link that carries the rounds of requests across shards.
    pub fn for_rounds(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        routes: &Routes,
        server: ServerId,
    ) -> Option<LinkId> {
        if let Some(id) = self.for_rounds.get(&server) {
            return Some(*id);
        }
        let id = self.borrow(engine, effects, routes, server, None)?;
        self.links.get_mut(&id)?.is_for_rounds = true;
        self.for_rounds.insert(server, id);
        Some(id)
    }

    /// The link for reads at a replica, if it can take one now. It is opened if necessary, but no read waits for
    /// that, since the replica may be down.
    pub fn for_replica_reads(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        routes: &Routes,
        replica: ServerId,
    ) -> Option<LinkId> {
        if self.resting_until.get(&replica).is_some_and(|until| *until > engine.data.now.mono) {
            return None;
        }
        let id = match self.for_replica_reads.get(&replica) {
            Some(id) => *id,
            None => {
                let id = self.borrow(engine, effects, routes, replica, None)?;
                self.for_replica_reads.insert(replica, id);
                self.links.get_mut(&id)?.is_for_replica_reads = true;
                id
            }
        };
        self.links.get(&id).filter(|link| !link.peer.holds_requests() && link.has_room(effects)).map(|_| id)
    }

    /// Gives a replica no reads for a while, because it has refused one or has not answered.
    pub fn rest_replica(&mut self, replica: ServerId, now: Mono) {
        self.resting_until.retain(|_, until| *until > now);
        self.resting_until.insert(replica, now + REPLICA_REST);
    }

    /// An idle link or a new one. `None` if the server cannot be reached now.
    pub fn borrow(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        routes: &Routes,
        server: ServerId,
        holder: Option<ClientId>,
    ) -> Option<LinkId> {
        let now = engine.data.now.mono;
        let id = match self.take_idle(Some(server), |_| true) {
            Some(id) => id,
            None if server == THIS_SERVER => self.add(PeerLink::loopback(effects), Some(server), now),
            None if self.unreachable_until.get(&server).is_some_and(|until| *until > now) => return None,
            None => {
                // One client tries for all that wait, so that they do not each open a connection to a server
                // that is down.
                if let Some(until) = self.unreachable_until.get_mut(&server) {
                    *until = now + RECONNECT_DELAY;
                }
                let peer = PeerLink::connect(engine, effects, Purpose::Forward, routes.address(server)?);
                self.add(peer, Some(server), now)
            }
        };
        let link = self.links.get_mut(&id)?;
        link.holder = holder;
        link.was_primary = routes.primaries.contains_key(&server);
        Some(id)
    }

    pub fn borrow_for_query(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        to: Address,
    ) -> &mut ShardLink {
        let id = self.take_idle(None, |link| link.peer.to == to).unwrap_or_else(|| {
            self.add(PeerLink::connect(engine, effects, Purpose::Query, to), None, engine.data.now.mono)
        });
        self.links.get_mut(&id).expect("idle links are open")
    }

    pub fn has_idle(&self, server: ServerId) -> bool {
        self.idle
            .range((Some(server), LinkId::Shard(0))..)
            .next()
            .is_some_and(|(idle, _)| *idle == Some(server))
    }

    fn take_idle(&mut self, server: Option<ServerId>, fits: impl Fn(&ShardLink) -> bool) -> Option<LinkId> {
        let of_server = (server, LinkId::Shard(0))..=(server, LinkId::Loopback(u64::MAX));
        self.idle.extract_if(of_server, |(_, id)| fits(&self.links[id])).next().map(|(_, id)| id)
    }

    fn add(&mut self, peer: PeerLink, server: Option<ServerId>, now: Mono) -> LinkId {
        let id = peer.id;
        let link = ShardLink {
            peer,
            server,
            holder: None,
            framer: Framer::default(),
            awaited: VecDeque::new(),
            held_parts: Vec::new(),
            last_active: now,
            spoke_at: now,
            context: None,
            scripts: BTreeSet::new(),
            is_refusing: false,
            has_blocked: false,
            is_ending: false,
            is_listening: false,
            is_tracking: false,
            tracks_since: 0,
            is_watching: false,
            was_primary: false,
            is_for_replica_reads: false,
            is_for_rounds: false,
            unasked: BTreeSet::new(),
            awaits_position: false,
        };
        self.links.insert(id, link);
        id
    }

    /// Takes back a link whose user is done with it. It is closed if replies, messages or invalidations may
    /// still arrive, since the next user would get them.
    pub fn give_back(&mut self, effects: &mut Effects, id: LinkId) {
        match self.links.get_mut(&id) {
            Some(link) if link.awaited.is_empty() && !link.is_listening && !link.is_tracking => {
                link.holder = None;
                self.idle.insert((link.server, id));
            }
            _ => _ = self.close(effects, id),
        }
    }

    pub fn close(&mut self, effects: &mut Effects, id: LinkId) -> Option<ShardLink> {
        effects.close_link(id);
        let link = self.links.remove(&id)?;
        self.idle.remove(&(link.server, id));
        if let Some(server) = link.server.filter(|server| self.shared.get(server) == Some(&id)) {
            self.shared.remove(&server);
        }
        if let Some(server) = link.server.filter(|_| link.is_for_rounds) {
            self.for_rounds.remove(&server);
        }
        if let Some(server) = link.server.filter(|_| link.is_for_replica_reads) {
            self.for_replica_reads.remove(&server);
        }
        Some(link)
    }

    pub fn note_unreachable(&mut self, server: ServerId, now: Mono) {
        self.unreachable_until.retain(|_, until| *until + IDLE_MAX > now);
        self.unreachable_until.insert(server, now + RECONNECT_DELAY);
    }

    /// Notes that the server has accepted the login of this link, and so is reachable again.
    pub fn note_login(&mut self, id: LinkId) {
        if let Some(server) = self.links.get(&id).and_then(|link| link.server) {
            self.unreachable_until.remove(&server);
        }
    }
}
