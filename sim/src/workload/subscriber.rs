//! The subscriber beside each publishing client. It subscribes to all channels of its group (to one of them, if they
//! are sharded) at one node after another. After a time without messages it sends a PING, as real clients do. If the
//! server ends the subscription, it subscribes again at another node.

use squall_clock::{Mono, Nanos};
use squall_resp::Value;

use super::keys::Keys;
use super::values::leading_number;
use super::{Workload, WorkloadKind};
use crate::checkers::{ReceivedMessage, Subscription};
use crate::client::Client;
use crate::history::{History, OpId};
use crate::testbed::{Testbed, TestbedHost};

pub(super) struct Subscriber<H: TestbedHost> {
    host: H,
    name: String,
    history: History,
    client: Client<H>,
    /// Uses SSUBSCRIBE.
    sharded: bool,
    channels: Vec<String>,
    timeout: Nanos,
    /// When the subscription began.
    subscribed_at: Mono,
}

/// The largest number of channels per subscriber.
const CHANNELS_MAX: u64 = 1_000;
/// The delay before it tries another node.
const SWITCH_NODE_DELAY: Nanos = Nanos::from_millis(20);

impl<H: TestbedHost> Subscriber<H> {
    /// The subscriber of client `number`. Subscribers start at different nodes.
    pub(super) fn new(host: &H, number: u64, work: &Workload, history: &History) -> Subscriber<H> {
        let mut nodes =
            if work.read_from.is_empty() { work.write_to.clone() } else { work.read_from.clone() };
        let first = number as usize % nodes.len();
        nodes.rotate_left(first);
        let nodes = work.addresses_of(host, &nodes);
        let (sharded, mut keys) = (work.kind == WorkloadKind::ShardChannels, Keys::new(work));
        // Channels of different shards are not available at one node.
        let received =
            if sharded { vec![number % work.keys] } else { (0..work.keys.min(CHANNELS_MAX)).collect() };
        Subscriber {
            host: host.clone(),
            name: host.name(),
            history: history.clone(),
            client: Client::new(host, nodes, work.timeout.0),
            sharded,
            channels: received.into_iter().map(|number| keys.name(number)).collect(),
            timeout: work.timeout.0,
            subscribed_at: Mono(0),
        }
    }

    pub(super) async fn run(mut self, stop: impl Fn() -> bool) {
        while !stop() {
            if self.subscribe().await {
                let connection = self.client.connection_number().expect("the answer came over one");
                let (listener, node) = (self.name.clone(), self.client.current_node());
                let (channels, since) = (self.channels.clone(), self.subscribed_at);
                let stands =
                    Subscription { subscriber: listener, channels, node, connection, since, until: since };
                let number = self.history.record_subscription(stands);
                self.receive_all(number, &stop).await;
            }
            self.client.switch_node();
            self.host.sleep_until(self.host.now().mono + SWITCH_NODE_DELAY).await;
        }
    }

    /// Sends the subscription and reads one confirmation per channel.
    async fn subscribe(&mut self) -> bool {
        let mut request: Vec<&[u8]> = vec![if self.sharded { b"SSUBSCRIBE" } else { b"SUBSCRIBE" }];
        request.extend(self.channels.iter().map(String::as_bytes));
        match self.client.call(&request).await {
            Ok(Value::Array(_)) => {}
            Ok(_) | Err(_) => return false,
        }
        let node = self.client.current_node();
        self.subscribed_at = self.host.now().mono;
        self.host.world().trace(&self.name, format_args!("listens at {node}"));
        true
    }

    /// Receives messages until the node stops answering or ends the subscription.
    async fn receive_all(&mut self, subscription: usize, stop: &impl Fn() -> bool) {
        let mut asked = false;
        while !stop() {
            let Some(connection) = self.client.connection_number() else { return };
            match self.client.receive(self.timeout).await {
                Ok(Some(value)) => {
                    asked = false;
                    self.history.extend_subscription(subscription, self.host.now().mono);
                    if ends_subscription(&value) {
                        return;
                    }
                    if let Some((channel, message)) = message_in(&value) {
                        self.host.world().trace(&self.name, format_args!("hears {} on {channel}", message.0));
                        let (listener, node) = (self.name.clone(), self.client.current_node());
                        let (since, at) = (self.subscribed_at, self.host.now().mono);
                        self.history.record_received(ReceivedMessage {
                            message,
                            channel,
                            subscriber: listener,
                            node,
                            connection,
                            subscribed_at: since,
                            at,
                        });
                    }
                }
                Ok(None) if !asked => {
                    asked = true;
                    if self.client.send(&[b"PING"]).await.is_err() {
                        return;
                    }
                }
                Ok(None) | Err(_) => return,
            }
        }
    }
}

/// Whether the server reports the end of the subscription.
fn ends_subscription(value: &Value) -> bool {
    let (Value::Array(parts) | Value::Push(parts)) = value else { return false };
    matches!(parts.first(), Some(Value::Bulk(word)) if word == "unsubscribe" || word == "sunsubscribe")
}

/// The channel and operation number of a message. `None` for confirmations and replies to PING.
fn message_in(value: &Value) -> Option<(String, OpId)> {
    let (Value::Array(parts) | Value::Push(parts)) = value else { return None };
    match &parts[..] {
        [Value::Bulk(word), Value::Bulk(channel), Value::Bulk(text)]
            if word == "message" || word == "smessage" =>
        {
            Some((String::from_utf8_lossy(channel).into_owned(), OpId(leading_number(text).unwrap_or(0))))
        }
        _ => None,
    }
}
