//! The identity of a failure. Hunts group their findings by it, a file of known findings names it, and shrinking keeps it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use squall_runner::nodes::contents::ReplicaDifference;
use squall_runner::nodes::exits::last_line_in;
use squall_runner::run::run_record::RunRecord;
use squall_scenario_format::file::{Order, Scenario};
use squall_sim::OpId;

/// The rest of a longer text is mostly a quotation, which differs from seed to seed.
const LETTERS_MAX: usize = 160;

/// What stays the same when one fault of a server shows in another seed, or on another machine.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Signature {
    pub text: String,
    /// Whether it names the fault itself, as a failed assertion does. Any other only names a symptom, which many faults
    /// may have, and which may follow from an earlier failure of the run.
    pub is_exact: bool,
    /// For a key that differs: the commands of the scenario's orders that have named the key, in capitals.
    pub commands: BTreeSet<String>,
}

impl Signature {
    /// The signature of a symptom: its text, with a star in place of numbers and of the names of machines.
    pub fn of_text(text: &str) -> Signature {
        // Why a server has ended says more than what the others miss without it.
        let ending = last_line_in(text).map(|line| format!("the server ends with: {line}"));
        let text = ending.as_deref().unwrap_or(text);
        let varies = |word: &str| {
            word.contains(|letter: char| letter.is_ascii_digit())
                || word.trim_matches(|letter: char| !letter.is_alphanumeric()).chars().count() == 1
        };
        let mut words =
            Vec::from_iter(text.split_whitespace().map(|word| if varies(word) { "*" } else { word }));
        words.dedup_by(|one, other| *one == "*" && *other == "*");
        let text = words.join(" ").chars().take(LETTERS_MAX).collect();
        Signature { text, is_exact: false, commands: BTreeSet::new() }
    }

    pub(super) fn exact(text: String) -> Signature {
        Signature { text, is_exact: true, commands: BTreeSet::new() }
    }

    /// A signature for each way in which a replica differs.
    pub(super) fn of_difference(scenario: &Scenario, difference: &ReplicaDifference) -> Vec<Signature> {
        let signatures = difference.keys.iter().map(|key| Signature {
            commands: commands_naming(scenario, &key.name),
            ..Signature::exact(key.kind.clone())
        });
        BTreeSet::from_iter(signatures).into_iter().collect()
    }

    /// A signature for each group of clients that has lost writes, since each may rely on another promise of the server.
    pub(super) fn of_lost_writes(scenario: &Scenario, record: &RunRecord, lost: &[OpId]) -> Vec<Signature> {
        let losers = BTreeSet::from_iter(lost.iter().filter_map(|id| Some(&record.operation(*id)?.client)));
        let groups = scenario.clients.iter().map(toml::Spanned::get_ref);
        let groups = groups.filter(|group| group.machine_names().any(|name| losers.contains(&name)));
        let texts = groups.map(|group| format!("lost-writes of the clients `{}`", group.name));
        texts.map(|text| Signature { is_exact: false, ..Signature::exact(text) }).collect()
    }
}

fn commands_naming(scenario: &Scenario, key: &str) -> BTreeSet<String> {
    let commands = scenario.operator.iter().flat_map(|step| match &step.get_ref().order {
        Order::Send { words, .. } | Order::SendOnce { words, .. } => std::slice::from_ref(words),
        Order::Transaction { commands, .. } | Order::Pipeline { commands, .. } => &commands[..],
        _ => &[],
    });
    let naming = commands.filter(|words| words.iter().any(|word| word == key));
    naming
        .flat_map(|words| [words.first(), first_argument_of_script(words)])
        .flatten()
        .map(|name| name.to_uppercase())
        .collect()
}

/// A script may execute the command that it gets as its arguments.
fn first_argument_of_script(words: &[String]) -> Option<&String> {
    let [name, _, key_count, rest @ ..] = words else { return None };
    rest.get(key_count.parse::<usize>().ok()?).filter(|_| name.eq_ignore_ascii_case("eval"))
}
