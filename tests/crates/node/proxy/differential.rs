//! Generated sessions give the same replies and messages at `proxy-port` of a cluster whose slots move as at one standalone
//! server. In each round one client sends a pipeline to both, while a slot may move and connections stall.
//!
//! `SQUALL_LONG=1` plays more seeds, and `SQUALL_SEED=n` only that one.

use std::collections::BTreeMap;

use squall_clock::Nanos;
use squall_resp::Value;

use super::sessions::{Generator, Session, TAGS, splits_writes};
use super::{PORT, Plain, order, shown};
use crate::mesh::{Mesh, port, seconds};

const PRIMARIES: usize = 3;
/// The last one is a replica.
const NODES: usize = 4;
const CLIENTS: usize = 6;
const ROUNDS: usize = 120;
const ROUND: Nanos = Nanos::from_secs(1);
const EVENTS: [&str; 2] = ["--notify-keyspace-events", "KAn"];
const WHOLE_DATABASE_SLOT: u16 = 9842;

struct Comparison {
    cluster: Mesh,
    standalone: Mesh,
    clients: Vec<Twins>,
    generator: Generator,
    owners: BTreeMap<u16, usize>,
    /// What has happened so far, for the message of a failure.
    log: Vec<String>,
}

/// One session at both.
struct Twins {
    proxied: Plain,
    direct: Plain,
    session: Session,
    is_blocked: bool,
}

/// What a client has received in a round.
#[derive(Default)]
struct Received {
    replies: Vec<Value>,
    /// By subscription and channel: each message, and the number of replies before it.
    messages: BTreeMap<String, Vec<(String, usize)>>,
    /// `nil` for all keys. How many messages name them is up to the server.
    invalidated: Vec<String>,
}

#[test]
fn generated_sessions_cannot_tell_the_proxy_from_one_server() {
    let seeds = if std::env::var_os("SQUALL_LONG").is_some() { 300 } else { 4 };
    let only = std::env::var_os("SQUALL_SEED").and_then(|seed| seed.to_str()?.parse().ok());
    for seed in only.map_or(1..=seeds, |seed| seed..=seed) {
        let mut comparison = Comparison::new(seed);
        (0..ROUNDS).for_each(|_| comparison.play_round());
    }
}

impl Comparison {
    fn new(seed: u64) -> Comparison {
        let own = [
            "--cluster-enabled",
            "yes",
            "--cluster-whole-databases",
            "1",
            "--proxy-split-transactions",
            if splits_writes(seed) { "yes" } else { "no" },
        ];
        let mut cluster = Mesh::of(NODES, &[&PORT[..], &EVENTS, &own].concat());
        for (at, range) in ["0 5460", "5461 10922", "10923 16383"].into_iter().enumerate() {
            order(&mut cluster, at, &format!("CLUSTER ADDSLOTSRANGE {range}"));
            order(&mut cluster, at + 1, &format!("CLUSTER MEET 10.0.0.1 {}", port(0)));
        }
        cluster.run(seconds(5));
        let first = order(&mut cluster, 0, "CLUSTER MYID");
        assert_eq!(order(&mut cluster, NODES - 1, &format!("CLUSTER REPLICATE {first}")), "OK");
        cluster.run(seconds(5));
        let mut standalone = Mesh::of(1, &[&EVENTS[..], &["--databases", "2"]].concat());
        standalone.run(seconds(10));
        let slots = TAGS.into_iter().map(|(_, slot)| slot).chain([WHOLE_DATABASE_SLOT]);
        let owners = slots.map(|slot| (slot, usize::from(slot / 5461))).collect();
        let (generator, log) = (Generator::new(seed), vec![format!("seed {seed}")]);
        let mut comparison = Comparison { cluster, standalone, clients: Vec::new(), generator, owners, log };
        comparison.clients = (0..CLIENTS).map(|_| comparison.connect()).collect();
        comparison
    }

    fn connect(&mut self) -> Twins {
        Twins {
            proxied: Plain::at(&mut self.cluster, self.generator.below(NODES)),
            direct: Plain::at_port(&mut self.standalone, 0, &port(0)),
            session: Session::default(),
            is_blocked: false,
        }
    }

    fn reconnect(&mut self, number: usize) {
        self.log.push(format!("{number} reconnects"));
        let new = self.connect();
        let Twins { proxied, direct, .. } = std::mem::replace(&mut self.clients[number], new);
        for (mesh, client) in [(&mut self.cluster, proxied), (&mut self.standalone, direct)] {
            mesh.servers[client.at].node.client_closed(client.id, mesh.now);
            mesh.run(Nanos::ZERO);
        }
    }

    fn play_round(&mut self) {
        let (end, number) = (self.cluster.now.mono + ROUND, self.generator.below(CLIENTS));
        if self.clients[number].is_blocked && self.generator.below(3) == 0 {
            self.reconnect(number);
        }
        let (slot, _) = self.generator.pick(&self.owners.clone().into_iter().collect::<Vec<_>>());
        let (from, way) = (self.owners[&slot], self.generator.below(6));
        let to = (from + 1 + self.generator.below(PRIMARIES - 1)) % PRIMARIES;
        let (is_atomic, is_by_key) = (way < 2, way == 2 && slot != WHOLE_DATABASE_SLOT);
        let moves = is_atomic || is_by_key;
        let [source, target] = [from, to].map(|at| order(&mut self.cluster, at, "CLUSTER MYID"));
        if moves {
            self.log.push(format!("slot {slot} moves from node {from} to {to}, key by key: {is_by_key}"));
            self.owners.insert(slot, to);
        }
        if is_by_key {
            order(&mut self.cluster, to, &format!("CLUSTER SETSLOT {slot} IMPORTING {source}"));
            order(&mut self.cluster, from, &format!("CLUSTER SETSLOT {slot} MIGRATING {target}"));
            let count = self.generator.below(4);
            self.migrate_keys(slot, from, to, count);
        }
        let (sends_at, moves_at) = (self.generator.below(15), self.generator.below(10));
        for step in 0..30 {
            if step == sends_at {
                self.send(number, moves);
            }
            if step == moves_at && is_atomic {
                let slot = slot.to_string();
                self.cluster
                    .send(from, &["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", &slot, &slot, "NODE", &target]);
            }
            self.step();
        }
        self.cluster.wires.values_mut().for_each(|wire| wire.stalled = false);
        if is_by_key {
            self.migrate_keys(slot, from, to, 100);
            for at in [to, from] {
                self.cluster.send(at, &["CLUSTER", "SETSLOT", &slot.to_string(), "NODE", &target]);
                (0..5).for_each(|_| _ = self.cluster.step(usize::MAX));
            }
        }
        while self.cluster.now.mono < end {
            while self.clients[number].proxied.offer(&mut self.cluster) {
                self.cluster.run(Nanos::ZERO);
            }
            self.cluster.run(end.since(self.cluster.now.mono).min(Nanos::from_millis(20)));
        }
        self.standalone.run(end.since(self.standalone.now.mono));
        self.check_owner(slot);
        (0..CLIENTS).for_each(|number| self.compare(number, moves));
    }

    fn check_owner(&mut self, slot: u16) {
        let served = self.cluster.text(self.owners[&slot], &["CLUSTER", "NODES"]);
        let own = served.lines().find(|line| line.contains("myself")).expect("a node lists itself");
        let has_slot = own.split(' ').skip(8).any(|range| {
            let bounds: Vec<u16> = range.split('-').filter_map(|bound| bound.parse().ok()).collect();
            bounds.first().zip(bounds.last()).is_some_and(|(first, last)| (*first..=*last).contains(&slot))
        });
        assert!(has_slot, "{}\nthe slot has not moved:\n{served}", self.log.join("\n"));
    }

    /// A few milliseconds, in which some connections carry nothing, and the others only a part.
    fn step(&mut self) {
        if self.generator.below(4) == 0 {
            self.cluster.wires.values_mut().for_each(|wire| wire.stalled = self.generator.below(4) == 0);
        }
        self.cluster.wait(Nanos::from_millis(self.generator.pick(&[0, 0, 0, 10])));
        self.cluster.step(self.generator.pick(&[40, 4_000, usize::MAX]));
        self.clients.iter_mut().for_each(|client| _ = client.proxied.offer(&mut self.cluster));
    }

    fn migrate_keys(&mut self, slot: u16, from: usize, to: usize, count: usize) {
        let keys =
            self.cluster.call(from, &["CLUSTER", "GETKEYSINSLOT", &slot.to_string(), &count.to_string()]);
        for key in shown(&keys).trim_matches(['[', ']']).split_whitespace() {
            let reply = order(&mut self.cluster, from, &format!("MIGRATE h {} {key} 0 1000", port(to)));
            assert!(reply == "OK" || reply == "NOKEY", "{reply}");
        }
    }

    fn send(&mut self, number: usize, moves: bool) {
        let awaited: Vec<_> =
            self.clients.iter().filter_map(|client| client.session.awaited.clone()).collect();
        let Twins { proxied, direct, session, is_blocked: false } = &mut self.clients[number] else { return };
        let requests = self.generator.pipeline(session, &awaited, moves).join("; ");
        self.log.push(format!("{number} at node {}: {requests}", proxied.at));
        proxied.send(&mut self.cluster, &requests);
        self.standalone.run(self.cluster.now.mono.since(self.standalone.now.mono));
        direct.send(&mut self.standalone, &requests);
    }

    fn compare(&mut self, number: usize, has_moved: bool) {
        let client = &mut self.clients[number];
        let values =
            [client.proxied.take_values(&mut self.cluster), client.direct.take_values(&mut self.standalone)];
        client.is_blocked = !self.standalone.servers[0].node.wants_input(client.direct.id);
        client.session.awaited.take_if(|_| !client.is_blocked);
        client.session.watched.iter_mut().for_each(|(_, is_stale)| *is_stale |= has_moved);
        let [mut got, wanted] = values.each_ref().map(|values| Received::of(values, has_moved));
        // The client is told to forget its cache when a slot moves. One server would go on tracking its keys.
        let starts_afresh = has_moved && client.session.is_tracking;
        if starts_afresh && got.invalidated.iter().any(|key| key == "nil") {
            got.invalidated.clone_from(&wanted.invalidated);
        }
        let is_closed = client.proxied.is_closed(&mut self.cluster);
        if let Some(difference) = got.difference(&wanted).or(is_closed.then_some("the connection has ended"))
        {
            let [got, wanted] = values.map(|values| values.iter().map(shown).collect::<Vec<_>>().join("; "));
            panic!(
                "{}\nclient {number}: {difference}\nproxy:      {got}\nstandalone: {wanted}",
                self.log.join("\n")
            );
        }
        if starts_afresh {
            self.reconnect(number);
        }
    }
}

impl Received {
    /// The messages of two shards have no order, so those of a slot that moves are sorted.
    fn of(values: &[Value], has_moved: bool) -> Received {
        let mut received = Received::default();
        for value in values {
            let parts = if let Value::Array(parts) | Value::Push(parts) = value { &parts[..] } else { &[] };
            let words: Vec<_> = parts.iter().map(shown).collect();
            match (&words[..], value) {
                ([kind, keys], _) if kind == "invalidate" => {
                    received.invalidated.extend(keys.trim_matches(['[', ']']).split(' ').map(str::to_owned));
                }
                ([kind, .., text], _) if kind.ends_with("message") => {
                    let of_channel = received.messages.entry(words[..words.len() - 1].join(" ")).or_default();
                    of_channel.push((
                        format!("{text} {}", matches!(value, Value::Push(_))),
                        received.replies.len(),
                    ));
                }
                // HELLO tells the client's id.
                (_, Value::Map(pairs)) if pairs.iter().any(|(name, _)| shown(name) == "proto") => {
                    let kept = pairs.iter().filter(|(name, _)| shown(name) != "id");
                    received.replies.push(Value::Map(kept.cloned().collect()));
                }
                _ => received.replies.push(value.clone()),
            }
        }
        // The script's messages come from the owners of its keys.
        let is_unordered =
            |channel: &str| channel.ends_with(" hall") || has_moved && !travels_on_bus(channel);
        received
            .messages
            .iter_mut()
            .filter(|(name, _)| is_unordered(name))
            .for_each(|(_, texts)| texts.sort());
        received.invalidated.sort();
        received.invalidated.dedup();
        received
    }

    fn difference(&self, wanted: &Received) -> Option<&'static str> {
        let (own, theirs) = (self.all_messages(), wanted.all_messages());
        let pairs = || own.iter().zip(&theirs);
        match () {
            () if self.replies != wanted.replies => Some("other replies"),
            () if self.invalidated != wanted.invalidated => Some("other invalidations"),
            () if own.len() != theirs.len() || pairs().any(|(own, theirs)| own.0 != theirs.0) => {
                Some("other messages")
            }
            () if pairs().any(|(own, theirs)| own.1 < theirs.1) => Some("a message has overtaken a reply"),
            () => None,
        }
    }

    fn all_messages(&self) -> Vec<((&str, &str), usize)> {
        let all =
            self.messages.iter().flat_map(|(channel, texts)| texts.iter().map(move |text| (channel, text)));
        all.map(|(channel, (text, replies))| ((channel.as_str(), text.as_str()), *replies)).collect()
    }
}

fn travels_on_bus(subscription: &str) -> bool {
    !subscription.starts_with("smessage")
        && !subscription.contains(" __keyspace@0")
        && !subscription.contains(" __keyspace@1")
}
