//! Slot migrations with nodes of Redis and Valkey: carries bytes and messages between each bridge, its connections and
//! the cluster protocol.

use squall_base::Address;
use squall_clock::Mono;
use squall_cluster::{
    BusSecret, JobId, MigrationLink, MigrationMessage, MigrationOrder, MigrationProtocol, MigrationRecord,
    NodeId, SlotSet,
};
use squall_commands::session::Peer;
use squall_commands::{CommandError, CommandResult, Engine, Session};

use crate::cluster::slot_migration::LinkEnd;
use crate::cluster::slot_migration::copier::Copier;
use crate::cluster::slot_migration::foreign::outcome::Inquiry;
use crate::cluster::slot_migration::foreign::redis::{FromRedis, ToRedis};
use crate::cluster::slot_migration::foreign::translator::{
    Action, Channel, Expected, Failure, Translated, Translator,
};
use crate::cluster::slot_migration::foreign::valkey::{FromValkey, ToValkey};
use crate::cluster::slot_migration::foreign::{Bridge, Connection};
use crate::cluster::slot_migration::outgoing::CHANGES_BYTES_MAX;
use crate::effect::Effect;
use crate::node::turn::Subsystems;
use crate::peers::{PeerLink, Purpose};

impl Subsystems {
    /// Carries out an order that concerns such a node; returns any other.
    pub(super) fn order_bridge(
        &mut self,
        engine: &mut Engine,
        order: MigrationOrder,
    ) -> Option<MigrationOrder> {
        let migrator = &self.slot_migrator;
        let is_foreign =
            |link| migrator.bridges.contains_key(&link) || migrator.foreign_peers.contains_key(&link);
        match order {
            MigrationOrder::Connect { link, node, .. } if self.cluster()?.is_foreign(node) => {
                self.slot_migrator.foreign_peers.insert(link, node);
                self.tell_cluster(engine, |cluster, now| cluster.migration_opened(link, now));
            }
            MigrationOrder::Close { link } if is_foreign(link) => self.close_bridge(link),
            MigrationOrder::Send { link, message } if is_foreign(link) => {
                if let Err(failure) = self.translate(engine, link, message) {
                    self.fail_bridge(engine, link, &failure);
                }
            }
            MigrationOrder::CopyKeys { link, slots } if is_foreign(link) => {
                self.prepare_copy(engine);
                let bridge = self.slot_migrator.bridges.get_mut(&link)?;
                bridge.copier = Some(Copier::of(slots.iter().collect(), bridge.translator.series()));
            }
            other => return Some(other),
        }
        None
    }

    fn translate(
        &mut self,
        engine: &mut Engine,
        link: MigrationLink,
        message: MigrationMessage,
    ) -> Translated {
        let now = engine.data.now.mono;
        if let Some(peer) = self.slot_migrator.foreign_peers.remove(&link) {
            let translator = self.translator_for(peer, &message, now).ok_or_else(Failure::unexpected)?;
            self.slot_migrator.bridges.insert(link, Bridge::new(translator, Some(peer), now));
        }
        let is_complete = message == MigrationMessage::Complete;
        if is_complete {
            // The last changes are sent before this message.
            self.flush_writes(engine, None);
        }
        let Some(bridge) = self.slot_migrator.bridges.get_mut(&link) else { return Ok(()) };
        bridge.copier.take_if(|_| is_complete);
        bridge.outbox.now = now;
        bridge.translator.message(message, &mut bridge.outbox)
    }

    fn translator_for(
        &self,
        peer: NodeId,
        first: &MigrationMessage,
        now: Mono,
    ) -> Option<Box<dyn Translator>> {
        let cluster = self.cluster()?;
        Some(match (cluster.migration_protocol(peer), first) {
            (protocol, MigrationMessage::Outcome { slots, .. }) => Box::new(Inquiry {
                protocol,
                slots: slots.clone(),
                shard: cluster.nodes_of_my_shard(),
                deadline: now + cluster.handover_timeout(),
            }),
            (MigrationProtocol::Redis(_), MigrationMessage::Request { job, target, slots }) => {
                Box::new(FromRedis::new(*job, peer, *target, slots.clone()))
            }
            (MigrationProtocol::Valkey, _) => Box::new(ToValkey::Establishing),
            _ => return None,
        })
    }

    /// A node of Redis logs in. False if no member has told this secret.
    pub fn accept_redis_target(&mut self, engine: &Engine, session: &mut Session, secret: &[u8]) -> bool {
        let is_known = |secret| self.cluster().is_some_and(|cluster| cluster.knows_secret(secret));
        BusSecret::parse(secret).is_some_and(is_known)
            && self.accept_bridge(engine, session, Box::<ToRedis>::default()).is_ok()
    }

    /// ESTABLISH from a node of Valkey. The bridge replies.
    pub(super) fn accept_valkey_source(
        &mut self,
        engine: &Engine,
        session: &mut Session,
        job: JobId,
        import: MigrationRecord,
    ) -> CommandResult {
        let bridge = self.accept_bridge(engine, session, Box::new(FromValkey::Establishing))?;
        bridge.outbox.tell(MigrationMessage::Establish { job, source: import.peer, slots: import.slots });
        Ok(())
    }

    fn accept_bridge(
        &mut self,
        engine: &Engine,
        session: &mut Session,
        translator: Box<dyn Translator>,
    ) -> Result<&mut Bridge, CommandError> {
        if session.peer != Peer::Client || session.deny_blocking || engine.data.loading {
            return Err(CommandError::line("ERR This connection cannot move slots now"));
        }
        let link = self.part_in_cluster()?.cluster.migration_accepted();
        (session.peer, session.no_evict) = (Peer::ForeignNode, true);
        let mut bridge = Bridge::new(translator, None, engine.data.now.mono);
        bridge.connections[Channel::Main as usize].end = Some(LinkEnd::Client(session.id));
        Ok(self.slot_migrator.bridges.entry(link).or_insert(bridge))
    }

    /// Takes input, if it is that of a bridge.
    pub fn bridge_data(&mut self, engine: &mut Engine, end: LinkEnd, input: &[u8]) {
        let Some((link, channel, bridge)) = self.slot_migrator.bridge_at(end) else { return };
        bridge.heard = engine.data.now.mono;
        let connection = &mut bridge.connections[channel as usize];
        connection.input.extend_from_slice(input);
        connection.has_news = true;
        let waiting_bytes = connection.input.len() as u64;
        self.slot_migrator.input_peak_bytes = self.slot_migrator.input_peak_bytes.max(waiting_bytes);
        if waiting_bytes > engine.config.client_query_buffer_bytes_max {
            let failure = Failure::lasting("more than client-query-buffer-limit waits to be applied");
            return self.fail_bridge(engine, link, &failure);
        }
        self.advance_bridge(engine, link);
    }

    /// A connection has ended that may be a bridge's.
    pub(super) fn bridge_end_closed(&mut self, engine: &mut Engine, end: LinkEnd) {
        let Some((link, channel, bridge)) = self.slot_migrator.bridge_at(end) else { return };
        let connection = &mut bridge.connections[channel as usize];
        connection.end = None;
        // The rest of the keys may have arrived, and wait for their turn.
        let is_awaited = bridge.translator.expects(channel) != Expected::Nothing && !connection.has_news;
        if channel == Channel::Main || channel == bridge.translator.data_channel() || is_awaited {
            self.fail_bridge(
                engine,
                link,
                &Failure::passing("the connection to the other node is lost; see its log"),
            );
        }
    }

    pub(super) fn next_bridge_timeout(&self, engine: &Engine) -> Option<Mono> {
        let due = |bridge: &Bridge| match bridge.has_work(engine, &self.effects.links) {
            true => engine.data.now.mono,
            false => bridge.next_heartbeat,
        };
        self.slot_migrator.bridges.values().map(due).min()
    }

    pub(super) fn advance_bridges(&mut self, engine: &mut Engine) {
        for link in self.slot_migrator.bridges.keys().copied().collect::<Vec<_>>() {
            self.advance_bridge(engine, link);
        }
    }

    fn advance_bridge(&mut self, engine: &mut Engine, link: MigrationLink) {
        if let Err(failure) = self.bridge_slice(engine, link) {
            self.fail_bridge(engine, link, &failure);
        }
    }

    /// Applies, copies and sends a slice.
    fn bridge_slice(&mut self, engine: &mut Engine, link: MigrationLink) -> Translated {
        let Some(mut bridge) = self.slot_migrator.bridges.remove(&link) else { return Ok(()) };
        let read = bridge.read(engine, self);
        self.slot_migrator.bridges.insert(link, bridge);
        // The copier has to see all changes so far, and a flush has to end the attempt before anything is granted.
        self.flush_writes(engine, None);
        self.poll_cluster(engine);
        read?;
        while let Some(action) =
            self.slot_migrator.bridges.get_mut(&link).and_then(|bridge| bridge.outbox.actions.pop_front())
        {
            self.act_for_bridge(engine, link, action)?;
        }
        let Some(bridge) = self.slot_migrator.bridges.get_mut(&link) else { return Ok(()) };
        bridge.copy(engine, &self.effects.links);
        let bytes_max = (CHANGES_BYTES_MAX as u64).saturating_add(engine.config.proto_bulk_bytes_max);
        if bridge.waiting_bytes(engine, &self.effects.links) as u64 > bytes_max {
            return Err(Failure::passing("the target does not keep up with the changes"));
        }
        for (connection, bytes) in bridge.connections.iter_mut().zip(&mut bridge.outbox.bytes) {
            let bytes = bytes.split().freeze();
            match connection.end {
                Some(LinkEnd::Client(id)) if let Some(client) = engine.clients.get_mut(id) => {
                    // `timeout` is for clients. A bridge has its own.
                    client.session.last_interaction = engine.data.now.mono;
                    self.effects.extend((!bytes.is_empty()).then_some(Effect::WakeClient(id)));
                    client.output.push_bytes(bytes);
                }
                _ if let Some(peer) = &mut connection.peer => peer.send(&mut self.effects, bytes),
                _ => {}
            }
        }
        Ok(())
    }

    fn act_for_bridge(&mut self, engine: &mut Engine, link: MigrationLink, action: Action) -> Translated {
        match action {
            Action::Tell(message) => {
                self.tell_cluster(engine, |cluster, now| cluster.migration_message(link, message, now))
            }
            Action::CaughtUp if engine.scripts.is_suspended() => {
                return Err(Failure::passing("a long script runs, whose writes could not be paused"));
            }
            Action::CaughtUp => self.tell_cluster(engine, |cluster, now| cluster.migration_copied(link, now)),
            Action::Dial(channel) => self
                .dial_for_bridge(engine, link, channel)
                .ok_or(Failure::passing("the other node is unknown"))?,
            Action::Export { job, target, slots } => {
                self.export_to_redis(engine, link, job, target, slots)?
            }
            Action::Join(job) => {
                self.join_bridge(link, job).ok_or_else(Failure::unexpected)?;
                self.act_for_bridge(engine, link, Action::Close)?;
            }
            Action::GiveUp(job, reason) => {
                self.slot_migrator.hopeless = Some((job, reason.clone()));
                return Err(Failure::lasting(reason));
            }
            Action::Close => {
                self.close_bridge(link);
                self.tell_cluster(engine, |cluster, now| cluster.migration_closed(link, now));
            }
        }
        Ok(())
    }

    fn dial_for_bridge(&mut self, engine: &Engine, link: MigrationLink, channel: Channel) -> Option<()> {
        let bridge = self.slot_migrator.bridges.get_mut(&link)?;
        let node = self.cluster_state.running()?.cluster.member(bridge.peer?)?;
        let (purpose, to) =
            (Purpose::ForeignSlotMigration(node.secret), Address::new(&node.host, node.ports.client));
        let peer = PeerLink::connect(engine, &mut self.effects, purpose, to);
        let connection = &mut bridge.connections[channel as usize];
        let earlier = std::mem::take(connection);
        (connection.end, connection.peer) = (Some(LinkEnd::Dialled(peer.id)), Some(peer));
        self.close_connection(&earlier);
        Some(())
    }

    fn export_to_redis(
        &mut self,
        engine: &mut Engine,
        link: MigrationLink,
        job: JobId,
        target: NodeId,
        slots: SlotSet,
    ) -> Translated {
        let cluster = &mut self.part_in_cluster().map_err(|_| Failure::unexpected())?.cluster;
        if !matches!(cluster.migration_protocol(target), MigrationProtocol::Redis(_)) {
            return self.translate(
                engine,
                link,
                MigrationMessage::Refused("ERR I know no such node of Redis".to_owned()),
            );
        }
        let mut begun = Ok(());
        match &self.slot_migrator.hopeless {
            Some((hopeless, reason)) if *hopeless == job => begun = Err(format!("ERR {reason}").into()),
            _ => self.tell_cluster(engine, |cluster, now| {
                begun = cluster.export_over(link, job, target, slots, now)
            }),
        }
        self.slot_migrator.bridges.entry(link).and_modify(|bridge| bridge.peer = Some(target));
        let answer = match begun {
            Ok(()) => MigrationMessage::Accepted,
            Err(reason) => MigrationMessage::Refused(reason.into_owned()),
        };
        self.translate(engine, link, answer)
    }

    /// Gives the connection of `link` to the bridge that waits for it.
    fn join_bridge(&mut self, link: MigrationLink, job: JobId) -> Option<()> {
        let bridges = &mut self.slot_migrator.bridges;
        let owner = bridges.iter_mut().find_map(|(link, bridge)| {
            bridge.translator.adopts_connection(job, &mut bridge.outbox).then_some(*link)
        })?;
        let end = bridges.get_mut(&link)?.connections[Channel::Main as usize].end.take();
        bridges.get_mut(&owner)?.connections[Channel::Snapshot as usize].end = end;
        Some(())
    }

    fn fail_bridge(&mut self, engine: &mut Engine, link: MigrationLink, failure: &Failure) {
        self.close_bridge(link);
        self.tell_cluster(engine, |cluster, now| {
            cluster.migration_failed(link, &failure.reason, failure.is_final, now)
        });
    }

    fn close_bridge(&mut self, link: MigrationLink) {
        self.slot_migrator.foreign_peers.remove(&link);
        if let Some(bridge) = self.slot_migrator.bridges.remove(&link) {
            bridge.connections.iter().for_each(|connection| self.close_connection(connection));
        }
    }

    fn close_connection(&mut self, connection: &Connection) {
        match connection.end {
            Some(LinkEnd::Dialled(id)) => self.effects.close_link(id),
            Some(LinkEnd::Client(id)) => self.effects.push(Effect::CloseClient(id)),
            None => {}
        }
    }
}
