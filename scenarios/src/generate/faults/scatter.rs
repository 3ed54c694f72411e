//! The random faults of a swarm's seed. They come at any time, and may overlap.

use squall_runner::run::rehearsal::Rehearsal;
use squall_scenario_format::file::{OperatorStep, Scenario};
use squall_scenario_format::random_faults::{Kind, Target};
use squall_sim::{FaultKind, FaultPlan, FaultStep, Span};

use super::mix::Mix;
use super::plan::Plan;

/// These have almost half of the targets of a swarm that can bear roles.
const BY_ROLE: [Target; 8] = {
    use Target::{Primary, Replica};
    [Primary, Primary, Primary, Primary, Primary, Replica, Replica, Replica]
};
/// Failures of disks are the rarest among the ordinary kinds, so they have the largest share here.
const OF_DISKS: [FaultKind; 5] = {
    use FaultKind::{FailingDisk, FullDisk, SlowDisk};
    [FullDisk, FailingDisk, FailingDisk, FailingDisk, SlowDisk]
};

/// What a swarm's set-up and expectations can bear.
#[derive(Default)]
pub(crate) struct Tolerance<'a> {
    /// The number of ordinary faults.
    pub(crate) count: u64,
    /// The kinds that it cannot bear. Without `LostDisk`, no file is damaged either.
    pub(crate) without: &'a [FaultKind],
    /// Whether faults may aim at roles. A swarm that derives its expectations from the victims needs their names.
    pub(crate) has_roles: bool,
    /// The share of the seeds with up to three further faults of disks.
    pub(crate) disk_share: f64,
    /// The most planned failovers.
    pub(crate) failovers_max: u64,
}

/// Draws faults and planned failovers for the servers of `setup`, which are over after `within`.
pub(crate) fn scatter(
    seed: u64,
    mut setup: Scenario,
    within: Span,
    tolerance: &Tolerance<'_>,
) -> (Vec<FaultStep>, Vec<OperatorStep>) {
    setup.fault_phase.duration = within;
    let sets = setup.replica_sets();
    let rehearsal = Rehearsal::default();
    let mut plan = Plan::amid_faults(&setup, &rehearsal, &sets, seed);
    let is_borne = |kind: &FaultKind| !tolerance.without.contains(kind);

    // Some bugs need a lot of one kind, which an even mix never has. So each seed leaves some kinds out.
    let mut ordinary: Vec<Kind> = FaultKind::ordinary().filter(is_borne).map(Kind::Fault).collect();
    for _ in 0..3 {
        ordinary.remove(plan.between(0, ordinary.len() as u64 - 1) as usize);
    }
    let mut of_disks: Vec<Kind> = OF_DISKS.into_iter().filter(is_borne).map(Kind::Fault).collect();
    of_disks.extend(is_borne(&FaultKind::LostDisk).then_some(Kind::FlipBit));
    let disk_count = if plan.chance(tolerance.disk_share) { plan.between(1, 3) } else { 0 };
    let failover_count = plan.between(0, tolerance.failovers_max);

    let machines = setup.server_names();
    // Most faults hit one machine, since they overlap anyway. A majority of two would be all, which leaves only the
    // clients for the other side.
    let mut targets = vec![Target::One; 8];
    targets.push(Target::Minority);
    targets.extend((machines.len() > 2).then_some(Target::Majority));
    targets.extend(BY_ROLE.into_iter().filter(|_| tolerance.has_roles));
    for (kinds, count) in
        [(ordinary, tolerance.count), (of_disks, disk_count), (vec![Kind::Failover], failover_count)]
    {
        let mix = Mix { kinds, targets: targets.clone(), machines: machines.clone() };
        for _ in 0..count {
            let [at, lasting] = FaultPlan::random_times(&mut plan.rng, within.0.as_millis());
            plan.now = at;
            mix.add_episode(&mut plan, lasting);
        }
    }
    plan.into_steps()
}
