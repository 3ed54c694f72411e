//! Clients with state beyond a request: subscriptions, client-side caching, MONITOR.
//!
//! The client's own session has the state and gives the replies. The primaries get the same state on the
//! client's own links, and push their messages over them. In a cluster, the bus brings ordinary messages to
//! every node, so only keyspace events and shard channels need links.

use std::collections::BTreeSet;

use bytes::{Bytes, BytesMut};
use squall_commands::proxy::Placement;
use squall_commands::proxy::forwarded::{DO, SYNC};
use squall_commands::pubsub::SubscriptionKind;
use squall_commands::table::Row;
use squall_commands::{Dispatched, Engine, Session};
use squall_resp::{Args, Output, Protocol};

use super::queue::{Finish, Kind, Lane, Part, ProxyClient, Repeat, State, Target};
use super::requests::{Request, Taken, round};
use super::sending::put;
use super::{Proxy, Surroundings, Wait, frames};
use crate::effect::Effects;

/// What the channels of keyspace events begin with.
const EVENT_PREFIXES: [&[u8]; 2] = [b"__key", b"__subkey"];
const TRACKING: [&[u8]; 3] = [DO, b"CLIENT", b"TRACKING"];

impl<N: Surroundings> Request<'_, N> {
    /// Runs a request here that may change what other servers have to know about the client.
    pub fn change_connection(&mut self, row: &'static Row, args: Args<'_>) -> Taken {
        self.drain()?;
        let was_in_transaction = self.session.transaction.is_some();
        self.run_here(args)?;
        self.client.context = Bytes::new();
        let has_ended_transaction = was_in_transaction && self.session.transaction.is_none();
        if has_ended_transaction || matches!(row.command.name, "unwatch" | "reset") {
            self.end_watch();
        }
        Ok(())
    }

    pub fn release_links(&mut self) {
        if self.client.queue.entries.is_empty() {
            let (proxy, effects) = self.node.proxy();
            proxy.release_links(self.engine, effects, self.client, self.session);
        }
    }

    /// Subscribes in two passes. The first tells the primaries, and makes the request wait. When it is
    /// dispatched again, it runs here and is confirmed. In the other order, a message that was published
    /// right after the confirmation could be missed.
    pub fn subscribe(&mut self, row: &'static Row, args: Args<'_>) -> Taken {
        self.drain()?;
        let is_local = |name: &&[u8]| self.engine.config.has_cluster_bus() && travels_on_bus(row, name);
        let names: Vec<_> = args.skip(1).iter().filter(|name| !is_local(name)).collect();
        if names.is_empty() || self.client.is_subscription_prepared {
            self.run_here(args)?;
            self.client.is_subscription_prepared = false;
            return Ok(());
        }
        let mut directive = BytesMut::new();
        put(&mut directive, &[&[DO, args.at(0)], &names[..]].concat());
        self.tell_primaries(directive, Finish::Subscribe);
        Err(Wait::Replies)
    }

    /// Runs UNSUBSCRIBE, MONITOR or CLIENT TRACKING here, and holds the reply until the primaries know of it.
    /// A listener's PING takes the same way, so that its reply follows all earlier messages.
    pub fn listen(&mut self, row: &'static Row, args: Args<'_>) -> Taken {
        self.drain()?;
        let (dispatched, reply) = self.capture(|engine, node, session, output| {
            engine.dispatch_by_original_name(session, output, args, node)
        });
        if let Dispatched::Postponed(hold) = dispatched {
            return Err(Wait::Hold(hold));
        }
        self.client.context = Bytes::new();
        let mut directives = BytesMut::new();
        let has_listening_links = self.has_listening_links();
        match (row.command.name, self.engine.data.tracking.options(self.session.id)) {
            _ if frames::is_error(&reply) => {}
            ("ping", _) => {
                self.tell_primaries(directives, Finish::Listen(reply));
                return Ok(());
            }
            _ if row.placement == Placement::Unsubscribe && !has_listening_links => {}
            ("tracking", Some(options)) => {
                // Only broadcast tracking needs every primary. Ordinary tracking is part of the context, and
                // so reaches a server with the first request.
                if let Some(prefixes) = &options.prefixes {
                    put(&mut directives, &[&TRACKING[..], &[b"OFF"]].concat());
                    let mut words = [&TRACKING[..], &[b"ON", b"BCAST"]].concat();
                    if options.no_loop {
                        words.push(&b"NOLOOP"[..]);
                    }
                    words.extend(prefixes.iter().flat_map(|prefix| [b"PREFIX", &prefix[..]]));
                    put(&mut directives, &words);
                }
            }
            ("tracking", None) if has_listening_links => {
                put(&mut directives, &[&TRACKING[..], &[b"OFF"]].concat())
            }
            ("tracking", None) => {}
            _ => put(&mut directives, &[DO].into_iter().chain(args).collect::<Vec<_>>()),
        }
        if directives.is_empty() {
            self.client.queue.staged.push_bytes(reply);
            self.release_links();
        } else {
            self.tell_primaries(directives, Finish::Listen(reply));
        }
        Ok(())
    }

    pub fn has_listening_links(&mut self) -> bool {
        let links = &self.node.proxy().0.links;
        self.client.own_links.values().any(|id| links.get(*id).is_some_and(|link| link.is_listening))
    }

    /// Sends directives to every primary, with a request behind them whose reply confirms them.
    fn tell_primaries(&mut self, mut directives: BytesMut, finish: Finish) {
        put(&mut directives, &[SYNC]);
        let template = Part::of(Target::NearestPrimary, Lane::Own, Repeat::Always, directives.freeze());
        self.send(round(template, false, finish), true, true);
    }
}

/// Whether all messages for this channel or pattern come from PUBLISH, so that the cluster bus brings them.
/// Keyspace events and the messages of shard channels do not reach every node.
fn travels_on_bus(row: &Row, name: &[u8]) -> bool {
    // A pattern may match events if its text before the first special character fits one of their prefixes.
    let literal =
        name.iter().position(|byte| b"*?[\\".contains(byte)).filter(|_| row.command.name == "psubscribe");
    let may_be_event = |prefix: &&[u8]| {
        name.starts_with(prefix) || literal.is_some_and(|len| prefix.starts_with(&name[..len]))
    };
    row.command.name != "ssubscribe" && !EVENT_PREFIXES.iter().any(may_be_event)
}

impl Proxy {
    /// Queues the messages that this server itself has for clients, behind the replies that these clients
    /// wait for.
    #[inline]
    pub fn queue_messages(&mut self, engine: &mut Engine, effects: &mut Effects) {
        while let Some(messages) = engine.clients.take_messages_behind_replies() {
            let mut receivers = BTreeSet::new();
            for (id, message) in messages {
                let Some(client) = self.client_mut(id) else { continue };
                let protocol = engine.clients.get(id).map_or(Protocol::Resp3, |its| its.session.protocol);
                let mut encoded = Output::new();
                message.write(&mut encoded, protocol);
                let encoded = client.queue.copy(encoded.contiguous());
                client.push(Kind::Ready(encoded));
                receivers.insert(id);
                // The reply gate has to learn now what the message waits for, even if it leaves the queue only later.
                engine.clients.flushed_later(id);
            }
            self.deliver_to(engine, effects, receivers);
        }
    }

    /// Gives back the own links of a client without requests, unless it still has state on them.
    #[inline]
    pub(super) fn release_links(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        client: &mut ProxyClient,
        session: &Session,
    ) {
        if client.own_links.is_empty() {
            return;
        }
        let listens = session.is_subscribed
            || session.is_monitor()
            || client.is_subscription_prepared
            || engine.data.tracking.is_broadcasting(session.id);
        if !listens {
            client.handovers = Default::default();
        }
        let watch = client.watch.as_ref();
        client.own_links.retain(|_, id| {
            let Some(link) = self.links.get_mut(*id) else { return false };
            // The link's next user must not inherit watched keys, which could make its EXEC fail.
            if !watch.is_some_and(|watch| watch.needs(*id)) && std::mem::take(&mut link.is_watching) {
                link.peer.write(effects, |out| put(out, &[DO, b"UNWATCH"]));
            }
            let is_needed =
                link.is_watching || link.is_listening && listens || link.is_tracking && session.is_tracking;
            if !is_needed {
                self.links.give_back(effects, *id);
            }
            is_needed
        });
    }
}

impl ProxyClient {
    /// Queues a message for the client. It follows the replies to earlier requests, but does not wait for a
    /// request that blocks or is about to block again, since that could take for ever.
    pub fn push(&mut self, message: Kind) {
        let blocks = |part: &Part| {
            part.lane == Lane::Blocking && !matches!(part.state, State::Answered(_) | State::Missing)
        };
        if self.queue.entries.front().is_none_or(|entry| entry.kind.parts().iter().any(blocks)) {
            self.pushes.push(message);
        } else {
            self.queue.push(message, true);
            if let Some(entry) = self.queue.entries.back_mut() {
                entry.ends_batch = true;
            }
        }
    }

    /// Passes a push from a primary on to the client, if the client still wants it.
    pub fn take_push(&mut self, engine: &Engine, frame: &[u8]) {
        let mut elements = frames::elements(frame);
        let Some(first) = elements.next() else { return };
        let Some(connection) = engine.clients.get(self.id) else { return };
        let second = elements.next().unwrap_or_default();
        let kind = match frames::content(first) {
            Some(b"message") => SubscriptionKind::Channel,
            Some(b"pmessage") => SubscriptionKind::Pattern,
            Some(b"smessage") => SubscriptionKind::ShardChannel,
            Some(b"invalidate") => {
                let keys = frames::elements(second).filter_map(frames::content).map(Bytes::copy_from_slice);
                return self.push(Kind::Invalidation((!frames::is_null(second)).then(|| keys.collect())));
            }
            None if connection.session.is_monitor() => {
                let line = self.queue.copy(first);
                return self.push(Kind::Ready(line));
            }
            _ => return,
        };
        // The client may have unsubscribed, or may not have its confirmation yet.
        if frames::content(second).is_some_and(|name| engine.subscriptions.has(self.id, kind, name)) {
            let message = self.queue.allocate(frame.len(), |out| {
                // Pushes on a link are always in RESP3. A RESP2 client expects an array instead.
                out.extend_from_slice(if connection.session.protocol == Protocol::Resp3 {
                    b">"
                } else {
                    b"*"
                });
                out.extend_from_slice(&frame[1..]);
            });
            self.push(Kind::Ready(message));
        }
    }
}
