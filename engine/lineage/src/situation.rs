//! What a server tells the rules about itself with each call.

use squall_base::Address;
use squall_clock::{Mono, Nanos, Now};
use squall_replication::{Position, ReplId, ReplOffset, ReplicaKey};

use crate::handover::Handover;
use crate::record::ReplicaOf;

pub struct Situation<'a> {
    pub now: Now,
    pub settings: Settings<'a>,
    pub role: Role<'a>,
    /// The FAILOVER that is under way. If the server follows, it has asked its primary to take over.
    pub handover: Option<&'a Handover>,
    pub stream: Stream,
    /// Whether the server has any key, index or function.
    pub has_data: bool,
    /// Whether it loads its files, or a primary's dataset for which it has dropped its own.
    pub is_loading: bool,
    /// Whether it is saving a copy of writes that it is about to discard.
    pub is_copying: bool,
    pub replicas: Vec<AttachedReplica>,
    pub sentinels: Sentinels,
}

/// The parameters that the rules depend on.
#[derive(Clone, Copy)]
pub struct Settings<'a> {
    /// `replica-keep-dataset`, which is on by default. Without it, nobody catches up or keeps a copy.
    pub keeps_dataset: bool,
    /// `catch-up-timeout`, which is ten seconds by default.
    pub catch_up_timeout: Nanos,
    /// `stop-writes-when-cut-off`, which is on by default.
    pub stops_when_cut_off: bool,
    /// `repl-ping-replica-period`.
    pub ping_period: Nanos,
    /// `replica-announce-ip`, or nothing.
    pub announced_host: &'a str,
    pub announced_port: u16,
}

pub enum Role<'a> {
    /// The server reads its files, after which it will follow this primary, or none.
    Loading {
        will_follow: Option<&'a Address>,
    },
    /// It follows nobody and takes no writes, until it gets REPLICAOF.
    Waiting,
    /// It is about to lead, and answers clients with LOADING until it has the writes of its peers.
    CatchingUp(Transfer),
    Leading,
    Following(Link<'a>),
}

/// How far the latest `Event::Fetch` has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Transfer {
    /// Bytes have arrived that the server has yet to apply.
    Applying,
    /// The server waits for the giver's next bytes.
    Waiting,
    /// The transfer is complete or has failed, or there has been none.
    Over,
}

/// A replica's relation to its primary, which outlives single connections.
pub struct Link<'a> {
    pub primary: &'a Address,
    pub is_streaming: bool,
    /// Whether the replica has begun a sync with this primary, or has refused one. Otherwise the primary has been out of
    /// reach so far, or has had no sync to give.
    pub has_found_primary: bool,
    /// Whether an order has named this primary, and no sync has followed yet.
    pub is_ordered: bool,
    /// Whether the replica has refused its primary's last dataset.
    pub refuses: bool,
    /// When the latest refusal was, if it ended a handshake. That is repeated every second while the primary runs.
    pub refused_at: Option<Mono>,
    /// How long the stream has been down without a break, and how long ago the primary has last sent anything.
    pub down_for: Nanos,
    pub silent_for: Nanos,
    /// The chain in the primary's last answer, which begins with the primary itself.
    pub chain: &'a [String],
    /// The address under which the primary knows this server.
    pub own_address: Option<&'a Address>,
}

/// How far the server's history has come.
#[derive(Clone, Copy)]
pub struct Stream {
    pub id: ReplId,
    pub offset: u64,
    /// The offset after the writes that have been executed, and are about to enter the stream.
    pub next_offset: u64,
    /// Whether offsets are counted. A primary begins with that when its first replica attaches.
    pub is_counted: bool,
    /// The number of changes since the process began, which stands in for the offset until then.
    pub changes: u64,
    /// Whether only another server can add to the history, as in any role but loading and leading.
    pub is_following: bool,
}

/// A replica that has asked this server for a sync over a connection that is still open.
pub struct AttachedReplica {
    pub connection: ReplicaKey,
    pub address: Address,
    /// The whole seconds since its last acknowledgement.
    pub silent_for: Nanos,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Sentinels {
    /// No sentinel listens at this server.
    Absent,
    /// The last sentinel that has spoken takes this server for the primary.
    NameThisServer,
    NameAnother,
}

impl Situation<'_> {
    pub(crate) fn link(&self) -> Option<&Link<'_>> {
        match &self.role {
            Role::Following(link) => Some(link),
            Role::Loading { .. } | Role::Waiting | Role::CatchingUp(_) | Role::Leading => None,
        }
    }

    /// The value of `replicaof` that gives a server the present role.
    pub(crate) fn replicaof(&self) -> ReplicaOf {
        match &self.role {
            Role::Loading { will_follow } => will_follow.cloned(),
            Role::Following(link) => Some(link.primary.clone()),
            Role::Waiting | Role::CatchingUp(_) | Role::Leading => None,
        }
    }

    /// How long a starting primary waits for its peers. Zero turns the catch-up off.
    pub(crate) fn catch_up_limit(&self) -> Nanos {
        if self.settings.keeps_dataset { self.settings.catch_up_timeout } else { Nanos::ZERO }
    }
}

impl Stream {
    pub(crate) fn position(&self) -> Option<Position> {
        self.is_counted.then_some(Position { id: self.id, offset: ReplOffset(self.offset) })
    }
}
