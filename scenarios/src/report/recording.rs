//! What a page or a saved folder says about its run, so that the run can be repeated elsewhere.

#![allow(clippy::disallowed_methods, reason = "the files are read before any world begins")]

use std::path::Path;

use serde_json::Value;
use squall_base::text::decode_string;
use squall_scenario_format::variables::VariableTable;
use squall_sim::page::embedded_data;
pub use squall_version::VERSION;

use squall_runner::run::seeds::Seeds;

use crate::report::inputs::{changed_variables, changes};

/// A recorded run, or the runs of a comparison of variants.
#[derive(Clone, Debug)]
pub struct Recording {
    pub seed: Option<u64>,
    pub seeds: Option<Seeds>,
    version: Option<String>,
    trace_hash: Option<String>,
    /// The server program, if the run had real processes.
    server: Option<String>,
    /// Hashes of what its guests have read.
    inputs: Value,
    /// Those of its scenario, with the values that they have now.
    variables: VariableTable,
}

impl Recording {
    /// Whether the path is that of a page or of a folder.
    pub(crate) fn is_at(path: &str) -> bool {
        path.ends_with(".html") || path.ends_with(".htm") || Path::new(path).is_dir()
    }

    /// The text of the scenario, and the rest.
    pub(crate) fn read(path: &Path) -> Result<(String, Recording), String> {
        if !path.is_dir() {
            let page = read_text(path).map_err(|error| error.to_string())?;
            let data = embedded_data(&page)
                .ok_or("this is no page of `squall run --report`, or it is incomplete")?;
            let text = data["scenario"]
                .as_str()
                .ok_or("the page does not carry its scenario; run the command that it shows")?;
            return Ok((text.to_owned(), Recording::of(text, &data, &data["trace"])));
        }
        let read = |name: &str| {
            read_text(path.join(name)).map_err(|error| {
                format!("{name}: {error}; name the folder of one seed, as --artefacts saves it")
            })
        };
        let text = read("scenario.toml")?;
        let result: Value =
            serde_json::from_str(&read("result.json")?).map_err(|error| format!("result.json: {error}"))?;
        let recording = Recording::of(&text, &result, &result["trace"]["hash"]);
        Ok((text, recording))
    }

    fn of(scenario: &str, data: &Value, trace_hash: &Value) -> Recording {
        // The caller reads the whole scenario, and reports its mistakes.
        let table =
            toml::from_str::<toml::Table>(scenario).ok().and_then(|mut file| file.remove("variables"));
        let text = |value: &Value| Some(value.as_str()?.replace(char::is_control, " "));
        Recording {
            seed: data["seed"].as_u64(),
            seeds: data["seeds"].as_str().and_then(|seeds| seeds.parse().ok()),
            version: text(&data["version"]),
            trace_hash: text(trace_hash),
            server: text(&data["server"]),
            inputs: data["inputs"].clone(),
            variables: table.and_then(|table| table.try_into().ok()).unwrap_or_default(),
        }
    }

    /// Whether a run with this trace is the recorded one, in words.
    pub fn compare(&self, trace_hash: u64) -> Option<String> {
        let version = self.version.as_deref().unwrap_or("of an unknown version");
        Some(match &self.server {
            Some(server) => format!("with {server}; this run was simulated, `squall real` repeats that one"),
            None if *self.trace_hash.as_ref()? == format!("{trace_hash:016x}") => {
                // A trace has no secrets, so it can be the same with other ones.
                match changed_variables(&self.inputs, &self.variables) {
                    Some(names) => format!(
                        "by squall {version}; this run has the same trace, but these have changed: {names}"
                    ),
                    None => format!("by squall {version}; this is the same run, byte for byte"),
                }
            }
            None => {
                let cause = changes(&self.inputs, &self.variables)
                    .map(|changes| format!("these have changed: {changes}"));
                let cause = cause.as_deref().unwrap_or("the program or the scenario has changed");
                format!("by squall {version}; this run of squall {VERSION} DIFFERS: {cause}")
            }
        })
    }
}

fn read_text(path: impl AsRef<Path>) -> std::io::Result<String> {
    decode_string(&std::fs::read(path)?)
}
