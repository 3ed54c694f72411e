//! Messages of PUBLISH between sites. They are sent at most once, and only to the sites that are connected.
//!
//! Each message keeps its place among its author's batches, at the sender and at the receiver. Otherwise:
//!
//! 1. A client of fra writes a key, and publishes that it has done so.
//! 2. At nyc, the batch waits for one of sgp that fra had seen.
//! 3. A subscriber at nyc gets the message, reads the key, and finds the old value.

use std::collections::VecDeque;

use super::{Action, Connection, Exchange};
use crate::ledger::Ledger;
use crate::message::Message;
use crate::version_vector::VersionVector;

/// Further messages for or from one site are dropped while this many bytes wait.
const WAITING_BYTES_MAX: usize = 32 << 20;
const MESSAGE_OVERHEAD_BYTES: usize = 128;

/// A channel, and what is published there.
pub type Published = (Vec<u8>, Vec<u8>);

/// A queue of messages, each with the batches that have to go before it.
#[derive(Clone, Debug, Default)]
pub(super) struct MessageQueue {
    messages: VecDeque<(VersionVector, Published)>,
    bytes: usize,
}

impl MessageQueue {
    pub fn push(&mut self, after: VersionVector, message: Published) {
        if self.bytes < WAITING_BYTES_MAX {
            self.bytes += size(&message);
            self.messages.push_back((after, message));
        }
    }

    fn pop(&mut self, is_due: impl FnOnce(&VersionVector) -> bool) -> Option<Published> {
        let (_, message) = self.messages.pop_front_if(|(after, _)| is_due(after))?;
        self.bytes -= size(&message);
        Some(message)
    }
}

fn size((channel, message): &Published) -> usize {
    channel.len() + message.len() + MESSAGE_OVERHEAD_BYTES
}

impl Exchange {
    /// Queues a message behind all that this writer has written.
    pub fn publish(&mut self, message: &Published, ledger: Option<&Ledger>) {
        let mut after = VersionVector::default();
        after.raise(self.writer, ledger.map_or(0, |ledger| ledger.seen.of(self.writer)));
        for peer in self.peers.values_mut().filter(|peer| peer.is_answering) {
            peer.outgoing.push(after.clone(), message.clone());
        }
    }

    /// Sends the messages whose preceding batches have been sent, and so is to be called after
    /// [`Exchange::send_batches`]. Messages wait while `has_room` is false for their connection.
    pub fn send_messages(&mut self, has_room: impl Fn(Connection) -> bool) {
        for peer in self.peers.values_mut() {
            let Some(connection) = peer.dialed.filter(|it| has_room(*it)) else { continue };
            let Some(status) = &peer.status else { continue };
            let is_sent = |(writer, number)| peer.sent.of(writer).max(status.seen.of(writer)) >= number;
            while let Some((channel, message)) = peer.outgoing.pop(|after| after.iter().all(is_sent)) {
                self.actions.push_back(Action::Send(connection, Message::Publish { channel, message }));
            }
        }
    }

    /// Takes the next message of another site whose preceding batches have been applied.
    pub fn next_message(&mut self, ledger: Option<&Ledger>) -> Option<Published> {
        let is_due = |after: &VersionVector| ledger.is_none_or(|ledger| ledger.seen.covers(after));
        self.peers.values_mut().find_map(|peer| peer.incoming.pop(is_due))
    }
}
