//! `[variables]`: values that stay in the user's `.env` or shell, because scenarios and pages are made to be shared.
//!
//! A scenario keeps a **reference** such as `{{TOKEN}}` wherever it is stored or shown. The value is filled in only where
//! a program or a server gets it. [`secrets`] finds such values again in what those print and send.

pub mod env_file;
pub mod secrets;

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use serde::{Deserialize, Serialize};

use self::env_file::{DOT_ENV, Variables, read_env_file, shell_variables};
use self::secrets::{passwords_in, url_encoded};
use crate::config_line::{config_word, config_words};

/// The source of a variable that is in no file.
pub const SHELL: &str = "shell";

/// The variables of a scenario. Reading the table also reads their values, and writing it leaves them out.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(from = "BTreeMap<String, String>", into = "BTreeMap<String, String>")]
pub struct VariableTable {
    /// A file or [`SHELL`] for each name. If the variable has another name there, that follows after a `#`.
    sources: BTreeMap<String, String>,
    /// What each reference stands for, by the text between its braces.
    values: Variables,
    /// The other assignments of the files. A program may read them by itself.
    unlisted: Vec<(String, String)>,
    lack: Option<String>,
}

/// Returns the reference to a variable.
pub fn reference(name: &str) -> String {
    ["{{", name, "}}"].concat()
}

impl From<BTreeMap<String, String>> for VariableTable {
    fn from(sources: BTreeMap<String, String>) -> VariableTable {
        let mut table = VariableTable { sources, ..VariableTable::default() };
        table.lack = table.read_values().err();
        table
    }
}

impl From<VariableTable> for BTreeMap<String, String> {
    fn from(table: VariableTable) -> BTreeMap<String, String> {
        table.sources
    }
}

impl fmt::Debug for VariableTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.sources.fmt(f)
    }
}

impl VariableTable {
    pub fn is_empty(&self) -> bool {
        self.sources.is_empty()
    }

    /// Tells why some value is missing. Such a scenario can be shown, but cannot run.
    pub fn lack(&self) -> Option<String> {
        self.lack.clone()
    }

    /// Returns the name and the value of each variable that has one.
    pub fn values(&self) -> impl Iterator<Item = (&str, &str)> {
        self.sources.keys().filter_map(|name| Some((name.as_str(), self.values.get(name)?.as_str())))
    }

    /// Returns the files that the table names, and [`SHELL`] if it names that.
    pub fn places(&self) -> Vec<&str> {
        let mut places: Vec<&str> = self.sources.iter().map(|(name, source)| split(name, source).0).collect();
        places.sort_unstable();
        places.dedup();
        places
    }

    /// Lists the variable `name` of a file or of the shell, and returns the reference to it. It gets a number if another
    /// place has a variable of that name.
    pub fn add(&mut self, place: &str, name: &str, value: &str) -> String {
        let numbered = (2..).map(|number| (format!("{name}_{number}"), format!("{place}#{name}")));
        let (listed, source) = std::iter::once((name.to_owned(), place.to_owned()))
            .chain(numbered)
            .find(|(listed, source)| self.sources.get(listed).is_none_or(|known| known == source))
            .expect("some number is free");
        self.set(&listed, value);
        self.sources.insert(listed.clone(), source);
        reference(&listed)
    }

    /// Returns the table of only those variables to which the text refers.
    pub fn used_in(&self, text: &str) -> VariableTable {
        let is_used = |name: &str| ["}}", ":"].iter().any(|end| text.contains(&["{{", name, end].concat()));
        let mut table = VariableTable::default();
        for (name, value) in self.values().filter(|(name, _)| is_used(name)) {
            table.sources.insert(name.to_owned(), self.sources[name].clone());
            table.set(name, value);
        }
        table
    }

    /// Replaces the references in a text. Other words in double braces stay, as they may belong to a template.
    pub fn fill(&self, text: &str) -> String {
        self.fill_with(text, |_, value| value.to_owned())
    }

    /// Replaces the references in a command for the shell. Within quotes, a value stays one word whatever it contains.
    pub fn fill_command(&self, command: &str) -> String {
        self.fill_with(command, |before, value| {
            let is_complete_with = |quote: &str| shlex::split(&[before, quote].concat()).is_some();
            if is_complete_with("") {
                value.to_owned()
            } else if is_complete_with("'") {
                value.replace('\'', r"'\''")
            } else {
                ["\\", "\"", "$", "`"]
                    .iter()
                    .fold(value.to_owned(), |text, it| text.replace(it, &format!("\\{it}")))
            }
        })
    }

    /// Replaces the references in lines of redis.conf or sentinel.conf. A value stays within its word.
    pub fn fill_config(&self, text: &str) -> String {
        let fill_line = |line: &str| {
            let words = Some(line).filter(|line| line.contains("{{")).and_then(config_words)?;
            Some(words.iter().map(|word| config_word(&self.fill(word))).collect::<Vec<_>>().join(" "))
        };
        let lines = text.split('\n').map(|line| fill_line(line).unwrap_or_else(|| line.to_owned()));
        lines.collect::<Vec<_>>().join("\n")
    }

    /// `escape` gets the text before a reference and the value, and returns what to write.
    fn fill_with(&self, text: &str, escape: impl Fn(&str, &str) -> String) -> String {
        let mut done = String::new();
        let mut rest = text;
        while let Some(at) = rest.find("{{") {
            done.push_str(&rest[..at]);
            let inside = rest[at + 2..].split_once("}}");
            if let Some((value, after)) =
                inside.and_then(|(name, after)| Some((self.values.get(name)?, after)))
            {
                done += &escape(&done, value);
                rest = after;
            } else {
                // The reference may begin at the next brace, as in the hash tag `{{{TENANT}}}`.
                done.push('{');
                rest = &rest[at + 1..];
            }
        }
        done + rest
    }

    fn set(&mut self, name: &str, value: &str) {
        for (name, text) in passwords_in(name, value).into_iter().chain([(name.to_owned(), value.to_owned())])
        {
            self.values.insert(format!("{name}:url"), url_encoded(&text));
            self.values.insert(name, text);
        }
    }

    fn read_values(&mut self) -> Result<(), String> {
        let shell = shell_variables();
        // As in Compose, other files may refer to the variables of `.env`, and the shell overrides those.
        let mut files: Vec<&str> = self.places().into_iter().filter(|place| *place != SHELL).collect();
        files.sort_by_key(|file| !Path::new(file).ends_with(DOT_ENV));
        let mut outer = shell.clone();
        let mut assignments = BTreeMap::new();
        for file in files {
            let assigned = read_env_file(Path::new(file), &outer)?;
            if Path::new(file).ends_with(DOT_ENV) {
                outer = assigned.clone().into_iter().chain(outer).collect();
            }
            assignments.insert(file.to_owned(), assigned);
        }
        let mut missing = Vec::new();
        for (name, source) in self.sources.clone() {
            let (place, name_there) = split(&name, &source);
            // A job of CI has no `.env`, and gets its secrets from the shell.
            let in_file = assignments.get(place).and_then(|assigned| assigned.get(name_there));
            match in_file.or(shell.get(&name)).or(shell.get(name_there)) {
                Some(value) => self.set(&name, value),
                None => missing.push(format!("{name_there} ({place})")),
            }
        }
        self.unlisted = assignments.into_values().flatten().collect();
        if missing.is_empty() {
            return Ok(());
        }
        Err(format!(
            "these of [variables] have no value: {}. Set each in its file, whose path starts at the current folder, or in the shell",
            missing.join(", ")
        ))
    }
}

/// Returns the place of a variable, and its name there.
fn split<'a>(name: &'a str, source: &'a str) -> (&'a str, &'a str) {
    source.rsplit_once('#').unwrap_or((source, name))
}
