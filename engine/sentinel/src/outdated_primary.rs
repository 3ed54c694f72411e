//! A server that has the group's dataset in an older state than others do: a primary that has restarted from a snapshot,
//! or a former primary that the command lines of the others still name. Its replicas refuse to follow it, and say so in
//! INFO. The sentinels then see to it that one of those leads.

use squall_base::{Address, LogLevel};

use crate::core::Core;
use crate::group::Group;
use crate::server::{Role, Server};

impl Server {
    /// Whether it has later writes than `other` of the same dataset, and therefore does not follow it.
    pub fn refuses_as_outdated(&self, other: &Server) -> bool {
        let is_refused = self.info.outdated_history.as_ref() == Some(&other.info.replication_id);
        let is_same_dataset = self.info.dataset.is_some() && self.info.dataset == other.info.dataset;
        !self.is_down() && is_refused && is_same_dataset
    }
}

impl Group {
    /// Whether the primary has just restarted, and a replica that can replace it has writes that it has lost.
    pub fn primary_is_outdated(&self, core: &Core) -> bool {
        let primary = self.primary();
        let can_lead = |replica: &Server| {
            replica.refuses_as_outdated(primary)
                && replica.info.priority > 0
                && self.has_fresh_data(core, replica)
        };
        primary.reported == Role::Primary && self.primary_has_just_started() && self.replicas().any(can_lead)
    }

    /// Whether promoting this server would take back the failover that has replaced it:
    ///
    /// 1. A fails. B is promoted, takes writes, and fails too.
    /// 2. A returns, and is promoted although it has never followed B.
    /// 3. B returns and is made a replica, so all writes since the first failover are lost.
    pub fn has_missed_failover(&self, core: &Core, server: &Server) -> bool {
        // It is no use waiting for a successor that is back without its role or without its data.
        let has_stepped_down =
            self.primary().reported == Role::Replica && !self.is_silent(core, &self.primary);
        let has_lost_data = self.primary_has_other_dataset() || server.info.refuses_dataset;
        self.replaced_primaries.contains(&server.address) && !has_stepped_down && !has_lost_data
    }

    /// A former primary is an ordinary replica once a report shows that it has synced.
    pub fn note_sync_of_replaced_primary(&mut self, core: &mut Core, address: &Address) {
        let server = &self.servers[address];
        let has_synced =
            server.info.is_linked || server.info.replication_id == self.primary().info.replication_id;
        if server.reported == Role::Replica && has_synced && self.replaced_primaries.contains(address) {
            self.replaced_primaries.retain(|replaced| replaced != address);
            core.changed();
        }
    }

    /// Whether another server is known to have later writes. Offsets cannot tell, once the histories have parted.
    pub fn is_outdated(&self, server: &Server) -> bool {
        !self.settings.is_redis_compatible
            && self.servers.values().any(|other| other.refuses_as_outdated(server))
    }

    /// The group's primary calls itself a replica. If it has merely restarted with the `replicaof` of the time before its
    /// promotion, it still has the latest writes, and leads again. `is_overdue`: no newer configuration is on its way.
    pub fn primary_is_replica(&mut self, core: &mut Core, is_overdue: bool) {
        let primary = self.primary();
        let follows_predecessor = self.replicas().any(|replica| primary.refuses_as_outdated(replica));
        if follows_predecessor && is_overdue && self.failover.is_none() && !self.settings.is_redis_compatible
        {
            let address = self.primary.clone();
            self.order_role(core, &address, None);
            self.event_of_primary(core, LogLevel::Warning, "+fix-master-config", "");
        }
    }
}
