//! The episodes with a fault that never ends. The end of any other fault wakes a client that waits without a timeout,
//! with a reply or with a reset, so only these episodes show that it would wait for ever.
//!
//! A correct program must have a way out of each. So the primary stays away only if the set-up and all its traffic can
//! do without it. Otherwise it returns, and only the connections that it had stay silent for good.

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::topology::{Leadership, ReplicaSet};
use squall_sim::Fault;
use squall_sim::random::chance;

use super::failovers::{self, Failure};
use super::plan::Plan;
use super::steps::power_loss;

/// How long clients go on using the old primary after new connections have begun to reach its successor.
const SPLIT_BRAIN_MS: [u64; 2] = [1_000, 5_000];

/// Adds the main episode of a seed with a permanent fault. `kinds` decides which one.
pub(crate) fn fail_for_good(plan: &mut Plan<'_>, kinds: &mut ChaCha8Rng, set: &ReplicaSet) {
    let keeps_clients = chance(kinds, 0.5);
    if can_lose_primary(plan, set) {
        return lose_primary(plan, set, keeps_clients);
    }
    if !set.has_replica() {
        return silence_connections(plan, set);
    }
    if keeps_clients {
        // The connections have to work during this failover, since it is about the writes that still use them.
        failovers::fail_over_after(plan, set, Failure::CutFromServers);
        silence_connections(plan, set);
    } else {
        silence_connections(plan, set);
        failovers::fail_over_after(plan, set, Failure::PowerLoss);
    }
}

/// The first primary never returns. It either vanishes at once, or keeps clients while it is replaced.
pub(crate) fn lose_primary(plan: &mut Plan<'_>, set: &ReplicaSet, keeps_clients: bool) {
    let primary = set.members[0].clone();
    // Unlike a crash, a power loss leaves no kernel that would reset the connections.
    let power_loss = power_loss(&primary);
    if !keeps_clients {
        plan.add_permanent_fault(power_loss);
        failovers::await_replacement(plan, set, &set.successors[0]);
    } else if let Some(client) = dispensable_client(plan, &primary) {
        let left = vec![primary.clone(), client];
        plan.add_permanent_fault(Fault::Partition { left, right: vec!["*".to_owned()] });
        failovers::await_replacement(plan, set, &set.successors[0]);
    } else {
        plan.add_permanent_fault(failovers::cut_from_servers(plan, primary.clone()));
        failovers::await_replacement(plan, set, &set.successors[0]);
        // A program cannot tell that its primary has been replaced as long as that one answers. So the machine is
        // switched off in the end, as a managed service would do it.
        plan.now += plan.endpoint_delay() + plan.between(SPLIT_BRAIN_MS[0], SPLIT_BRAIN_MS[1]);
        plan.add_permanent_fault(power_loss);
    }
    plan.lost_node = Some(primary);
}

/// A simulated client that can stay with the old primary for good, because another of its group shows the recovery.
fn dispensable_client(plan: &Plan<'_>, primary: &String) -> Option<String> {
    let mut groups = plan.setup.clients.iter().map(toml::Spanned::get_ref);
    let group = groups.find(|group| group.count > 1 && group.work.write_to.contains(primary))?;
    group.machine_names().next()
}

/// All connections of clients and programs to the set fall silent, as when a firewall forgets them. New ones work.
fn silence_connections(plan: &mut Plan<'_>, set: &ReplicaSet) {
    let users = plan.users_of_nodes();
    // With one direction left, a server that closes the connection would wake its client.
    for answers in [false, true] {
        plan.add_fault(Fault::Blackhole { from: users.clone(), to: set.members.clone(), answers }, 0);
    }
}

/// Whether the set-up serves all its traffic again although the first primary of this set never returns.
pub(crate) fn can_lose_primary(plan: &Plan<'_>, set: &ReplicaSet) -> bool {
    // Under permanent faults all nodes have to agree at the start, which those in the file's own `without` may not.
    set.has_replica()
        && plan.setup.recovery.without.is_empty()
        && can_replace_primary(plan, set)
        && keeps_enough_replicas(plan, set)
        && can_clients_leave(plan, set)
        && can_programs_leave(plan, set)
}

fn can_replace_primary(plan: &Plan<'_>, set: &ReplicaSet) -> bool {
    let keeps_majority = set.members.len() >= 3;
    match &set.leadership {
        Leadership::Operator | Leadership::Sentinels { .. } => true,
        Leadership::Group => keeps_majority,
        // In a cluster that runs itself, no name is known to be a primary's. The recovery of a site that is a cluster
        // is only judged with all its nodes.
        Leadership::Shard(shard) if plan.setup.is_managed() || !shard.site.is_empty() => false,
        // The other primaries have to be a majority to declare the node failed.
        Leadership::Shard(_) => plan.setup.cluster.is_some_and(|cluster| cluster.primaries >= 3),
    }
}

/// Whether the next primary has as many replicas as its configuration and the WAITs of its clients ask for.
fn keeps_enough_replicas(plan: &Plan<'_>, set: &ReplicaSet) -> bool {
    let remaining = set.successors.len() as u64 - 1;
    let configured = |node: &String| {
        let mut names = ["min-replicas-to-write", "min-slaves-to-write"].into_iter();
        names.find_map(|name| plan.setup.directive(node, name)?.parse::<u64>().ok())
    };
    let awaited = plan.setup.clients.iter().filter_map(|group| Some(group.get_ref().work.wait?.replicas));
    let mut demands = set.members.iter().filter_map(configured).chain(awaited);
    !plan.rehearsal.waits_for_replicas && demands.all(|replicas| replicas <= remaining)
}

/// Whether the simulated clients of the primary know every node that may replace it.
fn can_clients_leave(plan: &Plan<'_>, set: &ReplicaSet) -> bool {
    let primary = &set.members[0];
    plan.setup.clients.iter().map(|group| &group.get_ref().work).all(|work| {
        let knows_successors = set.successors.iter().all(|node| work.write_to.contains(node));
        let reads_only_there = work.read_from == std::slice::from_ref(primary);
        (knows_successors || !work.write_to.contains(primary)) && !reads_only_there
    })
}

/// Whether each program that uses the primary learns the address of the next one, from the endpoint or a sentinel.
fn can_programs_leave(plan: &Plan<'_>, set: &ReplicaSet) -> bool {
    let sentinels = plan.setup.sentinel_names();
    plan.setup.program_machines().all(|(program, _)| {
        let has_dialed = |server: &String| plan.rehearsal.links.contains(&(program.clone(), server.clone()));
        // The lost node may be the only one that a client of a cluster knows at its start.
        let is_told_address = !matches!(set.leadership, Leadership::Shard(_))
            && (plan.setup.endpoint.is_some() && plan.sets.len() == 1 || sentinels.iter().any(has_dialed));
        is_told_address || !has_dialed(&set.members[0])
    })
}
