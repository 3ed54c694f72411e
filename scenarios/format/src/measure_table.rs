//! What the format has to know about measures. They are defined together with the code that computes them, so the
//! caller supplies them.

use crate::amount::Unit;
use crate::file::Scenario;

/// The measures that an `[[expect]]` may name.
pub trait MeasureTable {
    /// Returns the names of all measures.
    fn measure_names(&self) -> Vec<String>;

    /// Looks a measure up by its name.
    fn find_measure(&self, name: &str) -> Option<&dyn MeasureRules>;
}

/// The rules for the expectations of one measure.
pub trait MeasureRules {
    /// Returns the unit in which the measure's bounds are written.
    fn unit(&self) -> Unit;

    /// Tells whether anything in the scenario can change the measure.
    fn is_in(&self, scenario: &Scenario) -> bool;

    /// Tells whether each replica has a value of its own.
    fn is_of_each_replica(&self) -> bool;

    /// Fails with a message for the user if the scenario may not bound the measure. `program` is the program to which
    /// the expectation is limited, if any.
    fn check_subject(&self, scenario: &Scenario, program: Option<&str>) -> Result<(), String>;
}
