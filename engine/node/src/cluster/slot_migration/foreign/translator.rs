//! What the protocols of other servers have in common. A translator is a state machine without connections or keys.

use std::collections::VecDeque;

use bytes::BytesMut;
use squall_clock::{Mono, Nanos};
use squall_cluster::{JobId, MigrationMessage, NodeId, SlotSet};
use squall_resp::{Value, encode_command};
use squall_store::rdb::VersionSeries;

/// Redis and Valkey take writes again after a pause of ten seconds, whoever owns the slots. This node takes no slots
/// later than half of that, since such writes would be lost.
const HANDOVER_MAX: Nanos = Nanos::from_secs(5);

pub(crate) trait Translator: Send {
    /// What the next input of a connection has to be.
    fn expects(&self, channel: Channel) -> Expected;

    /// A message that `squall-cluster` has for the other node.
    fn message(&mut self, message: MigrationMessage, out: &mut Outbox) -> Translated;

    /// A reply that is no error.
    fn reply(&mut self, _reply: Value, _out: &mut Outbox) -> Translated {
        Err(Failure::unexpected())
    }

    /// The arguments of a CLUSTER SYNCSLOTS from the other node.
    fn step(&mut self, _args: &[&[u8]], _out: &mut Outbox) -> Translated {
        Err(Failure::unexpected())
    }

    fn heartbeat(&mut self, _out: &mut Outbox) -> Translated {
        Ok(())
    }

    /// All that has arrived on the main connection has been handled.
    fn drained(&mut self, _out: &mut Outbox) {}

    /// All keys are in the outbox. Only writes follow.
    fn copied(&mut self, _out: &mut Outbox) {}

    /// Takes a second connection of the other node, if this migration waits for it.
    fn adopts_connection(&mut self, _job: JobId, _out: &mut Outbox) -> bool {
        false
    }

    /// The connection that keys and writes take now.
    fn data_channel(&self) -> Channel {
        Channel::Main
    }

    /// The form of values that the other node reads.
    fn series(&self) -> VersionSeries {
        VersionSeries::Redis
    }
}

/// The connections of one migration. Valkey needs only the main one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Channel {
    /// For the keys.
    Snapshot,
    Main,
    /// For this node's questions to its target.
    Inspection,
}

impl Channel {
    pub const ALL: [Channel; 3] = [Channel::Snapshot, Channel::Main, Channel::Inspection];
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Expected {
    /// Input has to wait.
    Nothing,
    Reply,
    /// CLUSTER SYNCSLOTS.
    Steps,
    /// The same, and commands to apply.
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
    /// By [`Channel`].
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

    /// Grants the slots to this node in the source's name. `since`: the source had not paused before.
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

/// `0 9 20 20`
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
    pub fn passing(reason: impl Into<String>) -> Failure {
        Failure { reason: reason.into(), is_final: false }
    }

    pub fn lasting(reason: impl Into<String>) -> Failure {
        Failure { reason: reason.into(), is_final: true }
    }

    pub fn unexpected() -> Failure {
        Failure::lasting("the other node does not keep to the protocol")
    }

    /// An error reply. A server that is too old does not know CLUSTER SYNCSLOTS.
    pub fn refusal(line: &str) -> Failure {
        Failure {
            reason: format!("the other node says: {line:.200}"),
            is_final: line.contains("unknown subcommand"),
        }
    }
}
