//! What follows from a server's reply to INFO: replicas that were not known, steps of a failover, and orders to servers
//! whose role is not the one that the replica set's configuration gives them.

use squall_base::{Address, LogLevel};
use squall_clock::Nanos;

use crate::core::Core;
use crate::failover::{Failover, Step};
use crate::replica_set::ReplicaSet;
use crate::server::{Reconfiguration, Role, Server, Stage};
use crate::server_info::ServerInfo;

/// How many publish periods a server may have a wrong role: a newer configuration may be on its way.
const ROLE_TIMEOUT_PERIODS: u64 = 4;

impl ReplicaSet {
    /// A reply to INFO.
    pub fn info_arrived(&mut self, core: &mut Core, address: &Address, text: String) {
        let info = ServerInfo::parse(&text);
        let now = core.now.mono;
        let is_primary = *address == self.primary;
        let Some(role) = info.role else { return };
        let confirmed = self.confirms(&info);
        let Some(server) = self.servers.get_mut(address) else { return };
        let has_restarted = !server.info.run_id.is_empty() && server.info.run_id != info.run_id;
        if has_restarted {
            server.is_confirmed = false;
        }
        server.is_confirmed |= confirmed;
        let has_other_role = server.reported != role;
        if has_other_role {
            (server.reported, server.reported_at) = (role, now);
        }
        if server.info.keeps_files != info.keeps_files {
            core.changed();
        }
        let new_conflicts: Vec<String> = info
            .conflicts
            .iter()
            .filter(|conflict| !server.info.conflicts.contains(conflict))
            .cloned()
            .collect();
        (server.info, server.info_text, server.info_at) = (info, text, Some(now));
        if has_restarted {
            self.event_of_server(core, LogLevel::Warning, "+reboot", address, "");
        }
        if has_other_role {
            let is_expected = is_primary == (role == Role::Primary);
            let name = if is_expected { "+role-change" } else { "-role-change" };
            let more = format!(" new reported role is {}", role.word());
            self.event_of_server(core, LogLevel::Verbose, name, address, &more);
        }
        match (is_primary, role) {
            (true, Role::Primary) => self.learn_listed_replicas(core),
            (true, Role::Replica) => self.learn_successor(core),
            (false, _) => self.note_sync(core, address),
        }
        self.log_conflicts(core, address, &new_conflicts);
        if core.tilt_since.is_some() {
            return;
        }
        match (is_primary, role) {
            (true, Role::Replica) if has_kept_role(core, self.primary()) => {
                self.restore_role_of_primary(core)
            }
            (true, _) => {}
            (false, Role::Primary) => self.replica_is_primary(core, address),
            (false, Role::Replica) => self.replica_is_replica(core, address),
        }
    }

    fn learn_listed_replicas(&mut self, core: &mut Core) {
        for replica in &self.primary().info.replicas.clone() {
            self.learn_replica(core, replica);
            if let Some(server) = self.servers.get_mut(replica) {
                server.is_confirmed = true;
            }
        }
    }

    /// Whether a reply shows that a server has this replica set's data.
    fn confirms(&self, info: &ServerInfo) -> bool {
        let history = &self.primary().info.replication_id;
        !history.is_empty() && info.replication_id == *history
            || info.dataset.is_some() && info.dataset == self.primary().info.dataset
            || info.primary.as_ref().is_some_and(|primary| self.server_at(primary).is_some())
    }

    fn replica_is_primary(&mut self, core: &mut Core, address: &Address) {
        if self.is_being_promoted(address) {
            return self.promoted(core, address);
        }
        let server = &self.servers[address];
        let is_due = has_kept_role(core, server) || self.is_predecessor(server);
        if is_due && self.failover.is_none() && self.primary_is_sane(core) {
            let primary = self.primary.clone();
            self.order_role(core, address, Some(&primary));
            self.event_of_server(core, LogLevel::Notice, "+convert-to-slave", address, "");
        }
    }

    /// Whether the server has not been promoted since the replica set's primary was, so that there is no newer
    /// configuration to wait for. Otherwise:
    ///
    /// 1. The disk of A hangs, or A restarts slowly, or A's own promotion is abandoned. B is promoted.
    /// 2. A is back, and acknowledges writes for eight more seconds. All of them are lost.
    fn is_predecessor(&self, server: &Server) -> bool {
        let successor = &self.primary().info;
        // A promotion would have changed the replication id. So does a restart, after which only the lineage tells.
        let has_same_history = successor.former_replication_id.as_ref() == Some(&server.info.replication_id);
        let has_earlier_epoch = server.info.has_lineage()
            && server.info.lineage_epoch < successor.lineage_epoch
            && server.info.dataset == successor.dataset;
        // It has followed the primary's present history, and has left it by a restart.
        let has_only_restarted = server.info.has_lineage()
            && server.info.lineage_epoch == successor.lineage_epoch
            && server.info.former_replication_id.as_ref() == Some(&successor.replication_id);
        let is_empty = server.has_started_empty_beside(self.primary());
        (has_same_history || has_earlier_epoch || has_only_restarted || is_empty)
            && !self.settings.is_redis_compatible
    }

    /// Whether the replica's own primary is the replica set's.
    fn follows_primary(&self, replica: &Server) -> bool {
        let follows = replica.info.primary.as_ref();
        let primary = self.primary();
        // A name that is not known may be another one for the primary. The same data does not prove that, because it also
        // reaches a replica through a former primary. So the primary has to list the replica too.
        // A replica that refuses the primary has other data, and would take another address as an order to give that up.
        let is_attached = (replica.info.replication_id == primary.info.replication_id
            || replica.info.refuses_primary)
            && primary.info.replicas.iter().any(|listed| replica.is_at(listed));
        follows.is_some_and(|named| primary.is_at(named))
            || follows.is_none_or(|named| self.server_at(named).is_none()) && is_attached
    }

    fn replica_is_replica(&mut self, core: &mut Core, address: &Address) {
        match self.failover.as_ref().map(|failover| &failover.step) {
            None => {}
            // The old primary holds its writers only briefly after the swap, and they have to be disconnected before that ends.
            Some(Step::PlannedFailover(_)) => {
                self.servers.get_mut(address).expect("it has answered").info_asked_at = None;
                return;
            }
            Some(_) => return self.note_reconfiguration(core, address),
        }
        let server = &self.servers[address];
        if self.follows_primary(server) || self.is_foreign(server) {
            // A later mismatch gets the whole timeout too. It may only mean that the primary has restarted.
            self.servers.get_mut(address).expect("it was found above").misdirected_since = None;
            return;
        }
        let timeout = self.failover_timeout();
        let since = server.misdirected_since.unwrap_or(core.now.mono);
        let is_within_timeout = core.now.mono.since(since) <= timeout;
        self.servers.get_mut(address).expect("it was found above").misdirected_since = Some(since);
        let primary = self.primary.clone();
        if !is_within_timeout && self.primary_is_sane(core) && !self.servers[address].is_down() {
            self.order_role(core, address, Some(&primary));
            self.event_of_server(core, LogLevel::Notice, "+fix-slave-config", address, "");
            self.servers.get_mut(address).expect("it was found above").misdirected_since = None;
        }
    }

    /// How far a replica has come to follow the promoted one.
    fn note_reconfiguration(&mut self, core: &mut Core, address: &Address) {
        let Some(promoted) = self.failover.as_ref().and_then(Failover::promoted).cloned() else { return };
        let promoted = self.servers[&promoted].clone();
        let server = self.servers.get_mut(address).expect("it has answered");
        let follows = server.info.primary.as_ref().is_some_and(|primary| promoted.is_at(primary));
        let Some(state) = server.reconfiguration.filter(|_| follows) else { return };
        let (next, name) = match state.stage {
            Stage::Sent => (Stage::InProgress, "+slave-reconf-inprog"),
            Stage::InProgress if server.info.is_linked => (Stage::Done, "+slave-reconf-done"),
            _ => return,
        };
        server.reconfiguration = Some(Reconfiguration { stage: next, since: core.now.mono });
        if !self.settings.is_redis_compatible {
            server.info_asked_at = None;
        }
        self.event_of_server(core, LogLevel::Notice, name, address, "");
    }

    /// Whether the primary is up and takes writes, so that others can be told to follow it.
    pub fn primary_is_sane(&self, core: &Core) -> bool {
        let primary: &Server = self.primary();
        let age_max = Nanos(2 * core.timings.info_period().0);
        primary.is_serving()
            && !primary.is_down()
            && primary.info_at.is_some_and(|at| core.now.mono.since(at) < age_max)
    }
}

/// Whether the server has reported its role for so long that a newer configuration would have arrived by now.
fn has_kept_role(core: &Core, server: &Server) -> bool {
    core.now.mono.since(server.reported_at) > role_timeout(core) && !server.is_down()
}

/// The time within which a sentinel hears of another one's failover.
pub(crate) fn role_timeout(core: &Core) -> Nanos {
    Nanos(ROLE_TIMEOUT_PERIODS * core.timings.publish_period().0)
}
