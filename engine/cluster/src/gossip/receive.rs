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
use crate::wire::{Body, Extension, GossipEntry, GossipKind, Header, Message, NodeFlags, Published};
use crate::{ClusterId, Epoch, NodeId, ShardId};

/// How far ahead another node's clock may be; times that lie further ahead are ignored.
const CLOCK_AHEAD_MAX: Nanos = Nanos::from_millis(500);

impl Cluster {
    /// Handles one message of the bus.
    pub(crate) fn receive(&mut self, link: BusLink, message: Message) {
        let (header, body) = match message {
            Message::Full { header, body } => (header, body),
            Message::Light(published) => {
                *self.messages_received.entry(published.kind()).or_default() += 1;
                let now = self.now.mono;
                // A light message has no sender, so the link has to be known from an earlier header. In a
                // partial mesh that header is sent only once, when the link opens. If this node did not know
                // the sender then, it would ignore the link's messages for good. Closing it makes the sender
                // open another.
                if self.members.is_partial_mesh()
                    && self.links.get(link).is_some_and(|link| link.node.is_none())
                {
                    return self.close(link);
                }
                // A message on a link that its sender has replaced is dropped, because later ones may already
                // have come over the new link.
                let known = self
                    .links
                    .get(link)
                    .filter(|_| !self.links.is_replaced(link))
                    .and_then(|link| link.peer());
                let known = known.and_then(|node| self.members.get_mut(node));
                if let Some(node) = known.filter(|node| node.has_joined()) {
                    node.data_received = Some(now);
                    let at_primary = self.links.get(link).is_some_and(|link| link.is_from_primary);
                    self.deliver(link, published, at_primary);
                }
                return;
            }
        };
        *self.messages_received.entry(body.kind()).or_default() += 1;
        if let Body::Management(bytes) = &body {
            return self
                .with_management(|management, cluster| management.receive(cluster, link, &header, bytes));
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
            // An unknown node may belong to another cluster, and must neither fail nodes nor get votes here.
            _ if !is_member => {
                let kind = body.kind().name();
                self.log(LogLevel::Debug, format!("Ignoring {kind} from unknown node {}", header.sender));
            }
            // These carry no epoch that would show their age:
            // 1. B sends FAIL for A into a partition, gives the link up, and later opens another.
            // 2. Long after the partition, TCP delivers the old message. This node marks the healthy A as
            //    failed.
            Body::Fail(_) | Body::Publish(_) if self.links.is_replaced(link) => {}
            Body::Fail(node) => self.handle_fail(header.sender, node),
            Body::Publish(published) => self.deliver(link, published, header.primary.is_none()),
            Body::VoteRequest => self.handle_vote_request(&header),
            Body::Vote => self.count_vote(&header),
            Body::Update { config_epoch, node, slots } => self.apply_update(config_epoch, node, &slots),
            Body::ManualFailoverStart => {
                // A primary that this node has just replaced may ask for its place back before its new role
                // has been announced. The request would be ignored as that of a node that is no replica.
                if header.primary == Some(self.my_id()) && self.members.me().is_primary() {
                    self.apply_role(&header);
                }
                self.handle_failover_start(header.sender);
            }
            Body::Module | Body::Management(_) | Body::Unknown(_) => {}
        }
    }

    /// Delivers a published message, unless one from a later link of its sender has been delivered. That link may be closed
    /// by now:
    ///
    /// 1. A stands still. B gives up two links to it in turn, with a message on each.
    /// 2. A reads the second link to its end, and then the first, whose message would come out of order.
    ///
    /// The earlier link is closed, so that a sender which still uses it opens another.
    fn deliver(&mut self, link: BusLink, published: Published, at_primary: bool) {
        let sender = self.links.get(link).and_then(|link| link.dialler());
        if let Some(sender) = sender.and_then(|id| self.members.get_mut(id)) {
            if sender.publishing_link > Some(link) {
                return self.close(link);
            }
            sender.publishing_link = Some(link);
        }
        self.push(Event::Published { published, at_primary });
    }

    /// Applies the sender's facts about itself. Returns false if the message is older than another one of the
    /// same sender, or names an epoch that no election has reached.
    fn apply_header(&mut self, link: BusLink, header: &Header) -> bool {
        let now = self.now.mono;
        self.identify_inbound_link(link, header.sender);
        if self.members.has_stale_role(header) || !self.current_epoch.can_lead_to(header.config_epoch) {
            return false;
        }
        if !self.with_management(|management, cluster| management.agree_on_cluster_id(cluster, header)) {
            return false;
        }
        let node = self.members.known_mut(header.sender);
        // The two links of a pair are not ordered, but a sender's epoch only grows. Without this check:
        // 1. A1 sends a ping as a replica in epoch 4, which is delayed.
        // 2. A1 wins epoch 5, and its claim arrives over the other link.
        // 3. The old ping arrives. This node makes A1 a replica again, and its slots lose their owner.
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
        // Squall gives two flags a second meaning for the role that does not use them otherwise.
        node.leads_group = header.primary.is_none() && header.message_flags.force_vote;
        node.is_loading = header.primary.is_some() && header.message_flags.paused;
        node.has_recent_copy = header.is_squall && header.message_flags.recent_copy;
        node.is_managed = header.cluster_id != ClusterId::UNMANAGED;
        node.reads_extensions |= header.message_flags.extensions;
        node.reads_light = header.flags.has(NodeFlags::READS_LIGHT);
        node.no_failover = header.flags.has(NodeFlags::NO_FAILOVER);
        node.migrate_to |= header.primary.is_none() && header.flags.has(NodeFlags::MIGRATE_TO);
        let is_epoch_raised = header.config_epoch > node.config_epoch;
        // A replica's header has its primary's epoch. It is not stored while this node still holds the sender
        // for an owner of slots:
        // 1. A1 replaces A in epoch 5, and A follows it. A's header arrives here first.
        // 2. This node records that A owns the slots under epoch 5.
        // 3. A1's claim under epoch 5 is not higher, and is refused.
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

    /// Handles a PING, PONG or MEET. For a member, its header has been applied already.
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
            self.with_management(|management, cluster| {
                management.handle_unknown_sender(cluster, link, header)
            });
        }
        // Only a MEET brings an unknown node in. If a PING did, two clusters would merge as soon as a node of
        // one got a former address of the other.
        if !was_member && kind == GossipKind::Meet {
            self.handshake_back(link, header);
        }
        // This comes before the answer, which returns the pass.
        if was_member {
            self.note_passes(header.sender, kind, extensions);
        }
        // Unknown senders get an answer too, since their handshake needs it. Answering a PONG would never
        // end.
        if kind != GossipKind::Pong {
            self.send_pong(link, header);
        }
        if !self.check_identity(link, header, kind) {
            return;
        }
        if self.members.joined(header.sender).is_none() {
            return;
        }
        // The sender has become a member by this very message, so its header has not been applied yet.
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
        // A replica's header repeats its primary's slots, which are no claim of its own.
        if header.primary.is_none() {
            self.forget_borrowed_epoch(header);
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

    /// Answers a ping. The answer to an unknown node has extensions too. Otherwise that node would know this
    /// one without its shard for a while, and for ever if this one died meanwhile.
    fn send_pong(&mut self, link: BusLink, ping: &Header) {
        let Some(header) = self.header() else { return };
        let dialect = self.members.get(ping.sender).map_or_else(|| Dialect::of(ping), Member::dialect);
        let body = self.gossip_body(ping.sender, dialect, GossipKind::Pong);
        self.send_on(link, &header, &body);
    }

    /// Notes that the sender has answered a ping, which ends a suspicion or a failure.
    fn handle_pong(&mut self, link: BusLink, sender: NodeId) {
        let now = self.now.mono;
        let Some(node) = self.members.get_mut(sender) else { return };
        // PONGs on the other link are announcements that nobody asked for. They do not show that this node's
        // pings get through.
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

    /// Applies the extensions of a message. If there are any, they are complete: what they do not repeat is
    /// no longer announced.
    fn apply_extensions(&mut self, sender: NodeId, extensions: &[Extension]) {
        let mut announced = Announced::default();
        let mut secret = None;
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
        let before = node.primary;
        let named = node.id;
        if before == header.primary {
            return;
        }
        // A primary that becomes a replica gives up its slots.
        let given_up = if before.is_none() { node.slots.clone() } else { SlotSet::default() };
        // By the table, the sender's new primary still follows the sender, so taking the header as it is
        // would make a cycle. That entry is outdated: the new primary has not announced its role yet. If the
        // new primary is this node, its own role is right, and the entry of the node that it follows is the
        // outdated one.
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

    /// Lowers the epoch of a primary without slots to the one in its own header. Otherwise:
    ///
    /// 1. A1, whose own epoch is 2, replicates A. Its headers carry A's epoch 7, which this node stores.
    /// 2. CLUSTER RESET or CLUSTER REPLICATE NO ONE makes A1 an empty primary, under its epoch 2.
    /// 3. The two disagree about A1's epoch for ever. If A1 is given slots, this node defends them with epoch
    ///    7 against claims to which A1 itself gives way.
    ///
    /// The epoch of an owner is never lowered, since a delayed header would then open its slots to old claims.
    fn forget_borrowed_epoch(&mut self, header: &Header) {
        let node = self.members.known_mut(header.sender);
        if node.slots.is_empty() && header.config_epoch < node.config_epoch {
            node.config_epoch = header.config_epoch;
            self.durability.save_soon();
        }
    }

    /// Passes the slots of a primary that has become a replica on to its new primary, as far as its header
    /// shows that one to own them. Otherwise:
    ///
    /// 1. A1 replaces A. This node hears A, but not A1.
    /// 2. A says that it is a replica, and its slots lose their owner here.
    /// 3. This node lacks coverage and refuses its own clients, although the cluster is healthy.
    fn move_slots_to_successor(&mut self, header: &Header, given_up: SlotSet) {
        let sender = header.sender;
        let myself = self.my_id();
        let successor = header.primary.and_then(|id| self.members.joined(id));
        let successor = successor.filter(|node| node.is_primary() && node.id != myself).map(|node| node.id);
        let mut inherited = given_up;
        inherited.intersect(&header.slots);
        if let Some(successor) = successor
            && !inherited.is_empty()
        {
            if self.has_open_slots() {
                for slot in inherited.iter() {
                    self.update_open_slot(slot, Some(sender), successor);
                }
            }
            let node = self.members.known_mut(successor);
            node.config_epoch = node.config_epoch.max(header.config_epoch);
            self.members.assign(&inherited, Some(successor));
        }
        self.members.release_to_successor(sender);
    }

    /// Follows the primary of this node's primary, if that has become a replica. Only a direct replica can be
    /// elected, so a chain would leave this copy useless. This is checked with each message, because the
    /// other node may at first have been unknown, or known as a replica.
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

    /// Applies what the sender says about other nodes. What it says about this node is ignored.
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
        // Only voters' reports count, since the majority that they are compared with is one of voters.
        if from_voter {
            self.record_failure_report(sender, entry.node, is_failing);
        }
        let now = self.now;
        let Some(node) = self.members.get_mut(entry.node) else { return };
        if node.is_failed() && entry.flags.has(NodeFlags::SUSPECTED) {
            node.suspected_elsewhere = Some(now.mono);
        }
        // The sender has heard from the node, so this node can put off its own ping, which saves traffic. It
        // does so only while nothing speaks against the node, because hearsay must not delay a suspicion. A
        // time in the future would delay the ping for as long as the sender's clock is ahead.
        if !is_failing && node.is_healthy() && node.ping_sent.is_none() && node.failure_reports.is_empty() {
            let pong_ms = u64::from(entry.pong_received_s) * 1_000;
            let ahead_ms = pong_ms.saturating_sub(now.unix_ms().0);
            if pong_ms > 0 && Nanos::from_millis(ahead_ms) <= CLOCK_AHEAD_MAX {
                let age = Nanos::from_millis(now.unix_ms().0.saturating_sub(pong_ms));
                let pong = Mono(now.mono.0.saturating_sub(age.0));
                node.pong_received = node.pong_received.max(Some(pong));
            }
        }
        // A sender that cannot reach the node either has no better address for it.
        if !is_failing {
            self.update_address_from_gossip(entry);
        }
    }

    /// Handles UPDATE: a node that has refused an outdated claim of this one sends the claim of the slots'
    /// real owner, `id`.
    pub(crate) fn apply_update(&mut self, config_epoch: Epoch, id: NodeId, slots: &SlotSet) {
        let Some(node) = self.members.joined(id) else { return };
        let is_possible = self.current_epoch.can_lead_to(config_epoch);
        // This is second-hand, so it counts only if it is newer than what is known. About its own slots this
        // node knows best.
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
