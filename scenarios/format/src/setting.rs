//! A value of a configuration file, as scenario files write it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A value in redis.conf. A list repeats the directive.
#[derive(Clone, PartialEq, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(untagged, expecting = "true, false, a number, a text or a list of texts")]
pub enum Setting {
    Flag(bool),
    Number(i64),
    Text(String),
    Several(Vec<String>),
}

impl Setting {
    /// Returns the lines of redis.conf for this value.
    pub fn config_lines(&self, name: &str) -> Vec<String> {
        // Without quotes, an empty value would be read as a missing argument.
        let line = |value: &str| format!("{name} {}", if value.is_empty() { "\"\"" } else { value });
        match self {
            Setting::Flag(flag) => vec![line(if *flag { "yes" } else { "no" })],
            Setting::Number(number) => vec![line(&number.to_string())],
            Setting::Text(text) => vec![line(text)],
            Setting::Several(values) => values.iter().map(|value| line(value)).collect(),
        }
    }
}
