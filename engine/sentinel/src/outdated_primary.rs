//! A server that has the replica set's dataset in an older state than others do: a primary that has restarted from a snapshot,
//! or a former primary that the command lines of the others still name. Its replicas refuse to follow it, and say so in
//! INFO. The sentinels then see to it that one of those leads.

use squall_base::{Address, LogLevel};

use crate::core::Core;
use crate::replica_set::ReplicaSet;
use crate::server::{Role, Server};

impl Server {
    /// Whether it has writes that `other` has lost, and therefore does not follow it.
    pub fn refuses_as_outdated(&self, other: &Server) -> bool {
        let is_refused = self.info.outdated_history.as_ref() == Some(&other.info.replication_id);
        let is_same_dataset = self.info.dataset.is_some() && self.info.dataset == other.info.dataset;
        // With lineages, a replica names the primary only if that would follow it, whatever their datasets are.
        !self.is_down()
            && is_refused
            && (is_same_dataset || self.info.has_lineage() && other.info.has_lineage())
    }
}

impl ReplicaSet {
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
        // A server that has led all along has kept its clients. It would have been demoted by now if this sentinel had
        // seen its successor work, and waiting for that successor would lose all that it takes meanwhile. If it refuses
        // writes, the wait costs nothing, and its replicas may well be with the successor.
        let takes_writes = server.reported == Role::Primary && !server.info.lacks_good_replicas;
        let has_led_all_along = server.has_outlived_failover && takes_writes;
        let is_replaced = self.replaced_primaries.contains(&server.address);
        is_replaced && !has_stepped_down && !has_lost_data && !has_led_all_along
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

    /// Learns the server that the replica set's primary follows, so that a failover can choose it. Otherwise:
    ///
    /// 1. B replaces A. Later all containers restart, and each sentinel.conf is made afresh and names A.
    /// 2. A follows B, as it has recorded. The sentinels know no other server, and nobody takes writes.
    pub fn learn_primary_of_primary(&mut self, core: &mut Core) {
        let info = &self.primary().info;
        let has_answered = info.is_linked || info.refuses_dataset;
        let is_wanted = info.has_lineage() && has_answered && !self.settings.is_redis_compatible;
        let address =
            info.primary.clone().filter(|address| is_wanted && self.alias.as_ref() != Some(address));
        if let Some(address) = address
            && self.learn_replica(core, &address)
        {
            self.servers.get_mut(&address).expect("it has just been learned").is_hearsay = true;
        }
    }

    /// Forgets a server that was learned in that way, and returns true, if its name has led to the IP address of a
    /// known one. Otherwise a failover would order the promoted server to follow itself.
    pub fn forget_alias(&mut self, core: &mut Core, address: &Address, ip: &str) -> bool {
        let reached = Address::new(ip, address.port);
        let is_known = self.servers.values().any(|other| other.address != *address && other.is_at(&reached));
        let is_hearsay =
            self.servers.get_mut(address).is_some_and(|server| std::mem::take(&mut server.is_hearsay));
        if !is_known || !is_hearsay || *address == self.primary {
            return false;
        }
        let mut server = self.servers.remove(address).expect("it was found above");
        server.commands.close(core);
        server.feed.close(core);
        self.alias = Some(address.clone());
        core.changed();
        true
    }

    /// Whether the server leads, and the replica set's primary is its replica and in sync. It has all of the data then.
    pub fn leads_the_primary(&self, server: &Server) -> bool {
        let primary = self.primary();
        // Addresses may differ, but the history does not.
        (primary.reported, server.reported) == (Role::Replica, Role::Primary)
            && primary.info.is_linked
            && primary.info.replication_id == server.info.replication_id
    }

    /// The replica set's primary calls itself a replica. If it has merely restarted with the `replicaof` of the time before its
    /// promotion, it still has the latest writes, and leads again. So it does if no other can lead, and the servers
    /// follow each other in a circle or its predecessor is down. `is_overdue`: no newer configuration is on its way.
    pub fn primary_is_replica(&mut self, core: &mut Core, is_overdue: bool) {
        if self.failover.is_some() || self.settings.is_redis_compatible {
            return;
        }
        let primary = self.primary();
        let follows_predecessor = self.replicas().any(|replica| primary.refuses_as_outdated(replica));
        // The predecessor's writes are lost meanwhile, so the wait ends if no server can have been promoted since.
        let has_no_later_epoch = |server: &Server| {
            !server.is_down()
                && server.info.has_lineage()
                && server.info.lineage_epoch <= primary.info.lineage_epoch
        };
        let is_certain = follows_predecessor && self.servers.values().all(has_no_later_epoch);
        if !is_overdue && !is_certain {
            return;
        }
        // Servers without data show priority zero. If all are without, as caches after a restart, any of them may lead.
        let is_empty = |server: &Server| server.commands.is_open() && server.info.offset == 0;
        let may_lead = primary.info.priority > 0 || self.servers.values().all(is_empty);
        let is_gone = |server: &Server| server.is_down() && self.replaced_primaries.contains(&server.address);
        let has_reached_nobody = !primary.info.is_linked && !primary.info.refuses_dataset;
        let is_stuck = primary.info.is_in_circle || has_reached_nobody && self.replicas().any(is_gone);
        // A replica that is just restarting is no candidate yet, and may have writes that the primary has lost.
        let knows_all = self.replicas().all(|replica| replica.is_down() || self.is_reachable(core, replica));
        let is_last_resort = may_lead && is_stuck && knows_all && !self.has_candidate(core);
        if follows_predecessor || is_last_resort {
            let address = self.primary.clone();
            self.order_role(core, &address, None);
            self.event_of_primary(core, LogLevel::Warning, "+fix-master-config", "");
        }
    }
}
