//! Client-side caching (CLIENT TRACKING): notifies clients when keys that they have read change.
//!
//! In the default mode, the server remembers every key that a client reads, and notifies the client once when
//! the key changes. A broadcasting client is notified of all keys with its prefixes, once per batch of requests that
//! changes them, as far as its user may read them. With RESP3 the messages go to the client itself. With RESP2 they go to another client
//! (`REDIRECT`) that must be subscribed to `CHANNEL`.
//!
//! - `commands.rs`: the commands; `squall_dataset::tracking`: which clients have read which keys.

mod commands;

use std::cell::OnceCell;

use bytes::Bytes;
use squall_dataset::tracking::TrackingOptions;
use squall_resp::{Args, Protocol};

use crate::state::message::Message;
use crate::state::siblings::Body;
use crate::state::subscriptions::SubscriptionKind;
use crate::table::{Flag, Group, Row};
use crate::{ClientId, Engine, Session};
pub(crate) use commands::{caching, getredir, tracking, trackinginfo};

/// The channel of invalidation messages in RESP2.
const CHANNEL: &[u8] = b"__redis__:invalidate";

/// The keys that clients have to forget, or `None` for all. The message is encoded once for each protocol.
pub(crate) struct Invalidation<'a> {
    keys: Option<&'a [Bytes]>,
    push: OnceCell<Message>,
    publication: OnceCell<Message>,
}

impl<'a> Invalidation<'a> {
    pub fn of(keys: Option<&'a [Bytes]>) -> Invalidation<'a> {
        Invalidation { keys, push: OnceCell::new(), publication: OnceCell::new() }
    }
}

impl Engine {
    /// Tracks the keys that a command has read, if its client uses tracking.
    #[cold]
    pub(crate) fn track_read_keys(&mut self, row: &Row, session: &Session, args: Args<'_>) {
        let is_tracked =
            self.data.tracking.options(session.id).is_some_and(TrackingOptions::tracks_next_request);
        // The keys that a script reads are tracked by its commands.
        if !is_tracked || !row.command.flags.has(Flag::ReadOnly) || row.command.group == Group::Scripting {
            return;
        }
        for found in row.command.find_keys(args).unwrap_or_default() {
            self.data.tracking.remember(session.id, args.at(found.index));
        }
        self.limit_tracked_keys();
    }

    /// Clients are told to forget the keys that exceed `tracking-table-max-keys`, or for which there is no memory.
    pub(crate) fn limit_tracked_keys(&mut self) {
        let keys_max = self.config.tracking_table_max_keys;
        while keys_max > 0 && self.data.tracking.keys_len() as u64 > keys_max
            || self.is_table_too_large(self.data.tracking.heap_bytes())
        {
            let Some((key, clients)) = self.data.tracking.pop_key() else { break };
            self.send_invalidations(&clients, Some(&[key]));
        }
    }

    /// Notifies broadcasting clients of the changes since the last call.
    #[cold]
    pub fn broadcast_invalidations(&mut self) {
        for (clients, keys) in self.data.tracking.take_broadcasts() {
            self.send_invalidations(&clients, Some(&keys));
        }
    }

    /// The session is about to get another user. It is first told of the changes so far, which the new user may not be
    /// allowed to hear of, so that its cache keeps no key that has changed before the login.
    pub(crate) fn track_as(&mut self, session: &Session, user: &[u8]) {
        if session.is_tracking {
            self.broadcast_invalidations();
        }
        if let Some(options) = self.data.tracking.options_mut(session.id) {
            user.clone_into(&mut options.user);
        }
    }

    /// Notifies clients or their redirection targets. `None` invalidates all keys.
    pub(crate) fn send_invalidations(&mut self, clients: &[ClientId], keys: Option<&[Bytes]>) {
        let invalidation = Invalidation::of(keys);
        for &client in clients {
            if self.subscriptions.hears(client, false) {
                self.deliver(client, &invalidation);
            }
        }
    }

    /// The same, also for a client of `proxy-port`, whose keys are tracked where they are.
    pub fn deliver_invalidation(&mut self, client: ClientId, keys: Option<&[Bytes]>) {
        self.deliver(client, &Invalidation::of(keys));
    }

    fn deliver(&mut self, client: ClientId, invalidation: &Invalidation<'_>) {
        match invalidation.keys.and_then(|keys| self.readable_part(client, keys)).as_deref() {
            None => self.deliver_whole(client, invalidation),
            Some([]) => {}
            Some(keys) => self.deliver_whole(client, &Invalidation::of(Some(keys))),
        }
    }

    /// The keys of a broadcast that the client may read, unless those are all. The names of other keys are not its business.
    /// A proxy's link gets every key, because only the proxy knows as whom its client is logged in by now.
    fn readable_part(&self, client: ClientId, keys: &[Bytes]) -> Option<Vec<Bytes>> {
        if !self.acl.has_restrictions() || self.subscriptions.is_link(client) {
            return None;
        }
        let options = self.data.tracking.options(client).filter(|options| options.prefixes.is_some())?;
        let user = self.acl.user(&options.user);
        let is_readable = |key: &&Bytes| user.is_some_and(|user| user.has_read_pattern_for(key));
        (!keys.iter().all(|key| is_readable(&key)))
            .then(|| keys.iter().filter(is_readable).cloned().collect())
    }

    fn deliver_whole(&mut self, client: ClientId, invalidation: &Invalidation<'_>) {
        let Some(options) = self.data.tracking.options(client) else { return };
        let target = options.redirect.unwrap_or(client);
        if self.clients.contains(target) {
            let is_redirected = options.redirect.is_some();
            invalidate_at(self, target, is_redirected, invalidation);
        } else if let Some(shard) = self.clients.other_shard_of(target) {
            let keys = invalidation.keys.map(<[_]>::to_vec);
            self.siblings.send(shard, Body::Invalidate { client, target, keys });
        } else {
            break_redirection(self, client, target);
        }
    }

    /// The client's protocol. The client being served is not in the table.
    fn protocol_of(&self, client: ClientId) -> Option<Protocol> {
        match self.clients.get(client) {
            _ if self.subscriptions.is_link(client) => Some(Protocol::Resp3),
            Some(client) => Some(client.session.protocol),
            None => {
                let served = [self.data.caller, self.waker].into_iter().find(|it| it.id == Some(client));
                served.map(|served| served.protocol)
            }
        }
    }
}

#[inline(always)]
pub(crate) fn invalidate_at(
    engine: &mut Engine,
    target: ClientId,
    is_redirected: bool,
    invalidation: &Invalidation<'_>,
) {
    let Invalidation { keys, push, publication } = invalidation;
    let is_subscribed = || engine.subscriptions.has(target, SubscriptionKind::Channel, CHANNEL);
    match engine.protocol_of(target) {
        Some(Protocol::Resp3) => {
            engine.clients.push_message(target, push.get_or_init(|| Message::invalidation(None, *keys)))
        }
        Some(Protocol::Resp2) if is_redirected && is_subscribed() => {
            engine.clients.push_message(
                target,
                publication.get_or_init(|| Message::invalidation(Some(CHANNEL), *keys)),
            );
        }
        _ => {}
    }
}

pub(crate) fn break_redirection(engine: &mut Engine, client: ClientId, target: ClientId) {
    engine.data.tracking.break_redirection(client);
    if engine.protocol_of(client) == Some(Protocol::Resp3) {
        engine.clients.push_message(client, &Message::broken_redirection(target));
    }
}
