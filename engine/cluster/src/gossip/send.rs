//! What a node sends. Each second it pings one random node, and all nodes that it has not heard from for half
//! the node timeout. A message has gossip about a tenth of the nodes, and about all that are suspected.

use std::collections::BTreeSet;

use bytes::Bytes;
use squall_clock::{Mono, Nanos, Now};

use crate::NodeId;
use crate::cluster::Cluster;
use crate::event::BusLink;
use crate::member::{Dialect, Member};
use crate::wire::{
    Body, Extension, GossipEntry, GossipKind, Header, MessageFlags, NodeFlags, Published, encode,
    encode_light,
};

/// How many random nodes are compared for a ping; the one that was heard from longest ago gets it.
const RANDOM_PING_CANDIDATES: usize = 5;
/// Least number of gossip entries in a message.
const ENTRIES_MIN: usize = 3;
/// Most doubted nodes in a message of a partial mesh. The collectors name all of them.
const DOUBTED_ENTRIES_MAX: usize = 3;
/// Ticks between two random pings: one second.
const TICKS_PER_RANDOM_PING: u64 = 10;

impl Cluster {
    /// The header for this node's next message. It says only what is on disk and still true.
    ///
    /// `None` while this node has become a primary but nodes.conf does not say so yet. The old role is no
    /// longer true and the new one may be lost in a crash, so nothing may be sent.
    pub(crate) fn header(&self) -> Option<Header> {
        let me = self.members.me();
        let saved = &self.durability.saved;
        let (config_epoch, slots) = match me.primary {
            Some(_) => {
                let primary = self.members.primary_or_self(me);
                (primary.config_epoch, primary.slots.clone())
            }
            None if saved.primary.is_some() => return None,
            None => {
                // A new slot is claimed only once it is on disk. A slot that was given up is left out at
                // once.
                let mut slots = self.claimed_slots();
                slots.intersect(&saved.slots);
                (saved.config_epoch, slots)
            }
        };
        let paused_offset = self.failover_pause.as_ref().and_then(|pause| pause.offset);
        Some(Header {
            sender: me.id,
            primary: me.primary,
            current_epoch: saved.current_epoch,
            config_epoch,
            repl_offset: paused_offset.unwrap_or(self.replication.offset),
            slots,
            host: self.options.announced_host.clone(),
            ports: self.options.ports,
            flags: me.flags(true),
            cluster_ok: self.is_ok(),
            message_flags: MessageFlags {
                paused: paused_offset.is_some() || !me.is_primary() && self.replication.is_loading,
                force_vote: self.manual_failover.is_some() || self.leads_group(),
                extensions: true,
                recent_copy: !me.is_primary() && self.has_recent_stream(),
                has_groups: self.membership.has_groups() == Some(true),
            },
            is_squall: true,
            view_digest: self.sparse_gossip.view(),
            cluster_id: self.membership.announced_cluster_id(),
        })
    }

    /// Pings a node. In a partial mesh this opens the link if there is none.
    pub(crate) fn ping(&mut self, to: NodeId, kind: GossipKind) {
        let Some(node) = self.members.get(to).filter(|node| self.members.can_ping(node)) else { return };
        if !node.outbound_is_open {
            // A link that opens begins with the ping that is owed.
            self.members.known_mut(to).ping_sent.get_or_insert(self.now.mono);
            return self.dial(to);
        }
        let Some(link) = node.outbound_link else { return };
        // The peer's handshake back may have failed, and a PING would not start another. So MEET is repeated
        // until the peer shows that it knows this node.
        let kind = if node.is_meet_pending { GossipKind::Meet } else { kind };
        let Some(header) = self.header() else { return };
        let body = self.gossip_body(to, node.dialect(), kind);
        self.send_on(link, &header, &body);
        let now = self.now.mono;
        if let Some(node) = self.members.get_mut(to) {
            node.ping_sent = Some(now);
        }
    }

    /// A PONG without gossip that every node can read. A watchdog thread repeats it while a long command
    /// blocks this node, so that the others do not take that for a failure.
    pub fn heartbeat_message(&self) -> Option<Bytes> {
        let receivers = self.members.peers().filter(|node| node.has_joined() && node.data_received.is_some());
        let dialect = receivers.map(Member::dialect).min().unwrap_or(Dialect::Plain);
        let kind = GossipKind::Pong;
        let extensions = self.extensions_for(dialect);
        Some(encode(&self.header()?, &Body::Gossip { kind, entries: Vec::new(), extensions }))
    }

    /// Sends this node's state to all nodes at once. In a partial mesh the manager passes it on to other
    /// shards.
    pub(crate) fn announce(&mut self) {
        if !self.members.is_partial_mesh() {
            return self.broadcast_pong(|_| true);
        }
        let mut receivers = self.members.shard_peers();
        receivers.extend(self.membership.manager(&self.members).filter(|id| *id != self.my_id()));
        self.multicast(&self.bare_pong(), receivers);
    }

    /// A PONG without gossip, for a partial mesh. All its nodes read all extensions.
    pub(crate) fn bare_pong(&self) -> Body {
        let kind = GossipKind::Pong;
        let extensions = self.extensions_for(Dialect::Valkey);
        Body::Gossip { kind, entries: Vec::new(), extensions }
    }

    /// Sends this node's replication offset to the nodes of its shard.
    pub(crate) fn announce_offset(&mut self) {
        let primary = self.members.my_shard_primary();
        self.broadcast_pong(|node| node.primary == Some(primary));
    }

    /// Sends a PONG to each member for which `wanted` is true, with the extensions that it can read. Each
    /// message carries all of them, because a receiver forgets what a message does not repeat.
    pub(crate) fn broadcast_pong(&mut self, wanted: impl Fn(&Member) -> bool) {
        if self.members.is_partial_mesh() {
            return self.broadcast(&self.bare_pong(), wanted);
        }
        let entries = self.gossip_entries(None);
        for dialect in [Dialect::Plain, Dialect::Redis, Dialect::Valkey] {
            let kind = GossipKind::Pong;
            let extensions = self.extensions_for(dialect);
            let body = Body::Gossip { kind, entries: entries.clone(), extensions };
            self.broadcast(&body, |node| node.dialect() == dialect && wanted(node));
        }
    }

    pub(crate) fn gossip_body(&mut self, to: NodeId, dialect: Dialect, kind: GossipKind) -> Body {
        let entries = self.gossip_entries(Some(to));
        let dialect = if self.members.is_partial_mesh() && self.members.joined(to).is_some() {
            Dialect::Valkey
        } else {
            dialect
        };
        let mut extensions = self.extensions_for(dialect);
        extensions.extend(self.pass_extensions(to).filter(|_| dialect == Dialect::Valkey));
        Body::Gossip { kind, entries, extensions }
    }

    fn extensions_for(&self, dialect: Dialect) -> Vec<Extension> {
        if dialect == Dialect::Plain {
            return Vec::new();
        }
        let me = self.members.me();
        let is_read = |extension: &Extension| dialect == Dialect::Valkey || !extension.is_valkey_only();
        let mut extensions: Vec<Extension> = me.announced.extensions().filter(is_read).collect();
        for (node, until) in &self.forgotten {
            let seconds = until.since(self.now.mono).as_secs();
            if seconds > 0 {
                extensions.push(Extension::Forgotten { node: *node, seconds });
            }
        }
        extensions.extend(me.shard.map(Extension::Shard));
        extensions
    }

    /// Chooses the nodes that a message gossips about: some at random, and all that may be failing.
    fn gossip_entries(&mut self, to: Option<NodeId>) -> Vec<GossipEntry> {
        // A partial mesh learns of nodes from the manager, so it needs no random ones.
        let is_partial_mesh = self.members.is_partial_mesh();
        let candidates = if is_partial_mesh { 0 } else { self.members.len().saturating_sub(2) };
        let doubted_max = if is_partial_mesh { DOUBTED_ENTRIES_MAX } else { usize::MAX };
        let view_differs =
            to.and_then(|to| self.members.get(to)).is_some_and(|node| node.view_differs_since.is_some());
        let share = if self.sparse_gossip.pings_all(&self.members, self.now.mono) || view_differs {
            self.members.len() / 10
        } else {
            0
        };
        let wanted = ENTRIES_MIN.max(share).min(candidates);
        let mut chosen: Vec<NodeId> = Vec::with_capacity(wanted);
        for _ in 0..wanted * 3 {
            if chosen.len() == wanted {
                break;
            }
            let node = self.members.random(&mut self.rng);
            let id = node.id;
            let is_candidate = self.is_gossip_candidate(node);
            if is_candidate && Some(id) != to && !chosen.contains(&id) {
                chosen.push(id);
            }
        }
        let doubted = self.sparse_gossip.doubted().iter().filter_map(|id| self.members.get(*id));
        // This includes nodes without an address. A primary at whose address another node answers has none,
        // and without these reports it would never fail or be replaced.
        let doubted = doubted.filter(|node| self.is_doubted(node) && node.has_joined());
        chosen.extend(doubted.take(doubted_max).map(|node| node.id));
        // A node that calls a failed one merely suspected has missed the FAIL, and needs reports to catch up.
        // The random choice never includes a failed node without slots or an address, so it is named here.
        let is_recent = |at: Mono| self.now.mono.since(at) <= self.options.node_timeout;
        let is_asked_for =
            |node: &&Member| node.is_failed() && node.suspected_elsewhere.is_some_and(is_recent);
        let asked_for: Vec<NodeId> = self
            .members
            .restless_peers()
            .filter(is_asked_for)
            .map(|node| node.id)
            .filter(|id| !chosen.contains(id))
            .collect();
        chosen.extend(asked_for.into_iter().take(doubted_max));
        chosen.iter().filter_map(|id| self.members.get(*id)).map(|node| self.gossip_entry(node)).collect()
    }

    /// Whether a node may be drawn for gossip. Doubted nodes are in every message anyway.
    fn is_gossip_candidate(&self, node: &Member) -> bool {
        let linked_or_owner = node.outbound_is_open || !node.slots.is_empty();
        !self.is_doubted(node) && self.members.can_gossip_about(node) && linked_or_owner
    }

    fn gossip_entry(&self, node: &Member) -> GossipEntry {
        GossipEntry {
            node: node.id,
            ping_sent_s: (unix_ms_of(self.now, node.ping_sent) / 1000) as u32,
            pong_received_s: (unix_ms_of(self.now, node.pong_received) / 1000) as u32,
            host: node.host.clone(),
            ports: node.ports,
            flags: NodeFlags(node.flags(false).0 & !NodeFlags::MEET)
                .with(NodeFlags::DOUBTED, node.is_healthy() && self.is_doubted(node)),
        }
    }

    // --- When to ping ---

    /// Once a second, pings the node that has been silent longest among a few random ones.
    pub(crate) fn ping_random_member(&mut self) {
        if !self.ticks.is_multiple_of(TICKS_PER_RANDOM_PING)
            || self.members.len() < 2
            || self.members.is_partial_mesh()
        {
            return;
        }
        let mut oldest: Option<(Mono, NodeId)> = None;
        for _ in 0..RANDOM_PING_CANDIDATES {
            let node = self.members.random(&mut self.rng);
            let idle = node.outbound_is_open && node.ping_sent.is_none() && node.has_joined();
            let heard = node.pong_received.unwrap_or(Mono(0));
            if idle && oldest.is_none_or(|(other, _)| heard < other) {
                oldest = Some((heard, node.id));
            }
        }
        if let Some((_, id)) = oldest {
            self.ping(id, GossipKind::Ping);
        }
    }

    /// Pings the members that have been silent for too long, and replaces links on which no answer comes.
    pub(crate) fn ping_silent_members(&mut self) {
        let now = self.now.mono;
        let half = Nanos(self.options.node_timeout.0 / 2);
        let interval = self.options.ping_interval.unwrap_or(half);
        let failover_replica = self.failover_pause.as_ref().map(|pause| pause.replica);
        let mut silent = Vec::new();
        let mut stuck = Vec::new();
        let pings_all = self.sparse_gossip.pings_all(&self.members, self.now.mono);
        let (watched, watch_interval) = self.watched_members();
        let is_old = |link: &BusLink| {
            self.links.get(*link).is_some_and(|link| now.since(link.created.mono) > self.options.node_timeout)
        };
        // With sparse gossip only a few nodes can be due, so the whole table is not read.
        let mut concerned: BTreeSet<NodeId> = BTreeSet::new();
        if !pings_all {
            concerned.extend(self.members.restless_peers().map(|node| node.id).chain(failover_replica));
            concerned.extend(&watched);
        }
        let all = self.members.peers().take(if pings_all { usize::MAX } else { 0 });
        for node in all.chain(concerned.into_iter().filter_map(|id| self.members.get(id))) {
            match node.ping_sent {
                None if self.members.can_ping(node) => {
                    let silence = now.since(node.pong_received.unwrap_or(Mono(0)));
                    // Each node that holds a reachable node for failed pings it, because only its answer
                    // clears the failure.
                    let is_pinged = pings_all || node.is_failed();
                    let is_due = (silence > interval && is_pinged)
                        || (silence > watch_interval && watched.contains(&node.id));
                    // The replica of a manual failover is pinged in each tick, so that it learns the final
                    // offset soon.
                    if is_due || failover_replica == Some(node.id) {
                        silent.push(node.id);
                    }
                }
                // No answer has come on this link for half the timeout. The fault may be the connection's
                // alone, so a new one is tried before the node is suspected. That also goes for a connection
                // that is not established yet, since the system retries ever less often and would miss a node
                // that has returned.
                //
                // The time of this node's own long command does not count, because the answer may be waiting
                // in the socket. If the link were closed and another long command followed at once, the
                // watchdog would have no link on which to speak for this node.
                Some(pinged) if self.listened_until().since(pinged) > half => stuck.extend(
                    node.outbound_link
                        .filter(|link| is_old(link) || self.has_lost_its_syn(node, *link, pinged)),
                ),
                _ => {}
            }
        }
        for id in silent {
            self.ping(id, GossipKind::Ping);
        }
        for link in stuck {
            self.close(link);
        }
    }

    /// Whether the first new link after an unanswered ping is slow to open. In a partial mesh the node sends
    /// nothing unasked, so one more lost packet would make it a suspect. Later attempts get their full time,
    /// for slow networks.
    fn has_lost_its_syn(&self, node: &Member, link: BusLink, pinged: Mono) -> bool {
        let Some(created) = self.links.get(link).map(|link| link.created.mono) else { return false };
        // The first link is renewed half a node timeout after the ping, which is between two and four fifths
        // of it. It then gets one fifth to open.
        let fifths = |span: Nanos| span.0.saturating_mul(5) / self.options.node_timeout.0.max(1);
        let is_first = (2..4).contains(&fifths(created.since(pinged)));
        self.members.is_partial_mesh()
            && !node.outbound_is_open
            && is_first
            && fifths(self.now.mono.since(created)) > 0
    }

    /// Sends a published message to all other nodes, or to those of this shard.
    pub fn publish(&mut self, sharded: bool, channel: Bytes, message: Bytes, now: Now) {
        self.now = now;
        let published = Published { sharded, channel, message };
        let primary = self.members.my_shard_primary();
        let wanted = |node: &Member| !sharded || node.id == primary || node.primary == Some(primary);
        // Nodes that can read it get the light header, which saves two kilobytes for each message.
        let light = |_: &Cluster| Some(encode_light(&published));
        self.send_to_members(published.kind(), |node| wanted(node) && node.reads_light, light);
        self.broadcast(&Body::Publish(published), |node| wanted(node) && !node.reads_light);
        self.save_if_due(false);
    }
}

/// A monotonic time as Unix time; zero: never.
pub(crate) fn unix_ms_of(now: Now, moment: Option<Mono>) -> u64 {
    moment.map_or(0, |moment| {
        let age_ms = now.mono.since(moment).as_millis();
        now.unix_ms().0.saturating_sub(age_ms)
    })
}
