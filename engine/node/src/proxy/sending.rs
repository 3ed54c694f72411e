//! Hands the parts of a client's requests to links, and again after a refusal.

use bytes::{BufMut, Bytes, BytesMut};
use squall_clock::{Mono, Nanos};
use squall_commands::proxy::forwarded::{AS, CLIENT, DO, OWNS, RESUME, SCRIPT, SLOT, UNBLOCK, WAITED};
use squall_commands::{ClientId, Engine, Session};
use squall_resp::{Protocol, encode_command};

use super::links::{Awaited, ShardLink, Ticket};
use super::queue::{AtReplica, GatherRound, Kind, Lane, Part, ProxyClient, Repeat, State, Target};
use super::routes::{Primary, ServerId, THIS_SERVER};
use super::{Proxy, waits};
use crate::effect::{Effects, LinkId};

/// The waits between attempts double up to this.
const BACKOFF_MAX: Nanos = Nanos::from_millis(64);
/// Failed attempts that are further apart belong to different outages.
const OUTAGE_GAP: Nanos = Nanos::from_secs(1);
/// A server that has been silent for this long gets no request that others could answer without it.
pub(super) const OPTIONAL_WAIT: Nanos = Nanos::from_millis(250);
/// The most scripts that a link remembers having sent. Beyond that it forgets them, and sends them again.
const SCRIPTS_MAX: usize = 256;

const NO_FILE: &[u8] =
    b"-ERR max number of clients reached: this request needs a link of its own, and the limit on open files leaves none\r\n";
const TIMED_OUT: &[u8] = b"-MASTERDOWN No primary has taken the request within proxy-timeout\r\n";

/// Appends a command or a directive to `out`.
pub(super) fn put(out: &mut BytesMut, words: &[&[u8]]) {
    encode_command(out, words.iter().copied());
}

/// Appends a directive whose only argument is a number.
pub(super) fn put_number(out: &mut BytesMut, name: &[u8], number: i64) {
    put(out, &[name, itoa::Buffer::new().format(number).as_bytes()]);
}

/// Appends the directives after which a link takes a request of this client. `is_refusing` and `current` are the link's state.
#[inline]
pub(super) fn put_context(
    out: &mut BytesMut,
    is_refusing: &mut bool,
    current: &mut Option<(ClientId, u32)>,
    client: &ProxyClient,
) {
    // Resuming is safe here: a refusing link has room only after all its refusals have arrived.
    if std::mem::take(is_refusing) {
        put(out, &[RESUME]);
    }
    let context = Some((client.id, client.context_version));
    if std::mem::replace(current, context) != context {
        out.put_slice(&client.context);
    }
}

impl ProxyClient {
    /// Encodes the client's context, unless it is up to date.
    #[inline]
    pub fn describe(&mut self, engine: &Engine, session: &Session) {
        if !self.context.is_empty() {
            return;
        }
        let mut context = BytesMut::new();
        let db = session.db.to_string();
        let protocol = if session.protocol == Protocol::Resp3 { b"3" } else { b"2" };
        let no_touch = if session.no_touch { b"1" } else { b"0" };
        let address = session.peer_address.as_bytes();
        // A server that does not have a shared user yet refuses the request, instead of failing it for good.
        let is_shared = if engine.shared.has_user(&session.user) { b"1" } else { b"0" };
        put(
            &mut context,
            &[AS, db.as_bytes(), protocol, no_touch, &session.user, address, &session.name, is_shared],
        );
        let options = engine.data.tracking.options(session.id);
        if let Some(options) = options.filter(|options| options.prefixes.is_none()) {
            // The link uses OPTIN whatever the client's mode is, because this server decides for each request
            // whether it is tracked.
            let words: [&[u8]; 6] = [DO, b"CLIENT", b"TRACKING", b"ON", b"OPTIN", b"NOLOOP"];
            put(&mut context, &words[..5 + usize::from(options.no_loop)]);
        }
        self.context = context.freeze();
        self.is_tracking = options.is_some();
        self.context_version += 1;
    }

    /// Remembers for WAIT that the client has written to a server. The version of the earliest write is kept,
    /// because a later write must not hide that a failover may have lost that one.
    #[inline]
    pub fn note_write(&mut self, server: ServerId, routes_version: u64) {
        self.has_reported_loss = false;
        self.has_new_writes = true;
        if !self.written.iter().any(|(written, _)| *written == server) {
            self.written.push((server, routes_version));
        }
    }

    /// Counts a failed attempt. Returns whether the client has failed to reach a primary for `proxy-timeout`,
    /// and has to give up.
    pub fn note_failure(&mut self, engine: &Engine) -> bool {
        self.note_failure_since(engine, engine.data.now.mono)
    }

    /// Like `note_failure`, for an attempt that was made at `began`.
    pub fn note_failure_since(&mut self, engine: &Engine, began: Mono) -> bool {
        let now = engine.data.now.mono;
        let outage = self.failing.filter(|(_, last)| began < *last + OUTAGE_GAP);
        let since = outage.map_or(began, |(since, _)| since);
        self.failing = Some((since, now));
        self.failures = outage.map_or(0, |_| self.failures) + 1;
        now.since(since) >= Nanos::from_millis(engine.config.proxy_timeout_ms)
    }
}

impl Proxy {
    /// Sends the unsent parts of the entries from index `from` on, in order. Those that cannot be sent are
    /// tried again later.
    #[inline]
    pub(super) fn send_entries(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        client: &mut ProxyClient,
        from: usize,
    ) {
        client.routes_version = self.routes.version;
        'entries: for index in from..client.queue.entries.len() {
            let entries = &client.queue.entries;
            if index > from && !self.may_follow(client, &entries[index - 1].kind, &entries[index].kind) {
                break;
            }
            if client.queue.entries[index].kind.awaits_round() {
                client.queue.change(index, |kind| self.begin_round(kind));
            }
            for part in 0..client.queue.entries[index].kind.parts().len() {
                let is_asked = match client.queue.entries[index].kind.parts()[part].state {
                    State::Unsent => false,
                    State::Asked(_) => true,
                    _ => continue,
                };
                self.send_part(engine, effects, client, index, part);
                if is_asked {
                    // The redirected part goes to the importing node, and later parts for its slot go to the
                    // owner. They wait for its reply, or they could overtake it.
                    break 'entries;
                }
            }
        }
        // With nothing in flight, no reply will come to move the queue on, so a timer has to.
        if client.queue.in_flight == 0 && !client.queue.entries.is_empty() {
            if client.queue.unsent > 0 && client.note_failure(engine) {
                time_out(engine, client);
            }
            self.schedule_retry(engine, client);
        }
    }

    /// Makes one part for each primary. A round that has to cover all slots does not begin while a slot has
    /// no owner.
    fn begin_round(&self, kind: &mut Kind) {
        let Kind::Gather(gather) = kind else { return };
        let Some(GatherRound { template, covers_slots, version, executed }) = &mut gather.round else {
            return;
        };
        if self.routes.primaries.is_empty() || *covers_slots && !self.routes.has_all_slots() {
            return;
        }
        *version = Some(self.routes.version);
        let part = |(server, primary): (&ServerId, &Primary)| {
            let mut request = BytesMut::new();
            if *covers_slots {
                put_number(&mut request, OWNS, primary.slots);
            }
            request.put_slice(&template.request);
            let target = Target::Server(*server);
            match executed.iter().position(|part| part.target == target && part.request == request) {
                Some(position) => executed.swap_remove(position),
                None => Part::of(target, template.lane, template.repeat, request.freeze()),
            }
        };
        gather.parts = self.routes.primaries.iter().map(part).collect();
    }

    #[inline]
    pub(super) fn server_of(&self, target: Target) -> Option<ServerId> {
        match target {
            Target::Slot(slot) => self.routes.owner(slot),
            Target::NearestPrimary => self.routes.nearest_primary(),
            Target::Server(server) | Target::Replica(AtReplica { server, .. }) => Some(server),
        }
    }

    /// Writes part `number` of the entry at `index` to a link. If no link can take it, the part stays unsent
    /// or is missing.
    #[inline]
    fn send_part(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        client: &mut ProxyClient,
        index: usize,
        number: usize,
    ) {
        let now = engine.data.now.mono;
        let entry = client.queue.first + index as u64;
        let kind = &mut client.queue.entries[index].kind;
        let is_optional = matches!(kind, Kind::Gather(gather) if gather.deadline.is_some_and(|at| at <= now + OPTIONAL_WAIT));
        let part = &mut kind.parts_mut()[number];
        part.is_back_from_replica = false;
        let ticket = Ticket { client: client.id, entry, part: number };
        let waited = part.began.map(|began| now.since(began));
        if part.lane == Lane::Blocking {
            part.began.get_or_insert(now);
        }
        let asked = if let State::Asked(to) = part.state { Some(to) } else { None };
        let target = part.target;
        let lane = part.lane;
        let server = asked.or(self.server_of(target));
        if server.is_some_and(|server| self.lacks_file(engine, effects, client, server, lane)) {
            return client.queue.set_state(entry, number, State::Answered(Bytes::from_static(NO_FILE)));
        }
        let id = server.and_then(|server| match target {
            Target::Replica(_) => self.links.for_replica_reads(engine, effects, &self.routes, server),
            _ => self.link_to(engine, effects, client, server, lane),
        });
        let link = id.and_then(|id| self.links.get_mut(id));
        // A server that is already silent would only make each optional part wait for its deadline.
        let link = link.filter(|link| !is_optional || link.silence(now) < OPTIONAL_WAIT);
        let is_reachable = link.is_some();
        let (Some(link), Some(server)) = (link.filter(|link| link.has_room(effects)), server) else {
            if client.leave_to_primary(ticket) {
                return;
            }
            // A full link will have room again, and a slot may get another owner. But a part for one
            // unreachable server has nowhere else to go.
            let is_final = matches!(target, Target::Server(_)) && !is_reachable;
            return client.queue.set_state(
                entry,
                number,
                if is_final { State::Missing } else { State::Unsent },
            );
        };
        let part = &client.queue.entries[index].kind.parts()[number];
        if link.scripts.len() > SCRIPTS_MAX {
            link.scripts.clear();
        }
        let is_held = link.peer.holds_requests();
        link.peer.write(effects, |out| {
            put_context(out, &mut link.is_refusing, &mut link.context, client);
            let unsent = part.scripts.iter().filter(|digest| link.scripts.insert(**digest));
            for text in unsent.filter_map(|digest| engine.scripts.text_of(*digest)) {
                put(out, &[SCRIPT, text]);
            }
            let start = out.len();
            if asked.is_some() {
                put(out, &[DO, b"ASKING"]);
            }
            if let Target::Replica(AtReplica { slot, position, .. }) = target {
                let mut buffers = [itoa::Buffer::new(); 3];
                let [number, history, offset] = &mut buffers;
                let number = number.format(slot.number()).as_bytes();
                let history = history.format(position.history).as_bytes();
                put(out, &[SLOT, number, history, offset.format(position.offset).as_bytes()]);
            }
            // A blocking request that is sent again must not get its whole timeout anew.
            if let Some(waited) = waited {
                put_number(out, WAITED, waited.0 as i64);
            }
            out.put_slice(&part.request);
            if is_held {
                link.held_parts.push((client.id, start..out.len()));
            }
        });
        link.expect(Awaited::Part { ticket, may_block: lane == Lane::Blocking }, now);
        link.note_tracking(client, self.routes.version);
        client.uses_loopback |= server == THIS_SERVER;
        let repeat = part.repeat;
        if repeat == Repeat::IfRefused {
            client.note_write(server, self.routes.version);
        }
        client.note_sending(server, target, repeat);
        client.queue.set_state(entry, number, State::InFlight);
    }

    /// Whether a part needs a new link of its own, for which there is no file. Waiting would not help, since the clients
    /// that hold the links may be blocked for ever.
    #[inline]
    pub(super) fn lacks_file(
        &self,
        engine: &Engine,
        effects: &Effects,
        client: &ProxyClient,
        server: ServerId,
        lane: Lane,
    ) -> bool {
        client.needs_own_link(lane)
            && server != THIS_SERVER
            && !client.own_links.contains_key(&server)
            && !self.links.has_idle(server)
            && !crate::admission::has_spare_file(engine, effects)
    }

    /// The link that a part takes to a server, or `None` if that server cannot be reached now.
    #[inline]
    pub(super) fn link_to(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        client: &mut ProxyClient,
        server: ServerId,
        lane: Lane,
    ) -> Option<LinkId> {
        if !client.needs_own_link(lane) {
            return self.links.shared(engine, effects, &self.routes, server);
        }
        if let Some(id) = client.own_links.get(&server) {
            return Some(*id);
        }
        let id = self.links.borrow(engine, effects, &self.routes, server, Some(client.id))?;
        client.own_links.insert(server, id);
        if engine.config.shard.is_some()
            && let Some(link) = self.links.get_mut(id)
            && (server == THIS_SERVER || crate::shards::index_at(engine, &link.peer.to).is_some())
        {
            link.peer.write(effects, |out| put_number(out, CLIENT, client.id.0 as i64));
        }
        Some(id)
    }

    /// Sets the client's timer: after an exponential backoff if it has parts to send, and at once if it only
    /// has replies to collect.
    pub(super) fn schedule_retry(&mut self, engine: &Engine, client: &mut ProxyClient) {
        let backoff = if client.queue.unsent > 0 { self.backoff(engine, client) } else { Nanos::ZERO };
        self.set_timer(client, engine.data.now.mono + backoff);
    }

    /// How long a client that has failed waits before its next attempt. Lasting failures are noted for the server's health.
    pub(super) fn backoff(&mut self, engine: &Engine, client: &ProxyClient) -> Nanos {
        if client.failing.is_some_and(|(since, last)| last.since(since) >= waits::RETRIES_FOR) {
            self.waits.note(engine.data.now.mono);
        }
        Nanos::from_millis((1 << client.failures.min(10)) / 4).min(BACKOFF_MAX)
    }

    pub(super) fn set_timer(&mut self, client: &mut ProxyClient, at: Mono) {
        self.clear_timer(client);
        client.retry_at = Some(at);
        self.retries.insert((at, client.id));
    }

    pub(super) fn clear_timer(&mut self, client: &mut ProxyClient) {
        if let Some(at) = client.retry_at.take() {
            self.retries.remove(&(at, client.id));
        }
    }

    /// Answers the client's requests that wait for a primary as if `proxy-timeout` had passed.
    pub fn give_up_unsent(&mut self, engine: &mut Engine, effects: &mut Effects, id: ClientId) {
        let Some(mut client) = self.take(id) else { return };
        // The count of timeouts tells an operator that a primary was missing for `proxy-timeout`.
        let timeouts = engine.stats.proxy.timed_out;
        if client.queue.in_flight == 0 {
            time_out(engine, &mut client);
            self.time_out_crossing(engine, effects, &mut client);
        }
        self.deliver(engine, effects, client);
        engine.stats.proxy.timed_out = timeouts;
    }

    /// Serves the clients whose timers have run out.
    pub fn retry_due(&mut self, engine: &mut Engine, effects: &mut Effects) {
        self.follow_routes(engine, effects);
        let due: Vec<_> =
            self.retries.extract_if(..=(engine.data.now.mono, ClientId(u64::MAX)), |_| true).collect();
        for (_, id) in due {
            let Some(mut client) = self.take(id) else { continue };
            client.retry_at = None;
            // Parts in flight may yet be refused. Waiting for them lets all be sent again in their order.
            if client.queue.in_flight == 0 && client.queue.unsent > 0 {
                self.send_entries(engine, effects, &mut client, 0);
            }
            // A round that has failed at once starts again after a backoff, which `deliver` sets.
            self.clear_timer(&mut client);
            self.drive(engine, effects, &mut client);
            self.deliver(engine, effects, client);
        }
    }

    /// Releases a client that is blocked on a link, for CLIENT UNBLOCK and as the first step of CLIENT KILL.
    /// Returns false if the client has no such request.
    pub fn unblock(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        id: ClientId,
        with_error: bool,
    ) -> bool {
        let Some(Some(client)) = self.clients.get(&id) else { return false };
        let Some(connection) = engine.clients.get(id) else {
            return false;
        };
        let is_blocked = |link: &LinkId| self.links.get(*link).is_some_and(ShardLink::may_block);
        let servers: Vec<_> =
            client.own_links.iter().filter(|(_, link)| is_blocked(link)).map(|(server, _)| *server).collect();
        let number = id.0.to_string();
        let address = connection.session.peer_address.clone();
        let request = [UNBLOCK, address.as_bytes(), if with_error { b"1" } else { b"0" }, number.as_bytes()];
        let request = &request[..3 + usize::from(engine.config.shard.is_some())];
        for server in &servers {
            // On the client's own link, the directive would wait behind the blocked request.
            let shared = self.links.shared(engine, effects, &self.routes, *server);
            if let Some(link) = shared.and_then(|id| self.links.get_mut(id)) {
                link.peer.write(effects, |out| put(out, request));
                // A directive has no reply, so a heartbeat behind it tells when it has been carried out.
                link.send_heartbeat(effects, Awaited::Release(engine.releases.begin()), engine.data.now.mono);
            }
        }
        !servers.is_empty()
    }
}

/// Counts a timeout, and returns the state of a part that is answered with that error.
pub(super) fn timed_out(engine: &mut Engine) -> State {
    engine.stats.proxy.timed_out += 1;
    engine.stats.count_error(&TIMED_OUT[1..]);
    State::Answered(Bytes::from_static(TIMED_OUT))
}

/// Answers everything that waits to be sent with an error.
fn time_out(engine: &mut Engine, client: &mut ProxyClient) {
    for index in 0..client.queue.entries.len() {
        client.queue.change(index, |kind| match (kind.awaits_round(), kind) {
            (true, Kind::Gather(gather)) => gather.give_up(timed_out(engine)),
            (_, kind) => {
                let unsent = kind.parts_mut().iter_mut().filter(|part| part.state.unsent() > 0);
                for part in unsent {
                    part.state = timed_out(engine);
                }
            }
        });
    }
}
