//! Whether the checkers could judge enough of what programs and simulated clients did for a verdict.
//!
//! A *question* is what a checker asks about each case, such as "was this write lost?". Its *tally* counts the
//! cases that it could answer, and those that it could not.
//!
//! A question of the checkers counts only if its answer could change the verdict. Doubt about lost writes, for example,
//! says nothing against a run that would pass with any number of them.

use squall_analysis::anomalies::{Question, Tallies, Tally};
use squall_scenario_format::amount::Unit;
use squall_scenario_format::file::{Bound, Expectation, Scenario};

use super::basis::Reading;
use super::{MEASURES, Measure, Measures, measure_by_name};

/// The measures of the simulated clients on which a verdict depends, each with the doubt that could change this verdict.
/// `seeks_harm` is as for [`decisive_tallies`].
pub fn decisive_measures(
    scenario: &Scenario,
    measures: &Measures,
    seeks_harm: bool,
) -> Vec<(&'static str, Option<String>)> {
    let mut decisive = Vec::new();
    for measure in MEASURES.iter().filter(|_| !scenario.allow_unjudged) {
        let reading = measures.reading(measure.name);
        let expectations = scenario.expectations.iter().map(toml::Spanned::get_ref);
        let bounds: Vec<_> =
            expectations.filter(|it| it.measure == measure.name && it.program.is_none()).collect();
        let is_open = if !bounds.is_empty() {
            !bounds.iter().all(|expectation| holds_in_any_case(measure, &reading, expectation))
        } else if seeks_harm && measure.is_finding {
            // Nobody has asked for this measure. So it may lack cases, but none of them may stay undecided.
            reading.unjudged() > 0
        } else {
            continue;
        };
        decisive.push((measure.name, reading.doubt().filter(|_| is_open).map(str::to_owned)));
    }
    decisive
}

/// Whether an expectation is met whatever became of the cases that were not judged.
fn holds_in_any_case(measure: &Measure, reading: &Reading, expectation: &Expectation) -> bool {
    let limit = |bound: &Bound| bound.number_in(measure.unit).expect("the scenario has been checked");
    let found = reading.amount.number().unwrap_or_default();
    let is_countable = measure.unit == Unit::Count && reading.unjudged() > 0;
    expectation.at_least.as_ref().is_none_or(|least| found >= limit(least))
        && expectation
            .at_most
            .as_ref()
            .is_none_or(|most| is_countable && found + reading.unjudged() <= limit(most))
}

/// Why a run without a failure is inconclusive, if too little was judged for its verdict.
pub fn why_inconclusive(scenario: &Scenario, measures: &Measures) -> Option<String> {
    let min_percent = scenario.min_judged_percent();
    let decisive = decisive_measures(scenario, measures, scenario.strict).into_iter();
    let mut doubts = decisive.filter(|_| min_percent > 0).filter_map(|(name, doubt)| Some((name, doubt?)));
    match doubts.next() {
        Some((name, doubt)) => Some(format!("{}; --min-judged 0 accepts that", in_doubt(name, &doubt))),
        None => shortfall(decisive_tallies(scenario, measures, scenario.strict).iter(), min_percent),
    }
}

/// The doubt about a measure as a sentence.
pub fn in_doubt(measure: &str, doubt: &str) -> String {
    format!("`{measure}` could not be judged, because {doubt}")
}

/// The tallies of the questions on which a verdict depends. With `seeks_harm`, as in a hunt or a strict run, these
/// include the questions about harm that no expectation bounds.
pub fn decisive_tallies(scenario: &Scenario, measures: &Measures, seeks_harm: bool) -> Tallies {
    let mut decisive = Tallies::default();
    for (question, tally) in measures.findings.tallies.iter() {
        let expectations = scenario.expectations.iter().map(toml::Spanned::get_ref);
        let bounds: Vec<_> = expectations.filter(|it| concerns(question, &it.measure)).collect();
        let could_break_a_bound = bounds.iter().any(|expectation| {
            let unit = measure_by_name(&expectation.measure).expect("the scenario has been checked").unit;
            let Some(at_most) = &expectation.at_most else { return false };
            let limit = at_most.number_in(unit).expect("the scenario has been checked");
            let known = measures.bounded_by(scenario, expectation).0.number().unwrap_or_default();
            // The only question without a measure is whether a connection could be read. An unread connection can
            // hide any number of cases. For the others, assume that each unjudged case is a violation.
            question.measure().is_none() || known + tally.unjudged > limit
        });
        let is_unbounded_harm = match question.measure().and_then(measure_by_name) {
            // An expectation for one program leaves the harm to all others unbounded.
            Some(measure) => measure.is_finding && bounds.iter().all(|it| it.program.is_some()),
            None => true,
        };
        if could_break_a_bound || seeks_harm && is_unbounded_harm {
            decisive.add(question, tally);
        } else if !bounds.is_empty() {
            // The bound holds whatever became of these cases. Leaving them out would lower the share of a hunt.
            decisive.add(question, Tally { judged: tally.total(), unjudged: 0 });
        }
    }
    decisive
}

/// Whether the value of the measure depends on the answers to the question.
pub fn concerns(question: Question, measure: &str) -> bool {
    let Some(answered) = question.measure() else {
        return measure_by_name(measure).is_some_and(|measure| measure.covers_programs);
    };
    let counted_with = match measure {
        "lost-window" => "lost-writes",
        "stalest-read" => "stale-reads",
        "longest-lock-overlap" => "mutual-exclusion-violations",
        other => other,
    };
    counted_with == answered
}

/// Why too little was judged, if that is so for one of these questions.
pub fn shortfall(mut tallies: impl Iterator<Item = (Question, Tally)>, min_percent: u8) -> Option<String> {
    let (question, tally) = tallies.find(|(_, tally)| tally.is_below(min_percent))?;
    let subject = question.measure().map(|measure| format!(" for `{measure}`")).unwrap_or_default();
    Some(too_little_judged(tally, &format!("{}{subject}", question.cases()), min_percent))
}

/// The reason for an inconclusive verdict, with the way to accept it.
pub fn too_little_judged(tally: Tally, cases: &str, min_percent: u8) -> String {
    format!(
        "too little was judged: {} of {} {cases}; --min-judged lowers the floor of {min_percent} %",
        tally.judged,
        tally.total()
    )
}
