//! A server of a monitored replica set: its address, its links, and what it has reported.

use squall_base::Address;
use squall_clock::{Mono, Nanos, Now};

use crate::config::Settings;
use crate::core::Core;
use crate::link::{Health, Link, Request};
use crate::server_info::ServerInfo;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Role {
    Primary,
    Replica,
}

impl Role {
    /// The word on the wire.
    pub fn word(self) -> &'static str {
        match self {
            Role::Primary => "master",
            Role::Replica => "slave",
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Server {
    pub address: Address,
    /// The address that the link has reached, if `address` holds a name.
    pub resolved: Option<String>,
    /// For PING, INFO and orders.
    pub commands: Link,
    /// Subscribed to the hello channel.
    pub feed: Link,
    pub health: Health,
    /// Since when this sentinel takes it for down.
    pub down_since: Option<Mono>,
    pub info: ServerInfo,
    pub info_asked_at: Option<Mono>,
    pub info_at: Option<Mono>,
    /// Whether this process, by its run id, is known to belong to the replica set.
    pub is_confirmed: bool,
    /// The last complete reply to INFO.
    pub info_text: String,
    pub reported: Role,
    pub reported_at: Mono,
    pub published_at: Option<Mono>,
    /// For how long the primary has served since this replica was last in sync.
    pub missed: Nanos,
    /// Its data is much older than the primary's: see `staleness`.
    pub is_stale: bool,
    pub reconfiguration: Option<Reconfiguration>,
    /// Since when the replica follows another server than the primary.
    pub misdirected_since: Option<Mono>,
    /// Only the replica set's primary has named it, as the server that it follows.
    pub is_hearsay: bool,
    /// Since when the server has answered that it loads its data.
    pub loading_since: Option<Mono>,
}

/// How far a replica has come to follow the new primary.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Reconfiguration {
    pub stage: Stage,
    pub since: Mono,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Stage {
    Sent,
    InProgress,
    Done,
}

impl Server {
    pub fn new(address: Address, role: Role, now: Now) -> Server {
        Server {
            address,
            resolved: None,
            commands: Link::default(),
            feed: Link::default(),
            health: Health::of_unknown(now),
            down_since: None,
            info: ServerInfo::default(),
            info_asked_at: None,
            info_at: None,
            is_confirmed: false,
            info_text: String::new(),
            reported: role,
            reported_at: now.mono,
            published_at: None,
            missed: Nanos::ZERO,
            is_stale: false,
            reconfiguration: None,
            misdirected_since: None,
            is_hearsay: false,
            loading_since: None,
        }
    }

    /// Whether an address that a server or a sentinel has named is this one's.
    pub fn is_at(&self, address: &Address) -> bool {
        self.address.port == address.port
            && (self.address.host == address.host || self.resolved.as_ref() == Some(&address.host))
    }

    pub fn ping(&mut self, core: &mut Core, settings: &Settings) {
        self.health.pinged(core.now.mono);
        self.commands.send(core, &[settings.command("PING")], Request::Ping);
    }

    pub fn is_down(&self) -> bool {
        self.down_since.is_some()
    }

    /// Whether it is a primary that takes writes, and has no wish to be replaced.
    pub fn is_serving(&self) -> bool {
        self.reported == Role::Primary && self.loading_since.is_none() && !self.info.needs_failover
    }

    /// Whether it acts as a primary with another dataset than `other`, and has never been promoted.
    pub fn has_started_empty_beside(&self, other: &Server) -> bool {
        let datasets = self.info.dataset.as_ref().zip(other.info.dataset.as_ref());
        self.reported == Role::Primary
            && self.info.former_replication_id.is_none()
            && datasets.is_some_and(|(own, theirs)| own != theirs)
    }

    /// Whether a server that can be reached has not reported since then.
    pub fn owes_report(&self, since: Mono) -> bool {
        !self.is_down() && self.commands.is_open() && self.info_at.is_none_or(|at| at <= since)
    }
}
