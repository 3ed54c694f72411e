//! Templates for clusters. Each causes one kind of fault on an otherwise healthy network. So the number of elections
//! and the longest outage are known, and no other write may be lost.

mod elections;
mod members;
pub(super) mod past;
mod slots;

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{
    Bound, ClientGroup, ClusterFormation, ClusterSpec, Expectation, FailoverMode, OperatorStep, Order,
    Setting,
};
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{BusMessage, Fault, FaultStep, LinkSettings, Span, Workload, WorkloadKind};

use super::{client_group, coin_flip};
use crate::generate::faults::steps::{order_at, step};
use crate::generate::swarm::{at_most, family_of, links, local_links, pick};

/// A cluster with its faults, and the expected results.
pub(in super::super) struct ClusterDraft {
    pub spec: ClusterSpec,
    pub server: BTreeMap<String, Setting>,
    pub links: LinkSettings,
    pub clients: Vec<ClientGroup>,
    pub lasting: Span,
    pub faults: Vec<FaultStep>,
    pub operator: Vec<OperatorStep>,
    /// Nodes that need not be back after the recovery.
    pub without: Vec<String>,
    pub expectations: Vec<Expectation>,
}

/// Generates a draft. The first generator is seeded with the family, the second with the variant.
type Template = fn(&mut ChaCha8Rng, &mut ChaCha8Rng) -> ClusterDraft;

const TEMPLATES: [Template; 16] = [
    elections::primaries_lose_power,
    elections::competing_replicas,
    elections::even_split,
    elections::empty_candidates,
    elections::primary_without_replicas,
    members::rolling_restarts,
    members::new_addresses,
    members::all_new_addresses,
    members::forgotten_nodes,
    members::corrupt_gossip,
    members::source_nat,
    members::unresponsive_peers,
    members::unwritable_disks,
    slots::slot_migrations,
    slots::subscribers,
    slots::forced_slot_claims,
];
const NODE_TIMEOUT: &str = "cluster-node-timeout";
/// The share of families that use a template.
const SHARE: f64 = 0.5;

/// The draft for this seed, if its family uses a template; the variant decides the details.
pub(in super::super) fn draw(seed: u64) -> Option<ClusterDraft> {
    let mut family = seeded_rng(family_of(seed), "cluster ordeal", 0);
    let mut variant = seeded_rng(seed, "cluster ordeal's course", 0);
    chance(&mut family, SHARE).then(|| pick(&mut family, &TEMPLATES)(&mut family, &mut variant))
}

impl ClusterDraft {
    /// A cluster without faults, with appending clients.
    fn new(family: &mut ChaCha8Rng, primaries: u16, replicas: u16) -> ClusterDraft {
        let mut server = BTreeMap::from([
            (NODE_TIMEOUT.to_owned(), Setting::Number(*pick(family, &[1_000, 2_000, 4_000]))),
            ("repl-diskless-sync-delay".to_owned(), Setting::Number(0)),
        ]);
        if coin_flip(family) {
            server.insert("hz".to_owned(), Setting::Number(100));
        }
        ClusterDraft {
            spec: ClusterSpec {
                primaries,
                replicas,
                spares: 0,
                formed: ClusterFormation::FromFiles,
                groups: false,
            },
            server,
            links: LinkSettings { latency: links(family).latency, ..local_links() },
            clients: vec![client_group("w", 6, appending(20.0))],
            lasting: Span::from_secs(0),
            faults: Vec::new(),
            operator: Vec::new(),
            without: Vec::new(),
            expectations: Vec::new(),
        }
    }

    /// The node timeout in milliseconds; most other times are multiples of it.
    fn timeout(&self) -> u64 {
        match self.server[NODE_TIMEOUT] {
            Setting::Number(millis) => millis.unsigned_abs(),
            _ => unreachable!("it is drawn as a number"),
        }
    }

    fn enable_append_log(&mut self) {
        self.server.insert("appendonly".to_owned(), Setting::Flag(true));
    }

    fn names(&self) -> Vec<String> {
        self.spec.member_names()
    }

    /// `count` neighbouring shards, counted from 1.
    fn shards(&self, rng: &mut ChaCha8Rng, count: u16) -> Vec<u16> {
        let first = below(rng, u64::from(self.spec.primaries)) as u16;
        (0..count).map(|number| 1 + (first + number) % self.spec.primaries).collect()
    }

    fn add_fault(&mut self, at_ms: u64, lasting_ms: u64, fault: Fault) {
        self.faults.push(step(at_ms, lasting_ms, fault));
    }

    fn add_order(&mut self, at_ms: u64, order: Order) {
        self.operator.push(order_at(at_ms, order));
    }

    fn expect_at_most(&mut self, measure: &str, at_most_ms: u64) {
        self.expectations.push(at_most(measure, Bound::Text(format!("{at_most_ms}ms"))));
    }

    fn expect_exactly(&mut self, measure: &str, count: u64) {
        let count = || Some(Bound::Count(count));
        self.expectations.push(Expectation {
            measure: measure.to_owned(),
            program: None,
            replica: None,
            at_least: count(),
            at_most: count(),
        });
    }
}

/// Cluster clients that each append to a key of their own.
fn appending(rate: f64) -> Workload {
    Workload { rate, ..Workload::on_nodes(WorkloadKind::Appends, Vec::new(), 500) }
}

/// Delays or drops bus messages of `from`.
fn bus_delay(from: &[String], to: &[String], messages: &[BusMessage], delay_ms: Option<u64>) -> Fault {
    let delay = delay_ms.map(Span::from_millis);
    Fault::Bus { from: from.to_vec(), to: to.to_vec(), messages: messages.to_vec(), delay, garbled: false }
}

fn command(node: &str, words: &[&str]) -> Order {
    Order::Send { node: node.to_owned(), words: words.iter().map(|word| (*word).to_owned()).collect() }
}

fn fail_over_to(node: &str) -> Order {
    Order::Failover { node: node.to_owned(), how: FailoverMode::Agreed }
}
