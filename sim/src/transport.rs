//! Data transfer over established connections, as the two kernels handle it: windows, acknowledgements,
//! retransmission with exponential backoff, resets and keepalive. A process learns only what its own kernel knows. So
//! a cut path is silent until a retransmission or a keepalive times out, or the peer's reset arrives.
//!
//! [`crate::handshake`] establishes connections.

use std::io;
use std::task::{Context, Poll};

use bytes::{Buf, BytesMut};
use squall_clock::Nanos;
use tokio::io::ReadBuf;

use crate::cluster_bus::BUS_PORT;
use crate::connection::{
    Connection, ConnectionId, EndState, Keepalive, Retry, Segment, SegmentFlag, Side, TcpKeepalive,
};
use crate::event_queue::Event;
use crate::held_output::SocketOutput;
use crate::machine::MachineId;
use crate::timeline::Message;
use crate::trace::Digest;
use crate::world::WorldState;

/// The delay of the first retransmission; each further delay is twice the one before.
const RETRANSMIT_FIRST: Nanos = Nanos::from_millis(200);
const RETRANSMIT_INTERVAL_MAX: Nanos = Nanos::from_secs(120);
/// The kernel gives up after this many retransmissions, 925 seconds in all, as with Linux's `tcp_retries2`.
const RETRANSMIT_ATTEMPTS_MAX: u32 = 16;
/// Larger writes are split into segments of this size.
const SEGMENT_BYTES_MAX: usize = 16 << 10;

impl WorldState {
    pub(crate) fn write(
        &mut self,
        id: ConnectionId,
        side: Side,
        data: &[u8],
        context: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        let WorldState { connections, paths, queue, now, .. } = self;
        let Some(connection) = connections.get_mut(id) else {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        };
        let (from, to) = ends(connection, side);
        let (state, finished) = (connection.end(side).state, connection.pipe(side).fin_sent);
        match state {
            EndState::Open if !finished => {}
            EndState::Failed(kind) => return Poll::Ready(Err(kind.into())),
            _ => return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into())),
        }
        let window = paths.window(*now, from, to);
        let pipe = connection.pipe(side);
        let room = pipe.available_window(*now, window);
        if room == 0 {
            if let Some(&(arrives, _)) = pipe.acks.front() {
                queue.push(arrives, Event::Ack(id, side));
            }
            connection.end_mut(side).writer.wait(context.waker());
            return Poll::Pending;
        }
        let accepted = paths.transfer_len(from, to, data.len().min(room));
        pipe.outstanding += accepted;
        if self.held_output.is_some() {
            pipe.held_bytes += accepted;
            self.put_out(id, side, SocketOutput::Data(data[..accepted].to_vec()));
        } else {
            self.transmit(id, side, &data[..accepted]);
        }
        Poll::Ready(Ok(accepted))
    }

    /// Writes all of `data` or nothing, for a thread that does not own the connection.
    pub(crate) fn write_whole(&mut self, id: ConnectionId, side: Side, data: &[u8]) {
        let Some(connection) = self.connections.get_mut(id) else { return };
        let (from, to) = ends(connection, side);
        let window = self.paths.window(self.now, from, to);
        let is_open = connection.end(side).state == EndState::Open;
        let pipe = connection.pipe(side);
        let has_room = pipe.available_window(self.now, window) >= data.len();
        // Held bytes may be the rest of a message, which `data` would split.
        if is_open && !pipe.fin_sent && has_room && pipe.held_bytes == 0 {
            pipe.outstanding += data.len();
            self.transmit(id, side, data);
        }
    }

    /// Sends bytes that have their place in the send window.
    pub(crate) fn transmit(&mut self, id: ConnectionId, side: Side, data: &[u8]) {
        let connection = self.connections.get(id).expect("the caller has looked it up");
        if connection.end(Side::Acceptor).address.port() == BUS_PORT {
            return self.send_frames(id, side, data);
        }
        for bytes in data.chunks(SEGMENT_BYTES_MAX) {
            self.send(id, side, bytes.into(), SegmentFlag::None);
        }
    }

    pub(crate) fn read(
        &mut self,
        id: ConnectionId,
        side: Side,
        buffer: &mut ReadBuf<'_>,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        let WorldState { connections, paths, queue, now, .. } = self;
        let Some(connection) = connections.get_mut(id) else {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        };
        let (reader, sender) = ends(connection, side);
        let pipe = connection.pipe(side.other());
        if pipe.received.is_empty() {
            if pipe.fin_received {
                return Poll::Ready(Ok(()));
            }
            if let EndState::Failed(kind) = connection.end(side).state {
                return Poll::Ready(Err(kind.into()));
            }
            connection.end_mut(side).reader.wait(context.waker());
            return Poll::Pending;
        }
        let count = paths.transfer_len(sender, reader, pipe.received.len().min(buffer.remaining()));
        buffer.put_slice(&pipe.received[..count]);
        match count == pipe.received.len() {
            true => pipe.received = BytesMut::new(),
            false => pipe.received.advance(count),
        }
        if !connection.pipe(side).blackholed
            && let Some(arrives) = paths.ack_arrival_time(*now, reader, sender)
        {
            connection.pipe(side.other()).queue_ack(arrives, count);
            if connection.end(side.other()).writer.is_waiting() {
                queue.push(arrives, Event::Ack(id, side.other()));
            }
        } else {
            let pipe = connection.pipe(side.other());
            pipe.unacknowledged += count;
            pipe.ack_lost = true;
            self.schedule_retransmit(id, side.other());
        }
        Poll::Ready(Ok(()))
    }

    /// The process closes its sending direction.
    pub(crate) fn send_fin(&mut self, id: ConnectionId, side: Side) {
        if let Some(connection) = self.connections.get_mut(id)
            && connection.end(side).state == EndState::Open
            && !connection.pipe(side).fin_sent
        {
            connection.pipe(side).fin_sent = true;
            self.send(id, side, BytesMut::new(), SegmentFlag::Fin);
        }
    }

    /// The process closes its end, or ends itself. As on Linux, unread data causes a reset.
    pub(crate) fn close(&mut self, id: ConnectionId, side: Side) {
        let Some(connection) = self.connections.get_mut(id) else { return };
        let unread = !connection.pipe(side.other()).received.is_empty();
        match connection.end(side).state {
            EndState::Closed | EndState::Forgotten => return,
            EndState::Failed(_) => self.forget(id, side),
            EndState::Open if unread => self.abort(id, side),
            EndState::Open => {
                self.send_fin(id, side);
                self.drop_keepalive(id, side);
                let connection = self.connections.get_mut(id).expect("it was there above");
                connection.end_mut(side).state = EndState::Closed;
            }
        }
        self.remove_if_finished(id);
    }

    /// Closes the end of `side` with a reset.
    pub(crate) fn abort(&mut self, id: ConnectionId, side: Side) {
        self.send_reset(id, side.other());
        self.forget(id, side);
    }

    /// The machine of `side` loses all state of the connection.
    pub(crate) fn forget(&mut self, id: ConnectionId, side: Side) {
        self.drop_keepalive(id, side);
        let Some(connection) = self.connections.get_mut(id) else { return };
        let end = connection.end_mut(side);
        end.state = EndState::Forgotten;
        (end.reader, end.writer) = Default::default();
        connection.pipe(side.other()).received.clear();
        if let Some(retry) = connection.pipe(side).stop_retransmitting() {
            self.queue.cancel(retry.event);
        }
        self.remove_if_finished(id);
    }

    pub(crate) fn set_keepalive(&mut self, id: ConnectionId, side: Side, settings: Option<TcpKeepalive>) {
        self.drop_keepalive(id, side);
        if let Some(settings) = settings
            && self.connections.get(id).is_some()
        {
            let event = self.queue.push(self.now + settings.idle, Event::Keepalive(id, side));
            let end = self.connections.get_mut(id).expect("it was there above").end_mut(side);
            end.keepalive = Some(Keepalive { settings, unanswered: 0, event });
        }
    }

    pub(crate) fn send(&mut self, id: ConnectionId, side: Side, bytes: BytesMut, mark: SegmentFlag) {
        let now = self.now;
        let connection = self.connections.get_mut(id).expect("a segment is sent on a connection that exists");
        let segment = connection.pipe(side).next_segment(now, bytes, mark);
        self.send_segment(id, side, segment);
    }

    fn send_segment(&mut self, id: ConnectionId, side: Side, mut segment: Segment) {
        let WorldState { connections, paths, queue, now, .. } = self;
        let connection = connections.get_mut(id).expect("a segment is sent on a connection that exists");
        let (from, to) = ends(connection, side);
        let pipe = connection.pipe(side);
        // After a loss, the sender keeps later segments until the gap is filled.
        let arrives = match pipe.lost.is_empty() && !pipe.blackholed {
            true => paths.arrival_time(*now, from, to, segment.bytes.len()),
            false => None,
        };
        if let Some(arrives) = arrives {
            segment.arrives = arrives;
            if let Some(arrives) = pipe.enqueue(segment) {
                queue.push(arrives, Event::Segment(id, side));
            }
        } else {
            pipe.mark_lost(segment);
            self.schedule_retransmit(id, side);
        }
    }

    pub(crate) fn segment_arrives(&mut self, id: ConnectionId, side: Side) {
        let Some(connection) = self.connections.get_mut(id) else { return };
        let Some(segment) = connection.pipe(side).in_flight.pop_front() else { return };
        let (from, to) = ends(connection, side);
        let receiver = connection.end(side.other()).state;
        // A kernel that has forgotten the connection still answers, with a reset. Only a machine without power is
        // silent.
        let listens = receiver != EndState::Forgotten || self.machines[to.index()].has_power();
        let pipe = connection.pipe(side);
        let gap = pipe.has_gap_before(&segment);
        if gap || pipe.blackholed || !self.paths.is_open(from, to) || !listens {
            pipe.mark_lost(segment);
            self.schedule_retransmit(id, side);
            return;
        }
        match receiver {
            EndState::Open => self.receive(id, side, segment),
            // A closed end accepts the peer's FIN. Data causes a reset, because nobody will read it.
            EndState::Closed if segment.bytes.is_empty() => {}
            _ => self.send_reset(id, side),
        }
        self.remove_if_finished(id);
    }

    fn receive(&mut self, id: ConnectionId, side: Side, segment: Segment) {
        let WorldState { connections, paths, queue, now, trace, timeline, machines, .. } = self;
        let connection = connections.get_mut(id).expect("the caller has looked it up");
        let (from, to) = ends(connection, side);
        let (sender, receiver) = (&machines[from.index()].name, &machines[to.index()].name);
        let answers =
            paths.ack_arrival_time(*now, to, from).filter(|_| !connection.pipe(side.other()).blackholed);
        let pipe = connection.pipe(side);
        pipe.mark_delivered(&segment);
        if !segment.bytes.is_empty() {
            let (len, digest) = (segment.bytes.len(), Digest(&segment.bytes));
            trace.line(*now, receiver, format_args!("< {sender} #{} {len}b {digest}", id.0));
            if let Some(timeline) = timeline {
                let bytes = len as u32;
                timeline.add_message(Message {
                    from,
                    to,
                    connection: id,
                    sent: segment.sent,
                    received: *now,
                    bytes,
                });
            }
            if pipe.received.is_empty() {
                pipe.received = segment.bytes;
            } else {
                pipe.received.extend_from_slice(&segment.bytes);
            }
        }
        if segment.flag == SegmentFlag::Fin {
            trace.line(*now, receiver, format_args!("< {sender} #{} end", id.0));
            pipe.fin_received = true;
        }
        if let Some(arrives) = answers {
            pipe.ack_lost = false;
            let late = std::mem::take(&mut pipe.unacknowledged);
            if late > 0 {
                pipe.queue_ack(arrives, late);
                queue.push(arrives, Event::Ack(id, side));
            }
        } else {
            pipe.ack_lost = true;
        }
        let end = connection.end_mut(side.other());
        end.last_received = *now;
        end.reader.wake();
        if answers.is_none() {
            self.schedule_retransmit(id, side);
        }
        if segment.flag == SegmentFlag::Established {
            self.establish(id);
        }
    }

    pub(crate) fn retransmit(&mut self, id: ConnectionId, side: Side) {
        let Some(connection) = self.connections.get_mut(id) else { return };
        let (from, to) = ends(connection, side);
        let receiver = connection.end(side.other()).state;
        let return_blackholed = connection.pipe(side.other()).blackholed;
        let pipe = connection.pipe(side);
        let Some(Retry { attempt, .. }) = pipe.retry.take() else { return };
        if !pipe.needs_retransmit() {
            return;
        }
        let missing = pipe.lost.len();
        let hears = receiver != EndState::Forgotten || self.machines[to.index()].has_power();
        if hears && !pipe.blackholed && self.paths.is_open(from, to) {
            let again = std::mem::take(&mut pipe.lost);
            if !return_blackholed && let Some(arrives) = self.paths.ack_arrival_time(self.now, to, from) {
                pipe.ack_lost = false;
                let late = std::mem::take(&mut pipe.unacknowledged);
                pipe.queue_ack(arrives, late);
                self.queue.push(arrives, Event::Ack(id, side));
            }
            for segment in again {
                self.send_segment(id, side, segment);
            }
        }
        let Some(connection) = self.connections.get_mut(id) else { return };
        let user_timeout = connection.end(side).user_timeout;
        let pipe = connection.pipe(side);
        if !pipe.needs_retransmit() {
            return;
        }
        // Progress restarts the exponential backoff (RFC 6298, section 5).
        let attempt = if pipe.lost.len() < missing { 0 } else { attempt + 1 };
        // `TCP_USER_TIMEOUT` takes the place of the limit on attempts.
        if user_timeout.map_or(attempt >= RETRANSMIT_ATTEMPTS_MAX, |timeout| time_before(attempt) >= timeout)
        {
            self.fail(id, side, io::ErrorKind::TimedOut);
            return;
        }
        if let Some(early) = pipe.retry.take() {
            self.queue.cancel(early.event);
        }
        self.schedule_retransmit_attempt(id, side, attempt);
    }

    pub(crate) fn ack_arrives(&mut self, id: ConnectionId, side: Side) {
        if let Some(connection) = self.connections.get_mut(id) {
            connection.end_mut(side).writer.wake();
        }
    }

    pub(crate) fn keepalive_is_due(&mut self, id: ConnectionId, side: Side) {
        let WorldState { connections, paths, queue, now, machines, .. } = self;
        let Some(connection) = connections.get_mut(id) else { return };
        let (from, to) = ends(connection, side);
        let peer = connection.end(side.other()).state;
        let blackholed = connection.pipe(side).blackholed || connection.pipe(side.other()).blackholed;
        // While data is unacknowledged, the retransmission timer detects a dead peer.
        let retransmits = connection.pipe(side).needs_retransmit();
        let end = connection.end_mut(side);
        let Some(keepalive) = &mut end.keepalive else { return };
        let TcpKeepalive { idle, interval, probes } = keepalive.settings;
        let mut due = end.last_received + idle;
        if due <= *now && !retransmits {
            let reached = !blackholed && paths.is_open(from, to) && paths.is_open(to, from);
            if reached && peer == EndState::Forgotten && machines[to.index()].has_power() {
                return self.fail(id, side, io::ErrorKind::ConnectionReset);
            }
            if reached && peer != EndState::Forgotten {
                end.last_received = *now;
                keepalive.unanswered = 0;
                due = *now + idle;
            } else {
                keepalive.unanswered += 1;
                // `unanswered` includes the probe that is due now. `TCP_USER_TIMEOUT` takes the place of the limit on
                // probes, but at least one earlier probe must have failed.
                let is_dead = match end.user_timeout {
                    Some(timeout) => keepalive.unanswered > 1 && now.since(end.last_received) >= timeout,
                    None => keepalive.unanswered > probes,
                };
                if is_dead {
                    return self.fail(id, side, io::ErrorKind::TimedOut);
                }
                due = *now + interval;
            }
        } else if due <= *now {
            due = *now + idle;
        }
        keepalive.event = queue.push(due, Event::Keepalive(id, side));
    }

    /// Sends a reset to `side`. If the path is cut, `side` does not learn of it.
    pub(crate) fn send_reset(&mut self, id: ConnectionId, side: Side) {
        let Some(connection) = self.connections.get_mut(id) else { return };
        let (to, from) = ends(connection, side);
        let blackholed = connection.pipe(side.other()).blackholed;
        if !blackholed && let Some(arrives) = self.paths.ack_arrival_time(self.now, from, to) {
            self.queue.push(arrives, Event::Reset(id, side));
        } else {
            // Treats the segment that caused the reset as lost, so that its sender retransmits it.
            connection.pipe(side).ack_lost = true;
            self.schedule_retransmit(id, side);
        }
    }

    pub(crate) fn reset_arrives(&mut self, id: ConnectionId, side: Side) {
        self.fail(id, side, io::ErrorKind::ConnectionReset);
    }

    /// The kernel of `side` closes the connection and reports the error to its process.
    pub(crate) fn fail(&mut self, id: ConnectionId, side: Side, kind: io::ErrorKind) {
        self.drop_keepalive(id, side);
        let WorldState { connections, queue, now, trace, machines, .. } = self;
        let Some(connection) = connections.get_mut(id) else { return };
        let (from, to) = ends(connection, side);
        if let Some(retry) = connection.pipe(side).stop_retransmitting() {
            queue.cancel(retry.event);
        }
        let end = connection.end_mut(side);
        match end.state {
            EndState::Open => {
                let (name, peer) = (&machines[from.index()].name, &machines[to.index()].name);
                trace.line(*now, name, format_args!("fail #{} with {peer}: {kind}", id.0));
                end.state = EndState::Failed(kind);
                end.wake();
            }
            EndState::Closed => end.state = EndState::Forgotten,
            EndState::Failed(_) | EndState::Forgotten => {}
        }
        self.remove_if_finished(id);
    }

    fn schedule_retransmit(&mut self, id: ConnectionId, side: Side) {
        self.schedule_retransmit_attempt(id, side, 0);
    }

    fn schedule_retransmit_attempt(&mut self, id: ConnectionId, side: Side, attempt: u32) {
        let Some(connection) = self.connections.get_mut(id) else { return };
        if connection.end(side).state == EndState::Forgotten {
            connection.pipe(side).stop_retransmitting();
        } else if connection.pipe(side).retry.is_none() {
            let left = connection
                .end(side)
                .user_timeout
                .map(|timeout| timeout.0.saturating_sub(time_before(attempt).0));
            let wait = retransmit_delay(attempt).min(Nanos(left.unwrap_or(u64::MAX)));
            let event = self.queue.push(self.now + wait, Event::Retransmit(id, side));
            connection.pipe(side).retry = Some(Retry { attempt, event });
        }
    }

    fn drop_keepalive(&mut self, id: ConnectionId, side: Side) {
        if let Some(connection) = self.connections.get_mut(id)
            && let Some(keepalive) = connection.end_mut(side).keepalive.take()
        {
            self.queue.cancel(keepalive.event);
        }
    }

    fn remove_if_finished(&mut self, id: ConnectionId) {
        if self.connections.get(id).is_some_and(Connection::is_finished) {
            let mut connection = self.connections.remove(id).expect("it was there above");
            for side in Side::BOTH {
                if let Some(retry) = connection.pipe(side).stop_retransmitting() {
                    self.queue.cancel(retry.event);
                }
            }
        }
    }
}

fn retransmit_delay(attempt: u32) -> Nanos {
    Nanos(RETRANSMIT_FIRST.0 << attempt.min(RETRANSMIT_ATTEMPTS_MAX)).min(RETRANSMIT_INTERVAL_MAX)
}

/// How long data has been unacknowledged when the delay of this retransmission begins.
fn time_before(attempt: u32) -> Nanos {
    Nanos((0..attempt).map(|earlier| retransmit_delay(earlier).0).sum())
}

/// The machines of `side` and of its peer.
fn ends(connection: &Connection, side: Side) -> (MachineId, MachineId) {
    (connection.end(side).machine, connection.end(side.other()).machine)
}
