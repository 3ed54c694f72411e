//! Scenarios generated from a seed: [`swarm`] without a cluster, [`cluster_swarm`] with one, [`group_swarm`] with a
//! group, [`cluster_group_swarm`] with a cluster of groups, [`managed_swarm`] with one that runs itself,
//! [`sentinel_swarm`] with Sentinel, [`proxy_swarm`] with plain clients, [`shard_swarm`] with `shards`,
//! [`backup_swarm`] with backups.
//! Some of their seeds use a template in place of
//! random faults, and `lasting` gives all of them faults that do not heal.

pub mod backup_swarm;
pub mod cluster_group_swarm;
pub mod cluster_swarm;
mod correlated;
pub mod group_swarm;
mod lasting;
pub mod managed_swarm;
pub(crate) mod own_setup;
pub mod proxy_swarm;
pub mod sentinel_swarm;
pub mod shard_swarm;
pub mod site_swarm;
pub mod swarm;
mod templates;
