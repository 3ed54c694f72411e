//! `[variant.NAME]`: changes to a scenario file, each of which makes a scenario of its own.

use toml::{Table, Value};

use crate::file::Scenario;
use crate::rules::Rules;
use crate::scenario_error::{ScenarioError, closest_name, line_number};

/// The name of the file without any change, unless an empty variant gives it one.
const BASE: &str = "base";
/// An entry of each section has this name if the file gives none.
const DEFAULT_NAMES: [(&str, &str); 3] = [("program", "program"), ("sentinel", "s"), ("clients", "c")];
/// A variant replaces these values whole, because they have several forms whose fields do not mix.
const REPLACED_WHOLE: &[&str] = &["latency"];

impl Scenario {
    /// Returns the variants in the order of the file, after the unchanged scenario; empty if the file has none.
    pub fn variant_names(&self) -> Vec<&str> {
        let mut names: Vec<_> = self.variants.keys().collect();
        names.sort_by_key(|name| name.span().start);
        // A file that lists the unchanged scenario itself must not get it a second time.
        let has_base =
            self.variants.iter().any(|(name, changes)| name.get_ref() == BASE || changes.is_empty());
        let base = (!names.is_empty() && !has_base).then_some(BASE);
        base.into_iter().chain(names.into_iter().map(|name| name.get_ref().as_str())).collect()
    }

    /// Returns what a variant changes, a line for each value.
    pub fn variant_changes(&self, name: &str) -> Vec<String> {
        self.variants.get(name).map(assignments).unwrap_or_default()
    }

    /// Returns the text and the scenario of one variant. This scenario was read from `text`.
    pub fn variant(
        &self,
        file: &str,
        text: &str,
        name: &str,
        rules: &dyn Rules,
    ) -> Result<(String, Scenario), ScenarioError> {
        let found = self.variants.get_key_value(name);
        let refuse = |message: String, suggestion| ScenarioError {
            file: file.to_owned(),
            line: found.map_or(0, |(name, _)| line_number(text, name.span().start)),
            message: format!("variant `{name}`: {message}"),
            suggestion,
        };
        // The unchanged scenario needs no table in the file.
        if found.is_none() && name != BASE {
            let known = self.variant_names().into_iter();
            return Err(refuse("the file has no such variant".to_owned(), closest_name(name, known)));
        }
        if name.is_empty() || !name.chars().all(|letter| letter.is_alphanumeric() || "-_+".contains(letter)) {
            return Err(refuse("a name consists of letters, digits, `-`, `_` and `+`".to_owned(), None));
        }
        let mut table: Table = toml::from_str(text).map_err(|error| refuse(error.to_string(), None))?;
        table.remove("variant");
        if let Some((_, changes)) = found {
            if let Some(field) = ["variant", "seed"].into_iter().find(|field| changes.contains_key(*field)) {
                return Err(refuse(format!("`{field}` belongs to the whole file"), None));
            }
            merge(&mut table, changes).map_err(|message| refuse(message, None))?;
        }
        let text = table.to_string();
        let scenario =
            Scenario::read(file, &text, rules).map_err(|error| refuse(error.message, error.suggestion))?;
        Ok((text, scenario))
    }
}

fn assignments(changes: &Table) -> Vec<String> {
    let lines = changes.iter().flat_map(|(field, value)| match value {
        Value::Table(inner) => assignments(inner).iter().map(|line| format!("{field}.{line}")).collect(),
        value => vec![format!("{field} = {value}")],
    });
    lines.collect()
}

fn merge(table: &mut Table, changes: &Table) -> Result<(), String> {
    changes.iter().try_for_each(|(field, change)| merge_field(table, field, change))
}

fn merge_field(table: &mut Table, field: &str, change: &Value) -> Result<(), String> {
    match (table.get_mut(field), change) {
        // A change that names only existing fields keeps the value's form, so it can always be merged.
        (Some(Value::Table(inner)), Value::Table(changes))
            if !REPLACED_WHOLE.contains(&field) || changes.keys().all(|key| inner.contains_key(key)) =>
        {
            merge(inner, changes)
        }
        (Some(Value::Array(entries)), Value::Table(changes)) if entries.iter().all(Value::is_table) => {
            merge_entries(entries, field, changes)
        }
        _ => {
            table.insert(field.to_owned(), change.clone());
            Ok(())
        }
    }
}

/// Changes for all entries come first, so that those for one entry override them.
fn merge_entries(entries: &mut [Value], list: &str, changes: &Table) -> Result<(), String> {
    let mut for_one = Vec::new();
    for (step, change) in changes {
        match (chosen_entry(entries, list, step)?, change) {
            (Some(position), Value::Table(changes)) => for_one.push((position, changes)),
            _ => entries
                .iter_mut()
                .filter_map(Value::as_table_mut)
                .try_for_each(|entry| merge_field(entry, step, change))?,
        }
    }
    for_one.into_iter().try_for_each(|(position, changes)| {
        merge(entries[position].as_table_mut().expect("all entries are tables"), changes)
    })
}

/// Returns the position of the entry that `step` names by its number or its name, if it names one.
pub fn chosen_entry(entries: &[Value], list: &str, step: &str) -> Result<Option<usize>, String> {
    match step.parse::<usize>() {
        Ok(number) if (1..=entries.len()).contains(&number) => Ok(Some(number - 1)),
        Ok(number) => Err(format!("there is no {list} {number}; the file has {}", entries.len())),
        Err(_) => {
            let default = DEFAULT_NAMES.iter().find(|(section, _)| *section == list).map(|(_, name)| *name);
            let named =
                |name| entries.iter().position(|entry| entry.get("name").and_then(Value::as_str) == name);
            Ok(named(Some(step)).or_else(|| named(None).filter(|_| default == Some(step))))
        }
    }
}
