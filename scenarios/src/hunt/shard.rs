//! What a shard of a hunt keeps of its seeds. A merge adds them to one summary in the order of their numbers, as one
//! machine would have, so no total needs a rule of its own for merging.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use squall_analysis::anomalies::Tally;
use squall_clock::Nanos;
use squall_driver::{Probe, Probes};
use squall_guest::HaltKind;
use squall_runner::comparison::{Comparison, Cost, Costs, Difference, Remedy};
use squall_runner::excuses::{Excuse, Excuses};
use squall_runner::measures::harm::Harm;
use squall_runner::measures::judged_share::JudgedShare;
use squall_runner::measures::measure_by_name;
use squall_sim::OpId;

use super::{HuntSubject, HuntSummary, SeedResult};
use crate::report::coverage::Coverage;
use crate::report::differences::KINDS;
use crate::report::signature::Signature;
use crate::shards::{Shards, damaged};

/// The results in the file of a shard.
#[derive(Serialize, Deserialize)]
pub struct HuntShard {
    pub subject: HuntSubject,
    /// The number of seeds that a real server could not run.
    pub skipped: u64,
    pub seeds: Vec<KeptSeed>,
}

/// Those parts of a [`SeedResult`] that summaries and JUnit files read, with names in place of types.
#[derive(Serialize, Deserialize)]
pub struct KeptSeed {
    seed: u64,
    /// The name of the folder in which the shard has saved the run.
    folder: Option<String>,
    failures: Vec<String>,
    signatures: Vec<Signature>,
    known: BTreeSet<String>,
    cause: Option<String>,
    /// Each with its measure, its program and its text.
    harm: Vec<(String, Option<String>, String)>,
    anomalies: BTreeMap<String, String>,
    inconclusive: Option<String>,
    lacks_only_cases: bool,
    not_judged: Vec<String>,
    /// For each kind of cases: how many were judged, and how many were not.
    judged: Vec<(String, u64, u64)>,
    untested: Vec<String>,
    has_failover: bool,
    has_failover_under_traffic: bool,
    excuses: BTreeMap<String, u64>,
    comparison: Option<KeptComparison>,
    /// Each with its kind, its command, and the writes that it gave up.
    remedies: Vec<(String, String, Vec<u64>)>,
    differences: Vec<(String, String)>,
    panicked: bool,
    #[serde(with = "halt_kind")]
    halt: Option<HaltKind>,
    probes: Vec<String>,
    simulated_nanos: u64,
    events: u64,
    operations: u64,
    seconds: f64,
}

#[derive(Serialize, Deserialize)]
enum KeptComparison {
    NotNeeded,
    /// Each cost is the number of lost writes, and the outage in nanoseconds.
    Counted {
        own: (u64, u64),
        rival: (u64, u64),
        rival_name: String,
    },
    NoWorse(String),
    Worse(String),
    Impossible(String),
}

mod halt_kind {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};
    use squall_guest::HaltKind;

    #[derive(Serialize, Deserialize)]
    #[serde(remote = "HaltKind")]
    enum Names {
        CannotRun,
        Stuck,
        NotModelled,
        RealNetwork,
    }

    #[derive(Serialize, Deserialize)]
    struct Named(#[serde(with = "Names")] HaltKind);

    pub fn serialize<S: Serializer>(halt: &Option<HaltKind>, serializer: S) -> Result<S::Ok, S::Error> {
        halt.map(Named).serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<HaltKind>, D::Error> {
        Ok(Option::<Named>::deserialize(deserializer)?.map(|named| named.0))
    }
}

/// Adds up the seeds of all shards. Like a hunt, it reports each seed, here with the folder in which it was saved.
pub fn merge(
    shards: &Shards,
    mut report: impl FnMut(&SeedResult, &HuntSummary, Option<PathBuf>),
) -> Result<HuntSummary, String> {
    let mut summary = HuntSummary::default();
    let mut seeds = Vec::new();
    for (shard, folder) in shards.results::<HuntShard>()?.into_iter().zip(&shards.folders) {
        summary.subject = shard.subject;
        summary.skipped += shard.skipped;
        seeds.extend(shard.seeds.into_iter().map(|kept| (kept, folder)));
    }
    seeds.sort_by_key(|(kept, _)| kept.seed);
    for (kept, folder) in seeds {
        // A folder lies directly in that of its shard, whatever the file says.
        let saved = kept.folder.as_ref().and_then(|name| Some(folder.join(PathBuf::from(name).file_name()?)));
        let seed = kept.seed;
        let result = kept.into_result();
        let result = result.ok_or_else(|| damaged(folder, &format!("seed {seed} has an unknown name")))?;
        summary.add(&result);
        report(&result, &summary, saved);
    }
    Ok(summary)
}

impl KeptSeed {
    pub fn of(result: &SeedResult, saved: Option<PathBuf>) -> KeptSeed {
        let result = result.clone();
        let excuses = Excuse::ALL.iter().map(|excuse| (excuse, result.excuses.count(*excuse)));
        let granted = excuses.filter(|(_, count)| *count > 0);
        let remedy = |it: Remedy| (it.kind, it.command, it.given_up.iter().map(|write| write.0).collect());
        let judged = result.judged.to_rows().into_iter();
        KeptSeed {
            seed: result.seed,
            folder: saved.and_then(|path| Some(path.file_name()?.to_string_lossy().into_owned())),
            failures: result.failures,
            signatures: result.signatures,
            known: result.known,
            cause: result.cause,
            harm: result.harm.into_iter().map(|it| (it.measure.to_owned(), it.program, it.text)).collect(),
            anomalies: result.anomalies.into_iter().map(|(name, text)| (name.to_owned(), text)).collect(),
            inconclusive: result.inconclusive,
            lacks_only_cases: result.lacks_only_cases,
            not_judged: result.not_judged,
            judged: judged.map(|(cases, tally)| (cases, tally.judged, tally.unjudged)).collect(),
            untested: result.untested,
            has_failover: result.coverage.has_failover,
            has_failover_under_traffic: result.coverage.has_failover_under_traffic,
            excuses: granted.map(|(excuse, count)| (excuse.name_and_meaning().0.to_owned(), count)).collect(),
            comparison: result.comparison.map(KeptComparison::of),
            remedies: result.remedies.into_iter().map(remedy).collect(),
            differences: result.differences.into_iter().map(|it| (it.name.to_owned(), it.text)).collect(),
            panicked: result.panicked,
            halt: result.halt,
            probes: result.probes.iter().map(|probe| probe.name().to_owned()).collect(),
            simulated_nanos: result.simulated.0,
            events: result.events,
            operations: result.operations,
            seconds: result.seconds,
        }
    }

    /// `None` if this version does not know one of the names.
    fn into_result(self) -> Option<SeedResult> {
        let measure = |name: String| Some(measure_by_name(&name)?.name);
        let harm =
            |(name, program, text)| Some(Harm { measure: measure(name)?, program, text, proof: Vec::new() });
        let anomalies = self.anomalies.into_iter().map(|(name, text)| Some((measure(name)?, text)));
        let judged =
            self.judged.into_iter().map(|(cases, judged, unjudged)| (cases, Tally { judged, unjudged }));
        let mut excuses = Excuses::default();
        for (name, count) in self.excuses {
            excuses.grant(*Excuse::ALL.iter().find(|it| it.name_and_meaning().0 == name)?, count as usize);
        }
        let mut probes = Probes::default();
        for name in self.probes {
            probes.reach(*Probe::ALL.iter().find(|probe| probe.name() == name)?);
        }
        let remedies = self.remedies.into_iter().map(|(kind, command, given_up)| {
            let mut remedy = Remedy::default();
            remedy.kind = kind;
            remedy.command = command;
            remedy.given_up = given_up.into_iter().map(OpId).collect();
            remedy
        });
        let differences = self.differences.into_iter().map(|(name, text)| {
            Some(Difference { name: KINDS.iter().find(|kind| kind.name == name)?.name, text, measures: &[] })
        });
        Some(SeedResult {
            seed: self.seed,
            failures: self.failures,
            signatures: self.signatures,
            known: self.known,
            cause: self.cause,
            harm: self.harm.into_iter().map(harm).collect::<Option<_>>()?,
            anomalies: anomalies.collect::<Option<_>>()?,
            inconclusive: self.inconclusive,
            lacks_only_cases: self.lacks_only_cases,
            not_judged: self.not_judged,
            judged: JudgedShare::from_rows(judged)?,
            untested: self.untested,
            coverage: Coverage {
                has_failover: self.has_failover,
                has_failover_under_traffic: self.has_failover_under_traffic,
                ..Coverage::default()
            },
            excuses,
            comparison: self.comparison.map(KeptComparison::into_comparison),
            remedies: remedies.collect(),
            differences: differences.collect::<Option<_>>()?,
            panicked: self.panicked,
            halt: self.halt,
            replayed: None,
            probes,
            simulated: Nanos(self.simulated_nanos),
            events: self.events,
            operations: self.operations,
            seconds: self.seconds,
        })
    }
}

impl KeptComparison {
    fn of(comparison: Comparison) -> KeptComparison {
        let pair = |cost: Cost| (cost.lost_writes, cost.outage.0);
        match comparison {
            Comparison::NotNeeded => KeptComparison::NotNeeded,
            Comparison::Counted(Costs { own, rival, rival_name }) => {
                KeptComparison::Counted { own: pair(own), rival: pair(rival), rival_name }
            }
            Comparison::NoWorse(text) => KeptComparison::NoWorse(text),
            Comparison::Worse { text, .. } => KeptComparison::Worse(text),
            Comparison::Impossible(text) => KeptComparison::Impossible(text),
        }
    }

    fn into_comparison(self) -> Comparison {
        let cost = |(lost_writes, outage)| Cost { lost_writes, outage: Nanos(outage) };
        match self {
            KeptComparison::NotNeeded => Comparison::NotNeeded,
            KeptComparison::Counted { own, rival, rival_name } => {
                Comparison::Counted(Costs { own: cost(own), rival: cost(rival), rival_name })
            }
            KeptComparison::NoWorse(text) => Comparison::NoWorse(text),
            KeptComparison::Worse(text) => Comparison::Worse { text, proof: Vec::new() },
            KeptComparison::Impossible(text) => Comparison::Impossible(text),
        }
    }
}
