//! The messages of the cluster bus, version 1, as Redis 4 to 8 and Valkey use it. All numbers are big-endian;
//! node ids are forty hexadecimal digits; texts end at their first zero byte.
//!
//! ```text
//! 0     4     8    10    12    14    16             24            32             40
//! | RCmb | len | ver | port | type | n | currentEpoch | configEpoch | repl offset |
//! 40          80                    2128        2168       2214  2216         2246
//! | sender    | slots (bitmap)       | primary    | my address | x | unused     |
//! 2246    2248    2250    2252   2253     2256
//! | pport | cport | flags | state | mflags | data ...
//! ```
//!
//! `len` is the length of the whole message, `n` the number of gossip entries, `x` that of the extensions
//! after them. A replica's header has the slots and the configuration epoch of its primary. The data, by
//! type:
//!
//! ```text
//! PING PONG MEET   n entries of 104 bytes, then x extensions
//!   entry          | node id 40 | ping sent 4 | pong received 4 | address 46 |
//!                  | port 2 | cport 2 | flags 2 | pport 2 | 0 2 |
//!   extension      | len 4 | type 2 | 0 2 | ... |           len is a multiple of 8 and counts these 8 bytes
//! FAIL             | node id 40 |
//! PUBLISH (SHARD)  | channel len 4 | message len 4 | channel | message |
//! UPDATE           | configEpoch 8 | node id 40 | slots 2048 |
//! MODULE           | ... |                                  for modules: ignored
//! MANAGEMENT       | ... |                                  type 0x5351, between nodes with `cluster-seeds`
//! LOGIN            | ... |                                  type 0x5352, between nodes with a password
//! AUTH REQUEST, AUTH ACK, MFSTART have none
//! ```
//!
//! Valkey's light header, for PUBLISH only, is sent to nodes whose headers say that they read it: bit 15 of
//! `type` is set, `port` and `n` are zero, and the data begins at byte 16.
//!
//! Other servers leave the 30 unused bytes zero and do not read them. Squall nodes recognise one another by a
//! mark there ([`SQUALL_MARK`]); two bytes after it follows the digest of the sender's view of the cluster,
//! eight bytes long, and then as many of its cluster's id.
//!
//! The decoder checks every length against the input, ids against their form, and texts for being text. Any
//! error is a [`WireError`].

mod decode;
mod encode;
mod extension;
mod login;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::slots::SlotSet;
use crate::{ClusterId, Epoch, NodeId};
pub(crate) use decode::is_address;
pub use decode::{decode, message_bytes};
pub use encode::{encode, encode_light};
pub use extension::Extension;
pub use login::{LoginMessage, Nonce, Proof};

/// Length of the header.
pub const HEADER_BYTES: usize = 2256;
/// Length of the light header.
pub const LIGHT_HEADER_BYTES: usize = 16;
/// Bit 15 of the type: the message has a light header.
const LIGHT: u16 = 0x8000;
/// The number of Squall's own type of message, and of its own extension: `SQ`.
const SQUALL_TYPE: u16 = 0x5351;
/// Length of a gossip entry.
pub const GOSSIP_BYTES: usize = 104;
/// Length of an address, including its final zero.
pub const ADDRESS_BYTES: usize = 46;
/// Longest message: a published value of the largest size that a client can send fits.
pub const MESSAGE_BYTES_MAX: usize = 512 * 1024 * 1024 + HEADER_BYTES + 64 * 1024;
/// Highest valid epoch.
pub const EPOCH_MAX: Epoch = Epoch(1 << 48);
/// The mark of a Squall node in the unused bytes of the header: a word and the version of its abilities.
pub const SQUALL_MARK: [u8; 6] = *b"SQLL\0\x01";

/// Flags of a node, in the header and in gossip entries.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct NodeFlags(pub u16);

impl NodeFlags {
    pub const PRIMARY: u16 = 1;
    pub const REPLICA: u16 = 1 << 1;
    pub const SUSPECTED: u16 = 1 << 2;
    pub const FAILED: u16 = 1 << 3;
    pub const MYSELF: u16 = 1 << 4;
    pub const HANDSHAKE: u16 = 1 << 5;
    pub const NO_ADDRESS: u16 = 1 << 6;
    pub const MEET: u16 = 1 << 7;
    pub const MIGRATE_TO: u16 = 1 << 8;
    pub const NO_FAILOVER: u16 = 1 << 9;
    /// The sender reads published messages with a light header.
    pub const READS_LIGHT: u16 = 1 << 11;
    /// The node of a gossip entry answers late, but is not suspected yet. Only Squall nodes know this flag.
    pub const DOUBTED: u16 = 1 << 15;

    pub fn has(self, flag: u16) -> bool {
        self.0 & flag != 0
    }

    pub fn with(self, flag: u16, set: bool) -> NodeFlags {
        NodeFlags(if set { self.0 | flag } else { self.0 & !flag })
    }
}

/// The first byte of `mflags`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct MessageFlags {
    /// The sender is a primary that blocks writes for a manual failover, so its offset does not change. From
    /// a replica of Squall: it is loading its files, and has no offset yet.
    pub paused: bool,
    /// The sender is in a manual failover, or leads its group: vote for it although its primary has not
    /// failed.
    pub force_vote: bool,
    /// The sender reads extensions.
    pub extensions: bool,
    /// The sender is a replica of Squall that has lately received its shard's stream. This is the highest bit, which
    /// Redis and Valkey do not read.
    pub recent_copy: bool,
    /// The sender belongs to a cluster that runs itself and is made of groups. This is the bit below.
    pub has_groups: bool,
}

/// What a node says of itself in every message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Header {
    pub sender: NodeId,
    /// The primary that the sender replicates; `None`: it is a primary.
    pub primary: Option<NodeId>,
    pub current_epoch: Epoch,
    pub config_epoch: Epoch,
    pub repl_offset: u64,
    pub slots: SlotSet,
    /// The sender's announced address; empty: the address that the message comes from.
    pub host: String,
    pub ports: Ports,
    pub flags: NodeFlags,
    /// `cluster_state` at the sender.
    pub cluster_ok: bool,
    pub message_flags: MessageFlags,
    /// The header has Squall's mark.
    pub is_squall: bool,
    /// Digest of the sender's view of the cluster, if the header has Squall's mark.
    pub view_digest: u64,
    pub cluster_id: ClusterId,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Ports {
    pub client: u16,
    pub bus: u16,
    /// The other port for clients: the one without TLS if `client` is the one with TLS, and vice versa. Zero:
    /// none, or unknown.
    pub other_client: u16,
}

impl Ports {
    /// The bus port of a node with this client port, if the two lie as far apart as these.
    pub fn bus_port_for(self, client: u16) -> u16 {
        client.wrapping_add(self.bus.wrapping_sub(self.client))
    }
}

/// What a message says of a third node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GossipEntry {
    pub node: NodeId,
    /// Unix seconds; zero: no ping waits for an answer.
    pub ping_sent_s: u32,
    pub pong_received_s: u32,
    pub host: String,
    pub ports: Ports,
    pub flags: NodeFlags,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub enum GossipKind {
    Ping,
    Pong,
    Meet,
}

/// What follows the header of a message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Body {
    Gossip {
        kind: GossipKind,
        entries: Vec<GossipEntry>,
        extensions: Vec<Extension>,
    },
    Fail(NodeId),
    Publish(Published),
    VoteRequest,
    Vote,
    Update {
        config_epoch: Epoch,
        node: NodeId,
        slots: SlotSet,
    },
    ManualFailoverStart,
    /// A message between modules, which Squall does not have.
    Module,
    /// A message of `management`, which encodes it.
    Management(Bytes),
    /// An unknown type; it still shows that the sender is running.
    Unknown(u16),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Published {
    pub sharded: bool,
    pub channel: Bytes,
    pub message: Bytes,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Message {
    Full {
        header: Header,
        body: Body,
    },
    /// A message with a light header. The link tells its sender.
    Light(Published),
}

/// Message types, for counting.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub enum MessageKind {
    Ping,
    Pong,
    Meet,
    Fail,
    Publish,
    VoteRequest,
    Vote,
    Update,
    ManualFailoverStart,
    Module,
    PublishSharded,
    Management,
    Unknown,
}

impl MessageKind {
    pub const ALL: [MessageKind; 13] = [
        MessageKind::Ping,
        MessageKind::Pong,
        MessageKind::Meet,
        MessageKind::Fail,
        MessageKind::Publish,
        MessageKind::VoteRequest,
        MessageKind::Vote,
        MessageKind::Update,
        MessageKind::ManualFailoverStart,
        MessageKind::Module,
        MessageKind::PublishSharded,
        MessageKind::Management,
        MessageKind::Unknown,
    ];

    /// The name in CLUSTER INFO.
    pub fn name(self) -> &'static str {
        match self {
            MessageKind::Ping => "ping",
            MessageKind::Pong => "pong",
            MessageKind::Meet => "meet",
            MessageKind::Fail => "fail",
            MessageKind::Publish => "publish",
            MessageKind::VoteRequest => "auth-req",
            MessageKind::Vote => "auth-ack",
            MessageKind::Update => "update",
            MessageKind::ManualFailoverStart => "mfstart",
            MessageKind::Module => "module",
            MessageKind::PublishSharded => "publishshard",
            MessageKind::Management => "management",
            MessageKind::Unknown => "unknown",
        }
    }

    fn number(self) -> u16 {
        match self {
            MessageKind::Ping => 0,
            MessageKind::Pong => 1,
            MessageKind::Meet => 2,
            MessageKind::Fail => 3,
            MessageKind::Publish => 4,
            MessageKind::VoteRequest => 5,
            MessageKind::Vote => 6,
            MessageKind::Update => 7,
            MessageKind::ManualFailoverStart => 8,
            MessageKind::Module => 9,
            MessageKind::PublishSharded => 10,
            MessageKind::Management => SQUALL_TYPE,
            MessageKind::Unknown => u16::MAX,
        }
    }
}

impl Body {
    pub fn kind(&self) -> MessageKind {
        match self {
            Body::Gossip { kind: GossipKind::Ping, .. } => MessageKind::Ping,
            Body::Gossip { kind: GossipKind::Pong, .. } => MessageKind::Pong,
            Body::Gossip { kind: GossipKind::Meet, .. } => MessageKind::Meet,
            Body::Fail(_) => MessageKind::Fail,
            Body::Publish(published) => published.kind(),
            Body::VoteRequest => MessageKind::VoteRequest,
            Body::Vote => MessageKind::Vote,
            Body::Update { .. } => MessageKind::Update,
            Body::ManualFailoverStart => MessageKind::ManualFailoverStart,
            Body::Module => MessageKind::Module,
            Body::Management(_) => MessageKind::Management,
            Body::Unknown(_) => MessageKind::Unknown,
        }
    }
}

impl Published {
    pub fn kind(&self) -> MessageKind {
        if self.sharded { MessageKind::PublishSharded } else { MessageKind::Publish }
    }
}

/// Why a message is invalid. The link is closed then, because the next message cannot be found.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WireError {
    Signature,
    Version(u16),
    TooLong(usize),
    /// Shorter or longer than its type and counts require.
    Length {
        kind: u16,
        bytes: usize,
    },
    /// The epoch is higher than any cluster reaches. Believing a flipped bit would leave no epochs for
    /// further elections.
    Epoch(Epoch),
    SenderId,
    NodeId,
    Text,
    Extension,
}

impl std::fmt::Display for WireError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            WireError::Signature => f.write_str("not a message of the cluster bus"),
            WireError::Version(version) => write!(f, "version {version} of the bus is not spoken here"),
            WireError::TooLong(bytes) => write!(f, "a message of {bytes} bytes is too long"),
            WireError::Length { kind, bytes } => write!(f, "{bytes} bytes are no message of type {kind}"),
            WireError::Epoch(epoch) => write!(f, "the epoch {epoch} is beyond belief"),
            WireError::SenderId => f.write_str("the sender's name is none"),
            WireError::NodeId => f.write_str("a node's name is none"),
            WireError::Text => f.write_str("a text is none"),
            WireError::Extension => f.write_str("an extension does not fit"),
        }
    }
}
