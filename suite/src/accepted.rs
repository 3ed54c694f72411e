//! The file of findings that a team tolerates. People edit it, so it is only ever appended to.

use serde::Deserialize;

use crate::finding::{Cause, Finding};

/// Its name in the project's folder.
pub const DEFAULT_FILE: &str = "squall-accepted.toml";

const HEADER: &str =
    "# Findings of `squall test` that this project tolerates. Delete an entry to be told again.\n";

#[derive(Clone, Debug, Default)]
pub struct Accepted {
    text: String,
    causes: Vec<Cause>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(default)]
    finding: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    rule: String,
    function: String,
    #[serde(default)]
    file: String,
    /// For the people who read the file.
    #[serde(default, rename = "reason")]
    _reason: String,
}

impl Accepted {
    pub fn parse(text: &str) -> Result<Accepted, String> {
        let file: File = toml::from_str(text).map_err(|error| error.to_string().trim_end().to_owned())?;
        let mut causes = Vec::new();
        for entry in file.finding {
            causes.push(Cause { rule: entry.rule.parse()?, function: entry.function, file: entry.file });
        }
        Ok(Accepted { text: text.to_owned(), causes })
    }

    /// Marks the findings that the file lists. Returns the entries that match none.
    pub fn mark(&self, findings: &mut [Finding]) -> Vec<&Cause> {
        // An entry without a file holds for any.
        let matches = |entry: &Cause, cause: &Cause| {
            entry.rule == cause.rule
                && entry.function == cause.function
                && (entry.file.is_empty() || entry.file == cause.file)
        };
        for finding in findings.iter_mut() {
            finding.is_accepted = self.causes.iter().any(|entry| matches(entry, &finding.cause));
        }
        self.causes.iter().filter(|entry| !findings.iter().any(|it| matches(entry, &it.cause))).collect()
    }

    /// The text of the file with these findings added.
    pub fn with<'a>(&self, findings: impl Iterator<Item = &'a Finding>) -> String {
        let quoted = |text: &str| toml::Value::from(text).to_string();
        let mut text = if self.text.trim().is_empty() { HEADER.to_owned() } else { self.text.clone() };
        if !text.ends_with('\n') {
            text.push('\n');
        }
        for Finding { cause, title, .. } in findings {
            text += &format!("\n# {title}\n[[finding]]\nrule = {}\n", quoted(&cause.rule.id()));
            text += &format!("function = {}\n", quoted(&cause.function));
            if !cause.file.is_empty() {
                text += &format!("file = {}\n", quoted(&cause.file));
            }
            text += "reason = \"\"\n";
        }
        text
    }
}
