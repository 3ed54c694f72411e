//! Chooses the next seed of a hunt: mostly a new one, and sometimes another variant of a family that has reached rare
//! events. An event is a coverage probe of a node, or something that has happened to a program.
//!
//! The lower bits of a seed name its *family*, and the upper bits its *variant* within that; see [`swarm::family_of`].

use std::collections::{BTreeMap, BTreeSet};

use squall_runner::run::seeds::{Seeds, Shard};

use super::SeedResult;
use crate::generate::swarm;

/// One of this many seeds is a new variant of a promising family.
const REVISIT_EVERY: u64 = 4;
/// Each variant that was played lowers its family's priority by this factor, so that other families get their turn.
const PRIORITY_DECAY: f64 = 0.8;
const FAMILIES_MAX: usize = 128;

/// The seeds to run.
#[derive(Clone, Copy, Debug)]
pub struct SeedRange {
    pub seeds: Seeds,
    pub shard: Shard,
    /// Whether to leave the range for other variants of families that reached rare events.
    pub revisits_families: bool,
}

/// An iterator over the seeds of a hunt, which learns from their results.
pub struct SeedScheduler {
    fresh: Box<dyn Iterator<Item = u64> + Send>,
    revisits_families: bool,
    scheduled: u64,
    families: Vec<Family>,
    /// The number of seeds that reached each event.
    reached: BTreeMap<String, u64>,
}

struct Family {
    number: u64,
    events: BTreeSet<String>,
    /// The last variant that was run.
    variant: u64,
}

impl SeedScheduler {
    pub fn new(range: SeedRange) -> SeedScheduler {
        SeedScheduler {
            fresh: Box::new(range.seeds.in_shard(range.shard)),
            revisits_families: range.revisits_families,
            scheduled: 0,
            families: Vec::new(),
            reached: BTreeMap::new(),
        }
    }

    /// The rarity of the family's events; decreases with each variant that was run.
    fn priority(&self, family: &Family) -> f64 {
        let rarity: f64 = family.events.iter().map(|event| 1.0 / self.reached[event] as f64).sum();
        rarity * PRIORITY_DECAY.powi(i32::try_from(family.variant).unwrap_or(i32::MAX))
    }

    /// Notes the events of a seed. If there are too many families, only the more promising half is kept.
    pub fn record(&mut self, result: &SeedResult) {
        let mut events = result.coverage.behaviours.clone();
        events.extend(result.probes.iter().map(|probe| probe.name().to_owned()));
        events.extend(result.anomalies.keys().map(|measure| (*measure).to_owned()));
        for event in &events {
            *self.reached.entry(event.clone()).or_default() += 1;
        }
        let number = swarm::family_of(result.seed);
        match self.families.iter_mut().find(|family| family.number == number) {
            Some(known) => known.events.extend(events),
            None => self.families.push(Family { number, events, variant: 0 }),
        }
        self.families.retain(|family| family.variant < swarm::VARIANTS_MAX);
        if self.families.len() > FAMILIES_MAX {
            let mut worth: Vec<(f64, Family)> = std::mem::take(&mut self.families)
                .into_iter()
                .map(|family| (self.priority(&family), family))
                .collect();
            worth.sort_by(|one, other| other.0.total_cmp(&one.0));
            self.families = worth.into_iter().take(FAMILIES_MAX / 2).map(|(_, family)| family).collect();
        }
    }
}

impl Iterator for SeedScheduler {
    type Item = u64;

    fn next(&mut self) -> Option<u64> {
        self.scheduled += 1;
        if self.revisits_families && self.scheduled.is_multiple_of(REVISIT_EVERY) {
            let worth = self.families.iter().map(|family| self.priority(family)).enumerate();
            let worth = worth.filter(|(_, priority)| *priority > 0.0);
            if let Some((best, _)) = worth.max_by(|one, other| one.1.total_cmp(&other.1)) {
                let family = &mut self.families[best];
                family.variant += 1;
                return Some(swarm::with_variant(family.number, family.variant));
            }
        }
        self.fresh.next()
    }
}
