//! `[random_faults]`: the faults that a seed adds to those of the file.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::file::Scenario;

/// The number of random faults, and the machines that they may affect.
#[derive(Clone, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct RandomFaults {
    /// The number of faults.
    pub steps: usize,
    /// The machines that they may affect; at least two.
    pub nodes: Vec<String>,
}

impl RandomFaults {
    /// Returns what is wrong with this section of `scenario`, apart from unknown machines.
    pub(crate) fn check(&self, _scenario: &Scenario) -> Result<(), String> {
        // A partition needs a machine on each side.
        if self.nodes.len() < 2 {
            return Err("random faults need at least two machines".to_owned());
        }
        Ok(())
    }
}
