//! Whether enough was judged for a verdict, in one run or in many.
//!
//! The [`Basis`] of a measure counts only if its doubt could change the verdict. Doubt about lost writes, for example,
//! says nothing against a run that would pass with any number of them.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use squall_analysis::anomalies::{Question, Tally};
use squall_scenario_format::file::{Expectation, Scenario};

use super::basis::Basis;
use super::expectations::limits;
use super::{MEASURES, Measure, Measures};

/// A basis on which a verdict depends.
struct Dependence<'a> {
    measure: &'static str,
    basis: &'a Basis,
    /// Whether what this basis has left unjudged could change the verdict.
    is_open: bool,
}

/// How much was judged of what the verdicts of any number of runs depend on.
#[derive(Clone, Debug, Default)]
pub struct JudgedShare(BTreeMap<Cases, Tally>);

/// What a [`JudgedShare`] counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Cases {
    /// The seeds that could judge this measure for the nodes and the simulated clients.
    Seeds(&'static str),
    /// The cases of programs add up over all seeds. Most seeds have no lost reply, for example, and would hide that
    /// none of the few that exist was judged.
    OfPrograms(Question),
}

impl JudgedShare {
    /// All that the checkers of programs have counted in a run.
    pub fn of_programs(measures: &Measures) -> JudgedShare {
        let bases = MEASURES.iter().flat_map(|measure| measures.bases(measure.name));
        JudgedShare(bases.filter_map(|it| Some((Cases::OfPrograms(it.question?), it.tally))).collect())
    }

    /// What one seed adds to a hunt.
    pub fn of_seed(scenario: &Scenario, measures: &Measures) -> JudgedShare {
        let mut share = BTreeMap::new();
        for Dependence { measure, basis, is_open } in dependences(scenario, measures, true) {
            let seed_is_in_doubt = u64::from(basis.doubt.is_some());
            let (cases, tally) = match basis.question {
                Some(question) => (Cases::OfPrograms(question), basis.tally),
                None => (
                    Cases::Seeds(measure),
                    Tally { judged: 1 - seed_is_in_doubt, unjudged: seed_is_in_doubt },
                ),
            };
            // Several measures can share a question, whose cases count once. Those that cannot change the verdict count
            // as judged, because leaving them out would lower the share of the hunt.
            let counted = share.entry(cases).or_insert(Tally { judged: tally.total(), unjudged: 0 });
            if is_open {
                *counted = tally;
            }
        }
        JudgedShare(share)
    }

    pub fn add(&mut self, other: &JudgedShare) {
        for (cases, tally) in &other.0 {
            *self.0.entry(*cases).or_default() += *tally;
        }
    }

    /// Each tally with the name of its cases, for the file that a shard of a hunt leaves.
    pub fn to_rows(&self) -> Vec<(String, Tally)> {
        self.0.iter().map(|(cases, tally)| (cases.words(), *tally)).collect()
    }

    /// The reverse of [`JudgedShare::to_rows`]; `None` if a name is unknown.
    pub fn from_rows(rows: impl Iterator<Item = (String, Tally)>) -> Option<JudgedShare> {
        let cases_called = |words: String| {
            let questions = MEASURES.iter().filter_map(|it| it.question).chain([Question::Connections]);
            let seeds = MEASURES.iter().map(|measure| Cases::Seeds(measure.name));
            questions.map(Cases::OfPrograms).chain(seeds).find(|cases| cases.words() == words)
        };
        rows.map(|(words, tally)| Some((cases_called(words)?, tally))).collect::<Option<_>>().map(JudgedShare)
    }

    /// Why too little was judged, if that is so. Once the harm of a measure `is_found`, the cases that stay in doubt
    /// cannot make it seem absent.
    pub fn shortfall(&self, min_percent: u8, is_found: impl Fn(&str) -> bool) -> Option<String> {
        let mut open = self.0.iter().filter(|(cases, _)| !cases.measure().is_some_and(&is_found));
        let (cases, tally) = open.find(|(_, tally)| tally.is_below(min_percent))?;
        Some(too_little_judged(*tally, &cases.words(), min_percent))
    }

    /// For each question about programs, by its measure: how many cases there were, and how many of them were judged.
    pub fn to_json(&self) -> Value {
        let of_programs = self.0.iter().filter(|(cases, _)| matches!(cases, Cases::OfPrograms(_)));
        let entries = of_programs.map(|(cases, tally)| {
            (cases.measure().unwrap_or("connections"), json!({ "judged": tally.judged, "of": tally.total() }))
        });
        entries.collect()
    }
}

impl Cases {
    /// `None` stands for all measures of programs.
    fn measure(self) -> Option<&'static str> {
        match self {
            Cases::Seeds(measure) => Some(measure),
            Cases::OfPrograms(question) => question.measure(),
        }
    }

    fn words(self) -> String {
        let noun = match self {
            Cases::Seeds(_) => "seeds",
            Cases::OfPrograms(question) => question.cases(),
        };
        self.measure().map_or_else(|| noun.to_owned(), |measure| format!("{noun} for `{measure}`"))
    }
}

/// Why a run without a failure is inconclusive, if too little was judged for its verdict.
pub fn why_inconclusive(scenario: &Scenario, measures: &Measures) -> Option<String> {
    let min_percent = scenario.min_judged_percent();
    let dependences = dependences(scenario, measures, false).into_iter();
    let mut open = dependences.filter(|dependence| dependence.is_open && min_percent > 0);
    open.find_map(|Dependence { measure, basis, .. }| {
        let doubt = basis.doubt.as_ref()?;
        Some(match basis.question {
            Some(question) => {
                too_little_judged(basis.tally, &Cases::OfPrograms(question).words(), min_percent)
            }
            None => format!("{}; --min-judged 0 accepts that", in_doubt(measure, doubt)),
        })
    })
}

/// The bases on which a verdict depends. They include those of harm that no expectation bounds, if it would fail
/// the run. A hunt looks for all harm.
fn dependences<'a>(scenario: &Scenario, measures: &'a Measures, is_hunt: bool) -> Vec<Dependence<'a>> {
    let mut dependences = Vec::new();
    for measure in MEASURES {
        for basis in measures.bases(measure.name) {
            let is_of_programs = basis.question.is_some() || measure.is_only_for_programs();
            if scenario.allow_unjudged && !is_of_programs {
                continue;
            }
            let expectations = scenario.expectations.iter().map(toml::Spanned::get_ref);
            let bounds: Vec<&Expectation> = expectations
                .filter(|it| it.measure == measure.name && (is_of_programs || it.program.is_none()))
                .collect();
            let seeks_harm = is_hunt || scenario.fails_on_harm(is_of_programs);
            // An expectation for one program leaves the harm to all others unbounded.
            let is_sought = seeks_harm && measure.is_finding && bounds.iter().all(|it| it.program.is_some());
            if bounds.is_empty() && !is_sought {
                continue;
            }
            let could_break_a_bound = bounds
                .iter()
                .any(|expectation| !holds_in_any_case(scenario, measures, measure, basis, expectation));
            // Nobody has asked for harm that is only sought. So it may lack cases, but none of them may stay undecided.
            let is_open = could_break_a_bound || is_sought && basis.tally.unjudged > 0;
            dependences.push(Dependence { measure: measure.name, basis, is_open });
        }
    }
    dependences
}

/// Whether an expectation is met whatever became of the cases that this basis has not judged.
fn holds_in_any_case(
    scenario: &Scenario,
    measures: &Measures,
    measure: &Measure,
    basis: &Basis,
    expectation: &Expectation,
) -> bool {
    let (reading, _) = measures.bounded_by(scenario, expectation);
    let (least, most) = basis.bounds(reading.amount, measure.unit);
    let (minimum, maximum) = limits(measure, expectation);
    minimum.is_none_or(|minimum| least >= minimum)
        && maximum.is_none_or(|maximum| most.is_some_and(|most| most <= maximum))
}

/// The doubt about a measure as a sentence.
pub fn in_doubt(measure: &str, doubt: &str) -> String {
    format!("`{measure}` could not be judged, because {doubt}")
}

/// The reason for an inconclusive verdict, with the way to accept it.
pub fn too_little_judged(tally: Tally, cases: &str, min_percent: u8) -> String {
    format!(
        "too little was judged: {} of {} {cases}; --min-judged lowers the floor of {min_percent} %",
        tally.judged,
        tally.total()
    )
}
