//! The other nodes of a cluster: a line for each, what is wrong with each, and what differs between them.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use futures_util::{StreamExt, stream};
use jiff::tz::TimeZone;
use squall_net::real::RealHost;
use squall_node::config::Parameter;
use squall_resp::Value;

use super::cluster_nodes::{self, Node};
use super::{Info, Page, Replies, ask, explained, fields, mebibytes, part_of};
use crate::client::Client;
use crate::server_address::{self, ServerAddress};

const NODES_AT_A_TIME: usize = 32;
/// A difference names so many nodes for each value.
const NAMED_NODES_MAX: usize = 3;
/// What has to be equal at all nodes, and the request that tells it.
const COMPARED: [(&str, &[&str]); 4] = [
    ("users", &["ACL", "LIST"]),
    ("functions", &["FUNCTION", "DUMP"]),
    ("indexes", &["FT._LIST"]),
    ("shared settings", &["SHARED", "DIGEST"]),
];

/// What one node has replied.
pub(super) struct Survey {
    address: String,
    is_me: bool,
    /// What CLUSTER NODES says of it.
    role: String,
    /// `None` for a node that is known to be down.
    answers: Option<io::Result<Answers>>,
}

struct Answers {
    replies: Replies,
    /// By the names in `COMPARED`, without what the node does not tell.
    facts: BTreeMap<&'static str, String>,
    parameters: Vec<(String, String)>,
}

pub(super) async fn survey(host: &RealHost, server: &ServerAddress, nodes: &str) -> Vec<Survey> {
    let mut nodes = cluster_nodes::parse(nodes);
    nodes.retain(|node| !node.has("handshake"));
    let role = |node: &Node<'_>| match nodes.iter().find(|primary| primary.id == node.primary) {
        Some(primary) => format!("replica of {}", primary.name()),
        None => format!("primary of {} slots", node.slot_count()),
    };
    let one = async |node: &Node<'_>| {
        let is_me = node.has("myself");
        let other = if is_me {
            Some(server.clone())
        } else {
            server_address::address(node.address).map(|address| server.beside(address))
        };
        let answers = match other.filter(|_| !node.is_down()) {
            Some(other) => Some(answers_of(host, &other).await),
            None => None,
        };
        Survey { address: node.name().to_owned(), is_me, role: role(node), answers }
    };
    let mut surveys: Vec<Survey> =
        stream::iter(&nodes).map(one).buffer_unordered(NODES_AT_A_TIME).collect().await;
    surveys.sort_by(|one, other| one.address.cmp(&other.address));
    surveys
}

async fn answers_of(host: &RealHost, server: &ServerAddress) -> io::Result<Answers> {
    let mut client = Client::open(host, server).await?;
    let (replies, mut facts) = (ask(&mut client).await?, BTreeMap::new());
    for (name, request) in COMPARED {
        let fact = match client.ask(request).await? {
            Value::Error(_) => continue,
            // In any order.
            Value::Array(items) => {
                format!("{:?}", items.iter().map(|item| format!("{item:?}")).collect::<BTreeSet<_>>())
            }
            other => format!("{other:?}"),
        };
        facts.insert(name, fact);
    }
    facts.insert("whole databases", Info(&replies.info).get("cluster_whole_databases").to_owned());
    facts.insert("owners of slots", cluster_nodes::owners(&replies.nodes));
    let mut parameters = fields(client.ask(&["CONFIG", "GET", "*"]).await?);
    parameters.retain(|(name, _)| {
        Parameter::by_name(name.as_bytes()).is_some_and(|its| its.name == name && !its.is_of_one_server())
    });
    Ok(Answers { replies, facts, parameters })
}

impl Page {
    pub(super) fn whole_cluster(&mut self, surveys: &[Survey], now: i64, zone: &TimeZone) {
        // Other versions have other defaults, and other words for the same users.
        let mut facts = BTreeMap::<_, BTreeMap<&str, Vec<&str>>>::new();
        for Survey { address, is_me, role, answers } in surveys {
            let Answers { replies, facts: its_facts, parameters } = match answers {
                Some(Ok(answers)) => answers,
                Some(Err(error)) => {
                    self.line("node", &format!("{address}, {role}, no answer"));
                    self.fault(format!("{address} can't be asked: {}", explained(error)));
                    continue;
                }
                None => {
                    self.line("node", &format!("{address}, {role}, down"));
                    continue;
                }
            };
            let info = Info(&replies.info);
            let databases =
                replies.info.lines().filter_map(|line| Some(line.strip_prefix("db")?.split_once(':')?.1));
            let keys: u64 = databases.filter_map(|db| part_of(db, "keys").parse::<u64>().ok()).sum();
            self.line(
                "node",
                &format!("{address}, {role}, {keys} keys, {}", mebibytes(info.number("used_memory"))),
            );
            if !is_me {
                let faults = Page::of(address, replies, now, zone).faults;
                let news: Vec<_> = faults.into_iter().filter(|fault| !self.faults.contains(fault)).collect();
                self.faults.extend(news.into_iter().map(|fault| format!("at {address}, {fault}")));
            }
            let version = (info.get("squall_version"), info.get("redis_version"));
            let its_facts = its_facts.iter().map(|(name, value)| (true, *name, value));
            let parameters = parameters.iter().map(|(name, value)| (false, name.as_str(), value));
            for (is_fault, name, value) in its_facts.chain(parameters) {
                facts.entry((is_fault, name, version)).or_default().entry(value).or_default().push(address);
            }
        }
        for ((is_fault, name, _), values) in facts.into_iter().filter(|(_, values)| values.len() > 1) {
            let groups = values.iter().map(|(value, nodes)| match is_fault {
                true => named(nodes),
                false => format!("\"{value}\" at {}", named(nodes)),
            });
            let groups: Vec<String> = groups.collect();
            match is_fault {
                true => self.fault(format!("the {name} differ between {}", groups.join(" and "))),
                false => self.line("differs", &format!("{name}: {}", groups.join("; "))),
            }
        }
    }
}

fn named(nodes: &[&str]) -> String {
    let first = nodes[..nodes.len().min(NAMED_NODES_MAX)].join(", ");
    if nodes.len() > NAMED_NODES_MAX {
        format!("{first} (+{})", nodes.len() - NAMED_NODES_MAX)
    } else {
        first
    }
}
