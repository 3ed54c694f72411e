//! Conflicts that servers report: a replica refuses its primary, or two servers lead. Sentinels pass them on in
//! their log and INFO, because that is where an operator looks first. A failover that they withhold is reported alike.

use squall_base::{Address, LogLevel};

use crate::core::Core;
use crate::replica_set::ReplicaSet;
use crate::server::{Role, Server};
use crate::server_info::part_of;

/// A promotion that the sentinels leave to an operator.
struct Promotion<'a> {
    /// The kind of the conflict.
    kind: &'static str,
    server: &'a Server,
    /// Whether the command goes to that server. Otherwise it goes to this sentinel.
    is_sent_to_server: bool,
    command: String,
}

impl ReplicaSet {
    /// The conflicts in the form of a server's INFO, each from the server that has to get the command.
    pub fn conflicts(&self, core: &Core) -> impl Iterator<Item = String> {
        let servers = self.servers.values().filter(|server| server.commands.is_open());
        let of_servers = servers.flat_map(|server| {
            let own = server.info.conflicts.iter().filter(|conflict| is_own(conflict));
            own.map(|conflict| conflict.replace("send_to=self", &format!("send_to={}", server.address)))
        });
        of_servers.chain(self.withheld_failover(core))
    }

    /// This sentinel's own refusal: the primary is down, and no server that answers may be promoted without an operator.
    fn withheld_failover(&self, core: &Core) -> Option<String> {
        let Promotion { kind, server, is_sent_to_server, command } = self.promotion_for_operator(core)?;
        let target = if is_sent_to_server { server.address.to_string() } else { "self".to_owned() };
        Some(format!("kind={kind},with={},send_to={target},command={command}", server.address))
    }

    /// How an operator can get a primary while the sentinels promote no server, whatever their reason is. A server with data
    /// comes before an empty one, which that server would refuse to follow.
    fn promotion_for_operator(&self, core: &Core) -> Option<Promotion<'_>> {
        if !self.is_objectively_down() || self.has_candidate(core) {
            return None;
        }
        let by_failover = self.best_replica(core).map(|address| Promotion {
            kind: "stale-replica",
            server: &self.servers[&address],
            is_sent_to_server: false,
            command: format!("SENTINEL FAILOVER {}", self.name),
        });
        // No failover chooses the replica set's primary itself, which may have restarted as the replica of a failed server.
        let is_waiting = |server: &&Server| {
            server.reported == Role::Replica
                && !server.info.is_linked
                && !self.is_silent(core, &server.address)
        };
        let of_primary = Some(self.primary()).filter(is_waiting).map(|server| Promotion {
            kind: "stale-replica",
            server,
            is_sent_to_server: true,
            command: "REPLICAOF NO ONE".to_owned(),
        });
        let is_barred = |server: &&Server| {
            server.info.configured_priority() == 0
                && !self.lacks_data(server)
                && self.is_reachable(core, server)
                && !self.is_foreign(server)
        };
        let barred = self.replicas().filter(is_barred).max_by_key(|server| server.info.offset);
        let by_priority = barred.map(|server| Promotion {
            kind: "priority-zero",
            server,
            is_sent_to_server: true,
            command: "CONFIG SET replica-priority 100".to_owned(),
        });
        let promotions = [by_failover, of_primary, by_priority].into_iter().flatten();
        promotions.min_by_key(|promotion| self.lacks_data(promotion.server))
    }

    /// Logs why no failover chooses a server that answers, once for each reason.
    pub fn explain_missing_candidate(&mut self, core: &mut Core) {
        let Some(Promotion { server, command, .. }) = self.promotion_for_operator(core) else { return };
        let reason = match server.info.configured_priority() {
            0 => "it has 'replica-priority 0'",
            _ => self.objection_to(server).unwrap_or("it has been told to follow another server"),
        };
        let message = format!(
            "{} is not promoted: {reason}. '{command}' promotes it nevertheless.",
            server.address.words()
        );
        if self.logged_objection.as_ref() != Some(&message) {
            core.log(LogLevel::Warning, message.clone());
            self.logged_objection = Some(message);
        }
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
