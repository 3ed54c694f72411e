//! Push messages. RESP2 arrays and RESP3 pushes differ only in their first byte, so a message is encoded once
//! without it and shared by all subscribers.

use bytes::{BufMut, Bytes, BytesMut};
use squall_resp::{OUTPUT_COPY_BYTES_MAX, Output, Protocol, encode_command};

use crate::ClientId;

/// An encoded message. Cloning is cheap.
#[derive(Clone, Debug)]
pub struct Message {
    /// Everything but the first byte.
    body: Bytes,
    /// What follows, and is the same for all patterns that match: the channel and the text of a published message.
    shared: Bytes,
}

impl Message {
    /// Encodes the parts as bulk strings.
    pub fn of(parts: &[&[u8]]) -> Message {
        let mut encoded = BytesMut::new();
        encode_command(&mut encoded, parts.iter().copied());
        Message::whole(encoded.freeze().slice(1..))
    }

    fn whole(body: Bytes) -> Message {
        Message { body, shared: Bytes::new() }
    }

    /// The last two parts of a published message.
    pub(super) fn encode_published(channel: &[u8], text: &[u8]) -> Bytes {
        let mut encoded = BytesMut::with_capacity(channel.len() + text.len() + 32);
        put_bulk(&mut encoded, channel);
        put_bulk(&mut encoded, text);
        encoded.freeze()
    }

    /// The parts `first`, and then those of [`Message::encode_published`].
    pub(super) fn published(first: &[&[u8]], shared: Bytes) -> Message {
        let mut body = BytesMut::with_capacity(64);
        put_number(&mut body, first.len() + 2);
        first.iter().for_each(|part| put_bulk(&mut body, part));
        Message { body: body.freeze(), shared }
    }

    /// The confirmation of SUBSCRIBE and its like for one channel. `name` is `None` if there was nothing to
    /// unsubscribe from.
    pub fn confirmation(verb: &str, name: Option<&[u8]>, count: usize, protocol: Protocol) -> Message {
        let mut body = BytesMut::with_capacity(64);
        body.put_slice(b"3\r\n");
        put_bulk(&mut body, verb.as_bytes());
        match (name, protocol) {
            (Some(name), _) => put_bulk(&mut body, name),
            (None, Protocol::Resp2) => body.put_slice(b"$-1\r\n"),
            (None, Protocol::Resp3) => body.put_slice(b"_\r\n"),
        }
        body.put_slice(format!(":{count}\r\n").as_bytes());
        Message::whole(body.freeze())
    }

    /// Invalidates keys in the cache of a client, or all of them. In RESP2 this is a message on a channel.
    pub fn invalidation(channel: Option<&[u8]>, keys: Option<&[Bytes]>) -> Message {
        let mut body = BytesMut::with_capacity(64);
        match channel {
            Some(channel) => {
                body.put_slice(b"3\r\n");
                put_bulk(&mut body, b"message");
                put_bulk(&mut body, channel);
            }
            None => {
                body.put_slice(b"2\r\n");
                put_bulk(&mut body, b"invalidate");
            }
        }
        match keys {
            Some(keys) => {
                body.put_slice(format!("*{}\r\n", keys.len()).as_bytes());
                keys.iter().for_each(|key| put_bulk(&mut body, key));
            }
            None if channel.is_some() => body.put_slice(b"$-1\r\n"),
            None => body.put_slice(b"_\r\n"),
        }
        Message::whole(body.freeze())
    }

    /// Tells a client that the client which received its invalidations has disconnected.
    pub fn broken_redirection(target: ClientId) -> Message {
        let mut body = BytesMut::with_capacity(64);
        body.put_slice(b"2\r\n");
        put_bulk(&mut body, b"tracking-redir-broken");
        body.put_slice(format!(":{}\r\n", target.0).as_bytes());
        Message::whole(body.freeze())
    }

    /// Writes the message in the given protocol.
    pub fn write(&self, output: &mut Output, protocol: Protocol) {
        output.extend(match protocol {
            Protocol::Resp2 => b"*",
            Protocol::Resp3 => b">",
        });
        output.push_bytes(self.body.clone());
        match self.shared.len() > OUTPUT_COPY_BYTES_MAX {
            true => output.lend(self.shared.clone(), None),
            false => output.extend(&self.shared),
        }
    }
}

fn put_bulk(body: &mut BytesMut, bytes: &[u8]) {
    body.put_u8(b'$');
    put_number(body, bytes.len());
    body.put_slice(bytes);
    body.put_slice(b"\r\n");
}

fn put_number(body: &mut BytesMut, number: usize) {
    body.put_slice(itoa::Buffer::new().format(number).as_bytes());
    body.put_slice(b"\r\n");
}
