//! Extensions after the gossip entries of PING, PONG and MEET: facts for which the header has no room.
//!
//! ```text
//! type 0  hostname          text, zero-terminated, filled with zeros to a multiple of 8
//! type 1  human node name   the same
//! type 2  forgotten node    | node id 40 | seconds 8 |
//! type 3  shard             | shard id 40 |
//! type 4  client address, IPv4; type 5 IPv6 (Valkey): text as above
//! type 4  a secret (Redis 8): 40 hexadecimal digits
//! type 6  client port; type 7 the one with TLS (Valkey): | port 2 | 0 6 |
//! type 0x5351 `availability-zone` of a node with `cluster-seeds` (Squall): text as above
//! type 0x5352 the port of the first shard in the same process (Squall): as type 6
//! type 0x5353 a pass that the sender offers; type 0x5354 one that it has taken (Squall): 40 hexadecimal digits
//! ```
//!
//! Unknown extensions are skipped, because newer servers may send more of them, and because Redis and Valkey
//! use one number for different things. Valkey's own extensions are sent only to nodes that read them.

use std::net::{Ipv4Addr, Ipv6Addr};

use bytes::{BufMut, BytesMut};

use super::{SQUALL_TYPE, WireError};
use crate::identity::ID_TEXT_BYTES;
use crate::{BusSecret, NodeId, ShardId};

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Extension {
    Hostname(String),
    HumanName(String),
    Forgotten { node: NodeId, seconds: u64 },
    Shard(ShardId),
    Secret(BusSecret),
    ClientIpv4(String),
    ClientIpv6(String),
    ClientPort(u16),
    ClientTlsPort(u16),
    Zone(String),
    FirstShardPort(u16),
    Pass(BusSecret),
    TakenPass(BusSecret),
    Unknown(u16),
}

const FIRST_SHARD_PORT_TYPE: u16 = SQUALL_TYPE + 1;
const PASS_TYPE: u16 = SQUALL_TYPE + 2;
const TAKEN_PASS_TYPE: u16 = SQUALL_TYPE + 3;
/// Length of an extension's own header.
const EXTENSION_HEADER_BYTES: usize = 8;
/// Longest text; other servers limit hostnames to it.
pub const TEXT_BYTES_MAX: usize = 255;

impl Extension {
    fn number(&self) -> u16 {
        match self {
            Extension::Hostname(_) => 0,
            Extension::HumanName(_) => 1,
            Extension::Forgotten { .. } => 2,
            Extension::Shard(_) => 3,
            Extension::Secret(_) | Extension::ClientIpv4(_) => 4,
            Extension::ClientIpv6(_) => 5,
            Extension::ClientPort(_) => 6,
            Extension::ClientTlsPort(_) => 7,
            Extension::Zone(_) => SQUALL_TYPE,
            Extension::FirstShardPort(_) => FIRST_SHARD_PORT_TYPE,
            Extension::Pass(_) => PASS_TYPE,
            Extension::TakenPass(_) => TAKEN_PASS_TYPE,
            Extension::Unknown(number) => *number,
        }
    }

    /// Whether only Valkey and Squall nodes give this number this meaning.
    pub(crate) fn is_valkey_only(&self) -> bool {
        matches!(self.number(), 4..=7 | SQUALL_TYPE..=TAKEN_PASS_TYPE)
    }

    pub(crate) fn encode(&self, output: &mut BytesMut) {
        let start = output.len();
        output.put_u32(0);
        output.put_u16(self.number());
        output.put_u16(0);
        match self {
            Extension::Hostname(text)
            | Extension::HumanName(text)
            | Extension::Zone(text)
            | Extension::ClientIpv4(text)
            | Extension::ClientIpv6(text) => {
                output.put_slice(text.as_bytes());
                output.put_u8(0);
            }
            Extension::Forgotten { node, seconds } => {
                output.put_slice(&node.text());
                output.put_u64(*seconds);
            }
            Extension::Secret(secret) | Extension::Pass(secret) | Extension::TakenPass(secret) => {
                output.put_slice(&secret.text())
            }
            Extension::Shard(shard) => output.put_slice(&shard.text()),
            Extension::ClientPort(port)
            | Extension::ClientTlsPort(port)
            | Extension::FirstShardPort(port) => output.put_u16(*port),
            Extension::Unknown(_) => {}
        }
        let len = (output.len() - start).next_multiple_of(8);
        output.resize(start + len, 0);
        output[start..start + 4].copy_from_slice(&(len as u32).to_be_bytes());
    }

    /// Decodes the extension at the beginning of `input`; returns it with the rest.
    pub(crate) fn decode(input: &[u8]) -> Result<(Extension, &[u8]), WireError> {
        let head = input.first_chunk::<EXTENSION_HEADER_BYTES>().ok_or(WireError::Extension)?;
        let len = u32::from_be_bytes([head[0], head[1], head[2], head[3]]) as usize;
        let kind = u16::from_be_bytes([head[4], head[5]]);
        if len < EXTENSION_HEADER_BYTES || !len.is_multiple_of(8) || len > input.len() {
            return Err(WireError::Extension);
        }
        let content = &input[EXTENSION_HEADER_BYTES..len];
        let rest = &input[len..];
        Ok((Extension::read(kind, content).unwrap_or(Extension::Unknown(kind)), rest))
    }

    /// `None`: the content is not valid for this type.
    fn read(kind: u16, content: &[u8]) -> Option<Extension> {
        let id = || content.get(..ID_TEXT_BYTES);
        Some(match kind {
            0 => Extension::Hostname(text(content)?),
            1 => Extension::HumanName(text(content)?),
            2 => Extension::Forgotten {
                node: NodeId::parse(id()?)?,
                seconds: u64::from_be_bytes(*content[ID_TEXT_BYTES..].first_chunk()?),
            },
            3 => Extension::Shard(ShardId::parse(id()?)?),
            4 if let Some(secret) = BusSecret::parse(content) => Extension::Secret(secret),
            4 => Extension::ClientIpv4(text(content).filter(|text| text.parse::<Ipv4Addr>().is_ok())?),
            5 => Extension::ClientIpv6(text(content).filter(|text| text.parse::<Ipv6Addr>().is_ok())?),
            6 => Extension::ClientPort(port(content)?),
            7 => Extension::ClientTlsPort(port(content)?),
            SQUALL_TYPE => Extension::Zone(text(content)?),
            FIRST_SHARD_PORT_TYPE => Extension::FirstShardPort(port(content)?),
            PASS_TYPE => Extension::Pass(BusSecret::parse(content)?),
            TAKEN_PASS_TYPE => Extension::TakenPass(BusSecret::parse(content)?),
            _ => return None,
        })
    }
}

fn port(content: &[u8]) -> Option<u16> {
    content.first_chunk().map(|bytes| u16::from_be_bytes(*bytes))
}

/// A text without white space, control characters and separators of nodes.conf.
fn text(bytes: &[u8]) -> Option<String> {
    let end = bytes.iter().position(|&byte| byte == 0)?;
    let text = std::str::from_utf8(&bytes[..end]).ok()?;
    let is_forbidden =
        |letter: char| letter.is_whitespace() || letter.is_control() || ",\"'\\=".contains(letter);
    if text.len() > TEXT_BYTES_MAX || text.contains(is_forbidden) {
        return None;
    }
    Some(text.to_owned())
}
