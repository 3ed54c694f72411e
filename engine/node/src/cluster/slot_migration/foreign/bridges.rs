//! Carries bytes and messages between each bridge, its connections and the cluster protocol.

use squall_base::Address;
use squall_cluster::{
    BusSecret, JobId, MigrationLink, MigrationMessage, MigrationProtocol, MigrationRecord, NodeId, SlotSet,
};
use squall_commands::session::Peer;
use squall_commands::{CommandError, CommandResult, Session};

use super::outcome::Inquiry;
use super::redis::{FromRedis, ToRedis};
use super::translator::{Action, Channel, Expected, Failure, Translated, Translator};
use super::valkey::{FromValkey, ToValkey};
use super::{Bridge, Connection};
use crate::cluster::slot_migration::outgoing::CHANGES_BYTES_MAX;
use crate::cluster::slot_migration::{Context, LinkEnd, SlotMigrator};
use crate::effect::{Effect, Effects};
use crate::peers::{PeerLink, Purpose};

impl SlotMigrator {
    /// Translates a message of the protocol for the other server. The first message on a link creates its
    /// bridge.
    pub fn translate(
        &mut self,
        cx: &Context<'_>,
        link: MigrationLink,
        message: MigrationMessage,
    ) -> Translated {
        if let Some(peer) = self.foreign_peers.remove(&link) {
            let translator = translator_for(cx, peer, &message).ok_or_else(Failure::unexpected)?;
            self.bridges.insert(link, Bridge::new(translator, Some(peer), cx.now.mono));
        }
        let Some(bridge) = self.bridges.get_mut(&link) else { return Ok(()) };
        // The slots take no more writes after COMPLETE, so the copier has nothing left to forward.
        bridge.copier.take_if(|_| message == MigrationMessage::Complete);
        bridge.outbox.now = cx.now.mono;
        bridge.translator.message(message, &mut bridge.outbox)
    }

    /// Handles the login of a Redis node, whose connection becomes a bridge. Returns false if no member has
    /// announced this secret on the bus, or if the connection cannot move slots.
    pub fn accept_redis_target(
        &mut self,
        cx: &mut Context<'_>,
        session: &mut Session,
        secret: &[u8],
    ) -> bool {
        BusSecret::parse(secret).is_some_and(|secret| cx.cluster.table().knows_secret(secret))
            && self.accept_bridge(cx, session, Box::<ToRedis>::default()).is_ok()
    }

    /// Handles ESTABLISH from a Valkey node. The bridge sends the reply.
    pub fn accept_valkey_source(
        &mut self,
        cx: &mut Context<'_>,
        session: &mut Session,
        job: JobId,
        import: MigrationRecord,
    ) -> CommandResult {
        let bridge = self.accept_bridge(cx, session, Box::new(FromValkey::Establishing))?;
        bridge.outbox.tell(MigrationMessage::Establish { job, source: import.peer, slots: import.slots });
        Ok(())
    }

    /// Makes a client's connection the main channel of a new bridge.
    fn accept_bridge(
        &mut self,
        cx: &mut Context<'_>,
        session: &mut Session,
        translator: Box<dyn Translator>,
    ) -> Result<&mut Bridge, CommandError> {
        if session.peer != Peer::Client || session.deny_blocking || cx.engine.data.loading {
            return Err(CommandError::line("ERR This connection cannot move slots now"));
        }
        session.peer = Peer::ForeignNode;
        session.no_evict = true;
        let mut bridge = Bridge::new(translator, None, cx.now.mono);
        bridge.connections[Channel::Main as usize].end = Some(LinkEnd::Client(session.id));
        Ok(self.bridges.entry(cx.cluster.migration_accepted()).or_insert(bridge))
    }

    pub fn bridge_at(&mut self, end: LinkEnd) -> Option<(MigrationLink, Channel, &mut Bridge)> {
        self.bridges.iter_mut().find_map(|(link, bridge)| Some((*link, bridge.channel_of(end)?, bridge)))
    }

    /// Buffers input if its connection belongs to a bridge. Returns that bridge's link, which the caller has
    /// to advance.
    pub fn bridge_data(&mut self, cx: &mut Context<'_>, end: LinkEnd, input: &[u8]) -> Option<MigrationLink> {
        let (link, channel, bridge) = self.bridge_at(end)?;
        bridge.heard = cx.now.mono;
        let connection = &mut bridge.connections[channel as usize];
        connection.input.extend_from_slice(input);
        connection.has_news = true;
        let waiting_bytes = connection.input.len() as u64;
        self.input_peak_bytes = self.input_peak_bytes.max(waiting_bytes);
        if waiting_bytes > cx.engine.config.client_query_buffer_bytes_max {
            self.fail_bridge(
                cx,
                link,
                &Failure::lasting("more than client-query-buffer-limit waits to be applied"),
            );
        }
        Some(link)
    }

    /// Handles the end of a connection. If a bridge still needs it, the attempt fails.
    pub fn bridge_end_closed(&mut self, cx: &mut Context<'_>, end: LinkEnd) {
        let Some((link, channel, bridge)) = self.bridge_at(end) else { return };
        let connection = &mut bridge.connections[channel as usize];
        connection.end = None;
        // The end of the snapshot channel need not be a failure: the rest of the keys may have arrived, and
        // wait to be applied.
        let is_awaited = bridge.translator.expects(channel) != Expected::Nothing && !connection.has_news;
        if channel == Channel::Main || channel == bridge.translator.data_channel() || is_awaited {
            self.fail_bridge(
                cx,
                link,
                &Failure::passing("the connection to the other node is lost; see its log"),
            );
        }
    }

    /// Carries out the translator's next action, or sends the outbox if there is none. Returns whether an
    /// action or a failure may have caused further work.
    pub fn step_bridge(&mut self, cx: &mut Context<'_>, link: MigrationLink) -> bool {
        let Some(bridge) = self.bridges.get_mut(&link) else { return false };
        let (has_acted, result) = match bridge.outbox.actions.pop_front() {
            Some(action) => (true, self.act_for_bridge(cx, link, action)),
            None => (false, send_outbox(cx, bridge)),
        };
        result.map_err(|failure| self.fail_bridge(cx, link, &failure)).is_err() || has_acted
    }

    fn act_for_bridge(&mut self, cx: &mut Context<'_>, link: MigrationLink, action: Action) -> Translated {
        match action {
            Action::Tell(message) => cx.cluster.migration_message(link, message, cx.now),
            Action::CaughtUp if cx.engine.scripts.is_suspended() => {
                return Err(Failure::passing("a long script runs, whose writes could not be paused"));
            }
            Action::CaughtUp
                if self
                    .bridges
                    .get(&link)
                    .and_then(|it| it.copier.as_ref())
                    .is_some_and(|it| !it.vacate(cx.engine)) =>
            {
                return Err(Failure::passing("a request across shards is under way in these slots"));
            }
            Action::CaughtUp => cx.cluster.migration_copied(link, cx.now),
            Action::Dial(channel) => self
                .dial_for_bridge(cx, link, channel)
                .ok_or(Failure::passing("the other node is unknown"))?,
            Action::Export { job, target, slots } => self.export_to_redis(cx, link, job, target, slots)?,
            Action::Join(job) => {
                self.join_bridge(link, job).ok_or_else(Failure::unexpected)?;
                self.act_for_bridge(cx, link, Action::Close)?;
            }
            Action::GiveUp(job, reason) => {
                self.hopeless = Some((job, reason.clone()));
                return Err(Failure::lasting(reason));
            }
            Action::Close => {
                self.close_bridge(cx.effects, link);
                cx.cluster.migration_closed(link, cx.now);
            }
        }
        Ok(())
    }

    /// Opens a connection for a channel, in place of any earlier one. `None` if the other node is unknown.
    fn dial_for_bridge(&mut self, cx: &mut Context<'_>, link: MigrationLink, channel: Channel) -> Option<()> {
        let bridge = self.bridges.get_mut(&link)?;
        let node = cx.cluster.member(bridge.peer?)?;
        let to = Address::new(&node.host, node.ports.client);
        let peer = PeerLink::connect(cx.engine, cx.effects, Purpose::ForeignSlotMigration(node.secret), to);
        let connection = &mut bridge.connections[channel as usize];
        close(cx.effects, &std::mem::take(connection));
        connection.end = Some(LinkEnd::Dialed(peer.id));
        connection.peer = Some(peer);
        Some(())
    }

    /// Starts the export that a Redis target has asked for, and tells the translator whether it was accepted.
    fn export_to_redis(
        &mut self,
        cx: &mut Context<'_>,
        link: MigrationLink,
        job: JobId,
        target: NodeId,
        slots: SlotSet,
    ) -> Translated {
        if !matches!(cx.cluster.table().migration_protocol(target), MigrationProtocol::Redis(_)) {
            let refusal = MigrationMessage::Refused("ERR I know no such node of Redis".to_owned());
            return self.translate(cx, link, refusal);
        }
        let begun = match &self.hopeless {
            Some((hopeless, reason)) if *hopeless == job => Err(format!("ERR {reason}").into()),
            _ => cx.cluster.export_over(link, job, target, slots, cx.now),
        };
        self.bridges.entry(link).and_modify(|bridge| bridge.peer = Some(target));
        let answer = match begun {
            Ok(()) => MigrationMessage::Accepted,
            Err(reason) => MigrationMessage::Refused(reason.into_owned()),
        };
        self.translate(cx, link, answer)
    }

    /// Gives the connection of `link` to the bridge that waits for it. The second connection of a Redis
    /// target first gets a bridge of its own, because it names its job only after the login.
    fn join_bridge(&mut self, link: MigrationLink, job: JobId) -> Option<()> {
        let owner = self.bridges.iter_mut().find_map(|(link, bridge)| {
            bridge.translator.adopts_connection(job, &mut bridge.outbox).then_some(*link)
        })?;
        let end = self.bridges.get_mut(&link)?.connections[Channel::Main as usize].end.take();
        self.bridges.get_mut(&owner)?.connections[Channel::Snapshot as usize].end = end;
        Some(())
    }

    pub fn fail_bridge(&mut self, cx: &mut Context<'_>, link: MigrationLink, failure: &Failure) {
        self.close_bridge(cx.effects, link);
        cx.cluster.migration_failed(link, &failure.reason, failure.is_final, cx.now);
    }

    pub fn close_bridge(&mut self, effects: &mut Effects, link: MigrationLink) {
        self.foreign_peers.remove(&link);
        if let Some(bridge) = self.bridges.remove(&link) {
            for connection in &bridge.connections {
                close(effects, connection);
            }
        }
    }
}

/// The translator for a conversation with `peer` that this node begins with the message `first`.
fn translator_for(cx: &Context<'_>, peer: NodeId, first: &MigrationMessage) -> Option<Box<dyn Translator>> {
    Some(match (cx.cluster.table().migration_protocol(peer), first) {
        (protocol, MigrationMessage::Outcome { slots, .. }) => Box::new(Inquiry {
            protocol,
            slots: slots.clone(),
            shard: cx.cluster.table().nodes_of_my_shard(),
            deadline: cx.now.mono + cx.cluster.handover_timeout(),
        }),
        (MigrationProtocol::Redis(_), MigrationMessage::Request { job, target, slots }) => {
            Box::new(FromRedis::new(*job, peer, *target, slots.clone()))
        }
        (MigrationProtocol::Valkey, _) => Box::new(ToValkey::Establishing),
        _ => return None,
    })
}

/// Sends what is in the outbox.
fn send_outbox(cx: &mut Context<'_>, bridge: &mut Bridge) -> Translated {
    // The limit leaves room for one huge value, which is no sign of a slow target.
    let bytes_max = (CHANGES_BYTES_MAX as u64).saturating_add(cx.engine.config.proto_bulk_bytes_max);
    let delayed = bridge.copier.as_ref().map_or(0, |copier| copier.delayed_bytes());
    if (bridge.waiting_bytes(cx.engine, &cx.effects.links) + delayed) as u64 > bytes_max {
        return Err(Failure::passing("the target does not keep up with the changes"));
    }
    for (connection, bytes) in bridge.connections.iter_mut().zip(&mut bridge.outbox.bytes) {
        let bytes = bytes.split().freeze();
        if let Some(peer) = &mut connection.peer {
            peer.send(cx.effects, bytes);
        } else if let Some(LinkEnd::Client(id)) = connection.end
            && let Some(client) = cx.engine.clients.get_mut(id)
        {
            // The idle `timeout` of clients must not close this connection. A bridge uses `repl-timeout`.
            client.session.last_interaction = cx.now.mono;
            if !bytes.is_empty() {
                cx.effects.push(Effect::WakeClient(id));
            }
            client.output.push_bytes(bytes);
        }
    }
    Ok(())
}

fn close(effects: &mut Effects, connection: &Connection) {
    match connection.end {
        Some(LinkEnd::Dialed(id)) => effects.close_link(id),
        Some(LinkEnd::Client(id)) => effects.push(Effect::CloseClient(id)),
        None => {}
    }
}
