//! Episodes of one random kind, with random victims.

use squall_scenario_format::random_faults::{FLIP_BIT_MS, Kind, RandomFaults, Target};
use squall_scenario_format::topology::ReplicaSet;
use squall_sim::{Fault, FaultKind};

use super::failovers;
use super::plan::Plan;
use super::steps::{crash, lost_disk};
use crate::generate::swarm::pick;

/// A kind keeps its turn for this many draws of victims, so that it is not rare only because few of them suit it.
const DRAWS_OF_VICTIMS: usize = 50;
const DRAWS_OF_KINDS: usize = 20;
/// A machine with a damaged file is away for this long, while it gets another disk.
const NEW_DISK_MS: u64 = 500;

/// What may happen, and to whom.
pub(crate) struct Mix {
    pub(crate) kinds: Vec<Kind>,
    pub(crate) targets: Vec<Target>,
    pub(crate) machines: Vec<String>,
}

impl Mix {
    /// What the section asks for, in the set-up of the plan.
    pub(crate) fn of(section: &RandomFaults, plan: &Plan<'_>) -> Mix {
        Mix {
            kinds: section.kinds_for(plan.setup),
            targets: section.targets_or_default(),
            machines: section.machines(plan.setup),
        }
    }

    /// Adds an episode that begins now. It adds none if the set-up can bear hardly any of this mix.
    pub(crate) fn add_episode(&self, plan: &mut Plan<'_>, lasting: u64) {
        let begin = plan.now;
        for _ in 0..DRAWS_OF_KINDS {
            let kind = *pick(&mut plan.rng, &self.kinds);
            if (0..DRAWS_OF_VICTIMS).any(|_| self.try_kind(plan, kind, lasting).is_some()) {
                break;
            }
        }
        plan.now = begin;
    }

    /// Adds an episode of this kind, unless the victims that it has drawn do not suit it.
    fn try_kind(&self, plan: &mut Plan<'_>, kind: Kind, lasting: u64) -> Option<()> {
        match kind {
            Kind::Failover => {
                let set = self.draw_set(plan, ReplicaSet::has_replica)?;
                failovers::hand_over_amid_faults(plan, set, lasting);
            }
            Kind::FlipBit => {
                let victims = self.draw_victims(plan)?;
                // A role could fall to another node before the disk is replaced.
                let nodes = plan.nodes();
                let mut names = victims.iter().map(|victim| plan.first_holder_of(victim));
                let node = names.find(|name| nodes.contains(name))?;
                flip_bit(plan, &node)?;
            }
            Kind::Fault(kind) => {
                let victims =
                    if kind == FaultKind::Ring { self.machines.clone() } else { self.draw_victims(plan)? };
                let others = self.others(plan, kind, &victims)?;
                let mut faults = kind.draw(&mut plan.rng, &victims, &others);
                faults.retain(|fault| is_suitable(plan, fault));
                let is_instant =
                    matches!(kind, FaultKind::Reset | FaultKind::Blackhole | FaultKind::ClockJump);
                faults.first()?;
                faults
                    .into_iter()
                    .for_each(|fault| plan.add_fault(fault, if is_instant { 0 } else { lasting }));
            }
        }
        Some(())
    }

    fn draw_victims(&self, plan: &mut Plan<'_>) -> Option<Vec<String>> {
        let all = self.machines.len();
        let count = match pick(&mut plan.rng, &self.targets) {
            Target::Primary => {
                let set = self.draw_set(plan, |_| true)?;
                return Some(vec![if set.has_replica() { set.primary_role() } else { set.primary() }]);
            }
            Target::Replica => {
                return Some(vec![self.draw_set(plan, ReplicaSet::has_replica)?.replica_role()]);
            }
            Target::One => 1,
            Target::Minority => (all.saturating_sub(1) / 2).max(1),
            Target::Majority => all / 2 + 1,
            Target::All => all,
        };
        let mut victims = self.machines.clone();
        while victims.len() > count {
            victims.remove(plan.between(0, victims.len() as u64 - 1) as usize);
        }
        (!victims.is_empty()).then_some(victims)
    }

    fn draw_set<'a>(
        &self,
        plan: &mut Plan<'a>,
        is_wanted: fn(&ReplicaSet) -> bool,
    ) -> Option<&'a ReplicaSet> {
        let sets: Vec<&ReplicaSet> =
            plan.sets.iter().filter(|set| set.lies_within(&self.machines) && is_wanted(set)).collect();
        (!sets.is_empty()).then(|| *pick(&mut plan.rng, &sets))
    }

    /// The machines on the other side of a fault of the network. `None` if they are too few for its shape.
    fn others(&self, plan: &Plan<'_>, kind: FaultKind, victims: &[String]) -> Option<Vec<String>> {
        let others: Vec<String> =
            self.machines.iter().filter(|name| !victims.contains(name)).cloned().collect();
        match kind {
            FaultKind::Ring => (victims.len() >= kind.machines_min()).then_some(others),
            FaultKind::Bridge => (others.len() >= 2).then_some(others),
            // A server that talks to no other one is cut off from its clients instead.
            _ => Some(if plan.talks(victims, &others) || plan.talks(&others, victims) {
                others
            } else {
                Vec::new()
            }),
        }
    }
}

/// Whether the fault can be played, and meets a path that is in use.
fn is_suitable(plan: &Plan<'_>, fault: &Fault) -> bool {
    let mut expanded = fault.clone();
    expanded.expand(|name| plan.setup.zone(name).map(<[String]>::to_vec));
    let is_of_zone = fault.machine().is_some_and(|name| plan.setup.zone(name).is_some());
    if is_of_zone || expanded.check_fields().is_err() || plan.setup.misapplied(fault).is_some() {
        return false;
    }
    match &expanded {
        Fault::Reset { from, to } | Fault::Blackhole { from, to, .. } => plan.talks(from, to),
        Fault::Cut { from, to } => plan.talks(from, to) || plan.talks(to, from),
        Fault::Crash { node } | Fault::PowerLoss { node, .. } => {
            !plan.spares_configured_roles || plan.restarts_in_its_role(node)
        }
        _ => true,
    }
}

/// Damages a file, and makes the server read it. The episode ends within the time of `[faults]`.
fn flip_bit(plan: &mut Plan<'_>, node: &str) -> Option<()> {
    let path = *pick(&mut plan.rng, &["dump.rdb", "appendonlydir/appendonly.aof.1.incr.aof"]);
    let flip = Fault::FlipBit { node: node.to_owned(), path: path.to_owned(), offset: plan.between(0, 599) };
    is_suitable(plan, &flip).then_some(())?;
    let begin = plan.now.min(plan.setup.fault_phase.duration.0.as_millis().checked_sub(FLIP_BIT_MS)?);
    // The server may refuse to start, so it gets another disk. Until then it has had more than two seconds in which it
    // could have served damaged data.
    let steps =
        [(0, flip, 0), (1, crash(node), 100), (FLIP_BIT_MS - NEW_DISK_MS, lost_disk(node), NEW_DISK_MS)];
    for (after, fault, lasting) in steps {
        plan.now = begin + after;
        plan.add_fault(fault, lasting);
    }
    Some(())
}
