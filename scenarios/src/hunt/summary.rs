//! The combined results of the seeds of a hunt. Parallel runs end in any order, so nothing here depends on the order.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use squall_analysis::anomalies::Tally;
use squall_clock::Nanos;
use squall_driver::Probe;
use squall_guest::HaltKind;
use squall_runner::comparison::ComparisonTotals;
use squall_runner::excuses::ExcuseTotals;
use squall_runner::measures::judged_share::{JudgedShare, too_little_judged};

use super::{HuntSubject, SeedResult};

/// Further kinds of failures get no finding of their own. Their seeds still count as failed.
const FAILURE_KINDS_MAX: usize = 50;
/// The rows `not judged` can name keys, of which a program may have any number.
const UNJUDGED_KINDS_MAX: usize = 50;

/// The combined results of all seeds so far.
#[derive(Clone, Debug, Default)]
pub struct HuntSummary {
    pub subject: HuntSubject,
    pub seeds: u64,
    /// Seeds of a swarm whose configuration a real server has refused. They are not among the others.
    pub skipped: u64,
    /// The seeds that have tested nothing.
    pub inconclusive: Occurrences,
    /// What the checkers could not judge, by its text without numbers.
    pub not_judged: BTreeMap<String, Occurrences>,
    /// How much they could judge of what the hunt looks for, in all seeds together.
    pub judged: JudgedShare,
    /// Why a guest has ended a seed, if one has.
    pub halt: Option<HaltKind>,
    /// The seeds in which a replica became a primary.
    pub failovers: u64,
    /// Those of them in which clients or programs were at work at the time.
    pub failovers_under_traffic: u64,
    /// The parts of the set-up that some seeds have left untested, by their subject.
    pub untested: BTreeMap<String, Occurrences>,
    pub simulated: Nanos,
    pub events: u64,
    pub operations: u64,
    /// For each probe, the number of seeds that reached it, and the first of them.
    pub probes: BTreeMap<Probe, (u64, u64)>,
    /// One entry for each signature and each of its causes, in the order of their lowest seeds.
    pub findings: Vec<Finding>,
    /// The seeds that have failed. Each may have several findings.
    pub(super) failed: u64,
    /// The findings that were set aside, by what their file says about them.
    pub known: BTreeMap<String, Occurrences>,
    /// The seeds that did harm of any kind.
    pub harmed: u64,
    /// Each kind of harm, by its measure.
    pub harm: BTreeMap<&'static str, Occurrences>,
    /// Each kind of anomaly, by its measure.
    pub anomalies: BTreeMap<&'static str, Occurrences>,
    pub excuses: ExcuseTotals,
    pub comparisons: ComparisonTotals,
}

/// One signature with one cause: its lowest seed, and the number of its seeds.
#[derive(Clone, Debug)]
pub struct Finding {
    pub signature: String,
    /// The kind of fault or order that a symptom goes back to.
    pub cause: Option<String>,
    pub first: SeedResult,
    pub count: u64,
}

/// The seeds in which one kind of thing has happened.
#[derive(Clone, Debug, Default)]
pub struct Occurrences {
    pub count: u64,
    /// The lowest of them.
    pub seed: u64,
    /// What happened in that seed.
    pub text: String,
}

impl Occurrences {
    fn add(&mut self, seed: u64, text: &str) {
        if self.count == 0 || seed < self.seed {
            self.seed = seed;
            text.clone_into(&mut self.text);
        }
        self.count += 1;
    }
}

/// A row `not judged` without what differs from seed to seed: its numbers, its plural, and its details.
fn kind_of(text: &str) -> String {
    let subject = text.split(['(', '`']).next().unwrap_or_default();
    let words = subject.split(' ').filter(|word| !word.starts_with(|letter: char| letter.is_ascii_digit()));
    words.map(|word| word.trim_end_matches('s')).collect()
}

impl HuntSummary {
    pub fn add(&mut self, result: &SeedResult) {
        let seed = result.seed;
        self.seeds += 1;
        self.halt = self.halt.or(result.halt);
        self.simulated = Nanos(self.simulated.0 + result.simulated.0);
        self.events += result.events;
        self.operations += result.operations;
        self.failovers += u64::from(result.coverage.has_failover);
        self.failovers_under_traffic += u64::from(result.coverage.has_failover_under_traffic);
        self.excuses.add(seed, &result.excuses);
        self.comparisons.add(seed, result.comparison.as_ref(), &result.remedies);
        self.comparisons.add_differences(seed, &result.differences);
        for probe in result.probes.iter() {
            let (count, first) = self.probes.entry(probe).or_insert((0, seed));
            *count += 1;
            *first = seed.min(*first);
        }
        for (measure, text) in &result.anomalies {
            self.anomalies.entry(measure).or_default().add(seed, text);
        }
        // Several programs may have suffered the same kind of harm, but the seed counts once.
        let mut counted = BTreeSet::new();
        for harm in result.harm.iter().filter(|harm| counted.insert(harm.measure)) {
            self.harm.entry(harm.measure).or_default().add(seed, &harm.text);
        }
        self.harmed += u64::from(!result.harm.is_empty());
        for text in &result.untested {
            let subject = text.split(':').next().unwrap_or_default();
            self.untested.entry(subject.to_owned()).or_default().add(seed, text);
        }
        // A seed with little to judge is weighed by its cases, together with those of the other seeds.
        if let Some(text) = &result.inconclusive
            && !result.lacks_only_cases
        {
            self.inconclusive.add(seed, text);
        }
        self.judged.add(&result.judged);
        let kinds: BTreeMap<String, &String> =
            result.not_judged.iter().map(|text| (kind_of(text), text)).collect();
        for (kind, text) in kinds {
            self.not_judged.entry(kind).or_default().add(seed, text);
        }
        while self.not_judged.len() > UNJUDGED_KINDS_MAX {
            self.not_judged.pop_last();
        }
        for about in &result.known {
            self.known.entry(about.clone()).or_default().add(seed, about);
        }
        if !result.failures.is_empty() {
            self.add_failure(result);
        }
    }

    fn add_failure(&mut self, result: &SeedResult) {
        self.failed += 1;
        let mut counted = BTreeSet::new();
        for signature in result.signatures.iter().filter(|signature| counted.insert(&signature.text)) {
            // An exact signature names its fault, whatever has happened at that time.
            let cause = result.cause.clone().filter(|_| !signature.is_exact);
            let kinds = BTreeSet::from_iter(self.findings.iter().map(|finding| &finding.signature));
            let has_room = kinds.len() < FAILURE_KINDS_MAX || kinds.contains(&signature.text);
            match self.findings.iter_mut().find(|it| it.signature == signature.text && it.cause == cause) {
                Some(finding) => {
                    finding.count += 1;
                    if result.seed < finding.first.seed {
                        finding.first = result.clone();
                    }
                }
                None if has_room => {
                    let signature = signature.text.clone();
                    self.findings.push(Finding { signature, cause, first: result.clone(), count: 1 });
                }
                None => {}
            }
        }
        self.findings.sort_by(|one, other| {
            (one.first.seed, &one.signature).cmp(&(other.first.seed, &other.signature))
        });
    }

    pub fn failed(&self) -> u64 {
        self.failed
    }

    /// Whether no seed has tested anything, or none has come to its end.
    pub fn has_tested_nothing(&self) -> bool {
        self.inconclusive.count == self.seeds
    }

    /// Why the hunt has neither found anything nor passed, if that is so.
    pub fn why_inconclusive(&self) -> Option<String> {
        if self.seeds == 0 {
            return Some("no seed came to its end".to_owned());
        }
        if self.has_tested_nothing() {
            return Some(self.inconclusive.text.clone());
        }
        // A failure stands whatever else could not be judged.
        if self.failed() > 0 || self.comparisons.failure().is_some() {
            return None;
        }
        let seeds = Tally { judged: self.seeds - self.inconclusive.count, unjudged: self.inconclusive.count };
        if seeds.is_below(self.subject.min_judged) {
            return Some(too_little_judged(seeds, "seeds", self.subject.min_judged));
        }
        self.judged.shortfall(self.subject.min_judged, |measure| self.harm.contains_key(measure))
    }

    /// The anomalies that are neither harm nor rows `not judged`.
    pub fn seen(&self) -> impl Iterator<Item = (&'static str, &Occurrences)> {
        let all = self.anomalies.iter().map(|(measure, seeds)| (*measure, seeds));
        all.filter(|(measure, _)| !self.harm.contains_key(measure) && *measure != "unjudged-traffic")
    }

    /// What no seed has tested, in plain words.
    pub fn not_tested(&self) -> Vec<String> {
        if self.seeds == 0 {
            return vec!["anything: no seed came to its end".to_owned()];
        }
        let mut parts = Vec::new();
        if self.has_tested_nothing() {
            parts.push(format!("anything: {}", self.inconclusive.text));
        }
        let in_every_seed = self.untested.iter().filter(|(_, seeds)| seeds.count == self.seeds);
        // The hunt has more to say about failovers than a single run.
        let others = in_every_seed.filter(|(subject, _)| *subject != "a failover");
        parts.extend(others.map(|(_, seeds)| seeds.text.clone()));
        if self.failovers > 0 {
            if self.failovers_under_traffic == 0 {
                parts.push("a failover under traffic: nothing used the nodes when one happened".to_owned());
            }
        } else if let Some(reason) = &self.subject.lack_of_failover {
            parts.push(format!("a failover: {reason}"));
        }
        parts
    }

    /// Probes that no seed has reached, although one could.
    pub fn unreached(&self) -> impl Iterator<Item = Probe> + '_ {
        // Cluster nodes do not support FAILOVER.
        let can_be = |probe: &Probe| match self.subject.is_clustered {
            true => !matches!(probe, Probe::FailedOver | Probe::FailoverEnded),
            false => !probe.is_of_cluster(),
        };
        Probe::ALL.iter().copied().filter(can_be).filter(|probe| !self.probes.contains_key(probe))
    }

    pub fn to_json(&self) -> Value {
        let subject = &self.subject;
        let findings = self.findings.iter().map(|finding| {
            json!({
                "seed": finding.first.seed, "failures": finding.first.failures, "count": finding.count,
                "signature": finding.signature, "cause": finding.cause, "panicked": finding.first.panicked,
                "replay": subject.replay_command(finding.first.seed),
            })
        });
        let probes: serde_json::Map<_, _> = Probe::ALL
            .iter()
            .map(|probe| {
                let (count, first) = self.probes.get(probe).copied().unwrap_or((0, 0));
                (probe.name().to_owned(), json!({ "seeds": count, "first_seed": first }))
            })
            .collect();
        let by_measure = |kinds: &BTreeMap<&str, Occurrences>| -> Value {
            let entries = kinds.iter().map(|(measure, Occurrences { count, seed, text })| {
                let replay = subject.replay_command(*seed);
                json!({ "measure": measure, "title": text, "count": count, "seed": seed, "replay": replay })
            });
            entries.collect()
        };
        let mut summary = json!({
            "anomalies": by_measure(&self.anomalies),
            "harm": by_measure(&self.harm),
            "scenario": subject.name, "seeds": self.seeds, "skipped": self.skipped, "failed": self.failed(),
            "harmed": self.harmed, "inconclusive": self.inconclusive.count, "not_tested": self.not_tested(),
            "failovers": self.failovers, "failovers_under_traffic": self.failovers_under_traffic,
            "simulated_seconds": self.simulated.0 as f64 / 1e9,
            "events": self.events, "operations": self.operations,
            "findings": findings.collect::<Vec<_>>(), "probes": probes,
        });
        let row = |Occurrences { count, seed, text }: &Occurrences| json!({ "title": text, "count": count, "seed": seed, "replay": subject.replay_command(*seed) });
        summary["not_judged"] = self.not_judged.values().map(row).collect();
        summary["known"] = self.known.values().map(row).collect();
        summary["judged"] = self.judged.to_json();
        summary["why_inconclusive"] = json!(self.why_inconclusive());
        if !self.comparisons.is_empty() {
            summary["comparisons"] = self.comparisons.to_json();
        }
        if !self.excuses.is_empty() {
            summary["excuses"] = self.excuses.to_json();
        }
        summary
    }
}
