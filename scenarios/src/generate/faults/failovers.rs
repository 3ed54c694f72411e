//! The episodes in which a replica replaces its primary: after a failure, as planned, or in a rolling restart.
//! Where nothing in the set-up promotes a replica or takes the old primary back, the plan has the operator's orders.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{Condition, FailoverMode, Order, Setting};
use squall_scenario_format::topology::{Leadership, PROMOTION_MS, ReplicaSet};
use squall_sim::random::chance;
use squall_sim::{Fault, Latency, LinkChange, Span};

use super::plan::Plan;
use super::steps::words;
use crate::generate::swarm::pick;

/// A planned failover takes less than this.
const HAND_OVER_MS: u64 = 3_000;
/// A replica is in sync again within this time. Redis waits five seconds before it sends a snapshot.
const RESYNC_MS: u64 = 7_000;
/// The slowest link with which a short test is stretched. Common timeouts of clients are well above it.
const STRETCHED_LATENCY_MAX_MS: u64 = 200;

/// The ways in which a primary fails.
#[derive(Clone, Copy)]
pub(crate) enum Failure {
    Crash,
    PowerLoss,
    Pause,
    /// It is cut off together with one client, which goes on writing to it.
    SplitBrain,
    /// It is cut off from the other servers, and all its clients go on writing to it.
    CutFromServers,
    Isolation,
}

/// Adds a failover of this set. `kinds` decides which kind.
pub(crate) fn fail_over(plan: &mut Plan<'_>, kinds: &mut ChaCha8Rng, set: &ReplicaSet) {
    let successor = pick(&mut plan.rng, &set.successors).clone();
    // A test that ends before the failure is noticed meets that failover only if it waits for its server.
    let failure_share = if plan.has_time_for(set.detection_ms) { 0.6 } else { 0.25 };
    if chance(kinds, failure_share) {
        use Failure::{Crash, Isolation, Pause, PowerLoss, SplitBrain};
        let failure = *pick(kinds, &[Crash, Crash, PowerLoss, PowerLoss, Pause, SplitBrain, Isolation]);
        fail_primary(plan, failure, set, &successor);
    } else if chance(kinds, 0.35) && plan.has_time_for(RESYNC_MS * set.members.len() as u64) {
        restart_in_turn(plan, set, &successor);
    } else {
        stretch_short_test(plan);
        hand_over(plan, set, &successor);
    }
    finish_failover(plan, set, &successor);
}

/// Adds a failover of this set after the given failure, from which the primary returns.
pub(crate) fn fail_over_after(plan: &mut Plan<'_>, set: &ReplicaSet, failure: Failure) {
    let successor = pick(&mut plan.rng, &set.successors).clone();
    fail_primary(plan, failure, set, &successor);
    finish_failover(plan, set, &successor);
}

fn finish_failover(plan: &mut Plan<'_>, set: &ReplicaSet, successor: &String) {
    plan.roles_have_changed = true;
    if matches!(set.leadership, Leadership::Operator) && !can_follow_to(plan, successor) {
        plan.now += plan.between(1_000, 3_000);
        hand_over_by_operator(plan, set, successor, &set.members[0]);
        plan.now += RESYNC_MS;
    }
}

/// Whether all traffic finds the new primary. If it may not, an operator has to give the first one its role back.
fn can_follow_to(plan: &Plan<'_>, successor: &String) -> bool {
    let programs_follow = plan.setup.programs.is_empty() || plan.setup.endpoint.is_some();
    programs_follow
        && plan.setup.clients.iter().all(|group| group.get_ref().work.write_to.contains(successor))
}

/// The primary is away for longer than the set-up needs to replace it.
fn fail_primary(plan: &mut Plan<'_>, failure: Failure, set: &ReplicaSet, successor: &str) {
    let replaced_after = replacement_time(plan, set);
    let victim = set.primary();
    let lasting = replaced_after + plan.between(1_000, 5_000);
    let fault = fault_of(plan, failure, victim.clone());
    plan.add_fault(fault, lasting);
    let returns = plan.now + lasting;
    plan.now += replaced_after;
    order_promotion(plan, set, successor);
    plan.now = returns;
    if matches!(set.leadership, Leadership::Operator) {
        plan.add_order(Order::Replicate { node: victim, of: successor.to_owned() });
    }
    plan.now += plan.between(1_000, 3_000);
}

/// Lets the time pass in which a primary that has just failed is replaced.
pub(crate) fn await_replacement(plan: &mut Plan<'_>, set: &ReplicaSet, successor: &str) {
    plan.now += replacement_time(plan, set);
    order_promotion(plan, set, successor);
}

fn replacement_time(plan: &mut Plan<'_>, set: &ReplicaSet) -> u64 {
    match set.leadership {
        Leadership::Operator => plan.between(500, set.detection_ms),
        _ => set.detection_ms + PROMOTION_MS,
    }
}

/// Adds the orders that replace a failed primary, unless the set-up does that itself.
fn order_promotion(plan: &mut Plan<'_>, set: &ReplicaSet, successor: &str) {
    match &set.leadership {
        Leadership::Operator => {
            plan.add_order(Order::Promote { node: successor.to_owned() });
            redirect_replicas(plan, set, successor);
        }
        Leadership::Shard(shard) if shard.lacks_majority => {
            plan.add_order(Order::Failover { node: set.replica_role(), how: FailoverMode::Takeover });
        }
        _ => {}
    }
}

fn fault_of(plan: &mut Plan<'_>, failure: Failure, node: String) -> Fault {
    let users = plan.users_of_nodes();
    match failure {
        Failure::Crash => Fault::Crash { node },
        Failure::PowerLoss => Fault::PowerLoss { node, empty_disk: false },
        Failure::Pause => Fault::Pause { node },
        Failure::SplitBrain if users.len() > 1 => {
            let user = pick(&mut plan.rng, &users).clone();
            Fault::Partition { left: vec![node, user], right: vec!["*".to_owned()] }
        }
        Failure::CutFromServers => cut_from_servers(plan, node),
        Failure::SplitBrain | Failure::Isolation => Fault::Isolate { nodes: vec![node] },
    }
}

/// A partition between this node and all other nodes and sentinels. Clients reach both sides.
pub(crate) fn cut_from_servers(plan: &Plan<'_>, node: String) -> Fault {
    let mut others = plan.setup.server_names();
    others.retain(|other| *other != node);
    Fault::Partition { left: vec![node], right: others }
}

/// The working primary gives up its role, by the command that the set-up has for that.
fn hand_over(plan: &mut Plan<'_>, set: &ReplicaSet, successor: &str) {
    match &set.leadership {
        Leadership::Operator => hand_over_by_operator(plan, set, &set.members[0], successor),
        Leadership::Sentinels { sentinels, monitor } => {
            let words = words(&["SENTINEL", "FAILOVER", monitor]);
            plan.add_order(Order::Send { node: sentinels[0].clone(), words });
        }
        Leadership::Group => plan.add_order(Order::Send { node: set.primary(), words: words(&["FAILOVER"]) }),
        Leadership::Shard(_) => {
            let node = if set.elects_first_primary { set.replica_role() } else { successor.to_owned() };
            plan.add_order(Order::Failover { node, how: FailoverMode::Agreed });
        }
    }
    plan.now += HAND_OVER_MS;
}

/// A planned failover at a time at which any node may lead, and any may be down. Where an operator sets the roles, the
/// first primary gets its role back after `lasting`, so that the next failover finds it there.
pub(crate) fn hand_over_amid_faults(plan: &mut Plan<'_>, set: &ReplicaSet, lasting: u64) {
    match &set.leadership {
        Leadership::Operator => {
            let successor = pick(&mut plan.rng, &set.successors);
            hand_over_by_operator(plan, set, &set.members[0], successor);
            plan.now += lasting;
            hand_over_by_operator(plan, set, successor, &set.members[0]);
        }
        // These commands are sent once, because an order that waits for its node would hold up all later ones.
        Leadership::Sentinels { sentinels, monitor } => {
            let node = pick(&mut plan.rng, sentinels).clone();
            plan.add_order(Order::SendOnce { node, words: words(&["SENTINEL", "FAILOVER", monitor]) });
        }
        // Only a member that believes itself to lead accepts the command.
        Leadership::Group => {
            for member in &set.members {
                plan.add_order(Order::SendOnce { node: member.clone(), words: words(&["FAILOVER"]) });
            }
        }
        Leadership::Shard(_) => {
            plan.add_order(Order::Failover { node: set.replica_role(), how: FailoverMode::Agreed })
        }
    }
}

fn hand_over_by_operator(plan: &mut Plan<'_>, set: &ReplicaSet, primary: &str, successor: &str) {
    plan.add_order(Order::HandOver { node: successor.to_owned(), of: primary.to_owned() });
    redirect_replicas(plan, set, successor);
}

/// The direct replicas of the first primary follow the new one. Those further down a chain stay where they are.
fn redirect_replicas(plan: &mut Plan<'_>, set: &ReplicaSet, primary: &str) {
    for replica in set.successors.iter().filter(|replica| *replica != primary) {
        plan.add_order(Order::Replicate { node: replica.clone(), of: primary.to_owned() });
    }
}

/// A rolling restart as a careful operator does it: each replica, then a planned failover, then the old primary.
fn restart_in_turn(plan: &mut Plan<'_>, set: &ReplicaSet, successor: &str) {
    if set.elects_first_primary {
        // These servers say themselves when the next one may go.
        hand_over(plan, set, successor);
        plan.add_order(Order::RollingRestart { nodes: set.members.clone(), config: Default::default() });
        plan.now += HAND_OVER_MS * set.members.len() as u64;
        return;
    }
    for replica in &set.members[1..] {
        plan.add_order(Order::RollingRestart { nodes: vec![replica.clone()], config: Default::default() });
        plan.add_order(Order::Await { node: replica.clone(), until: Condition::Linked });
        plan.now += RESYNC_MS;
    }
    hand_over(plan, set, successor);
    let old_primary = set.members[0].clone();
    plan.add_order(Order::Await { node: old_primary.clone(), until: Condition::Linked });
    // Outside a cluster, only its configuration tells a restarted node that it is a replica now.
    let mut config = BTreeMap::new();
    if !matches!(set.leadership, Leadership::Shard(_)) {
        let address = format!("{successor} {}", plan.setup.port_of(successor));
        config.insert("replicaof".to_owned(), Setting::Text(address));
    }
    plan.add_order(Order::Restart { node: old_primary, config });
    plan.now += RESYNC_MS;
}

/// Slows the links of a test that would end before a planned failover is complete.
fn stretch_short_test(plan: &mut Plan<'_>) {
    let users = plan.users_of_nodes();
    if users.is_empty() || plan.has_time_for(HAND_OVER_MS) {
        return;
    }
    let is_left = |number: u64| plan.at_command.is_none_or(|first| number > first);
    let commands_left = plan.rehearsal.commands.iter().filter(|command| is_left(command.number)).count();
    let latency = (2 * HAND_OVER_MS / (commands_left as u64).max(1)).clamp(1, STRETCHED_LATENCY_MAX_MS);
    let change =
        LinkChange { latency: Some(Latency::Fixed(Span::from_millis(latency))), ..LinkChange::default() };
    plan.add_fault(Fault::Link { from: users, to: plan.nodes(), change }, HAND_OVER_MS);
}
