//! The figures of several seeds of one scenario: the median and the range of each measure.

use std::fmt;

use squall_analysis::anomalies::{Question, Tally};
use squall_runner::measures::MEASURES;
use squall_scenario_format::amount::Amount;

use crate::report::Report;

/// The figures of all measures, in the order of [`MEASURES`].
#[derive(Clone, Debug, Default)]
pub struct SeedFigures(Vec<Figures>);

/// The figures of one measure.
#[derive(Clone, Debug, Default)]
struct Figures {
    /// The values in the order of the seeds.
    values: Vec<Amount>,
    /// How many of these are only lower bounds.
    lower_bounds: usize,
    /// For harm: the number of operations in each seed that could have suffered it, and that were judged.
    totals: Vec<Amount>,
    /// The cases of all seeds together, and those cases in words.
    tally: Tally,
    cases: &'static str,
}

impl SeedFigures {
    fn of(&self, name: &str) -> Option<&Figures> {
        MEASURES.iter().zip(&self.0).find(|(measure, _)| measure.name == name).map(|(_, figures)| figures)
    }

    /// The values of one measure; none if the scenario does not have its subject.
    pub(crate) fn values(&self, name: &str) -> &[Amount] {
        self.of(name).map_or(&[], |figures| &figures.values)
    }

    /// The numbers of operations among which that harm was counted.
    pub(crate) fn totals(&self, name: &str) -> &[Amount] {
        self.of(name).map_or(&[], |figures| &figures.totals)
    }

    pub(crate) fn has_lower_bounds(&self, name: &str) -> bool {
        self.of(name).is_some_and(|figures| figures.lower_bounds > 0)
    }

    /// `, with up to 640 writes lost`; empty if no seed did harm.
    pub fn worst_harms(&self) -> String {
        let harms = MEASURES.iter().zip(&self.0).filter_map(|(measure, Figures { values, .. })| {
            match (measure.harm?, spread(values)) {
                (what, _) if values.contains(&Amount::Unknown) => {
                    Some(format!("an unknown number of {what}"))
                }
                (what, Some([.., Amount::Count(most @ 1..)])) => Some(format!("up to {most} {what}")),
                _ => None,
            }
        });
        let harms = harms.collect::<Vec<_>>().join(", ");
        if harms.is_empty() { harms } else { format!(", with {harms}") }
    }

    pub fn add(&mut self, report: &Report) {
        self.0.resize(MEASURES.len(), Figures::default());
        let measures = &report.measures;
        for (figures, measure) in self.0.iter_mut().zip(MEASURES).filter(|(_, it)| measures.applies(it.name))
        {
            let mut reading = measures.reading(measure.name);
            figures.values.push(reading.amount);
            figures.lower_bounds += usize::from(reading.is_lower_bound());
            // Connections are no part of a measure's total.
            reading.basis.take_if(|basis| basis.question == Some(Question::Connections));
            let total = measure.total.and_then(|total| measures.get(total).number());
            figures.totals.extend(total.map(|total| Amount::Count(total.saturating_sub(reading.unjudged()))));
            if let Some(basis) = reading.basis.filter(|basis| basis.tally.total() > 0) {
                figures.cases = basis.cases;
                figures.tally.judged += basis.tally.judged;
                figures.tally.unjudged += basis.tally.unjudged;
            }
        }
    }
}

impl fmt::Display for SeedFigures {
    /// Measures that are zero or absent in all seeds are left out, unless that zero is for only a part of their total.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_partial = |figures: &Figures| !figures.totals.is_empty() && figures.tally.unjudged > 0;
        let is_shown = |figures: &Figures| {
            let is_telling = |value: &Amount| {
                value.number() > Some(0) || matches!(value, Amount::Unknown | Amount::NotJudged)
            };
            figures.values.iter().any(is_telling) || is_partial(figures)
        };
        let rows = || MEASURES.iter().zip(&self.0).filter(|(_, figures)| is_shown(figures));
        let width = rows().map(|(measure, _)| measure.name.len()).max().unwrap_or(0);
        for (measure, figures) in rows() {
            let Figures { values, lower_bounds, tally, cases, .. } = figures;
            write!(f, "  {:width$}  {}", measure.name, median_and_range(values))?;
            if *lower_bounds > 0 {
                write!(f, "; only a lower bound in {lower_bounds} of {} seeds", values.len())?;
            }
            if is_partial(figures) {
                write!(f, "; {} of all {} {cases} were judged", tally.judged, tally.total())?;
            }
            writeln!(f)?;
        }
        Ok(())
    }
}

/// The least value, the median and the greatest, of those that are numbers.
pub(crate) fn spread(values: &[Amount]) -> Option<[Amount; 3]> {
    let mut known: Vec<Amount> = values.iter().copied().filter(|value| value.number().is_some()).collect();
    known.sort_by_key(|value| value.number());
    Some([*known.first()?, known[known.len() / 2], *known.last()?])
}

/// `640 (612 to 655)`; one value if all are equal. Seeds without a value are named first, since they may be the worst.
pub fn median_and_range(values: &[Amount]) -> String {
    median_and_range_with(values, |amount| amount.to_string())
}

/// The same, with the numbers written by `text`.
pub(crate) fn median_and_range_with(values: &[Amount], text: impl Fn(Amount) -> String) -> String {
    let mut parts = Vec::new();
    for absent in [Amount::Unknown, Amount::NotJudged, Amount::Never] {
        match values.iter().filter(|value| **value == absent).count() {
            0 => {}
            all if all == values.len() => parts.push(absent.to_string()),
            some => parts.push(format!("{absent} in {some} of {} seeds", values.len())),
        }
    }
    let others = if parts.is_empty() { "" } else { "else " };
    parts.extend(spread(values).map(|[least, median, most]| match least == most {
        true => format!("{others}{}", text(median)),
        false => format!("{others}{} ({} to {})", text(median), text(least), text(most)),
    }));
    parts.join(", ")
}
