//! Clients of this sentinel: their sessions and subscriptions, and what they were denied.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use squall_base::glob_match;
use squall_clock::Mono;
use squall_resp::{Output, Protocol, Reply, RequestParser};

use crate::core::Core;
use crate::effect::ConnectionId;
use crate::users::Users;

/// The length of ACL LOG.
const DENIALS_MAX: usize = 128;
/// A denial that is repeated within this time only counts up the entry of the earlier one.
const REPETITION_MS: u64 = 60_000;
/// Anybody can try to log in, so the names in ACL LOG are cut to this length.
const DENIED_NAME_BYTES_MAX: usize = 1024;

pub(crate) struct Clients {
    pub sessions: BTreeMap<ConnectionId, Session>,
    pub users: Users,
    pub accepted: u64,
    pub commands: u64,
    /// ACL LOG, with the latest entry first.
    pub denials: VecDeque<Denial>,
    next_denial_id: u64,
}

/// An entry of ACL LOG.
pub(crate) struct Denial {
    pub id: u64,
    pub count: u64,
    /// `auth`, `command` or `channel`.
    pub reason: &'static str,
    pub object: Vec<u8>,
    pub user: Vec<u8>,
    /// The latest client, as CLIENT INFO shows it.
    pub client: String,
    pub created_ms: u64,
    pub updated_ms: u64,
}

impl Denial {
    pub fn new(reason: &'static str, object: &[u8], user: &[u8], client: String, now_ms: u64) -> Denial {
        let [object, user] =
            [object, user].map(|name| name[..name.len().min(DENIED_NAME_BYTES_MAX)].to_vec());
        Denial { id: 0, count: 1, reason, object, user, client, created_ms: now_ms, updated_ms: now_ms }
    }
}

pub(crate) struct Session {
    pub parser: RequestParser,
    pub peer: String,
    pub local: String,
    pub opened_at: Mono,
    pub active_at: Mono,
    /// Set by CLIENT SETNAME.
    pub name: String,
    /// The authenticated user.
    pub user: Option<Vec<u8>>,
    pub protocol: Protocol,
    pub channels: BTreeSet<Vec<u8>>,
    pub patterns: BTreeSet<Vec<u8>>,
    pub last_command: String,
    /// The client has sent ACL LOAD, and its further requests wait until the file has been read.
    pub awaits_users: bool,
}

impl Clients {
    pub fn new(users: Users) -> Clients {
        Clients {
            sessions: BTreeMap::new(),
            users,
            accepted: 0,
            commands: 0,
            denials: VecDeque::new(),
            next_denial_id: 0,
        }
    }

    pub fn note_denial(&mut self, new: Denial) {
        let is_repeated = |old: &Denial| {
            (old.reason, &old.object, &old.user) == (new.reason, &new.object, &new.user)
                && new.updated_ms.saturating_sub(old.updated_ms) < REPETITION_MS
        };
        let earlier = self.denials.iter().position(is_repeated).and_then(|at| self.denials.remove(at));
        let denial = match earlier {
            Some(old) => Denial { id: old.id, count: old.count + 1, created_ms: old.created_ms, ..new },
            None => {
                self.next_denial_id += 1;
                Denial { id: self.next_denial_id - 1, ..new }
            }
        };
        self.denials.push_front(denial);
        self.denials.truncate(DENIALS_MAX);
    }

    pub fn open(&mut self, id: ConnectionId, peer: String, local: String, now: Mono) {
        self.accepted += 1;
        let user = self.users.default_needs_no_password().then(|| b"default".to_vec());
        let session = Session {
            parser: RequestParser::new(),
            peer,
            local,
            opened_at: now,
            active_at: now,
            name: String::new(),
            user,
            protocol: Protocol::Resp2,
            channels: BTreeSet::new(),
            patterns: BTreeSet::new(),
            last_command: String::new(),
            awaits_users: false,
        };
        self.sessions.insert(id, session);
    }
}

impl Session {
    pub fn subscriptions(&self) -> usize {
        self.channels.len() + self.patterns.len()
    }

    /// Whether the session's user still exists, is switched on, and may have its subscriptions.
    pub fn may_stay(&self, users: &Users) -> bool {
        let Some(name) = &self.user else { return true };
        users.get(name).is_some_and(|user| {
            user.is_enabled()
                && self.channels.iter().all(|channel| user.may_use_channel(channel, false))
                && self.patterns.iter().all(|pattern| user.may_use_channel(pattern, true))
        })
    }
}

impl Core {
    /// Sends an event to its subscribers.
    pub fn publish(&mut self, channel: &str, text: &str) {
        let mut messages: Vec<(ConnectionId, Bytes)> = Vec::new();
        for (id, session) in &self.clients.sessions {
            let mut output = Output::new();
            let mut reply = Reply::new(&mut output, session.protocol);
            if session.channels.contains(channel.as_bytes()) {
                reply.push(3);
                [b"message", channel.as_bytes(), text.as_bytes()]
                    .into_iter()
                    .for_each(|part| reply.bulk(part));
            }
            for pattern in session.patterns.iter().filter(|pattern| glob_match(pattern, channel.as_bytes())) {
                reply.push(4);
                [b"pmessage", pattern.as_slice(), channel.as_bytes(), text.as_bytes()]
                    .into_iter()
                    .for_each(|part| reply.bulk(part));
            }
            if !output.is_empty() {
                messages.push((*id, bytes_of(&output)));
            }
        }
        messages.into_iter().for_each(|(id, data)| self.send(id, data, false));
    }
}

/// Everything that was written to an output.
pub(crate) fn bytes_of(output: &Output) -> Bytes {
    let mut bytes = Vec::with_capacity(output.len());
    output.copy_to(&mut bytes);
    bytes.into()
}
