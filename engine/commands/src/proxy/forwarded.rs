//! Runs the requests that another server forwards over a link.
//!
//! A link carries requests, and directives between them. Each request gets exactly one reply. The name of a directive
//! begins with `@`, and only those that are named as requests below get a reply. Pushes are always in RESP3.
//!
//! A request that this server is not the right one for gets a *refusal*, a blob error, which no command can produce. It has had
//! no effect. So that it cannot be overtaken when it is sent again, all later requests of the link are refused too, until
//! [`RESUME`]. A request that meets a pause is refused too: see [`waits_at_proxy`]. The messages of requests across
//! shards have refusals of their own, which extend to nothing else: see [`crate::cross_shard::wire`].

use squall_clock::Nanos;
use squall_resp::{Args, Output, Protocol, Reply};
use squall_store::{SLOT_COUNT, Slot, parse_i64};

use super::replica_reads::ReplicaRead;
use crate::cross_shard::wire::{ROUND, UNKNOWN_USER};
use crate::session::Transaction;
pub use crate::state::frontend::{IMPORTED, UNBLOCKED};
use crate::state::frontend::{LinkState, NextRequest, StreamPosition};
use crate::state::routing::SlotOwner;
use crate::state::subscriptions::{SubscriptionKind, Subscriptions};
use crate::{Dataset, Dispatched, Engine, Flag, Hold, NodeControl, Session};

/// `@as db protocol no-touch user address name [user-is-shared]`: the client whose requests follow.
pub const AS: &[u8] = b"@as";
/// `@do command ...`: changes the state of the link. The proxy has checked the client's rights.
pub const DO: &[u8] = b"@do";
/// `@queue command ...`: a command of the transaction that the next EXEC runs.
pub const QUEUE: &[u8] = b"@queue";
/// `@script text`: caches a script.
pub const SCRIPT: &[u8] = b"@script";
/// `@client id`: between shards, the client whose own link this is. It stands in the link's local address.
pub const CLIENT: &[u8] = b"@client";
/// `@unblock address with-error [id]`: CLIENT UNBLOCK for the client at that address.
pub const UNBLOCK: &[u8] = b"@unblock";
pub const RESUME: &[u8] = b"@resume";

/// The next request needs no primary.
pub const ANYWHERE: &[u8] = b"@anywhere";
/// The next request is a part of one that the proxy has checked the client's rights for.
pub const TRUSTED: &[u8] = b"@trusted";
/// `@slot number`: the next request needs all keys of this slot, although it names none.
///
/// `@slot number history offset`: it is a read for a replica that has reached this position.
pub const SLOT: &[u8] = b"@slot";
/// `@owns digest`: the next request needs this node to own exactly the slots with that digest.
pub const OWNS: &[u8] = b"@owns";
/// `@waited nanoseconds`: if the next request blocks, so much of its timeout has passed.
pub const WAITED: &[u8] = b"@waited";
/// `@parts count`: the next EXEC is one of so many parts of a transaction, which share one budget for their replies.
pub const PARTS: &[u8] = b"@parts";

/// A request that does nothing.
///
/// `@sync digest` asks the primary of these slots for its position, which it gives as a history and an offset if it can
/// vouch for it.
pub const SYNC: &[u8] = b"@sync";
/// A request: `@receivers channel` counts who gets a message on the channel here.
pub const RECEIVERS: &[u8] = b"@receivers";
/// A request for the patterns with subscribers.
pub const PATTERNS: &[u8] = b"@patterns";

/// A whole push, which says that the last request has blocked, as BLPOP does at an empty list.
pub const BLOCKED_PUSH: &[u8] = b">1\r\n$7\r\nblocked\r\n";
/// The reply to PROXY LINK. Its further words say what this server can do.
pub const LINK_ACCEPTED: &str = "OK reports-blocking cross-shard";

/// The first word of a refusal: an earlier request was refused.
pub const BEHIND: &str = "BEHIND";
/// `ASK host port`: the key has moved to that node, and its slot has not yet.
pub const ASK: &str = "ASK";
/// `PRIMARY host port`: this replica follows that server.
pub const PRIMARY: &str = "PRIMARY";
/// The server is shutting down, and may close the link at any moment. It is the only refusal that may also come unasked.
pub const ENDING: &str = "ENDING";
/// This is the right server, but it has paused such requests.
pub const PAUSED: &str = "PAUSED";
/// This replica lacks what the read needs. It is the only refusal that does not extend to later requests.
pub const LACKING: &str = "LACKING";
const NOT_HERE: &str = "NOTHERE";

/// Whether a request under this hold waits at its client's proxy, which alone can see the client leave. Otherwise:
///
/// 1. A forwarded `SET k 1` waits here. Its client times out, closes, and sends `SET k 2` through another proxy.
/// 2. The pause ends, and the links are served in any order. The abandoned write replaces the acknowledged one.
///
/// Under the other holds the server is only slow: it is working through what it has been given.
pub fn waits_at_proxy(hold: Hold) -> bool {
    matches!(hold, Hold::Pause | Hold::Failover | Hold::Group | Hold::Slot(_) | Hold::Keys { is_late: true })
}

impl Engine {
    /// Takes a directive or a request of a link. `is_ending`: the server is shutting down. `position` is
    /// that of its dataset, and may be left out unless [`crate::Frontend::needs_stream_position`].
    pub fn dispatch_forwarded(
        &mut self,
        session: &mut Session,
        output: &mut Output,
        args: Args<'_>,
        node: &mut dyn NodeControl,
        is_ending: bool,
        position: Option<StreamPosition>,
    ) -> Dispatched {
        let name = args.at(0);
        let is_internal = matches!(name, [b'@', ..]);
        if is_internal && !matches!(name, SYNC | RECEIVERS | PATTERNS) {
            if name == ROUND {
                let is_refusing = session.frontend.link_mut().is_refusing || is_ending;
                let dispatched = self.take_round(session, output, args, node, is_refusing);
                if dispatched == Dispatched::Done {
                    session.frontend.link_mut().next = NextRequest::default();
                }
                return dispatched;
            }
            if self.follow_directive(session, args, node).is_none() {
                // The link does not have the state that the proxy relies on.
                session.close_after_reply = true;
            }
            return Dispatched::Done;
        }
        let LinkState { is_refusing, has_shared_user, next } = *session.frontend.link_mut();
        if is_refusing {
            refuse(&mut self.data, session, output, BEHIND);
        } else if is_ending {
            refuse(&mut self.data, session, output, ENDING);
        } else if let Some(needed) = next.as_replica_at {
            match self.read_at_replica(session, output, args, node, position, needed) {
                ReplicaRead::Served => {}
                ReplicaRead::Lacking => {
                    refuse(&mut self.data, session, output, LACKING);
                    session.frontend.link_mut().is_refusing = false;
                }
                ReplicaRead::Unavailable => refuse(&mut self.data, session, output, NOT_HERE),
            }
        } else if !self.may_run_forwarded(next) {
            let primary = self
                .node_status
                .known_primary(&self.config)
                .map(|(host, port)| format!("{PRIMARY} {host} {port}"));
            refuse(&mut self.data, session, output, primary.as_deref().unwrap_or(NOT_HERE));
        } else if is_internal {
            let slots = args.get(1).and_then(parse_i64);
            let position = position.filter(|_| slots.is_some_and(|slots| self.vouches_for_position(slots)));
            answer_internal(&self.subscriptions, position, args, &mut Reply::new(output, session.protocol));
        } else if session.user != b"default" && self.acl.user(&session.user).is_none() {
            if has_shared_user {
                refuse(&mut self.data, session, output, NOT_HERE);
            } else {
                session.transaction = None;
                Reply::new(output, session.protocol).error(UNKNOWN_USER);
            }
        } else {
            let left_over = self.hide_left_over_slots(session.db, args, next);
            let dispatched = self.dispatch_by_original_name(session, output, args, node);
            for slot in left_over {
                self.data.hidden_slots.remove(&slot);
            }
            match dispatched {
                Dispatched::Done => {
                    if let Some(waited) = next.waited {
                        self.data.blocked_clients.shorten_timeout(session.id, waited);
                    }
                }
                Dispatched::Postponed(hold) if waits_at_proxy(hold) => {
                    refuse(&mut self.data, session, output, PAUSED)
                }
                postponed @ Dispatched::Postponed(_) => return postponed,
                Dispatched::Misrouted { ask } => {
                    let target = ask.zip(self.routing.as_ref()).map(|(to, routing)| routing.address(to));
                    let ask = target.map(|(host, port)| format!("{ASK} {host} {port}"));
                    refuse(&mut self.data, session, output, ask.as_deref().unwrap_or(NOT_HERE));
                }
            }
        }
        session.frontend.link_mut().next = NextRequest::default();
        Dispatched::Done
    }

    /// Refuses the next request of each link in advance, because this server is about to exit. Otherwise:
    ///
    /// 1. A proxy sends a write over a link that has been idle since the shutdown began.
    /// 2. This server exits before the write arrives.
    /// 3. The proxy cannot know that the write has not run, and has to close its client's connection.
    pub fn end_links(&mut self) {
        let sessions = self.clients.iter().map(|client| &client.session);
        let links: Vec<_> = sessions.filter(|session| self.may_end_link(session)).map(|it| it.id).collect();
        for id in links {
            let Some(client) = self.clients.get_mut(id) else { continue };
            client.session.frontend.link_mut().refuse(&mut client.output, ENDING);
            self.clients.mark_unflushed(id);
        }
    }

    /// Whether a proxy has yet to close a link after [`Engine::end_links`], and so may lack replies.
    pub fn has_ending_links(&self) -> bool {
        self.clients.iter_unordered().any(|client| self.may_end_link(&client.session))
    }

    /// Whether the session is a link that can be refused unasked. The proxy must not take the refusal for the reply to a
    /// request that is running, or whose reply was discarded. A shard's exit can still be cancelled by another shard.
    fn may_end_link(&self, session: &Session) -> bool {
        session.frontend.is_link()
            && session.blocked.is_none()
            && !session.close_after_reply
            && self.scripts.suspended_client() != Some(session.id)
            && self.config.shard.is_none()
    }

    /// Hides the keys of other shards' slots from a read that the proxy sends to all shards, and returns the slots that
    /// the caller has to show again. A shard deletes its copies only after it has given a slot away, so DBSIZE and KEYS
    /// would otherwise find those keys twice.
    #[inline]
    fn hide_left_over_slots(&mut self, db: usize, args: Args<'_>, next: NextRequest) -> Vec<Slot> {
        let only_reads = || self.table.row_of(args).is_some_and(|row| row.command.flags.has(Flag::ReadOnly));
        let Some(routing) = self.routing.as_deref().filter(|_| next.owns.is_some() && only_reads()) else {
            return Vec::new();
        };
        // A key that has arrived by MIGRATE is no longer at the slot's owner.
        let is_left_over = |slot: &Slot| {
            routing.owner(*slot) != SlotOwner::ThisNode
                && self.data.visible_keys_in_slot(db, *slot) > 0
                && !routing.importing.contains(slot)
        };
        let slots: Vec<_> = (0..SLOT_COUNT).map(Slot::at).filter(is_left_over).collect();
        self.data.hidden_slots.extend(&slots);
        slots
    }

    fn may_run_forwarded(&self, next: NextRequest) -> bool {
        let routing = self.routing.as_deref();
        // A node that has lost its disk is a primary without slots, at the address of one with slots.
        let has_data = !self.config.cluster_enabled
            || routing.is_some_and(|routing| routing.has_own_slots || !routing.importing.is_empty());
        let owns = |digest| routing.is_some_and(|routing| routing.digest_of(SlotOwner::ThisNode) == digest);
        next.runs_anywhere
            || self.serves_proxies()
                && has_data
                && next.slot.zip(routing).is_none_or(|(slot, routing)| routing.has_all_of(slot, &self.config))
                && next.owns.is_none_or(owns)
    }

    /// `None` if the directive is malformed, or has failed.
    fn follow_directive(
        &mut self,
        session: &mut Session,
        args: Args<'_>,
        node: &mut dyn NodeControl,
    ) -> Option<()> {
        let (link, number) = (session.frontend.link_mut(), |index| parse_i64(args.get(index)?));
        match args.at(0) {
            AS => {
                let replace = |text: &mut Vec<u8>, index| args.get(index).map(|new| new.clone_into(text));
                session.db =
                    usize::try_from(number(1)?).ok().filter(|db| *db < self.data.keyspace.databases())?;
                session.protocol = if number(2)? == 3 { Protocol::Resp3 } else { Protocol::Resp2 };
                session.no_touch = number(3)? == 1;
                replace(&mut session.user, 4)?;
                std::str::from_utf8(args.get(5)?).ok()?.clone_into(&mut session.peer_address);
                replace(&mut session.name, 6)?;
                link.has_shared_user = number(7) == Some(1);
            }
            DO => {
                let (row, errors) = (self.table.row_of(args.skip(1))?, self.stats.total_errors);
                self.set_caller(session);
                self.execute(row, session, &mut Output::new(), args.skip(1), node);
                return (self.stats.total_errors == errors).then_some(());
            }
            QUEUE => {
                let is_known = self.table.row_of(args.skip(1)).is_some();
                let transaction = session.transaction.get_or_insert_with(Transaction::default);
                transaction.is_aborted |= !is_known;
                transaction.push(args.skip(1));
            }
            // EVALSHA reports a script that could not be cached. A busy script has the interpreter.
            SCRIPT if self.scripts.is_suspended() => {}
            SCRIPT => _ = self.cache_script(args.get(1)?, false),
            UNBLOCK => {
                let (id, with_error) = (
                    self.clients.blocked_link_of(args.get(1)?, args.get(3).unwrap_or_default()),
                    number(2)? == 1,
                );
                _ = id.is_some_and(|id| {
                    self.unblock(id, with_error) || node.unblock_client(self, id, with_error)
                });
            }
            CLIENT => std::str::from_utf8(args.get(1)?).ok()?.clone_into(&mut session.local_address),
            RESUME => link.is_refusing = false,
            ANYWHERE => link.next.runs_anywhere = true,
            TRUSTED => link.next.is_trusted = true,
            SLOT => {
                link.next.slot = Some(Slot::checked(u64::try_from(number(1)?).ok()?)?);
                link.next.as_replica_at =
                    number(2).zip(number(3)).map(|(history, offset)| StreamPosition { history, offset });
            }
            OWNS => link.next.owns = Some(number(1)?),
            WAITED => link.next.waited = Some(Nanos(u64::try_from(number(1)?).ok()?)),
            PARTS => link.next.parts = usize::try_from(number(1)?).ok()?,
            _ => return None,
        }
        Some(())
    }
}

fn refuse(data: &mut Dataset, session: &mut Session, output: &mut Output, reason: &str) {
    (session.transaction, session.asking) = (None, false);
    if let Some(options) = data.tracking.options_mut(session.id) {
        options.caching = None;
    }
    session.frontend.link_mut().refuse(output, reason);
}

fn answer_internal(
    subscriptions: &Subscriptions,
    position: Option<StreamPosition>,
    args: Args<'_>,
    reply: &mut Reply<'_>,
) {
    match (args.at(0), args.get(1)) {
        (SYNC, _) if let Some(StreamPosition { history, offset }) = position => {
            reply.array(2);
            reply.integer(history);
            reply.integer(offset);
        }
        (RECEIVERS, Some(channel)) => reply.integer(subscriptions.count_receivers(channel) as i64),
        (PATTERNS, _) => {
            let patterns = subscriptions.active_names(SubscriptionKind::Pattern, b"*");
            reply.array(patterns.len());
            patterns.into_iter().for_each(|pattern| reply.bulk(pattern));
        }
        _ => reply.ok(),
    }
}
