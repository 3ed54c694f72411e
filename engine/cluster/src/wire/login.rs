//! The messages with which two Squall nodes prove a password to each other. They have the type 0x5352 and a blank
//! header, which tells a stranger nothing, and which other servers skip as that of an unknown node.

use bytes::{BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};

use super::{HEADER_BYTES, SQUALL_TYPE, WireError};
use crate::NodeId;

const LOGIN_TYPE: u16 = SQUALL_TYPE + 1;
const TYPE_OFFSET: usize = 12;
const SENDER_OFFSET: usize = 40;

/// A random number that is used for one login.
pub type Nonce = [u8; 16];
/// An HMAC-SHA-256.
pub type Proof = [u8; 32];

/// A step of a login. The dialler is the node that has opened the link, and the acceptor is the other one.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum LoginMessage {
    /// The dialler begins a login.
    Hello(Nonce),
    /// The acceptor asks for proofs.
    Challenge(Nonce),
    /// The dialler proves each of its passwords.
    Proofs { sender: NodeId, proofs: Vec<Proof> },
    /// The acceptor proves one of those passwords in turn.
    Confirmation { sender: NodeId, proof: Proof },
    /// The acceptor takes none of those passwords.
    Mismatch,
    /// The acceptor ignores the messages of this link until the dialler has logged in.
    Required,
}

impl LoginMessage {
    pub fn encode(&self) -> Bytes {
        let data = postcard::to_vec(self).expect("a vector takes everything");
        let mut output = BytesMut::with_capacity(HEADER_BYTES + data.len());
        output.put_slice(b"RCmb");
        output.put_u32((HEADER_BYTES + data.len()) as u32);
        output.put_u16(1);
        output.put_u16(0);
        output.put_u16(LOGIN_TYPE);
        output.resize(SENDER_OFFSET, 0);
        output.put_slice(&NodeId::default().text());
        output.resize(HEADER_BYTES, 0);
        output.put_slice(&data);
        output.freeze()
    }

    /// Decodes one whole message. Returns `None` if it is of another type.
    pub fn decode(frame: &[u8]) -> Option<Result<LoginMessage, WireError>> {
        if *frame.get(TYPE_OFFSET..)?.first_chunk()? != LOGIN_TYPE.to_be_bytes() {
            return None;
        }
        let message = frame.get(HEADER_BYTES..).and_then(|data| postcard::from_bytes(data).ok());
        Some(message.ok_or(WireError::Length { kind: LOGIN_TYPE, bytes: frame.len() }))
    }
}
