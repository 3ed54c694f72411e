//! A primary that has restarted without its data. Its replicas keep the former dataset and never follow it, so it counts
//! as down, and one of them is promoted.
//!
//! The writes that it acknowledges until then are lost. So the failover happens soon or not at all: once the primary has
//! run for `failover-timeout` and a minute, its dataset is the group's. A replica that still has the former one keeps it,
//! and an operator decides.
//!
//! The group's dataset id is in sentinel.conf, so that this works after a power cut that restarts the sentinels, too. Of
//! servers that name no dataset, a sentinel has to see the restart itself.

use squall_base::LogLevel;
use squall_clock::Nanos;

use crate::core::Core;
use crate::group::Group;
use crate::server::{Role, Server};

/// The time for replicas to start, beside `failover-timeout`.
const GRACE: Nanos = Nanos::from_secs(60);

impl Server {
    /// Whether it acts as a primary, and has lost the group's dataset with its disk.
    pub fn has_returned_empty(&self, dataset: &Option<String>) -> bool {
        self.info.has_started_empty && dataset.is_some() && self.info.dataset != *dataset
    }
}

impl Group {
    /// Whether the primary has just started with another dataset than the group's.
    pub fn primary_may_be_empty(&self) -> bool {
        let primary = self.primary();
        let is_recent = primary.info.uptime_seconds <= (self.failover_timeout() + GRACE).as_secs();
        let has_changed = match (&self.dataset, &primary.info.dataset) {
            (Some(known), Some(reported)) => known != reported,
            _ => primary.seen_before_restart.is_some(),
        };
        has_changed && is_recent && !self.settings.is_redis_compatible
    }

    /// Whether the primary names another dataset than the group's, and may still be replaced for it.
    pub fn primary_has_other_dataset(&self) -> bool {
        self.dataset.is_some() && self.primary().info.dataset.is_some() && self.primary_may_be_empty()
    }

    /// Whether the replica has the dataset that the primary has lost.
    pub fn has_former_dataset(&self, replica: &Server) -> bool {
        match (&replica.info.dataset, self.primary_has_other_dataset()) {
            (Some(_), true) => replica.info.dataset == self.dataset,
            // Redis names no dataset, and keeps its keys only until its next sync.
            (None, true) => {
                replica.was_linked && replica.info.replication_id != self.primary().info.replication_id
            }
            _ => replica.info.refuses_dataset && replica.linked_at.is_some(),
        }
    }

    /// Whether the primary has to be replaced. Replicas that were empty themselves may follow it already.
    pub fn primary_has_lost_its_data(&self, core: &Core) -> bool {
        let can_lead = |replica: &Server| {
            // A replica may take many seconds to find out that it has to refuse.
            let refuses = replica.info.refuses_dataset
                || replica.info.keeps_dataset
                || replica.info.dataset.is_none()
                || replica.reported == Role::Primary;
            !replica.is_down()
                && refuses
                && self.has_former_dataset(replica)
                && self.has_fresh_data(core, replica)
        };
        let is_unfollowed = || self.replicas().all(|replica| replica.is_down() || !replica.info.is_linked);
        self.primary_may_be_empty()
            && (self.primary_has_other_dataset() || is_unfollowed())
            && self.replicas().any(can_lead)
    }

    /// The primary's dataset becomes the group's when no replica can have another one, or when it is too late.
    pub fn learn_dataset(&mut self, core: &mut Core) {
        let primary = self.primary();
        let Some(reported) = primary.info.dataset.clone() else { return };
        if self.dataset.as_ref() == Some(&reported)
            || self.settings.is_redis_compatible
            || self.failover.is_some()
        {
            return;
        }
        let follows = |replica: &Server| {
            replica.info.is_linked && replica.info.replication_id == primary.info.replication_id
        };
        let is_followed = self.replicas().all(follows);
        if !is_followed && self.primary_has_other_dataset() {
            return;
        }
        if !is_followed && self.dataset.is_some() {
            let message = format!(
                "The primary of {0} restarted without its data, and no replica took over in time. It stays the primary. \
                 A replica with the former data keeps it: 'SENTINEL FAILOVER {0}' promotes it, and REPLICAOF replaces it.",
                self.name
            );
            core.log(LogLevel::Warning, message);
        }
        self.dataset = Some(reported);
        self.primary_mut().seen_before_restart = None;
        core.changed();
    }
}
