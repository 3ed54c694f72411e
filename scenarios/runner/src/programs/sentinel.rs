//! Answers clients that look for the primary with Sentinel's commands. The operator of the scenario decides who is the
//! primary; this tells clients what it decided, as a Sentinel would.

use std::cell::RefCell;
use std::rc::Rc;

use bytes::{Buf, BytesMut};
use squall_analysis::observed_run::CompletedOrder;
use squall_clock::Nanos;
use squall_net::Host;
use squall_resp::{Value, decode};
use squall_scenario_format::file::Scenario;
use squall_scenario_format::sentinel_group::DEFAULT_GROUP as MASTER_NAME;
use squall_sim::{Testbed, with_timeout};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::nodes::roles::RoleDirectory;

const SWITCH_CHANNEL: &str = "+switch-master";
/// How soon subscribers learn of another primary.
const POLL_INTERVAL: Nanos = Nanos::from_millis(20);

/// The nodes, and the orders from which the current primary follows.
#[derive(Clone)]
pub struct Sentinel<W> {
    world: W,
    nodes: Rc<Vec<String>>,
    first_primary: String,
    orders: Rc<RefCell<Vec<CompletedOrder>>>,
    /// Set if the nodes are a group, which elects its primary.
    roles: Option<RoleDirectory>,
}

#[derive(Clone)]
enum Reply {
    Simple(&'static str),
    Text(String),
    Number(i64),
    Error(String),
    Null,
    List(Vec<Reply>),
    /// A list of names and values in RESP2, a map in RESP3.
    Fields(Vec<(&'static str, Reply)>),
}

/// What a client has agreed on.
#[derive(Default)]
struct Session {
    has_resp3: bool,
    channels: Vec<String>,
}

impl<W: Testbed> Sentinel<W> {
    /// `None` for a scenario with sentinels, with a cluster, or without nodes.
    pub fn of(
        world: &W,
        scenario: &Scenario,
        orders: &Rc<RefCell<Vec<CompletedOrder>>>,
        roles: &RoleDirectory,
    ) -> Option<Self> {
        (!scenario.nodes.is_empty() && scenario.cluster.is_none() && scenario.sentinels.is_empty()).then(
            || Sentinel {
                world: world.clone(),
                nodes: Rc::new(scenario.nodes.iter().map(|node| node.get_ref().name.clone()).collect()),
                first_primary: scenario.first_primary().name.clone(),
                orders: Rc::clone(orders),
                roles: scenario.has_group().then(|| roles.clone()),
            },
        )
    }

    pub async fn converse(self, host: impl Host, mut stream: impl AsyncRead + AsyncWrite + Unpin) {
        let (mut input, mut session) = (BytesMut::new(), Session::default());
        let mut known = self.primary();
        loop {
            let mut output = Vec::new();
            while let Ok(Some((request, len))) = decode(&input) {
                input.advance(len);
                self.answer(&request, &mut session, &mut output);
            }
            let primary = self.primary();
            if primary != known
                && session.channels.iter().any(|channel| channel == SWITCH_CHANNEL || channel == "*")
            {
                let ((old_host, old_port), (host, port)) = (self.address(&known), self.address(&primary));
                let text = format!("{MASTER_NAME} {old_host} {old_port} {host} {port}");
                push(
                    &session,
                    ["message", SWITCH_CHANNEL, &text].map(|word| Reply::Text(word.to_owned())),
                    &mut output,
                );
            }
            known = primary;
            if stream.write_all(&output).await.is_err() {
                return;
            }
            let read = with_timeout(&host, POLL_INTERVAL, stream.read_buf(&mut input)).await;
            if matches!(read, Some(Ok(0) | Err(_))) {
                return;
            }
        }
    }

    /// The node that was elected or promoted last.
    fn primary(&self) -> String {
        let orders = self.orders.borrow();
        let promoted = orders.iter().rev().find_map(|order| order.promoted().map(str::to_owned));
        let elected = self.roles.as_ref().and_then(|roles| roles.resolve("primary of the group"));
        elected.or(promoted).unwrap_or_else(|| self.first_primary.clone())
    }

    fn address(&self, node: &str) -> (String, String) {
        (self.world.ip_of(node), self.world.address_of(node).port.to_string())
    }

    fn answer(&self, request: &Value, session: &mut Session, output: &mut Vec<u8>) {
        let Value::Array(words) = request else { return };
        let text = |word: &Value| match word {
            Value::Bulk(text) => String::from_utf8_lossy(text).into_owned(),
            _ => String::new(),
        };
        let words: Vec<String> = words.iter().map(text).collect();
        let lower: Vec<String> = words.iter().map(|word| word.to_lowercase()).collect();
        let lower: Vec<&str> = lower.iter().map(String::as_str).collect();
        let reply = match lower[..] {
            ["ping", ..] => Reply::Simple("PONG"),
            ["auth" | "client" | "select" | "quit", ..] => Reply::Simple("OK"),
            ["hello", ..] => {
                session.has_resp3 = lower.get(1) == Some(&"3");
                let fields = [("server", "redis"), ("version", "7.0.0"), ("mode", "sentinel")];
                let mut fields = fields.map(|(name, value)| (name, Reply::Text(value.to_owned()))).to_vec();
                fields.push(("proto", Reply::Number(if session.has_resp3 { 3 } else { 2 })));
                Reply::Fields(fields)
            }
            ["info", ..] => Reply::Text("# Server\r\nredis_mode:sentinel\r\n".to_owned()),
            ["role"] => Reply::List(vec![
                Reply::Text("sentinel".to_owned()),
                Reply::List(vec![Reply::Text(MASTER_NAME.to_owned())]),
            ]),
            ["subscribe" | "psubscribe", ..] => {
                for channel in &words[1..] {
                    session.channels.push(channel.clone());
                    let count = Reply::Number(session.channels.len() as i64);
                    push(
                        session,
                        [Reply::Text(lower[0].to_owned()), Reply::Text(channel.clone()), count],
                        output,
                    );
                }
                return;
            }
            ["sentinel", "masters"] => Reply::List(vec![self.state_of(&self.primary())]),
            ["sentinel", _, name, ..] if name != MASTER_NAME => match lower[1] {
                "get-master-addr-by-name" => Reply::Null,
                _ => Reply::Error("ERR No such master with that name".to_owned()),
            },
            ["sentinel", "get-master-addr-by-name", _] => {
                let (host, port) = self.address(&self.primary());
                Reply::List(vec![Reply::Text(host), Reply::Text(port)])
            }
            ["sentinel", "master", _] => self.state_of(&self.primary()),
            ["sentinel", "replicas" | "slaves", _] => {
                let primary = self.primary();
                let others = self.nodes.iter().filter(|node| **node != primary);
                Reply::List(others.map(|node| self.state_of(node)).collect())
            }
            ["sentinel", "sentinels", _] => Reply::List(Vec::new()),
            _ => Reply::Error(format!("ERR unknown command '{}'", words.join(" "))),
        };
        encode(&reply, session.has_resp3, output);
    }

    /// The fields that clients read.
    fn state_of(&self, node: &str) -> Reply {
        let (primary, (host, port)) = (self.primary(), self.address(node));
        let (master_host, master_port) = self.address(&primary);
        let mut fields = vec![("ip", host), ("port", port)];
        match node == primary {
            true => fields.extend([
                ("name", MASTER_NAME.to_owned()),
                ("flags", "master".to_owned()),
                ("num-slaves", (self.nodes.len() - 1).to_string()),
                ("num-other-sentinels", "0".to_owned()),
                ("quorum", "1".to_owned()),
            ]),
            false => fields.extend([
                ("name", node.to_owned()),
                ("flags", "slave".to_owned()),
                ("master-link-status", "ok".to_owned()),
                ("master-host", master_host),
                ("master-port", master_port),
            ]),
        }
        Reply::Fields(fields.into_iter().map(|(name, value)| (name, Reply::Text(value))).collect())
    }
}

/// A message that answers no command, or the answer to a subscription.
fn push<const N: usize>(session: &Session, parts: [Reply; N], output: &mut Vec<u8>) {
    let mark = if session.has_resp3 { '>' } else { '*' };
    output.extend(format!("{mark}{N}\r\n").bytes());
    parts.iter().for_each(|part| encode(part, session.has_resp3, output));
}

fn encode(reply: &Reply, has_resp3: bool, output: &mut Vec<u8>) {
    let text = |text: &str| format!("${}\r\n{text}\r\n", text.len());
    match reply {
        Reply::Simple(word) => output.extend(format!("+{word}\r\n").bytes()),
        Reply::Text(word) => output.extend(text(word).bytes()),
        Reply::Number(number) => output.extend(format!(":{number}\r\n").bytes()),
        Reply::Error(message) => output.extend(format!("-{message}\r\n").bytes()),
        Reply::Null if has_resp3 => output.extend(b"_\r\n"),
        Reply::Null => output.extend(b"*-1\r\n"),
        Reply::List(entries) => {
            output.extend(format!("*{}\r\n", entries.len()).bytes());
            entries.iter().for_each(|entry| encode(entry, has_resp3, output));
        }
        Reply::Fields(fields) => {
            let header =
                if has_resp3 { format!("%{}", fields.len()) } else { format!("*{}", fields.len() * 2) };
            output.extend(format!("{header}\r\n").bytes());
            for (name, value) in fields {
                output.extend(text(name).bytes());
                encode(value, has_resp3, output);
            }
        }
    }
}
