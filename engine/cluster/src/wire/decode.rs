//! Decodes messages; the input is not trusted.

use bytes::Bytes;

use super::{
    ADDRESS_BYTES, Body, EPOCH_MAX, Extension, GOSSIP_BYTES, GossipEntry, GossipKind, HEADER_BYTES, Header,
    LIGHT, LIGHT_HEADER_BYTES, MESSAGE_BYTES_MAX, Message, MessageFlags, NodeFlags, Ports, Published,
    SQUALL_MARK, SQUALL_TYPE, WireError,
};
use crate::identity::ID_TEXT_BYTES;
use crate::slots::SlotSet;
use crate::{ClusterId, Epoch, NodeId};

/// The length of the message at the beginning of `input`, once its first eight bytes are there. `bytes_max`:
/// the longest message that this sender may send.
pub fn message_bytes(input: &[u8], bytes_max: usize) -> Result<Option<usize>, WireError> {
    let signature = &input[..input.len().min(4)];
    if !b"RCmb".starts_with(signature) {
        return Err(WireError::Signature);
    }
    let Some(head) = input.first_chunk::<8>() else { return Ok(None) };
    let len = u32::from_be_bytes([head[4], head[5], head[6], head[7]]) as usize;
    if len < LIGHT_HEADER_BYTES {
        return Err(WireError::Length { kind: 0, bytes: len });
    }
    if len > bytes_max.min(MESSAGE_BYTES_MAX) {
        return Err(WireError::TooLong(len));
    }
    Ok(Some(len))
}

/// Decodes one whole message of the length that [`message_bytes`] returned.
pub fn decode(frame: &Bytes) -> Result<Message, WireError> {
    if frame.len() < LIGHT_HEADER_BYTES {
        return Err(WireError::Length { kind: 0, bytes: frame.len() });
    }
    let mut fields = FieldReader { rest: frame };
    if fields.array::<4>() != *b"RCmb" {
        return Err(WireError::Signature);
    }
    let len = fields.u32() as usize;
    let version = fields.u16();
    let client_port = fields.u16();
    let kind = fields.u16();
    let entries = fields.u16();
    let wrong_length = WireError::Length { kind, bytes: frame.len() };
    if len != frame.len() {
        return Err(wrong_length);
    }
    if version != 1 {
        return Err(WireError::Version(version));
    }
    if kind & LIGHT != 0 {
        let sharded = match kind & !LIGHT {
            4 => false,
            10 => true,
            _ => return Err(wrong_length),
        };
        return Ok(Message::Light(
            published(frame.slice(LIGHT_HEADER_BYTES..), sharded).ok_or(wrong_length)?,
        ));
    }
    if frame.len() < HEADER_BYTES {
        return Err(wrong_length);
    }
    let (header, extensions) = header(fields, client_port)?;
    let data = frame.slice(HEADER_BYTES..);
    let body = match kind {
        0..=2 => {
            let kind = [GossipKind::Ping, GossipKind::Pong, GossipKind::Meet][usize::from(kind)];
            gossip(kind, &data, entries, extensions).transpose()?.ok_or(wrong_length)?
        }
        3 => Body::Fail(node_id(data.as_ref().try_into().map_err(|_| wrong_length)?)?),
        4 | 10 => Body::Publish(published(data, kind == 10).ok_or(wrong_length)?),
        5 | 6 | 8 if !data.is_empty() => return Err(wrong_length),
        5 => Body::VoteRequest,
        6 => Body::Vote,
        7 => update(&data, wrong_length)?,
        8 => Body::ManualFailoverStart,
        9 => Body::Module,
        SQUALL_TYPE => Body::Management(data),
        other => Body::Unknown(other),
    };
    Ok(Message::Full { header, body })
}

/// The header after its first sixteen bytes, and the number of extensions.
fn header(mut fields: FieldReader<'_>, client_port: u16) -> Result<(Header, u16), WireError> {
    let current_epoch = epoch(&mut fields)?;
    let config_epoch = epoch(&mut fields)?;
    let repl_offset = fields.u64();
    let sender = NodeId::parse(&fields.array::<ID_TEXT_BYTES>()).ok_or(WireError::SenderId)?;
    let slots = SlotSet::from_wire(fields.bytes::<2048>());
    let primary = optional_node_id(&fields.array::<ID_TEXT_BYTES>())?;
    let host = address(&fields.array::<ADDRESS_BYTES>())?;
    let extensions = fields.u16();
    let mark = fields.array::<6>();
    let [_, _] = fields.array::<2>();
    let view = fields.u64();
    let cluster = ClusterId(fields.u64());
    let _ = fields.array::<6>();
    let other = fields.u16();
    let bus = fields.u16();
    let flags = NodeFlags(fields.u16());
    let [state] = fields.array::<1>();
    let [message, _, _] = fields.array::<3>();
    let header = Header {
        sender,
        primary,
        current_epoch,
        config_epoch,
        repl_offset,
        slots,
        host,
        // Without a bus port the default one applies.
        ports: Ports { client: client_port, bus: bus_port(bus, client_port), other_client: other },
        flags,
        cluster_ok: state == 0,
        message_flags: MessageFlags {
            paused: message & 1 != 0,
            force_vote: message & 2 != 0,
            extensions: message & 4 != 0,
            recent_copy: message & 128 != 0,
            has_groups: message & 64 != 0,
        },
        is_squall: mark == SQUALL_MARK,
        view_digest: if mark == SQUALL_MARK { view } else { 0 },
        cluster_id: if mark == SQUALL_MARK { cluster } else { ClusterId::UNMANAGED },
    };
    Ok((header, extensions))
}

/// Decodes the data of a PING, PONG or MEET. Returns `None` if its length does not fit the counts in the
/// header.
fn gossip(kind: GossipKind, data: &[u8], entries: u16, extensions: u16) -> Option<Result<Body, WireError>> {
    let (entry_bytes, mut rest) = data.split_at_checked(usize::from(entries) * GOSSIP_BYTES)?;
    let entries: Result<Vec<GossipEntry>, WireError> =
        entry_bytes.as_chunks::<GOSSIP_BYTES>().0.iter().map(entry).collect();
    let mut decoded = Vec::new();
    for _ in 0..extensions {
        match Extension::decode(rest) {
            Ok((extension, after)) => {
                decoded.push(extension);
                rest = after;
            }
            Err(error) => return Some(Err(error)),
        }
    }
    if !rest.is_empty() {
        return None;
    }
    Some(entries.map(|entries| Body::Gossip { kind, entries, extensions: decoded }))
}

fn entry(bytes: &[u8; GOSSIP_BYTES]) -> Result<GossipEntry, WireError> {
    let mut fields = FieldReader { rest: bytes };
    let node = node_id(&fields.array::<ID_TEXT_BYTES>())?;
    let ping_sent_s = fields.u32();
    let pong_received_s = fields.u32();
    let host = address(&fields.array::<ADDRESS_BYTES>())?;
    let client = fields.u16();
    let bus = fields.u16();
    let flags = NodeFlags(fields.u16());
    let other = fields.u16();
    let ports = Ports { client, bus: bus_port(bus, client), other_client: other };
    Ok(GossipEntry { node, ping_sent_s, pong_received_s, host, ports, flags })
}

fn update(data: &[u8], wrong_length: WireError) -> Result<Body, WireError> {
    if data.len() != 8 + ID_TEXT_BYTES + 2048 {
        return Err(wrong_length);
    }
    let mut fields = FieldReader { rest: data };
    let config_epoch = epoch(&mut fields)?;
    let node = node_id(&fields.array::<ID_TEXT_BYTES>())?;
    Ok(Body::Update { config_epoch, node, slots: SlotSet::from_wire(fields.bytes::<2048>()) })
}

fn published(data: Bytes, sharded: bool) -> Option<Published> {
    let lengths = data.first_chunk::<8>()?;
    let channel = u32::from_be_bytes([lengths[0], lengths[1], lengths[2], lengths[3]]) as usize;
    let message = u32::from_be_bytes([lengths[4], lengths[5], lengths[6], lengths[7]]) as usize;
    let middle = channel.checked_add(8)?;
    if middle.checked_add(message)? != data.len() {
        return None;
    }
    Some(Published { sharded, channel: data.slice(8..middle), message: data.slice(middle..) })
}

fn bus_port(bus: u16, client: u16) -> u16 {
    if bus == 0 { client.saturating_add(10_000) } else { bus }
}

fn epoch(fields: &mut FieldReader<'_>) -> Result<Epoch, WireError> {
    let epoch = Epoch(fields.u64());
    if epoch <= EPOCH_MAX { Ok(epoch) } else { Err(WireError::Epoch(epoch)) }
}

fn node_id(bytes: &[u8; ID_TEXT_BYTES]) -> Result<NodeId, WireError> {
    NodeId::parse(bytes).ok_or(WireError::NodeId)
}

/// A node id, or none if the bytes are zero.
fn optional_node_id(bytes: &[u8; ID_TEXT_BYTES]) -> Result<Option<NodeId>, WireError> {
    if bytes[0] == 0 { Ok(None) } else { node_id(bytes).map(Some) }
}

/// An IP address or a hostname, up to the first zero.
fn address(bytes: &[u8; ADDRESS_BYTES]) -> Result<String, WireError> {
    let end = bytes.iter().position(|&byte| byte == 0).ok_or(WireError::Text)?;
    if !is_address(&bytes[..end]) {
        return Err(WireError::Text);
    }
    Ok(String::from_utf8(bytes[..end].to_vec()).expect("ASCII"))
}

pub(crate) fn is_address(text: &[u8]) -> bool {
    let is_allowed =
        |&byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b':' | b'-' | b'_' | b'%');
    text.len() < ADDRESS_BYTES && text.iter().all(is_allowed)
}

/// Reads fields of fixed length; the total length has been checked before.
struct FieldReader<'a> {
    rest: &'a [u8],
}

impl<'a> FieldReader<'a> {
    fn bytes<const N: usize>(&mut self) -> &'a [u8; N] {
        let (field, rest) = self.rest.split_first_chunk::<N>().expect("the length was checked before");
        self.rest = rest;
        field
    }

    fn array<const N: usize>(&mut self) -> [u8; N] {
        *self.bytes::<N>()
    }

    fn u16(&mut self) -> u16 {
        u16::from_be_bytes(self.array())
    }

    fn u32(&mut self) -> u32 {
        u32::from_be_bytes(self.array())
    }

    fn u64(&mut self) -> u64 {
        u64::from_be_bytes(self.array())
    }
}
