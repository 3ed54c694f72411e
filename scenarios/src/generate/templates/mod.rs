//! Templates that some families of the swarm use in place of random faults. Each tests a guarantee that only a
//! certain combination of events can break, which independent random faults hardly ever produce. As the possible
//! faults are known, each template can expect more than the general invariants.

mod clusters;
mod durability;
mod groups;
mod replication;

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{ClientGroup, Expectation, NodeSpec, OperatorStep, Setting};
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{Fault, FaultStep, LinkChange, Size, Span, Workload, WorkloadKind};

use crate::generate::swarm::family_of;

pub(super) use clusters::{ClusterDraft, draw as of_cluster, past::draw as of_cluster_with_past};
pub(super) use groups::draw as of_group;

#[derive(Default)]
pub(super) struct Draft {
    /// Directives with their values; `None` keeps the default.
    server: Vec<(&'static str, Option<Setting>)>,
    /// Replaces the random clients, unless it is empty.
    clients: Vec<ClientGroup>,
    /// Whether all replicas follow the first node.
    is_flat: bool,
    pub faults: Vec<FaultStep>,
    pub operator: Vec<OperatorStep>,
    /// Limits in addition to the general invariants.
    pub expectations: Vec<Expectation>,
}

/// Generates a draft from two generators (one seeded with the family, one with the variant), the nodes and the
/// duration.
type Template = fn(&mut ChaCha8Rng, &mut ChaCha8Rng, &[String], Span) -> Draft;

const TEMPLATES: [Template; 8] = [
    durability::power_losses,
    replication::large_datasets,
    replication::planned_failovers,
    replication::empty_primary_restart,
    replication::confirmed_writes,
    replication::full_memory,
    replication::flushed_datasets,
    replication::one_sided_failures,
];
/// Each template is used by one of this many families.
const FAMILIES_EACH: u64 = 12;

/// The draft for this seed, if its family uses a template; the variant decides the details.
pub(super) fn draw(seed: u64, names: &[String], lasting: Span) -> Option<Draft> {
    let mut family = seeded_rng(family_of(seed), "swarm ordeal", 0);
    let mut variant = seeded_rng(seed, "swarm ordeal's course", 0);
    let draft = TEMPLATES.get(below(&mut family, FAMILIES_EACH) as usize)?;
    Some(draft(&mut family, &mut variant, names, lasting))
}

impl Draft {
    /// Changes nodes, configuration and clients as the template needs them.
    pub fn prepare(
        &mut self,
        nodes: &mut [NodeSpec],
        server: &mut BTreeMap<String, Setting>,
        clients: &mut Vec<ClientGroup>,
    ) {
        for (name, value) in &self.server {
            match value {
                Some(value) => drop(server.insert((*name).to_owned(), value.clone())),
                None => drop(server.remove(*name)),
            }
        }
        if !self.clients.is_empty() {
            *clients = std::mem::take(&mut self.clients);
        }
        if self.is_flat {
            let first = nodes[0].name.clone();
            nodes.iter_mut().skip(1).for_each(|node| node.replica_of = Some(first.clone()));
        }
    }
}

fn text(text: &str) -> Option<Setting> {
    Some(Setting::Text(text.to_owned()))
}

fn client_group(name: &str, count: u32, work: Workload) -> ClientGroup {
    ClientGroup { name: name.to_owned(), count, work }
}

/// Clients that each append to a key of their own. No acknowledged write may be lost.
fn appending_clients(names: &[String], rate: f64, timeout_ms: u64) -> Workload {
    Workload { rate, ..Workload::on_nodes(WorkloadKind::Appends, names.to_vec(), timeout_ms) }
}

/// Clients that overwrite large values.
fn large_values(names: &[String], rate: f64, keys: u64, value: u64) -> Workload {
    Workload {
        rate,
        keys,
        value: Size(value),
        ..Workload::on_nodes(WorkloadKind::Registers, names.to_vec(), 5_000)
    }
}

fn path(from: &str, change: LinkChange) -> Fault {
    Fault::Link { from: vec![from.to_owned()], to: vec!["*".to_owned()], change }
}

/// True with probability one half.
fn coin_flip(rng: &mut ChaCha8Rng) -> bool {
    chance(rng, 0.5)
}
