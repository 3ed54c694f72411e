//! Conflicts that servers report: a replica refuses its primary, or two servers lead. Sentinels pass them on in
//! their log and INFO, because that is where an operator looks first.

use squall_base::{Address, LogLevel};

use crate::core::Core;
use crate::group::Group;
use crate::server_info::part_of;

impl Group {
    /// The conflicts in the form of a server's INFO, each from the server that has to get the command.
    pub fn conflicts(&self) -> impl Iterator<Item = String> {
        let servers = self.servers.values().filter(|server| server.commands.is_open());
        servers.flat_map(|server| {
            let own = server.info.conflicts.iter().filter(|conflict| is_own(conflict));
            own.map(|conflict| conflict.replace("send_to=self", &format!("send_to={}", server.address)))
        })
    }

    /// Logs conflicts that a server has not reported before.
    pub fn log_conflicts(&self, core: &mut Core, address: &Address, conflicts: &[String]) {
        for conflict in conflicts.iter().filter(|conflict| is_own(conflict)) {
            let kind = part_of(conflict, "kind").unwrap_or_default();
            let command = part_of(conflict, "command").unwrap_or_default();
            let message = format!(
                "{address} of {} reports the conflict '{kind}'. Unless a failover ends it, send it '{command}', which can \
                 discard acknowledged writes.",
                self.name
            );
            core.log(LogLevel::Warning, message);
        }
    }
}

fn is_own(conflict: &str) -> bool {
    part_of(conflict, "send_to") == Some("self")
}
