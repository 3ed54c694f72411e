//! What the comparison with a real server has found in a run, and in many seeds: its outcome, the totals of both sides, and
//! the remedies of refusals. Also where runs that imitate another server have differed from it. The reports print the counts,
//! so that a seed which could not be compared never passes in silence.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;

use serde_json::{Value, json};
use squall_clock::{Mono, Nanos};
use squall_scenario_format::amount::Seconds;
use squall_sim::OpId;
use squall_sim::junit::{Case, Status};

/// A total fails above this share of the other server's, in percent. Two servers that are equally good still win and lose
/// different races, so their totals differ.
const TOTAL_PERCENT_MAX: u128 = 125;

/// What the faults of one run, or of many, have cost the writers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Cost {
    /// With those that the remedy of a refusal has given up.
    pub lost_writes: u64,
    /// The time in which no lasting write was acknowledged.
    pub outage: Nanos,
}

/// The costs of the same seeds on both sides.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Costs {
    pub own: Cost,
    pub rival: Cost,
    pub rival_name: String,
}

impl Costs {
    fn add(&mut self, other: &Costs) {
        for (total, cost) in [(&mut self.own, other.own), (&mut self.rival, other.rival)] {
            total.lost_writes += cost.lost_writes;
            total.outage = total.outage + cost.outage;
        }
        self.rival_name.clone_from(&other.rival_name);
    }

    /// Each figure of both sides in words, and whether it is too high.
    fn figures(&self) -> [(String, bool); 2] {
        let Costs { own, rival, rival_name } = self;
        let figure = |what: &str, own: u64, theirs: u64, show: fn(u64) -> String| {
            let ratio = match theirs {
                0 => String::new(),
                _ => format!(", a ratio of {:.2}", own as f64 / theirs as f64),
            };
            let text = format!("{what}: {} against {} with {rival_name}{ratio}", show(own), show(theirs));
            (text, u128::from(own) * 100 > u128::from(theirs) * TOTAL_PERCENT_MAX)
        };
        let seconds = |nanos| Seconds(Nanos(nanos)).to_string();
        [
            figure("lost writes", own.lost_writes, rival.lost_writes, |count| count.to_string()),
            figure("time without a lasting write", own.outage.0, rival.outage.0, seconds),
        ]
    }

    fn to_json(&self) -> Value {
        let side = |cost: Cost| json!({ "lost_writes": cost.lost_writes, "outage_seconds": cost.outage.0 as f64 / 1e9 });
        json!({ "own": side(self.own), "rival": side(self.rival) })
    }
}

/// How a run compares with that of another server.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Comparison {
    /// The run meets its rule whatever the other server does.
    NotNeeded,
    /// Both recover, and their costs count for the totals of a range of seeds.
    Counted(Costs),
    /// The other server does no better. The text says how both end.
    NoWorse(String),
    /// The other server does better. The proof is the longest stretch of lost writes.
    Worse { text: String, proof: Vec<OpId> },
    /// Why the other server could not play the scenario.
    Impossible(String),
}

impl Comparison {
    /// The name of the outcome, in reports and in JSON.
    pub fn outcome(&self) -> &'static str {
        match self {
            Comparison::NotNeeded => "not-needed",
            Comparison::Counted(_) => "counted",
            Comparison::NoWorse(_) => "no-worse",
            Comparison::Worse { .. } => "worse",
            Comparison::Impossible(_) => "not-compared",
        }
    }

    fn text(&self) -> &str {
        match self {
            Comparison::NotNeeded => "the nodes have recovered, and the other server did not have to play",
            Comparison::Counted(_) => "both servers recover, and their costs count for the totals",
            Comparison::NoWorse(text) | Comparison::Worse { text, .. } | Comparison::Impossible(text) => text,
        }
    }

    pub fn to_json(&self) -> Value {
        let mut comparison = json!({ "outcome": self.outcome(), "text": self.text() });
        if let Comparison::Counted(costs) = self {
            comparison["costs"] = costs.to_json();
        }
        comparison
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.outcome(), self.text())
    }
}

/// The command with which a run has ended a reported refusal.
#[derive(Clone, Debug, Default)]
pub struct Remedy {
    /// The kind of the conflict, as the servers name it.
    pub kind: String,
    /// The node that got the command.
    pub node: String,
    pub command: String,
    /// The acknowledged appends that were still there before the command, and are gone at the end.
    pub given_up: Vec<OpId>,
    pub(crate) during: Range<Mono>,
    /// The server whose data the command replaces, and the appends that it had, if it could be read.
    pub(crate) yielding: Option<String>,
    pub(crate) held: Option<BTreeSet<u64>>,
}

impl Remedy {
    pub fn to_json(&self) -> Value {
        let given_up = Vec::from_iter(self.given_up.iter().map(|write| write.0));
        json!({ "kind": self.kind, "node": self.node, "command": self.command, "given_up": given_up })
    }
}

impl fmt::Display for Remedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Remedy { kind, node, command, given_up, .. } = self;
        write!(f, "{kind}: {command} to {node}, which gave up ")?;
        match &given_up[..] {
            [] => f.write_str("no write"),
            [only] => write!(f, "the write {}", only.0),
            [first, .., last] => {
                write!(f, "{} writes, from operation {} to {}", given_up.len(), first.0, last.0)
            }
        }
    }
}

/// A situation that a run has met, and in which its servers do not do what the release that they imitate would.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Difference {
    /// The name of the kind, in JSON and in the docs.
    pub name: &'static str,
    /// What has happened in the run, and what the real server would do.
    pub text: String,
    /// The measures that may have other values with the real server.
    pub measures: &'static [&'static str],
}

/// The comparisons, the remedies and the differences of many seeds.
#[derive(Clone, Debug, Default)]
pub struct ComparisonTotals {
    /// By the name of the outcome.
    outcomes: BTreeMap<&'static str, Seeds>,
    /// The sums of the counted seeds, if there are any.
    costs: Option<Costs>,
    /// By the kind of the conflict, each with the number of writes that were given up.
    remedies: BTreeMap<String, (Seeds, usize)>,
    /// By the name of the kind.
    differences: BTreeMap<&'static str, Seeds>,
}

#[derive(Clone, Debug, Default)]
struct Seeds {
    count: u64,
    /// The lowest seed with its text, so that the result does not depend on the order in which parallel runs end.
    first: Option<(u64, String)>,
}

impl Seeds {
    fn add(&mut self, seed: u64, text: &str) {
        self.count += 1;
        if self.first.as_ref().is_none_or(|(first, _)| seed < *first) {
            self.first = Some((seed, text.to_owned()));
        }
    }

    fn first_seed(&self) -> u64 {
        self.first.as_ref().map_or(0, |(seed, _)| *seed)
    }

    fn first_text(&self) -> &str {
        self.first.as_ref().map_or("", |(_, text)| text)
    }
}

impl ComparisonTotals {
    pub fn add(&mut self, seed: u64, comparison: Option<&Comparison>, remedies: &[Remedy]) {
        if let Some(comparison) = comparison {
            self.outcomes.entry(comparison.outcome()).or_default().add(seed, comparison.text());
        }
        if let Some(Comparison::Counted(costs)) = comparison {
            self.costs.get_or_insert_default().add(costs);
        }
        for remedy in remedies {
            let (seeds, given_up) = self.remedies.entry(remedy.kind.clone()).or_default();
            seeds.add(seed, &remedy.command);
            *given_up += remedy.given_up.len();
        }
    }

    pub fn add_differences(&mut self, seed: u64, differences: &[Difference]) {
        for difference in differences {
            self.differences.entry(difference.name).or_default().add(seed, &difference.text);
        }
    }

    /// Why the seeds fail together, even if each of them has passed.
    pub fn failure(&self) -> Option<String> {
        let figures = self.costs.iter().flat_map(Costs::figures);
        let too_high = Vec::from_iter(figures.filter_map(|(text, is_too_high)| is_too_high.then_some(text)));
        let margin = TOTAL_PERCENT_MAX - 100;
        (!too_high.is_empty())
            .then(|| format!("the totals are over {margin} % worse in {}", too_high.join("; ")))
    }

    /// The case for [`ComparisonTotals::failure`], without which a JUnit file would have only passed ones.
    pub fn failed_case(&self, scenario: &str) -> Option<Case> {
        let mut case = Case::new(scenario, "totals", Status::Failed);
        case.message = self.failure()?;
        Some(case)
    }

    pub fn is_empty(&self) -> bool {
        self.outcomes.is_empty() && self.remedies.is_empty() && self.differences.is_empty()
    }

    pub fn to_json(&self) -> Value {
        let outcomes = self.outcomes.iter().map(|(outcome, seeds)| {
            (
                *outcome,
                json!({ "seeds": seeds.count, "first_seed": seeds.first_seed(), "text": seeds.first_text() }),
            )
        });
        let remedies = self.remedies.iter().map(|(kind, (seeds, given_up))| {
            (
                kind.as_str(),
                json!({ "count": seeds.count, "first_seed": seeds.first_seed(), "given_up": given_up }),
            )
        });
        let mut totals =
            json!({ "outcomes": outcomes.collect::<Value>(), "remedies": remedies.collect::<Value>() });
        if let Some(costs) = &self.costs {
            totals["costs"] = costs.to_json();
            totals["failure"] = json!(self.failure());
        }
        for (name, seeds) in &self.differences {
            totals["differences"][name] =
                json!({ "seeds": seeds.count, "first_seed": seeds.first_seed(), "text": seeds.first_text() });
        }
        totals
    }
}

impl fmt::Display for ComparisonTotals {
    /// Writes one line for each outcome, each total, each kind of conflict, and each kind of difference.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (row, (outcome, seeds)) in self.outcomes.iter().enumerate() {
            let label = if row == 0 { "compared" } else { "" };
            writeln!(
                f,
                "  {label:10} {} {outcome}, first seed {}: {}",
                seeds.count,
                seeds.first_seed(),
                seeds.first_text()
            )?;
        }
        for (row, (text, _)) in self.costs.iter().flat_map(Costs::figures).enumerate() {
            let label = if row == 0 { "totals" } else { "" };
            writeln!(f, "  {label:10} {text}")?;
        }
        if let Some(failure) = self.failure() {
            writeln!(f, "  {:10} {failure}", "failed")?;
        }
        for (row, (kind, (seeds, given_up))) in self.remedies.iter().enumerate() {
            let label = if row == 0 { "remedies" } else { "" };
            writeln!(
                f,
                "  {label:10} {} {kind}, first seed {}; writes given up: {given_up}",
                seeds.count,
                seeds.first_seed()
            )?;
        }
        for seeds in self.differences.values() {
            let (count, first) = (seeds.count, seeds.first_seed());
            writeln!(f, "  {:10} in {count} of the seeds, first {first}: {}", "differs", seeds.first_text())?;
        }
        Ok(())
    }
}
