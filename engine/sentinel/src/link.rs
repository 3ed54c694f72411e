//! A connection that this sentinel opens, to a server or to another sentinel, and the requests on it whose replies have
//! not arrived.

use std::collections::VecDeque;

use bytes::BytesMut;
use squall_base::Address;
use squall_clock::{Mono, Nanos, Now};
use squall_resp::encode_command;

use crate::core::{Core, LinkOwner};
use crate::effect::{ConnectionId, Effect};

/// A link with more requests than this gets no others until replies arrive.
const PENDING_REQUESTS_MAX: usize = 100;

#[derive(Clone, Debug, Default)]
pub(crate) struct Link {
    state: LinkState,
    /// When the last attempt to connect began.
    tried_at: Option<Mono>,
    /// The address of this machine that the connection uses.
    pub local_host: String,
    /// When data arrived last.
    pub heard_at: Mono,
    pending: VecDeque<Request>,
    /// The end of the connection's name, as it was last sent.
    purpose: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum LinkState {
    #[default]
    Closed,
    Connecting(ConnectionId),
    Open(ConnectionId),
}

/// What a reply will answer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Request {
    Ping,
    Info,
    /// AUTH. The log is told of a refusal.
    Login,
    /// FAILOVER, sent to a primary. An error ends the failover.
    PlannedFailover,
    /// `SENTINEL is-master-down-by-addr`, about the primary of this replica set.
    IsDown(String),
    /// The reply changes nothing.
    Other,
}

/// User and password for AUTH.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Credentials {
    pub user: String,
    pub password: String,
}

impl Link {
    pub fn is_open(&self) -> bool {
        matches!(self.state, LinkState::Open(_))
    }

    pub fn pending(&self) -> usize {
        self.pending.len()
    }

    pub fn purpose(&self) -> &str {
        &self.purpose
    }

    pub fn connection(&self) -> Option<ConnectionId> {
        match self.state {
            LinkState::Closed => None,
            LinkState::Connecting(id) | LinkState::Open(id) => Some(id),
        }
    }

    /// Whether the link is old enough to be replaced.
    pub fn is_older_than(&self, age: Nanos, now: Mono) -> bool {
        self.tried_at.is_none_or(|tried| now.since(tried) > age)
    }

    /// Connects if the link is closed and the last attempt was not just now.
    pub fn connect_if_due(&mut self, core: &mut Core, address: &Address, owner: LinkOwner) {
        let rest = core.timings.ping_period();
        let has_rested = self.tried_at.is_none_or(|tried| core.now.mono.since(tried) >= rest);
        if self.state == LinkState::Closed && has_rested {
            self.connect(core, address, owner);
        }
    }

    /// Begins to connect a closed link.
    pub fn connect(&mut self, core: &mut Core, address: &Address, owner: LinkOwner) {
        let connection = core.next_connection();
        core.links.insert(connection, owner);
        let (host, port) = (address.host.clone(), address.port);
        let tls = core.options.tls;
        core.push(Effect::Connect { connection, host, port, tls });
        self.state = LinkState::Connecting(connection);
        self.tried_at = Some(core.now.mono);
        self.heard_at = core.now.mono;
        self.pending.clear();
    }

    /// The connection is established: authenticates, and names the connection for CLIENT LIST.
    pub fn opened(&mut self, core: &mut Core, local_host: &str, credentials: &Credentials, purpose: &str) {
        let LinkState::Connecting(connection) = self.state else { return };
        local_host.clone_into(&mut self.local_host);
        self.state = LinkState::Open(connection);
        self.heard_at = core.now.mono;
        match (credentials.user.as_str(), credentials.password.as_str()) {
            ("", "") => {}
            ("", password) => self.send(core, &["AUTH", password], Request::Login),
            (user, password) => self.send(core, &["AUTH", user, password], Request::Login),
        }
        self.purpose.clear();
        self.set_purpose(core, purpose);
    }

    /// Names the connection after its purpose, unless it has that name already.
    pub fn set_purpose(&mut self, core: &mut Core, purpose: &str) {
        // A request that a full link has dropped would never be repeated.
        if self.purpose == purpose || self.pending.len() >= PENDING_REQUESTS_MAX {
            return;
        }
        purpose.clone_into(&mut self.purpose);
        let name = format!("sentinel-{}-{purpose}", &core.my_id[..8]);
        self.send(core, &["CLIENT", "SETNAME", &name], Request::Other);
    }

    pub fn close(&mut self, core: &mut Core) {
        if let Some(connection) = self.connection() {
            core.links.remove(&connection);
            core.forget_output(connection);
            core.push(Effect::Close { connection });
        }
        self.closed();
    }

    /// The other side has closed the connection, or it could not be opened.
    pub fn closed(&mut self) {
        self.state = LinkState::Closed;
        self.pending.clear();
    }

    pub fn send(&mut self, core: &mut Core, words: &[&str], request: Request) {
        self.send_with(core, words, request, false);
    }

    /// Sends when everything that was decided until now is on disk.
    pub fn send_durably(&mut self, core: &mut Core, words: &[&str], request: Request) {
        self.send_with(core, words, request, true);
    }

    fn send_with(&mut self, core: &mut Core, words: &[&str], request: Request, durably: bool) {
        let LinkState::Open(connection) = self.state else { return };
        if self.pending.len() >= PENDING_REQUESTS_MAX {
            return;
        }
        let mut data = BytesMut::new();
        encode_command(&mut data, words.iter().map(|word| word.as_bytes()));
        core.send(connection, data.freeze(), durably);
        self.pending.push_back(request);
    }

    /// The request that the next reply answers.
    pub fn answered(&mut self) -> Option<Request> {
        self.pending.pop_front()
    }
}

/// How long the other side of a link has been silent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Health {
    /// The last valid reply to a PING, or when the other side became known.
    pub available_at: Mono,
    /// The last reply to a PING, valid or not.
    pub answered_at: Mono,
    /// The first PING since the last valid reply.
    pub unanswered_since: Option<Mono>,
    pub pinged_at: Option<Mono>,
    /// The time from the latest PING to the last valid reply.
    pub round_trip: Option<Nanos>,
}

impl Health {
    pub fn of_unknown(now: Now) -> Health {
        Health {
            available_at: now.mono,
            answered_at: now.mono,
            unanswered_since: None,
            pinged_at: None,
            round_trip: None,
        }
    }

    pub fn pinged(&mut self, now: Mono) {
        self.pinged_at = Some(now);
        self.unanswered_since.get_or_insert(now);
    }

    /// A reply to a PING. Errors of a server that loads, or that has lost its primary, show that it is alive.
    pub fn answered(&mut self, is_valid: bool, now: Mono) {
        self.answered_at = now;
        if is_valid {
            self.available_at = now;
            self.round_trip = self.pinged_at.map(|at| now.since(at));
            self.unanswered_since = None;
        }
    }

    /// How long there was no valid reply to a PING that was sent, or no connection.
    pub fn silence(&self, is_connected: bool, now: Mono) -> Nanos {
        match self.unanswered_since {
            Some(since) => now.since(since),
            None if !is_connected => now.since(self.available_at),
            None => Nanos::ZERO,
        }
    }
}
