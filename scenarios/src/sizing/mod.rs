//! `squall size`: four answers about the replication of a `[system]`. Every figure comes from simulated runs, and
//! arithmetic only chooses where a search begins and ends.

mod answers;
mod experiments;
mod page;

use std::cell::Cell;

use serde_json::{Map, Value, json};
use squall_scenario_format::file::Scenario;
use squall_scenario_format::system::{Release, SystemSpec};
use squall_sim::Span;
use toml::Table;

use crate::catalog::LoadedScenario;
use crate::study::own_file::set;
use crate::study::search::{SearchResult, Trials};
use answers::Inquiry;
use experiments::Experiments;

/// The answers for one scenario.
pub struct Sizing {
    title: String,
    /// The load in a sentence, and how it was scaled.
    load: String,
    pub answers: Vec<Answer>,
}

/// The answer to one question.
#[derive(Default)]
pub struct Answer {
    question: &'static str,
    /// The answer in a few words.
    headline: String,
    /// Sentences that explain it.
    details: Vec<String>,
    /// The lines of redis.conf to change.
    settings: Vec<String>,
    /// Why the runs give no answer. Then there is no figure and no setting.
    pub doubt: Option<String>,
    /// For programs: bytes, seconds, counts and factors.
    figures: Map<String, Value>,
    searches: Vec<SearchResult>,
}

/// Plays the experiments. The backlog is sized for an `interruption` of this length. `tell` gets the text for people piece by
/// piece, as the answers are found.
pub fn size(
    found: &LoadedScenario,
    interruption: Span,
    trials: &Trials<'_>,
    tell: &dyn Fn(&str),
) -> Result<Sizing, String> {
    let scenario = &found.scenario;
    let Some(system) = &scenario.system else {
        return Err(format!(
            "{} has no [system]; `squall new --from redis://HOST` writes such a file",
            found.name
        ));
    };
    let primary = &scenario.first_primary().name;
    let mut names = scenario.nodes.iter().map(|node| &node.get_ref().name);
    let replica = names.find(|name| *name != primary).ok_or(format!("{} has no replica", found.name))?;
    let file = toml::from_str(&found.text).map_err(|error| error.to_string())?;
    let experiments = Experiments { scenario, system, file, primary, replica };
    let inquiry =
        Inquiry { name: &found.name, experiments, interruption, trials, missed_bytes: Cell::new(0.0) };
    let load = describe(scenario, system);
    tell(&format!("{load}\n"));
    let answers = inquiry.answers(tell)?;
    let title = if scenario.title.is_empty() { &found.name } else { &scenario.title };
    Ok(Sizing { title: title.clone(), load, answers })
}

fn describe(scenario: &Scenario, system: &SystemSpec) -> String {
    let caveat = scenario.measured_release().and_then(Release::caveat);
    format!(
        "The primary takes {} writes a second, which add {} a second to the replication stream. Its snapshot has {}. \
         The simulated servers are {}.{}",
        answers::rate(system.write_rate()),
        answers::bytes(system.stream_rate()),
        answers::bytes(system.snapshot.0 as f64),
        scenario.compatible.unwrap_or_default().description(),
        caveat.map_or_else(String::new, |caveat| format!(" {caveat}.")),
    )
}

/// Sets a value in a table that the file has been read with.
fn change(file: &mut Table, place: &str, value: &str) {
    remove_overrides(file, place);
    set(file, place, value).expect("the place is in no list");
}

/// If `place` is a setting of `[server]`, removes each node's own value of it, which would hide that of an experiment.
fn remove_overrides(file: &mut Table, place: &str) {
    let Some(setting) = place.strip_prefix("server.") else { return };
    let nodes = file.get_mut("node").and_then(toml::Value::as_array_mut).into_iter().flatten();
    for config in nodes.filter_map(|node| node.get_mut("config")?.as_table_mut()) {
        config.remove(setting);
    }
}

impl Sizing {
    pub fn to_json(&self) -> Value {
        let answer = |answer: &Answer| {
            json!({
                "question": answer.question, "answer": answer.headline, "details": answer.details,
                "settings": answer.settings, "figures": answer.figures, "inconclusive": answer.doubt,
            })
        };
        let answers = Vec::from_iter(self.answers.iter().map(answer));
        json!({ "title": self.title, "system": self.load, "answers": answers })
    }
}
