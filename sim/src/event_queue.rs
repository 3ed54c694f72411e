//! The event queue: all future events of a world, ordered by time, then by insertion. Abandoned timeouts do not pile
//! up: their memory is bounded by the most events that were pending at once.

use std::cmp::Reverse;
use std::collections::binary_heap::{BinaryHeap, PeekMut};
use std::task::Waker;

use squall_clock::{Mono, Nanos};

use crate::connection::{ConnectionId, Side};
use crate::world::World;

pub(crate) enum Event {
    /// The timer of a task.
    Wake(Waker),
    /// The oldest segment in flight from `Side` arrives.
    Segment(ConnectionId, Side),
    /// The kernel of `Side` retransmits lost segments.
    Retransmit(ConnectionId, Side),
    /// An acknowledgement frees the send window of `Side`.
    Ack(ConnectionId, Side),
    /// A reset arrives at `Side`.
    Reset(ConnectionId, Side),
    /// The keepalive timer of `Side` expires.
    Keepalive(ConnectionId, Side),
    /// An action of the world itself: a fault, its end, or a restart.
    Call(Box<dyn FnOnce(&World)>),
}

/// Identifies an event, so that it can be cancelled. It is one number, which the heap compares without a branch.
///
/// ```text
/// [ time: 64 bits | serial number: 40 | place: 24 ]
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct EventId(u128);

const PLACE_BITS: u32 = 24;

impl EventId {
    fn new(at: Mono, serial: u64, place: usize) -> EventId {
        assert!(place >> PLACE_BITS == 0, "more than 16 million events are pending");
        assert!(serial.leading_zeros() >= PLACE_BITS, "the run has had more than a trillion events");
        EventId(u128::from(at.0) << 64 | u128::from(serial << PLACE_BITS) | place as u128)
    }

    fn at(self) -> Mono {
        Mono((self.0 >> 64) as u64)
    }

    fn serial(self) -> u64 {
        self.0 as u64 >> PLACE_BITS
    }

    fn place(self) -> usize {
        self.0 as usize & ((1 << PLACE_BITS) - 1)
    }
}

type Heap = BinaryHeap<Reverse<EventId>>;

const SOON: Nanos = Nanos::from_millis(10);

#[derive(Default)]
pub(crate) struct EventQueue {
    /// Most events are segments and disk operations, which are due soon. They have a small heap, apart from the many
    /// timeouts. The ids of cancelled events stay until they are first, or outnumber the others.
    soon: Heap,
    later: Heap,
    /// The time of the latest `pop_due`.
    now: Mono,
    /// Each event at the place that its id names, with its serial number.
    events: Vec<Option<(u64, Event)>>,
    free_places: Vec<usize>,
    next_serial: u64,
}

impl EventQueue {
    pub(crate) fn push(&mut self, at: Mono, event: Event) -> EventId {
        let place = self.free_places.pop().unwrap_or_else(|| {
            self.events.push(None);
            self.events.len() - 1
        });
        let id = EventId::new(at, self.next_serial, place);
        self.next_serial += 1;
        self.events[place] = Some((id.serial(), event));
        let heap = if at < self.now + SOON { &mut self.soon } else { &mut self.later };
        heap.push(Reverse(id));
        id
    }

    pub(crate) fn cancel(&mut self, id: EventId) {
        self.take(id);
        for heap in [&mut self.soon, &mut self.later] {
            if heap.len() > 2 * self.events.len() {
                heap.retain(|Reverse(id)| is_pending(&self.events, *id));
            }
        }
    }

    /// Replaces the waker of a pending timer.
    pub(crate) fn replace_waker(&mut self, id: EventId, waker: &Waker) {
        if let Some(Some((serial, Event::Wake(current)))) = self.events.get_mut(id.place())
            && *serial == id.serial()
        {
            current.clone_from(waker);
        }
    }

    pub(crate) fn next_time(&mut self) -> Option<Mono> {
        loop {
            let Reverse(id) = *self.first_heap().peek()?;
            if is_pending(&self.events, id) {
                return Some(id.at());
            }
            self.first_heap().pop();
        }
    }

    /// Removes and returns the next event that is due at `now`.
    pub(crate) fn pop_due(&mut self, now: Mono) -> Option<Event> {
        self.now = now;
        loop {
            let first = self.first_heap().peek_mut().filter(|first| first.0.at() <= now)?;
            let Reverse(id) = PeekMut::pop(first);
            if let Some(event) = self.take(id) {
                return Some(event);
            }
        }
    }

    /// The heap with the earliest id.
    fn first_heap(&mut self) -> &mut Heap {
        if self.soon.peek() > self.later.peek() { &mut self.soon } else { &mut self.later }
    }

    fn take(&mut self, id: EventId) -> Option<Event> {
        let (_, event) = self.events.get_mut(id.place())?.take_if(|(serial, _)| *serial == id.serial())?;
        self.free_places.push(id.place());
        Some(event)
    }
}

fn is_pending(events: &[Option<(u64, Event)>], id: EventId) -> bool {
    events[id.place()].as_ref().is_some_and(|(serial, _)| *serial == id.serial())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_ordered_by_time_and_then_by_insertion() {
        let mut agenda = EventQueue::default();
        let reset = |n| Event::Reset(ConnectionId(n), Side::Initiator);
        agenda.push(Mono(20), reset(1));
        agenda.push(Mono(10), reset(2));
        let cancelled = agenda.push(Mono(10), reset(3));
        agenda.push(Mono(10), reset(4));
        agenda.cancel(cancelled);
        assert!(agenda.pop_due(Mono(9)).is_none());
        let mut order = Vec::new();
        while let Some(Event::Reset(conn, _)) = agenda.pop_due(Mono(30)) {
            order.push(conn.0);
        }
        assert_eq!(order, [2, 4, 1]);
    }

    #[test]
    fn an_event_that_was_far_ahead_keeps_its_place_among_later_pushes() {
        let mut queue = EventQueue::default();
        let reset = |n| Event::Reset(ConnectionId(n), Side::Initiator);
        let far = Mono(2 * SOON.0);
        queue.push(far, reset(2));
        assert!(queue.pop_due(Mono(far.0 - 2)).is_none());
        queue.push(far, reset(3));
        queue.push(Mono(far.0 - 1), reset(1));
        for expected in 1..=3 {
            assert!(matches!(queue.pop_due(far), Some(Event::Reset(ConnectionId(n), _)) if n == expected));
        }
    }

    #[test]
    fn cancelled_events_do_not_pile_up_or_cancel_their_successors() {
        let mut queue = EventQueue::default();
        let reset = |n| Event::Reset(ConnectionId(n), Side::Initiator);
        queue.push(Mono(1), reset(1));
        let mut cancelled = Vec::new();
        for _ in 0..1_000 {
            let id = queue.push(Mono(5), reset(2));
            queue.cancel(id);
            cancelled.push(id);
        }
        assert!(queue.soon.len() < 10, "{}", queue.soon.len());
        queue.push(Mono(9), reset(3));
        cancelled.into_iter().for_each(|id| queue.cancel(id));
        assert!(matches!(queue.pop_due(Mono(1)), Some(Event::Reset(ConnectionId(1), _))));
        assert_eq!(queue.next_time(), Some(Mono(9)));
    }
}
