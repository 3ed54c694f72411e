//! What the summary of a hunt has to know about its scenario. Shards keep this, so that a merge needs no scenario file.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use squall_scenario_format::programs::shell_word;

use crate::catalog::Source;
use crate::generate::own_setup::has_replica;
use crate::report::differences::imitation;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct HuntSubject {
    pub name: String,
    /// The scenario and its options, as the commands `run` and `hunt` take them.
    arguments: String,
    /// Whether the probes of clusters can be reached.
    pub is_clustered: bool,
    /// The share of the cases, and of the seeds, that has to be judged. It is in percent.
    pub(super) min_judged: u8,
    /// Why the hunt has tested no failover if no seed has one; `None` for a set-up without nodes.
    pub(super) lack_of_failover: Option<String>,
    /// With `compatible`: whose behaviour the servers had.
    pub imitation: Option<String>,
    /// The probes are about Squall's own server, which only the swarms set out to cover.
    pub seeks_probes: bool,
    /// The measures that the file's `[[expect]]` bounds; `None` for a swarm, which has no file to add one to.
    bounded: Option<BTreeSet<String>>,
}

impl HuntSubject {
    pub fn of(source: &Source) -> HuntSubject {
        let scenario = source.file().map(|found| &found.scenario);
        let lack_of_failover = match scenario {
            Some(scenario) if !has_replica(scenario) => {
                (!scenario.nodes.is_empty()).then_some("the set-up has no replica")
            }
            _ => Some("no replica was promoted in any seed"),
        };
        let replay = source.replay_command(1);
        HuntSubject {
            name: source.name().to_owned(),
            arguments: replay.trim_start_matches("squall run ").trim_end_matches(" --seed 1").to_owned(),
            is_clustered: source.is_clustered(),
            min_judged: source.min_judged_percent(),
            lack_of_failover: lack_of_failover.map(str::to_owned),
            imitation: scenario.and_then(imitation).map(str::to_owned),
            seeks_probes: scenario.is_none()
                && !source.is_portable()
                && !source.scenario_for(1).scenario.has_guests(),
            bounded: scenario
                .map(|it| it.expectations.iter().map(|bound| bound.get_ref().measure.clone()).collect()),
        }
    }

    /// The command that runs a seed.
    pub fn replay_command(&self, seed: u64) -> String {
        format!("squall run {} --seed {seed}", self.arguments)
    }

    /// The command that shrinks a seed to what one of its signatures needs.
    pub fn shrink_command(&self, seed: u64, signature: &str) -> String {
        format!("squall shrink {} --seed {seed} --signature {}", self.arguments, shell_word(signature))
    }

    /// The command of the hunt, without its seeds and its time.
    pub fn command(&self) -> String {
        format!("squall hunt {}", self.arguments)
    }

    /// Whether the user could add an `[[expect]]` for this measure, and has not.
    pub fn could_bound(&self, measure: &str) -> bool {
        self.bounded.as_ref().is_some_and(|bounded| !bounded.contains(measure))
    }
}
