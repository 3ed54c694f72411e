//! Clusters that run themselves: machines in three zones, with the first one as their seed.

use squall_clock::Nanos;
use squall_cluster::{
    Address, Cluster, GroupChoice, ManagementOptions, ManagementOrder, Options, ServerFacts,
};

use crate::bootstrap::{BUS_OFFSET, FIRST_PORT, HOST};
use crate::world::World;

pub(crate) const ZONES: usize = 3;

impl World {
    /// Starts empty machines that found a cluster with one replica for each primary.
    /// `options` has what differs from the defaults in other respects.
    pub fn with_seeds(seed: u64, machines: usize, options: Options) -> World {
        let mut world = World::empty(seed, machines);
        world.options = options;
        world.options.allow_replica_migration = false;
        world.options.management = Some(ManagementOptions {
            seeds: vec![Address::new(HOST, FIRST_PORT + BUS_OFFSET)],
            founding_nodes: machines,
            replicas: 1,
            groups: GroupChoice::Never,
            warns_of_losses: false,
            group_listening_time: Nanos(0),
            replace_after: Nanos::from_secs(600),
            bytes_per_second: u64::MAX,
            discards_lost_slots: false,
            is_paused: false,
            evicts: false,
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

    /// The number of running machines that own slots, for each zone.
    pub fn primaries_by_zone(&self) -> [usize; ZONES] {
        let is_primary = |machine: &usize| {
            self.machines[*machine].cluster.as_ref().is_some_and(|cluster| cluster.myself().is_voter())
        };
        std::array::from_fn(|zone| self.machines_in_zone(zone).filter(is_primary).count())
    }

    /// Whether exactly `primaries` running machines own slots, and all running machines serve.
    pub fn serves_with(&self, primaries: usize) -> bool {
        self.running().all(Cluster::is_ok) && self.primaries_by_zone().iter().sum::<usize>() == primaries
    }

    /// Tells the cluster's management that this machine has no keys.
    pub(crate) fn inform_management(&mut self, machine: usize) {
        if let Some(cluster) = self.machines[machine].cluster.as_mut().filter(|cluster| cluster.is_managed())
        {
            cluster.set_server_facts(Some(ServerFacts::default()), |_| (0, 0));
        }
    }

    pub(crate) fn execute_management_order(&mut self, machine: usize, order: ManagementOrder) {
        let (now, subject) = (self.time(), &mut self.machines[machine]);
        let cluster = subject.cluster.as_mut().expect("it lives");
        match order {
            ManagementOrder::SecureCopies => return cluster.copies_secured(now),
            ManagementOrder::LeaveShard => cluster.leave_shard(now),
            ManagementOrder::Retire => cluster.retired(now),
            _ => unreachable!("there are neither names nor groups"),
        }
        (subject.primary, subject.replication) = Default::default();
        self.note_node_id(machine);
    }
}
