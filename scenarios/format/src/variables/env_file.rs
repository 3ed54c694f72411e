//! Environment variables as Compose reads them: `.env` files, the shell's, and `${NAME:-default}`.

#![allow(clippy::disallowed_methods, reason = "the user's files and variables are read outside of any world")]

use std::collections::BTreeMap;
use std::path::Path;

use dotenv::{EnvLoader, EnvSequence};
use squall_base::text::decode_string;

/// Values by their names.
pub type Variables = BTreeMap<String, String>;

/// The file from which Compose takes the values of `${NAME}`.
pub const DOT_ENV: &str = ".env";
const NESTING_MAX: u32 = 20;
/// Each `ENV` line of a Dockerfile could double a value.
const VALUE_BYTES_MAX: usize = 128 << 10;

/// Returns the text of a file, with Unix line ends.
pub fn read_text(path: &Path) -> Result<String, String> {
    let text = std::fs::read(path).and_then(|file| decode_string(&file));
    Ok(text
        .map_err(|error| format!("{}: {error}", path.display()))?
        .replace("\r\n", "\n")
        .replace('\r', "\n"))
}

/// Returns the assignments of a file, or none if there is no such file. A project need not have a `.env`, and may keep a
/// virtualenv under that name.
pub fn read_env_file(path: &Path, outer: &Variables) -> Result<Variables, String> {
    if !path.is_file() {
        return Ok(Variables::new());
    }
    parse_env_file(&read_text(path)?, outer).map_err(|error| error.in_file(path))
}

/// Returns the variables of this process.
pub fn shell_variables() -> Variables {
    std::env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()))
        .collect()
}

/// Replaces variables as Compose does. Those without a value or a default are empty, and are added to `unset`.
pub fn expand(text: &str, known: &Variables, unset: &mut Vec<String>) -> String {
    let name_len = |text: &str| {
        text.find(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_').unwrap_or(text.len())
    };
    let (mut done, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once('$').filter(|_| done.len() < VALUE_BYTES_MAX) {
        done.push_str(before);
        let reference;
        (reference, rest) = braced(after).unwrap_or_else(|| after.split_at(name_len(after)));
        if !reference.starts_with(|letter: char| letter.is_ascii_alphabetic() || letter == '_') {
            done.push('$');
            rest = after.strip_prefix('$').unwrap_or(after);
            continue;
        }
        let (name, rule) = reference.split_at(name_len(reference));
        // `${A-x}` is x if A is unset, and `${A+x}` is x if it is set. With a colon, an empty value counts as unset.
        let value = known.get(name).filter(|value| !(value.is_empty() && rule.starts_with(':')));
        match (rule.strip_prefix(':').unwrap_or(rule).split_at_checked(1), value) {
            (Some(("-", other)), None) | (Some(("+", other)), Some(_)) => {
                done += &expand(other, known, unset)
            }
            (Some(("+", _)), None) => {}
            (_, Some(value)) => done += value,
            (_, None) => unset.push(name.to_owned()),
        }
    }
    done + rest
}

/// Returns the names that follow a `$` or a `${` in the text.
pub fn names_in(text: &str) -> impl Iterator<Item = &str> {
    let ends_name = |letter: char| !letter.is_ascii_alphanumeric() && letter != '_';
    text.split('$').skip(1).filter_map(move |after| after.trim_start_matches('{').split(ends_name).next())
}

/// What lies within the braces at the start, and what follows them.
fn braced(text: &str) -> Option<(&str, &str)> {
    let (inner, mut depth) = (text.strip_prefix('{')?, 0);
    for (at, letter) in inner.char_indices() {
        match letter {
            '{' if depth == NESTING_MAX => break,
            '{' => depth += 1,
            '}' if depth == 0 => return Some((&inner[..at], &inner[at + 1..])),
            '}' => depth -= 1,
            _ => {}
        }
    }
    None
}

/// The assignments of a `.env` file. They may refer to earlier ones, and to `outer`.
pub fn parse_env_file(text: &str, outer: &Variables) -> Result<Variables, SyntaxError> {
    let loader = EnvLoader::with_reader(text.as_bytes()).sequence(EnvSequence::InputOnly);
    match loader.substitution(true).substitutions(outer).load() {
        Ok(assignments) => Ok(assignments.into_iter().collect()),
        // The library's own message quotes the line, which may hold a secret.
        Err(dotenv::Error::Parse(error, _)) => {
            Err(SyntaxError { line: error.line(), message: error.kind().to_string() })
        }
        Err(error) => unreachable!("a text in memory has only errors of syntax: {error}"),
    }
}

/// Why a `.env` file cannot be read.
#[derive(Debug)]
pub struct SyntaxError {
    /// It is counted from 1.
    pub line: usize,
    message: String,
}

impl SyntaxError {
    pub fn in_file(&self, path: &Path) -> String {
        format!("{}: line {}: {}", path.display(), self.line, self.message)
    }
}
