//! Connects the measures to the expectations of scenario files, whose format knows no measure by itself.

use squall_scenario_format::file::Scenario;
use squall_scenario_format::measure_table::{MeasureRules, MeasureTable};
use toml::Spanned;

use super::{MEASURES, current_name, measure_by_name};

/// [`MEASURES`], in the form that reading and writing a scenario needs.
pub struct AllMeasures;

impl MeasureTable for AllMeasures {
    fn names(&self) -> Vec<String> {
        MEASURES.iter().map(|measure| measure.name.to_owned()).collect()
    }

    fn current_name<'a>(&self, name: &'a str) -> &'a str {
        current_name(name)
    }

    fn find(&self, name: &str) -> Option<&dyn MeasureRules> {
        Some(measure_by_name(name)?)
    }
}

/// The message for a run without `--exec`, if an expectation needs that.
pub(crate) fn lack_of_program(scenario: &Scenario) -> Option<String> {
    scenario.expectations.iter().map(Spanned::get_ref).find_map(|bound| {
        let name = &bound.measure;
        measure_by_name(name)?.awaits_program(scenario, bound.program.as_deref()).then(|| {
            format!("nothing in this scenario can change `{name}`: add a [[program]], or use --exec")
        })
    })
}
