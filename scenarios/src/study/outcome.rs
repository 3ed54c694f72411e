//! The values that a study takes from each run, and why a run may lack one.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use squall_runner::measures::judged_share::in_doubt;
use squall_runner::measures::{Measure, measure_by_name};
use squall_scenario_format::amount::Amount;

use super::gossip_cost::GossipMeasurement;
use crate::report::Report;

/// The result of one experiment.
pub(crate) enum Outcome {
    Run(Box<Report>),
    GossipMeasurement(GossipMeasurement),
}

/// A value that is computed from a result.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct StudyOutcome {
    /// The name in the tables and in the names of files.
    pub(crate) name: Cow<'static, str>,
    /// What it is, with its unit in parentheses. That of a measure is added once its values are known.
    pub(crate) axis: Cow<'static, str>,
    /// Whether `name` is that of a measure. Otherwise `compute` gives the value.
    is_measure: bool,
    #[serde(skip)]
    compute: Option<fn(&Outcome) -> Option<f64>>,
    /// Nobody has asked for it by name, so the study can do without it.
    pub(super) is_optional: bool,
}

impl StudyOutcome {
    pub(super) const fn new(
        name: &'static str,
        axis: &'static str,
        compute: fn(&Outcome) -> Option<f64>,
    ) -> StudyOutcome {
        StudyOutcome {
            name: Cow::Borrowed(name),
            axis: Cow::Borrowed(axis),
            is_measure: false,
            compute: Some(compute),
            is_optional: false,
        }
    }

    pub(super) fn of_measure(measure: &Measure, is_optional: bool) -> StudyOutcome {
        let name = Cow::Borrowed(measure.name);
        StudyOutcome { axis: name.clone(), name, is_measure: true, compute: None, is_optional }
    }

    /// An outcome that the results derive from others, or from samples.
    pub(super) fn derived(name: String, axis: String) -> StudyOutcome {
        StudyOutcome {
            name: name.into(),
            axis: axis.into(),
            is_measure: false,
            compute: None,
            is_optional: true,
        }
    }

    pub(super) fn measure(&self) -> Option<&'static Measure> {
        measure_by_name(&self.name).filter(|_| self.is_measure)
    }

    /// Why the run has no value for this outcome, if the checkers could not judge enough of the cases behind it.
    pub(super) fn doubt(&self, report: &Report) -> Option<String> {
        let name = self.measure()?.name;
        report.measures.reading(name).doubt().map(|doubt| in_doubt(name, doubt))
    }

    /// The value, or why there is none.
    pub(super) fn value_of(&self, outcome: &Outcome) -> Result<f64, String> {
        match self.measure().zip(outcome.report()) {
            Some((measure, report)) => value_of_measure(measure, report),
            None => {
                let value = self.compute.and_then(|compute| compute(outcome));
                value.ok_or_else(|| "what it measures never happened".to_owned())
            }
        }
    }
}

fn value_of_measure(measure: &Measure, report: &Report) -> Result<f64, String> {
    if !report.measures.applies(measure.name) {
        return Err("nothing in the scenario can change it".to_owned());
    }
    let amount = report.measures.get(measure.name);
    amount.as_f64().ok_or_else(|| match amount {
        Amount::Never if measure.name.ends_with("failover") && !report.coverage.has_failover => {
            "no replica was promoted".to_owned()
        }
        Amount::Never => {
            let rule = measure.rule.map(|rule| format!(" ({rule})")).unwrap_or_default();
            format!("it is {}{rule}, and the run had no such case", measure.meaning)
        }
        Amount::NotJudged => "the run gave its checker no case that it can decide".to_owned(),
        _ => "the run ended without the data from which it is taken".to_owned(),
    })
}

impl Outcome {
    pub(crate) fn report(&self) -> Option<&Report> {
        match self {
            Outcome::Run(report) => Some(report),
            Outcome::GossipMeasurement(_) => None,
        }
    }

    pub(crate) fn gossip_measurement(&self) -> Option<&GossipMeasurement> {
        match self {
            Outcome::Run(_) => None,
            Outcome::GossipMeasurement(measurement) => Some(measurement),
        }
    }
}
