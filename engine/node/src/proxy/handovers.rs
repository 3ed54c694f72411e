//! Keeps the messages of a shard channel in order when its slot moves.
//!
//! The messages then come over two links, and could overtake each other:
//!
//! 1. A publishes a message, which is delayed on its link.
//! 2. The slot moves to B, which publishes a second message.
//! 3. The subscriber gets the second message before the first.
//!
//! So the new owner announces the slot before its first message. Its messages are held until the other
//! primaries have answered a heartbeat, since that answer follows all that the former owner has published.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use squall_commands::Engine;
use squall_commands::proxy::forwarded::IMPORTED;
use squall_store::{Slot, slot_of};

use super::links::Awaited;
use super::queue::ProxyClient;
use super::{Proxy, frames};
use crate::effect::{Effects, LinkId};

/// The slots for which a client's messages are held.
#[derive(Default)]
pub(super) struct Handovers {
    pub by_slot: BTreeMap<Slot, Handover>,
    /// The length of all held messages.
    pub bytes: usize,
}

pub(super) struct Handover {
    /// The link to the new owner.
    owner: LinkId,
    /// The links to other primaries that have yet to answer their heartbeat.
    unanswered: BTreeSet<LinkId>,
    pub messages: Vec<Bytes>,
}

impl Proxy {
    /// Passes a push on to its client, or holds it.
    pub(super) fn order_push(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        client: &mut ProxyClient,
        link: LinkId,
        frame: &[u8],
    ) {
        let mut words = frames::elements(frame).map_while(frames::content);
        match (words.next(), words.next()) {
            (Some(IMPORTED), Some(number)) => {
                if let Some(slot) =
                    str::from_utf8(number).ok().and_then(|text| Slot::checked(text.parse().ok()?))
                {
                    self.begin_handover(engine, effects, client, link, slot);
                }
            }
            (Some(b"smessage"), Some(channel))
                if !client.handovers.by_slot.is_empty()
                    && let Some(handover) = client.handovers.by_slot.get_mut(&slot_of(channel))
                    && handover.owner == link =>
            {
                client.handovers.bytes += frame.len();
                handover.messages.push(Bytes::copy_from_slice(frame));
            }
            _ if client.must_close => {}
            _ => client.take_push(engine, frame),
        }
    }

    /// Starts holding the messages of a slot that has been announced on the link `owner`.
    fn begin_handover(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        client: &mut ProxyClient,
        owner: LinkId,
        slot: Slot,
    ) {
        // If the slot moves again during a handover, nothing tells which of the two moves was the first. The
        // client is disconnected rather than given messages in the wrong order.
        client.must_close |= client.handovers.by_slot.contains_key(&slot);
        let mut unanswered = BTreeSet::new();
        for id in client.own_links.values().filter(|id| **id != owner) {
            // Behind a blocking request, the answer could take any time.
            if let Some(link) = self.links.get_mut(*id).filter(|link| link.is_listening && !link.may_block())
            {
                link.send_heartbeat(effects, Awaited::Handover(slot), engine.data.now.mono);
                unanswered.insert(*id);
            }
        }
        if !unanswered.is_empty() {
            client.handovers.by_slot.insert(slot, Handover { owner, unanswered, messages: Vec::new() });
        }
    }
}

impl ProxyClient {
    /// Notes that a primary has answered the heartbeat of a handover. The last answer releases the held
    /// messages.
    pub fn advance_handover(&mut self, engine: &Engine, link: LinkId, slot: Slot) {
        let Some(handover) = self.handovers.by_slot.get_mut(&slot) else { return };
        handover.unanswered.remove(&link);
        if handover.unanswered.is_empty() && !self.must_close {
            for frame in self.handovers.by_slot.remove(&slot).into_iter().flat_map(|done| done.messages) {
                self.handovers.bytes -= frame.len();
                self.take_push(engine, &frame);
            }
        }
    }
}
