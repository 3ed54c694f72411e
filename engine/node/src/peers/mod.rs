//! The client with which this server talks to other servers. The cluster bus and the link to the primary have
//! protocols of their own.
//!
//! # Terms
//!
//! - A **peer** is the other server, and a **link** ([`PeerLink`]) is one connection to it. A subsystem owns
//!   its links, and passes on what the driver reports about them.
//! - The **login** is the commands that precede the owner's requests. Depending on the link's [`Purpose`], it
//!   has AUTH, `REPLCONF expect-node` and `PROXY LINK`, in this order.
//! - A request is **held** while it waits for the replies to the login.
//!
//! # The normal course
//!
//! 1. `connect` asks the driver for a connection, and puts the login into its output.
//! 2. The owner may send requests at once. They are pipelined behind the login, or held if they may be long.
//! 3. `next_reply` consumes the replies to the login, and then returns those to the requests, in order.
//!    `send_held` releases the held requests.
//! 4. A link has no timer. Its owner announces replies with `expect_replies`, and watches `deadline`.
//!
//! In a cluster, a link for clients' requests, queries or settings first names the node that it expects.
//! Addresses are reused, and a node that has lost its disk returns at its address as another node.

mod retries;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::ops::Range;
use std::{io, iter};

use bytes::{Buf, Bytes, BytesMut};
use squall_base::Address;
use squall_clock::{Mono, Nanos};
use squall_cluster::BusSecret;
use squall_commands::Engine;
use squall_commands::cluster::INTERNAL_USER;
use squall_replication::{EXPECT_NODE, WRONG_NODE, check_plaintext};
use squall_resp::{Value, decode, encode_command};

pub(crate) use self::retries::Retries;
use crate::effect::{Effect, Effects, LinkId};
use squall_commands::proxy::LINK_VERSION;
use squall_commands::proxy::forwarded::LINK_ACCEPTED;

/// The longest reply on a link that expects only acknowledgements and statuses.
const SHORT_REPLY_BYTES_MAX: usize = 1 << 20;

/// What a link is for. This decides how it connects and logs in.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Query,
    /// Requests of clients of `proxy-port`.
    Forward,
    Migrate,
    SlotMigration,
    /// A slot migration with a node of Redis, which has a secret, or with one of Valkey.
    ForeignSlotMigration(Option<BusSecret>),
    Group,
    Site,
    /// A question to the primary that the configuration names, while this server leads.
    Lineage,
    /// A question to a replica of another make. The link logs in only if `may_log_in`.
    Replica {
        may_log_in: bool,
    },
}

/// One connection to another server.
pub(crate) struct PeerLink {
    pub id: LinkId,
    pub to: Address,
    purpose: Purpose,
    connecting_since: Option<Mono>,
    /// How many replies to the login are still to come.
    login_replies: u8,
    /// The value of `login_replies` at which the reply to `REPLCONF expect-node` comes; zero without one.
    identity_reply: u8,
    /// The last reply to the login, which says what the peer can do.
    greeting: String,
    /// The requests that wait for the end of the login.
    held: BytesMut,
    /// When each request was made whose reply is expected, oldest first.
    unanswered: VecDeque<Mono>,
}

pub(crate) struct PeerReply {
    pub value: Value,
    /// The reply as it was received.
    pub bytes: BytesMut,
}

#[derive(PartialEq, Eq, Debug)]
pub(crate) enum PeerError {
    /// The error reply to a login that requests have waited for.
    Login(String),
    /// The other server speaks TLS. The text says what to do.
    Tls(String),
    /// The input is no reply, or too long for one.
    Protocol,
}

impl Purpose {
    /// Whether requests and replies may be long. Such a link has no limit on replies, and holds its requests
    /// until the login has succeeded. A server disconnects an unauthenticated client that sends a long
    /// request, so this server might never read that its password is the cause.
    fn carries_long_messages(self) -> bool {
        matches!(self, Purpose::Query | Purpose::Forward | Purpose::ForeignSlotMigration(_))
    }

    /// Whether `tls-replication` applies to the link even in a cluster.
    fn follows_tls_replication(self) -> bool {
        matches!(self, Purpose::Group | Purpose::Site | Purpose::Lineage | Purpose::Replica { .. })
    }
}

impl PeerLink {
    /// Connects, and logs in with `masteruser` and `masterauth`. Requests may be sent right away.
    pub fn connect(engine: &Engine, effects: &mut Effects, purpose: Purpose, to: Address) -> PeerLink {
        let config = &engine.config;
        let id = effects.next_link(match purpose {
            Purpose::Query | Purpose::Forward => LinkId::Shard,
            Purpose::Migrate => LinkId::Migrate,
            Purpose::SlotMigration | Purpose::ForeignSlotMigration(_) => LinkId::SlotMigration,
            Purpose::Group => LinkId::Member,
            Purpose::Site => LinkId::Site,
            Purpose::Lineage | Purpose::Replica { .. } => LinkId::Primary,
        });
        let source = if purpose == Purpose::Migrate { "" } else { &config.bind_source_addr };
        let is_within_one_shard =
            matches!(purpose, Purpose::Forward | Purpose::Query) && !config.cluster_enabled;
        let tls = if purpose.follows_tls_replication() || is_within_one_shard {
            config.tls_replication
        } else {
            config.tls_cluster
        };
        // A client chooses the address of MIGRATE and of a replica, and must not get a link that needs no login.
        let is_chosen_by_client = matches!(purpose, Purpose::Migrate | Purpose::Replica { .. });
        let shard = crate::shards::index_at(engine, &to).filter(|_| !is_chosen_by_client);
        match shard {
            Some(shard) => {
                effects.links.add(id);
                effects.push(Effect::ConnectShard { link: id, shard });
            }
            None => effects.connect(id, to.host.clone(), to.port, source, tls),
        }
        let login = effects.links.output_mut(id).expect("the link was just added").tail();
        let mut put = |args: &[&[u8]]| encode_command(login, args.iter().copied());
        match (purpose, config.masteruser.as_bytes(), config.password_at(&to.host, to.port).as_bytes()) {
            _ if shard.is_some() => {}
            // MIGRATE brings its own credentials, which must not be this server's.
            (Purpose::Migrate | Purpose::Replica { may_log_in: false }, ..) => {}
            (Purpose::ForeignSlotMigration(Some(secret)), ..) => {
                put(&[b"AUTH", INTERNAL_USER, &secret.text()])
            }
            (Purpose::Forward, _, []) => {}
            // There is no password to send. A harmless command finds out whether the peer wants one.
            (_, _, []) if purpose.carries_long_messages() => login.extend_from_slice(b"SELECT 0\r\n"),
            (_, _, []) => {}
            (_, [], password) => put(&[b"AUTH", password]),
            (_, user, password) => put(&[b"AUTH", user, password]),
        }
        let mut login_replies = u8::from(!login.is_empty());
        let expected = engine.node_status.expected_nodes.get(&(to.host.clone(), to.port));
        let mut identity_reply = 0;
        if let Some(node) = expected.filter(|_| matches!(purpose, Purpose::Forward | Purpose::Query)) {
            encode_command(login, [&b"REPLCONF"[..], EXPECT_NODE.as_bytes(), node.as_bytes()].into_iter());
            login_replies += 1;
            // Replies are counted down, and on a forwarding link the one to PROXY LINK comes after this one.
            identity_reply = 1 + u8::from(purpose == Purpose::Forward);
        }
        if purpose == Purpose::Forward {
            let version = LINK_VERSION.to_string();
            encode_command(login, [&b"PROXY"[..], b"LINK", version.as_bytes()].into_iter());
            login_replies += 1;
        }
        let connecting_since = Some(engine.data.now.mono);
        PeerLink {
            id,
            to,
            purpose,
            connecting_since,
            login_replies,
            identity_reply,
            greeting: String::new(),
            held: BytesMut::new(),
            unanswered: VecDeque::new(),
        }
    }

    /// A link over which this server forwards requests to itself. It needs no login.
    pub fn loopback(effects: &mut Effects) -> PeerLink {
        let id = effects.next_link(LinkId::Loopback);
        effects.links.add(id);
        PeerLink {
            id,
            to: Address { host: "loopback".to_owned(), port: 0 },
            purpose: Purpose::Forward,
            connecting_since: None,
            login_replies: 0,
            identity_reply: 0,
            greeting: LINK_ACCEPTED.to_owned(),
            held: BytesMut::new(),
            unanswered: VecDeque::new(),
        }
    }

    pub fn opened(&mut self, effects: &mut Effects) {
        self.connecting_since = None;
        effects.push(Effect::WakeLink(self.id));
    }

    pub fn is_open(&self) -> bool {
        self.connecting_since.is_none()
    }

    /// Sends encoded requests, without a copy if they are long.
    pub fn send(&mut self, effects: &mut Effects, requests: Bytes) {
        self.send_held(effects);
        if self.holds_requests() {
            self.held.extend_from_slice(&requests);
        } else if let Some(output) = effects.links.output_mut(self.id).filter(|_| !requests.is_empty()) {
            output.push_bytes(requests);
            self.wake(effects);
        }
    }

    /// Sends what `write` appends. The link is woken once for all that is written before it sends.
    #[inline]
    pub fn write(&mut self, effects: &mut Effects, write: impl FnOnce(&mut BytesMut)) {
        if self.holds_requests() {
            write(&mut self.held);
        } else if let Some(output) = effects.links.output_mut(self.id) {
            let was_empty = output.len() == 0;
            write(output.tail());
            if was_empty {
                self.wake(effects);
            }
        }
    }

    /// How many bytes of requests have not been sent yet.
    pub fn waiting_bytes(&self, effects: &Effects) -> usize {
        self.held.len() + effects.links.waiting_bytes(self.id)
    }

    /// Encodes and sends one request.
    pub fn command<'a>(&mut self, effects: &mut Effects, args: impl ExactSizeIterator<Item = &'a [u8]>) {
        self.send_held(effects);
        if self.holds_requests() {
            encode_command(&mut self.held, args);
        } else if let Some(output) = effects.links.output_mut(self.id) {
            encode_command(output.tail(), args);
            self.wake(effects);
        }
    }

    /// Sends the requests that have waited for the login, once `next_reply` has read its reply.
    pub fn send_held(&mut self, effects: &mut Effects) {
        if !self.held.is_empty() && !self.holds_requests() {
            let held = std::mem::take(&mut self.held);
            self.send(effects, held.freeze());
        }
    }

    /// Removes these ranges, which are in ascending order, from the requests that have waited for the login.
    pub fn withdraw_held(&mut self, ranges: impl Iterator<Item = Range<usize>>) {
        let mut rest = std::mem::take(&mut self.held);
        let mut position = 0;
        for range in ranges {
            self.held.extend_from_slice(&rest[..range.start - position]);
            rest.advance(range.end - position);
            position = range.end;
        }
        self.held.unsplit(rest);
    }

    /// Notes that `count` more replies are expected. Their timeout runs from `now`.
    pub fn expect_replies(&mut self, count: usize, now: Mono) {
        self.unanswered.extend(iter::repeat_n(now, count));
    }

    /// Whether a reply that `expect_replies` has announced is still to come.
    pub fn awaits_reply(&self) -> bool {
        !self.unanswered.is_empty()
    }

    /// When the attempt to connect, or the oldest expected reply, is overdue. None if the link is idle.
    pub fn deadline(&self, timeout: Nanos) -> Option<Mono> {
        self.connecting_since.or(self.unanswered.front().copied()).map(|since| since + timeout)
    }

    /// Takes the next complete reply from `input`. The reply to the login is left out, unless it is an error.
    /// The requests behind a failed login may still succeed, at a server that needs no password.
    pub fn next_reply(&mut self, input: &mut BytesMut) -> Result<Option<PeerReply>, PeerError> {
        if let Some(error) = self.log_in(input)? {
            return Ok(Some(error));
        }
        if self.login_replies > 0 {
            return Ok(None);
        }
        let reply = self.read(input).inspect_err(|_| input.clear())?;
        if reply.is_some() {
            self.unanswered.pop_front();
        }
        Ok(reply)
    }

    /// Takes the replies to the login from `input`. An error reply fails a link that holds its requests. On
    /// any other link it is returned as a reply, since the requests have left already.
    pub fn log_in(&mut self, input: &mut BytesMut) -> Result<Option<PeerReply>, PeerError> {
        while self.login_replies > 0
            && let Some(reply) = self.read(input).inspect_err(|_| input.clear())?
        {
            if self.login_replies == self.identity_reply {
                // The wrong node closes the link. The login stays unfinished, so the requests are still held
                // then, as if nobody had answered. Any other reply lets the login go on.
                let is_wrong = matches!(&reply.value, Value::Error(error) if error.starts_with(WRONG_NODE));
                self.login_replies -= u8::from(!is_wrong);
                continue;
            }
            if let Value::Error(error) = &reply.value
                && self.holds_requests()
            {
                return Err(PeerError::Login(error.clone()));
            }
            self.login_replies -= 1;
            if let (Value::Simple(text), 0) = (&reply.value, self.login_replies) {
                self.greeting.clone_from(text);
            }
            if matches!(reply.value, Value::Error(_)) {
                return Ok(Some(reply));
            }
        }
        Ok(None)
    }

    fn read(&self, input: &mut BytesMut) -> Result<Option<PeerReply>, PeerError> {
        if self.purpose.follows_tls_replication() {
            check_plaintext(input).map_err(PeerError::Tls)?;
        }
        // Redis sends newlines as heartbeats while it prepares a reply.
        input.advance(input.iter().take_while(|byte| **byte == b'\n').count());
        match decode(input).map_err(|_| PeerError::Protocol)? {
            Some((value, len)) => Ok(Some(PeerReply { value, bytes: input.split_to(len) })),
            None if input.len() <= SHORT_REPLY_BYTES_MAX || self.purpose.carries_long_messages() => Ok(None),
            None => Err(PeerError::Protocol),
        }
    }

    /// Whether the peer has accepted the login, and has named this word in its reply.
    pub fn has_capability(&self, word: &str) -> bool {
        self.greeting.split(' ').any(|named| named == word)
    }

    /// Whether requests wait for the login, so that none has left yet.
    pub fn holds_requests(&self) -> bool {
        self.login_replies > 0 && self.purpose.carries_long_messages()
    }

    fn wake(&self, effects: &mut Effects) {
        // A link that is still connecting is woken by `opened`.
        effects.extend(self.is_open().then_some(Effect::WakeLink(self.id)));
    }
}

/// What the operator has to do, if this error reply is about the login.
pub(crate) fn login_advice(error: &str) -> Option<&'static str> {
    if error.starts_with("NOAUTH") || error.contains("unauthenticated") {
        return Some("it asks for a password: set masterauth, and masteruser where users are set up");
    }
    error.starts_with("WRONGPASS").then_some("it does not know the masteruser and masterauth of this server")
}

/// Why a link has ended, if its TLS handshake has failed. Unlike other causes, that does not pass by itself.
pub(crate) fn tls_failure(reason: &io::Error) -> Option<String> {
    (reason.kind() == io::ErrorKind::InvalidData).then(|| format!("no TLS connection is possible: {reason}"))
}
