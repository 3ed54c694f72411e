//! How the clients of `proxy-port` leave a server that cannot go on serving them.
//!
//! A drained node and a removed member disconnect them at once. A server that a signal stops first *sends them off*, so
//! that none is left with a request of unknown outcome. It serves as usual meanwhile, and begins its shutdown afterwards:
//!
//! 1. The server is no longer ready, and turns new clients away.
//! 2. The requests and transactions that have begun are finished. A blocking command returns as after its timeout.
//! 3. Every further request gets the error [`STOPPING`], and is not executed.
//! 4. A connection that has all its replies and has fallen quiet gets that error once more, and is closed. A request that
//!    is on the wire at that moment thus finds its reply.

use std::collections::BTreeMap;

use squall_clock::{Mono, Nanos};
use squall_commands::config::ShutdownWish;
use squall_commands::node_status::GroupService;
use squall_commands::{Client, ClientId, Engine, Frontend, Session};

use super::requests::is_in_blocking_command;
use super::subsystems::Subsystems;
use crate::effect::Effect;

const DRAINED: &str = "CLUSTERDOWN This node is drained: connect to another one";
const REMOVED: &str = "MASTERDOWN This server is no member of its group any more: connect to another one";
/// Libraries know this code as that of a request which has not been executed, and which is worth repeating.
const STOPPING: &str = "LOADING This server is stopping, and executes no further request of this connection: connect to another one";

const REVIEW_PERIOD: Nanos = Nanos::from_millis(50);
/// How long a client has to be silent before its connection is closed. Input that meets a closed socket resets the
/// connection, which discards the replies that are still on their way.
const QUIET_MIN: Nanos = Nanos::from_millis(100);
/// A client that ignores the error and keeps sending is disconnected this long after its last other reply has left.
const REFUSING_MAX: Nanos = Nanos::from_millis(500);
/// After `shutdown-timeout`, the requests that have found no primary get an error. This is the time for it to leave.
const OVERTIME_MAX: Nanos = Nanos::from_secs(1);

/// These libraries raise an exception at a reply that answers no request, which can end the application. They notice a
/// closed connection at once, and send their next request over a new one.
const LIBRARIES_WITHOUT_LAST_ERROR: [&[u8]; 3] = [b"ioredis", b"iovalkey", b"node-redis"];

/// The time between a signal and the shutdown.
pub(crate) struct SendOff {
    /// The clients that are still there, each with the time since which it has had all its replies.
    clients: BTreeMap<ClientId, Option<Mono>>,
    deadline: Mono,
    pub next_review: Mono,
    /// The shutdown that follows. `None` after SHUTDOWN ABORT.
    pub wish: Option<ShutdownWish>,
}

impl SendOff {
    /// The error for the session's next request, if that is not executed any more. No transaction can begin after such an
    /// error, so all later requests get it too.
    pub fn refusal(&self, session: &Session) -> Option<&'static str> {
        (session.transaction.is_none() && self.clients.contains_key(&session.id)).then_some(STOPPING)
    }
}

impl Subsystems {
    /// Whether a signal or a command has asked this server to stop.
    pub(super) fn is_stopping(&self) -> bool {
        self.shutdown.is_some() || self.send_off.as_ref().is_some_and(|send_off| send_off.wish.is_some())
    }

    /// The error with which a new client of the proxy is turned away, if it is.
    pub(super) fn refusal_at_proxy(&self, engine: &Engine, session: &Session) -> Option<&'static str> {
        if !session.frontend.uses_proxy() {
            None
        } else if self.cluster_state.protocol().is_some_and(|cluster| cluster.membership().is_drained()) {
            Some(DRAINED)
        } else if is_removed(engine) {
            Some(REMOVED)
        } else {
            (self.is_stopping() && is_sent_off(engine, session)).then_some(STOPPING)
        }
    }

    /// Disconnects the proxy's clients from a member that its group has gone on without. Their requests would find no
    /// primary, while PING would keep the connections in their pools.
    pub(super) fn close_clients_of_removed_member(&mut self, engine: &mut Engine) {
        if is_removed(engine) {
            for id in open_clients(engine, |session| session.frontend.uses_proxy()) {
                self.effects.close_client(engine, id);
            }
        }
    }

    /// Begins to send the clients off. Returns false if there are none, so that the shutdown can begin at once.
    pub(super) fn begin_send_off(&mut self, engine: &Engine, wish: ShutdownWish) -> bool {
        let clients = open_clients(engine, |session| is_sent_off(engine, session));
        if clients.is_empty() {
            return false;
        }
        self.effects.warning("Received a signal to terminate. The requests at proxy-port are finished first");
        for id in &clients {
            // A request that waits under a hold has not begun, and can be refused now.
            self.waiters.forget(*id);
            self.effects.push(Effect::WakeClient(*id));
        }
        let now = engine.data.now.mono;
        self.send_off = Some(SendOff {
            clients: clients.into_iter().map(|id| (id, None)).collect(),
            deadline: now + Nanos::from_secs(engine.config.shutdown_timeout_seconds),
            next_review: now,
            wish: Some(wish),
        });
        true
    }

    /// Closes the clients that are done, and begins the shutdown when all have gone.
    pub(super) fn review_send_off(&mut self, engine: &mut Engine) {
        let Some(mut send_off) = self.send_off.take() else { return };
        let now = engine.data.now.mono;
        send_off.clients.retain(|id, _| engine.clients.get(*id).is_some());
        if !send_off.clients.is_empty() && now < send_off.deadline + OVERTIME_MAX {
            for (id, done_since) in &mut send_off.clients {
                self.finish_client(engine, *id, done_since, now >= send_off.deadline);
            }
            send_off.next_review = now + REVIEW_PERIOD;
            self.send_off = Some(send_off);
            return;
        }
        if !send_off.clients.is_empty() {
            self.effects.warning(format!(
                "{} of the clients of proxy-port did not get all their replies within shutdown-timeout",
                send_off.clients.len()
            ));
        }
        for id in send_off.clients.into_keys() {
            self.effects.close_client(engine, id);
        }
        if let Some(wish) = send_off.wish {
            self.terminate(engine, wish);
        }
    }

    /// Takes one client a step towards its end. `is_overdue` says that `shutdown-timeout` has passed.
    fn finish_client(
        &mut self,
        engine: &mut Engine,
        id: ClientId,
        done_since: &mut Option<Mono>,
        is_overdue: bool,
    ) {
        let now = engine.data.now.mono;
        if is_overdue {
            self.proxy.give_up_unsent(engine, &mut self.effects, id);
        }
        if engine.clients.get(id).is_some_and(|client| is_in_blocking_command(engine, &client.session)) {
            self.proxy.unblock(engine, &mut self.effects, id, false);
        }
        let Some(client) = engine.clients.get_mut(id).filter(|it| !it.session.close_after_reply) else {
            return;
        };
        let session = &client.session;
        // An open transaction has executed nothing yet, so it can be given up.
        let is_done = session.blocked.is_none()
            && (session.transaction.is_none() || is_overdue)
            && self.proxy.is_idle(id);
        if is_done && client.output.is_empty() {
            done_since.get_or_insert(now);
        }
        let Some(since) = done_since.filter(|_| is_done) else { return };
        if now.since(since.max(session.last_interaction)) >= QUIET_MIN || now.since(since) >= REFUSING_MAX {
            self.effects.push(close_with_last_error(client));
        }
    }
}

/// Ends a connection behind its replies, and returns the effect that carries this out.
fn close_with_last_error(client: &mut Client) -> Effect {
    let Client { session, output, .. } = client;
    let is_named = |library: &&[u8]| session.library_name.starts_with(library);
    if !session.is_subscribed && !session.is_monitor() && !LIBRARIES_WITHOUT_LAST_ERROR.iter().any(is_named) {
        session.reply_error(output, STOPPING.as_bytes());
    }
    session.close_after_reply = true;
    let has_sent_all = output.is_empty() && session.io_thread == 0;
    if has_sent_all { Effect::CloseClient(session.id) } else { Effect::WakeClient(session.id) }
}

/// Whether the client is sent off before a shutdown. The shards of one server are left out: the first alone gets the
/// signal, and all of them stop together.
fn is_sent_off(engine: &Engine, session: &Session) -> bool {
    matches!(session.frontend, Frontend::Proxy) && engine.config.shard.is_none()
}

/// Whether this server's proxy will find no primary any more. In a cluster it finds them without its group.
fn is_removed(engine: &Engine) -> bool {
    engine.node_status.group == Some(GroupService::Removed) && !engine.config.cluster_enabled
}

/// The clients that `is_meant` selects, apart from those that are being closed.
fn open_clients(engine: &Engine, is_meant: impl Fn(&Session) -> bool) -> Vec<ClientId> {
    let sessions = engine.clients.iter().map(|client| &client.session);
    sessions
        .filter(|session| is_meant(session) && !session.close_after_reply)
        .map(|session| session.id)
        .collect()
}
