//! UDP between machines. A datagram takes the same paths as a segment, so it can be delayed, overtaken or lost, but
//! nobody sends it again. A machine has one queue for all its ports.

use std::collections::VecDeque;
use std::net::SocketAddrV4;
use std::task::{Context, Poll, Waker};

use crate::host::SimHost;
use crate::machine::MachineId;
use crate::trace::Digest;
use crate::world::World;

/// A machine that does not read, such as a paused one, drops further datagrams.
const QUEUED_MAX: usize = 512;
/// A link with a limited bandwidth would otherwise queue any number of them.
const IN_FLIGHT_MAX: usize = 4_096;

/// A UDP datagram, or the refusal of one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Datagram {
    /// The sender.
    pub from: SocketAddrV4,
    /// The receiver.
    pub to: SocketAddrV4,
    /// `None` stands for ICMP's "port unreachable".
    pub payload: Option<Vec<u8>>,
}

#[derive(Default)]
pub(crate) struct DatagramQueue {
    received: VecDeque<Datagram>,
    /// Without one, the machine refuses all datagrams.
    reader: Option<Waker>,
    /// Counts those that this machine has sent.
    in_flight: usize,
}

impl Datagram {
    /// The answer of a machine that has no socket for it. A refusal gets none.
    pub fn refusal(&self) -> Option<Datagram> {
        self.payload.is_some().then_some(Datagram { from: self.to, to: self.from, payload: None })
    }
}

impl DatagramQueue {
    pub(crate) fn close(&mut self) {
        (self.received, self.reader) = (VecDeque::new(), None);
    }
}

impl SimHost {
    /// Sends a datagram to the machine that has its address.
    #[doc(hidden)]
    pub fn send_datagram(&self, datagram: Datagram) {
        self.world().send_datagram(self.machine(), datagram);
    }

    /// The next datagram for any port. Until a process first asks, its machine refuses them.
    #[doc(hidden)]
    pub fn poll_datagram(&self, context: &mut Context<'_>) -> Poll<Datagram> {
        let mut state = self.world().state();
        let queue = &mut state.machine(self.machine()).datagrams;
        queue.reader = Some(context.waker().clone());
        queue.received.pop_front().map_or(Poll::Pending, Poll::Ready)
    }
}

impl World {
    fn send_datagram(&self, from: MachineId, datagram: Datagram) {
        let mut state = self.state();
        let to = state.machines.iter().position(|machine| machine.ip == *datagram.to.ip());
        let (now, len) = (state.now, datagram.payload.as_ref().map_or(0, Vec::len));
        if let Some(to) = to.map(MachineId::from_index)
            && state.machine(from).datagrams.in_flight < IN_FLIGHT_MAX
            && let Some(arrives) = state.paths.arrival_time(now, from, to, len)
        {
            state.machine(from).datagrams.in_flight += 1;
            drop(state);
            self.schedule(arrives, move |world| world.datagram_arrives(from, to, datagram));
        }
    }

    fn datagram_arrives(&self, from: MachineId, to: MachineId, datagram: Datagram) {
        let mut state = self.state();
        state.machine(from).datagrams.in_flight -= 1;
        if !state.paths.is_open(from, to) || !state.machine(to).has_power() {
            return;
        }
        if let Some(bytes) = &datagram.payload {
            let (sender, port) = (state.machine(from).name.clone(), datagram.to.port());
            state.trace_line(to, format_args!("< {sender} udp:{port} {}b {}", bytes.len(), Digest(bytes)));
        }
        let queue = &mut state.machine(to).datagrams;
        if let Some(reader) = &queue.reader {
            queue.received.extend((queue.received.len() < QUEUED_MAX).then_some(datagram));
            reader.wake_by_ref();
        } else if let Some(refusal) = datagram.refusal() {
            drop(state);
            self.send_datagram(to, refusal);
        }
    }
}
