//! A primary that calls itself a replica. It may follow its successor, of which the sentinels have not heard. It may have
//! restarted with the `replicaof` of the time before its promotion. Or an operator may be filling it from a stranger, which
//! the sentinels must neither name nor send an order.

use squall_base::{Address, LogLevel};

use crate::core::Core;
use crate::replica_set::ReplicaSet;
use crate::server::{Role, Server};

impl ReplicaSet {
    /// Learns the server that the primary follows, if that has succeeded it, so that a failover can choose it. Otherwise:
    ///
    /// 1. B replaces A. Later all containers restart, and each sentinel.conf is made afresh and names A.
    /// 2. A follows B, as it has recorded. The sentinels know no other server, and nobody takes writes.
    pub fn learn_successor(&mut self, core: &mut Core) {
        let info = &self.primary().info;
        let Some(address) = info.primary.clone() else { return };
        let is_wanted = info.follows_successor && !self.settings.is_redis_compatible;
        if is_wanted && self.alias.as_ref() != Some(&address) && self.learn_replica(core, &address) {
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
        let primary = &self.primary().info;
        // Addresses may differ, but the history does not.
        server.reported == Role::Primary
            && primary.is_linked
            && primary.replication_id == server.info.replication_id
    }

    /// Lets the primary lead again if it follows a server of the replica set that does not lead, and no replica can be
    /// promoted. No failover chooses the primary itself, so nobody would take writes.
    pub fn restore_role_of_primary(&mut self, core: &mut Core) {
        let primary = self.primary();
        let followed = primary.info.primary.as_ref().and_then(|address| self.server_at(address));
        let is_stuck = primary.info.is_in_circle
            || followed.is_some_and(|server| server.is_down() || server.reported == Role::Replica);
        let may_lead = !primary.info.lacks_data || self.is_cache();
        if self.failover.is_some() || self.settings.is_redis_compatible || primary.info.is_linked {
            return;
        }
        if is_stuck && may_lead && !self.has_candidate(core) {
            let address = self.primary.clone();
            self.order_role(core, &address, None);
            self.event_of_primary(core, LogLevel::Warning, "+fix-master-config", "");
        }
    }
}
