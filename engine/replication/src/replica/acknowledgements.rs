//! What a replica tells its primary about its progress.
//!
//! ```text
//! REPLCONF ACK <applied> [FACK <in the append-only file, on disk>] [SECURED <secured on request>]
//! ```

use squall_clock::{Mono, Nanos};

use super::{ACK_DELAY_MAX, KEEPALIVE_PERIOD, Replica};
use crate::ReplOffset;

impl Replica {
    /// Sends the applied offset: each second, and when the primary asks for it.
    pub fn acknowledge(&mut self, now: Mono) {
        assert!(self.is_streaming(), "the link is streaming");
        self.next_keepalive = now + self.ack_repeat_delay.unwrap_or(KEEPALIVE_PERIOD);
        self.ack_repeat_delay =
            self.ack_repeat_delay.map(|after| Nanos(after.0 * 2)).filter(|after| *after < KEEPALIVE_PERIOD);
        let offset = self.position.expect("a stream has a position").offset;
        let applied = offset.to_string();
        // The primary disconnects a replica that claims more than it was sent, so no more than the applied
        // offset is claimed.
        let durable = self.durable_offset.map(|durable| durable.min(offset).to_string());
        let secured = self.secured_offset.map(|secured| secured.to_string());
        let mut words: Vec<&[u8]> = vec![b"REPLCONF", b"ACK", applied.as_bytes()];
        if let Some(durable) = &durable {
            words.extend([b"FACK", durable.as_bytes()]);
        }
        if let Some(secured) = &secured {
            words.extend([b"SECURED", secured.as_bytes()]);
        }
        self.send_command(&words);
    }

    /// Reports up to which offset the append-only file is on disk, or `None` without such a file. A change is
    /// acknowledged soon, because WAITAOF may be waiting for it.
    pub fn set_durable_offset(&mut self, durable: Option<ReplOffset>, now: Mono) {
        if std::mem::replace(&mut self.durable_offset, durable) != durable {
            self.next_keepalive = self.next_keepalive.min(now + ACK_DELAY_MAX);
        }
    }

    /// Reports that the stream is secured up to this offset, as the primary has asked. The primary is told at
    /// once, because its clients may be paused until it knows.
    pub fn note_secured(&mut self, offset: ReplOffset, now: Mono) {
        self.secured_offset = Some(offset);
        self.acknowledge(now);
    }
}
