//! The state machine: its calls, and the order of work in a turn.

use bytes::{Buf, Bytes, BytesMut};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_base::{Address, LogLevel, host_of};
use squall_clock::{Mono, Nanos, Now, soonest};
use squall_resp::{Value, decode};

use crate::config::{SentinelConfig, rewritten};
use crate::core::{Core, LinkOwner};
use crate::effect::{ConnectionId, Effect, ScriptEnd, ScriptId};
use crate::epoch;
use crate::hello::{self, CHANNEL, Hello};
use crate::link::{Credentials, Request};
use crate::options::Options;
use crate::peer::Peers;
use crate::reconnection::connect_links;
use crate::replica_set::{ReplicaSet, ReplicaSets};
use crate::server::{Role, Server};
use crate::users::Users;

/// How often the replica sets are looked at. The random part keeps sentinels from acting at the same moment.
const TICK: Nanos = Nanos::from_millis(80);
const TICK_RANDOM_MS: u64 = 40;

/// How long a shutdown waits for the primaries to take their leases back.
const SHUTDOWN_WAIT_MAX: Nanos = Nanos::from_secs(1);

/// A sentinel. The crate's documentation says how it is called.
pub struct Sentinel {
    pub(crate) core: Core,
    pub(crate) replica_sets: ReplicaSets,
    pub(crate) peers: Peers,
    /// The configuration file as it was written last.
    pub(crate) file: Bytes,
    /// The settings that other files hold.
    included: Vec<Vec<String>>,
    last_tick: Mono,
    /// The wall clock at the last tick.
    last_tick_unix_us: u64,
    next_tick: Mono,
    /// During a shutdown, when the process ends at the latest. Until then this sentinel decides nothing, and gives no vote.
    exit_by: Option<Mono>,
}

impl Sentinel {
    /// A sentinel with the memory that its file holds. An error if a `user` line is not valid.
    pub fn new(options: Options, mut config: SentinelConfig, now: Now) -> Result<Sentinel, String> {
        epoch::forget_impossible_epochs(&mut config);
        let users = Users::new(&options.password, &options.users, options.all_channels)?;
        let mut rng = ChaCha8Rng::from_seed(options.seed);
        let is_named = config.my_id.is_some();
        let my_id = config.my_id.unwrap_or_else(|| random_id(&mut rng));
        // A replica set may have seen later epochs than an old file says.
        let epochs = config
            .replica_sets
            .iter()
            .map(|replica_set| replica_set.config_epoch.max(replica_set.vote_epoch));
        let epoch = epochs.max().unwrap_or_default().max(config.epoch);
        let mut core = Core::new(options, users, config.globals, my_id, epoch, rng, now);
        let (mut replica_sets, mut peers) = (ReplicaSets::new(), Peers::default());
        core.log(LogLevel::Notice, format!("Sentinel ID is {}", core.my_id));
        for replica_set in config.replica_sets {
            for (id, address) in &replica_set.sentinels {
                peers.learn(&mut core, id, address);
            }
            let replica_set = ReplicaSet::new(replica_set, now);
            let more = format!(" quorum {}", replica_set.settings.quorum);
            replica_set.event_of_primary(&mut core, LogLevel::Warning, "+monitor", &more);
            replica_sets.insert(replica_set.name.clone(), replica_set);
        }
        if !is_named {
            core.changed();
        }
        let file = config.text.into();
        let mut sentinel = Sentinel {
            core,
            replica_sets,
            peers,
            file,
            included: config.included,
            last_tick: now.mono,
            last_tick_unix_us: now.unix_us,
            next_tick: now.mono,
            exit_by: None,
        };
        sentinel.end_turn();
        Ok(sentinel)
    }

    /// A client has connected.
    pub fn accepted(&mut self, peer: &str, local: &str, now: Now) -> ConnectionId {
        self.core.now = now;
        let connection = self.core.next_connection();
        self.client_opened(connection, peer, local);
        self.end_turn();
        connection
    }

    /// A connection that this sentinel has asked for is established.
    pub fn connected(&mut self, connection: ConnectionId, peer: &str, local: &str, now: Now) {
        self.core.now = now;
        let (peer, local) = (host_of(peer), host_of(local));
        match self.core.links.get(&connection).cloned() {
            Some(LinkOwner::Server { replica_set, address, is_feed }) => {
                let Some(replica_set) = self.replica_sets.get_mut(&replica_set) else { return };
                if replica_set.forget_alias(&mut self.core, &address, peer) {
                    return;
                }
                let Some(server) = replica_set.servers.get_mut(&address) else { return };
                let credentials = &replica_set.settings.credentials;
                server.resolved = (address.host != peer && !peer.is_empty()).then(|| peer.to_owned());
                if is_feed {
                    server.feed.opened(&mut self.core, local, credentials, "pubsub");
                    let subscribe = replica_set.settings.command("SUBSCRIBE");
                    server.feed.send(&mut self.core, &[subscribe, CHANNEL], Request::Other);
                } else {
                    server.commands.opened(&mut self.core, local, credentials, "cmd");
                    server.info_asked_at = None;
                    server.health.pinged_at = None;
                    // A failover may be only a tick away from replacing this server.
                    if server.is_down() && !replica_set.settings.is_redis_compatible {
                        server.ping(&mut self.core, &replica_set.settings);
                    }
                }
            }
            Some(LinkOwner::Peer(id)) => {
                let Some(peer) = self.peers.get_mut(&id) else { return };
                let credentials = self.core.peer_credentials();
                peer.link.opened(&mut self.core, local, &credentials, "cmd");
                peer.health.pinged_at = None;
            }
            None => return,
        }
        self.end_turn();
    }

    /// Bytes have arrived. What is left of `input` is the beginning of a message.
    pub fn data(&mut self, connection: ConnectionId, input: &mut BytesMut, now: Now) {
        self.core.now = now;
        match self.core.links.get(&connection).cloned() {
            None if self.exit_by.is_some() => input.clear(),
            None => self.requests_arrived(connection, input),
            Some(owner) => loop {
                match decode(input) {
                    Ok(Some((value, len))) => {
                        input.advance(len);
                        self.reply_arrived(&owner, value);
                        if !self.core.links.contains_key(&connection) {
                            input.clear();
                            break;
                        }
                    }
                    Ok(None) => break,
                    Err(error) => {
                        input.clear();
                        self.core.log(LogLevel::Warning, format!("{owner:?} speaks no RESP: {error}"));
                        self.close_link(&owner);
                        break;
                    }
                }
            },
        }
        self.end_turn();
    }

    /// A connection has ended, or could not be established.
    pub fn closed(&mut self, connection: ConnectionId, now: Now) {
        self.core.now = now;
        self.core.forget_output(connection);
        match self.core.links.remove(&connection) {
            Some(LinkOwner::Server { replica_set, address, is_feed }) => {
                let replica_set = self.replica_sets.get_mut(&replica_set);
                if let Some(server) =
                    replica_set.and_then(|replica_set| replica_set.servers.get_mut(&address))
                {
                    if is_feed { server.feed.closed() } else { server.commands.closed() }
                }
            }
            Some(LinkOwner::Peer(id)) => {
                if let Some(peer) = self.peers.get_mut(&id) {
                    peer.link.closed();
                }
            }
            None => {
                self.core.clients.sessions.remove(&connection);
            }
        }
        self.end_turn();
    }

    /// The configuration file was written, or could not be.
    pub fn config_written(&mut self, outcome: Result<(), String>, now: Now) {
        self.core.now = now;
        self.core.write_ended(outcome);
        self.end_turn();
    }

    /// `aclfile` was read, or could not be: at the start, or for the ACL LOAD of a client. Returns why the users stay as
    /// they were, if they do. Afterwards, `data` has to be called with what is left of that client's input.
    pub fn users_read(
        &mut self,
        client: Option<ConnectionId>,
        lines: Result<Vec<Vec<Vec<u8>>>, String>,
        now: Now,
    ) -> Result<(), String> {
        self.core.now = now;
        self.replace_users(client, lines)
    }

    pub fn script_ended(&mut self, script: ScriptId, end: ScriptEnd, now: Now) {
        self.core.now = now;
        self.core.script_ended(script, end);
        self.end_turn();
    }

    /// The deadline of `poll_timeout` has come.
    pub fn timeout(&mut self, now: Now) {
        self.core.now = now;
        if now.mono >= self.next_tick {
            if self.exit_by.is_none() {
                self.tick();
            }
            self.next_tick = now.mono + TICK + self.core.random_ms(TICK_RANDOM_MS);
        }
        self.end_turn();
    }

    /// The process is asked to end, as by SIGTERM. `Effect::Exit` follows within about a second.
    pub fn terminate(&mut self, now: Now) {
        self.core.now = now;
        self.begin_shutdown();
        self.end_turn();
    }

    pub(crate) fn begin_shutdown(&mut self) {
        self.exit_by.get_or_insert(self.core.now.mono + SHUTDOWN_WAIT_MAX);
        for replica_set in self.replica_sets.values_mut() {
            if replica_set.vouches_for_primary(&self.core) {
                replica_set.give_lease_back(&mut self.core);
            }
        }
    }

    pub fn set_commit(&mut self, commit: Option<&'static str>) {
        self.core.options.commit = commit;
    }

    pub fn poll_timeout(&self) -> Option<Mono> {
        soonest([Some(self.next_tick), self.core.write_retry_at()])
    }

    pub fn poll_effect(&mut self) -> Option<Effect> {
        self.core.pop()
    }

    /// Whether the connection belongs to a client that has not logged in.
    pub fn is_stranger(&self, connection: ConnectionId) -> bool {
        self.core.clients.sessions.get(&connection).is_some_and(|session| session.user.is_none())
    }

    /// Whether the requests of this client wait for `users_read`.
    pub fn is_waiting(&self, connection: ConnectionId) -> bool {
        self.core.clients.sessions.get(&connection).is_some_and(|session| session.awaits_users)
    }

    /// The address that clients are told for a replica set.
    pub fn primary_of(&self, replica_set: &str) -> Option<(String, u16)> {
        let replica_set = self.replica_sets.get(replica_set)?;
        let address = replica_set.shown(&self.core, &replica_set.current_primary().address);
        Some((address.host, address.port))
    }

    fn tick(&mut self) {
        self.watch_the_clock();
        self.forget_unused_peers();
        connect_links(&mut self.core, &mut self.replica_sets, &mut self.peers);
        for replica_set in self.replica_sets.values_mut() {
            replica_set.name_connections(&mut self.core);
            replica_set.send_requests(&mut self.core);
            replica_set.say_hello(&mut self.core, &mut self.peers);
        }
        self.ping_peers();
        if self.core.tilt_since.is_none() {
            for replica_set in self.replica_sets.values_mut() {
                replica_set.detect_failures(&mut self.core, &self.peers);
                replica_set.forget_replaced_peer(&mut self.core, &self.peers);
                replica_set.agree_on_failure(&mut self.core);
                replica_set.call_failover_off_if_needless(&mut self.core, &mut self.peers);
                replica_set.start_failover_if_needed(&mut self.core);
                replica_set.ask_peers(&mut self.core, &mut self.peers);
                replica_set.advance_failover(&mut self.core);
                // The last step before a promotion asks again, and needs the answers by the next tick.
                replica_set.ask_peers(&mut self.core, &mut self.peers);
            }
        }
        self.core.advance_scripts();
        self.disconnect_idle_clients();
    }

    /// If this process did not run for a while, silence of others proves nothing: it only watches for some time.
    fn watch_the_clock(&mut self) {
        let now = self.core.now.mono;
        let gap = now.since(self.last_tick);
        self.last_tick = now;
        if self.minds_jump_of_wall_clock() || gap > self.tilt_trigger() {
            self.core.tilt_since = Some(now);
            self.core.event(LogLevel::Warning, "+tilt", "#tilt mode entered");
        } else if self
            .core
            .tilt_since
            .is_some_and(|since| now.since(since) >= Nanos::from_millis(self.core.timings.tilt_period_ms))
        {
            self.core.tilt_since = None;
            self.core.event(LogLevel::Warning, "-tilt", "#tilt mode exited");
        }
    }

    /// A pause that is short against `down-after-milliseconds` makes no server look down. If it caused TILT, sentinels
    /// on overloaded machines would never fail over.
    fn tilt_trigger(&self) -> Nanos {
        let harmless =
            self.replica_sets.values().map(|replica_set| match replica_set.settings.is_redis_compatible {
                true => Nanos::ZERO,
                false => Nanos(replica_set.down_after().0 / 3),
            });
        Nanos::from_millis(self.core.timings.tilt_trigger_ms).max(harmless.min().unwrap_or_default())
    }

    /// Whether the wall clock has jumped since the last tick, and a replica set wants what redis-sentinel does then.
    fn minds_jump_of_wall_clock(&mut self) -> bool {
        let now_us = self.core.now.unix_us;
        let passed_us = now_us.checked_sub(std::mem::replace(&mut self.last_tick_unix_us, now_us));
        passed_us.is_none_or(|passed| passed / 1_000 > self.core.timings.tilt_trigger_ms)
            && self.replica_sets.values().any(|replica_set| replica_set.settings.is_redis_compatible)
    }

    fn ping_peers(&mut self) {
        let (now, period) = (self.core.now.mono, self.core.timings.ping_period());
        for (_, peer) in self.peers.iter_mut() {
            if peer.link.is_open() && peer.health.pinged_at.is_none_or(|at| now.since(at) >= period) {
                peer.health.pinged(now);
                peer.link.send(&mut self.core, &["PING"], Request::Ping);
            }
        }
    }

    fn reply_arrived(&mut self, owner: &LinkOwner, value: Value) {
        let now = self.core.now.mono;
        match owner {
            LinkOwner::Server { replica_set, address, is_feed: true } => {
                let server = self
                    .replica_sets
                    .get_mut(replica_set)
                    .and_then(|replica_set| replica_set.servers.get_mut(address));
                let Some(server) = server else { return };
                server.feed.heard_at = now;
                if let Some(hello) = message_of(&value).and_then(|text| Hello::parse(&text)) {
                    hello::receive(&mut self.core, &mut self.replica_sets, &mut self.peers, hello);
                }
            }
            LinkOwner::Server { replica_set, address, is_feed: false } => {
                if let Some(replica_set) = self.replica_sets.get_mut(replica_set) {
                    replica_set.server_answered(&mut self.core, address, value);
                }
            }
            LinkOwner::Peer(id) => {
                let Some(peer) = self.peers.get_mut(id) else { return };
                match peer.link.answered() {
                    Some(Request::Ping) => peer.health.answered(is_alive(&value), now),
                    Some(Request::IsDown(replica_set)) => self.opinion_arrived(id, &replica_set, &value),
                    Some(Request::Login) => self.core.login_answered(id, &value),
                    _ => {}
                }
            }
        }
    }

    /// Another sentinel has answered `is-master-down-by-addr`.
    fn opinion_arrived(&mut self, id: &str, replica_set: &str, value: &Value) {
        let Value::Array(parts) = value else { return };
        let [Value::Integer(is_down), leader, Value::Integer(epoch)] = &parts[..] else { return };
        let Some(opinion) =
            self.replica_sets.get_mut(replica_set).and_then(|replica_set| replica_set.opinions.get_mut(id))
        else {
            return;
        };
        opinion.primary_down = Some((self.core.now.mono, *is_down != 0));
        let leader = text_of(leader).filter(|leader| leader != "*" && !leader.is_empty());
        if let (Some(leader), Ok(epoch)) = (leader, u64::try_from(*epoch)) {
            let vote = Some((leader.clone(), epoch));
            if opinion.vote != vote {
                opinion.vote = vote;
                self.core.log(LogLevel::Warning, format!("{id} voted for {leader} {epoch}"));
            }
        }
    }

    fn close_link(&mut self, owner: &LinkOwner) {
        let link = match owner {
            LinkOwner::Server { replica_set, address, is_feed } => {
                let server = self
                    .replica_sets
                    .get_mut(replica_set)
                    .and_then(|replica_set| replica_set.servers.get_mut(address));
                server.map(|server| if *is_feed { &mut server.feed } else { &mut server.commands })
            }
            LinkOwner::Peer(id) => self.peers.get_mut(id).map(|peer| &mut peer.link),
        };
        if let Some(link) = link {
            link.close(&mut self.core);
        }
    }

    /// Ends a shutdown that waits for nothing more, or writes the configuration file if something in it has changed.
    fn end_turn(&mut self) {
        if let Some(deadline) = self.exit_by
            && (self.core.now.mono >= deadline
                || !self.replica_sets.values().any(ReplicaSet::is_giving_lease_back))
        {
            return self.core.push(Effect::Exit { status: 0 });
        }
        if self.core.begins_write() {
            self.file = rewritten(&self.file, &self.included, &self.core, &self.replica_sets, &self.peers);
            self.core.push(Effect::WriteConfig { text: self.file.clone() });
        }
    }
}

impl Core {
    /// For connections to other sentinels. Without `sentinel-pass`, they are expected to have this one's password.
    fn peer_credentials(&self) -> Credentials {
        match self.globals.credentials.password.as_str() {
            "" => Credentials { user: String::new(), password: self.options.password.clone() },
            _ => self.globals.credentials.clone(),
        }
    }

    pub fn login_answered(&mut self, who: &str, value: &Value) {
        if let Value::Error(message) = value {
            self.log(LogLevel::Warning, format!("{who} refuses the password: {message}"));
        }
    }
}

impl ReplicaSet {
    /// Sends PING and INFO to the servers, where it is time.
    fn send_requests(&mut self, core: &mut Core) {
        let now = core.now.mono;
        let ping_period = core.timings.ping_period().min(self.down_after());
        let info_periods: Vec<Nanos> =
            self.servers.values().map(|server| self.info_period(core, server)).collect();
        for (server, info_period) in self.servers.values_mut().zip(info_periods) {
            if !server.commands.is_open() {
                if self.settings.is_redis_compatible {
                    // Silence counts from the loss of the connection instead of the last reply.
                    server.health.unanswered_since.get_or_insert(now);
                }
                continue;
            }
            if server.info_asked_at.is_none_or(|at| now.since(at) >= info_period) {
                server.info_asked_at = Some(now);
                server.commands.send(core, &[self.settings.command("INFO")], Request::Info);
            }
            if server.health.pinged_at.is_none_or(|at| now.since(at) >= ping_period) {
                server.ping(core, &self.settings);
            }
        }
    }

    /// How often a server is asked for INFO. That is every second while it may have to change its role.
    fn info_period(&self, core: &Core, server: &Server) -> Nanos {
        let (short, usual) = (core.timings.ping_period(), core.timings.info_period());
        let primary = self.primary();
        // A replica that has no link will have one soon, or its data gets old.
        let is_unlinked = server.reported == Role::Replica && !server.info.is_linked;
        let period = if primary.is_down() || self.failover.is_some() || is_unlinked {
            short
        } else if self.settings.is_redis_compatible {
            usual
        } else if primary.loading_since.is_some() || primary.info.needs_failover {
            short
        } else if server.address == self.primary {
            // Replicas that start together with their primary attach within seconds, and no failover can choose one
            // that no report has named. So the period grows with the primary's uptime.
            Nanos::from_secs(primary.info.uptime_seconds).max(short)
        } else if server.is_stale || !self.is_in_sync(server) {
            // This includes a former primary that has returned, whose writes are lost until a report leads to its demotion.
            short
        } else {
            usual
        };
        period.min(usual)
    }

    fn server_answered(&mut self, core: &mut Core, address: &Address, value: Value) {
        let now = core.now.mono;
        let Some(server) = self.servers.get_mut(address) else { return };
        server.commands.heard_at = now;
        match server.commands.answered() {
            Some(Request::Ping) => {
                let since_previous_answer = now.since(server.health.answered_at);
                server.health.answered(is_alive(&value), now);
                let is_loading = matches!(&value, Value::Error(text) if text.starts_with("LOADING"));
                server.loading_since = is_loading.then(|| server.loading_since.unwrap_or(now));
                if server.is_down() && matches!(&value, Value::Error(text) if text.starts_with("BUSY")) {
                    // A script that does not end keeps the server from answering anybody.
                    let script = self.settings.command("SCRIPT");
                    server.commands.send(core, &[script, "KILL"], Request::Other);
                }
                if *address == self.primary && is_alive(&value) && server.is_serving() {
                    self.count_missed_time(core, since_previous_answer);
                }
            }
            Some(Request::Info) => {
                if let Some(text) = text_of(&value) {
                    self.info_arrived(core, address, text);
                }
            }
            Some(Request::Login) => core.login_answered(&address.to_string(), &value),
            Some(Request::PlannedFailover) => {
                if let Value::Error(reason) = value {
                    self.planned_failover_refused(core, &reason);
                }
            }
            _ => {}
        }
    }
}

/// Whether the answer to a PING shows a server that works, or will soon.
fn is_alive(value: &Value) -> bool {
    match value {
        Value::Simple(text) => text == "PONG",
        Value::Error(text) => text.starts_with("LOADING") || text.starts_with("MASTERDOWN"),
        _ => false,
    }
}

/// The text of a message on a subscribed channel.
fn message_of(value: &Value) -> Option<String> {
    let (Value::Array(parts) | Value::Push(parts)) = value else { return None };
    let [kind, _, text] = &parts[..] else { return None };
    (text_of(kind)? == "message").then(|| text_of(text)).flatten()
}

fn text_of(value: &Value) -> Option<String> {
    match value {
        Value::Bulk(bytes) => Some(String::from_utf8_lossy(bytes).into_owned()),
        Value::Simple(text) | Value::Verbatim { text, .. } => Some(text.clone()),
        _ => None,
    }
}

fn random_id(rng: &mut ChaCha8Rng) -> String {
    let mut bytes = [0; 20];
    rng.fill_bytes(&mut bytes);
    hex::encode(bytes)
}
