//! The state of one connection: two ends, and a pipe of bytes in each direction. A pipe tracks what is in flight,
//! lost, received and acknowledged; [`crate::transport`] decides what happens and when.
//!
//! ```text
//! write -> [ in flight .. ] -> [ received ] -> read        window = in flight + lost + received + acks
//!               |    ^                          |
//!               v    | (retransmitted)          v
//!            [ lost .. ]               [ acks ] travel back, and free the window on arrival
//! ```

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddrV4;
use std::task::Waker;

use bytes::BytesMut;
use squall_clock::{Mono, Nanos};

use crate::cluster_bus::FrameBuffer;
use crate::event_queue::EventId;
use crate::machine::MachineId;

/// All connections of a world by number. This lookup runs for every step of every segment.
#[derive(Default)]
pub(crate) struct Connections {
    /// `None` for finished connections.
    entries: Vec<Option<Box<Connection>>>,
}

/// A connection's number. Connections are numbered from 1 in the order in which their SYN reached the accepting side.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct ConnectionId(pub u64);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub(crate) enum Side {
    Initiator,
    Acceptor,
}

pub(crate) struct Connection {
    ends: [ConnectionEnd; 2],
    /// By the sending side.
    pipes: [Pipe; 2],
}

pub(crate) struct ConnectionEnd {
    pub(crate) machine: MachineId,
    pub(crate) address: SocketAddrV4,
    pub(crate) state: EndState,
    pub(crate) reader: Waiter,
    pub(crate) writer: Waiter,
    pub(crate) keepalive: Option<Keepalive>,
    /// `TCP_USER_TIMEOUT`: how long data or probes may stay unacknowledged.
    pub(crate) user_timeout: Option<Nanos>,
    pub(crate) last_received: Mono,
}

/// The task that waits to read or to write. Its waker is kept for the next time, since cloning one is not free.
#[derive(Default)]
pub(crate) struct Waiter {
    waker: Option<Waker>,
    is_waiting: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum EndState {
    /// The process holds the connection.
    Open,
    /// The process holds the connection, and its next read or write fails with this error.
    Failed(io::ErrorKind),
    /// The process has closed the connection; the kernel still sends the written data.
    Closed,
    /// Neither the process nor the kernel knows the connection any more.
    Forgotten,
}

/// The settings of TCP keepalive.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TcpKeepalive {
    /// The time without traffic after which the first probe is sent.
    pub idle: Nanos,
    /// The time between two probes.
    pub interval: Nanos,
    /// The peer counts as dead after this many unanswered probes.
    pub probes: u32,
}

pub(crate) struct Keepalive {
    pub(crate) settings: TcpKeepalive,
    pub(crate) unanswered: u32,
    pub(crate) event: EventId,
}

pub(crate) struct Segment {
    /// Position in the stream.
    pub(crate) serial: u64,
    /// Position of the last segment that was merged into this one.
    last_serial: u64,
    /// When the segment was sent first.
    pub(crate) sent: Mono,
    pub(crate) arrives: Mono,
    pub(crate) bytes: BytesMut,
    pub(crate) flag: SegmentFlag,
}

/// A flag that a segment carries beside its data.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum SegmentFlag {
    None,
    /// The last step of the handshake: the acceptor may return the connection from `accept`.
    Established,
    /// The end of the stream.
    Fin,
}

#[derive(Default)]
pub(crate) struct Pipe {
    pub(crate) in_flight: VecDeque<Segment>,
    /// Lost segments, which wait for retransmission together with all later ones.
    pub(crate) lost: VecDeque<Segment>,
    pub(crate) retry: Option<Retry>,
    pub(crate) received: BytesMut,
    pub(crate) fin_received: bool,
    pub(crate) fin_sent: bool,
    /// Bytes that occupy the send window.
    pub(crate) outstanding: usize,
    /// Those of them that wait for the end of the work that wrote them.
    pub(crate) held_bytes: usize,
    /// Acknowledgements in flight: their arrival times, and the bytes that they free.
    pub(crate) acks: VecDeque<(Mono, usize)>,
    /// Bytes that were read, but whose acknowledgement was lost.
    pub(crate) unacknowledged: usize,
    /// A segment was delivered, but its acknowledgement was lost.
    pub(crate) ack_lost: bool,
    /// Drops all segments without an error for either side.
    pub(crate) blackholed: bool,
    pub(crate) last_arrival: Mono,
    /// On the cluster bus: splits the bytes into frames.
    pub(crate) frames: Option<FrameBuffer>,
    next_serial: u64,
    /// Position of the last received segment.
    delivered: u64,
}

pub(crate) struct Retry {
    pub(crate) attempt: u32,
    pub(crate) event: EventId,
}

impl Side {
    pub(crate) const BOTH: [Side; 2] = [Side::Initiator, Side::Acceptor];

    pub(crate) fn other(self) -> Side {
        match self {
            Side::Initiator => Side::Acceptor,
            Side::Acceptor => Side::Initiator,
        }
    }
}

impl Connections {
    /// The number of the next connection.
    pub(crate) fn next_id(&self) -> ConnectionId {
        ConnectionId(self.entries.len() as u64 + 1)
    }

    pub(crate) fn add(&mut self, connection: Connection) {
        self.entries.push(Some(Box::new(connection)));
    }

    pub(crate) fn get(&self, id: ConnectionId) -> Option<&Connection> {
        self.entries[id.0 as usize - 1].as_deref()
    }

    pub(crate) fn get_mut(&mut self, id: ConnectionId) -> Option<&mut Connection> {
        self.entries[id.0 as usize - 1].as_deref_mut()
    }

    pub(crate) fn remove(&mut self, id: ConnectionId) -> Option<Box<Connection>> {
        self.entries[id.0 as usize - 1].take()
    }

    /// In the order of their numbers.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (ConnectionId, &Connection)> {
        let numbered = self.entries.iter().zip(1..);
        numbered.filter_map(|(place, number)| Some((ConnectionId(number), place.as_deref()?)))
    }
}

impl Connection {
    pub(crate) fn new(initiator: ConnectionEnd, acceptor: ConnectionEnd) -> Connection {
        Connection { ends: [initiator, acceptor], pipes: [Pipe::default(), Pipe::default()] }
    }

    pub(crate) fn end(&self, side: Side) -> &ConnectionEnd {
        &self.ends[side as usize]
    }

    pub(crate) fn end_mut(&mut self, side: Side) -> &mut ConnectionEnd {
        &mut self.ends[side as usize]
    }

    /// The pipe that `side` sends into.
    pub(crate) fn pipe(&mut self, side: Side) -> &mut Pipe {
        &mut self.pipes[side as usize]
    }

    /// Whether both ends are closed and no data is left to send.
    pub(crate) fn is_finished(&self) -> bool {
        Side::BOTH.iter().all(|&side| {
            let pipe = &self.pipes[side as usize];
            match self.ends[side as usize].state {
                EndState::Open | EndState::Failed(_) => false,
                EndState::Closed => pipe.in_flight.is_empty() && pipe.lost.is_empty(),
                EndState::Forgotten => true,
            }
        })
    }
}

impl ConnectionEnd {
    pub(crate) fn new(machine: MachineId, address: SocketAddrV4, now: Mono) -> ConnectionEnd {
        ConnectionEnd {
            machine,
            address,
            state: EndState::Open,
            reader: Waiter::default(),
            writer: Waiter::default(),
            keepalive: None,
            user_timeout: None,
            last_received: now,
        }
    }

    pub(crate) fn wake(&mut self) {
        self.reader.wake();
        self.writer.wake();
    }
}

impl Waiter {
    pub(crate) fn wait(&mut self, waker: &Waker) {
        self.is_waiting = true;
        self.waker.get_or_insert_with(|| waker.clone()).clone_from(waker);
    }

    pub(crate) fn is_waiting(&self) -> bool {
        self.is_waiting
    }

    pub(crate) fn wake(&mut self) {
        if let (true, Some(waker)) = (std::mem::take(&mut self.is_waiting), &self.waker) {
            waker.wake_by_ref();
        }
    }
}

impl Pipe {
    /// Bytes that may be written now. Applies the acknowledgements that have arrived.
    pub(crate) fn available_window(&mut self, now: Mono, window: usize) -> usize {
        while let Some(&(arrives, bytes)) = self.acks.front()
            && arrives <= now
        {
            self.acks.pop_front();
            self.outstanding -= bytes;
        }
        window.saturating_sub(self.outstanding)
    }

    pub(crate) fn queue_ack(&mut self, arrives: Mono, bytes: usize) {
        let arrives = arrives.max(self.acks.back().map_or(Mono(0), |(last, _)| *last));
        match self.acks.back_mut() {
            Some((last, sum)) if *last == arrives => *sum += bytes,
            _ => self.acks.push_back((arrives, bytes)),
        }
    }

    /// Queues a segment in flight, or merges it into the previous one if both arrive together. A retransmitted
    /// segment is queued in the order of arrival. Returns the arrival time if it differs from that of the previous
    /// segment.
    pub(crate) fn enqueue(&mut self, mut segment: Segment) -> Option<Mono> {
        segment.arrives = segment.arrives.max(self.last_arrival);
        self.last_arrival = segment.arrives;
        if let Some(last) = self.in_flight.back_mut()
            && last.arrives == segment.arrives
            && last.last_serial + 1 == segment.serial
            && last.flag == SegmentFlag::None
            && segment.flag == SegmentFlag::None
        {
            last.bytes.extend_from_slice(&segment.bytes);
            last.last_serial = segment.last_serial;
            return None;
        }
        let arrives = segment.arrives;
        self.in_flight.push_back(segment);
        Some(arrives)
    }

    /// Creates a segment with the next bytes of the stream.
    pub(crate) fn next_segment(&mut self, sent: Mono, bytes: BytesMut, mark: SegmentFlag) -> Segment {
        self.next_serial += 1;
        Segment {
            serial: self.next_serial,
            last_serial: self.next_serial,
            sent,
            arrives: Mono::default(),
            bytes,
            flag: mark,
        }
    }

    /// Keeps a lost segment for retransmission, sorted by position.
    pub(crate) fn mark_lost(&mut self, segment: Segment) {
        let is_earlier = |other: &Segment| other.serial < segment.serial;
        match self.lost.back().is_none_or(is_earlier) {
            true => self.lost.push_back(segment),
            false => self.lost.insert(self.lost.partition_point(is_earlier), segment),
        }
    }

    /// Whether an earlier segment has not been delivered yet. Then this one has to wait.
    pub(crate) fn has_gap_before(&self, segment: &Segment) -> bool {
        segment.serial != self.delivered + 1
    }

    /// Records that the segment's bytes have reached the receiver.
    pub(crate) fn mark_delivered(&mut self, segment: &Segment) {
        self.delivered = segment.last_serial;
    }

    /// Drops all lost segments, because the sender's kernel is gone or has given up.
    pub(crate) fn stop_retransmitting(&mut self) -> Option<Retry> {
        self.lost.clear();
        self.unacknowledged = 0;
        self.ack_lost = false;
        self.retry.take()
    }

    pub(crate) fn needs_retransmit(&self) -> bool {
        !self.lost.is_empty() || self.ack_lost
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_window_opens_when_the_acknowledgement_arrives() {
        let mut pipe = Pipe { outstanding: 10, ..Pipe::default() };
        pipe.queue_ack(Mono(50), 4);
        pipe.queue_ack(Mono(40), 2);
        assert_eq!(pipe.available_window(Mono(49), 10), 0, "a later acknowledgement cannot overtake");
        assert_eq!(pipe.available_window(Mono(50), 10), 6);
        assert_eq!(pipe.available_window(Mono(50), 3), 0, "a window may shrink below what is outstanding");
    }

    #[test]
    fn segments_keep_their_order_and_are_merged_if_they_arrive_together() {
        let mut pipe = Pipe::default();
        let mut launch = |arrives, text: &str| {
            let mut segment = pipe.next_segment(Mono(0), text.as_bytes().into(), SegmentFlag::None);
            segment.arrives = Mono(arrives);
            pipe.enqueue(segment)
        };
        assert_eq!(launch(9, "a"), Some(Mono(9)));
        assert_eq!(launch(5, "b"), None, "it cannot overtake, so it joins");
        assert_eq!(launch(12, "c"), Some(Mono(12)));
        let texts: Vec<_> = pipe.in_flight.iter().map(|segment| &segment.bytes[..]).collect();
        assert_eq!(texts, [&b"ab"[..], b"c"]);
    }
}
