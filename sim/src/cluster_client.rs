//! A cluster client that behaves like common client libraries: it keeps a slot map, follows MOVED and ASK, waits
//! briefly after TRYAGAIN, and loads the map from another node after an error. It repeats a request only if the
//! request surely had no effect.

use std::collections::BTreeMap;
use std::rc::Rc;

use squall_clock::{Mono, Nanos};
use squall_net::{Address, Host};
use squall_resp::Value;

use crate::client::{CallError, Client};
use crate::host::SimHost;
use crate::known_nodes::{KnownNodes, NodeNumber};
use crate::session::{LoadedSlotMap, Session};
use crate::testbed::{Testbed, TestbedHost};

pub(crate) const SLOT_COUNT: u16 = 16_384;
/// Redirects of one request before it fails, as in common libraries.
const REDIRECTS_MAX: usize = 8;
/// A MOVED that leaves the map with more ranges than this makes the client reload it.
const PATCHED_RANGES_MAX: usize = 64;
/// Nodes that are asked for the slot map before loading it fails.
const MAP_ATTEMPTS_MAX: usize = 3;
/// An error does not reload a map that is younger than this. Otherwise all clients would reload it all the time while
/// the cluster is down. Common libraries limit reloads in the same way.
const MAP_RELOAD_INTERVAL_MIN: Nanos = Nanos::from_millis(250);
/// Delay before a request is repeated after TRYAGAIN or a connection error.
const RETRY_DELAY: Nanos = Nanos::from_millis(20);

/// A client that finds the owner of each key in a cluster.
pub struct ClusterClient<H: Host = SimHost> {
    host: H,
    /// The initial nodes, which are asked for the map if no other node answers.
    seeds: Vec<NodeNumber>,
    timeout: Nanos,
    database: u32,
    /// By the last slot of each range.
    ranges: BTreeMap<u16, SlotMapEntry>,
    nodes: KnownNodes<H>,
    map_is_stale: bool,
    /// When the map was loaded.
    map_loaded_at: Mono,
    /// A counter that rotates through nodes for map requests, and through replicas for reads.
    rotation: usize,
    last_node: NodeNumber,
    /// Only an impatient client has one.
    pub(crate) session: Option<Rc<Session>>,
}

#[derive(Clone, Debug)]
struct SlotMapEntry {
    first: u16,
    /// The primary, then its replicas.
    nodes: Vec<NodeNumber>,
}

/// A redirect or retry in a reply.
enum Redirect {
    Moved(Address),
    Ask(Address),
    TryAgain,
}

impl<H: TestbedHost> ClusterClient<H> {
    /// Creates a client on `host` that knows the nodes `seeds` at first.
    pub fn new(host: &H, seeds: Vec<Address>, timeout: Nanos) -> ClusterClient<H> {
        assert!(!seeds.is_empty(), "a client needs a node to turn to");
        let mut client = ClusterClient {
            host: host.clone(),
            seeds: Vec::new(),
            timeout,
            database: 0,
            ranges: BTreeMap::new(),
            nodes: KnownNodes::default(),
            map_is_stale: true,
            map_loaded_at: Mono(0),
            rotation: host.machine().index(),
            last_node: 0,
            session: None,
        };
        client.seeds = seeds.iter().map(|seed| client.nodes.number_of(&seed.host, seed.port)).collect();
        client
    }

    /// Uses this database at every node.
    pub fn with_database(self, database: u32) -> ClusterClient<H> {
        ClusterClient { database, ..self }
    }

    /// The node of the last request.
    pub fn current_node(&self) -> String {
        let host = &self.nodes.address(self.last_node).host;
        self.host.world().machine_name_at(host).unwrap_or_else(|| host.clone())
    }

    /// The last node refused a request, so the map may be outdated.
    pub fn switch_node(&mut self) {
        self.map_is_stale |= self.host.now().mono.since(self.map_loaded_at) >= MAP_RELOAD_INTERVAL_MIN;
    }

    /// Sends requests about `key` in one batch to the slot's owner; reads may go to its replicas.
    pub async fn pipeline(
        &mut self,
        key: &[u8],
        requests: &[&[&[u8]]],
        at_replicas: bool,
    ) -> Result<Vec<Value>, CallError> {
        let slot = slot_of(key);
        let mut ask: Option<NodeNumber> = None;
        let mut failure = CallError::NotSent("sent from node to node for ever".to_owned());
        for _ in 0..REDIRECTS_MAX {
            self.adopt_newer_map();
            if self.map_is_stale && !self.reload_map().await {
                return Err(CallError::NotSent("no node tells who serves what".to_owned()));
            }
            let asking = ask.take();
            let Some(target) = asking.or_else(|| self.node_for_slot(slot, at_replicas)) else {
                self.map_is_stale = true;
                self.wait_before_retry().await;
                failure = CallError::NotSent(format!("nobody serves slot {slot}"));
                continue;
            };
            let prefix: Option<&[&[u8]]> = match (asking.is_some(), at_replicas) {
                (true, _) => Some(&[b"ASKING"]),
                (false, true) => Some(&[b"READONLY"]),
                (false, false) => None,
            };
            let prefixed = prefix.map(|prefix| [&[prefix], requests].concat());
            let all = prefixed.as_deref().unwrap_or(requests);
            self.last_node = target;
            match self.client_for(target).send_operation(key, all).await {
                Ok(mut replies) => {
                    replies.drain(..all.len() - requests.len());
                    let here = &self.nodes.address(target).host;
                    match replies.iter().find_map(|reply| parse_redirect(reply, here)) {
                        None => return Ok(replies),
                        Some(Redirect::Moved(to)) => self.apply_moved(slot, &to),
                        Some(Redirect::Ask(to)) => ask = Some(self.nodes.number_of(&to.host, to.port)),
                        Some(Redirect::TryAgain) => self.wait_before_retry().await,
                    }
                }
                Err(CallError::NotSent(reason)) => {
                    self.map_is_stale = true;
                    failure = CallError::NotSent(reason);
                    self.wait_before_retry().await;
                }
                Err(unanswered) => {
                    self.map_is_stale = true;
                    return Err(unanswered);
                }
            }
        }
        self.map_is_stale = true;
        Err(failure)
    }

    /// Sends another request to the same node over the same connection.
    pub async fn call_same_connection(&mut self, request: &[&[u8]]) -> Result<Value, CallError> {
        self.client_for(self.last_node).call(request).await
    }

    /// Number of the connection that the last reply came over, if it is still open.
    pub fn connection_number(&self) -> Option<u64> {
        self.nodes.client(self.last_node).and_then(Client::connection_number)
    }

    fn client_for(&mut self, node: NodeNumber) -> &mut Client<H> {
        self.nodes.client_or_create(node, |address| {
            let mut client = Client::logged_in(&self.host, vec![address.clone()], self.timeout);
            client.session.clone_from(&self.session);
            client.with_database(self.database)
        })
    }

    async fn wait_before_retry(&self) {
        self.host.sleep_until(self.host.now().mono + RETRY_DELAY).await;
    }

    fn node_for_slot(&mut self, slot: u16, at_replicas: bool) -> Option<NodeNumber> {
        let (_, range) = self.ranges.range(slot..).next().filter(|(_, range)| range.first <= slot)?;
        if at_replicas && range.nodes.len() > 1 {
            self.rotation += 1;
            return Some(range.nodes[1 + self.rotation % (range.nodes.len() - 1)]);
        }
        range.nodes.first().copied()
    }

    /// Gives the slot a range of its own, with the new owner.
    fn apply_moved(&mut self, slot: u16, to: &Address) {
        let to = self.nodes.number_of(&to.host, to.port);
        let whole = self.ranges.range(slot..).next().map(|(last, range)| (*last, range.clone()));
        if let Some((last, range)) = whole.filter(|(_, range)| range.first <= slot) {
            self.ranges.remove(&last);
            if range.first < slot {
                self.ranges.insert(slot - 1, SlotMapEntry { first: range.first, nodes: range.nodes.clone() });
            }
            if slot < last {
                self.ranges.insert(last, SlotMapEntry { first: slot + 1, nodes: range.nodes });
            }
        }
        self.ranges.insert(slot, SlotMapEntry { first: slot, nodes: vec![to] });
        // Many small ranges suggest that many slots have moved. One reload then spares a redirect for each of the
        // others.
        self.map_is_stale = self.ranges.len() > PATCHED_RANGES_MAX;
    }

    /// Takes over the map of another session of this client, if that one has loaded it later.
    fn adopt_newer_map(&mut self) {
        let shared = self.session.as_ref().and_then(|session| session.routing.slot_map.borrow().clone());
        if let Some(map) = shared.filter(|map| map.at > self.map_loaded_at) {
            self.use_map(&map);
        }
    }

    /// Returns false if the reply is no map, or an empty one.
    fn use_map(&mut self, map: &LoadedSlotMap) -> bool {
        let ranges = self.parse_slot_map(&map.reply, &map.sender);
        let Some(ranges) = ranges.filter(|ranges| !ranges.is_empty()) else { return false };
        self.ranges = ranges;
        self.map_is_stale = false;
        self.map_loaded_at = map.at;
        true
    }

    /// Asks the nodes for the map, one after another, each time starting with another node.
    pub(crate) async fn reload_map(&mut self) -> bool {
        let known = self.ranges.values().flat_map(|range| &range.nodes);
        let mut nodes: Vec<NodeNumber> = known.chain(&self.seeds).copied().collect();
        nodes.sort_unstable_by_key(|node| self.nodes.address(*node));
        nodes.dedup();
        for _ in 0..MAP_ATTEMPTS_MAX {
            self.rotation += 1;
            let node = nodes[self.rotation % nodes.len()];
            let reply = self.client_for(node).call(&[b"CLUSTER", b"SLOTS"]).await;
            let Ok(reply) = reply else { continue };
            let sender = self.nodes.address(node).host.clone();
            let map = LoadedSlotMap { at: self.host.now().mono, sender, reply };
            if self.use_map(&map) {
                if let Some(session) = &self.session {
                    session.routing.slot_map.replace(Some(Rc::new(map)));
                }
                return true;
            }
        }
        false
    }

    /// Parses the reply of CLUSTER SLOTS that the node at `here` has sent.
    fn parse_slot_map(&mut self, reply: &Value, here: &str) -> Option<BTreeMap<u16, SlotMapEntry>> {
        let Value::Array(rows) = reply else { return None };
        let mut ranges = BTreeMap::new();
        for row in rows {
            let Value::Array(fields) = row else { return None };
            let [Value::Integer(first), Value::Integer(last), nodes @ ..] = fields.as_slice() else {
                return None;
            };
            let nodes: Option<Vec<NodeNumber>> =
                nodes.iter().map(|node| self.parse_node(node, here)).collect();
            let (first, last) = (u16::try_from(*first).ok()?, u16::try_from(*last).ok()?);
            ranges.insert(last, SlotMapEntry { first, nodes: nodes? });
        }
        Some(ranges)
    }

    fn parse_node(&mut self, node: &Value, here: &str) -> Option<NodeNumber> {
        let Value::Array(fields) = node else { return None };
        let [host, Value::Integer(port), ..] = fields.as_slice() else { return None };
        let host = match host {
            Value::Bulk(host) if !host.is_empty() => String::from_utf8_lossy(host),
            _ => here.into(),
        };
        Some(self.nodes.number_of(&host, u16::try_from(*port).ok()?))
    }
}

/// The hash slot of a key: CRC16 (XMODEM) of the text between its first braces, or of the whole key.
pub fn slot_of(key: &[u8]) -> u16 {
    let tag = key.iter().position(|byte| *byte == b'{').and_then(|open| {
        let inner = &key[open + 1..];
        let close = inner.iter().position(|byte| *byte == b'}')?;
        (close > 0).then(|| &inner[..close])
    });
    crc16::State::<crc16::XMODEM>::calculate(tag.unwrap_or(key)) % SLOT_COUNT
}

/// Parses a redirect. An empty host means the host of the node that sent it.
fn parse_redirect(reply: &Value, here: &str) -> Option<Redirect> {
    let Value::Error(message) = reply else { return None };
    let mut words = message.split(' ');
    let word = words.next()?;
    if word == "TRYAGAIN" {
        return Some(Redirect::TryAgain);
    }
    let (host, port) = words.nth(1)?.rsplit_once(':')?;
    let host = if host.is_empty() { here } else { host };
    let address = Address { host: host.to_owned(), port: port.parse().ok()? };
    match word {
        "MOVED" => Some(Redirect::Moved(address)),
        "ASK" => Some(Redirect::Ask(address)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Examples from the cluster specification.
    #[test]
    fn slots_follow_the_specification() {
        assert_eq!(slot_of(b"123456789"), 0x31C3);
        assert_eq!(slot_of(b"{user1000}.following"), slot_of(b"{user1000}.followers"));
        assert_eq!(slot_of(b"foo{bar}{zap}"), slot_of(b"bar"));
        assert_ne!(slot_of(b"foo{}{bar}"), slot_of(b"bar"), "nothing between the braces: all of it counts");
    }

    #[test]
    fn redirects_are_parsed() {
        let understood = |text: &str| match parse_redirect(&Value::Error(text.to_owned()), "h")? {
            Redirect::Moved(to) => Some(format!("moved {to}")),
            Redirect::Ask(to) => Some(format!("ask {to}")),
            Redirect::TryAgain => Some("again".to_owned()),
        };
        assert_eq!(understood("MOVED 3999 10.0.0.1:6381").as_deref(), Some("moved 10.0.0.1:6381"));
        assert_eq!(understood("ASK 3999 :6381").as_deref(), Some("ask h:6381"));
        assert_eq!(understood("TRYAGAIN Multiple keys request").as_deref(), Some("again"));
        assert_eq!(understood("CLUSTERDOWN The cluster is down"), None);
    }
}
