//! What the protocols of other servers have in common. A translator is a state machine without connections or
//! keys.

use std::collections::VecDeque;

use bytes::BytesMut;
use squall_clock::{Mono, Nanos};
use squall_cluster::{JobId, MigrationMessage, NodeId, SlotSet};
use squall_resp::{Value, encode_command};

use crate::cluster::slot_migration::copier::Make;

/// How long after the source may have paused this node still takes the slots. It is half of the ten seconds
/// after which Redis and Valkey end their pause by default, whoever owns the slots. Without this limit:
///
/// 1. The source pauses and grants the slots, but this node is slow to get the grant.
/// 2. The pause runs out, and the source takes writes again.
/// 3. This node claims the slots, and these writes are lost.
const HANDOVER_MAX: Nanos = Nanos::from_secs(5);

pub(crate) trait Translator: Send {
    /// What the next input of a connection has to be.
    fn expects(&self, channel: Channel) -> Expected;

    /// Handles a message that `squall-cluster` has for the other node.
    fn message(&mut self, message: MigrationMessage, out: &mut Outbox) -> Translated;

    /// Handles a reply of the other node. Errors do not come here, since they end the attempt.
    fn reply(&mut self, _reply: Value, _out: &mut Outbox) -> Translated {
        Err(Failure::unexpected())
    }

    /// Handles the arguments of a CLUSTER SYNCSLOTS from the other node.
    fn step(&mut self, _args: &[&[u8]], _out: &mut Outbox) -> Translated {
        Err(Failure::unexpected())
    }

    /// Does the periodic work, such as telling the other node that this one is alive.
    fn heartbeat(&mut self, _out: &mut Outbox) -> Translated {
        Ok(())
    }

    /// Notes that all input on the main channel has been handled.
    fn drained(&mut self, _out: &mut Outbox) {}

    /// Notes that all keys are in the outbox, so that only writes follow.
    fn copied(&mut self, _out: &mut Outbox) {}

    /// Takes a second connection of the other node, if this migration waits for it.
    fn adopts_connection(&mut self, _job: JobId, _out: &mut Outbox) -> bool {
        false
    }

    /// The connection that keys and writes take now.
    fn data_channel(&self) -> Channel {
        Channel::Main
    }

    /// What the other node is.
    fn make(&self) -> Make {
        Make::Redis
    }
}

/// The connections of one migration. Valkey needs only the main one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Channel {
    /// The connection that carries the keys to or from Redis.
    Snapshot,
    Main,
    /// The connection over which this node asks a Redis target for its count of errors.
    Inspection,
}

impl Channel {
    pub const ALL: [Channel; 3] = [Channel::Snapshot, Channel::Main, Channel::Inspection];
}

/// The kind of input that a translator accepts on a channel.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Expected {
    /// Input has to wait.
    Nothing,
    Reply,
    /// CLUSTER SYNCSLOTS commands only.
    Steps,
    /// CLUSTER SYNCSLOTS commands, and keys and writes to apply.
    Data,
}

/// What a translator asks of the node.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Action {
    /// Give this to `squall-cluster`, as a message of the other node.
    Tell(MigrationMessage),
    /// The target has nearly everything: requests may be paused.
    CaughtUp,
    /// Connect to the other node and log in. What is sent over the channel follows the login.
    Dial(Channel),
    /// Begin an export. The answer is the message `Accepted` or `Refused`.
    Export { job: JobId, target: NodeId, slots: SlotSet },
    /// This connection belongs to another bridge.
    Join(JobId),
    /// Refuse further attempts of this migration, and end this one.
    GiveUp(JobId, String),
    /// The migration is over.
    Close,
}

/// What a translator has to say, and what it knows of its surroundings.
pub(crate) struct Outbox {
    /// The bytes to send, indexed by [`Channel`].
    pub bytes: [BytesMut; 3],
    pub actions: VecDeque<Action>,
    pub now: Mono,
    /// How many bytes of writes this node has sent over the main connection, or applied from it.
    pub offset: u64,
}

impl Outbox {
    pub fn new(now: Mono) -> Outbox {
        Outbox { bytes: Default::default(), actions: VecDeque::new(), now, offset: 0 }
    }

    pub fn act(&mut self, action: Action) {
        self.actions.push_back(action);
    }

    pub fn tell(&mut self, message: MigrationMessage) {
        self.act(Action::Tell(message));
    }

    /// Grants the slots to this node in the source's name, unless it is too late. `since` is the earliest
    /// time at which the source may have paused.
    pub fn grant(&mut self, since: Mono) -> Translated {
        if self.now.since(since) > HANDOVER_MAX {
            return Err(Failure::passing("the handover took so long that the source may take writes again"));
        }
        self.tell(MigrationMessage::Grant);
        Ok(())
    }

    /// Sends a command whose arguments have no blanks.
    pub fn command(&mut self, channel: Channel, line: &str) {
        let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        encode_command(&mut self.bytes[channel as usize], args.into_iter());
    }

    pub fn step(&mut self, channel: Channel, line: &str) {
        self.command(channel, &format!("CLUSTER SYNCSLOTS {line}"));
    }

    /// Sends a reply of one line, which begins with its type.
    pub fn line(&mut self, channel: Channel, line: &str) {
        self.bytes[channel as usize].extend_from_slice(format!("{line}\r\n").as_bytes());
    }
}

/// Formats slots as the first and the last slot of each range, as in `0 9 20 20`.
pub(super) fn bounds(slots: &SlotSet) -> String {
    slots.ranges().iter().map(|(first, last)| format!("{first} {last}")).collect::<Vec<_>>().join(" ")
}

pub(crate) type Translated = Result<(), Failure>;

/// Why an attempt ends.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct Failure {
    pub reason: String,
    /// Another attempt would fail, too.
    pub is_final: bool,
}

impl Failure {
    /// A failure after which another attempt may succeed.
    pub fn passing(reason: impl Into<String>) -> Failure {
        Failure { reason: reason.into(), is_final: false }
    }

    /// A failure that ends the migration for good.
    pub fn lasting(reason: impl Into<String>) -> Failure {
        Failure { reason: reason.into(), is_final: true }
    }

    pub fn unexpected() -> Failure {
        Failure::lasting("the other node does not keep to the protocol")
    }

    /// The failure for an error reply. It is final only if the server is too old to know the subcommand.
    pub fn refusal(line: &str) -> Failure {
        Failure {
            reason: format!("the other node says: {line:.200}"),
            is_final: line.contains("unknown subcommand"),
        }
    }
}
