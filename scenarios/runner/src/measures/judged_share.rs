//! Whether the checkers could judge enough of the programs' traffic for a verdict.
//!
//! A *question* is what a checker asks about each case, such as "was this write lost?". Its *tally* counts the
//! cases that it could answer, and those that it could not.
//!
//! A question of the checkers counts only if its answer could change the verdict. Doubt about lost writes, for example,
//! says nothing against a run that would pass with any number of them.

use squall_analysis::anomalies::{Question, Tallies, Tally};
use squall_scenario_format::file::Scenario;

use super::{Measures, measure_by_name};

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
