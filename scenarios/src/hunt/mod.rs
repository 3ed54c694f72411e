//! A hunt runs the seeds of a scenario on several threads until its time or range ends. It records which coverage
//! probes (rare events in a node) each seed reaches, and returns to families of seeds that reach rare ones.
//!
//! The speed of the computer decides which seeds a hunt with a time limit runs, but never the result of a seed.
//! Memory stays constant, because only the numbers of a passed run are kept.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use serde_json::{Value, json};
use squall_clock::Nanos;
use squall_driver::{Probe, Probes};
use squall_guest::HaltKind;

use crate::catalog::Source;
use crate::excuses::{ExcuseTotals, Excuses};
use crate::generate::swarm;
use crate::run::play::{RunOptions, play};
use crate::run::replay::{ReplayCheck, Replayed};
use crate::run::seeds::{Seeds, Shard};
use crate::run::worker_pool::{StopSignal, run_parallel};

/// The result of one seed.
#[derive(Clone, Debug)]
pub struct SeedResult {
    pub seed: u64,
    /// One line per failure.
    pub failures: Vec<String>,
    /// Anomalies of programs, by their measure.
    pub anomalies: BTreeMap<&'static str, String>,
    pub excuses: Excuses,
    pub panicked: bool,
    pub halt: Option<HaltKind>,
    /// The result of playing a run with guests again.
    pub replayed: Option<Replayed>,
    pub probes: Probes,
    pub simulated: Nanos,
    pub events: u64,
    pub operations: u64,
}

/// The combined results of all seeds so far.
#[derive(Clone, Debug, Default)]
pub struct HuntSummary {
    /// Whether the probes of clusters can be reached.
    pub is_clustered: bool,
    pub seeds: u64,
    /// Seeds of a swarm whose configuration a real server has refused. They are not among the others.
    pub skipped: u64,
    pub simulated: Nanos,
    pub events: u64,
    pub operations: u64,
    /// For each probe, the number of seeds that reached it, and the first of them.
    pub probes: BTreeMap<Probe, (u64, u64)>,
    /// For each kind of failure, the lowest seed and the number of seeds.
    pub findings: Vec<Finding>,
    /// For each kind of anomaly, the number of seeds, and the lowest one with its words.
    pub anomalies: BTreeMap<&'static str, (u64, (u64, String))>,
    pub excuses: ExcuseTotals,
}

#[derive(Clone, Debug)]
pub struct Finding {
    pub first: SeedResult,
    pub count: u64,
}

/// The seeds to run.
#[derive(Clone, Copy, Debug)]
pub struct SeedRange {
    pub seeds: Seeds,
    pub shard: Shard,
    /// Whether to leave the range for other variants of families that reached rare probes.
    pub revisits_families: bool,
}

/// One of this many seeds is a new variant of a promising family.
const REVISIT_EVERY: u64 = 4;
const FAMILIES_MAX: usize = 128;
const SKIPPED_AT_START_MAX: u64 = 10;
const FINDINGS_MAX: usize = 50;

/// Runs seeds until the range ends or a stop is requested, and reports each seed as it ends.
pub fn hunt(
    source: &Source,
    range: SeedRange,
    jobs: usize,
    stop: &StopSignal,
    mut report: impl FnMut(&SeedResult, &HuntSummary),
) -> HuntSummary {
    let scheduler = Mutex::new(SeedScheduler::new(range));
    let next = std::iter::from_fn(|| scheduler.lock().unwrap_or_else(PoisonError::into_inner).next());
    let mut summary = HuntSummary { is_clustered: source.is_clustered(), ..HuntSummary::default() };
    run_parallel(
        jobs,
        next,
        stop,
        |seed| try_seed(source, seed, seed == range.seeds.first),
        |result| {
            let is_hopeless = summary.seeds == 0 && summary.skipped >= SKIPPED_AT_START_MAX;
            if result.halt == Some(HaltKind::CannotRun) && source.file().is_none() && !is_hopeless {
                summary.skipped += 1;
                return;
            }
            summary.add(&result);
            if range.revisits_families {
                scheduler.lock().unwrap_or_else(PoisonError::into_inner).record(&result);
            }
            report(&result, &summary);
        },
    );
    summary
}

fn try_seed(source: &Source, seed: u64, is_first: bool) -> SeedResult {
    let replay_check = if is_first { ReplayCheck::Always } else { ReplayCheck::OnFailure };
    let found = source.scenario_for(seed);
    match play(&found.name, &found.scenario, RunOptions { replay_check, ..RunOptions::verdict(seed) }) {
        Ok(report) => SeedResult {
            seed,
            failures: report.failures.iter().map(|failure| failure.text.clone()).collect(),
            anomalies: report.remarks(),
            excuses: report.measures.excuses,
            panicked: false,
            halt: report.halt.map(|halt| halt.kind),
            replayed: report.replayed,
            probes: report.probes,
            simulated: report.simulated,
            events: report.events,
            operations: report.operations,
        },
        Err(panic) => SeedResult {
            seed,
            failures: vec![format!("the run panicked: {panic}")],
            anomalies: BTreeMap::new(),
            excuses: Excuses::default(),
            panicked: true,
            halt: None,
            replayed: None,
            probes: Probes::default(),
            simulated: Nanos::ZERO,
            events: 0,
            operations: 0,
        },
    }
}

/// Chooses the next seed.
pub struct SeedScheduler {
    fresh: Box<dyn Iterator<Item = u64> + Send>,
    revisits_families: bool,
    scheduled: u64,
    families: Vec<Family>,
    /// The number of seeds that reached each probe.
    reached: BTreeMap<Probe, u64>,
}

struct Family {
    number: u64,
    probes: Probes,
    /// The last variant that was run.
    variant: u64,
}

impl SeedScheduler {
    pub fn new(range: SeedRange) -> SeedScheduler {
        let fresh = Box::new(range.seeds.in_shard(range.shard));
        SeedScheduler {
            fresh,
            revisits_families: range.revisits_families,
            scheduled: 0,
            families: Vec::new(),
            reached: BTreeMap::new(),
        }
    }

    /// The rarity of the family's probes; decreases with each variant that was run.
    fn priority(&self, family: &Family) -> f64 {
        let rarity: f64 = family.probes.iter().map(|probe| 1.0 / self.reached[&probe] as f64).sum();
        rarity * 0.8_f64.powi(i32::try_from(family.variant).unwrap_or(i32::MAX))
    }

    pub fn record(&mut self, result: &SeedResult) {
        for probe in result.probes.iter() {
            *self.reached.entry(probe).or_default() += 1;
        }
        let number = swarm::family_of(result.seed);
        match self.families.iter_mut().find(|family| family.number == number) {
            Some(known) => known.probes.join(result.probes),
            None => self.families.push(Family { number, probes: result.probes, variant: 0 }),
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
            if let Some((best, _)) = worth.max_by(|one, other| one.1.total_cmp(&other.1)) {
                let family = &mut self.families[best];
                family.variant += 1;
                return Some(swarm::with_variant(family.number, family.variant));
            }
        }
        self.fresh.next()
    }
}

impl SeedResult {
    pub fn passed(&self) -> bool {
        self.failures.is_empty()
    }

    /// The failure without its numbers and names. Failures with equal text count as one.
    fn kind(&self) -> String {
        let first = self.failures.first().map_or("", String::as_str);
        let is_id =
            |word: &&str| word.starts_with('`') && word.ends_with('`') && word.contains(char::is_numeric);
        first
            .split(' ')
            .filter(|word| !is_id(word))
            .collect::<Vec<_>>()
            .join(" ")
            .chars()
            .filter(|c| !c.is_ascii_digit())
            .take(120)
            .collect()
    }
}

impl HuntSummary {
    pub fn add(&mut self, result: &SeedResult) {
        self.seeds += 1;
        self.simulated = Nanos(self.simulated.0 + result.simulated.0);
        self.events += result.events;
        self.operations += result.operations;
        self.excuses.add(result.seed, &result.excuses);
        for probe in result.probes.iter() {
            let (count, first) = self.probes.entry(probe).or_insert((0, result.seed));
            // Parallel runs end in a random order, so the result must not depend on it.
            (*count, *first) = (*count + 1, result.seed.min(*first));
        }
        for (measure, text) in &result.anomalies {
            let (count, first) = self.anomalies.entry(measure).or_insert((0, (u64::MAX, String::new())));
            *count += 1;
            if result.seed <= first.0 {
                *first = (result.seed, text.clone());
            }
        }
        if result.passed() {
            return;
        }
        let (kind, room) = (result.kind(), self.findings.len() < FINDINGS_MAX);
        match self.findings.iter_mut().find(|finding| finding.first.kind() == kind) {
            Some(finding) => {
                finding.count += 1;
                if result.seed < finding.first.seed {
                    finding.first = result.clone();
                }
            }
            None if room => {
                self.findings.push(Finding { first: result.clone(), count: 1 });
            }
            None => {}
        }
    }

    pub fn failed(&self) -> u64 {
        self.findings.iter().map(|finding| finding.count).sum()
    }

    /// Probes that no seed has reached, although one could.
    pub fn unreached(&self) -> impl Iterator<Item = Probe> + '_ {
        // Cluster nodes do not support FAILOVER.
        let can_be = |probe: &Probe| match self.is_clustered {
            true => !matches!(probe, Probe::FailedOver | Probe::FailoverEnded),
            false => !probe.is_of_cluster(),
        };
        Probe::ALL.iter().copied().filter(can_be).filter(|probe| !self.probes.contains_key(probe))
    }

    pub fn to_json(&self, source: &Source) -> Value {
        let mut findings: Vec<&Finding> = self.findings.iter().collect();
        findings.sort_by_key(|finding| finding.first.seed);
        let findings = findings.into_iter().map(|finding| {
            json!({
                "seed": finding.first.seed, "failures": finding.first.failures, "count": finding.count,
                "panicked": finding.first.panicked,
                "replay": source.replay_command(finding.first.seed),
            })
        });
        let probes: serde_json::Map<_, _> = Probe::ALL
            .iter()
            .map(|probe| {
                let (count, first) = self.probes.get(probe).copied().unwrap_or((0, 0));
                (probe.name().to_owned(), json!({ "seeds": count, "first_seed": first }))
            })
            .collect();
        let anomalies = self.anomalies.iter().map(|(measure, (count, (seed, title)))| {
            json!({ "measure": measure, "title": title, "count": count, "seed": seed, "replay": source.replay_command(*seed) })
        });
        let mut summary = json!({
            "anomalies": anomalies.collect::<Value>(),
            "scenario": source.name(), "seeds": self.seeds, "skipped": self.skipped, "failed": self.failed(),
            "simulated_seconds": self.simulated.0 as f64 / 1e9,
            "events": self.events, "operations": self.operations,
            "findings": findings.collect::<Vec<_>>(), "probes": probes, "marks": probes,
        });
        if !self.excuses.is_empty() {
            summary["excuses"] = self.excuses.to_json();
        }
        summary
    }
}
