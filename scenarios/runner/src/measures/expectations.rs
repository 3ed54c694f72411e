//! Judges the expectations of a scenario.

use squall_scenario_format::amount::Amount;
use squall_scenario_format::file::{Bound, Expectation, Scenario};
use squall_sim::OpId;
use toml::Spanned;

use super::basis::Reading;
use super::{Measure, Measures, measure_by_name};

/// The expectations that a run has refuted, each in words and with the operations that prove it.
pub fn unmet_expectations(scenario: &Scenario, measures: &Measures) -> Vec<(String, Vec<OpId>)> {
    let mut unmet = Vec::new();
    for expectation in scenario.expectations.iter().map(Spanned::get_ref) {
        let measure = measure_by_name(&expectation.measure).expect("the scenario has been checked");
        let (reading, proof) = measures.bounded_by(scenario, expectation);
        let whose = expectation.program.as_ref().or(expectation.replica.as_ref());
        let whose = whose.map(|name| format!(" of {name}")).unwrap_or_default();
        let rule = measure.rule.map(|rule| format!(" ({rule})")).unwrap_or_default();
        for refutation in refutations(measure, &reading, expectation) {
            unmet.push((format!("{}{whose} is {refutation} expected{rule}", measure.name), proof.clone()));
        }
    }
    unmet
}

/// The minimum and the maximum of an expectation, as numbers in the unit of its measure.
pub(super) fn limits(measure: &Measure, expectation: &Expectation) -> (Option<u64>, Option<u64>) {
    let number = |bound: &Bound| bound.number_in(measure.unit).expect("the scenario has been checked");
    (expectation.at_least.as_ref().map(number), expectation.at_most.as_ref().map(number))
}

/// For each broken limit: the value and that limit, such as `3 or more; at most 2`.
fn refutations(measure: &Measure, reading: &Reading, expectation: &Expectation) -> Vec<String> {
    let (minimum, maximum) = limits(measure, expectation);
    let amount = |number| measure.unit.amount(number);
    let doubtful =
        reading.basis.as_ref().filter(|it| it.doubt.is_some() && reading.amount != Amount::Unknown);
    let mut refutations = Vec::new();
    if let Some(basis) = doubtful {
        // A value in doubt refutes only a limit that lies beyond its bounds. The rest is inconclusive.
        let (least, most) = basis.bounds(reading.amount, measure.unit);
        if let Some((most, minimum)) = most.zip(minimum).filter(|(most, minimum)| most < minimum) {
            let [most, minimum] = amount(most).in_one_unit(amount(minimum));
            refutations.push(format!("{most} or less; at least {minimum}"));
        }
        if let Some(maximum) = maximum.filter(|maximum| least > *maximum) {
            let [least, maximum] = amount(least).in_one_unit(amount(maximum));
            refutations.push(format!("{least} or more; at most {maximum}"));
        }
        return refutations;
    }
    // Otherwise an amount that is no number breaks every limit.
    let found = reading.amount.number();
    if let Some(minimum) = minimum.filter(|minimum| found.is_none_or(|found| found < *minimum)) {
        refutations.push(reading.amount.in_one_unit(amount(minimum)).join("; at least "));
    }
    if let Some(maximum) = maximum.filter(|maximum| found.is_none_or(|found| found > *maximum)) {
        refutations.push(reading.amount.in_one_unit(amount(maximum)).join("; at most "));
    }
    refutations
}

/// The message for a run without `--exec`, if an expectation needs that.
pub fn lack_of_program(scenario: &Scenario) -> Option<String> {
    scenario.expectations.iter().map(Spanned::get_ref).find_map(|bound| {
        let name = &bound.measure;
        measure_by_name(name)?.awaits_program(scenario, bound.program.as_deref()).then(|| {
            format!("nothing in this scenario can change `{name}`: add a [[program]], or use --exec")
        })
    })
}
