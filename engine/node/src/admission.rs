//! Connections that are refused when they open: over `maxclients` or the limit on open files, or from another machine in protected mode.

use std::collections::VecDeque;

use squall_base::is_local;
use squall_clock::Nanos;
use squall_commands::{ClientId, Engine, TOO_MANY_CLIENTS};

use crate::effect::{Effect, Effects};

/// Room for two links from each of six other members, and for a few that are being replaced.
const RESERVED_CONNECTIONS: usize = 16;
/// So many fit into the files that are set aside for the bus.
const BUS_STRANGERS_MIN: usize = 32;
/// So many of the files that the server has set aside for itself may go to connections that it refuses.
const REFUSED_FILES_MAX: u64 = 8;
const PROTECTED: &str = "DENIED Squall is running in protected mode: no password is set, so connections are \
accepted from this machine only. To accept others, set a password with 'requirepass', or turn protected mode \
off with 'CONFIG SET protected-mode no' from this machine, 'protected-mode no' in the configuration file, or \
'--protected-mode no' on the command line.";

/// Why a connection from `peer` is turned away, if it is.
pub(crate) fn refusal(engine: &Engine, effects: &Effects, peer: &str) -> Option<&'static str> {
    if is_full(engine) || !has_spare_file(engine, effects) {
        return Some(TOO_MANY_CLIENTS);
    }
    is_shut_out(engine, peer).then_some(PROTECTED)
}

/// Whether `maxclients` leaves no room for another client.
///
/// A client whose input has ended stays for its last requests, but does not count. Otherwise clients that time out at
/// one silent shard would lock out those of all others.
pub(crate) fn is_full(engine: &Engine) -> bool {
    let config = &engine.config;
    // A client goes to the first shard that has fewest, which is full only if all are.
    let clients_max = match config.shard {
        Some(shard) => config.maxclients.saturating_sub(shard.index.into()).div_ceil(shard.count.into()),
        None => config.maxclients,
    };
    let connections = engine.clients.counted_len(&engine.config, &engine.process_info);
    let Some(surplus) = connections.checked_sub(clients_max as usize) else { return false };
    engine.clients.iter().filter(|client| client.has_input_ended).nth(surplus).is_none()
}

/// Whether a further client, or a link for the requests of one, leaves the server the files that it needs for itself.
///
/// Only links can use the files up, because `maxclients` fits into them. A client whose input has ended counts here as
/// little as there: [`make_room`] closes it when its file is needed.
pub(crate) fn has_spare_file(engine: &Engine, effects: &Effects) -> bool {
    let (files, links) = (engine.process_info.clients_max, effects.links.sockets_for_clients());
    if files == 0 || links == 0 {
        return true;
    }
    let sockets = engine.clients.sockets_len() + links;
    let Some(surplus) = sockets.checked_sub((files / shards_len(engine)) as usize) else { return true };
    engine.clients.iter().filter(|client| client.has_input_ended).nth(surplus).is_some()
}

/// How many connections to the bus may be open on which no node has spoken. `None` if the limit on files is not known.
pub(crate) fn bus_strangers_max(engine: &Engine) -> Option<usize> {
    let files = engine.process_info.clients_max;
    let spare_files = files.saturating_sub(engine.config.maxclients.into()) / shards_len(engine);
    // Each takes two files, and so all of them a quarter of the spare ones.
    (files != 0).then_some(((spare_files / 8) as usize).max(BUS_STRANGERS_MIN))
}

/// The shards of a server share its files.
fn shards_len(engine: &Engine) -> u64 {
    engine.config.shard.map_or(1, |shard| u64::from(shard.count))
}

/// Whether protected mode forbids a connection from `peer`.
pub(crate) fn is_shut_out(engine: &Engine, peer: &str) -> bool {
    engine.config.protected_mode && engine.acl.default_user_needs_no_auth() && !is_local(peer)
}

/// Sends a client the error, and then closes its connection.
pub(crate) fn turn_away(engine: &mut Engine, effects: &mut Effects, id: ClientId, error: &str) {
    let Some(client) = engine.clients.get_mut(id) else { return };
    client.session.reply_error(&mut client.output, error.as_bytes());
    client.session.close_after_reply = true;
    engine.stats.connections_rejected += 1;
    effects.push(Effect::WakeClient(id));
}

/// Disconnects the oldest client whose input has ended, if a new connection needs its file. Beside the places of
/// `maxclients`, such clients may use a quarter of the spare files, so that links and the server's own files still find
/// some.
pub(crate) fn make_room(engine: &mut Engine, effects: &mut Effects) {
    let files = engine.process_info.clients_max;
    // The limit on files is zero if it is not known.
    if files == 0 {
        return;
    }
    let maxclients = u64::from(engine.config.maxclients);
    let connections_max = maxclients + files.saturating_sub(maxclients) / 4;
    let connections = engine.clients.counted_len(&engine.config, &engine.process_info) as u64;
    let sockets = (engine.clients.sockets_len() + effects.links.sockets_for_clients()) as u64;
    if connections * shards_len(engine) < connections_max && sockets * shards_len(engine) < files {
        return;
    }
    // The driver may not have closed those yet that have made room for earlier connections.
    let lingering =
        engine.clients.iter().filter(|client| client.has_input_ended && !client.session.close_after_reply);
    if let Some(oldest) = lingering.map(|client| client.session.id).min() {
        effects.close_client(engine, oldest);
    }
}

/// The refused connections that may still be open, oldest first. With TLS, the error leaves only after the handshake.
#[derive(Default)]
pub(crate) struct Refused(VecDeque<ClientId>);

impl Refused {
    pub fn add(&mut self, id: ClientId) {
        self.0.push_back(id);
    }

    /// Closes the oldest without its error, if a new connection would take a file that the server needs.
    pub fn make_room(&mut self, engine: &mut Engine, effects: &mut Effects) {
        while self.0.pop_front_if(|id| !engine.clients.contains(*id)).is_some() {}
        let files = engine.process_info.clients_max;
        let sockets = (engine.clients.sockets_len() + effects.links.sockets_for_clients()) as u64;
        if files != 0
            && sockets >= files / shards_len(engine) + REFUSED_FILES_MAX
            && let Some(oldest) = self.0.pop_front()
        {
            effects.close_client(engine, oldest);
        }
    }
}

/// The connections that a member of a group has accepted beyond `maxclients`, oldest first. Without them:
///
/// 1. The primary fails, and its clients fill the other members.
/// 2. Those need new connections to each other, for votes and for the stream, and refuse them.
///
/// Only its requests tell a member from a client, so each such connection is on probation at first.
#[derive(Default)]
pub(crate) struct MemberReserve(Vec<ClientId>);

impl MemberReserve {
    /// Gives a place to a new connection that would be refused, if it can be a member's. Returns whether it has one.
    pub fn take_in(&mut self, engine: &mut Engine, effects: &mut Effects, id: ClientId) -> bool {
        let may_be_member = engine.clients.get(id).is_some_and(|client| {
            engine.may_be_member(&client.session) && !is_shut_out(engine, &client.session.peer_address)
        });
        if !may_be_member {
            return false;
        }
        self.forget_closed(engine);
        if self.0.len() >= RESERVED_CONNECTIONS {
            // Idle clients must not keep members out. A member speaks at once, so the silent ones go first.
            let sessions =
                self.0.iter().filter_map(|id| engine.clients.get(*id)).map(|client| &client.session);
            let unproven = sessions.filter(|session| session.is_on_probation());
            let Some(leaving) =
                unproven.min_by_key(|session| session.input_bytes > 0).map(|session| session.id)
            else {
                return false;
            };
            turn_away(engine, effects, leaving, TOO_MANY_CLIENTS);
        }
        engine.clients.get_mut(id).expect("looked at above").session.is_over_limit = true;
        self.0.push(id);
        true
    }

    /// Refuses the connections on probation that have been silent for longer than a member waits for an answer.
    pub fn close_silent(&mut self, engine: &mut Engine, effects: &mut Effects) {
        self.forget_closed(engine);
        let timeout = Nanos::from_millis(engine.config.group_timeout_ms);
        for &id in &self.0 {
            let is_silent = engine.clients.get(id).is_some_and(|client| {
                client.session.is_on_probation()
                    && engine.data.now.mono.since(client.session.last_interaction) > timeout
            });
            if is_silent {
                turn_away(engine, effects, id, TOO_MANY_CLIENTS);
            }
        }
    }

    fn forget_closed(&mut self, engine: &Engine) {
        self.0.retain(|id| engine.clients.get(*id).is_some_and(|client| !client.session.close_after_reply));
    }
}
