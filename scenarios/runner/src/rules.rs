//! Supplies the format of scenario files with the measures and the server's parsers, which it does not know by itself.

use squall_backup::Keep;
use squall_driver::sentinel::parse_sentinel_file;
use squall_driver::{CONFIG_READER, Probe};
use squall_scenario_format::measure_table::{MeasureRules, MeasureTable};
use squall_scenario_format::rules::{RefusedLine, Rules};

use crate::measures::{MEASURES, measure_by_name};

/// The parameters of the server, for reports that name those without effect.
pub use squall_commands::config;

const INCLUDE_REFUSAL: &str = "a simulated node cannot read the files of this computer; put the settings into \
                               [server], or start from `squall new --from redis.conf`";

/// [`MEASURES`] and the server's parsers, in the form that reading and writing a scenario needs.
pub struct SquallRules;

impl MeasureTable for SquallRules {
    fn measure_names(&self) -> Vec<String> {
        MEASURES.iter().map(|measure| measure.name.to_owned()).collect()
    }

    fn find_measure(&self, name: &str) -> Option<&dyn MeasureRules> {
        Some(measure_by_name(name)?)
    }
}

impl Rules for SquallRules {
    fn check_node_config(&self, node: &str, text: &str) -> Result<(), RefusedLine> {
        let Err(error) = CONFIG_READER.text(node, text.as_bytes()) else { return Ok(()) };
        // The server would say that it cannot open the file, which puzzles a user who sees it.
        let is_include =
            error.line.split(' ').next().is_some_and(|name| name.eq_ignore_ascii_case("include"));
        let message = if is_include { INCLUDE_REFUSAL.to_owned() } else { error.message };
        Err(RefusedLine { line: error.line, message, suggestion: error.suggestion })
    }

    fn check_sentinel_config(&self, text: &str) -> Result<(), String> {
        parse_sentinel_file("", text.as_bytes(), &[]).map(drop)
    }

    fn check_retention(&self, keep: &str) -> Result<(), String> {
        keep.parse::<Keep>().map(drop)
    }

    fn probe_names(&self) -> Vec<String> {
        Probe::ALL.iter().map(|probe| probe.name().to_owned()).collect()
    }
}
