//! Hands the parts of a client's requests to links, and again after a refusal.

use bytes::{BufMut, Bytes, BytesMut};
use squall_clock::{Mono, Nanos};
use squall_commands::proxy::forwarded::{AS, CLIENT, DO, FROM, OWNS, RESUME, SCRIPT, UNBLOCK, WAITED};
use squall_commands::{ClientId, Engine, Session};
use squall_resp::{Protocol, encode_command};

use super::Proxy;
use super::links::{Awaited, ShardLink, Ticket};
use super::queue::{Kind, Lane, Part, ProxyClient, Repeat, Round, State, Target};
use super::routes::{Primary, ServerId, THIS_SERVER};
use crate::effect::{Effects, LinkId};

/// The waits between attempts double up to this.
const BACKOFF_MAX: Nanos = Nanos::from_millis(64);
/// Failed attempts that are further apart belong to different outages.
const OUTAGE_GAP: Nanos = Nanos::from_secs(1);
/// A server that has been silent for this long gets no request that others could answer without it.
pub(super) const OPTIONAL_WAIT: Nanos = Nanos::from_millis(250);
/// The scripts that a link remembers to have sent.
const SCRIPTS_MAX: usize = 256;

const TIMED_OUT: &[u8] = b"-MASTERDOWN No primary has taken the request within proxy-timeout\r\n";

pub(super) fn put(out: &mut BytesMut, words: &[&[u8]]) {
    encode_command(out, words.iter().copied());
}

/// A directive with a number.
pub(super) fn put_number(out: &mut BytesMut, name: &[u8], number: i64) {
    put(out, &[name, itoa::Buffer::new().format(number).as_bytes()]);
}

impl ProxyClient {
    /// Notes what a server has to know about the session, unless that is up to date.
    #[inline]
    pub fn describe(&mut self, engine: &Engine, session: &Session) {
        if !self.context.is_empty() {
            return;
        }
        let (mut context, db) = (BytesMut::new(), session.db.to_string());
        let protocol = if session.protocol == Protocol::Resp3 { b"3" } else { b"2" };
        let no_touch = if session.no_touch { b"1" } else { b"0" };
        let address = session.peer_address.as_bytes();
        let is_shared = if engine.shared.has_user(&session.user) { b"1" } else { b"0" };
        put(
            &mut context,
            &[AS, db.as_bytes(), protocol, no_touch, &session.user, address, &session.name, is_shared],
        );
        let options = engine.data.tracking.options(session.id);
        if let Some(options) = options.filter(|options| options.prefixes.is_none()) {
            // This server decides for each request whether it is tracked.
            let words: [&[u8]; 6] = [DO, b"CLIENT", b"TRACKING", b"ON", b"OPTIN", b"NOLOOP"];
            put(&mut context, &words[..5 + usize::from(options.no_loop)]);
        }
        (self.context, self.is_tracking) = (context.freeze(), options.is_some());
        self.context_version += 1;
        self.short_context = (engine.config.has_fixed_slots() && !self.is_tracking).then(|| {
            let mut out = BytesMut::new();
            put(&mut out, &[db.as_bytes(), protocol, no_touch, &session.user, &session.name, is_shared]);
            let settings = out.split().freeze();
            put(&mut out, &[FROM, address]);
            (settings, out.freeze())
        });
    }

    /// WAIT has to know of the first write since a server's role has last changed: that one may be lost.
    #[inline]
    pub fn note_write(&mut self, server: ServerId, routes_version: u64) {
        if !self.written.iter().any(|(written, _)| *written == server) {
            self.written.push((server, routes_version));
        }
    }

    /// Whether the client has failed to reach a primary for longer than `proxy-timeout`. Counts another attempt.
    pub fn note_failure(&mut self, engine: &Engine) -> bool {
        self.note_failure_since(engine, engine.data.now.mono)
    }

    /// The same for an attempt that has begun earlier.
    pub fn note_failure_since(&mut self, engine: &Engine, began: Mono) -> bool {
        let now = engine.data.now.mono;
        let outage = self.failing.filter(|(_, last)| began < *last + OUTAGE_GAP);
        let since = outage.map_or(began, |(since, _)| since);
        (self.failing, self.failures) = (Some((since, now)), outage.map_or(0, |_| self.failures) + 1);
        now.since(since) >= Nanos::from_millis(engine.config.proxy_timeout_ms)
            && !engine.config.has_fixed_slots()
    }
}

impl Proxy {
    /// Sends the unsent parts of the entries from `from` on, in order. Those that cannot be sent are tried again later.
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
                    // It takes another way than the later requests for its slot, which must not overtake it.
                    break 'entries;
                }
            }
        }
        if client.queue.in_flight == 0 && !client.queue.entries.is_empty() {
            if client.queue.unsent > 0 && client.note_failure(engine) {
                time_out(engine, client);
            }
            self.schedule_retry(engine, client);
        }
    }

    /// Makes one part for each primary, if every slot has one.
    fn begin_round(&self, kind: &mut Kind) {
        let Kind::Gather(gather) = kind else { return };
        let Some(Round { template, covers_slots, version }) = &mut gather.round else { return };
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
            Part::of(Target::Server(*server), template.lane, template.repeat, request.freeze())
        };
        gather.parts = self.routes.primaries.iter().map(part).collect();
    }

    #[inline]
    pub(super) fn server_of(&self, target: Target) -> Option<ServerId> {
        match target {
            Target::Slot(slot) => self.routes.owner(slot),
            Target::NearestPrimary => self.routes.nearest_primary(),
            Target::Server(server) => Some(server),
        }
    }

    #[inline]
    fn send_part(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        client: &mut ProxyClient,
        index: usize,
        number: usize,
    ) {
        let (now, entry) = (engine.data.now.mono, client.queue.first + index as u64);
        let kind = &mut client.queue.entries[index].kind;
        let is_gather = matches!(kind, Kind::Gather(_));
        let is_optional = matches!(kind, Kind::Gather(gather) if gather.deadline.is_some_and(|at| at <= now + OPTIONAL_WAIT));
        let part = &mut kind.parts_mut()[number];
        let waited = part.began.map(|began| now.since(began));
        if part.lane == Lane::Blocking {
            part.began.get_or_insert(now);
        }
        let (asked, target, lane) =
            (if let State::Asked(to) = part.state { Some(to) } else { None }, part.target, part.lane);
        let server = asked.or(self.server_of(target));
        let id = server.and_then(|server| self.link_to(engine, effects, client, server, lane));
        let link = id.and_then(|id| self.links.get_mut(id));
        let link = link.filter(|link| !is_optional || link.silence(now) < OPTIONAL_WAIT);
        let is_reachable = link.is_some();
        let (Some(link), Some(server)) = (link.filter(|link| link.has_room(effects)), server) else {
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
        link.peer.write(effects, |out| {
            if std::mem::take(&mut link.is_refusing) {
                put(out, &[RESUME]);
            }
            let context = Some((client.id, client.context_version));
            if std::mem::replace(&mut link.context, context) != context {
                match &client.short_context {
                    Some((settings, from)) if link.settings.as_ref() == Some(settings) => out.put_slice(from),
                    short => {
                        out.put_slice(&client.context);
                        link.settings = short.as_ref().map(|(settings, _)| settings.clone());
                    }
                }
            }
            if is_gather {
                // A transaction may select another database.
                link.settings = None;
            }
            let unsent = part.scripts.iter().filter(|digest| link.scripts.insert(**digest));
            unsent
                .filter_map(|digest| engine.scripts.text_of(*digest))
                .for_each(|text| put(out, &[SCRIPT, text]));
            if asked.is_some() {
                put(out, &[DO, b"ASKING"]);
            }
            if let Some(waited) = waited {
                put_number(out, WAITED, waited.0 as i64);
            }
            out.put_slice(&part.request);
        });
        let ticket = Ticket { client: client.id, entry, part: number };
        link.expect(Awaited::Part { ticket, may_block: lane == Lane::Blocking }, now);
        if client.is_tracking && !std::mem::replace(&mut link.is_tracking, true) {
            link.tracks_since = self.routes.version;
        }
        client.uses_loopback |= server == THIS_SERVER;
        if part.repeat == Repeat::IfRefused {
            client.note_write(server, self.routes.version);
        }
        client.queue.set_state(entry, number, State::InFlight);
    }

    /// Invalidations have to follow the replies that they are about, so a tracking client has its own link for everything.
    #[inline]
    fn link_to(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        client: &mut ProxyClient,
        server: ServerId,
        lane: Lane,
    ) -> Option<LinkId> {
        if lane == Lane::Shared && !client.is_tracking {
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

    pub(super) fn schedule_retry(&mut self, engine: &Engine, client: &mut ProxyClient) {
        let backoff = Nanos::from_millis((1 << client.failures.min(10)) / 4).min(BACKOFF_MAX);
        let at = engine.data.now.mono + if client.queue.unsent > 0 { backoff } else { Nanos::ZERO };
        if let Some(earlier) = client.retry_at.replace(at) {
            self.retries.remove(&(earlier, client.id));
        }
        self.retries.insert((at, client.id));
    }

    pub fn retry_due(&mut self, engine: &mut Engine, effects: &mut Effects) {
        self.follow_routes(engine, effects);
        let due: Vec<_> =
            self.retries.extract_if(..=(engine.data.now.mono, ClientId(u64::MAX)), |_| true).collect();
        for (_, id) in due {
            let Some(mut client) = self.take(id) else { continue };
            client.retry_at = None;
            if client.queue.in_flight == 0 && client.queue.unsent > 0 {
                self.send_entries(engine, effects, &mut client, 0);
            }
            // A round that has failed at once starts again after a backoff, which `deliver` sets.
            if let Some(at) = client.retry_at.take() {
                self.retries.remove(&(at, id));
            }
            self.deliver(engine, effects, client);
        }
    }

    /// CLIENT UNBLOCK, and the first step of CLIENT KILL. False if the client has no blocking request at another server.
    pub fn unblock(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        id: ClientId,
        with_error: bool,
    ) -> bool {
        let (Some(Some(client)), Some(connection)) = (self.clients.get(&id), engine.clients.get(id)) else {
            return false;
        };
        let is_blocked = |link: &LinkId| self.links.get(*link).is_some_and(ShardLink::may_block);
        let servers: Vec<_> =
            client.own_links.iter().filter(|(_, link)| is_blocked(link)).map(|(server, _)| *server).collect();
        let (number, address) = (id.0.to_string(), connection.session.peer_address.clone());
        let request = [UNBLOCK, address.as_bytes(), if with_error { b"1" } else { b"0" }, number.as_bytes()];
        let request = &request[..3 + usize::from(engine.config.shard.is_some())];
        for server in &servers {
            let shared = self.links.shared(engine, effects, &self.routes, *server);
            if let Some(link) = shared.and_then(|id| self.links.get_mut(id)) {
                link.peer.write(effects, |out| put(out, request));
                // The order has no reply of its own.
                link.send_heartbeat(effects, Awaited::Release(engine.releases.begin()), engine.data.now.mono);
            }
        }
        !servers.is_empty()
    }
}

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
                unsent.for_each(|part| part.state = timed_out(engine));
            }
        });
    }
}
