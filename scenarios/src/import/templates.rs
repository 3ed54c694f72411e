//! Keeps the values of `.env` files and of the shell out of the scenario. The import needs them to understand the stack, so
//! it works with the values, and turns a text back into its **template** just before that goes into the scenario.

use squall_scenario_format::variables::env_file::Variables;
use squall_scenario_format::variables::{SHELL, VariableTable, reference};

use super::Stack;

/// The texts of a service as its files have them, with references such as `{{TOKEN}}` in place of variables.
#[derive(Clone, Default)]
pub(super) struct Templates {
    /// By the name of the service's variable.
    pub(super) env: Variables,
    /// The words of its entry point, its command and its health check.
    pub(super) words: Vec<String>,
}

/// Returns what the scenario has in place of a text that came from one of these templates. If the import has changed
/// the value of a variable or taken a part of it, only the secrets in the text can become references.
pub(super) fn written<'a>(
    variables: &VariableTable,
    text: &str,
    templates: impl IntoIterator<Item = &'a String>,
) -> String {
    let templates: Vec<String> = templates.into_iter().cloned().collect();
    let used = variables.used_in(&templates.concat());
    let references = used.values().map(|(name, _)| reference(name));
    let exact = templates.into_iter().chain(references).find(|template| used.fill(template) == text);
    exact.unwrap_or_else(|| used.with_references(text))
}

impl Stack {
    /// Lists the assignments of a file, and returns the reference to each.
    pub(super) fn refer_to_file(&mut self, file: &str, assignments: &Variables) -> Variables {
        assignments
            .iter()
            .map(|(name, value)| (name.clone(), self.variables.add(file, name, value)))
            .collect()
    }

    /// Gives the scenario the variables to which it refers, and those that their files need.
    pub(super) fn list_variables(&mut self, scenario_text: &str) {
        let table = self.variables.used_in(&[scenario_text, &self.needed_by_files].concat());
        for place in table.places() {
            let subject = if place == SHELL { "the shell" } else { place };
            self.note(
                subject,
                "each run reads the values of [variables] from there; pages hide the secret ones",
            );
        }
        self.scenario.variables = table;
    }
}
