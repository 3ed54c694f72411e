//! Faults on the cluster bus. Messages are distinguished by type, so a fault can drop or delay only votes, or only
//! pongs. Votes are also recorded, so that a checker can count them.
//!
//! Bytes written to a bus port are split into frames. A delayed frame also delays all later frames on the same
//! connection, as TCP would. The connection of the opposite direction is not affected.
//!
//! ```text
//! frame  [ RCmb | length: u32 | version: u16 | port: u16 | type: u16 | count: u16 | current epoch: u64 | ... 16 bytes
//!        | sender's ID: 40 bytes | ... ]
//! ```

use std::collections::VecDeque;
use std::fmt;

use bytes::BytesMut;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_clock::{Mono, Nanos};

use crate::connection::{ConnectionId, SegmentFlag, Side};
use crate::event_queue::Event;
use crate::machine::MachineId;
use crate::random::{below, seeded_rng};
use crate::world::{World, WorldState};

/// The cluster bus port of all servers.
pub(crate) const BUS_PORT: u16 = 16_379;
const KIND_OFFSET: usize = 12;
const EPOCH_OFFSET: usize = 16;
const SENDER_OFFSET: usize = 40;
const NAME_BYTES: usize = 40;
/// Length of the part that describes the sender itself.
const HEADER_BYTES: usize = 2_256;
const CORRUPTED_BITS: u32 = 3;
/// This bit of the type marks the light header.
const LIGHT_HEADER_BIT: u16 = 0x8000;

/// Message types of the cluster bus.
#[allow(missing_docs, reason = "the names are those of the protocol")]
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, JsonSchema, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum BusMessage {
    Ping,
    Pong,
    Meet,
    Fail,
    Publish,
    VoteRequest,
    Vote,
    Update,
    HandOver,
    Module,
    PublishShard,
}

/// A vote, as its voter sent it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Vote {
    /// When the vote was sent.
    pub at: Mono,
    /// The voter's node ID, which survives restarts.
    pub voter: String,
    /// The epoch of the election.
    pub epoch: u64,
    /// The machine that received the vote.
    pub candidate: String,
}

/// A fault for messages from one machine to another.
#[derive(Clone, Debug)]
pub(crate) struct BusRule {
    pub(crate) id: u64,
    pub(crate) from: MachineId,
    pub(crate) to: MachineId,
    pub(crate) messages: Vec<BusMessage>,
    pub(crate) fault: BusFault,
}

/// What happens to the messages.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BusFault {
    /// The messages are lost.
    Dropped,
    /// The messages arrive later by this time.
    Delayed(Nanos),
    /// Some bits behind the sender's own fields are inverted. The bus has no checksum, and nodes accept any slot or
    /// epoch that its owner claims, so the sender's own fields must stay intact.
    Garbled,
}

/// All active faults, and all votes so far.
#[derive(Default)]
pub(crate) struct BusState {
    pub(crate) rules: Vec<BusRule>,
    pub(crate) last_rule: u64,
    pub(crate) votes: Vec<Vote>,
    corrupted_frames: u64,
}

/// One direction of a bus connection: an incomplete frame, and the delayed frames.
#[derive(Default)]
pub(crate) struct FrameBuffer {
    partial: BytesMut,
    /// The bytes that a frame still lacks whose beginning has been sent, and the fault that it has met.
    rest: Option<(usize, Option<BusFault>)>,
    held: VecDeque<(Mono, BytesMut)>,
}

/// A frame or a part of one.
struct Piece {
    bytes: BytesMut,
    /// The type of the frame that begins with it.
    message: Option<BusMessage>,
    fault: Option<BusFault>,
}

impl FrameBuffer {
    /// Removes what can be sent next. That is a whole frame, unless an incomplete one fills the window. Nobody would
    /// acknowledge those bytes, so they would stop the connection for good.
    fn next_piece(
        &mut self,
        window: usize,
        fault_for: impl Fn(BusMessage) -> Option<BusFault>,
    ) -> Option<Piece> {
        if let Some((lacking, fault)) = self.rest {
            let len = Some(lacking.min(self.partial.len())).filter(|len| *len > 0)?;
            self.rest = (len < lacking).then_some((lacking - len, fault));
            return Some(Piece { bytes: self.partial.split_to(len), message: None, fault });
        }
        let (bytes, lacking) = match next_frame(&mut self.partial) {
            Some(frame) => (frame, 0),
            None if self.partial.len() >= window => {
                let lacking = frame_len(self.partial.first_chunk()?) - self.partial.len();
                (self.partial.split(), lacking)
            }
            None => return None,
        };
        let message = BusMessage::from_frame(&bytes);
        let fault = message.and_then(fault_for);
        self.rest = (lacking > 0).then_some((lacking, fault));
        Some(Piece { bytes, message, fault })
    }
}

impl BusFault {
    pub(crate) fn from_options(delay: Option<Nanos>, garbled: bool) -> BusFault {
        match delay {
            _ if garbled => BusFault::Garbled,
            Some(delay) => BusFault::Delayed(delay),
            None => BusFault::Dropped,
        }
    }
}

impl BusMessage {
    const ALL: [BusMessage; 11] = [
        BusMessage::Ping,
        BusMessage::Pong,
        BusMessage::Meet,
        BusMessage::Fail,
        BusMessage::Publish,
        BusMessage::VoteRequest,
        BusMessage::Vote,
        BusMessage::Update,
        BusMessage::HandOver,
        BusMessage::Module,
        BusMessage::PublishShard,
    ];

    fn from_frame(frame: &[u8]) -> Option<BusMessage> {
        let kind = u16::from_be_bytes(frame.get(KIND_OFFSET..KIND_OFFSET + 2)?.try_into().ok()?);
        BusMessage::ALL.get(usize::from(kind & !LIGHT_HEADER_BIT)).copied()
    }
}

impl fmt::Display for BusMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl World {
    /// Adds a fault for messages of these types from one machine to another.
    pub(crate) fn add_bus_fault(
        &self,
        from: MachineId,
        to: MachineId,
        messages: &[BusMessage],
        fault: BusFault,
    ) -> u64 {
        let mut state = self.state();
        state.bus.last_rule += 1;
        let number = state.bus.last_rule;
        state.bus.rules.push(BusRule { id: number, from, to, messages: messages.to_vec(), fault });
        number
    }

    pub(crate) fn remove_bus_fault(&self, number: u64) {
        self.state().bus.rules.retain(|rule| rule.id != number);
    }

    /// All votes so far, in order.
    pub fn votes(&self) -> Vec<Vote> {
        self.state().bus.votes.clone()
    }

    fn release_held_frames(&self, id: ConnectionId, side: Side) {
        let mut state = self.state();
        let now = state.now;
        loop {
            let Some(connection) = state.connections.get_mut(id) else { return };
            let Some(framing) = &mut connection.pipe(side).frames else { return };
            if framing.held.front().is_none_or(|(due, _)| *due > now) {
                return;
            }
            let (_, bytes) = framing.held.pop_front().expect("looked at above");
            state.send(id, side, bytes, SegmentFlag::None);
        }
    }
}

impl WorldState {
    /// Splits bytes into frames, and sends each one or applies a fault to it.
    pub(crate) fn send_frames(&mut self, id: ConnectionId, side: Side, data: &[u8]) {
        let connection = self.connections.get_mut(id).expect("the caller has looked it up");
        let (from, to) = (connection.end(side).machine, connection.end(side.other()).machine);
        let framing = connection.pipe(side).frames.get_or_insert_default();
        // Nearly every write is one whole frame that nothing happens to, and is copied only once.
        let is_undisturbed = self.bus.rules.is_empty()
            && framing.partial.is_empty()
            && framing.rest.is_none()
            && framing.held.is_empty();
        if is_undisturbed && is_one_frame(data) && BusMessage::from_frame(data) != Some(BusMessage::Vote) {
            return self.send(id, side, data.into(), SegmentFlag::None);
        }
        framing.partial.extend_from_slice(data);
        let window = self.paths.window(self.now, from, to);
        let fault_for = |message| {
            let concerned =
                |rule: &&BusRule| rule.from == from && rule.to == to && rule.messages.contains(&message);
            self.bus.rules.iter().find(concerned).map(|rule| rule.fault)
        };
        let pieces = Vec::from_iter(std::iter::from_fn(|| framing.next_piece(window, fault_for)));
        let mut passing = BytesMut::new();
        for Piece { bytes: frame, message, fault } in pieces {
            if message == Some(BusMessage::Vote) {
                self.record_vote(&frame, to);
            }
            match fault {
                Some(BusFault::Dropped) => self.free_window(id, side, frame.len()),
                Some(BusFault::Delayed(delay)) => self.hold_frame(id, side, frame, self.now + delay),
                Some(BusFault::Garbled) => passing.extend_from_slice(&self.corrupted(frame)),
                None if self.has_held_frames(id, side) => self.hold_frame(id, side, frame, self.now),
                None => passing.extend_from_slice(&frame),
            }
        }
        if !passing.is_empty() {
            self.send(id, side, passing, SegmentFlag::None);
        }
    }

    /// The bits depend on the number of frames corrupted so far, so equal runs corrupt equal bits.
    fn corrupted(&mut self, mut frame: BytesMut) -> BytesMut {
        let mut rng = seeded_rng(self.seed, "garbled", self.bus.corrupted_frames);
        self.bus.corrupted_frames += 1;
        if let Some(body) = frame.get_mut(HEADER_BYTES..).filter(|body| !body.is_empty()) {
            for _ in 0..CORRUPTED_BITS {
                let at = below(&mut rng, body.len() as u64) as usize;
                body[at] ^= 1 << below(&mut rng, 8);
            }
        }
        frame
    }

    fn has_held_frames(&mut self, id: ConnectionId, side: Side) -> bool {
        let connection = self.connections.get_mut(id);
        let framing = connection.and_then(|connection| connection.pipe(side).frames.as_ref());
        framing.is_some_and(|framing| !framing.held.is_empty())
    }

    /// A frame is never delivered before an earlier delayed one.
    fn hold_frame(&mut self, id: ConnectionId, side: Side, frame: BytesMut, due: Mono) {
        let Some(connection) = self.connections.get_mut(id) else { return };
        let framing = connection.pipe(side).frames.get_or_insert_default();
        let due = framing.held.back().map_or(due, |(before, _)| due.max(*before));
        framing.held.push_back((due, frame));
        self.queue.push(due, Event::Call(Box::new(move |world| world.release_held_frames(id, side))));
    }

    /// A dropped frame no longer occupies the send window.
    fn free_window(&mut self, id: ConnectionId, side: Side, bytes: usize) {
        if let Some(connection) = self.connections.get_mut(id) {
            let pipe = connection.pipe(side);
            pipe.outstanding = pipe.outstanding.saturating_sub(bytes);
        }
    }

    fn record_vote(&mut self, frame: &[u8], to: MachineId) {
        let epoch = frame.get(EPOCH_OFFSET..EPOCH_OFFSET + 8).and_then(|bytes| bytes.try_into().ok());
        let voter = frame.get(SENDER_OFFSET..SENDER_OFFSET + NAME_BYTES);
        if let (Some(epoch), Some(voter)) = (epoch, voter) {
            let candidate = self.machine(to).name.clone();
            let (voter, epoch) = (String::from_utf8_lossy(voter).into_owned(), u64::from_be_bytes(epoch));
            self.bus.votes.push(Vote { at: self.now, voter, epoch, candidate });
        }
    }
}

fn is_one_frame(data: &[u8]) -> bool {
    data.get(4..8) == Some(&(data.len() as u32).to_be_bytes())
}

fn frame_len(head: &[u8; 8]) -> usize {
    u32::from_be_bytes([head[4], head[5], head[6], head[7]]) as usize
}

/// Removes the first frame. Bytes that are no frame are returned unchanged.
fn next_frame(partial: &mut BytesMut) -> Option<BytesMut> {
    let head = partial.first_chunk::<8>()?;
    let len = frame_len(head);
    if !head.starts_with(b"RCmb") || len < 8 {
        return Some(partial.split());
    }
    (partial.len() >= len).then(|| partial.split_to(len))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_found_however_the_data_is_split() {
        let frame = |kind: u16, filler: usize| {
            let mut bytes = BytesMut::from(&b"RCmb"[..]);
            bytes.extend_from_slice(&(14 + filler as u32).to_be_bytes());
            bytes.extend_from_slice(&[0, 1, 0, 0]);
            bytes.extend_from_slice(&kind.to_be_bytes());
            bytes.resize(14 + filler, 7);
            bytes
        };
        let stream = [frame(1, 3), frame(6, 0), frame(0x8004, 9)].concat();
        for cut in 0..stream.len() {
            let (mut partial, mut kinds) = (BytesMut::new(), Vec::new());
            for part in [&stream[..cut], &stream[cut..]] {
                partial.extend_from_slice(part);
                while let Some(frame) = next_frame(&mut partial) {
                    kinds.push(BusMessage::from_frame(&frame).unwrap());
                }
            }
            assert_eq!(kinds, [BusMessage::Pong, BusMessage::Vote, BusMessage::Publish]);
            assert!(partial.is_empty());
        }
    }
}
