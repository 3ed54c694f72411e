//! How much a run observes. What nobody will read is not recorded, which makes a hunt faster.

use squall_scenario_format::file::Scenario;

use crate::measures::measure_by_name;

/// What a report contains.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Detail {
    #[default]
    Full,
    /// All measures, but no trace.
    Measures,
    /// The verdict, and the measures of what clients and programs have suffered.
    Anomalies,
    /// Only whether the run failed, and why. Other measures are not computed.
    Verdict,
}

impl Detail {
    /// Whether the report has the measure with this name.
    pub fn includes(self, scenario: &Scenario, measure: &str) -> bool {
        match self {
            Detail::Full | Detail::Measures => true,
            _ if scenario.expects(measure) => true,
            Detail::Anomalies => measure_by_name(measure).is_some_and(|measure| measure.is_anomaly),
            Detail::Verdict => false,
        }
    }
}
