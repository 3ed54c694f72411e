//! Closes the connection of a background consumer, and finds out whether it gets the next write.
//!
//! A test waits for its consumer for a second or so, and a correct consumer may back off for longer. So the write, or
//! its reply, is held for as long as the consumer needs. The test then cannot give up too early.
//!
//! A consumer subscribes, blocks or polls. Its requests are recognised by their *signature*, which is their source
//! lines and the names of their commands.

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use squall_analysis::traffic::Access;
use squall_clock::{Mono, Nanos};

use super::proxy::Signal;
use super::run::Run;
use super::shared::POLL_INTERVAL;
use crate::command::masked_leaves;
use crate::fault::Consumer;
use crate::mask::masked;
use crate::plan::common_depth;
use crate::recording::{ConsumerFate, Request, Sender};

/// Somebody who reads a connection notices its end within this time, even with a sleep of a second between two
/// looks.
const NOTICES_WITHIN: Nanos = Nanos::from_secs(2);
/// A library may subscribe again by itself just before the application replaces the connection. The message is held
/// back for a little more than the usual back-off of a second, so that it does not go to that short-lived
/// subscription.
const SETTLES_WITHIN: Nanos = Nanos::from_millis(1_200);
/// A consumer that is not back within this time counts as stopped.
const RETURNS_WITHIN: Nanos = Nanos::from_secs(30);
/// Enough for the proxy to pass a reset on to the server.
const RESET_ARRIVES_WITHIN: Nanos = Nanos::from_micros(20);
/// If the test ends sooner than this after the fault, it may have stopped a consumer that was only backing off for
/// a few seconds. The consumer's silence then proves nothing.
const PATIENCE_MIN: Nanos = Nanos::from_secs(4);

#[derive(Default)]
pub(super) struct Watch {
    /// The signature of a poll whose connection is to be reset.
    poll_to_cut: RefCell<Option<Arc<str>>>,
    /// The consumer has been disconnected, and its fate is not known yet.
    is_pending: Cell<bool>,
    /// The number of requests that had been recorded by then.
    first_request: Cell<usize>,
    test_ended: Cell<Option<Mono>>,
    /// An exception that nothing catches has followed the fault.
    pub(super) has_crashed: Cell<bool>,
}

impl Watch {
    pub(super) fn cuts_poll(&self, request: &Request) -> bool {
        self.poll_to_cut.borrow_mut().take_if(|signature| *signature == request.label.signature).is_some()
    }
}

impl Run {
    /// Returns whether the condition has come true in time.
    async fn wait_for(&self, patience: Nanos, condition: impl Fn() -> bool) -> bool {
        let deadline = self.world().now() + patience;
        while !condition() {
            if self.world().now() >= deadline || self.is_over.get() {
                return false;
            }
            self.world().sleep(POLL_INTERVAL).await;
        }
        true
    }

    /// The test's body has ended. Returns whether its clean-up has to wait for the consumer.
    pub(super) fn lingers(&self) -> bool {
        let watch = &self.progress.consumer;
        watch.test_ended.update(|ended| ended.or(Some(self.world().now())));
        watch.is_pending.get()
    }

    pub(super) async fn disconnect(&self, consumer: &Consumer) {
        let watch = &self.progress.consumer;
        let signature = &consumer.request.label.signature;
        let connection = {
            let recording = self.recording.borrow();
            watch.first_request.set(recording.requests.len());
            let mut own = recording.requests.iter().rev().filter(|it| it.label.signature == *signature);
            own.find(|request| self.shared.is_open(request.connection)).map(|request| request.connection)
        };
        // The consumer is not connected in this run. The fault then counts as not reached, and gets no verdict.
        let Some(connection) = connection else { return };
        watch.is_pending.set(true);
        self.note_injection();
        if consumer.request.has(Access::Subscribe) {
            // Pub/Sub keeps nothing, so the subscriber gets time to reconnect before the message is published. If
            // nobody notices the end of the connection, nobody was reading in the background, and there is no
            // consumer to judge.
            if !self.hang_up(connection).await {
                return self.conclude(ConsumerFate::Unknown);
            }
            self.wait_for(SETTLES_WITHIN, || false).await;
            if !self.wait_for(RETURNS_WITHIN, || !self.subscribers(consumer).is_empty()).await {
                self.conclude(ConsumerFate::Missed);
            }
        } else if consumer.request.blocks() {
            self.shared.signal(connection, Signal::Reset);
            // The server has to know that the client is gone, or it would give the entry to it.
            self.world().sleep(RESET_ARRIVES_WITHIN).await;
        } else {
            // A pool replaces an idle connection without telling its user. So the next poll itself has to fail.
            watch.poll_to_cut.replace(Some(Arc::clone(signature)));
            if !self.wait_for(NOTICES_WITHIN, || watch.poll_to_cut.borrow().is_none()).await {
                watch.poll_to_cut.take();
                self.conclude(ConsumerFate::Unknown);
            }
        }
    }

    /// Finds out whether the consumer gets the write, which the server has just executed.
    pub(super) async fn await_consumer(&self, consumer: &Consumer) {
        if !self.progress.consumer.is_pending.get() {
            return;
        }
        if !consumer.request.has(Access::Subscribe) {
            let has_received = self.wait_for(RETURNS_WITHIN, || self.has_received(consumer)).await;
            return self.conclude(if has_received { ConsumerFate::Recovered } else { ConsumerFate::Missed });
        }
        // redis-py subscribes again before it raises the error that ends its thread. The message then arrives, but nobody
        // reads it. Closing the new connection tells the two apart.
        self.world().sleep(POLL_INTERVAL).await;
        for connection in self.subscribers(consumer) {
            if self.hang_up(connection).await {
                return self.conclude(ConsumerFate::Recovered);
            }
        }
        self.conclude(ConsumerFate::Deaf);
    }

    /// Closes the connection, and returns whether the client has closed its side too. That shows that somebody
    /// reads it.
    async fn hang_up(&self, connection: usize) -> bool {
        self.shared.signal(connection, Signal::HangUp);
        self.wait_for(NOTICES_WITHIN, || !self.shared.is_open(connection)).await
    }

    /// The open connections that have subscribed to one of the consumer's channels since the fault.
    fn subscribers(&self, consumer: &Consumer) -> Vec<usize> {
        let channels = |request: &Request| -> Vec<Vec<u8>> {
            let subscriptions = request.commands.iter().filter(|command| command.access == Access::Subscribe);
            subscriptions.flat_map(|command| &command.words[1..]).map(|channel| masked(channel)).collect()
        };
        let wanted = channels(&consumer.request);
        let recording = self.recording.borrow();
        let later = recording.requests[self.progress.consumer.first_request.get()..].iter();
        let subscriptions = later.filter(|request| channels(request).iter().any(|it| wanted.contains(it)));
        let mut connections: Vec<usize> = subscriptions.map(|request| request.connection).collect();
        connections.retain(|connection| self.shared.is_open(*connection));
        connections.dedup();
        connections
    }

    /// Whether a reply since the fault has brought the write to the consumer.
    fn has_received(&self, consumer: &Consumer) -> bool {
        let recording = self.recording.borrow();
        let later = recording.requests[self.progress.consumer.first_request.get()..].iter();
        // The request that was hit is the write itself, whose reply may repeat what it has written.
        later
            .filter(|request| !request.is_hit && request.found_something())
            .any(|request| delivers(request, consumer))
    }

    fn conclude(&self, fate: ConsumerFate) {
        let watch = &self.progress.consumer;
        let since = self.progress.injected.get().map_or(Mono(0), |(at, _)| at);
        let ended = watch.test_ended.get().or(self.is_over.get().then(|| self.world().now()));
        let was_impatient = ended.is_some_and(|ended| ended.since(since) < PATIENCE_MIN);
        let fate = match fate {
            // Only the test runner has kept the process alive, so even a recovery does not count.
            _ if watch.has_crashed.get() => ConsumerFate::Crashed,
            ConsumerFate::Missed | ConsumerFate::Deaf if was_impatient => ConsumerFate::Unknown,
            fate => fate,
        };
        watch.is_pending.set(false);
        self.recording.borrow_mut().consumer = Some(fate);
    }
}

/// Whether the reply to this request has what the consumer was waiting for. The consumer may catch up with another
/// command than the one that it waits with, such as XRANGE for XREAD.
fn delivers(request: &Request, consumer: &Consumer) -> bool {
    let own = &consumer.request;
    // The write cannot be recognised by its content, as when a script has composed it. The reply then has to go to the
    // consumer's own code and concern its key. Otherwise the OK for a heartbeat would vouch for a dead consumer.
    if consumer.payload.is_empty() {
        let is_of_same_code = common_depth(&request.origin.frames, &own.origin.frames).is_some();
        let has_same_key =
            request.keys().any(|key| own.keys().any(|its| masked(&its.name) == masked(&key.name)));
        return request.label.signature == own.label.signature || (is_of_same_code && has_same_key);
    }
    // A test that looks into the queue itself proves nothing about the consumer.
    let is_of_test = request.origin.sender == Some(Sender::Test) && request.origin.frames.is_empty();
    let replies = request.commands.iter().flat_map(|command| &command.reply);
    let leaves: Vec<Vec<u8>> = replies.flat_map(masked_leaves).collect();
    !is_of_test && consumer.payload.iter().all(|wanted| leaves.iter().any(|leaf| leaf == wanted))
}
