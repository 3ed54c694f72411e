//! A primary that an operator has restored from a backup. Its older data is intended, so no failover may bring
//! back the state before it:
//!
//! 1. The primary starts from a backup, and fails before a replica has synced.
//! 2. The sentinels promote that replica, which has the FLUSHALL that the restore was to undo.
//! 3. The restored server returns, and is made a replica.
//!
//! Such a primary reports a *restore stamp*: hexadecimal digits that grow with each restore, and that are a
//! part of all replication ids since. So the sentinels can also judge replicas that run Redis or an earlier
//! release. The stamp is in sentinel.conf, because the sentinels may restart while the primary is down.

use squall_base::LogLevel;

use crate::core::Core;
use crate::replica_set::ReplicaSet;
use crate::server::Server;

impl ReplicaSet {
    /// Takes the stamp over from the primary's report.
    pub fn learn_restore(&mut self, core: &mut Core) {
        let primary = &self.primary().info;
        let reported = primary.restore_stamp.clone();
        if reported == self.restore_stamp || self.settings.is_redis_compatible {
            return;
        }
        let is_followed =
            self.replicas().all(|replica| replica.info.replication_id == primary.replication_id);
        if reported > self.restore_stamp {
            // A backup of another dataset must not make the primary look as if it had lost its disk.
            self.dataset = self.primary().info.dataset.clone();
            self.event_of_primary(core, LogLevel::Notice, "+restored", "");
        } else if self.primary_has_just_started() && !is_followed {
            // The primary has lost the restored data, and a replica with that data may still replace it.
            return;
        }
        self.restore_stamp = reported;
        core.changed();
    }

    /// Whether the server's data is from before the primary's restore.
    pub fn predates_restore(&self, server: &Server) -> bool {
        let lacks = |stamp: &String| !server.info.replication_id.contains(stamp.as_str());
        server.info.restore_stamp < self.restore_stamp && self.restore_stamp.as_ref().is_some_and(lacks)
    }
}
