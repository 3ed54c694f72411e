//! The subscriber beside each publishing client. It subscribes to all channels of its group (to one of them, if they
//! are sharded) at one node after another. After a time without messages it sends a PING, as real clients do. If the
//! server ends the subscription, it subscribes again at another node. For `keyspace-events` it subscribes to the events of
//! the group's keys.

use squall_clock::{Mono, Nanos};
use squall_resp::Value;

use super::arrivals::Gaps;
use super::keys::Keys;
use super::replies::interpret;
use super::requests::parse_event_key;
use super::values::leading_number;
use super::{Assignment, Workload, WorkloadKind};
use crate::checkers::{ReceivedMessage, Subscription};
use crate::client::Client;
use crate::history::{Action, History, OpId, Outcome};
use crate::testbed::{Testbed, TestbedHost};

pub(super) struct Subscriber<H: TestbedHost> {
    host: H,
    name: String,
    history: History,
    client: Client<H>,
    work: Workload,
    channels: Vec<String>,
    /// When the subscription began.
    subscribed_at: Mono,
    /// With `subscribers_publish`: its publication that has no reply yet, and when the next one is due.
    publication: Option<OpId>,
    next_publication: Mono,
    gaps: Gaps,
}

/// The largest number of channels per subscriber.
const CHANNELS_MAX: u64 = 1_000;
/// The delay before it tries another node.
const SWITCH_NODE_DELAY: Nanos = Nanos::from_millis(20);

impl<H: TestbedHost> Subscriber<H> {
    /// The subscriber of a client. Subscribers start at different nodes.
    pub(super) fn new(
        host: &H,
        assignment: &Assignment,
        work: &Workload,
        history: &History,
    ) -> Subscriber<H> {
        let number = assignment.number;
        let mut nodes =
            if work.read_from.is_empty() { work.write_to.clone() } else { work.read_from.clone() };
        let first = number as usize % nodes.len();
        nodes.rotate_left(first);
        let nodes = work.addresses_of(host, &nodes);
        let (sharded, keys) = (work.kind == WorkloadKind::ShardChannels, Keys::new(work, assignment));
        // Channels of different shards are not available at one node.
        let received =
            if sharded { vec![number % work.keys] } else { (0..work.keys.min(CHANNELS_MAX)).collect() };
        Subscriber {
            host: host.clone(),
            name: host.name(),
            history: history.clone(),
            client: Client::logged_in(host, nodes, work.timeout.0),
            work: work.clone(),
            channels: received.into_iter().map(|number| keys.name(number)).collect(),
            subscribed_at: Mono(0),
            publication: None,
            next_publication: Mono(0),
            // No client has this number, so the subscriber's arrivals are independent of its client's.
            gaps: Gaps::new(work, 1, host.world().seed(), u64::MAX - number),
        }
    }

    pub(super) async fn run(mut self, stop: impl Fn() -> bool) {
        while !stop() {
            if self.subscribe().await {
                let connection = self.client.connection_number().expect("the answer came over one");
                let (listener, node) = (self.name.clone(), self.client.current_node());
                let (channels, since) = (self.channels.clone(), self.subscribed_at);
                let subscription =
                    Subscription { subscriber: listener, channels, node, connection, since, until: since };
                let number = self.history.record_subscription(subscription);
                self.receive_all(number, &stop).await;
                if !stop() {
                    self.complete(Outcome::Unknown("the subscription has ended".to_owned()));
                } else if let Some(time) = self.work.drain_time() {
                    self.drain(connection, time).await;
                }
            }
            self.client.switch_node();
            self.host.sleep_until(self.host.now().mono + SWITCH_NODE_DELAY).await;
        }
    }

    /// Sends the subscription and reads one confirmation per channel.
    async fn subscribe(&mut self) -> bool {
        if self.work.subscribers_publish
            && !matches!(self.client.call(&[b"HELLO", b"3"]).await, Ok(Value::Map(_)))
        {
            return false;
        }
        let events = format!("__keyspace@{}__:*event:*", self.work.database);
        let channels = self.channels.iter().map(String::as_bytes);
        let request: Vec<&[u8]> = match self.work.kind {
            WorkloadKind::KeyspaceEvents => vec![b"PSUBSCRIBE", events.as_bytes()],
            WorkloadKind::ShardChannels => [&b"SSUBSCRIBE"[..]].into_iter().chain(channels).collect(),
            _ => [&b"SUBSCRIBE"[..]].into_iter().chain(channels).collect(),
        };
        match self.client.call(&request).await {
            Ok(Value::Array(_) | Value::Push(_)) => {}
            Ok(_) | Err(_) => return false,
        }
        let node = self.client.current_node();
        self.subscribed_at = self.host.now().mono;
        self.host.world().trace(&self.name, format_args!("listens at {node}"));
        true
    }

    /// Receives messages until the node stops answering or ends the subscription.
    async fn receive_all(&mut self, subscription: usize, stop: &impl Fn() -> bool) {
        let mut has_pinged = false;
        while !stop() {
            let Some(connection) = self.client.connection_number() else { return };
            if self.work.subscribers_publish && !self.publish_if_due().await {
                return;
            }
            match self.receive(connection, self.work.timeout.0).await {
                // The history may have been taken.
                _ if stop() && self.publication.is_some() => return,
                Ok(Some(value)) => {
                    has_pinged = false;
                    self.history.extend_subscription(subscription, self.host.now().mono);
                    if ends_subscription(&value) {
                        return;
                    }
                    match &value {
                        Value::Integer(_) => {
                            self.complete(interpret(self.work.kind, Action::Publish, &value))
                        }
                        Value::Error(error) => self.complete(Outcome::Unknown(error.clone())),
                        _ => {}
                    }
                }
                Ok(None) if !has_pinged => {
                    has_pinged = true;
                    if self.client.send(&[b"PING"]).await.is_err() {
                        return;
                    }
                }
                Ok(None) | Err(_) => return,
            }
        }
    }

    /// Reads the messages that were on their way when the clients stopped. The subscription counts as ended.
    async fn drain(&mut self, connection: u64, time: Nanos) {
        let deadline = self.host.now().mono + time;
        while self.client.connection_number() == Some(connection) && self.host.now().mono < deadline {
            if self.receive(connection, deadline.since(self.host.now().mono)).await.is_err() {
                return;
            }
        }
    }

    /// The next value, if one arrives in time. A message is recorded.
    async fn receive(&mut self, connection: u64, timeout: Nanos) -> Result<Option<Value>, ()> {
        let Some(value) = self.client.receive(timeout).await.map_err(drop)? else { return Ok(None) };
        if let Some((channel, message, event)) = self.message_in(&value) {
            self.host.world().trace(
                &self.name,
                format_args!("hears {} on {}", message.0, event.as_ref().unwrap_or(&channel)),
            );
            let (listener, node) = (self.name.clone(), self.client.current_node());
            let (since, at) = (self.subscribed_at, self.host.now().mono);
            self.history.record_received(ReceivedMessage {
                message,
                channel,
                event,
                subscriber: listener,
                node,
                connection,
                subscribed_at: since,
                at,
            });
        }
        Ok(Some(value))
    }

    /// False if the connection has failed.
    async fn publish_if_due(&mut self) -> bool {
        let now = self.host.now().mono;
        if self.publication.is_some() || now < self.next_publication {
            return true;
        }
        self.next_publication = now + self.gaps.draw();
        let (node, channel) = (self.client.current_node(), &self.channels[0]);
        let id = self.history.invoke(&self.name, &node, channel, Action::Publish, now);
        self.host.world().trace(&self.name, format_args!("op {} Publish {channel} at {node}", id.0));
        self.publication = Some(id);
        self.client.send(&[b"PUBLISH", channel.as_bytes(), id.0.to_string().as_bytes()]).await.is_ok()
    }

    fn complete(&mut self, outcome: Outcome) {
        if let Some(id) = self.publication.take() {
            self.host.world().trace(&self.name, format_args!("op {} {outcome}", id.0));
            self.history.complete(id, outcome, self.host.now().mono);
        }
    }

    /// The channel, the operation and the event of a message. `None` for confirmations and replies.
    fn message_in(&self, value: &Value) -> Option<(String, OpId, Option<String>)> {
        let (Value::Array(parts) | Value::Push(parts)) = value else { return None };
        match &parts[..] {
            [Value::Bulk(word), Value::Bulk(channel), Value::Bulk(text)]
                if word == "message" || word == "smessage" =>
            {
                Some((
                    String::from_utf8_lossy(channel).into_owned(),
                    OpId(leading_number(text).unwrap_or(0)),
                    None,
                ))
            }
            [_, _, Value::Bulk(channel), Value::Bulk(event)] => {
                let channel = String::from_utf8_lossy(channel);
                let (key, operation) = parse_event_key(channel.split_once(':')?.1)?;
                // A replica reports the expiry of a key as its primary's DEL.
                let event = if event == "del" && !self.work.proxy { &b"expired"[..] } else { event };
                Some((key.to_owned(), OpId(operation), Some(String::from_utf8_lossy(event).into_owned())))
            }
            _ => None,
        }
    }
}

/// Whether the server reports the end of the subscription.
fn ends_subscription(value: &Value) -> bool {
    let (Value::Array(parts) | Value::Push(parts)) = value else { return false };
    matches!(parts.first(), Some(Value::Bulk(word)) if word == "unsubscribe" || word == "sunsubscribe")
}
