//! Finds the writes for which a background thread or task of the project was waiting.
//!
//! Such a *consumer* waits in one of three ways: it has subscribed, it blocks, or it polls. The write becomes the
//! request of the point, and the consumer's subscription or read becomes its neighbour.

use std::collections::BTreeMap;

use squall_clock::{Mono, Nanos};

use super::points::{Kind, Point};
use crate::command::Access;
use crate::recording::{Recording, Request};

/// The server sends a message or wakes a blocked client at once. A later one has another cause, such as an expiry.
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
    // What the test or a library waits for by itself is no part of the project.
    points.retain(|point| !recording.has_plugin || !requests[point.neighbour].origin.frames.is_empty());
    points
}

/// The write of another connection that has ended the wait of `consumer` at the time `at`.
fn waking_write(recording: &Recording, consumer: &Request, at: Mono) -> Option<usize> {
    let earlier = &recording.requests[..recording.requests.partition_point(|request| request.sent <= at)];
    let position = earlier.iter().rposition(|write| {
        write.connection != consumer.connection
            && !write.blocks()
            && (write.may_write() || write.has(Access::Publish))
    })?;
    let sent = earlier[position].sent;
    (consumer.sent < sent && at.since(sent) <= WAKES_WITHIN).then_some(position)
}

/// The write between a poll that has found nothing and the next, which has found something.
fn polled_write(recording: &Recording, empty_poll: usize, poll: usize) -> Option<usize> {
    let read = &recording.requests[poll];
    // Without a plugin, a loop in the background looks like a test that asks twice.
    if !recording.has_plugin
        || recording.requests[empty_poll].foreground_operation() != read.foreground_operation()
    {
        return None;
    }
    (empty_poll..poll).find(|position| {
        let write = &recording.requests[*position];
        let is_of_other =
            write.foreground_operation() != read.foreground_operation() || write.origin.frames.is_empty();
        is_of_other && read.keys().any(|key| write.change_of(key).is_some())
    })
}
