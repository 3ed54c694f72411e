//! The limits of `[system]`, and what a file that has it cannot have besides.

use squall_sim::Size;

use crate::file::Scenario;
use crate::system::SYNC_SECONDS_MAX;

/// No server executes more commands in a second.
const RATE_MAX: f64 = 1e9;
const WRITE_BYTES_MAX: u64 = 1 << 30;
const LOAD_FACTOR_MAX: f64 = 10_000.0;
/// The settings that would act on the model's small snapshot, each with the field that describes the real one.
const REPLACED_SETTINGS: [(&str, &str); 3] =
    [("rdbcompression", "snapshot"), ("rdb-key-save-delay", "save_time"), ("key-load-delay", "load_time")];

impl Scenario {
    /// Returns what is wrong with `[system]`, or with the rest of a file that has it.
    pub(crate) fn system_fault(&self) -> Option<String> {
        let system = self.system.as_ref()?;
        let mut commands = system.writes.iter().chain(&system.reads);
        if let Some((name, command)) = commands.find(|(_, command)| !(0.0..=RATE_MAX).contains(&command.rate))
        {
            return Some(format!(
                "the rate of `{name}` is {}; it lies between 0 and a billion",
                command.rate
            ));
        }
        if !(system.load > 0.0 && system.load <= LOAD_FACTOR_MAX) {
            return Some(format!(
                "load is {}; it is a factor above 0 and up to {LOAD_FACTOR_MAX}",
                system.load
            ));
        }
        if !(1..=WRITE_BYTES_MAX).contains(&system.bytes_per_write.0) {
            return Some(format!("bytes_per_write lies between 1 and {}", Size(WRITE_BYTES_MAX)));
        }
        if system.sync_seconds() > SYNC_SECONDS_MAX {
            let seconds = system.sync_seconds();
            return Some(format!("a full sync would take {seconds:.0} s; the model allows an hour"));
        }
        let has_primary = self.nodes.iter().any(|node| node.get_ref().replica_of.is_none());
        if self.cluster.is_some() || !self.sites.is_empty() || !has_primary {
            return Some("[system] describes one primary with its replicas, so it needs [[node]]".to_owned());
        }
        let is_set =
            |name: &str| self.nodes.iter().any(|node| self.directive(&node.get_ref().name, name).is_some());
        if let Some((setting, field)) = REPLACED_SETTINGS.into_iter().find(|(name, _)| is_set(name)) {
            return Some(format!(
                "`{setting}` has no effect on the model of [system]; change `system.{field}`"
            ));
        }
        (!self.clients.is_empty() || !self.programs.is_empty()).then(|| {
            "[system] is scaled down, so it takes no [[clients]] or [[program]] beside its own load"
                .to_owned()
        })
    }
}
