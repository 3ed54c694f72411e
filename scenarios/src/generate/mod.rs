//! Scenarios generated from a seed: [`swarm`] without a cluster, [`cluster_swarm`] with one, [`group_swarm`] with a
//! group, [`cluster_group_swarm`] with a cluster of groups, [`managed_swarm`] with one that runs itself,
//! [`sentinel_swarm`] with Sentinel, [`proxy_swarm`] with plain clients, [`shard_swarm`] with `shards`,
//! [`power_cut_swarm`] with power cuts while slots move, [`query_swarm`] with queries over all shards,
//! [`backup_swarm`] with backups, [`procedure_swarm`] with an operator who follows the manual.
//! With `--server`, the [`portable`] swarms take the place of three of them.
//! All draw their random faults from the library `faults`, as `[random_faults]` and the hunts of `own_setup` do.
//! Some of their seeds use a template in place of random faults, `lasting` gives all of them faults that do not heal, and
//! `loss_age` says how old a write can be that they lose. `threads` gives their servers threads, `busy` slow cores
//! and impatient clients, and `features` the features that need clients or orders of their own. `disks` makes disks
//! hang or fill up and shortens logs, and [`rolling_changes`] changes parameters in rolling restarts. `past` gives
//! servers a history before their faults. `file_handling` has an operator copy and remove files, `group_stories` has
//! one who runs a group, and `persistence` leaves the choice of files to the servers in some seeds.
//! `across_shards` has the clients and the aimed faults of transactions that span shards.

mod across_shards;
pub mod backup_swarm;
mod busy;
pub mod cluster_group_swarm;
pub mod cluster_swarm;
mod correlated;
mod disks;
mod faults;
mod features;
pub(crate) mod file_handling;
pub(crate) mod group_stories;
pub mod group_swarm;
mod lasting;
pub(crate) mod loss_age;
pub mod managed_swarm;
pub(crate) mod own_setup;
pub(crate) mod past;
mod persistence;
pub mod portable;
pub mod power_cut_swarm;
pub mod procedure_swarm;
pub mod proxy_swarm;
pub mod query_swarm;
pub mod rolling_changes;
pub mod sentinel_swarm;
pub mod shard_swarm;
mod site_expiry;
mod site_lost_primary;
pub mod site_swarm;
pub mod swarm;
mod templates;
pub(crate) mod threads;

use squall_scenario_format::file::{Scenario, Setting};
use squall_sim::random::{chance, seeded_rng};

pub use self::faults::section::{random_faults_as_toml, with_random_faults};

/// Adds to the scenario of a swarm's seed what all swarms share, and what needs Squall's simulated servers.
pub(crate) fn add_shared_draws(seed: u64, scenario: &mut Scenario) {
    threads::add(seed, scenario);
    rolling_changes::add(seed, scenario);
    if scenario.sites.is_empty() {
        features::add_newest_commands(seed, scenario);
    }
    busy::add(seed, scenario);
    lasting::silence_a_client(seed, scenario);
    persistence::name_or_leave_to_defaults(seed, scenario);
    // Caches turn quick failover on.
    if scenario.cluster.is_some() && chance(&mut seeded_rng(seed, "swarm quick failover", 0), 0.3) {
        scenario.server.entry("cluster-quick-failover".to_owned()).or_insert(Setting::Flag(true));
    }
}
