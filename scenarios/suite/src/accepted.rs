//! The file of the findings, and of the lines without a verdict, that a team tolerates. People edit it, so it is only ever appended to.

use std::collections::BTreeSet;

use serde::Deserialize;

use crate::finding::{CALLED_FROM, Cause, Finding, Location};
use crate::mask::one_line;
use crate::outcome::{Gap, Outcome};

/// Its name in the project's folder.
pub const DEFAULT_FILE: &str = "squall-accepted.toml";

const HEADER: &str =
    "# Findings of `squall test` that this project tolerates. Delete an entry to be told again.\n";

#[derive(Clone, Debug, Default)]
pub struct Accepted {
    text: String,
    entries: Vec<Acceptance>,
    gaps: Vec<GapEntry>,
}

#[derive(Clone, Debug)]
struct Acceptance {
    cause: Cause,
    /// For the retries of a client library: the functions in which they are tolerated. An entry without them
    /// holds for all.
    functions: Option<BTreeSet<String>>,
    /// Each of these tolerates one location; see [`Location::request`]. An entry without them tolerates all.
    requests: Option<Vec<String>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(default)]
    finding: Vec<Entry>,
    #[serde(default)]
    not_judged: Vec<GapEntry>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct GapEntry {
    #[serde(default)]
    function: String,
    #[serde(default)]
    file: String,
    lines: usize,
    /// For the people who read the file.
    #[serde(default, rename = "reason")]
    _reason: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    rule: String,
    function: String,
    #[serde(default)]
    file: String,
    affects: Option<BTreeSet<String>>,
    requests: Option<Vec<String>>,
    /// For the people who read the file.
    #[serde(default, rename = "reason")]
    _reason: String,
}

impl Accepted {
    pub fn parse(text: &str) -> Result<Accepted, String> {
        let file: File = toml::from_str(text).map_err(|error| error.to_string().trim_end().to_owned())?;
        let mut entries = Vec::new();
        for entry in file.finding {
            let cause = Cause { rule: entry.rule.parse()?, function: entry.function, file: entry.file };
            entries.push(Acceptance { cause, functions: entry.affects, requests: entry.requests });
        }
        Ok(Accepted { text: text.to_owned(), entries, gaps: file.not_judged })
    }

    /// Marks the findings that the file lists. Returns the names of the entries that match none.
    ///
    /// A finding is new as long as it has a location that the file does not list. It then keeps only such locations.
    /// Otherwise a tolerated double count of views would also cover a later double charge.
    pub fn mark(&self, findings: &mut [Finding]) -> Vec<String> {
        let is_found = |entry: &&Acceptance| findings.iter().any(|finding| entry.matches(finding));
        let unused = self.entries.iter().filter(|entry| !is_found(entry)).map(Acceptance::name).collect();
        for finding in findings {
            let unlisted = unlisted_locations(finding, &self.entries_for(finding));
            finding.is_accepted = unlisted.is_empty();
            if !finding.is_accepted {
                finding.locations = unlisted;
            }
        }
        unused
    }

    /// An entry that names functions replaces those for the same finding that name none.
    fn entries_for(&self, finding: &Finding) -> Vec<&Acceptance> {
        let mut entries: Vec<&Acceptance> =
            self.entries.iter().filter(|entry| entry.is_about(finding)).collect();
        if entries.iter().any(|entry| entry.functions.is_some()) {
            entries.retain(|entry| entry.functions.is_some());
        }
        entries
    }

    /// Marks the gaps that the file lists, and decides again whether enough has been judged. If a function has more
    /// lines without a verdict than the file says, the further ones count against the floor.
    pub fn mark_gaps(&self, outcome: &mut Outcome) {
        outcome.coverage.lines_accepted = 0;
        for gap in &mut outcome.gaps {
            let entries = self.gaps.iter().filter(|it| it.function == gap.function && it.file == gap.file);
            let tolerated = entries.map(|entry| entry.lines).max().unwrap_or(0);
            gap.is_accepted = gap.lines <= tolerated;
            outcome.coverage.lines_accepted += gap.lines.min(tolerated);
        }
        outcome.apply_floor();
    }

    /// Whether the file accepts a client library's retries without naming functions, and so also those of future code.
    pub fn is_open_ended(&self, finding: &Finding) -> bool {
        finding.is_accepted
            && !finding.affected().is_empty()
            && self.entries_for(finding).iter().all(|entry| entry.functions.is_none())
    }

    /// The text of the file with these findings added.
    pub fn with<'a>(&self, findings: impl Iterator<Item = &'a Finding>) -> String {
        let mut text = self.text_to_append_to();
        for finding in findings {
            let cause = &finding.cause;
            let title = finding.gravest().title;
            text += &format!("\n# {title}\n[[finding]]\nrule = {}\n", quoted(&cause.rule.id()));
            text += &format!("function = {}\n", quoted(&cause.function));
            if !cause.file.is_empty() {
                text += &format!("file = {}\n", quoted(&cause.file));
            }
            let functions = finding.affected();
            if !functions.is_empty() {
                text += &format!("affects = {}\n", list(functions));
            }
            text += &format!("requests = {}\n", list(finding.locations.iter().map(|it| &it.request[..])));
            text += "reason = \"\"\n";
        }
        text
    }

    /// The text of the file with these gaps added.
    pub fn with_gaps<'a>(&self, gaps: impl Iterator<Item = &'a Gap>) -> String {
        let mut text = self.text_to_append_to();
        for Gap { file, function, lines, reasons, .. } in gaps {
            text.push('\n');
            text.extend(reasons.iter().map(|reason| format!("# {}\n", one_line(reason, 200))));
            text += "[[not_judged]]\n";
            for (name, value) in [("function", function), ("file", file)] {
                if !value.is_empty() {
                    text += &format!("{name} = {}\n", quoted(value));
                }
            }
            text += &format!("lines = {lines}\nreason = \"\"\n");
        }
        text
    }

    fn text_to_append_to(&self) -> String {
        let mut text = if self.text.trim().is_empty() { HEADER.to_owned() } else { self.text.clone() };
        if !text.ends_with('\n') {
            text.push('\n');
        }
        text
    }
}

fn quoted(text: &str) -> String {
    toml::Value::from(text).to_string()
}

fn list<'a>(texts: impl IntoIterator<Item = &'a str>) -> String {
    let items: Vec<String> = texts.into_iter().map(quoted).collect();
    format!("[{}]", items.join(", "))
}

/// The locations of the finding that none of its entries tolerates.
fn unlisted_locations(finding: &Finding, entries: &[&Acceptance]) -> Vec<Location> {
    let mut unlisted = finding.locations.clone();
    for entry in entries.iter().filter(|entry| entry.requests.is_none()) {
        unlisted.retain(|location| !entry.has_function_of(location));
    }
    let mut unused: Vec<(&Acceptance, &String)> = entries
        .iter()
        .flat_map(|entry| entry.requests.iter().flatten().map(move |it| (*entry, it)))
        .collect();
    // Equal requests are paired first, so that a new location cannot take the place of a listed one.
    for fits in [str::eq, has_same_key] {
        unlisted.retain(|location| {
            let position = unused.iter().position(|(entry, request)| {
                entry.has_function_of(location) && fits(request, &location.request)
            });
            position.map(|position| unused.remove(position)).is_none()
        });
    }
    unlisted
}

/// Whether two requests are on the same family of keys. An edit may give a line other commands, but the same
/// commands on another key may well be another bug, which has taken the place of a mended one.
fn has_same_key(one: &str, other: &str) -> bool {
    let parts = one.split_once(' ').zip(other.split_once(' '));
    parts.is_some_and(|((_, key), (_, other_key))| key == other_key)
}

impl Acceptance {
    fn name(&self) -> String {
        match &self.functions {
            Some(functions) => format!("{} in {}", self.cause, list(functions.iter().map(String::as_str))),
            None => self.cause.to_string(),
        }
    }

    fn matches(&self, finding: &Finding) -> bool {
        self.is_about(finding) && finding.locations.iter().any(|location| self.has_function_of(location))
    }

    fn is_about(&self, finding: &Finding) -> bool {
        let Cause { rule, function, file } = &self.cause;
        let cause = &finding.cause;
        // An entry without a file holds for any.
        *rule == cause.rule && *function == cause.function && (file.is_empty() || *file == cause.file)
    }

    /// Whether the entry lists the function that the retry of a client library affects, or need not list one.
    fn has_function_of(&self, location: &Location) -> bool {
        let Some((listed, function)) = self.functions.as_ref().zip(location.affected.as_ref()) else {
            return true;
        };
        // An entry without a caller holds for all callers.
        let sender = function.split_once(CALLED_FROM).map_or(&function[..], |(sender, _)| sender);
        listed.contains(function) || listed.contains(sender)
    }
}
