//! The figures of several seeds of one scenario: the median and the range of each measure.

use std::fmt;

use squall_runner::measures::MEASURES;
use squall_scenario_format::amount::Amount;

use crate::report::Report;

/// The values of all measures, by measure, in the order of the seeds.
#[derive(Clone, Debug, Default)]
pub struct SeedFigures(Vec<Vec<Amount>>);

impl SeedFigures {
    /// The values of one measure; none if the scenario does not have its subject.
    pub(crate) fn values(&self, name: &str) -> &[Amount] {
        let found = MEASURES.iter().zip(&self.0).find(|(measure, _)| measure.name == name);
        found.map_or(&[], |(_, values)| values)
    }

    /// `, with up to 640 writes lost`; empty if no seed did harm.
    pub fn worst_harms(&self) -> String {
        let harms = MEASURES.iter().zip(&self.0).filter_map(|(measure, values)| {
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
        self.0.resize(MEASURES.len(), Vec::new());
        for (values, measure) in self.0.iter_mut().zip(MEASURES) {
            values.extend(report.measures.applies(measure.name).then(|| report.measures.get(measure.name)));
        }
    }
}

impl fmt::Display for SeedFigures {
    /// Measures that are zero or absent in all seeds are left out.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_shown = |values: &&Vec<Amount>| {
            values.iter().any(|value| value.number().unwrap_or(0) > 0 || *value == Amount::Unknown)
        };
        let rows = || MEASURES.iter().zip(&self.0).filter(|(_, values)| is_shown(values));
        let width = rows().map(|(measure, _)| measure.name.len()).max().unwrap_or(0);
        for (measure, values) in rows() {
            writeln!(f, "  {:width$}  {}", measure.name, median_and_range(values))?;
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
    let mut parts = Vec::new();
    for absent in [Amount::Unknown, Amount::Never] {
        match values.iter().filter(|value| **value == absent).count() {
            0 => {}
            all if all == values.len() => parts.push(absent.to_string()),
            some => parts.push(format!("{absent} in {some} of {} seeds", values.len())),
        }
    }
    let others = if parts.is_empty() { "" } else { "else " };
    parts.extend(spread(values).map(|[least, median, most]| match least == most {
        true => format!("{others}{median}"),
        false => format!("{others}{median} ({least} to {most})"),
    }));
    parts.join(", ")
}
