//! Any bytes on the cluster bus: the decoder does not panic, and a decoded message can be encoded and decoded again.
#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use squall_cluster::wire::{MESSAGE_BYTES_MAX, Message, decode, encode, message_bytes};

fuzz_target!(|data: &[u8]| {
    let _ = message_bytes(data, MESSAGE_BYTES_MAX);
    let mut framed = data.to_vec();
    if framed.len() >= 8 {
        let len = (framed.len() as u32).to_be_bytes();
        framed[4..8].copy_from_slice(&len);
    }
    if let Ok(Message::Full { header, body }) = decode(&Bytes::from(framed)) {
        let again = decode(&encode(&header, &body)).expect("a decoded message can be encoded");
        assert!(matches!(again, Message::Full { header: same, .. } if same.sender == header.sender));
    }
});
