//! A primary that has restarted without its data. Its replicas keep the former dataset and never follow it, so it counts
//! as down, and one of them is promoted.
//!
//! The writes that it acknowledges until then are lost. So the failover happens soon or not at all: once the primary has
//! run for `failover-timeout` and a minute, its dataset is the replica set's. A replica that still has the former one keeps it,
//! and an operator decides.
//!
//! The replica set's dataset id is in sentinel.conf, so that this works after a power cut that restarts the sentinels, too. Of
//! servers that name no dataset, a sentinel has to see the restart itself.

use squall_base::{Address, LogLevel};
use squall_clock::Nanos;

use crate::core::Core;
use crate::replica_set::ReplicaSet;
use crate::server::{Role, Server};

/// The time for replicas to start, beside `failover-timeout`.
const GRACE: Nanos = Nanos::from_secs(60);
const INTERIM_DATASETS_MAX: usize = 8;

impl Server {
    /// Whether it acts as a primary, and has just lost the replica set's dataset with its disk. The replica set's first primary has
    /// started empty too, long ago.
    pub fn has_returned_empty(&self, dataset: &Option<String>) -> bool {
        let is_new = self.info.has_started_empty && self.info.uptime_seconds <= GRACE.as_secs();
        is_new && dataset.is_some() && self.info.dataset != *dataset
    }

    /// Whether both name their datasets, and share neither that nor their history.
    pub fn has_other_data_than(&self, other: &Server) -> bool {
        let (own, theirs) = (&self.info, &other.info);
        own.dataset.as_ref().zip(theirs.dataset.as_ref()).is_some_and(|(own, theirs)| own != theirs)
            && own.replication_id != theirs.replication_id
    }
}

impl ReplicaSet {
    /// Whether the primary has just started with another dataset than the replica set's.
    pub fn primary_may_be_empty(&self) -> bool {
        let primary = self.primary();
        let has_changed = match (&self.dataset, &primary.info.dataset) {
            (Some(known), Some(reported)) => known != reported,
            _ => primary.seen_before_restart.is_some(),
        };
        has_changed && self.primary_has_just_started()
    }

    /// Whether the primary may still be replaced for what it has lost in its restart.
    pub fn primary_has_just_started(&self) -> bool {
        let is_recent = self.primary().info.uptime_seconds <= (self.failover_timeout() + GRACE).as_secs();
        is_recent && !self.settings.is_redis_compatible
    }

    /// Whether the primary names another dataset than the replica set's, and may still be replaced for it.
    pub fn primary_has_other_dataset(&self) -> bool {
        self.dataset.is_some() && self.primary().info.dataset.is_some() && self.primary_may_be_empty()
    }

    /// Whether the replica has the dataset that the primary has lost.
    pub fn has_former_dataset(&self, replica: &Server) -> bool {
        match (&replica.info.dataset, self.primary_has_other_dataset()) {
            _ if replica.refuses_as_outdated(self.primary()) => true,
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
                && replica.info.configured_priority.is_none()
                && refuses
                && self.has_former_dataset(replica)
                && self.has_fresh_data(core, replica)
        };
        let is_unfollowed = || self.replicas().all(|replica| replica.is_down() || !replica.info.is_linked);
        let is_empty = self.primary_may_be_empty()
            && (self.primary_has_other_dataset() || is_unfollowed())
            && self.replicas().any(can_lead);
        is_empty || self.primary_is_outdated(core)
    }

    /// Whether a failover may promote the replica without an operator. One that has only the data of an empty primary
    /// waits until a replica with the replica set's dataset has had its time to return.
    pub fn has_promotable_dataset(&self, core: &Core, replica: &Server) -> bool {
        if self.dataset.is_none() || replica.info.dataset.is_none() || replica.info.dataset == self.dataset {
            return true;
        }
        if replica.refuses_as_outdated(self.primary()) || self.leads_the_primary(replica) {
            return true;
        }
        let primary = self.primary();
        let since_start = |at| Nanos::from_secs(primary.info.uptime_seconds) + core.now.mono.since(at);
        // A replica that had left long before the primary's restart would not be promoted anyway.
        let is_awaited =
            |other: &Server| other.info.dataset != primary.info.dataset && self.has_fresh_data(core, other);
        let may_return = self.primary_has_other_dataset()
            && self.replicas().any(is_awaited)
            && primary.info_at.is_some_and(|at| since_start(at) <= self.failover_timeout() + GRACE);
        primary.info.dataset.is_some() && !replica.has_other_data_than(primary) && !may_return
    }

    /// A server has reported. Remembers its dataset if it acts as a primary without the replica set's.
    pub fn note_interim_dataset(&mut self, address: &Address) {
        let server = &self.servers[address];
        let is_empty_primary = *address == self.primary && self.primary_has_other_dataset();
        if is_empty_primary || server.has_returned_empty(&self.dataset) {
            self.give_up_dataset_of(address);
        }
        self.interim_datasets.retain(|interim| Some(interim) != self.dataset.as_ref());
    }

    /// Tells a primary without shared settings whether it has lost the replica set's dataset. While its replicas are down, it
    /// would otherwise take itself for a new server, report that it is ready, and deny the shared users.
    ///
    /// The name of the connection carries the warning. So the sentinel's user needs no further right, and the warning
    /// does not outlive the sentinel that would have to withdraw it.
    pub fn warn_of_lost_dataset(&mut self, core: &mut Core, address: &Address) {
        let server = &self.servers[address];
        let is_warned = server.info.may_lack_settings && self.has_interim_dataset(server);
        let purpose = if is_warned { "cmd-dataset-lost" } else { "cmd" };
        self.servers.get_mut(address).expect("it was found above").commands.set_purpose(core, purpose);
    }

    pub fn give_up_dataset_of(&mut self, address: &Address) {
        let dataset = self.servers[address].info.dataset.clone();
        if let Some(dataset) = dataset.filter(|dataset| !self.interim_datasets.contains(dataset)) {
            self.interim_datasets.insert(0, dataset);
            self.interim_datasets.truncate(INTERIM_DATASETS_MAX);
        }
    }

    pub fn has_interim_dataset(&self, server: &Server) -> bool {
        server.info.dataset.as_ref().is_some_and(|own| self.interim_datasets.contains(own))
    }

    /// The primary's dataset becomes the replica set's when no replica can have another one, or when it is too late.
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
