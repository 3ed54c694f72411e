//! How the entries of `[[aim]]` fit into the rest of a scenario.

use squall_sim::Fault;
use toml::Spanned;

use crate::aims::{Aim, Party};
use crate::file::Scenario;

impl Aim {
    /// Returns the mistake in it, apart from unknown names.
    pub(crate) fn mistake(&self, scenario: &Scenario) -> Option<String> {
        let is_primary = |name: &str| matches!(Party::parse(name), Some(Party::Home | Party::Participant));
        if scenario.cluster.is_none() || scenario.has_shards() || !scenario.real_servers().is_empty() {
            Some("[[aim]] needs a [cluster] of simulated nodes without `shards`".to_owned())
        } else if self.faults.is_empty() && self.moves.is_empty() && self.backup.is_none() {
            Some("an aim needs `faults`, `moves` or `backup`".to_owned())
        } else if self.at > scenario.fault_phase.duration {
            Some(format!("an aim at {} is after the end of [faults]", self.at))
        } else if let Some(party) = self.parties().find(|party| !self.after.can_know(*party)) {
            Some(format!("`{}` is not known yet after `{}`", party.name(), self.after.name()))
        } else if self.moves.iter().any(|it| !is_primary(&it.from)) {
            Some("slots move from `home of the request` or from `participant of the request`".to_owned())
        } else {
            self.faults.iter().find_map(|step| step.fault.check_fields().err())
        }
    }
}

impl Scenario {
    /// Returns the faults of `[[fault]]` and those of the aims.
    pub fn all_faults(&self) -> impl Iterator<Item = &Fault> {
        let aimed = self.aims.iter().flat_map(|aim| &aim.get_ref().faults);
        self.faults.iter().map(Spanned::get_ref).chain(aimed).map(|step| &step.fault)
    }

    /// Tells whether a job of `[[backup]]` or an aim makes a backup.
    pub fn has_backups(&self) -> bool {
        !self.backups.is_empty() || self.aims.iter().any(|aim| aim.get_ref().backup.is_some())
    }
}
