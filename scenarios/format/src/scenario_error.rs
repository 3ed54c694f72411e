//! Why a scenario file is invalid, in the words of its format: file, line, and a suggestion. The parser's own messages
//! speak of types of the program, so they are translated.

use std::fmt;

use squall_base::Lookalike;

use crate::format_reference::home_of;

/// The error says why a scenario is invalid.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ScenarioError {
    pub file: String,
    /// The line is counted from 1. It is 0 if the error concerns the whole file.
    pub line: usize,
    pub message: String,
    pub suggestion: Option<String>,
}

/// The parser's names of types, and what to write for each.
const TYPES: &[(&str, &str)] = &[
    ("a string", "a text in quotes"),
    ("string", "the text"),
    ("a map", "a table"),
    ("map", "a table"),
    ("a sequence", "a list"),
    ("sequence", "a list"),
    ("a boolean", "true or false"),
    ("boolean", ""),
    ("integer", ""),
    // This is the first word of "floating point".
    ("floating", ""),
    ("f64", "a number"),
    ("u16", "a whole number, zero or more"),
    ("u32", "a whole number, zero or more"),
    ("u64", "a whole number, zero or more"),
    ("usize", "a whole number, zero or more"),
    ("i64", "a whole number"),
];

impl ScenarioError {
    pub(crate) fn from_toml(file: &str, text: &str, error: &toml::de::Error) -> ScenarioError {
        let message = error.message();
        let quoted: Vec<&str> = message.split('`').skip(1).step_by(2).collect();
        let (wrong, known) = quoted.split_first().map_or(("", &[][..]), |(wrong, known)| (*wrong, known));
        // Only messages about an unknown field or variant quote the wrong word and then the valid ones.
        let is_unknown = message.starts_with("unknown");
        let mut suggestion = closest_name(wrong, known.iter().copied()).filter(|_| is_unknown);
        let is_field = message.starts_with("unknown field");
        let home = if is_field && !wrong.is_empty() { home_of(wrong, known) } else { None };
        let translated = match (is_unknown, home) {
            (true, Some(home)) => {
                suggestion = None;
                format!("`{wrong}` {home}")
            }
            (true, None) => {
                let what = if is_field { "field" } else { "word" };
                let known: Vec<String> = known.iter().map(|word| format!("`{word}`")).collect();
                format!("the {what} `{wrong}` does not exist here; there are {}", known.join(", "))
            }
            _ => translate(message),
        };
        // The span of a table is its first line; the wrong word is further down.
        let span = error.span();
        let below = span
            .as_ref()
            .filter(|_| is_unknown)
            .and_then(|span| Some(span.start + text.get(span.start..).and_then(|text| text.find(wrong))?));
        let line = below.or(span.map(|span| span.start)).map_or(0, |offset| line_number(text, offset));
        match lookalike_in_line(text, line) {
            Some(found) => {
                ScenarioError { file: file.to_owned(), line, message: found.refusal(), suggestion: None }
            }
            None => ScenarioError { file: file.to_owned(), line, message: translated, suggestion },
        }
    }
}

/// A pasted character that stands neither in a text nor in a comment. It is never valid TOML.
fn lookalike_in_line(text: &str, number: usize) -> Option<Lookalike> {
    let line = text.lines().nth(number.checked_sub(1)?)?;
    Lookalike::unquoted_in(line.as_bytes()).filter(|found| !line[..found.at].contains('#'))
}

/// Translates messages such as "invalid type: integer `1`, expected a string".
fn translate(message: &str) -> String {
    if let Some(field) = message.strip_prefix("missing field ") {
        return format!("{field} is missing");
    }
    let invalid = message.strip_prefix("invalid type: ").or(message.strip_prefix("invalid value: "));
    let Some((found, wanted)) = invalid.and_then(|invalid| invalid.split_once(", expected ")) else {
        return message.to_owned();
    };
    let (kind, value) = found.split_once([' ', '`']).unwrap_or((found, ""));
    let value = value.trim_start_matches("point ").trim_matches('`');
    let found = match (plain_type(kind).unwrap_or(kind), value) {
        (kind, "") => kind.to_owned(),
        ("", value) => value.to_owned(),
        (kind, value) => format!("{kind} {value}"),
    };
    format!("{found} stands where {} belongs", plain_type(wanted).unwrap_or(wanted))
}

fn plain_type(name: &str) -> Option<&'static str> {
    TYPES.iter().find(|(rust, _)| *rust == name).map(|(_, plain)| *plain)
}

impl fmt::Display for ScenarioError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            0 => write!(f, "{}: {}", self.file, self.message)?,
            line => write!(f, "{}:{line}: {}", self.file, self.message)?,
        }
        match &self.suggestion {
            Some(suggestion) => write!(f, "; did you mean `{suggestion}`?"),
            None => Ok(()),
        }
    }
}

impl std::error::Error for ScenarioError {}

/// Returns the known name that is most similar to `wrong`.
pub fn closest_name<'a>(wrong: &str, known: impl Iterator<Item = &'a str>) -> Option<String> {
    let distances = known.map(|name| (strsim::damerau_levenshtein(wrong, name), name));
    let (distance, name) = distances.min()?;
    // A distant name would be a misleading suggestion. Longer words may have more typos.
    (distance <= 1 + wrong.len() / 3).then(|| name.to_owned())
}

pub(crate) fn line_number(text: &str, offset: usize) -> usize {
    1 + text.as_bytes()[..offset.min(text.len())].iter().filter(|byte| **byte == b'\n').count()
}
