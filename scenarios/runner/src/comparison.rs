//! What `never_worse_than` has found in a run, and in many seeds: the outcome of the comparison, and the remedies of
//! refusals. Also where runs that imitate another server have differed from it. The reports print the counts, so that a seed which could not be compared never passes in silence.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;

use serde_json::{Value, json};
use squall_clock::Mono;
use squall_sim::OpId;

/// How a run compares with that of another server.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Comparison {
    /// The run has recovered, and lost at most the last seconds of writes.
    NotNeeded,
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
            Comparison::NoWorse(_) => "no-worse",
            Comparison::Worse { .. } => "worse",
            Comparison::Impossible(_) => "not-compared",
        }
    }

    fn text(&self) -> &str {
        match self {
            Comparison::NotNeeded => "the nodes have recovered, and lost at most the last seconds of writes",
            Comparison::NoWorse(text) | Comparison::Worse { text, .. } | Comparison::Impossible(text) => text,
        }
    }

    pub fn to_json(&self) -> Value {
        json!({ "outcome": self.outcome(), "text": self.text() })
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.outcome(), self.text())
    }
}

/// The command with which a run has ended a reported refusal.
#[derive(Clone, Debug)]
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
        for (name, seeds) in &self.differences {
            totals["differences"][name] =
                json!({ "seeds": seeds.count, "first_seed": seeds.first_seed(), "text": seeds.first_text() });
        }
        totals
    }
}

impl fmt::Display for ComparisonTotals {
    /// Writes one line for each outcome, each kind of conflict, and each kind of difference.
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
