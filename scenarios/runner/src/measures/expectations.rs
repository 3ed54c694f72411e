//! Finds the expectations of a scenario that only a program could break.

use squall_scenario_format::file::Scenario;
use toml::Spanned;

use super::measure_by_name;

/// The message for a run without `--exec`, if an expectation needs that.
pub fn lack_of_program(scenario: &Scenario) -> Option<String> {
    scenario.expectations.iter().map(Spanned::get_ref).find_map(|bound| {
        let name = &bound.measure;
        measure_by_name(name)?.awaits_program(scenario, bound.program.as_deref()).then(|| {
            format!("nothing in this scenario can change `{name}`: add a [[program]], or use --exec")
        })
    })
}
