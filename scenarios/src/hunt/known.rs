//! The file of `--known`: findings that a hunt counts and sets aside, so that they hide no other.

use std::collections::BTreeSet;
use std::path::Path;

use serde::Deserialize;
use squall_scenario_format::names::is_match;

use crate::report::Failure;
use crate::report::signature::Signature;

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KnownFindings {
    #[serde(default, rename = "known")]
    entries: Vec<KnownFinding>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct KnownFinding {
    /// What the summary calls it, such as the address of its report.
    about: String,
    /// A pattern, in which `*` stands for any letters.
    signature: String,
    /// If there are any, one of them must have named the key that differs.
    #[serde(default)]
    commands: Vec<String>,
    /// Each of these patterns must match a part of some line of the seed's scenario.
    #[serde(default)]
    lines: Vec<String>,
}

/// The signatures of one run, divided by a file of known findings.
#[derive(Default)]
pub(super) struct SortedSignatures {
    /// The findings of the run: each exact signature, and those of the first failure that is not known.
    pub(super) findings: Vec<Signature>,
    /// What the file says about the others.
    pub(super) known: BTreeSet<String>,
}

impl KnownFindings {
    #[allow(clippy::disallowed_methods, reason = "the file is read before any world begins")]
    pub fn read(path: &Path) -> Result<KnownFindings, String> {
        let refuse = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
        let text = std::fs::read_to_string(path).map_err(|error| refuse(&error))?;
        toml::from_str(&text).map_err(|error| refuse(&error))
    }

    /// `scenario` is the text of what the run has played.
    pub(super) fn sort(&self, scenario: &str, failures: &[Failure]) -> SortedSignatures {
        let mut sorted = SortedSignatures::default();
        for failure in failures {
            let is_first = sorted.findings.is_empty();
            for signature in &failure.signatures {
                if let Some(entry) = self.entries.iter().find(|entry| entry.covers(scenario, signature)) {
                    sorted.known.insert(entry.about.clone());
                } else if is_first || signature.is_exact {
                    sorted.findings.push(signature.clone());
                }
            }
        }
        sorted
    }
}

impl KnownFinding {
    fn covers(&self, scenario: &str, signature: &Signature) -> bool {
        let has_named_key = |command: &String| signature.commands.contains(&command.to_uppercase());
        let has_line = |part: &String| {
            let pattern = format!("*{part}*");
            scenario.lines().any(|line| is_match(&pattern, line))
        };
        is_match(&self.signature, &signature.text)
            && (self.commands.is_empty() || self.commands.iter().any(has_named_key))
            && self.lines.iter().all(has_line)
    }
}
