//! Smaller versions of a scenario: without one of its nodes, or with a smaller cluster. Everything that refers to
//! removed machines is removed as well.

use squall_scenario_format::file::{ClusterFormation, ClusterSpec, Order, Scenario};
use squall_scenario_format::roles::Role;

use super::unspanned;

/// The scenario without one of its nodes; `None` if the rest would make no sense.
pub(super) fn without_node(scenario: &Scenario, name: &str) -> Option<Scenario> {
    let mut smaller = scenario.clone();
    let gone = smaller.nodes.iter().position(|node| node.get_ref().name == name)?;
    let its_primary = smaller.nodes.remove(gone).into_inner().replica_of;
    if smaller.nodes.is_empty() {
        return None;
    }
    for node in &mut smaller.nodes {
        let mut spec = node.get_ref().clone();
        if spec.replica_of.as_deref() == Some(name) {
            spec.replica_of.clone_from(&its_primary);
        }
        *node = unspanned(spec);
    }
    forget(&mut smaller, |other| other == name);
    Some(smaller)
}

/// All scenarios with a smaller or simpler cluster; empty without a cluster.
pub(super) fn smaller_clusters(scenario: &Scenario) -> Vec<Scenario> {
    let Some(spec) = scenario.cluster else { return Vec::new() };
    let fewer = |count: u16, least: u16| count.saturating_sub(1).max(least);
    let specs = [
        ClusterSpec { spares: 0, ..spec },
        ClusterSpec { primaries: fewer(spec.primaries, 1), ..spec },
        ClusterSpec { replicas: fewer(spec.replicas, 0), ..spec },
        ClusterSpec { spares: fewer(spec.spares, 0), ..spec },
        ClusterSpec { formed: ClusterFormation::FromFiles, ..spec },
    ];
    specs.into_iter().filter(|other| *other != spec).map(|spec| with_cluster(scenario, spec)).collect()
}

fn with_cluster(scenario: &Scenario, spec: ClusterSpec) -> Scenario {
    let mut smaller = Scenario { cluster: Some(spec), ..scenario.clone() };
    smaller.add_cluster_nodes();
    let names = |scenario: &Scenario| -> Vec<String> {
        scenario.nodes.iter().map(|node| node.get_ref().name.clone()).collect()
    };
    let (before, after) = (names(scenario), names(&smaller));
    let is_gone = |name: &str| match Role::parse(name) {
        Some(part) => part.shard > spec.primaries,
        None => before.iter().any(|node| node == name) && !after.iter().any(|node| node == name),
    };
    forget(&mut smaller, is_gone);
    smaller
}

/// Removes everything that refers to removed machines.
fn forget(scenario: &mut Scenario, is_gone: impl Fn(&str) -> bool) {
    for group in &mut scenario.clients {
        let mut own = group.get_ref().clone();
        own.work.write_to.retain(|node| !is_gone(node));
        own.work.read_from.retain(|node| !is_gone(node));
        *group = unspanned(own);
    }
    scenario.operator.retain(|step| !mentions(&step.get_ref().order, &is_gone));
    scenario.backups.retain(|step| !step.get_ref().job.node().is_some_and(&is_gone));
    scenario.aims.retain(|aim| !aim.get_ref().names().any(&is_gone));
    let mut faults = Vec::new();
    for step in &scenario.faults {
        let mut step = step.get_ref().clone();
        let (left, right) = step.fault.sides();
        let named: Vec<String> = left.into_iter().chain(right).map(str::to_owned).collect();
        if named.iter().filter(|name| is_gone(name)).all(|name| step.fault.remove_machine(name)) {
            faults.push(unspanned(step));
        }
    }
    scenario.faults = faults;
    scenario.recovery.without.retain(|node| !is_gone(node));
    scenario.observe.lag_of = scenario.observe.lag_of.take().filter(|node| !is_gone(node));
}

/// Whether an order refers to such a machine, by a field or as `{id a2}`.
fn mentions(order: &Order, is_gone: &impl Fn(&str) -> bool) -> bool {
    let named = |word: &str| {
        let inner = word.strip_prefix('{').and_then(|word| word.strip_suffix('}')?.split_once(' '));
        inner.is_some_and(|(_, name)| is_gone(name))
    };
    // The operator replaces placeholders only in these two orders. In any other, such a word is plain data.
    let words = match order {
        Order::Send { words, .. } | Order::SendOnce { words, .. } => words.as_slice(),
        _ => &[],
    };
    order.node_names().into_iter().any(is_gone) || words.iter().any(|word| named(word))
}

/// Removes missing machines from the zones.
pub(super) fn prune_zones(scenario: &mut Scenario) {
    let machines = scenario.machine_names();
    for zone in &mut scenario.zones {
        let mut own = zone.get_ref().clone();
        own.machines.retain(|machine| machines.contains(machine));
        *zone = unspanned(own);
    }
}
