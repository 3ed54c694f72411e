//! Guarantees of pub/sub: a subscriber receives each message at most once per connection, and the messages of one
//! node in their order.
//!
//! A broken connection may lose messages. But over one connection, no message arrives twice, and none arrives after a
//! message that was published only when the first one had been acknowledged. [`MessageOrder`] says whether that holds
//! across channels. Two further measures are the time that subscribers spent without a subscription, and the messages
//! that were lost in spite of a subscription.
//!
//! A write of `keyspace-events` counts as the publication of three events. Those of different keys have no order.

use std::collections::{BTreeMap, BTreeSet};

use squall_clock::{Mono, Nanos};

use crate::history::{Action, OpId, Operation, Outcome, ReceivedMessage, Subscription};

/// Violations of the guarantees of pub/sub.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PubSubReport {
    /// The number of received messages.
    pub received: u64,
    /// Messages received more often over one connection than they were published.
    pub repeated: Vec<OpId>,
    /// Messages received after one that was published later at the same node.
    pub reordered: Vec<OpId>,
    /// Messages received although their publication was refused, or on another channel than the one they were sent
    /// to.
    pub resurrected: Vec<OpId>,
    /// Acknowledged messages that a subscriber did not receive, although its subscription began long before and
    /// lasted long after.
    pub missed: Vec<OpId>,
    /// The longest time that a subscriber had no subscription, between two of them.
    pub longest_gap: Nanos,
}

/// An acknowledged message reaches all subscribers within this time, unless a fault delays it.
pub const DELIVERY_TIME_MAX: Nanos = Nanos::from_millis(500);

/// The events of a key that is set with a time to live.
const EVENTS_OF_A_WRITE: [&str; 3] = ["set", "expire", "expired"];

/// Which messages of one node have to arrive in the order of their publication.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum MessageOrder {
    /// All of them, whatever their channels.
    AcrossChannels,
    /// Those of the same channel. A history names a node by its machine. If that runs several nodes of a cluster, two
    /// channels may belong to different ones, whose messages travel over different links.
    WithinChannel,
}

/// Checks received messages against publications and subscriptions, and requires the given order.
pub fn check_pubsub(
    order: MessageOrder,
    history: &[Operation],
    received: &[ReceivedMessage],
    subscriptions: &[Subscription],
) -> PubSubReport {
    let mut report = PubSubReport {
        received: received.len() as u64,
        missed: missed(history, received, subscriptions),
        longest_gap: longest_subscription_gap(subscriptions),
        ..Default::default()
    };
    // For each subscriber, connection, message and keyspace event: how often it was received.
    let mut times: BTreeMap<(&str, u64, OpId, Option<&str>), u32> = BTreeMap::new();
    // For each subscriber, connection, channel and publishing node: the latest start of a publication whose message
    // was received. The channel is `None` if all channels share one order.
    let mut latest: BTreeMap<(&str, u64, Option<&str>, &str), Mono> = BTreeMap::new();
    let mut repeated = BTreeSet::new();
    let mut reordered = BTreeSet::new();
    let mut resurrected = BTreeSet::new();
    for ReceivedMessage { message, channel, event, subscriber, node, connection, subscribed_at, .. } in
        received
    {
        // A cache may evict a key before it expires. Either way it ends once.
        let event = event.as_deref().map(|event| if event == "evicted" { "expired" } else { event });
        let publication =
            usize::try_from(message.0).ok().and_then(|number| history.get(number.checked_sub(1)?));
        let could_have_sent_it = |operation: &&Operation| {
            operation.action == Action::Publish
                && operation.key == *channel
                && event.is_none_or(|event| EVENTS_OF_A_WRITE.contains(&event))
                && !matches!(operation.outcome, Outcome::Refused(_))
        };
        let Some(publication) = publication.filter(could_have_sent_it) else {
            resurrected.insert(*message);
            continue;
        };
        let count = times.entry((subscriber, *connection, *message, event)).or_default();
        *count += 1;
        if *count > publication.sends {
            repeated.insert(*message);
        }
        // Three kinds of messages have no place in the order:
        // - One that was sent twice may have been published at any time, and first at another node than the one that
        //   replied.
        // - An *echo* was published at the subscriber's node before the subscription began. After a restart, it can
        //   return there over another node's replication stream.
        // - A keyspace event such as `expired` happens long after its write.
        let is_echo =
            publication.node == *node && publication.completed.is_some_and(|done| done < *subscribed_at);
        if publication.sends > 1 || is_echo || event.is_some() {
            continue;
        }
        let channel = (order == MessageOrder::WithinChannel).then_some(channel.as_str());
        let latest = latest.entry((subscriber, *connection, channel, &publication.node)).or_default();
        // A publication without a reply may have happened at any time after it was sent.
        let answered = publication.completed.filter(|_| publication.is_acknowledged());
        if answered.is_some_and(|completed| completed < *latest) {
            reordered.insert(*message);
        }
        *latest = publication.invoked.max(*latest);
    }
    report.repeated = repeated.into_iter().collect();
    report.reordered = reordered.into_iter().collect();
    report.resurrected = resurrected.into_iter().collect();
    report
}

/// The acknowledged messages that a subscriber should have received, but did not. A subscription that ends within
/// [`DELIVERY_TIME_MAX`] of the acknowledgement proves nothing, since the message may still have been on its way.
fn missed(history: &[Operation], received: &[ReceivedMessage], subscriptions: &[Subscription]) -> Vec<OpId> {
    // Of a write's events, only `set` is required. The key may expire after the subscription has ended.
    let received =
        received.iter().filter(|one| one.event.as_deref().is_none_or(|event| event == EVENTS_OF_A_WRITE[0]));
    let received: BTreeSet<(&str, u64, OpId)> =
        received.map(|one| (one.subscriber.as_str(), one.connection, one.message)).collect();
    let published = history.iter().filter(|one| one.action == Action::Publish && one.is_acknowledged());
    let is_missed = |message: &&Operation, subscription: &Subscription| {
        let was_subscribed_throughout = subscription.since <= message.invoked
            && message.completed.is_some_and(|completed| completed + DELIVERY_TIME_MAX <= subscription.until);
        let key = (subscription.subscriber.as_str(), subscription.connection, message.id);
        was_subscribed_throughout && subscription.channels.contains(&message.key) && !received.contains(&key)
    };
    published
        .filter(|message| subscriptions.iter().any(|subscription| is_missed(message, subscription)))
        .map(|one| one.id)
        .collect()
}

fn longest_subscription_gap(subscriptions: &[Subscription]) -> Nanos {
    let mut ended: BTreeMap<&str, Mono> = BTreeMap::new();
    let gaps = subscriptions.iter().filter_map(|one| {
        let before = ended.insert(&one.subscriber, one.until);
        before.map(|until| one.since.since(until))
    });
    gaps.max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::test_histories::{ACKNOWLEDGED, history};

    /// Messages received from node `b`, as `(connection, message)`.
    fn hear(script: &[(u64, u64)]) -> Vec<ReceivedMessage> {
        let received = |(connection, message): &(u64, u64)| ReceivedMessage {
            message: OpId(*message),
            channel: "key".to_owned(),
            event: None,
            subscriber: "l".to_owned(),
            node: "b".to_owned(),
            connection: *connection,
            subscribed_at: Mono(0),
            at: Mono(0),
        };
        script.iter().map(received).collect()
    }

    /// Checks received messages without subscriptions, so no message counts as missed.
    fn channels(history: &[Operation], received: &[ReceivedMessage]) -> PubSubReport {
        check_pubsub(MessageOrder::WithinChannel, history, received, &[])
    }

    fn published() -> Vec<Operation> {
        let refused = Outcome::Refused("no".to_owned());
        history(&[
            (0, 10, Action::Publish, ACKNOWLEDGED),
            (20, 30, Action::Publish, ACKNOWLEDGED),
            (25, 40, Action::Publish, ACKNOWLEDGED),
            (50, 60, Action::Publish, refused),
        ])
    }

    #[test]
    fn overlapping_messages_and_reconnections_cause_no_violation() {
        let fine = channels(&published(), &hear(&[(1, 1), (1, 3), (1, 2), (2, 1), (2, 3)]));
        assert_eq!(fine, PubSubReport { received: 5, ..Default::default() });
    }

    #[test]
    fn a_message_that_overtakes_one_of_another_channel_is_found() {
        let mut published = published();
        published[1].key = "other".to_owned();
        let mut received = hear(&[(1, 2), (1, 1)]);
        received[0].channel = "other".to_owned();
        let reordered = |order| check_pubsub(order, &published, &received, &[]).reordered;
        assert_eq!(reordered(MessageOrder::AcrossChannels), [OpId(1)]);
        assert!(reordered(MessageOrder::WithinChannel).is_empty());
    }

    /// The first attempt was published at a node that did not reply in time. Its message may overtake those of the
    /// node that did reply.
    #[test]
    fn a_message_that_was_sent_twice_has_no_order() {
        let mut published = published();
        published[1].sends = 2;
        let fine = channels(&published, &hear(&[(1, 2), (1, 1), (1, 3), (1, 2)]));
        assert_eq!(fine, PubSubReport { received: 4, ..Default::default() });
    }

    /// A restarted node has lost its latest publications, and gets them back from its former replica, which is the
    /// primary now.
    #[test]
    fn a_message_that_returns_to_a_restarted_node_has_no_order() {
        let begun = |node: &str| {
            let late = |received: ReceivedMessage| ReceivedMessage {
                node: node.to_owned(),
                subscribed_at: Mono(22),
                ..received
            };
            hear(&[(2, 3), (2, 1)]).into_iter().map(late).collect::<Vec<_>>()
        };
        assert_eq!(channels(&published(), &begun("a")), PubSubReport { received: 2, ..Default::default() });
        assert_eq!(channels(&published(), &begun("b")).reordered, [OpId(1)], "a stream keeps its order");
    }

    #[test]
    fn missed_messages_and_subscription_gaps_are_found() {
        let stood = |connection, since: u64, until: u64| Subscription {
            subscriber: "l".to_owned(),
            channels: vec!["key".to_owned()],
            node: "b".to_owned(),
            connection,
            since: Mono(since),
            until: Mono(until),
        };
        let later = DELIVERY_TIME_MAX.0;
        let judge = |script: &[(u64, u64)], stood: &[Subscription]| {
            let found = check_pubsub(MessageOrder::WithinChannel, &published(), &hear(script), stood);
            (found.missed, found.longest_gap)
        };
        assert_eq!(judge(&[(1, 2)], &[stood(1, 15, later + 35)]), (vec![], Nanos(0)), "3 may be on its way");
        assert_eq!(judge(&[(1, 2)], &[stood(1, 15, later + 40)]).0, [OpId(3)]);
        assert_eq!(judge(&[(2, 3)], &[stood(1, 0, 22), stood(2, 24, later + 40)]), (vec![], Nanos(2)));
    }

    #[test]
    fn a_write_has_each_of_its_events_once_and_no_others() {
        let events = [(2, "set"), (2, "expire"), (1, "set"), (2, "expired"), (2, "expired"), (3, "restore")];
        let received = events.map(|(write, event)| ReceivedMessage {
            event: Some(event.to_owned()),
            ..hear(&[(1, write)]).remove(0)
        });
        let found = channels(&published(), &received);
        assert_eq!(
            (found.repeated, found.resurrected, found.reordered),
            (vec![OpId(2)], vec![OpId(3)], vec![])
        );
    }

    #[test]
    fn a_key_is_either_evicted_or_expires() {
        let received = [(1, "evicted"), (2, "evicted"), (2, "expired")].map(|(write, event)| {
            ReceivedMessage { event: Some(event.to_owned()), ..hear(&[(1, write)]).remove(0) }
        });
        let found = channels(&published(), &received);
        assert_eq!((found.repeated, found.resurrected), (vec![OpId(2)], vec![]));
    }

    #[test]
    fn repeated_reordered_and_invented_messages_are_found() {
        let found = channels(&published(), &hear(&[(1, 2), (1, 1), (2, 1), (2, 1), (2, 4), (2, 99)]));
        assert_eq!(found.reordered, [OpId(1)]);
        assert_eq!(found.repeated, [OpId(1)]);
        assert_eq!(found.resurrected, [OpId(4), OpId(99)]);
    }
}
