//! Finds the writes for which a background thread or task of the project was waiting.
//!
//! Such a *consumer* waits in one of three ways: it has subscribed, it blocks, or it polls. Each *point*, a place
//! for a fault, has the write as its `request`, and the consumer's subscription or read as its `neighbour`.
//! Requests with the same *signature* come from the same source lines and have the same commands.

use std::collections::BTreeMap;

use squall_analysis::traffic::Access;
use squall_clock::{Mono, Nanos};

use super::points::{Kind, Point};
use crate::recording::{Recording, Request};

/// The server sends a message or wakes a blocked client at once, and a request through the proxy takes about a
/// tenth of a millisecond. A wake-up that comes later than this has another cause, such as an expiry.
const WAKES_WITHIN: Nanos = Nanos::from_millis(2);

pub(super) fn consumer_points(recording: &Recording) -> Vec<Point> {
    let requests = &recording.requests;
    let mut points = Vec::new();
    for delivery in &recording.deliveries {
        let subscription = requests.iter().rposition(|request| {
            request.connection == delivery.connection
                && request.sent <= delivery.at
                && request.has(Access::Subscribe)
        });
        let Some(subscription) = subscription else { continue };
        let write = waking_write(recording, &requests[subscription], delivery.at);
        points.extend(write.map(|write| Point::between(Kind::Consumer, write, subscription)));
    }
    // For each signature, the last request, if that has found nothing.
    let mut empty_polls: BTreeMap<&str, usize> = BTreeMap::new();
    for (position, read) in requests.iter().enumerate() {
        if !read.found_something() {
            empty_polls.insert(&read.label.signature, position);
            continue;
        }
        let empty_poll = empty_polls.remove(&*read.label.signature);
        let waking = read.answered.filter(|_| read.blocks()).and_then(|at| waking_write(recording, read, at));
        let write = waking.or_else(|| polled_write(recording, empty_poll?, position));
        points.extend(write.map(|write| Point::between(Kind::Consumer, write, position)));
    }
    // A request without frames comes from the test or a library, and not from the project. Without a plugin no
    // request has frames, so all are kept.
    points.retain(|point| !recording.has_plugin || !requests[point.neighbour].origin.frames.is_empty());
    points
}

/// The write of another connection that has ended the wait of `consumer` at the time `at`.
fn waking_write(recording: &Recording, consumer: &Request, at: Mono) -> Option<usize> {
    let earlier = &recording.requests[..recording.requests.partition_point(|request| request.sent <= at)];
    // A request that blocks is another consumer's, which takes data and brings none.
    let position = earlier.iter().rposition(|write| {
        write.connection != consumer.connection
            && !write.blocks()
            && (write.may_write() || write.has(Access::Publish))
    })?;
    let sent = earlier[position].sent;
    // If the write came first, the consumer has found the data without waiting.
    (consumer.sent < sent && at.since(sent) <= WAKES_WITHIN).then_some(position)
}

/// The write between a poll that has found nothing and the next, which has found something.
fn polled_write(recording: &Recording, empty_poll: usize, poll: usize) -> Option<usize> {
    let read = &recording.requests[poll];
    // Two polls from different calls of the test are no loop: the test has just asked twice. Without a plugin, one
    // cannot tell these cases apart.
    // Nor are two calls of fixtures, such as a clean-up before the test and the same one after it.
    if !recording.has_plugin
        || !read.is_during_body
        || recording.requests[empty_poll].foreground_operation() != read.foreground_operation()
    {
        return None;
    }
    (empty_poll..poll).find(|position| {
        let write = &recording.requests[*position];
        // A poller that writes the key itself waits for nobody. Neither background work nor the test's own commands
        // have a foreground operation, but only the latter lack frames.
        let is_of_other =
            write.foreground_operation() != read.foreground_operation() || write.origin.frames.is_empty();
        is_of_other && read.keys().any(|key| write.change_of(key).is_some())
    })
}
