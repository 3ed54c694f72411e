//! Clusters that run themselves: machines in three zones, with the first one as their seed.

use squall_clock::Nanos;
use squall_cluster::{Address, ManagementOptions, ManagementOrder, ServerFacts};

use crate::bootstrap::{BUS_OFFSET, FIRST_PORT, HOST};
use crate::world::World;

pub(crate) const ZONES: usize = 3;

impl World {
    /// Starts empty machines that found a cluster with one replica for each primary.
    pub fn with_seeds(seed: u64, machines: usize, node_timeout_ms: u64) -> World {
        let mut world = World::empty(seed, machines);
        world.options.node_timeout = Nanos::from_millis(node_timeout_ms);
        world.options.allow_replica_migration = false;
        world.options.management = Some(ManagementOptions {
            seeds: vec![Address::new(HOST, FIRST_PORT + BUS_OFFSET)],
            founding_nodes: machines,
            replicas: 1,
            has_groups: false,
            replace_after: Nanos::from_secs(600),
            bytes_per_second: u64::MAX,
            discards_lost_slots: false,
            is_paused: false,
        });
        (0..machines).for_each(|machine| world.start(machine));
        world
    }

    pub fn machines_in_zone(&self, zone: usize) -> impl Iterator<Item = usize> + use<> {
        (zone..self.machines.len()).step_by(ZONES)
    }

    /// Whether all running machines serve, and have no plan left.
    pub fn is_settled(&self) -> bool {
        self.running().all(|cluster| cluster.is_ok() && cluster.plan()[0].starts_with("settled"))
    }

    /// The machines have no keys.
    pub(crate) fn inform_management(&mut self, machine: usize) {
        if let Some(cluster) = self.machines[machine].cluster.as_mut().filter(|cluster| cluster.is_managed())
        {
            cluster.set_server_facts(Some(ServerFacts::default()));
            cluster.measure_slots(|_| (0, 0));
        }
    }

    pub(crate) fn execute_management_order(&mut self, machine: usize, order: ManagementOrder) {
        let (now, subject) = (self.time(), &mut self.machines[machine]);
        let cluster = subject.cluster.as_mut().expect("it lives");
        match order {
            ManagementOrder::LeaveShard => cluster.leave_shard(now),
            ManagementOrder::Retire => cluster.retired(now),
            _ => unreachable!("there are neither names nor groups"),
        }
        (subject.primary, subject.replication) = Default::default();
        self.note_node_id(machine);
    }
}
