//! How a message changes this node's view. The two links between a pair of nodes are not ordered, so a
//! message that is older than another one of its sender is dropped. From the rest, the sender's facts about
//! itself are applied first, then its gossip about other nodes.

use squall_base::LogLevel;
use squall_clock::{Mono, Nanos};

use crate::announced::Announced;
use crate::cluster::Cluster;
use crate::event::{BusLink, Event};
use crate::member::{Dialect, Health, JoinState, Member};
use crate::slots::SlotSet;
use crate::wire::{Body, Extension, GossipEntry, GossipKind, Header, Message, NodeFlags};
use crate::{ClusterId, Epoch, NodeId, ShardId};

/// How far ahead another node's clock may be; times that lie further ahead are ignored.
const CLOCK_AHEAD_MAX: Nanos = Nanos::from_millis(500);

impl Cluster {
    pub(crate) fn receive(&mut self, link: BusLink, message: Message) {
        let (header, body) = match message {
            Message::Full { header, body } => (header, body),
            Message::Light(published) => {
                *self.messages_received.entry(published.kind()).or_default() += 1;
                let now = self.now.mono;
                // The greeting came before this node knew the sender, and only a new link brings another one.
                if self.members.is_partial_mesh()
                    && self.links.get(link).is_some_and(|link| link.node.is_none())
                {
                    return self.close(link);
                }
                // Later messages may have come over the sender's new link.
                let known =
                    self.links.get(link).filter(|_| !self.links.is_replaced(link)).and_then(|link| link.node);
                let known = known.and_then(|node| self.members.get_mut(node));
                if let Some(node) = known.filter(|node| node.has_joined()) {
                    node.data_received = Some(now);
                    let at_primary = self.links.get(link).is_some_and(|link| link.is_from_primary);
                    self.push(Event::Published { published, at_primary });
                }
                return;
            }
        };
        *self.messages_received.entry(body.kind()).or_default() += 1;
        if let Body::Management(bytes) = &body {
            return self.manage(|management, cluster| management.receive(cluster, link, &header, bytes));
        }
        if header.sender == self.my_id() {
            return self.handle_self_connection(link);
        }
        if self.members.joined(header.sender).is_some() && !self.apply_header(link, &header) {
            // The message is outdated, but the answer tells the sender the current state.
            if matches!(body, Body::Gossip { kind: GossipKind::Ping, .. }) {
                self.send_pong(link, &header);
            }
            return;
        }
        let is_member = self.members.joined(header.sender).is_some();
        match body {
            Body::Gossip { kind, entries, extensions } => {
                self.handle_gossip(link, &header, kind, &entries, &extensions);
            }
            _ if !is_member => {
                let kind = body.kind().name();
                self.log(LogLevel::Debug, format!("Ignoring {kind} from unknown node {}", header.sender));
            }
            // It was sent into a cut, and TCP has repeated it long after the cut's end.
            Body::Fail(_) | Body::Publish(_) if self.links.is_replaced(link) => {}
            Body::Fail(node) => self.handle_fail(header.sender, node),
            Body::Publish(published) => {
                self.push(Event::Published { published, at_primary: header.primary.is_none() })
            }
            Body::VoteRequest => self.handle_vote_request(&header),
            Body::Vote => self.count_vote(&header),
            Body::Update { config_epoch, node, slots } => self.apply_update(config_epoch, node, &slots),
            Body::ManualFailoverStart => {
                // A primary that this node has just replaced may not have announced its new role yet.
                if header.primary == Some(self.my_id()) && self.members.me().is_primary() {
                    self.apply_role(&header);
                }
                self.handle_failover_start(header.sender);
            }
            Body::Module | Body::Management(_) | Body::Unknown(_) => {}
        }
    }

    /// Applies the sender's facts about itself. Returns false if the message is older than another one of the
    /// same sender, or names an epoch that no election has reached.
    fn apply_header(&mut self, link: BusLink, header: &Header) -> bool {
        let now = self.now.mono;
        self.identify_inbound_link(link, header.sender);
        if self.members.has_stale_role(header) || !self.current_epoch.can_lead_to(header.config_epoch) {
            return false;
        }
        if !self.manage(|management, cluster| management.agree_on_cluster_id(cluster, header)) {
            return false;
        }
        let node = self.members.known_mut(header.sender);
        if header.current_epoch < node.latest_epoch {
            return false;
        }
        if self.current_epoch.can_lead_to(header.current_epoch) {
            node.latest_epoch = header.current_epoch;
        }
        node.data_received = Some(now);
        node.refused_since = None;
        node.repl_offset = header.repl_offset;
        node.offset_reported_at = Some(now);
        node.is_squall = header.is_squall;
        node.leads_group = header.primary.is_none() && header.message_flags.force_vote;
        node.is_loading = header.primary.is_some() && header.message_flags.paused;
        node.is_managed = header.cluster_id != ClusterId::UNMANAGED;
        node.reads_extensions |= header.message_flags.extensions;
        node.reads_light = header.flags.has(NodeFlags::READS_LIGHT);
        node.no_failover = header.flags.has(NodeFlags::NO_FAILOVER);
        node.migrate_to |= header.primary.is_none() && header.flags.has(NodeFlags::MIGRATE_TO);
        let is_epoch_raised = header.config_epoch > node.config_epoch;
        // A replica names its primary's epoch. With slots that it still has here, it would block that primary's claim.
        if is_epoch_raised && (header.primary.is_none() || node.slots.is_empty()) {
            node.config_epoch = header.config_epoch;
        }
        if is_epoch_raised || node.primary != header.primary {
            node.clear_outdated_failure();
        }
        self.raise_epoch(header.current_epoch.max(header.config_epoch));
        if is_epoch_raised {
            self.epoch_was_won(header.config_epoch);
            self.durability.save_soon();
        }
        self.record_paused_offset(header);
        true
    }

    fn handle_gossip(
        &mut self,
        link: BusLink,
        header: &Header,
        kind: GossipKind,
        entries: &[GossipEntry],
        extensions: &[Extension],
    ) {
        if kind == GossipKind::Meet || (kind == GossipKind::Ping && !self.is_address_confirmed) {
            self.learn_my_address(link, kind);
        }
        let was_member = self.members.joined(header.sender).is_some();
        if !was_member {
            self.manage(|management, cluster| management.greet_stranger(cluster, link, header));
        }
        if !was_member && kind == GossipKind::Meet {
            self.handshake_back(link, header);
        }
        if kind != GossipKind::Pong {
            self.send_pong(link, header);
        }
        if !self.check_identity(link, header, kind) {
            return;
        }
        if self.members.joined(header.sender).is_none() {
            return;
        }
        if !was_member && !self.apply_header(link, header) {
            return;
        }
        if kind == GossipKind::Ping {
            self.update_address_from_ping(link, header);
        }
        if kind == GossipKind::Pong {
            self.handle_pong(link, header.sender);
        }
        self.apply_extensions(header.sender, extensions);
        self.apply_role(header);
        self.follow_primary_of_primary();
        if header.primary.is_none() {
            self.apply_claims(header);
            self.resolve_epoch_collision(header);
        }
        self.compare_view(header);
        if kind == GossipKind::Pong {
            self.check_failover_pause(header);
        }
        self.apply_gossip_entries(header.sender, entries);
        self.react_to_doubts(entries);
    }

    /// The answer to a handshake has extensions, too. Otherwise the other node would know this one for a while without
    /// its shard, and for ever if this one dies meanwhile.
    fn send_pong(&mut self, link: BusLink, ping: &Header) {
        let Some(header) = self.header() else { return };
        let dialect = self.members.get(ping.sender).map_or_else(|| Dialect::of(ping), Member::dialect);
        let body = self.gossip_body(ping.sender, dialect, GossipKind::Pong);
        self.send_on(link, &header, &body);
    }

    /// A PONG on the link that this node dialled.
    fn handle_pong(&mut self, link: BusLink, sender: NodeId) {
        let now = self.now.mono;
        let Some(node) = self.members.get_mut(sender) else { return };
        if node.outbound_link != Some(link) {
            return;
        }
        node.pong_received = Some(now);
        node.ping_sent = None;
        match node.health {
            Health::Ok => {}
            Health::Suspected => {
                node.health = Health::Ok;
                self.update_availability();
            }
            Health::Failed { .. } => self.clear_failure(sender),
        }
    }

    fn apply_extensions(&mut self, sender: NodeId, extensions: &[Extension]) {
        let (mut announced, mut secret) = (Announced::default(), None);
        for extension in extensions {
            match extension {
                Extension::Forgotten { node, seconds } => self.handle_forgotten(*node, *seconds),
                Extension::Shard(shard) => self.set_shard(sender, *shard),
                Extension::Secret(said) => secret = Some(*said),
                other => announced.apply_extension(other),
            }
        }
        let node = self.members.known_mut(sender);
        if !extensions.is_empty() {
            node.secret = secret;
        }
        if !extensions.is_empty() && *node.announced != announced {
            let shared = self.members.share(announced.into());
            self.members.known_mut(sender).announced = shared;
            self.durability.save_soon();
        }
    }

    pub(crate) fn set_shard(&mut self, id: NodeId, shard: ShardId) {
        let node = self.members.known_mut(id);
        if node.shard != Some(shard) {
            let is_first = node.shard.replace(shard).is_none();
            self.durability.save_soon();
            self.handle_shard_id(id, is_first);
        }
    }

    /// Applies the sender's role, and the primary that it replicates.
    fn apply_role(&mut self, header: &Header) {
        let node = self.members.known(header.sender);
        let (before, named) = (node.primary, node.id);
        if before == header.primary {
            return;
        }
        // A primary that becomes a replica gives up its slots.
        let given_up = if before.is_none() { node.slots.clone() } else { SlotSet::default() };
        // The sender's new primary cannot be a replica, least of all of the sender: it has not announced its
        // new role yet. If the new primary is this node, its own role is right, and the entry of its former
        // primary is outdated.
        if let Some(primary) = header.primary.filter(|primary| self.members.is_or_follows(*primary, named)) {
            let myself = self.my_id();
            let outdated = if primary == myself { self.members.me().primary } else { Some(primary) };
            if let Some(outdated) = outdated.and_then(|outdated| self.members.get_mut(outdated)) {
                outdated.primary = None;
            }
        }
        let node = self.members.known_mut(named);
        node.primary = header.primary;
        node.config_epoch = node.config_epoch.max(header.config_epoch);
        node.migrate_to = false;
        node.orphaned_since = None;
        self.move_slots_to_successor(header, given_up);
        let role = match header.primary {
            Some(primary) => format!("a replica of {primary}"),
            None => "a primary".to_owned(),
        };
        self.notice(format!("Node {named} is now {role}"));
        self.durability.save_soon();
        // This primary has a replica now, so replicas may move to it when it loses them.
        if let Some(primary) = header.primary.and_then(|id| self.members.get_mut(id)) {
            primary.migrate_to = true;
        }
        self.update_availability();
    }

    /// The header of a former primary shows which slots its new primary owns. Those that this node assigned
    /// to the sender go to the new primary at once, which may not be heard here for a while. The owners of
    /// all other slots announce them themselves.
    fn move_slots_to_successor(&mut self, header: &Header, given_up: SlotSet) {
        let (sender, myself) = (header.sender, self.my_id());
        let successor = header.primary.and_then(|id| self.members.joined(id));
        let successor = successor.filter(|node| node.is_primary() && node.id != myself).map(|node| node.id);
        let mut inherited = given_up;
        inherited.intersect(&header.slots);
        if let Some(successor) = successor.filter(|_| !inherited.is_empty()) {
            if self.has_open_slots() {
                inherited.iter().for_each(|slot| self.update_open_slot(slot, Some(sender), successor));
            }
            let node = self.members.known_mut(successor);
            node.config_epoch = node.config_epoch.max(header.config_epoch);
            self.members.assign(&inherited, Some(successor));
        }
        self.members.release_to_successor(sender);
    }

    /// Replicas of replicas do not exist: when this node's primary replicates another primary, this node
    /// replicates that one, too. Checked with each message, because the other node may have been unknown, or
    /// known as a replica, before.
    fn follow_primary_of_primary(&mut self) {
        let mine = self.members.my_primary();
        let next = mine.and_then(|node| node.primary);
        if let Some(next) = next.filter(|next| *next != self.my_id())
            && self.members.joined(next).is_some_and(Member::is_primary)
        {
            self.notice(format!("My primary follows {next}, and so do I"));
            self.follow(next);
        }
    }

    fn apply_gossip_entries(&mut self, sender: NodeId, entries: &[GossipEntry]) {
        let from_voter = self.members.get(sender).is_some_and(Member::is_voter);
        let myself = self.my_id();
        for entry in entries.iter().filter(|entry| entry.node != myself) {
            match self.members.get(entry.node) {
                None => self.consider_unconfirmed_node(sender, entry),
                Some(node) if node.join_state == JoinState::Joined => {
                    self.apply_gossip_entry(sender, from_voter, entry)
                }
                Some(_) => {}
            }
        }
    }

    fn apply_gossip_entry(&mut self, sender: NodeId, from_voter: bool, entry: &GossipEntry) {
        let is_failing = entry.flags.has(NodeFlags::SUSPECTED) || entry.flags.has(NodeFlags::FAILED);
        if from_voter {
            self.record_failure_report(sender, entry.node, is_failing);
        }
        let now = self.now;
        let Some(node) = self.members.get_mut(entry.node) else { return };
        if node.is_failed() && entry.flags.has(NodeFlags::SUSPECTED) {
            node.suspected_elsewhere = Some(now.mono);
        }
        if !is_failing && node.is_healthy() && node.ping_sent.is_none() && node.failure_reports.is_empty() {
            // The sender has heard from the node, so this node can ping it later.
            let pong_ms = u64::from(entry.pong_received_s) * 1_000;
            let ahead_ms = pong_ms.saturating_sub(now.unix_ms().0);
            if pong_ms > 0 && Nanos::from_millis(ahead_ms) <= CLOCK_AHEAD_MAX {
                let age = Nanos::from_millis(now.unix_ms().0.saturating_sub(pong_ms));
                let pong = Mono(now.mono.0.saturating_sub(age.0));
                node.pong_received = node.pong_received.max(Some(pong));
            }
        }
        if !is_failing {
            self.update_address_from_gossip(entry);
        }
    }

    /// UPDATE: a node that refused an outdated claim sends the newer claim of the slots' owner.
    pub(crate) fn apply_update(&mut self, config_epoch: Epoch, id: NodeId, slots: &SlotSet) {
        let Some(node) = self.members.joined(id) else { return };
        let is_possible = self.current_epoch.can_lead_to(config_epoch);
        if id == self.my_id() || node.config_epoch >= config_epoch || !is_possible {
            return;
        }
        self.raise_epoch(config_epoch);
        let node = self.members.known_mut(id);
        node.config_epoch = config_epoch;
        node.primary = None;
        node.clear_outdated_failure();
        self.durability.save_soon();
        self.assign_claimed_slots(id, config_epoch, slots);
    }
}
