//! The reachable items of `squall-cluster` that are new in this release.

fn cluster_claimed_elsewhere_since(
    this: &squall_cluster::Cluster,
    slots: &squall_cluster::SlotSet,
    since: squall_sim::Mono,
) -> squall_cluster::SlotSet {
    squall_cluster::Cluster::claimed_elsewhere_since(this, slots, since)
}

fn cluster_is_saving(this: &squall_cluster::Cluster, generation: u64) -> bool {
    squall_cluster::Cluster::is_saving(this, generation)
}

fn slot_migrations_is_importing(this: &squall_cluster::SlotMigrations) -> bool {
    squall_cluster::SlotMigrations::is_importing(this)
}

fn slot_migrations_recorded_grants(
    this: &squall_cluster::SlotMigrations,
) -> impl Iterator<Item = squall_base::Slot> {
    squall_cluster::SlotMigrations::recorded_grants(this)
}
