//! What servers say of themselves: their commands, their settings, and the format of their snapshots.

use std::collections::BTreeMap;

use squall_resp::Value;
use squall_runner::nodes::contents::{elements, field};
use squall_runner::run::interview::interview;
use squall_scenario_format::programs::OWN_SERVER;

use crate::generate::faults::steps::words;

/// The servers of `--server`, with the commands and settings that all of them have.
#[derive(Debug)]
pub struct Servers {
    pub(super) binaries: Vec<String>,
    /// The version of each binary's snapshots.
    pub(super) formats: Vec<u16>,
    /// By their names in small letters, such as `get` or `cluster|meet`.
    pub(super) commands: BTreeMap<String, Command>,
    pub(super) settings: BTreeMap<String, Parameter>,
}

#[derive(Debug)]
pub(super) struct Command {
    pub(super) name: String,
    /// Such as `stream` or `cluster`.
    pub(super) group: String,
    flags: Vec<String>,
    pub(super) arguments: Vec<Argument>,
}

/// A node in the grammar of a command.
#[derive(Debug)]
pub(super) struct Argument {
    /// In small letters, with hyphens.
    pub(super) name: String,
    /// The type that COMMAND DOCS gives, such as `key`, `integer`, `oneof` or `block`.
    pub(super) kind: String,
    pub(super) token: Option<String>,
    flags: Vec<String>,
    pub(super) parts: Vec<Argument>,
}

#[derive(Debug)]
pub(super) struct Parameter {
    pub(super) default: String,
    /// The values of a boolean or an enumeration that CONFIG SET can change. Empty for any other setting.
    pub(super) choices: Vec<String>,
}

impl Servers {
    /// Starts each binary in the simulator, and asks it.
    pub(crate) fn ask(binaries: &[String]) -> Result<Servers, String> {
        let mut each =
            binaries.iter().map(|binary| Servers::ask_one(binary)).collect::<Result<Vec<_>, _>>()?;
        let formats = each.iter().map(|server| server.formats[0]).collect();
        // The oldest server has the fewest options of each command.
        each.sort_by_key(|server| (server.formats[0], server.commands.len()));
        let mut common = each.remove(0);
        for other in each {
            common.commands.retain(|name, _| other.commands.contains_key(name));
            common.settings.retain(|name, parameter| {
                let Some(theirs) = other.settings.get(name) else { return false };
                parameter.choices.retain(|choice| theirs.choices.contains(choice));
                true
            });
        }
        Ok(Servers { binaries: binaries.to_vec(), formats, ..common })
    }

    fn ask_one(binary: &str) -> Result<Servers, String> {
        let questions = ["COMMAND", "COMMAND DOCS", "CONFIG GET *", "SET key value", "DUMP key"];
        let questions = questions.map(|line| words(&Vec::from_iter(line.split(' '))));
        let replies = interview(binary, questions.to_vec())?;
        let [table, docs, settings, _, Value::Bulk(dump)] = &replies[..] else {
            return Err(format!("{binary} answers SET and DUMP with {:?}", &replies[3..]));
        };
        // Before 7.0, Redis only lists its commands. Squall's documentation then describes those that it knows.
        let docs = match docs {
            Value::Error(_) => &interview(OWN_SERVER, vec![questions[1].clone()])?.remove(0),
            docs => docs,
        };
        let mut commands = BTreeMap::new();
        read_commands(docs, &flags_by_command(table), &mut commands);
        if commands.is_empty() {
            return Err(format!("{binary} lists no commands"));
        }
        // A serialised value ends with the version of its format, and eight bytes of a checksum.
        let version = dump.last_chunk::<10>().map_or(0, |end| u16::from_le_bytes([end[0], end[1]]));
        let settings = read_settings(binary, settings)?;
        Ok(Servers { binaries: vec![binary.to_owned()], formats: vec![version], commands, settings })
    }

    /// Whether each server can load the snapshots of all others.
    pub(super) fn share_format(&self) -> bool {
        self.formats.iter().all(|format| *format == self.formats[0])
    }

    pub(super) fn has_command(&self, name: &str) -> bool {
        self.commands.contains_key(name)
    }
}

impl Command {
    pub(super) fn has_flag(&self, flag: &str) -> bool {
        self.flags.iter().any(|other| other == flag)
    }

    pub(super) fn has_keys(&self) -> bool {
        self.arguments.iter().any(Argument::has_keys)
    }

    /// Whether it is one of these commands, or a subcommand of one.
    pub(super) fn is_among(&self, names: &[&str]) -> bool {
        names.contains(&self.name.as_str())
            || self.name.split_once('|').is_some_and(|(whole, _)| names.contains(&whole))
    }
}

impl Argument {
    fn read(docs: &Value) -> Argument {
        let name = field(docs, "display_text").or(field(docs, "name")).map(text).unwrap_or_default();
        Argument {
            name: name.to_lowercase().replace('_', "-"),
            kind: field(docs, "type").map(text).unwrap_or_default(),
            token: field(docs, "token").map(text),
            flags: field(docs, "flags").map(texts).unwrap_or_default(),
            parts: arguments_of(docs),
        }
    }

    pub(super) fn has_flag(&self, flag: &str) -> bool {
        self.flags.iter().any(|other| other == flag)
    }

    fn has_keys(&self) -> bool {
        self.kind == "key" || self.parts.iter().any(Argument::has_keys)
    }
}

/// Reads the reply to COMMAND, with the subcommands in the tenth field of each row.
fn flags_by_command(table: &Value) -> BTreeMap<String, Vec<String>> {
    let mut flags = BTreeMap::new();
    for row in elements(table).iter().map(elements) {
        let [name, _, own, ..] = row else { continue };
        flags.insert(text(name).to_lowercase(), texts(own));
        flags.extend(row.get(9).map(flags_by_command).unwrap_or_default());
    }
    flags
}

fn read_commands(
    docs: &Value,
    flags: &BTreeMap<String, Vec<String>>,
    commands: &mut BTreeMap<String, Command>,
) {
    for (name, docs) in pairs(docs) {
        if let Some(subcommands) = field(docs, "subcommands") {
            read_commands(subcommands, flags, commands);
            continue;
        }
        let name = name.to_lowercase();
        // Before 7.0, a subcommand has no row of its own.
        let Some(flags) = flags.get(&name).or_else(|| flags.get(name.split_once('|')?.0)) else { continue };
        let group = field(docs, "group").map(text).unwrap_or_default();
        commands.insert(
            name.clone(),
            Command { name, group, flags: flags.clone(), arguments: arguments_of(docs) },
        );
    }
}

fn arguments_of(docs: &Value) -> Vec<Argument> {
    field(docs, "arguments").map(elements).unwrap_or_default().iter().map(Argument::read).collect()
}

/// No command lists the values of a setting, but the error for a wrong one does.
fn read_settings(binary: &str, reply: &Value) -> Result<BTreeMap<String, Parameter>, String> {
    let read = |(name, value)| (name, Parameter { default: text(value), choices: Vec::new() });
    let mut settings: BTreeMap<String, Parameter> = pairs(reply).map(read).collect();
    let is_word = |value: &str| {
        value.starts_with(char::is_alphabetic)
            && value.chars().all(|letter| letter.is_alphabetic() || letter == '-')
    };
    let asked = Vec::from_iter(settings.iter_mut().filter(|(_, parameter)| is_word(&parameter.default)));
    let questions = asked.iter().map(|(name, _)| words(&["CONFIG", "SET", name, "?"]));
    let replies = interview(binary, questions.collect())?;
    for ((_, parameter), reply) in asked.into_iter().zip(replies) {
        let Value::Error(error) = reply else { continue };
        if error.contains("'yes' or 'no'") {
            parameter.choices = words(&["no", "yes"]);
        } else if let Some((_, list)) = error.split_once("one of the following: ") {
            parameter.choices = list.split(',').map(|choice| choice.trim().to_owned()).collect();
        }
    }
    Ok(settings)
}

/// The entries of a reply that alternates between names and values.
fn pairs(value: &Value) -> impl Iterator<Item = (String, &Value)> {
    elements(value).as_chunks::<2>().0.iter().map(|[name, value]| (text(name), value))
}

fn text(value: &Value) -> String {
    match value {
        Value::Simple(text) => text.clone(),
        Value::Bulk(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        _ => String::new(),
    }
}

fn texts(value: &Value) -> Vec<String> {
    elements(value).iter().map(text).collect()
}
